//! Decodes text files in the encodings that editors, shells and spreadsheets write: UTF-8, UTF-16 and Windows-1252.

use std::io;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

/// Reads a file with [`decode`].
///
/// # Errors
///
/// If the file cannot be read, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    decode(std::fs::read(path)?)
}

/// Decodes the encoding that a byte-order mark names, or else UTF-8 if that is valid, or else Windows-1252. Removes the
/// mark, and ends each line with `\n`.
///
/// ```
/// assert_eq!(gameday_files::text::decode(b"\xff\xfea\0\r\0\n\0".to_vec())?, "a\n");
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
///
/// If the bytes are not text, or are not in the encoding that their mark names.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let unmarked = if str::from_utf8(&bytes).is_ok() { UTF_8 } else { WINDOWS_1252 };
    let (text, encoding, is_malformed) = unmarked.decode(&bytes);
    if is_malformed {
        return Err(invalid(&format!("it is not valid {}", encoding.name())));
    }
    if text.contains('\0') {
        return Err(invalid("it is not a text file, or is UTF-16 without a byte-order mark"));
    }
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text.into_owned() })
}

/// Whether a file that starts with these bytes is UTF-16. Such a file must go through [`decode`] before it is split
/// into lines.
pub fn is_utf16(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_some_and(|(encoding, _)| encoding != UTF_8)
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}
