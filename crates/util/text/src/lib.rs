//! Reads the files that people type, as editors save them: configuration, PEM, passwords, tokens,
//! workloads and SQL. [`quote`] writes the words of commands that they copy.
//!
//! A file is UTF-8 with or without a byte order mark, or UTF-16 with one. Its lines end
//! in LF, CRLF or CR. Data, such as the value of a key, is never read through this crate.
//!
//! # Invariants
//! - The same text gives the same result, however it was saved.
//! - No other encoding is guessed: [`decode`] reports the line, and [`decode_lossy`] marks the place.
//!
//! # Tests
//! At the end of each file.

mod shell;

pub use shell::{is_hidden, quote};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The maximum size of a file, in bytes: far more than anyone types, and a bound if the path leads
/// to a device or a database by mistake.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Reads a whole file; see [`decode`].
///
/// # Errors
/// The file cannot be read, is larger than [`FILE_BYTES_MAX`], or is not text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Reads `input` to its end, for example stdin; see [`decode`].
///
/// # Errors
/// The same as [`read`].
pub fn read_from(input: impl Read) -> io::Result<String> {
    decode(&read_bytes(input)?)
}

/// Reads a whole file whose comments may have any encoding; see [`decode_lossy`].
///
/// # Errors
/// The file cannot be read, is larger than [`FILE_BYTES_MAX`], or has a zero byte.
pub fn read_lossy(path: impl AsRef<Path>) -> io::Result<String> {
    let text = decode_lossy(&read_bytes(File::open(path)?)?);
    refuse_zero_bytes(&text)?;
    Ok(text)
}

/// Reads a password or a token: the whole file without the line ends at its end. Spaces are kept.
///
/// # Errors
/// The same as [`read`].
pub fn read_secret(path: impl AsRef<Path>) -> io::Result<String> {
    decode_secret(&read_bytes(File::open(path)?)?)
}

/// Returns the text without a byte order mark, and with LF for every line end.
///
/// # Errors
/// `InvalidData` with the number of the first line that is neither UTF-8 nor UTF-16, or for a zero byte.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    Ok(with_line_feeds(&characters(bytes)?))
}

/// Like [`decode`], but puts U+FFFD for what is not valid. For formats whose syntax is ASCII, so that
/// a comment in Latin-1 does no harm.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> String {
    with_line_feeds(&characters_lossy(bytes).0)
}

fn decode_secret(bytes: &[u8]) -> io::Result<String> {
    Ok(characters(bytes)?.trim_end_matches(['\r', '\n']).to_owned())
}

fn read_bytes(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        let text = format!("it has more than {} MiB: is it the right file?", FILE_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

fn characters(bytes: &[u8]) -> io::Result<String> {
    let (text, is_valid) = characters_lossy(bytes);
    refuse_zero_bytes(&text)?;
    if is_valid {
        return Ok(text);
    }
    let before = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
    let line = with_line_feeds(before).matches('\n').count() + 1;
    let text = format!("line {line} is neither UTF-8 nor UTF-16: save the file as UTF-8");
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

/// Returns the text without byte order marks at its start, and whether all of it was valid.
fn characters_lossy(bytes: &[u8]) -> (String, bool) {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (text.trim_start_matches(BYTE_ORDER_MARK).to_owned(), !has_errors)
}

/// UTF-16 without a mark can be valid UTF-8, and would be another password.
fn refuse_zero_bytes(text: &str) -> io::Result<()> {
    if text.contains('\0') {
        let text =
            "it has zero bytes, as UTF-16 without a byte order mark has: save the file as UTF-8";
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    Ok(())
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns `text`, whose lines end in LF, in every form that this crate reads. For the tests of readers.
#[doc(hidden)]
#[must_use]
pub fn saved_forms(text: &str) -> Vec<Vec<u8>> {
    let mut forms = Vec::new();
    for line_end in ["\n", "\r\n", "\r"] {
        let plain = text.replace('\n', line_end);
        let marked = format!("{BYTE_ORDER_MARK}{plain}");
        forms.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
        forms.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
        forms.extend([marked.into_bytes(), plain.into_bytes()]);
    }
    forms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_text_is_read_however_it_was_saved() {
        for text in ["", "a", "name: é\n\n# 🔑\nb\n"] {
            for bytes in saved_forms(text) {
                assert_eq!(decode(&bytes).unwrap(), text, "{bytes:?}");
                assert_eq!(decode_lossy(&bytes), text, "{bytes:?}");
            }
        }
        assert_eq!(decode(b"\xff\xfea\0\r\0\n\0").unwrap(), "a\n", "as PowerShell writes it");
    }

    #[test]
    fn a_secret_loses_only_the_line_ends_at_its_end() {
        for text in [" a b:é ", " a b:é \n", " a b:é \n\n"] {
            for bytes in saved_forms(text) {
                assert_eq!(decode_secret(&bytes).unwrap(), " a b:é ", "{bytes:?}");
            }
        }
        assert_eq!(decode_secret(b"a\rb\n").unwrap(), "a\rb");
    }

    #[test]
    fn another_encoding_is_reported_with_its_line() {
        for bytes in [&b"a\r\nb\xe9\r\n"[..], b"\xff\xfe\n\0\x00\xd8", b"\xff\xfe\n\0a"] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.starts_with("line 2 is neither"), "{bytes:?}: {error}");
        }
        assert_eq!(decode_lossy(b"# caf\xe9\ra"), "# caf\u{fffd}\na");
    }

    #[test]
    fn utf_16_without_a_mark_is_refused_by_name() {
        for bytes in [&b"a\0\n\0"[..], b"\0a\0\n", b"\xe9\0"] {
            let error = decode_secret(bytes).unwrap_err().to_string();
            assert!(error.contains("UTF-16 without a byte order mark"), "{bytes:?}: {error}");
        }
    }

    #[test]
    fn endless_input_is_refused() {
        assert_eq!(read_from(io::repeat(b'a')).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }
}
