//! The checks of an analysis: thresholds on error rate, accuracy and latency, and a statistical test for a latency
//! regression.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use super::super::{Observed, Reason};
use super::mann_whitney;
use crate::script::{SavedState, ScriptedVerdict};

/// A check that the new version must pass during a rollout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Check {
    /// Limits the error rate of the new version.
    ErrorRate(ErrorRate),
    /// Requires a minimum percentage of correct responses from the new version.
    Accuracy(Accuracy),
    /// Limits a latency percentile of the new version.
    Latency(LatencyCheck),
    /// Fails if the new version is significantly slower than the stable one, by Kayenta's Mann-Whitney U test.
    MannWhitney(MannWhitney),
    /// Your own rule: a script that returns whether the new version is healthy.
    Script(ScriptedVerdict),
}

/// A limit on the error rate of the new version. Set `max`, `above_stable` or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ErrorRate {
    /// The maximum error rate. If omitted, there is no absolute limit.
    pub max: Option<Ratio>,
    /// The maximum increase over the stable version's error rate, in percentage points. If omitted, the versions are
    /// not compared.
    pub above_stable: Option<Ratio>,
}

/// A lower limit on the percentage of correct responses from the new version. Set `min`, `below_stable` or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Accuracy {
    /// The minimum percentage of correct responses. If omitted, there is no absolute limit.
    pub min: Option<Ratio>,
    /// The maximum decrease from the stable version's accuracy, in percentage points. If omitted, the versions are not
    /// compared.
    pub below_stable: Option<Ratio>,
}

/// A limit on a latency percentile of the new version. Set `max`, `times_stable` or both.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LatencyCheck {
    /// The latency percentile to check. Default: 99%.
    pub percentile: Ratio,
    /// The maximum latency at that percentile. If omitted, there is no absolute limit.
    pub max: Option<SimDuration>,
    /// The maximum latency as a multiple of the stable version's, at the same percentile. If omitted, the versions are
    /// not compared.
    pub times_stable: Option<f64>,
}

impl Default for LatencyCheck {
    fn default() -> LatencyCheck {
        LatencyCheck { percentile: Ratio::new(0.99), max: None, times_stable: None }
    }
}

/// A Mann-Whitney U test on the latencies of the two versions, as in Kayenta's canary judge.
///
/// Limitations: the test uses every request, from histograms with a resolution of 0.4%. Kayenta compares per-minute
/// means.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MannWhitney {
    /// The confidence level of the interval around the estimated latency shift. Default: 98%.
    pub confidence: Ratio,
    /// How far the confidence interval must lie above zero for the check to fail, as a percentage of the estimated
    /// shift. With 25% and a shift of 20 ms, the check fails if the interval's lower end is above 5 ms. Default: 25%.
    pub tolerance: Ratio,
}

impl Default for MannWhitney {
    fn default() -> MannWhitney {
        MannWhitney { confidence: Ratio::new(0.98), tolerance: Ratio::new(0.25) }
    }
}

/// The result of one measurement of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measured {
    /// The check passed.
    Successful,
    /// The check failed for this reason.
    Failed(Reason),
    /// There was too little data to decide.
    Inconclusive,
}

impl Check {
    /// Validates the checks, and returns the error of the first invalid one.
    pub(in crate::delivery::rollout) fn check_all(checks: &[Check]) -> Result<(), SettingsError> {
        let located = |(index, check): (usize, &Check)| {
            check.validate().map_err(|error| error.under(&format!("checks[{index}]")))
        };
        checks.iter().enumerate().try_for_each(located)
    }

    fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Check::ErrorRate(ErrorRate { max: None, above_stable: None }) => {
                Err(SettingsError::new(format_args!("an `ErrorRate` check requires `max` or `above_stable`")))
            }
            Check::ErrorRate(ErrorRate { max, above_stable }) => {
                let bounds = [("max", max), ("above_stable", above_stable)];
                let beyond = bounds
                    .into_iter()
                    .find_map(|(name, share)| Some((name, (*share)?)).filter(|(_, share)| *share > Ratio::ONE));
                beyond.map_or(Ok(()), |(name, share)| {
                    Err(SettingsError::at(name, format_args!("must be at most 100%, found {share}")))
                })
            }
            Check::Accuracy(Accuracy { min: None, below_stable: None }) => {
                Err(SettingsError::new(format_args!("an `Accuracy` check requires `min` or `below_stable`")))
            }
            Check::Accuracy(Accuracy { min: Some(min), .. }) if *min > Ratio::ONE => {
                Err(SettingsError::at("min", format_args!("must be at most 100%, found {min}")))
            }
            Check::Latency(LatencyCheck { max: None, times_stable: None, .. }) => {
                Err(SettingsError::new(format_args!("a `Latency` check requires `max` or `times_stable`")))
            }
            Check::Latency(settings) if !(0.0..1.0).contains(&settings.percentile.fraction()) => {
                Err(SettingsError::at("percentile", format_args!("must be less than 100%")))
            }
            Check::Latency(LatencyCheck { times_stable: Some(times), .. }) if !(times.is_finite() && *times > 0.0) => {
                Err(SettingsError::at("times_stable", format_args!("must be a finite number greater than 0")))
            }
            Check::MannWhitney(settings) if !(0.5..1.0).contains(&settings.confidence.fraction()) => {
                Err(SettingsError::at("confidence", format_args!("must be at least 50% and less than 100%")))
            }
            Check::Script(settings) => settings.script().validate(),
            _ => Ok(()),
        }
    }

    /// Evaluates the check on `[stable, canary]` observations. `window` covers the time since the last measurement, and
    /// `all` the whole analysis.
    pub(in crate::delivery::rollout) fn measure(
        &self,
        window: &[Observed; 2],
        all: &[Observed; 2],
        min_requests: u64,
        state: &mut SavedState,
    ) -> Measured {
        let [stable, canary] = if let Check::MannWhitney(_) = self { all } else { window };
        if canary.requests < min_requests.max(1) {
            return Measured::Inconclusive;
        }
        let verdict = match self {
            Check::ErrorRate(settings) => settings.fails(stable, canary),
            Check::Accuracy(settings) => settings.fails(stable, canary),
            Check::Latency(settings) => settings.fails(stable, canary),
            Check::MannWhitney(settings) => settings.fails(stable, canary, min_requests),
            Check::Script(settings) => settings.script().program().verdict(window, state).map(|passes| !passes),
        };
        match verdict {
            None => Measured::Inconclusive,
            Some(false) => Measured::Successful,
            Some(true) => Measured::Failed(self.reason()),
        }
    }

    fn reason(&self) -> Reason {
        match self {
            Check::ErrorRate(_) => Reason::ErrorRate,
            Check::Accuracy(_) => Reason::Accuracy,
            Check::Latency(_) => Reason::Latency,
            Check::MannWhitney(_) => Reason::Slower,
            Check::Script(_) => Reason::Script,
        }
    }
}

impl ErrorRate {
    fn fails(&self, stable: &Observed, canary: &Observed) -> Option<bool> {
        let rate = canary.error_rate()?;
        let too_many = self.max.is_some_and(|max| rate > max.fraction());
        let margin = self.above_stable.map(|margin| margin.fraction());
        let worse = match margin {
            Some(margin) => rate > stable.error_rate()? + margin,
            None => false,
        };
        Some(too_many || worse)
    }
}

impl Accuracy {
    fn fails(&self, stable: &Observed, canary: &Observed) -> Option<bool> {
        let right = canary.accuracy()?;
        let too_few = self.min.is_some_and(|min| right < min.fraction());
        let worse = match self.below_stable {
            Some(margin) => right < stable.accuracy()? - margin.fraction(),
            None => false,
        };
        Some(too_few || worse)
    }
}

impl LatencyCheck {
    fn fails(&self, stable: &Observed, canary: &Observed) -> Option<bool> {
        let percentile = |seen: &Observed| {
            let found = (!seen.latency.is_empty()).then(|| seen.latency.quantile(self.percentile.fraction()));
            found.map(|nanos| nanos as f64)
        };
        let found = percentile(canary)?;
        let too_long = self.max.is_some_and(|max| found > max.as_nanos() as f64);
        let longer = match self.times_stable {
            Some(times) => found > percentile(stable)? * times,
            None => false,
        };
        Some(too_long || longer)
    }
}

impl MannWhitney {
    fn fails(&self, stable: &Observed, canary: &Observed, min_requests: u64) -> Option<bool> {
        if stable.latency.count().min(canary.latency.count()) < min_requests.max(2) {
            return None;
        }
        let shift = mann_whitney::shift(&canary.latency, &stable.latency, self.confidence.fraction());
        Some(shift.is_high(self.tolerance.fraction()))
    }
}
