//! What an import produced and what it left out, as data for JSON and as text for a terminal.

mod contents;
mod text;

use std::fmt;

use serde::Serialize;

pub use self::contents::{CallSummary, EntryPoint, ServiceSummary, StoreSummary};
use crate::layout::{Alternative, Deployment, Imported, Rendering, SkipKind};
use crate::{Draft, Note, Omission, Origin};

/// A position in the user's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Position {
    /// The file. For the output of Helm or Kustomize, this is the source template, resource or patch, if it is known.
    pub file: String,
    /// The line in `file`, if it is known.
    pub line: Option<u64>,
    /// The line in the output of Helm or Kustomize.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rendered_line: Option<u64>,
}

impl Position {
    pub(crate) fn new(file: &str, line: u64, renderings: &[Rendering]) -> Position {
        let line = Some(line).filter(|line| *line > 0);
        match renderings.iter().find(|rendering| rendering.name == file).zip(line) {
            Some((rendering, rendered)) => {
                let (file, line) = rendering.map.locate(rendered).unwrap_or((file, None));
                Position { file: file.to_owned(), line, rendered_line: Some(rendered) }
            }
            None => Position { file: file.to_owned(), line, rendered_line: None },
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.line, self.rendered_line) {
            (Some(line), _) => write!(f, "{}:{line}", self.file),
            (None, Some(line)) => write!(f, "{} (rendered line {line})", self.file.trim_end_matches(" (rendered)")),
            (None, None) => f.write_str(&self.file),
        }
    }
}

/// An [`Origin`] whose position refers to the user's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum ValueOrigin {
    /// A file states the value.
    File {
        /// A tag for JSON output, which is always `file`.
        kind: &'static str,
        /// The position of the value in the file.
        #[serde(flatten)]
        position: Position,
    },
    /// The value is a default, a measurement or a guess.
    Other(Origin),
}

/// One setting of the generated scenario, with its path and origins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Value {
    /// The value's path, in the syntax of `--set`.
    pub path: String,
    /// The value in RON.
    pub value: String,
    /// Whether any part of the value is a guess.
    pub is_guess: bool,
    /// False if the file omits the value because it equals the scenario language's default.
    pub is_written: bool,
    /// The sources of the value.
    pub origins: Vec<ValueOrigin>,
}

/// A field of the input that the scenario does not model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LeftOut {
    /// Where the field is.
    #[serde(flatten)]
    pub position: Position,
    /// The kind of the object that contains the field, such as `Deployment`, `compose` or `nginx`.
    pub kind: String,
    /// The name of the object that contains the field.
    pub name: String,
    /// The field's path in the object. Empty for the whole object.
    pub field: String,
    /// The field's value, without anything that could be a secret.
    pub value: Option<String>,
    /// Why the field is not modelled, if the importer recognises the field.
    pub reason: Option<String>,
    /// Whether the field can affect traffic, scaling or shutdown.
    pub affects_traffic: bool,
}

/// A file, folder or object that was not imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SkippedFile {
    /// The file, and the line of the error if there is one.
    #[serde(flatten)]
    pub position: Position,
    /// The category of the reason for skipping the file.
    pub kind: SkipKind,
    /// The reason, and what to do about it.
    pub reason: String,
}

/// The full report of an import.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// The files that the user named.
    pub files: Vec<String>,
    /// The project that was chosen in each folder.
    pub deployments: Vec<Deployment>,
    /// The charts and overlays that were rendered.
    pub renderings: Vec<Rendering>,
    /// The services of the scenario, except its data stores.
    pub services: Vec<ServiceSummary>,
    /// The scenario's databases, caches and message brokers.
    pub data_stores: Vec<StoreSummary>,
    /// The calls between services and data stores.
    pub calls: Vec<CallSummary>,
    /// Where traffic enters.
    pub entry_points: Vec<EntryPoint>,
    /// The number of alerting and recording rules.
    pub rules: usize,
    /// Every value of the scenario, with its origins.
    pub values: Vec<Value>,
    /// The fields that the scenario does not model.
    pub left_out: Vec<LeftOut>,
    /// Mistakes in the input.
    pub notes: Vec<Note>,
    /// The files and objects that were not imported, most serious first.
    pub skipped: Vec<SkippedFile>,
    /// The other projects and environments, best first.
    pub alternatives: Vec<Alternative>,
}

impl Summary {
    /// The summary of `imported`, whose scenario is `draft`.
    pub fn new(imported: &Imported, draft: &Draft) -> Summary {
        let Imported { system, inputs } = imported;
        let position = |file: &str, line: u64| Position::new(file, line, &inputs.renderings);
        let origin = |origin: Origin| match origin.location() {
            Some(at) => ValueOrigin::File { kind: "file", position: position(at.file(), at.line().into()) },
            None => ValueOrigin::Other(origin),
        };
        let values = draft.values().into_iter().map(|value| Value {
            is_guess: value.is_guess(),
            path: value.path,
            value: value.value,
            is_written: value.is_written,
            origins: value.origins.into_iter().map(origin).collect(),
        });
        let left_out = draft.omissions().iter().cloned().map(|omission| {
            let Omission { location, kind, name, field, value, reason, affects_traffic, .. } = omission;
            let position = position(location.file(), location.line().into());
            LeftOut { position, kind, name, field, value, reason, affects_traffic }
        });
        let errors = system.errors.iter().map(|error| (&error.file, error.line, SkipKind::Unreadable, &error.message));
        let skipped =
            inputs.skipped.iter().map(|entry| (&entry.file, entry.line.unwrap_or(0), entry.kind, &entry.reason));
        let skipped = errors.chain(skipped).map(|(file, line, kind, reason)| SkippedFile {
            position: position(file, line),
            kind,
            reason: reason.clone(),
        });
        let contents = contents::collect(system, draft);
        let mut notes = system.notes.clone();
        if !system.not_started.is_empty() {
            let text = format!("disabled by their Compose profiles (see --profile): {}", system.not_started.join(", "));
            notes.push(Note { about: String::new(), text });
        }
        Summary {
            files: inputs.named.clone(),
            deployments: inputs.deployments.clone(),
            renderings: inputs.renderings.clone(),
            services: contents.services,
            data_stores: contents.stores,
            calls: contents.calls,
            entry_points: contents.entry_points,
            rules: system.groups.iter().map(|group| group.rules.len()).sum(),
            values: values.collect(),
            left_out: left_out.collect(),
            notes,
            skipped: skipped.collect(),
            alternatives: inputs.alternatives.clone(),
        }
    }

    /// Describes why the scenario is incomplete, such as `2 settings that affect traffic are not modelled`. Returns
    /// `None` if it is complete.
    pub fn gaps(&self) -> Option<String> {
        let settings = match self.left_out.iter().filter(|omission| omission.affects_traffic).count() {
            0 => None,
            1 => Some("1 setting that affects traffic is not modelled".to_owned()),
            count => Some(format!("{count} settings that affect traffic are not modelled")),
        };
        let files = match self.skipped.iter().filter(|entry| entry.kind.is_error()).count() {
            0 => None,
            1 => Some("1 input could not be read".to_owned()),
            count => Some(format!("{count} inputs could not be read")),
        };
        settings.into_iter().chain(files).reduce(|first, second| format!("{first}, and {second}"))
    }
}
