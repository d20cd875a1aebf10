//! Ranks the services, components and other subjects in tables and charts, so that truncation never hides a failure.
//!
//! Root causes come first, then the rest of their causal chains and the nearest callers that propagated the failure,
//! then the subjects affected by incidents. Within each tier, the worst incident comes first. All other subjects
//! follow, ordered by the metric that the table or chart shows.

use std::collections::BTreeMap;

use sim_core::harm::Harm;
use sim_core::logs::{Health, HealthPeriod};
use sim_core::order::Order;
use sim_core::results::{Group, Results};

use super::index::Index;
use crate::format;

/// The kinds of entity at which a cause can be located, in order of precedence when several entities share a name.
const CAUSE_KINDS: [&str; 5] = ["service", "component", "workload", "pool", "region"];
/// The kinds of entity that an incident can affect, in order of precedence when several entities share a name.
/// Incidents of failed or slow requests do not use this list, because they state their kind.
const INCIDENT_KINDS: [&str; 5] = ["component", "service", "workload", "pool", "region"];
/// The maximum number of upstream callers added to a causal chain. More would crowd everything else out of a chart.
const CALLERS_MAX: usize = 3;
/// When ranking by health, a second of downtime counts as this many seconds of degradation.
const DOWN_WEIGHT: f64 = 10.0;

/// The role of a service or other entity in a run's incidents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    RootCause,
    LikelyRootCause,
    /// An intermediate step in the causal chain from a root cause to an incident.
    Chain,
    /// The entity that an incident affected.
    Affected,
}

impl Role {
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Role::RootCause => "root cause",
            Role::LikelyRootCause => "likely root cause",
            Role::Chain => "causal chain",
            Role::Affected => "affected",
        }
    }

    pub(crate) const fn is_root(self) -> bool {
        matches!(self, Role::RootCause | Role::LikelyRootCause)
    }
}

/// The kind and name of a measured entity, such as `("service", "checkout")`.
pub(crate) type Subject<'a> = (&'a str, &'a str);

/// The services and other entities involved in a run's incidents, most important first.
#[derive(Clone, Debug)]
pub(crate) struct Ranking<'a> {
    results: &'a Results,
    pub(crate) metrics: Index<'a>,
    involved: Vec<(Subject<'a>, Role)>,
    /// The index of each subject in `involved`.
    positions: BTreeMap<Subject<'a>, usize>,
    /// The service of each release.
    released: BTreeMap<&'a str, &'a str>,
}

impl<'a> Ranking<'a> {
    pub(crate) fn new(results: &'a Results) -> Ranking<'a> {
        let releases = results.logs.releases.iter();
        // Insert in reverse, so that the first release wins if several have the same name.
        let released = releases.rev().map(|event| (event.version.as_str(), event.service.as_str())).collect();
        let metrics = Index::new(results);
        let involved = Vec::new();
        let positions = BTreeMap::new();
        let mut ranking = Ranking { results, metrics, involved, positions, released };
        let failing_callers = failing_callers(results);
        for incident in &results.troubles {
            let chain = &incident.why.chain;
            let role = if chain.iter().all(|cause| cause.is_certain) { Role::RootCause } else { Role::LikelyRootCause };
            chain.last().into_iter().for_each(|root| ranking.add(&CAUSE_KINDS, &root.at, role));
        }
        for cause in results.troubles.iter().flat_map(|incident| incident.why.chain.iter().rev()) {
            ranking.add(&CAUSE_KINDS, &cause.at, Role::Chain);
        }
        for incident in results.troubles.iter().filter(|incident| incident.harm() == Harm::Requests) {
            let symptom = incident.why.chain.first().map(|cause| cause.at.as_str());
            let callers = std::iter::successors(symptom, |callee| Some(failing_callers.get(callee)?.0));
            callers.skip(1).take(CALLERS_MAX).for_each(|caller| ranking.add(&["service"], caller, Role::Chain));
        }
        for incident in &results.troubles {
            match incident.harm() {
                Harm::Requests => ranking.add(&[incident.kind.as_str()], &incident.subject, Role::Affected),
                _ => ranking.add(&INCIDENT_KINDS, &incident.subject, Role::Affected),
            }
        }
        ranking
    }

    /// Appends the entity called `name` to the ranking, unless it is already listed. The name of a release resolves to
    /// its service.
    fn add(&mut self, kinds: &[&'a str], name: &'a str, role: Role) {
        let exists = |kind: &&str| self.metrics.has((kind, name));
        let released = || self.released.get(name).map(|service| ("service", *service));
        let subject = kinds.iter().copied().find(exists).map(|kind| (kind, name)).or_else(released);
        // Assume that an unknown name is a component: a component can lack metrics and still appear in the call graph
        // and health table.
        let subject = subject.unwrap_or(("component", name));
        if self.role(subject).is_none() {
            self.positions.insert(subject, self.involved.len());
            self.involved.push((subject, role));
        }
    }

    pub(crate) fn involved(&self) -> &[(Subject<'a>, Role)] {
        &self.involved
    }

    /// Returns the rank of `subject`. All subjects that are not involved in an incident share the last rank.
    pub(crate) fn position(&self, subject: Subject<'_>) -> usize {
        self.positions.get(&subject).copied().unwrap_or(self.involved.len())
    }

    pub(crate) fn role(&self, subject: Subject<'_>) -> Option<Role> {
        self.involved.get(self.position(subject)).map(|(_, role)| *role)
    }

    /// The role of `subject`, if it is a root cause.
    pub(crate) fn root(&self, subject: Subject<'_>) -> Option<Role> {
        self.role(subject).filter(|role| role.is_root())
    }

    /// Sorts `items` by incident rank, then by descending value. The sort is stable, and NaN comes last.
    pub(crate) fn sort<'s, T>(&self, items: &mut Vec<T>, key: impl Fn(&T) -> (Subject<'s>, f64)) {
        let order = self.order(&items.iter().map(key).collect::<Vec<_>>());
        let mut slots: Vec<Option<T>> = items.drain(..).map(Some).collect();
        items.extend(order.into_iter().filter_map(|at| slots[at].take()));
    }

    /// Sorts a time series' per-entity groups: entities involved in incidents first, then by descending traffic.
    pub(crate) fn sort_by_traffic(&self, kind: &str, groups: &mut Vec<&Group>) {
        self.sort(groups, |&group| ((kind, &group.subject), self.metrics.traffic((kind, &group.subject))));
    }

    fn order(&self, keys: &[(Subject<'_>, f64)]) -> Vec<usize> {
        let key = |&(subject, value): &(Subject<'_>, f64)| (self.position(subject), value.max(f64::NEG_INFINITY));
        let keys: Vec<(usize, f64)> = keys.iter().map(key).collect();
        let mut order: Vec<usize> = (0..keys.len()).collect();
        order.order_by(|a, b| keys[*a].0.cmp(&keys[*b].0).then(keys[*b].1.total_cmp(&keys[*a].1)));
        order
    }

    /// Groups the periods of health by entity. Entities are ordered by incident rank, then by how long they were
    /// degraded or down.
    pub(crate) fn health(&self) -> Vec<&'a [HealthPeriod]> {
        let periods = &self.results.logs.health;
        let mut subjects = Vec::from_iter(periods.chunk_by(|a, b| a.kind == b.kind && a.subject == b.subject));
        let weight = |period: &HealthPeriod| match period.state {
            _ if period.kind == "run" => f64::INFINITY,
            Health::Up => 0.0,
            Health::Degraded => period.to_s - period.from_s,
            Health::Down => DOWN_WEIGHT * (period.to_s - period.from_s),
        };
        self.sort(&mut subjects, |&periods| {
            ((periods[0].kind, periods[0].subject.as_str()), periods.iter().map(weight).sum())
        });
        subjects
    }

    /// Returns each entity of `kind` with its metrics as text. Entities are ordered by incident rank, and then from
    /// least to most healthy, because they have no common metric to sort by.
    pub(crate) fn own_metrics(&self, kind: &'a str) -> Vec<(&'a str, Vec<String>)> {
        let health = self.health();
        let of_kind = health.iter().enumerate().rev().filter(|(_, periods)| periods[0].kind == kind);
        let places: BTreeMap<&str, usize> =
            of_kind.map(|(place, periods)| (periods[0].subject.as_str(), place)).collect();
        let place = |name: &str| places.get(name).copied();
        let mut subjects = super::describe_subjects(self.results, kind);
        self.sort(&mut subjects, |&(name, _)| ((kind, name), place(name).map_or(f64::NAN, |place| -(place as f64))));
        subjects
    }

    /// Returns a note saying that a table or chart shows only `shown` of `all` entities, and how they were chosen.
    /// Empty if all are shown.
    pub(crate) fn cut_note(&self, kind: &str, (shown, all): (usize, usize), order: &str) -> String {
        if shown >= all {
            return String::new();
        }
        let is_involved = self.involved.iter().any(|((known, _), _)| *known == kind);
        let first = if is_involved { "those in incidents, then " } else { "" };
        format!("{shown} of {} ({first}{order})", counted(all, kind))
    }
}

/// Maps each service with failed calls to the calling service that saw the most failures. Each value is a pair: the
/// caller's name, and its call rate multiplied by its failure percentage.
fn failing_callers(results: &Results) -> BTreeMap<&str, (&str, f64)> {
    let mut worst: BTreeMap<&str, (&str, f64)> = BTreeMap::new();
    for edge in results.logs.call_graph.iter().filter(|edge| edge.caller_kind == "service") {
        let failures = edge.calls_per_s.unwrap_or(0.0) * edge.failed_pct.unwrap_or(0.0);
        if failures > 0.0 && worst.get(edge.callee.as_str()).is_none_or(|(_, most)| failures >= *most) {
            worst.insert(&edge.callee, (&edge.caller, failures));
        }
    }
    worst
}

/// Formats a count with a singular or plural noun: "36 services", "2 policies".
pub(crate) fn counted(count: usize, kind: &str) -> String {
    match kind.strip_suffix("policy").filter(|_| count != 1) {
        Some(prefix) => format!("{} {prefix}policies", format::count(count as f64)),
        None => format::plural(count as f64, kind),
    }
}

/// The largest finite value; NaN if there is none.
pub(crate) fn peak(values: &[f64]) -> f64 {
    values.iter().copied().filter(|value| value.is_finite()).fold(f64::NAN, f64::max)
}
