//! Runs the stages of a capacity analysis, most important first, so that an interrupted analysis keeps its results.

use std::sync::Arc;

use gameday_analysis::assessment::AssessedCheck;
use gameday_studies::driver::Driver;
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::{Assumed, Error, Halt, Shared, TrialRunner};
use gameday_studies::trials::{guessed_values, rounded};
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use sim_core::condition::ConditionKind;
use sim_core::results::Verdict;

use crate::capacity_loss::{Loss, MEASURED_MAX, SETTLING};
use crate::capacity_settings::{Question, Target};
use crate::load_limit_search::{Found, Grid, Limit, Search};
use crate::load_scaling::Load;
use crate::results::{Capacity, CurvePoint, Guesses, Status};
use crate::sizing::size_settings::Knobs;
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, System};
use crate::{bottleneck, guess_sensitivity, load_limit_range, next_load_limit, overload_recovery, sizing};

/// The loads at which the load curve is sampled, as multiples of the maximum sustainable load.
const CURVE: [f64; 11] = [0.1, 0.25, 0.4, 0.55, 0.7, 0.8, 0.9, 1.0, 1.1, 1.25, 1.5];
/// A point of the curve needs no more replications once it has this many requests, of which 50 lie above its p99.
const CURVE_REQUESTS: f64 = 5_000.0;
/// A guessed input is reported as decisive if varying it changes the maximum load by more than this fraction. The new
/// maximum must also lie outside the confidence interval of the original one.
const DECISIVE: f64 = 0.1;
/// If no check limits the load, the limit is the system's throughput, and a short run passes a little above that. The
/// recommended load is then at most this fraction of the limit.
const PHYSICAL_MARGIN: f64 = 0.95;
/// If the recommended load fails, it is multiplied by this factor, at most this many times.
const BACK_OFF: (f64, u32) = (0.9, 5);

impl Question {
    /// Runs the capacity analysis. If the driver is stopped early, returns the results found so far.
    ///
    /// # Errors
    ///
    /// If the analysis settings do not apply to the scenario, or the results store cannot be written.
    pub fn answer(&self, driver: Driver<'_>) -> Result<Capacity, Error> {
        let scenario = &self.loaded.scenario;
        let trial_runner = TrialRunner::new(driver);
        let load = Load::new(scenario, self.workload.as_deref())?;
        let losses = Loss::all(scenario, self.survive)?;
        let mut system = System {
            question: self,
            template: &self.template,
            runner: &trial_runner,
            load: &load,
            losses,
            active: Shared::default(),
        };
        let mut capacity = Capacity {
            scenario: scenario.name.clone(),
            default_checks: self.default_checks.is_some(),
            ..Capacity::default()
        };
        drop_invalid_losses(&mut system, &mut capacity.notes)?;
        capacity.notes.extend(assumptions(&system));
        // The searches use the estimates of the unknowns. Only the interval and the recommendation cover their ranges.
        let today = || trial_runner.run(&self.template, &[Vec::new()], INITIAL_REPLICATIONS);
        let today = trial_runner.assuming(Assumed::ESTIMATES, today).map(|mut trials| trials.remove(0));
        if let Some(error) = today.as_ref().ok().and_then(|today| unsuitable(&load, today)) {
            return Err(Error::Unsuitable(error));
        }
        let fill = || CapacityAnalysis::new(&system, today?).fill(&mut capacity);
        match trial_runner.assuming(Assumed::ESTIMATES, fill) {
            Err(Halt::Store(error)) => return Err(Error::Store(error)),
            Err(Halt::Stopped) => capacity.stopped_early = true,
            Ok(()) => {}
        }
        Ok(Capacity { runs: trial_runner.runs(), ..capacity })
    }
}

fn unsuitable(load: &Load<'_>, today: &Trial) -> Option<String> {
    today
        .error
        .clone()
        .or_else(|| (load.rate(1.0, today) <= 0.0).then(|| "today's load is zero, so it cannot be scaled".to_owned()))
}

/// Removes the pod, node or zone losses that would make the scenario invalid, and adds a note about them.
fn drop_invalid_losses(system: &mut System<'_>, notes: &mut Vec<String>) -> Result<(), Error> {
    let mut valid = Vec::new();
    let mut reasons = Vec::new();
    for loss in &system.losses {
        match system.template.load(&system.overrides(&Point::new(1.0, &[]), loss)) {
            Ok(_) => valid.push(loss.clone()),
            Err(errors) => reasons.push((loss.describe(), errors.0[0].message.clone())),
        }
    }
    if let Some((_, reason)) = reasons.first().filter(|_| valid.is_empty()) {
        return Err(Error::Unsuitable(format!("the scenario cannot be varied as asked: {reason}")));
    }
    let note =
        |(loss, reason): (Option<String>, String)| Some(format!("The loss of {} was not tested: {reason}.", loss?));
    notes.extend(reasons.into_iter().filter_map(note));
    system.losses = valid;
    Ok(())
}

/// Returns notes for the user on the assumptions that the capacity analysis makes about the scenario.
fn assumptions(system: &System<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    if let names @ [_, ..] = &system.load.without_rate()[..] {
        notes.push(format!(
            "For {}, which has no `rate`, the load is the measured mean and not the peak.",
            names.join(", ")
        ));
    }
    if guessed_values::has_guessed_rate(&system.question.loaded) {
        notes.push("Today's rate is a guess, so the headroom and any multiple of today's load are too.".to_owned());
    }
    if system.settles() {
        notes.push(format!(
            "The checks cover up to {MEASURED_MAX} at the peak rate, from {SETTLING} after the loss. Requests that fail \
             before the loss is detected do not count."
        ));
    } else if system.losses.iter().any(Loss::is_fault) {
        notes.push(
            "The loss happens at the start, and the time until it is detected counts, because the scenario has timed \
             events or a workload without a `rate`."
                .to_owned(),
        );
    }
    notes
}

struct CapacityAnalysis<'a> {
    system: &'a System<'a>,
    /// The results of running the unchanged scenario at its current load.
    today: Arc<Trial>,
    grid: Grid,
    knobs: Knobs,
}

impl<'a> CapacityAnalysis<'a> {
    fn new(system: &'a System<'a>, today: Arc<Trial>) -> CapacityAnalysis<'a> {
        let requests = today.metric("run", "", "requests").unwrap_or(0.0).max(1.0);
        let grid = Grid::new(system.question.precision.fraction(), requests);
        CapacityAnalysis { system, grid, knobs: Knobs::new(system.scenario(), &today), today }
    }

    fn fill(&self, capacity: &mut Capacity) -> Result<(), Halt> {
        let system = self.system;
        let mut found = None;
        let today = system.load.rate(1.0, &self.today);
        capacity.rate = rounded(today);
        system.add_worst_loss(&Point::new(1.0, &[]), INITIAL_REPLICATIONS)?;
        let searched = Search { system, grid: &self.grid, set: &[] }.precisely(&mut found);
        capacity.limit_runs = system.runner.runs();
        found.iter().for_each(|found| self.describe(found, capacity));
        searched?;
        let limit = match found {
            Some(Found::Limit(limit)) => Some(limit),
            Some(Found::Fails(lowest)) => self.fatal_losses(&lowest, capacity).map(|()| None)?,
            _ => None,
        };
        if let Some(limit) = &limit {
            let worst = self.widen(limit, capacity)?;
            if let Some(low) = limit.low.filter(|_| system.question.target.is_none()) {
                self.recommend(limit, worst.map_or(low, |worst| low.min(worst)), capacity)?;
            }
            self.describe_limit(limit, capacity)?;
        }
        match (system.question.target, limit) {
            (Some(Target::Times(factor)), _) => self.size(factor, today, capacity),
            (Some(Target::Rate(rate)), _) => self.size(rate.as_per_second() / today, today, capacity),
            (None, Some(limit)) => {
                let below = Point::new(((1.0 - DECISIVE) * limit.factor()).min(limit.low.unwrap_or(f64::MAX)), &[]);
                let above = Point::new(((1.0 + DECISIVE) * limit.factor()).max(limit.high.unwrap_or(0.0)), &[]);
                self.guesses(&below, Some(&above), capacity)
            }
            (None, None) => Ok(()),
        }
    }

    /// Adds the bottlenecks, the recovery limit and the curve. They are independent, so they run side by side.
    fn describe_limit(&self, limit: &Limit, capacity: &mut Capacity) -> Result<(), Halt> {
        let find_recovery = || overload_recovery::find(self.system, &self.grid, limit, self.unit_rate(&limit.below));
        let recovery = || self.system.question.target.is_none().then(find_recovery).transpose();
        let (bottlenecks, (recovery, curve)) =
            rayon::join(|| self.bottlenecks(limit, capacity), || rayon::join(recovery, || self.curve(limit)));
        let recovery = recovery.map(|found| match found {
            Some(Ok(recovery)) => capacity.recovery = Some(recovery),
            Some(Err(reason)) => capacity.notes.push(format!("The recovery limit was not measured: {reason}.")),
            None => {}
        });
        bottlenecks.and(recovery).and(curve.map(|curve| capacity.curve = curve))
    }

    /// Adds the cheapest sizes for `factor` times the load, whose rate is `today`.
    fn size(&self, factor: f64, today: f64, capacity: &mut Capacity) -> Result<(), Halt> {
        let (sizing, tested) = sizing::size(self.system, &self.knobs, factor, (today, &self.today))?;
        let point = Point::new(factor, &sizing.set);
        let tested = self.across_ranges(&point, tested.trial.assessment.replications())?.unwrap_or(tested);
        capacity.conditions = tested.trial.assessment.doubts().cloned().collect();
        capacity.recommended = sizing.is_confirmed.then(|| self.system.recommend(&tested, sizing.rate));
        if capacity.sizing.insert(sizing).is_confirmed { self.guesses(&point, None, capacity) } else { Ok(()) }
    }

    /// Tests `point` across the ranges of the unknowns. Returns `None` if there are none.
    fn across_ranges(&self, point: &Point, replications: u32) -> Result<Option<PointOutcome>, Halt> {
        let system = self.system;
        let has_unknowns = !system.question.loaded.inputs.open_unknowns(system.scenario()).is_empty();
        has_unknowns.then(|| system.runner.assuming(Assumed::Nothing, || system.test(point, replications))).transpose()
    }

    /// Widens the interval of the limit by the unknowns. Returns the multiple of today's load that passes with all of
    /// them at their worst, if there is one.
    fn widen(&self, limit: &Limit, capacity: &mut Capacity) -> Result<Option<f64>, Halt> {
        let unit_rate = self.unit_rate(&limit.below);
        capacity.utilisation_bound = load_limit_range::utilisation_bound(self.system, &limit.below);
        // If the work stops here, the interval so far would leave out the unknowns.
        let range = load_limit_range::find(self.system, &self.grid, limit, unit_rate)
            .inspect_err(|_| (capacity.max_rate_low, capacity.max_rate_high) = (None, None))?;
        let Some(range) = range else { return Ok(None) };
        let low = range.worst.as_ref().map(|worst| worst.below.factor.min(limit.low.unwrap_or(limit.below.factor)));
        let high = range.high.map(|high| high.max(limit.high.unwrap_or(limit.above.factor)));
        capacity.max_rate_low = Some(rounded(low.unwrap_or(0.0) * unit_rate));
        capacity.max_rate_high = high.map(|high| rounded(high * unit_rate));
        capacity.widest_unknown = Some(range.widest);
        capacity.utilisation_bound_low =
            range.worst.and_then(|worst| load_limit_range::utilisation_bound(self.system, &worst.below));
        Ok(low)
    }

    /// Recommends `low` times today's load, or less if a run at that load does not pass. Confirms today's load too.
    fn recommend(&self, limit: &Limit, low: f64, capacity: &mut Capacity) -> Result<(), Halt> {
        let is_physical = limit.above.trial.assessment.checks().iter().all(AssessedCheck::is_acceptable);
        let mut low = if is_physical { low.min((PHYSICAL_MARGIN * limit.factor()).max(low.min(1.0))) } else { low };
        let test = |low: f64| {
            let confirm = || self.system.confirm(&Point::new(low, &[]), limit.replications);
            self.system.runner.assuming(Assumed::Nothing, confirm)
        };
        let mut outcome = test(low)?;
        // The interval of the limit follows from the checks, so a condition can still fail at its lower end.
        for _ in 0..BACK_OFF.1 {
            let assessment = &outcome.trial.assessment;
            let is_open = assessment.doubts().any(|doubt| doubt.kind == ConditionKind::Unknown);
            if assessment.verdict() == Verdict::Fail || is_open && capacity.max_rate_low > Some(0.0) {
                low *= BACK_OFF.0;
                outcome = test(low)?;
            }
        }
        capacity.conditions = outcome.trial.assessment.doubts().cloned().collect();
        capacity.recommended = Some(self.system.recommend(&outcome, low * self.unit_rate(&limit.below)));

        // Less load can do harm too, for example if it leaves a canary analysis with too few requests.
        if low > 1.0 && outcome.trial.passes() {
            let today = test(1.0)?;
            capacity.fails_today = (!today.trial.passes()).then(|| self.system.recommend(&today, capacity.rate));
        }
        Ok(())
    }

    /// Returns the request rate in `outcome` divided by its load multiplier. This equals the scenario's current rate,
    /// except for closed workloads (`users`), whose rate depends on the latency.
    fn unit_rate(&self, outcome: &PointOutcome) -> f64 {
        self.system.load.rate(outcome.factor, &outcome.trial) / outcome.factor
    }

    fn describe(&self, found: &Found, capacity: &mut Capacity) {
        let (status, last) = match found {
            Found::Limit(limit) => (Status::Limited, &limit.above),
            Found::Fails(lowest) => (Status::FailsAtAnyLoad, lowest),
            Found::Passes(highest, _) => (Status::PassesAtEveryLoad, highest),
        };
        let rate = rounded(last.factor * self.unit_rate(last));
        (capacity.status, capacity.checks) = (status, last.trial.checks());
        capacity.conditions = last.trial.assessment.doubts().cloned().collect();
        capacity.tried = (capacity.rate.min(rate), capacity.rate.max(rate));
        capacity.worst_losses = Vec::from_iter(last.loss.describe());
        match found {
            Found::Limit(limit) => {
                let rate = |factor: f64| rounded(factor * self.unit_rate(&limit.below));
                capacity.max_rate = Some(rate(limit.factor()));
                (capacity.max_rate_low, capacity.max_rate_high) = (limit.low.map(rate), limit.high.map(rate));
                capacity.replications = limit.replications;
            }
            Found::Fails(_) => capacity.max_rate = Some(0.0),
            Found::Passes(_, error) => {
                capacity.max_rate_low = Some(rate);
                capacity
                    .notes
                    .extend(error.iter().map(|error| format!("A higher load could not be simulated: {error}.")));
            }
        }
        capacity.headroom = capacity.max_rate.map(|limit| rounded(limit / capacity.rate - 1.0));
    }

    /// Records each pod, node or zone loss under which the checks fail even at the `lowest` load, unless they also fail
    /// without any loss.
    fn fatal_losses(&self, lowest: &PointOutcome, capacity: &mut Capacity) -> Result<(), Halt> {
        let point = [Point::new(lowest.factor, &[])];
        let intact = self.system.test_each(&point, &[Loss::Nothing], INITIAL_REPLICATIONS)?.remove(0);
        let outcomes = if intact.trial.passes() {
            self.system.test_each(&point, &self.system.losses, INITIAL_REPLICATIONS)?
        } else {
            Vec::new()
        };
        let fatal = outcomes.iter().filter(|outcome| !outcome.trial.passes());
        capacity.worst_losses = fatal.filter_map(|outcome| outcome.loss.describe()).collect();
        capacity.notes.extend(
            lowest.trial.causes.first().map(|(_, claim)| format!("The root cause at the lowest load: {claim}.")),
        );
        Ok(())
    }

    fn bottlenecks(&self, limit: &Limit, capacity: &mut Capacity) -> Result<(), Halt> {
        let parts = (self.system, &self.knobs);
        let rate = self.unit_rate(&limit.below);
        let Some(first) = bottleneck::find(parts, limit, &[], rate)? else { return Ok(()) };
        let relieved = [first.name.clone()];
        let scenario = self.system.scenario();
        if scenario.services.get(&first.name).is_some_and(|service| scenario.is_scaled(service)) {
            capacity.notes.push(format!(
                "{} is autoscaled, and meets the load with its initial replicas. For the limit after it has scaled, set a \
                 `warm_up` that covers the scaling.",
                first.name
            ));
        }
        if first.utilisation.is_some_and(|percent| percent >= bottleneck::SATURATED) {
            capacity.notes.push(format!(
                "{} is saturated at this limit, so a longer run would fail at a lower load. Add a check of the latency.",
                first.name
            ));
        }
        capacity.bottleneck = Some(first.name.clone());
        capacity.bottlenecks.push(first);
        if !self.knobs.has(&relieved[0]) {
            return Ok(());
        }

        // Search for the next bottleneck on a clone of the system. The search may add to the system's list of pod, node
        // or zone losses to simulate, and the original list must not change.
        let system = self.system.clone();
        let search = Search { system: &system, grid: &self.grid, set: &self.knobs.relieve(&relieved) };
        if let Found::Limit(next) = next_load_limit::find(&search, limit, &relieved[0], &self.today)?
            // More replicas can lower the limit, for example if each one then gets too few requests to notice a fault.
            && next.factor() >= (1.0 - DECISIVE) * limit.factor()
        {
            let next = bottleneck::find((&system, &self.knobs), &next, &relieved, self.unit_rate(&next.below))?;
            capacity.bottlenecks.extend(next);
        }
        Ok(())
    }

    fn guesses(&self, passing: &Point, failing: Option<&Point>, capacity: &mut Capacity) -> Result<(), Halt> {
        match self.system.question.loaded.guesses.len() {
            0 => Ok(()),
            count => guess_sensitivity::vary(
                self.system,
                passing,
                failing,
                capacity.guesses.insert(Guesses { count, ..Guesses::default() }),
            ),
        }
    }

    fn curve(&self, limit: &Limit) -> Result<Vec<CurvePoint>, Halt> {
        let system = self.system;
        let requests = limit.below.trial.metric("run", "", "requests").unwrap_or(0.0);
        let measure = |share: &f64| {
            let is_short = system.runner.takes_shortcuts();
            if is_short && *share == 1.0 {
                return Ok(limit.below.clone());
            }
            let enough = if is_short { (CURVE_REQUESTS / (share * requests)).ceil() as u32 } else { u32::MAX };
            let point = [Point::new(share * limit.factor(), &[])];
            let loss = std::slice::from_ref(&limit.below.loss);
            Ok(system.test_each(&point, loss, enough.clamp(1, 2 * INITIAL_REPLICATIONS))?.remove(0))
        };
        let outcomes: Vec<PointOutcome> = CURVE.par_iter().map(measure).collect::<Result<_, Halt>>()?;
        let (kind, subject) = system.load.subject();
        let point = |PointOutcome { factor, trial, .. }: &PointOutcome| {
            let [good_share, p50_ms, p99_ms] =
                ["good_share", "latency.p50", "latency.p99"].map(|name| trial.metric(kind, subject, name));
            CurvePoint { rate: rounded(system.load.rate(*factor, trial)), good_share, p50_ms, p99_ms }
        };
        Ok(outcomes.iter().filter(|outcome| outcome.trial.error.is_none()).map(point).collect())
    }
}
