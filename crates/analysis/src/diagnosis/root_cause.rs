//! Root-cause analysis: follows each incident from the symptom that requests saw to its root cause.
//!
//! Every failed or slow request is attributed to an immediate cause. The `resource_waits` module follows that cause
//! through queues, pools and circuit breakers. The `chain` module then looks for the deeper cause of the last link, by
//! asking these modules:
//!
//! | Module | Question |
//! |---|---|
//! | `overload` | Did load, service time or the number of replicas change? |
//! | `load_sources`, `caches` | Where does the extra load come from? |
//! | `imbalance` | Why do some replicas get all the load? |
//! | `hot_spots` | Which shard, key or endpoint does the mean utilisation hide? |
//! | `connections` | Is a connection limit, a stale address or the keep-alive race behind it? |
//! | `availability` | Why do replicas not serve? |
//! | `cold_start` | Has the service scaled to zero? |
//! | `components` | Why does a pool, lock or model make requests wait? |
//! | `slowness` | What takes longer than before? |
//! | `capacity_limits` | Which limit was reached? |
//! | `mechanisms` | Does a controller or a client act on a wrong view, or does a migration hold up queries? |
//! | `settings` | Which setting let the event do harm? |
//! | `resource_holders` | Which service holds the connections or nodes that others lack? |
//! | `controllers`, `autoscaling` | Which decision of an autoscaler, a Raft member or a rollout was late or harmful? |
//!
//! The root cause that explains the most requests is reported. It is certain if it explains at least two thirds of
//! them, and likely if it explains at least one third. Below that, no root cause is reported. The chain is inferred
//! from measurements and settings. Only that of lost writes or stale reads also uses the injected faults.
//! `failed_checks` explains a check that fails without an incident. docs/reference/causes.md lists the kinds of cause.

mod autoscaling;
mod availability;
mod baseline;
mod caches;
mod call_graph;
mod capacity_limits;
mod chain;
mod cold_start;
mod components;
mod connections;
mod containers;
mod controllers;
mod cpu;
mod evidence;
pub(crate) mod failed_checks;
mod failed_or_slow_calls;
mod hosts;
mod hot_spots;
mod imbalance;
pub(super) mod kinds;
mod load;
mod load_sources;
mod mechanisms;
mod non_request_harm;
mod overload;
mod resource_holders;
mod resource_waits;
mod settings;
mod slowness;
mod stateful_sets;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gameday_engine::measure::Measure;
use gameday_engine::measure::causes::{BadRequests, StepCauses};
use gameday_engine::measure::objective::SlowBudget;
use gameday_engine::topology::Topology;
use gameday_loader::layout::{Caller, Layout};
use models::chaos::Named;
use models::cluster::ReplicaSetId;
use models::requests::attribution::{DegradationCause, Held, Holder, Kind, Part};
use models::requests::plan::SiteId;
use models::service::ServiceId;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::root_cause::Why;

pub(crate) use self::caches::EXPIRY;
use self::call_graph::SitePlace;
pub(crate) use self::call_graph::lease_store;
pub(crate) use self::controllers::traffic_label;
pub(crate) use self::failed_checks::explain_check;
pub(crate) use self::resource_holders::{PREEMPTION, grown_connection_holders};
pub(crate) use self::summary::first_causes;
pub(crate) use self::summary::series;
use super::triggers;
use crate::incidents::requests::pooled_workloads::Pool;
use crate::metrics::Replication;

/// The minimum fraction of the observations that a cause must explain to count as certain. The next two constants are
/// the minimums for a likely cause and for a secondary one.
const CERTAIN: f64 = 2.0 / 3.0;
const LIKELY: f64 = 1.0 / 3.0;
const MENTIONED: f64 = 0.1;
/// The minimum number of observations for a cause to be certain.
const SEEN_MIN: f64 = 5.0;
/// Root-cause analysis covers this many of the worst incidents, plus the worst incident of each kind.
const EXPLAINED: usize = 20;
/// A service counts as having a replica in a given state, such as ejected, if the mean number of replicas in that state
/// is at least this value.
const REPLICA_PRESENT: f64 = 0.5;
/// A cause, caller or partition counts as dominant if it accounts for at least this fraction of the total.
const DOMINANT_SHARE: f64 = 0.5;

/// Adds the causal chain and the preceding event to the incidents of a replication.
pub fn explain(
    layout: &Layout<'_>,
    replication: &Replication,
    mut incidents: Vec<DegradedPeriod>,
) -> Vec<DegradedPeriod> {
    if incidents.is_empty() {
        return incidents;
    }
    let topology = Topology::new(layout);
    let places = call_graph::site_places(layout);
    let mut kinds = BTreeSet::new();
    for (rank, incident) in incidents.iter_mut().enumerate() {
        let _span = crate::incidents::span(incident).entered();
        let is_first_of_kind = kinds.insert((incident.harm(), incident.to_s.is_none()));
        if rank >= EXPLAINED && !is_first_of_kind {
            tracing::debug!(rank, limit = EXPLAINED, "not explained: too many worse incidents");
            continue;
        }
        let mut analysis = Analysis::new(layout, &topology, &places, replication, (incident.from_s, incident.to_s));
        let (mut why, _) = match incident.harm() {
            Harm::Requests => analysis.explain_requests(incident),
            _ => non_request_harm::explain(&mut analysis, replication, incident),
        };
        analysis.show_whole_rise(&mut why.chain);
        analysis.add_decisions(&mut why.chain, incident);
        for (depth, cause) in why.chain.iter().enumerate() {
            tracing::debug!(
                depth,
                rule = cause.kind.label(),
                is_certain = cause.is_certain,
                "final chain: {}",
                cause.claim
            );
        }
        incident.why = why;
    }
    triggers::find(layout, replication, &mut incidents);
    incidents
}

/// The analysis of one incident, over its sampling intervals.
#[derive(Clone)]
struct Analysis<'a> {
    layout: &'a Layout<'a>,
    topology: &'a Topology,
    places: &'a [SitePlace],
    replication: &'a Replication,
    measure: &'a Measure,
    during: Range<usize>,
    /// The sampling interval at which the problem began. Earlier intervals form the baseline.
    onset: usize,
    /// A service whose pod terminations an earlier link of the causal chain already reports. Later links do not repeat
    /// them.
    counted: Option<ServiceId>,
}

/// A group of observed causes that have the same fix, as decided by [`subject`].
#[derive(Clone)]
struct Link {
    /// The most frequent cause in the group.
    cause: DegradationCause,
    /// The group's fraction of all observations.
    share: f64,
    is_certain: bool,
}

/// Returns a key that is equal for causes with the same fix. For example, queued and rejected requests suffer from the
/// same overload.
fn subject(cause: &DegradationCause) -> (Kind, Part, Option<SiteId>) {
    match cause.kind {
        kind if is_overload(kind) => (Kind::Queue, cause.at, None),
        Kind::LostNode | Kind::Refused | Kind::Reset | Kind::NoBackend => (Kind::NoBackend, cause.at, None),
        Kind::OpenBreaker | Kind::Throttled | Kind::Expired => (cause.kind, cause.at, cause.site),
        kind => (kind, cause.at, None),
    }
}

fn is_overload(kind: Kind) -> bool {
    matches!(kind, Kind::Queue | Kind::FullQueue | Kind::Shed | Kind::Contention)
}

/// Sums the counts by key, and returns the positive sums in descending order.
fn ranked<K: Ord>(counts: impl IntoIterator<Item = (K, f64)>) -> Vec<(K, f64)> {
    let mut sums: BTreeMap<K, f64> = BTreeMap::new();
    counts.into_iter().for_each(|(key, count)| *sums.entry(key).or_default() += count);
    let mut sums: Vec<(K, f64)> = sums.into_iter().filter(|(_, sum)| *sum > 0.0).collect();
    sums.order_by(|a, b| b.1.total_cmp(&a.1));
    sums
}

/// Groups observed causes that have the same fix, the most frequent group first. An observation without a cause only
/// adds to the total.
fn links(seen: impl Iterator<Item = (Option<DegradationCause>, f64)>) -> Vec<Link> {
    let seen = ranked(seen);
    let all: f64 = seen.iter().map(|(_, count)| count).sum();
    let mut by_subject: BTreeMap<_, Vec<(DegradationCause, f64)>> = BTreeMap::new();
    for (cause, count) in seen.iter().filter_map(|(cause, count)| Some(((*cause)?, *count))) {
        by_subject.entry(subject(&cause)).or_default().push((cause, count));
    }
    let link = |(key, count): (_, f64)| {
        let alike = &by_subject[&key];
        let (mut cause, _) = alike[0];
        // Blame a specific service version only if it accounts for nearly all observations of this cause.
        let same = alike.iter().filter(|(other, _)| other.version == cause.version);
        let is_usual = same.map(|(_, count)| count).sum::<f64>() >= (1.0 - MENTIONED) * count;
        cause.version = cause.version.filter(|_| is_usual);
        Link { cause, share: count / all, is_certain: count >= CERTAIN * all && count >= SEEN_MIN }
    };
    let counts = by_subject.iter().flat_map(|(key, alike)| alike.iter().map(move |(_, count)| (*key, *count)));
    ranked(counts).into_iter().map(link).collect()
}

impl<'a> Analysis<'a> {
    fn new(
        layout: &'a Layout<'a>,
        topology: &'a Topology,
        places: &'a [SitePlace],
        replication: &'a Replication,
        (from_s, to_s): (Option<f64>, Option<f64>),
    ) -> Analysis<'a> {
        let measure = &replication.measure;
        let steps = &measure.run.steps;
        let at = |seconds: f64| {
            steps.partition_point(|step| step.end.as_secs_f64() - step.length.as_secs_f64() / 2.0 < seconds)
        };
        let onset = from_s.map_or(0, at);
        let during = onset..to_s.map_or(steps.len(), at);
        Analysis { layout, topology, places, replication, measure, onset, during, counted: None }
    }

    /// Explains an incident of failed or slow requests. Returns the causal chain and the service or component at its
    /// root.
    fn explain_requests(&mut self, incident: &DegradedPeriod) -> (Why, Option<Part>) {
        let until_s = self.leave_out_throttling();
        let scenario = self.layout.scenario;
        let workload = (incident.kind == "workload").then(|| self.layout.workload(&incident.subject));
        let region = scenario.regions.get_index_of(&incident.subject).filter(|_| incident.kind == "region");
        let pooled = Pool::for_incident(incident, self.measure).map(|pool| pool.workloads).unwrap_or_default();
        let bad = self.steps().iter().flat_map(|step| &step.bad);
        let affected = bad.filter(|((_, (source, from)), _)| {
            let is_pooled = pooled.binary_search(&usize::from(source.0)).is_ok();
            is_pooled || Some(*source) == workload || Some(usize::from(from.0)) == region
        });
        // Slow responses do not explain why an availability SLO was missed.
        let objective = workload.map(|id| self.measure.slow[usize::from(id.0)].objective);
        let budget = objective
            .filter(|objective| objective.slow_budget == SlowBudget::Unstated)
            .and_then(|objective| objective.failure_budget);
        let misses_budget = workload.zip(budget).is_some_and(|(id, budget)| {
            let total = self.measure.workloads[usize::from(id.0)].total();
            total.failed() as f64 > budget * total.ended() as f64
        });
        let is_about_failures = incident.late == 0
            || misses_budget && budget.is_some_and(|budget| incident.failed as f64 > budget * incident.ended as f64);
        let count = |bad: &BadRequests| if is_about_failures { bad.failed as f64 } else { bad.all() };
        let met = links(affected.map(|((cause, _), bad)| (Some(*cause), count(bad))));
        let (why, root) = self.explain_links(met, workload, &triggers::reached(self.layout, self.topology, incident));
        (Why { until_s: until_s.filter(|_| root.is_some()), ..why }, root)
    }

    /// Ends the analysed period at the moment when an operator throttles a workload, because the throttling is a
    /// reaction to the incident and not its cause. Returns the new end time in seconds.
    fn leave_out_throttling(&mut self) -> Option<f64> {
        let specs: Vec<_> = self.layout.scenario.injections().collect();
        let throttles = self
            .measure
            .chaos
            .actions
            .iter()
            .filter(|action| matches!(specs[usize::from(action.action.0)].what.names(), Named::Workload(_)));
        let mut steps = throttles.map(|action| self.measure.run.steps.partition_point(|step| step.end <= action.done));
        self.during.end = steps.find(|step| self.during.contains(step)).filter(|step| *step > self.during.start)?;
        Some(self.time(self.during.end))
    }

    fn steps(&self) -> &[StepCauses] {
        &self.measure.causes[self.during.clone()]
    }

    fn holders(&self, held: Held) -> impl Iterator<Item = (&Holder, f64)> {
        // For failures, look back one more sampling interval, because the failures that open a circuit breaker precede
        // its rejections.
        let from = self.during.start.saturating_sub(usize::from(matches!(held, Held::Failure(_))));
        let all = self.measure.causes[from..self.during.end].iter().flat_map(|step| &step.holders);
        all.filter(move |(holder, _)| holder.held == held).map(|(holder, count)| (holder, *count as f64))
    }
}

/// The name of a service or component.
fn name<'a>(layout: &Layout<'a>, part: Part) -> &'a str {
    layout.caller(match part {
        Part::Service(id) => Caller::Service(id),
        Part::Component(id) => Caller::Component(id),
    })
}

/// Formats the name of a service or component, followed by the version to blame if there is one, as in "stock v2".
fn versioned(layout: &Layout<'_>, part: Part, version: Option<ReplicaSetId>) -> String {
    let name = name(layout, part);
    version.map_or_else(|| name.to_owned(), |id| format!("{name} {}", layout.pods[usize::from(id.0)].version))
}

/// Returns the name of the caller of the service or component at which `cause` occurred, or "" if it is unknown.
fn caller<'a>(layout: &Layout<'a>, cause: &DegradationCause) -> &'a str {
    cause.site.map(|site| layout.sites[usize::from(site.0)]).map_or("", |site| match cause.at {
        Part::Service(_) => layout.caller(site.caller),
        Part::Component(_) => name(layout, Part::Service(site.callee)),
    })
}
