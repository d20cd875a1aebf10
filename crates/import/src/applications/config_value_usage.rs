//! Records whether each environment variable, command-line option and configuration key was used. The record goes to
//! the import ledger, which lists the settings that the import omits.
//!
//! The file readers cannot track this themselves, because one shell command holds many options, and the product
//! determines which of them are used. `fields/process.txt` lists the names that look like resilience settings. An
//! unused value with any other name is treated as harmless.

use std::collections::BTreeMap;

use super::config_values::Input;
use crate::field_accounting::{Ledger, Omission};
use crate::system::Workload;
use crate::value_origin::Location;

/// The process inputs (variables, options and configuration keys), each with a flag for whether any workload uses it.
/// An input that several workloads share appears once.
#[derive(Default)]
pub(super) struct Report(BTreeMap<(Location, String), (Omission, bool)>);

impl Report {
    pub(super) fn add(&mut self, workload: &Workload, inputs: &[Input]) {
        let kind = if workload.kind == "Container" { "compose" } else { &workload.kind };
        for input in inputs {
            let Some(location) = input.origin.location() else { continue };
            let describe = |(location, field): &(Location, String)| {
                let omission = Omission::new(location.clone(), kind, &workload.name, field);
                (omission.value(input.value.as_deref().unwrap_or_default()), false)
            };
            self.0.entry((location.clone(), input.field())).or_insert_with_key(describe).1 |= input.is_used;
        }
    }

    pub(super) fn enter(self, ledger: &mut Ledger) {
        for (omission, is_used) in self.0.into_values() {
            if is_used {
                ledger.open(omission);
            } else {
                ledger.report(omission);
            }
        }
    }
}
