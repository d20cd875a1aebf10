//! RON source text together with its outline, the tree of value positions. An override updates the outline in place, so
//! the text is scanned only once.

use std::ops::Range;

use crate::diagnostic::{Diagnostic, Problem};
use crate::outline::{Body, Entry, Group, Kind, Node, Outline};
use crate::set::{Argument, Edit};
use crate::source::Source;
use crate::{composition, scan};

/// RON source text to which `path=value` overrides can be applied.
#[derive(Clone, Debug)]
pub struct Document {
    /// The text, with the overrides applied so far.
    pub source: Source,
    /// The outline of the current text. `None` until it is needed, or after an edit that is not valid RON.
    root: Option<Node>,
}

impl Document {
    pub(crate) fn new(source: Source) -> Document {
        Document { source, root: None }
    }

    /// Creates a document and scans its text immediately, so that each clone does not have to scan it again.
    pub fn scanned(source: Source) -> Document {
        Document { root: scan::document(source.text()).ok(), source }
    }

    fn take_root(&mut self) -> Result<Node, Diagnostic> {
        let root = self.root.take().map_or_else(|| scan::document(self.source.text()), Ok);
        root.map_err(|error| Diagnostic::locate(&Problem { help: None, ..error }, &self.source, None))
    }

    /// Applies the override `path=value`. See [`Source::set`].
    pub fn set(&mut self, argument: &str) -> Result<(), Diagnostic> {
        self.source.arguments.push(argument.to_owned());
        let Some(composition) = self.source.composition.clone().filter(|_| composition::is_composing(argument)) else {
            return self.apply(self.source.arguments.len() - 1);
        };
        *self = Document::new(composition.flatten(&self.source)?);
        for index in composition.first_argument..self.source.arguments.len() {
            if !composition::is_composing(&self.source.arguments[index]) {
                self.apply(index)?;
            }
        }
        Ok(())
    }

    /// Edits the text according to the source's argument with this index.
    fn apply(&mut self, index: usize) -> Result<(), Diagnostic> {
        let text = self.source.arguments[index].clone();
        let outline = Outline { root: self.take_root()?, text: self.source.text() };
        let arguments = Argument::read(&text)?.expanded(&outline, 0)?;
        self.root = Some(outline.root);
        for argument in arguments {
            let outline = Outline { root: self.take_root()?, text: self.source.text() };
            let edit = Edit::new(&outline, &argument, index)?;
            let mut root = outline.root;
            self.source.replace(edit.replaced.clone(), &edit.parts);
            self.root = root.update(&edit, self.source.text(), 0).map(|()| root);
        }
        Ok(())
    }

    /// Returns a copy of the source with some top-level fields, or entries of top-level maps, removed.
    ///
    /// `keeps` decides what stays. It receives the name of a field and, for a map entry, its key. Diagnostics keep
    /// their original locations.
    pub fn excerpt(&self, keeps: &dyn Fn(&str, Option<&str>) -> bool) -> Source {
        let Some(root) = &self.root else { return self.source.clone() };
        let mut removed: Vec<Range<usize>> = Vec::new();
        let mut remove = |span: Range<usize>| match removed.last_mut() {
            Some(last) if last.end == span.start => last.end = span.end,
            _ => removed.push(span),
        };
        for (field, span) in root.extents() {
            if !keeps(&field.name, None) {
                remove(span);
            } else if matches!(field.value.kind, Kind::Group(Group { body: Body::Map(_), .. })) {
                let dropped = field.value.extents().filter(|(entry, _)| !keeps(&field.name, Some(&entry.name)));
                dropped.for_each(|(_, span)| remove(span));
            }
        }
        self.source.without(&removed)
    }
}

impl Node {
    /// Returns each field or map entry with its byte range, which extends to the next entry or to the closing bracket.
    pub fn extents(&self) -> impl Iterator<Item = (&Entry, Range<usize>)> {
        let entries = match &self.kind {
            Kind::Group(Group { body: Body::Struct(entries) | Body::Map(entries), .. }) => &entries[..],
            _ => &[],
        };
        let ends = entries.iter().skip(1).map(|next| next.key.start).chain([self.span.end - 1]);
        entries.iter().zip(ends).map(|(entry, end)| (entry, entry.key.start..end))
    }

    /// Updates this node to match `text`, the source after `edit`. `depth` is the node's bracket nesting depth. Returns
    /// `None` if the edited text is not valid RON.
    fn update(&mut self, edit: &Edit, text: &str, depth: usize) -> Option<()> {
        let growth = edit.added() as isize - edit.replaced.len() as isize;
        let start = self.span.start;
        let end = self.span.end.wrapping_add_signed(growth);
        let is_target = self.span == edit.target;
        match &mut self.kind {
            Kind::Group(group) if !is_target => {
                let adapt = |key: Option<&mut Range<usize>>, node: &mut Node| {
                    if node.span.start >= edit.target.end {
                        key.into_iter().for_each(|key| shift(key, growth));
                        node.shift(growth);
                    } else if node.span.end >= edit.target.end {
                        node.update(edit, text, depth + 1)?;
                    }
                    Some(())
                };
                match &mut group.body {
                    Body::Struct(entries) | Body::Map(entries) => {
                        entries.iter_mut().try_for_each(|entry| adapt(Some(&mut entry.key), &mut entry.value))?;
                    }
                    Body::Tuple(items) | Body::List(items) => {
                        items.iter_mut().try_for_each(|item| adapt(None, item))?;
                    }
                }
            }
            Kind::Group(group) if edit.replaced.is_empty() => {
                let added = edit.replaced.start..edit.replaced.start + edit.added();
                group.append(text, added, end - 1, depth)?;
            }
            _ => {
                *self = scan::value(&text[start..end], depth)?;
                self.shift(start as isize);
                return Some(());
            }
        }
        self.span.end = end;
        Some(())
    }

    /// Moves this node and everything in it by a number of bytes.
    fn shift(&mut self, by: isize) {
        shift(&mut self.span, by);
        let Kind::Group(group) = &mut self.kind else { return };
        shift(&mut group.name, by);
        group.open = group.open.wrapping_add_signed(by);
        match &mut group.body {
            Body::Struct(entries) | Body::Map(entries) => {
                for entry in entries {
                    shift(&mut entry.key, by);
                    entry.value.shift(by);
                }
            }
            Body::Tuple(items) | Body::List(items) => items.iter_mut().for_each(|item| item.shift(by)),
        }
    }
}

impl Group {
    /// Adds the newly inserted field, entry or element, at the bytes `added` of `text`, to this group. The group's
    /// closing bracket is now at `close`.
    fn append(&mut self, text: &str, added: Range<usize>, close: usize, depth: usize) -> Option<()> {
        let part = text[added.clone()].trim_start_matches([',', ' ']);
        let enclosed = format!("{}{part}{}", &text[self.open..=self.open], &text[close..=close]);
        let mut scanned = scan::value(&enclosed, depth)?;
        scanned.shift((added.end - part.len() - 1) as isize);
        let Kind::Group(Group { body, .. }) = scanned.kind else { return None };
        match (&mut self.body, body) {
            (Body::Struct(all), Body::Struct(new)) | (Body::Map(all), Body::Map(new)) => all.extend(new),
            (Body::List(all), Body::List(new)) => all.extend(new),
            _ => return None,
        }
        Some(())
    }
}

fn shift(span: &mut Range<usize>, by: isize) {
    *span = span.start.wrapping_add_signed(by)..span.end.wrapping_add_signed(by);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEXT: &str = r#"// é
        Scenario(a: Word, b: [1, (c: "x")], /* ) */ c: { "a": (), "é": Some((b: 2,)), }, d: { a: [] }, // end
        )"#;
    const STEPS: [&str; 9] = [".a", ".b", ".c", ".d", ".é", ".\"x y\"", "[0]", "[1]", "[2]"];
    const VALUES: [&str; 9] = ["1", "Word", "5/s", "\"é\"", "()", "[]", "{}", "T(a: [(b: 1)])", "{\"a\": X} // y"];

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]
        #[test]
        fn incremental_outline_update_matches_a_full_scan(
            edits in prop::collection::vec((0..5_usize, prop::collection::vec(0..9_usize, 0..3), 0..9_usize), 1..20),
        ) {
            let mut document = Document::scanned(Source::new("test", TEXT));
            for (first, rest, value) in edits {
                let rest: String = rest.into_iter().map(|step| STEPS[step]).collect();
                let mut edited = document.clone();
                if edited.set(&format!("{}{rest}={}", &STEPS[first][1..], VALUES[value])).is_ok() {
                    let scanned = scan::document(edited.source.text()).ok();
                    prop_assert_eq!(format!("{:?}", edited.root), format!("{scanned:?}"));
                    document = edited;
                }
            }
        }
    }
}
