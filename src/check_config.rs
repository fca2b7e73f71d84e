//! `takt check-config`: validates a configuration file and the certificates and paths that it names.

use std::path::Path;

use anyhow::{Result, ensure};
use takt_kit::SystemClock;

use crate::config::{self, TargetRoles};
use crate::serve::preflight;
use crate::{certificates, paths};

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
        .chain(paths::check(&config.settings))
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

#[cfg(test)]
mod tests {
    use std::fs;

    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::run;
    use crate::{config, paths};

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
    fn a_token_file_without_a_token_fails_the_check() {
        let dir = tempfile::tempdir().unwrap();
        let (file, token) = (dir.path().join("takt.yaml"), dir.path().join("token"));
        let control = serde_json::json!({ "auth": { "admin_token_file": token } });
        let yaml = serde_json::json!({ "data_dir": dir.path(), "control": control });
        fs::write(&file, yaml.to_string()).unwrap();

        for content in [b"junk".as_slice(), b"".as_slice(), b"\xff".as_slice()] {
            fs::write(&token, content).unwrap();
            let error = run(Some(&file), None).unwrap_err().to_string();
            assert!(error.contains("does not contain a token"), "{error}");
        }
    }

    #[test]
    fn a_dangling_link_gives_the_check_and_the_server_the_same_single_error() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("takt.yaml"), dir.path().join("data"));
        let target = dir.path().join("disk");
        std::os::unix::fs::symlink(&target, &link).unwrap();
        fs::write(&file, serde_json::json!({ "data_dir": link }).to_string()).unwrap();

        let error = run(Some(&file), None).unwrap_err().to_string();
        assert_eq!(error.matches("is a symbolic link").count(), 1, "{error}");
        let config = config::load(Some(&file), None).unwrap();
        let at_startup = paths::ensure_usable(&config.settings).unwrap_err();
        assert_eq!(at_startup.to_string(), error);

        fs::create_dir(&target).unwrap();
        run(Some(&file), None).unwrap();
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
            assert_eq!(paths::check(&config.settings).len(), warnings);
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
