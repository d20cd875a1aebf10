//! A buffered reader of lines and JSON values, which keeps only the current record of a file in memory.

use std::io::{BufRead, ErrorKind, Read};

use super::json::{self, MAX_DEPTH, Node, Problem, Token};

/// The maximum size in bytes of a text line, and of a JSON object that is parsed whole instead of streamed.
pub(super) const MAX_LINE: usize = 1 << 20;
/// The maximum size in bytes of one JSON record, such as a span or a metric series.
pub(super) const MAX_RECORD: usize = 8 << 20;
/// The maximum length in bytes of an unusable line that is skipped. A longer line makes the file fail.
pub(super) const MAX_SKIPPED: usize = 64 << 20;
/// The least number of bytes that are read at once.
const CHUNK: usize = 128 << 10;

/// A JSON parse error, with its offset in bytes from the current position of the stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fault {
    pub(super) problem: Problem,
    pub(super) ahead: usize,
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Self {
        Fault { problem, ahead: 0 }
    }
}

pub(crate) struct Stream<'a> {
    input: &'a mut dyn Read,
    buffer: Vec<u8>,
    at: usize,
    is_at_end: bool,
    /// Whether lines end in a carriage return alone; `None` before the first bytes are read.
    has_bare_returns: Option<bool>,
    /// The error that ended the input.
    pub(super) error: Option<std::io::Error>,
    tokens: Vec<Token>,
    /// The buffer offset up to which `line` and `column` have been counted. Both count from 1.
    counted: usize,
    line: u64,
    column: u64,
    /// The number of JSON arrays and objects that are currently open.
    depth: usize,
}

impl<'a> Stream<'a> {
    pub(super) fn new(input: &'a mut dyn Read) -> Self {
        let buffer = Vec::new();
        let tokens = Vec::new();
        Stream {
            input,
            buffer,
            at: 0,
            is_at_end: false,
            has_bare_returns: None,
            error: None,
            tokens,
            counted: 0,
            line: 1,
            column: 1,
            depth: 0,
        }
    }

    /// Reads more input into the buffer, enough to at least double the number of unconsumed bytes. Returns false at the
    /// end of the input.
    fn fill(&mut self) -> bool {
        if self.is_at_end {
            return false;
        }
        self.position();
        self.buffer.drain(..self.at);
        (self.at, self.counted) = (0, 0);
        let before = self.buffer.len();
        let wanted = before.max(CHUNK);
        self.buffer.reserve(wanted);
        self.error = (&mut *self.input).take(wanted as u64).read_to_end(&mut self.buffer).err();
        self.is_at_end = self.error.is_some() || self.buffer.len() < before + wanted;
        let new = &mut self.buffer[before..];
        let count = |wanted: u8| new.iter().filter(|byte| **byte == wanted).count();
        if *self.has_bare_returns.get_or_insert_with(|| count(b'\r') > 2 * count(b'\n')) {
            new.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        }
        self.buffer.len() > before
    }

    /// Whether the input is a compressed file that lacks its end.
    pub(super) fn is_truncated(&self) -> bool {
        self.error.as_ref().is_some_and(|error| error.kind() == ErrorKind::UnexpectedEof)
    }

    /// The line and column of the next byte.
    pub(crate) fn position(&mut self) -> (u64, u64) {
        let passed = &self.buffer[self.counted..self.at];
        let count = |chunk: &[u8]| chunk.iter().fold(0_u8, |sum, byte| sum + u8::from(*byte == b'\n'));
        let lines: u64 = passed.chunks(128).map(|chunk| u64::from(count(chunk))).sum();
        if lines == 0 {
            self.column += passed.len() as u64;
        } else {
            self.line += lines;
            self.column = 1 + passed.iter().rev().take_while(|byte| **byte != b'\n').count() as u64;
        }
        self.counted = self.at;
        (self.line, self.column)
    }

    /// The next `count` bytes, or all that are left.
    pub(super) fn ahead(&mut self, count: usize) -> &[u8] {
        while self.buffer.len() - self.at < count && self.fill() {}
        &self.buffer[self.at..self.buffer.len().min(self.at + count)]
    }

    pub(super) fn advance(&mut self, count: usize) {
        self.at = self.buffer.len().min(self.at + count);
    }

    /// Skips white space, and returns the next byte.
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            match self.buffer.get(self.at).copied() {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.at += 1,
                Some(byte) => return Some(byte),
                None if self.fill() => {}
                None => return None,
            }
        }
    }

    /// The rest of the line without its newline; `None` if it is longer than [`MAX_LINE`].
    pub(super) fn peek_line(&mut self) -> Option<&[u8]> {
        let length = loop {
            let rest = &self.buffer[self.at..];
            let length = line_length(rest);
            let available = rest.len();
            if length < available || length > MAX_LINE || !self.fill() {
                break length;
            }
        };
        (length <= MAX_LINE).then(|| &self.buffer[self.at..self.at + length])
    }

    /// Skips the rest of the line. Returns false if that is longer than [`MAX_SKIPPED`].
    pub(super) fn skip_line(&mut self) -> bool {
        let mut skipped = 0;
        while skipped <= MAX_SKIPPED {
            let length = line_length(&self.buffer[self.at..]);
            self.at += length;
            skipped += length;
            if self.at < self.buffer.len() || !self.fill() {
                self.advance(1);
                return true;
            }
        }
        false
    }

    /// Tokenises the next JSON value without consuming it, and returns its length in bytes.
    fn index(&mut self, limit: usize) -> Result<usize, Fault> {
        self.peek();
        loop {
            let bytes = &self.buffer[self.at..self.buffer.len().min(self.at + limit)];
            let is_at_limit = bytes.len() == limit;
            match json::parse(bytes, &mut self.tokens) {
                Ok(length) => return Ok(length),
                Err((Problem::CutOff, _)) if is_at_limit => return Err(Problem::TooLarge.into()),
                Err((Problem::CutOff, _)) if self.fill() => {}
                Err((problem, ahead)) => return Err(Fault { problem, ahead }),
            }
        }
    }

    /// The next value, if it has at most [`MAX_LINE`] bytes.
    pub(super) fn peek_value(&mut self) -> Result<Node<'_>, Fault> {
        self.index(MAX_LINE)?;
        Ok(Node::root(&self.buffer[self.at..], &self.tokens))
    }

    /// Consumes the next JSON value, which must have at most [`MAX_RECORD`] bytes.
    pub(crate) fn value(&mut self) -> Result<Node<'_>, Fault> {
        let length = self.index(MAX_RECORD)?;
        self.at += length;
        Ok(Node::root(&self.buffer[self.at - length..], &self.tokens))
    }

    /// Skips a value of any size.
    pub(crate) fn skip(&mut self) -> Result<(), Fault> {
        match self.peek() {
            Some(b'{') => self.object(&mut |stream, _| stream.skip()),
            Some(b'[') => self.array(&mut |stream| stream.skip()),
            _ => self.value().map(|_| ()),
        }
    }

    /// Calls `element`, which must consume a value, for each element of an array. Any other value is skipped.
    pub(crate) fn array(&mut self, element: &mut dyn FnMut(&mut Self) -> Result<(), Fault>) -> Result<(), Fault> {
        if self.peek() == Some(b'[') { self.container(b']', element) } else { self.skip() }
    }

    /// Calls `entry`, which must consume a value, with each key of an object. Any other value is skipped.
    pub(crate) fn object(&mut self, entry: &mut dyn FnMut(&mut Self, &str) -> Result<(), Fault>) -> Result<(), Fault> {
        if self.peek() != Some(b'{') {
            return self.skip();
        }
        let mut key = String::new();
        self.container(b'}', &mut |stream| {
            stream.require(b'"', "a key in quotes")?;
            key.clear();
            key.push_str(&stream.value()?.text());
            stream.require(b':', "`:`")?;
            stream.at += 1;
            entry(stream, &key)
        })
    }

    fn require(&mut self, byte: u8, name: &'static str) -> Result<(), Problem> {
        if self.peek().ok_or(Problem::CutOff)? == byte { Ok(()) } else { Err(Problem::Expected(name)) }
    }

    fn container(&mut self, close: u8, item: &mut dyn FnMut(&mut Self) -> Result<(), Fault>) -> Result<(), Fault> {
        if self.depth >= MAX_DEPTH {
            return Err(Problem::TooDeep.into());
        }
        self.at += 1;
        let mut has_more = self.peek() != Some(close);
        while has_more {
            self.depth += 1;
            let result = item(self);
            self.depth -= 1;
            result?;
            match self.peek().ok_or(Problem::CutOff)? {
                b',' => self.at += 1,
                byte if byte == close => has_more = false,
                _ => return Err(json::separator(close).into()),
            }
        }
        self.at += 1;
        Ok(())
    }
}

/// Returns the number of bytes before the first newline, or the whole length if there is no newline.
fn line_length(bytes: &[u8]) -> usize {
    // Use `skip_until` for its fast search. It cannot fail on a slice.
    let length = { bytes }.skip_until(b'\n').unwrap_or(bytes.len());
    length - usize::from(bytes[..length].ends_with(b"\n"))
}
