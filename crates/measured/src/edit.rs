//! Writes measured values into a scenario's text, each with a `// measured:` comment that gives its source.
//!
//! Only lines marked `// guess` or `// measured:` may be replaced. All other text is preserved.

use scenarios::text::{Diagnostic, GUESS, Outline, Source};

const MEASURED: &str = "// measured: ";

/// A text that is being edited.
#[derive(Clone, Debug)]
pub(crate) struct Edited {
    source: Source,
    /// What the values at these paths are from.
    marks: Vec<(String, String)>,
    /// Where guesses stay, perhaps on the same line.
    guesses: Vec<String>,
}

impl Edited {
    pub(crate) fn new(source: Source) -> Edited {
        Edited { source, marks: Vec::new(), guesses: Vec::new() }
    }

    /// The line on which the value at `path` ends, from 0; none if there is no such value.
    fn line(&self, path: &str) -> Option<usize> {
        let text = self.source.text();
        let end = Outline::parse(text).ok()?.span(path)?.end;
        Some(text[..end].matches('\n').count())
    }

    /// Whether there is a value at `path`.
    pub(crate) fn has(&self, path: &str) -> bool {
        self.line(path).is_some()
    }

    /// Whether what is said of the value at `path` is so.
    fn is_said(&self, path: &str, so: impl Fn(&str) -> bool) -> bool {
        self.line(path).and_then(|line| self.source.text().lines().nth(line)).is_some_and(so)
    }

    /// Whether the value at `path` is one that nobody has given.
    pub(crate) fn is_guess(&self, path: &str) -> bool {
        self.is_said(path, |line| line.trim_end().ends_with(GUESS))
    }

    /// Whether the value at `path` may be changed: it is a guess, or an earlier import has put it there.
    pub(crate) fn is_open(&self, path: &str) -> bool {
        self.is_guess(path) || self.is_said(path, |line| line.contains(MEASURED))
    }

    /// Puts `value` at `path`; `how` says what it is from, if that is not in the value itself.
    ///
    /// # Errors
    ///
    /// If `path` leads nowhere.
    pub(crate) fn set(&mut self, path: &str, value: &str, how: &str) -> Result<(), Diagnostic> {
        self.source = self.source.set(&format!("{path}={value}"))?;
        if !how.is_empty() {
            self.mark(path, how);
        }
        Ok(())
    }

    /// The value at `path` as it stands.
    pub(crate) fn text(&self, path: &str) -> Option<&str> {
        let text = self.source.text();
        Some(&text[Outline::parse(text).ok()?.span(path)?])
    }

    /// Says what the value at `path` is from.
    pub(crate) fn mark(&mut self, path: &str, how: &str) {
        self.marks.retain(|(marked, _)| marked != path);
        self.marks.push((path.to_owned(), how.to_owned()));
    }

    /// Says that the value at `path` is still one that nobody has given, if it was.
    pub(crate) fn leave(&mut self, path: &str) {
        if self.is_guess(path) {
            self.guesses.push(path.to_owned());
        }
    }

    /// Takes an element out of its list if it has a line of its own; whether it had.
    pub(crate) fn remove(&mut self, path: &str) -> bool {
        let text = self.source.text();
        let Some(span) = Outline::parse(text).ok().and_then(|outline| outline.span(path)) else { return false };
        let begin = text[..span.start].rfind('\n').map_or(0, |at| at + 1);
        let end = text[span.end..].find('\n').map_or(text.len(), |at| span.end + at + 1);
        let behind = text[span.end..end].trim().trim_start_matches(',').trim_start();
        let is_alone = text[begin..span.start].trim().is_empty() && (behind.is_empty() || behind.starts_with("//"));
        if is_alone {
            self.source = Source::new(self.source.name(), format!("{}{}", &text[..begin], &text[end..]));
        }
        is_alone
    }

    /// The text with its comments.
    pub(crate) fn finish(&self) -> Source {
        let mut told: Vec<(usize, Vec<&str>)> = Vec::new();
        for (path, how) in &self.marks {
            let Some(line) = self.line(path) else { continue };
            match told.iter_mut().find(|(known, _)| *known == line) {
                Some((_, all)) if all.contains(&how.as_str()) => {}
                Some((_, all)) => all.push(how),
                None => told.push((line, vec![how])),
            }
        }
        let guesses: Vec<usize> = self.guesses.iter().filter_map(|path| self.line(path)).collect();
        let mark = |(number, line): (usize, &str)| {
            let Some((_, how)) = told.iter().find(|(marked, _)| *marked == number) else { return line.to_owned() };
            let text = line.trim_end();
            let text = text.strip_suffix(GUESS).unwrap_or(text);
            let text = text.split_once(MEASURED).map_or(text, |(before, _)| before);
            let guess = if guesses.contains(&number) { format!(" {GUESS}") } else { String::new() };
            let end = if line.ends_with('\n') { "\n" } else { "" };
            format!("{} {MEASURED}{}{guess}{end}", text.trim_end(), how.join("; "))
        };
        let text: String = self.source.text().split_inclusive('\n').enumerate().map(mark).collect();
        Source::new(self.source.name(), text)
    }

    pub(crate) fn source(&self) -> &Source {
        &self.source
    }
}

/// A number to so many digits that count.
pub(crate) fn significant(number: f64, digits: i32) -> f64 {
    if number == 0.0 || !number.is_finite() {
        return 0.0;
    }
    let places = digits - 1 - libm::floor(libm::log10(number.abs())) as i32;
    // Through text, so that what is written is what is meant.
    let unit = libm::pow(10.0, f64::from(places.abs()));
    if places >= 0 { (number * unit).round() / unit } else { (number / unit).round() * unit }
}

/// A duration as people write it: three digits and one unit.
pub(crate) fn duration(seconds: f64) -> String {
    let (unit, name) =
        [(1.0, "s"), (1e-3, "ms")].into_iter().find(|(unit, _)| seconds >= *unit).unwrap_or((1e-6, "us"));
    format!("{}{name}", significant(seconds / unit, 3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_else_stays() {
        let two = Source::new("x", "Scenario(mix: 1, rate: 2, // guess\n)");
        let mut edited = Edited::new(two);
        edited.set("mix", "3", "a.json").expect("it is there");
        edited.leave("rate");
        assert_eq!(edited.finish().text(), "Scenario(mix: 3, rate: 2, // measured: a.json // guess\n)");
        let text = "// Mine.\nScenario(\n    shop: [\n        Work(\"2ms\"), // guess\n        Call(to: \"a\"), // guess\n    ],\n    rate: \"1/s\", // ours\n)\n";
        let mut edited = Edited::new(Source::new("x", text));
        assert!(edited.is_open("shop[0]") && !edited.is_open("rate") && !edited.has("error_rate"));
        assert!(edited.remove("shop[1]"));
        edited.set("shop[0]", "Work(\"5ms\")", "7 spans, a.json").expect("it is there");
        edited.set("error_rate", "\"1%\"", "7 spans, a.json").expect("there is room");
        let expected = "// Mine.\nScenario(\n    shop: [\n        Work(\"5ms\"), // measured: 7 spans, a.json\n    ],\n    rate: \"1/s\", error_rate: \"1%\", // ours // measured: 7 spans, a.json\n)\n";
        let finished = edited.finish();
        assert_eq!(finished.text(), expected);
        assert!(Edited::new(finished).is_open("shop[0]"), "the next import may change it again");
    }

    #[test]
    fn numbers_as_people_write_them() {
        let all = [0.000_251_49, 0.012_345, 0.9996, 1_234.5].map(duration);
        assert_eq!(all, ["251us", "12.3ms", "1000ms", "1230s"]);
        assert_eq!(
            [96.276, 1_234_567.0, 0.001_234_5].map(|number| significant(number, 3)),
            [96.3, 1_230_000.0, 0.001_23]
        );
    }
}
