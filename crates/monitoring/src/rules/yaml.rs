//! An untyped YAML tree with positions, in which every scalar keeps its text: `1.0` and `no` are strings.

use std::fmt::{self, Write as _};

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_saphyr::{Budget, NonFiniteFloatPolicy, Options, Spanned};

use super::Problem;

/// A value and its position in the file.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) line: usize,
    pub(super) column: usize,
    pub(super) value: Value,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    Text(String),
    /// A number or boolean, as normalised by the YAML parser. [`parse`] later replaces it with the text from the file.
    Typed(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

static NULL: Node = Node { line: 0, column: 0, value: Value::Null };

/// Splits a stream into its documents, each with the number of lines before it.
pub(super) fn documents(stream: &str) -> Vec<(usize, &str)> {
    let mut documents = Vec::new();
    let mut start = 0;
    let mut lines_before = 0;
    let mut at = 0;
    let mut has_content = false;
    for (number, line) in stream.split_inclusive('\n').enumerate() {
        let after_marker = line.strip_prefix("---").filter(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        if after_marker.is_some() && has_content {
            documents.push((lines_before, &stream[start..at]));
            has_content = false;
        }
        if after_marker.is_some() {
            (start, lines_before) = (at, number);
        }
        let content = after_marker.unwrap_or(line).trim();
        has_content |= !content.is_empty() && content != "..." && !content.starts_with(['#', '%']);
        at += line.len();
    }
    documents.extend(has_content.then(|| (lines_before, &stream[start..])));
    documents
}

/// Parses one document, which follows `lines_before` lines of its file.
pub(super) fn parse(document: &str, lines_before: usize) -> Result<Node, Problem> {
    // Disable the alias-to-anchor ratio limit, since hundreds of rules often share one anchor for their labels. The
    // limits on expanded size still apply.
    let mut budget = Budget::default();
    budget.enforce_alias_anchor_ratio = false;
    let mut options = Options::default();
    options.budget = Some(budget);
    options.non_finite_float_policy = NonFiniteFloatPolicy::PassThrough;
    let parsed = serde_saphyr::from_str_with_options::<Spanned<Value>>(document, options).map_err(|error| {
        let Problem { line, message } = Problem::from(&error);
        let message = message.split(", set DuplicateKeyPolicy").next().unwrap_or_default().to_owned();
        Problem { line: lines_before + line, message }
    })?;
    let mut node = Node::from(parsed);
    node.finish(&document.lines().collect::<Vec<_>>(), lines_before);
    Ok(node)
}

impl From<Spanned<Value>> for Node {
    fn from(Spanned { value, defined, .. }: Spanned<Value>) -> Node {
        Node { line: defined.line() as usize, column: defined.column() as usize, value }
    }
}

impl Node {
    /// Restores the text of numbers and booleans, and makes lines count from the start of the file.
    fn finish(&mut self, lines: &[&str], lines_before: usize) {
        match &mut self.value {
            Value::Typed(parsed) => {
                let line = lines.get(self.line.wrapping_sub(1)).copied().unwrap_or_default();
                let rest = line.chars().skip(self.column.saturating_sub(1));
                let text: String = rest.take_while(|c| c.is_ascii_alphanumeric() || "+-._".contains(*c)).collect();
                self.value = Value::Text(if text.is_empty() { std::mem::take(parsed) } else { text });
            }
            Value::List(items) => items.iter_mut().for_each(|item| item.finish(lines, lines_before)),
            Value::Map(entries) => entries.iter_mut().for_each(|(_, node)| node.finish(lines, lines_before)),
            Value::Null | Value::Text(_) => {}
        }
        self.line += lines_before;
    }

    pub(super) fn get(&self, key: &str) -> Option<&Node> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    /// The value of `key`, or null.
    pub(super) fn key(&self, key: &str) -> &Node {
        self.get(key).unwrap_or(&NULL)
    }

    pub(super) fn problem(&self, message: impl Into<String>) -> Problem {
        Problem { line: self.line, message: message.into() }
    }

    /// The text of a scalar; empty for null.
    pub(super) fn text(&self) -> Result<&str, Problem> {
        match &self.value {
            Value::Null => Ok(""),
            Value::Text(text) | Value::Typed(text) => Ok(text),
            _ => Err(self.problem("expected a string; a value that starts with { or [ needs quotes")),
        }
    }

    /// The items of a list; none for null.
    pub(super) fn items(&self) -> Result<&[Node], Problem> {
        match &self.value {
            Value::Null => Ok(&[]),
            Value::List(items) => Ok(items),
            _ => Err(self.problem("expected a list")),
        }
    }

    /// The entries of a map; none for null.
    pub(super) fn entries(&self) -> Result<&[(String, Node)], Problem> {
        match &self.value {
            Value::Null => Ok(&[]),
            Value::Map(entries) => Ok(entries),
            _ => Err(self.problem("expected a map")),
        }
    }

    /// Checks that this is a map with no other keys than `fields`, which are separated by ", ".
    pub(super) fn only(&self, fields: &str) -> Result<(), Problem> {
        match self.entries()?.iter().find(|(name, _)| !fields.split(", ").any(|field| field == name)) {
            Some((name, node)) => Err(node.problem(format!("unknown field `{name}`, expected one of {fields}"))),
            None => Ok(()),
        }
    }

    /// Appends the value in block style, after a key or a dash that is indented by `indent`.
    pub(super) fn write(&self, text: &mut String, indent: usize) {
        // Writing to a String cannot fail.
        let _ = match &self.value {
            Value::Null => writeln!(text),
            Value::Text(value) | Value::Typed(value) => writeln!(text, " {}", scalar(value)),
            Value::List(items) if items.is_empty() => writeln!(text, " []"),
            Value::Map(entries) if entries.is_empty() => writeln!(text, " {{}}"),
            Value::List(items) => {
                text.push('\n');
                items.iter().try_for_each(|item| write!(text, "{:indent$}-", "").map(|()| item.write(text, indent)))
            }
            Value::Map(entries) => entries.iter().enumerate().try_for_each(|(at, (key, node))| {
                match at {
                    0 if text.ends_with('-') => write!(text, " "),
                    0 => write!(text, "\n{:indent$}  ", ""),
                    _ => write!(text, "{:indent$}  ", ""),
                }?;
                write!(text, "{}:", scalar(key)).map(|()| node.write(text, indent + 2))
            }),
        };
    }
}

/// `text` as a YAML scalar on one line, with quotes unless it is a plain word.
fn scalar(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c))
        && !text.eq_ignore_ascii_case("null");
    if is_word {
        return text.to_owned();
    }
    if !text.contains(char::is_control) {
        return format!("'{}'", text.replace('\'', "''"));
    }
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        '\n' => "\\n".to_owned(),
        c if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        c => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Typed(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Typed(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Typed(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Typed(value.to_string()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(Value::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element::<Spanned<Value>>()? {
            items.push(item.into());
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            entries.push((key, map.next_value::<Spanned<Value>>()?.into()));
        }
        Ok(Value::Map(entries))
    }
}
