//! Translates the regular expressions of Go (RE2 syntax) to those of `regex-lite`.
//!
//! In RE2, a brace that does not start a repetition is literal, `\Q...\E` quotes text, any punctuation can be escaped,
//! and character classes have no nesting and no set operators.

use super::RegexError;

/// The largest count of a repetition in RE2.
const REPEAT_MAX: u32 = 1_000;

/// Whether `pattern` has a Unicode class such as `\p{Greek}`, which RE2 has and `regex-lite` lacks.
pub(crate) fn has_unicode_class(pattern: &str) -> bool {
    let pattern = pattern.replace("\\\\", "");
    pattern.contains("\\p") || pattern.contains("\\P")
}

/// Rewrites the RE2 `pattern` as an equivalent `regex-lite` pattern.
///
/// # Errors
///
/// If the pattern has a syntax error that RE2 rejects but `regex-lite` would accept.
pub(crate) fn translate(pattern: &str) -> Result<String, RegexError> {
    let mut translated = String::new();
    let mut rest = pattern;
    let mut follows_repetition = false;
    let mut depth = 0_usize;
    while let Some(first) = rest.chars().next() {
        let repetition = repetition(rest)?;
        if repetition.is_some() && follows_repetition {
            return Err(RegexError::NestedRepetition);
        }
        follows_repetition = repetition.is_some();
        depth = depth
            .checked_add_signed(isize::from(first == '(') - isize::from(first == ')'))
            .ok_or(RegexError::UnmatchedParenthesis)?;
        let mut flags =
            rest.strip_prefix("(?").unwrap_or_default().chars().take_while(|c| c.is_alphabetic() || *c == '-');
        if rest.starts_with("\\u") || rest.starts_with("\\U") || flags.any(|flag| !"imsUP-".contains(flag)) {
            return Err(RegexError::InvalidEscape);
        }
        rest = if let Some(length) = repetition {
            translated.push_str(&rest[..length]);
            &rest[length..]
        } else if let Some(quoted) = rest.strip_prefix("\\Q") {
            let (text, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            text.chars().for_each(|c| literal(c, &mut translated));
            after
        } else if first == '[' {
            class(&rest[1..], &mut translated)
        } else {
            character(rest, "{}", &mut translated)
        };
    }
    Ok(translated)
}

/// The length of the repetition operator that `text` starts with, including the `?` of a lazy one.
fn repetition(text: &str) -> Result<Option<usize>, RegexError> {
    let length = if text.starts_with(['*', '+', '?']) {
        1
    } else {
        let Some((counts, _)) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) else { return Ok(None) };
        let (least, most) = counts.split_once(',').unwrap_or((counts, ""));
        if least.is_empty() || !least.chars().chain(most.chars()).all(|c| c.is_ascii_digit()) {
            return Ok(None);
        }
        if [least, most].iter().any(|count| !count.is_empty() && count.parse().unwrap_or(u32::MAX) > REPEAT_MAX) {
            return Err(RegexError::InvalidRepeatCount);
        }
        counts.len() + 2
    };
    Ok(Some(length + usize::from(text[length..].starts_with('?'))))
}

/// Translates a character class, from after its opening bracket. Returns the text after it.
fn class<'a>(text: &'a str, translated: &mut String) -> &'a str {
    translated.push_str(if text.starts_with('^') { "[^" } else { "[" });
    let start = text.strip_prefix('^').unwrap_or(text);
    let mut rest = start;
    while !rest.is_empty() {
        let is_first = rest.len() == start.len();
        if let Some(after) = rest.strip_prefix(']').filter(|_| !is_first) {
            translated.push(']');
            return after;
        }
        if let Some(end) = rest.find(":]").filter(|end| rest.starts_with("[:") && *end > 1) {
            translated.push_str(&rest[..end + 2]);
            rest = &rest[end + 2..];
            continue;
        }
        let is_class = ["\\d", "\\D", "\\s", "\\S", "\\w", "\\W"].iter().any(|class| rest.starts_with(class));
        rest = character(rest, "[]&~-", translated);
        if let Some(end) = rest.strip_prefix('-').filter(|end| !is_class && !end.starts_with(']')) {
            translated.push('-');
            rest = character(end, "[]&~-", translated);
        }
    }
    rest
}

/// Translates the character or escape that `text` starts with, and returns the text after it. The characters in
/// `literals` have no special meaning here.
fn character<'a>(text: &'a str, literals: &str, translated: &mut String) -> &'a str {
    let mut characters = text.chars();
    let Some(first) = characters.next() else { return text };
    let rest = characters.as_str();
    match (first, characters.next()) {
        ('\\', Some(escaped)) if escaped.is_ascii_punctuation() => literal(escaped, translated),
        ('\\', Some('0')) => {
            let digits = rest.chars().take(3).take_while(|c| c.is_digit(8)).count();
            translated.push_str(&format!("\\x{:02x}", u32::from_str_radix(&rest[..digits], 8).unwrap_or_default()));
            return &rest[digits..];
        }
        ('\\', Some('x')) if rest.starts_with("x{") => {
            let length = text.find('}').map_or(text.len(), |end| end + 1);
            translated.push_str(&text[..length]);
            return &text[length..];
        }
        ('\\', Some(escaped)) => translated.extend([first, escaped]),
        _ => {
            if literals.contains(first) {
                literal(first, translated);
            } else {
                translated.push(first);
            }
            return rest;
        }
    }
    characters.as_str()
}

fn literal(character: char, translated: &mut String) {
    if character.is_ascii_punctuation() {
        translated.push_str(&format!("\\x{:02x}", u32::from(character)));
    } else {
        translated.push(character);
    }
}
