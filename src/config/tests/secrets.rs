//! Checks that secrets have their own types, and that errors in a file do not quote them.

use std::collections::BTreeSet;

use super::{definition, problems, read};
use crate::config::secrets::PublicAddresses;
use crate::config::value::Value as _;

/// The types whose values have a fixed form. So have the types that list their values.
const FIXED_FORMS: &[&str] = &[
    "address",
    "bytes",
    "classic, native or both",
    "count",
    "duration",
    "empty, dry_run or enabled",
    "fraction from 0 to 1",
    "local or global",
    "number above 1",
    "path",
    "roles",
    "size",
    "tenant",
    "true or false",
];

/// The text fields that are not secret, but into which a user may paste a URL. Each must reject,
/// drop or mask the URL's credentials.
const PUBLIC_FIELDS: &[&str] = &[
    "cache.caches.NAME.memcached.addresses",
    "cache.caches.NAME.redis.endpoint",
    "cluster.bucket",
    "console.logs_url",
    "control.addresses",
    "control.advertise_address",
    "control.audit_archive",
    "control.join",
    "ingest.kafka.address",
    "query.queriers",
    "receivers.kafka.brokers",
    "receivers.otlp.http.cors.allowed_origins",
    "ruler.external_url",
    "server.allowed_hosts",
    "server.cors.allowed_origins",
    "storage.azure.container_name",
    "storage.azure.endpoint",
    "storage.azure.storage_account_name",
    "storage.gcs.bucket_name",
    "storage.gcs.endpoint",
    "storage.s3.bucket",
    "storage.s3.endpoint",
];

/// The names, paths and expressions that Takt prints whole. Before you add a field, make sure that
/// it holds no URL, password, key or token. Otherwise, give it a type from `config::secrets`.
const PLAIN_FIELDS: &[&str] = &[
    "cache.caches.NAME.redis.master_name",
    "cache.caches.NAME.redis.sentinel_username",
    "cache.caches.NAME.redis.username",
    "cache.caches.NAME.roles",
    "certificates",
    "cluster.prefix",
    "control.auth.certificates",
    "control.auth.sign_in",
    "control.auth.sign_in_clients.NAME.client_id",
    "control.auth.sign_in_clients.NAME.scopes",
    "control.budgets.shares",
    "control.cluster_name",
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
    "ingest.kafka.client_id",
    "ingest.kafka.consumer_group",
    "ingest.kafka.sasl_msk_iam_region",
    "ingest.kafka.sasl_oauthbearer_client_id",
    "ingest.kafka.sasl_oauthbearer_scope",
    "ingest.kafka.sasl_username",
    "ingest.kafka.topic",
    "metrics_generator.consumer_group",
    "metrics_generator.instance_id",
    "metrics_generator.registry.external_labels",
    "metrics_generator.registry.inject_tenant_id_as",
    "metrics_generator.storage.remote_write.NAME.protobuf_message",
    "overrides.defaults.compaction.keep",
    "overrides.defaults.compaction.rollup_attributes",
    "overrides.defaults.cost_attribution.dimensions",
    "overrides.defaults.forwarders",
    "overrides.defaults.ingestion.attribute_rules",
    "overrides.defaults.metrics_generator.processor.host_info.host_identifiers",
    "overrides.defaults.metrics_generator.processor.host_info.metric_name",
    "overrides.defaults.metrics_generator.processor.service_graphs.dimensions",
    "overrides.defaults.metrics_generator.processor.service_graphs.filter_policies",
    "overrides.defaults.metrics_generator.processor.service_graphs.histogram_buckets",
    "overrides.defaults.metrics_generator.processor.service_graphs.peer_attributes",
    "overrides.defaults.metrics_generator.processor.service_graphs.span_multiplier_key",
    "overrides.defaults.metrics_generator.processor.span_metrics.dimension_mappings",
    "overrides.defaults.metrics_generator.processor.span_metrics.dimensions",
    "overrides.defaults.metrics_generator.processor.span_metrics.filter_policies",
    "overrides.defaults.metrics_generator.processor.span_metrics.histogram_buckets",
    "overrides.defaults.metrics_generator.processor.span_metrics.intrinsic_dimensions",
    "overrides.defaults.metrics_generator.processor.span_metrics.span_multiplier_key",
    "overrides.defaults.metrics_generator.processor.span_metrics.target_info_excluded_dimensions",
    "overrides.defaults.metrics_generator.processors",
    "overrides.defaults.metrics_generator.trace_id_label_name",
    "overrides.defaults.routing.mirror_cell",
    "overrides.defaults.routing.off",
    "overrides.defaults.routing.read_also",
    "overrides.defaults.rules.groups",
    "query.http_api_prefix",
    "receivers.kafka.client_id",
    "receivers.kafka.group_id",
    "receivers.kafka.initial_offset",
    "receivers.kafka.sasl_msk_iam_region",
    "receivers.kafka.sasl_oauthbearer_client_id",
    "receivers.kafka.sasl_oauthbearer_scope",
    "receivers.kafka.sasl_username",
    "receivers.kafka.topic",
    "receivers.otlp.http.cors.allowed_headers",
    "receivers.otlp.http.cors.exposed_headers",
    "receivers.otlp.http.traces_url_path",
    "receivers.stamp.client_address",
    "receivers.stamp.user_agent",
    "routing.name",
    "server.cors.allowed_headers",
    "server.cors.exposed_headers",
    "storage.azure.prefix",
    "storage.azure.user_assigned_id",
    "storage.gcs.prefix",
    "storage.merged_class",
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
        if !has_fixed_form && !field.unit.starts_with("secret") {
            printed.insert(entry.path.join("."));
        }
    }
    let listed = PUBLIC_FIELDS.iter().chain(PLAIN_FIELDS);
    let public: BTreeSet<String> = listed.map(ToString::to_string).collect();
    let differences: Vec<_> = printed.symmetric_difference(&public).collect();
    assert!(
        differences.is_empty(),
        "decide whether these fields can hold a secret: {differences:?}"
    );
}

#[test]
fn public_fields_do_not_print_the_credentials_of_a_url() {
    for field in PUBLIC_FIELDS {
        let path = field.replace("NAME", "one");
        // A field that rejects the password must still hide the query.
        let mut urls = vec!["http://u:hunter2@h/?k=hunter2", "http://h/?k=hunter2"];
        // In these fields, text without a scheme names a local directory.
        if !["cluster.bucket", "control.audit_archive"].contains(field) {
            urls.push("u:hunter2@h");
        }

        for url in urls {
            let mut text = format!("'{url}'");
            for key in path.rsplit('.') {
                text = format!("{{ {key}: {text} }}");
            }
            let printed = match read(&text) {
                Ok(config) => config.to_yaml(),
                Err(error) => {
                    let error = error.to_string();
                    assert!(error.contains(&path), "{text}: {error}");
                    error
                }
            };
            assert!(!printed.contains("hunter2"), "{text}: {printed}");
        }
    }
}

#[test]
fn the_link_to_logs_keeps_its_query_but_is_printed_without_it() {
    let template = "https://logs/search?trace={traceId}&key=hunter2";
    let config = read(&format!("console: {{ logs_url: '{template}' }}")).unwrap();
    assert_eq!(config.settings.console.logs_url.as_deref(), Some(template));

    let printed = config.to_yaml();
    assert!(
        printed.contains("logs_url: \"https://logs/search?<secret>\""),
        "{printed}"
    );
    assert!(problems(&printed).contains("write the whole URL"));
}

#[test]
fn sasl_extensions_are_printed_without_their_values() {
    let text = "receivers: { kafka: { sasl_oauthbearer_extensions: { pool: hunter2 } } }";
    let printed = read(text).unwrap().to_yaml();
    assert!(printed.contains(r#"{\"pool\":\"<secret>\"}"#), "{printed}");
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
            "control: { addresses: ['http://a:hunter2@control:9096'] }",
            "http://control:9096",
        ),
        (
            "control: { listen_address: '127.0.0.1:9096', join: 'a:hunter2@control:9096' }",
            "control:9096",
        ),
        (
            "cluster: { bucket: 's3://a:hunter2@journals/takt' }",
            "s3://journals/takt",
        ),
        (
            "{ cluster: { bucket: 'hunter2@journals?sig=hunter2' }, storage: { backend: s3, s3: { bucket: b } } }",
            "bucket: journals\n",
        ),
        (
            "storage: { backend: s3, s3: { bucket: 'hunter2@traces?sig=hunter2' } }",
            "bucket: traces\n",
        ),
        (
            "ruler: { enabled: true, external_url: 'https://takt.example/?key=hunter2' }",
            "https://takt.example/",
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
fn a_password_with_a_comma_is_dropped_from_a_list_of_addresses() {
    for (list, expected) in [
        ("u:hunter2,x,y@a:1", &["a:1"][..]),
        ("a:1, u:hunter2,x@b:2, c:3", &["a:1", "b:2", "c:3"]),
        ("a, [::1], u:hunter2@b:2,", &["a", "[::1]", "b:2"]),
        (
            "http://a:1/, http://u:hunter2,x@b",
            &["http://a:1/", "http://b"],
        ),
    ] {
        assert_eq!(PublicAddresses::parse(list).unwrap().0, expected);
        assert!(PublicAddresses::drops_credentials(list), "{list}");
    }
}

#[test]
fn a_rejected_address_is_reported_without_its_credentials() {
    for (text, expected) in [
        (
            "storage: { azure: { storage_account_name: 'AccountKey=hunter2;AccountName=a' } }",
            "not a connection string",
        ),
        (
            "control: { addresses: 'a:1;Key=hunter2' }",
            "not a connection string",
        ),
        (
            "control: { listen_address: 'u:hunter2@127.0.0.1:1' }",
            "is not an address",
        ),
    ] {
        let error = problems(text);
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn the_path_of_a_local_directory_is_kept_whole() {
    for path in ["/data/a@b", "backups/x@y", "x@y", "x@y:z", "a:b@c?d"] {
        let text =
            format!("cluster: {{ bucket: '{path}' }}\ncontrol: {{ audit_archive: '{path}' }}");
        let config = read(&text).unwrap();

        let printed = config.to_yaml();
        assert!(
            printed.contains(&format!("bucket: \"{path}\"")),
            "{printed}"
        );
        assert_eq!(config.settings.control.audit_archive.as_deref(), Some(path));
    }
}

#[test]
fn a_private_key_in_place_of_its_path_is_rejected_and_not_quoted() {
    let text = "server: { tls: { cert_file: a.pem, key_file: '-----BEGIN KEY----- hunter2' } }";
    let error = read(text).unwrap_err().to_string();
    assert!(error.contains("must be the path of a file"), "{error}");
    assert!(!error.contains("hunter2"), "{error}");
}
