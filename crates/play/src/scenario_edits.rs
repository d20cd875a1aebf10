//! Interactive actions as edits of the scenario text. The edited scenario is validated afterwards, like any other.

use gameday_loader::layout::Layout;
use gameday_loader::text::{Code, Diagnostic, Source};
use serde::Deserialize;
use sim_core::Time;

use super::Branch;

/// One of a scenario's lists of timed events.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum List {
    /// Faults.
    Faults,
    /// Operator actions.
    Actions,
    /// Releases.
    Releases,
}

/// An edit of the scenario text.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Replaces the whole text.
    Text(String),
    /// Applies `path=value`, like `--set`.
    Set(String),
    /// Appends an entry to the list or map at a path.
    Push(String, String),
    /// Removes the value at a path.
    Remove(String),
}

impl Change {
    pub(super) fn apply(&self, source: &Source) -> Result<Source, Diagnostic> {
        match self {
            Change::Text(text) => Ok(Source::new(source.name(), text)),
            Change::Set(argument) => source.set(argument),
            Change::Push(path, part) => source.push(path, part).ok_or_else(|| missing(source, path)),
            Change::Remove(path) => source.remove(path).ok_or_else(|| missing(source, path)),
        }
    }
}

/// Returns the scenario text of a branch with an added fault, action or release at time `at`.
pub(super) fn act(branch: &Branch, list: List, name: &str, fields: &str, at: Time) -> Result<Source, Diagnostic> {
    // Make the name unique: random streams are keyed by name, so reusing a name would change the other entry's past
    // results.
    let taken = Layout::of(&branch.loaded.scenario).faults;
    let mut names = std::iter::once(name.to_owned()).chain((2..).map(|count: u32| format!("{name} ({count})")));
    let name = format!("name: {:?}, ", names.find(|name| !taken.contains(name)).unwrap_or_default());
    let (list, name) = match list {
        List::Faults => ("faults", name.as_str()),
        List::Actions => ("actions", name.as_str()),
        List::Releases => ("releases", ""),
    };
    let source = &branch.source;
    let entry = format!("({name}{fields}, when: At(\"{}\"))", at.since(Time::ZERO));
    let in_new_list = || source.push("", &format!("{list}: []"))?.push(list, &entry);
    source.push(list, &entry).or_else(in_new_list).ok_or_else(|| missing(source, list))
}

fn missing(source: &Source, path: &str) -> Diagnostic {
    Diagnostic::new(Code::Override, source.name(), format!("`{path}` was not found in the scenario text"))
        .help("make this change in the Scenario tab")
}
