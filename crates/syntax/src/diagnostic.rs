//! Diagnostics: errors and warnings with a location and a suggested fix, rendered for terminals or as JSON.

use std::fmt;
use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level, Origin, Renderer, Snippet};
use serde::Serialize;

use crate::codes::Code;
use crate::outline::Outline;
use crate::path::Path;
use crate::source::Source;
use crate::suggest::{Correction, Suggestion};

/// The severity in JSON output, for consumers that combine diagnostics from several tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Severity {
    Error,
    Warning,
}

/// An error or warning, with its location and an optional suggested fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Diagnostic {
    /// The diagnostic code.
    pub code: Code,
    severity: Severity,
    /// What is wrong, in one line.
    pub message: String,
    /// The file, as the user named it; `--set` for an override.
    pub file: Box<str>,
    /// The line number, from 1, if the diagnostic has a location.
    pub line: Option<u32>,
    /// The column in characters, from 1.
    pub column: Option<u32>,
    /// The value's path, such as `services.shop.balancer`.
    pub path: Option<String>,
    /// A suggested fix.
    pub help: Option<String>,
    #[serde(skip)]
    // Boxed, so that a Result with a diagnostic stays small.
    excerpt: Option<Box<Excerpt>>,
}

/// The line that a diagnostic shows, and the bytes of it to underline.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Excerpt {
    line: String,
    marked: Range<usize>,
    /// The text that the diagnostic suggests in place of the underlined bytes.
    replacement: Option<String>,
}

/// A position in a source file: the byte range `span` within the file's `text`.
#[derive(Clone, Debug)]
pub(crate) struct Location<'a> {
    pub(crate) file: &'a str,
    pub(crate) text: &'a str,
    pub(crate) span: Range<usize>,
}

/// Converts a line or column number to `u32`. The file size limit ensures that it fits.
pub(crate) fn count(count: usize) -> Option<u32> {
    Some(u32::try_from(count).unwrap_or(u32::MAX))
}

impl Diagnostic {
    /// Creates a diagnostic about `file` as a whole, without a line or column.
    pub fn new(code: Code, file: impl Into<Box<str>>, message: impl Into<String>) -> Diagnostic {
        Diagnostic {
            code,
            severity: if code.is_warning() { Severity::Warning } else { Severity::Error },
            message: message.into(),
            file: file.into(),
            line: None,
            column: None,
            path: None,
            help: None,
            excerpt: None,
        }
    }

    /// Creates a diagnostic at `place`. Only the first line of the span is shown.
    pub(crate) fn at(code: Code, place: Location<'_>, message: impl Into<String>) -> Diagnostic {
        let Location { file, text, span } = place;
        let start = text.floor_char_boundary(span.start);
        let end = text.ceil_char_boundary(span.end);
        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line = text[line_start..].lines().next().unwrap_or_default();
        let start = (start - line_start).min(line.len());
        let marked = start..(end - line_start).clamp(start, line.len());
        Diagnostic {
            line: count(1 + text[..line_start].matches('\n').count()),
            column: count(1 + line[..start].chars().count()),
            excerpt: Some(Box::new(Excerpt { line: line.to_owned(), marked, replacement: None })),
            ..Diagnostic::new(code, file, message)
        }
    }

    /// Locates `problem` in `source`, by its byte span or else by the longest prefix of its path that exists. Without a
    /// span or an outline, the location is the start of the text.
    pub fn locate(problem: &Problem, source: &Source, outline: Option<&Outline<'_>>) -> Diagnostic {
        let named = |outline: &Outline<'_>| {
            let path = Path::parse(&problem.path).unwrap_or_default();
            outline.head(&outline.follow(&path.0).0)
        };
        let span = problem.span.clone().or_else(|| outline.map(named)).unwrap_or(0..0);
        Diagnostic {
            path: Some(problem.path.clone()).filter(|path| !path.is_empty()),
            help: problem.help.clone(),
            ..Diagnostic::at(problem.code, source.place(span), problem.message.clone())
        }
        .corrected_by(problem.correction.as_deref())
    }

    pub(crate) fn corrected_by(mut self, correction: Option<&Correction>) -> Diagnostic {
        if let (Some(excerpt), Some(correction)) = (&mut self.excerpt, correction) {
            excerpt.replacement = correction.apply(&excerpt.line[excerpt.marked.clone()]);
        }
        self
    }

    /// Adds a suggested fix.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Diagnostic {
        self.help = Some(help.into());
        self
    }

    /// The source line that the diagnostic quotes.
    pub fn shown(&self) -> Option<&str> {
        self.excerpt.as_ref().map(|excerpt| excerpt.line.as_str())
    }

    /// The part of the [line](Diagnostic::shown) that the diagnostic underlines.
    pub fn underlined(&self) -> Option<&str> {
        self.excerpt.as_ref().map(|excerpt| &excerpt.line[excerpt.marked.clone()])
    }

    /// The text that the diagnostic suggests in place of what it [underlines](Diagnostic::underlined).
    pub fn replacement(&self) -> Option<&str> {
        self.excerpt.as_ref()?.replacement.as_deref()
    }

    /// Renders the diagnostic for a terminal, without a final line break. The text has ANSI escape codes if `color` is
    /// true.
    pub fn render(&self, color: bool) -> String {
        let level = if self.code.is_warning() { Level::WARNING } else { Level::ERROR };
        let mut group = Group::with_title(level.primary_title(self.message.as_str()).id(self.code.to_string()));
        if let (Some(excerpt), Some(line)) = (&self.excerpt, self.line) {
            let label = self.path.as_ref().map(|path| format!("at {path}"));
            let mark = AnnotationKind::Primary.span(excerpt.marked.clone()).label(label);
            let snippet = Snippet::source(excerpt.line.as_str()).line_start(line as usize).path(&*self.file);
            group = group.element(snippet.annotation(mark));
        } else {
            let mut origin = Origin::path(&*self.file);
            if let (Some(line), Some(column)) = (self.line, self.column) {
                origin = origin.line(line as usize).char_column(column as usize);
            }
            group = group.element(origin);
        }
        if let Some(help) = &self.help {
            group = group.element(Level::HELP.message(help.as_str()));
        }
        let renderer = if color { Renderer::styled() } else { Renderer::plain() };
        renderer.render(&[group])
    }
}

/// A syntax or validation problem that has not yet been located in its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The diagnostic code.
    pub code: Code,
    /// The path of the value, with its map keys formatted by [`key`](crate::path::key). Empty if the problem concerns
    /// the whole file.
    pub path: String,
    /// The byte range of the problem, if the path does not identify it.
    pub span: Option<Range<usize>>,
    /// What is wrong, in one line.
    pub message: String,
    /// A suggested fix.
    pub help: Option<String>,
    /// The edit that `help` proposes. It is boxed, so that a `Result` with a problem stays small.
    pub correction: Option<Box<Correction>>,
}

impl Problem {
    /// An error about the value at `path`.
    pub fn new(code: Code, path: impl Into<String>, message: impl Into<String>) -> Problem {
        Problem { code, path: path.into(), span: None, message: message.into(), help: None, correction: None }
    }

    /// Adds a suggested fix.
    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Problem {
        Problem { help: Some(help.into()), ..self }
    }

    /// Adds the help and the correction of `suggestion`.
    #[must_use]
    pub fn suggest(self, suggestion: Suggestion) -> Problem {
        Problem { help: Some(suggestion.help), correction: suggestion.correction.map(Box::new), ..self }
    }
}

/// The diagnostics from one validation pass. The list is never empty, unless the pass looked only for warnings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Diagnostics(pub Vec<Diagnostic>);

impl Diagnostics {
    /// Locates every problem in `source`, and sorts the diagnostics by position.
    pub fn locate(problems: &[Problem], source: &Source) -> Diagnostics {
        let outline = problems.first().and_then(|_| Outline::parse(source.text()).ok());
        let place = |problem| Diagnostic::locate(problem, source, outline.as_ref());
        let mut located: Vec<_> = problems.iter().map(place).collect();
        located.sort_by_cached_key(|own| (source.is_composed().then(|| own.file.clone()), own.line, own.column));
        Diagnostics(located)
    }

    /// Renders all diagnostics, separated by blank lines. See [`Diagnostic::render`].
    pub fn render(&self, color: bool) -> String {
        self.0.iter().map(|diagnostic| diagnostic.render(color)).collect::<Vec<_>>().join("\n\n")
    }
}

impl From<Diagnostic> for Diagnostics {
    fn from(diagnostic: Diagnostic) -> Diagnostics {
        Diagnostics(vec![diagnostic])
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl std::error::Error for Diagnostics {}
