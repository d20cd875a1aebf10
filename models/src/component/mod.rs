//! Components: parts of a system with state of their own that requests use: a cache, a queue, a lock.
//!
//! Each is a file here (a folder, where it is large) with its settings, state, events and readings, and a line in the
//! list below. The rest of the house knows none by name.
//!
//! A step that uses a component is a bracket around other steps: a task comes in, does them, and goes out. What that
//! means is the component's:
//!
//! | | coming in | going out | ending inside |
//! |---|---|---|---|
//! | cache | found: pass over the steps; not found: do them | keep the answer | an old answer, if there is one |
//! | queue, stream | leave a message, pass over | | |
//! | ledger | done before: pass over; not done: do it | remember it | |
//! | lock | wait for one's turn | let the next one in | the same |
//! | pool | wait for a connection | give it back | the same |
//! | mesh | fail if the server is out of threads | | |
//! | database | read, or write and wait until that is safe; begin a transaction | commit it | abort it |
//! | language model, batcher | wait for the answer | | |
//! | GPUs | wait for a model, before one uses it | let it go | the same |
//! | store | wait until its members have answered | give back a lock | the same |

pub mod cache;
pub mod database;
mod effect;
mod env;
mod ledger;
mod lock;
mod mesh;
pub mod model_server;
pub mod pool;
pub mod queue;
mod store;
pub mod stream;
mod timer;

use dyn_clone::DynClone;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, RequestRng, Seed, SettingsError, SimDuration, Time, strategies};

pub use cache::Cache;
pub use database::{Database, Migration};
pub use effect::{Effect, SideEffect};
pub use env::Env;
pub use ledger::Ledger;
pub use lock::Lock;
pub use mesh::Mesh;
pub use model_server::{Batcher, Gpus, Llm};
pub use pool::{PgBouncer, Pool};
pub use queue::Queue;
pub use store::{AtFollower, Store};
pub use stream::Stream;

use crate::council::{ConsensusGroup, CouncilSettings, RaftGroup};
pub use crate::ids::ComponentId;
use crate::ids::{EndpointId, ReplicaId, ReplicaSetId, ServiceId, SiteId, TaskId};
use crate::outcome::Outcome;
use crate::place::RegionId;
pub use crate::reading::{Kind, Reading};
use crate::requests::plan::Position;
use crate::requests::workload::Customer;

strategies! {
    /// What requests use besides services.
    pub enum Component: Settings {
        /// Answers by key: what is not there is fetched by the steps inside, and kept.
        Cache(Cache),
        /// Messages that consumers take when they are free; who publishes them does not wait.
        Queue(Queue),
        /// Records in partitions, each read in order by one of a group, as Kafka has it.
        Stream(Stream),
        /// What must not happen twice: a repetition of the same request is told so (idempotency keys).
        Ledger(Ledger),
        /// A lock or a semaphore: so many are inside at once, the others wait their turn.
        Lock(Lock),
        /// Connections that a program keeps open to another service, as HikariCP does: who needs one waits for it.
        Pool(Pool),
        /// A pool between programs and a database: clients share its connections, by the rules of PgBouncer.
        PgBouncer(PgBouncer),
        /// The data that the servers of a service keep: in shards, with copies that follow a leader or take turns.
        Database(Database),
        /// A language model on the GPUs of the servers that use it, by the rules of vLLM.
        Llm(Llm),
        /// Any other model, which answers many requests at once, by the rules of Triton's dynamic batcher.
        Batcher(Batcher),
        /// GPUs that several models share, by the rules of Ollama: who is asked for is loaded, and another goes if there is no room.
        Gpus(Gpus),
        /// Keys and values on several members that agree by Raft, as etcd keeps them.
        Store(Store),
        /// Servers that keep a thread for each other: a fleet that grows too large fails as a whole.
        Mesh(Mesh),
    }
}

/// What a component is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// What can be done with it. A step that does not say does the first.
    fn uses(&self) -> &'static [Use];

    /// The endpoints that it calls by itself: the field that names each, and "service/endpoint".
    fn calls(&self) -> Vec<(&'static str, &str)> {
        Vec::new()
    }

    /// What it tells of each of its shards.
    fn readings_of_shards(&self) -> &'static [Reading] {
        &[]
    }

    /// How it divides the servers that keep its data, if any do, and those are in so many regions.
    fn divides(&self, _regions: u16) -> Option<Division<'_>> {
        None
    }

    /// The service to whose servers it keeps connections open, if it does.
    fn connects_to(&self) -> Option<&str> {
        None
    }

    /// The component that it lives on, if it does: who uses it goes there before, with its place among all such guests for
    /// [a use](User::does).
    fn on(&self) -> Option<&str> {
        None
    }

    /// What it tells of each component that lives on it, behind their own readings. None can, if that is nothing.
    fn readings_of_guests(&self) -> &'static [Reading] {
        &[]
    }

    /// What it needs of GPUs, if it computes on any.
    fn footprint(&self) -> Option<Footprint> {
        None
    }

    /// The most requests that it answers in a second on one server, and how many seconds one takes at least, if that is known and they have so
    /// many tokens: in the prompt, in the answer.
    fn capacity(&self, _tokens: (f64, f64)) -> Option<(f64, f64)> {
        None
    }

    /// All that it tells of itself.
    fn readings(&self) -> &'static [Reading];

    /// Whether it tells requests apart by their keys.
    fn needs_keys(&self) -> bool {
        false
    }

    /// Whether it holds something that can get lost.
    fn has_contents(&self) -> bool {
        false
    }

    /// Whether there are backups of it.
    fn is_backed_up(&self) -> bool {
        false
    }

    /// Whether work piles up in it that others do later, by which they could be scaled.
    fn has_backlog(&self) -> bool {
        false
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// The members that keep it, if any do.
    fn group(&self) -> Option<&RaftGroup> {
        None
    }

    /// The running component; the settings have been checked.
    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel>;
}

/// What the surroundings offer to a component that is being built.
#[derive(Clone, Debug)]
pub struct BuildContext {
    /// A call site for each of [`Settings::calls`].
    pub sites: Vec<SiteId>,
    /// The services whose endpoints use it.
    pub users: Vec<ServiceId>,
    /// The service of [`Settings::connects_to`].
    pub connects_to: Option<ServiceId>,
    /// Who keeps its data, if anybody does.
    pub kept_by: Option<DataOwner>,
    /// The services that let it elect a leader.
    pub electorates: Vec<ServiceId>,
    /// The members of [`Settings::group`], each in its place.
    pub council: Option<CouncilSettings>,
    /// Those that live [on](Settings::on) it, in the order of their names.
    pub guests: Vec<Guest>,
    /// The root of its own chance.
    pub seed: Seed,
}

/// A component that lives on another.
#[derive(Clone, Copy, Debug)]
pub struct Guest {
    /// Which.
    pub id: ComponentId,
    /// How many readings it has of its own.
    pub readings: u8,
    /// What it needs.
    pub footprint: Footprint,
}

/// What a model needs of GPUs, as far as it can tell.
#[derive(Clone, Copy, Debug, Default)]
pub struct Footprint {
    /// How many of a server.
    pub gpus: u32,
    /// The share of their memory.
    pub memory: Option<Ratio>,
    /// How long it takes to load.
    pub load_time: Option<SimDuration>,
    /// How long it stays when nobody uses it, if not as long as others.
    pub keep_alive: Option<SimDuration>,
}

/// How the servers are divided that keep the data of a component.
#[derive(Clone, Copy, Debug)]
pub struct Division<'a> {
    /// Into how many shards.
    pub shards: u16,
    /// Whether each is in a region of its own.
    pub by_region: bool,
    /// How many servers each needs at least.
    pub copies_min: u32,
    /// Whether it needs so many in each region.
    pub each_region: bool,
    /// How many shards there have to be, as their leaders vote.
    pub shards_min: u16,
    /// The store that elects a leader of each, by its name.
    pub elected_by: Option<&'a str>,
}

/// The service whose servers keep the data of a component.
#[derive(Clone, Debug)]
pub struct DataOwner {
    /// Which.
    pub service: ServiceId,
    /// Its endpoints that change some of it.
    pub writes: Vec<EndpointId>,
    /// Where its servers are.
    pub regions: Vec<RegionId>,
}

/// One thing that can be done with a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// What a scenario file calls it.
    pub name: &'static str,
    /// Whether it is done around other steps.
    pub around_steps: bool,
    /// Another use that is done behind the last of them, if any is: an index in [`Settings::uses`].
    pub ends_with: Option<u8>,
}

impl Use {
    /// A step of its own.
    pub const fn step(name: &'static str) -> Use {
        Use { name, around_steps: false, ends_with: None }
    }

    /// Done around other steps.
    pub const fn around(name: &'static str) -> Use {
        Use { name, around_steps: true, ends_with: None }
    }

    /// The same, with another use behind those steps.
    pub const fn ending_with(self, does: u8) -> Use {
        Use { ends_with: Some(does), ..self }
    }
}

/// A running component. What it does to the world, it does through [`Env`].
pub trait ComponentModel: DynClone {
    /// A task comes to a step that uses it.
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission;

    /// A task has done the steps inside.
    fn leave(&mut self, _env: &mut Env<'_, '_>, _user: &AccessContext) {}

    /// A task has ended, as a step failed or its server died: while it waited to come in, or else inside.
    fn abandon(&mut self, _env: &mut Env<'_, '_>, _user: &AccessContext, _waited: bool) {}

    /// A step inside has failed. True if there is an answer all the same: the task goes on behind, with less than was asked for. An
    /// [errand](User::is_errand) needs none.
    fn fail(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _outcome: Outcome) -> bool {
        self.abandon(env, user, false);
        false
    }

    /// The time has come that it [asked for](Env::after), with this number.
    fn wake(&mut self, _env: &mut Env<'_, '_>, _number: u64) {}

    /// A [call of its own](Env::call) has ended, with this number.
    fn answered(&mut self, _env: &mut Env<'_, '_>, _number: u32, _outcome: Outcome) {}

    /// A replica's program begins to listen, stops to, or ends.
    fn changed(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId, _program: ProcessEvent) {}

    /// So many models compute by turns on a replica's GPUs from now on, this one among them; 0 if it is no longer in their memory.
    fn take_turns(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId, _models: u32) {}

    /// Shards that have nothing get their part of the data.
    fn reshard(&mut self, _env: &mut Env<'_, '_>) {}

    /// Somebody brings back the newest backup of its data from before what went wrong.
    fn restore(&mut self, _env: &mut Env<'_, '_>) {}

    /// Its data get the form that a version of a service needs. How long that takes from now on.
    fn migrate(&mut self, _env: &mut Env<'_, '_>, _version: ReplicaSetId, _how: &Migration) -> SimDuration {
        SimDuration::ZERO
    }

    /// Who reaches whom has changed, or whose program stands still.
    fn disturbed(&mut self, _env: &mut Env<'_, '_>) {}

    /// Which shard of its data a call is about, and who may answer it there.
    fn answers(&mut self, _env: &mut Env<'_, '_>, _ask: &RoutingQuery) -> (u16, EligibleReplicas) {
        (0, EligibleReplicas::Any)
    }

    /// The members that keep it, if any do.
    fn council(&self) -> Option<&ConsensusGroup> {
        None
    }

    /// The same, for what befalls them.
    fn council_mut(&mut self) -> Option<&mut ConsensusGroup> {
        None
    }

    /// Its members may have agreed on something, or something has befallen them.
    fn convene(&mut self, _env: &mut Env<'_, '_>) {}

    /// Whoever stayed connected to this replica is so no longer.
    fn cut(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId) {}

    /// What has begun and not ended by now: the reading that will tell how long it took, and how long it has taken already.
    fn unfinished(&self, _now: Time) -> Vec<(u8, SimDuration)> {
        Vec::new()
    }

    /// How much is left to be done of what was left with it.
    fn backlog(&self) -> u64 {
        0
    }

    /// All that it holds is lost.
    fn flush(&mut self, _env: &mut Env<'_, '_>) {}

    /// Panics unless it is consistent with itself; for tests.
    fn check(&self) {}

    /// Panics unless all is well again this long after the last trouble; for tests.
    fn check_recovered(&self, _now: Time, _long: SimDuration) {}
}

dyn_clone::clone_trait_object!(ComponentModel);

/// A task that uses a component.
#[derive(Clone, Copy, Debug)]
pub struct AccessContext {
    /// Which; an id that outlives its task names nobody.
    pub task: TaskId,
    /// What it does: an index in [`Settings::uses`].
    pub does: u8,
    /// Where it runs.
    pub replica: ReplicaId,
    /// The key of the request.
    pub key: u64,
    /// Whether nobody waits for it, as the component has [sent](Env::send) it.
    pub is_errand: bool,
    /// Whether what the steps inside have answered is wrong. Nobody can tell; so whoever keeps it gives it to others.
    pub is_wrong: bool,
    /// What all chance derives from that follows from this use.
    pub seed: RequestRng,
    /// The customer's request that it is part of: the same for every attempt, whoever tries again.
    pub(crate) request: RequestRng,
    /// On whose behalf.
    pub(crate) customer: Customer,
    /// Where the step is that uses the component.
    pub(crate) enter: Position,
}

/// What is asked of data.
#[derive(Clone, Copy, Debug)]
pub struct RoutingQuery {
    /// The key of the request.
    pub key: u64,
    /// The shard that is meant whatever the key is, if one is.
    pub shard: Option<u16>,
    /// What is called.
    pub endpoint: EndpointId,
    /// Where the customer is on whose behalf.
    pub home: RegionId,
}

/// Who may answer a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EligibleReplicas {
    /// Whom the balancer chooses.
    Any,
    /// Whom the balancer chooses, but none of these.
    AllBut(Vec<ReplicaId>),
    /// This one.
    Only(ReplicaId),
    /// Nobody.
    Nobody,
}

/// What has become of a replica's program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessEvent {
    /// It listens.
    Listens,
    /// It takes nothing new, and ends when it has done what it has.
    Leaves,
    /// It has ended, with all that was in its memory.
    Ended,
    /// A store has elected it.
    Leads,
    /// It leads no more.
    Follows,
}

/// What a task does that has come to a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The steps inside.
    GoIn,
    /// What comes behind them.
    PassOver,
    /// Nothing, until [`Env::resume`].
    Wait,
    /// It fails.
    Fail(Outcome),
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ComponentModel`")]
pub use self::ComponentModel as Bracket;

#[doc(hidden)]
#[deprecated(note = "renamed to `SideEffect`")]
pub use self::SideEffect as Deed;

#[doc(hidden)]
#[deprecated(note = "renamed to `BuildContext`")]
pub use self::BuildContext as Surroundings;

#[doc(hidden)]
#[deprecated(note = "renamed to `DataOwner`")]
pub use self::DataOwner as Keeper;

#[doc(hidden)]
#[deprecated(note = "renamed to `AccessContext`")]
pub use self::AccessContext as User;

#[doc(hidden)]
#[deprecated(note = "renamed to `Admission`")]
pub use self::Admission as Answer;

#[doc(hidden)]
#[deprecated(note = "renamed to `EligibleReplicas`")]
pub use self::EligibleReplicas as Answers;

#[doc(hidden)]
#[deprecated(note = "renamed to `RoutingQuery`")]
pub use self::RoutingQuery as Ask;

#[doc(hidden)]
#[deprecated(note = "renamed to `ProcessEvent`")]
pub use self::ProcessEvent as Program;
