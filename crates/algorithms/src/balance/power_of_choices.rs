//! Power of two choices (P2C): picks the least loaded of a few randomly sampled backends.
//!
//! Sampling two backends instead of one shortens the longest queue from about log n to log log n (Mitzenmacher 2001;
//! Vvedenskaya, Dobrushin and Karpelevich 1996). It also avoids the herding that occurs when many balancers with stale
//! data all pick the least loaded backend. If weights are unequal, the model follows Envoy's least-request balancer and
//! does not sample. It uses an earliest-deadline-first schedule instead, in which each weight is divided by (calls in
//! flight + 1).
//!
//! [`Sampling::Ring`] models HAProxy's `random`, which samples points on its hash ring. Ten servers of weight 1 then
//! get 7% to 13% each instead of 10%. The ring follows `lb_chash.c` and uses one of Bob Jenkins's hash functions.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, SettingsError, Time};

use super::earliest_deadline_first::Deadlines;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Follows, Settings, WhenFull};

/// Power of two choices (P2C): picks the least loaded of a few randomly sampled replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PowerOfChoices {
    /// Number of replicas sampled per call, 1 to 16. Default: 2, as in Envoy, Finagle and gRPC. Upstream: Envoy
    /// `choice_count`.
    pub choices: u32,
    /// How replicas are sampled. Default: `Distinct`, as in Finagle; Envoy and gRPC use `Repetition`.
    pub sampling: Sampling,
}

impl Default for PowerOfChoices {
    fn default() -> PowerOfChoices {
        PowerOfChoices { choices: 2, sampling: Sampling::Distinct }
    }
}

/// How power of two choices samples replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Sampling {
    /// Sampling without replacement: all sampled replicas are different.
    #[default]
    Distinct,
    /// Sampling with replacement: a replica may be sampled more than once.
    Repetition,
    /// Sampling with replacement on HAProxy's hash ring, which has 16 points per unit of weight. Traffic is spread
    /// evenly only if weights are large (about 100).
    Ring,
}

/// Validates the number of sampled backends.
pub(crate) fn check_choices(choices: u32) -> Result<(), SettingsError> {
    if (1..=16).contains(&choices) {
        Ok(())
    } else {
        Err(SettingsError::new(format_args!("choices must be from 1 to 16, found {choices}")))
    }
}

impl Settings for PowerOfChoices {
    fn validate(&self) -> Result<(), SettingsError> {
        check_choices(self.choices)
    }

    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        let sample = Sample::new(self.choices, self.sampling);
        match self.sampling {
            Sampling::Ring => Box::new(Ring { choices: self.choices, points: Vec::new(), sample }),
            _ => Box::new(Chooser { sample, schedule: Deadlines::default() }),
        }
    }
}

#[derive(Clone)]
struct Chooser {
    sample: Sample,
    schedule: Deadlines,
}

impl Chooser {
    #[inline(never)]
    fn pick_by_weight(&mut self, choice: &Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.schedule.pick(choice.tried, |id| weight_per_call(backends, id))
    }
}

impl Balance for Chooser {
    fn follows(&self) -> Follows {
        Follows::Connections
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        if backends.weights_are_equal() {
            self.sample.least(choice, backends, |id| backends.connections[id.index()])
        } else {
            self.pick_by_weight(choice, backends)
        }
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        if !backends.weights_are_equal() {
            self.schedule.changed(backends, |id| weight_per_call(backends, id));
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

fn weight_per_call(backends: &Backends, id: BackendId) -> f64 {
    f64::from(backends.weights[id.index()]) / f64::from(backends.connections[id.index()] + 1)
}

/// A balancer that samples `choices` points on HAProxy's hash ring.
#[derive(Clone)]
struct Ring {
    choices: u32,
    /// The points on the hash ring in ascending order, each with the backend that owns it.
    points: Vec<(u32, BackendId)>,
    /// The fallback for calls that have already tried the sampled backend.
    sample: Sample,
}

/// `SCALE` is the number of ring points per unit of weight. Each backend gets its points by hashing consecutive
/// integers from its own block of `RANGE` integers.
const SCALE: u32 = 16;
const RANGE: u32 = 4_096;

impl Ring {
    /// Returns the backend that owns the ring point nearest to `hash`.
    fn nearest(&self, hash: u32) -> BackendId {
        let count = self.points.len();
        let after = self.points.partition_point(|(point, _)| *point < hash);
        let before = self.points[(after + count - 1) % count];
        let after = self.points[after % count];
        if hash.wrapping_sub(before.0) <= after.0.wrapping_sub(hash) { before.1 } else { after.1 }
    }
}

impl Balance for Ring {
    fn follows(&self) -> Follows {
        Follows::Connections
    }

    fn when_full(&self) -> WhenFull {
        WhenFull::Wait
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let load =
            |id: BackendId| (u64::from(backends.connections[id.index()]), u64::from(backends.weights[id.index()]));
        if !self.points.is_empty() {
            let mut best = self.nearest((choice.draws.next_u64() >> 32) as u32);
            for _ in 1..self.choices {
                let next = self.nearest((choice.draws.next_u64() >> 32) as u32);
                let (busy, weight) = load(next);
                let (best_busy, best_weight) = load(best);
                // On a tie, the backend drawn last wins.
                if busy * best_weight <= best_busy * weight {
                    best = next;
                }
            }
            if backends.is_candidate(best, choice.tried) {
                return Some(best);
            }
        }
        self.sample.least(choice, backends, |id| backends.connections[id.index()])
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.points.clear();
        for &id in backends.open_ids() {
            let points = backends.weights[id.index()].saturating_mul(SCALE).min(RANGE);
            let first = (id.0 + 1).wrapping_mul(RANGE);
            self.points.extend((0..points).map(|point| (jenkins(first.wrapping_add(point)), id)));
        }
        self.points.sort_unstable();
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

/// Bob Jenkins's full-avalanche integer hash, with a final multiplication that spreads it over the ring.
fn jenkins(number: u32) -> u32 {
    let mut hash = number.wrapping_add(0x7ed5_5d16).wrapping_add(number << 12);
    hash = hash ^ 0xc761_c23c ^ (hash >> 19);
    hash = hash.wrapping_add(0x1656_67b1).wrapping_add(hash << 5);
    hash = hash.wrapping_add(0xd3a2_646c) ^ (hash << 9);
    hash = hash.wrapping_add(0xfd70_46c5).wrapping_add(hash << 3);
    hash = hash ^ 0xb55a_4f09 ^ (hash >> 16);
    hash.wrapping_mul(3_221_225_473)
}

/// Samples a few backends at random and picks the one with the lowest load or score.
#[derive(Clone)]
pub(crate) struct Sample {
    choices: u32,
    sampling: Sampling,
    /// The backends sampled for the current call. The buffer is reused to avoid allocations.
    drawn: Vec<BackendId>,
}

impl Sample {
    pub(crate) fn new(choices: u32, sampling: Sampling) -> Sample {
        Sample { choices, sampling, drawn: Vec::with_capacity(choices as usize) }
    }

    /// Returns the sampled candidate with the lowest cost. On a tie, the one drawn first wins.
    #[inline(always)]
    pub(crate) fn least<K: PartialOrd>(
        &mut self,
        choice: &mut Choice<'_>,
        backends: &Backends,
        mut cost: impl FnMut(BackendId) -> K,
    ) -> Option<BackendId> {
        let open = backends.open_ids();
        if self.choices == 2 && choice.tried.is_empty() && open.len() > 1 {
            // Fast path: two choices and no backends to avoid, so no draw has to be repeated.
            let first = choice.draws.below(open.len());
            let second = match self.sampling {
                Sampling::Distinct => {
                    let other = choice.draws.below(open.len() - 1);
                    other + usize::from(other >= first)
                }
                Sampling::Repetition | Sampling::Ring => choice.draws.below(open.len()),
            };
            let first = open[first];
            let second = open[second];
            return Some(if cost(second) < cost(first) { second } else { first });
        }
        self.least_of_any_number(choice, backends, cost)
    }

    #[inline(never)]
    fn least_of_any_number<K: PartialOrd>(
        &mut self,
        choice: &mut Choice<'_>,
        backends: &Backends,
        mut cost: impl FnMut(BackendId) -> K,
    ) -> Option<BackendId> {
        let first = backends.draw(choice, &[])?;
        let mut best = (cost(first), first);
        self.drawn.clear();
        self.drawn.push(first);
        for _ in 1..self.choices {
            let taken = if self.sampling == Sampling::Distinct { self.drawn.as_slice() } else { &[] };
            let Some(id) = backends.draw(choice, taken) else { break };
            let next = cost(id);
            if next < best.0 {
                best = (next, id);
            }
            self.drawn.push(id);
        }
        Some(best.1)
    }
}
