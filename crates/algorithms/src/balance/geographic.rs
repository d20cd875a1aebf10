//! Geographic routing: calls go to the caller's region, or else to the nearest region with an available backend.
//!
//! Distance is the network latency between regions. Nearest-region routing minimises latency but does not spread load:
//! each region takes its full local peak, and also its neighbour's if the neighbour fails. Region weights spread calls
//! regardless of their origin.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::{Draw, RequestRng, SettingsError, SimDuration, Time};

use super::balancer_tree::Tree;
use super::{BackendId, Backends, Balance, Balancer, BuildContext, Choice, Follows, RoundRobin, Settings, Split};
use crate::place::RegionId;

/// Geographic routing to the nearest available region, or by region weights. A second balancer picks the replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Geographic {
    /// Routing policy that chooses the region. Default: `Nearest`.
    pub regions: Regions,
    /// Balancer that picks a replica within the region. Default: `RoundRobin()`.
    pub inner: Box<Balancer>,
}

/// The routing policy that chooses a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Regions {
    /// The region nearest to the caller that has an available replica.
    #[default]
    Nearest,
    /// A random region, weighted by region name. Unlisted regions have weight 0. If no region with a weight above 0 is
    /// available, the nearest available region is used.
    Weights(BTreeMap<String, u32>),
}

impl Default for Geographic {
    fn default() -> Geographic {
        let inner = Box::new(Balancer::RoundRobin(RoundRobin::default()));
        Geographic { regions: Regions::Nearest, inner }
    }
}

impl Regions {
    /// Validates the settings.
    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Regions::Weights(weights) if weights.values().all(|&weight| weight == 0) => {
                Err(SettingsError::new(format_args!("at least one region must have a weight greater than 0")))
            }
            _ => Ok(()),
        }
    }

    /// The names of the regions that have a configured weight.
    pub(super) fn named(&self) -> impl Iterator<Item = &str> {
        let weights = if let Regions::Weights(weights) = self { Some(weights) } else { None };
        weights.into_iter().flat_map(|weights| weights.keys().map(String::as_str))
    }
}

impl Settings for Geographic {
    fn validate(&self) -> Result<(), SettingsError> {
        self.regions.validate()?;
        self.inner.validate()
    }

    fn regions(&self) -> Vec<&str> {
        self.inner.regions().into_iter().chain(self.regions.named()).collect()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        above_regions(Box::new(ByRegion::new(&self.regions, context)), &self.inner, context)
    }
}

/// Builds a two-tier balancer: `root` chooses the region, and `inner` chooses a backend within it.
pub(super) fn above_regions(root: Box<dyn Balance>, inner: &Balancer, context: &BuildContext) -> Box<dyn Balance> {
    let inner = inner.clone();
    let context = context.clone();
    Box::new(Tree::new(vec![Split::Region, Split::Backends], move |tier| {
        if tier == 0 { root.clone() } else { inner.build(&context) }
    }))
}

/// A balancer that chooses a region. It treats each region as a single backend.
#[derive(Clone)]
pub(super) struct ByRegion {
    /// The weight of each region. Empty if the nearest region is used.
    weights: Vec<u32>,
    distances: Vec<Vec<SimDuration>>,
    /// For each caller region, all regions from nearest to farthest. Computed on first use.
    nearest: Vec<Vec<BackendId>>,
}

impl ByRegion {
    pub(super) fn new(regions: &Regions, context: &BuildContext) -> ByRegion {
        let weights = match regions {
            Regions::Nearest => Vec::new(),
            Regions::Weights(weights) => {
                context.regions.iter().map(|name| weights.get(name).copied().unwrap_or(0)).collect()
            }
        };
        ByRegion { weights, distances: context.distances.clone(), nearest: Vec::new() }
    }

    /// Chooses the region for a call from `from`, among the regions that satisfy `is_open`.
    pub(super) fn choose(
        &mut self,
        from: RegionId,
        rng: &mut RequestRng,
        backends: &Backends,
        is_open: impl Fn(BackendId) -> bool,
    ) -> Option<BackendId> {
        let weight = |id: &BackendId| {
            let region = usize::from(backends.regions[id.index()].0);
            self.weights.get(region).map_or(0, |&weight| u64::from(weight))
        };
        let mut open = (0..backends.len() as u32).map(BackendId).filter(|&id| is_open(id));
        let total: u64 = if self.weights.is_empty() { 0 } else { open.clone().map(|id| weight(&id)).sum() };
        if total == 0 {
            return self.order(from, backends).iter().copied().find(|&id| is_open(id));
        }
        let mut mark = rng.below_u64(total);
        open.find(|id| {
            let hit = mark < weight(id);
            mark = mark.saturating_sub(weight(id));
            hit
        })
    }

    #[inline(never)]
    fn pick_among_all(&mut self, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let tried = choice.tried;
        self.choose(choice.region, choice.draws, backends, |id| backends.is_candidate(id, tried))
    }

    /// All regions, from the nearest to `from` to the farthest.
    fn order(&mut self, from: RegionId, backends: &Backends) -> &[BackendId] {
        let index = usize::from(from.0);
        if self.nearest.len() <= index {
            self.nearest.resize(index + 1, Vec::new());
        }
        let order = &mut self.nearest[index];
        if order.len() < backends.len() {
            // The caller's own region comes first. A region without a configured distance comes last.
            let row = self.distances.get(index);
            let distance = |id: &BackendId| {
                let to = backends.regions[id.index()];
                let stated = row.and_then(|row| row.get(usize::from(to.0)).copied());
                (to != from, stated.unwrap_or(SimDuration::MAX), to)
            };
            order.clear();
            order.extend((0..backends.len() as u32).map(BackendId));
            order.order_by_key(distance);
        }
        order
    }
}

impl Balance for ByRegion {
    fn follows(&self) -> Follows {
        Follows::Nothing
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let order = self.nearest.get(usize::from(choice.region.0)).filter(|order| order.len() == backends.len());
        match order.and_then(|order| order.first()) {
            Some(&nearest) if self.weights.is_empty() && choice.tried.is_empty() && backends.is_open(nearest) => {
                Some(nearest)
            }
            _ => self.pick_among_all(choice, backends),
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
