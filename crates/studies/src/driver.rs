//! Runs and caches the replications of every command that reuses them, and shares them between processes that
//! communicate only through a common store. `run` reuses none, and `availability` stores batches of episodes instead.
//!
//! Every process iterates over the same named records, and a record is identical whichever process computes it. If a
//! record is already stored, the process reads it. If another process has claimed it, the process skips it and waits
//! for it at the end. If the claiming process dies, its claim is released and another process takes over. Processes can
//! therefore start late, run twice or crash. A process that hangs while holding a claim is not handled.

mod store;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gameday_analysis::Progress;
use gameday_analysis::cell::CellName;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};

pub use self::store::{Claim, MemoryStore, Record, Store};

/// The polling interval for records that another process has claimed.
const POLL: Duration = Duration::from_millis(50);

/// The result of trying to load or compute a record.
pub enum ClaimResult<T> {
    /// The record was loaded or computed.
    Done(T),
    /// Another process is computing the record.
    Claimed,
    /// The record is not stored, and this process is not the one to compute it.
    Missing,
    /// The work was stopped.
    Stopped,
}

impl<T> ClaimResult<T> {
    /// Converts the record, if there is one.
    pub fn map<U>(self, to: impl FnOnce(T) -> U) -> ClaimResult<U> {
        match self {
            ClaimResult::Done(record) => ClaimResult::Done(to(record)),
            ClaimResult::Claimed => ClaimResult::Claimed,
            ClaimResult::Missing => ClaimResult::Missing,
            ClaimResult::Stopped => ClaimResult::Stopped,
        }
    }
}

/// Runs replications on the current rayon thread pool, each at most once.
#[derive(Clone, Copy)]
pub struct Driver<'a> {
    pub store: &'a dyn Store,
    pub progress: &'a dyn Progress,
    /// Ends the work early when it turns true.
    pub stop: &'a AtomicBool,
    /// Whether a command may skip the simulations that its answer does not need.
    pub takes_shortcuts: bool,
}

impl<'a> Driver<'a> {
    /// Pass `&()` as `store` to keep no results, or as `progress` to report none.
    pub fn new(store: &'a dyn Store, progress: &'a dyn Progress, stop: &'a AtomicBool) -> Driver<'a> {
        Driver { store, progress, stop, takes_shortcuts: true }
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Loads or simulates one replication for each of `jobs`, in parallel. Returns what `keep` leaves of each, or `None`
    /// if the work was stopped. `simulate` returns `None` if it was stopped.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    pub fn run_all<J: Sync, T: Record, U: Send>(
        &self,
        jobs: &[(CellName, J)],
        simulate: impl Fn(&J, u32) -> Option<T> + Sync,
        keep: impl Fn(T) -> U + Sync,
    ) -> io::Result<Option<Vec<U>>> {
        self.progress.planned(jobs.len());
        let all = gather(jobs, |(name, job)| Ok(self.run(*name, || simulate(job, name.replication))?.map(&keep)))?;
        Ok(all.into_iter().map(|own| if let ClaimResult::Done(kept) = own { Some(kept) } else { None }).collect())
    }

    /// Loads the replication `name`, or else simulates and stores it.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    pub fn run<T: Record>(&self, name: CellName, simulate: impl FnOnce() -> Option<T>) -> io::Result<ClaimResult<T>> {
        self.load_or_make(name, || self.progress.advanced(1.0, 0), Some(simulate))
    }

    /// Loads the record `name` and calls `reused`, or else computes and stores it. Without `make`, that is left to
    /// another process.
    pub(crate) fn load_or_make<T: Record>(
        &self,
        name: CellName,
        reused: impl Fn(),
        make: Option<impl FnOnce() -> Option<T>>,
    ) -> io::Result<ClaimResult<T>> {
        // Check the stop flag before loading, because reading thousands of stored records is slow too.
        if self.is_stopped() {
            return Ok(ClaimResult::Stopped);
        }

        let load = || self.store.load(name).and_then(|text| T::parse(&text)).inspect(|_| reused());
        if let Some(record) = load() {
            return Ok(ClaimResult::Done(record));
        }

        let Some(make) = make else { return Ok(ClaimResult::Missing) };
        let Some(_claim) = self.store.claim(name)? else { return Ok(ClaimResult::Claimed) };
        // Load again, because another process may have finished the record between the first load and the claim.
        if let Some(record) = load() {
            return Ok(ClaimResult::Done(record));
        }

        let Some(record) = make() else { return Ok(ClaimResult::Stopped) };
        self.store.save(name, &record)?;
        Ok(ClaimResult::Done(record))
    }
}

/// Calls `get` for all `jobs` in parallel, and retries until no result is [`ClaimResult::Claimed`].
///
/// # Errors
///
/// The first error that `get` returns.
pub fn gather<J: Sync, T: Send>(
    jobs: &[J],
    get: impl Fn(&J) -> io::Result<ClaimResult<T>> + Sync,
) -> io::Result<Vec<ClaimResult<T>>> {
    let mut all: Vec<ClaimResult<T>> = jobs.iter().map(|_| ClaimResult::Claimed).collect();
    loop {
        // Retries run in parallel too, so the work of a crashed process is shared out.
        let open: Vec<_> = all.iter_mut().zip(jobs).filter(|(got, _)| matches!(got, ClaimResult::Claimed)).collect();
        open.into_par_iter().with_max_len(1).try_for_each(|(got, job)| get(job).map(|now| *got = now))?;
        if !all.iter().any(|got| matches!(got, ClaimResult::Claimed)) {
            return Ok(all);
        }
        std::thread::sleep(POLL);
    }
}
