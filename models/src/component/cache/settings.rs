//! The settings and metrics of a cache.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Distribution, SettingsError, SimDuration, metric};

use super::{Caches, Coalesce, Eviction, Lru};
use crate::component::properties::{CachedEntries, Properties};
use crate::component::{BuildContext, ComponentModel, HarmSignal, Kind, Location, Reading, Settings, Use};

/// A cache of responses, keyed by request key. On a miss, the nested steps fetch the response.
///
/// Limitations: entries are keyed by the request's key alone, so each kind of response needs its own cache. They count
/// towards the memory of a process only with `host` and `bytes`. A `shared` cache stores a response in no time, and
/// does so even while an `Errors` fault fails its reads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cache {
    /// Capacity in entries. Cannot be combined with `bytes`. Default: 10000, unless `bytes` is set.
    #[serde(default)]
    pub entries: Option<u64>,
    /// Capacity in bytes, with entry sizes given by `entry`. Default: capacity is counted in `entries`.
    /// Upstream: Redis `maxmemory`.
    #[serde(default)]
    pub bytes: Option<Bytes>,
    /// Entry size distribution. Requires `bytes`. Default: 1KiB per entry.
    #[serde(default)]
    pub entry: Size,
    /// Eviction policy, applied when the cache is full. Default: `Lru`. Upstream: Redis `maxmemory-policy`.
    #[serde(default = "lru")]
    pub eviction: Eviction,
    /// Time to live (TTL) of an entry. Default: entries never expire. Upstream: nginx `proxy_cache_valid`.
    #[serde(default)]
    pub ttl: Option<SimDuration>,
    /// Whether each hit restarts the entry's `ttl`. Default: false. Upstream: Caffeine `expireAfterAccess`.
    #[serde(default)]
    pub expire_after_access: bool,
    /// Whether expired entries free their space immediately, instead of when they are requested or evicted. Default:
    /// false.
    #[serde(default)]
    pub purge_expired: bool,
    /// Whether all replicas share one cache. Otherwise each replica has its own, which is reset when its process
    /// restarts. The replicas of a database shard always share a cache, which survives while any of them is up.
    /// Default: false.
    #[serde(default)]
    pub shared: bool,
    /// Where a `shared` cache runs. An outage at that location empties the cache. Default: across the zones of its
    /// users' first region.
    #[serde(default, skip_serializing_if = "Location::is_default")]
    pub location: Location,
    /// Endpoint of the service whose pods hold a `shared` cache, as "service/endpoint". The keys are spread over the
    /// pods, and a pod that exits loses its share. Each lookup, and each entry that is stored, runs the endpoint on the
    /// pod of its key. The capacity is that of all pods together. Default: a managed service without limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Number of connections that each calling replica keeps open to each pod of the `host`, such as one for each
    /// worker of PHP-FPM. They count towards that service's `connections`. Default: only lookups in progress count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// Service whose memory holds a `shared` cache, such as a Memcached Deployment. The whole cache is emptied when a
    /// process of that service exits, unless the service hosts a database and another replica of the same shard is up.
    /// Using the cache does not call the service; add a `Call` step for that. Losing one shard of that service also
    /// empties the whole cache. Default: no service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// How long a request waits for a `shared` cache that is slow or unreachable. Default: 1s.
    /// Upstream: `read_timeout` of the Redis cache store in Rails 7.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<SimDuration>,
    /// Whether a request fails if a `shared` cache times out or returns an error. Default: false, which treats that as
    /// a miss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// Cache warming: the number of most popular keys that are in the cache when the run starts, and that are loaded
    /// again after a flush or a restart. One background task then fetches them one by one with the nested steps.
    /// Default: 0.
    #[serde(default)]
    pub warm: u64,
    /// The number of most popular keys that are in the cache when the run starts. Unlike `warm`, they do not return after
    /// a flush or a restart. With `ttl`, they expire evenly over the first `ttl`. Default: 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub preloaded: u64,
    /// Request coalescing: how a miss waits for a fetch of the same key that is already in flight. Default: every miss
    /// fetches.
    #[serde(default)]
    pub coalesce: Option<Coalesce>,
    /// How long after expiry an entry is still served while it is refreshed. Default: 0s.
    /// Upstream: HTTP Cache-Control `stale-while-revalidate`.
    #[serde(default)]
    pub stale_while_revalidate: SimDuration,
    /// Whether a stale entry is refreshed in the background, if a worker is free. If false, the request that finds the
    /// stale entry fetches it, and only other requests get the stale response meanwhile. Default: true.
    /// Upstream: nginx `proxy_cache_background_update`.
    #[serde(default = "yes")]
    pub background_update: bool,
    /// How long after expiry an entry is still served if the fetch fails. Every kind of failure counts, as in RFC 5861.
    /// Since 1.19.3, nginx ignores that header for an error status, unless `proxy_cache_use_stale` lists the status.
    /// Default: 0s. Upstream: HTTP Cache-Control `stale-if-error`.
    #[serde(default)]
    pub stale_if_error: SimDuration,
    /// Negative caching: how long a failed fetch is cached. Requests for the key fail immediately during that time.
    /// Default: failures are not cached.
    #[serde(default)]
    pub negative_ttl: Option<SimDuration>,
    /// Write-behind delay: how long a write may be buffered, and merged with later writes to its key, before it is sent
    /// to the origin. The request does not wait, and buffered writes are lost if the process dies. Default:
    /// write-through.
    #[serde(default)]
    pub write_behind: Option<SimDuration>,
}

/// Size distribution of cache entries. A given key always has the same size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Size {
    /// All entries have this size.
    Constant(Bytes),
    /// Log-normal sizes: most entries are small and a few are large.
    LogNormal {
        /// Mean entry size.
        mean: Bytes,
        /// Coefficient of variation: the standard deviation divided by the mean.
        cv: f64,
    },
}

impl Default for Size {
    fn default() -> Size {
        Size::Constant(Bytes::new(1024))
    }
}

impl Size {
    fn mean(self) -> u64 {
        match self {
            Size::Constant(mean) | Size::LogNormal { mean, .. } => mean.count(),
        }
    }

    /// The size distribution, encoded as durations of one nanosecond per byte.
    pub(super) fn distribution(self) -> Distribution {
        let span = |bytes: Bytes| SimDuration::from_nanos(bytes.count());
        match self {
            Size::Constant(size) => Distribution::Constant(span(size)),
            Size::LogNormal { mean, cv } => Distribution::LogNormal { mean: span(mean), cv },
        }
    }
}

fn lru() -> Eviction {
    Eviction::Lru(Lru::default())
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

fn yes() -> bool {
    true
}

pub(super) const INVALIDATE: u8 = 1;
pub(super) const WRITE: u8 = 2;

pub(super) const HIT_RATIO: u8 = 0;
pub(super) const EVICTED: u8 = 1;
pub(super) const STALE: u8 = 2;
pub(super) const COALESCED: u8 = 3;
pub(super) const UNWRITTEN: u8 = 4;
pub(super) const WRITES_LOST: u8 = 5;

const READINGS: [Reading; 6] = [
    Reading { name: "hit_ratio", kind: Kind::Share, better: Better::Higher },
    Reading { name: "evicted", kind: Kind::Count("entries"), better: Better::Neither },
    Reading { name: metric::STALE, kind: Kind::Count("answers"), better: Better::Neither },
    Reading { name: "coalesced", kind: Kind::Count("requests"), better: Better::Neither },
    Reading { name: "unwritten", kind: Kind::Level("writes"), better: Better::Neither },
    Reading { name: metric::LOST, kind: Kind::Loss("writes"), better: Better::Lower },
];
/// A cache without coalescing, stale responses or write-behind reports only this many metrics from the start of
/// `READINGS`.
const PLAIN: usize = 2;

const ENTRIES: u64 = 10_000;
/// The maximum number of entries that `warm` and `preloaded` may create in a scenario. Each takes about 30 bytes.
pub const FILLED_MAX: u64 = 20_000_000;
pub(super) const TIMEOUT: SimDuration = SimDuration::from_secs(1);

impl Cache {
    /// The capacity in bytes or entries, and the number of entries of mean size that fit.
    pub(crate) fn capacity(&self) -> (u64, u64) {
        match self.bytes {
            Some(bytes) => (bytes.count(), (bytes.count() / self.entry.mean()).max(1)),
            None => (self.entries.unwrap_or(ENTRIES), self.entries.unwrap_or(ENTRIES)),
        }
    }

    fn keeps_stale(&self) -> bool {
        self.stale_while_revalidate > SimDuration::ZERO || self.stale_if_error > SimDuration::ZERO
    }
}

impl Settings for Cache {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.entries == Some(0), "entries", "must be at least 1");
        refuse!(self.bytes == Some(Bytes::new(0)), "bytes", "must be at least 1B");
        refuse!(self.entries.is_some() && self.bytes.is_some(), "bytes", "cannot be combined with `entries`");
        refuse!(
            self.bytes.is_none() && self.entry != Size::default(),
            "entry",
            "requires `bytes`; a capacity in `entries` ignores sizes"
        );
        refuse!(self.entry.mean() == 0, "entry", "must be at least 1B");
        self.entry.distribution().validate().map_err(|error| error.under("entry"))?;
        self.eviction.validate().map_err(|error| error.within("eviction"))?;
        refuse!(self.ttl == Some(SimDuration::ZERO), "ttl", "must be greater than 0s");
        let (_, entries) = self.capacity();
        refuse!(self.warm > entries, "warm", "must not exceed the capacity of {entries} entries");
        refuse!(self.preloaded > entries, "preloaded", "must not exceed the capacity of {entries} entries");
        refuse!(self.timeout == Some(SimDuration::ZERO), "timeout", "must be greater than 0s");
        if !self.shared {
            let message = "requires `shared: true`; otherwise the cache is in each replica's process";
            refuse!(!self.location.is_default(), "location", "{message}");
            refuse!(self.host.is_some(), "host", "{message}");
            refuse!(self.server.is_some(), "server", "{message}");
            refuse!(self.timeout.is_some(), "timeout", "{message}");
            refuse!(self.required, "required", "{message}");
        }
        refuse!(self.connections == Some(0), "connections", "must be at least 1");
        refuse!(self.connections.is_some() && self.host.is_none(), "connections", "requires a `host`");
        if self.host.is_some() {
            refuse!(!self.location.is_default(), "location", "cannot be combined with `host`");
            refuse!(self.server.is_some(), "server", "cannot be combined with `host`");
        }
        if self.ttl.is_none() {
            let message = "requires `ttl`; without it, entries never expire";
            refuse!(self.expire_after_access, "expire_after_access", "{message}");
            refuse!(self.purge_expired, "purge_expired", "{message}");
            refuse!(self.stale_while_revalidate > SimDuration::ZERO, "stale_while_revalidate", "{message}");
            refuse!(self.stale_if_error > SimDuration::ZERO, "stale_if_error", "{message}");
        }
        refuse!(
            self.purge_expired && self.keeps_stale(),
            "purge_expired",
            "cannot be combined with `stale_while_revalidate` or `stale_if_error`, which serve expired entries"
        );
        refuse!(
            !self.background_update && self.stale_while_revalidate == SimDuration::ZERO,
            "background_update",
            "has no effect without `stale_while_revalidate`"
        );
        refuse!(
            self.negative_ttl == Some(SimDuration::ZERO),
            "negative_ttl",
            "must be greater than 0s; omit it to disable negative caching"
        );
        if let Some(Coalesce::Lock { timeout: SimDuration::ZERO }) = self.coalesce {
            return Err(SettingsError::at("coalesce.timeout", format_args!("must be greater than 0s")));
        }
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::new();
        let more = self.capacity().0.saturating_mul(10);
        match self.bytes {
            Some(_) => candidates.push(CandidateChange::new(
                "bytes",
                format!("{:?}", Bytes::new(more).to_string()),
                format!("a cache size of {}", Bytes::new(more)),
            )),
            None => candidates.push(CandidateChange::new("entries", more, format!("a cache size of {more} entries"))),
        }
        if !self.shared {
            candidates.push(CandidateChange::new("shared", true, "a cache shared by all replicas"));
        }
        if self.required {
            candidates.push(CandidateChange::new("required", false, "treating cache errors as misses"));
        }
        if self.warm == 0 {
            let half = (self.capacity().1 / 2).clamp(1, FILLED_MAX);
            candidates.push(CandidateChange::new("warm", half, format!("cache warming with {half} entries")));
        }
        if self.coalesce.is_none() {
            candidates.push(CandidateChange::new("coalesce", "Collapse", "request coalescing"));
        }
        if self.ttl.is_some() && !self.purge_expired && !self.keeps_stale() {
            candidates.push(CandidateChange::new("stale_if_error", "\"10min\"", "stale responses on error"));
        }
        candidates.extend(self.eviction.others().into_iter().map(|candidate| candidate.below("eviction")));
        let current = self.timeout.unwrap_or(TIMEOUT);
        let shorter = [100, 20].map(SimDuration::from_millis).into_iter().find(|timeout| *timeout < current);
        if let Some(timeout) = shorter.filter(|_| self.shared) {
            let about = format!("set the cache timeout to {timeout}");
            candidates.push(CandidateChange::new("timeout", format!("\"{timeout}\""), about));
        }
        candidates
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("read"), Use::step("invalidate"), Use::around("write")] }
    }

    fn readings(&self) -> &'static [Reading] {
        let is_plain = self.coalesce.is_none() && !self.keeps_stale() && self.write_behind.is_none();
        if is_plain { &READINGS[..PLAIN] } else { &READINGS }
    }

    fn needs_keys(&self) -> bool {
        true
    }

    fn harms(&self) -> Vec<HarmSignal> {
        let mut signals = vec![HarmSignal::every(Harm::LostWrites, &[metric::LOST])];
        if self.stale_while_revalidate > SimDuration::ZERO {
            signals.push(HarmSignal::degraded_by_design(&[metric::STALE]));
        }
        signals
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn location(&self) -> Option<&Location> {
        (self.shared && self.host.is_none()).then_some(&self.location)
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        self.host.iter().map(|host| ("host", host.as_str())).collect()
    }

    fn host_endpoint(&self) -> Option<&str> {
        self.host.as_deref()
    }

    fn server(&self) -> Option<&str> {
        self.server.as_deref()
    }

    fn client_timeout(&self) -> Option<SimDuration> {
        Some(self.timeout.unwrap_or(TIMEOUT))
    }

    fn properties(&self) -> Properties {
        let cache = CachedEntries {
            capacity: self.entries,
            ttl: self.ttl,
            stale_for: self.stale_if_error.max(self.stale_while_revalidate),
            filled: (self.preloaded, "preloaded").max((self.warm, "warm")),
            coalesces: self.coalesce.is_some(),
            is_shared: self.shared,
            is_required: self.required,
            connections: self.connections,
        };
        let rejects_after = (self.host.is_some() && self.required).then_some(SimDuration::ZERO);
        Properties { cache: Some(cache), rejects_after, ..Properties::default() }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Caches::new(self, context))
    }
}
