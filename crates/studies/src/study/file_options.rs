//! The options of a study file: designs, replication counts and warm-up.

use serde::Deserialize;
use sim_core::{Ratio, SimDuration};

/// The experimental design: which combinations of factor values are run.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Design {
    /// Full factorial: every combination.
    #[default]
    Full,
    /// A baseline with the first value of every factor, then each other value of one factor at a time.
    OneAtATime,
    /// Random points, with each factor drawn independently.
    Random {
        /// The number of points, from 1 to 100,000.
        points: u32,
    },
    /// Latin hypercube sampling: each factor's range is split into `points` slices, and each slice is sampled once
    /// (McKay et al. 1979).
    LatinHypercube {
        /// The number of points, from 1 to 100,000.
        points: u32,
    },
    /// The first points of the Sobol sequence, which covers the space evenly. Works best with a power of two, and
    /// supports up to 21 factors.
    Sobol {
        /// The number of points, from 1 to 100,000.
        points: u32,
    },
}

/// The number of replications to run for each configuration of a study.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Replications {
    /// A fixed number, from 1 to 100,000. A bare number is shorthand for this.
    Constant(u32),
    /// Adds replications until the 95% confidence intervals are narrow enough.
    Auto(Precision),
}

impl Default for Replications {
    fn default() -> Replications {
        Replications::Constant(10)
    }
}

/// The stopping rule for automatic replications.
#[derive(Clone, Debug, PartialEq, Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Precision {
    /// The target half-width of the 95% confidence interval, as a percentage of the mean.
    pub ci_width: Ratio,
    /// The metrics that must reach the target. Empty selects all reported metrics.
    pub metrics: Vec<String>,
    /// The minimum number of replications. Must be at least 2.
    pub least: u32,
    /// The maximum number of replications, even if the target is not reached.
    pub cap: u32,
}

impl Default for Precision {
    fn default() -> Precision {
        Precision { ci_width: Ratio::new(0.02), metrics: Vec::new(), least: 5, cap: 200 }
    }
}

/// The initial period of each replication that is excluded from all metrics except those of lost data.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
pub enum WarmUp {
    /// A fixed duration. A bare duration is shorthand for this.
    Constant(SimDuration),
    /// Detects the warm-up from the number of requests in the system, with the marginal standard error rule (MSER). The
    /// longest warm-up of any configuration applies to all.
    Auto,
}
