//! Where finished replications are kept, and their form there.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard};

use gameday_analysis::cell::{Cell, CellName};
use gameday_analysis::record::RunRecord;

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

/// A store for one process, which keeps the first replications of each scenario.
pub struct MemoryStore {
    replications: u32,
    records: Mutex<BTreeMap<CellName, String>>,
}

impl MemoryStore {
    /// An empty store that discards all but the first `replications`.
    pub fn new(replications: u32) -> MemoryStore {
        MemoryStore { replications, records: Mutex::default() }
    }

    /// Keeps `record`, whichever replication it is.
    pub fn insert(&self, name: CellName, record: &dyn Record) {
        self.records().insert(name, record.text());
    }

    fn records(&self) -> MutexGuard<'_, BTreeMap<CellName, String>> {
        self.records.lock().expect("no thread panics while it holds the lock")
    }
}

impl Store for MemoryStore {
    fn load(&self, name: CellName) -> Option<String> {
        self.records().get(&name).cloned()
    }

    fn claim(&self, name: CellName) -> io::Result<Option<Claim>> {
        ().claim(name)
    }

    fn save(&self, name: CellName, record: &dyn Record) -> io::Result<()> {
        if name.replication < self.replications {
            self.insert(name, record);
        }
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
