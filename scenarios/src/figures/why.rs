//! Root-cause analysis: follows each incident from the symptom that requests saw to its root cause.
//!
//! Every failed or slow request is attributed to a cause. If that is a queue, a pool, a limit or a circuit breaker, the
//! next link is whatever delayed most of the requests that occupied it. This is a wait-for graph, like one read from
//! thread dumps. The root that explains the most requests is reported: as certain from two thirds of them, as likely
//! from one third, and not at all below that.
//!
//! Not explained: incorrect responses, data loss, and why a replica terminated beyond what its kubelet observed.

mod background;
mod calls;
mod evidence;
mod load;

use std::collections::BTreeMap;
use std::ops::Range;

use language::layout::{Caller, Layout};
use models::chaos::Named;
use models::requests::plan::SiteId;
use models::requests::setback::{DegradationCause, Held, Holder, Kind, Part};
use models::requests::workload::WorkloadId;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Group, Series, Table};
use sim_core::why::Why;

use super::{Replication, triggers};
use crate::measure::Measure;
use crate::measure::setbacks::{Bad, SetbackStep};

/// From these shares of all that was seen on, a cause is certain, likely, and worth a mention beside another.
const CERTAIN: f64 = 2.0 / 3.0;
const LIKELY: f64 = 1.0 / 3.0;
const MENTIONED: f64 = 0.1;
/// Fewer holders than this make nothing certain.
const SEEN_MIN: f64 = 5.0;
/// The worst so many troubles are explained.
const EXPLAINED: usize = 20;
/// Causes that have a curve.
const CURVES: usize = 6;

/// Says of the troubles of a replication why they were, and what happened just before.
pub(crate) fn explain(
    layout: &Layout<'_>,
    replication: &Replication,
    mut troubles: Vec<DegradedPeriod>,
) -> Vec<DegradedPeriod> {
    for trouble in troubles.iter_mut().take(EXPLAINED) {
        let inquiry = Inquiry::of(layout, &replication.measure, trouble);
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
    measure: &'a Measure,
    during: Range<usize>,
    /// The steps before this one show what is usual.
    onset: usize,
}

/// Setbacks that are one thing to whoever has to mend it.
#[derive(Clone)]
struct Link {
    /// The most frequent of them.
    setback: DegradationCause,
    /// Their share of all that was seen.
    share: f64,
    is_certain: bool,
}

/// What setbacks have in common that are one thing: those who wait and those who find no room meet the same overload.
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

/// What was met, or nothing, so many times: thing by thing, the most frequent first.
fn links(seen: impl Iterator<Item = (Option<DegradationCause>, f64)>) -> Vec<Link> {
    let seen = ranked(seen);
    let all: f64 = seen.iter().map(|(_, count)| count).sum();
    let met = || seen.iter().filter_map(|(setback, count)| Some(((*setback)?, *count)));
    let link = |(of, count): (_, f64)| {
        let alike = || met().filter(|(setback, _)| subject(setback) == of);
        let (mut setback, _) = alike().next().expect("it was counted");
        // A version or a caller is named only where it is nearly always that one.
        let is_usual = |same: &dyn Fn(&DegradationCause) -> bool| {
            alike().filter(|(other, _)| same(other)).map(|(_, count)| count).sum::<f64>() >= (1.0 - MENTIONED) * count
        };
        setback.version = setback.version.filter(|version| is_usual(&|other| other.version == Some(*version)));
        Link { setback, share: count / all, is_certain: count >= CERTAIN * all && count >= SEEN_MIN }
    };
    ranked(met().map(|(setback, count)| (subject(&setback), count))).into_iter().map(link).collect()
}

impl<'a> Inquiry<'a> {
    fn of(layout: &'a Layout<'a>, measure: &'a Measure, trouble: &DegradedPeriod) -> Inquiry<'a> {
        let steps = &measure.run.steps;
        let at = |seconds: f64| {
            steps.partition_point(|step| step.end.as_secs_f64() - step.length.as_secs_f64() / 2.0 < seconds)
        };
        let onset = trouble.from_s.map_or(0, at);
        Inquiry { layout, measure, onset, during: onset..trouble.to_s.map_or(steps.len(), at) }
    }

    /// The causes, and the part at their root.
    fn why(mut self, trouble: &DegradedPeriod) -> (Why, Option<Part>) {
        let until_s = self.leave_out_throttling();
        let scenario = self.layout.scenario;
        let workload = (trouble.kind == "workload").then(|| self.layout.workload(&trouble.subject));
        let region = scenario.regions.get_index_of(&trouble.subject).filter(|_| workload.is_none());
        let bad = self.steps().iter().flat_map(|step| &step.bad);
        let theirs = bad.filter(|((_, (of, from)), _)| Some(*of) == workload || Some(usize::from(from.0)) == region);
        // Where late answers are how the system is meant to be, they were no part of the trouble.
        let count = |bad: &Bad| if trouble.late == 0 { bad.failed as f64 } else { bad.all() };
        let met = links(theirs.map(|((setback, _), bad)| (Some(*setback), count(bad))));
        let (why, root) = self.explain_links(met, workload, &triggers::reached(self.layout, trouble).0);
        (Why { until_s: until_s.filter(|_| root.is_some()), ..why }, root)
    }

    /// Follows each of the first causes `met` to its root, and describes the chain that explains the most.
    fn explain_links(&mut self, met: Vec<Link>, workload: Option<WorkloadId>, reached: &[bool]) -> (Why, Option<Part>) {
        let chains: Vec<Vec<Link>> = met.into_iter().map(|link| self.follow(link)).collect();
        let root = |chain: &[Link]| chain[chain.len() - 1].setback;
        let roots = ranked(chains.iter().map(|chain| (subject(&root(chain)), chain[0].share)));
        let mut found = roots
            .iter()
            .filter_map(|(of, share)| Some((chains.iter().find(|chain| subject(&root(chain)) == *of)?, *share)));
        let Some((chain, share)) = found.next().filter(|(_, share)| *share >= LIKELY) else {
            return Default::default();
        };
        // Servers are full before customers notice.
        for link in chain {
            if let Part::Service(id) = link.setback.at
                && let Some(steps) = self.overloaded(id)
            {
                self.onset = self.onset.min(steps.start);
            }
        }
        let mut causes: Vec<_> = chain.iter().map(|link| self.cause(link, workload)).collect();
        evidence::tell_once(&mut causes);
        causes[0].is_certain = share >= CERTAIN;
        let mut at = root(chain).at;
        if let Some(cold) = self.cold_cache(&root(chain)) {
            causes.push(cold);
        } else if let Some((id, grown)) = self.grown(&root(chain), reached) {
            at = Part::Service(id);
            causes.pop();
            causes.push(grown);
        }
        let besides = found.next().filter(|(_, share)| *share >= MENTIONED);
        let why = Why {
            chain: causes,
            until_s: None,
            share,
            besides: besides.map(|(chain, share)| (self.claim(&root(chain)), share)),
            metastable: self.metastable(&root(chain)),
        };
        (why, Some(at))
    }

    /// People who turn customers away in a trouble have not caused it: what counts is the time before. When that ends, if they do.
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

    /// From what was met to what is behind it, until nothing is.
    fn follow(&self, first: Link) -> Vec<Link> {
        let mut chain = vec![first];
        while let Some(next) = self.behind(&chain[chain.len() - 1].setback) {
            let is_known = chain.iter().any(|link| subject(&link.setback) == subject(&next.setback));
            // Who is as fast as ever is not to blame for those who wait for it.
            if is_known || next.setback.kind == Kind::LongWork || self.is_full_anyway(&chain[chain.len() - 1].setback) {
                break;
            }
            chain.push(next);
        }
        chain
    }

    /// What kept most of those who held what others could not have.
    fn behind(&self, setback: &DegradationCause) -> Option<Link> {
        let held = match setback.kind {
            Kind::OpenBreaker => Held::Failure(setback.site?),
            Kind::Throttled => Held::Call(setback.site.filter(|site| self.limits_concurrency(*site))?),
            // Who waits for others leaves the processor alone.
            Kind::Contention => {
                return self.kept_by(Held::Place(setback.at)).filter(|link| link.setback.at == setback.at);
            }
            // Who waits for a model to be loaded does not wait for those who use one.
            Kind::Wait if self.is_host(setback.at) => return None,
            Kind::Queue | Kind::FullQueue | Kind::Shed | Kind::NoConnection | Kind::Wait => Held::Place(setback.at),
            _ => return None,
        };
        self.kept_by(held)
    }

    fn kept_by(&self, held: Held) -> Option<Link> {
        let seen = ranked(self.holders(held).map(|(holder, count)| (holder.kept_by, count)));
        // At a service that is slow, and therefore full, some lose more to the one and some to the other.
        let is_crowded =
            |at: Part| seen.iter().filter_map(|(met, _)| *met).any(|met| met.at == at && is_overload(met.kind));
        let is_full =
            |at: Part| held != Held::Place(at) && matches!(at, Part::Service(id) if self.overloaded(id).is_some());
        let as_one = |setback: DegradationCause| match setback.kind {
            Kind::SlowServer if is_crowded(setback.at) && is_full(setback.at) => {
                DegradationCause { kind: Kind::Queue, version: None, ..setback }
            }
            _ => setback,
        };
        let links = links(seen.iter().map(|&(setback, count)| (setback.map(as_one), count)));
        links.into_iter().next().filter(|link| link.share >= 0.5)
    }

    /// Whether other components live on it.
    fn is_host(&self, part: Part) -> bool {
        self.layout.scenario.components.values().any(|guest| guest.on() == Some(name(self.layout, part)))
    }

    /// Whether how long calls take decides how many a site lets pass; a limit on their rate does not care.
    fn limits_concurrency(&self, site: SiteId) -> bool {
        let (mut next, mut limits) = (0, false);
        language::layout::each_call(self.layout.scenario, &mut |_, _, policies| {
            limits |= next == site.0 && policies.iter().any(|policy| policy.limits_concurrency());
            next += 1;
        });
        limits
    }

    fn steps(&self) -> &[SetbackStep] {
        &self.measure.setbacks[self.during.clone()]
    }

    fn holders(&self, held: Held) -> impl Iterator<Item = (&Holder, f64)> {
        // Breakers open before anybody is turned away.
        let from = self.during.start.saturating_sub(usize::from(matches!(held, Held::Failure(_))));
        let all = self.measure.setbacks[from..self.during.end].iter().flat_map(|step| &step.holders);
        all.filter(move |(holder, _)| holder.held == held).map(|(holder, count)| (holder, *count as f64))
    }
}

/// "stock".
fn name<'a>(layout: &Layout<'a>, part: Part) -> &'a str {
    layout.caller(match part {
        Part::Service(id) => Caller::Service(id),
        Part::Component(id) => Caller::Component(id),
    })
}

/// The same with its version, where one is to blame: "stock v2".
fn place(layout: &Layout<'_>, setback: &DegradationCause) -> String {
    let name = name(layout, setback.at);
    setback.version.map_or_else(|| name.to_owned(), |id| format!("{name} {}", layout.pods[usize::from(id.0)].version))
}

/// On whose behalf: who called the service, or used the component.
fn caller<'a>(layout: &Layout<'a>, setback: &DegradationCause) -> &'a str {
    setback.site.map(|site| layout.sites[usize::from(site.0)]).map_or("", |site| match setback.at {
        Part::Service(_) => layout.caller(site.caller),
        Part::Component(_) => name(layout, Part::Service(site.callee)),
    })
}

/// Every request that failed or came late, by what it met first; the most frequent first.
pub(super) fn table(layout: &Layout<'_>, measure: &Measure) -> Table {
    let mut rows: BTreeMap<[String; 4], (Bad, f64, f64)> = BTreeMap::new();
    for (seen, step) in measure.setbacks.iter().zip(&measure.run.steps) {
        let (from, to) = (step.end.as_secs_f64() - step.length.as_secs_f64(), step.end.as_secs_f64());
        for ((setback, (workload, _)), bad) in &seen.bad {
            let workload = layout.caller(Caller::Workload(*workload));
            let key =
                [setback.kind.label(), &place(layout, setback), caller(layout, setback), workload].map(str::to_owned);
            let (sum, _, last) = rows.entry(key).or_insert((Bad::default(), from, to));
            (sum.failed, sum.late, *last) = (sum.failed + bad.failed, sum.late + bad.late, to);
        }
    }
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.order_by(|(_, (a, ..)), (_, (b, ..))| b.all().total_cmp(&a.all()));
    let rows = rows.into_iter().map(|(key, (bad, from, to))| {
        [key, [bad.failed.to_string(), bad.late.to_string(), format!("{from:.3}"), format!("{to:.3}")]].concat()
    });
    Table::new("causes", "cause,at,caller,workload,failed,late,from_s,to_s", rows.collect())
}

/// The most frequent of those over time; none if all went well.
pub(super) fn series(layout: &Layout<'_>, measure: &Measure) -> Option<Series> {
    let counts = |step: &SetbackStep| -> Vec<_> {
        step.bad.iter().map(|((setback, _), bad)| ((setback.kind, setback.at), bad.all())).collect()
    };
    let counts: Vec<_> = measure.setbacks.iter().map(counts).collect();
    let group = |(of, _): ((Kind, Part), f64)| {
        let rates = counts.iter().zip(&measure.run.steps).map(|(counts, step)| {
            counts.iter().filter(|(key, _)| *key == of).fold(0.0, |sum, (_, count)| sum + count)
                / step.length.as_secs_f64()
        });
        Group {
            subject: format!("{} at {}", of.0.label(), name(layout, of.1)),
            t_s: measure.run.steps.iter().map(|step| step.end.as_secs_f64()).collect(),
            values: vec![rates.collect()],
        }
    };
    let groups: Vec<Group> = ranked(counts.iter().flatten().copied()).into_iter().take(CURVES).map(group).collect();
    (!groups.is_empty()).then(|| Series::new("causes", "cause", &[("requests", "1/s")], groups))
}
