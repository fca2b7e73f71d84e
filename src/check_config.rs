//! `takt check-config`: validates a configuration file and the certificates that it names.

use std::path::Path;

use anyhow::{Result, ensure};
use takt_kit::SystemClock;

use crate::certificates;
use crate::config::{self, TargetRoles};
use crate::serve::preflight;

/// Prints the warnings and the result. Call it inside the runtime.
///
/// A certificate file that cannot be read is only a warning, because the command often runs on a
/// machine or as a user without the server's secrets.
///
/// # Errors
/// Fails if the configuration is invalid, if the server cannot start with it, or if it names a certificate that cannot be used.
pub(crate) fn run(path: Option<&Path>, target: Option<TargetRoles>) -> Result<()> {
    let config = config::load(path, target)?;
    preflight::check(&config.settings)?;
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

#[cfg(test)]
mod tests {
    use std::fs;

    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::run;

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
