//! Detects incidents: periods in which many requests failed or were slow, worst first.
//!
//! An average over the run can hide an outage, so each sampling step is examined separately. A request is bad if it
//! failed or, where the scenario sets a latency threshold, exceeded it. Bad steps that are close together form one
//! incident. Incidents are ranked by the number and the percentage of bad requests. The thresholds were tuned on the
//! time series of the scenario library.
//!
//! Each replication is analysed separately.

use language::layout::Layout;
use language::schema::LIMIT_DEFAULT;
use sim_core::SimDuration;
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Notice};

use crate::figures::Replication;
use crate::measure::{Meter, StepFigures};

/// From this share of its requests on a step is bad.
pub(in crate::figures) const BAD: f64 = 0.01;
/// A stretch begins and ends with steps that are at least this share as bad as its worst.
const OF_WORST: f64 = 0.1;
/// A region is told of instead of all customers only where it is much worse off.
const OF_REGION: f64 = 0.6;
/// Pauses up to this share of the run, and so many seconds, do not end a stretch.
pub(in crate::figures) const PAUSE: (f64, f64) = (0.05, 60.0);
/// Fewer bad requests than this are an accident.
const FEW: f64 = 10.0;
/// A trouble holds this share of all requests of the run ...
const OF_ALL: f64 = 0.001;
/// ... or this share of those who asked meanwhile, for so many seconds.
const OF_MEANWHILE: (f64, f64) = (0.1, 5.0);
/// Where the file says nothing of time, late answers count from this share of a step's on.
const LATE: f64 = 0.05;

/// A step as customers met it; times in seconds.
pub(in crate::figures) struct Served {
    pub(in crate::figures) from: f64,
    pub(in crate::figures) to: f64,
    pub(in crate::figures) begun: f64,
    ok: f64,
    failed: f64,
    late: f64,
    pub(in crate::figures) ended: f64,
    /// Whether people ask, nobody is answered, and that has gone on for longer than the limit.
    in_vain: bool,
}

impl Served {
    pub(in crate::figures) fn bad(&self) -> f64 {
        self.failed + self.late
    }

    fn share(&self) -> f64 {
        match self.ended > 0.0 {
            true => self.bad() / self.ended,
            false => f64::from(u8::from(self.in_vain)),
        }
    }
}

/// The incidents of failed or slow requests in a replication, worst first.
pub(super) fn incidents(layout: &Layout<'_>, replication: &Replication) -> Vec<DegradedPeriod> {
    let (scenario, measure) = (layout.scenario, &replication.measure);
    let mut found: Vec<(f64, DegradedPeriod)> = Vec::new();
    for (name, meter) in scenario.workloads.keys().zip(&measure.workloads) {
        found.extend(of_stream("workload", name, scenario.limit(name), meter));
    }
    if scenario.regions.len() > 1 {
        // Theirs is the limit of all workloads, if these have one.
        let mut limits = scenario.workloads.keys().map(|name| scenario.limit(name));
        let limit = limits.next().flatten().filter(|first| limits.all(|other| other == Some(*first)));
        for (name, meter) in scenario.regions.keys().zip(&measure.regions) {
            let troubles = of_stream("region", name, limit, meter).into_iter();
            found.extend(troubles.map(|(weight, trouble)| (OF_REGION * weight, trouble)));
        }
    }
    // Stable: of equals a workload comes before a region.
    found.order_by(|a, b| b.0.total_cmp(&a.0));
    let mut told: Vec<DegradedPeriod> = Vec::new();
    for (_, trouble) in found {
        // Customers belong to a workload and to a region: what met them is told once, of whom it says more.
        if !told.iter().any(|known| known.kind != trouble.kind && overlap(known, &trouble)) {
            told.push(trouble);
        }
    }
    told
}

fn overlap(a: &DegradedPeriod, b: &DegradedPeriod) -> bool {
    let begins_before_end =
        |a: &DegradedPeriod, b: &DegradedPeriod| a.from_s.unwrap_or(0.0) < b.to_s.unwrap_or(f64::INFINITY);
    begins_before_end(a, b) && begins_before_end(b, a)
}

/// The troubles of one stream of requests, each with its weight.
fn of_stream(kind: &str, subject: &str, limit: Option<SimDuration>, meter: &Meter) -> Vec<(f64, DegradedPeriod)> {
    let within = limit.unwrap_or(LIMIT_DEFAULT);
    let stretches = |late_from: f64| stretches(kind, subject, within, &served(meter, within, late_from));
    if limit.is_some() {
        return stretches(0.0);
    }
    // Nobody said how soon answers are wanted: what is late from beginning to end is how the system is meant to be.
    let found = stretches(LATE);
    let is_meant = found.iter().any(|(_, trouble)| trouble.from_s.is_none() && trouble.to_s.is_none());
    if is_meant { stretches(f64::INFINITY) } else { found }
}

/// Steps as customers met them; late answers count where they are at least `late_from` of a step's. Who is never
/// answered is late where he asked.
pub(in crate::figures) fn served(meter: &Meter, limit: SimDuration, late_from: f64) -> Vec<Served> {
    let mut silent_from = None;
    let step = |step: &StepFigures| {
        let (from, to) = (step.end.as_secs_f64() - step.length.as_secs_f64(), step.end.as_secs_f64());
        let [begun, ok, failed, late] = [step.begun, step.ok, step.failed, step.late].map(|count| count as f64);
        let never = step.never as f64;
        let late = never + if late >= late_from * ok { late } else { 0.0 };
        let is_silent = begun > 0.0 && ok + failed == 0.0;
        let in_vain = is_silent && to - *silent_from.get_or_insert(from) > limit.as_secs_f64();
        silent_from = silent_from.filter(|_| is_silent);
        Served { from, to, begun, ok, failed, late, ended: ok + failed + never, in_vain }
    };
    meter.steps.iter().map(step).collect()
}

fn stretches(kind: &str, subject: &str, limit: SimDuration, steps: &[Served]) -> Vec<(f64, DegradedPeriod)> {
    let (Some(first), Some(last)) = (steps.first(), steps.last()) else { return Vec::new() };
    let two_steps = 2.0 * (first.to - first.from) + 1e-9;
    let pause = (PAUSE.0 * (last.to - first.from)).min(PAUSE.1).max(two_steps);
    let all: f64 = steps.iter().map(|step| step.begun).sum();
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for at in (0..steps.len()).filter(|at| steps[*at].share() >= BAD) {
        match groups.last_mut() {
            Some(group) if steps[at].from - steps[group[group.len() - 1]].to <= pause => group.push(at),
            _ => groups.push(vec![at]),
        }
    }
    let trouble = |bad: Vec<usize>| {
        // A single step with few requests proves little.
        let weight = |at: &usize| (steps[*at].bad() >= FEW, steps[*at].share());
        let worst = *bad.iter().max_by(|a, b| weight(a).partial_cmp(&weight(b)).expect("shares are numbers"))?;
        let least = BAD.max(OF_WORST * steps[worst].share());
        let core: Vec<usize> = bad.iter().copied().filter(|at| steps[*at].share() >= least).collect();
        let (mut from, to) = (*core.first()?, *core.last()?);
        // Before the first request fails, people wait already.
        while from > 0 && steps[from - 1].begun > 0.0 && steps[from - 1].ok < 0.5 * steps[from - 1].begun {
            from -= 1;
        }
        let inside = &steps[from..=to];
        let sum = |of: &dyn Fn(&Served) -> f64| inside.iter().map(of).sum::<f64>();
        let (failed, late, ended) = (sum(&|step| step.failed), sum(&|step| step.late), sum(&|step| step.ended));
        let (count, share) = (failed + late, (failed + late) / ended);
        let lasted = steps[to].to - steps[from].from;
        if count < FEW || (count < OF_ALL * all && (share < OF_MEANWHILE.0 || lasted < OF_MEANWHILE.1)) {
            return None;
        }
        // It was so before, or is so after, if it was better there for no longer than within.
        let pauses = core.windows(2).map(|pair| steps[pair[1]].from - steps[pair[0]].to);
        let quiet = pauses.fold(two_steps, |most, pause| most.max(pause + 1e-9));
        let (begins, ends) = (steps[from].from, steps[to].to);
        // The first answer that is late comes after the limit.
        let unknown = if late > failed { limit.as_secs_f64() } else { 0.0 };
        let trouble = DegradedPeriod {
            kind: kind.to_owned(),
            subject: subject.to_owned(),
            from_s: (begins - first.from > quiet + unknown).then_some(steps[from].from),
            to_s: (last.to - ends > quiet).then_some(steps[to].to),
            failed: failed as u64,
            late: late as u64,
            ended: ended as u64,
            limit_s: limit.as_secs_f64(),
            worst: (steps[worst].share(), steps[worst].from),
            in_bursts: 2 * inside.iter().filter(|step| step.share() >= BAD).count() < inside.len(),
            trigger: None,
            why: Default::default(),
            in_force: Vec::new(),
            notice: Notice::default(),
        };
        Some((count * share * share, trouble))
    };
    groups.into_iter().filter_map(trouble).collect()
}
