//! Compares the migration with `tempo-settings.txt`, the list of Tempo's settings.

use serde_json::{Value as Json, json};

use super::{field, translated};
use crate::migrate::source::{self, TempoConfigNode};

/// Takt's fields and sections that have the name of a Tempo setting, but do not get its value from
/// the sample. Each has its reason.
#[rustfmt::skip]
const NOT_COPIED: &[(&str, &str)] = &[
    ("target", "every process gets all roles"),
    ("server.cors.", "Tempo has CORS only on its receivers"),
    ("receivers.otlp.max_connection_age", "in Tempo, it is a setting of Redis"),
    ("receivers.kafka.group_id", "Takt must not take messages from Tempo"),
    ("receivers.kafka.sasl_oauthbearer_extensions", "Tempo has it only in `ingest.kafka`"),
    ("ingest.max_block_bytes", "Takt measures memory, and Tempo the stored size"),
    ("ingest.kafka.consumer_group", "Takt must not commit offsets for Tempo"),
    ("ingest.kafka.auto_create_topic_default_partitions", "Takt adds partitions when it needs them"),
    ("ingest.kafka.sasl_oauthbearer_extensions", "copied only for `OAUTHBEARER`"),
    ("storage.read_only", "in Tempo, it is a setting of Redis"),
    ("storage.local.path", "Takt must not use Tempo's directory"),
    ("query.concurrent_blocks", "in Tempo, it limits only metrics queries on recent spans"),
    ("metrics_generator.consumer_group", "Takt must not commit offsets for Tempo"),
    ("canary.", "Tempo has no canary section"),
    ("control.", "Tempo has no control plane"),
    ("overrides.", "`find_overrides` copies every override by its name"),
];

/// Returns the path of each Tempo setting, and a sample value.
fn tempo_settings() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("tempo-settings.txt").lines();
    let settings = lines.filter(|line| !line.starts_with('#'));
    settings.map(|line| line.split_once('=').unwrap_or((line, "1")))
}

/// Returns a Tempo configuration that has every setting.
fn full_configuration() -> String {
    let mut root = json!({});
    for (path, value) in tempo_settings() {
        let node = path.split('.').fold(&mut root, |node, key| &mut node[key]);
        *node = Json::from(value);
    }
    format!("{root:#}")
}

/// Returns the name under which two settings are compared. A single word such as `timeout` says
/// too little, so it keeps the name of its section.
fn comparable_name(path: &str) -> Vec<&str> {
    let is_single_word = path.rsplit('.').next().is_some_and(|it| !it.contains('_'));
    path.rsplit('.')
        .take(1 + usize::from(is_single_word))
        .collect()
}

/// Whether `node` has the field at `path`, in which `NAME` stands for any key.
fn has_field(node: &TempoConfigNode, path: &[&str]) -> bool {
    let Some((&first, rest)) = path.split_first() else {
        return true;
    };
    let mut children = node.children.iter();
    children.any(|child| (first == "NAME" || child.key == first) && has_field(child, rest))
}

#[test]
fn every_tempo_setting_is_recognized() {
    let remarks = translated(&full_configuration(), true).remarks.render("");
    let unknown = remarks
        .lines()
        .filter(|it| it.contains(": unknown: ") || it.contains("Takt does not know"));
    assert_eq!(unknown.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_field_with_a_name_from_tempo_is_migrated_or_has_a_reason() {
    let tempo_names: Vec<_> = tempo_settings()
        .map(|(path, _)| comparable_name(path))
        .collect();
    let migrated = source::parse(&translated(&full_configuration(), true).text).unwrap();
    let config = crate::config::load(None, None).unwrap();

    let mut missing: Vec<String> = config.fields().map(|(path, _)| path).collect();
    missing.retain(|path| tempo_names.contains(&comparable_name(path)));
    missing.retain(|path| !has_field(&migrated, &Vec::from_iter(path.split('.'))));
    for (start, reason) in NOT_COPIED {
        let before = missing.len();
        missing.retain(|path| !path.starts_with(start));
        assert!(missing.len() < before, "remove `{start}` ({reason})");
    }
    assert_eq!(
        missing, [""; 0],
        "migrate these, or add them to `NOT_COPIED`"
    );
}

#[test]
fn kafka_keeps_its_compression_and_explains_its_rack() {
    let tempo = "ingest: { kafka: { topic: t, producer_compression: gzip, client_rack: a } }";
    assert_eq!(field(tempo, "ingest.kafka.producer_compression"), "gzip");
    let remarks = translated(tempo, true).remarks.render("");
    assert!(remarks.contains("client_rack: not supported"), "{remarks}");
}

#[test]
fn a_default_override_becomes_a_setting_unless_it_is_zero() {
    for (value, expected) in [("5", "5"), ("0", "")] {
        let tempo = format!("overrides: {{ max_condition_groups_per_tag_query: {value} }}");
        assert_eq!(
            field(&tempo, "query.max_condition_groups_per_tag_query"),
            expected
        );
    }
}

#[test]
fn redis_is_a_cluster_unless_it_is_a_single_node() {
    for (single_node, cluster) in [("false", "true"), ("true", "false")] {
        let redis = format!("{{ endpoint: 'r:6379', single_node: {single_node} }}");
        let tempo =
            format!("cache: {{ caches: [{{ roles: [frontend-search], redis: {redis} }}] }}");
        assert_eq!(
            field(&tempo, "cache.caches.frontend-search.redis.cluster"),
            cluster
        );
    }
}
