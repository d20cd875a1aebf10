//! Flagger's state machine for weights and phases. It advances by one tick per analysis interval.
//!
//! Each tick first tests, in order, whether the release is being promoted, is finishing, or has failed too often. The
//! checks run only after that, and are skipped while the canary has no traffic. When the number of failed checks
//! reaches the threshold, the rollback therefore starts at the next tick.
//!
//! Source: fluxcd/flagger, pkg/controller/scheduler.go (advanceCanary, runCanary, runAB, runBlueGreen,
//! runPromotionTrafficShift). Not modelled: webhooks and gates.

use super::super::Phase;

/// The total traffic weight that the primary and the canary share, which means 100%.
pub const TOTAL_WEIGHT: u32 = 100;

/// The settings that control how the canary's weight rises.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepWeights {
    /// The traffic percentage that moves to the canary at each analysis interval.
    pub step_weight: u32,
    /// An explicit list of weights, as an alternative to `step_weight`.
    pub step_weights: Vec<u32>,
    /// The weight at which the canary is promoted. Default: the last of `step_weights`, or 100.
    pub max_weight: Option<u32>,
    /// The weight shifted back to the primary at each tick of the promotion. Zero shifts it all at once.
    pub step_weight_promotion: u32,
    /// The number of failed checks that triggers a rollback.
    pub threshold: u32,
    /// The number of analysis intervals that an A/B or blue-green test lasts. With 0, traffic shifts in weighted steps
    /// instead.
    pub iterations: u32,
    /// Whether only users who match a routing rule reach the canary, as in an A/B test.
    pub matches: bool,
    /// Whether requests are first mirrored to the canary.
    pub mirror: bool,
}

/// The phase and traffic split of a Flagger release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ladder {
    /// The current phase, or `None` before the new version has been detected.
    pub phase: Option<Phase>,
    /// The primary's percentage of the traffic.
    pub primary: u32,
    /// The canary's percentage of the traffic.
    pub canary: u32,
    /// Whether requests are mirrored to the canary.
    pub mirrored: bool,
    /// Checks that failed so far.
    pub failed_checks: u32,
    /// The number of analysis intervals that the A/B or blue-green test has completed.
    pub iterations: u32,
}

impl Default for Ladder {
    fn default() -> Ladder {
        Ladder { phase: None, primary: TOTAL_WEIGHT, canary: 0, mirrored: false, failed_checks: 0, iterations: 0 }
    }
}

impl StepWeights {
    fn weight_max(&self) -> u32 {
        match self.step_weights.last() {
            Some(last) => (*last).min(TOTAL_WEIGHT),
            None => self.max_weight.filter(|max| *max > 0).unwrap_or(TOTAL_WEIGHT),
        }
    }

    /// Returns the increment from `weight` to the next step.
    fn next(&self, weight: u32) -> u32 {
        let Some(first) = self.step_weights.first().filter(|_| self.step_weight == 0) else {
            return self.step_weight;
        };
        if weight == 0 {
            return (*first).min(TOTAL_WEIGHT);
        }
        let pair = self.step_weights.windows(2).find(|pair| pair[0] == weight);
        pair.map_or(TOTAL_WEIGHT.saturating_sub(weight), |pair| pair[1].saturating_sub(pair[0]))
    }
}

impl Ladder {
    /// Whether the canary has pods.
    pub fn has_canary(&self) -> bool {
        !matches!(self.phase, None | Some(Phase::Promoted | Phase::RolledBack))
    }

    /// Advances by one analysis interval. `passes` runs the checks, and is called only when Flagger would run them.
    pub fn tick(&mut self, steps: &StepWeights, passes: impl FnOnce() -> bool) {
        match self.phase {
            None => self.phase = Some(Phase::Progressing),
            Some(Phase::Promoting) => self.shift_back(steps),
            Some(Phase::Finalising) => self.phase = Some(Phase::Promoted),
            Some(Phase::Progressing) if self.failed_checks >= steps.threshold => self.roll_back(),
            Some(Phase::Progressing) => {
                let idle = self.canary == 0 && self.iterations == 0 && !(steps.mirror && self.mirrored);
                if idle || passes() { self.advance(steps) } else { self.failed_checks += 1 }
            }
            Some(_) => {}
        }
    }

    /// Routes all traffic back to the primary and marks the release as rolled back.
    pub fn roll_back(&mut self) {
        self.route(0, false);
        self.phase = Some(Phase::RolledBack);
    }

    fn route(&mut self, canary: u32, mirrored: bool) {
        (self.canary, self.primary, self.mirrored) = (canary, TOTAL_WEIGHT - canary, mirrored);
    }

    fn advance(&mut self, steps: &StepWeights) {
        if steps.iterations > 0 {
            return self.compare(steps);
        }
        let step = steps.next(self.canary);
        if self.canary >= steps.weight_max() || self.canary >= TOTAL_WEIGHT {
            self.phase = Some(Phase::Promoting);
        } else if steps.mirror && self.canary == 0 && !self.mirrored {
            self.route(0, true);
        } else {
            self.route((self.canary + step).min(TOTAL_WEIGHT), false);
        }
    }

    /// Advances a comparison with a fixed number of iterations: an A/B test on matching users, or a blue-green test
    /// without live traffic.
    fn compare(&mut self, steps: &StepWeights) {
        let left = steps.iterations > self.iterations;
        match (steps.matches, left) {
            (true, true) => self.route(TOTAL_WEIGHT, false),
            (false, true) => self.route(0, steps.mirror),
            (false, false) if self.iterations == steps.iterations => self.route(TOTAL_WEIGHT, false),
            (_, false) => return self.phase = Some(Phase::Promoting),
        }
        self.iterations += 1;
    }

    /// Shifts one step of traffic from the canary back to the primary, which now runs the new version.
    fn shift_back(&mut self, steps: &StepWeights) {
        let step = if steps.step_weight_promotion == 0 { TOTAL_WEIGHT } else { steps.step_weight_promotion };
        self.route(self.canary.saturating_sub(step), false);
        if self.canary == 0 {
            self.phase = Some(Phase::Finalising);
        }
    }
}
