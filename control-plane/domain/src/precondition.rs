//! Preconditions that many commands share: the tenant exists, and the resource has the expected version.

use takt_model::{Revision, TenantId};

use crate::{Rejection, Standing, State, Tenant};

/// Returns the tenant, if it exists, is not deleted, and has the version `if_match`.
pub(crate) fn present<'a>(
    state: &'a State,
    tenant: &TenantId,
    if_match: Option<Revision>,
) -> Result<&'a Tenant, Rejection> {
    let found = known(state, tenant)?;
    if let Standing::Deleting(_) | Standing::Deleted = found.standing {
        return Err(Rejection::TenantDeleted(tenant.clone()));
    }
    matches(if_match, found.version)?;
    Ok(found)
}

pub(crate) fn known<'a>(state: &'a State, tenant: &TenantId) -> Result<&'a Tenant, Rejection> {
    let found = state.tenants.get(tenant);
    let found = found.ok_or_else(|| Rejection::TenantUnknown(tenant.clone()))?;
    Ok(found)
}

pub(crate) fn matches(if_match: Option<Revision>, current: Revision) -> Result<(), Rejection> {
    match if_match {
        Some(asked) if asked != current => Err(Rejection::VersionMismatch { asked, current }),
        Some(_) | None => Ok(()),
    }
}
