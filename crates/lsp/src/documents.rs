//! The files that the editor has open, and positions in them. The protocol counts columns in UTF-16 code units.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use gameday_files::paths::real;
use gameday_loader::text::Source;
use gameday_syntax::source::has_ron_extension;
use serde_json::{Value, json};

use crate::uri;

#[derive(Clone)]
pub(crate) struct Document {
    pub(crate) uri: String,
    pub(crate) path: PathBuf,
    pub(crate) text: String,
}

#[derive(Default)]
pub(crate) struct Documents(BTreeMap<String, Document>);

impl Documents {
    pub(crate) fn put(&mut self, uri: &str, text: &str) {
        let path = uri::to_path(uri, cfg!(windows));
        // A byte order mark becomes a space, which has the same width in UTF-16.
        let text = text.strip_prefix('\u{feff}').map_or(text.to_owned(), |rest| format!(" {rest}"));
        // As in `gameday check`, the lines of a file without a line feed end in CR.
        let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
        self.0.insert(uri.to_owned(), Document { uri: uri.to_owned(), path: path.into(), text });
    }

    pub(crate) fn close(&mut self, uri: &str) {
        self.0.remove(uri);
    }

    pub(crate) fn get(&self, uri: &str) -> Option<&Document> {
        self.0.get(uri)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Document> {
        self.0.values()
    }

    /// The scenario file at `path`, as the editor has it, or else as it is on disk.
    pub(crate) fn read(&self, path: &Path) -> Option<Document> {
        let path = real(path);
        self.all().find(|document| real(&document.path) == path).cloned().or_else(|| {
            let is_scenario = path.is_file() && has_ron_extension(&path);
            let source = is_scenario.then(|| Source::read_as_written(path.to_str()?, &[]).ok())??;
            let uri = uri::of_path(path.to_str()?, cfg!(windows));
            Some(Document { uri, text: source.text().to_owned(), path })
        })
    }
}

impl Document {
    pub(crate) fn folder(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// The other `.ron` files in the document's folder, in order.
    pub(crate) fn siblings(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.folder()).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut files = Vec::from_iter(files.filter(|path| has_ron_extension(path)));
        files.retain(|path| *path != self.path);
        files.sort_unstable();
        files
    }

    /// The offset and the text of the line with this index, as diagnostics count lines: only a line feed ends one.
    pub(crate) fn line(&self, index: usize) -> (usize, &str) {
        let start = self.text.split_inclusive('\n').take(index).map(str::len).sum();
        (start, self.text[start..].lines().next().unwrap_or_default())
    }

    /// The offsets at which the lines of the protocol start. They end in LF, CRLF or a lone CR.
    fn line_starts(&self) -> impl Iterator<Item = usize> {
        let ends = self.text.match_indices(['\r', '\n']).filter(|(at, _)| !self.text[*at..].starts_with("\r\n"));
        std::iter::once(0).chain(ends.map(|(at, _)| at + 1))
    }

    /// The byte offset of a position of the protocol.
    pub(crate) fn offset(&self, position: &Value) -> usize {
        let [line, column] = ["line", "character"].map(|name| position[name].as_u64().unwrap_or(0) as usize);
        let start = self.line_starts().nth(line).unwrap_or(self.text.len());
        let line = self.text[start..].split(['\r', '\n']).next().unwrap_or_default();
        let mut units = 0;
        let is_past = |(_, letter): &(usize, char)| {
            units += letter.len_utf16();
            units > column
        };
        start + line.char_indices().find(is_past).map_or(line.len(), |(at, _)| at)
    }

    /// The bytes `span` as a range of the protocol.
    pub(crate) fn range(&self, span: Range<usize>) -> Value {
        let position = |offset: usize| {
            let offset = self.text.floor_char_boundary(offset);
            let starts = self.line_starts().take_while(|start| *start <= offset);
            let (line, start) = starts.enumerate().last().unwrap_or_default();
            json!({ "line": line, "character": self.text[start..offset].encode_utf16().count() })
        };
        json!({ "start": position(span.start), "end": position(span.end) })
    }
}
