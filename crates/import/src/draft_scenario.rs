//! The result of an import: the scenario, the origin of each of its values, and what was left out.

use crate::field_accounting::Omission;
use crate::ron_output::{self, Entry};
use crate::value_origin::DraftValue;

/// A scenario that was written from a [`System`](crate::System).
#[derive(Clone, Debug)]
pub struct Draft {
    pub(crate) header: Vec<String>,
    pub(crate) root: Entry,
    pub(crate) omissions: Vec<Omission>,
}

impl Draft {
    /// The scenario file.
    pub fn text(&self) -> String {
        ron_output::file(&self.header, &self.root)
    }

    /// Each value with its origin, in the order of the file.
    pub fn values(&self) -> Vec<DraftValue> {
        let mut values = Vec::new();
        self.root.values("", &[], true, &mut values);
        values.retain(|value| value.path != "not_modelled");
        values
    }

    /// The input fields that the scenario does not model, sorted by file and line. Misconfigurations that are likely to
    /// cause an outage come first.
    pub fn omissions(&self) -> &[Omission] {
        &self.omissions
    }
}
