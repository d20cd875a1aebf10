//! Reports skipped tests. Each skip is counted and printed.
//!
//! If the `CI` environment variable is set, a skip fails the test unless `tests/allowed-skips.txt` lists its reason.
//! Setting `GAMEDAY_ALLOW_SKIPS` allows all skips. `.ci/run` does that on a machine that cannot run everything.

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};

const ALLOWED: &str = include_str!("../allowed-skips.txt");

/// Reports that `test` did not run.
///
/// # Errors
///
/// Under `CI`, if `reason` is not an allowed one.
pub fn report(test: &str, reason: &str) -> Result<(), String> {
    static SKIPPED: AtomicU32 = AtomicU32::new(0);
    let is_ci = std::env::var("CI").is_ok_and(|value| !["", "0", "false"].contains(&value.as_str()));
    if is_ci && std::env::var_os("GAMEDAY_ALLOW_SKIPS").is_none() && !ALLOWED.lines().any(|line| line == reason) {
        return Err(format!("not run, and CI does not allow this skip: {reason}"));
    }
    let count = SKIPPED.fetch_add(1, Ordering::Relaxed) + 1;
    // Write directly to standard error, because the test harness would capture `eprintln!`.
    let line = format!("SKIPPED ({count} so far) {test}: {reason}\n");
    std::io::stderr().write_all(line.as_bytes()).map_err(|error| error.to_string())
}
