//! Collects changes to the text of the base scenario, and applies them in one pass. All other text is kept.

use std::collections::BTreeMap;
use std::ops::Range;

use super::ron::{INDENT, Item, mark_position};
use crate::base_scenario::Base;

struct Edit {
    range: Range<usize>,
    text: String,
    /// If the edit replaces a value, this is the new `// guess` or `// measured:` comment for the value's line.
    /// `Some(None)` removes the comment.
    mark: Option<Option<String>>,
}

/// An index of where each name appears in a scenario's text. It maps each quoted string to its byte offsets. A string
/// such as `"a.b"` is also indexed under its prefix `a`. Newly added text has the offset `usize::MAX`.
#[derive(Default)]
pub(super) struct Mentions(BTreeMap<String, Vec<usize>>);

impl Mentions {
    fn add(&mut self, text: &str, position: usize) {
        let ends = text.match_indices('.').map(|(at, _)| at).chain([text.len()]);
        // Skip text that contains a line break: it lies between two quoted strings, so it is not a name.
        for end in ends.filter(|_| !text.contains('\n')) {
            self.0.entry(text[..end].to_owned()).or_default().push(position);
        }
    }

    /// Whether a name appears outside the `skipped` parts of the base scenario.
    pub(super) fn has(&self, name: &str, skipped: &[Range<usize>]) -> bool {
        self.0.get(name).into_iter().flatten().any(|at| !skipped.iter().any(|range| range.contains(at)))
    }
}

pub(super) struct Patch<'a, 'b> {
    base: &'a Base<'b>,
    edits: Vec<Edit>,
    /// The byte offsets of the closing brackets before which items have already been appended.
    extended: Vec<usize>,
}

impl<'a, 'b> Patch<'a, 'b> {
    pub(super) fn new(base: &'a Base<'b>) -> Patch<'a, 'b> {
        Patch { base, edits: Vec::new(), extended: Vec::new() }
    }

    fn indent(&self, offset: usize) -> &'b str {
        let line = self.base.line_before(offset);
        &line[..line.len() - line.trim_start().len()]
    }

    /// The byte range of the value at `path`, including its field name or map key if it has one.
    fn with_key(&self, path: &str) -> Option<Range<usize>> {
        let span = self.base.span(path)?;
        let text = self.base.source.text();
        let Some(before) = text[..span.start].trim_end().strip_suffix(':').filter(|_| !path.ends_with(']')) else {
            return Some(span);
        };
        let start = match before.trim_end().strip_suffix('"') {
            Some(inside) => inside.rmatch_indices('"').find(|(at, _)| !inside[..*at].ends_with('\\'))?.0,
            None => before.trim_end().trim_end_matches(|c: char| c.is_alphanumeric() || c == '_').len(),
        };
        Some(start..span.end)
    }

    fn put(&mut self, range: Range<usize>, item: &Item) {
        let (text, mark) = item.in_place(self.indent(range.start));
        self.edits.push(Edit { range, text, mark: Some(mark.map(str::to_owned)) });
    }

    pub(super) fn replace(&mut self, path: &str, value: &Item) {
        self.base.span(path).into_iter().for_each(|span| self.put(span, value));
    }

    /// Replaces a field together with its name.
    pub(super) fn replace_field(&mut self, path: &str, field: &Item) {
        self.with_key(path).into_iter().for_each(|range| self.put(range, field));
    }

    /// Sets a field of the struct at `parent`, and adds it at the start if it is missing.
    pub(super) fn set(&mut self, parent: &str, name: &str, value: Item) {
        let path = format!("{parent}.{name}");
        let Some(span) = self.base.span(parent).filter(|_| self.base.span(&path).is_none()) else {
            return self.replace(&path, &value);
        };
        let at = span.start + self.base.source.text()[span.clone()].find('(').map_or(0, |at| at + 1);
        let indent = format!("\n{}{INDENT}", self.indent(span.start));
        let lines: String =
            value.named(name).lines_in_list().iter().flat_map(|line| [&indent, line.as_str()]).collect();
        let is_followed = !self.base.line_after(at).trim().is_empty();
        // Remove the trailing line break added with an earlier field, so that only the last new field is followed by
        // one.
        self.edits.retain(|edit| edit.range != (at..at) || edit.text != indent);
        self.edits.push(Edit { range: at..at, text: lines, mark: None });
        self.edits.extend(is_followed.then_some(Edit { range: at..at, text: indent, mark: None }));
    }

    /// Appends items to the list, map or struct at `path`. An empty `path` means the top-level scenario.
    pub(super) fn append(&mut self, path: &str, items: &[Item]) {
        let Some(span) = self.base.span(path).filter(|_| !items.is_empty()) else { return };
        let text = self.base.source.text();
        let close = span.end - 1;
        let indent = self.indent(span.start);
        let lines: String =
            items.iter().flat_map(Item::lines_in_list).map(|line| format!("{INDENT}{line}\n{indent}")).collect();
        if !self.extended.contains(&close) {
            self.extended.push(close);
            let last = span.start + last_token(&text[span.start..close]);
            let is_removed = self.edits.iter().any(|edit| edit.text.is_empty() && edit.range.contains(&(last - 1)));
            if !text[..last].ends_with([',', '(', '[', '{']) && !is_removed {
                self.edits.push(Edit { range: last..last, text: ",".to_owned(), mark: None });
            }
            if !self.base.line_before(close).trim().is_empty() {
                // The closing bracket moves to a new line. Keep any `// guess` or `// measured:` comment on the old
                // line, with the values that it describes.
                let rest = self.base.line_after(close);
                let mark = mark_position(rest)
                    .filter(|_| last > span.start + 1)
                    .map(|at| format!(" {}", rest[at..].trim_end()));
                self.edits.push(Edit {
                    range: close..close,
                    text: format!("{}\n{indent}", mark.unwrap_or_default()),
                    mark: None,
                });
                self.edits.push(Edit { range: close + 1..close + 1, text: String::new(), mark: Some(None) });
            }
        }
        self.edits.push(Edit { range: close..close, text: lines, mark: None });
    }

    /// Adds items to a top-level field, which is added if it is missing.
    pub(super) fn extend(&mut self, field: &str, (open, close): (&str, &str), items: Vec<Item>) {
        match self.base.span(field) {
            None if !items.is_empty() => self.append("", &[Item::group(open, items, close).named(field)]),
            _ => self.append(field, &items),
        }
    }

    /// Removes a field, entry or element. If nothing else is on its lines, also removes those lines and the comments
    /// above them.
    pub(super) fn remove(&mut self, path: &str) {
        let Some(Range { mut start, mut end }) = self.with_key(path) else { return };
        let text = self.base.source.text();
        end = text[end..].trim_start().strip_prefix(',').map_or(end, |rest| text.len() - rest.len());
        let before = self.base.line_before(start);
        let after = self.base.line_after(end);
        if before.trim().is_empty() && (after.trim().is_empty() || after.trim_start().starts_with("//")) {
            start -= before.len();
            end = text[end..].find('\n').map_or(text.len(), |at| end + at + 1);
            while let Some(above) = start
                .checked_sub(1)
                .map(|at| self.base.line_before(at))
                .filter(|line| line.trim_start().starts_with("//"))
            {
                start -= above.len() + 1;
            }
        }
        self.edits.push(Edit { range: start..end, text: String::new(), mark: None });
    }

    /// The byte ranges of the values at `paths` in the base scenario, including their keys.
    pub(super) fn ranges(&self, paths: &[&str]) -> Vec<Range<usize>> {
        paths.iter().filter_map(|path| self.with_key(path)).collect()
    }

    /// Indexes the quoted names that the scenario would contain after the edits made so far.
    pub(super) fn mentions(&self) -> Mentions {
        let text = self.base.source.text();
        let mut mentions = Mentions::default();
        let mut is_replaced = vec![false; text.len() + 1];
        for edit in &self.edits {
            is_replaced[edit.range.clone()].fill(true);
            edit.text.split('"').skip(1).for_each(|piece| mentions.add(piece, usize::MAX));
        }
        for (at, _) in text.match_indices('"').filter(|(at, _)| !is_replaced[*at]) {
            mentions.add(text[at + 1..].split('"').next().unwrap_or_default(), at);
        }
        mentions
    }

    pub(super) fn apply(mut self) -> String {
        let old = self.base.source.text();
        self.edits.sort_by_key(|edit| (edit.range.start, edit.range.end));
        let mut text = String::new();
        let mut done = 0;
        let mut marks = Vec::new();
        for edit in self.edits {
            if edit.range.start >= done {
                text.extend([&old[done..edit.range.start], &edit.text]);
                done = edit.range.end;
                marks.extend(edit.mark.map(|mark| (text.len(), mark)));
            }
        }
        text.push_str(&old[done..]);
        let text = with_marks(&text, &marks);
        if old.contains("\r\n") { text.replace("\r\n", "\n").replace('\n', "\r\n") } else { text }
    }
}

/// Updates the `// guess` and `// measured:` comments on the lines where replaced values end.
fn with_marks(text: &str, marks: &[(usize, Option<String>)]) -> String {
    let mut result = String::new();
    let mut done = 0;
    let line_end = |at: usize| at + text[at..].find(['\r', '\n']).unwrap_or(text.len() - at);
    for on_line in marks.chunk_by(|a, b| line_end(a.0) == line_end(b.0)) {
        let start = on_line[on_line.len() - 1].0;
        let end = line_end(on_line[0].0);
        let kept = start + mark_position(&text[start..end]).unwrap_or(end - start);
        result.push_str(text[done..kept].trim_end_matches(' '));
        let mut new: Vec<&str> = on_line.iter().filter_map(|(_, mark)| mark.as_deref()).collect();
        new.sort_by_key(|mark| *mark == language::text::GUESS);
        new.dedup();
        result.extend(new.into_iter().flat_map(|mark| [" ", mark]));
        done = end;
    }
    result + &text[done..]
}

/// The end of the last character of a RON text that is neither white space nor a comment.
fn last_token(text: &str) -> usize {
    let mut rest = text;
    let mut last = 0;
    while let Some(first) = rest.chars().next() {
        let until = |end: &str, from: usize| rest[from..].find(end).map_or(rest.len(), |at| from + at + end.len());
        let (length, is_token) = match first {
            '/' if rest.starts_with("//") => (until("\n", 0), false),
            '/' if rest.starts_with("/*") => (until("*/", 2), false),
            'r' if rest.starts_with("r#\"") => (until("\"#", 3), true),
            '"' => {
                let mut is_escaped = true;
                let end = rest.find(|c| {
                    let is_end = c == '"' && !is_escaped;
                    is_escaped = c == '\\' && !is_escaped;
                    is_end
                });
                (end.map_or(rest.len(), |end| end + 1), true)
            }
            _ => (first.len_utf8(), !first.is_whitespace()),
        };
        rest = &rest[length..];
        last = if is_token { text.len() - rest.len() } else { last };
    }
    last
}
