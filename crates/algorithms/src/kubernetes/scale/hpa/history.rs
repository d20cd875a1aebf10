//! Stabilisation: recent recommendations hold back scaling.
//!
//! The history stores raw recommendations. If it stored stabilised ones, the first high value would never expire.
//! Entries are stored in the same order as in Kubernetes' horizontal.go: a new one overwrites the last expired one.

use sim_core::{SimDuration, Time};

/// A replica count that the metrics proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommendation {
    /// The time of the recommendation.
    pub at: Time,
    /// The recommended replica count.
    pub replicas: u32,
}

/// The stabilisation windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    /// How long a lower recommendation holds back a scale-up.
    pub up: SimDuration,
    /// How long a higher recommendation holds back a scale-down.
    pub down: SimDuration,
}

/// The recommendations of the recent past.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommendations {
    slots: Vec<Recommendation>,
}

impl Recommendations {
    /// Creates a history from recommendations, given in storage order.
    pub fn new(slots: Vec<Recommendation>) -> Recommendations {
        Recommendations { slots }
    }

    /// Returns the recommendations in storage order. It is not chronological, because new entries overwrite expired
    /// ones.
    pub fn slots(&self) -> &[Recommendation] {
        &self.slots
    }

    /// Stabilises an HPA that has no `behavior` field: records `proposed`, and returns the highest recommendation
    /// within `window`.
    pub fn stabilize(&mut self, now: Time, window: SimDuration, proposed: u32) -> u32 {
        let (old, recent): (Vec<_>, Vec<_>) =
            (0..self.slots.len()).partition(|&slot| now.since(self.slots[slot].at) > window);
        let stable = recent.into_iter().map(|slot| self.slots[slot].replicas).fold(proposed, u32::max);
        self.keep(old.last().copied(), Recommendation { at: now, replicas: proposed });
        stable
    }

    /// Stabilises an HPA that has `behavior`: raises `current` to the lowest recommendation in the scale-up window, or
    /// lowers it to the highest in the scale-down window.
    pub fn stabilize_between(&mut self, now: Time, windows: Windows, current: u32, proposed: u32) -> u32 {
        let mut lowest = proposed;
        let mut highest = proposed;
        let mut old = None;
        for (slot, &Recommendation { at, replicas }) in self.slots.iter().enumerate() {
            let age = now.since(at);
            if age < windows.up {
                lowest = lowest.min(replicas);
            }
            if age < windows.down {
                highest = highest.max(replicas);
            }
            if age > windows.up && age > windows.down {
                old = Some(slot);
            }
        }
        self.keep(old, Recommendation { at: now, replicas: proposed });
        current.max(lowest).min(highest)
    }

    fn keep(&mut self, slot: Option<usize>, recommendation: Recommendation) {
        match slot {
            Some(slot) => self.slots[slot] = recommendation,
            None => self.slots.push(recommendation),
        }
    }
}
