//! v3 handlers for clusters. The only cluster is this installation.

use serde::Serialize;
use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode};

use super::context::{HandlerError, HttpRequestContext, Result};
use super::json::ResourceStatus;
use super::response::{JsonResponse, ListBody};

#[derive(Debug, Serialize)]
struct ClusterBody<'a> {
    name: &'a str,
    display_name: &'a str,
    kind: &'static str,
    version: &'static str,
    /// Active while the control plane has a leader.
    status: ResourceStatus,
    /// The UUID of the control log. Omitted while this node belongs to no cluster.
    #[serde(skip_serializing_if = "String::is_empty")]
    uuid: String,
}

pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    Ok(JsonResponse::ok(&ListBody {
        items: vec![local_cluster(context).await?],
        kind: "cluster",
        next_page_token: String::new(),
    })?)
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let name = context.resource_name().await?;
    let this = local_cluster(context).await?;
    if name != this.name {
        let text = format!("unknown cluster; the only cluster here is `{}`", this.name);
        let unknown = ApiError::new(ErrorCode::NotFound, "CLUSTER_UNKNOWN", text);
        return Err(HandlerError::FromGrpc(unknown.to_grpc_status()));
    }
    Ok(JsonResponse::ok(&this)?)
}

async fn local_cluster<'a>(context: &HttpRequestContext<'a>) -> Result<ClusterBody<'a>> {
    let request = wire::GetClusterRequest {};
    let got = context.call_grpc(&request).await?;
    let cluster = got.cluster.unwrap_or_default();
    Ok(ClusterBody {
        name: context.cluster_name(),
        display_name: context.cluster_name(),
        kind: "takt",
        version: env!("CARGO_PKG_VERSION"),
        status: match cluster.leader {
            Some(_) => ResourceStatus::Active,
            None => ResourceStatus::Inactive,
        },
        uuid: cluster.cluster,
    })
}
