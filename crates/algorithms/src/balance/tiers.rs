//! Multi-tier load balancing, such as DNS, then global balancers, then regional balancers, then replicas.
//!
//! Each tier defines how backends are grouped and which algorithm chooses among the groups. A balancer sees only the
//! calls that pass through it: three instances of a global balancer each count their own calls, as three machines
//! would.
//!
//! ```text
//! Tiers([
//!     (split: Copies(3), balancer: RoundRobin()),          // DNS names three balancers
//!     (split: Region, balancer: Geographic()),             // each prefers the caller's region
//!     (split: Zone, balancer: LeastConnections()),
//!     (balancer: PowerOfChoices()),                        // the last tier picks the backend
//! ])
//! ```

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

use super::balancer_tree::Tree;
use super::{Balance, Balancer, BuildContext, PowerOfChoices, RoundRobin, Settings};
use crate::support::validation::refuse;

/// Multi-tier load balancing, such as DNS, then global balancers, then regional balancers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Tiers(
    /// The tiers, from the first choice to the last. The last tier, and no other, must split into `Backends`. Default:
    /// round robin over regions, then power of two choices.
    pub Vec<Tier>,
);

/// One tier of a multi-tier load balancer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Tier {
    /// How this tier groups the replicas below it. Default: `Backends`.
    pub split: Split,
    /// Balancer that chooses among the groups. Default: `RoundRobin()`.
    pub balancer: Balancer,
}

/// The groups among which a load-balancing tier chooses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Split {
    /// The given number of independent instances of the next tier. Each instance can reach all replicas.
    Copies(u32),
    /// One group per region.
    Region,
    /// One group per zone.
    Zone,
    /// The individual replicas.
    #[default]
    Backends,
}

impl Default for Tier {
    fn default() -> Tier {
        Tier { split: Split::Backends, balancer: Balancer::RoundRobin(RoundRobin::default()) }
    }
}

impl Default for Tiers {
    fn default() -> Tiers {
        Tiers(vec![
            Tier { split: Split::Region, ..Tier::default() },
            Tier { balancer: Balancer::PowerOfChoices(PowerOfChoices::default()), ..Tier::default() },
        ])
    }
}

impl Settings for Tiers {
    fn validate(&self) -> Result<(), SettingsError> {
        let Some((last, above)) = self.0.split_last() else {
            return Err(SettingsError::new(format_args!("there must be at least one tier")));
        };
        refuse!(
            last.split != Split::Backends || above.iter().any(|tier| tier.split == Split::Backends),
            "",
            "the last tier, and no other, must split into Backends"
        );
        for (index, tier) in self.0.iter().enumerate() {
            let which = |error: String| SettingsError::new(format_args!("tier {}: {error}", index + 1));
            if let Split::Copies(copies) = tier.split
                && !(1..=1000).contains(&copies)
            {
                return Err(which(format!("copies must be from 1 to 1000, found {copies}")));
            }
            if tier.balancer.has_tiers() {
                return Err(which("tiers cannot be nested; add the inner tiers to this list".to_owned()));
            }
            tier.balancer.validate().map_err(|error| which(error.into()))?;
        }
        Ok(())
    }

    fn regions(&self) -> Vec<&str> {
        self.0.iter().flat_map(|tier| tier.balancer.regions()).collect()
    }

    fn has_tiers(&self) -> bool {
        true
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        let splits: Vec<Split> = self.0.iter().map(|tier| tier.split).collect();
        let tiers = self.0.clone();
        let context = context.clone();
        Box::new(Tree::new(splits, move |tier| {
            // Passive health checks apply only to the last tier: a failed call does not count against its region.
            let health = if tier + 1 == tiers.len() { context.health.clone() } else { None };
            tiers[tier].balancer.build(&BuildContext { health, ..context.clone() })
        }))
    }
}
