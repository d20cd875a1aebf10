//! Checks pod templates against the Pod Security Standard that their Namespace enforces.
//!
//! The API server accepts a Deployment that violates it, and then refuses each of its pods. The pods that already run
//! stay, so the outage begins with the next rollout or drain.
//!
//! Source: Kubernetes 1.34, `pod-security-admission/policy`. Not checked: AppArmor, SELinux, sysctls and Windows pods.

use std::collections::BTreeMap;

use super::ports::PROBES;
use super::{Findings, Object, containers, items};
use crate::yaml::Node;

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// The capabilities that `baseline` allows a container to add.
const CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID \
                            SETPCAP SETUID SYS_CHROOT";
/// The keys that `restricted` allows in a volume.
const VOLUME_KEYS: &str =
    "name configMap csi downwardAPI emptyDir ephemeral image persistentVolumeClaim projected secret";

/// The labels of each Namespace.
pub(super) struct Levels<'a>(BTreeMap<&'a str, &'a Node>);

/// A field that breaks a rule, and the rule.
type Violation<'a> = (&'a Node, &'static str);

impl<'a> Levels<'a> {
    pub(super) fn new(objects: &[Object<'a>]) -> Levels<'a> {
        let namespaces = objects.iter().filter(|object| (object.group(), object.kind()) == ("", "Namespace"));
        Levels(namespaces.map(|own| (own.own_name(), own.node.at("metadata.labels"))).collect())
    }

    /// Reports the first rule that the pod spec `pod` of `object` breaks.
    pub(super) fn check(&self, object: &Object<'_>, pod: &Node, found: &mut Findings) {
        let Some(labels) = self.0.get(object.namespace().as_str()) else { return };
        let level = labels.key(ENFORCE).peek().unwrap_or_default();
        let version =
            labels.key(&format!("{ENFORCE}-version")).peek().and_then(|own| own.strip_prefix("v1.")?.parse().ok());
        let baseline =
            || baseline(pod).or_else(|| other_host(pod).filter(|_| version.is_none_or(|minor: u32| minor >= 34)));
        let violation = match level {
            _ if pod.at("os.name").peek() == Some("windows") => None,
            "baseline" => baseline(),
            "restricted" => baseline().or_else(|| restricted(pod)),
            _ => None,
        };
        if let Some((node, rule)) = violation {
            found.add(
                node,
                format!(
                    "its Namespace enforces the Pod Security level {level}, which {rule}, so Kubernetes creates no pod"
                ),
            );
        }
    }
}

fn is(node: &Node, value: &str) -> bool {
    node.peek() == Some(value)
}

fn is_among(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|own| own == word)
}

/// The capabilities that the containers of `pod` add.
fn added(pod: &Node) -> impl Iterator<Item = &Node> {
    containers(pod).flat_map(|own| items(own.at("securityContext.capabilities.add")))
}

/// A field of the security context of `pod` and of each of its containers.
fn settings<'a>(pod: &'a Node, path: &'a str) -> impl Iterator<Item = &'a Node> {
    containers(pod).chain([pod]).map(move |own| own.key("securityContext").at(path))
}

fn baseline(pod: &Node) -> Option<Violation<'_>> {
    let shared = ["hostNetwork", "hostPID", "hostIPC"].into_iter().map(|key| pod.key(key)).find(|own| is(own, "true"));
    let mut ports = containers(pod).flat_map(|own| items(own.key("ports"))).map(|port| port.key("hostPort"));
    let rules = [
        (shared, "forbids the namespaces of the host"),
        (settings(pod, "privileged").find(|own| is(own, "true")), "forbids privileged containers"),
        (added(pod).find(|own| !is_among(CAPABILITIES, own.peek().unwrap_or_default())), "forbids this capability"),
        (items(pod.key("volumes")).iter().find(|own| !own.key("hostPath").is_null()), "forbids `hostPath` volumes"),
        (ports.find(|port| !port.is_null() && !is(port, "0")), "forbids host ports"),
        (settings(pod, "seccompProfile.type").find(|own| is(own, "Unconfined")), "forbids this seccomp profile"),
        (settings(pod, "procMount").find(|own| is(own, "Unmasked")), "forbids an unmasked /proc"),
    ];
    rules.into_iter().find_map(|(node, rule)| Some((node?, rule)))
}

/// The rule that `baseline` has from version 1.34.
fn other_host(pod: &Node) -> Option<Violation<'_>> {
    let paths = PROBES.into_iter().chain(["lifecycle.postStart", "lifecycle.preStop"]);
    let handlers = paths.flat_map(|path| containers(pod).map(move |own| own.at(path)));
    let mut hosts = handlers.flat_map(|own| [own.at("httpGet.host"), own.at("tcpSocket.host")]);
    Some((hosts.find(|host| host.peek().is_some_and(|name| !name.is_empty()))?, "forbids a `host` in probes and hooks"))
}

fn restricted(pod: &Node) -> Option<Violation<'_>> {
    let lacking = |path: &str, allowed: &str| {
        let is_allowed = |own: &Node| {
            let mut values = [own, pod].into_iter().filter_map(|owner| owner.key("securityContext").at(path).peek());
            values.next().is_some_and(|value| is_among(allowed, value))
        };
        containers(pod).find(|own| !is_allowed(own))
    };
    let keeps_capabilities =
        |own: &&Node| !items(own.at("securityContext.capabilities.drop")).iter().any(|name| is(name, "ALL"));
    let has_other_type =
        |own: &&Node| own.entries().unwrap_or_default().iter().any(|(key, _)| !is_among(VOLUME_KEYS, key));
    let rules = [
        (lacking("allowPrivilegeEscalation", "false"), "requires `allowPrivilegeEscalation: false`"),
        (containers(pod).find(keeps_capabilities), "requires a container to drop ALL capabilities"),
        (added(pod).find(|own| !is(own, "NET_BIND_SERVICE")), "forbids this capability"),
        (items(pod.key("volumes")).iter().find(has_other_type), "forbids this type of volume"),
        (lacking("runAsNonRoot", "true"), "requires `runAsNonRoot: true`"),
        (settings(pod, "runAsUser").find(|own| is(own, "0")), "forbids the user 0"),
        (lacking("seccompProfile.type", "RuntimeDefault Localhost"), "requires a `seccompProfile`"),
    ];
    rules.into_iter().find_map(|(node, rule)| Some((node?, rule)))
}
