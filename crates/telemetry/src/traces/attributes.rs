//! Looks up the attributes of a span or resource, whatever the format.

use std::borrow::Cow;

use super::Process;
use super::span_names::shorten;
use crate::input::Node;

#[derive(Debug, Default)]
pub(super) struct Attributes<'a> {
    entries: Vec<(&'a [u8], Node<'a>)>,
    /// A Bloom filter of the keys, so that most look-ups of a missing key skip the linear search.
    filter: u128,
}

fn filter_bit(key: &[u8]) -> u128 {
    1 << ((key.len() * 7 + usize::from(key.last().copied().unwrap_or(0))) % 128)
}

impl<'a> Attributes<'a> {
    /// Reads a list of keys and values, as in OTLP and Jaeger, or an object, as in Zipkin.
    pub(super) fn new(node: Node<'a>) -> Self {
        let mut attributes = Attributes { entries: Vec::with_capacity(if node.exists() { 24 } else { 0 }), filter: 0 };
        for element in node.elements() {
            let value = element.get("value");
            // Unwrap OTLP's typed values, such as `{"stringValue": "a"}`.
            attributes.insert(element.get("key").scalar(), value.entries().next().map_or(value, |(_, inner)| inner));
        }
        for (key, value) in node.entries() {
            attributes.insert(key.scalar(), value);
        }
        attributes
    }

    /// Adds an attribute, unless its value is missing or null. If a key is added twice, look-ups find the first value.
    pub(super) fn insert(&mut self, key: &'a [u8], value: Node<'a>) {
        if value.exists() {
            self.filter |= filter_bit(key);
            self.entries.push((key, value));
        }
    }

    /// The value of a key, even if it is empty.
    pub(super) fn find(&self, key: &str) -> Option<Node<'a>> {
        if self.filter & filter_bit(key.as_bytes()) == 0 {
            return None;
        }
        self.entries.iter().find(|(name, _)| *name == key.as_bytes()).map(|(_, value)| *value)
    }

    /// Returns the first non-empty value among the attributes named in `keys`.
    pub(super) fn get(&self, keys: &[&str]) -> Node<'a> {
        keys.iter().find_map(|key| self.find(key).filter(|value| !value.scalar().is_empty())).unwrap_or_default()
    }

    pub(super) fn has(&self, keys: &[&str]) -> bool {
        self.get(keys).exists()
    }

    pub(super) fn text(&self, keys: &[&str]) -> Cow<'a, str> {
        self.get(keys).text()
    }

    /// The process that the attributes of a resource describe.
    pub(super) fn process(&self) -> Process {
        let text = |keys: &[&str]| shorten(&self.text(keys));
        let service = text(&["service.name"]);
        let mut other_names: Vec<String> = Vec::new();
        for name in WORKLOAD_KEYS.iter().map(|key| text(&[key])) {
            if !name.is_empty() && name != service && !other_names.contains(&name) {
                other_names.push(name);
            }
        }
        let replica = text(&REPLICA_KEYS);
        // Include the PID in the process's identity, because workers that fork from one parent can inherit the parent's
        // instance ID.
        let id = text(&["service.instance.id", "client-uuid"]);
        let parts = [if id.is_empty() { replica.clone() } else { id }, text(&["process.pid"])];
        let instance = parts.join(" ").trim().to_owned();
        let mut language = text(&["telemetry.sdk.language"]).to_ascii_lowercase();
        if language.is_empty() {
            // Take the language from the Jaeger client's version, such as "Go-2.30.0".
            let client = text(&["jaeger.version"]).to_ascii_lowercase();
            language = match client.split('-').next().unwrap_or_default() {
                "node" => "nodejs",
                "csharp" => "dotnet",
                other => other,
            }
            .to_owned();
        }
        Process { service, other_names, replica, instance, language }
    }
}

const WORKLOAD_KEYS: [&str; 8] = [
    "k8s.deployment.name",
    "k8s.statefulset.name",
    "k8s.daemonset.name",
    "k8s.cronjob.name",
    "istio.canonical_service",
    "k8s.container.name",
    "container.name",
    "faas.name",
];

const REPLICA_KEYS: [&str; 9] = [
    "k8s.pod.name",
    "k8s.pod.uid",
    "container.id",
    "faas.instance",
    "host.name",
    "hostname",
    "host.id",
    "k8s.pod.ip",
    "ip",
];
