//! Checks that secrets have their own types, and that errors in a file do not quote them.

use std::collections::BTreeSet;

use super::{definition, problems, read};

/// The types whose values have a fixed form. So have the types that list their values.
const FIXED_FORMS: [&str; 9] = [
    "address",
    "count",
    "duration",
    "fraction from 0 to 1",
    "path",
    "roles",
    "size",
    "tenant",
    "true or false",
];

/// The fields with free text that Takt prints whole. Before you add one, make sure that it can hold
/// no password, key or token, not even in a URL. Otherwise, make it a `Secret` or a `SecretUrl`.
const PUBLIC_FIELDS: &[&str] = &[
    "cache.caches.NAME.memcached.addresses",
    "cache.caches.NAME.redis.endpoint",
    "cache.caches.NAME.redis.master_name",
    "cache.caches.NAME.redis.sentinel_username",
    "cache.caches.NAME.redis.username",
    "cache.caches.NAME.roles",
    "certificates",
    "cluster.bucket",
    "cluster.prefix",
    "console.logs_url",
    "control.addresses",
    "control.advertise_address",
    "control.audit_archive",
    "control.auth.certificates",
    "control.auth.sign_in",
    "control.auth.sign_in_clients.NAME.client_id",
    "control.auth.sign_in_clients.NAME.scopes",
    "control.budgets.shares",
    "control.cluster_name",
    "control.join",
    "control.licence_keys",
    "control.node",
    "control.product",
    "control.tls.members",
    "control.tls.voters",
    "control.zone",
    "forward_auth.name_header",
    "forward_auth.policies_header",
    "forwarders.NAME.except",
    "forwarders.NAME.only",
    "forwarders.NAME.protocol",
    "ingest.kafka.address",
    "ingest.kafka.client_id",
    "ingest.kafka.consumer_group",
    "ingest.kafka.sasl_msk_iam_region",
    "ingest.kafka.sasl_oauthbearer_client_id",
    "ingest.kafka.sasl_oauthbearer_extensions",
    "ingest.kafka.sasl_oauthbearer_scope",
    "ingest.kafka.sasl_username",
    "ingest.kafka.topic",
    "metrics_generator.consumer_group",
    "metrics_generator.instance_id",
    "metrics_generator.registry.external_labels",
    "metrics_generator.registry.inject_tenant_id_as",
    "metrics_generator.storage.remote_write.NAME.protobuf_message",
    "query.http_api_prefix",
    "query.queriers",
    "receivers.kafka.brokers",
    "receivers.kafka.client_id",
    "receivers.kafka.group_id",
    "receivers.kafka.initial_offset",
    "receivers.kafka.sasl_msk_iam_region",
    "receivers.kafka.sasl_oauthbearer_client_id",
    "receivers.kafka.sasl_oauthbearer_extensions",
    "receivers.kafka.sasl_oauthbearer_scope",
    "receivers.kafka.sasl_username",
    "receivers.kafka.topic",
    "receivers.otlp.http.cors.allowed_headers",
    "receivers.otlp.http.cors.allowed_origins",
    "receivers.otlp.http.cors.exposed_headers",
    "receivers.otlp.http.traces_url_path",
    "receivers.stamp.client_address",
    "receivers.stamp.user_agent",
    "routing.name",
    "ruler.external_url",
    "server.allowed_hosts",
    "server.cors.allowed_headers",
    "server.cors.allowed_origins",
    "server.cors.exposed_headers",
    "storage.azure.container_name",
    "storage.azure.endpoint",
    "storage.azure.prefix",
    "storage.azure.storage_account_name",
    "storage.azure.user_assigned_id",
    "storage.gcs.bucket_name",
    "storage.gcs.endpoint",
    "storage.gcs.prefix",
    "storage.merged_class",
    "storage.s3.bucket",
    "storage.s3.endpoint",
    "storage.s3.prefix",
    "storage.s3.region",
    "storage.s3.sse.kms_key_id",
];

#[test]
fn every_text_field_is_either_secret_or_known_to_be_public() {
    let mut printed = BTreeSet::new();
    for entry in definition() {
        let Some(field) = entry.field else {
            continue;
        };
        let has_fixed_form = FIXED_FORMS.contains(&field.unit) || field.unit.starts_with('`');
        // Overrides never hold secrets: the control plane stores them and shows them to readers.
        if !has_fixed_form && !field.unit.starts_with("secret") && entry.path[0] != "overrides" {
            printed.insert(entry.path.join("."));
        }
    }
    let public: BTreeSet<String> = PUBLIC_FIELDS.iter().map(ToString::to_string).collect();
    let differences: Vec<_> = printed.symmetric_difference(&public).collect();
    assert!(
        differences.is_empty(),
        "decide whether these fields can hold a secret: {differences:?}"
    );
}

#[test]
fn a_webhook_url_is_printed_without_its_path_and_cannot_be_read_back() {
    let text = "ruler: { enabled: true, webhooks: { chat: { url: 'http://chat:81/a?b=c' } } }";
    let printed = read(text).unwrap().to_yaml();
    assert!(
        printed.contains("url: \"http://chat:81/<secret>\""),
        "{printed}"
    );
    assert!(problems(&printed).contains("write the whole URL"));
}

#[test]
fn errors_do_not_quote_secrets() {
    for text in [
        "ruler: { webhooks: { chat: { url: 'chat.example/hunter2' } } }",
        "ruler: { remote_write_url: 'http://a:hunter2@b' }",
        "ruler:\n  alertmanager_authorization:\n    - 'a: hunter2'",
        "ruler:\n  alertmanager_auth: hunter2",
        "ruler: { external_url: 'a:hunter2@b' }",
        "forward_auth: { url: 'a:hunter2@b' }",
        "control: { budgets: { webhook: 'chat.example/hunter2' } }",
        "routing: { cells: { a: { otlp_endpoint: 'a:hunter2@b' } } }",
        "telemetry: { self_tracing: { endpoint: 'a:hunter2@b' } }",
        "query: { queriers: 'a:hunter2@b' }",
        "canary: { token: 'a${hunter2' }",
        "canary: { token: 'a${hunter2!}' }",
        "canary: { token: a,hunter2 }",
        "canary:\n  token: !hunter2",
        "canary:\n  token: *hunter2",
        "canary:\n  token: 'hunter2",
        "canary:\n  token:hunter2",
        "rulers:\n  alertmanager: https://chat.example/hunter2",
    ] {
        let error = problems(text);
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn an_address_with_credentials_is_used_without_them_and_causes_a_warning() {
    for (text, address) in [
        (
            "control: { audit_archive: 's3://a:b/hunter2@audit/events' }",
            "s3://audit/events",
        ),
        (
            "query: { queriers: ['http://a:hunter2@querier:9095'] }",
            "http://querier:9095",
        ),
        (
            "receivers: { kafka: { brokers: 'a:hunter2@broker:9092' } }",
            "broker:9092",
        ),
        (
            "storage: { backend: s3, s3: { bucket: b, endpoint: 'https://a:hunter2@minio' } }",
            "https://minio",
        ),
        (
            "storage: { azure: { endpoint: 'https://azurite/account?sig=hunter2' } }",
            "https://azurite/account",
        ),
    ] {
        let config = read(text).unwrap();
        let printed = format!("{}{:?}", config.to_yaml(), config.settings);
        let warnings = format!("{:?}", config.settings.warnings());
        assert!(
            warnings.contains("Takt ignores the user name"),
            "{warnings}"
        );
        assert!(printed.contains(address), "{printed}");
        assert!(!printed.contains("hunter2"), "{printed}");
    }
}

#[test]
fn the_path_of_a_local_audit_archive_is_kept_whole() {
    let config = read("control: { audit_archive: 'a:b@c?d' }").unwrap();
    let archive = config.settings.control.audit_archive;
    assert_eq!(archive.as_deref(), Some("a:b@c?d"));
}
