use std::fs;

use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};
use takt_kit::ManualClock;
use takt_model::UnixNano;

use super::{CertificateReport, FIELDS, check_files, is_used_by};
use crate::config::{self, TargetRoles};

/// 2023-11-14, the time of all checks.
const NOW: UnixNano = UnixNano(1_700_000_000_000_000_000);

/// The first and the last day of a certificate.
type Period = [(i32, u8, u8); 2];

const VALID: Period = [(2023, 1, 1), (2025, 1, 1)];
const EXPIRED: Period = [(2020, 1, 1), (2021, 1, 1)];
const FUTURE: Period = [(2024, 1, 1), (2025, 1, 1)];
const ENDING: Period = [(2023, 1, 1), (2023, 11, 20)];
const SHORT_LIVED: Period = [(2023, 11, 14), (2023, 11, 16)];

const SERVER: &str = "server: { tls: { cert_file: DIR/a.pem, key_file: DIR/a.key } }";
const BUCKET: &str = "storage: { backend: s3, tls_ca_path: DIR/a.pem, s3: { bucket: b } }";
const KAFKA: &str = "receivers: { kafka: { brokers: 'k:9092', tls_enabled: true, tls_cert_path: DIR/a.pem, tls_key_path: DIR/a.key } }";

fn params(name: &str, [first, last]: Period) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = date_time_ymd(first.0, first.1, first.2);
    params.not_after = date_time_ymd(last.0, last.1, last.2);
    params
}

fn self_signed(key: &KeyPair, period: Period) -> String {
    params("own", period).self_signed(key).unwrap().pem()
}

/// Checks the configuration `yaml`, in whose directory `DIR` are the files `a.pem` and `a.key`.
fn check(yaml: &str, pem: &str, key: &KeyPair) -> CertificateReport {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.pem"), pem).unwrap();
    fs::write(dir.path().join("a.key"), key.serialize_pem()).unwrap();
    let file = dir.path().join("takt.yaml");
    fs::write(&file, yaml.replace("DIR", dir.path().to_str().unwrap())).unwrap();
    let config = config::load(Some(&file), None).unwrap();
    check_files(&config, &ManualClock::new(NOW))
}

/// Returns one line for each problem, with its severity.
fn problems(yaml: &str, pem: &str, key: &KeyPair) -> String {
    let problems = check(yaml, pem, key).problems;
    let lines = problems.iter().map(|it| match it.is_critical {
        true => format!("critical: {}", it.summary),
        false => format!("warning: {}", it.summary),
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn a_certificate_must_be_valid_now() {
    let key = KeyPair::generate().unwrap();
    let name = "the certificate in `server.tls.cert_file`";
    for (period, expected) in [
        (VALID, String::new()),
        (SHORT_LIVED, String::new()),
        (
            EXPIRED,
            format!("critical: {name} expired on 2021-01-01 00:00:00 UTC"),
        ),
        (
            FUTURE,
            format!("critical: {name} is not valid until 2024-01-01 00:00:00 UTC"),
        ),
        (
            ENDING,
            format!("warning: {name} expires on 2023-11-20 00:00:00 UTC"),
        ),
    ] {
        assert_eq!(problems(SERVER, &self_signed(&key, period), &key), expected);
    }
}

#[test]
fn an_expired_intermediate_is_a_problem_but_an_expired_root_is_not() {
    let key = KeyPair::generate().unwrap();
    let root = Issuer::new(params("root", VALID), KeyPair::generate().unwrap());
    let intermediate = params("intermediate", EXPIRED).signed_by(&key, &root);

    let chain = [self_signed(&key, ENDING), intermediate.unwrap().pem()];
    let found = problems(SERVER, &chain.concat(), &key);
    assert!(found.starts_with("critical: an intermediate"), "{found}");

    let chain = [self_signed(&key, VALID), self_signed(&key, EXPIRED)];
    assert_eq!(problems(SERVER, &chain.concat(), &key), "");
}

#[test]
fn a_ca_file_needs_one_valid_certificate() {
    let key = KeyPair::generate().unwrap();
    let bundle = |periods: [Period; 2]| periods.map(|it| self_signed(&key, it)).concat();
    assert_eq!(problems(BUCKET, &bundle([EXPIRED, VALID]), &key), "");
    assert_eq!(problems(BUCKET, &bundle([ENDING, VALID]), &key), "");
    for pem in [
        bundle([EXPIRED, EXPIRED]),
        bundle([EXPIRED, FUTURE]),
        "text".to_owned(),
    ] {
        let found = problems(BUCKET, &pem, &key);
        assert!(found.starts_with("critical"), "{found}");
        assert!(found.contains("`storage.tls_ca_path`"), "{found}");
    }
}

#[test]
fn a_key_must_match_its_certificate() {
    let key = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    let pem = self_signed(&key, VALID);
    for yaml in [SERVER, KAFKA] {
        assert_eq!(problems(yaml, &pem, &key), "");
        let found = problems(yaml, &pem, &other);
        assert!(found.starts_with("critical: cannot set up TLS"), "{found}");
    }
}

#[test]
fn missing_files_are_reported_separately() {
    let key = KeyPair::generate().unwrap();
    let report = check(&SERVER.replace("/a.", "/missing."), "", &key);
    assert_eq!(report.unreadable.len(), 2);
    assert!(report.problems.is_empty(), "{report:?}");
}

#[test]
fn the_files_of_other_roles_are_not_checked() {
    let querier: TargetRoles = "querier".parse().unwrap();
    assert!(is_used_by("server.tls.cert_file", &querier));
    for (setting, role) in [
        ("receivers.kafka.tls_ca_path", "distributor"),
        (
            "metrics_generator.storage.remote_write.a.ca_file",
            "metrics-generator",
        ),
        ("canary.ca_file", "canary"),
    ] {
        assert!(!is_used_by(setting, &querier), "{setting}");
        assert!(is_used_by(setting, &role.parse().unwrap()), "{setting}");
    }
}

#[test]
fn every_certificate_field_is_checked() {
    let config = config::load(None, None).unwrap();
    let settings: Vec<String> = config.fields().map(|(setting, _)| setting).collect();
    for setting in &settings {
        let mut words = setting.split(['.', '_']);
        if !words.any(|word| ["ca", "cert", "pem"].contains(&word)) {
            continue;
        }
        let field = FIELDS.iter().find(|(suffix, ..)| setting.ends_with(suffix));
        let Some((suffix, _, key)) = field else {
            panic!("add `{setting}` to `FIELDS`");
        };
        if let Some(key) = key {
            assert!(
                settings.contains(&setting.replace(suffix, key)),
                "{setting}"
            );
        }
    }
}
