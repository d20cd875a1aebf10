//! The editable tree of a RON text. It keeps comments and line breaks, and knows where each value came from.
//!
//! `parse` builds it and `print` writes it. Every tool that writes or edits scenarios uses both.

mod parse;
mod print;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use self::print::{INDENT, WIDTH};
use crate::path::{Path, Segment, quoted};
use crate::source::{Origin, Source};

/// The trailing comment that marks a line's values as guessed rather than measured.
pub const GUESS: &str = "// guess";
/// The start of the trailing comment that gives the source of a line's measured values.
pub const MEASURED: &str = "// measured: ";

/// How a value was obtained, if it was not simply written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Provenance {
    /// The value is a placeholder.
    Guess,
    /// The value was measured. The text says from what.
    Measured(String),
}

impl Provenance {
    fn comment(&self) -> String {
        match self {
            Provenance::Guess => GUESS.to_owned(),
            Provenance::Measured(source) => format!("{MEASURED}{source}"),
        }
    }
}

/// One `// guess` or `// measured:` comment. All values that it covers share it.
#[derive(Debug)]
pub struct Mark {
    /// What the comment says.
    pub provenance: Provenance,
    /// The comment's line in the parsed text, from 1. It is 0 if the value was built.
    pub line: usize,
}

/// A value, with its key if it is a field or a map entry.
#[derive(Clone, Debug, Default)]
pub struct Item {
    /// The field name or map key, without quotes. Empty for a list element.
    pub name: String,
    /// The line of the parsed text on which the value starts, from 1. It is 0 if the value was built.
    pub line: usize,
    /// The line on which it ends.
    pub last_line: usize,
    /// The key as it is written.
    key: String,
    /// A value without brackets as it is written, or else the name before the opening bracket.
    head: String,
    group: Option<Box<Group>>,
    before: Gap,
    /// The comment after the value, without its mark.
    comment: String,
    mark: Option<Arc<Mark>>,
    pub(crate) origin: Option<Origin>,
    pub(crate) key_origin: Option<Origin>,
}

/// The part of a value that is in brackets.
#[derive(Clone, Debug)]
struct Group {
    bracket: char,
    /// The comment after the opening bracket.
    comment: String,
    members: Vec<Item>,
    before_close: Gap,
    /// Whether the printer chooses the line breaks. Otherwise they are kept as written.
    is_reflowed: bool,
}

impl Group {
    fn new(bracket: char, members: Vec<Item>) -> Box<Group> {
        Box::new(Group { bracket, comment: String::new(), members, before_close: Gap::default(), is_reflowed: true })
    }
}

/// The layout before a member or a closing bracket.
#[derive(Clone, Debug, Default)]
struct Gap {
    /// Whether no line break precedes it.
    is_joined: bool,
    /// The comment lines above it. An empty one is a blank line.
    lines: Vec<String>,
    /// The block comments before it on its line.
    inline: String,
}

/// Building values.
impl Item {
    /// Parses `text`.
    ///
    /// # Panics
    ///
    /// If `text` is not a RON value.
    pub fn new(text: impl Into<String>) -> Item {
        let mut item = Item::parse(&Source::new("", text)).unwrap_or_else(|error| panic!("{error}"));
        item.edit_all(&mut |own| (own.line, own.last_line, own.origin, own.key_origin) = (0, 0, None, None));
        item
    }

    /// A value that is written verbatim, such as a number.
    pub fn literal(text: impl Into<String>) -> Item {
        Item { head: text.into(), ..Item::default() }
    }

    /// A string literal.
    pub fn string(text: &str) -> Item {
        Item::literal(quoted(text).replace('\n', "\\n").replace('\r', "\\r"))
    }

    /// The value `name(…)`, `[…]` or `{…}`, according to the opening `bracket`.
    pub fn group(name: &str, bracket: char, members: Vec<Item>) -> Item {
        Item { head: name.to_owned(), group: Some(Group::new(bracket, members)), ..Item::default() }
    }

    /// This value with a `key` as it is written: the name of a field, a quoted map key, or nothing for an element.
    #[must_use]
    pub fn named(self, key: &str) -> Item {
        let name = Item::literal(key).as_string().unwrap_or_else(|| key.to_owned());
        Item { name, key: key.to_owned(), key_origin: None, ..self }
    }

    /// This value with a mark. Members that have their own keep it.
    #[must_use]
    pub fn marked(mut self, provenance: &Provenance) -> Item {
        self = self.unmarked();
        let provenance = match provenance {
            Provenance::Measured(source) => Provenance::Measured(one_line(source)),
            Provenance::Guess => Provenance::Guess,
        };
        let mark = Arc::new(Mark { provenance, line: 0 });
        self.edit_all(&mut |own| _ = own.mark.get_or_insert_with(|| mark.clone()));
        self
    }

    /// This value with a `// guess` mark.
    #[must_use]
    pub fn guessed(self) -> Item {
        self.marked(&Provenance::Guess)
    }

    /// This value with a `// measured:` mark that names its `source`.
    #[must_use]
    pub fn measured(self, source: impl Into<String>) -> Item {
        self.marked(&Provenance::Measured(source.into()))
    }

    /// This value without the mark that covers all of it.
    #[must_use]
    pub fn unmarked(mut self) -> Item {
        if let Some(mark) = self.mark.clone() {
            self.edit_all(&mut |own| _ = own.mark.take_if(|own| Arc::ptr_eq(own, &mark)));
        }
        self
    }

    /// An empty container with this item's key and brackets.
    #[must_use]
    pub fn emptied(&self) -> Item {
        let empty = self.bracket().map(|bracket| Item::group(&self.head, bracket, Vec::new()));
        Item { name: self.name.clone(), key: self.key.clone(), ..empty.unwrap_or_default() }
    }
}

/// Reading values.
impl Item {
    /// A value without brackets as it is written, or else the name before the opening bracket.
    pub fn head(&self) -> &str {
        &self.head
    }

    /// The key as it is written.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The name and the opening bracket, such as `Hpa(`. Empty for a value without brackets.
    pub fn opening(&self) -> String {
        self.bracket().map(|bracket| format!("{}{bracket}", self.head)).unwrap_or_default()
    }

    /// The opening bracket, if the value has one.
    pub fn bracket(&self) -> Option<char> {
        self.group.as_ref().map(|group| group.bracket)
    }

    /// Whether the value is the word or literal `text`.
    pub fn is(&self, text: &str) -> bool {
        self.group.is_none() && self.head == text
    }

    /// Whether the value is a struct or a map.
    pub fn has_keys(&self) -> bool {
        matches!(self.bracket(), Some('(' | '{')) && self.members().iter().all(|member| !member.key.is_empty())
    }

    /// The content of a string literal.
    pub fn as_string(&self) -> Option<String> {
        let is_quoted = self.group.is_none() && self.head.ends_with(['"', '#']);
        is_quoted.then(|| ron::from_str(&self.head).ok()).flatten()
    }

    /// The mark that covers this whole value.
    pub fn mark(&self) -> Option<&Mark> {
        self.mark.as_deref()
    }

    /// Whether a `// guess` covers this whole value.
    pub fn is_guess(&self) -> bool {
        self.mark().is_some_and(|mark| mark.provenance == Provenance::Guess)
    }

    /// Whether a `// guess` covers this value or a part of it.
    pub fn has_guess(&self) -> bool {
        self.is_guess() || self.members().iter().any(Item::has_guess)
    }

    /// The comment lines above the item.
    pub fn comments(&self) -> &[String] {
        &self.before.lines
    }

    /// The fields, entries or elements.
    pub fn members(&self) -> &[Item] {
        self.group.as_ref().map_or(&[], |group| &group.members)
    }

    /// The field or map entry `name`.
    pub fn get(&self, name: &str) -> Option<&Item> {
        self.members().iter().find(|member| member.name == name)
    }

    /// The value that these field names and map keys lead to.
    pub fn at(&self, path: &[&str]) -> Option<&Item> {
        path.iter().try_fold(self, |item, name| item.get(name))
    }

    /// The value at a path such as `services.shop.endpoints.buy[0].mean`.
    pub fn find(&self, path: &str) -> Option<&Item> {
        Some(self.route(path)?.into_iter().fold(self, |item, index| &item.members()[index]))
    }

    /// The index of each member on the way to the value at `path`.
    fn route(&self, path: &str) -> Option<Vec<usize>> {
        let mut route = Vec::new();
        let mut item = self;
        for step in Path::parse(path).ok()?.0 {
            while item.wraps(&step) {
                route.push(0);
                item = &item.members()[0];
            }
            route.push(match step {
                Segment::Index(index) if !item.has_keys() => index,
                Segment::Key(name) if item.has_keys() => item.members().iter().position(|own| own.name == name)?,
                _ => return None,
            });
            item = item.members().get(*route.last()?)?;
        }
        Some(route)
    }

    /// Whether `step` applies to the only member instead. Paths leave out wrappers, such as `Work` in `Work(Uniform(…))`.
    pub(crate) fn wraps(&self, step: &Segment) -> bool {
        let ([inner], Some('('), false) = (self.members(), self.bracket(), self.has_keys()) else { return false };
        matches!(step, Segment::Key(_)) || inner.bracket().is_some() && !inner.has_keys()
    }

    /// The members of the field `name`. There are none if it is missing.
    pub fn all(&self, name: &str) -> &[Item] {
        self.get(name).map_or(&[], Item::members)
    }

    /// Calls `visit` on this value and on every nested value.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Item)) {
        visit(self);
        self.members().iter().for_each(|member| member.walk(visit));
    }
}

/// Editing values.
impl Item {
    /// The members, for editing. A mark on the whole value remains only on them. A bare variant name gets parentheses.
    pub fn members_mut(&mut self) -> &mut Vec<Item> {
        self.mark = None;
        let group = self.group.get_or_insert_with(|| Group::new('(', Vec::new()));
        group.is_reflowed |= group.before_close.is_joined && group.members.iter().all(|own| own.before.is_joined);
        &mut group.members
    }

    /// The comment lines above the item, for editing.
    pub fn comments_mut(&mut self) -> &mut Vec<String> {
        &mut self.before.lines
    }

    /// The value that these field names and map keys lead to, for editing.
    pub fn at_mut(&mut self, path: &[&str]) -> Option<&mut Item> {
        self.at(path)?;
        path.iter().try_fold(self, |item, name| item.members_mut().iter_mut().find(|member| member.name == *name))
    }

    /// The value at a [path](Item::find), for editing.
    pub fn find_mut(&mut self, path: &str) -> Option<&mut Item> {
        Some(self.route(path)?.into_iter().fold(self, |item, index| &mut item.members_mut()[index]))
    }

    /// The field `name`. If it is missing or `None`, it is first set to the RON text `empty`.
    pub fn entry(&mut self, name: &str, empty: &str) -> &mut Item {
        if self.get(name).is_none_or(|member| member.is("None")) {
            self.set(name, Item::new(empty));
        }
        self.at_mut(&[name]).expect("it was just added")
    }

    /// Sets the field or map entry `name`.
    pub fn set(&mut self, name: &str, value: Item) {
        let is_map = self.bracket() == Some('{');
        match self.members_mut().iter_mut().find(|member| member.name == name) {
            Some(old) => old.replace(value),
            None => self.push(value.named(&if is_map { Item::string(name).head } else { name.to_owned() })),
        }
    }

    /// Appends a member.
    pub fn push(&mut self, mut member: Item) {
        member.before.is_joined = false;
        self.members_mut().push(member);
    }

    /// Replaces this value. Its key stays, and so do the comments above it, unless `value` has its own.
    pub fn replace(&mut self, mut value: Item) {
        let old = std::mem::take(self);
        if value.before.lines.iter().all(String::is_empty) {
            value.before = old.before;
        }
        *self = Item { name: old.name, key: old.key, key_origin: old.key_origin, ..value };
    }

    /// Replaces the text of a value without brackets. It keeps its mark and its comments.
    pub fn set_literal(&mut self, text: String) {
        self.head = text;
        self.origin = self.origin.map(Origin::pinned);
    }

    /// Copies the field `name` from `other`, or removes it here if `other` does not have it.
    pub fn copy(&mut self, name: &str, other: &Item) {
        match other.get(name) {
            Some(value) => self.set(name, value.clone()),
            None => self.remove(name),
        }
    }

    /// Removes the field or map entry `name`.
    pub fn remove(&mut self, name: &str) {
        self.take(name);
    }

    /// Takes out the field or map entry `name`.
    pub fn take(&mut self, name: &str) -> Option<Item> {
        let index = self.members().iter().position(|member| member.name == name)?;
        Some(self.members_mut().remove(index))
    }

    /// Changes the key of a map entry.
    pub fn rename(&mut self, name: &str) {
        (self.name, self.key, self.key_origin) = (name.to_owned(), Item::string(name).head, None);
    }

    /// The members, for edits that keep the marks and the line breaks, such as [`set_literal`](Item::set_literal).
    pub fn members_in_place(&mut self) -> &mut [Item] {
        self.group.as_mut().map_or(&mut [], |group| &mut group.members)
    }

    /// Calls `edit` on this value and on every nested value.
    pub fn edit_all(&mut self, edit: &mut dyn FnMut(&mut Item)) {
        edit(self);
        self.members_in_place().iter_mut().for_each(|member| member.edit_all(edit));
    }
}

/// `text` with spaces in place of line breaks and other control characters.
pub fn one_line(text: &str) -> String {
    text.replace(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'), " ")
}

/// Formats `comment` as comment lines of at most `width` bytes.
///
/// Continuation lines keep the comment's indentation. In a list item, they align with the first word.
pub fn comment_lines(comment: &str, width: usize) -> Vec<String> {
    let text = comment.trim_start();
    let margin = " ".repeat(comment.len() - text.len());
    let continued = if text.starts_with("- ") { "  " } else { "" };
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + word.len() <= width => line.extend([" ", word]),
            Some(_) => lines.push(format!("// {margin}{continued}{word}")),
            None => lines.push(format!("// {margin}{word}")),
        }
    }
    if lines.is_empty() { vec!["//".to_owned()] } else { lines }
}
