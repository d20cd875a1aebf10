//! Applies overrides such as `--set workloads.crowd.rate=5000/s` by editing the text.
//!
//! The value at the path is replaced. A missing field or map entry is added, along with any missing parent structs. The
//! result is validated later, and diagnostics about the edited bytes point to the command-line argument.

use std::ops::Range;

use crate::codes::Code;
use crate::diagnostic::{Diagnostic, Location};
use crate::document::Document;
use crate::outline::{Body, Group, Kind, Node, Outline, is_identifier, is_number};
use crate::path::{self, Path, Segment, outside_quotes, quoted};
use crate::scan;
use crate::source::{Origin, Source};
use crate::suggest::did_you_mean;

impl Source {
    /// Returns a copy with the override `path=value` applied. The value is written in RON.
    ///
    /// Shells remove quotes, so they are optional around text that is not a RON value (`5000/s`, `70%`, `Black
    /// Friday`), and around a word that replaces a string.
    ///
    /// # Errors
    ///
    /// The path is malformed or does not exist, or the value or the source is not valid RON.
    pub fn set(&self, argument: &str) -> Result<Source, Diagnostic> {
        self.clone().set_all(&[argument.to_owned()])
    }

    /// This source with each of `overrides` applied in order, as by [`set`](Source::set). The text is scanned only once.
    ///
    /// # Errors
    ///
    /// Returns the error that [`set`](Source::set) gives for the first override that fails.
    pub fn set_all(self, overrides: &[String]) -> Result<Source, Diagnostic> {
        let mut document = Document::new(self);
        overrides.iter().try_for_each(|argument| document.set(argument))?;
        Ok(document.source)
    }
}

/// The path that the override `argument` sets. Empty if the override is malformed.
pub fn overridden_path(argument: &str) -> Vec<Segment> {
    Argument::read(argument).map(|argument| argument.names()).unwrap_or_default()
}

/// The change that an override makes to a text.
pub(crate) struct Edit {
    /// The bytes of the value that is replaced or extended.
    pub(crate) target: Range<usize>,
    /// The bytes that are replaced. Empty for an insertion.
    pub(crate) replaced: Range<usize>,
    pub(crate) parts: Vec<(String, Origin)>,
}

impl Edit {
    /// Computes the text edit for an override without wildcards. `index` is its index among the overrides applied to the
    /// source.
    pub(crate) fn new(outline: &Outline<'_>, argument: &Argument<'_>, index: usize) -> Result<Edit, Diagnostic> {
        let names = argument.names();
        let (hit, rest) = outline.follow(&names);
        let value = argument.parts(index, rest.is_empty() && matches!(hit.node.kind, Kind::Text));
        let [missing, inner @ ..] = rest else {
            return Ok(Edit { target: hit.node.span.clone(), replaced: hit.node.span.clone(), parts: value });
        };
        let slot = Slot::find(hit.node, missing, outline.text).filter(|slot| inner.is_empty() || slot.is_field);
        let first = names.len() - rest.len();
        let value = argument.nest(&argument.path[first + 1..], value, index);
        let (Some(slot), Some(value)) = (slot, value) else {
            return Err(argument.path_not_found(outline, &names, hit.node, rest));
        };
        let target = slot.parent.clone();
        let replaced = slot.at..slot.at;
        Ok(Edit { target, replaced, parts: slot.around(value, index, argument.path[first].0) })
    }

    /// The number of bytes that this edit inserts.
    pub(crate) fn added(&self) -> usize {
        self.parts.iter().map(|(text, _)| text.len()).sum()
    }
}

/// A parsed `--set` argument.
#[derive(Clone)]
pub(crate) struct Argument<'a> {
    text: &'a str,
    /// The path's segments and where each begins in `text`.
    path: Vec<(usize, Segment)>,
    value: &'a str,
    value_at: usize,
}

impl<'a> Argument<'a> {
    pub(crate) fn read(text: &'a str) -> Result<Argument<'a>, Diagnostic> {
        let fail = |at: usize, message: &str| {
            let end = text[at..].chars().next().map_or(at, |c| at + c.len_utf8());
            Diagnostic::at(Code::Override, Location { file: "--set", text, span: at..end }, message)
                .help("write an override as path=value, such as services.shop.replicas=20")
        };
        let equals = outside_quotes(text)
            .find(|&(_, c)| c == '=')
            .map(|(at, _)| at)
            .ok_or_else(|| fail(text.len(), "expected `=` and a value here"))?;
        let path = Path::parse_spanned(text[..equals].trim_end());
        let path = path.map_err(|(at, why)| fail(at, why))?;
        if path.is_empty() {
            return Err(fail(0, "expected a path before `=`"));
        }
        let after = &text[equals + 1..];
        let value_at = equals + 1 + (after.len() - after.trim_start().len());
        let argument = Argument { text, path, value: after.trim(), value_at };
        if argument.value.is_empty() {
            return Err(fail(text.len(), "expected a value after `=`"));
        }
        if !argument.is_ron() {
            return Ok(argument);
        }
        let value = scan::document(argument.value).map_err(|error| {
            let Range { start, end } = error.span.unwrap_or_default();
            let place = Location { file: "--set", text, span: start + value_at..end + value_at };
            Diagnostic::at(Code::Override, place, error.message)
        })?;
        // Strip comments: a trailing one would comment out the rest of the line in the file.
        Ok(Argument { value: &argument.value[value.span.clone()], value_at: value_at + value.span.start, ..argument })
    }

    pub(crate) fn names(&self) -> Vec<Segment> {
        self.path.iter().map(|(_, segment)| segment.clone()).collect()
    }

    /// One argument for each value that the wildcards of the path match. Step `from` is the first that may be one.
    pub(crate) fn expanded(&self, outline: &Outline<'_>, from: usize) -> Result<Vec<Argument<'a>>, Diagnostic> {
        let is_wildcard = |(at, segment): &(usize, Segment)| {
            matches!(segment, Segment::Key(name) if name.contains('*')) && !self.text[*at..].starts_with('"')
        };
        let Some(step) = (from..self.path.len()).find(|step| is_wildcard(&self.path[*step])) else {
            return Ok(vec![self.clone()]);
        };
        let names = self.names();
        let (hit, rest) = outline.follow(&names[..=step]);
        let matched: Vec<Segment> = match (rest, &hit.node.kind) {
            // A key that has an asterisk of its own matches only itself.
            ([], _) => vec![names[step].clone()],
            ([Segment::Key(pattern)], Kind::Group(Group { body: Body::List(items), .. })) if pattern == "*" => {
                (0..items.len()).map(Segment::Index).collect()
            }
            ([Segment::Key(pattern)], _) => {
                let keys = hit.node.entries().unwrap_or_default().iter().map(|entry| &entry.name);
                keys.filter(|name| path::matches(pattern, name)).cloned().map(Segment::Key).collect()
            }
            _ => Vec::new(),
        };
        if matched.is_empty() {
            return Err(self.path_not_found(outline, &names[..=step], hit.node, rest));
        }
        let mut expanded = Vec::new();
        for segment in matched {
            let mut argument = self.clone();
            argument.path[step].1 = segment;
            expanded.extend(argument.expanded(outline, step + 1)?);
        }
        Ok(expanded)
    }

    /// Whether the value is meant as RON, rather than as an unquoted string.
    fn is_ron(&self) -> bool {
        let value = self.value;
        let unnamed = value.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_').trim_start();
        is_number(value)
            || is_identifier(value)
            || value.starts_with(['[', '{', '"', '\''])
            || unnamed.starts_with('(')
            || ["r\"", "r#"].iter().any(|raw| value.starts_with(raw))
    }

    /// The value as RON, with any missing quotes added. `for_text` is true if it replaces a string.
    pub(crate) fn parts(&self, index: usize, for_text: bool) -> Vec<(String, Origin)> {
        let exact = Origin::Argument(index, self.value_at);
        // `None` stays unquoted, so that it can clear an optional string.
        let is_word = is_identifier(self.value) && self.value != "None";
        if self.is_ron() && !(for_text && is_word) {
            return vec![(self.value.to_owned(), exact)];
        }
        let text = quoted(self.value);
        let inner = &text[1..text.len() - 1];
        // If the value needed escaping, point diagnostics at its start, because its byte offsets no longer match the
        // argument.
        let origin = if inner == self.value { exact } else { Origin::Glue(index, self.value_at) };
        let last = self.value_at + self.value.len() - 1;
        vec![
            ("\"".to_owned(), Origin::Glue(index, self.value_at)),
            (inner.to_owned(), origin),
            ("\"".to_owned(), Origin::Glue(index, last)),
        ]
    }

    /// Wraps the value in one nested struct for each of `names`. `None` if a name is not a valid identifier.
    ///
    /// The deserializer checks later whether these fields exist.
    fn nest(
        &self,
        names: &[(usize, Segment)],
        value: Vec<(String, Origin)>,
        index: usize,
    ) -> Option<Vec<(String, Origin)>> {
        names.iter().rev().try_fold(value, |value, (at, segment)| {
            let Segment::Key(name) = segment else { return None };
            let glue = |text: &str| (text.to_owned(), Origin::Glue(index, *at));
            let mut parts = vec![glue("("), (name.clone(), Origin::Argument(index, *at)), glue(": ")];
            parts.extend(value);
            parts.push(glue(")"));
            is_identifier(name).then_some(parts)
        })
    }

    /// Builds the error for an override whose path does not exist. `node` is the last value found on the path, and
    /// `rest` holds the unmatched segments.
    fn path_not_found(&self, outline: &Outline<'_>, names: &[Segment], node: &Node, rest: &[Segment]) -> Diagnostic {
        let done = names.len() - rest.len();
        let at = self.path[done].0;
        let end = self.path.get(done + 1).map_or(self.text.find('=').unwrap_or(self.text.len()), |(next, _)| *next);
        let end = at + self.text[at..end.max(at)].trim_end_matches('.').len();
        let parent = match done {
            0 => "at top level".to_owned(),
            _ => format!("in `{}`", Path(names[..done].to_vec())),
        };
        let place = Location { file: "--set", text: self.text, span: at..end };
        let diagnostic = |message| Diagnostic::at(Code::Override, place.clone(), message);
        match (&rest[0], node.entries(), &node.kind) {
            (Segment::Key(name), Some(entries), _) => diagnostic(format!("no `{name}` {parent}"))
                .help(did_you_mean(name, entries.iter().map(|entry| entry.name.as_str()))),
            (Segment::Index(index), _, Kind::Group(Group { body: Body::List(items) | Body::Tuple(items), .. })) => {
                diagnostic(format!(
                    "index {index} is out of range {parent}: the length is {} and indices start at 0",
                    items.len()
                ))
            }
            (Segment::Key(name), ..) => {
                diagnostic(format!("no `{name}` {parent}: the value is {}", outline.describe(node)))
            }
            (..) => diagnostic(format!("cannot use an index {parent}: the value is {}", outline.describe(node))),
        }
    }
}

/// Where to insert a missing field, entry or element, and the text to put around its value.
struct Slot {
    /// The byte range of the struct, map or list that is inserted into.
    parent: Range<usize>,
    at: usize,
    before: &'static str,
    /// The name of the new field or map entry. `None` for a list element.
    key: Option<String>,
    after: &'static str,
    /// Whether the slot is for a struct field, whose name the schema must define.
    is_field: bool,
}

impl Slot {
    /// Finds where to insert the `missing` field, entry or element in `node`. `None` if `node` cannot contain it.
    fn find(node: &Node, missing: &Segment, text: &str) -> Option<Slot> {
        let (name, group) = match (missing, &node.kind) {
            (Segment::Key(name), Kind::Group(group)) => (name, group),
            // The value is a bare variant name, so the new field needs parentheses around it.
            (Segment::Key(name), Kind::Word) if is_identifier(name) && is_identifier(&text[node.span.clone()]) => {
                let at = node.span.end;
                let key = Some(name.clone());
                return Some(Slot { parent: node.span.clone(), at, before: "(", key, after: ")", is_field: true });
            }
            (Segment::Index(index), Kind::Group(group)) => {
                let Body::List(items) = &group.body else { return None };
                return (*index == items.len()).then(|| Slot::last(node, items.last(), group.open, None));
            }
            _ => return None,
        };
        match &group.body {
            Body::Struct(fields) if is_identifier(name) => {
                let last = Slot::last(node, fields.last().map(|field| &field.value), group.open, Some(name.clone()));
                Some(Slot { is_field: true, ..last })
            }
            Body::Map(entries) => {
                let bare = entries.last().is_some_and(|entry| !text[entry.key.clone()].starts_with('"'));
                let key = if bare { name.clone() } else { quoted(name) };
                Some(Slot::last(node, entries.last().map(|entry| &entry.value), group.open, Some(key)))
            }
            Body::Tuple(items) if items.len() == 1 => Slot::find(&items[0], missing, text),
            _ => None,
        }
    }

    /// The insertion point after the last member of `parent`, or after its opening bracket if it is empty.
    fn last(parent: &Node, last: Option<&Node>, open: usize, key: Option<String>) -> Slot {
        let (at, before) = last.map_or((open + 1, ""), |last| (last.span.end, ", "));
        Slot { parent: parent.span.clone(), at, before, key, after: "", is_field: false }
    }

    /// The complete text to insert for `value`. `name_at` is the byte offset of the name in the argument.
    fn around(self, value: Vec<(String, Origin)>, index: usize, name_at: usize) -> Vec<(String, Origin)> {
        let glue = Origin::Glue(index, name_at);
        let mut parts = vec![(self.before.to_owned(), glue)];
        if let Some(key) = self.key {
            parts.push((key, Origin::Argument(index, name_at)));
            parts.push((": ".to_owned(), glue));
        }
        parts.extend(value);
        parts.push((self.after.to_owned(), glue));
        parts
    }
}
