//! One YAML file in, one [`Settings`] out, or every problem of the file at once.
//!
//! The file becomes a tree that knows where each word stands ([`yaml`]); one walk over the
//! definition ([`sections`]) reads the tree into settings and notes what was asked for
//! ([`fields`]). The same notes print the effective settings and the reference page ([`mod@print`]),
//! so a field cannot exist without its default, its unit and its reason.

mod certificates;
mod expand;
mod fields;
mod machine;
mod print;
mod problem;
mod sections;
mod value;

#[cfg(test)]
mod tests;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;

pub(crate) use machine::{host, resident_bytes};
pub(crate) use problem::Problems;
pub(crate) use sections::*;
pub(crate) use value::Secret;

use crate::input::{encoding, yaml};
use fields::{Entry, Fields, Notes};

/// A configuration that stands.
#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) settings: Settings,
    entries: Vec<Entry>,
}

/// What the outside may add to a file: variables it names, and the size of the machine.
pub(crate) struct Surroundings<'a> {
    pub(crate) variable: &'a dyn Fn(&str) -> Option<String>,
    /// Bytes of memory this process may use; `None` if the system does not say.
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) processors: usize,
    /// What the machine is called; `None` if the system does not say.
    pub(crate) host: Option<String>,
    /// Of the command line.
    pub(crate) target: Option<Target>,
}

/// Reads `path`, or takes every default when there is none.
///
/// # Errors
/// When the file cannot be read, or has problems; then all of them.
pub(crate) fn load(path: Option<&Path>, target: Option<Target>) -> anyhow::Result<Config> {
    let surroundings = Surroundings {
        variable: &machine::variable,
        memory_bytes: machine::memory_bytes(),
        processors: machine::processors(),
        host: host(),
        target,
    };
    let Some(path) = path else {
        return Ok(parse("(no file)", "", &surroundings)?);
    };
    let text = encoding::read(path)
        .with_context(|| format!("cannot read the configuration file `{}`", path.display()))?;
    Ok(parse(&path.display().to_string(), &text, &surroundings)?)
}

/// What is wrong with a text on any machine: for each problem the dotted path of its field, and the message.
pub(crate) fn problems(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Vec<(String, String)> {
    let surroundings = Surroundings {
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

fn parse(name: &str, text: &str, surroundings: &Surroundings<'_>) -> Result<Config, Problems> {
    let report = |problems| Problems::new(name, text, problems);
    let root = yaml::parse_configuration(text).map_err(|error| report(vec![error.into()]))?;
    let (settings, Notes { entries, problems }) = Fields::root(&root, surroundings, Settings::read);
    if problems.is_empty() {
        Ok(Config { settings, entries })
    } else {
        Err(report(problems))
    }
}

/// Says that a file is in order, or fails with every problem it has.
///
/// # Errors
/// As [`load`].
pub(crate) fn check(path: Option<&Path>, target: Option<Target>) -> anyhow::Result<ExitCode> {
    if let Some(warning) = load(path, target)?.settings.storage.unused_section {
        println!("warning: {}; {}", warning.summary, warning.detail);
    }
    match path {
        Some(path) => println!("{} is valid", path.display()),
        None => println!("no configuration file given; the defaults are valid"),
    }
    Ok(ExitCode::SUCCESS)
}

impl Config {
    /// Every setting in force, as a file that would bring it about; secrets are not shown.
    pub(crate) fn to_yaml(&self) -> String {
        print::effective(&self.entries)
    }
}
