//! Reviews a configuration change: runs the same fault drills on the old and new versions, and finds the changed lines
//! that cause any regression.
//!
//! ```text
//! scenario_versions ──▶ shared_conditions ──▶ testable_changes ──▶ scope ──▶ drill, traffic_surge_size
//!     ──▶ comparison (harm_metrics) ──▶ regression_attribution ──▶ trade_offs ──▶ sensitivity (guess_ranges) ──▶ verdict
//! ```
//!
//! Each change gets one [`Class`]. No rule reads the words in the name of a setting.
//!
//! Both versions get the same traffic and guesses. Every shortcut asks `takes_shortcuts`, so that a test can compare
//! the results with and without it.

mod added_backends;
mod assumptions;
pub mod audit;
mod case;
mod change_ids;
mod comparison;
mod data_changes;
mod drill;
mod durability;
mod guess_ranges;
mod harm_metrics;
mod independent_groups;
mod regression_attribution;
mod renames;
mod resource_totals;
mod results;
mod scenario_versions;
mod scope;
mod sensitivity;
mod shared_conditions;
mod slices;
mod smaller_margins;
mod stages;
mod testable_changes;
mod trade_offs;
mod traffic_split;
mod traffic_surge_size;
mod untested_limits;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use gameday_studies::driver::Driver;
use gameday_studies::trials::runner::{Error, TrialRunner};

pub use self::assumptions::{Assumed, Assumptions};
use self::case::Case;
pub use self::results::{
    ChangedFile, Class, Confirmation, DecisiveGuess, DrillName, Effect, FileStatus, Finding, GuessReport, Mistake,
    Resources, Review, ReviewedChange, ReviewedTarget, Verdict,
};
use self::scenario_versions::LazyVersion;
pub use self::scenario_versions::Side;

/// The default for the maximum number of seeds with which each fault drill is run.
const DEFAULT_CAP: u32 = 90;

/// The old and the new version of a system, and the settings of their review.
#[derive(Debug)]
pub struct Proposal {
    /// The old version.
    pub base: Side,
    /// The new version.
    pub head: Side,
    /// The assumptions to apply to both versions.
    pub assumptions: Option<Assumptions>,
    /// Overrides to apply to both versions, each written "path=value".
    pub overrides: Vec<String>,
    /// The base seed from which each run's seed is derived. It defaults to the seed of the old version.
    pub seed: Option<u64>,
    /// The maximum number of seeds with which each fault drill is run.
    pub cap: u32,
    /// The name of the reviewed deployment, which is part of the [id](ReviewedChange::id) of each change.
    pub target: String,
    /// The reason for each accepted change, by its id.
    pub accepted: BTreeMap<String, String>,
    /// The ids that the old version already accepts. A change of a hidden value never gets one of them.
    pub spent_ids: BTreeSet<String>,
    /// Patterns such as `DB_*`. A change to a setting whose name matches one makes the review inconclusive.
    pub watch: Vec<String>,
}

impl Proposal {
    /// A review with the default settings.
    pub fn new(base: Side, head: Side) -> Proposal {
        Proposal {
            base,
            head,
            assumptions: None,
            overrides: Vec::new(),
            seed: None,
            cap: DEFAULT_CAP,
            target: String::new(),
            accepted: BTreeMap::new(),
            spent_ids: BTreeSet::new(),
            watch: Vec::new(),
        }
    }

    /// The scripts, recordings and rule files that a review of this proposal reads. None of them is opened.
    pub fn data_files(&self) -> Vec<PathBuf> {
        let paths = |side: &Side| {
            Vec::from_iter(
                data_changes::uses(&self.case(&Default::default()), side).files().map(|name| side.folder().join(name)),
            )
        };
        [&self.base, &self.head].map(paths).concat()
    }

    /// Compares the two versions. If the driver is stopped early, returns the results found so far.
    ///
    /// # Errors
    ///
    /// If either version is invalid, or if the store cannot be written.
    pub fn review(&self, driver: Driver<'_>) -> Result<Review, Error> {
        let review = self.case(&Default::default()).review(&TrialRunner::new(driver))?;
        Ok(verdict::conclude(review, self))
    }

    /// Lists the changes between two imported versions without simulating them. It is for objects that have no workload,
    /// or no traffic.
    pub fn review_without_drills(&self) -> Review {
        verdict::conclude(self.case(&Default::default()).review_without_drills(), self)
    }

    /// Whether the two versions give different scenarios, apart from the settings that those do not model.
    pub fn has_modelled_change(&self) -> bool {
        let [old, new] = [&self.base, &self.head].map(|side| {
            let mut scenario = side.version().ok()?.scenario;
            scenario.remove("not_modelled");
            Some(scenario.compact())
        });
        old != new
    }

    fn case<'a>(&'a self, versions: &'a [LazyVersion; 2]) -> Case<'a> {
        let Proposal { base, head, assumptions, overrides, seed, cap, .. } = self;
        Case {
            base,
            head,
            lazy_versions: versions.each_ref(),
            assumptions: assumptions.as_ref(),
            overrides,
            seed: *seed,
            cap: *cap,
            is_quick: false,
            left_out: None,
        }
    }
}
