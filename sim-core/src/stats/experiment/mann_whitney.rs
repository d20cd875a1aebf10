//! The Mann-Whitney U test, a non-parametric test of which arm has the larger values.
//!
//! Pair every value of the variant with every value of the control. The statistic U counts the pairs in which the
//! variant's value is larger, and a tie counts as half. Under the null hypothesis, the expected U is half the number of
//! pairs.
//!
//! Source: Mann and Whitney (1947), with the usual tie and continuity corrections.

use crate::stats::normal_p_value;

/// Returns the variant's Mann-Whitney U statistic, and its p-value by the normal approximation.
pub fn mann_whitney(control: &[f64], variant: &[f64]) -> (f64, f64) {
    let mut all: Vec<(f64, bool)> = control.iter().map(|value| (*value, false)).collect();
    all.extend(variant.iter().map(|value| (*value, true)));
    all.sort_by(|left, right| left.0.total_cmp(&right.0));
    let n = control.len() as f64;
    let m = variant.len() as f64;
    let mut u = 0.0;
    let mut below = 0.0;
    let mut ties = 0.0;
    for alike in all.chunk_by(|left, right| left.0 == right.0) {
        let count = alike.len() as f64;
        let variants = alike.iter().filter(|(_, is_variant)| *is_variant).count() as f64;
        u += variants * (below + (count - variants) / 2.0);
        below += count - variants;
        ties += count * (count * count - 1.0);
    }
    let variance = n * m / 12.0 * (n + m + 1.0 - ties / ((n + m) * (n + m - 1.0)));
    let away = ((u - n * m / 2.0).abs() - 0.5).max(0.0);
    (u, if away == 0.0 { 1.0 } else { normal_p_value(away / variance.sqrt()) })
}

/// Computes the exact p-value of the Mann-Whitney statistic `u` for samples of `n` and `m` values without ties.
pub fn mann_whitney_exact(u: f64, n: usize, m: usize) -> f64 {
    // Compute the probability of each value of the statistic U by recursion on the largest observation. If it belongs
    // to the variant, it adds the number of control values to U. If it belongs to the control, it adds nothing.
    let mut rows: Vec<Vec<f64>> = vec![vec![1.0]; n + 1];
    for variants in 1..=m {
        for controls in 1..=n {
            let share = variants as f64 / (variants + controls) as f64;
            let with_variant = &rows[controls];
            let with_control = &rows[controls - 1];
            let ways = |u: usize| {
                let variant = u.checked_sub(controls).and_then(|u| with_variant.get(u)).unwrap_or(&0.0);
                share * variant + (1.0 - share) * with_control.get(u).unwrap_or(&0.0)
            };
            rows[controls] = (0..=variants * controls).map(ways).collect();
        }
    }
    let extreme = u.max((n * m) as f64 - u).ceil() as usize;
    (2.0 * rows[n].iter().skip(extreme).rev().sum::<f64>()).min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_samples_have_exact_p_values() {
        // Of the 20 ways to split six values into two arms of three, one gives U = 9 and one gives U = 0.
        let control = [1.0, 2.0, 3.0];
        let variant = [4.0, 5.0, 6.0];
        assert_eq!(mann_whitney(&control, &variant).0, 9.0);
        assert_eq!(mann_whitney(&variant, &control).0, 0.0);
        for u in [0.0, 9.0] {
            assert!((mann_whitney_exact(u, 3, 3) - 0.1).abs() < 1e-15);
        }
        assert_eq!(mann_whitney_exact(4.5, 3, 3), 1.0);
        assert_eq!(mann_whitney(&[2.0, 2.0], &[2.0, 2.0]), (2.0, 1.0));
    }
}
