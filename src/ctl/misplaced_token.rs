//! Rejects a token in the place of a name, which Takt would store in its history and print.

use std::ffi::OsStr;

use anyhow::{Result, ensure};
use clap::ArgMatches;
use takt_model::MASK;
use takt_policy::secret::TokenSecret;

/// A pattern can search for a leaked token, and a missing token file has its own error.
const UNCHECKED_ARGUMENTS: [&str; 2] = ["pattern", "token_file"];
/// The commands that remove a resource which already has such a name.
const UNCHECKED_COMMANDS: [&str; 2] = ["delete", "remove"];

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
