//! Traffic splitting between the stable and canary versions of a service.
//!
//! As with two Istio subsets or two nginx upstreams, the subset is chosen first by weight, and then its own balancer
//! picks a pod. If the subset has no pods, the request fails. The choice uses the request's own random draw, so retries
//! go to the same subset. Successive versions alternate between the two subsets.

use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::rollout::canary::WEIGHT_MAX;
use gameday_algorithms::rollout::{Observed, Traffic};
use sim_core::rng::hash_words;
use sim_core::{Draw, RequestRng, SimDuration};

/// Identifies the random substream with which a request is routed to the stable or the canary version.
const SPLIT: u64 = u64::MAX;
/// The salt of the hash that assigns request keys to an A/B test, so that it is independent of other hashes of the key.
const USERS: u64 = 0x75_73_65_72;

/// The traffic split and per-version metrics of a service with releases.
#[derive(Clone)]
pub(crate) struct Versions {
    /// The index (0 or 1) of the backend subset that runs the stable version.
    pub(crate) stable: u8,
    pub(crate) traffic: Traffic,
    /// Whether failures are currently reported as harm caused by the release. Responses slower than `slow` count as
    /// harm too.
    pub(crate) watched: bool,
    pub(crate) slow: Option<SimDuration>,
    /// The request metrics of each version.
    pub(crate) meters: Vec<Meter>,
    pub(crate) split_stats: SplitStats,
}

/// The request metrics of one version.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    /// The requests since the rollout's last check.
    pub(crate) recent: Observed,
    /// The requests since the latest release began.
    pub(crate) release: Observed,
    /// The numbers of requests, errors and wrong responses since the start of the run.
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) wrong: u64,
}

/// The number of requests routed to the canary, and the expected value and variance of that number.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SplitStats {
    pub(crate) canary: u64,
    pub(crate) expected: f64,
    pub(crate) variance: f64,
}

impl Versions {
    pub(crate) fn new() -> Versions {
        Versions {
            stable: 0,
            traffic: Traffic::default(),
            watched: false,
            slow: None,
            meters: vec![Meter::default()],
            split_stats: SplitStats::default(),
        }
    }

    /// Routes a call to the stable or the canary subset, and returns the subset's index. With `is_again`, the call was
    /// routed before, so the split statistics are not updated.
    pub(crate) fn choose(&mut self, key: u64, seed: RequestRng, is_again: bool) -> u8 {
        let Traffic { canary, users, .. } = self.traffic;
        let takes_part = |share: u32| hash_words(&[key, USERS]) % 1_000_000 < u64::from(share);
        if canary == 0 || !users.is_none_or(takes_part) {
            return self.stable;
        }
        let share = f64::from(canary) / f64::from(WEIGHT_MAX);
        let is_canary = seed.branch(SPLIT).chance(share);
        if !is_again {
            self.split_stats.canary += u64::from(is_canary);
            self.split_stats.expected += share;
            self.split_stats.variance += share * (1.0 - share);
        }
        if is_canary { 1 - self.stable } else { self.stable }
    }

    /// The subset that receives mirrored traffic, if mirroring is on.
    pub(crate) fn mirror(&self) -> Option<u8> {
        self.traffic.mirror.then_some(1 - self.stable)
    }

    /// Records a completed attempt on a version.
    pub(crate) fn observe(&mut self, version: u8, is_retry: bool, outcome: Outcome, latency: SimDuration) {
        let meter = &mut self.meters[usize::from(version)];
        meter.recent.retries += u64::from(is_retry);
        meter.recent.record(outcome, latency);
        meter.release.record(outcome, latency);
        meter.requests += 1;
        meter.errors += u64::from(!outcome.is_ok());
        meter.wrong += u64::from(outcome == Outcome::Wrong);
    }
}
