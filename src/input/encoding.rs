//! Decodes text files: UTF-8, or UTF-16 with a byte order mark.

use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context as _;
use encoding_rs::{Encoding, UTF_8};

/// Reads a text file.
///
/// # Errors
/// Fails if the file cannot be read or decoded.
pub(crate) fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Reads a text file, or standard input if `file` is `-`.
///
/// # Errors
/// Fails if the input cannot be read or decoded. The error names the file.
pub(crate) fn read_file_or_stdin(file: &str) -> anyhow::Result<String> {
    if file != "-" {
        return read(file).with_context(|| format!("cannot read `{file}`"));
    }
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    decode(&bytes).context("cannot read standard input")
}

/// Decodes the content of a text file, and removes its byte order mark.
///
/// # Errors
/// Fails if the bytes are neither UTF-8 nor UTF-16. The error names the line.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<String> {
    match UTF_8.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (text, encoding, true) => Err(decoding_error(bytes, &text, encoding)),
    }
}

/// Describes the first invalid byte. `text` has U+FFFD in its place.
fn decoding_error(bytes: &[u8], text: &str, encoding: &Encoding) -> io::Error {
    let (valid, cause) = match bytes.utf8_chunks().next() {
        Some(chunk) if encoding == UTF_8 => {
            let cause = format!("byte 0x{:02X} is not valid UTF-8", chunk.invalid()[0]);
            (chunk.valid(), cause)
        }
        _ => {
            let valid = text.split('\u{fffd}').next().unwrap_or_default();
            (valid, "the text is not valid UTF-16".to_owned())
        }
    };
    let line = valid.split('\n').count();
    let message = format!("line {line}: {cause}; save the file as UTF-8");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Encodes a text as Windows PowerShell's `>` does.
#[cfg(test)]
pub(crate) fn encode_like_powershell(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::yaml;

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_removed() {
        let text = "name: Jörg 🙂\n";
        let marked = format!("\u{feff}{text}");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [little, big, marked.into_bytes(), text.into()] {
            assert_eq!(decode(&bytes).unwrap(), text);
        }
    }

    #[test]
    fn yaml_in_utf16_without_a_byte_order_mark_is_rejected() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let saved = "# Shop\nauth: required\n".encode_utf16();
            let bytes: Vec<u8> = saved.flat_map(order).collect();
            assert!(yaml::parse_configuration(&decode(&bytes).unwrap()).is_err());
        }
    }

    #[test]
    fn a_decoding_error_names_the_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(
            error(b"a: 1\n# J\xf6rg\n"),
            "line 2: byte 0xF6 is not valid UTF-8; save the file as UTF-8"
        );
        assert!(error(b"\xff\xfe\n\0\0\xd8a\0").starts_with("line 2: the text is not valid"));
        assert!(error(b"\xff\xfea\0b").starts_with("line 1: the text is not valid"));
    }
}
