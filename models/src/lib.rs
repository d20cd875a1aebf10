//! Models of a distributed system for gameday's deterministic discrete-event simulator.
//!
//! The crate models traffic, load balancers, resilience policies, services, data stores, Kubernetes, rollouts and
//! faults. A [`World`](world::World) holds them all and runs on [`sim_core::Sim`]. It reports what happens as
//! [`Fact`](world::Fact)s, from which observers in other crates compute metrics. Models read no files and no wall
//! clock: they take the simulated time as input and return effects.
//!
//! # Modules
//!
//! | Area | Modules |
//! |---|---|
//! | Simulation state, events and invariants | [`world`], [`check`] |
//! | Request path | [`traffic`], [`requests`], [`policy`], [`balance`], [`connection`], [`network`], [`service`] |
//! | Caches, queues, databases and other components | [`component`] |
//! | Kubernetes | [`cluster`], [`pod`], [`node`], [`schedule`], [`api`], [`self_healing`], [`amount`] |
//! | Autoscaling | [`scale`], [`cluster_autoscaler`] |
//! | Releases and CI/CD | [`rollout`], [`pipeline`], [`gitops`] |
//! | Consensus | [`raft`], [`consensus`] |
//! | Faults and operator actions | [`chaos`] |
//! | Strategies from other crates, and from scripts | [`plugin`], [`script`] |
//! | Shared types | [`outcome`], [`place`], [`metric_spec`], [`slots`] |
//!
//! # Extension traits
//!
//! Most strategies have two parts: a settings trait that validates and builds, and one of the traits below. To make a
//! strategy available in scenario files, add its settings type to the family's enum, or register it as a [`plugin`].
//!
//! | Strategy | Trait | Enum |
//! |---|---|---|
//! | Load balancer | [`balance::Balance`] | [`balance::Balancer`] |
//! | Call policy | [`policy::Policy`] | [`policy::CallPolicy`] |
//! | Rate limiter | [`policy::limit::Limit`] | [`policy::limit::Limiter`] |
//! | Concurrency estimator | [`policy::concurrency::Estimate`] | [`policy::concurrency::Estimator`] |
//! | Arrival process | [`traffic::Arrive`] | [`traffic::Arrivals`] |
//! | Fault | [`chaos::Disrupt`] | [`chaos::Disruption`] |
//! | Fault schedule | [`chaos::Recur`] | [`chaos::Schedule`] |
//! | Autoscaler | [`scale::Scale`] | [`scale::Autoscaler`] |
//!
//! The [`component`], [`rollout`], [`schedule`] and [`cluster_autoscaler`] modules define further strategy families.
//!
//! # Example
//!
//! This sends 10 req/s to one replica that takes 20 ms per request. Usually `gameday-engine` builds the world from
//! a scenario file.
//!
//! ```
//! use models::balance::{self, Balancer, Pool};
//! use models::network::Network;
//! use models::place::{Place, RegionId};
//! use models::requests::plan::{Plan, Step};
//! use models::requests::workload::{ArrivalStream, Shares, Source, Workload};
//! use models::service::{Discipline, ReplicaSettings, ServiceId, ServiceSettings};
//! use models::traffic::{self, Arrivals, Profile};
//! use models::world::World;
//! use sim_core::{Distribution, Rate, Recordings, Seed, Sim, SimDuration, Time};
//!
//! let mut plan = Plan::default();
//! let endpoint = plan.endpoint(ServiceId(0));
//! let work = Distribution::Constant(SimDuration::from_millis(20));
//! plan.define(endpoint, vec![Step::Work(work.sampler(&Recordings::default()))]);
//! let site = plan.site(endpoint, Vec::new());
//!
//! let mut world = World::new(Network::instant(), plan, SimDuration::from_secs(1));
//! let settings = ServiceSettings {
//!     identity: 0, workers: Some(1), queue: 10, discipline: Discipline::Fifo, contention: SimDuration::ZERO,
//!     connections: None, memory: None, proxy: None, shedding: None, retry_after: None,
//! };
//! let balancer = Balancer::RoundRobin(Default::default()).build(&balance::BuildContext::default());
//! let service = world.add_service(settings, Pool::new(balancer, None));
//! let replica = ReplicaSettings {
//!     place: Place::default(), speed: 1.0, gpu_speed: 1.0, error_rate: 0.0, down: false, defects: None,
//! };
//! world.add_replica(service, 1, 0, replica);
//!
//! let profile = Some(Profile::Constant(Rate::per_second(10.0)));
//! let context = traffic::BuildContext { profile, ..Default::default() };
//! let arrivals = Arrivals::Deterministic(Default::default()).build(&context);
//! world.add_workload(Workload::new(
//!     Source::Open(Box::new(ArrivalStream::new(arrivals, Seed::new(1).stream("arrivals")))),
//!     Seed::new(1).stream("requests"),
//!     Shares::new(&[(1.0, RegionId(0))]).unwrap(),
//!     Shares::new(&[(1.0, site)]).unwrap(),
//! ));
//!
//! let mut sim = Sim::new(world, ());
//! sim.prime(World::start);
//! sim.run_until(Time::ZERO + SimDuration::from_millis(1_050));
//! assert_eq!(sim.world().requests(), 10);
//! assert_eq!(sim.world().requests_in_flight(), 0);
//! ```

pub mod chaos;
pub mod check;
pub mod cluster;
pub mod component;
pub mod consensus;
pub mod cpu;
pub mod pipeline;
pub mod requests;
pub mod service;
#[cfg(test)]
mod test_settings;
pub mod world;

pub use gameday_algorithms::{
    amount, api, balance, cluster_autoscaler, connection, gitops, metric_spec, nemesis, network, node, outcome, place,
    plugin, pod, policy, queue_order, raft, rollout, scale, schedule, script, self_healing, slots, stateful, traffic,
};
