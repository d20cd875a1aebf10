//! Shared code for NetworkPolicies and Istio's security policies, which both select workloads and can block
//! connections.

use std::collections::{BTreeMap, BTreeSet};

use super::required_connections::{Client, Connection};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::Requirement;

/// A report names at most this many connections.
const NAMED_MAX: usize = 3;

/// Whether a rule matches, in three-valued logic. The variants are ordered so that `max` is OR and `min` is AND.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Match {
    No,
    /// The result depends on information that is not in the files.
    Maybe,
    Yes,
}

impl Match {
    pub(super) fn when(self, condition: bool) -> Match {
        if condition { self } else { Match::No }
    }

    pub(super) fn any(mut all: impl Iterator<Item = Match>) -> Match {
        let best = all.try_fold(Match::No, |best, next| (next != Match::Yes).then_some(best.max(next)));
        best.unwrap_or(Match::Yes)
    }

    /// Applies [`Match::any`] to the results of `test`, except that an empty list always matches.
    pub(super) fn any_listed<T>(list: &[T], test: impl Fn(&T) -> Match) -> Match {
        if list.is_empty() { Match::Yes } else { Match::any(list.iter().map(test)) }
    }
}

/// The namespace and selector of a policy. A policy without a namespace applies in every namespace.
pub(super) type Scope = (Option<String>, Vec<Requirement>);

/// An index from workloads to the policies that select them. Policies with the same `Scope` are stored once, as a
/// group, because a scope can cover all workloads.
#[derive(Debug)]
pub(super) struct ByWorkload<T> {
    groups: Vec<Vec<T>>,
    positions: BTreeMap<String, Vec<usize>>,
}

impl<T> Default for ByWorkload<T> {
    fn default() -> ByWorkload<T> {
        ByWorkload { groups: Vec::new(), positions: BTreeMap::new() }
    }
}

impl<T> ByWorkload<T> {
    pub(super) fn new(policies: BTreeMap<Scope, Vec<T>>, reading: &Reading<'_>) -> ByWorkload<T> {
        let workloads = &reading.system.workloads;
        let named = policies.keys().filter_map(|(namespace, _)| namespace.as_ref());
        let named = named.chain(workloads.iter().map(|workload| &workload.namespace));
        let has_one_namespace = named.filter(|name| !name.is_empty()).collect::<BTreeSet<_>>().len() <= 1;
        let mut index = ByWorkload::default();
        for ((namespace, selector), group) in policies {
            let found = reading.kubernetes.labels.find(workloads, namespace.as_deref().unwrap_or_default(), &selector);
            for workload in found.into_iter().map(|at| &workloads[at]) {
                // If the policy's or the workload's namespace is unspecified, apply the policy only if it has a label
                // selector or the system has a single namespace.
                let is_same = namespace.as_ref().is_none_or(|namespace| *namespace == workload.namespace);
                if is_same || has_one_namespace || !selector.is_empty() {
                    index.positions.entry(workload.name.clone()).or_default().push(index.groups.len());
                }
            }
            index.groups.push(group);
        }
        index
    }

    pub(super) fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    pub(super) fn for_workload(&self, workload: &str) -> impl Iterator<Item = &T> + Clone {
        self.positions.get(workload).into_iter().flatten().flat_map(|at| &self.groups[*at])
    }
}

/// A policy that blocks a connection, or may block it.
pub(super) struct Obstacle<'a> {
    pub(super) policy: &'a Omission,
    pub(super) is_certain: bool,
    /// Text appended to the report after the list of connections.
    pub(super) detail: &'static str,
}

/// Builds one report for each policy that blocks any of `connections`, as determined by `obstacle`.
///
/// A call that was inferred from a shared address, or without any address, may never really be made. A policy that
/// blocks such a call is reported as affecting traffic only if every caller with that address is blocked. A policy that
/// blocks only purely guessed calls is never reported as affecting traffic.
pub(super) fn report<'a>(
    connections: &[Connection<'_>],
    obstacle: impl Fn(&Connection<'_>) -> Option<Obstacle<'a>>,
) -> Vec<Omission> {
    let judged: Vec<_> = connections.iter().map(|connection| (connection, obstacle(connection))).collect();
    // A call to an external host has one connection per port. Count the call as blocked if any of its ports is blocked.
    let stopped = judged.iter().filter(|(connection, obstacle)| connection.server.is_none() && obstacle.is_some());
    let stopped: BTreeSet<String> = stopped.map(|(connection, _)| connection.to_string()).collect();
    let open =
        judged.iter().filter(|(connection, obstacle)| obstacle.is_none() && !stopped.contains(&connection.to_string()));
    let open: BTreeSet<_> =
        open.flat_map(|(connection, _)| [(connection.address, connection.callee), (None, connection.callee)]).collect();
    let mut blocked: BTreeMap<_, (&Omission, BTreeSet<String>)> = BTreeMap::new();
    for (connection, obstacle) in judged {
        let Some(Obstacle { policy, is_certain, detail }) = obstacle else { continue };
        let is_shared = matches!(connection.client, Client::Pod(_) | Client::Unknown)
            && open.contains(&(connection.address, connection.callee));
        let is_doubtful = connection.is_guess || is_shared;
        let key = (&policy.location, &policy.name, is_certain && !is_doubtful, is_certain, detail);
        blocked.entry(key).or_insert((policy, BTreeSet::new())).1.insert(connection.to_string());
    }
    let mut found = Vec::new();
    for ((.., affects_traffic, is_certain, detail), (policy, all)) in blocked {
        let mut names: Vec<String> = all.iter().take(NAMED_MAX).cloned().collect();
        names.extend((all.len() > NAMED_MAX).then(|| format!("{} more", all.len() - NAMED_MAX)));
        let last = names.pop().unwrap_or_default();
        let names = if names.is_empty() { last } else { format!("{} and {last}", names.join(", ")) };
        let verb = if is_certain { "blocks" } else { "may block" };
        let guess = if is_certain && !affects_traffic { "; these are a guess" } else { "" };
        let reason = format!("it {verb} {names}{detail}{guess}");
        found.push(Omission { affects_traffic, ..policy.clone().reason(reason) });
    }
    found
}
