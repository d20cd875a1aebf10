//! A/B test analysis: significance tests, sample sizes and sequential testing.
//!
//! [`Difference`], [`pooled_z`], [`welch`] and [`mann_whitney`] test whether two arms differ significantly. [`Aim`]
//! computes the required sample size, and [`sequential`] allows interim analyses. Check first that each arm received
//! its planned fraction of the users, with [`sample_ratio`].
//!
//! All tests are two-sided, and differences are the variant minus the control.

mod difference;
mod mann_whitney;
mod sample_size;
pub mod sequential;

pub use difference::{Difference, newcombe, pooled_z, slope, welch};
pub use mann_whitney::{mann_whitney, mann_whitney_exact};
pub use sample_size::{Aim, rejects};

use super::student::chi_square_p_value;

/// The p-value of a sample ratio mismatch between the arms' `counts` and their `planned` ratio. A value below 0.001
/// indicates biased assignment, which invalidates the experiment.
///
/// # Panics
///
/// If `counts` and `planned` differ in length, or have fewer than two entries.
pub fn sample_ratio(counts: &[u64], planned: &[f64]) -> f64 {
    chi_square_p_value(counts.len() - 1, chi_square(counts, planned))
}

/// Pearson's chi-square statistic of `counts` against the `planned` ratio.
///
/// # Panics
///
/// If `counts` and `planned` differ in length.
pub fn chi_square(counts: &[u64], planned: &[f64]) -> f64 {
    assert_eq!(counts.len(), planned.len(), "each arm must have a planned weight");
    let each = counts.iter().sum::<u64>() as f64 / planned.iter().sum::<f64>();
    let distance = |(count, part): (&u64, &f64)| {
        let wanted = each * part;
        (*count as f64 - wanted) * (*count as f64 - wanted) / wanted
    };
    counts.iter().zip(planned).map(distance).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_ratio_test_matches_chi_square_tables() {
        // The critical values at the 5% level are from Abramowitz and Stegun, table 26.8.
        for (df, x) in [(1, 3.841_46), (2, 5.991_46), (3, 7.814_73), (4, 9.487_73), (10, 18.307_0)] {
            let p = chi_square_p_value(df, x);
            assert!((p - 0.05).abs() < 1e-6, "{df}: {p}");
        }
        assert_eq!(sample_ratio(&[50, 30, 20], &[5.0, 3.0, 2.0]), 1.0);
        assert!(sample_ratio(&[500, 300, 280], &[5.0, 3.0, 2.0]) < 0.001);
    }
}
