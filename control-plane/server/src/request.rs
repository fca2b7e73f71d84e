//! Request extensions and field parsers that many handlers share.

use std::collections::BTreeSet;
use std::net::IpAddr;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::OverrideLayer;
use takt_kit::Clock;
use takt_model::TenantId;
use tonic::Status;
use uuid::{NoContext, Timestamp, Uuid};

use crate::errors::invalid_argument;

/// The caller's name as recorded in the control log. Middleware attaches it to a request as an extension.
#[derive(Debug, Clone)]
pub(crate) struct AuditActorName(pub(crate) String);

/// Request header that limits a change to the rights of a team lead. The authentication middleware sets it. It is a
/// header so that it survives forwarding to the leader. A client that sets it merely has fewer rights.
pub(crate) const AS_LEAD: &str = "takt-as-lead";

/// Splits a caller's name, such as `token:ci@10.0.0.1`, into the principal and the IP address. The address is empty if
/// the name has none.
pub(crate) fn split_principal_and_address(actor: &str) -> (&str, &str) {
    match actor.rsplit_once('@') {
        Some((principal, address)) if address.parse::<IpAddr>().is_ok() => (principal, address),
        Some(_) | None => (actor, ""),
    }
}

/// The tenants that a caller may see in a list. The authentication middleware attaches this value to requests. Internal
/// requests see all tenants.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum VisibleTenants {
    #[default]
    All,
    AllExcept(BTreeSet<TenantId>),
    Only(BTreeSet<TenantId>),
}

impl VisibleTenants {
    pub(crate) fn contains(&self, tenant: &TenantId) -> bool {
        match self {
            Self::All => true,
            Self::AllExcept(tenants) => !tenants.contains(tenant),
            Self::Only(tenants) => tenants.contains(tenant),
        }
    }
}

/// Returns the message in a gRPC request body, if the body is exactly one uncompressed message.
pub(crate) fn single_grpc_message(body: &[u8]) -> Option<&[u8]> {
    let (&[compressed, length @ ..], message) = body.split_first_chunk::<5>()?;
    let is_whole = usize::try_from(u32::from_be_bytes(length)) == Ok(message.len());
    (compressed == 0 && is_whole).then_some(message)
}

pub(crate) fn parse_tenant(text: &str) -> Result<TenantId, Status> {
    TenantId::new(text).map_err(|error| invalid_argument("TENANT_INVALID", error.to_string()))
}

/// Parses a field that may be empty.
pub(crate) fn parse_optional<T>(
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, Status>,
) -> Result<Option<T>, Status> {
    (!text.is_empty()).then(|| parse(text)).transpose()
}

/// Parses a tenant ID, or returns `None` if `text` is empty.
pub(crate) fn parse_optional_tenant(text: &str) -> Result<Option<TenantId>, Status> {
    parse_optional(text, parse_tenant)
}

pub(crate) fn parse_override_layer(scope: Option<wire::Scope>) -> Result<OverrideLayer, Status> {
    match scope.and_then(|scope| scope.scope) {
        Some(wire::scope::Scope::Tenant(text)) => Ok(OverrideLayer::Tenant(parse_tenant(&text)?)),
        Some(wire::scope::Scope::UserConfigurable(text)) => {
            Ok(OverrideLayer::UserConfigurable(parse_tenant(&text)?))
        }
        Some(wire::scope::Scope::Defaults(true)) => Ok(OverrideLayer::Defaults),
        Some(wire::scope::Scope::Defaults(false)) | None => Err(invalid_argument(
            "SCOPE_MISSING",
            "specify which overrides to use: those of a tenant, or the defaults",
        )),
    }
}

/// Generates a version 7 UUID.
pub(crate) fn new_uuid(clock: &dyn Clock) -> Uuid {
    let now = clock.now();
    let nanos = u32::try_from(now.0 % 1_000_000_000).unwrap_or_default();
    Uuid::new_v7(Timestamp::from_unix(NoContext, now.as_secs(), nanos))
}
