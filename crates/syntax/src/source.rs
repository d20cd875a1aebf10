//! The text of a scenario, with the origin of each byte: a file or a `--set` argument.
//!
//! Composition and overrides edit the text, but diagnostics must quote what the user wrote. The text is therefore tracked in a piece
//! table, in which each piece records its origin.

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;

use crate::codes::Code;
use crate::composition::Composition;
use crate::diagnostic::{Diagnostic, Location, count};
use crate::path::{self, Path, Segment};
use crate::suggest::closest;
use crate::{outages, scan};

/// The maximum number of files to list when no file in the folder resembles the missing one.
const NAMES_SHOWN: usize = 10;

/// The largest scenario file that is read, in bytes: 32 MiB.
pub const SIZE_MAX: u64 = 32 << 20;

/// Why a file cannot be read in a browser, which has no file system.
pub const NOT_OPENED: &str = "it is not among the opened files; open the scenario together with its files";

/// Whether `path` ends in `.ron`, in upper or lower case.
pub fn has_ron_extension(path: &FilePath) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("ron"))
}

/// The text of a scenario, both as it is written and with its composition and overrides applied.
#[derive(Clone, Debug)]
pub struct Source {
    text: String,
    /// The scenario's own file, followed by those that it extends.
    pub(crate) files: Arc<[WrittenFile]>,
    pub(crate) arguments: Vec<String>,
    /// The piece table: the end offset and the origin of each piece, in order.
    pieces: Vec<(usize, Origin)>,
    /// The layers from which the text was composed, if it was.
    pub(crate) composition: Option<Arc<Composition>>,
}

/// A file as it is written.
#[derive(Clone, Debug)]
pub(crate) struct WrittenFile {
    pub(crate) name: String,
    pub(crate) text: Arc<str>,
    /// The file's folder, relative to that of the scenario. `None` for a built-in scenario that is extended.
    pub(crate) folder: Option<PathBuf>,
}

/// Where a piece of the edited scenario text came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A file: its index, and the starting byte offset in it.
    File(usize, usize),
    /// Text that the printer added. The fields are the file and the offset that diagnostics should point to.
    Printed(usize, usize),
    /// An override: its index, and the starting byte offset in its argument.
    Argument(usize, usize),
    /// Punctuation that an override added, such as a quote or comma. The fields are the override's index, and the
    /// offset in its argument that diagnostics should point to.
    Glue(usize, usize),
}

impl Origin {
    /// The origin of the position that is `bytes` bytes later in the same piece.
    pub(crate) fn after(self, bytes: usize) -> Origin {
        match self {
            Origin::File(file, at) => Origin::File(file, at + bytes),
            Origin::Argument(index, at) => Origin::Argument(index, at + bytes),
            Origin::Printed(..) | Origin::Glue(..) => self,
        }
    }

    /// The origin of added text that points to this position.
    pub(crate) fn pinned(self) -> Origin {
        match self {
            Origin::File(file, at) => Origin::Printed(file, at),
            Origin::Argument(index, at) => Origin::Glue(index, at),
            Origin::Printed(..) | Origin::Glue(..) => self,
        }
    }

    /// The index of the file, unless the text came from an override.
    pub(crate) fn file(self) -> Option<usize> {
        match self {
            Origin::File(file, _) | Origin::Printed(file, _) => Some(file),
            Origin::Argument(..) | Origin::Glue(..) => None,
        }
    }
}

impl Source {
    /// A source named `name` (for messages) with the text `text`.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Source {
        let text: String = text.into();
        let file = WrittenFile { name: name.into(), text: text.as_str().into(), folder: Some(PathBuf::new()) };
        let pieces = vec![(text.len(), Origin::File(0, 0))];
        Source { text, files: Arc::new([file]), arguments: Vec::new(), pieces, composition: None }
    }

    /// A source with the same files and arguments, whose `text` consists of other `pieces` of them.
    pub(crate) fn with_text(&self, text: String, pieces: Vec<(usize, Origin)>) -> Source {
        let (files, composition) = (self.files.clone(), self.composition.clone());
        Source { text, files, arguments: self.arguments.clone(), pieces, composition }
    }

    /// Reads the file at `path`, and merges it with the files that it extends. If there is none, reads the
    /// [built-in outage](outages) of that name.
    ///
    /// # Errors
    ///
    /// The file is missing, a folder, unreadable, larger than [`SIZE_MAX`] (checked from its metadata if possible) or
    /// not UTF-8, it contains only comments, or it cannot be composed.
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
        let folder = FilePath::new(path).parent().unwrap_or(FilePath::new(""));
        Source::read_as_written(path, built_in)?.composed(folder, built_in)
    }

    /// Reads a file as [`read_or_built_in`](Source::read_or_built_in) does, but does not compose it.
    pub fn read_as_written(path: &str, built_in: &[(&str, &str)]) -> Result<Source, Diagnostic> {
        if let Some((_, text)) = built_in.iter().find(|(name, _)| *name == path && !FilePath::new(path).is_file()) {
            let local = format!("{path}.ron");
            let is_local = FilePath::new(&local).is_file();
            return if is_local { Source::read_as_written(&local, &[]) } else { Ok(Source::new(path, *text)) };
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
        if gameday_files::text::is_utf16(&bytes) {
            bytes = gameday_files::text::decode(bytes).map_err(|error| unreadable(path, &error, &[]))?.into_bytes();
        }
        let text = String::from_utf8(bytes).map_err(|error| not_utf8(path, error.as_bytes(), error.utf8_error()))?;
        let text = text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text);
        // Lines that end in CR alone would make the first comment hide the rest of the file.
        let text = if text.trim_end().contains('\n') { text } else { text.replace('\r', "\n") };
        if scan::is_blank(&text) {
            let holds = if text.trim().is_empty() { "the file is empty" } else { "the file contains only comments" };
            return Err(Diagnostic::new(Code::Empty, path, holds)
                .help("a scenario starts with `Scenario(`; run `gameday new` to create one"));
        }
        Ok(Source::new(path, text))
    }

    /// The file's name, as given.
    pub fn name(&self) -> &str {
        &self.files[0].name
    }

    /// The text, with its overrides.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the text contains `word`. The search is many times slower if a crate without optimisation inlines it.
    #[inline(never)]
    pub fn mentions(&self, word: &str) -> bool {
        self.text.contains(word)
    }

    /// This source with spaces in place of `span`. All locations stay valid.
    pub fn blanked(&self, span: Range<usize>) -> Source {
        let mut blanked = self.clone();
        blanked.text.replace_range(span.clone(), &" ".repeat(span.len()));
        blanked
    }

    /// Returns a copy of this source without the byte ranges `removed`, which must be sorted. The remaining text still
    /// maps to its original locations.
    pub fn without(&self, removed: &[Range<usize>]) -> Source {
        let starts = [0].into_iter().chain(removed.iter().map(|span| span.end));
        let ends = removed.iter().map(|span| span.start).chain([self.text.len()]);
        let mut text = String::new();
        let mut pieces = Vec::new();
        for (start, end) in starts.zip(ends) {
            self.copy_pieces(start..end, &mut pieces);
            text.push_str(&self.text[start..end]);
        }
        self.with_text(text, pieces)
    }

    /// Maps `span` to its location in the original file or `--set` argument.
    pub(crate) fn place(&self, span: Range<usize>) -> Location<'_> {
        let first = self.location(self.origin(span.start), 0);
        let last = (!span.is_empty()).then(|| self.location(self.origin(span.end - 1), 1));
        let end = last.filter(|last| std::ptr::eq(last.text, first.text)).map_or(0, |last| last.span.end);
        Location { span: first.span.start..end.max(first.span.start), ..first }
    }

    /// The location of `len` bytes at `origin`.
    pub(crate) fn location(&self, origin: Origin, len: usize) -> Location<'_> {
        match origin {
            Origin::File(file, at) | Origin::Printed(file, at) => {
                Location { file: &self.files[file].name, text: &self.files[file].text, span: at..at + len }
            }
            Origin::Argument(index, at) | Origin::Glue(index, at) => {
                Location { file: "--set", text: &self.arguments[index], span: at..at + len }
            }
        }
    }

    /// Where each of the bytes at `offsets` was written: `shop.ron:12`, or `--set`.
    pub fn positions(&self, offsets: &[usize]) -> Vec<String> {
        let lines = self.file_lines();
        let position = |offset: &usize| match self.origin(*offset) {
            Origin::File(file, at) | Origin::Printed(file, at) => {
                format!("{}:{}", self.files[file].name, lines[file].number(at))
            }
            Origin::Argument(..) | Origin::Glue(..) => "--set".to_owned(),
        };
        offsets.iter().map(position).collect()
    }

    pub(crate) fn file_lines(&self) -> Vec<Lines> {
        self.files.iter().map(|file| Lines::new(&file.text)).collect()
    }

    /// Whether an override has set the value at `path`, a part of it, or a value around it.
    pub fn has_override_at(&self, path: &str) -> bool {
        let Ok(Path(wanted)) = Path::parse(path) else { return false };
        let agrees = |(own, wanted): (&Segment, &Segment)| match (own, wanted) {
            (Segment::Key(pattern), Segment::Key(name)) => path::matches(pattern, name),
            _ => own == wanted,
        };
        let paths = self.arguments.iter().filter_map(|argument| Path::parse(argument.split_once('=')?.0.trim()).ok());
        paths.into_iter().any(|Path(own)| own.iter().zip(&wanted).all(agrees))
    }

    /// Whether the byte `offset` of the text came from an override.
    pub fn is_override(&self, offset: usize) -> bool {
        self.origin(offset).file().is_none()
    }

    /// Traces the byte at `offset` to its origin.
    pub(crate) fn origin(&self, offset: usize) -> Origin {
        let index = self.pieces.partition_point(|(end, _)| *end <= offset);
        let origin = self.pieces.get(index).map(|(_, origin)| origin.after(offset - self.piece_start(index)));
        origin.unwrap_or(Origin::File(0, self.files[0].text.len()))
    }

    fn piece_start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |before| self.pieces[before].0)
    }

    /// Puts `parts` in place of the bytes `span`.
    pub(crate) fn replace(&mut self, span: Range<usize>, parts: &[(String, Origin)]) {
        let mut pieces = Vec::with_capacity(self.pieces.len() + parts.len() + 1);
        self.copy_pieces(0..span.start, &mut pieces);
        parts.iter().for_each(|(text, origin)| add_piece(&mut pieces, text.len(), *origin));
        self.copy_pieces(span.end..self.text.len(), &mut pieces);
        self.pieces = pieces;
        self.text.replace_range(span, &parts.iter().map(|(text, _)| text.as_str()).collect::<String>());
    }

    /// Appends the pieces that cover the bytes `span` to `pieces`, trimmed to that range.
    fn copy_pieces(&self, span: Range<usize>, pieces: &mut Vec<(usize, Origin)>) {
        let mut from = span.start;
        let mut index = self.pieces.partition_point(|(end, _)| *end <= from);
        while from < span.end {
            let (end, origin) = self.pieces[index];
            add_piece(pieces, end.min(span.end) - from, origin.after(from - self.piece_start(index)));
            from = end;
            index += 1;
        }
    }
}

fn add_piece(pieces: &mut Vec<(usize, Origin)>, len: usize, origin: Origin) {
    pieces.push((pieces.last().map_or(0, |(end, _)| *end) + len, origin));
}

/// The byte offsets at which the lines of a text start.
pub(crate) struct Lines(Vec<usize>);

impl Lines {
    pub(crate) fn new(text: &str) -> Lines {
        Lines([0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect())
    }

    /// The number of the line with the byte `offset`, from 1.
    pub(crate) fn number(&self, offset: usize) -> usize {
        self.0.partition_point(|start| *start <= offset)
    }

    pub(crate) fn start(&self, number: usize) -> usize {
        self.0[number - 1]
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
    if cfg!(target_arch = "wasm32") && error.kind() == io::ErrorKind::Unsupported {
        return Diagnostic::new(Code::Io, path, format!("cannot read {path}: {NOT_OPENED}"));
    }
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
        .filter(|name| has_ron_extension(FilePath::new(name)))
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
