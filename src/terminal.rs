//! Keeps text from senders, servers and files from controlling the user's terminal, and keeps
//! credentials out of standard error. The submodules format tables and numbers for all commands.
//!
//! Commands print such text through [`stdout`] and [`stderr`], and the log formats it with
//! [`EscapedFields`]. Text that must stay on one line, such as a table cell, also needs
//! [`escape_for_terminal`].

pub(crate) mod screen;
pub(crate) mod table;
pub(crate) mod units;

use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::io::{self, IsTerminal as _};
use std::process::ExitCode;

use takt_model::mask_credentials;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// The control characters that the output of a command may contain.
pub(crate) const LAYOUT_CHARACTERS: &str = "\n\t";

/// Returns standard output, with control characters escaped.
pub(crate) fn stdout() -> EscapingWriter<io::Stdout> {
    EscapingWriter(io::stdout())
}

/// Returns standard error, with credentials masked and control characters escaped.
pub(crate) fn stderr() -> EscapingWriter<MaskingWriter<io::Stderr>> {
    EscapingWriter(masked_stderr())
}

/// Returns standard error with credentials masked, for text that is already escaped.
pub(crate) fn masked_stderr() -> MaskingWriter<io::Stderr> {
    MaskingWriter(io::stderr())
}

/// Prints clap's error or help, and returns the exit code. Both can quote an argument or a
/// variable, which may be a misplaced credential.
pub(crate) fn print_usage(error: &clap::Error) -> ExitCode {
    let text = error.render().to_string();
    let masked = mask_credentials(&text);
    let _unwritten = if masked == text {
        // Only clap can print the text in colour.
        error.print()
    } else if error.use_stderr() {
        io::Write::write_all(&mut stderr(), masked.as_bytes())
    } else {
        io::Write::write_all(&mut stdout(), masked.as_bytes())
    };
    u8::try_from(error.exit_code()).map_or(ExitCode::FAILURE, ExitCode::from)
}

/// Prints text that may be a YAML or CSV document. Escapes would change its values, so a file or a
/// pipe gets none.
pub(crate) fn print_document(text: &str) -> io::Result<()> {
    match io::stdout().is_terminal() {
        true => io::Write::write_all(&mut stdout(), text.replace("\r\n", "\n").as_bytes()),
        false => io::Write::write_all(&mut io::stdout(), text.as_bytes()),
    }
}

/// A writer that escapes the characters that a terminal may interpret, except
/// [`LAYOUT_CHARACTERS`]. It uses JSON's escapes, so JSON keeps its value. Each write must consist
/// of whole UTF-8 characters.
#[derive(Debug)]
pub(crate) struct EscapingWriter<W>(W);

impl<W: io::Write> io::Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let escaped = json_escape_controls(&String::from_utf8_lossy(bytes), LAYOUT_CHARACTERS);
        self.0.write_all(escaped.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A writer that masks credentials. It finds only those that are within one write.
#[derive(Debug)]
pub(crate) struct MaskingWriter<W>(W);

impl<W: io::Write> io::Write for MaskingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        self.0.write_all(mask_credentials(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Formats the fields of the text log. It also escapes line breaks, so that a value cannot forge a
/// log line.
#[derive(Debug)]
pub(crate) struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape_for_terminal(&text, ""))
    }
}

/// Whether a terminal may interpret a character: control characters, and those that change the direction of text.
pub(crate) fn is_terminal_control(c: char) -> bool {
    let turns_text = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || turns_text
}

/// Escapes the characters that a terminal would interpret or that would break a table row, except those in `except`.
///
/// Names and labels can contain such characters.
pub(crate) fn escape_for_terminal<'a>(cell: &'a str, except: &str) -> Cow<'a, str> {
    let is_harmful = |c: char| is_terminal_control(c) && !except.contains(c);
    if !cell.contains(is_harmful) {
        return Cow::Borrowed(cell);
    }
    let shown = cell.chars().map(|c| match is_harmful(c) {
        true => c.escape_default().to_string(),
        false => c.to_string(),
    });
    Cow::Owned(shown.collect())
}

/// Escapes the characters that a terminal may interpret with JSON's `\u` syntax, except those in `except`.
pub(crate) fn json_escape_controls(text: &str, except: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_terminal_control(c) && !except.contains(c) {
            let _infallible = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use serde_json::{Value, json};

    use super::{EscapedFields, EscapingWriter, is_terminal_control};

    const HOSTILE: &str = "\u{1b}[2J\r\n\u{7f}\u{9b}\u{202e}\u{2066}é";

    #[test]
    fn json_output_has_no_control_characters_and_keeps_its_value() {
        let value = json!({ HOSTILE: [HOSTILE] });
        let mut out = EscapingWriter(Vec::<u8>::new());
        write!(out, "{value:#}").unwrap();

        let text = String::from_utf8(out.0).unwrap();
        assert!(
            !text.replace('\n', "").contains(is_terminal_control),
            "{text:?}"
        );
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn a_log_line_has_no_control_characters() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .fmt_fields(EscapedFields)
            .with_writer(file.reopen().unwrap())
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(service = %HOSTILE, "rejected {HOSTILE}");
        });

        let log = std::fs::read_to_string(file.path()).unwrap();
        assert!(log.contains("service=") && log.contains("[2J"), "{log:?}");
        assert!(!log.trim_end().contains(is_terminal_control), "{log:?}");
    }
}
