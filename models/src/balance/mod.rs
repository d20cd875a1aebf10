//! Load balancers: which backend gets the next call.
//!
//! A balancer sees [`Backends`] (what a real one would know: weights, health, its own connections,
//! delayed readings of CPU and memory) and answers with one of them. [`Pool`] keeps that knowledge
//! true, adds passive health, and is what the world talks to.

mod adaptive;
mod anycast;
mod backends;
mod cache_aware;
mod consistent_hash;
mod deadline_round_robin;
mod deadlines;
mod decay;
mod directions;
mod fast_weighted_round_robin;
mod geo_dns;
mod geographic;
mod hash_table;
mod health;
mod join_idle_queue;
mod least_connections;
mod levels;
mod memory;
mod min_tree;
mod outliers;
mod peak_ewma;
mod pool;
mod power_of_choices;
mod priorities;
mod proxy;
mod random;
mod ranks;
mod round_robin;
mod shared;
mod smooth;
mod tiers;
mod tree;

pub use adaptive::Adaptive;
pub use anycast::Anycast;
pub use backends::Backends;
pub use cache_aware::{CacheAware, Part, Router};
pub use consistent_hash::{ConsistentHash, Table};
pub use deadline_round_robin::DeadlineRoundRobin;
pub use fast_weighted_round_robin::FastWeightedRoundRobin;
pub use geo_dns::GeoDns;
pub use geographic::{Geographic, Regions};
pub use health::{FailureKind, PassiveHealth};
pub use join_idle_queue::JoinIdleQueue;
pub use least_connections::{LeastConnections, Ties};
pub use outliers::Outliers;
pub use peak_ewma::PeakEwma;
pub use pool::Pool;
pub use power_of_choices::{PowerOfChoices, Sampling};
pub use priorities::Priorities;
pub use proxy::{Checks, Proxy};
pub use random::Random;
pub use round_robin::RoundRobin;
pub(crate) use shared::cloneable;
pub use smooth::SmoothWeightedRoundRobin;
pub use tiers::{Split, Tier, Tiers};

use sim_core::{Ratio, RequestRng, SettingsError, SimDuration, Time, strategies};

use crate::outcome::Outcome;
use crate::place::RegionId;

/// A backend's index among its service's replicas; stable for the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackendId(pub u32);

impl BackendId {
    /// No backend: who is sent there is not served.
    pub const NOBODY: BackendId = BackendId(u32::MAX);

    /// The index into the vectors of [`Backends`].
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// Chooses a backend for each call.
///
/// [`Pool`] keeps the contract's other half: `changed` comes before the first pick and before the
/// first pick after any change. Who follows calls hears of each pick in a `sent`, and each `sent` meets
/// exactly one `settled`.
pub trait Balance {
    /// What it needs to know of calls under way; nobody tells it more.
    fn follows(&self) -> Follows {
        Follows::Calls
    }

    /// The backend for this call, or `None` if no backend is a candidate.
    ///
    /// Only backends for which [`Backends::is_candidate`] holds may be chosen (or, where a [part panics](Balance::panicking), any in
    /// service), and one of them must
    /// be whenever there is any, unless the caller was told to go where there is none ([`GeoDns`], [`Anycast`]).
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId>;

    /// What a call does whose backend is full, where each takes only so many.
    fn when_full(&self) -> WhenFull {
        WhenFull::Another
    }

    /// The picked call was sent; `backends` counts it already.
    fn sent(&mut self, _now: Time, _picked: Picked, _backends: &Backends) {}

    /// A call ended; `backends` no longer counts it.
    fn settled(&mut self, _now: Time, _picked: Picked, _settled: &Settled, _backends: &Backends) {}

    /// Backends were added, opened or closed, or weights or readings changed.
    fn changed(&mut self, _now: Time, _backends: &Backends) {}

    /// Of balancers above others: the parts of which all that is in service is asked, healthy or not.
    fn panicking(&self) -> &[BackendId] {
        &[]
    }

    /// A backend came into service, perhaps as another server than it was before: what is remembered
    /// of its calls is of another time.
    fn renewed(&mut self, _backend: BackendId) {}

    /// An independent copy, usually `Some(Box::new(self.clone()))`.
    ///
    /// Each shard and each version of a service has its own balancer, and so does a clone of a running world. With the
    /// default, `None`, they all share this one instance and its state, and a warning is printed when that happens.
    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        None
    }
}

/// # Panics
///
/// If the balancer does not implement [`Balance::duplicate`].
impl Clone for Box<dyn Balance> {
    fn clone(&self) -> Self {
        self.duplicate()
            .expect("to clone a boxed balancer, implement Balance::duplicate as Some(Box::new(self.clone()))")
    }
}

/// What a call does whose backend is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// It goes to another that has room.
    Another,
    /// It waits for any of them.
    Wait,
    /// It waits for that one.
    WaitForIt,
}

/// What a balancer needs to know of calls under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Follows {
    /// Nothing.
    Nothing,
    /// How many there are to each backend, when it picks.
    Connections,
    /// Each one: that it was sent, and how it ended.
    Calls,
}

/// What a balancer knows of the call it places.
#[derive(Debug)]
pub struct Choice<'a> {
    /// The call's key, for hashing balancers.
    pub key: u64,
    /// The region the call comes from.
    pub region: RegionId,
    /// Backends this call was sent to before and shall not be sent to again.
    pub tried: &'a [BackendId],
    /// The call's own randomness.
    pub draws: &'a mut RequestRng,
    /// The number of the request that it is part of, the same each time it is tried. Names are looked up by that.
    pub request: u64,
    via: u32,
}

impl<'a> Choice<'a> {
    /// A call to place, of a request that is tried once.
    pub fn new(key: u64, region: RegionId, tried: &'a [BackendId], draws: &'a mut RequestRng) -> Choice<'a> {
        Choice { key, region, tried, request: draws.number(), draws, via: 0 }
    }

    /// The same, of this request.
    #[inline]
    pub(crate) fn of(self, request: RequestRng) -> Choice<'a> {
        Choice { request: request.number(), ..self }
    }
}

/// Where a call was sent: kept by the caller, and handed back when the call ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Picked {
    /// The backend.
    pub backend: BackendId,
    /// Which of several balancers side by side chose it; 0 where there is only one.
    via: u32,
}

/// How a call to a backend ended, as the balancer sees it.
#[derive(Clone, Copy, Debug)]
pub struct Settled {
    /// The end.
    pub outcome: Outcome,
    /// From sending to the end.
    pub latency: SimDuration,
    /// The region the call came from.
    pub from: RegionId,
}

/// What the surroundings offer to a balancer that is being built.
#[derive(Clone, Debug, Default)]
pub struct BuildContext {
    /// How the pool judges backends by their failures, if it does.
    pub health: Option<PassiveHealth>,
    /// The regions' names, indexed by [`RegionId`].
    pub regions: Vec<String>,
    /// One-way network latency between regions, `distances[from][to]`, indexed by [`RegionId`].
    pub distances: Vec<Vec<SimDuration>>,
    /// How much of their texts calls with the same key have in common, where models read that only once.
    pub shared: Option<Ratio>,
}

/// What a balancer is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// The names of the regions that they speak of, which must exist.
    fn regions(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Whether this is a fleet in tiers, or holds one: its calls carry the mark of their way.
    fn has_tiers(&self) -> bool {
        false
    }

    /// The running balancer; the settings have been checked.
    fn build(&self, surroundings: &BuildContext) -> Box<dyn Balance>;
}

strategies! {
    /// How a service spreads its calls.
    pub enum Balancer: Settings {
        /// Any backend, in proportion to its weight.
        Random(Random),
        /// Each backend in turn; weights are ignored.
        RoundRobin(RoundRobin),
        /// Each in turn in proportion to its weight, evenly interleaved, in nginx's order.
        SmoothWeightedRoundRobin(SmoothWeightedRoundRobin),
        /// Each in turn in proportion to its weight, in Envoy's order.
        DeadlineRoundRobin(DeadlineRoundRobin),
        /// Each in turn in proportion to its weight, in HAProxy's order.
        FastWeightedRoundRobin(FastWeightedRoundRobin),
        /// The backend with the fewest calls in flight for its weight.
        LeastConnections(LeastConnections) => "fewest calls in flight first",
        /// Regions in order of priority: the next is asked as `outliers` takes servers out of the one before (Envoy).
        Priorities(Priorities),
        /// Any idle backend; if none is, any in proportion to its weight.
        JoinIdleQueue(JoinIdleQueue),
        /// The less loaded of a few backends drawn at random.
        PowerOfChoices(PowerOfChoices) => "the less busy of two",
        /// The backend that should answer soonest, by remembered latency and calls in flight.
        PeakEwma(PeakEwma) => "whoever should answer soonest",
        /// The lowest of a weighted score over CPU, memory, latency, errors and connections.
        Adaptive(Adaptive),
        /// The same key to the same backend, by consistent hashing.
        ConsistentHash(ConsistentHash),
        /// Whoever was sent the longest part of the same text, for language models (sglang).
        CacheAware(CacheAware),
        /// The nearest region with open backends, or regions by weight; inside, another balancer.
        Geographic(Geographic),
        /// DNS answers with a region, and customers go by that until their resolver asks again.
        GeoDns(GeoDns),
        /// Routes lead to the nearest region, and away from a lost one within seconds; inside, another balancer.
        Anycast(Anycast),
        /// Balancers above balancers, as DNS above global above regional ones.
        Tiers(Tiers),
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `BuildContext`")]
pub use self::BuildContext as Surroundings;
