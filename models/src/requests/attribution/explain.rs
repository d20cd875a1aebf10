//! Finds the cause of a slow or failed call from its trail (its recorded delays and failures), and passes the cause to
//! the caller.

use gameday_algorithms::ids::{CallId, TaskId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::call_history::Delay;
use super::{Cause, DegradationCause, Kind};
use crate::requests::Requests;
use crate::requests::call::{CallRecord, Origin};
use crate::world::{Fact, World};

/// A delay is blamed for a slow call only if it makes up at least `1 / MAX_LATENCY_RATIO` of the call's latency.
const MAX_LATENCY_RATIO: u64 = 5;

impl Requests {
    /// The largest delay of a call so far, including its failed attempts and the calls that it waits for.
    #[inline(always)]
    fn largest_delay(&self, now: Time, id: CallId, call: &CallRecord) -> Option<Delay> {
        if call.has_trail { self.largest_on_trail(now, id, call) } else { None }
    }

    #[inline(never)]
    fn largest_on_trail(&self, now: Time, id: CallId, call: &CallRecord) -> Option<Delay> {
        let trail = &self.trails[id.index()];
        let mut lost = trail.lost;
        if let Some(delay) = trail.waited(now) {
            lost.add(delay);
        }
        let mut below = None;
        for (made, call) in trail.calls().filter_map(|made| Some((made, self.calls.get(made)?))) {
            below = below.max(Some(self.largest_delay(now, made, call)));
        }
        if let Some(delay) = below.unwrap_or(trail.downstream_delay) {
            lost.add(delay);
        }
        if let Some(first) = trail.first {
            let is_backing_off = call.attempts == 0 || call.open > 0 && !call.in_flight;
            lost.add((if is_backing_off { now } else { call.sent }.since(call.began), first));
        }
        lost.largest()
    }

    /// Returns the cause of a call's largest delay, if that delay is a significant part of the call's latency so far.
    #[inline]
    pub(super) fn main_delay(&self, now: Time, id: CallId, call: &CallRecord) -> Option<Cause> {
        let (lost, cause) = self.largest_delay(now, id, call)?;
        (lost >= now.since(call.began) / MAX_LATENCY_RATIO).then_some(cause)
    }

    /// Attributes the latency of a call that had no significant delay. Blames a downstream call's work if that took at
    /// least half of the time, and otherwise the call's own work.
    #[inline(always)]
    fn main_work(&self, now: Time, id: CallId, call: &CallRecord) -> Cause {
        let longest = if call.has_trail { self.trails[id.index()].longest } else { None };
        match longest {
            Some((span, cause)) if span >= now.since(call.began) / 2 => cause,
            _ => self.at_callee(call, Kind::LongWork).into(),
        }
    }

    /// Returns the recorded cause of the current attempt's failure. It is recorded only if the outcome alone does not
    /// reveal the cause.
    pub(crate) fn failing(&self, id: CallId) -> Option<DegradationCause> {
        self.trail(id)?.failing.map(Cause::into)
    }

    /// Returns the main cause of a call's latency so far.
    pub(crate) fn latency_cause(&self, now: Time, id: CallId) -> DegradationCause {
        let call = &self.calls[id];
        self.main_delay(now, id, call).unwrap_or_else(|| self.main_work(now, id, call)).into()
    }

    /// Determines why a finished call failed or was slow. The cause is reported if the call is a client request, and is
    /// otherwise passed to the task that waits for the call.
    #[inline(always)]
    pub(in crate::requests) fn note_end(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: CallId,
        origin: Origin,
        (outcome, latency): (Outcome, SimDuration),
    ) {
        match origin {
            Origin::Workload(workload) if !outcome.is_served() || latency > self.workloads[workload].limit => {
                self.report_bad_request(cx, id, workload, (outcome, latency));
            }
            Origin::Task(task, step) if self.tasks.get(task).is_some_and(|task| task.is_at(step)) => {
                self.pass_to_caller(cx.now, id, task, (outcome, latency));
            }
            _ => {}
        }
    }

    #[inline(never)]
    fn report_bad_request(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: CallId,
        workload: WorkloadId,
        (outcome, latency): (Outcome, SimDuration),
    ) {
        let call = &self.calls[id];
        let cause = self.first_failure(id, call, outcome).map_or_else(|| self.latency_cause(cx.now, id), Cause::into);
        cx.emit(Fact::ServedBadly {
            customer: (workload, call.from.region),
            failed: !outcome.is_served(),
            latency,
            setback: cause,
        });
        self.is_degraded = true;
    }

    #[inline(always)]
    fn first_failure(&self, id: CallId, call: &CallRecord, outcome: Outcome) -> Option<Cause> {
        if call.has_trail && !outcome.is_served() { self.trails[id.index()].first } else { None }
    }

    #[inline(always)]
    fn pass_to_caller(&mut self, now: Time, id: CallId, to: TaskId, (outcome, latency): (Outcome, SimDuration)) {
        let call = &self.calls[id];
        if call.has_trail || self.tasks[to].has_fallen_back() {
            return self.pass_trail_to_caller(now, id, to, (outcome, latency));
        }

        // Nothing has delayed this call, and it has made none of its own.
        let work = Some((latency, self.at_callee(call, Kind::LongWork).into()));
        if let Some(trail) = self.trail_of_task(to) {
            (trail.downstream_delay, trail.longest) = (None, trail.longest.max(work));
        }
    }

    #[inline(never)]
    fn pass_trail_to_caller(&mut self, now: Time, id: CallId, to: TaskId, (outcome, latency): (Outcome, SimDuration)) {
        let call = &self.calls[id];
        let failure = self.first_failure(id, call, outcome);
        let own = failure.map(|cause| (latency, cause)).or_else(|| self.largest_delay(now, id, call));
        let is_explained = own.is_some_and(|(lost, _)| lost >= latency / MAX_LATENCY_RATIO);
        let work = (!is_explained).then(|| (latency, self.main_work(now, id, call)));
        let is_fallback = self.tasks[to].has_fallen_back();
        let Some(trail) = self.trail_of_task(to) else { return };
        match trail.failing {
            // Blame the fallback call's latency on the failure of the primary call, which made the fallback necessary.
            Some(cause) if is_fallback && !is_explained => trail.downstream_delay = Some((latency, cause)),
            _ => (trail.downstream_delay, trail.longest) = (own, trail.longest.max(work)),
        }
        trail.failing = trail.failing.or(failure);
    }
}
