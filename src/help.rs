//! Help for the command line: colours, examples, man pages and shell completions.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use clap::builder::styling::{AnsiColor, Styles};
use clap::{Command, CommandFactory as _};
use clap_complete::Shell;

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// Example command lines. A command's help shows the first [`MAX_EXAMPLES`] examples that start with that command.
const EXAMPLES: &[&str] = &[
    "serve",
    "demo",
    "query incidents",
    "query '{ status = error }' --since 1h",
    "send traces.json --now",
    "ctl tenant create shop --dry-run",
    "serve --config takt.yaml --target distributor,gateway",
    "demo --live",
    "check-config --config takt.yaml",
    "print-config --config takt.yaml",
    "query 5b8efff798038103d269b633813fc60c",
    "query '{ } | rate() by (resource.service.name)'",
    "query trace 5b8efff798038103d269b633813fc60c",
    "query values resource.service.name",
    "query tags",
    "query incidents --since 24h --environment production",
    "query services --since 1h",
    "sampling explain 5b8efff798038103d269b633813fc60c",
    "sampling simulate policies.yaml",
    "sampling anomalies",
    "ctl apply -f wanted.yaml",
    "ctl overrides change --tenant shop --set ingestion.rate_limit_bytes=5MB",
    "ctl token create collectors-1 --policy collectors",
    "ctl access-policy create collectors --scopes traces:write --realms '{tenant: shop}'",
    "ctl overrides get --tenant shop -o yaml",
    "ctl tenant update shop --cell eu-1",
    "ctl policy create shop --name slow --rule '{latency: {above_ns: 1s}}'",
    "ctl policy update shop errors --max-spans-per-second 5000",
    "ctl policy lint-policy-set shop -f policies.yaml",
    "ctl attribute-rules preview shop",
    "ctl attribute-rules enable shop --except-keys support.contact",
    "ctl attribute-rules set shop --name no-bodies --action drop --keys 'http.*.body'",
    "ctl attribute-rules remove shop --name no-bodies",
    "ctl attribute-rules exempt shop --name email",
    "ctl rules check rules.yaml",
    "ctl rules load shop --file checkout.yaml",
    "ctl rules set shop --file rules.yaml",
    "ctl ledger get-usage shop",
    "ctl billing set-terms shop --from 2027-01 --card standard --minimum 5.00 --tax-ppm 19%",
    "ctl billing export-invoices --period 2027-01",
    "ctl job list --kinds redaction",
    "ctl node drain takt-3",
    "ctl log restore --from control.backup --config takt.yaml",
    "ctl resource list-history --resources lease",
    "ctl undo 42 --dry-run",
    "migrate config tempo.yaml",
    "migrate overrides overrides.yaml overrides/shop/overrides.json",
    "migrate sampling collector.yaml",
    "migrate compare --tempo http://tempo:3200 --watch 10m",
    "block list --store s3://traces/tempo",
    "block verify --config takt.yaml",
    "block convert --config takt.yaml --tenant shop --to vparquet4",
    "block export --config takt.yaml --tenant shop --format csv --into spans",
    "block restore --config takt.yaml --tenant shop --dry-run",
    "store status --config takt.yaml",
    "store take-over --config takt.yaml --dry-run",
    "doctor --config /etc/takt/takt.yaml",
    "doctor --endpoint https://takt.example:3200 --token-file admin.token",
    "top",
    "top http://takt-1:3200 http://takt-2:3200 --once",
    "man /usr/local/share/man/man1",
    "completion bash",
];
const MAX_EXAMPLES: usize = 4;

/// Builds the definition of the whole command line, with styles and examples.
pub(crate) fn build_command() -> Command {
    with_examples(crate::Cli::command().styles(STYLES), "")
}

/// Adds examples to the help of `command` and its subcommands. `path` has the words after `takt` that select `command`,
/// each followed by a space, such as `"ctl tenant "`.
fn with_examples(command: Command, path: &str) -> Command {
    let own = EXAMPLES.iter().map(|it| format!("{it} "));
    let own = own.filter(|it| it.starts_with(path)).take(MAX_EXAMPLES);
    let lines: String = own
        .map(|it| format!("  takt {}\n", it.trim_end()))
        .collect();
    if lines.is_empty() {
        return command;
    }
    let header = STYLES.get_header();
    let rest = command.get_after_help().map(|text| format!("\n{text}"));
    let rest = rest.unwrap_or_default();
    let command = command.after_help(format!("{header}Examples:{header:#}\n{lines}{rest}"));
    with_subcommand_examples(command, path)
}

/// Adds examples to the subcommands of `command`, which the words in `path` select.
pub(crate) fn with_subcommand_examples(command: Command, path: &str) -> Command {
    command.mut_subcommands(|below| {
        let path = format!("{path}{} ", below.get_name());
        with_examples(below, &path)
    })
}

/// Prints the completion script for `shell`.
pub(crate) fn print_completion(shell: Shell) -> Result<()> {
    Ok(std::io::stdout().write_all(completion_script(shell).as_bytes())?)
}

pub(crate) fn completion_script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut build_complete_command(), "takt", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Builds the command line with no deferred subcommands. To complete `takt help`, clap copies the
/// tree of subcommands before it adds the deferred ones.
fn build_complete_command() -> Command {
    build_command().mut_subcommands(|command| {
        if command.get_name() == "ctl" {
            crate::ctl::add_subcommands_eagerly(command)
        } else {
            command
        }
    })
}

/// Writes `takt.1`, `takt-serve.1` and so on into `dir`.
pub(crate) fn write_man_pages(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(build_command(), dir))
        .with_context(|| format!("cannot write to `{}`", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_subcommands_of_ctl_are_completed_after_help() {
        let mut command = build_complete_command();
        command.build();

        for path in ["ctl tenant create", "help ctl tenant create"] {
            let found = path
                .split(' ')
                .try_fold(&command, |parent, name| parent.find_subcommand(name));
            assert!(found.is_some(), "{path}");
        }
    }

    #[test]
    fn every_example_is_a_command() {
        let mut command = build_command();
        for example in EXAMPLES {
            let parts = example.split('\'').enumerate();
            let words = parts.flat_map(|(place, part)| match place % 2 {
                0 => part.split_whitespace().collect(),
                _ => vec![part],
            });
            let parsed = command.try_get_matches_from_mut(["takt"].into_iter().chain(words));
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
        }
    }
}
