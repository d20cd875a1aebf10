//! Keeps the batches of an estimate in its results folder, and shows them as progress.

use std::io;
use std::sync::OnceLock;

use gameday_analysis::Progress;
use gameday_availability::{Effort, Session};
use gameday_loader::Loaded;
use gameday_studies::driver::{Record, Store};
use gameday_studies::study::{CellName, Fingerprint};
use sim_core::rng::hash_name;

use crate::Cells;

pub struct StoredBatches<'a> {
    cells: &'a Cells,
    point: Fingerprint,
    progress: &'a dyn Progress,
    error: OnceLock<io::Error>,
}

/// The text of a batch, which is stored after its checksum.
struct Batch(String);

impl Record for Batch {
    fn text(&self) -> String {
        format!("{:016x}\n{}\n", hash_name(&self.0), self.0)
    }

    fn parse(text: &str) -> Option<Batch> {
        Some(Batch(text.lines().nth(1)?.to_owned())).filter(|batch| batch.text() == text)
    }
}

impl<'a> StoredBatches<'a> {
    pub fn new(cells: &'a Cells, loaded: &Loaded, effort: Effort, progress: &'a dyn Progress) -> StoredBatches<'a> {
        let point = Fingerprint(hash_name(&format!("{} {effort:?}", loaded.identity())));
        StoredBatches { cells, point, progress, error: OnceLock::new() }
    }

    /// Fails if a batch could not be stored.
    pub fn finish(self) -> io::Result<()> {
        self.error.into_inner().map_or(Ok(()), Err)
    }
}

impl Session for StoredBatches<'_> {
    fn planned(&self, batches: usize) {
        self.progress.planned(batches);
    }

    fn load(&self, replication: u32) -> Option<String> {
        let batch = Batch::parse(&self.cells.load(CellName { point: self.point, replication })?)?;
        self.progress.advanced(1.0, 0);
        Some(batch.0)
    }

    fn completed(&self, replication: u32, events: u64, text: &dyn Fn() -> String) {
        self.progress.advanced(1.0, events);
        if let Err(error) = self.cells.save(CellName { point: self.point, replication }, &Batch(text())) {
            self.error.get_or_init(|| error);
        }
    }
}
