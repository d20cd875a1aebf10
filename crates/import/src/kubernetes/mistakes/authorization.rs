//! Finds the Istio AuthorizationPolicies that deny a call or an entry point.
//!
//! Source: `security/v1beta1` of Istio's API. A matching DENY rule denies a request. If a workload has an ALLOW policy,
//! which is the default action, one of its rules must match. Only identities and ports are compared, because the files
//! do not say which paths, headers and claims a request has.

use std::collections::{BTreeMap, BTreeSet};

use super::mutual_tls::{is_outside_mesh, is_plaintext, scope};
use super::policies::{ByWorkload, Match, Obstacle, Scope, report};
use super::required_connections::{Client, Connection};
use super::{Object, items};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{System, Workload};
use crate::yaml::Node;

/// The lower-case names of the AuthorizationPolicy fields that apply only to HTTP traffic.
const HTTP_FIELDS: [&str; 4] = ["hosts", "methods", "paths", "requestprincipals"];
/// The ports of MySQL, PostgreSQL, AMQP, Redis, Kafka, Memcached and MongoDB.
const TCP_PORTS: [u16; 7] = [3306, 5432, 5672, 6379, 9092, 11211, 27017];

#[derive(Debug, Default)]
pub(super) struct Policies(ByWorkload<Policy>);

#[derive(Debug)]
struct Policy {
    place: Omission,
    action: Action,
    rules: Vec<Rule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Allow,
    Deny,
}

/// A rule of an AuthorizationPolicy. A request must match both `sources` and `operations`. Each list matches if it is
/// empty or if any of its items matches.
#[derive(Debug)]
struct Rule {
    sources: Vec<Conditions>,
    operations: Vec<Conditions>,
    has_other_conditions: bool,
}

/// The values of each field, such as `principals` or `notPorts`.
type Conditions = Vec<(String, Vec<String>)>;

pub(super) fn read(objects: &[Object<'_>], reading: &mut Reading<'_>) -> Policies {
    let mut policies: BTreeMap<Scope, Vec<Policy>> = BTreeMap::new();
    // Collect the ALLOW policies of gateways separately, because gateway pods are rarely among the imported workloads.
    let mut gateway_policies = Vec::new();
    for object in
        objects.iter().filter(|object| (object.group(), object.kind()) == ("security.istio.io", "AuthorizationPolicy"))
    {
        let spec = object.node.key("spec");
        let node = if spec.is_null() { object.node } else { spec };
        let action = match spec.key("action").peek() {
            _ if object.node.at("metadata.annotations").key("istio.io/dry-run").is_true() => continue,
            None | Some("ALLOW") => Action::Allow,
            Some("DENY") => Action::Deny,
            Some("CUSTOM") => {
                let reason = "requests depend on an external authoriser; add it as a call";
                object.report_as_is(&spec.key("action").location, reason, reading);
                continue;
            }
            _ => continue,
        };
        let rules: Vec<Rule> = items(spec.key("rules")).iter().map(rule).collect();
        let policy = Policy { place: object.field(&node.location, reading), action, rules };
        let scope = scope(object);
        let is_attached = !spec.key("targetRef").is_null() || !spec.key("targetRefs").is_null();
        let is_for_gateway = is_attached
            || scope.1.iter().flat_map(|requirement| &requirement.values).any(|name| name.contains("ingress"));
        if is_for_gateway && action == Action::Allow {
            gateway_policies.push((object.namespace(), policy.rules.is_empty().then(|| policy.place.clone())));
        }
        let is_default_denial = is_for_gateway && action == Action::Allow && policy.rules.is_empty();
        if !is_attached && !is_default_denial {
            policies.entry(scope).or_default().push(policy);
        }
    }
    // A policy without rules is the usual default deny. Report it only if no other gateway policy in its namespace
    // allows traffic.
    let open: BTreeSet<&String> =
        gateway_policies.iter().filter(|(_, denial)| denial.is_none()).map(|(namespace, _)| namespace).collect();
    for denial in
        gateway_policies.iter().filter(|(namespace, _)| !open.contains(namespace)).filter_map(|entry| entry.1.clone())
    {
        reading.system.ledger.report_as_is(denial.reason("without rules, it denies all requests to its target"));
    }
    Policies(ByWorkload::new(policies, reading))
}

fn rule(node: &Node) -> Rule {
    let conditions = |list: &str, key: &str| -> Vec<Conditions> {
        let values = |node: &Node| items(node).iter().filter_map(Node::peek).map(str::to_owned).collect();
        let fields = items(node.key(list)).iter().map(|item| item.key(key).entries().unwrap_or_default());
        fields.map(|fields| fields.iter().map(|(name, node)| (name.clone(), values(node))).collect()).collect()
    };
    let has_other_conditions = !items(node.key("when")).is_empty();
    Rule { sources: conditions("from", "source"), operations: conditions("to", "operation"), has_other_conditions }
}

impl Policies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn check(&self, system: &System, connections: &[Connection<'_>]) -> Vec<Omission> {
        report(connections, |connection| {
            let own = self.0.for_workload(connection.callee).filter(|_| !is_outside_mesh(connection.callee, system));
            let with = |action: Action| own.clone().filter(move |policy| policy.action == action);
            let is_plaintext = is_plaintext(connection, system);
            let matches = |policy: &Policy| {
                Match::any(policy.rules.iter().map(|rule| rule.matches(connection, policy.action, is_plaintext)))
            };
            let policy = match with(Action::Deny).find(|policy| matches(policy) == Match::Yes) {
                Some(policy) => policy,
                None if with(Action::Allow).any(|policy| matches(policy) != Match::No) => return None,
                None => with(Action::Allow).max_by_key(|policy| !policy.rules.is_empty())?,
            };
            Some(Obstacle { policy: &policy.place, is_certain: true, detail: "" })
        })
    }
}

impl Rule {
    fn matches(&self, connection: &Connection<'_>, action: Action, is_plaintext: bool) -> Match {
        let is_tcp = !connection.ports.is_empty() && connection.ports.iter().all(|port| TCP_PORTS.contains(port));
        let value = |field: &str, pattern: &str| match (field, connection.client) {
            ("ports", _) if !connection.ports.is_empty() => {
                let matches_port = |port: &u16| pattern.parse() == Ok(*port);
                let all = if connection.ports.iter().all(matches_port) { Match::Yes } else { Match::Maybe };
                all.when(connection.ports.iter().any(matches_port))
            }
            ("paths" | "methods" | "hosts", _) if matches!(pattern, "*" | "/*") => Match::Yes,
            ("principals" | "namespaces" | "serviceaccounts", _) if is_plaintext => Match::No,
            // A principal written with `spiffe://` never matches, because Istio adds that prefix itself.
            ("principals", _) if pattern.starts_with("spiffe://") => Match::No,
            ("principals" | "namespaces" | "serviceaccounts", Client::Pod(caller)) => identity(field, pattern, caller),
            ("principals", Client::Gateway(_)) => Match::Maybe
                .when(["*", "gateway", "ingress", "istio", "traefik"].iter().any(|part| pattern.contains(part))),
            _ => Match::Maybe,
        };
        let condition = |(field, patterns): &(String, Vec<String>)| {
            let field = field.to_ascii_lowercase();
            let found = Match::any(patterns.iter().map(|pattern| value(field.trim_start_matches("not"), pattern)));
            match found {
                _ if patterns.is_empty() => Match::Yes,
                // On a plain TCP connection, Istio ignores an HTTP-only condition in a DENY rule, and ignores a whole
                // ALLOW rule that has one.
                _ if is_tcp && HTTP_FIELDS.contains(&field.trim_start_matches("not")) => {
                    Match::Yes.when(action == Action::Deny)
                }
                Match::Yes | Match::No if field.starts_with("not") => Match::Yes.when(found == Match::No),
                _ => found,
            }
        };
        let all = |conditions: &Conditions| conditions.iter().map(condition).min().unwrap_or(Match::Yes);
        let others = if self.has_other_conditions { Match::Maybe } else { Match::Yes };
        Match::any_listed(&self.sources, all).min(Match::any_listed(&self.operations, all)).min(others)
    }
}

/// Whether `pattern`, which can start or end with `*`, matches the identity of `caller`. The trust domain is ignored.
fn identity(field: &str, pattern: &str, caller: &Workload) -> Match {
    let namespace = caller.namespace.as_str();
    let account = caller.service_account.as_str();
    let part = |pattern: &str, own: &str| match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        _ if pattern == "*" => Match::Yes,
        _ if own.is_empty() || super::is_placeholder(pattern) => Match::Maybe,
        (Some(suffix), _) => Match::Yes.when(own.ends_with(suffix)),
        (_, Some(prefix)) => Match::Yes.when(own.starts_with(prefix)),
        _ => Match::Yes.when(own == pattern),
    };
    match (field, &pattern.split('/').collect::<Vec<_>>()[..]) {
        ("namespaces", _) | (_, ["*"]) => part(pattern, namespace),
        ("principals", [.., "ns", space, "sa", name]) | ("serviceaccounts", [space, name]) => {
            part(space, namespace).min(part(name, account))
        }
        ("principals", [.., "ns", space, "*"]) => part(space, namespace),
        ("serviceaccounts", [name]) => part(name, account).min(Match::Maybe),
        _ => Match::Maybe,
    }
}
