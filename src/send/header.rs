//! Parses `--header` and similar flags. A header can contain a credential, so no error quotes it.

use std::ffi::{OsStr, OsString};

use clap::builder::TypedValueParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};
use http::{HeaderName, HeaderValue};

/// Parses a header given as `name: value` or `name=value`. A plain function cannot be the parser,
/// because clap adds the rejected value to the function's error.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeaderParser;

impl TypedValueParser for HeaderParser {
    type Value = (String, String);

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Self::Value, clap::Error> {
        parse_header(value).map_err(|reason| {
            let flag = arg.and_then(Arg::get_long).unwrap_or("header");
            let message = format!("invalid value for '--{flag}': {reason}");
            command.clone().error(ErrorKind::ValueValidation, message)
        })
    }
}

fn parse_header(text: &OsStr) -> Result<(String, String), &'static str> {
    let text = text.to_str().ok_or("the header is not valid UTF-8")?;
    let (name, value) = text
        .split_once([':', '='])
        .ok_or("expected `name: value`, such as 'authorization: Bearer TOKEN'")?;

    let name = HeaderName::from_bytes(name.trim().as_bytes()).or(Err(
        "the text before the first `:` or `=` is not a valid header name",
    ))?;
    // Without quotes, the shell splits off the credential, and a later error would quote it.
    let is_scheme = |scheme: &str| value.eq_ignore_ascii_case(scheme);
    if value.is_empty() || is_scheme("bearer") || is_scheme("basic") {
        return Err(
            "the header has no value; put quotes around it, as in 'authorization: Bearer TOKEN'",
        );
    }
    let value = value.trim();
    if HeaderValue::from_str(value).is_err() {
        return Err("the header's value contains a control character");
    }
    Ok((name.as_str().to_owned(), value.to_owned()))
}

/// Removes an unexpected word from `error` if `arguments` has a header flag. The word may be a part
/// of an unquoted header.
pub(crate) fn hide_stray_argument(
    mut error: clap::Error,
    arguments: impl IntoIterator<Item = OsString>,
) -> clap::Error {
    let context = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => return error,
    };

    let is_flag =
        matches!(error.get(context), Some(ContextValue::String(it)) if it.starts_with('-'));
    if !is_flag && arguments.into_iter().any(|it| is_header_flag(&it)) {
        error.insert(context, ContextValue::String("<hidden>".to_owned()));
    }
    error
}

fn is_header_flag(argument: &OsStr) -> bool {
    let argument = argument.to_string_lossy();
    let flag = argument.split('=').next().unwrap_or_default();
    flag.starts_with("--") && flag.ends_with("-header")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the error that `takt` prints for the words of `command` followed by `rest`.
    fn error_for(command: &str, rest: &[&str]) -> String {
        let mut arguments = vec![OsString::from("takt")];
        arguments.extend(command.split(' ').map(OsString::from));
        arguments.extend(rest.iter().copied().map(OsString::from));

        let parsed = crate::help::build_command().try_get_matches_from(&arguments);
        hide_stray_argument(parsed.unwrap_err(), arguments).to_string()
    }

    #[test]
    fn a_header_is_split_at_its_first_separator() {
        for (text, name, value) in [
            ("Authorization: Basic YQ==", "authorization", "Basic YQ=="),
            ("x-key=a:", "x-key", "a:"),
            ("x-key: ", "x-key", ""),
        ] {
            let expected = (name.to_owned(), value.to_owned());
            assert_eq!(parse_header(OsStr::new(text)), Ok(expected));
        }
    }

    #[test]
    fn no_error_quotes_a_header() {
        for command in [
            "send --header",
            "demo --header",
            "query --header",
            "query tags --header",
            "sampling --header",
            "canary --header",
            "migrate compare --tempo-header",
            "migrate compare --takt-header",
        ] {
            for header in ["Bearer s3cret", "Basic s3cret==", "x-key: s3cret\nb"] {
                let error = error_for(command, &[header]);
                assert!(error.contains("invalid value for '--"), "{error}");
                assert!(!error.contains("s3cret"), "{error}");
            }
        }

        let unquoted = error_for("canary --header", &["x-key:a", "s3cret"]);
        assert!(unquoted.contains("'<hidden>'"), "{unquoted}");
        assert!(!unquoted.contains("s3cret"), "{unquoted}");

        // `send` would take the second word for a file, and name it in its error.
        for start in ["x-key:", "authorization=Bearer"] {
            let unquoted = error_for("send --header", &[start, "s3cret"]);
            assert!(unquoted.contains("put quotes around it"), "{unquoted}");
            assert!(!unquoted.contains("s3cret"), "{unquoted}");
        }
    }

    #[test]
    fn other_unexpected_arguments_are_named() {
        assert!(error_for("canary", &["stray"]).contains("'stray'"));
        assert!(error_for("canary --header a=b", &["--stray"]).contains("'--stray'"));
    }
}
