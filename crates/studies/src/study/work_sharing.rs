//! Shares work between processes that communicate only through a common store.
//!
//! Every process iterates over the same named records, and a record is identical whichever process computes it. If a
//! record is already stored, the process reads it. If another process has claimed it, the process skips it and waits
//! for it at the end. If the claiming process dies, its claim is released and another process takes over. Processes can
//! therefore start late, run twice or crash. A process that hangs while holding a claim is not handled.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gameday_analysis::cell::{Cell, CellName};
use gameday_analysis::record::RunRecord;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};

/// The polling interval for records that another process has claimed.
const POLL: Duration = Duration::from_millis(50);

/// Storage for finished records. Several processes may share it.
pub trait Store: Sync {
    /// Returns the stored text of the record `name`, if there is one.
    fn load(&self, name: CellName) -> Option<String>;

    /// Reserves the record `name` until the claim is dropped. Returns `None` if another process has reserved it.
    ///
    /// # Errors
    ///
    /// If the claim cannot be written.
    fn claim(&self, name: CellName) -> io::Result<Option<Claim>>;

    /// Stores a finished record atomically, replacing any record of that name.
    ///
    /// # Errors
    ///
    /// If the record cannot be written.
    fn save(&self, name: CellName, record: &dyn Record) -> io::Result<()>;
}

/// The exclusive right to compute a record. Dropping it releases the record.
pub type Claim = Box<dyn Send>;

/// A store that discards everything.
impl Store for () {
    fn load(&self, _name: CellName) -> Option<String> {
        None
    }

    fn claim(&self, _name: CellName) -> io::Result<Option<Claim>> {
        Ok(Some(Box::new(())))
    }

    fn save(&self, _name: CellName, _record: &dyn Record) -> io::Result<()> {
        Ok(())
    }
}

/// A unit of stored work: a replication, or a batch of replications.
pub trait Record: Send {
    /// Serialises the record.
    fn text(&self) -> String;

    /// Parses the output of [`text`](Self::text). Returns `None` if it is incomplete or damaged.
    fn parse(text: &str) -> Option<Self>
    where
        Self: Sized;
}

impl Record for Cell {
    fn text(&self) -> String {
        self.to_text()
    }

    fn parse(text: &str) -> Option<Cell> {
        Cell::from_text(text)
    }
}

impl Record for RunRecord {
    fn text(&self) -> String {
        self.to_text()
    }

    fn parse(text: &str) -> Option<RunRecord> {
        RunRecord::from_text(text)
    }
}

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

/// Loads the record `name` from the store and calls `reused`. If the record is not stored, computes it with `make` and
/// stores it. `make` returns `None` if it was stopped.
///
/// # Errors
///
/// If the store cannot be written.
pub fn once<T: Record>(
    (store, stop): (&dyn Store, &AtomicBool),
    name: CellName,
    reused: impl Fn(),
    make: Option<impl FnOnce() -> Option<T>>,
) -> io::Result<ClaimResult<T>> {
    // Check the stop flag before loading, because reading thousands of stored records is slow too.
    if stop.load(Ordering::Relaxed) {
        return Ok(ClaimResult::Stopped);
    }
    let load = || store.load(name).and_then(|text| T::parse(&text)).inspect(|_| reused());
    if let Some(record) = load() {
        return Ok(ClaimResult::Done(record));
    }
    let Some(make) = make else { return Ok(ClaimResult::Missing) };
    let Some(_claim) = store.claim(name)? else { return Ok(ClaimResult::Claimed) };
    // Load again, because another process may have finished the record between the first load and the claim.
    if let Some(record) = load() {
        return Ok(ClaimResult::Done(record));
    }
    let Some(record) = make() else { return Ok(ClaimResult::Stopped) };
    store.save(name, &record)?;
    Ok(ClaimResult::Done(record))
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
