//! Predictive autoscaling: provisions replicas for the forecast load as well as the current load.
//!
//! New replicas can take minutes to become useful, so a reactive autoscaler lags by that long. This one averages the
//! load over intervals of `step`, forecasts it `horizon` ahead, and requests `ceil(load / per_replica)` replicas. The
//! forecast follows the trend until a whole season has been observed, in the run or in a recording. It then follows the
//! seasonal pattern, scaled to the current level. Because forecasts can be wrong, the count never drops below what the
//! current load needs, or below the highest recommendation within `hold`.
//!
//! Sources: see [`holt_winters`] for the method. AWS predictive scaling and Google's predictive autoscaling scale VM
//! groups ahead of a forecast in the same way, and also hold the highest recent recommendation.

mod history;
mod holt_winters;

use std::collections::VecDeque;

pub use history::History;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rate, Ratio, SettingsError, SimDuration, Time};

use self::holt_winters::{HoltWinters, Smoothing};
use super::bounds::min_default;
use super::constraint::{Constraint, Rule};
use super::hpa::history::Recommendations;
use super::hpa::settings::sync_period_default;
use super::{Bounds, Decision, Forecast, Limits, Need, Reading, Reason, Scale, ScaleContext, Settings, Signal};
use crate::support::validation::refuse;

/// A predictive autoscaler: scales ahead of the load, using a Holt-Winters forecast.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Predictive {
    /// The minimum replica count. Default: 1.
    #[serde(default = "min_default")]
    pub min: u32,
    /// The maximum replica count.
    pub max: u32,
    /// The target request rate per replica.
    pub per_replica: Rate,
    /// The signal to forecast. Default: the request rate of the scaled service.
    #[serde(default = "load_default")]
    pub load: Signal,
    /// How far ahead to forecast. Set it slightly above the time that a new replica needs to become ready.
    /// Default: 5min.
    #[serde(default = "horizon_default")]
    pub horizon: SimDuration,
    /// The period after which the load pattern repeats. Must be a multiple of `step`. Default: 24h.
    #[serde(default = "season_default")]
    pub season: SimDuration,
    /// The interval over which the load is averaged. Must be at least `period`. Default: 1min.
    #[serde(default = "step_default")]
    pub step: SimDuration,
    /// A recording of the load before the run. If omitted, the forecast learns only from the run itself.
    #[serde(default)]
    pub history: Option<History>,
    /// The smoothing factor of the level (alpha). Higher values adapt faster. Default: 50%.
    #[serde(default = "level_default")]
    pub level: Ratio,
    /// The smoothing factor of the trend (beta). Default: 10%.
    #[serde(default = "tenth")]
    pub trend: Ratio,
    /// The smoothing factor of the seasonal indices (gamma). Default: 10%.
    #[serde(default = "tenth")]
    pub seasonality: Ratio,
    /// The stabilisation window: how long the highest recommendation holds back a scale-down. Default: 5min.
    #[serde(default = "hold_default")]
    pub hold: SimDuration,
    /// The time between evaluations. Default: 15s.
    #[serde(default = "sync_period_default")]
    pub period: SimDuration,
}

fn load_default() -> Signal {
    Signal::Rate(String::new())
}

fn horizon_default() -> SimDuration {
    SimDuration::from_secs(300)
}

fn season_default() -> SimDuration {
    SimDuration::from_secs(86_400)
}

fn step_default() -> SimDuration {
    SimDuration::from_secs(60)
}

fn level_default() -> Ratio {
    Ratio::new(0.5)
}

fn tenth() -> Ratio {
    Ratio::new(0.1)
}

fn hold_default() -> SimDuration {
    SimDuration::from_secs(300)
}

/// The maximum number of steps in a season. It is far above any real need, and only catches typing errors in the
/// settings.
const SEASON_STEPS_MAX: u64 = 1_000_000;

impl Predictive {
    fn forecaster(&self) -> HoltWinters {
        let smoothing = Smoothing {
            level: self.level.fraction(),
            trend: self.trend.fraction(),
            season: self.seasonality.fraction(),
        };
        HoltWinters::new(smoothing, (self.season.as_nanos() / self.step.as_nanos()) as usize)
    }
}

impl Settings for Predictive {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: self.min, max: self.max }.validate()?;
        self.load.validate().map_err(|error| error.under("load"))?;
        refuse!(self.per_replica.as_per_second() <= 0.0, "per_replica", "must be greater than 0/s");
        refuse!(self.period == SimDuration::ZERO, "period", "must be greater than 0s");
        refuse!(
            self.step < self.period,
            "step",
            "{} is too short; must be at least `period` ({})",
            self.step,
            self.period
        );
        refuse!(
            self.season < self.step || !self.season.as_nanos().is_multiple_of(self.step.as_nanos()),
            "season",
            "{} must be a positive multiple of `step` ({})",
            self.season,
            self.step
        );
        refuse!(
            self.season.as_nanos() / self.step.as_nanos() > SEASON_STEPS_MAX,
            "season",
            "must span at most {SEASON_STEPS_MAX} steps, found {}",
            self.season
        );
        for (field, share) in [("level", self.level), ("trend", self.trend), ("seasonality", self.seasonality)] {
            refuse!(share > Ratio::ONE, field, "must be at most 100%, found {share}");
        }
        Ok(())
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("period", self.period) })
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        let history = self.history.iter().map(|history| ("history".to_owned(), Need::History(history)));
        std::iter::once(("load".to_owned(), Need::Signal(self.load.clone()))).chain(history).collect()
    }

    /// Builds the autoscaler and trains its forecaster on the recorded load history, if any. Panics if that recording
    /// has not been loaded: see [`History::validate`].
    fn build(&self, context: &ScaleContext) -> Box<dyn Scale> {
        let mut forecaster = self.forecaster();
        let history = self.history.as_ref().map(|history| history.steps(&context.traces, self.step));
        history.into_iter().flatten().for_each(|load| forecaster.observe(Some(load)));
        Box::new(PredictiveScaler {
            settings: self.clone(),
            forecaster,
            step: 0,
            samples: Mean::default(),
            predictions: VecDeque::new(),
            recommendations: Recommendations::default(),
            constraint: None,
        })
    }
}

/// A running mean.
#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    sum: f64,
    count: u32,
}

impl Mean {
    fn value(self) -> Option<f64> {
        (self.count > 0).then(|| self.sum / f64::from(self.count))
    }
}

#[derive(Clone)]
struct PredictiveScaler {
    settings: Predictive,
    forecaster: HoltWinters,
    /// The index of the current load-averaging interval, counted from the start of the run.
    step: u64,
    /// The load measured so far in the current step.
    samples: Mean,
    /// Pairs of step index and predicted load, oldest first.
    predictions: VecDeque<(u64, f64)>,
    recommendations: Recommendations,
    constraint: Option<Constraint>,
}

impl PredictiveScaler {
    fn step_at(&self, time: Time) -> u64 {
        time.as_nanos() / self.settings.step.as_nanos()
    }

    /// Records the load measured up to `now`, and passes each completed averaging interval (`step`) to the forecaster.
    /// Returns the relative forecast error of the last completed interval.
    fn observe(&mut self, now: Time, load: Option<f64>) -> Option<f64> {
        // The sample covers the time just before `now`, so subtract 1 ns to assign a sample on a boundary to the
        // earlier step.
        let sampled = self.step_at(Time::from_nanos(now.as_nanos().saturating_sub(1)));
        let mut error = None;
        while self.step < sampled {
            error = self.close_step().or(error);
        }
        if let Some(load) = load.filter(|_| now > Time::ZERO) {
            self.samples.sum += load;
            self.samples.count += 1;
        }
        if self.step < self.step_at(now) {
            error = self.close_step().or(error);
        }
        error
    }

    fn close_step(&mut self) -> Option<f64> {
        let actual = std::mem::take(&mut self.samples).value();
        self.forecaster.observe(actual);
        let due = self.predictions.pop_front_if(|&mut (step, _)| step <= self.step);
        let predicted = due.filter(|&(step, _)| step == self.step).map(|(_, predicted)| predicted);
        self.step += 1;
        let actual = actual.filter(|&actual| actual > 0.0)?;
        Some((predicted? - actual).abs() / actual)
    }

    /// Forecasts the load at `now + horizon`, and saves the forecast so that its error can be measured later.
    fn predict(&mut self, now: Time) -> Option<f64> {
        let target = self.step_at(now + self.settings.horizon);
        let value = self.forecaster.forecast(target - self.step + 1)?;
        // Only the first prediction for each step is used to measure the error.
        if self.predictions.back().is_none_or(|&(step, _)| step < target) && target > self.step {
            self.predictions.push_back((target, value));
        }
        Some(value)
    }

    fn replicas(&self, load: f64) -> u32 {
        (load / self.settings.per_replica.as_per_second()).ceil() as u32
    }
}

impl Scale for PredictiveScaler {
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision {
        let present = reading.signals.first().copied().flatten().map(|load| load.max(0) as f64 / 1e3);
        let error = self.observe(now, present);
        let predicted = self.predict(now);
        let Predictive { min, max, hold, .. } = self.settings;
        let bounds = Bounds { min, max };
        let (need, reason) = match (present, predicted) {
            (None, None) => {
                self.constraint = Some(Rule::NoMetric.of("load"));
                return Decision::new(bounds.hold(reading.desired), Reason::FailedGetExternalMetric);
            }
            (Some(present), predicted) if predicted.is_none_or(|predicted| predicted <= present) => {
                (present, Reason::PresentLoad)
            }
            (_, Some(predicted)) => (predicted, Reason::Forecast),
            (Some(present), None) => (present, Reason::PresentLoad),
        };
        let desired = bounds.hold(self.replicas(need));
        let replicas = bounds.hold(self.recommendations.stabilize(now, hold, desired));
        let reason = if replicas > desired { Reason::ScaleDownStabilized } else { reason };
        let forecast = predicted.map(|value| Forecast { value, error });

        self.constraint = Some(if self.replicas(need) > max {
            Rule::Maximum.of("max")
        } else if replicas < reading.desired {
            Rule::ScaleIn.of("hold")
        } else {
            Rule::Target.of("per_replica")
        });
        Decision { replicas, reason, forecast }
    }

    fn constraint(&self) -> Option<Constraint> {
        self.constraint
    }

    fn period(&self) -> SimDuration {
        self.settings.period
    }

    fn looks_at_pods(&self) -> bool {
        false
    }
}
