//! Translates listen addresses, receivers, TLS and authentication.

use std::net::{IpAddr, SocketAddr};

use super::{ConfigDraft, FLAG, NUMBER, TEXT, TIME, VERBATIM, may_be_enabled};
use crate::migrate::remarks::RemarkKind;
use crate::migrate::source::TempoConfigNode;

/// For each receiver: its path under Tempo's `distributor.receivers`, its path under Takt's `receivers`, the section
/// whose `tls` applies to it, and its usual port.
const RECEIVERS: [(&str, &str, &str, u16); 7] = [
    ("otlp.protocols.grpc", "otlp.grpc", "otlp", 4317),
    ("otlp.protocols.http", "otlp.http", "otlp", 4318),
    ("jaeger.protocols.grpc", "jaeger.grpc", "jaeger", 14250),
    (
        "jaeger.protocols.thrift_http",
        "jaeger.thrift_http",
        "jaeger",
        14268,
    ),
    (
        "jaeger.protocols.thrift_compact",
        "jaeger.thrift_compact",
        UDP,
        6831,
    ),
    (
        "jaeger.protocols.thrift_binary",
        "jaeger.thrift_binary",
        UDP,
        6832,
    ),
    ("zipkin", "zipkin", "zipkin", 9411),
];

/// Stands for the path of the TLS section in the `RECEIVERS` entries of UDP receivers, which do not support TLS.
const UDP: &str = "";

/// Takt's default of `receivers.otlp.max_decompressed_bytes`, which no request may exceed.
const DECOMPRESSED_BYTES: u64 = 64 << 20;

pub(super) fn translate<'a>(tempo: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    if draft.is_open {
        draft.set_default("open_to_everybody", true);
        let text = "as in Tempo, anyone who can reach a port can read and write every tenant's spans; see docs/access.md to enable authentication";
        draft.remarks.add_for_file(RemarkKind::ToDo, text);
    } else {
        draft.set_default("auth", "required");
        let text = "unlike Tempo, the generated configuration requires authentication; create tokens for Grafana and your collectors (docs/access.md), or run again with `--open`";
        draft.remarks.add_for_file(RemarkKind::ToDo, text);
    }
    for (protocol, port) in [("http", "3200"), ("grpc", "9095")] {
        let field = |name: &str| tempo.get_and_mark_handled(&format!("server.{protocol}_{name}"));
        let host = field("listen_address").map_or("", |it| &it.text);
        let port = field("listen_port").map_or(port, |it| &it.text);
        let address = listen_address(host, port, tempo.get("server").unwrap_or(tempo), draft);
        draft.set_default(&format!("server.{protocol}_listen_address"), address);
        if let Some(section) = tempo.get(&format!("server.{protocol}_tls_config")) {
            translate_tls(section, "server.tls", draft);
        }
    }
    let Some(all) = tempo.get("distributor.receivers") else {
        let text = "the file has no receivers, so Takt accepts spans only on localhost; migrate the distributor's configuration file, or set `receivers`";
        draft.remarks.add_for_file(RemarkKind::ToDo, text);
        return;
    };
    for (from, to, family, port) in RECEIVERS {
        if let Some(section) = all.get(from) {
            translate_receiver(section, (to, family, port), draft);
        }
    }
    translate_request_size(all, draft);
    let cors = ("otlp.protocols.http.cors.", "receivers.otlp.http.cors.");
    let names = "allowed_origins allowed_headers exposed_headers max_age";
    draft.copy_mapped_fields(all, cors, TEXT, names);
    let http = ("otlp.protocols.http.", "receivers.otlp.http.");
    draft.copy_mapped_fields(all, http, TEXT, "traces_url_path");
    let timeout = (
        "otlp.protocols.http.read_timeout",
        "receivers.otlp.read_timeout",
    );
    draft.copy_unless_zero(all, timeout, TIME);
    draft.copy_mapped_fields(all, ("", "receivers."), FLAG, "zipkin.parse_string_tags");
    if let Some(section) = all.get("kafka") {
        translate_kafka_receiver(section, draft);
    }
}

fn translate_receiver<'a>(
    section: &'a TempoConfigNode,
    (to, family, port): (&str, &str, u16),
    draft: &mut ConfigDraft<'a>,
) {
    if family == UDP && (!draft.is_open || draft.text_at("multitenancy.enabled") == "true") {
        let text = "omitted because UDP carries no token or tenant; see docs/sending.md for how to configure them";
        return draft
            .remarks
            .add_for_subtree(section, RemarkKind::ToDo, text);
    }
    let path = format!("receivers.{to}.endpoint");
    if let Some(endpoint) = section.get_and_mark_handled("endpoint") {
        // Skip colons inside variables such as `${PORT:-4317}` when looking for the port.
        let text = &endpoint.text;
        let is_outside = |at: &usize| text[..*at].rfind("${") <= text[..*at].rfind('}');
        let mut colons = text.rmatch_indices(':').map(|(at, _)| at);
        let address = match colons.find(is_outside) {
            Some(at) => listen_address(&text[..at], &text[at + 1..], endpoint, draft),
            None => text.clone(),
        };
        draft.set(&path, address, endpoint);
    } else {
        draft.set(&path, format!("127.0.0.1:{port}"), section);
        let text = "this receiver listens on localhost, as in Tempo 2.7 and later; use `0.0.0.0` to accept spans from other machines";
        draft
            .remarks
            .add_for_key(section, RemarkKind::Differs, text);
    }
    if section.is_blank() {
        section.mark_handled();
    }
    if let Some(section) = section.get("tls").filter(|_| family != UDP) {
        translate_tls(section, &format!("receivers.{family}.tls"), draft);
    }
}

fn listen_address(
    host: &str,
    port: &str,
    node: &TempoConfigNode,
    draft: &mut ConfigDraft<'_>,
) -> String {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    match (host, ip, port.parse()) {
        (_, Ok(ip), Ok(port)) => SocketAddr::new(ip, port).to_string(),
        ("", ..) => format!("0.0.0.0:{port}"),
        ("localhost", ..) => format!("127.0.0.1:{port}"),
        // Without authentication, the address of the API is all that limits who can read.
        (_, Err(_), _) if !host.contains("${") && draft.is_open && node.path == "server" => {
            let text = format!(
                "Takt listens on IP addresses, not host names; replace `{host}` with its address"
            );
            draft.remarks.add_for_key(node, RemarkKind::Unsafe, text);
            format!("127.0.0.1:{port}")
        }
        (_, Err(_), _) if !host.contains("${") => {
            let text = format!(
                "Takt listens on IP addresses, not host names, so `{host}` was replaced with `0.0.0.0` (all interfaces)"
            );
            draft.remarks.add_for_key(node, RemarkKind::Differs, text);
            format!("0.0.0.0:{port}")
        }
        _ => format!("{host}:{port}"),
    }
}

/// Translates one of Tempo's TLS sections to Takt's section `to`. Takt has one section for HTTP and gRPC, which
/// requires client certificates if either of Tempo's sections does.
///
/// Takt reads certificates and keys only from files. An inline PEM value therefore becomes the path of a file that the
/// user must create. Until then, Takt fails to start rather than run without TLS.
fn translate_tls<'a>(section: &'a TempoConfigNode, to: &str, draft: &mut ConfigDraft<'a>) {
    let to = format!("{to}.");
    let files = "cert_file key_file client_ca_file";
    draft.copy_mapped_fields(section, ("", &to), VERBATIM, files);
    for (inline, field) in [
        ("cert", "cert_file"),
        ("cert_pem", "cert_file"),
        ("key", "key_file"),
        ("key_pem", "key_file"),
        ("client_ca", "client_ca_file"),
    ] {
        if let Some(pem) = section.get_and_mark_handled(inline) {
            let file = format!("/etc/takt/{to}{inline}");
            let text = format!(
                "Takt reads certificates and keys only from files; save this value as `{file}`"
            );
            draft.remarks.add_for_key(pem, RemarkKind::ToDo, text);
            draft.set(&format!("{to}{field}"), file, pem);
        }
    }
    // Tempo's receivers require a client certificate whenever they have a client CA.
    let is_required = match section.get_and_mark_handled("client_auth_type") {
        Some(kind) => kind.text.starts_with("Require") || kind.text.contains("${"),
        None => !section.text_at("client_ca_file").is_empty(),
    };
    if is_required {
        draft.set_default(&format!("{to}client_auth"), "required");
    }
    if !draft.text_at(&format!("{to}cert_file")).is_empty() && !to.contains("zipkin") {
        let to = to.trim_end_matches('.');
        let text = format!("`{to}` applies to both HTTP and gRPC");
        draft
            .remarks
            .add_for_key(section, RemarkKind::Differs, text);
    }
}

/// Translates request size limits. Takt has one limit for all receivers, so the largest wins.
fn translate_request_size<'a>(all: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    let mut sizes = Vec::new();
    for (from, ..) in RECEIVERS {
        for (name, unit) in [
            ("max_recv_msg_size_mib", 1 << 20),
            ("max_request_body_size", 1),
        ] {
            let node = all.get(&format!("{from}.{name}"));
            let size = node.and_then(|it| Some((NUMBER(it).parse::<u64>().ok()?, it)));
            sizes.extend(size.map(|(size, node)| (size.saturating_mul(unit), node)));
        }
    }
    sizes.sort_by_key(|(size, _)| std::cmp::Reverse(*size));
    for (size, node) in sizes {
        node.mark_handled();
        let text = takt_model::ByteSize(size).to_string();
        if size > DECOMPRESSED_BYTES {
            draft.set_default("receivers.otlp.max_decompressed_bytes", text.clone());
        }
        if size > 0 {
            draft.set("receivers.otlp.max_request_bytes", text, node);
        }
    }
}

fn translate_kafka_receiver<'a>(section: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    let to = ("", "receivers.kafka.");
    let names = "brokers traces.topic>topic topic traces.encoding>encoding encoding initial_offset client_id";
    draft.copy_mapped_fields(section, to, TEXT, names);
    draft.set_default("receivers.kafka.brokers", "localhost:9092");
    let mechanism = section.get("auth.sasl.mechanism");
    // The Collector also calls it `AWS_MSK_IAM_OAUTHBEARER`.
    let msk_iam = mechanism.filter(|it| it.text.starts_with("AWS_MSK_IAM"));
    if let Some(mechanism) = msk_iam {
        mechanism.mark_handled();
        draft.set("receivers.kafka.sasl_mechanism", "AWS_MSK_IAM", mechanism);
        draft.set("receivers.kafka.tls_enabled", true, mechanism);
        draft.copy_mapped_fields(
            section,
            to,
            VERBATIM,
            "auth.sasl.aws_msk.region>sasl_msk_iam_region",
        );
    } else {
        for from in ["auth.sasl.", "auth.plain_text."] {
            let names = "username>sasl_username password>sasl_password mechanism>sasl_mechanism";
            draft.copy_mapped_fields(section, (from, to.1), VERBATIM, names);
        }
    }
    for from in ["tls", "auth.tls"] {
        let Some(tls) = section.get(from) else {
            continue;
        };
        let is_plain = tls
            .get_and_mark_handled("insecure")
            .is_some_and(|it| it.normalized_bool() == "true");
        draft.set("receivers.kafka.tls_enabled", !is_plain, tls);
        let names = "ca_file>tls_ca_path cert_file>tls_cert_path key_file>tls_key_path";
        draft.copy_mapped_fields(tls, to, VERBATIM, names);
    }
    if !draft.is_open {
        draft.set_default(
            "receivers.kafka.authorization",
            "Bearer ${TAKT_KAFKA_TOKEN}",
        );
        let text = "Kafka messages carry no token; set `TAKT_KAFKA_TOKEN` to a token with the `traces:write` scope";
        draft.remarks.add_for_key(section, RemarkKind::ToDo, text);
    }
}

/// Configures the port on which the processes of a cluster communicate.
pub(super) fn configure_node_port(tempo: &TempoConfigNode, draft: &mut ConfigDraft<'_>) {
    draft.set_default("control.listen_address", "0.0.0.0:9096");
    let was_encrypted = may_be_enabled(tempo, "memberlist.tls_enabled")
        || !draft.text_at("server.tls.cert_file").is_empty();
    if draft.is_open && !was_encrypted {
        let text = "`control.listen_address` opens port 9096 on all interfaces without TLS, so anyone who can reach it can change tenants and tokens and read all spans; keep the port on a private network, or set `control.tls` (docs/scaling.md)";
        draft.remarks.add_for_file(RemarkKind::ToDo, text);
        return;
    }
    draft.set_default("control.tls.cert_file", "/etc/takt/node.pem");
    draft.set_default("control.tls.key_file", "/etc/takt/node.key");
    draft.set_default("control.tls.ca_file", "/etc/takt/ca.pem");
    let text = "cluster processes authenticate each other with certificates; create the files listed in `control.tls`, and list the certificates' names in `control.tls.members` (docs/scaling.md)";
    draft.remarks.add_for_file(RemarkKind::ToDo, text);
}
