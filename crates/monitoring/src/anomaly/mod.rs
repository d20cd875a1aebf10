//! Anomaly detection on time series, for alerting without a fixed threshold.
//!
//! A [`Detector`] learns a baseline and the typical deviation from it, such as a mean and a standard deviation. A
//! sample's score is its distance from the baseline, divided by the typical deviation. Every detector has an alert
//! threshold and a cooldown, which suppresses repeated alerts for one anomaly.

mod change_point;
mod ewma;
mod holt_winters;
mod median_mad;
mod per_series_detection;
mod sliding_window;
mod z_score;

use std::fmt::Debug;

pub use change_point::ChangePoint;
use dyn_clone::DynClone;
pub use ewma::Ewma;
pub use holt_winters::HoltWinters;
pub use median_mad::MedianMad;
pub use per_series_detection::Anomalies;
use sim_core::{SettingsError, SimDuration, Time, strategies};
pub use z_score::ZScore;

strategies! {
    /// Anomaly detection algorithm for a time series.
    pub enum Detector: Settings {
        /// Z-score against the mean and standard deviation of a sliding window.
        ZScore(ZScore),
        /// Z-score against an exponentially weighted moving average (EWMA).
        Ewma(Ewma),
        /// Distance from the median of a sliding window, in median absolute deviations (MAD). Robust to outliers.
        MedianMad(MedianMad),
        /// Holt-Winters forecast of level, trend and daily or weekly seasonality.
        HoltWinters(HoltWinters),
        /// CUSUM change-point detection: accumulates small deviations in one direction.
        ChangePoint(ChangePoint),
    }
}

/// The settings of an anomaly detector.
pub trait Settings {
    /// Validates the settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// How long the detector must observe a series before it can fire. Defaults to zero.
    fn training(&self) -> SimDuration {
        SimDuration::ZERO
    }

    /// Builds a detector for a series with one sample per `every`. The settings have been validated.
    fn build(&self, every: SimDuration) -> Box<dyn Detect>;
}

/// A running anomaly detector.
pub trait Detect: DynClone + Debug + Send + Sync {
    /// Returns the score of the next sample: its distance from the baseline, divided by the typical deviation (such as
    /// the standard deviation). Returns 0 while the detector is still training.
    fn deviation(&mut self, value: f64) -> f64;

    /// Called when the last sample fired an alert.
    fn alarmed(&mut self) {}
}

dyn_clone::clone_trait_object!(Detect);

/// Applies a threshold and a cooldown to a detector, to decide when one series fires an alert.
#[derive(Clone, Debug)]
pub struct Watch {
    detector: Box<dyn Detect>,
    threshold: f64,
    silence: SimDuration,
    silent_until: Time,
}

impl Watch {
    /// Wraps `detector`, so that an alert fires when a sample's anomaly score exceeds `threshold`. After an alert, no
    /// other can fire for the duration `silence`.
    pub fn new(detector: Box<dyn Detect>, threshold: f64, silence: SimDuration) -> Watch {
        Watch { detector, threshold, silence, silent_until: Time::ZERO }
    }

    /// Processes the next sample and returns whether it fires an alert. Non-finite values are ignored.
    pub fn alarms(&mut self, now: Time, value: f64) -> bool {
        let alarms = value.is_finite() && self.detector.deviation(value) > self.threshold && self.silent_until <= now;
        if alarms {
            self.detector.alarmed();
            self.silent_until = now + self.silence;
        }
        alarms
    }
}

/// The number of samples in `span`. It is at least 2, the minimum for a baseline.
fn values_in(span: SimDuration, every: SimDuration) -> usize {
    (span.as_nanos() / every.as_nanos().max(1)).max(2) as usize
}

/// Expresses `distance` in multiples of the typical deviation. If that is zero, any non-zero distance is infinite.
fn in_deviations(distance: f64, usual: f64) -> f64 {
    if distance == 0.0 { 0.0 } else { distance.abs() / usual }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: SimDuration = SimDuration::from_secs(1);

    fn all() -> [Detector; 5] {
        let [window, season] = [20, 8].map(SimDuration::from_secs);
        [
            Detector::ZScore(ZScore { window }),
            Detector::Ewma(Ewma { window }),
            Detector::MedianMad(MedianMad { window }),
            Detector::HoltWinters(HoltWinters { season, ..HoltWinters::default() }),
            Detector::ChangePoint(ChangePoint { window, ..ChangePoint::default() }),
        ]
    }

    /// The times, in seconds, at which the detector fires.
    fn alarms(detector: &Detector, silence: u64, values: impl IntoIterator<Item = f64>) -> Vec<usize> {
        let mut watch = Watch::new(detector.build(SECOND), 5.0, SECOND * silence);
        let values = values.into_iter().enumerate();
        values.filter(|&(at, value)| watch.alarms(Time::ZERO + SECOND * at as u64, value)).map(|(at, _)| at).collect()
    }

    /// A series that varies slightly around `level`.
    fn around(level: f64, length: usize) -> impl Iterator<Item = f64> {
        [1.0, -2.0, 2.0, -1.0, 0.0, 1.0, -1.0].into_iter().cycle().take(length).map(move |value| level + value)
    }

    #[test]
    fn every_detector_finds_an_outlier_and_nothing_else() {
        assert!(all().iter().map(Detector::name).eq(Detector::LIST.iter().map(|listing| listing.name)));
        for detector in all() {
            let values = around(10.0, 60).chain([40.0]).chain(around(10.0, 60));
            assert_eq!(alarms(&detector, 3600, values), [60], "{detector:?}");
        }
    }

    #[test]
    fn non_finite_samples_are_ignored() {
        for detector in all() {
            let gaps = around(10.0, 60).flat_map(|value| [value, f64::NAN]).chain([f64::INFINITY, 40.0]);
            assert_eq!(alarms(&detector, 0, gaps), [121], "{detector:?}");
        }
    }

    #[test]
    fn cooldown_suppresses_repeated_alerts() {
        let step = || around(10.0, 60).chain(around(60.0, 10));
        let [z_score, ..] = all();
        assert_eq!(alarms(&z_score, 0, step()), [60]);
        let mad = &all()[2];
        assert_eq!(alarms(mad, 0, step()), (60..70).collect::<Vec<_>>());
        assert_eq!(alarms(mad, 4, step()), [60, 64, 68]);
    }

    #[test]
    fn seasonal_detector_flags_a_missing_daily_peak() {
        let days = |noon: f64| [0.0, 0.0, 0.0, 0.0, noon, 0.0, 0.0, 0.0];
        let busy = (0..20).flat_map(|day| days(100.0).map(|value| value + f64::from(day % 3)));
        let [_, _, mad, seasons, _] = all();
        let quiet_noon = busy.chain(days(0.0));
        assert_eq!(alarms(&seasons, 8, quiet_noon.clone()), [164]);
        assert!(alarms(&mad, 0, quiet_noon).len() > 10, "each noon");
    }

    #[test]
    fn change_point_detector_finds_a_small_level_shift() {
        let shift = || around(10.0, 60).chain(around(13.5, 200));
        let [z_score, _, mad, _, changes] = all();
        assert!(alarms(&z_score, 0, shift()).is_empty());
        assert!(alarms(&mad, 0, shift()).is_empty());
        // The detector fires once, and then learns the new level as its baseline.
        assert_eq!(alarms(&changes, 0, shift()).len(), 1);
    }
}
