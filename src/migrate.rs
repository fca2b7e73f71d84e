//! `takt migrate`: translates the configuration of Tempo or of a sampler for Takt, and compares Tempo's query results
//! with Takt's.
//!
//! The translation goes to standard output, and remarks go to standard error. No setting is dropped silently:
//! [`source`] tracks which ones were translated, and [`remarks`] reports the rest. A conversion that would change
//! which spans are kept, or who can read them, fails and prints no translation.

mod compare;
mod config;
mod overrides;
mod reasons;
mod remarks;
mod source;

#[cfg(test)]
mod tests;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::{Parser, Subcommand};

use crate::input::encoding;
use remarks::MigrationRemarks;
use source::TempoConfigNode;

const UNSAFE_CONVERSION: &str = "nothing was converted, because the result could change which spans are kept or who can read them; \
    follow the notes marked `unsafe` in a copy of the file, and convert that copy";

/// Options of the migration commands.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Converts a Tempo configuration (2.x or 3.x) to a Takt configuration, and reports each setting that has no equivalent.
    ///
    /// Exits with 1 if the result does not pass `takt check-config`, or would change which spans are kept or who can read them. The notes on standard error say what to fix.
    Config {
        /// Tempo's configuration file.
        file: PathBuf,
        /// Turn authentication off, as in Tempo. Use this only on a fully trusted network.
        #[arg(long)]
        open: bool,
    },
    /// Converts Tempo's overrides and their tenants to documents for `takt ctl apply`.
    ///
    /// Exits with 1 if the result could change which spans are kept or who can read them.
    Overrides {
        /// Tempo's `per_tenant_override_config` file, or user-configurable overrides as `TENANT/overrides.json`.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Converts OpenTelemetry Collector `tail_sampling` policies or Refinery rules to Takt sampling policies.
    Sampling {
        /// The configuration file; `-` reads standard input.
        file: String,
    },
    /// Runs the same queries against a Tempo and a Takt that receive the same spans, and reports differences.
    ///
    /// Exits with 1 if results differ, a query fails, or there was nothing to compare.
    Compare(Box<compare::Args>),
}

/// Runs a `takt migrate` subcommand and prints its result. The exit code is 1 if a translated configuration is
/// invalid, or if a comparison does not show that the servers agree.
///
/// # Errors
/// Fails if a file cannot be read or has the wrong format, if a conversion is unsafe, or if a comparison cannot run.
pub(crate) async fn run(args: Args) -> Result<ExitCode> {
    let (text, is_in_order) = match args.command {
        Command::Config { file, open } => {
            let made = config::translate(&read_source_file(&file)?, open)?;
            print_remarks(&file, &made.remarks)?;
            ensure!(!made.remarks.has_unsafe(), "{UNSAFE_CONVERSION}");
            (made.text, made.is_valid)
        }
        Command::Overrides { files } => {
            let (mut layers, mut is_unsafe) = (Vec::new(), false);
            for file in &files {
                let mut remarks = MigrationRemarks::default();
                layers.extend(overrides::read_overrides_by_scope(
                    &read_source_file(file)?,
                    file,
                    &mut remarks,
                )?);
                print_remarks(file, &remarks)?;
                is_unsafe |= remarks.has_unsafe();
            }
            ensure!(!is_unsafe, "{UNSAFE_CONVERSION}");
            ensure!(
                !layers.is_empty(),
                "the given files contain no tenant overrides"
            );
            (overrides::to_apply_documents(&layers), true)
        }
        Command::Sampling { file } => (crate::sampling::import_policies(&file)?, true),
        Command::Compare(args) => (String::new(), compare::run(&args).await?),
    };
    write!(std::io::stdout().lock(), "{text}")?;
    Ok(ExitCode::from(u8::from(!is_in_order)))
}

fn read_source_file(file: &Path) -> Result<TempoConfigNode> {
    let name = file.display();
    let text = encoding::read(file).with_context(|| format!("cannot read `{name}`"))?;
    source::parse(&text).with_context(|| format!("cannot parse `{name}`"))
}

fn print_remarks(file: &Path, remarks: &MigrationRemarks) -> std::io::Result<()> {
    let text = remarks.render(&file.display().to_string());
    write!(std::io::stderr().lock(), "{text}")
}
