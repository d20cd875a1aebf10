//! The error budgets of `monitoring.slos`.

use gameday_loader::schema::Slo;
use models::outcome::Outcome;
use sim_core::{SimDuration, Time};

use super::code;

/// Tracks an SLO's remaining error budget, assuming no errors in the rest of the SLO period.
#[derive(Clone, Debug)]
pub struct Budget {
    /// The name of the SLO.
    pub name: String,
    slo: Slo,
    bad: u64,
    all: u64,
    /// The fraction of the error budget that remains at each scrape.
    pub left: Vec<(Time, f64)>,
}

impl Budget {
    pub(super) fn new(name: &str, slo: &Slo) -> Budget {
        Budget { name: name.to_owned(), slo: slo.clone(), bad: 0, all: 0, left: Vec::new() }
    }

    /// Counts a call to the SLO's service, if the SLO covers that call.
    pub(super) fn count(&mut self, outcome: Outcome, latency: SimDuration) {
        let (is_covered, is_bad) = match self.slo.within {
            Some(within) => (outcome.is_served(), latency > within),
            None => (true, code(outcome).starts_with('5')),
        };
        self.all += u64::from(is_covered);
        self.bad += u64::from(is_covered && is_bad);
    }

    pub(super) fn sample(&mut self, now: Time) {
        let failing = if self.all == 0 { 0.0 } else { self.bad as f64 / self.all as f64 };
        let budget = (1.0 - self.slo.objective.fraction()) * self.slo.period.as_secs_f64();
        self.left.push((now, 1.0 - failing * now.as_secs_f64() / budget));
    }
}
