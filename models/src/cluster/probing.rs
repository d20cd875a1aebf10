//! Runs the kubelet's probes as ordinary requests.
//!
//! A probe goes from the pod's node directly to the replica. It queues and occupies a worker like any other request,
//! and fails on timeout, so an overloaded but otherwise healthy replica fails its probes.
//!
//! A fault on the pod's network interface also affects its probes, except those that run a command in the container.
//!
//! The probes of a sidecar check that its process listens. A pod is ready when all its containers are.
//!
//! Pods that start together are probed at the same instants for their whole lifetime. Pods that exist when the run
//! begins get a random offset instead, as if they had started at different times. The offset also matches a restarted
//! kubelet, which delays each probe by a random fraction of its period (worker.go, `run`).

mod sleep;

use std::collections::BTreeSet;
use std::sync::Arc;

use gameday_algorithms::ids::{PodId, ServiceId, SiteId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::pod::container::{ContainerKind, ContainerTemplate};
use gameday_algorithms::pod::probe::{
    ContainerState, ContainerView, ProbeKind, ProbeOutcome, ProbeSettings, ProbedPod, Prober, Skip, Tick, Verdict,
};
use gameday_algorithms::pod::{ContainerId, RestartPolicy};
use gameday_algorithms::self_healing::Cause;
use sim_core::sim::Cx;
use sim_core::{Draw, EventHandle, SimDuration, Time};

pub(super) use self::sleep::SleptProbes;
use super::Cluster;
use super::containers::{Container, MAIN};
use super::pod::PodRecord;
use crate::chaos::{MessageDelays, Side};
use crate::requests::call::{CallRecord, Origin};
use crate::world::{Event, Fact, World};

/// Selects the random substream for the offsets of a pod's first probes, so that drawing them does not affect the pod's
/// other random values.
const PHASES: u64 = 0x70_68_61_73_65;

/// A probe that all pods of a replica set have.
#[derive(Clone, Debug)]
pub struct ProbeTemplate {
    /// The kind of probe, such as liveness or readiness.
    pub kind: ProbeKind,
    /// The probe's timing and thresholds.
    pub settings: ProbeSettings,
    /// What the probe checks.
    pub check: ProbeCheck,
}

/// What a probe checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeCheck {
    /// Checks that the process accepts connections, like a TCP probe.
    Listening,
    /// Sends a request from this call site, whose only policy is a timeout. That of the probe's settings replaces it.
    Request(SiteId),
}

/// The probes of main containers that run a command, and so do not use the network.
pub(super) type ExecProbes = BTreeSet<(ServiceId, ProbeKind)>;

/// A probe of one pod.
#[derive(Clone, Debug)]
pub(crate) struct Probing {
    container: u8,
    prober: Prober,
    check: ProbeCheck,
    timer: Option<EventHandle>,
    /// The end and the outcome of a TCP handshake that the network delays.
    handshake: Option<(Time, ProbeOutcome)>,
    /// The time of the latest probe, while the next ones are skipped.
    asleep_since: Option<Time>,
    /// Whether the probe could sleep, but is repeated for the observers.
    is_steady: bool,
}

impl Probing {
    /// The probes of a pod's main container, followed by those of its other containers.
    pub(super) fn for_pod(main: &[ProbeTemplate], others: &[Arc<ContainerTemplate>]) -> Vec<Probing> {
        let new = |container, kind, settings: &ProbeSettings, check| Probing {
            container,
            prober: Prober::new(kind, settings.clone()),
            check,
            timer: None,
            handshake: None,
            asleep_since: None,
            is_steady: false,
        };
        let mut all: Vec<Probing> =
            main.iter().map(|probe| new(MAIN, probe.kind, &probe.settings, probe.check)).collect();
        for (template, index) in others.iter().zip(1..) {
            all.extend(
                template.probes.iter().map(|(kind, settings)| new(index, *kind, settings, ProbeCheck::Listening)),
            );
        }
        all
    }
}

impl PodRecord {
    /// Whether a container has passed its probes of this kind. `id` identifies the container's current run, and changes
    /// on each restart.
    fn has_passed(&self, container: u8, id: ContainerId, kind: ProbeKind) -> bool {
        let mut probes =
            self.probes.iter().filter(|probing| probing.container == container && probing.prober.kind() == kind);
        probes.all(|probing| probing.prober.verdict_of(id) == Verdict::Success)
    }

    /// Whether a container meets the conditions for pod readiness. An init container always does. Any other container
    /// must be running and have passed its startup, readiness and deep (dependency-checking) probes.
    pub(super) fn is_container_ready(&self, container: u8) -> bool {
        let own = &self.containers[container];
        let passed = |kind| self.has_passed(container, ContainerId(own.restarts()), kind);
        own.kind() == ContainerKind::Init
            || own.runs() && [ProbeKind::Startup, ProbeKind::Readiness, ProbeKind::Deep].into_iter().all(passed)
    }
}

impl World {
    /// Starts the probes of a container. Probe timers that are already running, as after a restart, keep their
    /// schedule.
    pub(super) fn begin_probing(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        for probe in 0..self.cluster.pods[pod].probes.len() {
            let probing = &self.cluster.pods[pod].probes[probe];
            if probing.container == container && probing.timer.is_none() {
                self.probe(cx, pod, probe as u8);
            }
        }
    }

    /// Starts the probes of a pod that exists when the run begins, each at a random offset. The probes start in the
    /// passing state, unless the pod is configured to refuse connections.
    pub(crate) fn resume_probing(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &mut self.cluster.pods[pod];
        let mut phases = record.rng.branch(PHASES);
        for (probe, probing) in record.probes.iter_mut().enumerate() {
            let prober = &mut probing.prober;
            let container = &record.containers[probing.container];
            // Start liveness and startup probes as passing: a container that had failed them would not be running.
            prober.set_steady_state(ContainerId(container.restarts()), container.listens() || prober.kind().restarts());
            let phase = prober.settings().period.scale(phases.unit());
            probing.timer = Some(cx.after(phase, Event::Probe { pod, probe: probe as u8 }));
        }
    }

    /// Handles the timer of a probe.
    pub(crate) fn probe(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8) {
        if !self.repeat_steady_probe(cx, pod, probe) {
            self.run_probe(cx, pod, probe);
        }
    }

    #[inline(never)]
    fn run_probe(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8) {
        let container = self.cluster.pods[pod].probes[usize::from(probe)].container;
        let view = self.cluster.probed(pod, container);
        let probing = &mut self.cluster.pods[pod].probes[usize::from(probe)];
        let tick = probing.prober.tick(cx.now, &view);
        let check = probing.check;
        let kind = probing.prober.kind();
        let period = probing.prober.settings().period;
        probing.timer = (tick != Tick::Stop).then(|| cx.after(period, Event::Probe { pod, probe }));
        match (tick, check) {
            (Tick::Probe, ProbeCheck::Listening) => self.connect_probe(cx, pod, probe),
            (Tick::Probe, ProbeCheck::Request(site)) => self.send_probe(cx, pod, probe, site),
            (Tick::Skip(_) | Tick::Stop, _) => self.update_readiness(cx, pod),
        }

        let has_started = kind == ProbeKind::Startup && tick == Tick::Skip(Skip::OnHold);
        if has_started || kind != ProbeKind::Startup && tick == Tick::Probe {
            self.try_to_sleep(cx, pod, probe);
        }
    }

    /// Makes a probe of a service's main containers run inside them, out of the reach of network faults.
    pub fn set_exec_probe(&mut self, service: ServiceId, kind: ProbeKind) {
        self.cluster.exec_probes.insert((service, kind));
    }

    /// Runs a probe that checks whether its container listens.
    fn connect_probe(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8) {
        let record = &self.cluster.pods[pod];
        let probing = &record.probes[usize::from(probe)];
        let timeout = probing.prober.settings().timeout;

        let mut delay = SimDuration::ZERO;
        let delays = MessageDelays { loss: 0.0, ..self.message_delays(cx.now) };
        if let Some(replica) = record.replica.filter(|_| delays.exist() && self.cluster.probes_over_network(pod, probe))
        {
            let rng = record.rng.branch(cx.now.as_nanos()).branch(probe.into());
            delay = delays.connect(1, Side::Kubelet, Side::Replica(replica), rng);
        }

        let is_connected = delay < timeout && record.containers[probing.container].listens();
        let outcome = if is_connected { ProbeOutcome::Success } else { ProbeOutcome::Failure };
        if delay == SimDuration::ZERO {
            return self.probe_ended(cx, pod, probe, outcome);
        }

        let end = cx.now + delay.min(timeout);
        self.cluster.pods[pod].probes[usize::from(probe)].handshake = Some((end, outcome));
        cx.at(end, Event::FinishHandshake(pod));
    }

    /// Ends a probe of a pod whose handshake is over. Each handshake has a timer of its own.
    pub(crate) fn finish_handshake(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let Some(record) = self.cluster.pods.get_mut(pod) else { return };
        for (probe, probing) in (0..).zip(&mut record.probes) {
            if let Some((_, outcome)) = probing.handshake.take_if(|(end, _)| *end <= cx.now) {
                return self.probe_ended(cx, pod, probe, outcome);
            }
        }
    }

    fn send_probe(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8, site: SiteId) {
        let from = self.replica_of(pod).settings.place;
        let seed = self.cluster.pods[pod].rng.branch(cx.now.as_nanos());
        let now = cx.now;
        let call = self.requests.begin(cx, || CallRecord::new(Origin::Probe(pod, probe), site, from, seed, now));
        let timeout = self.cluster.pods[pod].probes[usize::from(probe)].prober.settings().timeout;
        self.admit_probe(cx, call, timeout);
    }

    /// Handles the response to a probe request.
    pub(crate) fn probe_answered(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8, outcome: Outcome) {
        if self.cluster.pods.get(pod).is_some() {
            let outcome = if outcome.is_ok() { ProbeOutcome::Success } else { ProbeOutcome::Failure };
            self.probe_ended(cx, pod, probe, outcome);
        }
    }

    fn probe_ended(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8, outcome: ProbeOutcome) {
        if outcome != ProbeOutcome::Success && self.cluster.pods[pod].probes[usize::from(probe)].container == MAIN {
            self.note_pod_failure(cx.now, pod);
        }
        let record = &mut self.cluster.pods[pod];
        let Probing { container, ref mut prober, .. } = record.probes[usize::from(probe)];
        let kind = prober.kind();
        let replica_set = record.replica_set;
        let verdict = prober.outcome(outcome).map(|change| change.to);
        if container == MAIN {
            cx.emit(Fact::Probed { replica_set, kind, ok: outcome == ProbeOutcome::Success });
        }
        if kind.restarts() && verdict == Some(Verdict::Failure) {
            return self.fail(cx, pod, container, kind);
        }
        let has_started = kind == ProbeKind::Startup && verdict == Some(Verdict::Success);
        if has_started && record.containers[container].kind() == ContainerKind::NativeSidecar {
            record.containers[container].pass();
            self.start_containers(cx, pod);
        }
        self.update_readiness(cx, pod);
    }

    /// Restarts a container that has failed its liveness or startup probe, with its grace period.
    fn fail(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8, kind: ProbeKind) {
        let record = &mut self.cluster.pods[pod];
        if record.containers[container].state() != Container::Running || record.deleting.is_some() {
            return;
        }
        let cause = if kind == ProbeKind::Startup { Cause::StartupProbe } else { Cause::LivenessProbe };
        record.fail(cx.now, container, cause);
        let probe =
            record.probes.iter().find(|probing| probing.container == container && probing.prober.kind() == kind);
        let grace_period = probe.and_then(|probing| probing.prober.settings().grace_period);
        self.stop_container(cx, pod, container, grace_period);
    }

    /// Updates the readiness of a pod from its containers and its node.
    ///
    /// A dead or cut-off node reports nothing, so its pods keep their status until the node is marked NotReady.
    pub(crate) fn update_readiness(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let node = record.node.map(|node| &self.cluster.nodes[node]);
        if node.is_some_and(|node| !node.is_in_contact() && node.ready) {
            return;
        }
        let ready = node.is_some_and(|node| node.ready)
            && !record.is_never_ready
            && record.containers.ids().all(|container| record.is_container_ready(container));
        self.set_ready(cx, pod, ready);
    }
}

impl Cluster {
    /// Whether a probe of a pod that still exists passes its network interface.
    pub(crate) fn probes_over_network(&self, pod: PodId, probe: u8) -> bool {
        self.pod(pod).is_some_and(|record| {
            let probing = &record.probes[usize::from(probe)];
            let service = self.replica_sets[record.replica_set].service;
            probing.container != MAIN || !self.exec_probes.contains(&(service, probing.prober.kind()))
        })
    }

    pub(crate) fn stop_probing(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.wake_probes(cx, pod);
        for probing in &mut self.pods[pod].probes {
            if let Some(timer) = probing.timer.take() {
                cx.cancel(timer);
            }
        }
    }

    /// A container and its pod as the container's probers see them.
    fn probed(&self, pod: PodId, container: u8) -> ProbedPod {
        let record = &self.pods[pod];
        let own = &record.containers[container];
        // While a container waits to restart, use the id that it had before it exited, because the old probe results
        // apply until it starts again.
        let id = ContainerId(own.restarts().saturating_sub(u32::from(own.state() == Container::Waiting)));
        let state = match own.state() {
            Container::Waiting => ContainerState::Waiting,
            Container::Running | Container::Stopping => ContainerState::Running(own.started()),
            Container::Terminated => ContainerState::Terminated,
        };
        let started = record.has_passed(container, id, ProbeKind::Startup);
        ProbedPod {
            phase: Some(record.phase),
            terminating: record.deleting.is_some(),
            restart_policy: RestartPolicy::Always,
            container: Some(ContainerView { id, state, started }),
        }
    }
}
