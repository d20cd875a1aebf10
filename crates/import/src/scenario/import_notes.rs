//! Writes the notes about the import into the scenario's header comment.

use crate::field_accounting::Omission;
use crate::system::System;

/// The maximum number of items in each list of import notes, because a scenario file has a size limit. With `--format
/// json`, all items are listed.
pub(super) const ITEMS_MAX: usize = 200;
const FILES_MAX: usize = 10;

impl System {
    /// The paragraphs of the comment at the top of the scenario.
    pub(super) fn header(&self, files: &[&str], omissions: &[Omission]) -> Vec<String> {
        let more = files.len().checked_sub(FILES_MAX + 1).map(|more| format!(" and {} more", more + 1));
        let mut header = vec![
            format!("Imported from {}{}.", files[..files.len().min(FILES_MAX)].join(", "), more.unwrap_or_default()),
            String::new(),
            "Lines marked `guess` are placeholders for values that the files do not provide: service times, \
             request rates, latency targets and calls between services. Replace them with measured values and \
             remove the marks. Each run reports how many remain."
                .to_owned(),
        ];
        let general = self.notes.iter().filter(|note| self.place(note).is_none()).map(|note| {
            let is_named = note.about.is_empty() || note.text.contains(&note.about);
            if is_named { note.text.clone() } else { format!("{}: {}", note.about, note.text) }
        });
        let disabled = (!self.not_started.is_empty())
            .then(|| format!("services disabled by their Compose profiles: {}", self.not_started.join(", ")));
        let minor = omissions.iter().filter(|omission| !omission.affects_traffic).map(ToString::to_string);
        let sections = [
            ("Import notes:", general.chain(disabled).collect()),
            ("Not modelled, and unlikely to affect traffic:", minor.collect()),
        ];
        for (title, items) in sections.map(|(title, items)| (title, bounded(items))) {
            if !items.is_empty() {
                header.extend([String::new(), title.to_owned()]);
                header.extend(items.into_iter().map(|item| format!("  - {item}")));
            }
        }
        header
    }
}

fn bounded(mut items: Vec<String>) -> Vec<String> {
    if items.len() > ITEMS_MAX {
        let more = items.split_off(ITEMS_MAX - 1).len();
        items.push(format!("{more} more, which `gameday import --format json` lists"));
    }
    items
}
