//! Paths to values in a scenario file, such as `services.shop.endpoints.buy[0].policies[1]`.
//!
//! A dot selects a struct field or map key, and `[i]` selects an element of a list or tuple. Enum variants are
//! transparent: the field of `balancer: PowerOfChoices(choices: 2)` is at `balancer.choices`. Keys with special
//! characters are quoted: `services."a.b".replicas`. In an override, `*` in a key matches any characters, and `[*]`
//! matches every element.

use std::borrow::Cow;
use std::fmt;

use crate::scan::NESTING_MAX;

/// One step from a value to a part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Segment {
    /// A struct field or a map key.
    Key(String),
    /// An element of a list or a tuple.
    Index(usize),
    /// The content of an enum variant. Written paths omit this step.
    Variant(String),
}

/// The steps from the whole file to a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path(pub Vec<Segment>);

/// Formats a map key for use in a path, quoting it if it is empty or has special characters.
pub fn key(name: &str) -> Cow<'_, str> {
    let plain = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '/');
    if !name.is_empty() && name.chars().all(plain) { Cow::Borrowed(name) } else { Cow::Owned(quoted(name)) }
}

/// Whether `name` matches `pattern`, in which each `*` stands for any characters.
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first).and_then(|name| name.strip_suffix(last));
    inner.and_then(|inner| middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

/// `text` between double quotes, as a string literal.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// The characters of `text` that are not part of a [`quoted`] string, with their byte offsets.
pub fn outside_quotes(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    text.char_indices().filter(move |&(_, c)| {
        let is_outside = !is_quoted && c != '"';
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = is_quoted && c == '\\' && !is_escaped;
        is_outside
    })
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut dot = "";
        for segment in &self.0 {
            match segment {
                Segment::Key(name) => write!(f, "{dot}{}", key(name))?,
                Segment::Index(index) => write!(f, "[{index}]")?,
                Segment::Variant(_) => continue,
            }
            dot = ".";
        }
        Ok(())
    }
}

/// The byte offset and the message of a syntax error in a path.
type ParseError = (usize, &'static str);

impl Path {
    /// Reads a path as a user writes it.
    pub fn parse(text: &str) -> Result<Path, ParseError> {
        Ok(Path(Path::parse_spanned(text)?.into_iter().map(|(_, segment)| segment).collect()))
    }

    /// Reads a path and keeps the byte offset at which each segment begins.
    pub(crate) fn parse_spanned(text: &str) -> Result<Vec<(usize, Segment)>, ParseError> {
        let mut segments = Vec::new();
        let mut at = 0;
        while at < text.len() {
            let fail = |message| (at, message);
            if segments.len() > NESTING_MAX {
                return Err(fail("the path is deeper than the limit for brackets in a file"));
            }
            if let Some(rest) = text[at..].strip_prefix('[') {
                let (index, _) = rest.split_once(']').ok_or(fail("unclosed `[`"))?;
                segments.push(match index.trim() {
                    "*" => (at, Segment::Key("*".to_owned())),
                    number => {
                        (at, Segment::Index(number.parse().map_err(|_| fail("an index must be a whole number"))?))
                    }
                });
                at += index.len() + 2;
                continue;
            }
            if !segments.is_empty() {
                if !text[at..].starts_with('.') {
                    return Err(fail("expected `.` or `[` here"));
                }
                at += 1;
            }
            let (name, len) = leading_key(&text[at..], at)?;
            segments.push((at, Segment::Key(name)));
            at += len;
        }
        Ok(segments)
    }
}

/// Parses the key at the start of `text`, and returns it with its length in bytes. `offset` locates `text` in the whole
/// path, for error messages.
fn leading_key(text: &str, offset: usize) -> Result<(String, usize), ParseError> {
    if let Some(rest) = text.strip_prefix('"') {
        let mut name = String::new();
        let mut escaped = false;
        for (i, c) in rest.char_indices() {
            match c {
                '\\' if !escaped => escaped = true,
                '"' if !escaped => return Ok((name, i + 2)),
                _ => {
                    escaped = false;
                    name.push(c);
                }
            }
        }
        return Err((offset, "unclosed quote"));
    }
    let len = text.find(['.', '[', ']', '"']).unwrap_or(text.len());
    if len == 0 {
        return Err((offset, "expected a name here"));
    }
    Ok((text[..len].to_owned(), len))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn quoted_keys_are_parsed_and_malformed_paths_are_rejected() {
        let path = Path::parse(r#"services."a.b".steps[2][0]"#).unwrap();
        assert_eq!(path.0.len(), 5);
        assert_eq!(path.0[1], Segment::Key("a.b".into()));
        for (bad, offset) in [("a..b", 2), ("a[x]", 1), ("a[1", 1), ("a[1]b", 4), ("\"a", 0), (".a", 0)] {
            assert_eq!(Path::parse(bad).unwrap_err().0, offset, "{bad}");
        }
    }

    proptest! {
        #[test]
        fn no_character_of_a_quoted_name_is_outside_quotes(name in "[a=,(\"\\\\]{0,6}") {
            let text = format!("a.{}=1", quoted(&name));
            prop_assert_eq!(outside_quotes(&text).map(|(_, c)| c).collect::<String>(), "a.=1");
        }

        #[test]
        fn paths_round_trip_through_text(keys in proptest::collection::vec(("[a-z.\\[\"\\\\ é=-]{0,6}", 0_usize..9), 1..5)) {
            let steps = keys.into_iter().flat_map(|(name, index)| [Segment::Key(name), Segment::Index(index)]);
            let path = Path(steps.collect());
            prop_assert_eq!(Path::parse(&path.to_string()).unwrap(), path);
        }
    }
}
