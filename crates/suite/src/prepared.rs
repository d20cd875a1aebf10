//! Validates the scenario of a test, unless an earlier `test` has validated the same text.
//!
//! Loading a scenario takes longer than reading its stored runs. The results folder therefore remembers which runs
//! belong to which text. That does not apply to a scenario with data files, which may have changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{fs, io};

use gameday_analysis::Template;
use gameday_analysis::cell::{strip_checksum, with_checksum};
use gameday_loader::Loaded;
use gameday_loader::text::{Diagnostics, Source};
use gameday_studies::study::Fingerprint;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::rng::hash_name;

use gameday_store::Simulator;
use gameday_store::results_folder::Folder;

const FILE: &str = "cells/scenarios.index";
/// An index with more entries than this is started again.
const ENTRIES_MAX: usize = 10_000;

/// What a test needs to know of a valid scenario in order to find its runs.
#[derive(Clone, Serialize, Deserialize)]
pub struct Summary {
    fingerprint: u64,
    pub replications: u32,
    pub seed: u64,
    pub estimate_over: Option<SimDuration>,
    pub warnings: Vec<String>,
}

/// A valid scenario.
pub struct Prepared {
    source: Source,
    folder: PathBuf,
    loaded: OnceLock<Loaded>,
    pub summary: Summary,
}

impl Prepared {
    /// Prepares the flat scenario `source`, whose data files are in `folder`.
    pub(crate) fn new(source: Source, folder: &Path, index: &Index) -> Result<Prepared, Diagnostics> {
        let loaded = OnceLock::new();
        let summary = match index.0.get(&hash_name(source.text())) {
            Some(known) => known.clone(),
            None => {
                let own = Template::new(source.clone(), folder)?.load(&[])?;
                summary(loaded.get_or_init(|| own))
            }
        };
        Ok(Prepared { source, folder: folder.to_owned(), loaded, summary })
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint(self.summary.fingerprint)
    }

    /// The scenario, for a replication that is not stored.
    pub(crate) fn loaded(&self) -> Result<&Loaded, Diagnostics> {
        if let Some(loaded) = self.loaded.get() {
            return Ok(loaded);
        }
        let loaded = gameday_analysis::parse(&self.source, &self.folder)?;
        Ok(self.loaded.get_or_init(|| loaded))
    }

    pub(crate) fn data_files(&self) -> impl Iterator<Item = &String> {
        self.loaded.get().into_iter().flat_map(|loaded| &loaded.inputs.files)
    }
}

fn summary(loaded: &Loaded) -> Summary {
    let caveats = gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs).into_iter();
    let warnings =
        caveats.filter(|own| own.path != "calibration").map(|own| format!("{} (at {})", own.message, own.path));
    let guesses = loaded.guesses.len();
    let guessed = (guesses > 0).then(|| format!("{guesses} of its inputs are guesses"));
    let warnings = warnings.chain(guessed).collect();
    Summary {
        fingerprint: Fingerprint::of(loaded).0,
        seed: loaded.scenario.seed,
        replications: loaded.scenario.replications,
        estimate_over: loaded.scenario.estimate_over,
        warnings,
    }
}

/// The summary of each text that has been validated, by its hash.
#[derive(Default)]
pub struct Index(BTreeMap<u64, Summary>);

impl Index {
    /// Reads the index of the results folder `place`. It is empty if it is damaged, or if another version wrote it.
    pub fn read(place: &Path) -> Index {
        let text = fs::read_to_string(place.join(FILE)).unwrap_or_default();
        let stored =
            Simulator::decode(&text).ok().flatten().filter(|(simulator, _)| *simulator == Simulator::current());
        let entries = stored.and_then(|(_, body)| serde_json::from_str::<BTreeMap<_, _>>(strip_checksum(&body)?).ok());
        Index(entries.filter(|entries| entries.len() <= ENTRIES_MAX).unwrap_or_default())
    }

    /// Adds the scenarios that have just been validated, and writes the index if there are any.
    pub fn extend<'a>(mut self, scenarios: impl Iterator<Item = &'a Prepared>, folder: &Folder) -> io::Result<()> {
        let known = self.0.len();
        let closed = scenarios.filter(|own| own.loaded.get().is_some() && own.data_files().next().is_none());
        self.0.extend(closed.map(|own| (hash_name(own.source.text()), own.summary.clone())));
        if self.0.len() == known {
            return Ok(());
        }
        folder.write_now(FILE, Simulator::current().encode(&with_checksum(serde_json::to_string(&self.0)?)))
    }
}
