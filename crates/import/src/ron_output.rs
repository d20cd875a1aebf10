//! Represents the scenario as entries that cite their origins in the configuration, and writes them as a RON tree.
//!
//! An entry without an origin inherits its parent's.

use gameday_syntax::tree::{INDENT, Item, WIDTH, comment_lines};

use crate::field_accounting::Citations;
use crate::value_origin::{DraftValue, Origin, Sourced};

/// A RON value.
#[derive(Clone, Debug)]
pub(crate) enum Ron {
    /// A literal that is written verbatim: a number, a name or a quoted string.
    Plain(String),
    /// A bracketed group: its name (possibly empty), its opening bracket and its entries.
    Group(&'static str, char, Vec<Entry>),
}

/// A struct field, map entry or list element, with its comments and origins.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    comments: Vec<String>,
    /// The key, including its colon. Empty for list elements.
    key: String,
    value: Ron,
    origins: Vec<Origin>,
    presence: Presence,
}

/// Whether an entry appears in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Presence {
    Written,
    /// Written only if a nested entry is written.
    Optional,
    /// Equal to the scenario language's default, and so written only if it is a guess.
    Implied,
    /// The entry is never written. It only tells the import report about the input settings that it cites. `None` means
    /// that they are modelled, and `Some` holds the reason why they are omitted.
    Ledger(Option<String>),
}

/// Builds a quoted and escaped RON string.
pub(crate) fn text(text: impl AsRef<str>) -> Ron {
    plain(Item::string(text.as_ref()).head())
}

pub(crate) fn plain(value: impl ToString) -> Ron {
    Ron::Plain(value.to_string())
}

/// Builds a RON struct: `Name(…)`, or `(…)` if `name` is empty.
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
    Entry { key: format!("{name}: "), ..element(value) }
}

/// An entry of a map.
pub(crate) fn entry(name: &str, value: Ron) -> Entry {
    let Ron::Plain(name) = text(name) else { unreachable!("`text` returns a plain value") };
    field(&name, value)
}

/// An element of a list, or the content of a variant.
pub(crate) fn element(value: Ron) -> Entry {
    Entry { comments: Vec::new(), key: String::new(), value, origins: Vec::new(), presence: Presence::Written }
}

/// Builds the field `name` from an imported setting, keeping the setting's origin.
pub(crate) fn setting<T: Clone>(name: &str, setting: &Sourced<T>, write: impl FnOnce(T) -> Ron) -> Entry {
    field(name, write(setting.value.clone())).origin(&setting.origin)
}

/// Creates an invisible entry that marks the setting at `origin` as handled. Use it for a setting that has no effect,
/// or no scenario value of its own. The entry can go in any group.
pub(crate) fn cite(origin: &Origin) -> Entry {
    Entry { presence: Presence::Ledger(None), ..element(plain("")).origin(origin) }
}

/// Creates an invisible entry that reports the setting at `origin` as omitted, even if another entry uses that setting.
/// The entry can go in any group.
pub(crate) fn left_out(origin: &Origin, reason: impl Into<String>) -> Entry {
    Entry { presence: Presence::Ledger(Some(reason.into())), ..cite(origin) }
}

fn written(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries.iter().filter(|entry| entry.is_written())
}

impl Entry {
    /// Adds an origin to this entry. A guess adds a `// guess` comment, and a file position marks that input setting as
    /// modelled.
    pub(crate) fn origin(mut self, origin: &Origin) -> Entry {
        if !self.origins.contains(origin) {
            self.origins.push(origin.clone());
        }
        self
    }

    pub(crate) fn origins<'a>(self, origins: impl IntoIterator<Item = &'a Origin>) -> Entry {
        origins.into_iter().fold(self, Entry::origin)
    }

    /// Inserts `first` at the start of this entry's group.
    pub(crate) fn with_first(mut self, first: Entry) -> Entry {
        if let Ron::Group(_, _, entries) = &mut self.value {
            entries.insert(0, first);
        }
        self
    }

    /// Gives this entry the first source position among its children as its origin. Use it for a group that has no
    /// source object of its own.
    pub(crate) fn origin_of_content(self) -> Entry {
        let mut citations = Citations::default();
        self.citations(&mut citations);
        let first = citations.modelled.first().map(|location| Origin::File((*location).clone()));
        self.origins(first.as_ref())
    }

    /// Marks the entry as a guess, with the reason for its value.
    pub(crate) fn guessed(self, reason: impl Into<String>) -> Entry {
        self.origin(&Origin::guess(reason))
    }

    /// Omits the entry from the file if `is_default` is true, unless it is a guess.
    pub(crate) fn implied(self, is_default: bool) -> Entry {
        if is_default { Entry { presence: Presence::Implied, ..self } } else { self }
    }

    /// Leaves a group out of the file if nothing inside it is written.
    pub(crate) fn optional(self) -> Entry {
        Entry { presence: Presence::Optional, ..self }
    }

    pub(crate) fn comments(mut self, comments: impl IntoIterator<Item = String>) -> Entry {
        self.comments.extend(comments);
        self
    }

    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    pub(crate) fn value(&self) -> &Ron {
        &self.value
    }

    pub(crate) fn has_guess(&self) -> bool {
        self.origins.iter().any(Origin::is_guess)
    }

    pub(crate) fn is_written(&self) -> bool {
        match self.presence {
            Presence::Written => true,
            Presence::Optional => written(self.children()).next().is_some(),
            Presence::Implied => self.has_guess(),
            Presence::Ledger(_) => false,
        }
    }

    fn children(&self) -> &[Entry] {
        match &self.value {
            Ron::Plain(_) => &[],
            Ron::Group(_, _, entries) => entries,
        }
    }

    /// Collects the source positions of the settings that this entry and its children model or omit.
    pub(crate) fn citations<'a>(&'a self, citations: &mut Citations<'a>) {
        let locations = self.origins.iter().filter_map(Origin::location);
        match &self.presence {
            Presence::Ledger(Some(reason)) => citations.omitted.extend(locations.map(|at| (at, reason.as_str()))),
            _ => citations.modelled.extend(locations),
        }
        self.children().iter().for_each(|entry| entry.citations(citations));
    }

    /// Logs the path of each guess. A map key can come from an address, so it is shown only if it names a workload.
    pub(crate) fn log_guesses(&self, parent: &str, is_workload: &dyn Fn(&str) -> bool) {
        let name = self.key.trim_end_matches(": ").trim_matches('"');
        let name = if self.key.starts_with('"') && !is_workload(name) { "*" } else { name };
        let path = format!("{parent}.{name}");
        let path = path.trim_matches('.');
        if self.origins.iter().any(Origin::is_guess) {
            tracing::debug!(path, "value guessed");
        }
        self.children().iter().filter(|entry| entry.is_value()).for_each(|entry| entry.log_guesses(path, is_workload));
    }

    /// Appends this entry's settings to `values` as a flat list. A group is normally listed as one value. If its
    /// children have their own origins, they are listed instead, or in addition if the group is a guess.
    pub(crate) fn values(&self, path: &str, inherited: &[Origin], is_written: bool, values: &mut Vec<DraftValue>) {
        let origins = if self.origins.is_empty() { inherited } else { &self.origins };
        let is_mixed = self.children().iter().any(Entry::has_origins);
        if !is_mixed || self.has_guess() {
            let value = self.value.line();
            values.push(DraftValue { path: path.to_owned(), value, origins: origins.to_vec(), is_written });
        }
        let mut index = 0;
        for entry in self.children().iter().filter(|entry| is_mixed && entry.is_value()) {
            // Skip a child with no origin of its own if its parent is a guess, because the parent is already listed as
            // a whole.
            if origins.iter().any(Origin::is_guess) && !entry.has_origins() {
                index += usize::from(entry.is_written());
                continue;
            }
            let key = entry.key.trim_end_matches(": ");
            let key = if key.contains('.') { key } else { key.trim_matches('"') };
            let path = match &self.value {
                Ron::Group(_, '[', _) => format!("{path}[{index}]"),
                _ if key.is_empty() || path.is_empty() => format!("{path}{key}"),
                _ => format!("{path}.{key}"),
            };
            index += usize::from(entry.is_written());
            entry.values(&path, origins, is_written && entry.is_written(), values);
        }
    }

    fn is_value(&self) -> bool {
        match self.presence {
            Presence::Ledger(_) => false,
            Presence::Optional => self.children().iter().any(Entry::is_value),
            Presence::Written | Presence::Implied => true,
        }
    }

    fn has_origins(&self) -> bool {
        self.is_value() && (!self.origins.is_empty() || self.children().iter().any(Entry::has_origins))
    }

    /// The entry as an item of a tree, `depth` levels below the root.
    fn item(&self, depth: usize) -> Item {
        let item = match &self.value {
            Ron::Plain(value) => Item::literal(value),
            Ron::Group(name, open, entries) => {
                Item::group(name, *open, written(entries).map(|entry| entry.item(depth + 1)).collect())
            }
        };
        let mut item = if self.has_guess() { item.guessed() } else { item }.named(self.key.trim_end_matches(": "));
        let width = WIDTH.saturating_sub(INDENT.len() * depth);
        item.comments_mut().extend(self.comments.iter().flat_map(|comment| comment_lines(comment, width)));
        item
    }
}

impl Ron {
    /// The value on one line, without comments.
    pub(crate) fn line(&self) -> String {
        element(self.clone()).item(0).compact()
    }
}

/// Renders a scenario file: the `header` comments, followed by `root`.
pub(crate) fn file(header: &[String], root: &Entry) -> String {
    let mut item = root.item(0);
    item.comments_mut().splice(0..0, header.iter().flat_map(|comment| comment_lines(comment, WIDTH)));
    item.file()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_stay_on_one_line_unless_a_guess_comment_would_be_ambiguous() {
        let work = || element(fields("Work", vec![element(text("2ms"))])).guessed("not in the files");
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
        assert_eq!(file(&["One.".to_owned()], &element(value)), expected);
    }
}
