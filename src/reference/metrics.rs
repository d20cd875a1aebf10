//! The definitions of the result metrics in `metrics.tsv`, for `metrics.md` and `gameday list`.

use super::markdown::{code, escape, paragraph, table};

/// A titled group of related metrics in the reference.
pub(crate) struct Section {
    pub(crate) title: &'static str,
    /// The kinds of entity that have these metrics, separated by ", ". They are written as in the `kind` column of
    /// `summary.csv`.
    pub(crate) kinds: &'static str,
    /// An introduction that says what these metrics measure and when they are reported.
    pub(crate) about: &'static str,
    pub(crate) metrics: Vec<Metric>,
}

/// The reference entry of a metric: its names, unit and definition.
pub(crate) struct Metric {
    /// The names, separated by ", ". A part in upper case is a placeholder: `failed.REASON`.
    pub(crate) names: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) definition: &'static str,
}

impl Metric {
    /// Whether `name` matches one of this metric's names. A dot-separated prefix also matches, and a leading `latency.`
    /// may be omitted. For example, both `latency` and `p99` match `latency.p99`.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        let begins_with_name = |pattern: &str| {
            let mut parts = pattern.split('.');
            let is_placeholder = |part: &str| part.chars().all(|c| c.is_ascii_uppercase());
            name.split('.').all(|given| parts.next().is_some_and(|part| part == given || is_placeholder(part)))
        };
        self.names
            .split(", ")
            .any(|pattern| begins_with_name(pattern) || pattern.strip_prefix("latency.") == Some(name))
    }
}

/// Parses the metric definitions in `metrics.tsv`, grouped by section.
pub(crate) fn sections() -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    for line in include_str!("metrics.tsv").lines().filter(|line| !line.is_empty() && !line.starts_with("//")) {
        let cells: Vec<&str> = line.split('\t').collect();
        let [first, second, third] = cells[..] else { panic!("metrics.tsv: a line must have three cells: {line}") };
        match first.strip_prefix("# ") {
            Some(title) => sections.push(Section { title, kinds: second, about: third, metrics: Vec::new() }),
            None => {
                let section = sections.last_mut().expect("metrics.tsv starts with a section");
                section.metrics.push(Metric { names: first, unit: second, definition: third });
            }
        }
    }
    sections
}

pub(super) fn page() -> String {
    let spans = |list: &str| list.split(", ").map(code).collect::<Vec<_>>().join(", ");
    let mut text = "## Definitions\n\n".to_owned();
    for Section { title, kinds, about, metrics } in sections() {
        let row = |metric: &Metric| vec![spans(metric.names), escape(metric.unit), escape(metric.definition)];
        let rows: Vec<Vec<String>> = metrics.iter().map(row).collect();
        text.push_str(&format!("### {title}\n\n{}", paragraph(&format!("Kind: {}. {about}", spans(kinds)))));
        text.push_str(&table(&["Metric", "Unit", "Definition"], &rows));
    }
    text
}
