//! The work of `gameday test`: [finds](discover) the tests, [runs](execute) them, and compares them with their
//! [snapshots](snapshot). See docs/guides/ci.md.

pub mod discover;
pub mod execute;
mod omissions;
pub mod prepared;
pub mod snapshot;
pub mod snapshot_file;

use std::path::PathBuf;

use gameday_studies::study::Share;
use gameday_syntax::composition::Combination;
use sim_core::Ratio;

/// Which tests to run, and how.
pub struct Options {
    /// Scenario files, folders to search for them, or built-in names.
    pub paths: Vec<PathBuf>,
    /// Selects the tests whose name contains any of these texts.
    pub filter: Vec<String>,
    /// Selects the tests of an environment or an experiment.
    pub only: Combination,
    pub shard: Option<Share>,
    /// The overrides of every scenario. With any, the snapshots do not apply.
    pub set: Vec<String>,
    /// The overrides that judge every scenario by its estimate over a period.
    pub estimate: Vec<String>,
    /// Whether the snapshots will be written.
    pub update: bool,
    /// The allowed relative difference of a number from its snapshot.
    pub tolerance: Ratio,
    /// The maximum number of replications of a test.
    pub cap: Option<u32>,
}
