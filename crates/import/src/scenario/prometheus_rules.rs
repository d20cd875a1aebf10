//! Writes `monitoring.rules`: the paths of rule files, and the text of the rules that have no file of their own.

use crate::ron_output::{Entry, Ron, element, field, list, plain, text};
use crate::system::System;

impl System {
    /// The `rules` field of `monitoring`, if there are any rules.
    pub(super) fn rules_entry(&self) -> Option<Entry> {
        let files = self.rule_files.iter().map(|file| element(text(file)));
        let embedded = self.embedded_rules.iter().map(|rules| {
            let comment = rules.origin.location().map(|location| format!("From {location}."));
            element(lines(&rules.text)).origin(&rules.origin).comments(comment)
        });
        let entries: Vec<Entry> = files.chain(embedded).collect();
        (!entries.is_empty()).then(|| field("rules", list(entries)))
    }
}

/// A string that keeps its line breaks, so that the rules stay readable.
fn lines(text: &str) -> Ron {
    plain(format!("\"\n{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")))
}
