//! Tests that no conversion changes which spans are kept, or who can read them.

use std::path::Path;

use super::{field, translated};
use crate::migrate::remarks::MigrationRemarks;
use crate::migrate::{overrides, source};

/// Converts an overrides file. Returns the documents, or the remarks or the error if the conversion fails.
fn convert(text: &str) -> Result<String, String> {
    let (root, mut remarks) = (source::parse(text).unwrap(), MigrationRemarks::default());
    let layers = overrides::read_overrides_by_scope(&root, Path::new("f"), &mut remarks);
    let layers = layers.map_err(|error| error.to_string())?;
    match remarks.has_unsafe() {
        true => Err(remarks.render("f")),
        false => Ok(overrides::to_apply_documents(&layers)),
    }
}

#[test]
fn each_tenant_of_a_profile_gets_its_overrides() {
    let documents = convert(
        "profiles: { archive: { compaction: { block_retention: 2160h } } }\n\
         overrides: { books: { profile: archive }, '*': { profile: archive } }",
    );
    let documents = documents.unwrap();
    let retentions = documents.matches(r#"compaction.block_retention: "2160h""#);
    assert_eq!(retentions.count(), 2, "{documents}");
}

#[test]
fn an_entry_keeps_what_tempo_keeps_without_saying_so() {
    let documents =
        convert("overrides: { shop: { compaction_disabled: true, block_retention: 1h } }");
    let documents = documents.unwrap();
    for line in [
        r#"compaction.block_retention: "0s""#,
        r#"global.max_bytes_per_trace: "0""#,
    ] {
        assert!(documents.contains(line), "{documents}");
    }

    let tempo = "overrides: { defaults: { compaction: { compaction_disabled: true } } }\n\
                 compactor: { compaction: { block_retention: 1h } }";
    assert_eq!(
        field(tempo, "overrides.defaults.compaction.block_retention"),
        "0s"
    );
}

#[test]
fn overrides_that_could_change_retention_or_access_are_not_converted() {
    for (entries, reason) in [
        (
            "'*': { block_retention: 24h }, shop: { max_traces_per_user: 5 }",
            "would inherit `compaction.block_retention`",
        ),
        (
            "'*': { block_retention: 24h }, shop: { block_retention: 0s }",
            "would inherit `compaction.block_retention`",
        ),
        (
            "'*': { forwarders: [vendor] }, shop: { block_retention: 24h }",
            "would inherit `forwarders`",
        ),
        ("shop: { block_retention: long }", "block_retention: unsafe"),
        (
            "shop: { compaction_disabled: '${PAUSED}' }",
            "also disables retention",
        ),
        ("shop: { block_retention: 720 }", "has no unit"),
        (
            "shop: { block_retention: 720h, compaction: { block_retention: 24h } }",
            "sets this override to another value",
        ),
        ("shop: { template: archive }", "template: unsafe"),
        (
            "shop: { profile: missing }",
            "must name an entry of `profiles`",
        ),
    ] {
        let error = convert(&format!("overrides: {{ {entries} }}")).unwrap_err();
        assert!(error.contains(reason), "{entries}: {error}");
    }
    convert("overrides: { '*': { block_retention: 24h }, shop: { block_retention: 336h } }")
        .unwrap();
}

#[test]
fn a_configuration_that_could_change_retention_or_access_is_not_converted() {
    for tempo in [
        "overrides: { per_tenant_override_config: o.yaml, defaults: { compaction: { block_retention: 24h } } }",
        "overrides: { per_tenant_override_config: o.yaml, defaults: { forwarders: [vendor] } }",
        "backend_scheduler: { provider: { compaction: { compaction: { block_retention: 24h } } } }",
        "compactor: { compaction: { block_retention: 720 } }",
        "overrides: { defaults: { compaction: { block_retention: 720 } } }",
        "overrides: { block_retention: 720h, defaults: { compaction: { block_retention: 24h } } }",
        "query_frontend: { url_deny_list: [search] }",
        "storage: { trace: { backend: s3, s3: { bucket: b, sse: { type: SSE-C } } } }",
        "server: { http_listen_address: internal }",
        "server: { http_tls_config: { client_ca_file: a }, grpc_tls_config: { client_ca_file: b } }",
        "retention_policy: { days: 90 }",
    ] {
        assert!(translated(tempo, true).remarks.has_unsafe(), "{tempo}");
    }
    for tempo in [
        "overrides: { per_tenant_override_config: o.yaml, defaults: { compaction: { block_retention: 14d } } }",
        "overrides: { defaults: { compaction: { block_retention: 24h } } }",
        "query_frontend: { url_deny_list: [] }",
        "colour: green",
    ] {
        let remarks = translated(tempo, true).remarks;
        assert!(!remarks.has_unsafe(), "{}", remarks.render(tempo));
    }
}
