//! Looks up objects and Services in the targets that are deployed to one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Comparison;
use super::named_objects::{can_be_named, provided, service_and_namespace};
use super::object_diff::{Documents, identity};
use super::revert::Edit;
use crate::layout::{Namespace, Snapshot};
use crate::system::{Service, System};
use crate::yaml::Node;

/// What one version of one target puts into the cluster.
pub(super) struct Part<'a> {
    /// The name of the target. Empty for the one under review.
    pub(super) target: &'a str,
    pub(super) documents: &'a Documents,
    pub(super) system: &'a System,
    /// The namespace of the objects that name none.
    pub(super) namespace: Namespace,
    /// The namespaces that are written in the objects of each kind and name.
    objects: BTreeMap<(&'a str, &'a str), Vec<&'a str>>,
    /// The documents that provide the objects of each kind and name.
    definitions: BTreeMap<(&'a str, &'a str), Vec<&'a Node>>,
}

impl<'a> Part<'a> {
    pub(super) fn new(documents: &'a Documents, system: &'a System, namespace: Namespace) -> Part<'a> {
        let mut objects: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
        let mut definitions: BTreeMap<(&str, &str), Vec<&Node>> = BTreeMap::new();
        for (_, object) in &documents.0 {
            definitions.entry(provided(object)).or_default().push(object);
            objects.entry(provided(object)).or_default().push(identity(object)[2]);
        }
        // These include the Services that operators create.
        for known in &system.known_hosts {
            objects.entry(("Service", known.host.as_str())).or_default().push(&known.namespace);
        }
        Part { target: "", documents, system, namespace, objects, definitions }
    }

    pub(super) fn of(snapshot: &'a Snapshot, documents: &'a Documents) -> Part<'a> {
        Part::new(documents, &snapshot.imported.system, snapshot.destination.namespace)
    }

    /// The neighbours of `snapshot`, whose `documents` are those of [`neighbouring_documents`].
    pub(super) fn beside(snapshot: &'a Snapshot, documents: &'a [Documents]) -> Vec<Part<'a>> {
        let neighbours = snapshot.neighbours.iter().zip(documents);
        neighbours
            .map(|(other, documents)| Part { target: &other.destination.target, ..Part::of(other, documents) })
            .collect()
    }

    /// Whether it has an object that its own objects find in `namespace`. An empty namespace matches any other.
    pub(super) fn has_own(&self, kind: &str, name: &str, namespace: &str) -> bool {
        let is_near = |other: &&str| namespace.is_empty() || ["", namespace].contains(other);
        self.objects.get(&(kind, name)).is_some_and(|namespaces| namespaces.iter().any(is_near))
    }

    /// Whether it has an object that other targets find in `namespace`.
    pub(super) fn offers(&self, kind: &str, name: &str, namespace: Namespace) -> bool {
        let is_near = |written: &&str| kind == "PriorityClass" || self.namespace.unless(written) == namespace;
        self.objects.get(&(kind, name)).is_some_and(|namespaces| namespaces.iter().any(is_near))
    }

    /// The documents that provide an object, in any namespace.
    pub(super) fn definitions(&self, kind: &str, name: &str) -> Vec<&'a Node> {
        let definitions: &BTreeMap<(&str, &str), Vec<&'a Node>> = &self.definitions;
        definitions.get(&(kind, name)).cloned().unwrap_or_default()
    }

    /// The documents that provide an object in `namespace`.
    pub(super) fn definitions_in(&self, kind: &str, name: &str, namespace: Namespace) -> Vec<&'a Node> {
        let mut definitions = self.definitions(kind, name);
        definitions.retain(|object| self.namespace.unless(identity(object)[2]) == namespace);
        definitions
    }

    /// Whether this target and `other` can refer to each other. The one under review can refer to all its neighbours.
    pub(super) fn is_beside(&self, other: &Part<'_>) -> bool {
        let environments = environment(self.target).zip(environment(other.target));
        self.target != other.target && environments.is_none_or(|(own, other)| own == other)
    }

    pub(super) fn service(&self, name: &str, namespace: Namespace) -> Option<&'a Service> {
        let mut namesakes = self.system.known_hosts.iter().filter(|known| known.host == name);
        self.system.service(&namesakes.find(|known| self.namespace.unless(&known.namespace) == namespace)?.service)
    }

    /// Whether `host` has the form `tax.shop`, with a namespace that this target is deployed to.
    pub(super) fn has_namespace_of(&self, host: &str) -> bool {
        service_and_namespace(host).is_some_and(|(_, name)| {
            self.namespace == Namespace::named(name) || self.objects.values().flatten().any(|written| *written == name)
        })
    }

    /// The kind, name and namespace of each object that others can refer to.
    pub(super) fn offered(&self) -> BTreeSet<(&'a str, &'a str, Namespace)> {
        let mut offered = BTreeSet::new();
        for (&(kind, name), namespaces) in self.objects.iter().filter(|((kind, _), _)| can_be_named(kind)) {
            offered.extend(namespaces.iter().map(|written| (kind, name, self.namespace.unless(written))));
        }
        offered
    }
}

fn environment(target: &str) -> Option<&str> {
    target.rsplit_once('/').map(|(environment, _)| environment)
}

pub(super) fn neighbouring_documents(snapshot: &Snapshot) -> Vec<Documents> {
    snapshot.neighbours.iter().map(|other| Documents::from_files(&other.files)).collect()
}

impl Snapshot {
    /// Gives the old and the `new` version of a target those of the `others` that are deployed to the same cluster.
    ///
    /// Two targets that have the same Service are in different clusters, and so are their environments, such as `eu` and
    /// `us`. Targets of one environment can share other objects, but do not stand in for each other.
    pub fn set_neighbours(&mut self, new: &mut Snapshot, others: &[[Option<Arc<Snapshot>>; 2]]) {
        let documents = [&*self, &*new].map(|side| Documents::from_files(&side.files));
        let offered = [Part::of(self, &documents[0]).offered(), Part::of(new, &documents[1]).offered()];
        let own = environment(&new.destination.target);
        let is_elsewhere = |other: Option<&str>| own.zip(other).is_some_and(|(own, other)| own != other);
        let is_twin = |versions: &[Option<Arc<Snapshot>>; 2]| {
            versions.iter().zip(&offered).any(|(other, objects)| {
                let Some(other) = other else { return false };
                let documents = Documents::from_files(&other.files);
                let theirs = Part::of(other, &documents).offered();
                let is_apart = is_elsewhere(environment(&other.destination.target));
                theirs
                    .intersection(objects)
                    .any(|object| is_apart || object.0 == "Service" || !offered[1].contains(object))
            })
        };
        let (twins, others): (Vec<_>, Vec<_>) = others.iter().partition(|versions| is_twin(versions));
        let twins = twins.into_iter().flatten().flatten();
        let mut apart = BTreeSet::from_iter(twins.map(|twin| environment(&twin.destination.target)));
        apart.retain(|other| is_elsewhere(*other));

        for (index, side) in [self, new].into_iter().enumerate() {
            let versions = others.iter().filter_map(|versions| versions[index].clone());
            let versions = versions.filter(|other| !apart.contains(&environment(&other.destination.target)));
            side.neighbours = versions.filter(|other| other.destination.has_cluster_of(&side.destination)).collect();
        }
    }
}

impl Comparison<'_> {
    /// Whether the change at `index` removes an object that another target of the cluster has now.
    pub fn is_moved_to_other_target(&self, index: usize) -> bool {
        let Edit::RestoreDocument(object) = &self.edits[index] else { return false };
        let (kind, name) = provided(object);
        let namespace = self.base.destination.namespace.unless(identity(object)[2]);
        Part::beside(self.head, &self.neighbours[1]).iter().any(|part| part.offers(kind, name, namespace))
    }
}
