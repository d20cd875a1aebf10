//! Handles Ctrl-C and wall-clock budgets.
//!
//! The first Ctrl-C stops the simulation and keeps completed work. The second exits immediately. A subcommand with no
//! partial results, such as `check` or `import`, exits at the first Ctrl-C.
#![expect(clippy::disallowed_types, reason = "a budget is wall-clock time")]

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Context;
use sim_core::SimDuration;

use crate::exit::Exit;

/// The interval at which a budget is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

static STOP: AtomicBool = AtomicBool::new(false);

/// When Ctrl-C was first pressed.
static PRESSED: OnceLock<Instant> = OnceLock::new();

static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Starts the clock that budgets count from. `main` calls this first.
pub(crate) fn start_clock() {
    LazyLock::force(&STARTED);
}

/// Whether Ctrl-C has been pressed.
pub(crate) fn is_requested() -> bool {
    STOP.load(Ordering::Relaxed)
}

/// The time since the first Ctrl-C, or zero if there was none.
pub(crate) fn waited() -> Duration {
    PRESSED.get().map_or(Duration::ZERO, Instant::elapsed)
}

/// Installs the Ctrl-C handler, and returns a flag that is set at the first Ctrl-C. Call it only once.
///
/// # Errors
///
/// If the handler cannot be installed.
pub(crate) fn listen() -> anyhow::Result<&'static AtomicBool> {
    ctrlc::set_handler(|| {
        PRESSED.get_or_init(Instant::now);
        if STOP.swap(true, Ordering::Relaxed) {
            std::process::exit(Exit::Interrupted as i32);
        }
    })
    .context("cannot install the Ctrl-C handler")?;
    Ok(&STOP)
}

/// Makes the first Ctrl-C end the process.
///
/// # Errors
///
/// If the handler cannot be installed. Call either this function or [`listen`], not both.
pub(crate) fn exit_at_once() -> anyhow::Result<()> {
    let exit = || {
        import::layout::remove_temporary_folders();
        std::process::exit(Exit::Interrupted as i32)
    };
    ctrlc::set_handler(exit).context("cannot install the Ctrl-C handler")
}

/// Makes a write beyond `ulimit -f` fail with an error. By default, a signal ends the process before it can clean up.
pub(crate) fn survive_size_limit() -> std::io::Result<()> {
    #[cfg(unix)]
    signal_hook::flag::register(signal_hook::consts::SIGXFSZ, std::sync::Arc::default())?;
    Ok(())
}

/// A limit on the wall-clock time of the whole process.
pub(crate) struct Budget {
    limit: Option<Duration>,
    /// The part of the budget, in nanoseconds, that is set aside for work after the current phase.
    reserved: AtomicU64,
}

impl Budget {
    /// Creates a wall-clock budget. Without a `limit`, only Ctrl-C ends the work.
    pub(crate) fn new(limit: Option<SimDuration>) -> Budget {
        Budget { limit: limit.map(|limit| Duration::from_nanos(limit.as_nanos())), reserved: AtomicU64::new(0) }
    }

    /// Sets `time` aside for later work, but no more than a quarter of the budget. It replaces an earlier reserve.
    pub(crate) fn reserve(&self, time: Duration) {
        self.reserved.store(time.min(self.limit.unwrap_or_default() / 4).as_nanos() as u64, Ordering::Relaxed);
    }

    /// The time since the process started.
    pub(crate) fn spent(&self) -> Duration {
        STARTED.elapsed()
    }

    /// The wall-clock time left in the budget, excluding the time reserved for later work.
    pub(crate) fn left(&self) -> Duration {
        let taken = self.spent() + Duration::from_nanos(self.reserved.load(Ordering::Relaxed));
        self.limit.map_or(Duration::MAX, |limit| limit.saturating_sub(taken))
    }

    /// Runs `work`, passing it a stop flag that is set on Ctrl-C or when the budget runs out.
    pub(crate) fn watch<T>(&self, work: impl FnOnce(&AtomicBool) -> T) -> T {
        let is_over = || is_requested() || self.left().is_zero();
        let over = &AtomicBool::new(is_over());
        std::thread::scope(|scope| {
            // Dropping the sender stops the polling thread, whether `work` returns or panics.
            let (_working, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    over.fetch_or(is_over(), Ordering::Relaxed);
                }
            });
            work(over)
        })
    }
}
