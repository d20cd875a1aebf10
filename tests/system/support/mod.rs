//! Helpers for the system tests: the shared test support, plus helpers that run the gameday binary.

pub(crate) mod repository;
pub(crate) mod scratch;

pub(crate) use gameday_test_support::*;

/// Asserts that `text` has all `parts`, however its lines are wrapped.
#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}
