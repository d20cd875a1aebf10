//! The outline of a RON text: the byte range of every value, by path.
//!
//! Deserialization discards locations. The outline keeps them, so that a diagnostic can point at
//! `services.shop.replicas` and an override can replace it. It is untyped: numbers, identifiers and unquoted quantities
//! are all words.

use std::ops::Range;

use crate::diagnostic::Problem;
use crate::path::{Path, Segment};
use crate::scan;

/// The values of a RON text and their byte ranges.
#[derive(Debug)]
pub struct Outline<'a> {
    pub text: &'a str,
    pub root: Node,
}

/// A field, map entry or element of a value in brackets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member's key without quotes. Empty for a list or tuple element.
    pub name: String,
    /// The byte range of the member's key. For a list or tuple element, the empty range at its start.
    pub key: Range<usize>,
    /// The byte range of the member's value.
    pub value: Range<usize>,
}

/// A value's byte range and contents.
#[derive(Clone, Debug)]
pub struct Node {
    /// The bytes of the value.
    pub span: Range<usize>,
    /// The value's syntactic kind, with any nested values.
    pub kind: Kind,
}

/// The syntactic kind of a value.
#[derive(Clone, Debug)]
pub enum Kind {
    /// A string literal.
    Text,
    /// Anything else without brackets: a number, `true`, a bare variant, an unquoted `250ms`.
    Word,
    /// `Name(…)`, `(…)`, `[…]` or `{…}`.
    Group(Group),
}

/// A value in brackets.
#[derive(Clone, Debug)]
pub struct Group {
    /// The name before the bracket; empty if there is none.
    pub name: Range<usize>,
    /// Where the opening bracket is.
    pub open: usize,
    /// The values between the brackets.
    pub body: Body,
}

/// The contents of a pair of brackets.
#[derive(Clone, Debug)]
pub enum Body {
    /// `(field: value, …)`; also `()`.
    Struct(Vec<Entry>),
    /// `{key: value, …}`.
    Map(Vec<Entry>),
    /// `(value, …)`.
    Tuple(Vec<Node>),
    /// `[value, …]`.
    List(Vec<Node>),
}

/// A field or a map entry.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The bytes of the key, including any quotes.
    pub key: Range<usize>,
    /// The key without quotes, as it appears in a path.
    pub name: String,
    /// The value after the colon.
    pub value: Node,
}

impl Entry {
    fn hit(&self) -> Hit<'_> {
        Hit { node: &self.value, key: Some(self.key.clone()) }
    }
}

/// A value found by its path.
#[derive(Clone, Debug)]
pub struct Hit<'a> {
    /// The value.
    pub node: &'a Node,
    /// The byte range of the key, if the value belongs to a field or map entry.
    pub key: Option<Range<usize>>,
}

impl<'a> Outline<'a> {
    /// Parses the outline of `text`, stopping at the first syntax error.
    pub fn parse(text: &'a str) -> Result<Outline<'a>, Problem> {
        Ok(Outline { text, root: scan::document(text)? })
    }

    /// The byte range of the value at `path`, such as `services.shop.endpoints.buy[0]`. `None` if the path is malformed
    /// or does not exist.
    pub fn span(&self, path: &str) -> Option<Range<usize>> {
        let path = Path::parse(path).ok()?;
        let (hit, rest) = self.follow(&path.0);
        rest.is_empty().then(|| hit.node.span.clone())
    }

    /// The text of each element if the root is a list, or each key with the text of its value if the root is a map.
    pub fn parts(&self) -> Option<Vec<(Option<String>, &'a str)>> {
        let Kind::Group(group) = &self.root.kind else { return None };
        let text = |node: &Node| &self.text[node.span.clone()];
        match &group.body {
            Body::List(items) => Some(items.iter().map(|item| (None, text(item))).collect()),
            Body::Map(all) => Some(all.iter().map(|entry| (Some(entry.name.clone()), text(&entry.value))).collect()),
            _ => None,
        }
    }

    /// Returns the offset of the root value's opening bracket, and its fields, entries or elements. `None` if the root
    /// value has no brackets.
    pub fn members(&self) -> Option<(usize, Vec<Member>)> {
        let Kind::Group(group) = &self.root.kind else { return None };
        let named = |entry: &Entry| Member {
            name: entry.name.clone(),
            key: entry.key.clone(),
            value: entry.value.span.clone(),
        };
        let unnamed =
            |Node { span, .. }: &Node| Member { name: String::new(), key: span.start..span.start, value: span.clone() };
        let members = match &group.body {
            Body::Struct(entries) | Body::Map(entries) => entries.iter().map(named).collect(),
            Body::Tuple(items) | Body::List(items) => items.iter().map(unnamed).collect(),
        };
        Some((group.open, members))
    }

    /// The byte range of the root value, without the comments around it.
    pub fn whole(&self) -> Range<usize> {
        self.root.span.clone()
    }

    /// The name before the root value's bracket, such as `Scenario`. Empty if there is none.
    pub fn name(&self) -> &'a str {
        match &self.root.kind {
            Kind::Group(group) => &self.text[group.name.clone()],
            _ => "",
        }
    }

    /// Follows `path` as far as it exists. Returns the last value reached and the remaining segments.
    pub fn follow<'p>(&self, path: &'p [Segment]) -> (Hit<'_>, &'p [Segment]) {
        let mut hit = Hit { node: &self.root, key: None };
        for (done, segment) in path.iter().enumerate() {
            match hit.node.step(segment, self.text) {
                // When stepping into a variant, keep the key of the field that holds it.
                Some(next) => hit = Hit { key: next.key.or(hit.key.filter(|_| is_variant(segment))), ..next },
                None => return (hit, &path[done..]),
            }
        }
        (hit, &[])
    }

    /// The innermost value or key that holds the byte `offset`, and its path.
    pub fn at(&self, offset: usize) -> (Path, Hit<'_>) {
        let mut path = Path::default();
        let mut hit = Hit { node: &self.root, key: None };
        while let Some((segment, next)) = hit.node.child_at(offset) {
            path.0.push(segment);
            let on_key = next.key.as_ref().is_some_and(|key| key.contains(&offset));
            hit = next;
            if on_key {
                break;
            }
        }
        (path, hit)
    }

    /// The bytes that a diagnostic underlines. That is all of a scalar value. For a bracketed value it is the name, or
    /// else the key, or else the opening bracket.
    pub fn head(&self, hit: &Hit<'_>) -> Range<usize> {
        match (&hit.node.kind, &hit.key) {
            (Kind::Group(group), _) if !group.name.is_empty() => group.name.clone(),
            (Kind::Group(_), Some(key)) => key.clone(),
            (Kind::Group(group), None) => group.open..group.open + 1,
            _ => hit.node.span.clone(),
        }
    }

    /// Describes a value for error messages: "the number 250", "a list".
    pub fn describe(&self, node: &Node) -> String {
        let raw = shortened(&self.text[node.span.clone()]);
        match &node.kind {
            Kind::Text => format!("the string {raw}"),
            Kind::Word if is_number(&raw) => format!("the number {raw}"),
            Kind::Word => format!("`{raw}`"),
            Kind::Group(group) if !group.name.is_empty() => {
                format!("`{}(…)`", shortened(&self.text[group.name.clone()]))
            }
            Kind::Group(group) => match &group.body {
                Body::Struct(fields) if fields.is_empty() => "empty parentheses".to_owned(),
                Body::Struct(_) => "fields in parentheses".to_owned(),
                Body::Map(_) => "a map".to_owned(),
                Body::Tuple(_) => "values in parentheses".to_owned(),
                Body::List(_) => "a list".to_owned(),
            },
        }
    }
}

fn is_variant(segment: &Segment) -> bool {
    matches!(segment, Segment::Variant(_))
}

impl Node {
    /// The part of this value that `segment` names.
    pub fn step(&self, segment: &Segment, text: &str) -> Option<Hit<'_>> {
        let Kind::Group(group) = &self.kind else {
            return is_variant(segment).then_some(Hit { node: self, key: None });
        };
        match (segment, &group.body) {
            (Segment::Variant(name), Body::Tuple(items)) if items.len() == 1 && text[group.name.clone()] == **name => {
                Some(Hit { node: &items[0], key: None })
            }
            (Segment::Variant(_), _) => Some(Hit { node: self, key: None }),
            (Segment::Key(name), Body::Struct(entries) | Body::Map(entries)) => {
                entries.iter().find(|entry| entry.name == *name).map(Entry::hit)
            }
            (Segment::Index(index), Body::List(items)) => items.get(*index).map(|node| Hit { node, key: None }),
            // Look inside single-element tuples such as `Work(LogNormal(mean: …))` and `Some(…)`, which paths omit.
            (_, Body::Tuple(items)) => {
                let inner = (items.len() == 1).then(|| items[0].step(segment, text)).flatten();
                let Segment::Index(index) = segment else { return inner };
                inner.or_else(|| items.get(*index).map(|node| Hit { node, key: None }))
            }
            _ => None,
        }
    }

    /// The child value that contains the byte `offset`.
    fn child_at(&self, offset: usize) -> Option<(Segment, Hit<'_>)> {
        let Kind::Group(group) = &self.kind else { return None };
        match &group.body {
            Body::Struct(entries) | Body::Map(entries) => {
                let entry = entries.iter().find(|entry| (entry.key.start..entry.value.span.end).contains(&offset))?;
                Some((Segment::Key(entry.name.clone()), entry.hit()))
            }
            Body::Tuple(items) | Body::List(items) => {
                let index = items.iter().position(|item| item.span.contains(&offset))?;
                let only = items.len() == 1 && matches!(group.body, Body::Tuple(_));
                // Leave the variant's name empty, because paths are displayed without their variant segments.
                let segment = if only { Segment::Variant(String::new()) } else { Segment::Index(index) };
                Some((segment, Hit { node: &items[index], key: None }))
            }
        }
    }

    /// The fields of a struct or the entries of a map, looking through single-element tuples such as `Some(…)`.
    pub fn entries(&self) -> Option<&[Entry]> {
        match &self.kind {
            Kind::Group(Group { body: Body::Struct(entries) | Body::Map(entries), .. }) => Some(entries),
            Kind::Group(Group { body: Body::Tuple(items), .. }) if items.len() == 1 => items[0].entries(),
            _ => None,
        }
    }
}

/// Whether `word` is a number as RON writes it.
pub fn is_number(word: &str) -> bool {
    let word = word.replace('_', "");
    let digits = word.trim_start_matches(['+', '-']);
    let based = |prefix, base| digits.strip_prefix(prefix).is_some_and(|rest| u64::from_str_radix(rest, base).is_ok());
    digits.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && (word.parse::<f64>().is_ok() || based("0x", 16) || based("0o", 8) || based("0b", 2))
}

/// Whether `word` could name a field or a variant.
pub fn is_identifier(word: &str) -> bool {
    word.starts_with(|c: char| c.is_alphabetic() || c == '_') && word.chars().all(|c| c.is_alphanumeric() || c == '_')
}

/// `text` on one line of at most 40 characters, safe to print.
pub(crate) fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 40;
    let line = text.lines().next().unwrap_or_default();
    let mut short: String = line.chars().take(CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r##"
        // A comment with ) and "quotes.
        Scenario(
            name: "Black \" Friday", /* nested /* block */ ( */
            "odd": ',',
            services: {
                "shop": (balancer: PowerOfChoices(choices: 2), steps: [Work(LogNormal(mean: "20ms")), Fail(Some(3))]),
                "a.b": (raw: r#"raw " ) text"#, pair: ("0s", -1.5e3)),
            },
        )"##;

    #[test]
    fn paths_resolve_to_byte_ranges() {
        // `TEXT` parses despite its quoted field name, because only the deserializer reports that error.
        let outline = Outline::parse(TEXT).unwrap();
        for (path, value) in [
            ("name", r#""Black \" Friday""#),
            ("odd", "','"),
            ("services.shop.balancer", "PowerOfChoices(choices: 2)"),
            ("services.shop.balancer.choices", "2"),
            ("services.shop.steps[0].mean", r#""20ms""#),
            ("services.shop.steps[1]", "Fail(Some(3))"),
            (r#"services."a.b".raw"#, r##"r#"raw " ) text"#"##),
            (r#"services."a.b".pair[1]"#, "-1.5e3"),
        ] {
            assert_eq!(outline.span(path).map(|span| &TEXT[span]), Some(value), "{path}");
        }
        for path in ["service", "services.shop.steps[2]", "name.x", "services..x"] {
            assert_eq!(outline.span(path), None, "{path}");
        }
    }

    #[test]
    fn byte_offsets_resolve_to_paths() {
        let outline = Outline::parse(TEXT).unwrap();
        for (needle, path) in [
            ("20ms", "services.shop.steps[0].mean"),
            ("-1.5", r#"services."a.b".pair[1]"#),
            ("raw:", r#"services."a.b".raw"#),
        ] {
            assert_eq!(outline.at(TEXT.find(needle).unwrap()).0.to_string(), path);
        }
    }
}
