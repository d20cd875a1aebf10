//! Splits a file into lines and JSON values, and passes each to the reader of its format.
//!
//! A line or record that cannot be parsed is counted and skipped. A syntax error makes the whole file fail only if no
//! complete line or value was read, as when the file is a single JSON document.

mod json;
mod json_recognition;
mod record_dispatch;
mod stream;
#[cfg(test)]
mod tests;

use std::io::Read;

use flate2::read::MultiGzDecoder;
pub(crate) use json::{Node, Problem};
use record_dispatch::Records;
use stream::MAX_SKIPPED;
pub(crate) use stream::{Fault, Stream};

use crate::error::ReadError;
use crate::{FileReport, ReadOptions, Telemetry, logs, metrics};

const GZIP: &[u8] = &[0x1f, 0x8b];
const BOM: &[u8] = "\u{feff}".as_bytes();
/// The number of bytes at the start of a file in which the header of a CSV export must be.
const EXPORT_START: usize = 1 << 16;
/// The maximum size of a CSV export, in bytes.
const EXPORT_MAX: usize = 256 << 20;

pub(crate) fn is_telemetry(file: &str, start: &[u8]) -> bool {
    if start.starts_with(GZIP) {
        return true;
    }
    let text = String::from_utf8_lossy(start.strip_prefix(BOM).unwrap_or(start));
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n").into() };
    let text = text.trim_start();
    if starts_json(text.as_bytes()) {
        return !is_configuration(text);
    }
    let is_line = |line: &str| logs::is_line(line.trim()) || metrics::is_line(line.trim());
    // Strip the number or date that log rotation appends, so that the real file extension can be checked.
    let file = file.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.' || letter == '-');
    [".log", ".jsonl", ".ndjson"].iter().any(|ending| file.ends_with(ending))
        || metrics::export_header(text).is_some()
        || text.lines().filter(|line| !line.starts_with('#')).take(20).any(is_line)
        || text.lines().skip(1).take(1).any(|line| json_recognition::has_trace_key(line.as_bytes()))
}

/// Whether JSON is a Kubernetes object, a list of them or a Compose file. Only the outermost keys count, because
/// telemetry can have the same words in its labels.
fn is_configuration(text: &str) -> bool {
    let mut bytes = text.trim_start_matches(['[', ' ', '\t', '\r', '\n']).as_bytes();
    let mut is_found = false;
    // Ignore parse errors: the text is only the start of the file, so the JSON is usually cut off.
    let _ = Stream::new(&mut bytes).object(&mut |stream, key| {
        is_found |= match key {
            "apiVersion" => text.contains("\"kind\"") || text.contains("\"items\""),
            "items" => text.contains("\"apiVersion\""),
            "services" => stream.peek() == Some(b'{'),
            _ => false,
        };
        stream.skip()
    });
    is_found
}

/// Whether text starts like an object or an array of records, as opposed to a log line such as `[2025-10-10] GET`.
fn starts_json(bytes: &[u8]) -> bool {
    let second = bytes.iter().skip(1).find(|byte| !byte.is_ascii_whitespace());
    matches!((bytes.first(), second), (Some(b'{'), _) | (Some(b'['), Some(b'{' | b'[' | b']') | None))
}

pub(crate) fn read(
    telemetry: &mut Telemetry,
    file: &str,
    input: &mut dyn Read,
    options: &ReadOptions,
) -> Result<FileReport, ReadError> {
    let mut start = Vec::new();
    (&mut *input).take(2).read_to_end(&mut start).map_err(|error| ReadError::Io { file: file.to_owned(), error })?;
    let mut input = start.as_slice().chain(input);
    let input: &mut dyn Read = if start == GZIP { &mut MultiGzDecoder::new(input) } else { &mut input };
    let records = Records::new(telemetry, file, options);
    File { name: file, stream: Stream::new(input), records, complete: 0, has_json_lines: false, fault: None }.read()
}

struct File<'a> {
    name: &'a str,
    stream: Stream<'a>,
    records: Records<'a>,
    /// The number of text lines and top-level JSON values that were read completely and recognised.
    complete: u64,
    /// Whether the last complete JSON value was on one line.
    has_json_lines: bool,
    /// The first JSON parse error in the file, as its kind and as the error to report.
    fault: Option<(Problem, ReadError)>,
}

impl File<'_> {
    fn read(mut self) -> Result<FileReport, ReadError> {
        self.export();

        let mut first = None;
        while self.records.error.is_none() && self.stream.peek().is_some() {
            if self.stream.ahead(BOM.len()) == BOM {
                self.stream.advance(BOM.len());
                continue;
            }
            let line = self.stream.position().0;
            self.records.line = line;
            let start = self.stream.ahead(256);
            if first.is_none() && !start.starts_with(b"#") {
                first = Some((line, describe(start)));
            }
            if starts_json(start) { self.json(line) } else { self.text(line) }
        }
        let file = self.name.to_owned();
        let is_truncated = self.stream.is_truncated();
        if is_truncated && self.records.report.broken == 0 {
            self.records.broken(self.stream.position().0);
        }
        self.records.finish();
        let Records { report, error, unsupported, has_reply, .. } = self.records;
        let is_empty = report.count == 0 && !has_reply;
        if let Some(error) = self.stream.error.filter(|_| is_empty || !is_truncated) {
            return Err(ReadError::Io { file, error });
        }
        let is_fatal = |problem| self.complete == 0 && (is_empty || problem != Problem::CutOff);
        let fault = self.fault.filter(|(problem, _)| is_fatal(*problem)).map(|(_, error)| error);
        if let Some(error) = error.or(fault) {
            return Err(error);
        }
        if !is_empty {
            return Ok(report);
        }
        let (line, found) = first.unwrap_or((1, "an empty file"));
        Err(match unsupported {
            Some(message) => ReadError::Unsupported { file, message },
            None => ReadError::UnknownFormat { file, line, found },
        })
    }

    /// Consumes the whole file if it is a CSV export.
    fn export(&mut self) {
        let start = self.stream.ahead(EXPORT_START);
        let text = String::from_utf8_lossy(start).replace('\r', "\n");
        if starts_json(start) || metrics::export_header(text.trim_start_matches(['\n', '\u{feff}'])).is_none() {
            return;
        }

        let mut bytes = self.stream.ahead(EXPORT_MAX + 1).to_vec();
        self.stream.advance(bytes.len());
        let file = self.name.to_owned();
        if bytes.len() > EXPORT_MAX {
            let message = format!("the export exceeds the limit of {} MiB; export a shorter period", EXPORT_MAX >> 20);
            self.records.error = Some(ReadError::Unsupported { file, message });
            return;
        }
        // The last line of a truncated file may end in the middle of a number.
        if self.stream.is_truncated() {
            bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        }

        match gameday_files::text::decode(bytes) {
            Ok(text) => {
                if let Some(header) = metrics::export_header(&text) {
                    self.records.export(&text, &header);
                }
            }
            Err(error) => self.records.error = Some(ReadError::Io { file, error }),
        }
    }

    fn text(&mut self, line: u64) {
        if !self.try_text() {
            self.records.broken(line);
            self.skip_line(line);
        }
    }

    /// Consumes the line if a reader recognises it.
    fn try_text(&mut self) -> bool {
        let Some(length) = self.stream.peek_line().map(<[u8]>::len) else { return false };
        // Reject the last line of a truncated file: it may end in the middle of a number and parse to a wrong value.
        if self.stream.is_truncated() && self.stream.ahead(length + 1).len() == length {
            return false;
        }
        let bytes = self.stream.ahead(length);
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Into::into);
        let is_known = self.records.line(text.trim());
        if is_known {
            self.complete += u64::from(!text.starts_with('#'));
            self.stream.advance(length);
        }
        is_known
    }

    fn skip_line(&mut self, line: u64) {
        if !self.stream.skip_line() {
            let too_long = || ReadError::LongLine { file: self.name.to_owned(), line, limit_mib: MAX_SKIPPED >> 20 };
            let fault = self.fault.take().filter(|_| self.complete == 0);
            self.records.error = Some(fault.map_or_else(too_long, |(_, error)| error));
        }
    }

    fn json(&mut self, line: u64) {
        // Detect a truncated line in a JSON Lines file, so that the next line is not parsed as its continuation.
        let is_cut = self.has_json_lines
            && self.stream.position().1 == 1
            && self.stream.peek_line().is_some_and(|text| matches!(text.trim_ascii(), [_, .., b':' | b',' | b'[']));
        let result = match self.records.small_record(&mut self.stream) {
            Ok(Some(is_known)) => Ok(is_known),
            Err(_) if self.try_text() => return,
            _ if is_cut => Ok(false),
            Err(_) if self.complete > 0 && self.stream.peek_line().is_some_and(|text| text.len() > 2) => Ok(false),
            Ok(None) | Err(_) => self.records.streamed(&mut self.stream),
        };
        match result {
            Ok(true) => (self.complete, self.has_json_lines) = (self.complete + 1, self.stream.position().0 == line),
            Ok(false) => {
                self.records.broken(line);
                self.skip_line(line);
            }
            Err(fault) => self.recover(fault, line),
        }
    }

    /// Records a parse error in the JSON value that starts on `first_line`, and skips to where the next value may
    /// start.
    fn recover(&mut self, fault: Fault, first_line: u64) {
        self.stream.advance(fault.ahead);
        let (line, column) = self.stream.position();
        let error = ReadError::Json { file: self.name.to_owned(), line, column, problem: fault.problem };
        self.fault.get_or_insert((fault.problem, error));
        self.records.broken(if column == 1 { line - u64::from(line > first_line) } else { line });
        if line == first_line || column > 1 {
            self.skip_line(line);
        }
        while line > first_line
            && self.records.error.is_none()
            && matches!(self.stream.ahead(1), [b' ' | b'\t' | b'\r' | b'\n' | b'"' | b'}' | b']'])
        {
            self.skip_line(line);
        }
    }
}

/// The kind of content that starts with `start`, for an error message. A quote could show a secret.
fn describe(start: &[u8]) -> &'static str {
    let text = String::from_utf8_lossy(start);
    if text.contains(|letter: char| letter.is_control() && !letter.is_whitespace() && letter != '\u{1b}') {
        return "binary data";
    }
    if starts_json(start) { "JSON of another kind" } else { "other text" }
}
