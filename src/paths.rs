//! Checks the paths that a configuration names, for `takt serve`, `takt check-config` and `takt doctor`.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Result, bail};
use takt_kit::Problem;
use takt_server::auth::{AdminToken, AdminTokenError};

use crate::config::{Backend, ProcessRole, Settings};

const NEEDS_ACCESS: &str = "Takt starts only if the server's user has access to it";

/// What the server needs at a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    /// A file, which the server creates if it is missing.
    File,
    /// A directory, which the server creates if it is missing.
    Directory,
    ExistingDirectory,
}

/// Fails with the first critical problem that [`check`] finds.
pub(crate) fn ensure_usable(settings: &Settings) -> Result<()> {
    if let Some(problem) = check(settings).into_iter().find(|it| it.is_critical) {
        bail!("{}; {}", problem.summary, problem.detail);
    }
    Ok(())
}

/// Checks the paths at which the server keeps its data, without creating anything.
pub(crate) fn check(settings: &Settings) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut check = |field: &str, path: &Path, expected: Expected| {
        problems.extend(check_path(field, path, expected));
    };

    check("journal.dir", &settings.journal.dir, Expected::Directory);
    let token_file = &settings.control.admin_token_file;
    let runs_control_plane =
        settings.target.has(ProcessRole::ControlPlane) && settings.control.addresses.is_empty();
    if runs_control_plane {
        check(
            "control.dir",
            &settings.control.log.dir,
            Expected::Directory,
        );
        check("control.auth.admin_token_file", token_file, Expected::File);
    }
    if let Backend::Local { path } = &settings.storage.backend {
        let expected = match settings.storage.read_only {
            true => Expected::ExistingDirectory,
            false => Expected::Directory,
        };
        check("storage.local.path", path, expected);
    }
    if runs_control_plane {
        problems.extend(check_admin_token(token_file));
    }

    // Several paths can lead through the same link.
    problems.dedup_by(|later, earlier| later.summary == earlier.summary);
    problems
}

fn check_path(field: &str, path: &Path, expected: Expected) -> Option<Problem> {
    let summary = |reason: &str| format!("cannot use `{}` (`{field}`): {reason}", path.display());
    let reason = match fs::metadata(path) {
        Ok(found) => match (found.is_dir(), expected == Expected::File) {
            (true, true) => "it is a directory",
            (false, false) => "it is not a directory",
            _ => return None,
        },
        Err(error) => match error.kind() {
            ErrorKind::NotADirectory => "one of its parents is not a directory",
            ErrorKind::NotFound if expected != Expected::ExistingDirectory => {
                return check_links(path);
            }
            ErrorKind::NotFound => {
                let detail = "with `storage.read_only`, Takt starts only if this directory exists";
                return Some(Problem::warning(summary("it does not exist"), detail));
            }
            _ => {
                return Some(Problem::warning(summary(&error.to_string()), NEEDS_ACCESS));
            }
        },
    };
    let detail = "move what is in its place, or change that field or `data_dir`";
    Some(Problem::critical(summary(reason), detail))
}

/// Reports a symbolic link without a target in `path` or its parents. The server cannot create anything there.
fn check_links(path: &Path) -> Option<Problem> {
    let mut ancestors = path.components().as_path().ancestors();
    let link = ancestors.find(|it| it.is_symlink() && !it.exists())?;
    let target = fs::read_link(link).ok()?;
    let summary = format!(
        "`{}` is a symbolic link to `{}`, which does not exist",
        link.display(),
        target.display()
    );
    Some(Problem::critical(
        summary,
        "create or mount its target, or remove the link",
    ))
}

/// Reports an existing admin token file from which the server cannot read a token.
pub(crate) fn check_admin_token(path: &Path) -> Option<Problem> {
    if !path.is_file() {
        return None;
    }

    let file = format!("`{}` (`control.auth.admin_token_file`)", path.display());
    Some(match AdminToken::read(path).err()? {
        AdminTokenError::File { source, .. } => {
            Problem::warning(format!("cannot read {file}: {source}"), NEEDS_ACCESS)
        }
        _ => Problem::critical(
            format!("{file} does not contain a token"),
            "copy the token file of the other processes to that path, or delete the file to generate a new token",
        ),
    })
}
