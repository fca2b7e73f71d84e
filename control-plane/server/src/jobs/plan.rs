//! Handlers that create a single job: a redaction that a user requests, or work that a node finds to be due.

use takt_control_wire::takt::admin::v1 as admin;
use takt_control_wire::takt::control::v1 as wire;
use takt_domain::jobs::{Event, JobId, JobParams, NewJob};
use takt_domain::overrides::effective_limits;
use takt_domain::rules::effective_attribute_rules;
use takt_kit::{ApiError, ErrorCode};
use takt_log::stored_field;
use takt_model::attribute_rules::{AttributeRule, AttributeRules};
use takt_model::{Limits, TenantId, TraceId, UnixNano};
use tonic::Status;

use super::criteria::plan_jobs;
use super::{ATTEMPTS, find};
use crate::call::{AdminCallContext, ChangeResult, HandlerRegistry};
use crate::errors::{invalid_argument, invalid_field};
use crate::request::parse_tenant;

/// Maximum number of attempts of a redaction job. The traces to redact may be in data that is still being written, so
/// the number is high enough for the retries to span more than an hour.
const REDACTION_ATTEMPTS: u32 = 12;
/// Priority of a redaction, which runs before background work because a user is waiting for it.
const REDACTION_PRIORITY: u8 = 9;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(redact_traces);
    methods.add_unary(redact_attributes);
    methods.add_unary(|call, request: wire::PlanJobRequest| async move {
        let payload = stored_field("payload", request.payload);
        let payload =
            payload.map_err(|error| invalid_argument("JOB_PAYLOAD_INVALID", error.to_string()))?;
        let priority = u8::try_from(request.priority).unwrap_or(u8::MAX);
        let tenant = parse_tenant(&request.tenant)?;
        let job = new_job(tenant, payload, priority, ATTEMPTS);
        let job = planned_job(&plan_jobs(&call, vec![job], None).await?);
        Ok(wire::PlanJobResponse {
            job: job.map(|id| id.to_string()).unwrap_or_default(),
        })
    });
}

async fn redact_traces(
    call: AdminCallContext,
    request: admin::RedactTracesRequest,
) -> Result<admin::RedactTracesResponse, Status> {
    check_redaction(&call, &request.query)?;
    let trace_ids = request.trace_ids.iter().map(|id| TraceId::parse(id));
    let trace_ids = trace_ids.collect::<Result<_, _>>();
    let payload = JobParams::Redaction {
        block: JobParams::EVERY_BLOCK,
        trace_ids: trace_ids
            .map_err(|error| invalid_argument("TRACE_ID_INVALID", error.to_string()))?,
        query: request.query,
        dry_run: request.count_only,
        start: UnixNano(request.start),
        end: window_end(request.start, request.end),
    };

    let tenant = parse_tenant(&request.tenant)?;
    let changed = plan_redaction(&call, tenant, payload, None, request.here_only).await?;
    Ok(admin::RedactTracesResponse {
        job: planned_job(&changed).and_then(|id| find(&changed.state, id)),
        outcome: changed.outcome,
    })
}

async fn redact_attributes(
    call: AdminCallContext,
    request: admin::RedactAttributesRequest,
) -> Result<admin::RedactAttributesResponse, Status> {
    check_redaction(&call, &request.query)?;
    let tenant = parse_tenant(&request.tenant)?;
    let state = call.forbid_if_match()?.read_state().await?;
    let limits = effective_limits(&state, &call.shared.base_limits, &tenant);
    let tenant_rules = effective_attribute_rules(&state, &call.shared.base_limits, &tenant);
    let rules = requested_rules(&request, &tenant_rules, &limits)?;

    let payload = JobParams::Redaction {
        block: JobParams::EVERY_BLOCK,
        trace_ids: Vec::new(),
        query: request.query,
        dry_run: request.count_only,
        start: UnixNano(request.start),
        end: window_end(request.start, request.end),
    };
    let changed = plan_redaction(&call, tenant, payload, Some(&rules), request.here_only).await?;
    Ok(admin::RedactAttributesResponse {
        job: planned_job(&changed).and_then(|id| find(&changed.state, id)),
        outcome: changed.outcome,
    })
}

fn check_redaction(call: &AdminCallContext, query: &str) -> Result<(), Status> {
    if call.shared.is_read_only {
        let message = "this process cannot redact traces, because `storage.read_only` is set; send the request to the store's owner";
        return Err(
            ApiError::new(ErrorCode::Conflict, "STORE_READ_ONLY", message).to_grpc_status(),
        );
    }
    if query.is_empty() {
        return Ok(());
    }
    (call.shared.validate_query)(query).map_err(|error| invalid_argument("QUERY_INVALID", error))
}

/// Returns the end of a time range. A range that has only a start never ends.
fn window_end(start: u64, end: u64) -> UnixNano {
    match (start, end) {
        (1.., 0) => UnixNano(u64::MAX),
        _ => UnixNano(end),
    }
}

/// Returns the rules of the request, followed by the tenant's rules that it names.
fn requested_rules(
    request: &admin::RedactAttributesRequest,
    tenant_rules: &[AttributeRule],
    limits: &Limits,
) -> Result<AttributeRules, Status> {
    let invalid = |field, message: String| invalid_field(field, "REDACTION_RULES_INVALID", message);
    let given = request.rules.parse::<AttributeRules>();
    let given = given.and_then(|rules| rules.check_field_keys().map(|()| rules));
    let mut rules = given.map_err(|why| invalid("rules", why))?.to_vec();

    for name in &request.rule_names {
        let mut named = Vec::from_iter(tenant_rules.iter().filter(|rule| rule.name == *name));
        named.dedup();
        if named.is_empty() {
            let message = format!(
                "the tenant has no attribute rule `{name:.64}`; list its rules to see their names"
            );
            return Err(invalid("rule_names", message));
        }

        // A default rule and the tenant's own can have the same name, but the rules of a job cannot.
        for (position, rule) in named.into_iter().enumerate() {
            let mut rule = rule.clone();
            if position > 0 {
                rule.name = format!("{name:.60}.{position}");
            }
            rules.push(rule);
        }
    }

    let rules = AttributeRules::new(&rules).map_err(|why| invalid("rules", why))?;
    if rules.is_empty() {
        let message = "the redaction has no rules; set `rule_names` or `rules`";
        return Err(invalid("rules", message.to_owned()));
    }
    if rules.needs_hash_secret() && limits.hash_secret.is_none() {
        let message =
            "the tenant has no key for hashes yet; first give it an attribute rule that hashes";
        return Err(invalid("rules", message.to_owned()));
    }
    Ok(rules)
}

async fn plan_redaction(
    call: &AdminCallContext,
    tenant: TenantId,
    payload: JobParams,
    rules: Option<&AttributeRules>,
    here_only: bool,
) -> Result<ChangeResult, Status> {
    if !here_only {
        let advice = "redact the traces in that cell, then repeat this request with `here_only`";
        crate::tenants::require_local_cell_only(call, &tenant, advice).await?;
    }
    let job = new_job(
        tenant.clone(),
        payload,
        REDACTION_PRIORITY,
        REDACTION_ATTEMPTS,
    );
    let mut changed = plan_jobs(call, vec![job], rules).await?;

    // A tenant can have recent spans without having been created, which only the job finds out.
    let is_known = tenant.as_str() == TenantId::SINGLE
        || changed.state.tenants.contains_key(&tenant)
        || changed.state.ledger.books.contains_key(&tenant);
    if !is_known && let Some(outcome) = &mut changed.outcome {
        outcome.warnings.push(format!(
            "Tenant `{tenant}` has not been created, so check its name. The job fails if the tenant has no traces."
        ));
    }
    Ok(changed)
}

fn new_job(tenant: TenantId, payload: JobParams, priority: u8, max_attempts: u32) -> NewJob {
    NewJob {
        tenant,
        payload,
        batch: String::new(),
        priority,
        not_before: UnixNano::MIN,
        max_attempts,
    }
}

/// Returns the ID of the job that a command has created. It is `None` if the result has no events,
/// as happens when a command is retried after its events were deleted from the log.
fn planned_job(changed: &ChangeResult) -> Option<JobId> {
    changed.events.iter().find_map(|event| match event {
        takt_domain::Event::Job(Event::Planned { job, .. }) => Some(*job),
        _ => None,
    })
}
