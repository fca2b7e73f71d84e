//! `takt check-config`: validates a configuration file and the certificates and paths that it names.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Result, ensure};
use takt_kit::{Problem, SystemClock};

use crate::certificates;
use crate::config::{self, Backend, ProcessRole, Settings, TargetRoles};
use crate::serve::preflight;

/// Prints the warnings and the result. Call it inside the runtime.
///
/// A certificate or directory that cannot be read is only a warning, because the command often runs
/// on a machine or as a user without the server's secrets and data.
///
/// # Errors
/// Fails if the configuration is invalid, if the server cannot start with it, or if it names a certificate or path that cannot be used.
pub(crate) fn run(path: Option<&Path>, target: Option<TargetRoles>) -> Result<()> {
    let config = config::load(path, target)?;
    preflight::check(&config.settings)?;
    let mut warnings = config.settings.warnings();
    let mut errors = Vec::new();

    let report = certificates::check_files(&config, &SystemClock);
    warnings.extend(report.unreadable);
    for problem in report
        .problems
        .into_iter()
        .chain(check_paths(&config.settings))
    {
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

/// What the server needs at a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    /// A file, which the server creates if it is missing.
    File,
    /// A directory, which the server creates if it is missing.
    Directory,
    ExistingDirectory,
}

/// Checks the paths at which the server keeps its data, without creating anything.
fn check_paths(settings: &Settings) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut check = |field: &str, path: &Path, expected: Expected| {
        problems.extend(check_path(field, path, expected));
    };

    check("journal.dir", &settings.journal.dir, Expected::Directory);
    if settings.target.has(ProcessRole::ControlPlane) {
        check(
            "control.dir",
            &settings.control.log.dir,
            Expected::Directory,
        );
        let token_file = &settings.control.admin_token_file;
        check("control.auth.admin_token_file", token_file, Expected::File);
    }
    if let Backend::Local { path } = &settings.storage.backend {
        let expected = match settings.storage.read_only {
            true => Expected::ExistingDirectory,
            false => Expected::Directory,
        };
        check("storage.local.path", path, expected);
    }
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
            ErrorKind::NotFound if expected != Expected::ExistingDirectory => return None,
            ErrorKind::NotFound => {
                let detail = "with `storage.read_only`, Takt starts only if this directory exists";
                return Some(Problem::warning(summary("it does not exist"), detail));
            }
            _ => {
                let detail = "Takt starts only if the server's user has access to it";
                return Some(Problem::warning(summary(&error.to_string()), detail));
            }
        },
    };
    let detail = "move what is in its place, or change that field or `data_dir`";
    Some(Problem::critical(summary(reason), detail))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::{check_paths, run};
    use crate::config;

    #[test]
    fn a_file_in_the_place_of_a_directory_fails_the_check() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("takt.yaml");
        let token = serde_json::json!({ "auth": { "admin_token_file": file.join("token") } });
        for (yaml, field) in [
            (serde_json::json!({ "data_dir": file }), "`journal.dir`"),
            (serde_json::json!({ "control": token }), "admin_token_file`"),
        ] {
            fs::write(&file, yaml.to_string()).unwrap();
            let error = run(Some(&file), None).unwrap_err().to_string();
            assert!(error.contains(field), "{error}");
        }
    }

    #[test]
    fn a_missing_directory_is_a_warning_only_for_a_read_only_store() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("takt.yaml");
        for (read_only, warnings) in [(false, 0), (true, 1)] {
            let storage = serde_json::json!({ "read_only": read_only });
            let yaml = serde_json::json!({ "data_dir": dir.path(), "storage": storage });
            fs::write(&file, yaml.to_string()).unwrap();

            run(Some(&file), None).unwrap();
            let config = config::load(Some(&file), None).unwrap();
            assert_eq!(check_paths(&config.settings).len(), warnings);
        }
    }

    #[test]
    fn an_expired_certificate_fails_the_check_but_a_missing_one_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("takt.yaml");
        let cert_file = dir.path().join("server.pem");
        let key_file = dir.path().join("server.key");
        let tls = serde_json::json!({ "cert_file": cert_file, "key_file": key_file });
        fs::write(&config, format!("server: {{ tls: {tls} }}")).unwrap();
        run(Some(&config), None).unwrap();

        let key = KeyPair::generate().unwrap();
        fs::write(&key_file, key.serialize_pem()).unwrap();
        let check_with_expiry_in = |year| {
            let mut params = CertificateParams::default();
            params.not_after = date_time_ymd(year, 1, 1);
            fs::write(&cert_file, params.self_signed(&key).unwrap().pem()).unwrap();
            run(Some(&config), None)
        };
        check_with_expiry_in(4000).unwrap();

        let error = check_with_expiry_in(2021).unwrap_err().to_string();
        let expected = "`server.tls.cert_file` expired on 2021-01-01";
        assert!(error.contains(expected), "{error}");
    }
}
