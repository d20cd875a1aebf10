//! Lays out RON values with their comments.

use language::text::GUESS;

use crate::base_scenario::{Base, MEASURED};
use crate::inferred_model::Mark;

/// The maximum length of a value written on one line. It leaves room for the indentation of steps, which is 20 columns
/// or more.
const WIDTH: usize = 96;
pub(super) const INDENT: &str = "    ";

/// The RON text of a value, struct field or map entry, without a trailing comma.
#[derive(Clone, Debug, Default)]
pub(super) struct Item {
    /// The comment lines above the item.
    comments: Vec<String>,
    /// The item's lines, of which there is at least one. Indentation is relative to the first.
    lines: Vec<String>,
    /// The `// guess` or `// measured:` comment at the end of the item's last line.
    mark: Option<String>,
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", one_line(text).replace('\\', "\\\\").replace('"', "\\\""))
}

fn one_line(text: &str) -> String {
    text.replace(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'), " ")
}

pub(super) fn comment(mark: &Mark) -> String {
    match mark {
        Mark::Measured(source) => format!("{MEASURED}{}", one_line(source)),
        Mark::Guess => GUESS.to_owned(),
    }
}

/// The byte offset of the `// guess` or `// measured:` comment in `rest`, the remainder of a line.
pub(super) fn mark_position(rest: &str) -> Option<usize> {
    rest.find(MEASURED).or_else(|| rest.trim_end().strip_suffix(GUESS).map(str::len))
}

impl Item {
    pub(super) fn new(text: impl Into<String>) -> Item {
        Item { lines: vec![text.into()], ..Item::default() }
    }

    /// Copies the value at `path` from the base scenario with its comments, applying the (path, new text)
    /// `replacements` inside it.
    pub(super) fn copy(base: &Base<'_>, path: &str, replacements: &[(String, String)]) -> Option<Item> {
        let span = base.span(path)?;
        let mut text = base.source.text()[span.clone()].to_owned();
        let mut inner: Vec<_> =
            replacements.iter().filter_map(|(path, value)| Some((base.span(path)?, value))).collect();
        inner.retain(|(range, _)| span.start <= range.start && range.end <= span.end);
        inner.sort_by_key(|(range, _)| std::cmp::Reverse(range.start));
        inner.dedup_by_key(|(range, _)| range.start);
        for (range, value) in inner {
            text.replace_range(range.start - span.start..range.end - span.start, value);
        }
        let before = base.line_before(span.start);
        let indent = &before[..before.len() - before.trim_start().len()];
        let above = base.source.text()[..span.start - before.len()].lines().rev().map(str::trim);
        let above = above.take_while(|line| line.starts_with("//") && before.trim().is_empty());
        let mut comments: Vec<String> = above.map(str::to_owned).collect();
        comments.reverse();
        let rest = base.marked_rest(&span);
        let is_own = rest.trim_start_matches([',', ' ']).starts_with("//");
        let mark =
            if is_own { rest.find("//") } else { mark_position(rest) }.map(|at| rest[at..].trim_end().to_owned());
        let lines = text.lines().map(|line| line.strip_prefix(indent).unwrap_or(line).to_owned()).collect();
        Some(Item { comments, lines, mark })
    }

    /// Encloses `items` in `open` and `close`, on one line if they fit and have no comments.
    pub(super) fn group(open: &str, items: Vec<Item>, close: &str) -> Item {
        let is_plain = |item: &Item| item.lines.len() == 1 && item.comments.is_empty() && item.mark.is_none();
        let parts: Vec<&str> = items.iter().map(|item| item.lines[0].as_str()).collect();
        let space = if open.ends_with('{') && !items.is_empty() { " " } else { "" };
        let line = format!("{open}{space}{}{space}{close}", parts.join(", "));
        if items.iter().all(is_plain) && line.len() <= WIDTH {
            return Item::new(line);
        }
        let inner = items.iter().flat_map(Item::lines_in_list).map(|line| format!("{INDENT}{line}"));
        let lines = std::iter::once(open.to_owned()).chain(inner).chain([close.to_owned()]).collect();
        Item { lines, ..Item::default() }
    }

    pub(super) fn named(mut self, key: &str) -> Item {
        self.lines[0].insert_str(0, &format!("{key}: "));
        self
    }

    pub(super) fn marked(self, mark: &Mark) -> Item {
        Item { mark: Some(comment(mark)), ..self }
    }

    pub(super) fn measured(self, source: impl Into<String>) -> Item {
        self.marked(&Mark::Measured(source.into()))
    }

    pub(super) fn unmarked(self) -> Item {
        Item { mark: None, ..self }
    }

    pub(super) fn described(mut self, text: &str) -> Item {
        self.comments.extend((!text.is_empty()).then(|| format!("// {}", one_line(text))));
        self
    }

    /// Copies to this item the comment lines above the entry at `path` in the base scenario, if there are any.
    pub(super) fn commented_as(mut self, base: &Base<'_>, path: &str) -> Item {
        let Some(span) = base.span(path) else { return self };
        let above = base.source.text()[..span.start - base.line_before(span.start).len()].lines().rev().map(str::trim);
        let is_first = base.line_before(span.start).trim_start().starts_with('"')
            && !base.line_before(span.start).contains(['(', '{']);
        let comments: Vec<&str> = above.take_while(|line| is_first && line.starts_with("//")).collect();
        if !comments.is_empty() {
            self.comments = comments.into_iter().rev().map(str::to_owned).collect();
        }
        self
    }

    pub(super) fn has_guess(&self) -> bool {
        self.lines.iter().chain(&self.mark).any(|line| line.trim_end().ends_with(GUESS))
    }

    /// Whether any line of this item is marked `// guess` or `// measured:`, so that calibration may replace it.
    pub(super) fn is_open(&self) -> bool {
        self.lines.iter().chain(&self.mark).any(|line| mark_position(line).is_some())
    }

    pub(super) fn contains(&self, text: &str) -> bool {
        self.lines.iter().chain(&self.comments).any(|line| line.contains(text))
    }

    /// The item's lines as a list element, with its comments and a trailing comma.
    pub(super) fn lines_in_list(&self) -> Vec<String> {
        let mut lines = [&self.comments[..], &self.lines].concat();
        if let Some(last) = lines.last_mut() {
            last.push(',');
            last.extend(self.mark.iter().flat_map(|mark| [" ", mark]));
        }
        lines
    }

    /// Returns the item's text, indented to replace a value on a line with this `indent`, and its end-of-line comment.
    pub(super) fn in_place(&self, indent: &str) -> (String, Option<&str>) {
        (self.lines.join(&format!("\n{indent}")), self.mark.as_deref())
    }
}
