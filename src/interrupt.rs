//! Handles Ctrl-C and wall-clock budgets.
//!
//! The first Ctrl-C stops the simulation and keeps completed work. The second exits immediately.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::Context;
use sim_core::SimDuration;

use crate::exit::Exit;

/// How often it is looked whether time is up.
const LOOK: Duration = Duration::from_millis(50);

static STOP: AtomicBool = AtomicBool::new(false);

/// Starts to listen; the flag turns true at the first Ctrl-C. To be called once.
///
/// # Errors
///
/// If the system takes no handler.
pub(crate) fn listen() -> anyhow::Result<&'static AtomicBool> {
    ctrlc::set_handler(|| {
        if STOP.swap(true, Ordering::Relaxed) {
            std::process::exit(Exit::Interrupted as i32);
        }
    })
    .context("cannot install the Ctrl-C handler")?;
    Ok(&STOP)
}

/// Does `work`, and sets `over` meanwhile at Ctrl-C or when `budget` is spent.
#[expect(clippy::disallowed_types, reason = "the budget is wall-clock time")]
pub(crate) fn within<T>(budget: Option<SimDuration>, over: &AtomicBool, work: impl FnOnce() -> T) -> T {
    let begun = std::time::Instant::now();
    std::thread::scope(|scope| {
        // Hung up when the work ends, however it does.
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(LOOK) == Err(RecvTimeoutError::Timeout) {
                let is_spent = budget.is_some_and(|budget| begun.elapsed().as_secs_f64() >= budget.as_secs_f64());
                over.store(is_spent || STOP.load(Ordering::Relaxed), Ordering::Relaxed);
            }
        });
        work()
    })
}
