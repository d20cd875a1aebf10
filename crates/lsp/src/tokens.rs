//! Finds the words and strings of any text, each with the brackets around it. A missing comma, quote or bracket is no
//! obstacle.

use std::ops::Range;

use gameday_syntax::scan::{NESTING_MAX, comment_len};

/// The fields whose strings may have several lines. Any other string ends with its line.
const LONG_TEXTS: [&str; 4] = ["description", "code", "query", "summary"];

/// An open bracket.
#[derive(Clone, Debug, Default)]
pub(crate) struct Frame<'a> {
    /// The name before the bracket, such as `Hpa`.
    pub(crate) name: &'a str,
    pub(crate) bracket: char,
    /// The key of the current member, once its colon has been written.
    pub(crate) key: Option<&'a str>,
    /// The index of the current member.
    pub(crate) index: usize,
    /// The keys of the members so far.
    pub(crate) keys: Vec<&'a str>,
    has_value: bool,
}

/// A word or a string.
#[derive(Clone, Debug)]
pub(crate) struct Token<'a> {
    /// The text and its bytes, without quotes.
    pub(crate) text: &'a str,
    pub(crate) span: Range<usize>,
    pub(crate) is_string: bool,
    /// Whether a colon follows.
    pub(crate) is_key: bool,
}

/// A token, or the empty one between tokens, with the brackets around it.
pub(crate) struct Place<'a> {
    pub(crate) token: Token<'a>,
    pub(crate) frames: Vec<Frame<'a>>,
}

/// The place at the byte `offset`. `None` in a comment.
pub(crate) fn at(text: &str, offset: usize) -> Option<Place<'_>> {
    let mut found = None;
    let frames = scan(text, offset, &mut |frames, token| {
        if token.span.start <= offset && offset <= token.span.end {
            found = Some(Place { token: token.clone(), frames: frames.to_vec() });
        }
    });
    found.or_else(|| {
        let mut frames = frames?;
        frames.last_mut().into_iter().for_each(Frame::begin_member);
        Some(Place { token: Token { text: "", span: offset..offset, is_string: false, is_key: false }, frames })
    })
}

/// Calls `visit` for each token that starts up to the byte `until`. Returns the brackets that are open there, unless
/// it is in a comment.
pub(crate) fn scan<'a>(
    text: &'a str,
    until: usize,
    visit: &mut dyn FnMut(&[Frame<'a>], &Token<'a>),
) -> Option<Vec<Frame<'a>>> {
    let mut frames: Vec<Frame<'a>> = Vec::new();
    let mut name = "";
    let mut at = 0;
    while let Some(letter) = text[at..].chars().next().filter(|own| at < until || at == until && is_word(*own)) {
        let rest = &text[at..];
        let mut len = letter.len_utf8();
        if rest.starts_with("//") || rest.starts_with("/*") {
            len = comment_len(rest);
            if until < at + len + usize::from(rest.starts_with("//")) {
                return None;
            }
        } else if letter == '"' || is_word(letter) {
            let is_long = frames.last().and_then(|frame| frame.key).is_some_and(|key| LONG_TEXTS.contains(&key));
            let (inner, whole) = extent(rest, is_long);
            len = whole;
            let is_key = rest[len..].trim_start().starts_with(':');
            let token = Token {
                text: &rest[inner.clone()],
                span: at + inner.start..at + inner.end,
                is_string: inner.start > 0,
                is_key,
            };
            frames.last_mut().into_iter().for_each(Frame::begin_member);
            visit(&frames, &token);
            name = if rest[len..].starts_with('(') { token.text } else { "" };
            match frames.last_mut() {
                Some(frame) if is_key => {
                    frame.key = Some(token.text);
                    frame.keys.push(token.text);
                }
                Some(frame) => frame.has_value = name.is_empty(),
                None => {}
            }
        } else {
            punctuate(&mut frames, letter, std::mem::take(&mut name));
        }
        at += len;
    }
    Some(frames)
}

impl Frame<'_> {
    /// Moves to the next member if the current one is complete, although no comma has followed it.
    fn begin_member(&mut self) {
        if self.has_value {
            self.end_member();
        }
    }

    fn end_member(&mut self) {
        (self.key, self.has_value) = (None, false);
        self.index += 1;
    }
}

fn punctuate<'a>(frames: &mut Vec<Frame<'a>>, letter: char, name: &'a str) {
    match letter {
        '(' | '[' | '{' if frames.len() < NESTING_MAX => {
            frames.last_mut().into_iter().for_each(Frame::begin_member);
            frames.push(Frame { name, bracket: letter, ..Frame::default() });
        }
        ')' | ']' | '}' => {
            let opening = ['(', '[', '{'][")]}".find(letter).unwrap_or(0)];
            // Also close the brackets that were left open inside.
            frames.truncate(frames.iter().rposition(|frame| frame.bracket == opening).unwrap_or(frames.len()));
            frames.last_mut().into_iter().for_each(|frame| frame.has_value = true);
        }
        ',' => frames.last_mut().into_iter().for_each(Frame::end_member),
        _ => {}
    }
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || "_.-+".contains(letter)
}

/// The content of the token at the start of `text`, and its length with its quotes.
fn extent(text: &str, is_long: bool) -> (Range<usize>, usize) {
    if let Some(raw) = text.strip_prefix('r').filter(|raw| raw.trim_start_matches('#').starts_with('"')) {
        let hashes = raw.len() - raw.trim_start_matches('#').len();
        let start = hashes + 2;
        let end = text[start..].find(&format!("\"{}", &raw[..hashes]));
        return end.map_or((start..text.len(), text.len()), |len| (start..start + len, start + len + hashes + 1));
    }
    let Some(content) = text.strip_prefix('"') else {
        let len = text.find(|letter| !is_word(letter)).unwrap_or(text.len());
        return (0..len, len);
    };
    let mut is_escaped = false;
    let end = content.find(|letter| {
        let is_end = !is_escaped && (letter == '"' || matches!(letter, '\r' | '\n') && !is_long);
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    });
    let end = 1 + end.unwrap_or(content.len());
    (1..end, end + usize::from(text[end..].starts_with('"')))
}
