//! Deletes a tenant with a grace period only if the server supports one. An old server ignores the
//! field, and would purge the tenant within minutes.

use anyhow::{Result, ensure};
use prost_reflect::{DynamicMessage, ReflectMessage as _};
use takt_wire::takt::admin::v1::{DeleteTenantRequest, DeleteTenantResponse};

pub(super) fn is_requested(request: &DynamicMessage) -> bool {
    request.descriptor().full_name() == "takt.admin.v1.DeleteTenantRequest"
        && request.has_field_by_name("grace_period_ns")
}

/// Passes a dry run of the deletion to `send`, and then the deletion itself.
///
/// # Errors
/// Fails if the server rejects the deletion, or ignores its grace period.
pub(super) async fn delete_tenant<F: Future<Output = Result<DynamicMessage>>>(
    request: DynamicMessage,
    send: impl Fn(DynamicMessage) -> F,
) -> Result<DynamicMessage> {
    let mut deletion: DeleteTenantRequest = request.transcode_to()?;
    let change = deletion.change.get_or_insert_default();
    let is_dry_run = std::mem::replace(&mut change.dry_run, true);
    let mut dry_run = DynamicMessage::new(request.descriptor());
    dry_run.transcode_from(&deletion)?;

    let preview = send(dry_run).await?;
    ensure!(
        !lacks_grace_period(&preview)?,
        "the server is too old for a grace period, so the tenant was not deleted; upgrade all processes, then retry"
    );
    if is_dry_run {
        return Ok(preview);
    }

    // Another server may have become the leader since the dry run.
    let response = send(request).await?;
    ensure!(
        !lacks_grace_period(&response)?,
        "the tenant was deleted without a grace period; to keep its data, run `takt ctl tenant undelete {}` now",
        deletion.tenant
    );
    Ok(response)
}

fn lacks_grace_period(response: &DynamicMessage) -> Result<bool> {
    let response: DeleteTenantResponse = response.transcode_to()?;
    // The response to a retry shows the tenant's current state, which may have changed since.
    let is_repeated = response.outcome.is_some_and(|outcome| outcome.repeated);
    let purge = response.tenant.and_then(|tenant| tenant.purge);
    Ok(!is_repeated && purge.is_none_or(|purge| purge.starts_at == 0))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use prost_reflect::DescriptorPool;
    use takt_wire::takt::admin::v1::{Purge, Tenant};

    use super::*;

    fn to_dynamic(name: &str, message: &impl prost::Message) -> DynamicMessage {
        let pool = DescriptorPool::decode(takt_wire::DESCRIPTORS).unwrap();
        let descriptor = pool.get_message_by_name(&format!("takt.admin.v1.{name}"));
        DynamicMessage::decode(descriptor.unwrap(), &message.encode_to_vec()[..]).unwrap()
    }

    /// Deletes a tenant on a server whose responses have the start times `starts_at`, in order.
    /// Returns the error, if any, and whether each request was a dry run.
    async fn delete(starts_at: [u64; 2]) -> (Option<String>, Vec<bool>) {
        let request = DeleteTenantRequest {
            tenant: "shop".to_owned(),
            grace_period_ns: 7,
            change: None,
        };
        let request = to_dynamic("DeleteTenantRequest", &request);
        assert!(is_requested(&request));

        let dry_runs = RefCell::new(Vec::new());
        let send = async |request: DynamicMessage| {
            let request: DeleteTenantRequest = request.transcode_to()?;
            let mut dry_runs = dry_runs.borrow_mut();
            let purge = Purge {
                starts_at: starts_at[dry_runs.len()],
                ..Purge::default()
            };
            dry_runs.push(request.change.is_some_and(|change| change.dry_run));
            let response = DeleteTenantResponse {
                outcome: None,
                tenant: Some(Tenant {
                    purge: Some(purge),
                    ..Tenant::default()
                }),
            };
            Ok(to_dynamic("DeleteTenantResponse", &response))
        };
        let error = delete_tenant(request, send).await.err();
        (error.map(|error| error.to_string()), dry_runs.take())
    }

    #[tokio::test]
    async fn a_server_that_ignores_the_grace_period_gets_only_a_dry_run() {
        assert_eq!(delete([7, 7]).await, (None, vec![true, false]));

        let (error, dry_runs) = delete([0, 0]).await;
        assert!(error.unwrap().contains("was not deleted"));
        assert_eq!(dry_runs, [true]);

        let (error, _) = delete([7, 0]).await;
        assert!(error.unwrap().contains("tenant undelete shop"));
    }
}
