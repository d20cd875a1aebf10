//! Turns a file into a stream of plain text, whatever its compression, encoding and line ends are.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;
use gameday_files::text::{decode, is_utf16};

use super::SNIFFED_BYTES;

/// The largest file in UTF-16. Such a file is converted in memory.
const UTF16_BYTES_MAX: u64 = 1 << 30;

/// The text of `input`, without a byte order mark. Each line ends with a line feed, the last one too.
pub(super) fn open<'a>(input: &'a mut dyn Read) -> Result<Box<dyn Read + 'a>, String> {
    let start = head(input)?;
    let is_compressed = start.starts_with(&[0x1f, 0x8b]);
    let whole = Cursor::new(start).chain(input);
    let mut input: Box<dyn Read + 'a> =
        if is_compressed { Box::new(MultiGzDecoder::new(whole)) } else { Box::new(whole) };

    let mut start = head(&mut input)?;
    if start.starts_with(b"PK\x03\x04") {
        return Err("it is a workbook or a ZIP archive; give the CSV or JSON file instead".to_owned());
    }
    if is_utf16(&start) {
        input.by_ref().take(UTF16_BYTES_MAX).read_to_end(&mut start).map_err(|error| error.to_string())?;
        if start.len() as u64 > UTF16_BYTES_MAX {
            return Err("it is too large for UTF-16; save it as UTF-8".to_owned());
        }
        start = decode(start).map_err(|error| error.to_string())?.into_bytes();
    } else if start.starts_with("\u{feff}".as_bytes()) {
        start.drain(..'\u{feff}'.len_utf8());
    }

    Ok(Box::new(LineFeeds { input: Cursor::new(start).chain(input).chain(&b"\n"[..]), is_after_return: false }))
}

/// Consumes the bytes by which a file is recognised.
pub(super) fn head(input: &mut dyn Read) -> Result<Vec<u8>, String> {
    let mut start = Vec::new();
    input.take(SNIFFED_BYTES).read_to_end(&mut start).map_err(|error| error.to_string())?;
    Ok(start)
}

/// Replaces CRLF and a lone CR with LF.
struct LineFeeds<R> {
    input: R,
    is_after_return: bool,
}

impl<R: Read> Read for LineFeeds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.input.read(buffer)?;
            if !self.is_after_return && !buffer[..length].contains(&b'\r') {
                return Ok(length);
            }

            let mut kept = 0;
            for index in 0..length {
                let byte = buffer[index];
                if !(self.is_after_return && byte == b'\n') {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
                self.is_after_return = byte == b'\r';
            }
            // A length of 0 would mean the end of the file.
            if kept > 0 || length == 0 {
                return Ok(kept);
            }
        }
    }
}
