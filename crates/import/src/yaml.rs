//! An untyped YAML tree with line numbers.
//!
//! A scenario needs only a few dozen of a manifest's fields, and Compose allows variables in any value. Readers
//! therefore look values up by path, and errors report the line. The YAML parser handles anchors, merge keys and
//! multi-document files, and rejects duplicate keys.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;

/// What is wrong with a file, and on which line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wrong {
    pub(crate) line: u64,
    pub(crate) message: String,
}

/// A value and its line.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) line: u64,
    pub(crate) value: Value,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// Nothing there, or nothing said: `key:`.
    Null,
    /// Text, a number or a truth value: what it is meant as is for the reader to say.
    Plain(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

static NOTHING: Node = Node { line: 0, value: Value::Null };

/// The documents of a file; empty ones are left out.
pub(crate) fn documents(text: &str) -> Result<Vec<Node>, Wrong> {
    let read = serde_saphyr::from_multiple::<Spanned<Value>>(text).map_err(|error| {
        let line = error.location().map_or(0, |at| at.line());
        let told = error.to_string();
        // "line 2 column 1: what is wrong, and more"; the place is ours to say.
        let message = told.lines().next().unwrap_or_default().trim_start_matches("error: ");
        let message =
            message.split_once(": ").filter(|(place, _)| place.starts_with("line ")).map_or(message, |(_, rest)| rest);
        let message = message.split(", set DuplicateKeyPolicy").next().unwrap_or_default().to_owned();
        match text.lines().nth(line.saturating_sub(1) as usize) {
            Some(template) if template.contains("{{") => Wrong {
                line,
                message: "this is a template, not a manifest; import the output of `helm template` instead".to_owned(),
            },
            _ => Wrong { line, message },
        }
    })?;
    let node = |read: Spanned<Value>| Node { line: read.referenced.line(), value: read.value };
    Ok(read.into_iter().map(node).filter(|node| !node.is_null()).collect())
}

impl Node {
    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// The value at a path such as `spec.template.metadata`; nothing if there is none.
    pub(crate) fn at(&self, path: &str) -> &Node {
        path.split('.').fold(self, |node, key| node.key(key))
    }

    /// The value of a key, which may have dots in it.
    pub(crate) fn key(&self, key: &str) -> &Node {
        match &self.value {
            Value::Map(entries) => entries.iter().find(|(name, _)| name == key).map_or(&NOTHING, |(_, node)| node),
            _ => &NOTHING,
        }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Plain(text) => Some(text),
            _ => None,
        }
    }

    /// The text, or this where there is none.
    pub(crate) fn text_or(&self, default: &str) -> String {
        self.text().unwrap_or(default).to_owned()
    }

    pub(crate) fn is_true(&self) -> bool {
        self.text() == Some("true")
    }

    /// The elements of a list; none if nothing is said.
    pub(crate) fn items(&self) -> Result<&[Node], Wrong> {
        match &self.value {
            Value::List(items) => Ok(items),
            Value::Null => Ok(&[]),
            _ => Err(self.wrong("a list")),
        }
    }

    /// The entries of a map; none if nothing is said.
    pub(crate) fn entries(&self) -> Result<&[(String, Node)], Wrong> {
        match &self.value {
            Value::Map(entries) => Ok(entries),
            Value::Null => Ok(&[]),
            _ => Err(self.wrong("a map")),
        }
    }

    /// What `read` makes of the text; `None` if nothing is said, and a mistake that says what was `expected` if it
    /// makes nothing of it.
    pub(crate) fn read<T>(&self, expected: &str, read: impl Fn(&str) -> Option<T>) -> Result<Option<T>, Wrong> {
        match &self.value {
            Value::Null => Ok(None),
            Value::Plain(text) => read(text).map(Some).ok_or_else(|| self.wrong(expected)),
            _ => Err(self.wrong(expected)),
        }
    }

    /// A whole number, if one is given.
    pub(crate) fn count(&self) -> Result<Option<u32>, Wrong> {
        self.read("a whole number", |text| text.parse().ok())
    }

    fn wrong(&self, expected: &str) -> Wrong {
        let found = match &self.value {
            Value::Null => "nothing".to_owned(),
            Value::Plain(text) => format!("{:?}", text.chars().take(40).collect::<String>()),
            Value::List(_) => "a list".to_owned(),
            Value::Map(_) => "a map".to_owned(),
        };
        Wrong { line: self.line, message: format!("expected {expected}, found {found}") }
    }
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
        Ok(Value::Plain(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Plain(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Plain(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Plain(value.to_string()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(Value::Plain(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element::<Spanned<Value>>()? {
            items.push(Node { line: item.referenced.line(), value: item.value });
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            let node = map.next_value::<Spanned<Value>>()?;
            entries.push((key, Node { line: node.referenced.line(), value: node.value }));
        }
        Ok(Value::Map(entries))
    }
}
