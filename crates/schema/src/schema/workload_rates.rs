//! The request rates of a workload that are known without a simulation.

use models::traffic::Arrivals;
use sim_core::{SimDuration, Time};

use super::Workload;

impl Workload {
    /// The workload's peak request rate, or `None` if it cannot be known without running the simulation.
    pub fn rate_max(&self) -> Option<f64> {
        let each = self.visit.as_ref().map_or(1.0, |visit| visit.mean_requests());
        match self.arrivals {
            Arrivals::Poisson(_) | Arrivals::Deterministic(_) => Some(each * self.rate.as_ref()?.rate_max()),
            _ => None,
        }
    }

    /// The mean request rate over an interval of the run, in req/s. Zero if it is unknown.
    pub fn rate_from(&self, begin: SimDuration, length: SimDuration) -> f64 {
        let begin = Time::ZERO + begin;
        let each = self.visit.as_ref().map_or(1.0, |visit| visit.mean_requests());
        match (&self.arrivals, &self.rate) {
            (Arrivals::Poisson(_) | Arrivals::Deterministic(_), Some(rate)) => {
                each * rate.rate_mean(begin, begin + length)
            }
            _ => 0.0,
        }
    }
}
