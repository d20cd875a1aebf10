//! Test helpers that import configuration text, and then load and run the resulting scenario.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
pub(crate) use gameday_test_support::{fixtures, incident_scenarios, simulate};
use import::{Draft, File, Omission};
use sim_core::results::Results;

/// An imported scenario.
pub(super) struct Imported {
    pub(super) draft: Draft,
    pub(super) text: String,
}

pub(super) fn files(files: &[(&str, &str)]) -> Vec<File> {
    files.iter().map(|(name, text)| File { name: (*name).to_owned(), text: (*text).to_owned() }).collect()
}

/// Imports files, given by name and text.
pub(super) fn import(inputs: &[(&str, &str)]) -> Imported {
    import_with(inputs, &[])
}

/// Imports `inputs`, which can also refer to the files `others`.
pub(super) fn import_with(inputs: &[(&str, &str)], others: &[(&str, &str)]) -> Imported {
    let all = files(&[inputs, others].concat());
    let system = import::read_with(&files(inputs), &all.as_slice(), &import::Options::default());
    let system = system.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(system.errors, []);
    let draft = system.draft("imported", &["files"]);
    Imported { text: draft.text(), draft }
}

impl Imported {
    /// Loads the scenario with overrides, as `--set` takes them.
    pub(super) fn load(&self, overrides: &[&str]) -> Loaded {
        let set =
            |source: Source, setting: &&str| source.set(setting).unwrap_or_else(|error| panic!("{}", error.message));
        let source = overrides.iter().fold(Source::new("imported.ron", &self.text), set);
        gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|error| panic!("{error}\n{}", self.text))
    }

    /// Runs the scenario for 30 seconds, unless an override sets the duration.
    pub(super) fn run(&self, overrides: &[&str]) -> Results {
        simulate(&self.load(&[&["duration=30s"], overrides].concat()))
    }

    /// Finds the first field reported as not modelled whose path contains `part`.
    pub(super) fn omission(&self, part: &str) -> Option<&Omission> {
        self.draft.omissions().iter().find(|omission| omission.field.contains(part))
    }
}
