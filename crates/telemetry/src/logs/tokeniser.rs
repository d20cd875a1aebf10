//! Splits a line of text into fields, and removes the prefixes that container tools add.

use gameday_files::dates;

/// What encloses a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Enclosure {
    #[default]
    None,
    Quotes,
    Brackets,
}

/// A field, without its quotes or brackets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    pub(super) enclosure: Enclosure,
}

impl Token<'_> {
    pub(super) fn is_quoted(&self) -> bool {
        self.enclosure == Enclosure::Quotes
    }

    pub(super) fn is_integer(&self) -> bool {
        !self.text.is_empty() && self.text.bytes().all(|byte| byte.is_ascii_digit())
    }
}

/// Fills `tokens` with the first fields of a line, and returns their number.
pub(super) fn split<'a>(line: &'a str, tokens: &mut [Token<'a>]) -> usize {
    let mut rest = line.trim_ascii();
    let mut count = 0;
    while count < tokens.len() && !rest.is_empty() {
        let (enclosure, start, end) = match rest.as_bytes()[0] {
            b'"' => (Enclosure::Quotes, 1, 1 + quoted_length(&rest[1..])),
            b'[' => (Enclosure::Brackets, 1, rest.bytes().position(|byte| byte == b']').unwrap_or(rest.len())),
            // Treat HAProxy's captured headers, which are in braces, as one field.
            b'{' => (Enclosure::None, 1, rest.find('}').unwrap_or(rest.len())),
            _ => (Enclosure::None, 0, plain_length(rest)),
        };
        tokens[count] = Token { text: &rest[start..end], enclosure };
        count += 1;
        rest = rest.get(end + start..).unwrap_or_default().trim_ascii_start();
    }
    count
}

/// The length of the text before the first quote that is not escaped.
pub(super) fn quoted_length(text: &str) -> usize {
    let mut from = 0;
    while let Some(at) = text[from..].find('"').map(|at| from + at) {
        if text[from..at].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0 {
            return at;
        }
        from = at + 1;
    }
    text.len()
}

/// The length of a field that ends at a space. `urt="0.1, 0.2"` and nginx's list `0.1, 0.2 : 0.3` are one field each.
pub(super) fn plain_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let mut at = 0;
    while at < bytes.len() {
        match bytes[at] {
            b'"' if at > 0 && bytes[at - 1] == b'=' => at += 1 + quoted_length(&text[at + 1..]),
            b' ' if bytes[at..].starts_with(b" : ") => at += 2,
            b' ' if at > 0 && bytes[at - 1] == b',' && continues_list(&bytes[at + 1..]) => {}
            b' ' | b'\t' => return at,
            _ => {}
        }
        at += 1;
    }
    bytes.len()
}

fn continues_list(rest: &[u8]) -> bool {
    matches!(rest, [b'0'..=b'9' | b'-', ..] | [b'[', b'0'..=b'9' | b':' | b'f', ..]) || rest.starts_with(b"unix:")
}

/// Splits off the prefix that `kubectl logs --prefix` or `docker compose logs` adds to a line. Returns the pod or
/// container name, and the rest of the line.
pub(super) fn container(line: &str) -> (&str, &str) {
    let line = without_colour(line.trim_ascii().trim_start_matches('\u{feff}'));
    if let Some((name, rest)) = line.strip_prefix("[pod/").and_then(|rest| rest.split_once("] ")) {
        return (name.split('/').next().unwrap_or(name), rest);
    }
    let length = line.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"-_.@".contains(byte)).count();
    match line[length..].trim_ascii_start().strip_prefix('|').map(without_colour) {
        Some(rest) if line.starts_with(char::is_alphabetic) && rest.starts_with(' ') => {
            (&line[..length], without_colour(&rest[1..]))
        }
        _ => ("", line),
    }
}

fn without_colour(text: &str) -> &str {
    text.strip_prefix("\x1b[").and_then(|rest| rest.split_once('m')).map_or(text, |(_, rest)| rest)
}

/// Strips the leading timestamp that `--timestamps` or a CRI log file adds to a line. `None` if there is none.
pub(super) fn after_timestamp(line: &str) -> Option<&str> {
    if line.as_bytes().get(10) != Some(&b'T') {
        return None;
    }
    let (stamp, rest) = line.split_once(' ')?;
    dates::parse_date(stamp)?;
    Some(["stdout F ", "stderr F "].iter().find_map(|tag| rest.strip_prefix(tag)).unwrap_or(rest))
}
