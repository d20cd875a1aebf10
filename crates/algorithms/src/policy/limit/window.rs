//! Fixed-window and sliding-window rate limiters.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Limit, LimitSettings};
use crate::support::validation::refuse;

/// Fixed-window rate limiter: the count resets at the start of each window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FixedWindow {
    /// Maximum number of calls per window.
    pub limit: u32,
    /// Length of the window.
    pub window: SimDuration,
}

/// Sliding-window rate limiter: counts the calls in the window that ends now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlidingWindow {
    /// Maximum number of calls in the window.
    pub limit: u32,
    /// Length of the window.
    pub window: SimDuration,
    /// Whether to estimate the count from two fixed windows instead of logging every call. The estimate assumes that
    /// the calls in the earlier window were evenly spread. Default: false.
    #[serde(default)]
    pub estimated: bool,
}

fn check(limit: u32, window: SimDuration) -> Result<(), SettingsError> {
    refuse!(limit == 0, "limit", "must be at least 1");
    refuse!(window == SimDuration::ZERO, "window", "must be longer than 0s");
    Ok(())
}

impl LimitSettings for FixedWindow {
    fn validate(&self) -> Result<(), SettingsError> {
        check(self.limit, self.window)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_limits(self.limit, self.window)
    }

    fn build(&self) -> Box<dyn Limit> {
        let FixedWindow { limit, window } = *self;
        Box::new(Counts { limit, window, slides: false, number: 0, counts: [0; 2] })
    }
}

impl LimitSettings for SlidingWindow {
    fn validate(&self) -> Result<(), SettingsError> {
        check(self.limit, self.window)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_limits(self.limit, self.window)
    }

    fn build(&self) -> Box<dyn Limit> {
        let SlidingWindow { limit, window, estimated } = *self;
        match estimated {
            true => Box::new(Counts { limit, window, slides: true, number: 0, counts: [0; 2] }),
            false => Box::new(Log { limit, window, calls: VecDeque::new() }),
        }
    }
}

/// The call counts of the previous and the current window.
#[derive(Clone, Copy, Debug)]
struct Counts {
    limit: u32,
    window: SimDuration,
    /// Whether the previous window counts, in proportion to its overlap with the sliding window.
    slides: bool,
    number: u64,
    counts: [u32; 2],
}

impl Counts {
    fn advance(&mut self, now: Time) {
        let number = now.as_nanos() / self.window.as_nanos();
        self.counts = match number - self.number {
            0 => self.counts,
            1 => [self.counts[1], 0],
            _ => [0; 2],
        };
        self.number = number;
    }
}

impl Limit for Counts {
    fn ask(&mut self, now: Time) -> Option<SimDuration> {
        self.advance(now);
        let window = u128::from(self.window.as_nanos());
        let left = window - u128::from(now.as_nanos()) % window;
        let before = if self.slides { u128::from(self.counts[0]) * left } else { 0 };
        // Multiply all call counts by the window's length in nanoseconds, so that weighting the previous window needs
        // no rounding.
        let counted = before + u128::from(self.counts[1]) * window;
        (counted + window <= u128::from(self.limit) * window).then(|| {
            self.counts[1] += 1;
            SimDuration::ZERO
        })
    }

    fn is_fresh(&self, now: Time) -> bool {
        let passed = now.as_nanos() / self.window.as_nanos() - self.number;
        passed > u64::from(self.slides)
    }
}

/// A sliding-window log, which stores the time of each admitted call.
#[derive(Clone, Debug)]
struct Log {
    limit: u32,
    window: SimDuration,
    calls: VecDeque<Time>,
}

impl Limit for Log {
    fn ask(&mut self, now: Time) -> Option<SimDuration> {
        while self.calls.front().is_some_and(|call| now.since(*call) >= self.window) {
            self.calls.pop_front();
        }
        (self.calls.len() < self.limit as usize).then(|| {
            self.calls.push_back(now);
            SimDuration::ZERO
        })
    }

    fn is_fresh(&self, now: Time) -> bool {
        self.calls.back().is_none_or(|call| now.since(*call) >= self.window)
    }
}
