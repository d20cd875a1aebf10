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

pub mod ensemble;
pub mod experiment;
mod histogram;
mod holm;
mod interval;
mod mser;
pub mod redundancy;
mod selection;
mod student;
mod summary;
mod time_weighted;
mod welford;

pub use histogram::{Bucket, Histogram};
pub use holm::holm;
pub use interval::Interval;
pub use mser::mser;
pub use selection::Selection;
pub use student::{normal_p_value, normal_quantile, student, student_p_value};
pub use summary::{interpolated_quantile, mean, median_high, median_low, observed_quantile};
pub use time_weighted::TimeWeighted;
pub use welford::Welford;

#[doc(hidden)]
pub use self::ensemble as answers;
