//! Records what a scenario reads from each data file, and writes copies that hold nothing else.
//!
//! Users share these copies. The rest of a file can have credentials or personal data, for example in a column of a
//! log, in an Alertmanager receiver, in a comment, or in a Secret next to the rules.

use std::collections::{BTreeMap, BTreeSet};

use monitoring::{alertmanager, rules};

use crate::csv_recordings::{self, Columns};
use crate::data_files::DataFiles;

/// What one setting of a scenario reads from a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileUse {
    Recording(Columns),
    Alertmanager,
    Rules,
    Script,
}

/// What is read from each data file, by its path as the scenario writes it.
#[derive(Clone, Debug, Default)]
pub struct FileUses(BTreeMap<String, BTreeSet<FileUse>>);

impl FileUses {
    pub(super) fn insert(&mut self, file: &str, file_use: FileUse) {
        self.0.entry(file.to_owned()).or_default().insert(file_use);
    }

    /// Adds what another scenario in the same folder reads.
    pub fn extend(&mut self, other: FileUses) {
        for (file, uses) in other.0 {
            self.0.entry(file).or_default().extend(uses);
        }
    }

    /// The same uses under the paths that `resolve` gives, so that `a.csv` and `./a.csv` become one file.
    pub fn by_path(&self, resolve: impl Fn(&str) -> String) -> FileUses {
        let mut resolved = FileUses::default();
        for (file, uses) in &self.0 {
            resolved.0.entry(resolve(file)).or_default().extend(uses.iter().cloned());
        }
        resolved
    }

    /// The paths of the files.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Returns a file that can replace `file`, which is one of [`files`](Self::files), and has only what is read.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or is invalid.
    pub fn copy(&self, folder: DataFiles<'_>, file: &str) -> Result<String, String> {
        let uses = &self.0[file];
        let text = || csv_recordings::read_text(folder, file).map(|(text, _)| text);

        match uses.first().expect("a file is listed with its use") {
            FileUse::Recording(_) => {
                let columns = uses.iter().filter_map(|file_use| match file_use {
                    FileUse::Recording(columns) => Some(columns),
                    _ => None,
                });
                Ok(csv_recordings::copy(folder, file, &Vec::from_iter(columns))?)
            }
            FileUse::Alertmanager => alertmanager::extract(&text()?).map_err(|problem| format!("{file}: {problem}")),
            FileUse::Rules => Ok(rules::extract(&text()?)),
            FileUse::Script => Ok(text()?),
        }
    }
}
