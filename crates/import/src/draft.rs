//! The result of an import: the scenario, the origin of each of its values, and what was left out.

use serde::Serialize;

use crate::ledger::Omission;
use crate::origin::Origin;
use crate::ron::{self, Entry};

/// A scenario that was written from a [`System`](crate::System).
#[derive(Clone, Debug)]
pub struct Draft {
    pub(crate) header: Vec<String>,
    pub(crate) root: Entry,
    pub(crate) omissions: Vec<Omission>,
}

/// A value of the scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DraftValue {
    /// The value's path, in the syntax of `--set`.
    pub path: String,
    /// The value in RON.
    pub value: String,
    /// The sources of the value. Empty only for structural values, such as the name of the scenario.
    pub origins: Vec<Origin>,
    /// False if the file omits the value because it equals the scenario language's default.
    pub is_written: bool,
}

impl DraftValue {
    /// Whether any part of the value is a guess.
    pub fn is_guess(&self) -> bool {
        self.origins.iter().any(Origin::is_guess)
    }
}

impl Draft {
    /// The scenario file.
    pub fn text(&self) -> String {
        ron::file(&self.header, &self.root)
    }

    /// Each value with its origin, in the order of the file.
    pub fn values(&self) -> Vec<DraftValue> {
        let mut values = Vec::new();
        self.root.values("", &[], true, &mut values);
        values.retain(|value| value.path != "not_modelled");
        values
    }

    /// The fields of the input that the scenario does not model, by file and line. Likely outages come first.
    pub fn omissions(&self) -> &[Omission] {
        &self.omissions
    }
}
