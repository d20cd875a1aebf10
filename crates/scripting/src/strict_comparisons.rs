//! Comparisons for the cases in which Rhai silently returns false.
//!
//! Comparing a number with a string, a Boolean or `()` is an error, and infinity is greater than every other number.

use std::cmp::Ordering;

use rhai::{Engine, ImmutableString};

use crate::engine::Fallible;

pub(crate) const COMPARISONS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];

/// Replaces the comparison operators of `engine` with versions that reject comparing a number with a non-number.
pub(crate) fn strict(mut engine: Engine) -> Engine {
    fn refuse(text: &str) -> Fallible<bool> {
        let hint = "write a number, with times in seconds and percentages as fractions, or pass it in `params`";
        Err(format!("a number is compared with the string {text:?}; {hint}").into())
    }
    engine.set_fast_operators(false);
    for operator in COMPARISONS {
        engine.register_fn(operator, |_: f64, text: ImmutableString| refuse(&text));
        engine.register_fn(operator, |_: i64, text: ImmutableString| refuse(&text));
        engine.register_fn(operator, |text: ImmutableString, _: f64| refuse(&text));
        engine.register_fn(operator, |text: ImmutableString, _: i64| refuse(&text));
    }
    let refuse = || -> Fallible<bool> { Err("a number is compared with `true` or `false`".into()) };
    for operator in COMPARISONS {
        engine.register_fn(operator, move |_: f64, _: bool| refuse());
        engine.register_fn(operator, move |_: i64, _: bool| refuse());
        engine.register_fn(operator, move |_: bool, _: f64| refuse());
        engine.register_fn(operator, move |_: bool, _: i64| refuse());
    }
    let refuse = || -> Fallible<bool> {
        Err("a number is compared with `()`, as from an `if` without `else` or an empty array".into())
    };
    for operator in ["<", "<=", ">", ">="] {
        engine.register_fn(operator, move |_: f64, (): ()| refuse());
        engine.register_fn(operator, move |_: i64, (): ()| refuse());
        engine.register_fn(operator, move |(): (), _: f64| refuse());
        engine.register_fn(operator, move |(): (), _: i64| refuse());
    }
    let tests: [fn(Ordering) -> bool; 6] =
        [Ordering::is_eq, Ordering::is_ne, Ordering::is_lt, Ordering::is_le, Ordering::is_gt, Ordering::is_ge];
    for (operator, test) in COMPARISONS.into_iter().zip(tests) {
        let holds = move |x: f64, y: f64| order(x, y).map_or(operator == "!=", test);
        engine.register_fn(operator, holds);
        engine.register_fn(operator, move |x: f64, y: i64| holds(x, y as f64));
        engine.register_fn(operator, move |x: i64, y: f64| holds(x as f64, y));
    }
    engine
}

/// Compares two floats, treating them as equal if they differ only by a rounding error, as Rhai does.
fn order(x: f64, y: f64) -> Option<Ordering> {
    let scale = if x * y == 0.0 { 1.0 } else { x.abs().max(y.abs()) };
    if (x - y).abs() / scale <= f64::EPSILON { Some(Ordering::Equal) } else { x.partial_cmp(&y) }
}
