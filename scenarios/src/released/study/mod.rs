//! Sweeps, comparisons, `advise` and `tune`, on scenarios that have the released types.

mod configurations;
mod request;

use std::io;
use std::sync::atomic::AtomicBool;

use gameday_algorithms::released::all_to_internal;
use gameday_experiments::study as internal;
pub use gameday_experiments::study::{
    Advice, Cell, CellName, CheckResult, Claim, ClaimResult, Design, ExtraCost, Factor, Fingerprint, Finished, Goal,
    INDIFFERENCE, Level, Limit, MARGIN, Mitigation, Outcome, Plan, PlannedPoint, Precision, Progress, Reason,
    Recommendation, Record, Rejection, Repeat, Replications, Sample, Search, Share, Shift, Standing, Store, Summary,
    Tuned, Variant, WarmUp, across, across_metrics, analyse, analyse_with_summaries, gather, once, split_outside,
    variants,
};
use language::Loaded;

#[deprecated(note = "renamed to `ClaimResult`")]
pub use self::ClaimResult as Got;
#[deprecated(note = "renamed to `Mitigation`")]
pub use self::Mitigation as Cure;
pub use self::Record as Piece;
pub use self::configurations::{Candidates, Configurations, Prepared, Study};
pub use self::request::Request;

pub struct Work<'a> {
    pub plan: &'a Plan,
    /// The scenario of each configuration in the plan, which [`run`](Work::run) simulates. If empty, only stored
    /// results are used.
    pub scenarios: &'a [Loaded],
    pub store: &'a dyn Store,
    pub progress: &'a dyn Progress,
    pub stop: &'a AtomicBool,
    pub share: Share,
}

impl<'a> Work<'a> {
    fn to_internal(&self) -> internal::Work<'a> {
        let Work { plan, store, progress, stop, share, .. } = *self;
        internal::Work { plan, store, progress, stop, share }
    }

    fn configurations(&self) -> internal::Configurations {
        all_to_internal(self.scenarios).into()
    }

    pub fn run(&self) -> io::Result<Finished> {
        self.to_internal().run_on(&self.configurations())
    }

    pub fn run_on(&self, configurations: &Configurations) -> io::Result<Finished> {
        self.to_internal().run_on(&configurations.0)
    }
}

pub fn tune(work: &Work<'_>, search: &Search) -> io::Result<Option<Tuned>> {
    tune_on(work, &Configurations(work.configurations()), search)
}

pub fn tune_on(work: &Work<'_>, configurations: &Configurations, search: &Search) -> io::Result<Option<Tuned>> {
    Ok(internal::tune_and_assess(&work.to_internal(), &configurations.0, search)?.map(|(tuned, _)| tuned))
}

pub mod gate {
    use gameday_algorithms::released::Released;
    use gameday_experiments::study::gate as internal;
    pub use gameday_experiments::study::gate::{
        Change, CheckChange, HarmChange, Observed, REPLICATIONS_MAX, checks, harm,
    };
    use language::inputs::Inputs;
    use language::internal_parts;
    use language::schema::{Expect, Scenario};

    use super::Configurations;

    pub fn all_checks(configurations: &Configurations) -> Vec<Expect> {
        internal::all_checks(&configurations.0)
    }

    pub fn applicable(scenario: &Scenario, checks: &[Expect]) -> Vec<Expect> {
        internal::applicable(&scenario.to_internal(), checks)
    }

    pub fn applicable_with(scenario: &Scenario, inputs: &Inputs, checks: &[Expect]) -> Vec<Expect> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::applicable_with(&scenario, &inputs, checks)
    }
}
