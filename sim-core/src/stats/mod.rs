//! Statistics for simulation output.
//!
//! - [`Histogram`], [`Welford`] and [`TimeWeighted`] summarise one run.
//! - [`mean`], [`median_low`], [`median_high`], [`interpolated_quantile`] and [`observed_quantile`] summarise a list.
//! - [`Interval`] gives confidence intervals over replications and paired comparisons.
//! - [`holm()`] corrects for multiple comparisons, and [`Selection`] selects the best of several alternatives.
//! - [`mser()`] detects the end of the warm-up.
//! - [`redundancy`] computes the theoretical durability and availability of replicated data.
//! - [`ensemble`] computes the accuracy of model ensembles and routers.
//! - [`experiment`] analyses A/B tests.

mod confidence_interval;
pub mod ensemble;
pub mod experiment;
mod histogram;
mod holm_correction;
mod ranking_and_selection;
pub mod redundancy;
mod student;
mod summary;
mod time_weighted;
mod warm_up_detection;
mod welford;

pub use confidence_interval::Interval;
pub use histogram::SparseHistogram;
pub use histogram::{Bucket, Histogram};
pub use holm_correction::holm;
pub use ranking_and_selection::Selection;
pub use student::{normal_p_value, normal_quantile, student, student_p_value};
pub use summary::{interpolated_quantile, mean, median_high, median_low, observed_quantile};
pub use time_weighted::TimeWeighted;
pub use warm_up_detection::mser;
pub use welford::Welford;
