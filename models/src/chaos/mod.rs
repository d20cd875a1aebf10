//! Fault injection: faults, their targets and schedules, and steady-state checks.
//!
//! ```text
//! schedule ──▶ inject ──▶ victims from the target ──▶ pod, node or link effects ──▶ revert
//!    ▲                                                                               ▲
//!    └── trigger ◀── occurrences, steady-state checks ──▶ guard ─────────────────────┘
//! ```
//!
//! A fault ([`Disrupt`]) is injected one or more times according to its schedule ([`Recur`]). Each [`Injection`]
//! selects its victims when it starts, using the fault's own random stream, and reverts only its own effects when it
//! ends. The effects of overlapping injections are recorded separately, so injections can end in any order (see
//! `service/fault_effects.rs`, `Node::outages` and `network_rules.rs`). Faults act on machines, processes and messages,
//! never on controller decisions; controllers react on their own.
//!
//! Faults injected into pods do not affect pods that start later, as in Chaos Mesh and Litmus. Faults that apply to a
//! location, a whole service or a network route do affect new pods, unless the target selects a random subset.
//!
//! Not modelled: faults inside parts that the simulator does not represent, such as the contents of disks and caches.

mod component_hosts;
pub(crate) mod database_roles;
pub(crate) mod directed_faults;
pub(crate) mod draws;
mod elected_victims;
mod failure_rates;
pub(crate) mod faults;
mod injection;
pub(crate) mod listener;
pub(crate) mod live_metric;
pub(crate) mod member_choice;
mod message_delays;
mod named_victims;
mod nemeses;
mod network_rules;
pub mod operator;
pub(crate) mod properties;
pub(crate) mod schedule;
mod scheduled_victims;
mod scripted_choices;
mod slow_servers;
mod steady_state;
mod target;
pub(crate) mod trigger;
mod victims;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

pub(crate) use component_hosts::Hosts;
use dyn_clone::DynClone;
pub use faults::{
    Answer, Bandwidth, BrownOut, CapacityLoss, ClockSkew, CpuStress, Crash, DeletePods, Deploy, Disconnect, Disk,
    DiskStress, DnsFailure, Drain, Duplication, Errors, ExpiredCertificate, Flush, GreedyAgents, Latency, LoseMembers,
    LoseNodes, LoseRegion, LoseZone, Loss, MemoryStress, Partition, Pause, Reclaim, Reordering, ReplaceNodes, Script,
    Slow, SlowResponse, TaintNodes,
};
pub use gameday_algorithms::ids::{AlertId, CheckId, FaultId, InjectionId};
use gameday_algorithms::ids::{ComponentId, ReleaseId, ServiceId, TaskId, WorkloadId};
use gameday_algorithms::support::table::Table;
pub use injection::Injection;
pub(crate) use message_delays::{MessageDelays, UNKNOWN_ROUND_TRIP};
pub(crate) use network_rules::{Fate, Links, Message, Transmission};
pub use network_rules::{Resend, ResendId};
pub use schedule::{At, BusinessHours, Day, Every, Monkey, Random, Recur, Times};
use sim_core::queue::Reservation;
use sim_core::sim::Cx;
use sim_core::{Distribution, Recordings, Rng, Sampler, SettingsError, SimDuration};
pub use steady_state::SteadyState;
pub(crate) use steady_state::Watch;
pub(crate) use target::Side;
pub use target::Target;
pub use trigger::{Awaited, Occurrence};
pub use victims::{Sides, Victims};

#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::database_roles::Role;
pub use self::directed_faults::{Aim, Candidate, ForcedDraw};
pub use self::draws::{Draws, VictimKind};
pub use self::faults::Disruption;
pub use self::faults::drain::DrainFault;
pub use self::listener::JournalSubject;
pub use self::live_metric::{LiveSource, ServiceLevel, Statistic};
pub use self::member_choice::MemberChoice;
pub use self::properties::{Impact, NodeLoss, Prerequisite, Properties, ReplicationReach, Slowdown};
pub use self::schedule::nemesis::NemesisSchedule;
pub use self::schedule::{On, Schedule};
pub use self::trigger::{MetricLimit, Trigger};
use crate::component::Transits;
use crate::world::World;
pub use gameday_algorithms::ids::TriggerId;

/// The kind of object that a fault affects. It decides how victims are selected from the [`Target`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hits {
    /// Pods with a running container.
    Pods,
    /// Nodes.
    Nodes,
    /// Whole zones.
    Zones,
    /// Whole regions.
    Regions,
    /// Messages between a source and the target.
    Messages,
    /// New calls to a service.
    Calls,
    /// Raft members of the control plane or of a component, leader first.
    Members,
    /// Positions (seats) in a Raft group, whether or not their members are running. The seats of lost members are
    /// selected first, and the leader's seat last.
    Seats,
    /// An object named in the fault's own settings, such as a release or a component. No victims are selected.
    Named,
}

impl Hits {
    /// Returns whether the victims are Raft members, or seats in a Raft group.
    pub fn are_members(self) -> bool {
        matches!(self, Hits::Members | Hits::Seats)
    }
}

/// The behaviour of a fault or operator action.
///
/// Only [`inject`](Self::inject) is required. To use an implementation, also implement [`Settings`], create a [`Fault`]
/// and pass it to [`World::add_fault`]. One instance serves all injections of a fault, and they may overlap, so key any
/// state by [`Injection::id`].
///
/// Pod effects, node outages and network rules recorded for an injection are reverted automatically when it ends. Undo
/// anything else in [`revert`](Self::revert).
///
/// The helpers that record those effects are private to this crate. An external implementation is limited to the public
/// methods of [`World`] and to the events that it schedules with [`Cx`].
pub trait Disrupt: DynClone {
    /// Applies the fault. `injection` holds the selected victims, and `cx` gives the time and schedules events.
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection);

    /// Runs the next stage of an injection, as scheduled by [`Injection::advance_after`]. It can apply and withdraw
    /// effects, but cannot change the victims.
    fn advance(&mut self, _world: &mut World, _cx: &mut Cx<'_, World>, _injection: &mut Injection) {}

    /// Undoes the injection when it ends. It is not called for an [instantaneous](Settings::at_once) fault.
    fn revert(&mut self, _world: &mut World, _cx: &mut Cx<'_, World>, _injection: &Injection) {}

    /// Returns whether victims are selected only among failed nodes and pods, as a repair action needs. A node has
    /// failed if it is down, and a pod if it is not ready or its node is down. The default is false.
    fn selects_failed(&self) -> bool {
        false
    }

    /// Whether the victims are the leaders of a database that can hand over to a follower.
    fn selects_leaders(&self) -> bool {
        false
    }

    /// Whether a fault on the pods of a whole zone or region also affects the Raft members there.
    fn includes_members(&self) -> bool {
        false
    }

    /// The strengths that a nemesis can set, from no effect to that of the settings. The default is none.
    ///
    /// Validation finds what is not modelled from the settings, so a fault must never be stronger than they say.
    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        None
    }

    /// Sets one of the [`strengths`](Self::strengths) for the following calls of [`inject`](Self::inject).
    fn set_strength(&mut self, _strength: f64) {}
}

dyn_clone::clone_trait_object!(Disrupt);

/// Builds a fault or schedule from its settings.
///
/// There is a blanket implementation, which clones `self`, for types that implement `Clone` and [`Disrupt`] or
/// [`Recur`]. Implement this trait yourself if the settings are a separate type, because names or recorded samples must
/// be resolved first.
pub trait Build<T: ?Sized> {
    /// Builds the fault or schedule. The settings must have been validated.
    fn build(&self, context: &BuildContext) -> Box<T>;
}

impl<T: Disrupt + Clone + 'static> Build<dyn Disrupt> for T {
    fn build(&self, _: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(self.clone())
    }
}

impl<T: Recur + Clone + 'static> Build<dyn Recur> for T {
    fn build(&self, _: &BuildContext) -> Box<dyn Recur> {
        Box::new(self.clone())
    }
}

/// The settings of a fault: they validate themselves and describe what the fault needs. Only [`hits`](Self::hits) is
/// required.
pub trait Settings: Build<dyn Disrupt> {
    /// Validates the settings. The default accepts all settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Returns the kind of object that the fault affects.
    fn hits(&self) -> Hits;

    /// Returns the scenario object that the settings refer to by name, such as a release, so that validation can check
    /// that it exists. The fault's target is not included.
    fn names(&self) -> Named<'_> {
        Named::Nothing
    }

    /// Returns `Some` if the fault is instantaneous and has nothing to revert. The text is the error shown if a
    /// scenario sets `lasts` or `until`, in the form `reason; advice`.
    fn at_once(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether ending the fault is a command to the control plane, and so waits until that is available.
    fn ends_by_command(&self) -> bool {
        false
    }

    /// Returns what is created to replace the victims. The default is [`Replaced::Pods`] for faults of nodes, zones and
    /// regions, and otherwise [`Replaced::Nobody`].
    fn replaced(&self) -> Replaced {
        match self.hits() {
            Hits::Nodes | Hits::Zones | Hits::Regions => Replaced::Pods,
            Hits::Pods | Hits::Messages | Hits::Calls | Hits::Members | Hits::Seats | Hits::Named => Replaced::Nobody,
        }
    }

    /// Returns whether the fault can target the Raft members of a component.
    fn befalls_members(&self) -> bool {
        self.hits().are_members()
    }

    /// Returns whether the fault can target a [remote](crate::component::Settings::location) component, such as a
    /// broker. The default is false.
    fn affects_remote_components(&self) -> bool {
        false
    }

    /// Returns whether the target services must declare their memory.
    fn needs_memory(&self) -> bool {
        false
    }

    /// Returns the distribution that the fault samples, if any, so that recorded samples can be loaded for it.
    fn distribution(&self) -> Option<&Distribution> {
        None
    }

    /// Describes the fault to validation and analysis.
    fn properties(&self) -> Properties {
        Properties::default()
    }

    /// Validates what the settings must also satisfy if the target is a component. The default accepts all settings.
    fn validate_for_component(&self) -> Result<(), SettingsError> {
        Ok(())
    }
}

/// A scenario object that a fault's settings refer to, and that must exist.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Named<'a> {
    /// The fault's settings refer to no scenario object.
    Nothing,
    /// A release to start.
    Release(&'a str),
    /// A fault to end.
    Fault(&'a str),
    /// A component to flush.
    Emptied(&'a str),
    /// A component to reshard.
    Divided(&'a str),
    /// A component to restore from a backup.
    Restored(&'a str),
    /// A workload, given in the field `workload`.
    Workload(&'a str),
    /// A workload whose arrival rate is scaled.
    Arrivals(&'a str),
    /// A service, given in the field `service`, and its desired replica count, given in `to`.
    Scaled(&'a str, u32),
    /// Scenario settings and their new values.
    Values(&'a operator::Set),
}

/// Whether new pods or nodes, with new ids, are created to replace those that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replaced {
    /// The affected pods and nodes are not replaced.
    Nobody,
    /// New pods.
    Pods,
    /// New nodes, with new pods on them.
    Nodes,
}

/// The parts of the scenario that [`Build::build`] can use. A name's index in its list is the object's id.
#[derive(Clone, Default)]
pub struct BuildContext {
    /// The recorded samples for empirical distributions.
    pub recordings: Recordings,
    /// The names of all services, in the scenario's order.
    pub services: Vec<String>,
    /// The names of all workloads, in the scenario's order.
    pub workloads: Vec<String>,
    /// The names of all faults, followed by those of all operator actions.
    pub faults: Vec<String>,
    /// The names of all steady-state checks.
    pub checks: Vec<String>,
    /// The names of all releases.
    pub releases: Vec<String>,
    /// The names of all components, in the scenario's order.
    pub components: Vec<String>,
    /// The names of all alerts that could fire.
    pub alerts: Vec<String>,
    /// The distinct triggers that [need the listener](Trigger::needs_listener).
    pub listened: Vec<Trigger>,
    /// The resolved changes of each [`Set`](operator::Set) action.
    pub changes: operator::Changes,
}

/// Look-ups by name. They panic on an unknown name, which validation rules out.
impl BuildContext {
    fn release(&self, name: &str) -> ReleaseId {
        ReleaseId(index(&self.releases, name))
    }

    fn service(&self, name: &str) -> ServiceId {
        ServiceId(index(&self.services, name))
    }

    fn workload(&self, name: &str) -> WorkloadId {
        WorkloadId(index(&self.workloads, name))
    }

    fn fault(&self, name: &str) -> FaultId {
        FaultId(index(&self.faults, name))
    }

    fn component(&self, name: &str) -> ComponentId {
        ComponentId(index(&self.components, name))
    }

    fn check(&self, name: &str) -> CheckId {
        CheckId(index(&self.checks, name))
    }

    fn alert(&self, name: &str) -> AlertId {
        AlertId(index(&self.alerts, name))
    }

    fn listened(&self, trigger: &Trigger) -> TriggerId {
        TriggerId(self.listened.iter().position(|other| other == trigger).expect("the trigger is listed") as u32)
    }
}

fn index(list: &[String], name: &str) -> u16 {
    list.iter().position(|other| other == name).expect("the name has been validated") as u16
}

/// A fault or operator action, with its target and schedule. Create one with [`Fault::new`].
#[derive(Clone)]
pub struct Fault {
    /// The fault's behaviour.
    pub disruption: Box<dyn Disrupt>,
    /// The kind of object that the fault affects.
    pub hits: Hits,
    /// Whether each injection is instantaneous.
    pub at_once: bool,
    /// Whether ending an injection is a command to the control plane.
    pub ends_by_command: bool,
    /// The objects from which victims are selected.
    pub target: Target,
    /// The source of the affected messages, for a network fault. The default is all sources.
    pub from: Target,
    /// The roles in a database to which `target` is narrowed.
    pub target_role: Role,
    /// The roles in a database to which `from` is narrowed.
    pub from_role: Role,
    /// The member of the targeted Raft groups that the fault hits. It needs a `count` in `target`.
    pub target_member: Option<MemberChoice>,
    /// The member to whose messages a network fault is restricted. It needs a `count` in `from`.
    pub from_member: Option<MemberChoice>,
    /// Whether the fault also affects the matching pods that start while it is active.
    pub affects_new_pods: bool,
    /// When the fault is injected.
    pub schedule: Box<dyn Recur>,
    /// The duration of each injection, or `None` for no time limit.
    pub lasts: Option<SimDuration>,
    /// The distribution from which each injection draws its duration instead, and the random stream for that.
    pub random_duration: Option<(Sampler, Rng)>,
    /// An event that ends an injection early when it occurs.
    pub until: Option<Awaited>,
    /// The operator, if this is an operator action.
    pub people: Option<Operator>,
    /// A hash of the fault's name. It seeds the fault's random draws for each message, so that they are independent of
    /// other faults.
    pub identity: u64,
    /// The random stream for selecting victims.
    pub rng: Rng,
    /// The random stream for injection times and operator delays.
    pub times: Rng,
}

/// The operator behind an action. See [`Fault::by_operator`].
#[derive(Clone, Debug)]
pub struct Operator {
    /// The time that the operator takes to notice the problem and decide.
    takes: Sampler,
    /// Whether the action is a command to the control plane.
    command: bool,
}

/// The fault injection state of a world.
#[derive(Clone, Default)]
pub(crate) struct Chaos {
    faults: Table<FaultId, Fault>,
    /// A place among simultaneous events for the first injection of each fault, even of one that is added later.
    first_injections: Option<Reservation>,
    /// The injections that have not ended, oldest first.
    active: Vec<Injection>,
    /// The number of injections so far.
    injections: u32,
    victims: victims::VictimLog,
    listener: listener::Listener,
    nemeses: nemeses::Nemeses,
    direction: directed_faults::Direction,
    draws: BTreeMap<FaultId, draws::Draws>,
    /// The active network fault rules.
    links: Links,
    /// The servers of remote components.
    hosts: Hosts,
    /// The requests in transit to remote components.
    transits: Transits,
    /// The steady-state checks.
    steady: Table<CheckId, Watch>,
    /// Whether a failed steady-state check ends all faults. `halted` records that a check has done so.
    guarded: bool,
    halted: bool,
    /// The setting changes that operators have made and not reverted, oldest first.
    changes: Vec<(InjectionId, operator::Change)>,
    /// The services whose worker count or queue capacity was changed during the run.
    resized: BTreeSet<ServiceId>,
}

impl Chaos {
    /// The active network fault rules.
    pub(crate) fn links(&self) -> &Links {
        &self.links
    }

    pub(crate) fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    /// Whether a task's request is on its way to a remote component.
    pub(crate) fn is_in_transit(&self, task: TaskId) -> bool {
        self.transits.destination(task).is_some()
    }

    /// Borrows the state needed to send requests to remote components: the network rules, the hosts and the requests in
    /// transit.
    pub(crate) fn for_components(&mut self) -> (&mut Links, &mut Hosts, &mut Transits) {
        (&mut self.links, &mut self.hosts, &mut self.transits)
    }

    /// Whether a service's capacity was changed during the run. If so, its replicas may hold more requests than the new
    /// limits allow.
    pub(crate) fn has_resized(&self, service: ServiceId) -> bool {
        self.resized.contains(&service)
    }

    /// Whether a steady-state check or a live metric needs the clients' requests.
    pub(crate) fn is_watched(&self) -> bool {
        !self.steady.is_empty() || self.listener.watches_requests
    }
}

/// Validates a slowdown factor, which must be finite and greater than 1.
fn check_factor(factor: f64) -> Result<(), SettingsError> {
    match factor.is_finite() && factor > 1.0 {
        true => Ok(()),
        false => Err(SettingsError::new(format_args!("the factor must be greater than 1, found {factor}"))),
    }
}

/// Validates a percentage, which must be greater than 0% and at most 100%.
fn check_share(place: &str, share: sim_core::Ratio) -> Result<(), SettingsError> {
    match share {
        sim_core::Ratio::ZERO => Err(SettingsError::at(place, format_args!("must be greater than 0%"))),
        share if share > sim_core::Ratio::ONE => {
            Err(SettingsError::at(place, format_args!("must be at most 100%, found {share}")))
        }
        _ => Ok(()),
    }
}
