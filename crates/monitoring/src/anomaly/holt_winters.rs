//! Anomaly detection against a Holt-Winters forecast of level, trend and seasonality.
//!
//! All three are exponentially smoothed, and the typical forecast error is tracked for each point in the season.
//! Traffic that is normal at noon can therefore be anomalous at midnight. The detector trains for two seasons before it
//! can fire.
//!
//! Source: Winters (1960); Brutlag, "Aberrant Behavior Detection in Time Series for Network Monitoring" (2000), as in
//! RRDtool.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::mean;
use sim_core::{Ratio, SettingsError, SimDuration};

use super::{Detect, Settings, in_deviations, values_in};

/// The ratio of the standard deviation to the mean absolute deviation in a normal distribution.
const NORMAL: f64 = 1.2533;

/// Compares each sample with a Holt-Winters forecast of level, trend and daily or weekly seasonality.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HoltWinters {
    /// Length of one seasonal cycle. Default: 1d.
    pub season: SimDuration,
    /// Smoothing factor of the level (alpha): the weight of the newest sample. Default: 10%.
    pub level: Ratio,
    /// Smoothing factor of the trend (beta): the weight of the newest sample. Default: 0.35%.
    pub trend: Ratio,
    /// Smoothing factor of the seasonal component (gamma): the weight of the newest sample. Default: 10%.
    pub seasonal: Ratio,
}

impl Default for HoltWinters {
    fn default() -> HoltWinters {
        let [level, trend, seasonal] = [0.1, 0.0035, 0.1].map(Ratio::new);
        HoltWinters { season: SimDuration::from_secs(86_400), level, trend, seasonal }
    }
}

impl Settings for HoltWinters {
    fn validate(&self) -> Result<(), SettingsError> {
        for (field, ratio) in [("level", self.level), ("trend", self.trend), ("seasonal", self.seasonal)] {
            if ratio > Ratio::ONE {
                return Err(SettingsError::at(field, format_args!("must be at most 100%, found {ratio}")));
            }
        }
        Ok(())
    }

    fn training(&self) -> SimDuration {
        self.season * 2
    }

    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Forecast {
            settings: self.clone(),
            length: values_in(self.season, every),
            seen: 0,
            level: 0.0,
            trend: 0.0,
            seasonal: Vec::new(),
            distances: Vec::new(),
        })
    }
}

#[derive(Clone, Debug)]
struct Forecast {
    settings: HoltWinters,
    length: usize,
    seen: usize,
    level: f64,
    trend: f64,
    /// The seasonal offset from the level at each point of the season.
    seasonal: Vec<f64>,
    /// The mean absolute forecast error at each point of the season.
    distances: Vec<f64>,
}

impl Detect for Forecast {
    fn deviation(&mut self, value: f64) -> f64 {
        let at = self.seen % self.length;
        self.seen += 1;
        if self.seen <= self.length {
            self.seasonal.push(value);
            if self.seen == self.length {
                self.level = mean(self.seasonal.iter().copied());
                self.seasonal.iter_mut().for_each(|value| *value -= self.level);
            }
            return 0.0;
        }
        let distance = (value - (self.level + self.trend + self.seasonal[at])).abs();
        self.learn(at, value);
        if self.seen <= 2 * self.length {
            self.distances.push(distance);
            if self.seen == 2 * self.length {
                // Initialise the typical error at every point of the season with the overall mean, because one sample
                // per point is too noisy.
                self.distances = vec![mean(self.distances.iter().copied()); self.length];
            }
            return 0.0;
        }
        let usual = self.distances[at];
        self.distances[at] = mix(self.settings.seasonal, distance, usual);
        in_deviations(distance, NORMAL * usual)
    }
}

impl Forecast {
    fn learn(&mut self, at: usize, value: f64) {
        let HoltWinters { level, trend, seasonal, .. } = self.settings;
        let before = self.level;
        self.level = mix(level, value - self.seasonal[at], before + self.trend);
        self.trend = mix(trend, self.level - before, self.trend);
        self.seasonal[at] = mix(seasonal, value - self.level, self.seasonal[at]);
    }
}

fn mix(share: Ratio, new: f64, old: f64) -> f64 {
    share.fraction() * new + (1.0 - share.fraction()) * old
}
