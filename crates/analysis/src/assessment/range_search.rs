//! The search for the value of an unknown or a guess at which a result changes. Runs, reviews and capacity analyses all
//! use it, each with its own test of the result.
//!
//! The search starts at the end of the range, so a value without influence costs one trial.

/// How a result behaves along a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Influence {
    /// No value of the range could be tested.
    Untested,
    /// The result is the same at the furthest value that could be tested.
    None,
    /// The result holds at this step, and changes at the next.
    ChangesAfter(usize),
}

/// Searches the steps from 1 to `last`, where step 0 has the original result. `changes` says whether the result differs
/// at a step, or returns `None` if that value cannot be tested.
///
/// # Errors
///
/// The first error of `changes`.
pub fn influence<E>(last: usize, mut changes: impl FnMut(usize) -> Result<Option<bool>, E>) -> Result<Influence, E> {
    let mut changed = last;
    loop {
        if changed == 0 {
            return Ok(Influence::Untested);
        }
        match changes(changed)? {
            Some(true) => break,
            Some(false) => return Ok(Influence::None),
            None => changed -= 1,
        }
    }

    let mut same = 0_usize;
    while changed - same > 1 {
        let middle = same.midpoint(changed);
        if changes(middle)? == Some(true) {
            changed = middle;
        } else {
            same = middle;
        }
    }
    Ok(Influence::ChangesAfter(same))
}
