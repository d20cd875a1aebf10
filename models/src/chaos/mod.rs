//! Chaos: what breaks, where, when, for how long; and whether the system still did what it shall.
//!
//! ```text
//! schedule ──▶ strike ──▶ victims, drawn by the target ──▶ a condition, an outage, a link ──▶ mend
//!    ▲            │                                                                            ▲
//!    └── cue ◀────┴── facts of the world, checks of the steady state ──▶ guard ────────────────┘
//! ```
//!
//! A fault strikes once or many times; each injection has its own victims, drawn with chance of the
//! fault's own when it begins, and its own end, at which exactly that is healed which it broke. What
//! several injections did to one victim lies on a stack (`condition.rs`, a node's outages, `links.rs`):
//! each takes back its own, in any order. Faults act on machines, processes and messages, never on
//! what controllers decide: what follows is left to them.
//!
//! Who comes while an injection lasts: a new pod is spared by what is injected into pods (Chaos Mesh,
//! Litmus: the victims are chosen at the beginning), and met by what is so of a place, a service or a
//! route between them, unless victims were drawn by number.
//!
//! Left out: faults inside of what is not modelled (disks' contents, caches).

mod bandwidth;
mod brown_out;
mod capacity_loss;
mod clock_skew;
mod cpu_stress;
mod crash;
mod delete_pods;
mod deploy;
mod disconnect;
mod disk_stress;
mod dns_failure;
mod drain;
mod duplication;
mod errors;
mod expired_certificate;
mod flush;
mod greedy_agents;
mod injection;
mod latency;
mod links;
mod lose_members;
mod lose_nodes;
mod lose_region;
mod lose_zone;
mod loss;
mod memory_stress;
mod partition;
mod pause;
pub mod people;
mod reclaim;
mod reordering;
mod schedule;
mod script;
mod slow;
mod steady;
mod target;
mod trigger;

pub use bandwidth::Bandwidth;
pub use brown_out::BrownOut;
pub use capacity_loss::CapacityLoss;
pub use clock_skew::ClockSkew;
pub use cpu_stress::CpuStress;
pub use crash::Crash;
pub use delete_pods::DeletePods;
pub use deploy::Deploy;
pub use disconnect::Disconnect;
pub use disk_stress::DiskStress;
pub use dns_failure::DnsFailure;
pub use drain::Drain;
pub use duplication::Duplication;
pub use errors::Errors;
pub use expired_certificate::ExpiredCertificate;
pub use flush::Flush;
pub use greedy_agents::GreedyAgents;
pub use injection::Injection;
pub use latency::Latency;
pub(crate) use links::{Links, Message};
pub use links::{Resend, ResendId};
pub use lose_members::{Disk, LoseMembers};
pub use lose_nodes::LoseNodes;
pub use lose_region::LoseRegion;
pub use lose_zone::LoseZone;
pub use loss::Loss;
pub use memory_stress::MemoryStress;
pub use partition::Partition;
pub use pause::Pause;
pub use reclaim::Reclaim;
pub use reordering::Reordering;
pub use schedule::{At, BusinessHours, Day, Every, Monkey, On, Random, Recur, Schedule, Times};
pub use script::{Answer, Script};
pub use slow::Slow;
pub use steady::SteadyState;
pub(crate) use steady::Watch;
pub(crate) use target::Side;
pub use target::Target;
pub use trigger::{Awaited, Occurrence, Trigger};

use std::collections::BTreeSet;

use dyn_clone::DynClone;
use sim_core::sim::Cx;
use sim_core::{Distribution, Recordings, Rng, Sampler, SettingsError, SimDuration, strategies};

pub use crate::ids::{AlertId, CheckId, FaultId, InjectionId};
use crate::ids::{ComponentId, ReleaseId, ServiceId, WorkloadId};
use crate::support::table::Table;
use crate::world::World;

/// What a fault breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hits {
    /// Pods whose container runs.
    Pods,
    /// Nodes.
    Nodes,
    /// Whole zones.
    Zones,
    /// Whole regions.
    Regions,
    /// Messages from one side to the other.
    Messages,
    /// New calls to a service.
    Calls,
    /// Members of the control plane or of a component, the leader first.
    Members,
    /// The places of such members: those first whose member is gone, and the leader's last.
    Seats,
    /// What it names itself: a release, a component.
    Named,
}

impl Hits {
    /// Whether it is about members of the control plane or of a component.
    pub fn are_members(self) -> bool {
        matches!(self, Hits::Members | Hits::Seats)
    }
}

/// Breaks something.
///
/// What it does to victims through [`Injection`], and to links, is taken back by itself when the injection
/// ends; [`Disrupt::revert`] is for all else.
pub trait Disrupt: DynClone {
    /// Breaks the victims of `injection`.
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection);

    /// Goes on with what it has begun; it has [asked](Injection::advance_after) to be woken for that.
    fn advance(&mut self, _world: &mut World, _cx: &mut Cx<'_, World>, _injection: &Injection) {}

    /// Heals what this injection broke.
    fn revert(&mut self, _world: &mut World, _cx: &mut Cx<'_, World>, _injection: &Injection) {}
}

dyn_clone::clone_trait_object!(Disrupt);

/// Makes what runs of its settings, which have been checked; as a rule they are it themselves.
pub trait Build<T: ?Sized> {
    /// The running disruption or schedule.
    fn build(&self, surroundings: &BuildContext) -> Box<T>;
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

/// What a disruption is set to.
pub trait Settings: Build<dyn Disrupt> {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// What its victims are.
    fn hits(&self) -> Hits;

    /// What it names, besides its target.
    fn names(&self) -> Named<'_> {
        Named::Nothing
    }

    /// Why there is nothing to heal, if there is nothing: what it does is over at once.
    fn at_once(&self) -> Option<&'static str> {
        None
    }

    /// Whether it is over only when the control plane has heard that it shall be.
    fn ends_by_command(&self) -> bool {
        false
    }

    /// Who comes in the place of its victims: without their machines, others for all pods.
    fn replaced(&self) -> Replaced {
        match self.hits() {
            Hits::Nodes | Hits::Zones | Hits::Regions => Replaced::Pods,
            Hits::Pods | Hits::Messages | Hits::Calls | Hits::Members | Hits::Seats | Hits::Named => Replaced::Nobody,
        }
    }

    /// Whether it can befall members that keep a component.
    fn befalls_members(&self) -> bool {
        self.hits().are_members()
    }

    /// Whether it has to be known how much memory there is.
    fn needs_memory(&self) -> bool {
        false
    }

    /// What it draws from, if that may be recorded.
    fn distribution(&self) -> Option<&Distribution> {
        None
    }
}

/// What a disruption names in its settings, and a scenario has to have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Named<'a> {
    /// Nothing.
    Nothing,
    /// A release that begins.
    Release(&'a str),
    /// A fault that ends.
    Fault(&'a str),
    /// A component that loses what it holds.
    Emptied(&'a str),
    /// A component whose shards get their part.
    Divided(&'a str),
    /// A component that gets back what a backup has.
    Restored(&'a str),
    /// A workload, in the field `workload`.
    Workload(&'a str),
    /// A workload of which more or fewer arrive.
    Arrivals(&'a str),
    /// A service, in the field `service`, and how many replicas it shall have, in `to`.
    Scaled(&'a str, u32),
    /// Settings of the scenario, and their new values.
    Values(&'a people::Set),
}

/// Who comes in the place of a disruption's victims, with a number of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replaced {
    /// Nobody.
    Nobody,
    /// Other pods.
    Pods,
    /// Other nodes, and other pods on them.
    Nodes,
}

/// What the surroundings offer to a fault or a schedule that is being built.
#[derive(Clone, Default)]
pub struct BuildContext {
    /// What empirical distributions draw from.
    pub recordings: Recordings,
    /// The names of all services, in the scenario's order.
    pub services: Vec<String>,
    /// The names of all workloads, in the scenario's order.
    pub workloads: Vec<String>,
    /// The names of all faults, and behind them of all that people do.
    pub faults: Vec<String>,
    /// The names of all checks of the steady state.
    pub checks: Vec<String>,
    /// The names of all releases.
    pub releases: Vec<String>,
    /// The names of all components, in the scenario's order.
    pub components: Vec<String>,
    /// The names of all alerts that could fire.
    pub alerts: Vec<String>,
    /// What new settings change.
    pub changes: people::Changes,
}

/// Each is found by its name, and has to be there.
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
}

fn index(list: &[String], name: &str) -> u16 {
    list.iter().position(|other| other == name).expect("what is named has been checked") as u16
}

strategies! {
    /// What breaks.
    pub enum Disruption: Settings {
        /// Programs end at once: their containers are started again where they were (kill a pod's process).
        Crash(Crash),
        /// Pods are deleted, with all grace: others take their place.
        DeletePods(DeletePods),
        /// Clients who stay connected are cut off, and the servers go on: a proxy starts again, a firewall forgets.
        Disconnect(Disconnect),
        /// Programs stand still (SIGSTOP, a long garbage collection): work waits, arrivals queue, probes time out.
        Pause(Pause),
        /// All work takes so many times as long.
        Slow(Slow),
        /// A share of answers are errors.
        Errors(Errors),
        /// Answers fail by script, pod by pod: the first two, say, and then no more.
        Script(Script),
        /// Another program takes a share of the cores.
        CpuStress(CpuStress),
        /// Another program takes memory: what follows is left to limits and kubelets.
        MemoryStress(MemoryStress),
        /// Disks are slow: waiting without using the processor takes so many times as long.
        DiskStress(DiskStress),
        /// Clocks are ahead or behind, or drift: servers misjudge deadlines.
        ClockSkew(ClockSkew),
        /// A service is slow and fails now and then, all pods of it alike.
        BrownOut(BrownOut),
        /// Machines lose power or network: silence. Healed, they boot again.
        LoseNodes(LoseNodes),
        /// A zone drawn at random goes dark, as Chaos Gorilla does it: none of its machines, and no new ones.
        LoseZone(LoseZone),
        /// A region drawn at random goes dark, as Chaos Kong does it.
        LoseRegion(LoseRegion),
        /// The leader of the control plane, or of a store, falls silent, or several members, the leader first.
        LoseMembers(LoseMembers),
        /// A program on every node asks the API for more than it can bear, until it is removed.
        GreedyAgents(GreedyAgents),
        /// Machines are gone, and none can be had in their place until it is over.
        CapacityLoss(CapacityLoss),
        /// Nodes are cordoned and emptied, as budgets allow. Healed, they take pods again.
        Drain(Drain),
        /// The provider takes nodes back: after a notice they are gone for good.
        Reclaim(Reclaim),
        /// Messages take longer (Latency Monkey).
        Latency(Latency),
        /// Messages get lost: the transport sends them again, later and later.
        Loss(Loss),
        /// Requests arrive twice and are executed twice; the second answer is ignored.
        Duplication(Duplication),
        /// A share of messages is held back, so that later ones overtake them.
        Reordering(Reordering),
        /// No message gets through, one way or both, until it is healed.
        Partition(Partition),
        /// Messages share a link of limited rate and buffer.
        Bandwidth(Bandwidth),
        /// A share of new calls fails because the service's name is not resolved.
        DnsFailure(DnsFailure),
        /// New calls are refused until a certificate, or a secret, is rotated.
        ExpiredCertificate(ExpiredCertificate),
        /// A new version is released (a bad deploy): one of `releases`, by its name, such as "shop v2".
        Deploy(Deploy),
        /// A component loses what it holds, by its name, such as "pages": a cache is cold, a queue empty, a table dropped.
        Flush(Flush),
    }
}

/// Something that breaks.
#[derive(Clone)]
pub struct Fault {
    /// What.
    pub disruption: Box<dyn Disrupt>,
    /// What its victims are.
    pub hits: Hits,
    /// Whether each injection is over at once.
    pub at_once: bool,
    /// Whether the control plane has to hear of its end.
    pub ends_by_command: bool,
    /// Where.
    pub target: Target,
    /// Where the messages come from that it concerns; everywhere, if it concerns messages at all.
    pub from: Target,
    /// When.
    pub schedule: Box<dyn Recur>,
    /// After how long each injection is healed; `None` is never.
    pub lasts: Option<SimDuration>,
    /// What heals it before that, if it happens.
    pub until: Option<Awaited>,
    /// Who does it, if it is people.
    pub people: Option<People>,
    /// What the chance of messages goes by: a hash of its name.
    pub identity: u64,
    /// What its victims are drawn with.
    pub rng: Rng,
    /// What its times are drawn with.
    pub times: Rng,
}

/// People who do something.
#[derive(Clone, Debug)]
pub struct People {
    /// How long they take to notice and to decide.
    takes: Sampler,
    /// Whether the control plane has to hear of it.
    command: bool,
}

/// All chaos of a world.
#[derive(Clone, Default)]
pub(crate) struct Chaos {
    faults: Table<FaultId, Fault>,
    /// Injections that are not healed, oldest first.
    active: Vec<Injection>,
    /// How many there were.
    injections: u32,
    /// What injections do to messages.
    links: Links,
    /// The checks of the steady state.
    steady: Table<CheckId, Watch>,
    /// Whether a broken check ends it all, and whether one has.
    guarded: bool,
    halted: bool,
    /// The settings that people have changed and not taken back, the last change last.
    changes: Vec<(InjectionId, people::Change)>,
    /// Services whose servers have ever been told to take in more or fewer than before.
    resized: BTreeSet<ServiceId>,
}

impl Chaos {
    /// What injections do to messages.
    pub(crate) fn links(&self) -> &Links {
        &self.links
    }

    /// Whether servers of a service may hold more than they take in now, since they once took in more.
    pub(crate) fn has_resized(&self, service: ServiceId) -> bool {
        self.resized.contains(&service)
    }

    /// Whether anything is checked.
    pub(crate) fn is_watched(&self) -> bool {
        !self.steady.is_empty()
    }
}

/// A factor that makes things worse.
fn check_factor(factor: f64) -> Result<(), SettingsError> {
    match factor.is_finite() && factor > 1.0 {
        true => Ok(()),
        false => Err(SettingsError::new(format_args!("a factor of {factor} makes nothing worse; it is more than 1"))),
    }
}

/// A share of something that is hit.
fn check_share(place: &str, share: sim_core::Ratio) -> Result<(), SettingsError> {
    match share {
        sim_core::Ratio::ZERO => Err(SettingsError::at(place, format_args!("none of them is hit by 0%"))),
        share if share > sim_core::Ratio::ONE => {
            Err(SettingsError::at(place, format_args!("{share} is more than all of them")))
        }
        _ => Ok(()),
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `BuildContext`")]
pub use self::BuildContext as Surroundings;
