//! A sliding window of recent samples, which the window-based detectors use as their baseline.

use std::collections::VecDeque;

use super::{Detect, in_deviations};

/// Scores each sample against a sliding window, then adds it to the window. Scores are 0 until the window is full.
#[derive(Clone)]
pub(super) struct Recent {
    length: usize,
    values: VecDeque<f64>,
    /// Computes a window's baseline value and typical deviation.
    baseline: fn(Vec<f64>) -> (f64, f64),
}

// Omit the function pointer: stored runs are identified by a hash of the `Debug` output, which must not contain
// addresses.
impl std::fmt::Debug for Recent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recent").field("length", &self.length).field("values", &self.values).finish_non_exhaustive()
    }
}

impl Recent {
    /// Creates a detector that compares each sample with the `baseline` of the last `length` samples.
    pub(super) fn new(length: usize, baseline: fn(Vec<f64>) -> (f64, f64)) -> Recent {
        Recent { length, values: VecDeque::new(), baseline }
    }
}

impl Detect for Recent {
    fn deviation(&mut self, value: f64) -> f64 {
        let mut deviation = 0.0;
        if self.values.len() == self.length {
            let (centre, spread) = (self.baseline)(self.values.iter().copied().collect());
            deviation = in_deviations(value - centre, spread);
            self.values.pop_front();
        }
        self.values.push_back(value);
        deviation
    }
}
