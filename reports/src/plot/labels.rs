//! Spreads line labels apart so that they do not overlap.
//!
//! Each label belongs at the end of its line. Where the ends are close together, the labels keep their order and move
//! as little as possible in the least-squares sense. The code subtracts from each preferred position the space that the
//! preceding labels need, and then applies the pool-adjacent-violators algorithm (Ayer et al., 1955).

/// Places labels of the given `height` near their `preferred` positions (ascending), without overlap and with their
/// centres between `top` and `bottom`. If they cannot fit, they are spaced evenly.
pub(crate) fn spread(preferred: &[f64], height: f64, top: f64, bottom: f64) -> Vec<f64> {
    if preferred.is_empty() {
        return Vec::new();
    }
    let gaps = (preferred.len() - 1) as f64;
    let height = if gaps * height > bottom - top { (bottom - top) / gaps } else { height };
    // Touching labels form a block, stored as (sum of positions, number of labels). Each position is the preferred one
    // minus the space that the preceding labels need.
    let mut blocks: Vec<(f64, usize)> = Vec::new();
    for (at, position) in preferred.iter().enumerate() {
        let mut block = (position - at as f64 * height, 1);
        while let Some(last) = blocks.last().copied().filter(|last| last.0 / last.1 as f64 >= block.0 / block.1 as f64)
        {
            blocks.pop();
            block = (block.0 + last.0, block.1 + last.1);
        }
        blocks.push(block);
    }
    let last_place = (bottom - gaps * height).max(top);
    let means = blocks.into_iter().flat_map(|(sum, count)| std::iter::repeat_n(sum / count as f64, count));
    means.enumerate().map(|(at, mean)| mean.clamp(top, last_place) + at as f64 * height).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_overlapping_labels_are_moved_apart() {
        assert_eq!(spread(&[10.0, 50.0, 90.0], 15.0, 0.0, 100.0), [10.0, 50.0, 90.0]);
        assert_eq!(spread(&[50.0, 50.0, 90.0], 20.0, 0.0, 100.0), [40.0, 60.0, 90.0]);
        assert_eq!(spread(&[100.0, 100.0], 20.0, 0.0, 100.0), [80.0, 100.0]);
        assert_eq!(spread(&[1.0, 2.0, 3.0], 80.0, 0.0, 100.0), [0.0, 50.0, 100.0]);
    }

    proptest! {
        #[test]
        fn labels_never_overlap_or_leave_the_bounds(mut preferred in prop::collection::vec(-50.0..400.0_f64, 1..12), height in 1.0..20.0_f64) {
            preferred.sort_by(f64::total_cmp);
            let places = spread(&preferred, height, 10.0, 300.0);
            prop_assert!(places.windows(2).all(|pair| pair[1] - pair[0] >= height - 1e-9));
            prop_assert!(places.iter().all(|place| (10.0 - 1e-9..=300.0 + 1e-9).contains(place)));
        }
    }
}
