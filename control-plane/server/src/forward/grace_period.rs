//! Rejects the deletion of a tenant with a grace period during an upgrade (ADR 43).
//!
//! The leader cannot check this, because an old leader ignores the field and purges the tenant.

use prost::Message as _;
use takt_domain::State;
use takt_kit::{ApiError, ErrorCode};
use takt_wire::methods::AdminMethod;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::request::single_grpc_message;

/// The lowest feature level of a process that supports grace periods. Earlier releases report 0.
const MIN_FEATURE_LEVEL: u32 = 8;

/// Fails if the request in `body` sets a grace period while any node is too old for it. Roles do not
/// matter: without Kafka, voters report no role of their own, and workers must check the clock.
pub(super) fn check_node_support(
    state: &State,
    method: AdminMethod,
    body: &[u8],
) -> Result<(), Status> {
    if method != AdminMethod::TenantDeleteTenant || !has_grace_period(body) {
        return Ok(());
    }

    let mut nodes = state.nodes.by_name.iter();
    let outdated = nodes.find(|(_, node)| {
        node.status.is_member() && node.profile.feature_level < MIN_FEATURE_LEVEL
    });
    let Some((name, _)) = outdated else {
        return Ok(());
    };

    let text =
        format!("node `{name}` is too old for a grace period; upgrade or stop it, then retry");
    let error = ApiError::new(ErrorCode::Conflict, "MEMBER_LEVEL", text);
    Err(error.with_field("grace_period_ns").to_grpc_status())
}

/// Returns false for a malformed request too, which the leader rejects.
fn has_grace_period(body: &[u8]) -> bool {
    single_grpc_message(body)
        .and_then(|message| wire::DeleteTenantRequest::decode(message).ok())
        .is_some_and(|request| request.grace_period_ns > 0)
}
