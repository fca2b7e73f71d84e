//! Reads the YAML configuration file into [`Settings`], or reports all of its problems at once.
//!
//! [`yaml`] parses the file into a tree with source positions. The definitions in [`sections`] then read the tree
//! through [`fields`], which records every field that they request. [`mod@print`] generates the effective configuration
//! and the reference page from those records, so every field has a default, a unit and a description.

mod expand;
mod fields;
mod machine;
mod name_rules;
mod print;
mod problem;
mod secrets;
mod sections;
mod value;

#[cfg(test)]
mod tests;

use std::path::Path;

use anyhow::Context as _;

pub(crate) use machine::{cpu_count, host_name, resident_bytes};
pub(crate) use problem::ConfigProblems;
pub(crate) use sections::*;

use crate::input::{encoding, yaml};
use fields::{ConfigEntry, ConfigReadReport, SectionReader};

/// A validated configuration.
#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) settings: Settings,
    entries: Vec<ConfigEntry>,
}

/// Inputs from outside the configuration file: environment variables, machine properties and the command line.
pub(crate) struct ConfigEnvironment<'a> {
    pub(crate) variable: &'a dyn Fn(&str) -> Option<String>,
    /// Bytes of memory this process may use; `None` if the system does not say.
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) processors: usize,
    /// Host name, or `None` if the system does not report one.
    pub(crate) host: Option<String>,
    /// Value of `--target`, which overrides the file.
    pub(crate) target: Option<TargetRoles>,
}

/// Loads the configuration file at `path`, or the defaults if `path` is `None`.
///
/// # Errors
/// Fails if the file cannot be read or is invalid. The error lists all problems in the file.
pub(crate) fn load(path: Option<&Path>, target: Option<TargetRoles>) -> anyhow::Result<Config> {
    let surroundings = ConfigEnvironment {
        variable: &machine::env_var,
        memory_bytes: machine::memory_bytes(),
        processors: cpu_count(),
        host: host_name(),
        target,
    };
    let Some(path) = path else {
        return Ok(parse("(no file)", "", &surroundings)?);
    };
    let text = encoding::read(path)
        .with_context(|| format!("cannot read the configuration file `{}`", path.display()))?;
    Ok(parse(&path.display().to_string(), &text, &surroundings)?)
}

/// Validates the configuration `text` without using this machine's memory, processors or host name. `variable` looks up
/// environment variables. Returns the dotted field path and the message of each problem.
pub(crate) fn validate(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Vec<(String, String)> {
    let surroundings = ConfigEnvironment {
        variable,
        memory_bytes: None,
        processors: 1,
        host: Some("host".to_owned()),
        target: None,
    };
    let found = parse("", text, &surroundings).err();
    let found = found.into_iter().flat_map(|all| all.problems);
    found.map(|it| (it.path, it.message)).collect()
}

fn parse(
    name: &str,
    text: &str,
    surroundings: &ConfigEnvironment<'_>,
) -> Result<Config, ConfigProblems> {
    let root = yaml::parse_configuration(text)
        .map_err(|error| ConfigProblems::from_yaml_error(name, text, error))?;
    let (mut settings, report) = SectionReader::read_root(&root, surroundings, Settings::read);
    let ConfigReadReport {
        entries,
        problems,
        secret_lines,
        ignored_credentials,
    } = report;
    settings.ignored_credentials = ignored_credentials;
    if problems.is_empty() {
        Ok(Config { settings, entries })
    } else {
        Err(ConfigProblems::new(name, text, &secret_lines, problems))
    }
}

impl Config {
    /// Returns the effective settings as a YAML configuration file, with secrets masked.
    pub(crate) fn to_yaml(&self) -> String {
        print::effective_yaml(&self.entries)
    }

    /// Returns the dotted path and the printed value of every field, with secrets masked. Where users
    /// name the subsections and the file has none, the fields are listed under `NAME`.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (String, Option<&str>)> {
        self.entries.iter().filter_map(|entry| {
            let field = entry.field.as_ref()?;
            Some((entry.path.join("."), field.value.as_deref()))
        })
    }
}
