//! Live request metrics over a short sliding window. A run's series intervals are too long to watch a failure develop.
//!
//! Time is divided into fixed intervals (beats). The window is the last complete beat plus the current partial one, so
//! it depends only on the simulation time and not on how the session reached it. Requests in flight count towards the
//! request rate, but not towards errors or latency, however long they have waited.

use std::collections::BTreeMap;

use language::layout::Layout;
use models::requests::setback::{Kind, Part};
use models::world::{Fact, World};
use sim_core::sim::Observer;
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

use crate::measure::Calls;

/// Beats in a step of the series, unless they would be shorter than a second.
const BEATS_A_STEP: u64 = 5;

/// Watches a replication.
#[derive(Clone)]
pub(super) struct Pulse {
    length: SimDuration,
    /// When the later of the beats ends.
    until: Time,
    beats: [Beat; 2],
}

/// What was counted in a short time.
#[derive(Clone, Default)]
pub(super) struct Beat {
    /// By call site.
    pub(super) sites: Vec<Calls>,
    /// The same with retries and other attempts beyond the first as those that have begun, and nothing else.
    pub(super) repeats: Vec<Calls>,
    /// Of customers' answers.
    pub(super) latency: Histogram,
    /// Customers who were served badly, by what they met, where, and whether they failed.
    pub(super) setbacks: BTreeMap<(Kind, Part, bool), u64>,
}

impl Beat {
    fn new(sites: usize) -> Beat {
        Beat { sites: vec![Calls::default(); sites], repeats: vec![Calls::default(); sites], ..Beat::default() }
    }
}

impl Pulse {
    pub(super) fn new(layout: &Layout<'_>) -> Pulse {
        let length = (layout.scenario.step() / BEATS_A_STEP).max(SimDuration::from_secs(1));
        Pulse { length, until: Time::ZERO + length, beats: [layout.sites.len(); 2].map(Beat::new) }
    }

    /// What has happened just before `now`, and in how long.
    pub(super) fn recent(&self, now: Time) -> (Beat, SimDuration) {
        let mut pulse = self.clone();
        pulse.turn(now);
        let [mut all, later] = pulse.beats;
        all.sites.iter_mut().zip(&later.sites).for_each(|(calls, more)| calls.merge(more));
        all.repeats.iter_mut().zip(&later.repeats).for_each(|(calls, more)| calls.merge(more));
        all.latency.merge(&later.latency);
        later.setbacks.into_iter().for_each(|(met, count)| *all.setbacks.entry(met).or_default() += count);
        (all, (now + self.length * 2).since(pulse.until).min(now.since(Time::ZERO)))
    }

    #[cold]
    fn turn(&mut self, now: Time) {
        while now >= self.until {
            self.beats.swap(0, 1);
            self.beats[1] = Beat::new(self.beats[0].sites.len());
            self.until = self.until + self.length;
        }
    }
}

impl Observer<World> for Pulse {
    #[inline]
    fn fact(&mut self, now: Time, fact: &Fact) {
        if now >= self.until {
            self.turn(now);
        }
        let beat = &mut self.beats[1];
        match *fact {
            Fact::Called { site, .. } => beat.sites[usize::from(site.0)].begun += 1,
            Fact::Repeated { site, .. } => beat.repeats[usize::from(site.0)].begun += 1,
            Fact::Returned { site, customer, outcome, latency, .. } => {
                let calls = &mut beat.sites[usize::from(site.0)];
                calls.ended += 1;
                calls.failed += u64::from(!outcome.is_served());
                if customer.is_some() && outcome.is_served() {
                    beat.latency.record(latency.as_nanos());
                }
            }
            Fact::ServedBadly { failed, setback, .. } => {
                *beat.setbacks.entry((setback.kind, setback.at, failed)).or_default() += 1;
            }
            _ => {}
        }
    }
}
