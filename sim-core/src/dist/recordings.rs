//! Recorded durations for empirical distributions, indexed by file and column. The caller loads the files; models only
//! sample from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::time::SimDuration;

/// The data source of an empirical distribution: one column of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Recording<'a> {
    /// The file, as the scenario names it.
    pub file: &'a str,
    /// The column's header; `None` for the first column.
    pub column: Option<&'a str>,
}

/// The sorted durations of each recording. Clones share the data.
#[derive(Clone, Debug, Default)]
pub struct Recordings(BTreeMap<(String, Option<String>), Arc<[SimDuration]>>);

impl Recordings {
    /// Stores the values of a recording, given in seconds and in any order. Replaces any previous values.
    ///
    /// # Errors
    ///
    /// A message, if there are no values or if one is negative or not finite.
    pub fn insert(&mut self, recording: Recording<'_>, seconds: &[f64]) -> Result<(), String> {
        if seconds.is_empty() {
            return Err("the recording contains no values".to_owned());
        }
        if let Some(index) = seconds.iter().position(|value| !value.is_finite() || *value < 0.0) {
            let value = seconds[index];
            let ordinal = index + 1;
            return Err(format!("value {ordinal} of the recording is {value}, but must be finite and at least 0"));
        }
        let mut values: Vec<SimDuration> = seconds.iter().map(|value| SimDuration::from_secs_f64(*value)).collect();
        values.sort_unstable();
        let key = (recording.file.to_owned(), recording.column.map(str::to_owned));
        self.0.insert(key, values.into());
        Ok(())
    }

    /// Adds all recordings of `other`, without copying their values.
    pub fn extend(&mut self, other: Recordings) {
        self.0.extend(other.0);
    }

    /// The values of a recording, in ascending order.
    pub fn get(&self, recording: Recording<'_>) -> Option<&[SimDuration]> {
        self.0.get(&(recording.file.to_owned(), recording.column.map(str::to_owned))).map(AsRef::as_ref)
    }

    /// A shared reference to the values of a recording. Panics if it has not been loaded.
    pub(super) fn shared(&self, file: &str, column: Option<&str>) -> Arc<[SimDuration]> {
        let key = (file.to_owned(), column.map(str::to_owned));
        let values = self.0.get(&key).unwrap_or_else(|| panic!("the recording {file:?} has not been loaded"));
        Arc::clone(values)
    }
}
