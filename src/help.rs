//! What the command line says of itself: colours, examples, man pages and completions.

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

/// Each stands in the help of the command that it begins with.
const EXAMPLES: &[&str] = &[
    "serve",
    "serve --config takt.yaml --target distributor,gateway",
    "check-config --config takt.yaml",
    "send traces.json --now",
    "query '{ status = error }' --since 1h",
    "query '{ } | rate() by (resource.service.name)'",
    "query trace 5b8efff798038103d269b633813fc60c",
    "sampling explain 5b8efff798038103d269b633813fc60c",
    "ctl tenant create shop --dry-run",
    "ctl apply -f wanted.yaml",
    "migrate config tempo.yaml",
    "migrate compare --tempo http://tempo:3200 --watch 10m",
    "block list --store s3://traces/tempo",
    "block convert --config takt.yaml --tenant shop --to vparquet4",
    "block export --config takt.yaml --tenant shop --format csv --into spans",
    "doctor --config /etc/takt/takt.yaml",
    "doctor --endpoint https://takt.example:3200 --token-file admin.token",
    "top",
    "top http://takt-1:3200 http://takt-2:3200 --once",
    "completion bash",
];

/// The whole command line.
pub(crate) fn command() -> Command {
    let command = crate::Cli::command().styles(STYLES);
    command.mut_subcommands(|command| {
        let name = Some(command.get_name());
        let own = EXAMPLES.iter().filter(|it| it.split(' ').next() == name);
        let lines: String = own.map(|example| format!("  takt {example}\n")).collect();
        if lines.is_empty() {
            return command;
        }
        let header = STYLES.get_header();
        let rest = command.get_after_help().map(|text| format!("\n{text}"));
        let rest = rest.unwrap_or_default();
        command.after_help(format!("{header}Examples:{header:#}\n{lines}{rest}"))
    })
}

/// Prints the script by which `shell` completes commands.
pub(crate) fn completion(shell: Shell) -> Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), "takt", &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}

/// Writes `takt.1`, `takt-serve.1` and so on into `dir`.
pub(crate) fn man(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(command(), dir))
        .with_context(|| format!("cannot write into `{}`", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_is_a_command() {
        let mut command = command();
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
