//! A linearizability checker: whether each operation in a history can take effect at one instant between its call and
//! its response (Herlihy and Wing, 1990).
//!
//! It uses the search of Wing and Gong (1993) with Lowe's memoisation (2017), as Porcupine does. The search applies any
//! operation that was called before all remaining operations returned, backtracks on failure, and never revisits the
//! same set of operations with the same state. Keys are independent, so check each key's history separately to keep
//! histories short.
//!
//! The checker does not identify the operation that caused a violation.

use std::collections::BTreeSet;

/// A client operation and its result. Timestamps can be any numbers that increase with each call and response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation<T> {
    /// The timestamp of the call.
    pub called: u64,
    /// The timestamp of the response. [`u64::MAX`] if there was none, in which case it may or may not have taken
    /// effect.
    pub answered: u64,
    /// The operation and its result.
    pub what: T,
}

/// The checker gives up after exploring this many partial orderings of the operations, because some histories have too
/// many.
const BUDGET: usize = 200_000;

/// Returns whether `history` is linearizable, or `None` if the search exceeds its budget. `apply` returns the state
/// after an operation, or `None` if the operation's result is impossible in the given state.
///
/// # Panics
/// If the history is not in the order of calls.
pub fn is_linearizable<S: Clone + Ord, T>(
    start: &S,
    history: &[Operation<T>],
    apply: impl Fn(&S, &T) -> Option<S>,
) -> Option<bool> {
    assert!(history.is_sorted_by_key(|operation| operation.called), "operations must be sorted by call time");
    let answered = history.iter().filter(|operation| operation.answered < u64::MAX).count();
    let mut seen = BTreeSet::new();
    let mut open = vec![Order { done: vec![0u64; history.len().div_ceil(64)], answered: 0, state: start.clone() }];
    while let Some(order) = open.pop() {
        if seen.len() > BUDGET {
            return None;
        }
        if order.answered == answered {
            return Some(true);
        }
        for index in order.next(history) {
            let operation = &history[index];
            if let Some(state) = apply(&order.state, &operation.what) {
                let mut done = order.done.clone();
                done[index / 64] |= 1 << (index % 64);
                if seen.insert((done.clone(), state.clone())) {
                    let answered = order.answered + usize::from(operation.answered < u64::MAX);
                    open.push(Order { done, answered, state });
                }
            }
        }
    }
    Some(false)
}

/// A prefix of a linearization.
struct Order<S> {
    /// The operations in the prefix, as a bit set.
    done: Vec<u64>,
    /// The number of operations in the prefix that received a response.
    answered: usize,
    state: S,
}

impl<S> Order<S> {
    /// The operations that can come next: those called before any other remaining operation returned.
    fn next<T>(&self, history: &[Operation<T>]) -> Vec<usize> {
        let mut next = Vec::new();
        let mut first_answer = u64::MAX;
        let full = self.done.iter().take_while(|word| **word == u64::MAX).count() * 64;
        for (index, operation) in history.iter().enumerate().skip(full) {
            if operation.called > first_answer {
                break;
            }
            if self.done[index / 64] >> (index % 64) & 1 == 0 {
                first_answer = first_answer.min(operation.answered);
                next.push(index);
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// An operation on a register. A read must return the latest value written.
    #[derive(Clone, Copy, Debug)]
    enum RegisterOp {
        Write(u8),
        Read(u8),
    }

    fn apply(value: &u8, what: &RegisterOp) -> Option<u8> {
        match what {
            RegisterOp::Write(written) => Some(*written),
            RegisterOp::Read(read) => (read == value).then_some(*value),
        }
    }

    /// A brute-force reference: tries every order that respects the real-time order of responses and calls.
    fn naive(value: u8, left: &[Operation<RegisterOp>]) -> bool {
        left.iter().all(|operation| operation.answered == u64::MAX)
            || (0..left.len()).any(|next| {
                let may_be_next = left.iter().all(|other| other.answered >= left[next].called);
                let rest: Vec<_> = (0..left.len()).filter(|other| *other != next).map(|other| left[other]).collect();
                may_be_next && apply(&value, &left[next].what).is_some_and(|value| naive(value, &rest))
            })
    }

    fn operation() -> impl Strategy<Value = (u64, u64, RegisterOp)> {
        let what = prop_oneof![(1u8..4).prop_map(RegisterOp::Write), (0u8..4).prop_map(RegisterOp::Read)];
        (0u64..20, prop_oneof![4 => 1u64..12, 1 => Just(u64::MAX)], what)
    }

    proptest! {
        #[test]
        fn the_checker_agrees_with_a_brute_force_search(operations in prop::collection::vec(operation(), 0..6)) {
            // Calls get even timestamps and responses odd ones, so that a call never coincides with a response.
            let mut history: Vec<_> = operations
                .iter()
                .map(|&(called, took, what)| Operation {
                    called: 2 * called,
                    answered: if took == u64::MAX { took } else { 2 * (called + took) + 1 },
                    what,
                })
                .collect();
            history.sort_by_key(|operation| operation.called);
            prop_assert_eq!(is_linearizable(&0, &history, apply), Some(naive(0, &history)));
        }
    }

    #[test]
    fn a_stale_read_after_a_completed_write_is_not_linearizable() {
        let operation = |called, answered, what| Operation { called, answered, what };
        let write = operation(1, 2, RegisterOp::Write(1));
        assert_eq!(is_linearizable(&0, &[write, operation(3, 4, RegisterOp::Read(0))], apply), Some(false));
        let overlapping = [operation(1, 4, RegisterOp::Write(1)), operation(2, 3, RegisterOp::Read(0))];
        assert_eq!(is_linearizable(&0, &overlapping, apply), Some(true));
    }
}
