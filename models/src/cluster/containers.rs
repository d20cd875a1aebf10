//! The kubelet's state of each container in a pod, and the order in which containers start and stop.
//!
//! Init containers and native sidecars start one after another. The main container and ordinary sidecars then start
//! together. When the pod is deleted, all preStop hooks begin at once. Native sidecars get SIGTERM in reverse order
//! after the other containers have exited, or when the grace period ends. Every container restarts by itself, with its
//! own backoff.
//!
//! Source: kubelet, kuberuntime_container.go (`killContainer`) and kuberuntime_termination_order.go.
//!
//! Not modelled: postStart hooks, and the delay until the kubelet notices that a container has started or exited.

use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;

use gameday_algorithms::ids::ServiceId;
use gameday_algorithms::pod::backoff::{CrashLoop, CrashLoopSettings};
use gameday_algorithms::pod::container::{ContainerKind, ContainerTemplate};
use gameday_algorithms::pod::termination::{Ending, GRACE_PERIOD_MIN};
use gameday_algorithms::self_healing::Cause;
use sim_core::sim::Cx;
use sim_core::{EventHandle, RequestRng, SimDuration, Time};

use super::PodEvent;
use super::container_resource_metrics::MetricSeries;
use super::sidecar::Sidecar;
use crate::world::{Event, World};

/// The index of the main container, whose process is the pod's replica.
pub(crate) const MAIN: u8 = 0;
/// Combined with a container's index, this constant selects the container's random substream. The substream keeps the
/// container's random draws independent of its pod's.
pub(super) const CONTAINER_RNG_BRANCH: u64 = 1 << 42;

/// The state of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Container {
    /// The container is waiting for its image, for earlier containers or for the end of its backoff.
    Waiting,
    /// The container is running, although its process may not be listening yet.
    Running,
    /// The container is running its preStop hook, or has received SIGTERM.
    Stopping,
    /// The container has exited.
    Terminated,
}

/// The stage of a container's shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Hook,
    /// A native sidecar waits for other containers to exit.
    AwaitingTurn,
    /// The process has stopped listening, and exits when its requests are done.
    Draining,
}

/// One container of one pod.
#[derive(Clone, Debug)]
pub(crate) struct ContainerRecord {
    /// The container's kind, which determines when it starts and stops. The main container is treated as an ordinary
    /// (non-native) sidecar here.
    kind: ContainerKind,
    state: Container,
    /// Whether the kubelet has reached this container in the pod's start order.
    is_launched: bool,
    /// Whether this container no longer blocks the start of the containers after it.
    is_passed: bool,
    listens: bool,
    started: Time,
    stop: Option<(Ending, Stage)>,
    /// The failure that is making the container exit. Not set by the deletion of its pod.
    failure: Option<Cause>,
    /// Why the container exited before its latest restart.
    last_exit: Option<Cause>,
    restarts: u32,
    crash_loop: CrashLoop,
    /// The timer for the container's next lifecycle event.
    timer: Option<EventHandle>,
    /// The pending crash of a defective or leaking process.
    crash: Option<EventHandle>,
    pub(super) metrics: MetricSeries,
    /// The simulated process of a sidecar or init container. `None` for the main container.
    pub(super) sidecar: Option<Box<Sidecar>>,
}

impl ContainerRecord {
    pub(super) fn kind(&self) -> ContainerKind {
        self.kind
    }

    pub(crate) fn state(&self) -> Container {
        self.state
    }

    pub(crate) fn runs(&self) -> bool {
        matches!(self.state, Container::Running | Container::Stopping)
    }

    pub(super) fn is_launched(&self) -> bool {
        self.is_launched
    }

    pub(super) fn is_passed(&self) -> bool {
        self.is_passed
    }

    pub(super) fn listens(&self) -> bool {
        self.listens
    }

    pub(super) fn is_proxy(&self) -> bool {
        self.sidecar.as_ref().is_some_and(|sidecar| sidecar.template().work.is_some())
    }

    /// Whether this container is a sidecar that proxies calls to `service`.
    pub(super) fn forwards_to(&self, service: ServiceId) -> bool {
        self.sidecar.as_ref().is_some_and(|sidecar| sidecar.template().egress.contains(&service))
    }

    /// When the container last started.
    pub(super) fn started(&self) -> Time {
        self.started
    }

    pub(super) fn restarts(&self) -> u32 {
        self.restarts
    }

    pub(super) fn last_exit(&self) -> Option<Cause> {
        self.last_exit
    }

    /// Whether the container's preStop hook is over, so that SIGTERM is due.
    pub(crate) fn is_signalled(&self, now: Time) -> bool {
        self.stop.is_some_and(|(ending, _)| ending.term <= now)
    }

    /// The times at which the container gets SIGTERM and SIGKILL. Panics unless it is stopping.
    pub(super) fn ending(&self) -> Ending {
        self.stop.expect("a container that is stopping has a grace period").0
    }

    pub(super) fn is_draining(&self) -> bool {
        self.stop.is_some_and(|(_, stage)| stage == Stage::Draining)
    }

    pub(super) fn start(&mut self, now: Time) {
        (self.state, self.started, self.failure) = (Container::Running, now, None);
    }

    pub(super) fn listen(&mut self) {
        self.listens = true;
    }

    /// Lets later containers start.
    pub(super) fn pass(&mut self) {
        self.is_passed = true;
    }

    /// Records why the container is about to exit, unless a cause has already been recorded.
    pub(super) fn fail(&mut self, cause: Cause) {
        self.failure.get_or_insert(cause);
    }

    pub(super) fn begin_stop(&mut self, ending: Ending) {
        (self.state, self.stop) = (Container::Stopping, Some((ending, Stage::Hook)));
    }

    pub(super) fn drain(&mut self) {
        (self.listens, self.stop) = (false, Some((self.ending(), Stage::Draining)));
    }

    /// Ends the container and cancels its timers. Returns whether it was running.
    pub(super) fn exit(&mut self, cx: &mut Cx<'_, World>) -> bool {
        for timer in [self.timer.take(), self.crash.take()].into_iter().flatten() {
            cx.cancel(timer);
        }
        let ran = self.runs();
        (self.state, self.listens, self.stop) = (Container::Terminated, false, None);
        ran
    }

    /// Makes an exited container wait for its restart. Returns the backoff, and why the container exited.
    pub(super) fn back_off(&mut self, now: Time) -> (SimDuration, Option<Cause>) {
        (self.state, self.restarts) = (Container::Waiting, self.restarts + 1);
        self.last_exit = self.failure.or(Some(Cause::NodeLost));
        (self.crash_loop.ended(now).since(now), self.failure.take())
    }

    /// Schedules `event`, which must be the timer event for `step`. It replaces the pending crash if `step` is a crash,
    /// and otherwise the pending lifecycle timer.
    pub(super) fn schedule(&mut self, cx: &mut Cx<'_, World>, after: SimDuration, step: PodEvent, event: Event) {
        self.cancel(cx, step);
        *self.timer_of(step) = Some(cx.after(after, event));
    }

    pub(super) fn cancel(&mut self, cx: &mut Cx<'_, World>, step: PodEvent) {
        if let Some(timer) = self.timer_of(step).take() {
            cx.cancel(timer);
        }
    }

    /// Clears the stored timer handle for `step`, after that timer has fired.
    pub(super) fn fired(&mut self, step: PodEvent) {
        *self.timer_of(step) = None;
    }

    fn timer_of(&mut self, step: PodEvent) -> &mut Option<EventHandle> {
        if step == PodEvent::Crash { &mut self.crash } else { &mut self.timer }
    }
}

/// The containers of a pod: the main container, followed by the others in the order of the pod template.
#[derive(Clone, Debug)]
pub(crate) struct Containers(Vec<ContainerRecord>);

impl Index<u8> for Containers {
    type Output = ContainerRecord;

    fn index(&self, index: u8) -> &ContainerRecord {
        &self.0[usize::from(index)]
    }
}

impl IndexMut<u8> for Containers {
    fn index_mut(&mut self, index: u8) -> &mut ContainerRecord {
        &mut self.0[usize::from(index)]
    }
}

impl Containers {
    pub(super) fn new(
        now: Time,
        others: &[Arc<ContainerTemplate>],
        backoff: &CrashLoopSettings,
        rng: RequestRng,
    ) -> Containers {
        let record = |kind, sidecar| ContainerRecord {
            kind,
            state: Container::Waiting,
            is_launched: false,
            is_passed: false,
            listens: false,
            started: now,
            stop: None,
            failure: None,
            last_exit: None,
            restarts: 0,
            crash_loop: CrashLoop::new(backoff),
            timer: None,
            crash: None,
            metrics: MetricSeries::default(),
            sidecar,
        };
        let others = others.iter().zip(1..).map(|(template, index)| {
            let sidecar =
                Sidecar::new(Arc::clone(template), index, rng.branch(CONTAINER_RNG_BRANCH | u64::from(index)));
            record(template.kind, Some(Box::new(sidecar)))
        });
        Containers(std::iter::once(record(ContainerKind::Sidecar, None)).chain(others).collect())
    }

    pub(crate) fn ids(&self) -> Range<u8> {
        0..self.0.len() as u8
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ContainerRecord> {
        self.0.iter()
    }

    pub(super) fn sidecars(&mut self) -> impl Iterator<Item = &mut Sidecar> {
        self.0.iter_mut().filter_map(|container| container.sidecar.as_deref_mut())
    }

    /// The process of a container. Panics for the main container.
    pub(super) fn sidecar(&mut self, index: u8) -> &mut Sidecar {
        self[index].sidecar.as_mut().expect("every container but the main one has a process of its own")
    }

    pub(crate) fn any_runs(&self) -> bool {
        self.iter().any(ContainerRecord::runs)
    }

    /// The highest restart count of any container.
    pub(crate) fn restarts(&self) -> u32 {
        self.iter().map(ContainerRecord::restarts).max().unwrap_or(0)
    }

    /// Whether the main container and all proxies in front of it listen.
    pub(super) fn accept_requests(&self) -> bool {
        self[MAIN].listens && self.iter().all(|container| container.listens || !container.is_proxy())
    }

    /// Returns the index of the first proxy sidecar whose index is greater than `after`.
    pub(super) fn next_proxy(&self, after: u8) -> Option<u8> {
        self.ids().find(|index| *index > after && self[*index].is_proxy())
    }

    /// Returns a container whose turn to start has come, and records that it has been launched.
    pub(super) fn launch_next(&mut self) -> Option<u8> {
        let holds_up = |index: &u8| self[*index].kind != ContainerKind::Sidecar && !self[*index].is_passed;
        let is_new = |index: &u8| !self[*index].is_launched;
        let next = match self.ids().find(holds_up) {
            Some(index) => Some(index).filter(is_new),
            None => self.ids().rfind(is_new),
        }?;
        self[next].is_launched = true;
        Some(next)
    }

    /// Skips the initialisation, for a pod that exists when the run begins.
    pub(super) fn launch_all(&mut self) {
        for container in &mut self.0 {
            (container.is_launched, container.is_passed) = (true, true);
            if container.kind == ContainerKind::Init {
                container.state = Container::Terminated;
            }
        }
    }

    /// Makes a pod whose containers have all exited run its initialisation again, as after a reboot of its node.
    pub(super) fn reinitialise(&mut self) {
        for container in &mut self.0 {
            (container.state, container.is_launched, container.is_passed) = (Container::Waiting, false, false);
        }
    }

    /// Whether a container of a terminating pod may get SIGTERM now. A native sidecar must wait until the containers
    /// that stop before it have exited.
    fn has_turn(&self, index: u8) -> bool {
        let goes_first = |other: u8| self[other].kind == ContainerKind::Sidecar || other > index;
        self[index].kind != ContainerKind::NativeSidecar
            || !self.ids().any(|other| goes_first(other) && self[other].runs())
    }

    /// Returns whether a container's SIGTERM must wait until other containers have exited, and updates its shutdown
    /// times accordingly. `deadline` is the end of the pod's grace period.
    pub(super) fn defers_term(&mut self, now: Time, index: u8, deadline: Time) -> bool {
        let is_deferred = now < deadline && !self.has_turn(index);
        let Some((ending, stage)) = &mut self[index].stop else { return false };
        if is_deferred {
            (ending.term, *stage) = (deadline, Stage::AwaitingTurn);
        } else if *stage == Stage::AwaitingTurn {
            (ending.term, ending.kill, *stage) = (now, deadline.max(now + GRACE_PERIOD_MIN), Stage::Hook);
        }
        is_deferred
    }

    /// Returns a native sidecar that can now receive its deferred SIGTERM, because the containers that must stop before
    /// it have exited.
    pub(super) fn next_to_term(&self) -> Option<u8> {
        let waits = |index: u8| self[index].stop.is_some_and(|(_, stage)| stage == Stage::AwaitingTurn);
        self.ids().find(|index| waits(*index) && self.has_turn(*index))
    }

    /// Panics unless every container of a pod on a node can make progress.
    pub(crate) fn check(&self, is_node_alive: bool, is_deleted: bool, is_pulling: bool, stays_down: bool) {
        if !is_node_alive {
            return assert!(!self.any_runs(), "a container runs on a dead node");
        }
        assert!(!is_deleted || self.any_runs(), "a deleted pod outlives its containers");
        let is_initialising = self
            .iter()
            .any(|container| container.kind != ContainerKind::Sidecar && container.is_launched && !container.is_passed);
        for container in self.iter() {
            match container.state {
                Container::Waiting if container.is_launched => assert!(container.timer.is_some(), "no restart timer"),
                Container::Waiting => {
                    assert!(is_pulling || is_initialising || stays_down, "a container will never start");
                }
                Container::Running => assert!(!is_deleted, "a container of a deleted pod is not being stopped"),
                Container::Stopping => assert!(container.timer.is_some(), "a stopping container has no timer"),
                Container::Terminated => {
                    let is_complete = container.kind == ContainerKind::Init && container.is_passed;
                    assert!(is_deleted || is_complete || stays_down, "a container is left terminated on a live node");
                }
            }
            assert!(container.runs() || !container.listens, "a container listens but does not run");
            let is_idle = container.sidecar.as_ref().is_none_or(|sidecar| sidecar.held() == 0);
            assert!(container.runs() || is_idle, "a stopped proxy holds requests");
        }
        assert_eq!(self.next_to_term(), None, "a native sidecar has missed its turn to stop");
    }
}
