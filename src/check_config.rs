//! `takt check-config`: validates a configuration file and the certificates that it names.

use std::path::Path;

use anyhow::{Result, ensure};
use takt_kit::SystemClock;

use crate::certificates;
use crate::config::{self, TargetRoles};

/// Prints the warnings and the result.
///
/// A certificate file that cannot be read is only a warning, because the command often runs on a
/// machine or as a user without the server's secrets.
///
/// # Errors
/// Fails if the configuration is invalid, or if it names a certificate that cannot be used.
pub(crate) fn run(path: Option<&Path>, target: Option<TargetRoles>) -> Result<()> {
    let config = config::load(path, target)?;
    let mut warnings = config.settings.warnings();
    let mut errors = Vec::new();

    let report = certificates::check_files(&config, &SystemClock);
    warnings.extend(report.unreadable);
    for problem in report.problems {
        match problem.is_critical {
            true => errors.push(format!("{}; {}", problem.summary, problem.detail)),
            false => warnings.push(problem),
        }
    }

    for warning in warnings {
        println!("warning: {}; {}", warning.summary, warning.detail);
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    match path {
        Some(path) => println!("{} is valid", path.display()),
        None => println!("no configuration file given; the defaults are valid"),
    }
    Ok(())
}
