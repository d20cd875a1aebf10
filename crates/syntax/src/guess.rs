//! Finds placeholder values, which are marked by a trailing `// guess` comment.
//!
//! Importers and users mark inputs that have not been measured, and a run reports how many remain. A placeholder stops
//! counting when its mark is removed, or when `--set` or an extending file replaces it.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::codes::Code;
use crate::diagnostic::Problem;
use crate::source::{Lines, Origin, Source};
use crate::tree::{GUESS, Item};

/// A scenario line whose value is marked `// guess`, meaning that it has not been measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guess {
    /// The line number, from 1.
    pub line: usize,
    /// The content of the line, without the mark. If the line is in an extended file, it starts with that file's name.
    pub text: String,
}

/// A guess, and the lines of the current text that have it. A guess in `defaults` is on many.
pub struct MarkedLines {
    /// The line as it was written.
    pub guess: Guess,
    /// The bytes of the first of the lines.
    span: Range<usize>,
    /// The values of [`Mark::line`](crate::tree::Mark::line).
    pub lines: Vec<usize>,
}

impl Source {
    /// Returns the lines marked `// guess`, in file order.
    pub fn guesses(&self) -> Vec<Guess> {
        self.marked_lines().into_iter().map(|marked| marked.guess).collect()
    }

    /// Returns a warning located at the first line marked `// guess`, if there is one.
    pub fn guessed(&self) -> Option<Problem> {
        let marked = self.marked_lines();
        let span = marked.first()?.span.clone();
        let message = match marked.len() {
            1 => "1 input is a placeholder".to_owned(),
            count => format!("{count} inputs are placeholders"),
        };
        let help = "replace the values marked `// guess` with measured ones, and remove the marks";
        Some(Problem { span: Some(span), ..Problem::new(Code::Guess, "", message) }.help(help))
    }

    /// The guesses, each with the lines of the current text that it covers.
    pub fn marked_lines(&self) -> Vec<MarkedLines> {
        self.tree_with_guesses().map(|root| self.marked_lines_of(&root)).unwrap_or_default()
    }

    /// The tree of the text. `None` if it cannot have a guess, which saves parsing it.
    pub fn tree_with_guesses(&self) -> Option<Item> {
        self.text().contains(GUESS).then(|| Item::parse(self).ok()).flatten()
    }

    /// The guesses in `root`, which must be the tree of this text.
    pub fn marked_lines_of(&self, root: &Item) -> Vec<MarkedLines> {
        let text = self.text();
        let mut marks = BTreeMap::new();
        root.walk(&mut |item| {
            if let Some(mark) = item.mark().filter(|_| item.is_guess() && item.members().is_empty()) {
                marks.insert(mark.line, item.origin);
            }
        });
        let (lines, written) = (Lines::new(text), self.file_lines());
        let mut found: BTreeMap<(usize, usize), MarkedLines> = BTreeMap::new();
        for (number, origin) in marks {
            let line = text[lines.start(number)..].lines().next().unwrap_or_default().trim_end();
            let content = line.strip_suffix(GUESS).unwrap_or(line).trim_end();
            let end = lines.start(number) + content.len();
            let span = end - content.trim_start().len()..end;
            let (file, line) = match origin {
                Some(Origin::File(file, at) | Origin::Printed(file, at)) if self.composition.is_some() => {
                    (file, written[file].number(at))
                }
                _ => (0, number),
            };
            let prefix = if file == 0 { String::new() } else { format!("{}: ", self.files[file].name) };
            let guess = Guess { line, text: prefix + &text[span.clone()] };
            found.entry((file, line)).or_insert(MarkedLines { guess, span, lines: Vec::new() }).lines.push(number);
        }
        found.into_values().collect()
    }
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
        // A mark counts as long as one of the values that it covers remains.
        let line = Source::new("shop.ron", "Scenario(name: \"x\", rate: \"10/s\") // guess");
        assert_eq!(line.set("replications=2").unwrap().guesses().len(), 1);
        assert_eq!(line.set("rate=5/s").unwrap().guesses().len(), 1);
        assert_eq!(line.set("rate=5/s").unwrap().set("name=y").unwrap().guesses().len(), 0);
    }
}
