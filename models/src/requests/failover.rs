//! Failover within an endpoint step: chooses which call to try next, based on the previous call's error.
//!
//! A fallback can be restricted to some classes of errors, as with nginx's `error_page`. A balanced step picks each
//! call from a [`ServerGroup`], and tries another on the errors of `proxy_next_upstream`.
//!
//! Source: nginx 1.31, `ngx_http_upstream_next`.

use gameday_algorithms::balance::{BackendId, Choice, GroupState, ServerGroup};
use gameday_algorithms::ids::{ServiceId, TaskId};
use gameday_algorithms::outcome::{ErrorClass, ErrorDetail, Outcome};
use gameday_algorithms::place::RegionId;
use sim_core::{RequestRng, SimDuration, Time};

/// How a step continues after a failed call.
#[derive(Clone, Debug)]
pub struct Failover {
    group: Option<ServerGroup>,
    attempts: usize,
    retry_on: Vec<ErrorClass>,
    default_on: Vec<ErrorClass>,
}

impl Failover {
    /// Creates a failover that tries the calls in order for as long as they fail with an error in `on`. With
    /// `or_default`, the step returns a default response if the last call also fails with such an error.
    pub fn in_order(on: &[ErrorClass], or_default: bool) -> Failover {
        let default_on = if or_default { on.to_vec() } else { Vec::new() };
        Failover { group: None, attempts: usize::MAX, retry_on: on.to_vec(), default_on }
    }

    /// Creates a failover that load-balances over `group`, and tries up to `attempts` calls for as long as they fail
    /// with an error in `retry_on`. If the final error is in `default_on`, the step returns a default response.
    pub fn balanced(group: ServerGroup, attempts: u32, retry_on: &[ErrorClass], default_on: &[ErrorClass]) -> Failover {
        let retry_on = retry_on.to_vec();
        let default_on = default_on.to_vec();
        Failover { group: Some(group), attempts: attempts as usize, retry_on, default_on }
    }
}

/// What a task does next in its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Makes the step's call with this index.
    Call(usize),
    /// Fails a call without sending it, because no server is available.
    NoServer,
    /// Continues with a default response.
    Default,
    Fail,
}

/// Identifies one call of a step that has a [`Failover`].
#[derive(Clone, Copy, Debug)]
pub(super) struct FailoverCall {
    pub(super) step: u32,
    pub(super) index: u32,
}

#[derive(Clone)]
struct Rules {
    failover: Failover,
    /// The index into `Failovers::groups` of the step's server group, if the step is load-balanced.
    group: Option<usize>,
}

/// The calls that a task has made in its current step.
#[derive(Clone, Debug, Default)]
struct Progress {
    tried: Vec<BackendId>,
    /// The number of calls in `tried` that were skipped because their service had no replica. These do not count
    /// towards the attempt limit.
    skipped: usize,
    error: Option<ErrorDetail>,
}

/// All steps that have a [`Failover`].
#[derive(Clone, Default)]
pub(super) struct Failovers {
    steps: Vec<Rules>,
    /// The state of each server group. Its key lists the calling service, followed by the services that it calls.
    groups: Vec<(Vec<ServiceId>, GroupState)>,
    /// The progress of each task, indexed by its slot.
    progress: Vec<Progress>,
}

impl Failovers {
    /// Registers a step and returns its index. `services` lists the step's own service, then the target of each call.
    ///
    /// Steps with the same services and server group share their state, just as nginx `location` blocks do when they
    /// use the same `upstream`.
    pub(super) fn add(&mut self, mut failover: Failover, services: Vec<ServiceId>) -> u32 {
        failover.attempts = failover.attempts.min(services.len() - 1);
        let group = failover.group.take().map(|group| {
            let is_same = |(known, state): &(_, GroupState)| *known == services && *state.settings() == group;
            self.groups.iter().position(is_same).unwrap_or_else(|| {
                self.groups.push((services, GroupState::new(group)));
                self.groups.len() - 1
            })
        });
        self.steps.push(Rules { failover, group });
        self.steps.len() as u32 - 1
    }

    /// Decides what a task does next in its step. `failed` is the number of the step's calls that have failed so far.
    /// `key` and `rng` are passed to the load balancer.
    #[cold]
    pub(super) fn next(
        &mut self,
        now: Time,
        (task, step): (TaskId, u32),
        failed: usize,
        (key, mut rng): (u64, RequestRng),
    ) -> Next {
        if self.progress.len() <= task.index() {
            self.progress.resize_with(task.index() + 1, Progress::default);
        }
        let progress = &mut self.progress[task.index()];
        let Rules { failover, group } = &self.steps[step as usize];
        if failed == 0 {
            progress.tried.clear();
            progress.skipped = 0;
        } else {
            let is_in = |classes: &[ErrorClass]| {
                progress.error.is_some_and(|error| classes.iter().any(|class| class.contains(error)))
            };
            let has_no_server = group.is_some() && progress.tried.len() < failed;
            let is_exhausted = failed - progress.skipped >= failover.attempts;
            if has_no_server || is_exhausted || !is_in(&failover.retry_on) {
                return if is_in(&failover.default_on) { Next::Default } else { Next::Fail };
            }
        }
        let Some(group) = *group else { return Next::Call(failed) };
        let mut choice = Choice::new(key, RegionId::default(), &progress.tried, &mut rng);
        let Some(server) = self.groups[group].1.pick(now, &mut choice) else {
            progress.error = Some(ErrorDetail::NoReplica);
            return Next::NoServer;
        };
        progress.tried.push(server);
        Next::Call(server.index())
    }

    /// Records the outcome of a call. `task` is the calling task, or `None` if that task no longer waits for the call.
    #[cold]
    pub(super) fn settle(
        &mut self,
        now: Time,
        (task, call): (Option<TaskId>, FailoverCall),
        (mut outcome, latency): (Outcome, SimDuration),
        mut detail: Option<ErrorDetail>,
    ) {
        let Rules { failover, group } = &self.steps[call.step as usize];
        let has_no_replica = group.is_some() && outcome == Outcome::NoBackend;
        let is_skipped = has_no_replica && failover.retry_on.contains(&ErrorClass::NoReplica);
        // Report a service without replicas as a refused connection, which is what a proxy that knows only the
        // service's address sees.
        if has_no_replica && !is_skipped {
            (outcome, detail) = (Outcome::Refused, Some(ErrorDetail::ConnectFailure));
        }
        if let Some(group) = *group {
            self.groups[group].1.settle(now, BackendId(call.index), (outcome, latency), detail);
        }
        if let Some(progress) = task.map(|task| &mut self.progress[task.index()]) {
            progress.error = detail;
            progress.skipped += usize::from(is_skipped);
        }
    }
}
