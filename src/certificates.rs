//! Checks the certificates that a configuration names, for `takt check-config`, `takt doctor` and
//! the running server (ADR 117).
//!
//! The files are found by the names of their fields, so a new section needs no change here.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use chrono::DateTime;
use takt_http::{Acceptor, CertificateValidity, ClientCertPolicy, ServerTls, parse_validities};
use takt_kit::{Clock, Problem};

use crate::config::{Config, ProcessRole, TargetRoles};

/// Maximum time before its expiry at which a certificate causes a warning.
const WARNING_SECONDS: i64 = 14 * 24 * 60 * 60;

/// The purpose of a certificate file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CertificateUsage {
    /// CA certificates, of which one valid certificate is enough.
    Authority,
    /// The certificate chain of a port.
    Listener,
    /// The certificate chain that Takt presents to Kafka's brokers.
    KafkaClient,
}

/// For each kind of certificate field: the end of its name, its usage, and the end of the name of
/// the field with the private key.
const FIELDS: [(&str, CertificateUsage, Option<&str>); 4] = [
    ("ca_file", CertificateUsage::Authority, None),
    ("ca_path", CertificateUsage::Authority, None),
    ("cert_file", CertificateUsage::Listener, Some("key_file")),
    ("cert_path", CertificateUsage::KafkaClient, Some("key_path")),
];

/// The sections whose files only one role loads. Other processes may not have those files.
const SECTIONS_OF_ONE_ROLE: [(&str, ProcessRole); 3] = [
    ("receivers.kafka.", ProcessRole::Distributor),
    ("metrics_generator.", ProcessRole::MetricsGenerator),
    ("canary.", ProcessRole::Canary),
];

/// A file, and the configuration field that names it.
#[derive(Debug, Clone)]
pub(crate) struct ConfiguredFile {
    pub(crate) setting: String,
    pub(crate) path: PathBuf,
}

/// A file of certificates, and the file with their private key if they have one.
#[derive(Debug, Clone)]
pub(crate) struct CertificateFile {
    pub(crate) usage: CertificateUsage,
    pub(crate) certificates: ConfiguredFile,
    key: Option<ConfiguredFile>,
}

/// The result of [`check_files`].
#[derive(Debug, Default)]
pub(crate) struct CertificateReport {
    /// Files that could not be read, and so were not checked.
    pub(crate) unreadable: Vec<Problem>,
    pub(crate) problems: Vec<Problem>,
}

/// Returns the certificate files of the configuration that this process's roles use.
pub(crate) fn configured_files(config: &Config) -> Vec<CertificateFile> {
    let values: BTreeMap<String, &str> = config
        .fields()
        .filter(|(setting, _)| is_used_by(setting, &config.settings.target))
        .filter_map(|(setting, value)| Some((setting, value?)))
        .collect();
    let file = |setting: String| {
        let path = PathBuf::from(*values.get(&setting)?);
        Some(ConfiguredFile { setting, path })
    };

    let mut files = Vec::new();
    for setting in values.keys() {
        files.extend(FIELDS.into_iter().find_map(|(suffix, usage, key)| {
            let start = setting.strip_suffix(suffix)?;
            Some(CertificateFile {
                usage,
                certificates: file(setting.clone())?,
                key: key.and_then(|key| file(format!("{start}{key}"))),
            })
        }));
    }
    // Kafka's CA setting can also name a directory, which OpenSSL searches during a handshake.
    files.retain(|it| it.usage != CertificateUsage::Authority || !it.certificates.path.is_dir());
    files
}

fn is_used_by(setting: &str, target: &TargetRoles) -> bool {
    SECTIONS_OF_ONE_ROLE
        .into_iter()
        .all(|(section, role)| !setting.starts_with(section) || target.has(role))
}

/// Checks that each certificate file can be read and parsed, matches its key, and is valid now.
pub(crate) fn check_files(config: &Config, clock: &dyn Clock) -> CertificateReport {
    let mut report = CertificateReport::default();
    for file in configured_files(config) {
        let pem = report.read(&file.certificates);
        let key = file.key.as_ref().and_then(|key| report.read(key));
        let Some(pem) = pem else {
            continue;
        };

        let setting = &file.certificates.setting;
        let problem = match file.parse(pem, key) {
            Ok(certificates) => check_validity(setting, file.usage, &certificates, clock),
            Err(error) => Some(Problem::critical(
                format!("cannot set up TLS from `{setting}`: {error:#}"),
                "use certificates in PEM format, and the private key that belongs to them",
            )),
        };
        report.problems.extend(problem);
    }
    report
}

impl CertificateReport {
    /// Returns the contents of `file`, or records why it cannot be read.
    fn read(&mut self, file: &ConfiguredFile) -> Option<Vec<u8>> {
        let ConfiguredFile { setting, path } = file;
        let contents = fs::read(path).inspect_err(|error| {
            self.unreadable.push(Problem::critical(
                format!("cannot read `{}` (`{setting}`): {error}", path.display()),
                "put the certificate or key at that path in PEM format, and make it readable by the server's user",
            ));
        });
        contents.ok()
    }
}

impl CertificateFile {
    /// Parses the file's contents. With the contents of the key file, also loads both as the server
    /// does, which fails if they do not match.
    fn parse(&self, pem: Vec<u8>, key: Option<Vec<u8>>) -> Result<Vec<CertificateValidity>> {
        let certificates = parse_validities(&pem)?;
        let (Some(private_key), Some(key_file)) = (key, &self.key) else {
            return Ok(certificates);
        };

        if self.usage == CertificateUsage::KafkaClient {
            // Kafka's client uses OpenSSL, which accepts more kinds of keys than rustls.
            let identity = (self.certificates.path.clone(), key_file.path.clone());
            let tls = takt_kafka::Tls::new(None, Some(identity));
            tls.activate(&tls.read_files()?)?;
        } else {
            let tls = ServerTls {
                certificates: pem,
                private_key,
                clients: ClientCertPolicy::Disabled,
            };
            Acceptor::new(&tls, &[])?;
        }
        Ok(certificates)
    }
}

/// Returns a critical problem if the `certificates` of the field `setting` are not valid now, or a
/// warning if they expire soon.
pub(crate) fn check_validity(
    setting: &str,
    usage: CertificateUsage,
    certificates: &[CertificateValidity],
    clock: &dyn Clock,
) -> Option<Problem> {
    let now = clock.now().as_secs().cast_signed();
    if usage == CertificateUsage::Authority {
        // While a CA is being replaced, the file has both the old and the new certificate.
        let best = certificates
            .iter()
            .max_by_key(|it| (it.is_valid_at(now), it.not_after))?;
        let name = format!("the CA certificate in `{setting}`");
        return check_certificate(&name, best, now);
    }

    let (own, issuers) = certificates.split_first()?;
    let own = check_certificate(&format!("the certificate in `{setting}`"), own, now);
    // Peers use their own copy of the root certificate.
    let intermediates = issuers.iter().filter(|it| !it.is_self_issued);
    let name = format!("an intermediate certificate in `{setting}`");
    let intermediates = intermediates.filter_map(|it| check_certificate(&name, it, now));
    let problems = own.into_iter().chain(intermediates);
    problems.min_by_key(|problem| !problem.is_critical)
}

/// Checks one certificate at the Unix time `now`. `name` describes it in the message.
fn check_certificate(name: &str, certificate: &CertificateValidity, now: i64) -> Option<Problem> {
    let date = |seconds: i64| DateTime::from_timestamp(seconds, 0).unwrap_or_default();
    let start = certificate.not_before;
    let end = certificate.not_after;
    let advice = "new connections can fail; replace it, or correct this machine's clock";
    if now < start {
        let summary = format!("{name} is not valid until {}", date(start));
        return Some(Problem::critical(summary, advice));
    }
    if now > end {
        let summary = format!("{name} expired on {}", date(end));
        return Some(Problem::critical(summary, advice));
    }

    // Issuers of short-lived certificates renew them before the last quarter of their lifetime.
    let notice = WARNING_SECONDS.min((end - start) / 4);
    (end - now < notice).then(|| {
        let summary = format!("{name} expires on {}", date(end));
        Problem::warning(
            summary,
            "replace the file; Takt reloads it without a restart",
        )
    })
}
