//! The interface of a nemesis: a program that decides when a fault strikes, whom it hits and how strong it is.
//!
//! As in Jepsen, an effect is separate from the program that starts and stops it. A scenario names the effect in a
//! fault's `what`, and the nemesis in its `when`.

mod stages;

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::panic::Location;

use dyn_clone::DynClone;
use sim_core::{Draw, RequestRng, SettingsError, SimDuration, Time};
pub use stages::Stage;

use crate::ids::{ConsensusGroupId, PodId};
use crate::place::{NodeId, RegionId, ZoneId};
use crate::raft::MemberId;

/// The most injections of one fault that a nemesis can have active, or give orders about in one evaluation.
const ORDERS_MAX: usize = 1_000;

/// A running nemesis.
pub trait Nemesis: DynClone {
    /// Reads the state of the system, and gives orders. They take effect when this returns.
    fn evaluate(&mut self, context: &mut Context);

    /// Whether it reads [`Fault::targets`], which take time to collect.
    fn reads_targets(&self) -> bool {
        true
    }
}

dyn_clone::clone_trait_object!(Nemesis);

/// The settings of a nemesis.
pub trait Settings {
    /// Returns an error if the settings are invalid. The default accepts all settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// The time between evaluations, the first of which is at the start of the run. The default is one second.
    fn period(&self) -> SimDuration {
        SimDuration::from_secs(1)
    }

    /// The names of the [`Context::metrics`], such as "web.cpu". The default is none.
    fn metrics(&self) -> Vec<String> {
        Vec::new()
    }

    /// Builds the nemesis of one run.
    fn build(&self) -> Box<dyn Nemesis>;
}

/// What a nemesis can see and do in one evaluation.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Context {
    /// The simulated time.
    pub now: Time,
    /// The value of each of [`Settings::metrics`] in the last period, or NaN. Durations are in seconds, and percentages
    /// are fractions.
    pub metrics: Vec<f64>,
    /// Its own fault, followed by those that name that one in `when: By(…)`.
    pub faults: Vec<Fault>,
    /// Whether each trigger of a script has fired.
    pub fired: Vec<bool>,
    pub seed: u64,
    /// The random numbers that it has drawn in the run. A verdict then needs more replications.
    pub draws: u64,
    /// Whether it has asked for a role. Otherwise chance decides whether its victims lead.
    pub knows_roles: Cell<bool>,
}

impl Context {
    /// The fault that has this nemesis in its `when`.
    pub fn fault(&mut self) -> &mut Fault {
        &mut self.faults[0]
    }

    /// That fault, or one that names it in `when: By(…)`.
    pub fn named(&mut self, name: &str) -> Option<&mut Fault> {
        self.faults.iter_mut().find(|fault| fault.name == name)
    }

    /// Whether `victim` is the leader of a Raft group or a service, or the primary of a database.
    pub fn is_leader(&self, victim: &Victim) -> bool {
        self.knows_roles.set(true);
        victim.is_leader
    }

    /// A random number from 0 to 1. Take all randomness from here.
    pub fn random(&mut self) -> f64 {
        self.draws += 1;
        RequestRng::new(!self.seed).branch(self.draws).unit()
    }

    /// The random number that `victim` has in this evaluation. It does not depend on the other targets.
    pub fn random_for(&mut self, victim: &Victim) -> f64 {
        self.draws += 1;
        RequestRng::new(self.seed).branch(victim.identity).unit()
    }
}

/// A fault or an operator action that a nemesis controls. An order that it cannot follow returns the reason.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Fault {
    /// Its name in the scenario.
    pub name: String,
    /// The running pods, nodes, zones, regions or Raft members that its `target` matches.
    pub targets: Vec<Victim>,
    /// The number of its injections that have not ended.
    pub active: usize,
    pub strengths: Option<RangeInclusive<f64>>,
    pub victim_type: Option<VictimType>,
    /// Whether it affects the messages between Raft members.
    pub has_senders: bool,
    pub orders: Vec<Order>,
    /// The line and column of the call that a script is making.
    pub script_position: Option<(u32, u32)>,
    /// Whether that call lacks one of the victims that it was meant to have.
    pub lacks_victim: bool,
    stages: stages::Stages,
}

impl Fault {
    /// Injects the fault as a schedule would. Unless its target draws victims, it skips those that have it.
    pub fn inject(&mut self) -> Result<(), String> {
        self.order(Order::Inject)
    }

    /// Injects the fault into those `victims` that do not have it and are still among the [`targets`](Self::targets).
    ///
    /// A run is inconclusive if a call names none of them. If consecutive evaluations repeat the call, one of them
    /// must name a victim.
    #[track_caller]
    pub fn inject_into(&mut self, victims: &[Victim]) -> Result<(), String> {
        self.record_stage(victims.iter().any(|victim| self.targets.contains(victim)));
        self.order(Order::InjectInto(self.ids(victims)?, None))
    }

    /// Injects a network fault into the messages that the Raft members `senders` send to the `victims`.
    #[track_caller]
    pub fn inject_between(&mut self, victims: &[Victim], senders: &[Victim]) -> Result<(), String> {
        if !self.has_senders {
            return Err("only a network fault on Raft members takes senders; set the fault's `from` instead".to_owned());
        }

        let has_link = |victim: &Victim| self.targets.contains(victim) && senders.iter().any(|sender| sender != victim);
        self.record_stage(victims.iter().any(has_link));
        self.order(Order::InjectInto(self.ids(victims)?, Some(self.ids(senders)?)))
    }

    /// Ends all injections of the fault.
    pub fn lift(&mut self) -> Result<(), String> {
        self.order(Order::Lift(None))
    }

    /// Ends the injections that have hit any of these `victims`.
    pub fn lift_from(&mut self, victims: &[Victim]) -> Result<(), String> {
        self.order(Order::Lift(Some(self.ids(victims)?)))
    }

    /// Sets the factor, fraction, seconds or bytes of the active and later injections. `what` has the strongest value.
    pub fn set_strength(&mut self, strength: f64) -> Result<(), String> {
        let Some(range) = &self.strengths else { return Err(format!("{:?} has no strength to set", self.name)) };

        if strength.is_nan() {
            return Err("the strength is NaN, as a metric is at the start and without observations".to_owned());
        }

        // Allow for rounding, as in 3 * 0.1 against "30%".
        let nearest = strength.clamp(*range.start(), *range.end());
        if !strength.is_finite() || (strength - nearest).abs() > 1e-9 * nearest.max(1.0) {
            let (low, high) = range.clone().into_inner();
            return Err(format!(
                "the strength of {:?} must be from {low} to {high}, found {strength}; `what` sets the strongest value",
                self.name
            ));
        }
        self.order(Order::Strength(nearest))
    }

    pub fn end_evaluation(&mut self, now: Time) {
        self.stages.end_evaluation(now);
    }

    pub fn stages(&self) -> Vec<Stage> {
        self.stages.all()
    }

    #[track_caller]
    fn record_stage(&mut self, has_victims: bool) {
        let caller = Location::caller();
        let position = self.script_position.unwrap_or((caller.line(), caller.column()));
        self.stages.record(position, has_victims && !self.lacks_victim);
    }

    fn ids(&self, victims: &[Victim]) -> Result<Vec<VictimId>, String> {
        if self.victim_type.is_none() {
            return Err(format!("{:?} has no victims to choose from; inject it without any", self.name));
        }
        if victims.iter().any(|victim| Some(victim.id.victim_type()) != self.victim_type) {
            return Err(format!("the victims of {:?} must be among its own targets", self.name));
        }
        Ok(victims.iter().map(|victim| victim.id).collect())
    }

    fn order(&mut self, order: Order) -> Result<(), String> {
        let injects = matches!(order, Order::Inject | Order::InjectInto(..));
        if self.orders.len() >= ORDERS_MAX || injects && self.active >= ORDERS_MAX {
            return Err(format!("{:?} has reached the limit of {ORDERS_MAX} injections or orders at once", self.name));
        }
        self.orders.push(order);
        Ok(())
    }
}

#[derive(Clone, Debug)]
pub enum Order {
    Inject,
    /// The victims, and any senders.
    InjectInto(Vec<VictimId>, Option<Vec<VictimId>>),
    Lift(Option<Vec<VictimId>>),
    Strength(f64),
}

/// A pod, node, zone, region or Raft member, as it was when the evaluation began.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Victim {
    /// Its number, as a fault's `target` would name it.
    pub number: u32,
    /// The number of its zone, counted through all regions.
    pub zone: u32,
    /// Whether it has this fault.
    pub is_hit: bool,
    /// False for a pod or a node that is not ready.
    pub is_ready: bool,
    /// The number of pods on it.
    pub pods: u32,
    /// The requests that are queued or running on its pods.
    pub in_flight: u32,
    /// The cores that its pods used in the last sampling interval.
    pub cpu: f64,
    /// The time since a pod has started.
    pub age: SimDuration,
    pub id: VictimId,
    pub is_leader: bool,
    /// Seeds its random numbers.
    pub identity: u64,
}

impl Victim {
    pub fn new(id: VictimId, number: u32, zone: ZoneId, identity: u64) -> Victim {
        let zone = zone.0.into();
        let age = SimDuration::ZERO;
        Victim {
            number,
            zone,
            is_hit: false,
            is_ready: true,
            pods: 0,
            in_flight: 0,
            cpu: 0.0,
            age,
            id,
            is_leader: false,
            identity,
        }
    }
}

impl PartialEq for Victim {
    fn eq(&self, other: &Victim) -> bool {
        self.id == other.id
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VictimId {
    Pod(PodId),
    Node(NodeId),
    Zone(ZoneId),
    Region(RegionId),
    Member(ConsensusGroupId, MemberId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VictimType {
    Pod,
    Node,
    Zone,
    Region,
    Member,
}

impl VictimId {
    fn victim_type(self) -> VictimType {
        match self {
            VictimId::Pod(_) => VictimType::Pod,
            VictimId::Node(_) => VictimType::Node,
            VictimId::Zone(_) => VictimType::Zone,
            VictimId::Region(_) => VictimType::Region,
            VictimId::Member(..) => VictimType::Member,
        }
    }
}
