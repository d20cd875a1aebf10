//! The comparison of a scenario with load tests, as `gameday verify` shows it.

use crate::plot::{self, Plot};

/// A metric in one part of a test: the measurement, and the prediction as its estimate, lowest and highest value.
pub type Sample = (Option<f64>, Option<[f64; 3]>);

/// The comparison with one load test.
#[derive(Clone, Debug, Default)]
pub struct ComparedTest {
    /// The name of the test's file.
    pub file: String,
    /// What the test sent, and the notes on the comparison, as sentences.
    pub sentences: Vec<String>,
    /// For each metric, the cells under [`HEADINGS`].
    pub rows: Vec<[String; 5]>,
    /// Whether the file has no single requests, so that its measurements are the same in every part.
    pub has_totals_only: bool,
    /// The time in seconds, the goodput and the median latency of each part of the test.
    pub timeline: Vec<(f64, Sample, Sample)>,
}

/// The headings of [`ComparedTest::rows`].
pub const HEADINGS: [&str; 5] = ["metric", "measured", "predicted", "range", "result"];

/// Draws the measurement and the prediction of each test.
pub fn plots(tests: &[ComparedTest]) -> Vec<Plot> {
    plot::verification_for_page(tests).into_iter().map(|plot| plot.wide).collect()
}
