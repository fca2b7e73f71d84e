//! Sends the changes of the hand-written commands, and reports what they did.

use std::fmt;

use anyhow::Result;
use serde::Serialize;
use takt_control_wire::takt::admin::v1::{Change, Outcome};

use crate::terminal::escape_for_terminal;

/// The changes that one command has made or would make, in the server's words.
#[derive(Debug, Serialize)]
pub(super) struct ChangeReport {
    dry_run: bool,
    /// The revisions that the command has written.
    revisions: Vec<u64>,
    sentences: Vec<String>,
    /// The harmful effects of the changes.
    warnings: Vec<String>,
}

impl ChangeReport {
    /// Calls `send` for a dry run, and unless `dry_run` is set, again to make the changes. The server
    /// names harmful effects only in a dry run.
    ///
    /// # Errors
    /// Fails if `send` fails.
    pub(super) async fn collect(
        dry_run: bool,
        mut send: impl AsyncFnMut(Change) -> Result<Vec<Outcome>>,
    ) -> Result<Self> {
        let preview = Change {
            dry_run: true,
            ..Change::default()
        };
        let mut outcomes = send(preview).await?;
        let warnings = outcomes.iter().flat_map(|it| it.warnings.clone()).collect();

        let mut revisions = Vec::new();
        if !dry_run {
            outcomes = send(Change::default()).await?;
            let written = outcomes.iter().filter(|it| !it.sentences.is_empty());
            revisions.extend(written.map(|it| it.revision));
        }
        Ok(Self {
            dry_run,
            revisions,
            sentences: outcomes.into_iter().flat_map(|it| it.sentences).collect(),
            warnings,
        })
    }

    /// Returns a line for each warning.
    pub(super) fn format_warnings(&self) -> String {
        let line = |text: &String| format!("warning: {}\n", escape_for_terminal(text, ""));
        let lines: Vec<String> = self.warnings.iter().map(line).collect();
        lines.concat()
    }
}

impl fmt::Display for ChangeReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for sentence in &self.sentences {
            writeln!(f, "{}", escape_for_terminal(sentence, ""))?;
        }
        f.write_str(&self.format_warnings())?;

        let revisions: Vec<String> = self.revisions.iter().map(u64::to_string).collect();
        match revisions.as_slice() {
            _ if self.dry_run => writeln!(f, "Dry run: nothing was changed."),
            [] => writeln!(f, "Nothing had to change."),
            [revision] => writeln!(f, "Saved as revision {revision}."),
            several => writeln!(f, "Saved as revisions {}.", several.join(", ")),
        }
    }
}
