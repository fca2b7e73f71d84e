//! API handlers for the audit log and the list of rejected requests.

use std::future::ready;

use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode};
use takt_log::{AppliedBatch, AuditError};
use takt_model::{Revision, UnixNano, mask_credentials};
use takt_views::ResourceFilter;
use tonic::Status;

use crate::auth::{RejectedRequest, RejectedRequestLog};
use crate::call::HandlerRegistry;
use crate::errors::read_error_status;
use crate::page::{self, PageRequest};
use crate::request::split_principal_and_address;
use crate::rows;

/// Whether `filter` is empty or names `actor`. The filter may omit the actor's address, and a prefix
/// such as `token:`.
fn matches_actor(actor: &str, filter: &str) -> bool {
    let (principal, _) = split_principal_and_address(actor);
    let mut prefixes = [principal, actor]
        .into_iter()
        .filter_map(|name| name.strip_suffix(filter));
    filter.is_empty() || prefixes.any(|prefix| prefix.is_empty() || prefix.ends_with(':'))
}

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, refusals: RejectedRequestLog) {
    methods.add_unary(|call, request: wire::ListEntriesRequest| async move {
        let filter = rows::parse_filter(&request.resources, &request.tenant, String::new())?;
        let page =
            PageRequest::parse(request.page_size, &request.page_token, parse_revision_token)?;
        let (from, to) = (
            request.from.unwrap_or_default(),
            request.to.unwrap_or(u64::MAX),
        );
        let log = &call.shared.log;
        // Linearizable read: the response includes every change that was acknowledged before this request.
        call.read_state().await?;
        let all_kept_after = log
            .history_start_revision()
            .await
            .map_err(|error| read_error_status(&error))?;
        let after = page.after.unwrap_or_default();
        let found = log.read_audit_page(after, UnixNano(from), page::page_size(request.page_size));
        let found = found.await.map_err(|error| audit_error_status(&error))?;
        let last = found.recorded.last().filter(|_| found.more);
        let next_page_token = last.map(|last| last.revision.to_string());
        let entries = found.recorded.into_iter().filter(|recorded| {
            matches_actor(&recorded.batch.actor, &request.actor)
                && (from..to).contains(&recorded.batch.at.0)
        });
        Ok(wire::ListEntriesResponse {
            entries: entries.filter_map(|it| audit_entry(it, &filter)).collect(),
            next_page_token: next_page_token.unwrap_or_default(),
            kept_after: found.kept_after.0,
            all_kept_after: all_kept_after.0,
        })
    });
    methods.add_unary(move |_, request: wire::ListRefusalsRequest| {
        let newest = refusals.newest(page::page_size(request.page_size));
        ready(Ok(wire::ListRefusalsResponse {
            refusals: newest.into_iter().map(rejected_request_to_wire).collect(),
            total: refusals.total(),
        }))
    });
}

/// Parses a page token for a list of log entries. The token is a revision number in decimal.
pub(crate) fn parse_revision_token(token: &str) -> Result<Revision, std::num::ParseIntError> {
    token.parse().map(Revision)
}

/// Converts the events of one command to an audit entry. Keeps only the events that match `filter`, because one command
/// can concern several tenants. Returns `None` if no event matches.
pub(crate) fn audit_entry(
    recorded: AppliedBatch,
    filter: &ResourceFilter,
) -> Option<wire::AuditEntry> {
    let mut batch = recorded.batch;
    batch
        .events
        .retain(|event| filter.matches(&event.affected_resource()));
    if batch.events.is_empty() {
        return None;
    }
    let (principal, address) = split_principal_and_address(&batch.actor);
    Some(wire::AuditEntry {
        revision: recorded.revision.0,
        at: batch.at.0,
        principal: principal.to_owned(),
        address: address.to_owned(),
        command_id: batch.command.to_string(),
        events: takt_log::events_to_wire(&batch.events),
        sentences: batch.events.iter().map(ToString::to_string).collect(),
        undo: None,
    })
}

fn audit_error_status(error: &AuditError) -> Status {
    let source = match error {
        AuditError::Read(error) => return read_error_status(error),
        AuditError::Archive(error) => std::error::Error::source(error),
    };
    tracing::warn!(error = source, "{error}");
    let text = format!("{error}; set `from` to list only the records that are stored locally");
    ApiError::new(ErrorCode::Unavailable, "AUDIT_ARCHIVE", text).to_grpc_status()
}

fn rejected_request_to_wire(rejected_request: RejectedRequest) -> wire::Refusal {
    let (principal, address) = split_principal_and_address(&rejected_request.actor);
    wire::Refusal {
        at: rejected_request.at.0,
        principal: principal.to_owned(),
        address: address.to_owned(),
        method: rejected_request.method.to_owned(),
        code: u32::try_from(i32::from(rejected_request.code)).unwrap_or_default(),
        reason: rejected_request.reason,
        // A token is a valid tenant ID, so a caller may have sent one by mistake.
        tenant: rejected_request
            .tenant
            .map(|tenant| mask_credentials(tenant.as_str()).into_owned())
            .unwrap_or_default(),
    }
}
