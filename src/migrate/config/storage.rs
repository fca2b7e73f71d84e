//! Translates the locations of blocks and the journal, so that they never overlap with Tempo's.
//!
//! Both systems treat every directory under their prefix as a tenant, and both delete objects there.

use super::{ConfigDraft, FLAG, NUMBER, TEXT, TIME, VERBATIM, may_be_enabled, ports};
use crate::migrate::remarks::RemarkKind;
use crate::migrate::source::TempoConfigNode;

const DATA_DIR: &str = "/var/lib/takt";

/// For each backend: its name, the key that names its bucket, and the fields that are copied unchanged.
const STORES: [(&str, &str, &str); 3] = [
    (
        "s3",
        "bucket",
        "endpoint region access_key secret_key session_token",
    ),
    ("gcs", "bucket_name", "endpoint"),
    (
        "azure",
        "container_name",
        "storage_account_name storage_account_key",
    ),
];

pub(super) fn translate<'a>(tempo: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    draft.set_default("data_dir", DATA_DIR);
    let text = "Takt uses a separate storage location and does not see Tempo's blocks; point it at Tempo's location when you switch over (docs/migrate.md)";
    draft.remarks.add_for_file(RemarkKind::Differs, text);
    draft.copy_mapped_fields(tempo, ("storage.trace.", "storage."), VERBATIM, "backend");
    if let Some(poll) = tempo.get_and_mark_handled("storage.trace.blocklist_poll") {
        match poll.normalized_duration() {
            every if every == "0s" => draft.remarks.add_for_key(
                poll,
                RemarkKind::NotNeeded,
                "Takt always polls for new blocks",
            ),
            every => draft.set("storage.blocklist_poll", every, poll),
        }
    }
    let is_unread =
        |it: &&TempoConfigNode| ["v2", "vParquet", "vParquet2", "vParquet3"].contains(&&*it.text);
    if let Some(version) = tempo.get("storage.trace.block.version").filter(is_unread) {
        let text = "Takt reads vParquet4 and later; configure Tempo to write such blocks, and keep Tempo running until its older blocks have expired";
        draft
            .remarks
            .add_for_subtree(version, RemarkKind::ToDo, text);
    }
    let backend = draft.text_at("storage.backend").to_owned();
    let is_chosen = |name: &str| backend == name || backend.contains("${");
    for (name, bucket, fields) in STORES {
        match tempo.get(&format!("storage.trace.{name}")) {
            Some(section) if is_chosen(name) => {
                translate_object_store(section, bucket, fields, draft)
            }
            Some(section) => draft.remarks.add_for_subtree(
                section,
                RemarkKind::NotNeeded,
                "this section is unused, because `backend` selects a different store",
            ),
            None => {}
        }
    }
    let is_local = backend.is_empty() || backend == "local";
    if let Some(section) = tempo.get("storage.trace.local") {
        let (kind, text) = match is_local || is_chosen("local") {
            true => (
                RemarkKind::Differs,
                format!(
                    "Takt does not use Tempo's directory; it stores its data in `{DATA_DIR}`, which needs a persistent disk"
                ),
            ),
            false => (
                RemarkKind::NotNeeded,
                "this section is unused, because `backend` selects a different store".to_owned(),
            ),
        };
        draft.remarks.add_for_subtree(section, kind, text);
    }
    translate_cluster(tempo, is_local, draft);
}

fn translate_object_store<'a>(
    section: &'a TempoConfigNode,
    bucket: &str,
    fields: &str,
    draft: &mut ConfigDraft<'a>,
) {
    let to = format!("storage.{}.", section.key);
    draft.copy_mapped_fields(section, ("", &to), VERBATIM, fields);
    draft.copy_mapped_fields(section, ("", "storage."), TIME, "hedge_requests_at");
    match section.key.as_str() {
        "s3" => translate_s3(section, draft),
        "gcs" => translate_gcs(draft),
        _ => translate_azure(section, draft),
    }
    let prefix = section.get_and_mark_handled("prefix");
    let Some(name) = section.get_and_mark_handled(bucket) else {
        return;
    };
    // A variable could be empty or end with a slash, so a prefix with one is not safe to extend.
    let is_known =
        |it: &&TempoConfigNode| !it.text.contains("${") && !it.text.trim_matches('/').is_empty();
    if let Some(prefix) = prefix.filter(is_known) {
        let own = format!("{}-takt", prefix.text.trim_matches('/'));
        let text = format!(
            "Takt stores its blocks under the separate prefix `{own}`, so that neither system compacts or deletes the other's blocks"
        );
        draft.remarks.add_for_key(prefix, RemarkKind::Differs, text);
        draft.set(&format!("{to}{bucket}"), name.text.as_str(), name);
        draft.set(&format!("{to}prefix"), own, prefix);
        return;
    }
    let own = format!("{}-takt", name.text);
    let text = format!(
        "create the bucket `{own}`, or configure a different one; Takt cannot share Tempo's bucket, because Tempo has no fixed prefix and therefore uses the whole bucket"
    );
    draft.remarks.add_for_key(name, RemarkKind::ToDo, text);
    draft.set(&format!("{to}{bucket}"), own, name);
    let prefix = prefix.filter(|it| it.text.contains("${"));
    let prefix = prefix.map_or_else(|| "blocks".to_owned(), |it| format!("blocks-{}", it.text));
    draft.set_default(&format!("{to}prefix"), prefix);
}

/// Translates S3 settings, and fills in those that Tempo's client detects but Takt's needs: path style and region.
fn translate_s3<'a>(section: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    draft.copy_mapped_fields(section, ("", "storage.s3."), FLAG, "insecure");
    let endpoint = section.text_at("endpoint");
    let of_amazon = endpoint.split_once(".amazonaws.com").map(|(host, _)| host);
    let is_forced = section.get_and_mark_handled("forcepathstyle").is_some()
        && may_be_enabled(section, "forcepathstyle");
    let is_in_path = match section
        .get_and_mark_handled("bucket_lookup_type")
        .map(|it| it.text.as_str())
    {
        Some("1") => false,
        Some("2") => true,
        _ => !endpoint.is_empty() && of_amazon.is_none(),
    };
    if is_forced || is_in_path {
        draft.set_default("storage.s3.forcepathstyle", true);
    }
    draft.copy_mapped_fields(section, ("", "storage."), VERBATIM, "tls_ca_path");
    // Tempo ignores the key unless the type needs one. Other types get a remark.
    let sse = ("sse.", "storage.s3.sse.");
    match section.text_at("sse.type") {
        "SSE-KMS" => draft.copy_mapped_fields(section, sse, VERBATIM, "type kms_key_id"),
        "SSE-S3" => draft.copy_mapped_fields(section, sse, VERBATIM, "type"),
        _ => {}
    }
    if draft.text_at("storage.s3.region").is_empty() {
        let region = of_amazon.and_then(|host| host.rsplit('.').next());
        match region.map(|it| it.trim_start_matches("s3-")) {
            Some(region) if region.contains('-') => draft.set_default("storage.s3.region", region),
            _ => {
                let text = "Takt does not detect the bucket's region; set `storage.s3.region` unless it is `us-east-1`";
                draft.remarks.add_for_key(section, RemarkKind::ToDo, text);
            }
        }
    }
}

fn translate_gcs(draft: &mut ConfigDraft<'_>) {
    if let Some((endpoint, _)) = draft.fields.get_mut("storage.gcs.endpoint") {
        let url = endpoint.as_str().unwrap_or_default().trim_end_matches('/');
        *endpoint = url.trim_end_matches("/storage/v1").to_owned().into();
    }
}

fn translate_azure<'a>(section: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    // Tempo ignores the ID in other cases, and in Takt it would override workload identity.
    if may_be_enabled(section, "use_managed_identity")
        && !may_be_enabled(section, "use_federated_token")
    {
        draft.copy_mapped_fields(
            section,
            ("", "storage.azure."),
            VERBATIM,
            "user_assigned_id",
        );
    }
    let suffix = section.get_and_mark_handled("endpoint_suffix");
    let Some(suffix) = suffix.filter(|it| it.text != "blob.core.windows.net") else {
        return;
    };
    let (account, host) = (section.text_at("storage_account_name"), &suffix.text);
    let endpoint = if host.split('.').any(|part| part == "blob") || host.contains("${") {
        format!("https://{account}.{host}")
    } else {
        let text = "this endpoint is assumed to be an emulator, so Takt connects without TLS";
        draft.remarks.add_for_key(suffix, RemarkKind::Differs, text);
        format!("http://{host}/{account}")
    };
    draft.set("storage.azure.endpoint", endpoint, suffix);
}

/// Configures a cluster if Tempo uses Kafka, or if it runs as several processes and its blocks are not on local disk
/// (`is_local`). Signs of several processes are a `target` other than `all`, or `memberlist.join_members`. The second
/// sign is needed because Helm charts pass the target on the command line.
fn translate_cluster<'a>(tempo: &'a TempoConfigNode, is_local: bool, draft: &mut ConfigDraft<'a>) {
    let target = tempo
        .get_and_mark_handled("target")
        .filter(|it| it.text != "all");
    let is_off = tempo.get_and_mark_handled("ingest.enabled").is_some()
        && !may_be_enabled(tempo, "ingest.enabled");
    // Check the topic, because the address has a default and the topic does not.
    let has_kafka = !is_off && !tempo.text_at("ingest.kafka.topic").is_empty();
    let has_peers = target.is_some() || !tempo.children_at("memberlist.join_members").is_empty();
    if has_kafka {
        translate_kafka(tempo, draft);
    } else if let Some(section) = tempo.get("ingest.kafka") {
        draft.remarks.add_for_subtree(
            section,
            RemarkKind::NotNeeded,
            "Kafka is disabled or has no topic",
        );
    }
    if let Some(target) = target {
        let text = "every process runs all roles; with Kafka, you can separate them using `--target` and `control.addresses` (docs/kafka.md)";
        draft.remarks.add_for_key(target, RemarkKind::Differs, text);
    }
    if !has_kafka && (is_local || !has_peers) {
        return;
    }
    draft.set_default("cluster.enabled", true);
    draft.set_default("overrides.defaults.ingestion.rate_strategy", "local");
    let text = "Tempo runs as several processes, so Takt is configured as a cluster; start three or more processes with this file, each with a small disk and the same `control.auth.admin_token_file` (docs/scaling.md)";
    draft.remarks.add_for_file(RemarkKind::ToDo, text);
    for (name, ..) in STORES {
        let blocks = draft.text_at(&format!("storage.{name}.prefix")).to_owned();
        if blocks.ends_with("-takt") {
            draft.set_default("cluster.prefix", format!("{blocks}-cluster"));
        }
    }
    if is_local {
        draft.set_default("storage.local.path", format!("{DATA_DIR}/shared/blocks"));
        let text = format!("all processes must share the directory `{DATA_DIR}/shared`");
        draft.remarks.add_for_file(RemarkKind::ToDo, text);
    }
    ports::configure_node_port(tempo, draft);
}

fn translate_kafka<'a>(tempo: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    let both = ("ingest.kafka.", "ingest.kafka.");
    draft.copy_mapped_fields(tempo, both, TEXT, "address");
    draft.set_default("ingest.kafka.address", "localhost:9092");
    let texts =
        "client_id producer_compression sasl_mechanism tls_ca_path tls_cert_path tls_key_path";
    draft.copy_mapped_fields(tempo, both, VERBATIM, texts);
    translate_kafka_credentials(tempo, draft);
    draft.copy_mapped_fields(tempo, both, FLAG, "tls_enabled auto_create_topic_enabled");
    draft.copy_mapped_fields(tempo, both, TIME, "write_timeout");
    let sizes = "producer_max_record_size_bytes producer_max_buffered_bytes";
    draft.copy_mapped_fields(tempo, both, NUMBER, sizes);
    if let Some(topic) = tempo.get_and_mark_handled("ingest.kafka.topic") {
        let own = format!("{}-takt", topic.text);
        let text = format!(
            "Takt uses the separate topic `{own}`, because Tempo cannot read its records by default; see docs/kafka.md to share one topic"
        );
        draft.remarks.add_for_key(topic, RemarkKind::Differs, text);
        draft.set("ingest.kafka.topic", own, topic);
    }
}

/// Translates only the credentials of the selected SASL mechanism. Tempo ignores the others, but Takt rejects them.
fn translate_kafka_credentials<'a>(tempo: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    let mechanism = tempo.get("ingest.kafka.sasl_mechanism");
    match mechanism.map(|node| (node, node.text.as_str())) {
        Some((node, "OAUTHBEARER")) => {
            let text = "Takt requests its tokens from an OAuth token endpoint; set `sasl_oauthbearer_token_url`, `sasl_oauthbearer_client_id` and `sasl_oauthbearer_client_secret` (docs/kafka.md)";
            draft.remarks.add_for_key(node, RemarkKind::ToDo, text);
            let path = "ingest.kafka.sasl_oauthbearer_extensions";
            if let Some(extensions) = tempo.get_and_mark_handled(path) {
                let pairs = extensions.children.iter();
                let pairs = pairs.map(|it| (it.key.clone(), it.text.clone()));
                draft.set(path, pairs.collect::<serde_json::Value>(), extensions);
            }
        }
        Some((node, "AWS_MSK_IAM")) => {
            let text = "Takt uses the AWS identity in its environment instead of Tempo's credentials; give that identity access to the cluster (docs/kafka.md)";
            draft.remarks.add_for_key(node, RemarkKind::ToDo, text);
        }
        _ => {
            let both = ("ingest.kafka.", "ingest.kafka.");
            draft.copy_mapped_fields(tempo, both, VERBATIM, "sasl_username sasl_password");
        }
    }
}
