//! What a scenario file may say: every field, its default and its unit.
//!
//! This is the one place where defaults stand; `gameday explain` prints them resolved. Names are
//! given once and nested where they belong; maps keep the file's order.

mod actions;
mod chaos;
mod cluster;
mod derived;
mod expect;
mod levers;
mod monitoring;
mod pipeline;
mod release;
mod search;
mod steps;
mod task;

use indexmap::IndexMap;
use models::balance::{Balancer, Outliers, PassiveHealth, Proxy};
use models::component::Component;
pub use models::council::RaftGroup;
use models::network::{NetworkSettings, Region};
use models::pod::budget::DisruptionBudget;
use models::policy::CallPolicy;
use models::requests::tokens::Tokens;
use models::rollout::Rollout;
use models::scale::Autoscaler;
use models::service::{Discipline, Memory, Shedding};
use models::traffic::{Arrivals, Clients, Profile, Users, Visit};
use schema_derive::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sim_core::strategy::CandidateChange;
use sim_core::{Keys, Ratio, SimDuration};

pub use actions::Action;
pub use chaos::{Fault, InjectionSpec, SteadyState, Target};
pub use cluster::{Cluster, ControlPlane, Neighbour, NodePool, Pod, PoolScale, Probes, Reserved, Scope, Spot, Spread};
pub use derived::{by_name, split_reference};
pub use expect::{Bound, During, Expect, LIMIT_DEFAULT};
pub use monitoring::{Anomaly, BOUNDS_MILLIS, BurnRates, METRICS, Monitoring, Propagation, Silence, Slo};
pub use pipeline::{Pipeline, Team};
pub use release::{Leak, Release, UnderLoad, Version, When};
pub use search::Search;
pub use steps::{Call, Key, Short, Step, Usage, Way, walk};
pub use task::Task;

/// A system, its traffic and how long to watch it.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// What it is called in reports.
    pub name: String,
    /// What to look at; may be empty.
    #[serde(default)]
    pub description: String,
    /// How much virtual time one replication covers.
    pub duration: SimDuration,
    /// Time at the start that no figure includes, while the system fills up. Default none.
    #[serde(default)]
    pub warm_up: SimDuration,
    /// The root of all chance. Default 1.
    #[serde(default = "one::<u64>")]
    pub seed: u64,
    /// Independent runs, each with its own chance. Default 1.
    #[serde(default = "one::<u32>")]
    pub replications: u32,
    /// Step of all series, and how often gauges are read. Default about 1/300 of the duration, rounded.
    pub sample_every: Option<SimDuration>,
    /// Where things can be. Default one nameless region, with no distances at all.
    #[serde(default)]
    pub regions: IndexMap<String, Region>,
    /// How long messages take. Default no time at all without regions, otherwise by distance.
    pub network: Option<NetworkSettings>,
    /// How the cluster works that runs it all. Default as Kubernetes does.
    pub cluster: Option<Cluster>,
    /// The machines that pods run on, pool by pool. Default each pod has one of its own.
    #[serde(default)]
    pub nodes: IndexMap<String, NodePool>,
    /// What serves.
    pub services: IndexMap<String, Service>,
    /// What requests use besides services, by name: caches, queues, locks. Default nothing.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub components: IndexMap<String, Component>,
    /// Policies that go together, by a name of their own: `Bundle("payments")` puts them around a call.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub bundles: IndexMap<String, Vec<CallPolicy>>,
    /// Who asks.
    pub workloads: IndexMap<String, Workload>,
    /// What breaks. Default nothing.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// What people do about it, or make worse. Default nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<Action>,
    /// What should hold. Default nothing.
    #[serde(default)]
    pub expect: Vec<Expect>,
    /// What is released meanwhile. Default nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<Release>,
    /// How changes get from teams to production, by name. Default nobody pushes.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub pipelines: IndexMap<String, Pipeline>,
    /// What shall be so whatever breaks, by name. Default nothing is checked.
    #[serde(default)]
    pub steady_state: IndexMap<String, SteadyState>,
    /// Whether all faults are healed, and none comes, once a check breaks while one is active. Default false.
    #[serde(default)]
    pub guard: bool,
    /// Who notices what breaks, and who is called. Default nobody.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Whether a run also tries the system by fifteen principles of resilience, each by what it does to customers. Default false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scorecard: bool,
    /// The bounds within which `gameday search` draws faults. Default three at most, each for two minutes at most.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    /// What it takes to have mended it, if it is a famous outage or a copy of one. Default it is no task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<Task>,
}

// A derived `clone` is `#[inline]`, so every calling crate would compile and optimise it for the whole schema.
impl Clone for Scenario {
    #[inline(never)]
    fn clone(&self) -> Scenario {
        Scenario {
            name: self.name.clone(),
            description: self.description.clone(),
            regions: self.regions.clone(),
            network: self.network.clone(),
            cluster: self.cluster.clone(),
            nodes: self.nodes.clone(),
            services: self.services.clone(),
            components: self.components.clone(),
            bundles: self.bundles.clone(),
            workloads: self.workloads.clone(),
            faults: self.faults.clone(),
            actions: self.actions.clone(),
            expect: self.expect.clone(),
            releases: self.releases.clone(),
            pipelines: self.pipelines.clone(),
            steady_state: self.steady_state.clone(),
            monitoring: self.monitoring.clone(),
            search: self.search.clone(),
            task: self.task.clone(),
            ..*self
        }
    }
}

/// The default of what is said in ones.
fn one<T: From<u8>>() -> T {
    T::from(1)
}

/// A service: replicas of one program behind a balancer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Service {
    /// How many replicas, all alike, spread evenly over `regions` and their zones. Default 1.
    pub replicas: Option<u32>,
    /// The regions it runs in. Default all.
    pub regions: Vec<String>,
    /// Replicas that are not all alike, instead of `replicas`.
    pub groups: Vec<Group>,
    /// Requests a replica serves at once; `None` for no limit. Default 4.
    pub workers: Option<u32>,
    /// Requests that may wait for a worker of a replica; more are refused. Default 1000.
    pub queue: u32,
    /// In which order they are served. Default Fifo.
    pub discipline: Discipline,
    /// What a server turns away to be in time for the others: `Waited("1s")`, `CoDel()`. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shedding: Option<Shedding>,
    /// When those whom a server turns away are told to come back (Retry-After); retries keep to it. Default it is not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<SimDuration>,
    /// Added to a request's work for each request already in service on the replica. Default none.
    pub contention: SimDuration,
    /// Connections that a replica can have, of clients who stay and of requests in hand (files, threads); more are refused.
    /// Default any number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// The memory of a replica, which balancers can look at. Default unknown: it reads 0 %.
    pub memory: Option<Memory>,
    /// The share of answers that are errors. Default 0%.
    pub error_rate: Ratio,
    /// Whether all replicas refuse connections. Default false.
    pub down: bool,
    /// What each replica asks of its machine, how it starts and ends.
    pub pod: Pod,
    /// What each replica is asked while it runs. Default nothing: who runs is taken to be ready.
    pub probes: Probes,
    /// How the number of replicas follows the load; with groups, each group's. Default None.
    #[serde(serialize_with = "plain_none")]
    pub autoscaler: Autoscaler,
    /// How many replicas may be missing on purpose, when nodes are emptied. Default any number.
    pub budget: Option<DisruptionBudget>,
    /// How calls are spread over the replicas. Default RoundRobin.
    pub balancer: Balancer,
    /// What the proxy in front of the replicas does besides choosing one, as HAProxy: a line of its own for those that take only so
    /// many requests, and health checks. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// When a failing backend is left alone for a while. Default never.
    pub health: Option<PassiveHealth>,
    /// When a backend that does far worse than the others is, as Envoy has it. Default never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outliers: Option<Outliers>,
    /// What it does with the trace that a request belongs to, where the monitoring has traces. Default HandsOn.
    #[serde(skip_serializing_if = "Propagation::hands_on")]
    pub tracing: Propagation,
    /// What the version that is there from the beginning is called. Default v1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// How it goes from one version to the next. Default Rolling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// What can be called, and the steps each takes.
    pub endpoints: IndexMap<String, Vec<Step>>,
}

impl Default for Service {
    fn default() -> Service {
        Service {
            replicas: None,
            regions: Vec::new(),
            groups: Vec::new(),
            workers: Some(4),
            queue: 1_000,
            discipline: Discipline::Fifo,
            shedding: None,
            retry_after: None,
            contention: SimDuration::ZERO,
            connections: None,
            memory: None,
            error_rate: Ratio::ZERO,
            down: false,
            pod: Pod::default(),
            probes: Probes::default(),
            autoscaler: Autoscaler::default(),
            budget: None,
            balancer: Balancer::RoundRobin(Default::default()),
            proxy: None,
            health: None,
            outliers: None,
            tracing: Propagation::default(),
            version: None,
            rollout: None,
            endpoints: IndexMap::new(),
        }
    }
}

impl Service {
    /// Changes worth trying of what is no strategy.
    fn levers(&self) -> Vec<CandidateChange> {
        let mut levers = Vec::new();
        if self.workers.is_none() {
            levers.push(CandidateChange::new("workers", 100, "at most 100 requests at once"));
        } else {
            // A line longer than its customers' patience serves them all too late.
            let shorter = [20, 100].into_iter().filter(|queue| *queue < self.queue);
            levers.extend(shorter.map(|queue| CandidateChange::new("queue", queue, format!("a queue of {queue}"))));
            if self.discipline == Discipline::Fifo {
                levers.push(CandidateChange::new("discipline", "Lifo", "newest first"));
            }
            if self.shedding.is_none() {
                levers.push(CandidateChange::new(
                    "shedding",
                    "CoDel()",
                    "turning some away when there is always a line",
                ));
            }
        }
        if let Some(maxconn) = self.proxy.and_then(|proxy| proxy.maxconn) {
            let more = maxconn.saturating_mul(2);
            levers.push(CandidateChange::new("proxy.maxconn", more, format!("{more} requests at once to each server")));
        }
        let health = match &self.health {
            None => CandidateChange::new("health", "(max_fails: 3)", "failing servers left alone for 10s"),
            Some(_) => CandidateChange::new("health", "None", "failing servers not left alone"),
        };
        levers.push(health.of_choice());
        if self.autoscaler.limits().is_none() {
            let more = |replicas: u32| replicas.saturating_add(replicas.div_ceil(2));
            let lever = |path: &str, replicas| {
                CandidateChange::new(path, more(replicas), format!("{} servers", more(replicas)))
            };
            levers.extend(self.replicas.map(|replicas| lever("replicas", replicas)));
            let groups = self.groups.iter().enumerate();
            levers.extend(groups.map(|(at, group)| lever(&format!("groups[{at}].replicas"), group.replicas)));
            // It goes by the processor that pods request.
            levers.extend(self.replicas.filter(|_| self.pod.cpu.is_some()).map(|replicas| {
                let most = replicas.saturating_mul(2);
                let scaled = format!("Hpa(min: {replicas}, max: {most}, cpu: \"70%\")");
                CandidateChange::new("autoscaler", scaled, format!("an autoscaler, up to {most} servers"))
            }));
        }
        levers
    }
}

/// Writes `None` as people do, not as the name of a variant that RON has to escape.
fn plain_none<S: Serializer>(autoscaler: &Autoscaler, serializer: S) -> Result<S::Ok, S::Error> {
    match autoscaler {
        Autoscaler::None(_) => serializer.serialize_none(),
        scaling => scaling.serialize(serializer),
    }
}

/// The same of a group, where `None` is a choice too: whatever the service says, it is not scaled.
fn plain_none_of_some<S: Serializer>(autoscaler: &Option<Autoscaler>, serializer: S) -> Result<S::Ok, S::Error> {
    plain_none(autoscaler.as_ref().expect("what is not there is skipped"), serializer)
}

fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Autoscaler>, D::Error> {
    Autoscaler::deserialize(deserializer).map(Some)
}

/// Replicas of a service that are alike.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// How many.
    pub replicas: u32,
    /// The region they run in. Default spread over the service's regions.
    pub region: Option<String>,
    /// Share of the traffic of each, relative to others, for balancers that weigh. Default 1.
    #[serde(default = "one::<u32>")]
    pub weight: u32,
    /// How much work each does in a unit of time. Default 1.0.
    #[serde(default = "one::<f64>")]
    pub speed: f64,
    /// The share of answers that are errors. Default the service's.
    pub error_rate: Option<Ratio>,
    /// Whether they refuse connections. Default false.
    #[serde(default)]
    pub down: bool,
    /// How their number follows the load. Default as the service says.
    #[serde(default, deserialize_with = "some", serialize_with = "plain_none_of_some")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaler: Option<Autoscaler>,
}

/// A stream of customers' requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Workload {
    /// The region the customers are in. Default the first.
    pub from: Option<String>,
    /// Customers in several regions, by weight, instead of `from`.
    pub origins: IndexMap<String, f64>,
    /// The endpoint they call, "service/endpoint".
    pub to: Option<String>,
    /// Several endpoints, by weight, instead of `to`.
    pub mix: IndexMap<String, f64>,
    /// How many requests arrive, over time.
    pub rate: Option<Profile>,
    /// How arrivals scatter around the rate, or where they are recorded. Default Poisson.
    pub arrivals: Arrivals,
    /// A fixed number of users who wait for their answers, instead of `rate`.
    pub users: Option<Users>,
    /// Clients who stay connected, instead of `rate`: they call `to` when they have no connection, and it is held by who answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<Clients>,
    /// What those do who come at that rate: how often they ask before they leave, waiting for each answer. Default once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visit: Option<Visit>,
    /// The keys that requests carry. Default each its own.
    pub keys: Option<Keys>,
    /// How long prompts are, for language models. Default (mean: 1155, cv: 0.96), as people chatted in Azure in 2023.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<Tokens>,
    /// How long the answers to them are. Default (mean: 211, cv: 0.77), likewise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<Tokens>,
    /// Which go first where the discipline is Priority; higher is first. Default 0.
    pub priority: u8,
    /// What surrounds each request, outermost first. Default nothing.
    pub policies: Vec<CallPolicy>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `InjectionSpec`")]
pub use self::InjectionSpec as Strike;
