//! Adds values to a RON text and removes them, preserving comments and formatting.
//!
//! The result is not validated. To replace a value, use [`Source::set`].

use crate::outline::{Body, Kind, Outline};
use crate::path::Path;
use crate::source::Source;

impl Source {
    /// Returns a copy with `part` appended, on its own line, to the list, map or struct at `path`. An empty path means
    /// the root value. Returns `None` if there is no such container.
    pub fn push(&self, path: &str, part: &str) -> Option<Source> {
        let text = self.text();
        let outline = Outline::parse(text).ok()?;
        let path = if path.is_empty() { Vec::new() } else { Path::parse(path).ok()?.0 };
        let (hit, []) = outline.follow(&path) else { return None };
        let Kind::Group(group) = &hit.node.kind else { return None };
        let last = match &group.body {
            Body::List(items) | Body::Tuple(items) => items.last(),
            Body::Struct(entries) | Body::Map(entries) => entries.last().map(|entry| &entry.value),
        };
        let end = last.map_or(group.open + 1, |last| last.span.end);
        let close = hit.node.span.end - 1;
        let comma = if last.is_none() || text[end..].trim_start().starts_with(',') { "" } else { "," };
        let line = text[..group.open].rsplit('\n').next()?;
        let indent = &line[..line.len() - line.trim_start().len()];
        let before = &text[..end];
        let between = text[end..close].trim_end();
        let after = &text[close..];
        Some(Source::new(self.name(), format!("{before}{comma}{between}\n{indent}    {part},\n{indent}{after}")))
    }

    /// This source without the field, entry or element at `path`; `None` if there is none.
    pub fn remove(&self, path: &str) -> Option<Source> {
        let text = self.text();
        let outline = Outline::parse(text).ok()?;
        let path = Path::parse(path).ok()?;
        let (hit, []) = outline.follow(&path.0) else { return None };
        let before = text[..hit.key.map_or(hit.node.span.start, |key| key.start)].trim_end_matches(' ');
        let after = &text[hit.node.span.end..];
        let after = after.trim_start().strip_prefix(',').unwrap_or(after);
        let after = after.strip_prefix('\n').filter(|_| before.ends_with('\n')).unwrap_or(after);
        Some(Source::new(self.name(), format!("{before}{after}")))
    }
}
