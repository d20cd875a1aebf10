//! Triggers: simulation events that start or end a fault.
//!
//! An [`Occurrence`] is an event that has happened. A [`Trigger`] is a condition in a scenario file, which refers to
//! objects by name. Subsystems report occurrences through `Chaos::occurred`, which costs only one conditional if there
//! are no faults.

use gameday_algorithms::ids::{AlertId, CheckId, FaultId, PolicyId, ReleaseId, ServiceId, TriggerId};
use gameday_algorithms::policy::Turn;
use gameday_algorithms::rollout::Phase;
use gameday_algorithms::script::Parameter;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Draw, Ratio, SimDuration, Time};

use super::{BuildContext, Chaos};
use crate::world::{Event, Fact, World};

/// A simulation event that a schedule can react to in [`Recur::occurred`](super::Recur::occurred).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occurrence {
    /// A service's number of ready replicas changed.
    Ready { service: ServiceId, from: u32, to: u32 },
    /// A service's desired replica count changed.
    Scaled(ServiceId),
    /// A node failed.
    NodeLost,
    /// The new version's percentage of traffic changed. If no router splits traffic, its percentage of ready pods is
    /// used instead.
    Share { release: ReleaseId, from: u32, to: u32 },
    /// A release entered this phase.
    Phase(ReleaseId, Phase),
    /// An injection of the fault started.
    Begun(FaultId),
    /// An injection of the fault ended.
    Ended(FaultId),
    /// A steady-state check started failing.
    Broken(CheckId),
    /// A steady-state check passes again.
    Holds(CheckId),
    /// A circuit breaker on calls to the service changed state.
    Turned(ServiceId, Turn),
    /// An alert started firing.
    Rang(AlertId),
    /// The entry of the journal or the value of a metric that a trigger waits for has occurred.
    Heard(TriggerId),
}

/// An event that starts or ends a fault or an operator action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Trigger {
    /// The named service's number of ready replicas rises to at least this value.
    ReadyAbove(String, u32),
    /// The named service's number of ready replicas falls below this value.
    ReadyBelow(String, u32),
    /// The named service scales out or in.
    Scaled(String),
    /// A node fails.
    NodeLost,
    /// The named release, such as "shop v2", reaches this percentage of traffic, or of ready pods if no router splits
    /// traffic.
    Share(String, Ratio),
    /// The named release enters this phase, such as `Promoted` or `Aborting`.
    Phase(String, Phase),
    /// The named fault is injected.
    Begins(String),
    /// An injection of the named fault ends.
    Ends(String),
    /// The named steady-state check starts failing.
    Breaks(String),
    /// The named steady-state check passes again.
    Holds(String),
    /// A circuit breaker on calls to the named service opens.
    Opens(String),
    /// A circuit breaker on calls to the named service closes.
    Closes(String),
    /// The named alert from `monitoring` starts firing.
    Alert(String),
    /// A metric crosses a limit.
    Metric(MetricLimit),
    /// The named `Store`, database or service, or the "control plane", gets a new leader by an election or a failover.
    Elected(String),
    /// The named `Store` or the "control plane" has no leader, or the leader of the named service loses its lease.
    LeaderLost(String),
    /// A new member of the named `Store` or of the "control plane" becomes a voter.
    MemberReplaced(String),
    /// The named `Store` or the "control plane" violates one of Raft's guarantees.
    Violation(String),
    /// The autoscaler of the named service asks for more replicas.
    ScaledOut(String),
    /// The autoscaler of the named service asks for fewer replicas.
    ScaledIn(String),
    /// A pod of the named service is ready again after a restart.
    Restarted(String),
    /// The replacement of a lost or evicted pod of the named service is ready.
    Replaced(String),
    /// The restart or the replacement of a pod of the named service fails.
    NotHealed(String),
    /// A pod of the named service cannot start, because a dependency is unavailable.
    CannotStart(String),
    /// A circuit breaker on calls to the named service becomes half-open.
    HalfOpens(String),
    /// The drain of a node completes.
    NodeDrained,
    /// A lost node rejoins the cluster.
    NodeRejoined,
    /// The `guard` stops all faults.
    Halted,
    /// The cluster's DNS stops receiving updates from the API server.
    DnsStale,
    /// The cluster's DNS receives updates again.
    DnsRenewed,
}

/// A limit on a metric, as in `Metric(name: "web.cpu", above: "80%")`. The trigger fires at the end of the first window
/// that is beyond the limit, and again after the metric has been back within it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetricLimit {
    /// The metric, such as "users.p99" or "orders.backlog".
    pub name: String,
    /// The value that the metric must exceed, such as "500ms", "80%" or 100. Set either this or `below`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<Parameter>,
    /// The value that the metric must fall below. Set either this or `above`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub below: Option<Parameter>,
    /// The time between measurements, each of which covers that time. Default: 5s.
    #[serde(default = "window_default")]
    pub window: SimDuration,
}

fn window_default() -> SimDuration {
    SimDuration::from_secs(5)
}

impl Trigger {
    /// Whether the trigger waits for an entry of the journal or for a metric, which the listener reads from the facts.
    /// The subsystems report the others themselves.
    pub fn needs_listener(&self) -> bool {
        !matches!(
            self,
            Trigger::ReadyAbove(..)
                | Trigger::ReadyBelow(..)
                | Trigger::Scaled(_)
                | Trigger::NodeLost
                | Trigger::Share(..)
                | Trigger::Phase(..)
                | Trigger::Begins(_)
                | Trigger::Ends(_)
                | Trigger::Breaks(_)
                | Trigger::Holds(_)
                | Trigger::Opens(_)
                | Trigger::Closes(_)
                | Trigger::Alert(_)
        )
    }

    /// Replaces the names, which must have been validated, with ids.
    pub fn resolve(&self, names: &BuildContext) -> Awaited {
        match self {
            Trigger::ReadyAbove(name, least) => Awaited::ReadyAbove(names.service(name), *least),
            Trigger::ReadyBelow(name, least) => Awaited::ReadyBelow(names.service(name), *least),
            Trigger::Scaled(name) => Awaited::This(Occurrence::Scaled(names.service(name))),
            Trigger::NodeLost => Awaited::This(Occurrence::NodeLost),
            Trigger::Share(name, share) => {
                Awaited::Share(names.release(name), (share.fraction() * 100.0).ceil() as u32)
            }
            Trigger::Phase(name, phase) => Awaited::This(Occurrence::Phase(names.release(name), *phase)),
            Trigger::Begins(name) => Awaited::This(Occurrence::Begun(names.fault(name))),
            Trigger::Ends(name) => Awaited::This(Occurrence::Ended(names.fault(name))),
            Trigger::Breaks(name) => Awaited::This(Occurrence::Broken(names.check(name))),
            Trigger::Holds(name) => Awaited::This(Occurrence::Holds(names.check(name))),
            Trigger::Opens(name) => Awaited::This(Occurrence::Turned(names.service(name), Turn::Opens)),
            Trigger::Closes(name) => Awaited::This(Occurrence::Turned(names.service(name), Turn::Closes)),
            Trigger::Alert(name) => Awaited::This(Occurrence::Rang(names.alert(name))),
            _ => Awaited::This(Occurrence::Heard(names.listened(self))),
        }
    }
}

/// A [`Trigger`] with its names resolved to ids.
#[derive(Clone, Debug)]
pub enum Awaited {
    /// The service's number of ready replicas rises to at least this value.
    ReadyAbove(ServiceId, u32),
    /// The service's number of ready replicas falls below this value.
    ReadyBelow(ServiceId, u32),
    /// The release's new version reaches this percentage of the traffic, or of the ready pods if no router splits
    /// traffic.
    Share(ReleaseId, u32),
    /// An event equal to the given `Occurrence` happens.
    This(Occurrence),
}

impl Awaited {
    pub(super) fn is_met_by(&self, occurrence: &Occurrence) -> bool {
        match (self, occurrence) {
            (Awaited::This(awaited), occurrence) => awaited == occurrence,
            (Awaited::ReadyAbove(of, least), Occurrence::Ready { service, from, to }) => {
                of == service && from < least && to >= least
            }
            (Awaited::ReadyBelow(of, least), Occurrence::Ready { service, from, to }) => {
                of == service && from >= least && to < least
            }
            (Awaited::Share(of, least), Occurrence::Share { release, from, to }) => {
                of == release && from < least && to >= least
            }
            _ => false,
        }
    }
}

impl World {
    /// Whether an action's `until` condition already holds, in which case the action is skipped.
    pub(super) fn is_over_already(&self, id: FaultId) -> bool {
        match &self.chaos.faults[id].until {
            Some(Awaited::ReadyAbove(service, least)) => self.cluster.ready(*service) >= *least,
            Some(Awaited::ReadyBelow(service, least)) => self.cluster.ready(*service) < *least,
            Some(Awaited::This(Occurrence::Ended(fault))) => {
                !self.chaos.active.iter().any(|injection| injection.fault() == *fault)
            }
            Some(Awaited::This(Occurrence::Holds(check))) => self.chaos.steady[*check].holds,
            _ => false,
        }
    }

    /// Reports that an alert has started firing, which can trigger faults and actions.
    pub fn fire_alert(&mut self, cx: &mut Cx<'_, World>, alert: AlertId) {
        self.chaos.occurred(cx, Occurrence::Rang(alert));
    }

    /// Reports that a circuit breaker changed state.
    pub(crate) fn breaker_changed(&mut self, cx: &mut Cx<'_, World>, policy: PolicyId, turn: Turn) {
        cx.emit(Fact::Turned { policy, turn });
        self.chaos.occurred(cx, Occurrence::Turned(self.requests.target(policy.site).1, turn));
    }

    /// Reports that a service's number of ready replicas rose or fell by one.
    pub(crate) fn ready_changed(&mut self, cx: &mut Cx<'_, World>, service: ServiceId, rises: bool) {
        // Replicas that are ready at the start of the run do not count as a change.
        if self.chaos.faults.is_empty() && self.chaos.steady.is_empty() || cx.now == Time::ZERO {
            return;
        }
        let to = self.cluster.ready(service);
        let from = if rises { to - 1 } else { to + 1 };
        self.chaos.occurred(cx, Occurrence::Ready { service, from, to });
        self.chaos.judge_ready(cx, service, to);
    }
}

impl Chaos {
    /// Schedules the injections that `occurrence` triggers, and the end of those whose `until` condition it meets.
    pub(crate) fn occurred(&mut self, cx: &mut Cx<'_, World>, occurrence: Occurrence) {
        for (id, fault) in self.faults.ids().zip(&mut self.faults) {
            if let Some(chance) = fault.schedule.chance_of_reacting(&occurrence)
                && !self.direction.take_forced_reaction(id).unwrap_or_else(|| fault.times.chance(chance))
            {
                continue;
            }
            if let Some(after) = fault.schedule.occurred(&occurrence) {
                let decided = self.direction.take_forced_response(id).unwrap_or_else(|| fault.draw_response_time());
                self.direction.schedule(cx, id, after + decided, Event::Inject(id));
            }
        }
        self.wake_nemeses(cx, &occurrence);
        self.end_on(cx, &occurrence, SimDuration::ZERO);
    }

    /// Schedules the end of the injections that have at least this `age`, and whose `until` is met by `occurrence`.
    pub(super) fn end_on(&self, cx: &mut Cx<'_, World>, occurrence: &Occurrence, age: SimDuration) {
        for injection in &self.active {
            let until = &self.faults[injection.fault()].until;
            if cx.now.since(injection.began) >= age && until.as_ref().is_some_and(|until| until.is_met_by(occurrence)) {
                cx.after(SimDuration::ZERO, Event::Revert(injection.id()));
            }
        }
    }
}
