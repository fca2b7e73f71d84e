//! Keeps the queries and rules of redactions out of the control log (ADR 43).
//!
//! They often contain the value to erase, and nothing can be deleted from the log. They go to the
//! object store instead, and the job gets a [`CriteriaReference`] in the place of its query.

use std::fmt::Debug;

use bytes::Bytes;
use prost::Message as _;
use takt_control_wire::takt::control::v1::RedactionCriteria;
use takt_domain::jobs::{Command, Event, Job, JobParams, MAX_BATCH, MAX_TEXT_BYTES, NewJob};
use takt_kit::{ApiError, ErrorCode};
use takt_model::attribute_rules::AttributeRules;
use takt_model::{CriteriaReference, TenantId};
use tonic::{Code, Status};
use uuid::Uuid;

use crate::call::{AdminCallContext, ChangeResult};
use crate::request::new_uuid;

/// Stores the encoded criteria of redactions where workers can read them. The binary supplies it,
/// because the control plane has no access to the object store.
#[tonic::async_trait]
pub trait RedactionCriteriaStore: Debug + Send + Sync {
    async fn put(&self, tenant: &TenantId, id: Uuid, criteria: Bytes) -> Result<(), String>;
    async fn delete(&self, tenant: &TenantId, id: Uuid) -> Result<(), String>;
}

/// The criteria that one request has taken out of a job.
struct CriteriaObject {
    tenant: TenantId,
    id: Uuid,
    encoded: Bytes,
}

/// Queues `jobs`, after moving the query of each redaction to the store. With `rules`, the
/// redactions apply those instead of deleting traces.
pub(super) async fn plan_jobs(
    call: &AdminCallContext,
    mut jobs: Vec<NewJob>,
    rules: Option<&AttributeRules>,
) -> Result<ChangeResult, Status> {
    let call = call.forbid_if_match()?;
    // The command rejects a longer list.
    let objects = jobs.iter_mut().take(MAX_BATCH);
    let objects = Vec::from_iter(objects.filter_map(|job| take_criteria(call, job, rules)));
    if call.dry_run || objects.is_empty() {
        return call.execute(Command::Plan { jobs }).await;
    }

    for object in &objects {
        put(call, object).await?;
    }
    let planned = call.execute(Command::Plan { jobs }).await;

    for object in &objects {
        if !may_be_in_use(&planned, object.id) {
            delete(call, &object.tenant, object.id).await;
        }
    }
    planned
}

/// Deletes the criteria of a job that `call` has cancelled, if it has any.
pub(super) async fn delete_of_cancelled_job(call: &AdminCallContext, job: &Job) {
    if let Some(reference) = job.payload.criteria()
        && !call.dry_run
    {
        delete(call, &job.tenant, reference.id).await;
    }
}

/// Replaces the query of a redaction with a reference, and returns the object to store.
fn take_criteria(
    call: &AdminCallContext,
    job: &mut NewJob,
    rules: Option<&AttributeRules>,
) -> Option<CriteriaObject> {
    let JobParams::Redaction { query, .. } = &mut job.payload else {
        return None;
    };
    // The command rejects a query that is too long, and its error does not quote it.
    if (query.is_empty() && rules.is_none()) || query.len() > MAX_TEXT_BYTES {
        return None;
    }

    let reference = CriteriaReference {
        id: new_uuid(call.shared.clock.as_ref()),
        has_rules: rules.is_some(),
    };
    let criteria = RedactionCriteria {
        query: std::mem::replace(query, reference.to_string()),
        rules: rules.map(ToString::to_string).unwrap_or_default(),
        ..RedactionCriteria::default()
    };
    Some(CriteriaObject {
        tenant: job.tenant.clone(),
        id: reference.id,
        encoded: criteria.encode_to_vec().into(),
    })
}

/// Whether a job may refer to the object `id`. A repeated command refers to the object of its first
/// request, and a command that timed out may still be applied.
fn may_be_in_use(planned: &Result<ChangeResult, Status>, id: Uuid) -> bool {
    let refers_to_object = |event: &takt_domain::Event| match event {
        takt_domain::Event::Job(Event::Planned { draft, .. }) => {
            draft.payload.criteria().is_some_and(|it| it.id == id)
        }
        _ => false,
    };
    match planned {
        Ok(changed) => changed.events.iter().any(refers_to_object),
        Err(status) => !matches!(
            status.code(),
            Code::InvalidArgument | Code::NotFound | Code::FailedPrecondition
        ),
    }
}

async fn put(call: &AdminCallContext, object: &CriteriaObject) -> Result<(), Status> {
    let stored = match &call.shared.redaction_criteria {
        Some(store) => {
            let encoded = object.encoded.clone();
            store.put(&object.tenant, object.id, encoded).await
        }
        None => Err("this process has no object store".to_owned()),
    };
    stored.map_err(|why| {
        let message = format!("cannot save the redaction's query and rules in the store: {why}");
        ApiError::new(ErrorCode::Unavailable, "REDACTION_NOT_SAVED", message).to_grpc_status()
    })
}

async fn delete(call: &AdminCallContext, tenant: &TenantId, id: Uuid) {
    if let Some(store) = &call.shared.redaction_criteria
        && let Err(error) = store.delete(tenant, id).await
    {
        tracing::warn!(%tenant, %id, error, "cannot delete the query and rules of a redaction; the compaction planner will delete them");
    }
}
