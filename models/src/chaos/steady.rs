//! Steady-state checks, evaluated during the run: the hypothesis of a chaos experiment ("Principles of Chaos
//! Engineering").
//!
//! A check requires either a fraction of good requests over a sliding window, or a minimum number of ready replicas.
//! Requests are counted on completion, in buckets of a tenth of the window, and evaluated at the end of each bucket. A
//! window without requests passes. Ready replicas are evaluated at the start and whenever their number changes.

use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::{Chaos, Occurrence};
use crate::ids::{CheckId, ServiceId, WorkloadId};
use crate::outcome::Outcome;
use crate::requests::call::Origin;
use crate::world::{Event, Fact, World};

/// Parts of a window.
const PARTS: usize = 10;

/// What shall be so.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SteadyState {
    /// This share of a workload's requests, of those that ended within the window, was answered, and
    /// within the limit if there is one. Who has waited for longer than that counts as badly served.
    Requests {
        /// Of which workload.
        workload: WorkloadId,
        /// The share, from 0 to 1.
        good: f64,
        /// The most time that a good answer takes.
        within: Option<SimDuration>,
        /// How far back it looks.
        window: SimDuration,
    },
    /// So many replicas of a service are ready.
    Ready {
        /// Of which service.
        service: ServiceId,
        /// How many at least.
        least: u32,
    },
}

/// A check at run time.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    check: SteadyState,
    /// Good requests and all, in each part of the window.
    parts: [(u32, u32); PARTS],
    part: usize,
    /// Whether it holds.
    pub(super) holds: bool,
}

impl World {
    /// Adds a check.
    ///
    /// To be called before the world starts; panics on a window of no time.
    pub fn add_check(&mut self, check: SteadyState) -> CheckId {
        assert!(!matches!(check, SteadyState::Requests { window: SimDuration::ZERO, .. }), "a window has a length");
        self.chaos.steady.push(Watch { check, parts: Default::default(), part: 0, holds: true })
    }

    /// A part of a check's window is over, or the world has begun.
    pub(crate) fn judge_check(&mut self, cx: &mut Cx<'_, World>, id: CheckId) {
        let watch = &mut self.chaos.steady[id];
        let (workload, good, within) = match watch.check {
            SteadyState::Requests { workload, good, within, .. } => (workload, good, within),
            SteadyState::Ready { service, least } => {
                let holds = self.cluster.ready(service) >= least;
                return self.chaos.found(cx, id, holds);
            }
        };
        let (well, all) = watch.parts.iter().fold((0, 0), |(well, all), part| (well + part.0, all + part.1));
        // Who has waited too long already is not served well, even if the answer never comes.
        let is_late = |began: Time| within.is_some_and(|within| cx.now.since(began) > within);
        let is_asked = |origin: Origin| matches!(origin, Origin::Workload(of) if of == workload);
        let late = self.requests.calls().iter().filter(|call| is_asked(call.origin) && is_late(call.began));
        let all = all + late.count() as u32;
        watch.part = (watch.part + 1) % PARTS;
        watch.parts[watch.part] = (0, 0);
        let part = watch.part_length().expect("it has a window");
        cx.after(part, Event::Judge(id));
        self.chaos.found(cx, id, f64::from(well) >= good * f64::from(all));
    }
}

impl Watch {
    fn part_length(&self) -> Option<SimDuration> {
        match self.check {
            SteadyState::Requests { window, .. } => Some((window / PARTS as u64).max(SimDuration::from_nanos(1))),
            SteadyState::Ready { .. } => None,
        }
    }
}

impl Chaos {
    pub(crate) fn start_checks(&mut self, cx: &mut Cx<'_, World>) {
        for (id, watch) in self.steady.entries() {
            cx.after(watch.part_length().unwrap_or(SimDuration::ZERO), Event::Judge(id));
        }
    }

    /// A request of a customer has ended.
    pub(crate) fn watch(&mut self, of: WorkloadId, outcome: Outcome, latency: SimDuration) {
        for watch in &mut self.steady {
            let SteadyState::Requests { workload, within, .. } = watch.check else { continue };
            if workload == of {
                let good = outcome.is_served() && within.is_none_or(|within| latency <= within);
                let part = &mut watch.parts[watch.part];
                *part = (part.0 + u32::from(good), part.1 + 1);
            }
        }
    }

    /// Another number of a service's replicas is ready.
    pub(super) fn judge_ready(&mut self, cx: &mut Cx<'_, World>, of: ServiceId, ready: u32) {
        for id in self.steady.ids() {
            if let SteadyState::Ready { service, least } = self.steady[id].check
                && service == of
            {
                self.found(cx, id, ready >= least);
            }
        }
    }

    /// A check holds or does not.
    fn found(&mut self, cx: &mut Cx<'_, World>, check: CheckId, holds: bool) {
        if std::mem::replace(&mut self.steady[check].holds, holds) == holds {
            return;
        }
        cx.emit(Fact::Steady { check, holds });
        self.occurred(cx, if holds { Occurrence::Holds(check) } else { Occurrence::Broken(check) });
        if !holds && self.guarded {
            // Not in the middle of what broke it.
            cx.after(SimDuration::ZERO, Event::Halt(check));
        }
    }
}
