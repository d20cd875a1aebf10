//! Load balancers, which choose the backend for each call.
//!
//! A balancer implements [`Balance`]. It chooses from [`Backends`], which holds what a real balancer would know:
//! weights, health, its own calls in flight, and delayed CPU and memory metrics. [`Pool`] keeps that state current,
//! applies passive health checks and outlier detection, and is the interface that the simulation uses. [`Balancer`]
//! lists the built-in algorithms.

mod alternative_calls;
mod anycast;
mod backends;
mod balancer_tree;
mod consistent_hash;
mod deadline_round_robin;
mod earliest_deadline_first;
mod exponential_decay;
mod fast_weighted_round_robin;
mod geo_dns;
mod geographic;
mod hash_table;
mod join_idle_queue;
mod least_connections;
mod least_connections_index;
mod load_buckets;
mod locality;
mod min_tree;
mod model_selection_bandit;
mod outliers;
mod passive_health;
mod peak_ewma;
mod pool;
mod power_of_choices;
mod prefix_cache_routing;
mod priorities;
mod proxy_limits_and_health_checks;
mod random;
mod region_routing;
mod regional_stats;
mod round_robin;
mod slow_start;
mod smooth_round_robin;
#[cfg(test)]
mod tests;
mod tiers;
mod weighted_score;

pub use alternative_calls::GroupState;
pub use alternative_calls::ServerGroup;
pub use anycast::Anycast;
pub use backends::Backends;
pub use consistent_hash::{ConsistentHash, Table};
pub use deadline_round_robin::DeadlineRoundRobin;
pub use fast_weighted_round_robin::FastWeightedRoundRobin;
pub use geo_dns::GeoDns;
pub use geographic::{Geographic, Regions};
pub use join_idle_queue::JoinIdleQueue;
pub use least_connections::{LeastConnections, Ties};
pub use locality::Locality;
pub use model_selection_bandit::BestModel;
pub use outliers::Outliers;
pub use passive_health::{FailureKind, PassiveHealth};
pub use peak_ewma::PeakEwma;
pub use pool::Pool;
pub use power_of_choices::{PowerOfChoices, Sampling};
pub use prefix_cache_routing::{CacheAware, Part, Router};
pub use priorities::Priorities;
pub use proxy_limits_and_health_checks::{Checks, Proxy};
pub use random::Random;
pub use round_robin::RoundRobin;
use sim_core::{Ratio, RequestRng, SettingsError, SimDuration, Time};
pub use slow_start::SlowStart;
pub use smooth_round_robin::SmoothWeightedRoundRobin;
pub use tiers::{Split, Tier, Tiers};
pub use weighted_score::Adaptive;

use crate::outcome::Outcome;
use crate::place::{Place, RegionId, ZoneId};
use crate::script::ScriptedBalancer;

/// The index of a backend in its pool. It is stable for the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackendId(pub u32);

impl BackendId {
    /// A sentinel ID that means "no backend". A call routed to it fails.
    pub const NOBODY: BackendId = BackendId(u32::MAX);

    /// Returns the index into the vectors of [`Backends`].
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// A load-balancing algorithm, which chooses a backend for each call.
///
/// Only [`pick`](Self::pick) is required, but most balancers should also implement [`duplicate`](Self::duplicate).
/// Install one with `models::world::World::set_balancer`. Take all randomness from
/// [`Choice::draws`], so that runs stay deterministic.
///
/// [`Pool`] calls [`changed`](Self::changed) before the first pick and before the first pick after any change. With
/// [`Follows::Calls`], it calls [`sent`](Self::sent) for every call that it sends, and [`settled`](Self::settled)
/// exactly once for each of them.
pub trait Balance {
    /// Returns how much the balancer needs to know about calls in flight. The default is [`Follows::Calls`]. The other
    /// values skip the per-call notifications, which makes the simulation faster.
    fn follows(&self) -> Follows {
        Follows::Calls
    }

    /// Returns the backend for this call, or `None` if there is no candidate.
    ///
    /// The result must satisfy [`Backends::is_candidate`] for [`Choice::tried`], and must not be `None` while a
    /// candidate exists. There are two exceptions: any in-service backend may be chosen from a group in [panic
    /// mode](Balance::panicking), and stale routing may lead to a region without candidates ([`GeoDns`], [`Anycast`]).
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId>;

    /// Returns what a call does when its backend is at the [`Proxy::maxconn`] limit. The default is
    /// [`WhenFull::Another`].
    fn when_full(&self) -> WhenFull {
        WhenFull::Another
    }

    /// Returns whether a call from `caller` that waits in the proxy's queue may take a free slot of `backend`. The
    /// default is true.
    fn allows(&self, _caller: Place, _backend: BackendId, _backends: &Backends) -> bool {
        true
    }

    /// Called after a call is sent. `backends` already counts it as in flight.
    fn sent(&mut self, _now: Time, _picked: Picked, _backends: &Backends) {}

    /// Called after a call ends. `backends` no longer counts it as in flight.
    fn settled(&mut self, _now: Time, _picked: Picked, _settled: &Settled, _backends: &Backends) {}

    /// Called after backends are added, or their availability, weights or metrics change. Resize per-backend state
    /// here.
    fn changed(&mut self, _now: Time, _backends: &Backends) {}

    /// For a balancer that chooses among groups, such as regions, returns the groups in Envoy's panic mode. All
    /// in-service backends of these groups receive traffic, even if ejected. The default is none.
    fn panicking(&self) -> &[BackendId] {
        &[]
    }

    /// Called when a backend returns to service, possibly as a different replica. Discard its statistics here.
    fn renewed(&mut self, _backend: BackendId) {}

    /// Returns an independent copy: `Some(Box::new(self.clone()))`. A run panics if it needs one and gets `None`.
    ///
    /// Each shard and each version of a service needs its own balancer, and so does a clone of a running simulation.
    fn duplicate(&self) -> Option<Box<dyn Balance>>;
}

impl Clone for Box<dyn Balance> {
    fn clone(&self) -> Self {
        self.duplicate().expect("Balance::duplicate must return Some(Box::new(self.clone()))")
    }
}

/// What a call does when its backend is at the [`Proxy::maxconn`] limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// The call goes to another backend with spare capacity, and queues only if there is none.
    Another,
    /// The call queues even if other backends have spare capacity, and takes the next slot that becomes free on any
    /// backend.
    Wait,
    /// The call queues for the chosen backend.
    WaitForIt,
}

/// How much a balancer needs to know about calls in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Follows {
    /// The balancer does not track calls. If it chooses among groups, such as regions, [`Backends::connections`] is not
    /// maintained for it.
    Nothing,
    /// The balancer needs only the numbers of calls in flight, in [`Backends::connections`].
    Connections,
    /// The balancer needs the numbers of calls in flight, and is notified of each call through [`Balance::sent`] and
    /// [`Balance::settled`].
    Calls,
}

/// The call for which a balancer chooses a backend.
#[derive(Debug)]
pub struct Choice<'a> {
    /// The request's key (see the workload's `keys`), which hashing balancers map to a backend.
    pub key: u64,
    /// The caller's region.
    pub region: RegionId,
    /// Backends that must not be chosen: those that a retry or hedge avoids, and those at their connection limit.
    pub tried: &'a [BackendId],
    /// The call's random number generator.
    pub draws: &'a mut RequestRng,
    /// The request's random identifier, which is the same for all its attempts. DNS routing derives the resolver from
    /// it.
    pub request: u64,
    via: u32,
    /// The caller's zone. For a caller outside any zone, this is a dummy ID that matches no backend.
    zone: ZoneId,
    /// Whether same-zone routing may reuse an already tried backend in the caller's zone instead of choosing one in
    /// another zone.
    may_repeat: bool,
}

impl<'a> Choice<'a> {
    /// Creates the choice for a request with a single attempt. The request identifier is taken from `rng`.
    pub fn new(key: u64, region: RegionId, tried: &'a [BackendId], rng: &'a mut RequestRng) -> Choice<'a> {
        Choice {
            key,
            region,
            tried,
            request: rng.number(),
            draws: rng,
            via: 0,
            zone: ZoneId(u16::MAX),
            may_repeat: false,
        }
    }

    /// Sets the caller's zone.
    #[inline]
    pub fn in_zone(self, zone: ZoneId) -> Choice<'a> {
        Choice { zone, ..self }
    }

    /// Sets whether same-zone routing may reuse a backend in `tried`. Pass true if those backends could serve the call,
    /// and a retry or hedge only prefers to avoid them.
    #[inline]
    pub fn repeatable(self, may_repeat: bool) -> Choice<'a> {
        Choice { may_repeat, ..self }
    }

    /// Sets the request identifier.
    #[inline]
    pub fn for_request(self, request: RequestRng) -> Choice<'a> {
        Choice { request: request.number(), ..self }
    }
}

/// The result of a pick. The caller keeps it and passes it to [`Pool::settle`] when the call ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Picked {
    /// The chosen backend.
    pub backend: BackendId,
    /// Which of several parallel balancers chose the backend; 0 if there is only one.
    via: u32,
}

/// The result of a call to a backend, as the balancer sees it.
#[derive(Clone, Copy, Debug)]
pub struct Settled {
    /// How the call ended. [`Outcome::Cancelled`] is not a failure of the backend.
    pub outcome: Outcome,
    /// The time from sending the call until it ended.
    pub latency: SimDuration,
    /// The caller's region.
    pub from: RegionId,
}

/// The parts of the scenario that [`Settings::build`] can use.
#[derive(Clone, Debug, Default)]
pub struct BuildContext {
    /// The pool's passive health check settings, if it has any.
    pub health: Option<PassiveHealth>,
    /// The region names, indexed by [`RegionId`].
    pub regions: Vec<String>,
    /// One-way network latency between regions, `distances[from][to]`, indexed by [`RegionId`].
    pub distances: Vec<Vec<SimDuration>>,
    /// The fraction of a prompt that calls with the same key have in common, if the service's language model caches
    /// prefixes.
    pub shared: Option<Ratio>,
}

/// The settings of a balancer: they validate themselves and build a [`Balance`].
pub trait Settings {
    /// Validates the settings and returns any error as `field: message`. The default accepts all settings.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::validation::from_check(self.check())
    }

    /// Returns the region names that the settings refer to, so that the scenario can check that they exist.
    fn regions(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Returns whether the balancer is or contains [`Tiers`]. Tiers cannot be nested, because a call records only one
    /// route through them.
    fn has_tiers(&self) -> bool {
        false
    }

    /// Builds the balancer. The settings must have been validated.
    fn build(&self, context: &BuildContext) -> Box<dyn Balance>;
}

crate::plugin::open_strategies! {
    /// The load-balancing algorithm that distributes calls over a service's replicas.
    ///
    /// Limitations: `RoundRobin`, `PeakEwma`, `CacheAware` and `BestModel` ignore the weights of groups, and a run
    /// warns about that.
    pub enum Balancer: Settings {
        /// Weighted random: picks a replica with probability proportional to its weight.
        Random(Random),
        /// Round robin: picks each replica in turn and ignores weights.
        RoundRobin(RoundRobin),
        /// Smooth weighted round robin, with nginx's ordering.
        SmoothWeightedRoundRobin(SmoothWeightedRoundRobin),
        /// Weighted round robin, with Envoy's earliest-deadline-first ordering.
        DeadlineRoundRobin(DeadlineRoundRobin),
        /// Weighted round robin, with HAProxy's ordering.
        FastWeightedRoundRobin(FastWeightedRoundRobin),
        /// Least connections: picks the replica with the fewest calls in flight per unit of weight.
        LeastConnections(LeastConnections) => "use least-connections load balancing",
        /// Envoy priority levels: traffic spills over to the next regions as `outliers` ejects replicas.
        Priorities(Priorities),
        /// Join-Idle-Queue: picks an idle replica, or a weighted random one if none is idle.
        JoinIdleQueue(JoinIdleQueue),
        /// Power of two choices (P2C): picks the least loaded of a few randomly sampled replicas.
        PowerOfChoices(PowerOfChoices) => "use power-of-two-choices load balancing",
        /// Peak EWMA: picks the replica with the lowest expected latency, given its calls in flight.
        PeakEwma(PeakEwma) => "use peak EWMA load balancing",
        /// Picks the replica with the lowest weighted score over CPU, memory, latency, errors and connections.
        Adaptive(Adaptive),
        /// Consistent hashing: requests with the same key go to the same replica.
        ConsistentHash(ConsistentHash),
        /// Prefix-cache-aware routing for language models, as in SGLang: picks the longest prompt prefix match.
        CacheAware(CacheAware),
        /// Geographic routing to the nearest available region, or by region weights.
        Geographic(Geographic),
        /// Geographic DNS routing: clients keep using a region until their resolver's record expires.
        GeoDns(GeoDns),
        /// Anycast routing to the nearest region, with failover in seconds.
        Anycast(Anycast),
        /// Multi-tier load balancing, such as DNS, then global balancers, then regional balancers.
        Tiers(Tiers),
        /// Your own rule: a script that returns the replica for each call.
        Script(ScriptedBalancer),
        /// A multi-armed bandit that learns which model (backend) most often returns a correct response in time.
        BestModel(BestModel),
    }
}
