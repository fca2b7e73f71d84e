//! Rejects a token in the place of a name. The server does that too, but `takt ctl` would print the
//! name in its own messages.

use std::ffi::OsStr;

use anyhow::{Result, ensure};
use clap::ArgMatches;
use takt_model::MASK;
use takt_policy::secret::TokenSecret;

use crate::input::yaml::{YamlNode, YamlValue};

/// A pattern can search for a leaked token, and a missing token file has its own error.
const UNCHECKED_ARGUMENTS: [&str; 2] = ["pattern", "token_file"];
/// The commands that remove a resource which already has such a name.
const UNCHECKED_COMMANDS: [&str; 2] = ["delete", "remove"];

/// The keys that identify a resource in a document for `takt ctl apply`.
const NAME_KEYS: [&str; 4] = ["name", "tenant", "user_configurable", "policy"];

/// Fails if a document for `takt ctl apply` has a token as a name.
pub(super) fn check_document(node: &YamlNode) -> Result<()> {
    let YamlValue::Map(entries) = &node.kind else {
        return Ok(());
    };
    for entry in entries {
        if let YamlValue::Text(text) = &entry.value.kind {
            ensure!(
                !NAME_KEYS.contains(&entry.key.as_str())
                    || TokenSecret::find_all(text).next().is_none(),
                "line {}: `{}` is the secret of a token; use a name instead",
                entry.key_position.line,
                entry.key
            );
        }
        check_document(&entry.value)?;
    }
    Ok(())
}

/// Fails if an argument of the command, or of its subcommand, is a token.
pub(super) fn check_arguments(matches: &ArgMatches) -> Result<()> {
    let ids = matches.ids().map(clap::Id::as_str);
    for id in ids.filter(|id| !UNCHECKED_ARGUMENTS.contains(id)) {
        let values = matches.try_get_raw(id).ok().flatten().into_iter().flatten();
        let mut texts = values.filter_map(OsStr::to_str);
        ensure!(
            texts.all(|text| TokenSecret::parse(text.trim()).is_none()),
            "the argument `{MASK}` is a token; to authenticate with it, put it in a file and pass `--token-file`"
        );
    }
    match matches.subcommand() {
        Some((name, inner)) if !UNCHECKED_COMMANDS.contains(&name) => check_arguments(inner),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::yaml::parse_documents;

    #[test]
    fn a_document_with_a_token_as_a_name_fails_without_repeating_it() {
        let secret = TokenSecret::from_random_bytes([7; 32]);
        let text = format!("kind: overrides\nscope: {{ tenant: {} }}", secret.reveal());

        let error = check_document(&parse_documents(&text).unwrap()[0]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "line 2: `tenant` is the secret of a token; use a name instead"
        );
    }
}
