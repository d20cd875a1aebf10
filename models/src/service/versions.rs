//! Traffic splitting between the stable and canary versions of a service.
//!
//! As with two Istio subsets or two nginx upstreams, the subset is chosen first by weight, and then its own balancer
//! picks a pod. If the subset has no pods, the request fails. The choice uses the request's own random draw, so retries
//! go to the same subset. Successive versions alternate between the two subsets.

use sim_core::rng::hash_words;
use sim_core::{Draw, RequestRng, SimDuration};

use crate::delivery::rollout::canary::WEIGHT_MAX;
use crate::delivery::rollout::{Observed, Traffic};
use crate::outcome::Outcome;

/// The part of a request's chance that decides about its version.
const SPLIT: u64 = u64::MAX;
/// What keeps the users of a comparison apart from other uses of their keys.
const USERS: u64 = 0x75_73_65_72;

/// What a service with releases has besides.
#[derive(Clone)]
pub(crate) struct Versions {
    /// The subset that the stable version is in.
    pub(crate) stable: u8,
    pub(crate) traffic: Traffic,
    /// Whether what fails is to be told, and from which latency on an answer harms.
    pub(crate) watched: bool,
    pub(crate) slow: Option<SimDuration>,
    /// By version.
    pub(crate) meters: Vec<Meter>,
    pub(crate) draws: SplitDraws,
}

/// What the requests of a version met.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    /// Since its rollout last looked.
    pub(crate) recent: Observed,
    /// Since the last release began.
    pub(crate) release: Observed,
    /// Since the beginning.
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) wrong: u64,
}

/// How often the canary was drawn, and how often it should have been.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SplitDraws {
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
            draws: SplitDraws::default(),
        }
    }

    /// The subset that a call with this key and chance goes to; one that was divided before does not count again.
    pub(crate) fn choose(&mut self, key: u64, seed: RequestRng, is_again: bool) -> u8 {
        let Traffic { canary, users, .. } = self.traffic;
        let takes_part = |share: u32| hash_words(&[key, USERS]) % 1_000_000 < u64::from(share);
        if canary == 0 || !users.is_none_or(takes_part) {
            return self.stable;
        }
        let share = f64::from(canary) / f64::from(WEIGHT_MAX);
        let is_canary = seed.branch(SPLIT).chance(share);
        if !is_again {
            self.draws.canary += u64::from(is_canary);
            self.draws.expected += share;
            self.draws.variance += share * (1.0 - share);
        }
        if is_canary { 1 - self.stable } else { self.stable }
    }

    /// The subset that copies go to, if there are any.
    pub(crate) fn mirror(&self) -> Option<u8> {
        self.traffic.mirror.then_some(1 - self.stable)
    }

    /// Counts an attempt that a version was sent and that has ended.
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
