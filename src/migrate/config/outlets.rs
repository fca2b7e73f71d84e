//! Translates outgoing destinations: remote write for generated metrics, and forwarders for copies of spans.

use base64::Engine as _;
use serde_json::Value as Json;

use super::{Draft, TIME, VERBATIM};
use crate::migrate::remarks::Why;
use crate::migrate::source::Node;

pub(super) fn translate<'a>(tempo: &'a Node, draft: &mut Draft<'a>) {
    const LABELS: &str = "metrics_generator.registry.external_labels";
    if let Some(labels) = tempo.take(LABELS) {
        let each = labels.children.iter();
        let each = each.map(|it| (it.key.clone(), it.text.clone()));
        draft.set(LABELS, each.collect::<Json>(), labels);
    }
    for item in tempo.items("metrics_generator.storage.remote_write") {
        remote_write(item, draft);
    }
    for item in tempo.items("distributor.forwarders") {
        forwarder(item, draft);
    }
}

fn remote_write<'a>(item: &'a Node, draft: &mut Draft<'a>) {
    let to = section(
        item,
        ("metrics_generator.storage.remote_write", "receiver", "url"),
        draft,
    );
    let texts =
        "url protobuf_message tls_config.ca_file>ca_file headers.Authorization>authorization";
    draft.carry(item, ("", &to), VERBATIM, texts);
    draft.carry(item, ("", &to), TIME, "remote_timeout");
    let text = "if Tempo and Takt both write metrics to this destination, sums over those metrics count each span twice; set the `metrics_generator.disable_collection` override until you switch over";
    draft.remarks.on(item, Why::ToDo, text);
    for kind in [
        "authorization",
        "basic_auth",
        "bearer_token",
        "bearer_token_file",
    ] {
        let Some(node) = item.get(kind).filter(|it| !it.is_blank()) else {
            continue;
        };
        let header = header(node).unwrap_or_else(|| {
            let variable = format!("TAKT_REMOTE_WRITE_{}", item.key);
            let text =
                format!("Takt needs the full `Authorization` header value; put it in the environment variable `{variable}`");
            draft.remarks.on_all_of(node, Why::ToDo, text);
            format!("${{{variable}}}")
        });
        draft.set(&format!("{to}authorization"), header, node);
    }
}

/// Builds the `Authorization` header value. Returns `None` if the secret is in a file, or if it contains a variable
/// and would have to be Base64-encoded after expansion.
fn header(node: &Node) -> Option<String> {
    let text = |name| node.take(name).map(|it| it.text.as_str());
    match node.key.as_str() {
        "bearer_token" => {
            node.mark();
            Some(format!("Bearer {}", node.text))
        }
        "authorization" => {
            let kind = text("type").unwrap_or("Bearer");
            Some(format!("{kind} {}", text("credentials")?))
        }
        "basic_auth" => {
            let pair = format!("{}:{}", text("username")?, text("password")?);
            let encoded = base64::engine::general_purpose::STANDARD.encode(&pair);
            (!pair.contains("${")).then(|| format!("Basic {encoded}"))
        }
        _ => None,
    }
}

fn forwarder<'a>(item: &'a Node, draft: &mut Draft<'a>) {
    let to = section(item, ("forwarders", "forwarder", "endpoint"), draft);
    let text = "while Tempo also forwards spans, this endpoint receives each span twice";
    draft.remarks.on(item, Why::ToDo, text);
    let is_plain = item
        .take("otlpgrpc.tls.insecure")
        .is_some_and(|it| it.flag() == "true");
    let scheme = if is_plain { "http" } else { "https" };
    for endpoint in item.items("otlpgrpc.endpoints") {
        endpoint.mark();
        let url = format!("{scheme}://{}", endpoint.text);
        draft.set(&format!("{to}endpoint"), url, endpoint);
    }
    item.take("otlpgrpc.endpoints");
    draft.carry(item, ("otlpgrpc.tls.", &to), VERBATIM, "cert_file>ca_file");
    if let Some(conditions) = item.take("filter.traces.span") {
        let each: Vec<_> = conditions
            .children
            .iter()
            .map(|it| format!("({})", it.text))
            .collect();
        draft.set(&format!("{to}except"), each.join(" or "), conditions);
    }
}

/// Returns the path, with a trailing dot, of the named section for a list item. Extends the name until it finds a
/// section whose `address` field is not set yet.
fn section(item: &Node, (all, kind, address): (&str, &str, &str), draft: &mut Draft<'_>) -> String {
    let given = item.take("name");
    let mut name = given.map_or_else(
        || format!("{kind}-{}", item.key),
        |it| it.text.replace('.', "-"),
    );
    while !draft.text(&format!("{all}.{name}.{address}")).is_empty() {
        name = format!("{name}-{}", item.key);
    }
    if let Some(given) = given.filter(|it| it.text != name) {
        draft
            .remarks
            .on(given, Why::Differs, format!("renamed to `{name}`"));
    }
    format!("{all}.{name}.")
}
