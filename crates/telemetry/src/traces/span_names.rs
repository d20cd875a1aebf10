//! Removes identifiers from span names, so that spans of one operation have one name.

use crate::route;

/// Span names and attribute values are truncated to this many bytes.
const MAX_TEXT: usize = 160;

pub(super) fn shorten(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_TEXT)].to_owned()
}

/// Normalises a span name: replaces each number, UUID, hash and quoted literal with `*`, and each URL path with its
/// route template.
pub(super) fn template(name: &str) -> String {
    let name = name[..name.floor_char_boundary(4 * MAX_TEXT)].trim();
    let mut result = String::with_capacity(name.len());
    let has_literals = name.matches('\'').count() > 1;
    for (index, part) in name.split(|letter| has_literals && letter == '\'').enumerate() {
        if index % 2 == 1 {
            result.push('*');
            continue;
        }
        for (index, word) in part.split(' ').enumerate() {
            if index > 0 {
                result.push(' ');
            }
            if is_path(word) {
                result.push_str(&route::template(word));
            } else {
                push_word(word, &mut result);
            }
        }
    }
    result.truncate(result.floor_char_boundary(MAX_TEXT));
    result
}

/// Whether a word is a path or URL. A gRPC method, such as `/shop.v1.Stock/Reserve`, is not.
pub(super) fn is_path(word: &str) -> bool {
    let is_method = |rest: &str| {
        rest.split_once('/').is_some_and(|(service, method)| {
            service.contains('.') && method.starts_with(char::is_uppercase) && method.chars().all(char::is_alphanumeric)
        })
    };
    word.strip_prefix('/').map_or_else(|| word.starts_with("http") && word.contains("://"), |rest| !is_method(rest))
}

fn push_word(word: &str, result: &mut String) {
    let mut rest = word;
    while let Some(first) = rest.chars().next() {
        let length = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let (length, is_identifier) = match length {
            0 => (first.len_utf8(), false),
            8 if starts_with_uuid(rest) => (36, true),
            _ => (length, is_identifier(&rest.as_bytes()[..length])),
        };
        result.push_str(if is_identifier { "*" } else { &rest[..length] });
        rest = &rest[length..];
    }
}

fn starts_with_uuid(text: &str) -> bool {
    let fits = |(index, byte): (usize, &u8)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.as_bytes().get(..36).is_some_and(|bytes| bytes.iter().enumerate().all(fits))
}

/// Whether letters and digits are a number, a hash or a random token, as opposed to a word such as `v2` or `sha256`.
fn is_identifier(word: &[u8]) -> bool {
    let digits = word.iter().filter(|byte| byte.is_ascii_digit()).count();
    digits == word.len() || digits >= 5 || (digits > 0 && word.len() >= 8 && word.iter().all(u8::is_ascii_hexdigit))
}
