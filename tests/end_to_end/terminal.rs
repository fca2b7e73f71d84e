//! Tests the short-lived commands of `takt`, which print a result and exit.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use super::{binary, directory};

/// Runs a command. Returns its standard output and standard error, as `Err` if it has failed.
pub(super) fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect("the command starts");
    let printed = text(&[output.stdout, output.stderr].concat());
    match output.status.success() {
        true => Ok(printed),
        false => Err(printed),
    }
}

/// Runs `takt` with the configuration of the server whose directory is `dir`.
pub(super) fn takt_with_config(dir: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut takt = Command::new(binary());
    takt.args(arguments).args(["--config", "takt.yaml"]);
    output_of(takt.current_dir(dir))
}

/// Runs `takt block` on a local store. Spaces separate the `arguments`.
pub(super) fn takt_block(store: &Path, arguments: &str) -> Result<String, String> {
    let mut takt = Command::new(binary());
    takt.arg("block").args(arguments.split(' '));
    output_of(takt.arg("--store").arg(store))
}

fn takt(arguments: &[&str]) -> Output {
    Command::new(binary())
        .args(arguments)
        .output()
        .expect("the binary runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn version_prints_the_version() {
    let output = takt(&["version"]);
    assert!(output.status.success());
    assert!(
        text(&output.stdout).starts_with(concat!("takt ", env!("CARGO_PKG_VERSION"))),
        "{output:?}"
    );
}

#[test]
fn check_config_reports_all_mistakes_of_a_file() {
    let dir = directory();
    let file = dir.path().join("takt.yaml");
    let mistakes = "\
server: { drain_budget: soon, portt: 1 }
journal: { fsync: sometimes }
storage: { backend: s3, s3: { bucket: '${NO_SUCH_VARIABLE_ANYWHERE}' } }
receivers: []
";
    fs::write(&file, mistakes).expect("a file in a temporary directory");
    let output = takt(&["check-config", "--config", &file.display().to_string()]);
    assert_eq!(output.status.code(), Some(1));
    let stderr = text(&output.stderr);
    for (line, word) in [
        (1, "drain_budget"),
        (1, "portt"),
        (2, "fsync"),
        (3, "NO_SUCH_VARIABLE_ANYWHERE"),
        (4, "receivers"),
    ] {
        let location = format!("takt.yaml:{line}:");
        assert!(
            stderr
                .lines()
                .any(|problem| problem.contains(&location) && problem.contains(word)),
            "{word} is missing in:\n{stderr}"
        );
    }
    assert!(stderr.contains("5 problems in"), "{stderr}");
}

#[test]
fn check_config_rejects_the_files_with_which_the_server_cannot_start() {
    let dir = directory();
    let file = dir.path().join("takt.yaml");
    let check = |yaml: &str| {
        fs::write(&file, yaml).expect("a file in a temporary directory");
        takt(&["check-config", "--config", &file.display().to_string()])
    };
    let s3 = "bucket: traces, access_key: id, secret_key: key";

    for (yaml, reason) in [
        (
            "server: { http_listen_address: '127.0.0.1:4318' }",
            "use the same port",
        ),
        (
            "auth: required\nserver: { http_listen_address: '0.0.0.0:4317' }",
            "use the same port",
        ),
        (
            "control: { listen_address: '127.0.0.1:3200' }",
            "use the same port",
        ),
        ("query: { http_api_prefix: tempo }", "query.http_api_prefix"),
        (
            "query: { queriers: 'http://127.0.0.1:1<' }",
            "query.queriers",
        ),
        (
            "control: { audit_archive: 'ftp://127.0.0.1/audit' }",
            "control.audit_archive",
        ),
        (
            &format!("storage: {{ backend: s3, s3: {{ {s3}, endpoint: '127.0.0.1:1<' }} }}"),
            "storage.s3.endpoint",
        ),
    ] {
        let output = check(yaml);
        assert_eq!(output.status.code(), Some(1), "{yaml}: {output:?}");
        assert!(text(&output.stderr).contains(reason), "{yaml}: {output:?}");
    }

    let on_other_address = check("server: { http_listen_address: '127.0.0.2:4318' }");
    assert!(on_other_address.status.success(), "{on_other_address:?}");
}

#[test]
fn check_config_warns_about_a_retention_in_minutes() {
    let dir = directory();
    let file = dir.path().join("takt.yaml");
    let yaml = "overrides: { defaults: { compaction: { block_retention: 6m } } }";
    fs::write(&file, yaml).expect("a file in a temporary directory");
    let output = takt(&["check-config", "--config", &file.display().to_string()]);
    assert!(output.status.success(), "{output:?}");
    let printed = text(&output.stdout);
    assert!(printed.contains("in minutes, not months"), "{printed}");
}

#[test]
fn check_config_says_that_invoices_keep_the_values_of_cost_attribution() {
    let dir = directory();
    let file = dir.path().join("takt.yaml");
    for (dimensions, is_said) in [(r#"{"resource.team": "team"}"#, true), ("{}", false)] {
        let defaults = format!("cost_attribution: {{ dimensions: '{dimensions}' }}");
        let yaml = format!("overrides: {{ defaults: {{ {defaults} }} }}");
        fs::write(&file, yaml).expect("a file in a temporary directory");
        let output = takt(&["check-config", "--config", &file.display().to_string()]);
        assert!(output.status.success(), "{output:?}");
        let printed = text(&output.stdout);
        assert_eq!(printed.contains("invoices keep"), is_said, "{printed}");
    }
}

#[test]
fn print_config_prints_a_file_that_check_config_accepts() {
    let printed = takt(&["print-config"]);
    assert!(printed.status.success(), "{printed:?}");
    let dir = directory();
    let file = dir.path().join("takt.yaml");
    fs::write(&file, &printed.stdout).expect("a file in a temporary directory");
    let file = file.display().to_string();
    let checked = takt(&["check-config", "--config", &file]);
    assert!(checked.status.success(), "{checked:?}");
    assert_eq!(
        text(&takt(&["print-config", "--config", &file]).stdout),
        text(&printed.stdout)
    );
}

#[test]
fn the_configuration_of_the_container_image_needs_a_choice_of_authentication() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/takt.yaml");
    let check = |auth: &str| {
        let mut takt = Command::new(binary());
        takt.args(["check-config", "--config", file]);
        output_of(takt.env("TAKT_AUTH", auth))
    };
    check("required").unwrap();
    check("off").unwrap();

    let error = check("").unwrap_err();
    assert!(
        error.contains("`TAKT_AUTH` is not set; set it to `required`"),
        "{error}"
    );
}
