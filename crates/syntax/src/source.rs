//! The text of a scenario, with the origin of each byte: the file or a `--set` argument.
//!
//! Overrides edit the text, but diagnostics must quote what the user wrote. The text is therefore tracked in a piece
//! table, in which each piece records its origin.

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path as FilePath;
use std::sync::Arc;

use crate::codes::Code;
use crate::diagnostic::{Diagnostic, Location, count};
use crate::suggest::closest;
use crate::{outages, scan};

/// The maximum number of files to list when no file in the folder resembles the missing one.
const NAMES_SHOWN: usize = 10;

/// The largest scenario file that is read, in bytes: 32 MiB.
pub const SIZE_MAX: u64 = 32 << 20;

/// The text of a scenario file, both in its original form and with overrides applied.
#[derive(Clone, Debug)]
pub struct Source {
    name: String,
    text: String,
    file: Arc<str>,
    arguments: Vec<String>,
    /// The piece table: the length in bytes and the origin of each piece, in order.
    pieces: Vec<(usize, Origin)>,
}

/// Where a piece of the edited scenario text came from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    /// The file, starting at this byte offset.
    File(usize),
    /// An override: its index, and the starting byte offset in its argument.
    Argument(usize, usize),
    /// Punctuation that an override added, such as a quote or comma. The fields are the override's index, and the
    /// offset in its argument that diagnostics should point to.
    Glue(usize, usize),
}

impl Origin {
    /// The origin of the position that is `bytes` bytes later in the same piece.
    fn after(self, bytes: usize) -> Origin {
        match self {
            Origin::File(at) => Origin::File(at + bytes),
            Origin::Argument(index, at) => Origin::Argument(index, at + bytes),
            Origin::Glue(..) => self,
        }
    }
}

impl Source {
    /// A source named `name` (for messages) with the text `text`.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Source {
        let text: String = text.into();
        let pieces = vec![(text.len(), Origin::File(0))];
        Source { name: name.into(), file: text.as_str().into(), text, arguments: Vec::new(), pieces }
    }

    /// Reads the file at `path`. If there is none, reads the [built-in outage](outages) of that name.
    ///
    /// # Errors
    ///
    /// The file is missing, a folder, unreadable, larger than [`SIZE_MAX`] (checked from its metadata if possible) or
    /// not UTF-8, or it contains only comments.
    pub fn read(path: &str) -> Result<Source, Diagnostic> {
        Source::read_or_built_in(path, outages::OUTAGES)
    }

    /// Reads the file at `path`, or the entry of that name in `built_in`. A local file called `NAME` or `NAME.ron`
    /// takes precedence over the built-in entry `NAME`.
    ///
    /// # Errors
    ///
    /// The file is unreadable, too large, not UTF-8 or empty, as for [`Source::read`].
    pub fn read_or_built_in(path: &str, built_in: &[(&str, &str)]) -> Result<Source, Diagnostic> {
        if let Some((_, text)) = built_in.iter().find(|(name, _)| *name == path && !FilePath::new(path).is_file()) {
            let local = format!("{path}.ron");
            return if FilePath::new(&local).is_file() { Source::read(&local) } else { Ok(Source::new(path, *text)) };
        }
        let fail = |error: io::Error| unreadable(path, &error, built_in);
        let metadata = fs::metadata(path).map_err(fail)?;
        if metadata.is_dir() {
            return Err(Diagnostic::new(Code::Io, path, format!("{path} is a folder, not a scenario file")));
        }
        if metadata.len() > SIZE_MAX {
            return Err(too_large(path, &format!("{} bytes", metadata.len())));
        }
        Source::read_from(&mut File::open(path).map_err(fail)?, path)
    }

    /// Reads `reader` to its end. Diagnostics use `path` as the file name.
    ///
    /// # Errors
    ///
    /// The input is unreadable, too large, not UTF-8 or empty, as for [`Source::read`].
    pub fn read_from(reader: &mut dyn Read, path: &str) -> Result<Source, Diagnostic> {
        // Cap the number of bytes read: a device or pipe has no known length, and may never end.
        let mut bytes = Vec::new();
        reader.take(SIZE_MAX + 1).read_to_end(&mut bytes).map_err(|error| unreadable(path, &error, &[]))?;
        if bytes.len() as u64 > SIZE_MAX {
            return Err(too_large(path, "larger"));
        }
        if sim_core::text::is_utf16(&bytes) {
            bytes = sim_core::text::decode(bytes).map_err(|error| unreadable(path, &error, &[]))?.into_bytes();
        }
        let text = String::from_utf8(bytes).map_err(|error| not_utf8(path, error.as_bytes(), error.utf8_error()))?;
        let text = text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text);
        if scan::is_blank(&text) {
            let holds = if text.trim().is_empty() { "the file is empty" } else { "the file contains only comments" };
            return Err(Diagnostic::new(Code::Empty, path, holds)
                .help("a scenario starts with `Scenario(`; run `gameday new` to create one"));
        }
        Ok(Source::new(path, text))
    }

    /// The file's name, as given.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The text, with its overrides.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// This source with spaces in place of `span`. All locations stay valid.
    #[doc(hidden)]
    pub fn blanked(&self, span: Range<usize>) -> Source {
        let mut blanked = self.clone();
        blanked.text.replace_range(span.clone(), &" ".repeat(span.len()));
        blanked
    }

    /// Returns a copy of this source without the byte ranges `removed`, which must be sorted. The remaining text still
    /// maps to its original locations.
    #[doc(hidden)]
    pub fn without(&self, removed: &[Range<usize>]) -> Source {
        let starts = [0].into_iter().chain(removed.iter().map(|span| span.end));
        let ends = removed.iter().map(|span| span.start).chain([self.text.len()]);
        let mut text = String::new();
        let mut pieces = Vec::new();
        for (start, end) in starts.zip(ends) {
            text.push_str(&self.text[start..end]);
            pieces.extend(self.cut(start..end));
        }
        Source { name: self.name.clone(), file: self.file.clone(), arguments: self.arguments.clone(), text, pieces }
    }

    /// Maps `span` to its location in the original file or `--set` argument.
    pub(crate) fn place(&self, span: Range<usize>) -> Location<'_> {
        let (origin, start) = self.origin(span.start);
        let last = (!span.is_empty()).then(|| self.origin(span.end - 1)).filter(|last| last.0 == origin);
        let span = start..last.map_or(start, |last| start.max(last.1 + 1));
        match origin {
            None => Location { file: &self.name, text: &self.file, span },
            Some(index) => Location { file: "--set", text: &self.arguments[index], span },
        }
    }

    /// Whether the byte `offset` of the text came from an override.
    #[doc(hidden)]
    pub fn is_override(&self, offset: usize) -> bool {
        self.origin(offset).0.is_some()
    }

    /// Whether an override has replaced any part of a line of the file. `span` is the line's current range, including
    /// its line break.
    pub(crate) fn is_replaced(&self, span: Range<usize>) -> bool {
        let (None, last) = self.origin(span.end - 1) else { return true };
        let begin = self.file.as_bytes()[..last].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let left = self.cut(span).into_iter().filter(|(_, origin)| matches!(origin, Origin::File(_)));
        left.map(|(len, _)| len).sum::<usize>() < last + 1 - begin
    }

    /// Traces the byte at `offset` to its origin. Returns the index of the `--set` override that supplied it (`None`
    /// for the file), and its offset within that argument or file.
    fn origin(&self, offset: usize) -> (Option<usize>, usize) {
        let mut begin = 0;
        for &(len, origin) in &self.pieces {
            if offset < begin + len {
                return match origin.after(offset - begin) {
                    Origin::File(at) => (None, at),
                    Origin::Argument(index, at) | Origin::Glue(index, at) => (Some(index), at),
                };
            }
            begin += len;
        }
        (None, self.file.len())
    }

    /// The number of overrides that have been applied.
    pub(crate) fn argument_count(&self) -> usize {
        self.arguments.len()
    }

    /// Remembers an override's argument for messages.
    pub(crate) fn add_argument(&mut self, argument: &str) {
        self.arguments.push(argument.to_owned());
    }

    /// Puts `parts` in place of the bytes `span`.
    pub(crate) fn replace(&mut self, span: Range<usize>, parts: &[(String, Origin)]) {
        let mut pieces = self.cut(0..span.start);
        pieces.extend(parts.iter().map(|(text, origin)| (text.len(), *origin)));
        pieces.extend(self.cut(span.end..self.text.len()));
        self.pieces = pieces;
        self.text.replace_range(span, &parts.iter().map(|(text, _)| text.as_str()).collect::<String>());
    }

    /// Returns the piece table entries that cover the bytes `span`, trimmed to that range.
    fn cut(&self, span: Range<usize>) -> Vec<(usize, Origin)> {
        let mut cut = Vec::new();
        let mut begin = 0;
        for &(len, origin) in &self.pieces {
            let from = span.start.max(begin);
            let to = span.end.min(begin + len);
            if from < to {
                cut.push((to - from, origin.after(from - begin)));
            }
            begin += len;
        }
        cut
    }
}

fn too_large(path: &str, found: &str) -> Diagnostic {
    Diagnostic::new(
        Code::Size,
        path,
        format!("a scenario file must be at most {} MiB; this one is {found}", SIZE_MAX >> 20),
    )
    .help("put recorded traffic in a separate CSV file, and refer to it from the scenario")
}

fn not_utf8(path: &str, bytes: &[u8], error: std::str::Utf8Error) -> Diagnostic {
    let valid = &bytes[..error.valid_up_to()];
    let line = 1 + valid.iter().filter(|byte| **byte == b'\n').count();
    let column = 1 + String::from_utf8_lossy(valid).chars().rev().take_while(|c| *c != '\n').count();
    let found = bytes[valid.len()];
    let message = format!("invalid UTF-8: byte {found:#04x} at offset {}, line {line}", valid.len());
    let mut mistake = Diagnostic::new(Code::Encoding, path, message).help("save the file as UTF-8");
    (mistake.line, mistake.column) = (count(line), count(column));
    mistake
}

/// Explains why `path` cannot be read, and suggests a similar file name.
fn unreadable(path: &str, error: &io::Error, built_in: &[(&str, &str)]) -> Diagnostic {
    if error.kind() != io::ErrorKind::NotFound {
        return Diagnostic::new(Code::Io, path, format!("cannot read {path}: {error}"));
    }
    let missing = Diagnostic::new(Code::Io, path, format!("file not found: {path}"));
    let wanted = FilePath::new(path);
    let folder = match wanted.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => FilePath::new("."),
    };
    let Ok(entries) = fs::read_dir(folder) else {
        if let Some((name, _)) = built_in.iter().find(|(name, _)| wanted.file_stem() == Some(name.as_ref())) {
            return missing.help(format!("did you mean the built-in scenario {name}?"));
        }
        return missing.help(format!("the folder {} does not exist", folder.display()));
    };
    let mut names: Vec<String> = entries
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| name.ends_with(".ron"))
        .collect();
    names.sort_unstable();
    let name = wanted.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let with_ending = format!("{}.ron", name.trim_end_matches(".ron"));
    let file = closest(&with_ending, names.iter().map(String::as_str)).map(|near| wanted.with_file_name(near));
    match file
        .or_else(|| closest(path.trim_end_matches(".ron"), built_in.iter().map(|(name, _)| *name)).map(Into::into))
    {
        Some(near) => missing.help(format!("did you mean {}?", near.display())),
        None if names.is_empty() => missing.help(format!("there is no .ron file in {}", folder.display())),
        None => {
            let more = if names.len() > NAMES_SHOWN { ", ..." } else { "" };
            names.truncate(NAMES_SHOWN);
            missing.help(format!("scenarios in that folder: {}{more}", names.join(", ")))
        }
    }
}
