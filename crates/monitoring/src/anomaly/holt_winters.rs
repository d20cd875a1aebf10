//! Usual is what level, trend and the time of day let expect.
//!
//! Traffic at noon is no anomaly, the same at midnight is. All three are averages that forget; how far off the forecast usually is,
//! is known for each time of the day as well. It learns for two seasons before it says anything.
//!
//! Source: Winters (1960); Brutlag, "Aberrant Behavior Detection in Time Series for Network Monitoring" (2000), as in RRDtool.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SimDuration};

use super::{Detect, Settings, in_deviations, values_in};

/// Standard deviations in a mean distance, if values are normally distributed.
const NORMAL: f64 = 1.2533;

/// What level, trend and the time of the day or week let expect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HoltWinters {
    /// After how long all begins anew. Default 1d.
    pub season: SimDuration,
    /// How much of the level the newest value makes. Default 10%.
    pub level: Ratio,
    /// How much of the trend it makes. Default 0.35%.
    pub trend: Ratio,
    /// How much it makes of what is known of its time of the season. Default 10%.
    pub seasonal: Ratio,
}

impl Default for HoltWinters {
    fn default() -> HoltWinters {
        let [level, trend, seasonal] = [0.1, 0.0035, 0.1].map(Ratio::new);
        HoltWinters { season: SimDuration::from_secs(86_400), level, trend, seasonal }
    }
}

impl Settings for HoltWinters {
    fn check(&self) -> Result<(), String> {
        for (field, ratio) in [("level", self.level), ("trend", self.trend), ("seasonal", self.seasonal)] {
            if ratio > Ratio::ONE {
                return Err(format!("{field}: at most 100%, not {ratio}"));
            }
        }
        Ok(())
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
    /// What each time of the season adds to the level.
    seasonal: Vec<f64>,
    /// How far off the forecast usually is at each time.
    distances: Vec<f64>,
}

impl Detect for Forecast {
    fn deviation(&mut self, value: f64) -> f64 {
        let at = self.seen % self.length;
        self.seen += 1;
        if self.seen <= self.length {
            self.seasonal.push(value);
            if self.seen == self.length {
                self.level = mean(&self.seasonal);
                self.seasonal.iter_mut().for_each(|value| *value -= self.level);
            }
            return 0.0;
        }
        let distance = (value - (self.level + self.trend + self.seasonal[at])).abs();
        self.learn(at, value);
        if self.seen <= 2 * self.length {
            self.distances.push(distance);
            if self.seen == 2 * self.length {
                // One distance says little of its time, all together say something of each.
                self.distances = vec![mean(&self.distances); self.length];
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

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
