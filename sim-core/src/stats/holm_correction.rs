//! Holm's correction for multiple comparisons.
//!
//! At the 5% level, one in twenty comparisons without a real difference appears significant. Holm's method (1979)
//! controls the family-wise error rate under any dependence between the comparisons, and has more power than
//! Bonferroni's. The smallest p-value is multiplied by the number of comparisons, the next by one less, and so on. No
//! adjusted value may be smaller than the previous one.

/// Adjusts p-values for multiple comparisons, keeping their order. A difference is significant if its adjusted value is
/// below the significance level.
pub fn holm(p_values: &[f64]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..p_values.len()).collect();
    order.sort_by(|&a, &b| p_values[a].total_cmp(&p_values[b]));
    let mut adjusted = vec![0.0; p_values.len()];
    let mut least = 0.0_f64;
    for (rank, &index) in order.iter().enumerate() {
        let factor = (p_values.len() - rank) as f64;
        least = least.max((factor * p_values[index]).min(1.0));
        adjusted[index] = least;
    }
    adjusted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Draw, RequestRng};

    #[test]
    fn adjusted_p_values_match_the_published_example() {
        // These p-values are the worked example of R's `p.adjust` and of textbooks.
        let adjusted = holm(&[0.01, 0.04, 0.03, 0.005]);
        for (got, expected) in adjusted.iter().zip([0.03, 0.06, 0.06, 0.02]) {
            assert!((got - expected).abs() < 1e-12, "{adjusted:?}");
        }
        assert_eq!(holm(&[0.7, 0.9]), [1.0, 1.0]);
        assert_eq!(holm(&[]), [0.0; 0]);
    }

    #[test]
    fn the_family_wise_error_rate_is_controlled() {
        let mut rng = RequestRng::new(7);
        let mut family = |adjust: bool| {
            let p_values: Vec<f64> = (0..20).map(|_| rng.unit()).collect();
            let judged = if adjust { holm(&p_values) } else { p_values };
            judged.iter().any(|p| *p < 0.05)
        };
        let corrected = (0..2_000).filter(|_| family(true)).count();
        let naive = (0..2_000).filter(|_| family(false)).count();
        // Expect a false positive in 5% of the 2,000 trials: 100, give or take four standard errors of 10. Without the
        // correction, the rate is 64%.
        assert!((60..=140).contains(&corrected), "{corrected}");
        assert!(naive > 1_150, "{naive}");
    }
}
