//! Admits only the cluster's members to the port for other nodes (ADR 117).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use takt_kit::rate::Throttle;
use takt_kit::{Problem, Problems};
use takt_server::client_certificate_names;
use tonic::Status;
use tonic::service::Routes;

use crate::config::NodePortConfig;

const WARN_EVERY: Duration = Duration::from_secs(60);

struct MemberAllowlist {
    patterns: Vec<String>,
    warnings: Throttle,
}

/// Makes all `routes` reject clients that are not in `control.tls.members`. Reports a problem if that list is missing.
pub(super) fn admit_only_members(
    routes: Routes,
    nodes: &NodePortConfig,
    problems: &Problems,
) -> Routes {
    let Some(tls) = &nodes.tls else {
        return routes;
    };
    if tls.members.is_empty() {
        let problem = Problem::warning(
            "`control.tls.members` is not set",
            "Any certificate signed by `control.tls.ca_file` can use the internal port, which gives access to every \
             tenant. List the names in the certificates of Takt's processes, or set `\"*\"` if the CA signs no others.",
        );
        problems.set("no_members", Some(problem));
        return routes;
    }
    let members = Arc::new(MemberAllowlist {
        patterns: tls.members.clone(),
        warnings: Throttle::once_per(WARN_EVERY),
    });
    let check = from_fn_with_state(members, check_membership);
    Routes::from(routes.into_axum_router().layer(check))
}

async fn check_membership(
    State(members): State<Arc<MemberAllowlist>>,
    request: Request,
    next: Next,
) -> Response {
    let names = client_certificate_names(&request);
    // `*` also admits a certificate that has only IP addresses.
    let is_listed = |pattern: &String| {
        pattern == "*"
            || names
                .iter()
                .any(|name| matches_certificate_name(pattern, name))
    };
    if members.patterns.iter().any(is_listed) {
        return next.run(request).await;
    }
    if members.warnings.allow() {
        tracing::warn!(
            ?names,
            "rejected a client of the internal port, because its certificate is not in `control.tls.members`; this message is logged at most once a minute"
        );
    }
    let text = "this certificate does not identify a member of the cluster; on every process, add one of its names to `control.tls.members`";
    Status::permission_denied(text).into_http()
}

/// Compares a certificate's name with a pattern. A leading `*.` matches one label of a DNS name, and a trailing `*`
/// matches any suffix.
fn matches_certificate_name(pattern: &str, name: &str) -> bool {
    if let Some(domain) = pattern.strip_prefix("*.") {
        // Only URIs and common names contain `:` or `=`.
        let is_dns_name = !name.contains([':', '=']);
        return is_dns_name && name.split_once('.').is_some_and(|(_, rest)| rest == domain);
    }
    match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names_one_dns_label_or_a_prefix() {
        for (pattern, name, expected) in [
            ("takt-1", "takt-1", true),
            ("takt-1", "takt-11", false),
            ("takt-1", "CN=takt-1", false),
            ("CN=takt-1", "CN=takt-1", true),
            ("*.takt.svc", "pod-0.takt.svc", true),
            ("*.takt.svc", "*.takt.svc", true),
            ("*.takt.svc", "takt.svc", false),
            ("*.takt.svc", "pod-0.other.takt.svc", false),
            ("*.takt.svc", "pod-0.takt.svc.example", false),
            ("*.takt.svc", "CN=pod-0.takt.svc", false),
            ("*.takt.svc", "spiffe://shop/a.takt.svc", false),
            ("spiffe://takt/*", "spiffe://takt/node/1", true),
            ("spiffe://takt/*", "spiffe://shop/node/1", false),
            ("*", "CN=anything", true),
        ] {
            assert_eq!(
                matches_certificate_name(pattern, name),
                expected,
                "{pattern} {name}"
            );
        }
    }
}
