//! Formats the summary as text. Unless full output is requested, similar items are grouped and sections are truncated.

use std::collections::BTreeMap;

use sim_core::order::Order;

use super::{LeftOut, SkippedFile, Summary, ValueOrigin};
use crate::Origin;
use crate::layout::SkipKind;

/// The maximum number of rows per section, and of names per row.
const MAX_ROWS: usize = 15;
const MAX_NAMES: usize = 8;
/// The maximum width, in characters, to which labels are padded. Setting values longer than this are truncated.
const MAX_LABEL: usize = 40;

/// A row of the summary, as the pair (label, text).
type Row = (String, String);

struct Page {
    text: String,
    shows_all: bool,
    is_cut: bool,
}

impl Page {
    fn section(&mut self, title: &str, mut rows: Vec<Row>) {
        if rows.is_empty() {
            return;
        }
        let hidden = if self.shows_all || rows.len() <= MAX_ROWS + 1 { 0 } else { rows.len() - MAX_ROWS };
        rows.truncate(rows.len() - hidden);
        let width =
            rows.iter().map(|(label, _)| label.chars().count()).filter(|width| *width <= MAX_LABEL).max().unwrap_or(0);
        self.text += &format!("{}{title}\n", if self.text.is_empty() { "" } else { "\n" });
        for (label, text) in rows {
            self.text += format!("  {label:width$}  {}", text.replace('\n', "\n    ")).trim_end();
            self.text.push('\n');
        }
        if hidden > 0 {
            self.is_cut = true;
            self.text += &format!("  and {hidden} more\n");
        }
    }

    fn names(&mut self, names: &[String]) -> String {
        if self.shows_all || names.len() <= MAX_NAMES {
            return names.join(", ");
        }
        self.is_cut = true;
        format!("{} and {} more", names[..MAX_NAMES].join(", "), names.len() - MAX_NAMES)
    }

    /// One row for each group of `items` with the same key, in the order of their first items.
    fn grouped<T>(&mut self, items: &[T], key: &dyn Fn(&T) -> String, row: &dyn Fn(&T) -> Row) -> Vec<Row> {
        if self.shows_all {
            return items.iter().map(row).collect();
        }
        let mut groups = BTreeMap::<String, (usize, usize)>::new();
        for (index, item) in items.iter().enumerate() {
            groups.entry(key(item)).or_insert((index, 0)).1 += 1;
        }
        self.is_cut |= groups.len() < items.len();
        let mut groups: Vec<(usize, usize)> = groups.into_values().collect();
        groups.order_by(Ord::cmp);
        let counted = |(first, count): (usize, usize)| {
            let (label, text) = row(&items[first]);
            (label, if count == 1 { text } else { format!("{text} [and {} similar]", count - 1) })
        };
        groups.into_iter().map(counted).collect()
    }
}

impl Summary {
    /// The summary for a terminal. Unless `shows_all` is set, its length does not grow with the size of the system.
    pub fn text(&self, shows_all: bool) -> String {
        self.page(shows_all, true)
    }

    /// The summary to show before calibration. It omits the services, calls and guesses, because calibration is about
    /// to change them. It ends in a blank line.
    pub fn text_before_calibration(&self, shows_all: bool) -> String {
        self.page(shows_all, false) + "\n"
    }

    fn page(&self, shows_all: bool, is_final: bool) -> String {
        let mut page = Page { text: String::new(), shows_all, is_cut: false };
        self.sources(&mut page);
        if is_final {
            self.contents(&mut page);
            self.guesses(&mut page);
        }
        self.omissions(&mut page);
        let notes = self.notes.iter().map(|note| match note.about.is_empty() || note.text.contains(&note.about) {
            true => (note.text.clone(), String::new()),
            false => (format!("{}: {}", note.about, note.text), String::new()),
        });
        page.section("NOTES", notes.collect());
        self.skipped_files(&mut page);
        let others = self.alternatives.iter().map(|alternative| {
            (label(alternative.format, alternative.environment.as_deref()), alternative.command.clone())
        });
        page.section("OTHER DEPLOYMENTS", others.collect());
        if page.is_cut {
            page.text += "\nTo see every item, add --verbose or --format json.\n";
        }
        page.text
    }

    fn sources(&self, page: &mut Page) {
        let mut rows: Vec<Row> = Vec::new();
        for deployment in &self.deployments {
            rows.push((label(deployment.format, deployment.environment.as_deref()), page.names(&deployment.paths)));
        }
        if !self.files.is_empty() {
            rows.push(("Files".to_owned(), page.names(&self.files)));
        }
        rows.extend(self.renderings.iter().map(|rendering| ("Rendered with".to_owned(), rendering.command.clone())));
        if self.rules > 0 {
            rows.push(("Prometheus rules".to_owned(), self.rules.to_string()));
        }
        page.section("IMPORTED", rows);
    }

    fn contents(&self, page: &mut Page) {
        let services = self.services.iter().map(|service| {
            let unit = if service.replicas == 1 { "replica" } else { "replicas" };
            (service.name.clone(), format!("{}, {} {unit}", service.role, service.replicas))
        });
        page.section(&format!("SERVICES ({})", self.services.len()), services.collect());
        let stores = self.data_stores.iter().map(|store| {
            (
                store.name.clone(),
                format!("{}{}", store.engine, if store.is_external { ", not in the files" } else { "" }),
            )
        });
        page.section(&format!("DATA STORES ({})", self.data_stores.len()), stores.collect());
        let mut rows = Vec::new();
        for calls in self.calls.chunk_by(|call, next| call.from == next.from) {
            let names: Vec<String> = calls
                .iter()
                .map(|call| format!("{}{}", call.to, if call.is_guess { " (guess)" } else { "" }))
                .collect();
            rows.push((calls[0].from.clone(), format!("-> {}", page.names(&names))));
        }
        page.section(&format!("CALLS ({})", self.calls.len()), rows);
        let mut rows = Vec::new();
        for entry in &self.entry_points {
            let rate = entry.rate.as_ref().map(|rate| format!(" at {rate}")).unwrap_or_default();
            rows.push((entry.name.clone(), format!("-> {}{rate}", page.names(&entry.to))));
        }
        page.section(&format!("ENTRY POINTS ({})", self.entry_points.len()), rows);
    }

    fn guesses(&self, page: &mut Page) {
        let mut guesses = Vec::new();
        for value in self.values.iter().filter(|value| value.is_guess) {
            let reason = value.origins.iter().find_map(|origin| match origin {
                ValueOrigin::Other(Origin::Guess(reason)) => Some(reason.as_str()),
                _ => None,
            });
            guesses.push((value, reason.unwrap_or_default()));
        }
        // List the guesses about load and SLOs first, because they affect the results most.
        let sections = ["workloads", "expect", "services"];
        guesses.order_by_key(|(value, _)| {
            sections.iter().position(|name| value.path.starts_with(name)).unwrap_or(sections.len())
        });
        // Group guesses of the same setting across all services into one row.
        let kind = |(value, _): &(&super::Value, &str)| {
            let mut parts = value.path.split(['.', '[']).filter(|part| !part.ends_with(']'));
            let section = parts.next().unwrap_or_default();
            let field = parts.nth(1).unwrap_or_default();
            let last = if field == "endpoints" { value.value.split('(').next() } else { parts.next_back() };
            format!("{section} {field} {}", last.unwrap_or_default())
        };
        let rows = page.grouped(&guesses, &kind, &|(value, reason)| {
            (value.path.clone(), format!("{}: {reason}", short(&value.value)))
        });
        page.section(&format!("GUESSES ({})", guesses.len()), rows);
    }

    fn omissions(&self, page: &mut Page) {
        let kind = |omission: &&LeftOut| {
            let field: String = omission.field.split(['[', ']']).step_by(2).collect();
            let field = field.split_once("environment.").map_or(field.as_str(), |(start, _)| start);
            format!("{} {field} {}", omission.kind, omission.reason.as_deref().unwrap_or_default())
        };
        let shows_all = page.shows_all;
        let row = |omission: &&LeftOut| {
            let value = omission.value.as_ref().map(|value| if shows_all { value.clone() } else { short(value) });
            let mut text = format!("{} {}", omission.kind, omission.name).trim().to_owned();
            for (before, part, after) in
                [(": ", Some(&omission.field), ""), (" = ", value.as_ref(), ""), (" (", omission.reason.as_ref(), ")")]
            {
                text.extend(part.filter(|part| !part.is_empty()).map(|part| format!("{before}{part}{after}")));
            }
            (omission.position.to_string(), text)
        };
        let (traffic, minor): (Vec<&LeftOut>, Vec<&LeftOut>) =
            self.left_out.iter().partition(|omission| omission.affects_traffic);
        for (title, items) in [("LEFT OUT, CAN AFFECT TRAFFIC", traffic), ("LEFT OUT, MINOR", minor)] {
            let rows = page.grouped(&items, &kind, &row);
            page.section(&format!("{title} ({})", items.len()), rows);
        }
    }

    fn skipped_files(&self, page: &mut Page) {
        let row = |file: &&SkippedFile| (file.position.to_string(), file.reason.clone());
        let (errors, others): (Vec<&SkippedFile>, Vec<&SkippedFile>) =
            self.skipped.iter().partition(|file| file.kind.is_error());
        page.section(&format!("NOT READ ({})", errors.len()), errors.iter().map(row).collect());
        let kind = |file: &&SkippedFile| format!("{} {}", file.kind == SkipKind::Ignored, file.reason);
        let rows = page.grouped(&others, &kind, &row);
        page.section(&format!("SKIPPED ({})", others.len()), rows);
    }
}

fn label(format: &str, environment: Option<&str>) -> String {
    environment.map_or_else(|| format.to_owned(), |environment| format!("{format}, {environment}"))
}

fn short(value: &str) -> String {
    value.char_indices().nth(MAX_LABEL).map_or_else(|| value.to_owned(), |(end, _)| format!("{}...", &value[..end]))
}
