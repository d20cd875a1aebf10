//! Scores alerts on a series with labelled anomalies, as the Numenta Anomaly Benchmark (NAB) does.
//!
//! An anomaly is a window of rows. It is detected if an alert falls inside, and earlier alerts score higher. Each alert
//! outside a window has a small penalty, which is lower just after a window.
//!
//! Source: Lavin and Ahmad, "Evaluating Real-time Anomaly Detection Algorithms: the Numenta Anomaly Benchmark" (2015),
//! with the weights of its standard profile. Threshold optimisation is not implemented.

use std::ops::RangeInclusive;

/// The maximum penalty for an alert outside all anomaly windows.
const FALSE_ALARM: f64 = 0.11;

/// The NAB score of a detector's alerts on one series.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Score {
    /// The raw score: 1 for each anomaly detected immediately, -1 for each one missed, minus the penalties for false
    /// alarms.
    pub(super) points: f64,
    /// For each anomaly, the number of rows from its start to its first alert. `None` if the anomaly was missed.
    pub(super) delays: Vec<Option<usize>>,
    /// The number of alerts inside anomaly windows.
    pub(super) true_alarms: usize,
    /// The number of alerts outside all anomaly windows.
    pub(super) false_alarms: usize,
}

impl Score {
    /// Scores `alarms`, which are sorted row numbers, against the anomaly `windows`. The first `learning` rows are
    /// ignored.
    pub(super) fn new(windows: &[RangeInclusive<usize>], learning: usize, alarms: &[usize]) -> Score {
        let mut score = Score::default();
        let alarms = &alarms[alarms.partition_point(|&row| row < learning)..];
        for window in windows.iter().filter(|window| *window.end() >= learning) {
            let within = alarms.iter().copied().filter(|row| window.contains(row));
            score.true_alarms += within.clone().count();
            let first = within.min();
            score.delays.push(first.map(|row| row - window.start()));
            let length = (window.end() - window.start() + 1) as f64;
            score.points += first
                .map_or(-1.0, |row| scaled_sigmoid(-((window.end() - row + 1) as f64) / length) / scaled_sigmoid(-1.0));
        }
        for row in alarms.iter().filter(|row| !windows.iter().any(|window| window.contains(row))) {
            let before = windows.iter().rfind(|window| window.end() < row);
            let late = before
                .map_or(f64::INFINITY, |window| (row - window.end()) as f64 / (window.end() - window.start()) as f64);
            score.points += FALSE_ALARM * scaled_sigmoid(late);
            score.false_alarms += 1;
        }
        score
    }

    /// The normalised score over several series: 100 for a perfect detector, and 0 for one that never fires. It can be
    /// negative.
    pub(super) fn percentage(scores: &[Score]) -> f64 {
        let windows = scores.iter().map(|score| score.delays.len()).sum::<usize>() as f64;
        100.0 * (scores.iter().map(|score| score.points).sum::<f64>() + windows) / (2.0 * windows)
    }
}

/// NAB's scaled sigmoid of an alert's position relative to the end of a window: 1 long before the end, 0 at the end,
/// and -1 long after it.
fn scaled_sigmoid(position: f64) -> f64 {
    if position > 3.0 { -1.0 } else { 2.0 / (1.0 + libm::exp(5.0 * position)) - 1.0 }
}
