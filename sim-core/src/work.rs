//! Counts the work that models do besides handling events, so that a budget of work holds for any scenario.
//!
//! For example, one event of a language model can stand for thousands of tokens. A step is about as much work as an
//! ordinary event. Each thread has its own count, and no simulation can read it, so it changes no result.

use std::cell::Cell;

thread_local! {
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// Adds `steps` to the count of this thread.
pub fn count(steps: u64) {
    STEPS.set(STEPS.get().wrapping_add(steps));
}

/// Calls `simulate`, and also returns the steps that it has counted on this thread.
pub fn measure<T>(simulate: impl FnOnce() -> T) -> (T, u64) {
    let outer = STEPS.replace(0);
    let result = simulate();
    (result, STEPS.replace(outer))
}
