//! Studies: parameter sweeps, paired comparisons and mitigation search, with confidence intervals.
//!
//! ```text
//! file, arguments ──▶ definition ──▶ prepare ──▶ plan ──▶ execute ──▶ analyse ──▶ results
//!                                  (design, constraint)  (cell)
//! ```
//!
//! All points see identical traffic (common random numbers): a given replication has the same seed at every point, so
//! differences are paired. Each replication at a point is a [`Cell`]. Cells are independent, named by their content and
//! kept in a [`Store`](crate::driver::Store), so a study can be stopped, sharded and resumed without changing its results.
//!
//! A study has no digest: its cells run in any order, each is reproducible, and the analysis reads them in the order of
//! the plan. It keeps one value per replication instead of pooling them, because it compares pairs.

mod advise;
mod analyse;
mod configurations;
mod constraint;
mod contrast;
mod definition;
mod execute;
mod experimental_design;
mod file_options;
pub mod gate;
mod metric_names;
mod objectives;
mod plan;
mod prepare;
mod quantity;
mod sobol;
mod stored_mean_comparison;
mod study_assessment;
mod timelines;
mod varied_parameters;

pub use advise::{
    Advice, Candidates, CheckResult, ExtraCost, INDIFFERENCE, Mitigation, Outcome, Reason, Recommendation, Rejection,
    Shift, Standing,
};
pub use advise::{EstimatedDesign, Ladder, next_nine};
pub use analyse::{across, across_metrics, analyse, analyse_with_summaries};
pub use configurations::Configurations;
pub use contrast::Contrast;
pub use definition::{MARGIN, Request, Variant};
pub use execute::{Finished, Sample, Share, Work};
pub use file_options::{Design, Precision, Replications, WarmUp};
pub use gameday_analysis::cell::{Cell, CellName, Fingerprint};
pub use objectives::{Goal, Limit};
pub use plan::{Plan, PlannedPoint, Repeat};
pub use prepare::Study;
pub use stored_mean_comparison::Summary;
pub use study_assessment::{Answer, StudyAssessment};
pub use timelines::variants;
pub use varied_parameters::{Factor, Level, split_outside};
