//! Timers of the runtime's subsystems.
//!
//! [`Event`] is public and exhaustive, so it cannot gain variants. A subsystem's timer is therefore an
//! [`Event::Component`] with one of the highest component ids. Scenario validation ensures that no real component has
//! such an id.

use gameday_algorithms::ids::{ComponentId, PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::NodeId;
use sim_core::sim::Cx;

use super::{Event, World};

/// A part of the runtime that sets timers of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subsystem {
    Remote,
    StatefulSet,
    Volume,
    Connections,
    Container,
    SidecarCpu,
    Rework,
    GitOps,
    ControlPlane,
    Quota,
    TaintEviction,
    Probe,
    HealthCheck,
    MetricLimit,
    Nemesis,
    JourneyStep,
    Patience,
}

impl Subsystem {
    const ALL: [Subsystem; 17] = [
        Subsystem::Remote,
        Subsystem::StatefulSet,
        Subsystem::Volume,
        Subsystem::Connections,
        Subsystem::Container,
        Subsystem::SidecarCpu,
        Subsystem::Rework,
        Subsystem::GitOps,
        Subsystem::ControlPlane,
        Subsystem::Quota,
        Subsystem::TaintEviction,
        Subsystem::Probe,
        Subsystem::HealthCheck,
        Subsystem::MetricLimit,
        Subsystem::Nemesis,
        Subsystem::JourneyStep,
        Subsystem::Patience,
    ];

    /// Creates a timer event that delivers `token` to this subsystem when it fires.
    pub(crate) fn timer(self, token: u64) -> Event {
        Event::Component(ComponentId(u16::MAX - self as u16), token)
    }
}

impl World {
    /// Delivers a timer to the subsystem or the component that set it.
    pub(super) fn fire_timer(&mut self, cx: &mut Cx<'_, World>, id: ComponentId, token: u64) {
        match Subsystem::ALL.get(usize::from(u16::MAX - id.0)) {
            Some(subsystem) => self.wake_subsystem(cx, *subsystem, token),
            None => self.with_component(cx, id, |component, env| component.wake(env, token)),
        }
    }

    #[inline(never)]
    fn wake_subsystem(&mut self, cx: &mut Cx<'_, World>, subsystem: Subsystem, token: u64) {
        match subsystem {
            Subsystem::Remote => self.continue_transit(cx, token),
            Subsystem::StatefulSet => self.queue_sync(ReplicaSetId(token as u16)),
            Subsystem::Volume => self.wake_volume(cx, token),
            Subsystem::Connections => self.fire_connection_timer(cx, token),
            Subsystem::Container => self.container_timer(cx, token),
            Subsystem::SidecarCpu => self.share_with_sidecar(cx, token),
            Subsystem::Rework => self.push_correction(cx, token),
            Subsystem::GitOps => self.reconcile_with_git(cx, token),
            Subsystem::ControlPlane => self.wake_members(cx, token as usize),
            Subsystem::Quota => self.end_quota_backoff(cx, ReplicaSetId(token as u16)),
            Subsystem::TaintEviction => self.evict_intolerant_pods(cx, NodeId(token as u32)),
            Subsystem::Probe => self.finish_handshake(cx, PodId::from_word(token)),
            Subsystem::HealthCheck => self.check_health(cx, ServiceId(token as u16)),
            Subsystem::MetricLimit => self.check_limit(cx, token),
            Subsystem::Nemesis => self.run_nemesis(cx, token),
            Subsystem::JourneyStep => self.end_think_time(cx, token),
            Subsystem::Patience => self.end_patience(cx, token),
        }
    }
}
