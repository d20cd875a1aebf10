//! Resolves the `dependsOn` of Flux. An object whose dependency does not exist is never applied.

use super::Target;
use crate::yaml::Node;

/// A Kustomization or a HelmRelease.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Object {
    kind: String,
    name: String,
    namespace: Option<String>,
}

impl Object {
    /// Whether this can be `other`. A namespace that the files leave open can be any.
    fn may_be(&self, other: &Object) -> bool {
        let namespaces = self.namespace.as_ref().zip(other.namespace.as_ref());
        self.kind == other.kind && self.name == other.name && namespaces.is_none_or(|(own, other)| own == other)
    }
}

/// The object that declares a target, and those that it depends on.
#[derive(Clone, Debug, Default)]
pub(super) struct Dependencies {
    own: Option<Object>,
    resolved: Vec<Object>,
    unresolved: Vec<Object>,
}

impl Dependencies {
    pub(super) fn of(object: &Node) -> Dependencies {
        let named = |node: &Node| Object {
            kind: object.word("kind").unwrap_or_default().to_owned(),
            name: node.word("name").unwrap_or_default().to_owned(),
            namespace: node.word("namespace").or(object.word("metadata.namespace")).map(str::to_owned),
        };
        let unresolved = object.at("spec.dependsOn").elements().iter().map(named).collect();
        Dependencies { own: Some(named(object.key("metadata"))), resolved: Vec::new(), unresolved }
    }
}

/// Resolves the dependencies that the `targets` have on each other.
pub(super) fn resolve(targets: &mut [Target]) {
    let all = Vec::from_iter(targets.iter().filter_map(|target| target.dependencies.own.clone()));
    for Dependencies { resolved, unresolved, .. } in targets.iter_mut().map(|target| &mut target.dependencies) {
        resolved.extend(unresolved.extract_if(.., |wanted| all.iter().any(|object| object.may_be(wanted))));
    }
}

impl Target {
    /// A message for each dependency that the files do not have, in place of one that they had for the `old` version.
    /// One that is only added can be in another repository.
    pub fn broken_dependencies(&self, old: &Target) -> Vec<String> {
        let [before, now] = [old, self].map(|target| &target.dependencies);
        let is_kept = |object: &Object| now.resolved.iter().any(|other| other.may_be(object));
        if before.resolved.iter().all(is_kept) {
            return Vec::new();
        }

        let message = |Object { kind, name, .. }: &Object| {
            format!("{}: `dependsOn` named a {kind} in the files, which do not have the {kind} {name}", self.name)
        };
        let is_new = |object: &&Object| !before.unresolved.iter().any(|other| other.may_be(object));
        now.unresolved.iter().filter(is_new).map(message).collect()
    }
}
