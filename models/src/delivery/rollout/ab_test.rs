//! An A/B test: both versions serve, each its share of the customers, until one is surely better.
//!
//! A canary asks whether the new version does harm; an A/B test asks whether it does good. What is compared is the
//! share of good answers: those that are right, in time if `within` says so. How many customers it takes follows from
//! the smallest difference that matters; where the traffic is too thin for that, the scenario is refused before it
//! starts. Whoever looks earlier than planned finds differences that are not there; so it looks a few times at bounds
//! that allow for it, or at any time with a p-value that does.
//!
//! ```text
//! requests  ────┬────┬────┬────┬────▶ as many as are needed
//! looks         1    2    3    4    5
//! z beyond the bound: the better version gets all · never beyond: the old one stays
//! ```
//!
//! Customers who wait in the same line are late together, so a thousand of them tell less than a thousand who have nothing
//! to do with each other. How much less shows in how far the share of good answers goes up and down from interval to
//! interval; the test takes so many times as many customers.
//!
//! A verdict counts only if the sample ratio is right: where a version answers fewer than it was given, those that
//! are missing are hardly the good ones. Checks are guardrails: whatever the test finds, a version that breaks one
//! goes back.
//!
//! With a bandit nobody promises anything: it moves the traffic to what seems better, and in the end that stays.
//!
//! Sources: `sim_core::stats::experiment`. Leaves out: outcomes other than answers, such as what customers buy, more than two versions, and that
//! requests of one user have more in common than others.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::experiment::sequential::{Rule, inflation};
use sim_core::stats::experiment::{Aim, Difference, pooled_z, sample_ratio};
use sim_core::{Ratio, RequestRng, SettingsError, SimDuration, Time, forward_check};

use super::analysis::{Check, Demand, Measured};
use super::bandit::{Arm, Bandit};
use super::{Observed, Phase, Plan, Reason, RollOut, Settings, Traffic, View};
use crate::support::refuse::refuse;

/// Below this p-value the arms do not have the sizes that they should have.
const MISMATCH: f64 = 0.001;

/// With fewer requests to the new version in an interval a check says nothing.
const LEAST: u64 = 20;

/// Two versions side by side until one has won.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AbTest {
    /// The new version's share of the traffic, in percent. Default 50.
    pub share: u32,
    /// Whether somebody who asks again gets the same version. Then some have more requests than others, and the
    /// sample ratio is not checked. Default false.
    pub sticky: bool,
    /// How fast a good answer is. Default any that comes.
    pub within: Option<SimDuration>,
    /// The share of good answers that is expected of the old version. Default 99%.
    pub baseline: Ratio,
    /// The smallest difference from that which matters, in points. Default 1%.
    pub effect: Ratio,
    /// How rarely it finds a difference where there is none. Default 95%.
    pub confidence: Ratio,
    /// How often it finds one of that size. Default 80%.
    pub power: Ratio,
    /// Planned looks at the result; `None` to look each interval, with a p-value that is valid at any time. Default 5.
    pub looks: Option<u32>,
    /// How far out the bounds of planned looks are. Default ObrienFleming.
    pub bounds: Rule,
    /// Guardrails: what must hold of the new version all the while. Default none.
    pub checks: Vec<Check>,
    /// How often the checks look, and how long requests from before the test have to end. Default 10s.
    pub interval: SimDuration,
    /// Without a winner after this time the old version stays. Default 10min.
    pub duration: SimDuration,
    /// Who moves the traffic to the version that seems better, instead of a test. Default nobody.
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

    /// The bounds of the planned looks, and the requests that each of two equal arms needs until the last.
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
        refuse!(!(1..100).contains(&self.share), "share", "both versions need customers; from 1 to 99");
        refuse!(!within(self.baseline), "baseline", "more than 0%, less than 100%");
        refuse!(!within(self.effect) || self.effect >= self.baseline, "effect", "more than 0%, less than the baseline");
        refuse!(!(0.5..1.0).contains(&self.confidence.fraction()), "confidence", "from 50% to less than 100%");
        refuse!(!(0.5..1.0).contains(&self.power.fraction()), "power", "from 50% to less than 100%");
        refuse!(self.looks.is_some_and(|looks| !(1..=20).contains(&looks)), "looks", "from 1 to 20, or None");
        refuse!(self.interval < SimDuration::from_secs(1), "interval", "looks need time between them, at least 1s");
        refuse!(self.duration <= self.interval, "duration", "it is over before the first look");
        if let Some(bandit) = &self.bandit {
            bandit.validate().map_err(|error| error.under("bandit"))?;
        }
        Check::check_all(&self.checks)
    }

    forward_check!();

    fn min_ready(&self) -> SimDuration {
        SimDuration::ZERO
    }

    fn demands(&self) -> Vec<Demand> {
        // Two arms know as much of each other as two equal ones of the harmonic mean of their sizes.
        let requests = (self.plan().1 / (2.0 - f64::from(self.share) / 50.0)).ceil() as u64;
        let (percent, interval) = (self.share.into(), self.duration);
        vec![Demand { place: String::new(), percent, interval, setting: "duration", requests }]
    }

    fn build(&self) -> Box<dyn RollOut> {
        let (bounds, needed) = self.plan();
        Box::new(Testing {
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

/// An A/B test at work.
#[derive(Clone)]
struct Testing {
    settings: AbTest,
    bounds: Vec<f64>,
    needed: f64,
    /// The new version's share, which a bandit changes.
    share: u32,
    phase: Phase,
    reason: Option<Reason>,
    began: Option<Time>,
    next: Option<Time>,
    /// What control and variant met since the last interval, and in all.
    window: [Observed; 2],
    all: [Observed; 2],
    /// What came of each interval of the test: good answers of all, of control and variant.
    intervals: Vec<[[u64; 2]; 2]>,
    /// Planned looks that were taken.
    looks: usize,
    /// The least that was found at any time.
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
        let back = self.phase == Phase::RolledBack;
        let over = (promoted && view.stable.pods == 0) || (back && view.canary.pods == 0);
        Plan {
            stable: if promoted { 0 } else { view.replicas },
            // It keeps its pods as long as it may still be sent requests.
            canary: match back {
                true if view.weight > 0 => view.canary.spec,
                true => 0,
                false => view.replicas,
            },
            older: vec![0; view.older.len()],
            traffic: Some(self.traffic()),
            phase: self.phase,
            reason: self.reason,
            judged: self.all[1].requests,
            again: self.next.filter(|_| !promoted && !back),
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

    /// An interval is over.
    fn proceed(&mut self, now: Time, is_late: bool, view: &View<'_>) {
        let window = std::mem::take(&mut self.window);
        match self.phase {
            Phase::Progressing if view.canary.available >= view.replicas => self.phase = Phase::Paused,
            Phase::Progressing if is_late => self.end(Err(Reason::ProgressDeadline)),
            // What the old version had before the test does not count; it has ended by now.
            Phase::Paused if view.weight > 0 => {
                self.phase = Phase::Analysing;
                // The pods took their time to start; the test has all of its own.
                self.began = Some(now);
            }
            Phase::Analysing => {
                for (all, window) in self.all.iter_mut().zip(&window) {
                    all.merge(window);
                }
                self.intervals.push(self.arms(&window));
                let measured = self.settings.checks.iter().map(|check| check.measure(&window, &self.all, LEAST));
                let broken = measured.into_iter().find_map(|measured| match measured {
                    Measured::Failed(reason) => Some(reason),
                    _ => None,
                });
                match broken.map(Err).or_else(|| self.judge()) {
                    Some(Ok(())) if !self.has_sample_ratio() => self.end(Err(Reason::SampleRatio)),
                    Some(verdict) => self.end(verdict),
                    // With a bandit nobody promises anything: what seems better stays.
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

    /// Good answers of all, of control and variant.
    fn arms(&self, seen: &[Observed; 2]) -> [[u64; 2]; 2] {
        seen.each_ref().map(|seen| {
            let late = self.settings.within.map_or(0.0, |within| seen.latency.fraction_above(within.as_nanos()));
            let answers = seen.latency.count();
            [answers - (late * answers as f64).round() as u64, seen.requests]
        })
    }

    /// Whether each version has answered its share of the customers, as far as that can be known.
    fn has_sample_ratio(&self) -> bool {
        let customers = self.all.each_ref().map(|seen| seen.requests - seen.retries);
        let planned = [f64::from(100 - self.share), f64::from(self.share)];
        self.settings.sticky || self.settings.bandit.is_some() || sample_ratio(&customers, &planned) >= MISMATCH
    }

    fn seems_better(&self) -> Result<(), Reason> {
        let [control, variant] = self.arms(&self.all);
        if pooled_z(control, variant) > 0.0 { Ok(()) } else { Err(Reason::NoGain) }
    }

    /// Whether the new version has won, or why not; `None` as long as that is open.
    fn judge(&mut self) -> Option<Result<(), Reason>> {
        let [control, variant] = self.arms(&self.all);
        if control[1] == 0 || variant[1] == 0 {
            return None;
        }
        let sizes = [control[1], variant[1]];
        if let Some(bandit) = &self.settings.bandit {
            let arms = [control, variant].map(|[wins, plays]| Arm { plays, wins });
            // How many of the next hundred it would send to each.
            let mut draws = RequestRng::new(sizes[0] ^ sizes[1].rotate_left(32));
            self.share = (0..100).map(|_| bandit.pick(&arms, &mut draws) as u32).sum();
            let is_over = (sizes[0] + sizes[1]) as f64 >= 2.0 * self.needed;
            return is_over.then(|| self.seems_better());
        }
        // Before it is known how much they tell, nobody judges.
        let alike = dependence(&self.intervals)?;
        let mut difference = Difference::of_shares(control, variant);
        difference.error *= alike.sqrt();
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
        let due = ((equal / alike / self.needed * self.bounds.len() as f64) as usize).min(self.bounds.len());
        if due <= self.looks {
            return None;
        }
        self.looks = due;
        match pooled_z(control, variant).abs() / alike.sqrt() >= self.bounds[due - 1] {
            true => Some(verdict),
            false => (due == self.bounds.len()).then_some(Err(Reason::NoGain)),
        }
    }
}

/// Into so many stretches a test is divided, to see how far its share of good answers goes up and down.
const STRETCHES: usize = 10;

/// How many customers tell as much as one would who has nothing to do with the others: the variance of their good answers from
/// stretch to stretch, over that of a coin. `None` before there are enough intervals to see.
fn dependence(intervals: &[[[u64; 2]; 2]]) -> Option<f64> {
    if intervals.len() < STRETCHES / 2 {
        return None;
    }
    let stretches = intervals.chunks(intervals.len().div_ceil(STRETCHES));
    let (mut excess, mut free) = (0.0, 0.0);
    for arm in 0..2 {
        let sum = |intervals: &[[[u64; 2]; 2]]| {
            intervals.iter().fold([0.0; 2], |sum, arms| [sum[0] + arms[arm][0] as f64, sum[1] + arms[arm][1] as f64])
        };
        let [good, all] = sum(intervals);
        let share = good / all;
        let of_coin = share * (1.0 - share);
        if of_coin.is_nan() || of_coin == 0.0 {
            continue;
        }
        let apart = stretches.clone().map(sum).filter(|[_, all]| *all > 0.0);
        let excess_of = |[good, all]: [f64; 2]| (good - share * all) * (good - share * all) / (all * of_coin);
        excess += apart.clone().map(excess_of).sum::<f64>();
        free += apart.count() as f64 - 1.0;
    }
    let found = excess / free;
    // Chance alone makes it a little more or less than 1.
    let is_sure = free > 0.0 && found > 1.0 + 1.5 * (2.0 / free).sqrt();
    Some(if is_sure { found } else { 1.0 })
}
