//! The interval of a percentage of requests, which must hold even if few or none of them were bad.
//!
//! Student's interval has no width without a bad request, and is too narrow with a few. This one is Wilson's, for the
//! number of independent observations: the requests divided by the size of a burst. Korn and Graubard (Survey
//! Methodology, 1998) use such an effective sample size for rare outcomes in clustered samples. They also correct for
//! the degrees of freedom. Here, the interval includes Student's instead.

use sim_core::stats::{Welford, normal_quantile};

use super::{Estimate, Support};
use crate::metrics::LEVEL;

/// An interval whose sides differ by at most this factor gets the wider side on both, so that it can be shown with ±.
const NEARLY_EVEN: f64 = 1.5;

/// A measured percentage of requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Share {
    pub(crate) percent: f64,
    pub(crate) requests: f64,
    /// The number of requests that count as one observation, because their outcomes are correlated. At least 1.
    pub(crate) burst: f64,
}

impl Share {
    /// A share of independent requests.
    pub(crate) fn new(percent: f64, requests: u64) -> Share {
        Share { percent, requests: requests.max(1) as f64, burst: 1.0 }
    }

    /// Measures the size of a burst from the percentages in equal `parts` of the requests. It is their variance,
    /// relative to that of independent requests.
    pub(crate) fn with_bursts_in(self, parts: &[f64]) -> Share {
        let independent = self.percent * (100.0 - self.percent) / self.requests;
        let error = parts.iter().copied().filter(|part| part.is_finite()).collect::<Welford>().standard_error();
        match error {
            Some(error) if independent > 0.0 => Share { burst: self.burst.max(error * error / independent), ..self },
            _ => self,
        }
    }

    /// The ends of the interval, in percent.
    pub(crate) fn range(self) -> (f64, f64) {
        let observations = self.requests / self.burst;
        let rarer = self.percent.min(100.0 - self.percent).max(0.0) / 100.0;
        let z = normal_quantile(0.5 + LEVEL / 2.0);

        // Wilson's lower end is too high for a few events, so it is computed with one less.
        let low = wilson_end((rarer - 1.0 / observations).max(0.0), observations, -z).clamp(0.0, rarer);
        // Without any event, the bound is the "rule of three".
        let high = if rarer > 0.0 {
            wilson_end(rarer, observations, z)
        } else {
            1.0 - libm::pow(1.0 - LEVEL, 1.0 / observations)
        };

        if self.percent > 50.0 { (100.0 - 100.0 * high, 100.0 - 100.0 * low) } else { (100.0 * low, 100.0 * high) }
    }

    /// Extends the range of `estimate`, which comes from the spread of batches or replications, to include this one.
    pub(crate) fn widen(self, estimate: Estimate) -> Estimate {
        let value = estimate.value;
        let (low, high) = self.range();
        let low = low.min(estimate.range.0);
        let high = high.max(estimate.range.1);

        let margin = (value - low).max(high - value);
        let is_even = margin <= NEARLY_EVEN * (value - low).min(high - value) && margin <= value.min(100.0 - value);
        let range = if is_even { (value - margin, value + margin) } else { (low, high) };
        let support = if estimate.support == Support::Value { Support::FewRequests } else { estimate.support };
        Estimate { value, range, support }
    }
}

/// The end of Wilson's score interval that lies `z` standard errors from the fraction `share`.
fn wilson_end(share: f64, observations: f64, z: f64) -> f64 {
    if share == 0.0 && z < 0.0 {
        return 0.0;
    }

    let spread = (observations * share * (1.0 - share) + z * z / 4.0).sqrt();
    (observations * share + z * z / 2.0 + z * spread) / (observations + z * z)
}
