//! A sliding window of recent samples, which the window-based detectors use as their baseline.

use std::collections::VecDeque;

use super::{Detect, in_deviations};

/// Says nothing before its window is full. What it has just seen is part of the window from then on.
#[derive(Clone, Debug)]
pub(super) struct Recent {
    length: usize,
    values: VecDeque<f64>,
    /// What is usual in a window, and how much it usually varies.
    usual: fn(Vec<f64>) -> (f64, f64),
}

impl Recent {
    /// Compares with the last `length` values.
    pub(super) fn new(length: usize, usual: fn(Vec<f64>) -> (f64, f64)) -> Recent {
        Recent { length, values: VecDeque::new(), usual }
    }
}

impl Detect for Recent {
    fn deviation(&mut self, value: f64) -> f64 {
        let mut deviation = 0.0;
        if self.values.len() == self.length {
            let (usual, varies) = (self.usual)(self.values.iter().copied().collect());
            deviation = in_deviations(value - usual, varies);
            self.values.pop_front();
        }
        self.values.push_back(value);
        deviation
    }
}
