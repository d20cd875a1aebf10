//! Stores cells as files. A cell is one completed run or batch.
//!
//! A cell is written in the process's temporary folder and then renamed, so a killed process never leaves half of one.
//! It records which simulator produced it, and a different simulator runs it again. A process claims a cell with a file
//! lock, which the operating system releases when the process exits.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_analysis::run::Run;
use gameday_experiments::study::{CellName, Claim, ClaimResult, Fingerprint, Record, Store, gather};
use language::Loaded;

use crate::folder::Folder;
use crate::stored::Simulator;

/// The folder of finished runs within a study's folder.
const FOLDER: &str = "cells";
/// The file extension of finished runs.
const CELL: &str = "cell";
/// The file extension of claims.
const LOCK: &str = "lock";

/// The runs of one simulator in a results folder.
#[derive(Debug)]
pub(crate) struct Cells {
    pub(crate) folder: Folder,
    pub(crate) simulator: Simulator,
}

impl Cells {
    /// Copies the cells of another study's folder that are not here yet.
    pub(crate) fn take_from(&self, other: &Path) -> anyhow::Result<()> {
        for (name, path) in cell_files(other)? {
            // Complete copies of a cell are identical, so a shorter one was truncated in transfer.
            let is_longer = |body: &String| self.load(name).is_none_or(|here| here.len() < body.len());
            if let Some(body) = self.read(&path).filter(is_longer) {
                self.write(name, &body).with_context(|| format!("cannot copy {}", path.display()))?;
            }
        }
        Ok(())
    }

    /// Waits for the exclusive right to write the folder's results, and holds it until the returned value is dropped.
    pub(crate) fn lock_results(&self) -> io::Result<impl Sized + use<>> {
        let results = CellName { point: Fingerprint(0), replication: 0 };
        gather(&[results], |name| Ok(self.claim(*name)?.map_or(ClaimResult::Claimed, ClaimResult::Done)))
    }

    /// The body of the cell at `path`, if this simulator produced it.
    fn read(&self, path: &Path) -> Option<String> {
        let (simulator, body) = Simulator::decode(&fs::read_to_string(path).ok()?).ok()??;
        (simulator == self.simulator).then_some(body)
    }

    fn write(&self, name: CellName, body: &str) -> io::Result<()> {
        self.folder.write_now(&format!("{FOLDER}/{name}.{CELL}"), self.simulator.encode(body))
    }
}

/// Removes from the study's folder `place` the claims of processes that were killed.
pub(super) fn remove_stale_claims(place: &Path) -> anyhow::Result<()> {
    for (_, path) in files(place)?.into_iter().filter(|(_, path)| !is_cell(path)) {
        // A lock that can be taken is abandoned. Dropping it deletes its file.
        claim(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

/// The cell files for the replications of a run, in the format that studies use.
pub(crate) fn of_run(loaded: &Loaded, run: &Run) -> impl Iterator<Item = (String, String)> {
    let point = Fingerprint::of(loaded);
    run.cells.iter().zip(0..).map(move |(cell, replication)| {
        let name = CellName { point, replication };
        (format!("{FOLDER}/{name}.{CELL}"), Simulator::current().encode(&cell.text()))
    })
}

impl Store for Cells {
    fn load(&self, name: CellName) -> Option<String> {
        self.read(&self.folder.place().join(format!("{FOLDER}/{name}.{CELL}")))
    }

    fn claim(&self, name: CellName) -> io::Result<Option<Claim>> {
        let folder = self.folder.place().join(FOLDER);
        // Without an atomic exchange, the folder is briefly missing while another shard replaces it.
        fs::create_dir_all(&folder)?;
        Ok(claim(&folder.join(format!("{name}.{LOCK}")))?.map(|lock| Box::new(lock) as Claim))
    }

    fn save(&self, name: CellName, record: &dyn Record) -> io::Result<()> {
        self.write(name, &record.text())
    }
}

fn is_cell(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == CELL)
}

/// The cells in a results folder, in the order of their names.
pub(crate) fn cell_files(place: &Path) -> anyhow::Result<BTreeMap<CellName, PathBuf>> {
    Ok(files(place)?.into_iter().filter(|(_, path)| is_cell(path)).collect())
}

/// The files in a study's folder that are named after a cell: cells, claims, and leftovers of either.
fn files(place: &Path) -> anyhow::Result<Vec<(CellName, PathBuf)>> {
    let folder = place.join(FOLDER);
    let entries = match fs::read_dir(&folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.with_context(|| format!("cannot read {}", folder.display()))?,
    };
    let named = |path: PathBuf| {
        let (point, run) = path.file_name()?.to_str()?.split_once('.')?.0.split_once('-')?;
        Some((
            CellName { point: Fingerprint(u64::from_str_radix(point, 16).ok()?), replication: run.parse().ok()? },
            path,
        ))
    };
    Ok(entries.flatten().filter_map(|entry| named(entry.path())).collect())
}

/// Takes the claim at `path`, unless another process has it.
fn claim(path: &Path) -> io::Result<Option<Lock>> {
    // Do not truncate: in a shared folder, the path may be a link to an important file.
    let file = File::options().create(true).append(true).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(Lock { _file: file, path: path.to_owned() })),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// A held claim. Dropping it deletes the lock file. Two processes can both claim a cell just as a third releases it,
/// which is harmless because they write the same bytes.
struct Lock {
    _file: File,
    path: PathBuf,
}

impl Drop for Lock {
    fn drop(&mut self) {
        // If this fails, only an empty, unlocked file remains.
        let _ = fs::remove_file(&self.path);
    }
}
