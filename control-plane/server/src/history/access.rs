//! Finds the access policy behind a past event, which decides in whose history the event belongs.
//!
//! Another tenant may have reused the name of a token or policy since, so the current state counts
//! only if the resource has not changed after the event.

use std::ops::ControlFlow;
use std::sync::Arc;

use takt_domain::access::{Event, Name, PolicySpec};
use takt_domain::{ResourceKey, ResourceKind};
use takt_log::LogHandle;
use takt_model::Revision;
use tonic::Status;

use super::{MAX_SCANNED, scan_resource};

/// Returns the access policy that `event` is about, or that of its token, as it was at `revision`.
/// Returns `None` for other events, and if the history no longer has the policy.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) async fn find_access_policy(
    log: &LogHandle,
    event: &Event,
    revision: Revision,
) -> Result<Option<Arc<PolicySpec>>, Status> {
    let name = match event {
        Event::PolicyCreated { spec, .. } | Event::PolicyUpdated { spec, .. } => {
            return Ok(Some(Arc::clone(spec)));
        }
        Event::PolicyDeleted { name } => Some(name.clone()),
        Event::TokenCreated { spec, .. } => Some(spec.policy.clone()),
        Event::TokenRevoked { name, .. } | Event::TokenDeleted { name } => {
            find_policy_name(log, name, revision).await?
        }
        Event::TokensUsed { .. }
        | Event::IssuerCreated { .. }
        | Event::IssuerUpdated { .. }
        | Event::IssuerDeleted { .. } => None,
    };
    let Some(name) = name else {
        return Ok(None);
    };

    let current = log.local_state().access.policies().get(&name).cloned();
    if let Some(policy) = current.filter(|policy| policy.version <= revision) {
        return Ok(Some(policy.spec));
    }
    let resource = ResourceKey::named(ResourceKind::AccessPolicy, name.as_str());
    find_earlier(log, &resource, revision, |event| match event {
        Event::PolicyCreated { spec, .. } | Event::PolicyUpdated { spec, .. } => {
            Some(Arc::clone(spec))
        }
        _ => None,
    })
    .await
}

/// Returns the name of the policy that the token `name` had at `revision`.
async fn find_policy_name(
    log: &LogHandle,
    name: &Name,
    revision: Revision,
) -> Result<Option<Name>, Status> {
    let current = log.local_state().access.tokens().get(name).cloned();
    if let Some(token) = current.filter(|token| token.version <= revision) {
        return Ok(Some(token.spec.policy.clone()));
    }
    let resource = ResourceKey::named(ResourceKind::Token, name.as_str());
    find_earlier(log, &resource, revision, |event| match event {
        Event::TokenCreated { spec, .. } => Some(spec.policy.clone()),
        _ => None,
    })
    .await
}

/// Returns the value that `select` finds in the newest event about `resource` before `revision`.
async fn find_earlier<T: Send>(
    log: &LogHandle,
    resource: &ResourceKey,
    revision: Revision,
    select: fn(&Event) -> Option<T>,
) -> Result<Option<T>, Status> {
    let mut found = None;
    scan_resource(log, resource, revision, MAX_SCANNED, |change| {
        for event in change.batch.events.iter().rev() {
            if let takt_domain::Event::Access(event) = event
                && event.affected_resource() == *resource
                && let Some(value) = select(event)
            {
                found = Some(value);
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(found)
}
