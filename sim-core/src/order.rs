//! A stable sort that is compiled only once, to keep the binary small. Use it in code that does not run for every
//! request.
//!
//! Each call of `sort_by` compiles its own copy of the standard library's sort, about 8 KB of machine code.

use std::cmp::Ordering;

/// Sorts with the same result as `sort_by` and `sort_by_key`.
pub trait Order<T> {
    /// A stable sort by `compare`.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// A stable sort by `key`.
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|a, b| key(a).cmp(&key(b)));
    }
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indices(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

#[inline(never)]
fn sorted_indices(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..length).collect();
    indices.sort_by(|a, b| compare(*a, *b));
    indices
}

/// Moves the element at `order[i]` to `i`, one cycle of the permutation at a time.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == start {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn order_by_key_agrees_with_the_standard_sort(mut values: Vec<u8>) {
            let mut expected = values.clone();
            expected.sort_by_key(|value| value % 8);
            values.order_by_key(|value| value % 8);
            assert_eq!(values, expected);
        }
    }
}
