//! Reads the settings specific to a StatefulSet: pod management, update strategy, and which nodes can mount its
//! volumes.
//!
//! The nodes that can mount a volume (its `Reach`) follow from the provisioner and parameters of the StorageClass, if
//! the files contain it. Otherwise they are guessed from the class's name.

use std::collections::BTreeMap;

use super::Object;
use super::field_values::{choice, only};
use crate::Reading;
use crate::system::{Reach, Sharing, Stateful, Volume, Workload, namespaces_match};
use crate::value_origin::{Origin, Sourced};
use crate::yaml::{Node, ParseError};

/// A StorageClass in the files.
#[derive(Debug)]
pub(crate) struct StorageClass {
    name: String,
    is_default: bool,
    /// Which nodes can mount this class's volumes, or `None` if its provisioner is unknown.
    reach: Option<Sourced<Reach>>,
}

/// Maps substrings of provisioner and StorageClass names to where their volumes can be mounted. The first match wins.
const NAMES: &[(&[&str], Reach)] = &[
    (&["efs", "nfs", "filestore", "azurefile", "azure-file", "file.csi", "cephfs", "smb", "fsx"], Reach::Anywhere),
    (&["no-provisioner", "local", "hostpath", "topolvm"], Reach::Node),
    (&["regional", "zrs", "longhorn", "rbd", "ceph-block"], Reach::Region),
    (&["ebs", "pd.csi", "gce-pd", "disk.csi", "azure-disk", "diskplugin", "cinder"], Reach::Zone),
];

fn reach_by_name(name: &str) -> Option<Reach> {
    let name = name.to_lowercase();
    // Match a substring only at the start of a word, so that "openebs" is not mistaken for EBS.
    let has = |part: &&str| {
        name.match_indices(part).any(|(at, _)| !name[..at].ends_with(|letter: char| letter.is_ascii_alphabetic()))
    };
    NAMES.iter().find(|(parts, _)| parts.iter().any(has)).map(|(_, reach)| *reach)
}

pub(super) fn storage_class(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let node = object.node;
    let is_replicated = node.key("parameters").entries()?.iter().any(|(key, value)| {
        let key = key.to_lowercase();
        let value = value.text_or("").to_lowercase();
        matches!((key.as_str(), value.as_str()), ("replication-type", "regional-pd"))
            || key == "type" && value.ends_with("high-availability")
            || matches!(key.as_str(), "skuname" | "storageaccounttype") && value.ends_with("_zrs")
    });
    let reach = reach_by_name(&node.key("provisioner").text_or(""));
    reading.kubernetes.storage_classes.push(StorageClass {
        name: node.at("metadata.name").text_or(""),
        is_default: node.at("metadata.annotations").key("storageclass.kubernetes.io/is-default-class").is_true(),
        reach: reach.map(|reach| {
            Sourced::new(
                if reach == Reach::Zone && is_replicated { Reach::Region } else { reach },
                node.key("provisioner").place(),
            )
        }),
    });
    Ok(())
}

/// The volumes of the PersistentVolumeClaims in the files, by name and namespace.
pub(super) type Claims = BTreeMap<String, BTreeMap<String, Volume>>;

pub(super) fn claim(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let volume = volume(object.node, &reading.kubernetes.storage_classes)?;
    reading.kubernetes.claims.entry(object.own_name().to_owned()).or_default().insert(object.namespace(), volume);
    Ok(())
}

/// Finds the most restrictive volume among the PersistentVolumeClaims that a pod mounts. Returns `None` if any node can
/// mount them all.
pub(super) fn mounted(
    pod: &Node,
    namespace: &str,
    reading: &Reading<'_>,
) -> Result<Option<Sourced<Volume>>, ParseError> {
    let mut all = Vec::new();
    for node in pod.key("volumes").items()?.iter().map(|volume| volume.key("persistentVolumeClaim")) {
        let Some(name) = node.key("claimName").text() else { continue };
        node.key("readOnly").accept();
        let known = reading.kubernetes.claims.get(name).and_then(|all| {
            all.get(namespace)
                .or_else(|| all.iter().find(|(own, _)| namespaces_match(own, namespace)).map(|(_, volume)| volume))
        });
        let guess = || Volume {
            reach: Reach::Zone,
            origin: Origin::guess("the claim is not in the files"),
            class: String::new(),
            sharing: Sharing::Open,
        };
        all.push((node, known.cloned().unwrap_or_else(guess)));
    }
    all.retain(|(_, volume)| volume.reach != Reach::Anywhere || volume.sharing == Sharing::OnePod);
    Ok(all.into_iter().min_by_key(|(_, volume)| volume.reach).map(|(node, volume)| node.sourced(volume)))
}

/// Reads the StatefulSet-specific settings in a workload's `spec`. Returns `None` for other kinds.
pub(super) fn read(workload: &Workload, spec: &Node, reading: &Reading<'_>) -> Result<Option<Stateful>, ParseError> {
    if workload.kind != "StatefulSet" {
        return Ok(None);
    }
    only(spec.at("ordinals.start"), "0", "pods are numbered from 0");
    only(spec.at("persistentVolumeClaimRetentionPolicy.whenScaled"), "Retain", "volumes survive a scale-in");
    let mut volumes = Vec::from_iter(workload.placement.claim.as_ref().map(|claim| claim.value.clone()));
    for template in spec.key("volumeClaimTemplates").items()? {
        volumes.push(volume(template, &reading.kubernetes.storage_classes)?);
    }
    Ok(Some(Stateful {
        management: choice(spec.key("podManagementPolicy"), &["OrderedReady", "Parallel"])?,
        partition: spec.at("updateStrategy.rollingUpdate.partition").count_setting()?,
        volume: volumes.into_iter().min_by_key(|volume| (volume.reach, volume.origin.is_guess())),
    }))
}

fn volume(template: &Node, classes: &[StorageClass]) -> Result<Volume, ParseError> {
    let annotated = template.at("metadata.annotations").key("volume.beta.kubernetes.io/storage-class").text();
    let name = annotated.or(template.at("spec.storageClassName").text());
    let class = classes.iter().rfind(|class| name.map_or(class.is_default, |name| class.name == name));
    let modes = template.at("spec.accessModes").items()?;
    let shared = modes.iter().find(|mode| matches!(mode.text(), Some("ReadWriteMany" | "ReadOnlyMany")));
    let sharing = match modes.first().and_then(Node::text).filter(|_| shared.is_none()) {
        Some("ReadWriteOncePod") => Sharing::OnePod,
        Some("ReadWriteOnce") => Sharing::OneNode,
        _ => Sharing::Open,
    };
    let known = class.and_then(|class| class.reach.clone());
    let known = known.or_else(|| Some(Sourced::new(Reach::Anywhere, shared?.place())));
    let class = class.map(|class| class.name.as_str()).or(name).unwrap_or_default().to_owned();
    let guess = || Sourced::guess(reach_by_name(&class).unwrap_or(Reach::Zone), "what the name of the class suggests");
    let Sourced { value: reach, origin } = known.unwrap_or_else(guess);
    Ok(Volume { reach, origin, class, sharing })
}
