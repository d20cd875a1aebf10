//! Priority levels: traffic spills over to lower-priority regions as replicas become unhealthy.
//!
//! With the default overprovisioning factor of 1.4, a level keeps all its traffic while at least 72% of its replicas
//! are healthy. Below that, the shortfall goes to the next level. If all levels together lack capacity, each level with
//! fewer than half of its replicas healthy enters panic mode and sends traffic to all of them, because the health data
//! may be wrong and the few healthy replicas would be overloaded. Within a level, regions share traffic by weight,
//! reduced by their unhealthy fraction.
//!
//! Health comes from `outliers`. An unready replica is not a member of its level, as when Kubernetes supplies the
//! endpoints, so a level with one ready replica left counts as fully healthy.
//!
//! Source: Envoy's `load_balancer_impl.cc`.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Ratio, SettingsError, Time};

use super::balancer_tree::Tree;
use super::{BackendId, Backends, Balance, Balancer, BuildContext, Choice, Follows, RoundRobin, Settings, Split};
use crate::support::validation::refuse;

/// Envoy priority levels: fails over between regions in priority order. A second balancer picks the replica.
///
/// Limitations: only outlier detection makes a replica unhealthy. An unready replica is not counted in its level at
/// all.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Priorities {
    /// The regions of each priority level, highest priority first. Unlisted regions form a last level. Default: all
    /// regions in one level.
    pub levels: Vec<Vec<String>>,
    /// Weight of each region within its level. Default: the region's number of healthy replicas. Upstream: Envoy
    /// `load_balancing_weight`.
    pub weights: BTreeMap<String, u32>,
    /// Panic threshold: below this percentage of healthy replicas, a level sends traffic to all its replicas, healthy
    /// or not. 0% disables panic mode. Default: 50%. Upstream: Envoy `healthy_panic_threshold`.
    pub panic: Ratio,
    /// Overprovisioning factor: the multiple of its normal load that a replica can take. Envoy gives the value in
    /// percent. Default: 1.4. Upstream: Envoy `overprovisioning_factor`.
    pub spare: f64,
    /// Balancer that picks a replica within the region. Default: `RoundRobin()`.
    pub inner: Box<Balancer>,
}

impl Default for Priorities {
    fn default() -> Priorities {
        let inner = Box::new(Balancer::RoundRobin(RoundRobin::default()));
        Priorities { levels: Vec::new(), weights: BTreeMap::new(), panic: Ratio::new(0.5), spare: 1.4, inner }
    }
}

impl Settings for Priorities {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.panic > Ratio::ONE, "panic", "must be at most 100%");
        refuse!(!(self.spare.is_finite() && self.spare >= 1.0), "spare", "must be at least 1");
        refuse!(self.levels.iter().any(Vec::is_empty), "levels", "each level must have at least one region");
        let all: Vec<&String> = self.levels.iter().flatten().collect();
        let twice = all.iter().enumerate().find(|(at, region)| all[..*at].contains(region));
        refuse!(
            twice.is_some(),
            "levels",
            "region {} must not be listed twice",
            twice.map_or("", |(_, region)| region)
        );
        self.inner.validate()
    }

    fn regions(&self) -> Vec<&str> {
        let named = self.levels.iter().flatten().chain(self.weights.keys()).map(String::as_str);
        named.chain(self.inner.regions()).collect()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        let settings = self.clone();
        let context = context.clone();
        Box::new(Tree::new(vec![Split::Region, Split::Backends], move |tier| match tier {
            0 => Box::new(Levels::new(&settings, &context.regions)),
            _ => settings.inner.build(&context),
        }))
    }
}

/// The percentage of its traffic that a priority level keeps, given the overprovisioning factor in percent.
pub(super) fn health_score(overprovisioning: u32, healthy: u32, all: u32) -> u32 {
    overprovisioning.saturating_mul(healthy).checked_div(all).unwrap_or(0).min(100)
}

/// A balancer that chooses a region by priority level. It treats each region as a single backend.
#[derive(Clone)]
struct Levels {
    settings: Priorities,
    /// Each region's priority level, and its weight if one is configured.
    regions: Vec<(usize, Option<u32>)>,
    /// Each level's percentage of the traffic, and whether it is in panic mode.
    levels: Vec<(u32, bool)>,
    /// Each region's level and its current effective weight.
    shares: Vec<(usize, u64)>,
    panicking: Vec<BackendId>,
}

impl Levels {
    fn new(settings: &Priorities, names: &[String]) -> Levels {
        let level_and_weight = |name: &String| {
            let level = settings.levels.iter().position(|level| level.contains(name));
            // Unlisted regions form the last level, which is the only one if no region is listed.
            (level.unwrap_or(settings.levels.len()), settings.weights.get(name).copied())
        };
        Levels {
            settings: settings.clone(),
            regions: names.iter().map(level_and_weight).collect(),
            levels: vec![(0, false); settings.levels.len() + 1],
            shares: Vec::new(),
            panicking: Vec::new(),
        }
    }

    fn region(&self, backends: &Backends, at: usize) -> (usize, Option<u32>) {
        let region = usize::from(backends.regions[at].0);
        self.regions.get(region).copied().unwrap_or((self.settings.levels.len(), None))
    }
}

impl Balance for Levels {
    fn follows(&self) -> Follows {
        Follows::Nothing
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let mut mark = choice.draws.below(100) as u32;
        let drawn = self.levels.iter().position(|(load, _)| {
            let hit = mark < *load;
            mark = mark.saturating_sub(*load);
            hit
        });
        // If all regions of the drawn level have been tried, fall back to the other levels in order.
        let levels = drawn.into_iter().chain((0..self.levels.len()).filter(|level| Some(*level) != drawn));
        for level in levels {
            let weight = |id: BackendId| {
                let (of, share) = self.shares[id.index()];
                if of == level { share } else { 0 }
            };
            let found = backends.draw_by(choice, weight);
            if found.is_some() {
                return found;
            }
        }
        backends.draw(choice, &[])
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        let count = self.levels.len();
        let mut members = vec![(0_u32, 0_u32); count];
        for at in 0..backends.len() {
            let level = self.region(backends, at).0;
            let (healthy, all) = backends.members[at];
            members[level] = (members[level].0 + healthy, members[level].1 + all);
        }
        let spare = (100.0 * self.settings.spare).round() as u32;
        let health = |&(healthy, all): &(u32, u32)| health_score(spare, healthy, all);
        let total = members.iter().map(health).sum::<u32>().min(100);
        let panics = |&(healthy, all): &(u32, u32)| {
            total < 100 && all > 0 && f64::from(healthy) < self.settings.panic.fraction() * f64::from(all)
        };
        let all_panic = members.iter().filter(|(_, all)| *all > 0).all(panics);
        let total_members: u32 = members.iter().map(|(_, all)| all).sum();
        let mut left = 100;
        for (level, of) in self.levels.iter_mut().zip(&members) {
            let load = match all_panic {
                true => (100 * of.1).checked_div(total_members).unwrap_or(0),
                false => (100 * health(of)).checked_div(total).unwrap_or(0).min(left),
            };
            left -= load;
            *level = (load, panics(of));
        }
        // The rounding remainder goes to the first level that has traffic.
        if let Some((load, _)) = self.levels.iter_mut().find(|(load, _)| *load > 0) {
            *load += left;
        }
        self.shares.clear();
        self.panicking.clear();
        for (at, &(healthy, all)) in backends.members.iter().enumerate() {
            let (level, weight) = self.region(backends, at);
            let available = f64::from(healthy) / f64::from(all.max(1));
            let share = match (self.levels[level].1, weight) {
                (true, _) => f64::from(all),
                (false, None) => f64::from(healthy),
                (false, Some(weight)) => f64::from(weight) * (self.settings.spare * available).min(1.0),
            };
            self.shares.push((level, (1e6 * share) as u64));
            self.panicking.extend(self.levels[level].1.then_some(BackendId(at as u32)));
        }
    }

    fn panicking(&self) -> &[BackendId] {
        &self.panicking
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
