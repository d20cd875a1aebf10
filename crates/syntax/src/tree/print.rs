//! Writes a tree as text.
//!
//! As in gofmt, the line breaks of a parsed value are kept, and only indentation, spaces and commas are normalised. A
//! value that was built or edited goes on one line if it fits, and otherwise gets a line for each member. Marks are
//! written from the values' provenance, and a line is broken if its mark would cover another value.

use std::sync::Arc;

use super::{GUESS, Gap, Group, Item, Mark, Provenance};
use crate::source::{Origin, Source};

/// The longest line that the printer chooses to write.
pub const WIDTH: usize = 120;
/// One level of indentation.
pub const INDENT: &str = "    ";

impl Item {
    /// The value as the text of a file.
    pub fn file(&self) -> String {
        Printer::file(self, "\n").text
    }

    /// The value as the text of a file that replaces `original`, with the same kind of line breaks.
    pub fn file_like(&self, original: &str) -> String {
        let is_windows = original.split_inclusive('\n').next().is_some_and(|line| line.ends_with("\r\n"));
        Printer::file(self, if is_windows { "\r\n" } else { "\n" }).text
    }

    /// The value as a source whose diagnostics point into the files and arguments of `inputs`.
    pub(crate) fn source(&self, inputs: &Source) -> Source {
        let Printer { text, pieces, .. } = Printer::file(self, "\n");
        inputs.with_text(text, pieces)
    }

    /// The value on one line, without comments. Values that differ only in their layout give the same text.
    pub fn compact(&self) -> String {
        let Some(group) = &self.group else { return self.head.clone() };
        let member =
            |own: &Item| if own.key.is_empty() { own.compact() } else { format!("{}: {}", own.key, own.compact()) };
        let members: Vec<String> = group.members.iter().map(member).collect();
        let padding = if group.bracket == '{' && !members.is_empty() { " " } else { "" };
        format!("{}{}{padding}{}{padding}{}", self.head, group.bracket, members.join(", "), group.closing())
    }

    /// The item's mark, unless it only inherits the one of its `parent`.
    fn own_mark<'a>(&'a self, parent: Option<&Arc<Mark>>) -> Option<&'a Arc<Mark>> {
        self.mark.as_ref().filter(|own| !parent.is_some_and(|parent| Arc::ptr_eq(own, parent)))
    }

    /// If the item can stand on one line, returns its length and the mark of that line.
    fn one_line<'a>(&'a self, parent: Option<&Arc<Mark>>) -> Option<(usize, Option<&'a Arc<Mark>>)> {
        let mut len = self.head.len() + if self.key.is_empty() { 0 } else { self.key.len() + 2 };
        let Some(group) = &self.group else { return Some((len, self.own_mark(parent))) };
        let is_plain = |gap: &Gap| (gap.is_joined || group.is_reflowed) && !gap.has_comments();
        if !group.comment.is_empty() || !is_plain(&group.before_close) {
            return None;
        }
        let mut marks = Vec::new();
        for member in &group.members {
            let is_plain = is_plain(&member.before) && member.comment.is_empty() && !member.head.contains('\n');
            let (own, mark) = member.one_line(self.mark.as_ref().or(parent)).filter(|_| is_plain)?;
            len += own + 2;
            marks.push(mark);
        }
        len += if group.members.is_empty() || group.bracket == '{' { 2 } else { 0 };
        let is_shared = |pair: &[Option<&Arc<Mark>>]| pair[0].map(Arc::as_ptr) == pair[1].map(Arc::as_ptr);
        marks.windows(2).all(is_shared).then(|| (len, marks.first().copied().flatten().or(self.own_mark(parent))))
    }
}

impl Group {
    fn closing(&self) -> char {
        match self.bracket {
            '(' => ')',
            '[' => ']',
            _ => '}',
        }
    }

    /// Whether the only member is a value in brackets that shares its first and last line, as in `Work(LogNormal(`.
    fn hugs(&self, mark: Option<&Arc<Mark>>) -> bool {
        let [only] = &self.members[..] else { return false };
        let is_plain = only.key.is_empty() && !only.before.has_comments() && only.comment.is_empty();
        is_plain && only.group.is_some() && only.own_mark(mark).is_none()
    }
}

impl Gap {
    fn has_comments(&self) -> bool {
        self.lines.iter().any(|line| !line.is_empty())
    }
}

/// How much of a value goes on the current line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fit {
    /// All of it, and the caller writes its mark.
    Whole,
    /// As much as its own layout says.
    Free,
    /// Only its opening bracket, unless its line breaks are kept.
    Opening,
}

#[derive(Default)]
struct Printer<'a> {
    text: String,
    pieces: Vec<(usize, Origin)>,
    line_break: &'static str,
    /// The byte offset and the indentation level of the current line.
    line_start: usize,
    level: usize,
    /// The comment that must end the current line.
    comment: &'a str,
    /// The provenance of the values that end on the current line, if there are any. `Some(None)` means written.
    provenance: Option<Option<&'a Provenance>>,
    /// Whether a mark at the end of the current line would cover all of the last value.
    is_enclosed: bool,
}

impl<'a> Printer<'a> {
    fn file(root: &'a Item, line_break: &'static str) -> Printer<'a> {
        let mut printer = Printer { line_break, ..Printer::default() };
        for line in root.before.lines.iter().skip_while(|line| line.is_empty()) {
            printer.write(line, None);
            printer.break_line(0);
        }
        printer.inline(&root.before);
        printer.item(root, None, Fit::Opening);
        for line in root.comment.split('\n') {
            printer.comment = line.trim_end_matches('\r');
            printer.break_line(0);
        }
        printer
    }

    fn write(&mut self, text: &str, origin: Option<Origin>) {
        if self.text.len() == self.line_start && self.level > 0 && !text.is_empty() {
            self.append(&INDENT.repeat(self.level), None);
        }
        self.append(text, origin);
    }

    /// Appends `text`. Without an `origin`, diagnostics point to the end of the text before it.
    fn append(&mut self, text: &str, origin: Option<Origin>) {
        let start = self.pieces.len().checked_sub(2).map_or(0, |before| self.pieces[before].0);
        let next = self.pieces.last().map(|(end, origin)| origin.after(end - start));
        let origin = origin.or(next.map(Origin::pinned)).unwrap_or(Origin::Printed(0, 0));
        self.text.push_str(text);
        match self.pieces.last_mut() {
            Some((end, _)) if next == Some(origin) => *end = self.text.len(),
            _ => self.pieces.push((self.text.len(), origin)),
        }
    }

    /// Ends the line with its comment and its mark.
    fn break_line(&mut self, level: usize) {
        let mark = self.provenance.take().flatten().map(Provenance::comment).unwrap_or_default();
        for comment in [std::mem::take(&mut self.comment), &mark].into_iter().filter(|own| !own.is_empty()) {
            self.append(if self.text.len() > self.line_start { " " } else { "" }, None);
            self.append(comment, None);
        }
        self.append(self.line_break, None);
        (self.line_start, self.level) = (self.text.len(), level);
    }

    /// Ends the line, and writes the comment lines of a gap at the indentation `level`.
    fn lines(&mut self, lines: &[String], level: usize) {
        self.break_line(level);
        for line in lines {
            self.write(line, None);
            self.break_line(level);
        }
    }

    fn inline(&mut self, gap: &Gap) {
        if !gap.inline.is_empty() {
            self.write(&format!("{} ", gap.inline), None);
        }
    }

    /// The mark of the line, if all of `item` goes on the current one.
    fn fitting(&self, item: &'a Item, parent: Option<&Arc<Mark>>) -> Option<Option<&'a Arc<Mark>>> {
        let (len, mark) = item.one_line(parent)?;
        let column = (self.text.len() - self.line_start).max(self.level * INDENT.len());
        let is_reflowed = item.group.as_ref().is_some_and(|group| group.is_reflowed && !group.members.is_empty());
        (!is_reflowed || column + len + ", ".len() + GUESS.len() <= WIDTH).then_some(mark)
    }

    /// Whether the current line's mark and that of the first value of `item` would cover each other's values.
    fn conflicts(&self, item: &'a Item, parent: Option<&Arc<Mark>>) -> bool {
        let Some(current) = self.provenance else { return false };
        if item.head.contains('\n') {
            return current.is_some();
        }
        match (self.fitting(item, parent), &item.group) {
            (Some(mark), _) => mark.map(|mark| &mark.provenance) != current,
            (None, Some(group)) => {
                let first = group.members.first().filter(|first| first.before.is_joined && !group.is_reflowed);
                first.is_some_and(|first| self.conflicts(first, item.mark.as_ref().or(parent)))
            }
            (None, None) => false,
        }
    }

    fn item(&mut self, item: &'a Item, parent: Option<&'a Arc<Mark>>, fit: Fit) {
        let is_kept = item.group.as_ref().is_none_or(|group| !group.is_reflowed);
        let line = (fit == Fit::Free || fit == Fit::Opening && is_kept).then(|| self.fitting(item, parent)).flatten();
        if !item.key.is_empty() {
            self.write(&item.key, item.key_origin.or(item.origin.map(Origin::pinned)));
            self.write(": ", None);
        }
        let Some(group) = &item.group else {
            self.write(&item.head, item.origin);
            return self.end_whole(line);
        };
        self.write(&format!("{}{}", item.head, group.bracket), item.origin);
        if line.is_some() || fit == Fit::Whole {
            self.members_on_line(group);
            return self.end_whole(line);
        }
        let own = item.own_mark(parent);
        self.members(group, item.mark.as_ref().or(parent), own.is_some());
        if let Some(mark) = own {
            self.provenance = Some(Some(&mark.provenance));
        }
    }

    /// Records that a value has been written on the current line, with this mark. `None` for a part of such a value.
    fn end_whole(&mut self, line: Option<Option<&'a Arc<Mark>>>) {
        if let Some(mark) = line {
            (self.provenance, self.is_enclosed) = (Some(mark.map(|mark| &mark.provenance)), false);
        }
    }

    fn members_on_line(&mut self, group: &'a Group) {
        let padding = if group.bracket == '{' && !group.members.is_empty() { " " } else { "" };
        for (index, member) in group.members.iter().enumerate() {
            self.write(if index == 0 { padding } else { ", " }, None);
            self.inline(&member.before);
            self.item(member, None, Fit::Whole);
        }
        self.close_on_line(group);
    }

    fn close_on_line(&mut self, group: &Group) {
        let has_members = !group.members.is_empty();
        let inline = &group.before_close.inline;
        let separator = if has_members && !inline.is_empty() { " " } else { "" };
        let padding = if has_members && group.bracket == '{' { " " } else { "" };
        self.write(&format!("{separator}{inline}{padding}{}", group.closing()), None);
    }

    /// Writes the members and the closing bracket of a group that takes several lines.
    fn members(&mut self, group: &'a Group, mark: Option<&'a Arc<Mark>>, is_marked: bool) {
        let level = self.level;
        let hugs = group.is_reflowed && group.hugs(mark);
        let breaks = |gap: &Gap| gap.has_comments() || if group.is_reflowed { !hugs } else { !gap.is_joined };
        self.comment = &group.comment;
        for (index, member) in group.members.iter().enumerate() {
            self.write(if index == 0 { "" } else { "," }, None);
            if breaks(&member.before) || !self.comment.is_empty() || self.conflicts(member, mark) {
                let lines = &member.before.lines;
                let blank = usize::from(index == 0 && lines.first().is_some_and(String::is_empty));
                self.lines(&lines[blank..], level + 1);
            } else if index > 0 || group.bracket == '{' {
                self.write(" ", None);
            }
            self.inline(&member.before);
            self.item(member, mark, if hugs { Fit::Opening } else { Fit::Free });
            self.comment = &member.comment;
        }
        // A mark after the closing bracket covers the whole value only if that line has nothing else of it, apart from
        // the closing bracket of its only member.
        self.is_enclosed &= group.members.len() == 1 && self.provenance.flatten().is_none();
        let is_apart = is_marked && !self.is_enclosed;
        if !breaks(&group.before_close) && self.comment.is_empty() && !is_apart {
            return self.close_on_line(group);
        }
        self.write(if group.members.is_empty() { "" } else { "," }, None);
        let lines = &group.before_close.lines;
        self.lines(lines.strip_suffix(&[String::new()]).unwrap_or(lines), level + 1);
        self.level = level;
        self.inline(&group.before_close);
        self.write(&group.closing().to_string(), None);
        (self.provenance, self.is_enclosed) = (Some(None), true);
    }
}
