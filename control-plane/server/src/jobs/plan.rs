//! Handlers that create a single job: a redaction that a user requests, or work that a node finds to be due.

use takt_domain::jobs::{Command, Draft, Event, JobId, Payload};
use takt_kit::{Code, Reject};
use takt_log::stored_field;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_wire::takt::admin::v1 as admin;
use takt_wire::takt::control::v1 as wire;
use tonic::Status;

use super::{ATTEMPTS, find};
use crate::call::{Call, Changed, Methods};
use crate::refusal::invalid;
use crate::request::tenant;

/// Maximum attempts of a redaction. They span over an hour, because data still being written may contain the traces.
const PATIENT: u32 = 12;
/// Priority of a redaction, which runs before background work because a user is waiting for it.
const URGENT: u8 = 9;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: admin::RedactTracesRequest| async move {
        if call.shared.is_read_only {
            let message = "this process cannot redact traces, because `storage.read_only` is set; send the request to the store's owner";
            return Err(Reject::new(Code::Conflict, "STORE_READ_ONLY", message).status());
        }
        if !request.query.is_empty() {
            let query = (call.shared.queries)(&request.query);
            query.map_err(|error| invalid("QUERY_INVALID", error))?;
        }
        let end = match (request.start, request.end) {
            (1.., 0) => u64::MAX,
            (_, end) => end,
        };
        let traces = request.trace_ids.iter().map(|id| TraceId::parse(id));
        let traces = traces.collect::<Result<_, _>>();
        let payload = Payload::Redaction {
            block: Payload::EVERY_BLOCK,
            trace_ids: traces.map_err(|error| invalid("TRACE_ID_INVALID", error.to_string()))?,
            query: request.query,
            dry_run: request.count_only,
            start: UnixNano(request.start),
            end: UnixNano(end),
        };
        let tenant = tenant(&request.tenant)?;
        if !request.here_only {
            crate::tenants::all_here(
                &call,
                &tenant,
                "redact the traces in that cell, then repeat this request with `here_only`",
            )
            .await?;
        }
        let (changed, job) = plan(&call, tenant, payload, URGENT, PATIENT).await?;
        Ok(admin::RedactTracesResponse {
            job: job.and_then(|id| find(&changed.state, id)),
            outcome: changed.outcome,
        })
    });
    methods.on(|call, request: wire::PlanJobRequest| async move {
        let payload = stored_field("payload", request.payload);
        let payload = payload.map_err(|error| invalid("JOB_PAYLOAD_INVALID", error.to_string()))?;
        let priority = u8::try_from(request.priority).unwrap_or(u8::MAX);
        let tenant = tenant(&request.tenant)?;
        let (_, job) = plan(&call, tenant, payload, priority, ATTEMPTS).await?;
        Ok(wire::PlanJobResponse {
            job: job.map(|id| id.to_string()).unwrap_or_default(),
        })
    });
}

/// Creates a job. The returned ID is `None` if the result has no events, as for a retry of an old command.
async fn plan(
    call: &Call,
    tenant: TenantId,
    payload: Payload,
    priority: u8,
    max_attempts: u32,
) -> Result<(Changed, Option<JobId>), Status> {
    let draft = Draft {
        tenant,
        payload,
        batch: String::new(),
        priority,
        not_before: UnixNano::MIN,
        max_attempts,
    };
    let jobs = vec![draft];
    let changed = call.unversioned()?.change(Command::Plan { jobs }).await?;
    let planned = changed.decided.iter().find_map(|event| match event {
        takt_domain::Event::Job(Event::Planned { job, .. }) => Some(*job),
        _ => None,
    });
    Ok((changed, planned))
}
