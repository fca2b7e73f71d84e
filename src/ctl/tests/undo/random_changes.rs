//! Makes seeded random changes of every kind through `apply`, single commands and undo, and compares
//! all settings before and after each.

mod kinds;
mod settings;

use std::collections::BTreeSet;

use clap::CommandFactory as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use takt_model::Revision;
use tempfile::NamedTempFile;

use crate::ctl::run_command;
use crate::ctl::schema::AdminSchema;
use crate::ctl::tests::{Cli, Server};
use kinds::{KINDS, Kind, Placeholders, TENANT_DELETION};
use settings::{Settings, changed_keys, read_settings};

const SEED: u64 = 1;
/// Ends the test if a kind of change never takes effect.
const MAX_STEPS: usize = 2000;

#[tokio::test(flavor = "multi_thread")]
async fn a_change_touches_only_what_it_names_and_can_be_undone() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    server.ctl("tenant create cart").await;

    let mut run = Run {
        server: &server,
        parser: Cli::command(),
        schema: AdminSchema::built_in().unwrap(),
        random: StdRng::seed_from_u64(SEED),
        file: NamedTempFile::new().unwrap(),
        past: Vec::new(),
        undo_results: BTreeSet::new(),
    };
    let mut untested: Vec<usize> = (0..KINDS.len()).collect();
    let mut without_effect: Option<usize> = None;
    for _ in 0..MAX_STEPS {
        if untested.is_empty() && run.undo_results.len() == 2 {
            break;
        }
        let index = match (without_effect.take(), untested.choose(&mut run.random)) {
            // A kind nearby may create what the last one needed.
            (Some(last), _) => {
                let nearby = last.saturating_sub(6)..KINDS.len().min(last + 3);
                run.random.random_range(nearby)
            }
            (None, Some(index)) if run.random.random_bool(0.7) => *index,
            (None, _) => run.random.random_range(0..KINDS.len()),
        };

        let is_first = untested.contains(&index);
        if Box::pin(run.change(&KINDS[index], is_first)).await {
            untested.retain(|other| *other != index);
        } else if is_first {
            without_effect = Some(index);
        }
        if run.random.random_bool(0.3) {
            Box::pin(run.undo_any()).await;
        }
    }

    let untested: Vec<&Kind> = untested.iter().map(|index| &KINDS[*index]).collect();
    assert!(
        untested.is_empty(),
        "these never took effect: {untested:#?}"
    );
    assert_eq!(run.undo_results, ["conflict", "restored"].into());
    drop(run);
    server.stop().await;
}

/// A change that has been made.
#[derive(Clone)]
struct PastChange {
    command: String,
    /// The revisions that the command wrote, oldest first.
    revisions: Vec<Revision>,
    /// The prefixes of the settings that the command named.
    named: Vec<String>,
    before: Settings,
    after: Settings,
}

impl PastChange {
    /// Whether the change revoked or deleted a token, which cannot be undone.
    fn ends_a_token(&self) -> bool {
        changed_keys(&self.before, &self.after).iter().any(|key| {
            key.starts_with("token/")
                && (self.before.contains_key(key) || key.ends_with("/revoked"))
        })
    }

    fn assert_only_named_differ(&self, before: &Settings, after: &Settings) {
        for key in changed_keys(before, after) {
            let is_named = self.named.iter().any(|prefix| key.starts_with(prefix));
            assert!(is_named, "`{key}` differs after `{}`", self.command);
        }
    }
}

struct Run<'a> {
    server: &'a Server,
    /// Building the parser and the schema takes much longer than running a command.
    parser: clap::Command,
    schema: AdminSchema,
    random: StdRng,
    file: NamedTempFile,
    /// The changes of one revision that could be undone when they were made.
    past: Vec<PastChange>,
    undo_results: BTreeSet<&'static str>,
}

impl Run<'_> {
    fn settings(&self) -> Settings {
        read_settings(&self.server.log.local_state())
    }

    fn revision(&self) -> Revision {
        self.server.log.local_state().revision
    }

    /// Makes a random change of one kind, and returns whether it took effect. With `also_undo`, undoes
    /// it and makes it again.
    async fn change(&mut self, kind: &Kind, also_undo: bool) -> bool {
        let newest = self.revision();
        let values = Placeholders::random(&mut self.random, newest);
        let fill = |text: &str| values.fill(text);
        std::fs::write(&self.file, fill(kind.file)).unwrap();
        let path = self.file.path().display().to_string();
        let command = fill(kind.command).replace("FILE", &path);
        let named: Vec<String> = kind.named.split(' ').map(fill).collect();

        let mut change = self.send(&command, &named).await;
        if change.before == change.after {
            return false;
        }
        if command.starts_with("apply") {
            let revision = self.revision();
            let again = self.ctl(&command).await;
            assert_eq!(again.as_deref(), Ok("nothing to do\n"), "{kind:?}");
            assert_eq!(self.revision(), revision, "{kind:?}");
        }

        if change.ends_a_token() {
            let error = self.undo(change.revisions[0]).await.unwrap_err();
            assert!(error.contains("UNDO_IMPOSSIBLE"), "{command}: {error}");
            return true;
        }
        // A deleted tenant would reject the remaining changes.
        if *kind == TENANT_DELETION {
            self.undo_newest(&change).await;
            return true;
        }
        if also_undo {
            self.undo_newest(&change).await;
            change = self.send(&command, &named).await;
        }
        if change.revisions.len() == 1 {
            self.past.push(change);
        }
        true
    }

    /// Runs a command, which may be rejected, and checks that only the named settings differ.
    async fn send(&mut self, command: &str, named: &[String]) -> PastChange {
        let (before, revision) = (self.settings(), self.revision());
        let result = self.ctl(command).await;
        let written = self.server.log.batches_after(revision, 100).await.unwrap();

        let change = PastChange {
            command: command.to_owned(),
            revisions: written.iter().map(|batch| batch.revision).collect(),
            named: named.to_vec(),
            before,
            after: self.settings(),
        };
        change.assert_only_named_differ(&change.before, &change.after);
        assert!(
            result.is_ok() || written.is_empty(),
            "{command}: {result:?}"
        );
        change
    }

    async fn undo(&mut self, revision: Revision) -> Result<String, String> {
        self.ctl(&format!("undo {revision} --yes")).await
    }

    /// Returns the output of `takt ctl WORDS`. An error has the output too.
    async fn ctl(&mut self, words: &str) -> Result<String, String> {
        let line = format!("ctl --endpoint {} {words}", self.server.endpoint);
        let matches = self
            .parser
            .try_get_matches_from_mut(line.split(' '))
            .unwrap();
        let mut output = String::new();
        let mut emit = |part: &str| -> anyhow::Result<()> {
            output.push_str(part);
            Ok(())
        };
        match Box::pin(run_command(&self.schema, &matches, &mut emit)).await {
            Ok(()) => Ok(output),
            Err(error) => Err(format!("{output}{error:#}")),
        }
    }

    async fn undo_newest(&mut self, change: &PastChange) {
        for revision in change.revisions.iter().rev() {
            let result = self.undo(*revision).await;
            assert!(result.is_ok(), "{}: {result:?}", change.command);
        }
        assert_eq!(self.settings(), change.before, "{}", change.command);
    }

    /// Undoes a random earlier change, and checks the result against what has changed since.
    async fn undo_any(&mut self) {
        let Some(change) = self.past.choose(&mut self.random).cloned() else {
            return;
        };
        let keys = changed_keys(&change.before, &change.after);
        let before = self.settings();
        let is_as = |settings: &Settings, key: &String| before.get(key) == settings.get(key);
        let is_replaced = keys
            .iter()
            .any(|key| !is_as(&change.after, key) && !is_as(&change.before, key));

        let result = self.undo(change.revisions[0]).await;
        let after = self.settings();
        let context = format!("undoing `{}`: {result:?}", change.command);
        let Err(error) = result else {
            assert!(!is_replaced, "{context}");
            change.assert_only_named_differ(&before, &after);
            for key in &keys {
                assert_eq!(
                    after.get(key),
                    change.before.get(key),
                    "{key} after {context}"
                );
            }
            self.undo_results.insert("restored");
            return;
        };

        assert_eq!(after, before, "{context}");
        if is_replaced || error.contains("UNDO_CONFLICT") {
            assert!(error.contains("conflict: revision "), "{context}");
            self.undo_results.insert("conflict");
        }
        // Only these settings can depend on others, or others on them.
        let may_depend = |key: &String| {
            let kinds = ["access-policy/", "card/", "/terms/"];
            kinds.iter().any(|kind| key.contains(kind))
        };
        assert!(is_replaced || keys.iter().any(may_depend), "{context}");
    }
}
