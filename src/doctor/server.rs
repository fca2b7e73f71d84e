//! Checks the status that a running server reports for itself and its cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use chrono::DateTime;
use takt_control_wire::takt::admin::v1::attention_service_client::AttentionServiceClient;
use takt_control_wire::takt::admin::v1::cluster_service_client::ClusterServiceClient;
use takt_control_wire::takt::admin::v1::node_service_client::NodeServiceClient;
use takt_control_wire::takt::admin::v1::oidc_issuer_service_client::OidcIssuerServiceClient;
use takt_control_wire::takt::admin::v1::{
    Cluster, GetAttentionRequest, GetClusterRequest, GetOidcIssuerRequest, ListNodesRequest, Need,
    Node, NodeState,
};
use takt_endpoints::table::READY;
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use super::{CheckResult, check_clock_skew};
use crate::ctl::{AdminClient, ConnectionArgs};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Checks a running server's clock, readiness and control plane. An unreachable server is reported as a failed check.
///
/// # Errors
/// Fails if the connection's token file or TLS files are unusable.
pub(super) async fn check_server(connection: &ConnectionArgs) -> Result<Vec<CheckResult>> {
    let (endpoint, asked) = (connection.endpoint(), Instant::now());
    let mut response = match connection.status_client()?.get(endpoint, READY.path).await {
        Ok(response) => response,
        Err(error) => {
            let advice = "check the server's log; with TLS, use the host name from its certificate in `--endpoint`, and pass `--ca`";
            return Ok(vec![CheckResult::problem(error.to_string(), advice)]);
        }
    };
    let date = response.headers().get(http::header::DATE);
    let date = date.and_then(|date| DateTime::parse_from_rfc2822(date.to_str().ok()?).ok());
    let mut findings =
        Vec::from_iter(date.map(|it| check_clock_skew(endpoint, it.timestamp(), asked)));
    let status = response.status();
    // Read only the first chunk, because an unknown server's response might never end.
    let body = response.chunk().await.ok().flatten().unwrap_or_default();
    let body: String = String::from_utf8_lossy(&body).chars().take(1000).collect();
    let problems: Vec<CheckResult> = body.lines().filter_map(parse_problem_line).collect();
    let lines = body
        .lines()
        .filter(|line| parse_problem_line(line).is_none());
    let body = lines.collect::<Vec<_>>().join("\n");
    findings.push(match status.is_success() && body.starts_with("ready") {
        true => CheckResult::ok(body),
        false => CheckResult::problem(
            format!("not ready ({status}): {body}"),
            "check the server's log, and see docs/runbooks.md",
        ),
    });
    let asked = timeout(
        REQUEST_TIMEOUT,
        check_control_plane(&connection.admin_client()?),
    )
    .await;
    match asked.unwrap_or_else(|_| Err(Status::deadline_exceeded("the request timed out"))) {
        Ok(more) => findings.extend(more),
        // Report the problems from `/ready` only here. Otherwise `GetAttention` lists them, with more detail.
        Err(status) => findings.extend(
            problems
                .into_iter()
                .chain([request_error_to_check(&status)]),
        ),
    }
    Ok(findings)
}

/// Warns about each name in `issuers` for which the server has no OIDC issuer. The console's sign-in clients refer to
/// these names. Ignores other failures of the requests, because [`check_server`] reports an unusable admin API.
pub(super) async fn check_sign_in_issuers(
    client: &AdminClient,
    issuers: impl Iterator<Item = &String>,
) -> Vec<CheckResult> {
    let mut service = OidcIssuerServiceClient::new(client.channel());
    let mut findings = Vec::new();
    for name in issuers {
        let request = client.request_with_auth_header(GetOidcIssuerRequest { name: name.clone() });
        let response = timeout(REQUEST_TIMEOUT, service.get_oidc_issuer(request)).await;
        if matches!(response, Ok(Err(status)) if status.code() == Code::NotFound) {
            findings.push(CheckResult::warning(
                format!("the console has a sign-in client for the OIDC issuer `{name}`, which does not exist"),
                "correct the name under `control.auth`, or create the issuer; `takt ctl oidc-issuer list` shows the names",
            ));
        }
    }
    findings
}

/// Parses a `problem: …` or `warning: …` line of the `/ready` response. Returns `None` for other lines.
fn parse_problem_line(line: &str) -> Option<CheckResult> {
    let advice = "the server's log has the details; see also docs/backup.md and docs/runbooks.md";
    match line.split_once(": ")? {
        ("problem", summary) => Some(CheckResult::problem(summary, advice)),
        ("warning", summary) => Some(CheckResult::warning(summary, advice)),
        _ => None,
    }
}

async fn check_control_plane(client: &AdminClient) -> Result<Vec<CheckResult>, Status> {
    let mut service = ClusterServiceClient::new(client.channel());
    let response = service.get_cluster(client.request_with_auth_header(GetClusterRequest {}));
    let cluster = response.await?.into_inner().cluster.unwrap_or_default();
    let mut findings = vec![check_raft_members(&cluster)];
    if cluster.leader.is_none() {
        return Ok(findings);
    }

    let (mut nodes, mut request) = (Vec::new(), ListNodesRequest::default());
    request.states = vec![NodeState::Joined.into(), NodeState::Draining.into()];
    loop {
        let mut service = NodeServiceClient::new(client.channel());
        let page = service
            .list_nodes(client.request_with_auth_header(request.clone()))
            .await?;
        let page = page.into_inner();
        nodes.extend(page.nodes);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    findings.extend(check_versions(&nodes));

    let mut service = AttentionServiceClient::new(client.channel());
    let response = service.get_attention(client.request_with_auth_header(GetAttentionRequest {}));
    findings.extend(
        response
            .await?
            .into_inner()
            .needs
            .into_iter()
            .map(cluster_problem_to_check),
    );
    Ok(findings)
}

fn check_raft_members(cluster: &Cluster) -> CheckResult {
    let silent = cluster.members.iter().filter(|member| !member.answers);
    let silent: Vec<_> = silent.map(|member| member.address.as_str()).collect();
    let (all, advice) = (cluster.members.len(), "see docs/scaling.md");
    match (cluster.leader, silent.join(", ").as_str()) {
        (None, "") => CheckResult::problem("the control plane has no leader", advice),
        (None, silent) => {
            let summary = format!(
                "the control plane has no leader, and these members do not respond: {silent}"
            );
            CheckResult::problem(
                summary,
                format!(
                    "start the members that do not respond; if they are permanently lost, {advice}"
                ),
            )
        }
        (Some(_), "") => CheckResult::ok(format!(
            "the control plane has a leader, and {all} of {all} members respond"
        )),
        (Some(_), silent) => {
            let summary =
                format!("the control plane has {all} members, and these do not respond: {silent}");
            CheckResult::warning(
                summary,
                "start the members that do not respond, or remove them with `takt ctl cluster remove-member`",
            )
        }
    }
}

/// Checks that all nodes run the same build. Returns `None` if there are no nodes, as with a standalone process.
fn check_versions(nodes: &[Node]) -> Option<CheckResult> {
    let mut builds = BTreeMap::<&str, Vec<&str>>::new();
    for node in nodes {
        builds.entry(&node.build).or_default().push(&node.node);
    }
    let (first, _) = builds.first_key_value()?;
    if builds.len() == 1 {
        return Some(CheckResult::ok(format!(
            "every node runs {first} ({})",
            nodes.len()
        )));
    }
    let each = builds.iter();
    let each: Vec<_> = each
        .map(|(build, on)| format!("{build} on {}", on.join(", ")))
        .collect();
    Some(CheckResult::warning(
        format!("versions differ: {}", each.join("; ")),
        "finish the upgrade, or roll it back (docs/compatibility.md)",
    ))
}

fn cluster_problem_to_check(need: Need) -> CheckResult {
    match need.grave {
        true => CheckResult::problem(need.what, need.why),
        false => CheckResult::warning(need.what, need.why),
    }
}

fn request_error_to_check(status: &Status) -> CheckResult {
    let summary = format!("the cluster was not checked: {}", status.message());
    match status.code() {
        Code::Unauthenticated | Code::PermissionDenied => CheckResult::warning(
            summary,
            "pass `--token-file` with a token that has `control:read`",
        ),
        Code::Unimplemented => CheckResult::warning(
            "the cluster was not checked: this process does not run the control plane",
            "set `--endpoint` to a process that runs the control plane",
        ),
        _ => CheckResult::problem(summary, "check the server's log, and see docs/scaling.md"),
    }
}

#[cfg(test)]
mod tests {
    use takt_control_wire::takt::admin::v1::ClusterMember;

    use super::super::CheckStatus;
    use super::*;

    #[test]
    fn nodes_of_other_versions_are_named() {
        let nodes = [("a", "1.0"), ("b", "1.1"), ("c", "1.0")].map(|(node, build)| Node {
            node: node.to_owned(),
            build: build.to_owned(),
            ..Node::default()
        });
        assert_eq!(check_versions(&nodes[..1]).unwrap().status, CheckStatus::Ok);
        let summary = check_versions(&nodes).unwrap().summary;
        assert_eq!(summary, "versions differ: 1.0 on a, c; 1.1 on b");
    }

    #[test]
    fn a_silent_member_is_a_warning_until_nobody_leads() {
        let members = vec![ClusterMember {
            address: "b:9096".to_owned(),
            ..ClusterMember::default()
        }];
        for (leader, verdict) in [
            (Some(1), CheckStatus::Warning),
            (None, CheckStatus::Problem),
        ] {
            let finding = check_raft_members(&Cluster {
                leader,
                members: members.clone(),
                ..Cluster::default()
            });
            assert!(finding.status == verdict && finding.summary.contains("b:9096"));
        }
    }
}
