//! Finds placeholder values, which are marked by a trailing `// guess` comment.
//!
//! Importers and users mark inputs that have not been measured, and a run reports how many remain. A placeholder stops
//! counting when its mark is removed or when `--set` overrides it.

use std::cell::OnceCell;

use crate::codes::Code;
use crate::diagnostic::Problem;
use crate::outline::{Kind, Outline};
use crate::source::Source;

/// The trailing comment that marks a line's value as guessed rather than measured.
pub const GUESS: &str = "// guess";

/// A scenario line whose value is marked `// guess`, meaning that it has not been measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guess {
    /// The line number, from 1.
    pub line: usize,
    /// The content of the line, without the mark.
    pub text: String,
}

impl Source {
    /// Returns the lines marked `// guess`, in file order.
    pub fn guesses(&self) -> Vec<Guess> {
        self.marked()
            .map(|(line, start, text)| Guess { line, text: self.text()[start..start + text].to_owned() })
            .collect()
    }

    /// Returns a warning located at the first line marked `// guess`, if there is one.
    pub fn guessed(&self) -> Option<Problem> {
        let (_, start, len) = self.marked().next()?;
        let message = match self.marked().count() {
            1 => "1 input is a placeholder".to_owned(),
            count => format!("{count} inputs are placeholders"),
        };
        let help = "replace the values marked `// guess` with measured ones, and remove the marks";
        Some(Problem { span: Some(start..start + len), ..Problem::new(Code::Guess, "", message) }.help(help))
    }

    /// For each marked line: its number, and the byte offset and length of the text before the mark.
    fn marked(&self) -> impl Iterator<Item = (usize, usize, usize)> {
        let outline = OnceCell::new();
        let mut next = 0;
        let mut has_long_string = false;
        let text = if self.text().contains(GUESS) { self.text() } else { "" };
        text.split_inclusive('\n').enumerate().filter_map(move |(index, line)| {
            let begin = next;
            next += line.len();
            has_long_string = has_long_string || can_leave_string_open(line);
            let before = line.trim_end().strip_suffix(GUESS)?.trim_end();
            let text = before.trim_start();
            let start = begin + before.len() - text.len();
            // Ignore the mark on a comment-only line or inside a string.
            let is_comment = text.is_empty() || text.starts_with("//");
            let is_quoted = || {
                let outline = outline.get_or_init(|| Outline::parse(self.text()).ok());
                let innermost = outline.as_ref().map(|outline| outline.at(begin + before.len() + 1).1.node);
                innermost.is_some_and(|node| matches!(node.kind, Kind::Text))
            };
            let is_text = is_comment || (has_long_string && is_quoted());
            (!is_text && !self.is_replaced(begin..next)).then_some((index + 1, start, text.len()))
        })
    }
}

/// Whether `line` may start a string literal that continues on the next line. This cheap test avoids parsing most
/// files.
fn can_leave_string_open(line: &str) -> bool {
    let mut bytes = line.bytes().peekable();
    let mut is_open = false;
    while let Some(byte) = bytes.next() {
        match (byte, bytes.peek()) {
            (b'"', _) => is_open = !is_open,
            (b'\\', _) if is_open => _ = bytes.next(),
            (b'/', Some(b'/')) if !is_open => break,
            // Raw strings, character literals and block comments have other quoting rules. If one starts here, assume
            // that a string may stay open.
            (b'r', Some(b'"' | b'#')) | (b'\'', _) | (b'/', Some(b'*')) if !is_open => return true,
            _ => {}
        }
    }
    is_open
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
// Lines that end in // guess
Scenario(
    name: "x
        so // guess
    ",
    rate: "10/s", // guess
    steps: [
        // Work("5ms"), // guess
        Work("2ms"), // guess
    ],
)"#;

    #[test]
    fn a_guess_comment_marks_a_placeholder_only_if_it_follows_a_value_that_is_not_overridden() {
        let source = Source::new("shop.ron", TEXT);
        let guesses: Vec<_> = source.guesses().into_iter().map(|guess| (guess.line, guess.text)).collect();
        assert_eq!(guesses, [(7, "rate: \"10/s\",".to_owned()), (10, "Work(\"2ms\"),".to_owned())]);
        let given = source.set("rate=250/s").unwrap();
        assert_eq!(given.guesses().len(), 1);
        assert!(given.guessed().unwrap().message.contains("1 input is a placeholder"));
        assert_eq!(given.set("steps=[]").unwrap().guessed(), None);
        // An override that only adds a field does not clear the line's `// guess` mark.
        let line = Source::new("shop.ron", "Scenario(name: \"x\", rate: \"10/s\") // guess");
        assert_eq!(line.set("replications=2").unwrap().guesses().len(), 1);
        assert_eq!(line.set("rate=5/s").unwrap().guesses().len(), 0);
    }
}
