//! Expanders: choose which node pool to scale up, by least waste, most pods, fewest nodes, price or at random.
//!
//! Source: `expander/{waste,mostpods,leastnodes,random}`. If several pools tie, one is chosen at random. Not modelled:
//! the price expander's preference for certain node sizes.

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategies;

use super::state_and_actions::PoolId;
use crate::kubernetes::pod::Resources;

/// A scale-up option: the result of adding nodes to one pool.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Offer {
    /// The pool that would be scaled up.
    pub pool: PoolId,
    /// The number of nodes that would be added.
    pub nodes: u32,
    /// The number of pending pods that would be scheduled.
    pub pods: u32,
    /// The total resource requests of the pods that would be scheduled.
    pub requested: Resources,
    /// The allocatable resources of one node.
    pub offered: Resources,
    /// The price of one node per hour.
    pub price: f64,
}

/// A cluster autoscaler expander: chooses between scale-up options.
///
/// To make an implementation available in scenario files, add a variant to [`Expander`].
pub trait Expand: DynClone {
    /// Returns the indices in `offers` of all options that tie for best. The autoscaler picks one of them at random.
    /// The result is empty only if `offers` is empty.
    fn best(&self, offers: &[Offer]) -> Vec<usize>;
}

dyn_clone::clone_trait_object!(Expand);

strategies! {
    /// The cluster autoscaler's expander: chooses which node pool to scale up.
    pub enum Expander: Expand {
        /// Chooses the pool that leaves the least CPU and memory idle, as a percentage of the new nodes.
        LeastWaste(LeastWaste),
        /// Chooses the pool that schedules the most pending pods.
        MostPods(MostPods),
        /// Chooses the pool that needs the fewest new nodes.
        LeastNodes(LeastNodes),
        /// Chooses the pool with the lowest cost per scheduled pod. It has no preference for particular node sizes.
        Price(Price),
        /// Chooses a pool at random.
        Random(Random),
    }
}

macro_rules! expander {
    ($name:ident, $about:literal, $cost:expr) => {
        #[doc = $about]
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(default, deny_unknown_fields)]
        pub struct $name {}

        impl Expand for $name {
            fn best(&self, offers: &[Offer]) -> Vec<usize> {
                cheapest(offers, $cost)
            }
        }
    };
}

expander!(LeastWaste, "Chooses the pool that leaves the lowest percentage of CPU and memory idle.", waste);
expander!(MostPods, "Chooses the pool that schedules the most pending pods.", |offer| -f64::from(offer.pods));
expander!(LeastNodes, "Chooses the pool that needs the fewest new nodes.", |offer| f64::from(offer.nodes));
expander!(Price, "Chooses the pool with the lowest cost per scheduled pod.", |offer| offer.price
    * f64::from(offer.nodes)
    / f64::from(offer.pods.max(1)));
expander!(Random, "Chooses a pool at random.", |_| 0.0);

/// Returns the sum of the fractions of CPU and memory that would be idle.
fn waste(offer: &Offer) -> f64 {
    let idle = |offered: u64, requested: u64| {
        let available = offered as f64 * f64::from(offer.nodes);
        (available - requested as f64) / available
    };
    idle(offer.offered.cpu.as_milli(), offer.requested.cpu.as_milli())
        + idle(offer.offered.memory.count(), offer.requested.memory.count())
}

fn cheapest(offers: &[Offer], cost: impl Fn(&Offer) -> f64) -> Vec<usize> {
    let costs: Vec<f64> = offers.iter().map(cost).collect();
    let least = costs.iter().copied().min_by(f64::total_cmp);
    (0..costs.len()).filter(|&index| Some(costs[index]) == least).collect()
}
