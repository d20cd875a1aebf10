//! Indexes one JSON value in a byte slice without copying it. Strings and numbers are decoded when they are used.
//!
//! Invalid UTF-8, unknown escapes and control characters in strings are accepted, because web servers log them. So are
//! `NaN` and `Infinity`, which Python writes.

use std::borrow::Cow;

use serde_json::Value;

use super::stream::MAX_RECORD;

/// The deepest nesting of arrays and objects.
pub(super) const MAX_DEPTH: usize = 100;
/// The maximum number of keys and values in one record, which bounds the size of its index.
const MAX_TOKENS: usize = 1_000_000;

/// The position of a key or value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token {
    start: u32,
    end: u32,
    /// The index of the first token after this value and everything nested in it.
    next: u32,
}

/// Why a value cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Problem {
    #[error("invalid JSON: the file ends within a value")]
    CutOff,
    #[error("a record must have at most {} MiB and a million values", MAX_RECORD >> 20)]
    TooLarge,
    #[error("JSON must be nested at most {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("invalid JSON: expected {0}")]
    Expected(&'static str),
}

/// The byte offset at which parsing continues, or a parse error and its byte offset.
type Parsed = Result<usize, (Problem, usize)>;

/// Indexes the value at the start of `bytes`, and returns its length.
pub(super) fn parse(bytes: &[u8], tokens: &mut Vec<Token>) -> Parsed {
    tokens.clear();
    Parser { bytes, tokens }.value(0, 0)
}

struct Parser<'a> {
    bytes: &'a [u8],
    tokens: &'a mut Vec<Token>,
}

impl Parser<'_> {
    /// The next byte that is not white space, and its position.
    #[inline]
    fn peek(&self, mut at: usize) -> Result<(u8, usize), (Problem, usize)> {
        loop {
            match self.bytes.get(at) {
                Some(b' ' | b'\n' | b'\r' | b'\t') => at += 1,
                Some(&byte) => return Ok((byte, at)),
                None => return Err((Problem::CutOff, at)),
            }
        }
    }

    #[inline]
    fn push(&mut self, start: usize, end: usize) -> usize {
        self.tokens.push(Token { start: start as u32, end: end as u32, next: self.tokens.len() as u32 + 1 });
        end
    }

    fn value(&mut self, at: usize, depth: usize) -> Parsed {
        let (byte, start) = self.peek(at)?;
        let end = match byte {
            b'"' => self.string(start)?,
            b'{' => return self.container(start, b'}', depth),
            b'[' => return self.container(start, b']', depth),
            _ => self.literal(start)?,
        };
        Ok(self.push(start, end))
    }

    fn container(&mut self, start: usize, close: u8, depth: usize) -> Parsed {
        if depth >= MAX_DEPTH {
            return Err((Problem::TooDeep, start));
        }
        let index = self.tokens.len();
        self.push(start, start);
        let (mut byte, mut at) = self.peek(start + 1)?;
        while byte != close {
            if self.tokens.len() > MAX_TOKENS {
                return Err((Problem::TooLarge, 0));
            }
            if close == b'}' {
                at = self.key(at)?;
            }
            at = self.value(at, depth + 1)?;
            (byte, at) = self.peek(at)?;
            if byte == b',' {
                at += 1;
            } else if byte != close {
                return Err((separator(close), at));
            }
        }
        self.tokens[index] = Token { start: start as u32, end: at as u32 + 1, next: self.tokens.len() as u32 };
        Ok(at + 1)
    }

    #[inline]
    fn key(&mut self, at: usize) -> Parsed {
        let (byte, start) = self.peek(at)?;
        if byte != b'"' {
            return Err((Problem::Expected("a key in quotes"), start));
        }
        let end = self.string(start)?;
        self.push(start, end);
        match self.peek(end)? {
            (b':', at) => Ok(at + 1),
            (_, at) => Err((Problem::Expected("`:`"), at)),
        }
    }

    #[inline]
    fn string(&self, start: usize) -> Parsed {
        let mut at = start + 1;
        loop {
            while let Some(word) = self.bytes.get(at..).and_then(<[u8]>::first_chunk) {
                let plain = plain_bytes(u64::from_le_bytes(*word));
                at += plain;
                if plain < 8 {
                    break;
                }
            }
            match self.bytes.get(at) {
                Some(b'"') => return Ok(at + 1),
                Some(b'\n') => return Err((Problem::Expected("a closing quote"), at)),
                Some(b'\\') if self.bytes.get(at + 1) != Some(&b'\n') => at += 2,
                Some(_) => at += 1,
                None => return Err((Problem::CutOff, self.bytes.len())),
            }
        }
    }

    fn literal(&self, start: usize) -> Parsed {
        let rest = &self.bytes[start..];
        let length = rest.iter().position(|byte| !byte.is_ascii_alphanumeric() && !b"+-.".contains(byte));
        let word = &rest[..length.ok_or((Problem::CutOff, self.bytes.len()))?];
        let is_valid = match word {
            [b'0'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit) => true,
            [b'0'..=b'9' | b'-', ..] => str::from_utf8(word).is_ok_and(|text| text.parse::<f64>().is_ok()),
            _ => matches!(word, b"true" | b"false" | b"null" | b"NaN" | b"Infinity"),
        };
        if is_valid { Ok(start + word.len()) } else { Err((Problem::Expected("a value"), start)) }
    }
}

/// The parse error for an array or object in which an element is followed by neither a comma nor the bracket `close`.
pub(super) fn separator(close: u8) -> Problem {
    Problem::Expected(if close == b'}' { "`,` or `}`" } else { "`,` or `]`" })
}

/// Treats `word` as eight bytes in little-endian order, and returns how many precede the first quote, backslash or
/// newline.
#[inline]
fn plain_bytes(word: u64) -> usize {
    const ONES: u64 = u64::MAX / 255;
    let equal = |byte: u8| {
        let difference = word ^ (ONES * u64::from(byte));
        difference.wrapping_sub(ONES) & !difference & (ONES << 7)
    };
    (equal(b'"') | equal(b'\\') | equal(b'\n')).trailing_zeros() as usize / 8
}

/// A reference to a JSON value in the token index. The default represents a missing value, which has no text and no
/// children.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Node<'a> {
    bytes: &'a [u8],
    tokens: &'a [Token],
    index: usize,
}

impl<'a> Node<'a> {
    pub(super) fn root(bytes: &'a [u8], tokens: &'a [Token]) -> Self {
        Node { bytes, tokens, index: 0 }
    }

    /// The raw JSON text of this value.
    #[inline]
    pub(crate) fn raw(self) -> &'a [u8] {
        self.tokens.get(self.index).map_or(&[], |token| &self.bytes[token.start as usize..token.end as usize])
    }

    /// Whether this value is neither missing nor null.
    pub(crate) fn exists(self) -> bool {
        !matches!(self.raw(), [] | [b'n', ..])
    }

    pub(crate) fn is_object(self) -> bool {
        self.raw().starts_with(b"{")
    }

    pub(crate) fn is_array(self) -> bool {
        self.raw().starts_with(b"[")
    }

    /// The undecoded bytes of a string (without its quotes), number or boolean. Empty for any other value.
    #[inline]
    pub(crate) fn scalar(self) -> &'a [u8] {
        match self.raw() {
            [b'"', inner @ .., _] => inner,
            [b'{' | b'[' | b'n', ..] => &[],
            other => other,
        }
    }

    /// The text of [`Node::scalar`], with string escapes decoded.
    pub(crate) fn text(self) -> Cow<'a, str> {
        let bytes = self.scalar();
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        if bytes.contains(&b'\\') { Cow::Owned(unescape(&text)) } else { text }
    }

    /// Parses this value as a finite number. The number may be in quotes.
    pub(crate) fn float(self) -> Option<f64> {
        str::from_utf8(self.scalar()).ok()?.parse().ok().filter(|number: &f64| number.is_finite())
    }

    /// Parses this value as a non-negative number, dropping any fraction. The number may be in quotes.
    pub(crate) fn integer(self) -> Option<u64> {
        let exact = str::from_utf8(self.scalar()).ok()?.parse().ok();
        exact.or_else(|| self.float().filter(|number| *number >= 0.0).map(|number| number as u64))
    }

    #[inline]
    fn children(self, is_wanted: bool) -> impl Iterator<Item = Node<'a>> {
        let end = if is_wanted { self.tokens[self.index].next as usize } else { 0 };
        let mut index = self.index + 1;
        std::iter::from_fn(move || {
            let child = (index < end).then_some(Node { index, ..self })?;
            index = self.tokens[index].next as usize;
            Some(child)
        })
    }

    /// The elements of an array.
    pub(crate) fn elements(self) -> impl Iterator<Item = Node<'a>> {
        self.children(self.is_array())
    }

    /// The first element of an array.
    pub(crate) fn first(self) -> Node<'a> {
        self.elements().next().unwrap_or_default()
    }

    /// The keys and values of an object.
    pub(crate) fn entries(self) -> impl Iterator<Item = (Node<'a>, Node<'a>)> {
        let mut children = self.children(self.is_object());
        std::iter::from_fn(move || Some((children.next()?, children.next()?)))
    }

    /// The value of a key.
    pub(crate) fn get(self, key: &str) -> Node<'a> {
        self.any(&[key])
    }

    /// The value of the first object member whose key is in `keys`, which are alternative spellings.
    pub(crate) fn any(self, keys: &[&str]) -> Node<'a> {
        let found = self.entries().find(|(name, _)| keys.iter().any(|key| key.as_bytes() == name.scalar()));
        found.map(|(_, value)| value).unwrap_or_default()
    }

    pub(super) fn to_value(self) -> Value {
        match self.raw() {
            [b'{', ..] => {
                let mut map = serde_json::Map::with_capacity(self.entries().count());
                map.extend(self.entries().map(|(key, value)| (key.text().into_owned(), value.to_value())));
                Value::Object(map)
            }
            [b'[', ..] => Value::Array(self.elements().map(Node::to_value).collect()),
            [b'"', ..] => Value::String(self.text().into_owned()),
            other => serde_json::from_slice(other).unwrap_or_else(|_| self.float().into()),
        }
    }
}

/// Decodes the escapes of a string. If one is invalid, only quotes and slashes are decoded.
fn unescape(text: &str) -> String {
    serde_json::from_str(&format!("\"{text}\"")).unwrap_or_else(|_| text.replace("\\\"", "\"").replace("\\/", "/"))
}
