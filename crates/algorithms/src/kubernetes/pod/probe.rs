//! Startup, liveness and readiness probes.
//!
//! Each probe of each container has a worker that runs immediately and then every `period`. The result changes only
//! after a threshold of consecutive identical outcomes. Liveness starts as a success (no restart without evidence),
//! readiness as a failure (no traffic without evidence), and startup as unknown. Liveness and readiness probes wait
//! until the startup probe, if any, has passed. A failed liveness or startup probe causes a restart, so its worker
//! pauses until it sees a new container.
//!
//! Source: kubelet, pkg/kubelet/prober/worker.go (`doProbe`). The kubelet's worker blocks until the probe completes.
//! Here a [tick](Prober::tick) requests a probe, its [outcome](Prober::outcome) arrives later, and ticks in between are
//! skipped.
//!
//! Not modelled: the immediate probe that a container start triggers.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::{ContainerId, Phase, RestartPolicy};
use crate::support::validation::refuse;

/// A Kubernetes probe: when a container is checked, and how many results change its status.
///
/// Limitations: the pods that exist at time zero are ready, and their probes are staggered. Pods that start together
/// later are probed together. The extra probe that a kubelet runs as soon as a container starts is not modelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProbeSettings {
    /// The service endpoint that the probe calls, as an ordinary request. If omitted, the probe only checks that the
    /// container is listening.
    pub endpoint: Option<String>,
    /// The delay between the start of the container and its first probe. Default: 0s.
    /// Upstream: Kubernetes `initialDelaySeconds`.
    pub initial_delay: SimDuration,
    /// The time between probes. Default: 10s. Upstream: Kubernetes `periodSeconds`.
    pub period: SimDuration,
    /// The time after which a probe without a response fails. Default: 1s. Upstream: Kubernetes `timeoutSeconds`.
    pub timeout: SimDuration,
    /// The number of consecutive successes needed to pass. Must be 1 for liveness and startup probes. Default: 1.
    /// Upstream: Kubernetes `successThreshold`.
    pub success_threshold: u32,
    /// The number of consecutive failures needed to fail. Default: 3. Upstream: Kubernetes `failureThreshold`.
    pub failure_threshold: u32,
    /// The grace period of a container that this probe restarts. Only for liveness and startup probes. Default: that
    /// of the pod. Upstream: Kubernetes `terminationGracePeriodSeconds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_period: Option<SimDuration>,
}

impl Default for ProbeSettings {
    fn default() -> ProbeSettings {
        ProbeSettings {
            endpoint: None,
            initial_delay: SimDuration::ZERO,
            period: SimDuration::from_secs(10),
            timeout: SimDuration::from_secs(1),
            success_threshold: 1,
            failure_threshold: 3,
            grace_period: None,
        }
    }
}

impl ProbeSettings {
    /// Returns an error if the settings are invalid for this kind of probe.
    pub fn validate(&self, kind: ProbeKind) -> Result<(), SettingsError> {
        refuse!(self.period == SimDuration::ZERO, "period", "must be greater than 0s");
        refuse!(self.timeout == SimDuration::ZERO, "timeout", "must be greater than 0s");
        refuse!(
            !kind.restarts() && self.grace_period.is_some(),
            "grace_period",
            "applies only to liveness and startup probes, as in Kubernetes"
        );
        refuse!(self.success_threshold == 0, "success_threshold", "must be at least 1");
        refuse!(self.failure_threshold == 0, "failure_threshold", "must be at least 1");
        refuse!(
            kind.restarts() && self.success_threshold != 1,
            "success_threshold",
            "must be 1 for liveness and startup probes, as in Kubernetes"
        );
        Ok(())
    }
}

/// What a probe is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProbeKind {
    /// Checks that the container has started. Other probes wait for it, and a failure restarts the container.
    Startup,
    /// Checks that the container still works. A failure restarts it.
    Liveness,
    /// Checks that the container can serve traffic. A failure removes the pod from the endpoints.
    Readiness,
    /// A readiness probe that also calls the service's dependencies, and fails when they do.
    Deep,
}

impl ProbeKind {
    /// Returns the result that is assumed until probing has produced one.
    pub const fn initial(self) -> Verdict {
        match self {
            ProbeKind::Startup => Verdict::Unknown,
            ProbeKind::Liveness => Verdict::Success,
            ProbeKind::Readiness | ProbeKind::Deep => Verdict::Failure,
        }
    }

    /// Whether failing this kind of probe restarts the container. If not, a failure only stops traffic to the pod.
    pub const fn restarts(self) -> bool {
        matches!(self, ProbeKind::Startup | ProbeKind::Liveness)
    }
}

/// A probe's current result, after its success and failure thresholds have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Not decided.
    Unknown,
    /// Passed.
    Success,
    /// Failed.
    Failure,
}

/// How one probe ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The container responded successfully within the timeout.
    Success,
    /// The container returned an error or did not respond in time.
    Failure,
    /// The prober itself failed, which says nothing of the container.
    Error,
}

/// The state of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// The container is waiting to start, possibly in backoff.
    Waiting,
    /// The container has been running since the given time.
    Running(Time),
    /// The container has exited.
    Terminated,
}

/// The status of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContainerView {
    /// The container's ID, which changes on every restart.
    pub id: ContainerId,
    /// The container's state.
    pub state: ContainerState,
    /// Whether the container has passed its startup probe, or is running and has no startup probe.
    pub started: bool,
}

/// What a prober sees of its pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbedPod {
    /// The pod's phase, or `None` before it has a status.
    pub phase: Option<Phase>,
    /// Whether the pod is being deleted.
    pub terminating: bool,
    /// The restart policy of the pod's containers.
    pub restart_policy: RestartPolicy,
    /// The probed container, or `None` until it has been created.
    pub container: Option<ContainerView>,
}

/// The action that a prober requests on a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tick {
    /// No further ticks: this prober is done.
    Stop,
    /// Do not probe on this tick.
    Skip(Skip),
    /// Run a probe, and pass its result to [`Prober::outcome`].
    Probe,
}

/// The reason why a tick runs no probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Skip {
    /// The last probe has no outcome yet.
    UnderWay,
    /// The pod has no status yet.
    NoStatus,
    /// The container has not been created yet.
    NoContainer,
    /// Probing is paused until the container is replaced.
    OnHold,
    /// The container is not running. It is waiting to start or to be restarted.
    NotRunning,
    /// The initial delay has not passed.
    TooEarly,
    /// The container has started, so the startup probe is no longer needed.
    Started,
    /// The container has not passed its startup probe yet.
    NotStarted,
}

/// A change in a probe's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResultChange {
    /// The probe whose result changed.
    pub kind: ProbeKind,
    /// The previous result.
    pub from: Verdict,
    /// The new result.
    pub to: Verdict,
}

/// The kubelet worker that runs one probe (startup, liveness or readiness) against one container.
#[derive(Clone, Debug)]
pub struct Prober {
    kind: ProbeKind,
    settings: ProbeSettings,
    container: Option<ContainerId>,
    stored: Option<Verdict>,
    last: Option<ProbeOutcome>,
    streak: u32,
    on_hold: bool,
    in_flight: bool,
    /// Whether to skip the initial delay, because the container is treated as having run for a long time already.
    long_running: bool,
}

impl Prober {
    /// A worker that has not seen its container yet.
    pub fn new(kind: ProbeKind, settings: ProbeSettings) -> Prober {
        Prober {
            kind,
            settings,
            container: None,
            stored: None,
            last: None,
            streak: 0,
            on_hold: false,
            in_flight: false,
            long_running: false,
        }
    }

    /// Sets the state as if the container had been running for a long time. `passes` is whether it has been passing
    /// this probe or failing it.
    pub fn set_steady_state(&mut self, container: ContainerId, passes: bool) {
        let (last, verdict, threshold) = match passes {
            true => (ProbeOutcome::Success, Verdict::Success, self.settings.success_threshold),
            false => (ProbeOutcome::Failure, Verdict::Failure, self.settings.failure_threshold),
        };
        (self.container, self.stored, self.last) = (Some(container), Some(verdict), Some(last));
        (self.streak, self.long_running) = (threshold, true);
        self.on_hold = self.kind == ProbeKind::Startup;
    }

    /// Returns the kind of probe.
    pub fn kind(&self) -> ProbeKind {
        self.kind
    }

    /// Returns the probe's settings.
    pub fn settings(&self) -> &ProbeSettings {
        &self.settings
    }

    /// Returns the current result.
    pub fn verdict(&self) -> Verdict {
        self.stored.unwrap_or(self.kind.initial())
    }

    /// Returns the result for `container`, or the initial result if the prober last saw a different container.
    pub fn verdict_of(&self, container: ContainerId) -> Verdict {
        if self.container == Some(container) { self.verdict() } else { self.kind.initial() }
    }

    /// Whether a result has been recorded, as opposed to the assumed initial one.
    pub fn has_result(&self) -> bool {
        self.stored.is_some()
    }

    /// Whether probing is paused until the container is replaced.
    pub fn is_on_hold(&self) -> bool {
        self.on_hold
    }

    /// Returns the number of consecutive identical outcomes. A result that causes a restart resets it.
    pub fn streak(&self) -> u32 {
        self.streak
    }

    /// Decides whether to probe now. Call it when the pod starts, and then once per period.
    pub fn tick(&mut self, now: Time, pod: &ProbedPod) -> Tick {
        if self.in_flight {
            return Tick::Skip(Skip::UnderWay);
        }
        let Some(phase) = pod.phase else { return Tick::Skip(Skip::NoStatus) };
        if matches!(phase, Phase::Failed | Phase::Succeeded) {
            return Tick::Stop;
        }
        let Some(container) = &pod.container else { return Tick::Skip(Skip::NoContainer) };
        if self.container != Some(container.id) {
            // The container was replaced, so discard the old result. Keep the count of consecutive outcomes, as the
            // kubelet does.
            self.container = Some(container.id);
            self.stored = None;
            self.on_hold = false;
            self.long_running = false;
        }
        if self.on_hold {
            return Tick::Skip(Skip::OnHold);
        }
        let ContainerState::Running(since) = container.state else {
            self.stored = Some(Verdict::Failure);
            let restarts = pod.restart_policy != RestartPolicy::Never;
            let will_start = container.state == ContainerState::Waiting || restarts;
            return if will_start { Tick::Skip(Skip::NotRunning) } else { Tick::Stop };
        };
        if pod.terminating && self.kind.restarts() {
            // Report success and stop probing, so that the containers of a terminating pod are not restarted.
            self.stored = Some(Verdict::Success);
            return Tick::Stop;
        }
        self.tick_running(now.since(since), container.started)
    }

    fn tick_running(&mut self, age: SimDuration, started: bool) -> Tick {
        const SECOND: u64 = 1_000_000_000;
        let whole_seconds = SimDuration::from_secs(age.as_nanos() / SECOND);
        if whole_seconds < self.settings.initial_delay && !self.long_running {
            return Tick::Skip(Skip::TooEarly);
        }
        match (self.kind, started) {
            (ProbeKind::Startup, true) => Tick::Skip(Skip::Started),
            (ProbeKind::Startup, false) => self.probe(),
            (_, false) => Tick::Skip(Skip::NotStarted),
            (_, true) => self.probe(),
        }
    }

    fn probe(&mut self) -> Tick {
        self.in_flight = true;
        Tick::Probe
    }

    /// Records the outcome of the probe that the last tick requested, and returns the change in result, if any.
    ///
    /// Panics if no probe is under way.
    pub fn outcome(&mut self, outcome: ProbeOutcome) -> Option<ResultChange> {
        assert!(self.in_flight, "a probe must be in flight");
        self.in_flight = false;
        let (verdict, threshold) = match outcome {
            ProbeOutcome::Success => (Verdict::Success, self.settings.success_threshold),
            ProbeOutcome::Failure => (Verdict::Failure, self.settings.failure_threshold),
            ProbeOutcome::Error => return None,
        };
        self.streak = if self.last == Some(outcome) { self.streak.saturating_add(1) } else { 1 };
        self.last = Some(outcome);
        if self.streak < threshold {
            return None;
        }
        let from = self.verdict();
        self.stored = Some(verdict);
        let decided = self.kind == ProbeKind::Startup || (self.kind.restarts() && verdict == Verdict::Failure);
        if decided {
            self.on_hold = true;
            // Reset the count, so that the restarted container must fail `failure_threshold` times again.
            self.streak = 0;
        }
        (from != verdict).then_some(ResultChange { kind: self.kind, from, to: verdict })
    }
}

#[cfg(test)]
mod tests;
