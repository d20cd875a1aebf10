//! What a study file can choose from: designs, how often points are run, warm-ups.

use serde::Deserialize;
use sim_core::{Ratio, SimDuration};

/// Which of all combinations are run.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Design {
    /// All of them.
    #[default]
    Full,
    /// The first setting of every factor, and from there each other setting alone.
    OneAtATime,
    /// So many, each factor drawn for itself.
    Random {
        /// How many.
        points: u32,
    },
    /// So many; each factor's range is cut into as many slices and each slice met once (McKay et al. 1979).
    LatinHypercube {
        /// How many.
        points: u32,
    },
    /// The first so many of Sobol's sequence, which fills the space evenly; best a power of two.
    Sobol {
        /// How many.
        points: u32,
    },
}

/// How often each point is run.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Replications {
    /// So often; a number alone means this.
    Constant(u32),
    /// Until the 95 % intervals are narrow enough.
    Auto(Precision),
}

impl Default for Replications {
    fn default() -> Replications {
        Replications::Constant(10)
    }
}

/// When a point has been run often enough.
#[derive(Clone, Debug, PartialEq, Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Precision {
    /// How wide half of the interval may be, as a share of the figure.
    pub ci_width: Ratio,
    /// The figures whose intervals count; none means all that are reported.
    pub metrics: Vec<String>,
    /// The fewest replications.
    pub least: u32,
    /// The most replications, whatever the intervals.
    pub cap: u32,
}

impl Default for Precision {
    fn default() -> Precision {
        Precision { ci_width: Ratio::new(0.02), metrics: Vec::new(), least: 5, cap: 200 }
    }
}

/// How much of each run's start no figure includes.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
pub enum WarmUp {
    /// So much; a duration alone means this.
    Constant(SimDuration),
    /// Found from how the number of requests in the system settles, by MSER; the longest of all points.
    Auto,
}
