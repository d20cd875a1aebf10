//! The eviction rate limit of a zone, which drops when many of its nodes are unready.
//!
//! When much of a zone appears down, the cause is usually the network or the control plane, and the pods are still
//! serving.
//!
//! Source: Kubernetes, node_lifecycle_controller.go (`ComputeZoneState`, `setLimiterInZone`) and
//! scheduler/rate_limited_queue.go.

use std::collections::VecDeque;

use sim_core::{Rate, SimDuration, Time};

use super::lifecycle::LifecycleSettings;
use crate::place::NodeId;

/// A zone with at most this many unready nodes is never in partial disruption (`ComputeZoneState`).
pub const UNHEALTHY_NODES_TOLERATED: u32 = 2;

/// The health of a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneState {
    /// The zone has not been evaluated yet.
    Initial,
    /// Most nodes are ready.
    Normal,
    /// Too many nodes are unready.
    PartialDisruption,
    /// No node is ready.
    FullDisruption,
}

/// How many nodes of a zone are ready.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NodeCounts {
    pub(super) ready: u32,
    pub(super) not_ready: u32,
}

impl NodeCounts {
    pub(super) fn count(&mut self, ready: bool) {
        if ready {
            self.ready += 1;
        } else {
            self.not_ready += 1;
        }
    }

    pub(super) fn size(self) -> u32 {
        self.ready + self.not_ready
    }

    pub(super) fn state(self, settings: &LifecycleSettings) -> ZoneState {
        let share = f64::from(self.not_ready) / f64::from(self.size());
        if self.ready == 0 && self.not_ready > 0 {
            ZoneState::FullDisruption
        } else if self.not_ready > UNHEALTHY_NODES_TOLERATED && share >= settings.unhealthy_zone_threshold.fraction() {
            ZoneState::PartialDisruption
        } else {
            ZoneState::Normal
        }
    }

    /// The rate at which nodes may be tainted for eviction. Despite its name, `large_cluster_threshold` is compared
    /// with the size of the zone, as in Kubernetes.
    pub(super) fn eviction_rate(self, state: ZoneState, settings: &LifecycleSettings) -> Rate {
        match state {
            ZoneState::PartialDisruption if self.size() > settings.large_cluster_threshold => {
                settings.secondary_eviction_rate
            }
            ZoneState::PartialDisruption => Rate::default(),
            _ => settings.eviction_rate,
        }
    }
}

/// The node lifecycle controller's state for one zone: its health, and its rate-limited queue of nodes to taint.
#[derive(Clone, Debug)]
pub(super) struct Zone {
    pub(super) state: ZoneState,
    pub(super) counts: NodeCounts,
    rate: Rate,
    /// When the rate limiter's next token is available. The limiter is a token bucket with a capacity of one.
    token_at: Time,
    waiting: VecDeque<NodeId>,
}

impl Zone {
    pub(super) fn new(rate: Rate) -> Zone {
        let counts = NodeCounts::default();
        let token_at = Time::ZERO;
        Zone { state: ZoneState::Initial, counts, rate, token_at, waiting: VecDeque::new() }
    }

    pub(super) fn set_rate(&mut self, now: Time, rate: Rate) {
        if rate == self.rate {
            return;
        }
        // If the bucket is empty, the wait for a token restarts now at the new rate.
        let has_token = now >= self.token_at;
        self.rate = rate;
        self.token_at = match (rate > Rate::default(), has_token) {
            (true, true) => now,
            (true, false) => now + self.interval(),
            (false, _) => Time::MAX,
        };
    }

    fn interval(&self) -> SimDuration {
        SimDuration::from_secs_f64(1.0 / self.rate.as_per_second())
    }

    pub(super) fn enqueue(&mut self, node: NodeId) {
        self.waiting.push_back(node);
    }

    pub(super) fn dequeue(&mut self, node: NodeId) {
        self.waiting.retain(|&other| other != node);
    }

    /// Returns the next node to taint, if one is queued and the rate limit allows it.
    pub(super) fn next(&mut self, now: Time) -> Option<NodeId> {
        if self.waiting.is_empty() || now < self.token_at {
            return None;
        }
        self.token_at = now + self.interval();
        self.waiting.pop_front()
    }
}
