//! Tells to which cluster and namespace a deployer applies a target.
//!
//! No rendering follows those settings, so they are known only by their hashes. That is enough to compare them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::targets::Target;
use super::{Snapshot, Unfollowed};
use crate::yaml::{Node, write};

/// The keys with which Argo CD, Flux and Helmfile choose a cluster.
const CLUSTER_KEYS: [&str; 4] = ["destination.server`", "destination.name`", "spec.kubeConfig.", "kubeContext`"];
const NAMESPACE_KEYS: [&str; 2] = ["destination.namespace`", "spec.targetNamespace`"];

/// The hash of the name of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Namespace(u64);

impl Namespace {
    pub(crate) fn named(name: &str) -> Namespace {
        Namespace(Unfollowed::pin("", &write::flow(&Node::string(name))).value)
    }

    /// The namespace `name`, or this one if `name` is empty.
    pub(crate) fn unless(self, name: &str) -> Namespace {
        if name.is_empty() { self } else { Namespace::named(name) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Destination {
    pub(crate) target: String,
    /// The namespace of the objects that name none.
    pub(crate) namespace: Namespace,
    /// The hashes of the settings that choose the cluster.
    cluster: Vec<u64>,
    /// The folders of the files that declare the target.
    folders: BTreeSet<PathBuf>,
}

impl Destination {
    /// Without a setting for it, the cluster is that of the deployer, which its folder stands for.
    pub(crate) fn has_cluster_of(&self, other: &Destination) -> bool {
        self.cluster == other.cluster && (!self.cluster.is_empty() || !self.folders.is_disjoint(&other.folders))
    }
}

impl Snapshot {
    /// Whether Flux deletes an object and creates it again if one of its immutable fields changes.
    pub(crate) fn is_forced(&self) -> bool {
        let forced = Unfollowed::pin("", "true").value;
        let mut settings = self.imported.inputs.unfollowed.iter();
        settings.any(|setting| setting.what.starts_with("`spec.force`") && setting.value == forced)
    }

    /// Records where the deployer of `target`, of which this is the snapshot, applies it.
    pub fn set_destination(&mut self, target: &Target) {
        let values = |keys: &[&str]| {
            let settings = self.imported.inputs.unfollowed.iter();
            let settings = settings.filter(|setting| keys.iter().any(|key| setting.what.contains(key)));
            Vec::from_iter(settings.map(|setting| setting.value))
        };
        let of_release = target.sources.iter().find_map(|source| source.release()?.namespace.as_deref());
        let of_deployer = values(&NAMESPACE_KEYS).pop().map(Namespace).unwrap_or_default();
        let files = target.declared_in().iter().map(|file| self.key(&file.to_string_lossy()));

        self.destination = Destination {
            target: target.name.clone(),
            namespace: of_deployer.unless(of_release.unwrap_or_default()),
            cluster: values(&CLUSTER_KEYS),
            folders: files.map(|file| file.with_file_name("")).collect(),
        };
    }
}
