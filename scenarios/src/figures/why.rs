//! Root-cause analysis: follows each incident from the symptom that requests saw to its root cause.
//!
//! Every failed or slow request is attributed to a first cause. `waits` follows it through queues, pools and circuit
//! breakers, and `chain` then asks what brought about the last link:
//!
//! | Module | Question |
//! |---|---|
//! | `overload` | Did load, service time or the number of replicas change? |
//! | `load_sources`, `caches` | Where does the extra load come from? |
//! | `imbalance` | Why do some replicas get all the load? |
//! | `connections` | Is a connection limit, a stale address or the keep-alive race behind it? |
//! | `availability` | Why do replicas not serve? |
//! | `cold_start` | Has the service scaled to zero? |
//! | `components` | Why does a pool, lock or model make requests wait? |
//! | `slowness` | What takes longer than before? |
//! | `limits` | Which limit was reached? |
//!
//! The root that explains the most requests is reported: as certain from two thirds of them, as likely from one third,
//! and not at all below that. The chain is inferred from measurements and settings, never from the injected faults.

mod availability;
mod background;
mod baseline;
mod caches;
mod calls;
mod chain;
mod cold_start;
mod components;
mod connections;
mod containers;
mod cpu;
mod evidence;
mod graph;
mod imbalance;
mod limits;
mod load;
mod overload;
mod senders;
mod slowness;
mod stateful;
mod summary;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use language::layout::{Caller, Layout};
use models::chaos::Named;
use models::cluster::ReplicaSetId;
use models::requests::plan::SiteId;
use models::requests::setback::{DegradationCause, Held, Holder, Kind, Part};
use models::service::ServiceId;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::why::Why;

use self::graph::SitePlace;
pub(super) use self::graph::lease_store;
pub(super) use self::summary::{series, table};
use super::{Replication, triggers};
use crate::figures::troubles::requests::pools::Pool;
use crate::measure::Measure;
use crate::measure::setbacks::{Bad, SetbackStep};
use crate::topology::Topology;

/// The fractions of the observations from which a cause counts as certain, as likely, and as a secondary cause.
const CERTAIN: f64 = 2.0 / 3.0;
const LIKELY: f64 = 1.0 / 3.0;
const MENTIONED: f64 = 0.1;
/// The minimum number of observations for a cause to be certain.
const SEEN_MIN: f64 = 5.0;
/// The number of incidents that are explained, from the worst down. The worst of each kind is explained too.
const EXPLAINED: usize = 20;

/// Adds the causal chain and the preceding event to the incidents of a replication.
pub(crate) fn explain(
    layout: &Layout<'_>,
    replication: &Replication,
    mut troubles: Vec<DegradedPeriod>,
) -> Vec<DegradedPeriod> {
    if troubles.is_empty() {
        return troubles;
    }
    let (topology, places) = (Topology::of(layout), graph::site_places(layout));
    let mut kinds = BTreeSet::new();
    for (rank, trouble) in troubles.iter_mut().enumerate() {
        let is_first_of_kind = kinds.insert((trouble.harm(), trouble.to_s.is_none()));
        if rank >= EXPLAINED && !is_first_of_kind {
            continue;
        }
        let inquiry = Inquiry::of(layout, &topology, &places, replication, trouble);
        let (why, _) = match trouble.harm() {
            Harm::Requests => inquiry.why(trouble),
            _ => background::why(inquiry, replication, trouble),
        };
        trouble.why = why;
    }
    triggers::find(layout, replication, &mut troubles);
    troubles
}

/// The analysis of one incident, over its sampling steps.
#[derive(Clone)]
struct Inquiry<'a> {
    layout: &'a Layout<'a>,
    topology: &'a Topology,
    places: &'a [SitePlace],
    replication: &'a Replication,
    measure: &'a Measure,
    during: Range<usize>,
    /// The steps before this one are the baseline.
    onset: usize,
    /// The service whose pod terminations an earlier link of the chain has counted.
    counted: Option<ServiceId>,
}

/// Observed causes that have the same [`subject`].
#[derive(Clone)]
struct Link {
    /// The most frequent cause in the group.
    setback: DegradationCause,
    /// The group's fraction of all observations.
    share: f64,
    is_certain: bool,
}

/// Groups causes that have the same fix. For example, queued and rejected requests suffer from the same overload.
fn subject(setback: &DegradationCause) -> (Kind, Part, Option<SiteId>) {
    match setback.kind {
        kind if is_overload(kind) => (Kind::Queue, setback.at, None),
        Kind::LostNode | Kind::Refused | Kind::Reset | Kind::NoBackend => (Kind::NoBackend, setback.at, None),
        Kind::OpenBreaker | Kind::Throttled | Kind::Expired => (setback.kind, setback.at, setback.site),
        kind => (kind, setback.at, None),
    }
}

fn is_overload(kind: Kind) -> bool {
    matches!(kind, Kind::Queue | Kind::FullQueue | Kind::Shed | Kind::Contention)
}

/// The sum of each key, the largest first.
fn ranked<K: Ord>(counts: impl IntoIterator<Item = (K, f64)>) -> Vec<(K, f64)> {
    let mut sums: BTreeMap<K, f64> = BTreeMap::new();
    counts.into_iter().for_each(|(key, count)| *sums.entry(key).or_default() += count);
    let mut sums: Vec<(K, f64)> = sums.into_iter().filter(|(_, sum)| *sum > 0.0).collect();
    sums.order_by(|a, b| b.1.total_cmp(&a.1));
    sums
}

/// Groups counted observations by subject, the most frequent first. An observation without a cause only adds to the total.
fn links(seen: impl Iterator<Item = (Option<DegradationCause>, f64)>) -> Vec<Link> {
    let seen = ranked(seen);
    let all: f64 = seen.iter().map(|(_, count)| count).sum();
    let mut by_subject: BTreeMap<_, Vec<(DegradationCause, f64)>> = BTreeMap::new();
    for (setback, count) in seen.iter().filter_map(|(setback, count)| Some(((*setback)?, *count))) {
        by_subject.entry(subject(&setback)).or_default().push((setback, count));
    }
    let link = |(of, count): (_, f64)| {
        let alike = &by_subject[&of];
        let (mut setback, _) = alike[0];
        // Name a version only if it accounts for nearly all observations.
        let same = alike.iter().filter(|(other, _)| other.version == setback.version);
        let is_usual = same.map(|(_, count)| count).sum::<f64>() >= (1.0 - MENTIONED) * count;
        setback.version = setback.version.filter(|_| is_usual);
        Link { setback, share: count / all, is_certain: count >= CERTAIN * all && count >= SEEN_MIN }
    };
    let counts = by_subject.iter().flat_map(|(of, alike)| alike.iter().map(move |(_, count)| (*of, *count)));
    ranked(counts).into_iter().map(link).collect()
}

impl<'a> Inquiry<'a> {
    fn of(
        layout: &'a Layout<'a>,
        topology: &'a Topology,
        places: &'a [SitePlace],
        replication: &'a Replication,
        trouble: &DegradedPeriod,
    ) -> Inquiry<'a> {
        let measure = &replication.measure;
        let steps = &measure.run.steps;
        let at = |seconds: f64| {
            steps.partition_point(|step| step.end.as_secs_f64() - step.length.as_secs_f64() / 2.0 < seconds)
        };
        let onset = trouble.from_s.map_or(0, at);
        let during = onset..trouble.to_s.map_or(steps.len(), at);
        Inquiry { layout, topology, places, replication, measure, onset, during, counted: None }
    }

    /// The causes, and the part at their root.
    fn why(mut self, trouble: &DegradedPeriod) -> (Why, Option<Part>) {
        let until_s = self.leave_out_throttling();
        let scenario = self.layout.scenario;
        let workload = (trouble.kind == "workload").then(|| self.layout.workload(&trouble.subject));
        let region = scenario.regions.get_index_of(&trouble.subject).filter(|_| trouble.kind == "region");
        let pooled = Pool::of(trouble, self.measure).map(|pool| pool.workloads).unwrap_or_default();
        let bad = self.steps().iter().flat_map(|step| &step.bad);
        let theirs = bad.filter(|((_, (of, from)), _)| {
            let is_pooled = pooled.binary_search(&usize::from(of.0)).is_ok();
            is_pooled || Some(*of) == workload || Some(usize::from(from.0)) == region
        });
        // Slow responses count only if they are part of the incident.
        let count = |bad: &Bad| if trouble.late == 0 { bad.failed as f64 } else { bad.all() };
        let met = links(theirs.map(|((setback, _), bad)| (Some(*setback), count(bad))));
        let (why, root) = self.explain_links(met, workload, &triggers::reached(self.layout, self.topology, trouble));
        (Why { until_s: until_s.filter(|_| root.is_some()), ..why }, root)
    }

    /// Ends the period when operators throttle a workload, which is a reaction and not a cause. Returns that time.
    fn leave_out_throttling(&mut self) -> Option<f64> {
        let strikes: Vec<_> = self.layout.scenario.strikes().collect();
        let throttles = self
            .measure
            .chaos
            .deeds
            .iter()
            .filter(|deed| matches!(strikes[usize::from(deed.action.0)].what.names(), Named::Workload(_)));
        let mut steps = throttles.map(|deed| self.measure.run.steps.partition_point(|step| step.end <= deed.done));
        self.during.end = steps.find(|step| self.during.contains(step)).filter(|step| *step > self.during.start)?;
        Some(self.time(self.during.end))
    }

    fn steps(&self) -> &[SetbackStep] {
        &self.measure.setbacks[self.during.clone()]
    }

    fn holders(&self, held: Held) -> impl Iterator<Item = (&Holder, f64)> {
        // A circuit breaker opens before it rejects calls.
        let from = self.during.start.saturating_sub(usize::from(matches!(held, Held::Failure(_))));
        let all = self.measure.setbacks[from..self.during.end].iter().flat_map(|step| &step.holders);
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

/// The name of a part with its version, if one is to blame: "stock v2".
fn versioned(layout: &Layout<'_>, part: Part, version: Option<ReplicaSetId>) -> String {
    let name = name(layout, part);
    version.map_or_else(|| name.to_owned(), |id| format!("{name} {}", layout.pods[usize::from(id.0)].version))
}

/// The name of whatever called the service, or used the component.
fn caller<'a>(layout: &Layout<'a>, setback: &DegradationCause) -> &'a str {
    setback.site.map(|site| layout.sites[usize::from(site.0)]).map_or("", |site| match setback.at {
        Part::Service(_) => layout.caller(site.caller),
        Part::Component(_) => name(layout, Part::Service(site.callee)),
    })
}
