//! Holt-Winters forecasting: exponential smoothing with trend and seasonality.
//!
//! Until a whole season has been observed, the forecaster uses Holt's linear method (1957), with a smoothed level and
//! trend. After that it uses the multiplicative Holt-Winters method (1960), which multiplies the level by a seasonal
//! index for each step of the season. The indices are multiplicative because seasonal swings grow with traffic volume.
//!
//! At the end of the first season, that season's values initialise the level and the indices, and the trend restarts at
//! zero. Each index starts as its step's value divided by the season's mean.
//!
//! Source: Hyndman and Athanasopoulos, Forecasting: Principles and Practice, 3rd edition, sections 8.2 and 8.3.

/// The smoothing factors: the weight of each new observation, from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Smoothing {
    /// The factor for the level (alpha).
    pub(super) level: f64,
    /// The factor for the trend (beta).
    pub(super) trend: f64,
    /// The factor for the seasonal index (gamma).
    pub(super) season: f64,
}

/// A level with a linear trend.
#[derive(Clone, Copy, Debug, Default)]
struct Line {
    level: f64,
    trend: f64,
}

impl Line {
    fn ahead(self, steps: u64) -> f64 {
        self.level + self.trend * steps as f64
    }

    fn observe(&mut self, value: f64, smoothing: Smoothing) {
        let level = smoothing.level * value + (1.0 - smoothing.level) * self.ahead(1);
        self.trend = smoothing.trend * (level - self.level) + (1.0 - smoothing.trend) * self.trend;
        self.level = level;
    }
}

/// A forecaster of a series that is observed step by step.
#[derive(Clone, Debug)]
pub(super) struct HoltWinters {
    smoothing: Smoothing,
    /// The number of steps per season.
    season: usize,
    /// The seasonal indices, or the observed values during the first season.
    indices: Vec<f64>,
    /// The number of steps observed.
    observed: u64,
    line: Line,
}

/// An observation updates the level only if its seasonal index is not below this value. Dividing by a smaller index
/// would amplify noise.
const INDEX_MIN: f64 = 1e-3;

impl HoltWinters {
    /// Creates a forecaster without observations. `season` must be at least one step.
    pub(super) fn new(smoothing: Smoothing, season: usize) -> HoltWinters {
        assert!(season > 0, "a season must have at least one step");
        HoltWinters { smoothing, season, indices: Vec::with_capacity(season), observed: 0, line: Line::default() }
    }

    fn is_seasonal(&self) -> bool {
        self.observed >= self.season as u64
    }

    /// Returns the position within the season that is `ahead` steps after the last observation.
    fn slot(&self, ahead: u64) -> usize {
        ((self.observed + ahead - 1) % self.season as u64) as usize
    }

    /// The value expected `ahead` steps after the last one observed, never negative; `None` before
    /// anything was observed.
    pub(super) fn forecast(&self, ahead: u64) -> Option<f64> {
        let index = if self.is_seasonal() { self.indices[self.slot(ahead)] } else { 1.0 };
        (self.observed > 0).then(|| (self.line.ahead(ahead) * index).max(0.0))
    }

    /// Records the next step's value. A missing value is replaced by the forecast.
    pub(super) fn observe(&mut self, value: Option<f64>) {
        let Some(value) = value.or_else(|| self.forecast(1)) else { return };
        if self.is_seasonal() {
            self.observe_seasonal(value);
        } else {
            match self.observed {
                0 => self.line = Line { level: value, trend: 0.0 },
                _ => self.line.observe(value, self.smoothing),
            }
            self.indices.push(value);
        }
        self.observed += 1;
        if self.observed == self.season as u64 {
            self.begin_seasons();
        }
    }

    fn begin_seasons(&mut self) {
        let mean = self.indices.iter().sum::<f64>() / self.season as f64;
        if mean > 0.0 {
            self.indices.iter_mut().for_each(|value| *value /= mean);
        } else {
            self.indices.fill(1.0);
        }
        self.line = Line { level: mean, trend: 0.0 };
    }

    fn observe_seasonal(&mut self, value: f64) {
        let slot = self.slot(1);
        let index = self.indices[slot];
        let expected = self.line.ahead(1);
        let deseasoned = if index < INDEX_MIN { expected } else { value / index };
        self.line.observe(deseasoned, self.smoothing);
        if expected > 0.0 {
            let share = self.smoothing.season;
            self.indices[slot] = share * value / expected + (1.0 - share) * index;
        }
    }
}
