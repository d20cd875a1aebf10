//! Smooth weighted round robin, with nginx's ordering.
//!
//! Each pick credits every candidate with its weight, chooses the one with the most credit, and charges it the total.
//! Weights {5,1,1} give AABACAA rather than AAAAABC. A failure lowers a backend's effective weight by weight /
//! max_fails and each pick restores 1, so traffic to a recovering backend ramps up gradually.
//!
//! Source: nginx's `ngx_http_upstream_round_robin.c`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::{BackendId, Backends, Balance, BuildContext, Choice, PassiveHealth, Picked, Settings, Settled};

/// Smooth weighted round robin, with nginx's ordering.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SmoothWeightedRoundRobin {}

impl Settings for SmoothWeightedRoundRobin {
    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        Box::new(SmoothTurns { credits: Credits::new(context.health.clone()) })
    }
}

#[derive(Clone)]
struct SmoothTurns {
    credits: Credits,
}

impl Balance for SmoothTurns {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.credits.pick(backends, backends.candidates(choice.tried))
    }

    fn settled(&mut self, _: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        self.credits.settled(picked.backend, settled, backends);
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.credits.changed(backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

/// The state of smooth weighted round robin. The least-connections balancer also uses this state to break ties.
#[derive(Clone)]
pub(crate) struct Credits {
    health: Option<PassiveHealth>,
    weights: Vec<u32>,
    effective: Vec<i64>,
    current: Vec<i64>,
}

impl Credits {
    pub(crate) fn new(health: Option<PassiveHealth>) -> Credits {
        Credits { health, weights: Vec::new(), effective: Vec::new(), current: Vec::new() }
    }

    /// Moves out the backends' accumulated round-robin credits, so that the least-connections balancer can update them
    /// in its own index (`Ranks`).
    pub(crate) fn take(&mut self) -> Vec<i64> {
        std::mem::take(&mut self.current)
    }

    /// Restores the round-robin credits that `take` moved out.
    pub(crate) fn put(&mut self, credits: Vec<i64>) {
        self.current = credits;
    }

    /// Picks the candidate with the most credit. `candidates` must be in ascending order.
    pub(crate) fn pick(
        &mut self,
        backends: &Backends,
        candidates: impl Iterator<Item = BackendId>,
    ) -> Option<BackendId> {
        let mut best: Option<(i64, BackendId)> = None;
        let mut total = 0;
        for id in candidates {
            let effective = &mut self.effective[id.index()];
            let current = &mut self.current[id.index()];
            *current += *effective;
            total += *effective;
            if *effective < i64::from(backends.weights[id.index()]) {
                *effective += 1;
            }
            if best.is_none_or(|(most, _)| *current > most) {
                best = Some((*current, id));
            }
        }
        let (_, id) = best?;
        self.current[id.index()] -= total;
        Some(id)
    }

    /// [Picks](Credits::pick) among all backends with the fewest calls. Their effective weights must be equal.
    pub(crate) fn pick_least_of_equals(&mut self, backends: &Backends) -> Option<BackendId> {
        let least = backends.connections.iter().copied().min()?;
        let weight = i64::from(backends.weights[0]);

        let (mut best, mut most, mut total) = (0, i64::MIN, 0);
        for (index, (current, calls)) in self.current.iter_mut().zip(&backends.connections).enumerate() {
            if *calls == least {
                *current += weight;
                total += weight;
                if *current > most {
                    (best, most) = (index, *current);
                }
            }
        }
        self.current[best] -= total;
        Some(BackendId(best as u32))
    }

    pub(crate) fn settled(&mut self, id: BackendId, settled: &Settled, backends: &Backends) {
        if let Some(health) = &self.health
            && health.max_fails > 0
            && health.is_failure(settled.outcome)
        {
            let effective = &mut self.effective[id.index()];
            *effective = (*effective - i64::from(backends.weights[id.index()] / health.max_fails)).max(0);
        }
    }

    /// Adds state for new backends, and resets the effective weight of each backend whose configured weight has
    /// changed.
    pub(crate) fn changed(&mut self, backends: &Backends) {
        self.weights.resize(backends.len(), 0);
        self.effective.resize(backends.len(), 0);
        self.current.resize(backends.len(), 0);
        for (index, &weight) in backends.weights.iter().enumerate() {
            if self.weights[index] != weight {
                self.weights[index] = weight;
                self.effective[index] = i64::from(weight);
            }
        }
    }
}
