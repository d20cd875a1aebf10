//! Builds the tree of a text, and decides which values a `// guess` or `// measured:` comment covers.
//!
//! In `low: "1ms", high: "2ms", // guess`, the mark covers both fields. It covers each value that ends on its line. A
//! value that began on an earlier line is covered only if its closing bracket stands apart from its last member. If no
//! value ends on the line, the mark covers the one that opens there. A value from `--set` is never covered.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::{GUESS, Gap, Group, Item, MEASURED, Mark, Provenance};
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::outline::{Body, Kind, Node};
use crate::scan;
use crate::source::{Lines, Origin, Source};

impl Item {
    /// Parses a whole file.
    ///
    /// # Errors
    ///
    /// The first syntax error.
    pub fn parse(source: &Source) -> Result<Item, Diagnostics> {
        let root = scan::document(source.text()).map_err(|problem| Diagnostic::locate(&problem, source, None))?;
        Ok(Item::from_outline(source, &root))
    }

    pub(crate) fn from_outline(source: &Source, root: &Node) -> Item {
        let text = source.text();
        let mut parser = Parser { source, lines: Lines::new(text), marks: BTreeMap::new() };
        let mut item = parser.item(root);
        item.before = gap(&trivia(&text[..root.span.start]), true);
        let (comment, mut after) = parser.between(root.span.end..text.len());
        after.lines.extend(Some(after.inline).filter(|inline| !inline.is_empty()));
        item.comment = after.lines.iter().fold(comment, |all, line| all + "\n" + line).trim_end().to_owned();
        if !parser.marks.is_empty() {
            parser.cover(&mut item, root, None);
        }
        item
    }
}

struct Parser<'a> {
    source: &'a Source,
    lines: Lines,
    /// The mark of each line that has one, and whether it covers a value yet.
    marks: BTreeMap<usize, (Arc<Mark>, bool)>,
}

impl Parser<'_> {
    fn item(&mut self, node: &Node) -> Item {
        let text = self.source.text();
        let origin = Some(self.source.origin(node.span.start));
        let [line, last_line] = [node.span.start, node.span.end - 1].map(|offset| self.lines.number(offset));
        let mut item = Item { line, last_line, origin, ..Item::default() };
        let Kind::Group(scanned) = &node.kind else {
            text[node.span.clone()].clone_into(&mut item.head);
            return item;
        };
        text[scanned.name.clone()].clone_into(&mut item.head);
        let bracket = char::from(text.as_bytes()[scanned.open]);
        let mut group = Group {
            bracket,
            comment: String::new(),
            members: Vec::new(),
            before_close: Gap::default(),
            is_reflowed: false,
        };
        let mut end = scanned.open + 1;
        for (entry, value) in members(&scanned.body) {
            let key = entry.map_or(value.span.start..value.span.start, |(key, _)| key.clone());
            let before = self.gap_in(&mut group, end..key.start);
            let mut member = Item { before, ..self.item(value) };
            if let Some((_, name)) = entry {
                name.clone_into(&mut member.name);
                text[key.clone()].clone_into(&mut member.key);
                member.key_origin = Some(self.source.origin(key.start));
                // A comment between a key and its value moves above the key.
                member.before.lines.extend(comments(&text[key.end..value.span.start]));
            }
            group.members.push(member);
            end = value.span.end;
        }
        group.before_close = self.gap_in(&mut group, end..node.span.end - 1);
        // A comment between a name and its bracket moves into the brackets.
        let first = group.members.first_mut().map_or(&mut group.before_close, |first| &mut first.before);
        first.lines.splice(0..0, comments(&text[scanned.name.end.max(node.span.start)..scanned.open]));
        item.group = Some(Box::new(group));
        item
    }

    /// Reads the text after the last member of `group` so far. A comment on that member's line stays with it.
    fn gap_in(&mut self, group: &mut Group, span: Range<usize>) -> Gap {
        let (comment, gap) = self.between(span);
        *group.members.last_mut().map_or(&mut group.comment, |last| &mut last.comment) = comment;
        gap
    }

    /// Splits the text after a value or an opening bracket into the comment that ends its line, and the rest.
    fn between(&mut self, span: Range<usize>) -> (String, Gap) {
        let trivia = trivia(&self.source.text()[span.clone()]);
        let is_last = span.end == self.source.text().len();
        let line_end = trivia.iter().position(|part| part.contains('\n')).or(is_last.then_some(trivia.len()));
        let Some(line_end) = line_end else {
            return (String::new(), Gap { is_joined: true, lines: Vec::new(), inline: trivia.join(" ") });
        };
        let (mut own, rest) = (trivia[..line_end].to_vec(), &trivia[line_end..]);
        if let Some((kept, provenance)) = own.last().and_then(|comment| split_mark(comment)) {
            let line = self.lines.number(span.start);
            self.marks.insert(line, (Arc::new(Mark { provenance, line }), false));
            own.splice(line_end - 1.., Some(kept).filter(|kept| !kept.is_empty()));
        }
        (own.join(" "), gap(rest, false))
    }

    /// Gives `item` and its members their marks. Returns whether an override has replaced a part of it.
    fn cover(&mut self, item: &mut Item, node: &Node, inherited: Option<&Arc<Mark>>) -> bool {
        let last_line = |node: &Node| self.lines.number(node.span.end - 1);
        let end = last_line(node);
        let (open, children) = match &node.kind {
            Kind::Group(group) => {
                (self.lines.number(group.open), Vec::from_iter(members(&group.body).map(|own| own.1)))
            }
            _ => (end, Vec::new()),
        };
        let is_whole = item.line == end || children.last().is_none_or(|last| last_line(last) < end);
        let is_opening = open < end && children.first().is_none_or(|first| self.lines.number(first.span.start) > open);
        let mut take = |line: usize, is_exclusive: bool| {
            let (mark, is_used) = self.marks.get_mut(&line).filter(|(_, is_used)| !(is_exclusive && *is_used))?;
            *is_used = true;
            Some(mark.clone())
        };
        let own = is_whole.then(|| take(end, false)).flatten().or_else(|| is_opening.then(|| take(open, true))?);
        // A mark at the opening bracket that gives way to one at the closing bracket becomes a comment line below it.
        if let Some((unused, group)) = is_opening.then(|| take(open, true)).flatten().zip(item.group.as_mut()) {
            let first = group.members.first_mut().map_or(&mut group.before_close, |first| &mut first.before);
            first.lines.insert(0, unused.provenance.comment());
        }
        let mark = own.or_else(|| inherited.cloned());
        let mut is_replaced = item.origin.and_then(Origin::file).is_none();
        for (member, child) in item.members_in_place().iter_mut().zip(children) {
            is_replaced |= self.cover(member, child, mark.as_ref());
        }
        item.mark = mark.filter(|_| !is_replaced);
        is_replaced
    }
}

/// The key's byte range and the name of a field or a map entry.
type Key<'a> = (&'a Range<usize>, &'a String);

fn members(body: &Body) -> impl Iterator<Item = (Option<Key<'_>>, &Node)> {
    let (entries, elements) = match body {
        Body::Struct(entries) | Body::Map(entries) => (&entries[..], &[][..]),
        Body::Tuple(elements) | Body::List(elements) => (&[][..], &elements[..]),
    };
    let entries = entries.iter().map(|entry| (Some((&entry.key, &entry.name)), &entry.value));
    entries.chain(elements.iter().map(|element| (None, element)))
}

/// Splits a line comment into what precedes its mark, and what the mark says.
fn split_mark(comment: &str) -> Option<(&str, Provenance)> {
    let measured =
        || comment.split_once(MEASURED).map(|(kept, source)| (kept, Provenance::Measured(source.to_owned())));
    let guessed = comment.strip_suffix(GUESS).map(|kept| (kept, Provenance::Guess));
    let (kept, provenance) = guessed.or_else(measured).filter(|_| comment.starts_with("//"))?;
    Some((if kept == "/" { "" } else { kept.trim_end() }, provenance))
}

/// The comments, attributes and line breaks in a `text` that has no value.
fn trivia(mut text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    while let Some(start) = text.find(['\n', '/', '#']) {
        text = &text[start..];
        let len = match text.as_bytes()[0] {
            b'/' => scan::comment_len(text),
            b'#' => text.find(']').map_or(text.len(), |end| end + 1),
            _ => 1,
        };
        found.push(if len == 1 { "\n" } else { text[..len].trim_end() });
        text = &text[len..];
    }
    found
}

fn comments(text: &str) -> impl Iterator<Item = String> {
    trivia(text).into_iter().filter(|part| *part != "\n").map(str::to_owned)
}

/// The gap that consists of `trivia`, which starts at the end of a line or, if `is_first`, of the file.
fn gap(trivia: &[&str], is_first: bool) -> Gap {
    let mut gap = Gap::default();
    let rest = trivia.strip_prefix(&["\n"]).filter(|_| !is_first).unwrap_or(trivia);
    for line in rest.split_inclusive(|part| *part == "\n") {
        let text = line.strip_suffix(&["\n"]).unwrap_or(line).join(" ");
        if line.ends_with(&["\n"]) || text.contains('\n') {
            gap.lines.push(text);
        } else {
            gap.inline = text;
        }
    }
    gap.lines.dedup_by(|a, b| a.is_empty() && b.is_empty());
    gap
}
