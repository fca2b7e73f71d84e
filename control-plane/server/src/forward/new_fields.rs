//! Rejects a request with fields that an old leader would ignore, until all nodes are upgraded.
//!
//! The leader cannot check this, because it may be the old node. It would then, for example, purge a
//! tenant without its grace period.

use prost::Message as _;
use takt_domain::State;
use takt_domain::nodes::NewFeature;
use takt_log::Leader;
use takt_wire::methods::AdminMethod;
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::control::log::v1::job_payload::Kind;
use tonic::Status;

use crate::errors::command_rejection_status;
use crate::request::single_grpc_message;

/// Fails if the request in `body` uses a new field while any node is too old for it.
pub(super) fn check_node_support(
    state: &State,
    leader: &Leader,
    method: AdminMethod,
    body: &[u8],
) -> Result<(), Status> {
    let Some(feature) = required_feature(method, body) else {
        return Ok(());
    };
    // Only an old leader records the query, and this node is not old.
    if feature == NewFeature::RedactionQuery && *leader == Leader::Here {
        return Ok(());
    }

    let supported = feature.check_support(state);
    supported.map_err(|error| command_rejection_status(&error))
}

/// Returns `None` for a malformed request too, which the leader rejects.
fn required_feature(method: AdminMethod, body: &[u8]) -> Option<NewFeature> {
    let message = single_grpc_message(body)?;
    match method {
        AdminMethod::TenantDeleteTenant => {
            let request = wire::DeleteTenantRequest::decode(message).ok()?;
            (request.grace_period_ns > 0).then_some(NewFeature::GracePeriod)
        }
        AdminMethod::BillingUpdateRateCard => {
            let list = wire::UpdateRateCardRequest::decode(message).ok()?.list?;
            let has_details = !list.issuer.is_empty() || list.payment_days.is_some();
            has_details.then_some(NewFeature::InvoiceDetails)
        }
        AdminMethod::BillingSetTerms => {
            let terms = wire::SetTermsRequest::decode(message).ok()?.terms?;
            let has_details = !terms.recipient.is_empty()
                || !terms.cost_centre.is_empty()
                || terms.payment_days.is_some();
            has_details.then_some(NewFeature::InvoiceDetails)
        }
        AdminMethod::JobRedactTraces => {
            let request = wire::RedactTracesRequest::decode(message).ok()?;
            (!request.query.is_empty()).then_some(NewFeature::RedactionQuery)
        }
        AdminMethod::JobCreateJobs => {
            let jobs = wire::CreateJobsRequest::decode(message).ok()?.jobs;
            let mut payloads = jobs.into_iter().filter_map(|job| job.payload?.kind);
            let has_query = payloads
                .any(|payload| matches!(payload, Kind::Redaction(job) if !job.query.is_empty()));
            has_query.then_some(NewFeature::RedactionQuery)
        }
        _ => None,
    }
}
