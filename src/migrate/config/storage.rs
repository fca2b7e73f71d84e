//! Translates the locations of blocks and the journal, so that they never overlap with Tempo's.
//!
//! Both systems treat every directory under their prefix as a tenant, and both delete objects there.

use super::{Draft, FLAG, NUMBER, TEXT, TIME, VERBATIM, is_on, ports};
use crate::migrate::remarks::Why;
use crate::migrate::source::Node;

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

pub(super) fn translate<'a>(tempo: &'a Node, draft: &mut Draft<'a>) {
    draft.add("data_dir", DATA_DIR);
    let text = "Takt uses a separate storage location and does not see Tempo's blocks; point it at Tempo's location when you switch over (docs/migrate.md)";
    draft.remarks.on_file(Why::Differs, text);
    draft.carry(tempo, ("storage.trace.", "storage."), VERBATIM, "backend");
    if let Some(poll) = tempo.take("storage.trace.blocklist_poll") {
        match poll.duration() {
            every if every == "0s" => {
                draft
                    .remarks
                    .on(poll, Why::NotNeeded, "Takt always polls for new blocks")
            }
            every => draft.set("storage.blocklist_poll", every, poll),
        }
    }
    let is_unread = |it: &&Node| ["v2", "vParquet", "vParquet2", "vParquet3"].contains(&&*it.text);
    if let Some(version) = tempo.get("storage.trace.block.version").filter(is_unread) {
        let text = "Takt reads vParquet4 and later; configure Tempo to write such blocks, and keep Tempo running until its older blocks have expired";
        draft.remarks.on_all_of(version, Why::ToDo, text);
    }
    let backend = draft.text("storage.backend").to_owned();
    let is_chosen = |name: &str| backend == name || backend.contains("${");
    for (name, bucket, fields) in STORES {
        match tempo.get(&format!("storage.trace.{name}")) {
            Some(section) if is_chosen(name) => store(section, bucket, fields, draft),
            Some(section) => draft.remarks.on_all_of(
                section,
                Why::NotNeeded,
                "this section is unused, because `backend` selects a different store",
            ),
            None => {}
        }
    }
    let is_local = backend.is_empty() || backend == "local";
    if let Some(section) = tempo.get("storage.trace.local") {
        let (why, text) = match is_local || is_chosen("local") {
            true => (
                Why::Differs,
                format!(
                    "Takt does not use Tempo's directory; it stores its data in `{DATA_DIR}`, which needs a persistent disk"
                ),
            ),
            false => (
                Why::NotNeeded,
                "this section is unused, because `backend` selects a different store".to_owned(),
            ),
        };
        draft.remarks.on_all_of(section, why, text);
    }
    cluster(tempo, is_local, draft);
}

fn store<'a>(section: &'a Node, bucket: &str, fields: &str, draft: &mut Draft<'a>) {
    let to = format!("storage.{}.", section.key);
    draft.carry(section, ("", &to), VERBATIM, fields);
    draft.carry(section, ("", "storage."), TIME, "hedge_requests_at");
    match section.key.as_str() {
        "s3" => s3(section, draft),
        "gcs" => gcs(draft),
        _ => azure(section, draft),
    }
    let prefix = section.take("prefix");
    let Some(name) = section.take(bucket) else {
        return;
    };
    // A variable could be empty or end with a slash, so a prefix with one is not safe to extend.
    let is_known = |it: &&Node| !it.text.contains("${") && !it.text.trim_matches('/').is_empty();
    if let Some(prefix) = prefix.filter(is_known) {
        let own = format!("{}-takt", prefix.text.trim_matches('/'));
        let text = format!(
            "Takt stores its blocks under the separate prefix `{own}`, so that neither system compacts or deletes the other's blocks"
        );
        draft.remarks.on(prefix, Why::Differs, text);
        draft.set(&format!("{to}{bucket}"), name.text.as_str(), name);
        draft.set(&format!("{to}prefix"), own, prefix);
        return;
    }
    let own = format!("{}-takt", name.text);
    let text = format!(
        "create the bucket `{own}`, or configure a different one; Takt cannot share Tempo's bucket, because Tempo has no fixed prefix and therefore uses the whole bucket"
    );
    draft.remarks.on(name, Why::ToDo, text);
    draft.set(&format!("{to}{bucket}"), own, name);
    let prefix = prefix.filter(|it| it.text.contains("${"));
    let prefix = prefix.map_or_else(|| "blocks".to_owned(), |it| format!("blocks-{}", it.text));
    draft.add(&format!("{to}prefix"), prefix);
}

/// Translates S3 settings, and fills in those that Tempo's client detects but Takt's needs: path style and region.
fn s3<'a>(section: &'a Node, draft: &mut Draft<'a>) {
    draft.carry(section, ("", "storage.s3."), FLAG, "insecure");
    let endpoint = section.text_at("endpoint");
    let of_amazon = endpoint.split_once(".amazonaws.com").map(|(host, _)| host);
    let is_forced = section.take("forcepathstyle").is_some() && is_on(section, "forcepathstyle");
    let is_in_path = match section
        .take("bucket_lookup_type")
        .map(|it| it.text.as_str())
    {
        Some("1") => false,
        Some("2") => true,
        _ => !endpoint.is_empty() && of_amazon.is_none(),
    };
    if is_forced || is_in_path {
        draft.add("storage.s3.forcepathstyle", true);
    }
    draft.carry(section, ("", "storage."), VERBATIM, "tls_ca_path");
    // Tempo ignores the key unless the type needs one. Other types get a remark.
    let sse = ("sse.", "storage.s3.sse.");
    match section.text_at("sse.type") {
        "SSE-KMS" => draft.carry(section, sse, VERBATIM, "type kms_key_id"),
        "SSE-S3" => draft.carry(section, sse, VERBATIM, "type"),
        _ => {}
    }
    if draft.text("storage.s3.region").is_empty() {
        let region = of_amazon.and_then(|host| host.rsplit('.').next());
        match region.map(|it| it.trim_start_matches("s3-")) {
            Some(region) if region.contains('-') => draft.add("storage.s3.region", region),
            _ => {
                let text = "Takt does not detect the bucket's region; set `storage.s3.region` unless it is `us-east-1`";
                draft.remarks.on(section, Why::ToDo, text);
            }
        }
    }
}

fn gcs(draft: &mut Draft<'_>) {
    if let Some((endpoint, _)) = draft.fields.get_mut("storage.gcs.endpoint") {
        let url = endpoint.as_str().unwrap_or_default().trim_end_matches('/');
        *endpoint = url.trim_end_matches("/storage/v1").to_owned().into();
    }
}

fn azure<'a>(section: &'a Node, draft: &mut Draft<'a>) {
    // Tempo ignores the ID in other cases, and in Takt it would override workload identity.
    if is_on(section, "use_managed_identity") && !is_on(section, "use_federated_token") {
        draft.carry(
            section,
            ("", "storage.azure."),
            VERBATIM,
            "user_assigned_id",
        );
    }
    let suffix = section.take("endpoint_suffix");
    let Some(suffix) = suffix.filter(|it| it.text != "blob.core.windows.net") else {
        return;
    };
    let (account, host) = (section.text_at("storage_account_name"), &suffix.text);
    let endpoint = if host.split('.').any(|part| part == "blob") || host.contains("${") {
        format!("https://{account}.{host}")
    } else {
        let text = "this endpoint is assumed to be an emulator, so Takt connects without TLS";
        draft.remarks.on(suffix, Why::Differs, text);
        format!("http://{host}/{account}")
    };
    draft.set("storage.azure.endpoint", endpoint, suffix);
}

/// Configures a cluster if Tempo runs as several processes. Helm charts pass the target on the command line, so
/// `memberlist` also counts as a sign of that.
fn cluster<'a>(tempo: &'a Node, is_local: bool, draft: &mut Draft<'a>) {
    let target = tempo.take("target").filter(|it| it.text != "all");
    let is_off = tempo.take("ingest.enabled").is_some() && !is_on(tempo, "ingest.enabled");
    // Check the topic, because the address has a default and the topic does not.
    let has_kafka = !is_off && !tempo.text_at("ingest.kafka.topic").is_empty();
    let has_peers = target.is_some() || !tempo.items("memberlist.join_members").is_empty();
    if has_kafka {
        kafka(tempo, draft);
    } else if let Some(section) = tempo.get("ingest.kafka") {
        draft
            .remarks
            .on_all_of(section, Why::NotNeeded, "Kafka is disabled or has no topic");
    }
    if let Some(target) = target {
        let text = "every process runs all roles; with Kafka, you can separate them using `--target` and `control.addresses` (docs/kafka.md)";
        draft.remarks.on(target, Why::Differs, text);
    }
    if !has_kafka && (is_local || !has_peers) {
        return;
    }
    draft.add("cluster.enabled", true);
    draft.add("overrides.defaults.ingestion.rate_strategy", "local");
    let text = "Tempo runs as several processes, so Takt is configured as a cluster; start three or more processes with this file, each with a small disk and the same `control.auth.admin_token_file` (docs/scaling.md)";
    draft.remarks.on_file(Why::ToDo, text);
    for (name, ..) in STORES {
        let blocks = draft.text(&format!("storage.{name}.prefix")).to_owned();
        if blocks.ends_with("-takt") {
            draft.add("cluster.prefix", format!("{blocks}-cluster"));
        }
    }
    if is_local {
        draft.add("storage.local.path", format!("{DATA_DIR}/shared/blocks"));
        let text = format!("all processes must share the directory `{DATA_DIR}/shared`");
        draft.remarks.on_file(Why::ToDo, text);
    }
    ports::between_processes(tempo, draft);
}

fn kafka<'a>(tempo: &'a Node, draft: &mut Draft<'a>) {
    let both = ("ingest.kafka.", "ingest.kafka.");
    draft.carry(tempo, both, TEXT, "address");
    draft.add("ingest.kafka.address", "localhost:9092");
    let texts = "client_id sasl_mechanism tls_ca_path tls_cert_path tls_key_path";
    draft.carry(tempo, both, VERBATIM, texts);
    kafka_credentials(tempo, draft);
    draft.carry(tempo, both, FLAG, "tls_enabled auto_create_topic_enabled");
    draft.carry(tempo, both, TIME, "write_timeout");
    let sizes = "producer_max_record_size_bytes producer_max_buffered_bytes";
    draft.carry(tempo, both, NUMBER, sizes);
    if let Some(topic) = tempo.take("ingest.kafka.topic") {
        let own = format!("{}-takt", topic.text);
        let text = format!(
            "Takt uses the separate topic `{own}`, because Tempo cannot read its records by default; see docs/kafka.md to share one topic"
        );
        draft.remarks.on(topic, Why::Differs, text);
        draft.set("ingest.kafka.topic", own, topic);
    }
}

/// Tempo ignores the credentials of the mechanisms that it does not use, and Takt rejects them.
fn kafka_credentials<'a>(tempo: &'a Node, draft: &mut Draft<'a>) {
    let mechanism = tempo.get("ingest.kafka.sasl_mechanism");
    match mechanism.map(|node| (node, node.text.as_str())) {
        Some((node, "OAUTHBEARER")) => {
            let text = "Takt requests its tokens from an OAuth token endpoint; set `sasl_oauthbearer_token_url`, `sasl_oauthbearer_client_id` and `sasl_oauthbearer_client_secret` (docs/kafka.md)";
            draft.remarks.on(node, Why::ToDo, text);
            let path = "ingest.kafka.sasl_oauthbearer_extensions";
            if let Some(extensions) = tempo.take(path) {
                let pairs = extensions.children.iter();
                let pairs = pairs.map(|it| (it.key.clone(), it.text.clone()));
                draft.set(path, pairs.collect::<serde_json::Value>(), extensions);
            }
        }
        Some((node, "AWS_MSK_IAM")) => {
            let text = "Takt uses the AWS identity in its environment instead of Tempo's credentials; give that identity access to the cluster (docs/kafka.md)";
            draft.remarks.on(node, Why::ToDo, text);
        }
        _ => {
            let both = ("ingest.kafka.", "ingest.kafka.");
            draft.carry(tempo, both, VERBATIM, "sasl_username sasl_password");
        }
    }
}
