//! Steady-state checks, evaluated during the run: the hypothesis of a chaos experiment ("Principles of Chaos
//! Engineering").
//!
//! A check requires either a fraction of good requests over a sliding window, or a minimum number of ready replicas.
//! Requests are counted on completion, in buckets of a tenth of the window, and evaluated at the end of each bucket. A
//! window without requests passes. Ready replicas are evaluated at the start and whenever their number changes.

use gameday_algorithms::ids::{CheckId, ServiceId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::{Chaos, Occurrence};
use crate::requests::call::Origin;
use crate::world::{Event, Fact, World};

/// The number of buckets in a sliding window.
const BUCKETS: usize = 10;

/// A steady-state condition that must hold during the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SteadyState {
    /// A minimum fraction of the workload's requests must be good, counting those that ended in the window. A good
    /// request succeeds within the latency limit, if there is one. Requests that are still in flight after that limit
    /// count as bad.
    Requests {
        /// The workload whose requests are counted.
        workload: WorkloadId,
        /// The required fraction of good requests, from 0 to 1.
        good: f64,
        /// The latency limit of a good request.
        within: Option<SimDuration>,
        /// The length of the sliding window.
        window: SimDuration,
    },
    /// A service must have a minimum number of ready replicas.
    Ready {
        /// The service whose replicas are counted.
        service: ServiceId,
        /// The minimum number of ready replicas.
        least: u32,
    },
}

/// The run-time state of a steady-state check.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    check: SteadyState,
    /// The numbers of good requests and of all requests in each bucket of the window.
    buckets: [(u32, u32); BUCKETS],
    bucket: usize,
    /// Whether the check currently passes.
    pub(super) holds: bool,
}

impl World {
    /// Adds a steady-state check.
    ///
    /// Call this before the world starts. Panics if the window has length zero.
    pub fn add_check(&mut self, check: SteadyState) -> CheckId {
        assert!(
            !matches!(check, SteadyState::Requests { window: SimDuration::ZERO, .. }),
            "the window must be longer than zero"
        );
        self.chaos.steady.push(Watch { check, buckets: Default::default(), bucket: 0, holds: true })
    }

    /// Evaluates a steady-state check. Called at the start of the run, or when a bucket of the check's sliding window
    /// ends.
    pub(crate) fn judge_check(&mut self, cx: &mut Cx<'_, World>, id: CheckId) {
        let watch = &mut self.chaos.steady[id];
        let (workload, good, within) = match watch.check {
            SteadyState::Requests { workload, good, within, .. } => (workload, good, within),
            SteadyState::Ready { service, least } => {
                let holds = self.cluster.ready(service) >= least;
                return self.chaos.record_check_result(cx, id, holds);
            }
        };
        let (good_count, all) =
            watch.buckets.iter().fold((0, 0), |(good_count, all), bucket| (good_count + bucket.0, all + bucket.1));
        // Count requests still in flight beyond the latency limit as bad, since they may never complete.
        let is_late = |began: Time| within.is_some_and(|within| cx.now.since(began) > within);
        let is_from_workload = |origin: Origin| matches!(origin, Origin::Workload(of) if of == workload);
        let late = self.requests.calls().iter().filter(|call| is_from_workload(call.origin) && is_late(call.began));
        let all = all + late.count() as u32;
        watch.bucket = (watch.bucket + 1) % BUCKETS;
        watch.buckets[watch.bucket] = (0, 0);
        let bucket = watch.bucket_length().expect("the check has a window");
        cx.after(bucket, Event::Judge(id));
        self.chaos.record_check_result(cx, id, f64::from(good_count) >= good * f64::from(all));
    }
}

impl Watch {
    fn bucket_length(&self) -> Option<SimDuration> {
        match self.check {
            SteadyState::Requests { window, .. } => Some((window / BUCKETS as u64).max(SimDuration::from_nanos(1))),
            SteadyState::Ready { .. } => None,
        }
    }
}

impl Chaos {
    pub(crate) fn start_checks(&mut self, cx: &mut Cx<'_, World>) {
        for (id, watch) in self.steady.entries() {
            cx.after(watch.bucket_length().unwrap_or(SimDuration::ZERO), Event::Judge(id));
        }
    }

    /// Records a completed client request in the checks and live metrics of its workload.
    pub(crate) fn watch(&mut self, of: WorkloadId, outcome: Outcome, latency: SimDuration) {
        for metric in &mut self.listener.metrics {
            metric.record_request(of, outcome, latency);
        }
        for watch in &mut self.steady {
            let SteadyState::Requests { workload, within, .. } = watch.check else { continue };
            if workload == of {
                let good = outcome.is_served() && within.is_none_or(|within| latency <= within);
                let bucket = &mut watch.buckets[watch.bucket];
                *bucket = (bucket.0 + u32::from(good), bucket.1 + 1);
            }
        }
    }

    /// Evaluates the checks of a service whose number of ready replicas changed.
    pub(super) fn judge_ready(&mut self, cx: &mut Cx<'_, World>, of: ServiceId, ready: u32) {
        for id in self.steady.ids() {
            if let SteadyState::Ready { service, least } = self.steady[id].check
                && service == of
            {
                self.record_check_result(cx, id, ready >= least);
            }
        }
    }

    /// Records the result of a steady-state check. If it changed, notifies triggers, and halts all faults if the check
    /// failed and `guard` is on.
    fn record_check_result(&mut self, cx: &mut Cx<'_, World>, check: CheckId, holds: bool) {
        if std::mem::replace(&mut self.steady[check].holds, holds) == holds {
            return;
        }
        cx.emit(Fact::Steady { check, holds });
        self.occurred(cx, if holds { Occurrence::Holds(check) } else { Occurrence::Broken(check) });
        if !holds && self.guarded {
            // Schedule the halting of faults as a separate event, so that the event that made the check fail finishes
            // first.
            cx.after(SimDuration::ZERO, Event::Halt(check));
        }
    }
}
