//! Decides from the tables in `fields/` how much an unmodelled field matters.
//!
//! A row is `CLASS KINDS FIELD...`. The class is `harmless` (not reported), `minor` (reported) or `traffic` (reported,
//! and fails `--strict`). Kinds are separated by commas. `*` matches any text, case is ignored, and a field also covers
//! the fields nested in it. The first matching row applies. A field that matches no row is assumed to affect traffic.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::Omission;

const TABLES: [&str; 5] = [
    include_str!("../fields/process.txt"),
    include_str!("../fields/routing.txt"),
    include_str!("../fields/compose.txt"),
    include_str!("../fields/nginx.txt"),
    include_str!("../fields/kubernetes.txt"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Harmless,
    Minor,
    Traffic,
}

struct Row {
    class: Class,
    kinds: Vec<String>,
    fields: Vec<String>,
}

static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let lines = TABLES.iter().flat_map(|table| table.lines());
    lines.map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).map(row).collect()
});

fn row(line: &str) -> Row {
    let line = line.to_ascii_lowercase();
    let mut words = line.split_whitespace();
    let class = match words.next() {
        Some("harmless") => Class::Harmless,
        Some("minor") => Class::Minor,
        Some("traffic") => Class::Traffic,
        _ => unreachable!("a row of fields/ has no class: {line}"),
    };
    let kinds = words.next().unwrap_or_default().split(',').map(str::to_owned).collect();
    Row { class, kinds, fields: words.map(str::to_owned).collect() }
}

/// A cache of field classifications, because the same few fields recur in thousands of objects.
#[derive(Clone, Debug, Default)]
pub(super) struct Classes(BTreeMap<String, Option<Class>>);

impl Classes {
    pub(super) fn classify(&mut self, kind: &str, field: &str) -> Option<Class> {
        let key = [kind, field].join(" ").to_ascii_lowercase();
        *self.0.entry(key).or_insert_with_key(|key| {
            let (kind, field) = (&key.as_bytes()[..kind.len()], &key.as_bytes()[kind.len() + 1..]);
            let any = |patterns: &[String], text| patterns.iter().any(|pattern| covers(pattern.as_bytes(), text));
            ROWS.iter().find(|row| any(&row.kinds, kind) && any(&row.fields, field)).map(|row| row.class)
        })
    }

    /// Sets the omission's `affects_traffic` from its field's class. Returns `None` for a harmless field, unless the
    /// omission has an explicit reason.
    pub(super) fn apply(&mut self, omission: Omission) -> Option<Omission> {
        let class = self.classify(&omission.kind, &omission.field).unwrap_or(Class::Traffic);
        let is_listed = class != Class::Harmless || omission.reason.is_some();
        is_listed.then_some(Omission { affects_traffic: class == Class::Traffic, ..omission })
    }
}

/// Whether `pattern` matches `path`, or the path of a block that contains it.
fn covers(pattern: &[u8], path: &[u8]) -> bool {
    let mut at = 0;
    let mut position = 0;
    let mut star = None;
    loop {
        match (pattern.get(at), path.get(position)) {
            (None, None | Some(b'.' | b'[')) => return true,
            (Some(b'*'), _) => {
                at += 1;
                star = Some((at, position));
            }
            (Some(wanted), Some(found)) if wanted == found => (at, position) = (at + 1, position + 1),
            _ => match star {
                Some((after, start)) if start < path.len() => {
                    star = Some((after, start + 1));
                    (at, position) = (after, start + 1);
                }
                _ => return false,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_pattern_matches_the_field_and_its_nested_fields() {
        let covers = |pattern: &str, path: &str| covers(pattern.as_bytes(), path.as_bytes());
        assert!(covers("status", "status.conditions[0].type"));
        assert!(covers("*containers[*].ports", "spec.containers[app].ports[0].name"));
        assert!(covers("*.env[*timeout*]", "spec.env[http_timeout_ms].value"));
        assert!(!covers("status", "statuses"));
        assert!(!covers("metadata.annotations.*", "metadata.annotations"));
    }

    #[test]
    fn every_classification_table_row_has_a_field_pattern() {
        assert!(ROWS.iter().all(|row| !row.fields.is_empty()));
    }
}
