//! Stores each completed run or batch of runs (a "cell") as a file.
//!
//! A file is written in the process's temporary folder and then renamed, so a killed process never leaves a partial
//! one. Each file records the gameday version that produced it. Any other version ignores the file and repeats the run.
//! A process claims a run with a file lock, which the operating system releases when the process exits.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_analysis::record::RunRecord;
use gameday_studies::driver::{Claim, ClaimResult, Record, Store, gather};
use gameday_studies::study::{CellName, Fingerprint};

use crate::Simulator;
use crate::cell_files::{CELL, FOLDER, cell_files, files, is_cell};
use crate::format::marked;
use crate::results_folder::{Folder, Kind, PLAN};

/// The extension of the lock files with which a process claims a run.
const LOCK: &str = "lock";

/// The store of completed runs in a results folder. It ignores runs from other gameday versions.
#[derive(Debug)]
pub struct Cells {
    pub folder: Folder,
    pub simulator: Simulator,
}

impl Cells {
    /// Opens the results folder `place` for a command of this `kind`, keeping the completed runs in it.
    pub fn begin(place: &Path, kind: Kind) -> anyhow::Result<Cells> {
        let folder = Folder::begin(place, kind)?;
        let written = folder.write_now(PLAN, format!("{:#}\n", marked(kind.manifest())));
        written.with_context(|| format!("cannot write to {}", place.display()))?;
        Ok(Cells { folder, simulator: Simulator::current() })
    }

    /// Copies the stored runs that this folder lacks from the study folder `other`.
    pub fn take_from(&self, other: &Path) -> anyhow::Result<()> {
        for (name, path) in cell_files(other)? {
            // If both folders have a run, keep the longer file. Complete copies are identical, so a shorter one was
            // truncated in transfer.
            let is_longer = |body: &String| self.load(name).is_none_or(|here| here.len() < body.len());
            if let Some(body) = self.read(&path).filter(is_longer) {
                self.write(name, &body).with_context(|| format!("cannot copy {}", path.display()))?;
            }
        }
        Ok(())
    }

    /// Waits for the exclusive right to write the folder's results, and holds it until the returned value is dropped.
    pub fn lock_results(&self) -> io::Result<impl Sized + use<>> {
        let results = CellName { point: Fingerprint(0), replication: 0 };
        gather(&[results], |name| Ok(self.claim(*name)?.map_or(ClaimResult::Claimed, ClaimResult::Done)))
    }

    /// Reads the stored run at `path` without its header. Returns `None` if it is unreadable or from another gameday
    /// version.
    fn read(&self, path: &Path) -> Option<String> {
        let (simulator, body) = Simulator::decode(&fs::read_to_string(path).ok()?).ok()??;
        (simulator == self.simulator).then_some(body)
    }

    fn write(&self, name: CellName, body: &str) -> io::Result<()> {
        self.folder.write_now(&format!("{FOLDER}/{name}.{CELL}"), self.simulator.encode(body))
    }
}

/// Deletes the lock files that killed processes left in the study folder `place`.
pub fn remove_stale_claims(place: &Path) -> anyhow::Result<()> {
    for (_, path) in files(place)?.into_iter().filter(|(_, path)| !is_cell(path)) {
        // If this process can take the lock, no other process holds it. Dropping the lock then deletes its file.
        claim(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

/// Returns the path and text of the `.cell` file for a replication of a run, in the format that studies store.
pub fn of_run(name: CellName, record: &RunRecord) -> (String, String) {
    (format!("{FOLDER}/{name}.{CELL}"), Simulator::current().encode(&record.text()))
}

impl Store for Cells {
    fn load(&self, name: CellName) -> Option<String> {
        self.read(&self.folder.place().join(format!("{FOLDER}/{name}.{CELL}")))
    }

    fn claim(&self, name: CellName) -> io::Result<Option<Claim>> {
        let folder = self.folder.place().join(FOLDER);
        // Recreate the folder if necessary. On systems without an atomic swap, it is briefly missing while another
        // shard replaces it.
        fs::create_dir_all(&folder)?;
        Ok(claim(&folder.join(format!("{name}.{LOCK}")))?.map(|lock| Box::new(lock) as Claim))
    }

    fn save(&self, name: CellName, record: &dyn Record) -> io::Result<()> {
        self.write(name, &record.text())
    }
}

/// Claims a run by locking the file at `path`. Returns `None` if another process holds the lock.
fn claim(path: &Path) -> io::Result<Option<Lock>> {
    // Do not truncate: in a shared folder, the path may be a link to an important file.
    let file = File::options().create(true).append(true).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(Lock { _file: file, path: path.to_owned() })),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// A file lock that reserves a run for this process. Dropping it deletes the lock file.
///
/// If one process releases a run at the moment when two others try to claim it, both can succeed. That is harmless,
/// because they write the same bytes.
struct Lock {
    _file: File,
    path: PathBuf,
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Ignore a failure to delete the lock file, because an empty, unlocked file is harmless.
        let _ = fs::remove_file(&self.path);
    }
}
