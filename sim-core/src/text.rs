//! Decodes text files in the encodings that editors, shells and spreadsheets write: UTF-8, UTF-16 and Windows-1252.

use std::io;
use std::path::Path;

/// The characters of Windows-1252 from 0x80 to 0x9f. The others are those of Latin-1.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// Reads a file with [`decode`].
///
/// # Errors
///
/// If the file cannot be read, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    decode(std::fs::read(path)?)
}

/// Decodes UTF-8, UTF-16 or, if it is neither, Windows-1252. Removes a byte-order mark, and ends each line with `\n`.
///
/// ```
/// assert_eq!(sim_core::text::decode(b"\xff\xfea\0\r\0\n\0".to_vec())?, "a\n");
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
///
/// If the bytes are not text, or are UTF-16 that is cut off.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let mut text = match bytes[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] => utf16(&bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => utf16(&bytes, u16::from_be_bytes)?,
        _ => {
            String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().utf8_chunks().fold(String::new(), legacy))
        }
    };
    if text.contains('\0') {
        return Err(invalid("it is not a text file"));
    }
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

/// Whether a file that starts with these bytes is UTF-16. Such a file must go through [`decode`] before it is split
/// into lines.
pub fn is_utf16(start: &[u8]) -> bool {
    matches!(
        start,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..]
    )
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok().filter(|_| rest.is_empty()).ok_or_else(|| invalid("it is not valid UTF-16"))
}

fn legacy(mut text: String, chunk: std::str::Utf8Chunk<'_>) -> String {
    text.push_str(chunk.valid());
    let special = |byte: u8| WINDOWS_1252.chars().nth(usize::from(byte.checked_sub(0x80)?));
    text.extend(chunk.invalid().iter().map(|byte| special(*byte).unwrap_or(char::from(*byte))));
    text
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}
