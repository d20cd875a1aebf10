//! A/B test: both versions serve a fixed percentage of the traffic until one is significantly better.
//!
//! A canary checks that the new version does no harm, whereas an A/B test checks that it is an improvement. The metric
//! is the percentage of good requests: those with a correct response, within the latency threshold `within` if that is
//! set. The sample size follows from the minimum detectable effect, and a scenario with too little traffic for it fails
//! validation. Unplanned early looks at the results inflate the false positive rate, so the test uses either a few
//! planned looks (interim analyses) with group sequential boundaries, or an always-valid p-value.
//!
//! ```text
//! requests  ────┬────┬────┬────┬────▶ required sample size
//! looks         1    2    3    4    5
//! z crosses a boundary: the better version gets all traffic · otherwise: the old version stays
//! ```
//!
//! Requests in the same queue are slow together, so they carry less information than independent samples. The test
//! estimates this dependence from the variance of the good-request percentage between intervals, and multiplies the
//! sample size accordingly.
//!
//! A win counts only without a sample ratio mismatch: if a version completes fewer requests than it was assigned, the
//! missing ones are unlikely to be good. Checks are guardrails: a version that fails one is rolled back, whatever the
//! test finds.
//!
//! A multi-armed bandit can replace the test, but gives no statistical guarantee. It shifts traffic to the version that
//! appears better, and keeps that version at the end.
//!
//! Sources: see `sim_core::stats::experiment`. Not modelled: business outcomes such as purchases, more than two
//! versions, and correlation between the requests of one user.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::experiment::sequential::{Rule, inflation};
use sim_core::stats::experiment::{Aim, Difference, pooled_z, sample_ratio};
use sim_core::{Ratio, RequestRng, SettingsError, SimDuration, Time};

use super::analysis::{Check, Demand, Measured};
use super::bandit::{Arm, Bandit};
use super::{Observed, Phase, Plan, Reason, RollOut, Settings, Traffic, View};
use crate::script::SavedState;
use crate::support::validation::refuse;

/// A sample ratio mismatch is reported if the two versions' request counts differ from the planned split with a p-value
/// below this.
const MISMATCH: f64 = 0.001;

/// The minimum number of requests to the new version per interval for a check to be conclusive.
const MIN_REQUESTS: u64 = 20;

/// An A/B test: both versions serve traffic until one has a significantly higher percentage of good requests.
///
/// Limitations: business outcomes, and correlation between the requests of one user, are not modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AbTest {
    /// The percentage of traffic sent to the new version, from 1 to 99. Default: 50.
    pub share: u32,
    /// Whether each user always gets the same version. Users send different numbers of requests, so this disables the
    /// sample ratio check. Default: false.
    pub sticky: bool,
    /// The latency threshold of a good request. If omitted, every correct response counts as good.
    pub within: Option<SimDuration>,
    /// The expected percentage of good requests for the old version. Default: 99%.
    pub baseline: Ratio,
    /// The minimum detectable effect: the smallest difference from `baseline` that matters, in percentage points.
    /// Default: 1%.
    pub effect: Ratio,
    /// The confidence level: 100% minus the false positive rate. Default: 95%.
    pub confidence: Ratio,
    /// The statistical power: the probability of detecting a difference of size `effect`. Default: 80%.
    pub power: Ratio,
    /// The number of planned looks (interim analyses), from 1 to 20. `None` evaluates an always-valid p-value at every
    /// interval instead. Default: 5.
    pub looks: Option<u32>,
    /// The group sequential boundaries for the planned looks. Default: `ObrienFleming`.
    pub bounds: Rule,
    /// Guardrail checks that the new version must pass throughout the test. Default: none.
    pub checks: Vec<Check>,
    /// The time between evaluations of the checks. Measuring also starts one interval late, so that requests sent
    /// before the test can finish. Default: 10s.
    pub interval: SimDuration,
    /// The maximum duration of the test. If there is no winner by then, the old version stays. Default: 10min.
    pub duration: SimDuration,
    /// A multi-armed bandit that replaces the test and shifts traffic to the version that appears better.
    /// Default: none.
    pub bandit: Option<Bandit>,
}

impl Default for AbTest {
    fn default() -> AbTest {
        AbTest {
            share: 50,
            sticky: false,
            within: None,
            baseline: Ratio::new(0.99),
            effect: Ratio::new(0.01),
            confidence: Ratio::new(0.95),
            power: Ratio::new(0.8),
            looks: Some(5),
            bounds: Rule::ObrienFleming,
            checks: Vec::new(),
            interval: SimDuration::from_secs(10),
            duration: SimDuration::from_secs(600),
            bandit: None,
        }
    }
}

impl AbTest {
    fn alpha(&self) -> f64 {
        1.0 - self.confidence.fraction()
    }

    /// Returns the significance boundary of each planned interim analysis, and the sample size. The sample size is the
    /// number of requests that each version needs by the last analysis, assuming an even traffic split.
    fn plan(&self) -> (Vec<f64>, f64) {
        let aim = Aim { alpha: self.alpha(), power: self.power.fraction() };
        let baseline = self.baseline.fraction();
        let single = aim.shares(baseline, baseline - self.effect.fraction());
        let bounds = self.looks.map_or_else(Vec::new, |looks| self.bounds.bounds(looks, aim.alpha));
        let times = if bounds.len() > 1 { inflation(&bounds, aim) } else { 1.0 };
        (bounds, single * times)
    }
}

impl Settings for AbTest {
    fn validate(&self) -> Result<(), SettingsError> {
        let within = |share: Ratio| share > Ratio::ZERO && share < Ratio::ONE;
        refuse!(
            !(1..100).contains(&self.share),
            "share",
            "must be between 1 and 99, so that both versions get traffic"
        );
        refuse!(!within(self.baseline), "baseline", "must be greater than 0% and less than 100%");
        refuse!(
            !within(self.effect) || self.effect >= self.baseline,
            "effect",
            "must be greater than 0% and less than `baseline`"
        );
        refuse!(
            !(0.5..1.0).contains(&self.confidence.fraction()),
            "confidence",
            "must be at least 50% and less than 100%"
        );
        refuse!(!(0.5..1.0).contains(&self.power.fraction()), "power", "must be at least 50% and less than 100%");
        refuse!(
            self.looks.is_some_and(|looks| !(1..=20).contains(&looks)),
            "looks",
            "must be between 1 and 20, or `None`"
        );
        refuse!(self.interval < SimDuration::from_secs(1), "interval", "must be at least 1s");
        refuse!(self.duration <= self.interval, "duration", "must be greater than `interval`");
        if let Some(bandit) = &self.bandit {
            bandit.validate().map_err(|error| error.under("bandit"))?;
        }
        Check::check_all(&self.checks)
    }

    fn min_ready(&self) -> SimDuration {
        SimDuration::ZERO
    }

    fn demands(&self) -> Vec<Demand> {
        // Adjust the sample size for an uneven traffic split. Samples of sizes a and b have the same statistical power
        // as two equal samples whose size is the harmonic mean of a and b.
        let requests = (self.plan().1 / (2.0 - f64::from(self.share) / 50.0)).ceil() as u64;
        let percent = self.share.into();
        let interval = self.duration;
        vec![Demand { place: String::new(), percent, interval, setting: "duration", requests }]
    }

    fn build(&self) -> Box<dyn RollOut> {
        let (bounds, needed) = self.plan();
        Box::new(Testing {
            states: vec![SavedState::default(); self.checks.len()],
            bounds,
            needed,
            share: self.share,
            settings: self.clone(),
            phase: Phase::Progressing,
            reason: None,
            began: None,
            next: None,
            window: Default::default(),
            all: Default::default(),
            intervals: Vec::new(),
            looks: 0,
            p_value: 1.0,
        })
    }
}

/// The state of a running A/B test.
#[derive(Clone)]
struct Testing {
    /// The variables that each scripted check keeps between evaluations.
    states: Vec<SavedState>,
    settings: AbTest,
    bounds: Vec<f64>,
    needed: f64,
    /// The percentage of traffic that goes to the new version. It changes only if a bandit is configured.
    share: u32,
    phase: Phase,
    reason: Option<Reason>,
    began: Option<Time>,
    next: Option<Time>,
    /// The request metrics of the old and the new version in the current interval. `all` covers the whole test.
    window: [Observed; 2],
    all: [Observed; 2],
    /// For each interval, the `[good, total]` request counts of the old version and of the new version.
    intervals: Vec<[[u64; 2]; 2]>,
    /// The number of planned interim analyses done so far.
    looks: usize,
    /// The lowest p-value of the sequential test so far. It stays valid however often it is evaluated.
    p_value: f64,
}

impl RollOut for Testing {
    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        for (window, seen) in self.window.iter_mut().zip([view.stable_seen, view.canary_seen]) {
            window.merge(seen);
        }
        let began = *self.began.get_or_insert(now);
        if now >= self.next.unwrap_or(now) {
            self.proceed(now, now.since(began) >= self.settings.duration, view);
            self.next = Some(now + self.settings.interval);
        }
        let promoted = self.phase == Phase::Promoted;
        let rolled_back = self.phase == Phase::RolledBack;
        let over = (promoted && view.stable.pods == 0) || (rolled_back && view.canary.pods == 0);
        Plan {
            stable: if promoted { 0 } else { view.replicas },
            // After a rollback, keep the new version's pods until its traffic weight reaches zero, because they may
            // still receive requests.
            canary: match rolled_back {
                true if view.weight > 0 => view.canary.spec,
                true => 0,
                false => view.replicas,
            },
            older: vec![0; view.older.len()],
            traffic: Some(self.traffic()),
            phase: self.phase,
            reason: self.reason,
            judged: self.all[1].requests,
            again: self.next.filter(|_| !promoted && !rolled_back),
            done: over && view.older.iter().all(|set| set.pods == 0),
        }
    }
}

impl Testing {
    fn traffic(&self) -> Traffic {
        match self.phase {
            Phase::Paused | Phase::Analysing if self.settings.sticky => {
                Traffic { canary: 100, users: Some(self.share * 10_000), mirror: false }
            }
            Phase::Paused | Phase::Analysing => Traffic { canary: self.share, ..Traffic::default() },
            Phase::Promoting | Phase::Promoted => Traffic { canary: 100, ..Traffic::default() },
            _ => Traffic::default(),
        }
    }

    /// Evaluates the interval that has just ended.
    fn proceed(&mut self, now: Time, is_late: bool, view: &View<'_>) {
        let window = std::mem::take(&mut self.window);
        match self.phase {
            Phase::Progressing if view.canary.available >= view.replicas => self.phase = Phase::Paused,
            Phase::Progressing if is_late => self.end(Err(Reason::ProgressDeadline)),
            // Skip one interval before measuring. Requests sent to the old version before the test then have time to
            // finish, and are not counted.
            Phase::Paused if view.weight > 0 => {
                self.phase = Phase::Analysing;
                // Restart the clock, so that the pods' start-up time does not count towards the test's duration.
                self.began = Some(now);
            }
            Phase::Analysing => {
                for (all, window) in self.all.iter_mut().zip(&window) {
                    all.merge(window);
                }
                self.intervals.push(self.arms(&window));
                let measured = self.settings.checks.iter().zip(&mut self.states);
                let measured = measured.map(|(check, state)| check.measure(&window, &self.all, MIN_REQUESTS, state));
                let broken = measured.into_iter().find_map(|measured| match measured {
                    Measured::Failed(reason) => Some(reason),
                    _ => None,
                });
                match broken.map(Err).or_else(|| self.judge()) {
                    Some(Ok(())) if !self.has_sample_ratio() => self.end(Err(Reason::SampleRatio)),
                    Some(verdict) => self.end(verdict),
                    // Time is up. A bandit has no significance test, so keep the version that appears better.
                    None if is_late && self.settings.bandit.is_some() => self.end(self.seems_better()),
                    None if is_late => self.end(Err(Reason::Inconclusive)),
                    None => {}
                }
            }
            Phase::Promoting if view.weight == 100 => self.phase = Phase::Promoted,
            _ => {}
        }
    }

    fn end(&mut self, verdict: Result<(), Reason>) {
        self.reason = verdict.err();
        self.phase = if verdict.is_ok() { Phase::Promoting } else { Phase::RolledBack };
    }

    /// Returns the `[good, total]` request counts of the old version and of the new version.
    fn arms(&self, seen: &[Observed; 2]) -> [[u64; 2]; 2] {
        seen.each_ref().map(|seen| {
            let late = self.settings.within.map_or(0.0, |within| seen.latency.fraction_above(within.as_nanos()));
            let responses = seen.latency.count();
            [responses - (late * responses as f64).round() as u64, seen.requests]
        })
    }

    /// Whether each version has completed its planned share of the requests. Always true with sticky users or a bandit.
    fn has_sample_ratio(&self) -> bool {
        let first_attempts = self.all.each_ref().map(|seen| seen.requests - seen.retries);
        let planned = [f64::from(100 - self.share), f64::from(self.share)];
        self.settings.sticky || self.settings.bandit.is_some() || sample_ratio(&first_attempts, &planned) >= MISMATCH
    }

    fn seems_better(&self) -> Result<(), Reason> {
        let [control, variant] = self.arms(&self.all);
        if pooled_z(control, variant) > 0.0 { Ok(()) } else { Err(Reason::NoGain) }
    }

    /// Returns `Ok` if the new version has won, the reason if it has lost, and `None` while the test is undecided.
    fn judge(&mut self) -> Option<Result<(), Reason>> {
        let [control, variant] = self.arms(&self.all);
        if control[1] == 0 || variant[1] == 0 {
            return None;
        }
        let sizes = [control[1], variant[1]];
        if let Some(bandit) = &self.settings.bandit {
            let arms = [control, variant].map(|[wins, plays]| Arm { plays, wins });
            // Simulate 100 bandit picks, and use the number that chose the new version as its traffic percentage.
            let mut rng = RequestRng::new(sizes[0] ^ sizes[1].rotate_left(32));
            self.share = (0..100).map(|_| bandit.pick(&arms, &mut rng) as u32).sum();
            let is_over = (sizes[0] + sizes[1]) as f64 >= 2.0 * self.needed;
            return is_over.then(|| self.seems_better());
        }
        // Make no decision until there are enough intervals to estimate how strongly request outcomes are correlated.
        let design_effect = dependence(&self.intervals)?;
        let mut difference = Difference::of_shares(control, variant);
        difference.error *= design_effect.sqrt();
        let worse_by = |count: fn(&Observed) -> u64| {
            let [old, new] = self.all.each_ref().map(|all| count(all) as f64 / all.requests.max(1) as f64);
            new - old
        };
        let verdict = match self.settings.within {
            _ if difference.value > 0.0 => Ok(()),
            _ if worse_by(|all| all.wrong) > worse_by(|all| all.errors).max(0.0) => Err(Reason::Accuracy),
            Some(_) => Err(Reason::Slower),
            None => Err(Reason::ErrorRate),
        };
        if self.bounds.is_empty() {
            let effect = self.settings.effect.fraction();
            if difference.error > 0.0 {
                self.p_value = self.p_value.min(1.0 / difference.likelihood_ratio(effect * effect));
            }
            return (self.p_value < self.settings.alpha()).then_some(verdict);
        }
        let equal = 2.0 / (1.0 / sizes[0] as f64 + 1.0 / sizes[1] as f64);
        let due = ((equal / design_effect / self.needed * self.bounds.len() as f64) as usize).min(self.bounds.len());
        if due <= self.looks {
            return None;
        }
        self.looks = due;
        match pooled_z(control, variant).abs() / design_effect.sqrt() >= self.bounds[due - 1] {
            true => Some(verdict),
            false => (due == self.bounds.len()).then_some(Err(Reason::NoGain)),
        }
    }
}

/// The number of batches into which the intervals are grouped to estimate the variance of the good-request ratio.
const BATCHES: usize = 10;

/// Returns the design effect: how many correlated requests carry the information of one independent request. It is the
/// variance of the good-request ratio between batches, divided by the binomial variance. `None` if there are too few
/// intervals.
fn dependence(intervals: &[[[u64; 2]; 2]]) -> Option<f64> {
    if intervals.len() < BATCHES / 2 {
        return None;
    }
    let batches = intervals.chunks(intervals.len().div_ceil(BATCHES));
    let mut excess = 0.0;
    let mut degrees_of_freedom = 0.0;
    for arm in 0..2 {
        let sum = |intervals: &[[[u64; 2]; 2]]| {
            intervals.iter().fold([0.0; 2], |sum, arms| [sum[0] + arms[arm][0] as f64, sum[1] + arms[arm][1] as f64])
        };
        let [good, all] = sum(intervals);
        let share = good / all;
        let binomial_variance = share * (1.0 - share);
        if binomial_variance.is_nan() || binomial_variance == 0.0 {
            continue;
        }
        let batch_totals = batches.clone().map(sum).filter(|[_, all]| *all > 0.0);
        let excess_of = |[good, all]: [f64; 2]| (good - share * all) * (good - share * all) / (all * binomial_variance);
        excess += batch_totals.clone().map(excess_of).sum::<f64>();
        degrees_of_freedom += batch_totals.count() as f64 - 1.0;
    }
    let found = excess / degrees_of_freedom;
    // Treat requests as independent unless the estimated design effect is clearly above 1, because sampling noise alone
    // moves it around 1.
    let is_significant = degrees_of_freedom > 0.0 && found > 1.0 + 1.5 * (2.0 / degrees_of_freedom).sqrt();
    Some(if is_significant { found } else { 1.0 })
}
