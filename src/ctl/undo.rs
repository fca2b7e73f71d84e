//! `takt ctl undo`: previews the reversal of one change, and makes it after a confirmation.

use std::fmt::Write as _;

use anyhow::{Context as _, Result, bail};
use clap::{ArgMatches, FromArgMatches as _};
use prost_reflect::DynamicMessage;
use takt_control_wire::takt::admin::v1 as wire;

use super::call::AdminClient;
use super::schema::AdminSchema;
use super::show::{self, CtlOutputFormat};
use super::{CtlError, apply, text};
use crate::terminal::escape_for_terminal;

pub(super) const NOUN: &str = "undo";

/// Undo one change and keep all others: show the reverse change, ask for confirmation, then make it
#[derive(Debug, clap::Args)]
pub(super) struct UndoArgs {
    /// Revision of the change, as `takt ctl resource list-history` shows it.
    revision: u64,
    /// Show the reverse change without making it.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

/// Runs `takt ctl undo`.
///
/// # Errors
/// Fails if the change cannot be undone, the user does not confirm, or a request fails.
pub(super) async fn run(
    schema: &AdminSchema,
    client: &AdminClient,
    matches: &ArgMatches,
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let args = UndoArgs::from_arg_matches(matches)?;
    let format = matches.get_one::<CtlOutputFormat>("output").copied();
    let format = format.filter(|format| *format != CtlOutputFormat::Table);

    let message = send(schema, client, args.revision, true).await?;
    let preview: wire::UndoChangeResponse = message.transcode_to()?;
    let undo = preview.undo.clone().unwrap_or_default();
    let is_last = args.dry_run || undo.status() != wire::UndoStatus::Possible;

    match format {
        None => emit(&format_preview(&preview))?,
        // A program that needs no confirmation reads one document.
        Some(_) if args.yes && !is_last => {}
        Some(format) => emit(&show::format_response(&message, format)?)?,
    }
    if is_last {
        return check_undoable(&undo);
    }
    if !args.yes && !apply::prompt_confirmation()? {
        bail!("nothing was changed");
    }

    let message = send(schema, client, args.revision, false).await?;
    if let Some(format) = format {
        return emit(&show::format_response(&message, format)?);
    }
    let done: wire::UndoChangeResponse = message.transcode_to()?;
    let outcome = done.outcome.clone().unwrap_or_default();
    let status = done.undo.as_ref().map(wire::Undoability::status);

    // Someone else may have undone the change since the preview.
    if status == Some(wire::UndoStatus::Undone) && outcome.sentences.is_empty() {
        return emit(&format_preview(&done));
    }
    emit(&format!("Saved as revision {}.\n", outcome.revision))
}

async fn send(
    schema: &AdminSchema,
    client: &AdminClient,
    revision: u64,
    dry_run: bool,
) -> Result<DynamicMessage> {
    let service = schema.find_service("resource");
    let verb = service.and_then(|service| service.find_method("undo-change"));
    let verb = verb.context("the API has no `resource undo-change`")?;

    let change = Some(wire::Change {
        dry_run,
        ..wire::Change::default()
    });
    let mut request = DynamicMessage::new(verb.method.input());
    request.transcode_from(&wire::UndoChangeRequest { change, revision })?;
    client.unary(verb, request).await
}

/// Returns the lines that describe the reverse change and its effects, or the conflicting changes.
fn format_preview(preview: &wire::UndoChangeResponse) -> String {
    let mut lines = Vec::new();
    if let Some(outcome) = &preview.outcome {
        lines.extend(outcome.sentences.iter().cloned());
        lines.extend(outcome.warnings.iter().map(|it| format!("warning: {it}")));
    }
    for later in &preview.conflicts {
        let (revision, time) = (later.revision, text::format_time(later.at));
        let caller = &later.principal;
        lines.push(format!(
            "conflict: revision {revision} by {caller} at {time}"
        ));
        lines.extend(later.sentences.iter().map(|it| format!("  {it}")));
    }
    let undo = preview.undo.iter();
    let undone = undo.filter(|undo| undo.status() == wire::UndoStatus::Undone);
    lines.extend(undone.map(|undo| undo.reason.clone()));

    let mut output = String::new();
    for line in lines {
        let _infallible = writeln!(output, "{}", escape_for_terminal(&line, ""));
    }
    output
}

/// Fails like the server would if the change cannot be undone.
fn check_undoable(undo: &wire::Undoability) -> Result<()> {
    let reason = match undo.status() {
        wire::UndoStatus::Possible | wire::UndoStatus::Undone => return Ok(()),
        wire::UndoStatus::Conflict => "UNDO_CONFLICT",
        wire::UndoStatus::Impossible | wire::UndoStatus::Unspecified => "UNDO_IMPOSSIBLE",
    };
    Err(CtlError::Rejected {
        message: format!("cannot undo this change. {} {}", undo.reason, undo.remedy),
        reason: reason.to_owned(),
    }
    .into())
}
