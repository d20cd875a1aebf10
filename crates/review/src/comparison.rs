//! Runs the same fault drills on the old and new versions of a system, with the same seeds. It adds seeds until each
//! harm metric clearly differs or clearly does not.

use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_analysis::assessment::{Assessment, Schedule, assess};
use gameday_loader::schema::Scenario;
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::{Assumed, Halt, SeededVariant, TrialRunner};
use sim_core::harm::Harm;
use sim_core::rng::mix;
use sim_core::stats::mean;
use sim_core::{SimDuration, Time};

use super::Case;
use super::drill::{CRASH_AFTER, CRASH_RANGE, Drill, Kind};
use super::harm_metrics::{Judgement, Measure, judge, may_be_worse};
use super::independent_groups::{Groups, LeftOut};
use super::results::{Effect, Finding};
use super::shared_conditions::Candidate;
use super::smaller_margins::timeouts;

/// A drill can end once it is calm only if each workload sends this many requests in the run without a fault.
const CALM_REQUESTS_MIN: f64 = 200.0;
/// The number of seeds in the round that confirms a first result. Each further round triples the number.
const CONFIRMING: u32 = 10;
/// An undecided comparison is repeated with this many times the seeds.
const SEED_GROWTH: u32 = 3;
/// A difference is gone under other conditions if less than this fraction of its size is left.
const LEFT_MIN: f64 = 0.1;

/// The results of one version in one fault drill, indexed by seed and then by variant of the drill (such as each lost
/// zone).
pub(super) struct Runs {
    trials: Vec<Vec<Arc<Trial>>>,
    /// The workloads whose requests count: those that both versions have, and that the drill can affect.
    pub(super) workloads: Vec<String>,
}

impl Runs {
    pub(super) fn first(&self) -> &Trial {
        &self.trials[0][0]
    }

    pub(super) fn seeds(&self) -> u32 {
        self.trials.len() as u32
    }

    /// The run with the largest `value`, and the indices of its seed and its variant.
    pub(super) fn worst(&self, value: &dyn Fn(&Trial) -> f64) -> (&Trial, (usize, usize)) {
        let parts = self.trials[0].len();
        let all = Vec::from_iter(self.trials());
        let at = (0..all.len()).rev().max_by(|a, b| value(all[*a]).total_cmp(&value(all[*b]))).unwrap_or(0);
        (all[at], (at / parts, at % parts))
    }

    /// The largest mean of `value` over the seeds that any variant of the drill has.
    pub(super) fn mean_of_worst_variant(&self, value: &dyn Fn(&Trial) -> f64) -> f64 {
        (0..self.trials[0].len())
            .map(|part| mean(self.trials.iter().map(|parts| value(&parts[part]))))
            .fold(0.0, f64::max)
    }

    fn trials(&self) -> impl Iterator<Item = &Trial> {
        self.trials.iter().flatten().map(|trial| &**trial)
    }

    /// Assesses all runs as the replications of one scenario.
    pub(super) fn assessment(&self) -> Assessment {
        assess(&Vec::from_iter(self.trials().flat_map(|trial| &trial.evidence).map(|evidence| &**evidence)))
    }

    /// Returns the error of the first simulation run that could not be completed, if any.
    pub(super) fn error(&self) -> Option<&str> {
        self.trials().find_map(|trial| trial.error.as_deref())
    }

    /// For each seed, the mean of `measure` over the variants of the fault drill, such as each lost zone.
    pub(super) fn values(&self, measure: &Measure) -> Vec<f64> {
        let value = |trial: &Arc<Trial>| measure.value_in(trial, &self.workloads);
        self.trials.iter().map(|parts| mean(parts.iter().map(value))).collect()
    }

    /// The mean number of requests per run, and the mean number that failed or were too slow.
    pub(super) fn traffic(&self) -> (f64, f64) {
        self.traffic_of(&self.workloads)
    }

    fn traffic_of(&self, workloads: &[String]) -> (f64, f64) {
        let all = |trial: &Trial| {
            let counts = workloads.iter().flat_map(|name| ["requests", "unsent"].map(|count| (name, count)));
            counts.filter_map(|(name, count)| trial.metric("workload", name, count)).sum()
        };
        (mean(self.trials().map(all)), mean(self.trials().map(|trial| Measure::Requests.value_in(trial, workloads))))
    }
}

/// The requests of each workload in a run without a fault, and how many of them fail or are too slow.
#[derive(Clone, Default)]
pub(super) struct Background(BTreeMap<String, (f64, f64)>);

impl Background {
    pub(super) fn of(idle: &Runs) -> Background {
        Background(idle.workloads.chunks(1).map(|own| (own[0].clone(), idle.traffic_of(own))).collect())
    }

    /// The fraction of the requests in `runs` that would be bad even without their fault.
    pub(super) fn share_in(&self, runs: &Runs) -> f64 {
        let own = || runs.workloads.iter().filter_map(|name| self.0.get(name));
        own().map(|(_, bad)| bad).sum::<f64>() / own().map(|(requests, _)| requests).sum::<f64>().max(1.0)
    }

    /// The largest fraction of the requests of `workload` that can be bad in `runs` without their fault. It includes
    /// three standard errors, because neither run measures that fraction exactly.
    pub(super) fn share_max(&self, workload: &String, runs: &Runs) -> f64 {
        let (idle, bad) = self.0.get(workload).copied().unwrap_or_default();
        let share = (bad / idle.max(1.0)).min(1.0);
        let (requests, _) = runs.traffic_of(std::slice::from_ref(workload));
        let variance = share * (1.0 - share) * (1.0 / idle.max(1.0) + 1.0 / requests.max(1.0));
        share + 3.0 * (variance / runs.trials.len() as f64).sqrt()
    }
}

/// A harm metric that differs between the old and new versions in one fault drill.
#[derive(Clone)]
pub(super) struct Difference {
    pub(super) drill: Drill,
    pub(super) measure: Measure,
    pub(super) effect: Effect,
    /// The metric's value for each seed in the old version. `head` has the values for the new version.
    pub(super) base: Vec<f64>,
    pub(super) head: Vec<f64>,
    /// Whether `head` is of a version that has only one of the changes.
    pub(super) is_partial: bool,
}

impl Difference {
    /// The mean increase of the metric from the old version to the new one.
    pub(super) fn size(&self) -> f64 {
        mean(self.head.iter().zip(&self.base).map(|(head, base)| head - base))
    }
}

/// Compares two versions of a system under fault drills. It holds the settings shared by all comparisons in a review.
#[derive(Clone)]
pub(super) struct DrillComparison<'a> {
    pub(super) runner: &'a TrialRunner<'a>,
    pub(super) seed: u64,
    /// The maximum number of seeds per fault drill.
    pub(super) cap: u32,
    pub(super) is_imported: bool,
    /// The workloads that both versions have.
    pub(super) workloads: Vec<String>,
    pub(super) groups: Arc<Groups>,
    /// The old version's traffic without a fault.
    pub(super) background: Background,
    /// The time for which a release that crashes runs first.
    pub(super) crash_after: SimDuration,
    pub(super) assumed: Assumed,
    /// Whether to spend no runs on finding improvements.
    pub(super) is_one_sided: bool,
    /// Whether a drill may end once the system is calm.
    pub(super) ends_once_calm: bool,
}

impl<'a> DrillComparison<'a> {
    /// Compares the versions of `case`, which have been prepared as `sides`. `None` if one is invalid.
    pub(super) fn new(
        runner: &'a TrialRunner<'a>,
        case: &Case<'_>,
        sides: [&Candidate; 2],
    ) -> Option<DrillComparison<'a>> {
        let [old, new] = [sides[0].scenario()?, sides[1].scenario()?];
        let groups = runner.takes_shortcuts().then(|| Groups::of(sides.map(Candidate::tree).each_ref()));
        Some(DrillComparison {
            runner,
            seed: case.seed.unwrap_or(old.seed),
            cap: case.cap,
            is_imported: case.base.snapshot().is_some(),
            workloads: old.workloads.keys().filter(|name| new.workloads.contains_key(*name)).cloned().collect(),
            groups: Arc::new(groups.unwrap_or_default()),
            background: Background::default(),
            crash_after: CRASH_AFTER,
            assumed: Assumed::Guesses,
            is_one_sided: false,
            ends_once_calm: case.is_quick && runner.takes_shortcuts(),
        })
    }

    /// The same comparison, in which every drill covers the whole system.
    pub(super) fn undivided(&self) -> DrillComparison<'a> {
        DrillComparison { groups: Arc::default(), ..self.clone() }
    }

    /// The parts of the system whose results do not count in `drill`.
    pub(super) fn left_out(&self, drill: &Drill) -> LeftOut {
        let left_out = match (&drill.subject, &drill.kind) {
            (Some(subject), _) => self.groups.apart_from(subject.name()),
            (None, Kind::NoFault) => self.groups.unchanged(),
            (None, _) => LeftOut::new(),
        };
        if self.workloads.iter().all(|name| left_out.contains(name)) { LeftOut::new() } else { left_out }
    }

    /// Calls `work` with as much of `version` as `drill` needs.
    pub(super) fn with_needed<T>(&self, version: &Candidate, drill: &Drill, work: impl FnOnce(&Candidate) -> T) -> T {
        work(version.without(&self.left_out(drill)).as_deref().unwrap_or(version))
    }

    /// The time after which `drill` ends once the system is calm. `None` if it must run in full.
    fn calm_after(&self, drill: &Drill) -> Option<Time> {
        let fault_at = drill.passing_fault_at().filter(|_| self.ends_once_calm)?;

        // If requests are rare, or bad without a fault, a calm half minute says nothing about the time after it.
        let left_out = self.left_out(drill);
        let mut counted = self.background.0.iter().filter(|(workload, _)| !left_out.contains(*workload));
        counted.all(|(_, (requests, bad))| *requests >= CALM_REQUESTS_MIN && *bad == 0.0).then_some(fault_at)
    }

    /// The seed with the index `number`. It is short enough to read and type.
    fn seed_at(&self, number: u32) -> u64 {
        mix(mix(self.seed) ^ u64::from(number)) % 1_000_000_000
    }

    fn parts(&self, version: &Candidate, drill: &Drill) -> Vec<Vec<String>> {
        let of = |loaded| drill.overrides(loaded, self.is_imported, self.crash_after);
        let mut parts = version.loaded.as_ref().map_or_else(|_| vec![Vec::new()], of);
        parts.iter_mut().for_each(|part| part.push("replications=1".to_owned()));
        parts
    }

    /// Runs each drill with its number of seeds. Returns the trials by variant of a drill, and then by seed. The drills must
    /// leave out the same parts.
    fn trials(&self, version: &Candidate, drills: &[(&Drill, u32)]) -> Result<Vec<Vec<Arc<Trial>>>, Halt> {
        self.with_needed(version, drills[0].0, |version| {
            let variants = drills.iter().flat_map(|(drill, count)| {
                let seeds = Vec::from_iter((0..*count).map(|number| self.seed_at(number)));
                let calm_after = self.calm_after(drill);
                let parts = self.parts(version, drill).into_iter();
                parts.map(move |overrides| SeededVariant { overrides, seeds: seeds.clone(), calm_after })
            });
            let run = || self.runner.run_seeds((&version.template, &version.variants), &Vec::from_iter(variants));
            self.runner.assuming(self.assumed.clone(), run)
        })
    }

    pub(super) fn run(&self, version: &Candidate, drill: &Drill, seeds: u32) -> Result<Runs, Halt> {
        let parts = self.trials(version, &[(drill, seeds)])?;
        let trials =
            (0..seeds as usize).map(|seed| parts.iter().map(|part| Arc::clone(&part[seed])).collect()).collect();
        let left_out = self.left_out(drill);
        Ok(Runs {
            trials,
            workloads: self.workloads.iter().filter(|name| !left_out.contains(*name)).cloned().collect(),
        })
    }

    /// The number of seeds that `gameday run` would give `drill` on `version`, and at least `seeds`.
    pub(super) fn seeds_of_run(&self, version: &Candidate, drill: &Drill, mut seeds: u32) -> Result<u32, Halt> {
        let schedule = Schedule::of_run(Some(self.cap));
        while let Some(more) = schedule.next(&self.run(version, drill, seeds)?.assessment()) {
            seeds = more;
        }
        Ok(seeds)
    }

    /// The number of seeds that confirm the `runs` of a drill, if this number of `drills` share the budget of one run.
    pub(super) fn confirming_seeds(&self, runs: &Runs, drills: usize) -> u32 {
        Schedule::of_drill(&runs.assessment(), runs.seeds(), drills).min(self.cap).max(runs.seeds())
    }

    /// Runs the first seeds of many fault drills in batches, to keep all threads busy. Later comparisons reuse the
    /// cached results.
    pub(super) fn warm(&self, sides: [&Candidate; 2], drills: &[(&Drill, u32)]) -> Result<(), Halt> {
        let run = |version, drills: &[(&Drill, u32)]| {
            let mut batches = drills.chunk_by(|a, b| self.left_out(a.0) == self.left_out(b.0));
            batches.try_for_each(|batch| self.trials(version, batch).map(drop))
        };
        run(sides[1], drills)?;
        let mut open = Vec::new();
        for (drill, seeds) in drills {
            open.extend((!self.is_settled_by(sides[1], drill, *seeds)?).then_some((*drill, *seeds)));
        }
        run(sides[0], &open)
    }

    /// Whether the old version need not run `drill`, because the `new` one has no harm in it and so cannot be worse.
    pub(super) fn is_settled_by(&self, new: &Candidate, drill: &Drill, seeds: u32) -> Result<bool, Halt> {
        if !self.is_one_sided || drill.subject.is_none() {
            return Ok(false);
        }
        let runs = self.run(new, drill, seeds)?;
        let is_zero = |measure: &Measure| runs.values(measure).iter().all(|value| *value == 0.0);
        Ok(runs.error().is_none() && Measure::all(drill, runs.first()).iter().all(is_zero))
    }

    /// Whether both versions have the very same events in the first seed of `drill`, so that it does not use their difference.
    pub(super) fn is_unaffected(&self, sides: [&Candidate; 2], drill: &Drill) -> Result<bool, Halt> {
        let [old, new] = [self.run(sides[0], drill, 1)?, self.run(sides[1], drill, 1)?];
        Ok(old.trials().map(|trial| &trial.digests).eq(new.trials().map(|trial| &trial.digests)))
    }

    /// Returns the harm metrics that differ between the two versions in a fault drill, or the reason why it cannot run.
    /// The first round uses `seeds` seeds.
    pub(super) fn compare(
        &self,
        sides: [&Candidate; 2],
        drill: &Drill,
        mut seeds: u32,
    ) -> Result<Result<Vec<Difference>, String>, Halt> {
        let mut found = Vec::new();
        if self.is_settled_by(sides[1], drill, seeds)? {
            return Ok(Ok(found));
        }
        let mut open = None;
        loop {
            let [base, head] = [self.run(sides[0], drill, seeds)?, self.run(sides[1], drill, seeds)?];
            if let Some(error) = base.error().or(head.error()) {
                return Ok(Err(error.to_owned()));
            }
            let traffic = base.traffic();
            let is_first = seeds < CONFIRMING.min(self.cap);
            let background = if matches!(drill.kind, Kind::NoFault | Kind::AsWritten) {
                0.0
            } else {
                self.background.share_in(&base) * traffic.0
            };
            let fewer_bad = traffic.1 - head.traffic().1;
            let traffic = (traffic.0 * reach(&base, drill), traffic.1);
            let mut measures = open.take().unwrap_or_else(|| Measure::all(drill, base.first()));
            measures.retain(|measure| *measure != Measure::Hanging || !differ_in_room_only(sides));
            measures.retain(|measure| {
                let [base, head] = [&base, &head].map(|runs| runs.values(measure));
                let floor = measure.floor(drill, traffic, background) + measure.excused(fewer_bad);
                let effect = match judge(&base, &head, floor, is_first) {
                    Judgement::Open(_) if self.is_one_sided && !may_be_worse(&base, &head, floor) => return false,
                    Judgement::Open(_) if seeds < self.cap => return true,
                    Judgement::Open(true) => Effect::Undecided,
                    Judgement::Open(false) | Judgement::Same => return false,
                    Judgement::Differs(effect) => effect,
                };
                found.push(Difference {
                    drill: drill.clone(),
                    measure: measure.clone(),
                    effect,
                    base,
                    head,
                    is_partial: false,
                });
                false
            });
            if measures.is_empty() {
                return Ok(Ok(without_side_effects(self.at_any_crash_time(sides, found)?)));
            }
            (open, seeds) = (
                Some(measures),
                (SEED_GROWTH * seeds).max(if seeds == 1 { SEED_GROWTH } else { CONFIRMING }).min(self.cap),
            );
        }
    }

    /// Drops the `differences` that depend on the time at which a bad release crashes.
    ///
    /// That time is arbitrary. Any shift of a second in a pod's start moves some crash to the other side of a probe.
    fn at_any_crash_time(&self, sides: [&Candidate; 2], differences: Vec<Difference>) -> Result<Vec<Difference>, Halt> {
        let mut kept = Vec::new();
        for difference in differences {
            let shows_at = |crash_after| DrillComparison { crash_after, ..self.clone() }.shows(sides, &difference);
            if difference.drill.kind != Kind::Crashes || shows_at(CRASH_RANGE[0])? && shows_at(CRASH_RANGE[1])? {
                kept.push(difference);
            }
        }
        Ok(kept)
    }

    /// Whether a substantial part of `difference` is found between `sides`. A drill that cannot run does not refute it.
    pub(super) fn shows(&self, sides: [&Candidate; 2], difference: &Difference) -> Result<bool, Halt> {
        let seeds = difference.base.len() as u32;
        let runs = [self.run(sides[0], &difference.drill, seeds)?, self.run(sides[1], &difference.drill, seeds)?];
        let [old, new] = runs.each_ref().map(|runs| mean(runs.values(&difference.measure)));
        Ok(runs.iter().any(|runs| runs.error().is_some()) || (new - old) / difference.size() >= LEFT_MIN)
    }

    /// The scenario of one run of `drill`, given as the indices of its seed and its variant.
    pub(super) fn scenario(&self, version: &Candidate, drill: &Drill, (seed, part): (usize, usize)) -> String {
        self.with_needed(version, drill, |version| {
            let mut overrides = self.parts(version, drill).swap_remove(part);
            overrides.extend([format!("seed={}", self.seed_at(seed as u32)), format!("name={:?}", drill.name().drill)]);
            version.template.load(&overrides).map(|loaded| loaded.text).unwrap_or_default()
        })
    }

    /// Builds the review finding for a difference, including the run in which it is largest. The responsible changes
    /// are filled in later.
    pub(super) fn finding(&self, sides: [&Candidate; 2], difference: &Difference) -> Result<Finding, Halt> {
        let Difference { drill, measure, effect, base, head, .. } = difference;
        let seeds = base.len() as u32;
        let runs = [self.run(sides[0], drill, seeds)?, self.run(sides[1], drill, seeds)?];
        let sign = difference.size().signum();
        let parts = runs[0].trials[0].len();
        let gap = |at: &usize| {
            let [old, new] =
                runs.each_ref().map(|runs| measure.value_in(&runs.trials[at / parts][at % parts], &runs.workloads));
            sign * (new - old)
        };
        let at = (0..seeds as usize * parts).rev().max_by(|a, b| gap(a).total_cmp(&gap(b))).unwrap_or(0);
        let scenarios = sides.map(|side| self.scenario(side, drill, (at / parts, at % parts)));
        let worse = &runs[usize::from(sign > 0.0)].trials[at / parts][at % parts];
        Ok(Finding {
            drill: drill.name(),
            description: drill.describe(),
            measure: measure.label(),
            is_share: measure.is_share(),
            base: gameday_studies::trials::rounded(mean(base.iter().copied())),
            head: gameday_studies::trials::rounded(mean(head.iter().copied())),
            reverted: None,
            requests: matches!(measure, Measure::Requests | Measure::Hanging).then(|| runs[1].traffic().0.round()),
            effect: *effect,
            seeds,
            changes: Vec::new(),
            confirmed_by: None,
            cause: worse.causes.first().map(|(_, claim)| claim.clone()),
            scenarios,
        })
    }
}

/// Drops the differences of one drill that only follow from others.
fn without_side_effects(mut found: Vec<Difference>) -> Vec<Difference> {
    // A version that blocks a rollout, or answers from a fallback, harms fewer requests only because it does less.
    let does_less =
        |own: &Difference| own.measure.is_blockage() || own.measure == Measure::Harm(Harm::DegradedResponses);
    if found.iter().any(|own| own.effect == Effect::Worse && does_less(own)) {
        found.retain(|own| own.effect != Effect::Better);
    }
    let better: Vec<Measure> =
        found.iter().filter(|own| own.effect == Effect::Better).map(|own| own.measure.clone()).collect();
    found.retain(|own| match own.measure {
        Measure::Harm(harm) if own.effect != Effect::Better => {
            !harm.outweighed_by().iter().any(|other| better.contains(&Measure::Harm(*other)))
        }
        _ => true,
    });
    // A consumer that fails in both versions gets more redeliveries if it is faster.
    found.retain(|own| {
        own.measure != Measure::Harm(Harm::Redelivery)
            || matches!(own.drill.kind, Kind::NoFault | Kind::AsWritten)
            || own.base.iter().all(|count| *count == 0.0)
    });
    // The size of the harm says more than the condition that it fails.
    let is_condition = |own: &Difference| matches!(own.measure, Measure::Condition(_));
    let measured: Vec<Effect> = found.iter().filter(|own| !is_condition(own)).map(|own| own.effect).collect();
    found.retain(|own| !is_condition(own) || !measured.contains(&own.effect));
    // The drills of the old backend already show what an added one gains.
    found.retain(|own| own.effect != Effect::Better || own.drill.peer.is_none());
    found
}

/// The fraction of the requests in `runs` that reach the service targeted by a fault drill.
fn reach(runs: &Runs, drill: &Drill) -> f64 {
    let trial = runs.first();
    let all: f64 = runs.workloads.iter().filter_map(|name| trial.metric("workload", name, "rate")).sum();
    let own = drill.subject.as_ref().and_then(|subject| trial.metric("service", subject.name(), "rate"));
    own.map_or(1.0, |own| (own / all).min(1.0))
}

/// Whether two versions have the same timeouts, but other numbers of replicas. The larger one then holds more hanging
/// requests, which the other rejects, and is no worse for it.
fn differ_in_room_only(sides: [&Candidate; 2]) -> bool {
    let [Some(old), Some(new)] = sides.map(Candidate::scenario) else { return false };
    let replicas = |own: &Scenario| Vec::from_iter(own.services.values().map(|service| service.replica_count()));
    replicas(old) != replicas(new) && timeouts(old) == timeouts(new)
}
