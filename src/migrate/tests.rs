//! Translates typical Tempo files and compares the results with the `.expected` files. `UPDATE_EXPECT=1` rewrites them.

mod coverage;
mod safety;

use std::path::{Path, PathBuf};

use expect_test::expect_file;

use super::config::{TranslatedConfig, translate};
use super::remarks::MigrationRemarks;
use super::{overrides, read_source_file, source};

/// Names of the sample configurations, and whether each is translated with `--open`.
const CONFIGURATIONS: [(&str, bool); 5] = [
    ("single-binary", true),
    ("microservices", true),
    ("s3", false),
    ("gcs-memcached", false),
    ("multi-tenant", true),
];

fn file(name: &str) -> PathBuf {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/migrate/tests");
    all.join(name)
}

fn text_of(name: &str) -> String {
    std::fs::read_to_string(file(&format!("{name}.yaml"))).unwrap()
}

fn translated(tempo: &str, is_open: bool) -> TranslatedConfig {
    translate(&source::parse(tempo).unwrap(), is_open).unwrap()
}

/// Translates the Tempo configuration `tempo`, and returns the value at the dotted `path` of the result.
fn field(tempo: &str, path: &str) -> String {
    let takt = source::parse(&translated(tempo, true).text).unwrap();
    takt.text_at(path).to_owned()
}

#[test]
fn five_kinds_of_configuration_become_these() {
    for (name, is_open) in CONFIGURATIONS {
        let made = translated(&text_of(name), is_open);
        let all = format!("{}---\n{}", made.text, made.remarks.render("tempo.yaml"));
        expect_file![file(&format!("{name}.expected"))].assert_eq(&all);
    }
}

#[test]
fn blocks_that_takt_cannot_read_are_something_to_do() {
    for (version, is_read) in [("vParquet3", false), ("vParquet4", true)] {
        let tempo = format!("storage: {{ trace: {{ block: {{ version: {version} }} }} }}");
        let remarks = translated(&tempo, true).remarks.render("tempo.yaml");
        assert_eq!(
            remarks.contains("to do: Takt reads vParquet4"),
            !is_read,
            "{remarks}"
        );
    }
}

#[test]
fn the_path_for_spans_stays() {
    let tempo =
        "distributor: { receivers: { otlp: { protocols: { http: { traces_url_path: /in } } } } }";
    assert_eq!(field(tempo, "receivers.otlp.http.traces_url_path"), "/in");
}

#[test]
fn receivers_of_one_name_keep_their_own_keys() {
    let tempo = "metrics_generator: { storage: { remote_write: [
        { name: a.b, url: 'http://inside/' }, { name: a-b, url: 'http://outside/', bearer_token: key } ] } }";
    let of = |path| {
        field(
            tempo,
            &format!("metrics_generator.storage.remote_write.a-b-1.{path}"),
        )
    };
    assert_eq!(
        [of("url"), of("authorization")],
        ["http://outside/", "Bearer key"]
    );
}

#[test]
fn they_pass_the_check_with_their_variables_set() {
    let variable = |name: &str| match name {
        "POD_IP" => Some("10.0.0.9".to_owned()),
        "OTLP_PORT" => None,
        _ => Some("secret".to_owned()),
    };
    for (name, _) in CONFIGURATIONS {
        for is_open in [true, false] {
            let made = translated(&text_of(name), is_open);
            assert_eq!(crate::config::validate(&made.text, &variable), [], "{name}");
            assert!(made.is_valid, "{}", made.remarks.render(name));
        }
    }
}

#[test]
fn a_key_that_nobody_knows_is_remarked_on_in_every_section() {
    let indent = |line: &str| line.len() - line.trim_start().len();
    for (name, is_open) in CONFIGURATIONS {
        let text = text_of(name);
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate().skip(1) {
            if line.trim_start().starts_with('-') {
                continue;
            }
            let (before, after) = (lines[..at].join("\n"), lines[at..].join("\n"));
            let text = format!("{before}\n{}strange: 1\n{after}", " ".repeat(indent(line)));
            let remarks = translated(&text, is_open).remarks.render("");
            let is_covered = remarks.lines().any(|remark| {
                let place = remark.split(':').nth(1).unwrap();
                let (first, last) = place.split_once('-').unwrap_or((place, place));
                matches!((first.parse::<usize>(), last.parse::<usize>()), (Ok(first), Ok(last)) if (first..=last).contains(&(at + 1)))
            });
            assert!(is_covered, "{name}, before line {}:\n{remarks}", at + 1);
        }
    }
}

#[test]
fn blocks_are_never_within_tempos_nor_around_them() {
    for (given, bucket, prefix) in [
        ("", "b-takt", "blocks"),
        ("/", "b-takt", "blocks"),
        ("a/b/", "b", "a/b-takt"),
        ("${P}", "b-takt", "blocks-${P}"),
    ] {
        let tempo = format!(
            "storage: {{ trace: {{ backend: s3, s3: {{ bucket: b, prefix: '{given}' }} }} }}"
        );
        assert_eq!(field(&tempo, "storage.s3.bucket"), bucket, "{given}");
        assert_eq!(field(&tempo, "storage.s3.prefix"), prefix, "{given}");
    }
}

#[test]
fn the_ca_file_and_the_managed_identity_of_the_store_are_kept() {
    let s3 = "storage: { trace: { backend: s3, s3: { bucket: b, tls_ca_path: ca.pem } } }";
    assert_eq!(field(s3, "storage.tls_ca_path"), "ca.pem");
    for (switch, expected) in [("use_managed_identity", "id"), ("use_federated_token", "")] {
        let azure = format!(
            "storage: {{ trace: {{ backend: azure, azure: {{ container_name: c, user_assigned_id: id, {switch}: true }} }} }}"
        );
        assert_eq!(field(&azure, "storage.azure.user_assigned_id"), expected);
    }
}

#[test]
fn kafka_keeps_its_token_mechanisms() {
    let ingest = |more: &str| {
        format!(
            "ingest: {{ kafka: {{ address: 'b-1.t.c2.kafka.eu-west-1.amazonaws.com:9098', topic: t, tls_enabled: true, sasl_username: unused, {more} }} }}"
        )
    };
    let oauth = ingest("sasl_mechanism: OAUTHBEARER, sasl_oauthbearer_extensions: { pool: one }");
    let pool = field(&oauth, "ingest.kafka.sasl_oauthbearer_extensions.pool");
    assert_eq!(pool, "one");
    let remarks = translated(&oauth, true).remarks.render("f");
    assert!(
        remarks.contains("to do: Takt requests its tokens"),
        "{remarks}"
    );

    let msk = ingest("sasl_mechanism: AWS_MSK_IAM, sasl_msk_iam_file_path: keys.json");
    assert_eq!(field(&msk, "ingest.kafka.sasl_mechanism"), "AWS_MSK_IAM");
    assert_eq!(field(&msk, "ingest.kafka.sasl_username"), "");
    let remarks = translated(&msk, true).remarks.render("f");
    assert!(
        remarks.contains("to do: Takt uses the AWS identity"),
        "{remarks}"
    );
    assert!(
        !remarks.contains("does not start with `ingest."),
        "{remarks}"
    );

    let receiver = "distributor: { receivers: { kafka: { auth: { sasl: { mechanism: AWS_MSK_IAM_OAUTHBEARER, username: unused, aws_msk: { region: us-east-2 } } } } } }";
    for (name, expected) in [
        ("sasl_mechanism", "AWS_MSK_IAM"),
        ("sasl_msk_iam_region", "us-east-2"),
        ("sasl_username", ""),
        ("tls_enabled", "true"),
    ] {
        assert_eq!(
            field(receiver, &format!("receivers.kafka.{name}")),
            expected
        );
    }
}

#[test]
fn what_was_closed_is_not_opened() {
    let inline = "server: { grpc_tls_config: { cert: PEM, key: PEM } }";
    assert_ne!(field(inline, "server.tls.cert_file"), "");
    let unequal = "server:
      http_tls_config: { cert_file: a, key_file: b, client_auth_type: NoClientCert }
      grpc_tls_config: { cert_file: a, key_file: b, client_ca_file: c, client_auth_type: RequireAndVerifyClientCert }";
    assert_eq!(field(unequal, "server.tls.client_auth"), "required");
    let cache = "cache: { caches: [{ roles: [frontend-search], memcached: { addresses: 'm:1', tls_enabled: true } }] }";
    assert!(!translated(cache, true).text.contains("memcached"));
    assert!(
        translated("target: all", false)
            .text
            .contains("auth: required")
    );
}

#[test]
fn what_takt_refuses_is_told_at_its_line_of_tempos_file() {
    for (tempo, said) in [
        (
            "ingester:\n  trace_idle_period: 1h",
            "f:2: ingester.trace_idle_period: to do: Takt does not start with `ingest.trace_idle`",
        ),
        (
            "\nhttp_api_prefix: ${PREFIX^^}",
            "f:2: http_api_prefix: to do: Takt does not start with `query.http_api_prefix`",
        ),
    ] {
        let made = translated(tempo, false);
        assert!(!made.is_valid, "{tempo}");
        assert!(
            made.remarks.render("f").contains(said),
            "{}",
            made.remarks.render("f")
        );
    }
}

#[test]
fn overrides_of_every_form_become_these() {
    let (mut layers, mut said) = (Vec::new(), String::new());
    for name in ["overrides.yaml", "shop/overrides.json"] {
        let (file, mut remarks) = (file(name), MigrationRemarks::default());
        layers.extend(
            overrides::read_overrides_by_scope(
                &read_source_file(&file).unwrap(),
                &file,
                &mut remarks,
            )
            .unwrap(),
        );
        said.push_str(&remarks.render(name));
    }
    let documents = overrides::to_apply_documents(&layers);
    expect_file![file("overrides.expected")].assert_eq(&format!("{documents}---\n{said}"));
}

#[test]
fn a_file_that_is_something_else_is_refused() {
    let mut bomb = "a0: &a0 [x]\n".to_owned();
    for level in 1..30 {
        let below = level - 1;
        bomb.push_str(&format!("a{level}: &a{level} [*a{below}, *a{below}]\n"));
    }
    let (long, aliases) = ("x".repeat(200_000), "*a, ".repeat(2000));
    let heavy = format!("a: &a {long}\nb: [{aliases}]");
    for (text, said) in [
        ("", "empty"),
        ("just words", "no fields"),
        ("a: 1\na: 2", "line 2: duplicate key `a`"),
        ("a: 1\n---\nb: 2", "line 3: a second YAML document"),
        ("a: [1", "line "),
        ("apiVersion: v1\nkind: ConfigMap", "manifest"),
        (&bomb, "aliases expand to more"),
        (&heavy, "aliases expand to more"),
    ] {
        let made = source::parse(text).and_then(|it| translate(&it, false));
        let error = made.err().unwrap().to_string();
        assert!(error.contains(said), "{text:.200}: {error}");
    }
}
