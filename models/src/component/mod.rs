//! Components: stateful parts of a system that requests use, such as caches, queues and locks.
//!
//! Each component is one file or folder with its settings, state, events and metrics, plus one line in [`Component`].
//! To add one, implement [`Settings`] and [`ComponentModel`]. The rest of the simulator uses only these traits.
//!
//! A step that uses a component can contain nested steps. A task (one execution of an endpoint) enters the component,
//! runs the nested steps and leaves. Each component defines what that means:
//!
//! | Component | On entry | On leaving | On failure inside |
//! |---|---|---|---|
//! | cache | hit: skip the steps; miss: run them | cache the response | serve a stale response, if any |
//! | queue, stream | publish a message and continue | | |
//! | ledger | duplicate: skip the steps; otherwise run them | record the operation | |
//! | lock | wait for the lock | release it | release it |
//! | pool | wait for a connection | return it | return it |
//! | mesh | fail if the replica is out of threads | | |
//! | database | read, write until acknowledged, or begin a transaction | commit | abort |
//! | language model, batcher | wait for the response | | |
//! | GPUs | wait until the model is loaded | release the model | release the model |
//! | store | wait for the members' response | release a lock | release a lock |

pub mod cache;
pub mod database;
mod full_mesh_threads;
mod harm_metrics;
pub(crate) mod hosting;
mod idempotency_ledger;
pub(crate) mod kinds;
mod lock;
pub mod model_server;
pub mod pool;
pub(crate) mod properties;
pub mod queue;
pub(crate) mod raft_key_value_store;
mod remote_placement;
mod request_side_effects;
mod simulation_interface;
pub mod stream;
mod timer;

pub use self::raft_key_value_store::Store;
pub use cache::Cache;
use database::failover::clients::Client;
#[allow(clippy::disallowed_types, reason = "the released path")]
pub use database::{Database, Migration};
use dyn_clone::DynClone;
pub use full_mesh_threads::Mesh;
pub use gameday_algorithms::ids::ComponentId;
use gameday_algorithms::ids::{EndpointId, ReplicaId, ReplicaSetId, ServiceId, SiteId, TaskId};
pub use gameday_algorithms::metric_spec::{Kind, Reading};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
pub use harm_metrics::{HarmSignal, Names};
pub use idempotency_ledger::Ledger;
pub use lock::Lock;
pub use model_server::{Batcher, Gpus, Llm};
pub use pool::{PgBouncer, Pool};
pub use queue::Queue;
pub use raft_key_value_store::AtFollower;
pub use remote_placement::{Host, Location};
pub use request_side_effects::{Effect, SideEffect};
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, RequestRng, Seed, SettingsError, SimDuration, Time};
pub use simulation_interface::Env;
pub(crate) use simulation_interface::Transits;
pub use stream::Stream;

pub use self::hosting::settings::{Acks, PartitionReplication};
#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::kinds::Component;
use self::properties::Properties;
pub use self::properties::{
    CachedEntries, ComponentLimit, HolderLimit, HostedData, Inference, KeptConnections, MessageBroker, Primary,
    Properties as ComponentProperties, Relief,
};
use crate::consensus::{ConsensusGroup, ConsensusGroupSettings, RaftGroup};
use crate::requests::attribution::ReplicationLag;
use crate::requests::plan::Position;
use crate::requests::workload::RequestClient;

/// The settings of a component: what it offers, what it needs from the scenario, and how to build it.
///
/// Only [`uses`](Self::uses), [`readings`](Self::readings) and [`build`](Self::build) are required.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Returns the operations that steps can perform on the component. The first is the default.
    fn uses(&self) -> &'static [Use];

    /// Whether the operation with this index in [`uses`](Self::uses) leaves the component's data unchanged.
    fn only_reads(&self, operation: usize) -> bool {
        operation == 0
    }

    /// Returns the endpoints that the component calls itself, as pairs of the settings field and its `service/endpoint`
    /// value. Each gets a call site in [`BuildContext::sites`].
    fn calls(&self) -> Vec<(&'static str, &str)> {
        Vec::new()
    }

    /// Returns the metrics recorded per shard with [`Env::emit_for_shard`].
    fn readings_of_shards(&self) -> &'static [Reading] {
        &[]
    }

    /// Returns how the hosting service's replicas are divided into shards, given the number of regions that they span.
    /// `None` means that no service hosts the component's data.
    fn divides(&self, _regions: u16) -> Option<Division<'_>> {
        None
    }

    /// Returns the name of the service to which the component keeps connections open, if any.
    fn connects_to(&self) -> Option<&str> {
        None
    }

    /// Returns the name of the service whose memory holds the component's data, such as the server of a shared cache.
    /// This is for a service whose own endpoints do not use the component.
    fn server(&self) -> Option<&str> {
        None
    }

    /// Returns the endpoint on whose pods the component runs, if any. It must be the last of [`calls`](Self::calls).
    fn host_endpoint(&self) -> Option<&str> {
        None
    }

    /// Returns the name of the component that hosts this one, such as shared GPUs. A task enters the host before it
    /// enters this component. In the call to the host, [`AccessContext::does`] is this component's index among the
    /// hosted components.
    fn on(&self) -> Option<&str> {
        None
    }

    /// Returns the metrics that this component records for each component that it hosts (a guest). They are indexed
    /// after the guest's own metrics. If the list is empty, this component cannot host others.
    fn readings_of_guests(&self) -> &'static [Reading] {
        &[]
    }

    /// Returns the component's GPU requirements, if it uses GPUs.
    fn footprint(&self) -> Option<Footprint> {
        None
    }

    /// Estimates one replica's maximum throughput in requests per second, and its minimum latency in seconds. `tokens`
    /// holds a request's prompt and output token counts. Used for capacity warnings; `None` means unknown.
    fn capacity(&self, _tokens: (f64, f64)) -> Option<(f64, f64)> {
        None
    }

    /// Returns the component's metrics. [`Env::emit`] refers to them by index.
    fn readings(&self) -> &'static [Reading];

    /// Returns the kinds of harm that the component can suffer without failing a request, and the readings that show
    /// them. Runs report them as incidents. The default is none.
    fn harms(&self) -> Vec<HarmSignal> {
        Vec::new()
    }

    /// Whether the component depends on request keys. If so, validation requires a workload with `keys`.
    fn needs_keys(&self) -> bool {
        false
    }

    /// Whether the component holds data that a fault can destroy with [`ComponentModel::flush`].
    fn has_contents(&self) -> bool {
        false
    }

    /// Whether the component has backups for [`ComponentModel::restore`].
    fn is_backed_up(&self) -> bool {
        false
    }

    /// Whether the component has a [backlog](ComponentModel::backlog) on which an autoscaler can scale its consumers.
    fn has_backlog(&self) -> bool {
        false
    }

    /// Returns candidate changes to these settings, with paths relative to the component.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// Returns the settings of the Raft group that replicates the component, if it has one.
    fn group(&self) -> Option<&RaftGroup> {
        None
    }

    /// Returns the component's location if it is remote. A remote component runs outside the processes that use it, so
    /// network faults and outages affect it. The default is `None`. A component with a Raft [`group`](Self::group)
    /// takes its location from the group's members.
    fn location(&self) -> Option<&Location> {
        None
    }

    /// Returns how long a client waits to reach a remote component before [`ComponentModel::unreachable`] is called.
    /// The default is `None`: until TCP gives up, after about 15 minutes.
    fn client_timeout(&self) -> Option<SimDuration> {
        None
    }

    /// Describes the component to validation, analysis and the other commands.
    fn properties(&self) -> Properties {
        Properties::default()
    }

    /// Builds the running component from validated settings.
    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel>;
}

/// The parts of the scenario that a component needs in [`Settings::build`].
#[derive(Clone, Debug)]
pub struct BuildContext {
    /// One call site for each entry of [`Settings::calls`], in the same order.
    pub sites: Vec<SiteId>,
    /// The services whose endpoints use the component.
    pub users: Vec<ServiceId>,
    /// The service named by [`Settings::connects_to`].
    pub connects_to: Option<ServiceId>,
    /// The service that hosts the component's data, if [`Settings::divides`] or [`Settings::server`] returns a value.
    pub kept_by: Option<DataOwner>,
    /// The services that use the component for leader election.
    pub electorates: Vec<ServiceId>,
    /// The members of [`Settings::group`] and their locations.
    pub council: Option<ConsensusGroupSettings>,
    /// The components hosted [on](Settings::on) this one, sorted by name.
    pub guests: Vec<Guest>,
    /// The seed from which the component must derive all its random streams.
    pub seed: Seed,
}

/// A component that is hosted on another, such as a model on shared GPUs.
#[derive(Clone, Copy, Debug)]
pub struct Guest {
    /// The id of the hosted component.
    pub id: ComponentId,
    /// The number of the guest's own metrics. The host's metrics for the guest are indexed after them.
    pub readings: u8,
    /// The guest's GPU requirements.
    pub footprint: Footprint,
}

/// The GPU requirements of a model.
#[derive(Clone, Copy, Debug, Default)]
pub struct Footprint {
    /// The number of GPUs per replica.
    pub gpus: u32,
    /// The fraction of GPU memory that the model occupies, if known.
    pub memory: Option<Ratio>,
    /// The time to load the model, if known.
    pub load_time: Option<SimDuration>,
    /// How long the model stays loaded while idle. `None` uses the host's setting.
    pub keep_alive: Option<SimDuration>,
}

/// How the replicas that host a component's data are divided into shards.
#[derive(Clone, Copy, Debug)]
pub struct Division<'a> {
    /// The number of shards.
    pub shards: u16,
    /// Whether each shard is in its own region.
    pub by_region: bool,
    /// The minimum number of replicas per shard.
    pub copies_min: u32,
    /// Whether `copies_min` applies to each region.
    pub each_region: bool,
    /// The minimum number of shards, for failover in which the shards' leaders vote.
    pub shards_min: u16,
    /// The name of the `Store` component that elects each shard's leader, if any.
    pub elected_by: Option<&'a str>,
}

/// The service whose replicas host a component's data.
#[derive(Clone, Debug)]
pub struct DataOwner {
    /// The id of the service.
    pub service: ServiceId,
    /// The service's endpoints that write data.
    pub writes: Vec<EndpointId>,
    /// The regions in which the service has replicas.
    pub regions: Vec<RegionId>,
}

/// An operation that a step can perform on a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// The name of the operation in scenario files, as in `Use(of: "rows", to: "write")`.
    pub name: &'static str,
    /// Whether the operation has nested steps.
    pub around_steps: bool,
    /// The index in [`Settings::uses`] of an operation, such as a commit, that runs automatically after the last nested
    /// step.
    pub ends_with: Option<u8>,
}

impl Use {
    /// Creates an operation without nested steps.
    pub const fn step(name: &'static str) -> Use {
        Use { name, around_steps: false, ends_with: None }
    }

    /// Creates an operation with nested steps.
    pub const fn around(name: &'static str) -> Use {
        Use { name, around_steps: true, ends_with: None }
    }

    /// Sets the operation that runs after the nested steps. `does` is its index in [`Settings::uses`].
    pub const fn ending_with(self, does: u8) -> Use {
        Use { ends_with: Some(does), ..self }
    }
}

/// A running component. It acts on the simulation only through [`Env`].
///
/// Only [`enter`](Self::enter) is required. A task that is admitted to the nested steps ends its use with
/// [`leave`](Self::leave), [`fail`](Self::fail) or [`abandon`](Self::abandon). To keep runs deterministic, take
/// randomness only from [`BuildContext::seed`] and [`AccessContext::seed`].
pub trait ComponentModel: DynClone {
    /// Called when a task reaches a step that uses the component. Returns what the task does next.
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission;

    /// Called instead of [`enter`](Self::enter) when the request to a [remote](Settings::location) component fails with
    /// `outcome`. Returns what the task does next. The default fails it.
    fn unreachable(&mut self, _env: &mut Env<'_, '_>, _user: &AccessContext, outcome: Outcome) -> Admission {
        Admission::Fail(outcome)
    }

    /// Whether clients try again until their timeout if the server refuses connections, as Kafka's producers do.
    fn has_patient_clients(&self) -> bool {
        false
    }

    /// Called when a task has completed the nested steps.
    fn leave(&mut self, _env: &mut Env<'_, '_>, _user: &AccessContext) {}

    /// Called when a task ends early, because a step failed or its replica died. `waited` is true if the task was still
    /// waiting for admission, and false if it was in the nested steps.
    fn abandon(&mut self, _env: &mut Env<'_, '_>, _user: &AccessContext, _waited: bool) {}

    /// Called when a nested step fails. Return true to provide a fallback: the task then continues after the step with
    /// a degraded response. A [background task](AccessContext::is_errand) needs no fallback. The default calls
    /// [`abandon`](Self::abandon) and returns false.
    fn fail(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _outcome: Outcome) -> bool {
        self.abandon(env, user, false);
        false
    }

    /// Called when a timer set with [`Env::after`] fires, with the number given there.
    fn wake(&mut self, _env: &mut Env<'_, '_>, _number: u64) {}

    /// Called when a call made with [`Env::call`] ends, with the number given there.
    fn answered(&mut self, _env: &mut Env<'_, '_>, _number: u32, _outcome: Outcome) {}

    /// Like [`answered`](Self::answered), for a call to the [pods that host](Settings::host_endpoint) the component.
    fn host_answered(&mut self, _env: &mut Env<'_, '_>, _number: u32, _outcome: Outcome) {}

    /// Called before the run with the number of pods that [host](Settings::host_endpoint) the component.
    fn spread_over(&mut self, _pods: u32) {}

    /// Called on each lifecycle event of a replica's process, for the replicas of all services.
    fn changed(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId, _event: ProcessEvent) {}

    /// Called on a model hosted on shared GPUs when the number of models that time-share a replica's GPUs changes.
    /// `models` includes this model; 0 means that this model was unloaded.
    fn take_turns(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId, _models: u32) {}

    /// Called when an operator starts resharding: empty shards must take their share of the data.
    fn reshard(&mut self, _env: &mut Env<'_, '_>) {}

    /// Called when an operator restores the newest backup from before the data was lost or migrated.
    fn restore(&mut self, _env: &mut Env<'_, '_>) {}

    /// Starts the schema migration that a version of a service needs. Returns the least time until it completes.
    fn migrate(&mut self, _env: &mut Env<'_, '_>, _version: ReplicaSetId, _migration: &Migration) -> SimDuration {
        SimDuration::ZERO
    }

    /// Whether `replica` alone takes the writes of this component, or of one of its shards.
    fn is_primary(&self, _now: Time, _replica: ReplicaId) -> bool {
        false
    }

    /// Whether the migration of a version has started and not completed.
    fn is_migrating(&self, _version: ReplicaSetId) -> bool {
        false
    }

    /// Limits how long the migration of a version waits for its lock.
    fn set_lock_timeout(&mut self, _version: ReplicaSetId, _timeout: SimDuration) {}

    /// Called when network partitions, [`Env::is_up`] or [`Env::is_reachable`] may have changed, or when a replica is
    /// paused, resumed or changes speed.
    fn disturbed(&mut self, _env: &mut Env<'_, '_>) {}

    /// Routes a call to the service that hosts the data: returns the shard's index and the replicas that may serve it.
    fn answers(&mut self, _env: &mut Env<'_, '_>, _query: &RoutingQuery) -> (u16, EligibleReplicas) {
        (0, EligibleReplicas::Any)
    }

    /// Like [`answers`](Self::answers), for a client that may keep a connection of its own.
    fn route(&mut self, env: &mut Env<'_, '_>, query: &RoutingQuery, _client: Client) -> (u16, EligibleReplicas) {
        self.answers(env, query)
    }

    /// Called when an attempt that was [routed](Self::route) has failed.
    fn call_failed(&mut self, _now: Time, _query: &RoutingQuery, _client: Client, _outcome: Outcome) {}

    /// Called when a replica's CPU has done the work that the component gave it under this `id`.
    fn finish_cpu_work(&mut self, _env: &mut Env<'_, '_>, _id: u32) {}

    /// Called before the run for each operation that a step of the hosting service performs.
    fn prepare_for(&mut self, _operation: u8) {}

    /// Whether `replica` leads a shard that has a follower to which it can hand its leadership.
    fn can_switch_over(&self, _now: Time, _replica: ReplicaId) -> bool {
        false
    }

    /// Called when an operator asks `replica` to hand its leadership to another, if it has any.
    fn switch_over(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId) {}

    /// Whether `replica` is the leader of one of the component's shards, even if it cannot serve at the moment.
    fn is_leader(&self, _replica: ReplicaId) -> bool {
        false
    }

    /// Returns the Raft group that replicates the component, if it has one.
    fn council(&self) -> Option<&ConsensusGroup> {
        None
    }

    /// Returns the same group as [`council`](Self::council), for injecting faults into its members.
    fn council_mut(&mut self) -> Option<&mut ConsensusGroup> {
        None
    }

    /// Advances the Raft group to the current time and applies what it has committed. Called at the start of the run,
    /// and before and after a fault or operator action changes the group.
    fn convene(&mut self, _env: &mut Env<'_, '_>) {}

    /// Called when the pooled connections to this replica have been broken.
    fn cut(&mut self, _env: &mut Env<'_, '_>, _replica: ReplicaId) {}

    /// Returns the unfinished operations as pairs of a metric index and the time elapsed so far. This lets duration
    /// metrics include operations that have not ended.
    fn unfinished(&self, _now: Time) -> Vec<(u8, SimDuration)> {
        Vec::new()
    }

    /// Returns the number of unprocessed work items, such as messages, for autoscaling.
    fn backlog(&self) -> u64 {
        0
    }

    /// Returns the number of messages that publishers have yet to hand over to the component.
    fn buffered(&self) -> u64 {
        0
    }

    /// Returns how full the component's caches are, in entries or bytes.
    fn cached(&self) -> u64 {
        0
    }

    /// Returns the part of the [`backlog`](Self::backlog) that no consumer has received.
    fn undelivered(&self) -> u64 {
        self.backlog()
    }

    /// Returns how far the component's followers are behind their leaders. It is sampled to detect incidents.
    fn replication_lag(&self, _now: Time) -> ReplicationLag {
        ReplicationLag::default()
    }

    /// Whether the calls that this component makes with [`Env::call`] deliver messages. A consumer buffers messages
    /// even if its request queue is full, and rollout analysis counts them as requests.
    fn delivers_messages(&self) -> bool {
        false
    }

    /// Called when a fault destroys all data that the component holds.
    fn flush(&mut self, _env: &mut Env<'_, '_>) {}

    /// Panics if an internal invariant is broken. For tests.
    fn check(&self) {}

    /// Panics unless the component has recovered. `long` is the time since the last fault ended. For tests.
    fn check_recovered(&self, _now: Time, _long: SimDuration) {}
}

dyn_clone::clone_trait_object!(ComponentModel);

/// One task's use of a component.
#[derive(Clone, Copy, Debug)]
pub struct AccessContext {
    /// The id of the task. After the task ends, the id refers to no task.
    pub task: TaskId,
    /// The operation, as an index into [`Settings::uses`].
    pub does: u8,
    /// The replica on which the task runs.
    pub replica: ReplicaId,
    /// The key of the request.
    pub key: u64,
    /// Whether this is a background task started with [`Env::send`], for which no request waits.
    pub is_errand: bool,
    /// Whether the nested steps returned incorrect data that looks like a success. The simulated system cannot detect
    /// this. A component that stores the response must mark it as wrong, so that later requests that get it count as
    /// wrong too.
    pub is_wrong: bool,
    /// The random stream for all draws caused by this access to the component.
    pub seed: RequestRng,
    /// The identity of the original client request. It is the same for all attempts, whichever layer retries.
    pub(crate) request: RequestRng,
    /// The client that sent the original request.
    pub(crate) client: RequestClient,
    /// The position of the step that uses the component.
    pub(crate) enter: Position,
}

/// A call to a service that hosts data, to be routed by [`ComponentModel::answers`].
#[derive(Clone, Copy, Debug)]
pub struct RoutingQuery {
    /// The key of the request.
    pub key: u64,
    /// If the call fans out to every shard, the shard that this call targets. It overrides the shard of the key.
    pub shard: Option<u16>,
    /// The called endpoint.
    pub endpoint: EndpointId,
    /// The home region of the client that sent the original request.
    pub home: RegionId,
}

/// The replicas of a shard that may serve a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EligibleReplicas {
    /// Any replica that the load balancer chooses.
    Any,
    /// Any replica that the load balancer chooses, except these.
    AllBut(Vec<ReplicaId>),
    /// Only this replica.
    Only(ReplicaId),
    /// No replica, so the call fails.
    Nobody,
}

/// A lifecycle event of a replica's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessEvent {
    /// The process has started to accept requests.
    Listens,
    /// The process is shutting down gracefully: it accepts no new work and finishes what it has.
    Leaves,
    /// The process has exited, and its in-memory state is lost.
    Ended,
    /// A store has elected the replica as leader.
    Leads,
    /// The replica is no longer the leader.
    Follows,
}

/// What a task does next after it reaches a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Run the nested steps.
    GoIn,
    /// Skip the nested steps and continue after them.
    PassOver,
    /// Block until the component calls [`Env::resume`].
    Wait,
    /// Fail with this outcome.
    Fail(Outcome),
}
