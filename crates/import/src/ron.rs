//! Formats RON for reading: values that fit stay on one line, and comments go above the value that they describe.

/// The longest line.
const WIDTH: usize = 120;
const INDENT: &str = "    ";

/// The comment that marks a placeholder value. The `language` crate counts these lines.
const GUESS: &str = " // guess";

/// A value.
#[derive(Clone, Debug)]
pub(crate) enum Ron {
    /// As it stands: a number, a name, text in quotes.
    Plain(String),
    /// A name, if it has one, an opening bracket, and what is inside.
    Group(&'static str, char, Vec<Entry>),
}

/// A field, an entry or an element, with what is to be said of it.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    comments: Vec<String>,
    /// With its colon; empty for elements.
    key: String,
    value: Ron,
    is_guess: bool,
}

/// Text in quotes.
pub(crate) fn text(text: impl AsRef<str>) -> Ron {
    Ron::Plain(format!("\"{}\"", text.as_ref().replace('\\', "\\\\").replace('"', "\\\"")))
}

pub(crate) fn plain(value: impl ToString) -> Ron {
    Ron::Plain(value.to_string())
}

/// `Name(…)`, or `(…)` without a name.
pub(crate) fn fields(name: &'static str, entries: Vec<Entry>) -> Ron {
    Ron::Group(name, '(', entries)
}

pub(crate) fn map(entries: Vec<Entry>) -> Ron {
    Ron::Group("", '{', entries)
}

pub(crate) fn list(entries: Vec<Entry>) -> Ron {
    Ron::Group("", '[', entries)
}

/// A field of a struct.
pub(crate) fn field(name: &str, value: Ron) -> Entry {
    Entry { comments: Vec::new(), key: format!("{name}: "), value, is_guess: false }
}

/// An entry of a map.
pub(crate) fn entry(name: &str, value: Ron) -> Entry {
    let Ron::Plain(name) = text(name) else { unreachable!("text is plain") };
    field(&name, value)
}

/// An element of a list, or the content of a variant.
pub(crate) fn element(value: Ron) -> Entry {
    Entry { comments: Vec::new(), key: String::new(), value, is_guess: false }
}

impl Entry {
    /// Marks it as something that nobody has given.
    pub(crate) fn guess(self, is_guess: bool) -> Entry {
        Entry { is_guess, ..self }
    }

    pub(crate) fn has_guess(&self) -> bool {
        self.is_guess
    }

    pub(crate) fn comments(mut self, comments: impl IntoIterator<Item = String>) -> Entry {
        self.comments.extend(comments);
        self
    }

    /// On one line, and whether a guess is in it; `None` if it has comments, or if nobody could tell which part is the
    /// guess.
    fn flat(&self) -> Option<(String, bool)> {
        if !self.comments.is_empty() {
            return None;
        }
        let (value, has_guess) = match &self.value {
            Ron::Plain(value) => (value.clone(), false),
            Ron::Group(name, open, entries) => {
                let inner: Vec<(String, bool)> = entries.iter().map(Entry::flat).collect::<Option<_>>()?;
                let has_guess = inner.iter().any(|(_, has_guess)| *has_guess);
                if has_guess && inner.len() > 1 {
                    return None;
                }
                let texts: Vec<String> = inner.into_iter().map(|(text, _)| text).collect();
                let space = if *open == '{' && !texts.is_empty() { " " } else { "" };
                (format!("{name}{open}{space}{}{space}{}", texts.join(", "), close(*open)), has_guess)
            }
        };
        Some((format!("{}{value}", self.key), has_guess || self.is_guess))
    }

    fn write(&self, depth: usize, out: &mut String) {
        let indent = INDENT.repeat(depth);
        for comment in &self.comments {
            write_comment(comment, &indent, out);
        }
        let bare = Entry { comments: Vec::new(), ..self.clone() };
        let is_outermost = depth == 0;
        match (bare.flat(), &self.value) {
            (Some((line, has_guess)), value)
                if !is_outermost
                    && (matches!(value, Ron::Plain(_)) || indent.len() + line.len() + 1 + GUESS.len() <= WIDTH) =>
            {
                out.push_str(&format!("{indent}{line},{}\n", if has_guess { GUESS } else { "" }));
            }
            (_, Ron::Group(name, open, entries)) => {
                let (mut opening, mut closing) = (format!("{}{name}{open}", self.key), close(*open).to_string());
                let mut inner = entries;
                // Brackets with nothing but other brackets inside open and close together.
                while let [Entry { comments, key, value: Ron::Group(name, open, entries), is_guess: false }] =
                    &inner[..]
                    && comments.is_empty()
                    && key.is_empty()
                {
                    opening.push_str(&format!("{name}{open}"));
                    closing.insert(0, close(*open));
                    inner = entries;
                }
                out.push_str(&format!("{indent}{opening}\n"));
                inner.iter().for_each(|entry| entry.write(depth + 1, out));
                let comma = if is_outermost { "" } else { "," };
                out.push_str(&format!("{indent}{closing}{comma}{}\n", if self.is_guess { GUESS } else { "" }));
            }
            (_, Ron::Plain(value)) => out.push_str(&format!("{indent}{}{value}\n", self.key)),
        }
    }
}

fn close(open: char) -> char {
    match open {
        '(' => ')',
        '[' => ']',
        _ => '}',
    }
}

/// A comment on as many lines as it needs.
pub(crate) fn write_comment(comment: &str, indent: &str, out: &mut String) {
    let mut line = format!("{indent}//");
    // What stands in from the margin goes on there, and an item of a list below its first word.
    let mut margin = " ".repeat(1 + comment.len() - comment.trim_start().len());
    let empty = line.len();
    for word in comment.split_whitespace() {
        if line.len() > empty && line.len() + 1 + word.len() > WIDTH {
            out.push_str(&line);
            out.push('\n');
            line = format!("{indent}//");
            if comment.trim_start().starts_with("- ") {
                margin = " ".repeat(3 + comment.len() - comment.trim_start().len());
            }
        }
        line.push_str(if line.len() == empty { &margin } else { " " });
        line.push_str(word);
    }
    out.push_str(&line);
    out.push('\n');
}

/// The file: comments first, then the value.
pub(crate) fn file(header: &[String], value: Ron) -> String {
    let mut out = String::new();
    element(value).comments(header.iter().cloned()).write(0, &mut out);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_hold_what_fits_and_one_guess() {
        let work = || element(fields("Work", vec![element(text("2ms"))])).guess(true);
        let call = element(fields("Call", vec![field("to", text("stock"))]));
        let steps = |steps| field("endpoints", map(vec![entry("request", list(steps))]));
        let value = fields(
            "Scenario",
            vec![
                steps(vec![work()]),
                steps(vec![work(), call]).comments(["What it does.".to_owned()]),
                field("name", text("a \"b\"")),
            ],
        );
        let expected = r#"// One.
Scenario(
    endpoints: { "request": [Work("2ms")] }, // guess
    // What it does.
    endpoints: {
        "request": [
            Work("2ms"), // guess
            Call(to: "stock"),
        ],
    },
    name: "a \"b\"",
)
"#;
        assert_eq!(file(&["One.".to_owned()], value), expected);
    }
}
