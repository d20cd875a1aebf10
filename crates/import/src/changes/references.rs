//! Finds the references and addresses that the files resolved in the old version, and no longer do.
//!
//! For example, `http://pricing:8080` is broken if it becomes `http://pricng:8080`, or if the Service `pricing` is
//! deleted. A reference that never resolved is not, because the cluster can have objects that are not in the files. Nor
//! is a public host name or `localhost`, about which the files say nothing. The files do list all ports of a Service, so
//! even a new URL is broken if it has another port. The files include those of the other targets in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster_parts::Part;
use super::named_objects::{GRANT, Named, can_be_named, named_by, provided, service_and_namespace};
use super::object_diff::identity;
use super::{Comparison, requirements, revert};
use crate::Location;
use crate::calls::{ConfiguredHost, Host, Hosts, configured_hosts};
use crate::kubernetes::{addressed_port, data_keys};
use crate::system::{Service, Workload};
use crate::yaml::{Node, Value, shown_key, write};

/// The API groups whose resources only configure monitoring, routing or scaling, and create nothing for pods to name.
const PASSIVE_GROUPS: [&str; 7] = [
    "monitoring.coreos.com",
    "istio.io",
    "keda.sh",
    "traefik.io",
    "traefik.containo.us",
    "projectcontour.io",
    "route.openshift.io",
];
/// The kind of a reference that is an address.
const HOST: &str = "host";
/// The kind of a reference that is the port in an address.
const PORT: &str = "port";
/// The kind of a reference that is one of the [`requirements`] of another.
const REQUIREMENT: &str = "requirement";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    /// The target that has the reference. Empty for the one under review.
    part: String,
    /// The workload or route that has it.
    owner: String,
    /// The field, variable or file that has it.
    setting: String,
    /// What tells it from the others in that setting, such as a flag. It may be secret.
    key: String,
    kind: String,
    /// The name of the object or host. That of a host may be secret.
    name: String,
    form: Form,
    /// The number of equal references before this one, as when two rules of a route have the same backend.
    repetition: usize,
}

/// How a reference is written, which decides when an unresolved one counts as broken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    /// It may mean something else, so it counts only in place of a resolved one.
    Word,
    /// It also counts if the files had its target.
    Name,
    /// It counts unless the old version had the same error.
    Certain,
}

impl Reference {
    fn new(place: [&str; 4], kind: &str, name: &str, form: Form) -> Reference {
        let [part, owner, setting, key] = place.map(str::to_owned);
        Reference { part, owner, setting, key, kind: kind.to_owned(), name: name.to_owned(), form, repetition: 0 }
    }

    fn place(&self) -> [&str; 5] {
        [&self.part, &self.owner, &self.setting, &self.key, &self.kind]
    }

    fn target(&self) -> [&str; 3] {
        [&self.part, &self.kind, &self.name]
    }

    fn message(&self) -> String {
        let Reference { part, owner, setting, kind, name, .. } = self;
        let owner = if part.is_empty() { owner.clone() } else { format!("{owner} in the target {part}") };
        match kind.as_str() {
            HOST => format!("{owner}: the address in {setting} led to a service in the files, and no longer does"),
            PORT => format!("{owner}: the address in {setting} has a port that its Service does not offer"),
            REQUIREMENT => format!("{owner}: `{setting}` needs {name}, which the files do not have"),
            _ => format!("{owner}: `{setting}` named a {kind} in the files, which do not have the {kind} {name}"),
        }
    }
}

/// The references of one version.
#[derive(Default)]
struct References {
    resolved: BTreeSet<Reference>,
    unresolved: BTreeSet<Reference>,
}

impl References {
    fn of(own: &Part<'_>, neighbours: &[Part<'_>]) -> References {
        let parts = Vec::from_iter([own].into_iter().chain(neighbours));
        let mut references = References::default();
        for part in &parts {
            let others = Vec::from_iter(parts.iter().copied().filter(|other| other.is_beside(part)));
            let hosts = Hosts::new(&part.system.known_hosts, part.system);
            for workload in &part.system.workloads {
                references.add_addresses(workload, &hosts, part, &others);
            }
            for (_, object) in &part.documents.0 {
                references.add_objects(object, part, &others);
            }
        }
        references
    }

    fn add_objects(&mut self, object: &Node, part: &Part<'_>, others: &[&Part<'_>]) {
        let [own_kind, owner, own_namespace] = identity(object);
        for named in named_by(object) {
            let Named { field, key, kind, name, namespace, port, .. } = named;
            let place = [part.target, owner, field, key];
            for (what, is_met) in requirements::of(&named, object, part, others) {
                self.add(Reference::new(place, REQUIREMENT, &what, Form::Certain), is_met);
            }

            let written = if namespace.is_empty() { own_namespace } else { namespace };
            let namespace = part.namespace.unless(written);
            let is_own = part.has_own(kind, name, written) || kind == "Service" && is_of_flagger(name, part);
            let is_resolved = is_own || others.iter().any(|other| other.offers(kind, name, namespace));
            self.add(Reference::new(place, kind, name, Form::Name), is_resolved);

            // The import checks the ports of a target's own Services.
            let service = others.iter().find_map(|other| other.service(name, namespace));
            if let Some((service, port)) = service.zip(port).filter(|_| !is_own && kind == "Service") {
                let reference = Reference::new(place, PORT, &format!("{name}:{port}"), Form::Certain);
                self.add(reference, may_have_port(service, port, own_kind));
            }
        }
    }

    fn add_addresses(&mut self, workload: &Workload, hosts: &Hosts<'_>, part: &Part<'_>, others: &[&Part<'_>]) {
        let addresses = configured_hosts(part.system, workload);
        let services = Vec::from_iter(addresses.iter().map(|address| service_of(address, workload, hosts)));

        for (address, own) in addresses.iter().zip(&services) {
            let place = [part.target, &workload.name, shown_key(address.setting), &address.key];
            let name = address.host.to_ascii_lowercase();
            let host = Reference::new(place, HOST, &name, if address.is_word { Form::Word } else { Form::Name });
            let elsewhere = || {
                let (name, namespace) = service_and_namespace(&name)?;
                let namespace = part.namespace.unless(&workload.namespace).unless(namespace);
                let other = others.iter().find(|other| other.service(name, namespace).is_some())?;
                Some((other.service(name, namespace), other.system))
            };
            let here = own.map(|name| (part.system.service(name), part.system));
            let Some((service, system)) = here.or_else(elsewhere) else {
                let is_qualified = || {
                    hosts.is_qualified_service(&name)
                        || others.iter().any(|other| {
                            other.has_namespace_of(&name)
                                || Hosts::new(&other.system.known_hosts, other.system).is_qualified_service(&name)
                        })
                };
                let found = hosts.resolve(&name, &workload.namespace);
                if found == Host::Missing || found == Host::External && is_qualified() {
                    self.add(host, false);
                }
                continue;
            };

            // Beside an address of the Service `postgres`, that word is more likely the name of a user or a driver. So is
            // a word that names a Service of another target.
            let is_repeated = || services.iter().filter(|other| *other == own).count() > 1;
            let is_itself = || system.services_of(&workload.name).any(|service| Some(service.name.as_str()) == *own);
            if address.is_word && !name.contains('.') && (own.is_none() || is_itself() || is_repeated()) {
                continue;
            }
            self.add(host, true);

            let Some(service) = service else { continue };
            if let Some((port, is_open)) = addressed_port(address, workload, service, system) {
                let form = if address.is_url { Form::Certain } else { Form::Name };
                self.add(Reference::new(place, PORT, &format!("{}:{port}", service.name), form), is_open);
            }
        }
    }

    fn add(&mut self, mut reference: Reference, is_resolved: bool) {
        while is_resolved && self.resolved.contains(&reference) {
            reference.repetition += 1;
        }
        if is_resolved { &mut self.resolved } else { &mut self.unresolved }.insert(reference);
    }

    /// The unresolved references that have replaced a resolved one of `old`, or whose target `old` had.
    fn broken_since(&self, old: &References) -> BTreeSet<Reference> {
        let lost = Vec::from_iter(old.resolved.difference(&self.resolved));
        let places = BTreeSet::from_iter(lost.iter().map(|reference| reference.place()));
        // The target identifies a reference whose workload has been renamed.
        let kept = BTreeSet::from_iter(self.resolved.iter().map(Reference::target));
        let gone = &BTreeSet::from_iter(lost.iter().map(|reference| reference.target())) - &kept;
        let standing = BTreeSet::from_iter(old.unresolved.iter().map(Reference::target));

        let is_broken = |reference: &&Reference| match reference.form {
            _ if places.contains(&reference.place()) => true,
            Form::Word => false,
            Form::Name => gone.contains(&reference.target()),
            Form::Certain => !standing.contains(&reference.target()),
        };
        self.unresolved.difference(&old.unresolved).filter(is_broken).cloned().collect()
    }
}

/// The Service in the files that `address` in `workload` names.
fn service_of<'a>(address: &ConfiguredHost<'_>, workload: &Workload, hosts: &Hosts<'a>) -> Option<&'a str> {
    match hosts.resolve(address.host, &workload.namespace) {
        Host::Service(name) | Host::LikelyService(name) => Some(name),
        _ => None,
    }
}

/// Whether Flagger creates the Service `name` for a Canary in `part`.
fn is_of_flagger(name: &str, part: &Part<'_>) -> bool {
    let stem = name.strip_suffix("-primary").or(name.strip_suffix("-canary")).unwrap_or(name);
    let mut canaries = part.documents.0.iter().filter(|(_, object)| identity(object)[0] == "Canary");
    canaries.any(|(_, canary)| canary.word("spec.service.name").or(canary.word("spec.targetRef.name")) == Some(stem))
}

/// Whether a route of this `kind` can use `port` of `service`. Some ingress controllers also accept a target port.
fn may_have_port(service: &Service, port: &str, kind: &str) -> bool {
    let takes_target = ["Ingress", "Route"].contains(&kind);
    service.access.is_external
        || port.contains('$')
        || service.access.ports.iter().any(|(name, _)| name == port)
        || service.ports.iter().any(|known| known.port == port || takes_target && known.target_port == port)
}

/// Whether the controller of `object` may create something called `name`. Operators name their Secrets and Services
/// after their custom resource, as in `shop-db-rw`, or as one of its fields says.
fn may_create(object: &Node, name: &str) -> bool {
    let group = object.word("apiVersion").and_then(|version| version.split_once('/')).map_or("", |(group, _)| group);
    let own_name = identity(object)[1];
    let is_unknown = group.contains('.') && !group.ends_with(".k8s.io") && provided(object).0 != "Secret";
    let is_passive = PASSIVE_GROUPS.iter().any(|passive| group.ends_with(passive));

    let is_derived = name.strip_prefix(own_name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']));
    is_unknown && !is_passive && !own_name.is_empty() && (is_derived || has_value(object.key("spec"), name))
}

/// Each host in the addresses of `part` with its port, and each field that names an object.
fn written_references(part: &Part<'_>) -> BTreeSet<String> {
    let mut written = BTreeSet::new();
    for workload in &part.system.workloads {
        for ConfiguredHost { host, port, default_port, .. } in configured_hosts(part.system, workload) {
            written.extend(port.or(default_port).map(|port| format!("{host}:{port}")));
        }
    }
    for (_, object) in &part.documents.0 {
        let [kind, _, namespace] = identity(object);
        written.extend(named_by(object).iter().map(|named| format!("{kind} {namespace} {}", write::flow(named.node))));
    }
    written
}

/// Whether `child` is a field of the value at `location` in `node`.
fn is_parent(node: &Node, location: &Location, child: &Node) -> bool {
    let mut children = node.fields().iter().map(|(_, inner)| inner).chain(node.elements());
    children.any(|inner| node.location == *location && std::ptr::eq(inner, child) || is_parent(inner, location, child))
}

fn has_value(node: &Node, wanted: &str) -> bool {
    match &node.value {
        Value::Null => false,
        Value::Plain(text) => text == wanted,
        Value::List(elements) => elements.iter().any(|element| has_value(element, wanted)),
        Value::Map(entries) => entries.iter().any(|(_, inner)| has_value(inner, wanted)),
    }
}

impl Comparison<'_> {
    /// Whether the workload `caller` had an address of `callee` in the old version, which was not taken for a call.
    pub fn had_unused_address(&self, caller: &str, callee: &str) -> bool {
        let system = &self.base.imported.system;
        let Some(workload) = system.workload(caller) else { return false };
        let hosts = Hosts::new(&system.known_hosts, system);
        let addresses = configured_hosts(system, workload);
        let mut services =
            addresses.iter().filter_map(|address| system.service(service_of(address, workload, &hosts)?));
        let is_used =
            |name: &str| system.used_addresses.iter().any(|used| used.caller == caller && used.service == name);
        services.any(|service| !is_used(&service.name) && service.workloads.iter().any(|name| name == callee))
    }

    /// Whether the change removes or alters something that other targets can refer to, or has a new reference that the
    /// target itself does not resolve.
    pub fn may_affect_other_targets(&self) -> bool {
        let parts = [Part::of(self.base, &self.old_documents), Part::of(self.head, &self.documents)];
        let [old, new] = parts.each_ref().map(|part| References::of(part, &[]).unresolved);
        let [old_objects, new_objects] = parts.each_ref().map(|part| {
            let objects = part.documents.0.iter().map(|(_, object)| object);
            let needed = objects.filter(|object| can_be_named(provided(object).0) || identity(object)[0] == GRANT);
            BTreeSet::from_iter(
                needed.map(|object| (identity(object), data_keys(object), write::flow(object.key("spec")))),
            )
        });

        // A changed port or key leaves no trace among the unresolved references.
        let [old_written, new_written] = parts.each_ref().map(written_references);
        self.edits.iter().any(|edit| matches!(edit, revert::Edit::RestoreDocument(_)))
            || !parts[0].offered().is_subset(&parts[1].offered())
            || !old_objects.is_subset(&new_objects)
            || !new_written.is_subset(&old_written)
            || !new.is_subset(&old)
    }

    /// Whether the field at `location` names an object that another target of the cluster has.
    pub fn names_object_of_other_target(&self, location: &Location) -> bool {
        let neighbours = Part::beside(self.head, &self.neighbours[1]);
        self.documents.0.iter().any(|(_, object)| {
            let namespace = self.head.destination.namespace.unless(identity(object)[2]);
            let is_offered = |named: &Named<'_>| {
                neighbours.iter().any(|part| part.offers(named.kind, named.name, namespace.unless(named.namespace)))
            };
            // The report of an Ingress has the position of `backend`, which contains the field.
            let is_there =
                |named: &Named<'_>| named.node.location == *location || is_parent(object, location, named.node);
            named_by(object).iter().any(|named| is_offered(named) && is_there(named))
        })
    }

    /// A message for each broken reference or address, with the indices of the changes that break it, and any new
    /// custom resource that may create its target.
    pub fn broken_references(&self) -> Vec<(String, Vec<usize>, Option<String>)> {
        let before = Part::of(self.base, &self.old_documents);
        let old = References::of(&before, &Part::beside(self.base, &self.neighbours[0]));
        let neighbours = Part::beside(self.head, &self.neighbours[1]);
        let mut broken = References::of(&Part::of(self.head, &self.documents), &neighbours).broken_since(&old);

        // What also breaks without the changes of this target is reported with the target that breaks it.
        let by_others = References::of(&before, &neighbours).broken_since(&old);
        broken.retain(|reference| !by_others.contains(reference));

        let known = BTreeSet::from_iter(self.old_documents.0.iter().map(|(_, object)| identity(object)));
        let added = Vec::from_iter(self.documents.0.iter().filter(|(_, object)| !known.contains(&identity(object))));
        let creator = |reference: &Reference| {
            let (_, object) = added.iter().find(|(_, object)| may_create(object, &reference.name))?;
            Some(identity(object)[..2].join(" "))
        };

        let mut attribution = Attribution { comparison: self, neighbours, old, broken_without: BTreeMap::new() };
        let all = Vec::from_iter(0..self.changes.len());
        broken
            .iter()
            .map(|reference| (reference.message(), attribution.causes(reference, &all), creator(reference)))
            .collect()
    }
}

/// Finds the changes that break a reference, by reverting them.
struct Attribution<'a> {
    comparison: &'a Comparison<'a>,
    neighbours: Vec<Part<'a>>,
    old: References,
    /// The references that stay broken if the changes with these indices are reverted. `None` if that cannot be read.
    broken_without: BTreeMap<Vec<usize>, Option<BTreeSet<Reference>>>,
}

impl Attribution<'_> {
    /// The fewest of `changes` that must be reverted to repair `reference`.
    fn causes(&mut self, reference: &Reference, changes: &[usize]) -> Vec<usize> {
        if changes.len() < 2 {
            return changes.to_vec();
        }
        let (first, second) = changes.split_at(changes.len() / 2);
        if let Some(half) = [first, second].into_iter().find(|half| self.repairs(reference, half)) {
            return self.causes(reference, half);
        }

        let mut needed = changes.to_vec();
        for change in changes {
            let others = Vec::from_iter(needed.iter().copied().filter(|other| other != change));
            if self.repairs(reference, &others) {
                needed = others;
            }
        }
        needed
    }

    fn repairs(&mut self, reference: &Reference, changes: &[usize]) -> bool {
        let broken = self.broken_without.entry(changes.to_vec()).or_insert_with(|| {
            let system = self.comparison.reverted(changes).ok()?;
            let documents = revert::documents(self.comparison, changes);
            let own = Part::new(&documents, &system, self.comparison.head.destination.namespace);
            Some(References::of(&own, &self.neighbours).broken_since(&self.old))
        });
        // Reverting the rename of a workload moves a reference, but does not repair it.
        broken.as_ref().is_some_and(|broken| broken.iter().all(|other| other.target() != reference.target()))
    }
}
