//! API handlers for tenants.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::tenants::{BlockFormat, Command, TenantFieldChanges};
use takt_domain::{CommandError, State, Tenant, TenantStatus};
use takt_kit::blocking;
use takt_model::TenantId;
use tonic::Status;

use crate::call::{AdminCallContext, CellNames, HandlerRegistry};
use crate::errors::{invalid_argument, require_found};
use crate::page::PageRequest;
use crate::request::parse_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        let tenant = require_found(find(&state, &id), CommandError::TenantUnknown(id))?;
        Ok(wire::GetTenantResponse { tenant })
    });
    methods.add_unary(|call, request: wire::ListTenantsRequest| async move {
        let state = call.read_state().await?;
        blocking(move || list(&call, &state, &request)).await
    });
    methods.add_unary(|call, request: wire::CreateTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let format = parse_block_format(request.block_format)?;
        let command = Command::Create {
            tenant: id.clone(),
            profile: TenantFieldChanges {
                display_name: Some(request.display_name),
                labels: request.labels,
                block_format: Some(format.unwrap_or(call.shared.default_block_format)),
                cell: Some(validate_cell(&call, request.cell)?),
                suspended: Some(request.suspended),
            },
        };
        let (outcome, tenant) = call
            .execute_create(command, |state| find(state, &id))
            .await?;
        Ok(wire::CreateTenantResponse { outcome, tenant })
    });
    methods.add_unary(|call, request: wire::UpdateTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let command = Command::Update {
            tenant: id.clone(),
            change: TenantFieldChanges {
                display_name: request.display_name,
                labels: request.set_labels,
                block_format: parse_block_format(request.block_format)?,
                cell: request
                    .cell
                    .map(|cell| validate_cell(&call, cell))
                    .transpose()?,
                suspended: request.suspended,
            },
            clear_labels: request.clear_labels.into_iter().collect(),
            if_match: call.expected_version(),
        };
        let (outcome, tenant) = call
            .execute_and_get(command, |state| find(state, &id))
            .await?;
        Ok(wire::UpdateTenantResponse { outcome, tenant })
    });
    register_status_change_handlers(methods);
}

fn list(
    call: &AdminCallContext,
    state: &State,
    request: &wire::ListTenantsRequest,
) -> Result<wire::ListTenantsResponse, Status> {
    // A page token is the sort key, whose last space-separated part is a tenant ID.
    let key = |token: &str| {
        token
            .rsplit(' ')
            .next()
            .unwrap_or(token)
            .parse()
            .map(|_: TenantId| token.to_owned())
    };
    let page = PageRequest::parse(request.page_size, &request.page_token, key)?;
    let filter = TenantFilter::from_request(request);
    let rows = state
        .tenants
        .iter()
        .filter(|(id, tenant)| call.visible_tenants.contains(id) && filter.matches(id, tenant));
    let rows = rows.map(|(id, tenant)| {
        let key = match request.order() {
            wire::TenantOrder::Unspecified => id.to_string(),
            wire::TenantOrder::Name if tenant.display_name.is_empty() => {
                format!("{}  {id}", id.as_str().to_lowercase())
            }
            wire::TenantOrder::Name => format!("{}  {id}", tenant.display_name.to_lowercase()),
            wire::TenantOrder::Newest => format!("{:016x} {id}", !tenant.created_at.0),
        };
        (key, (id, tenant))
    });
    let rows: BTreeMap<_, _> = rows.collect();
    let (tenants, next_page_token) = page.take_page(
        rows.range(page.key_range())
            .map(|(key, (id, tenant))| (key.clone(), to_wire(state, id, tenant))),
    );
    Ok(wire::ListTenantsResponse {
        tenants,
        next_page_token,
        total: rows.len() as u64,
    })
}

/// Checks that `name` is a configured cell (a separate deployment), because a tenant in an unknown cell could not write
/// spans. Accepts any name if no other cells are configured. For `here`, the local cell, returns the empty string.
pub(crate) fn validate_cell(call: &AdminCallContext, name: String) -> Result<String, Status> {
    let CellNames { own, others } = &*call.shared.cells;
    let names: Vec<_> = others.iter().chain(own).map(String::as_str).collect();
    if name == "here" {
        return Ok(String::new());
    }
    if name.is_empty() || others.is_empty() || names.contains(&name.as_str()) {
        return Ok(name);
    }
    let names = names.join(", ");
    let text =
        format!("cell `{name}` is not configured in `routing`; the configured cells are: {names}");
    Err(invalid_argument("CELL_UNKNOWN", text))
}

/// Fails if the tenant is assigned to, mirrored to or also read from another cell (a separate deployment). `advice` is
/// appended to the error. Jobs affect only this cell, so success would wrongly suggest that the spans in the other cell
/// were deleted too.
pub(crate) async fn require_local_cell_only(
    call: &AdminCallContext,
    id: &TenantId,
    advice: &str,
) -> Result<(), Status> {
    let others = &call.shared.cells.others;
    if others.is_empty() {
        return Ok(());
    }
    let state = call.read_state().await?;
    let limits = takt_domain::overrides::effective_limits(&state, &call.shared.base_limits, id);
    let home = find(&state, id).unwrap_or_default().cell;
    match [home, limits.read_also, limits.mirror_cell]
        .iter()
        .find(|cell| others.contains(*cell))
    {
        Some(cell) => Err(invalid_argument(
            "TENANT_IN_OTHER_CELL",
            format!(
                "tenant `{id}` has spans in cell `{cell}`, but this request affects only the local cell, so the request was rejected; {advice}"
            ),
        )),
        None => Ok(()),
    }
}

fn register_status_change_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::SuspendTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let command = Command::Suspend {
            tenant: id.clone(),
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let (outcome, tenant) = call
            .execute_and_get(command, |state| find(state, &id))
            .await?;
        Ok(wire::SuspendTenantResponse { outcome, tenant })
    });
    methods.add_unary(|call, request: wire::ResumeTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let command = Command::Resume {
            tenant: id.clone(),
            if_match: call.expected_version(),
        };
        let (outcome, tenant) = call
            .execute_and_get(command, |state| find(state, &id))
            .await?;
        Ok(wire::ResumeTenantResponse { outcome, tenant })
    });
    methods.add_unary(|call, request: wire::DeleteTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let advice =
            "delete the tenant in that cell, then assign it to the cell `here` and clear its `routing` overrides";
        require_local_cell_only(&call, &id, advice).await?;
        let command = Command::Delete {
            tenant: id.clone(),
            grace_period: Duration::from_nanos(request.grace_period_ns),
            if_match: call.expected_version(),
        };
        let (outcome, tenant) = call.execute_and_get(command, |state| find(state, &id)).await?;
        Ok(wire::DeleteTenantResponse { outcome, tenant })
    });
    methods.add_unary(|call, request: wire::UndeleteTenantRequest| async move {
        let id = parse_tenant(&request.tenant)?;
        let command = Command::Undelete {
            tenant: id.clone(),
            if_match: call.expected_version(),
        };
        let (outcome, tenant) = call
            .execute_and_get(command, |state| find(state, &id))
            .await?;
        Ok(wire::UndeleteTenantResponse { outcome, tenant })
    });
}

/// Looks up a tenant and converts it to its API message.
pub(crate) fn find(state: &State, id: &TenantId) -> Option<wire::Tenant> {
    state
        .tenants
        .get(id)
        .map(|tenant| to_wire(state, id, tenant))
}

/// The filter of a `ListTenants` request.
struct TenantFilter<'a> {
    request: &'a wire::ListTenantsRequest,
    /// The search text, in lower case.
    search: String,
}

impl<'a> TenantFilter<'a> {
    fn from_request(request: &'a wire::ListTenantsRequest) -> Self {
        let search = request.search.to_lowercase();
        Self { request, search }
    }

    fn matches(&self, id: &TenantId, tenant: &Tenant) -> bool {
        let Self { request, search } = self;
        let labelled = |(key, value)| tenant.labels.get(key) == Some(value);
        let has_it = |text: &str| text.to_lowercase().contains(search.as_str());
        id.as_str().starts_with(&request.prefix)
            && (request.state == 0 || request.state == i32::from(state_to_wire(&tenant.status)))
            && (request.cell.is_empty() || request.cell == tenant.cell)
            && request.labels.iter().all(labelled)
            && (search.is_empty() || has_it(id.as_str()) || has_it(&tenant.display_name))
    }
}

fn state_to_wire(status: &TenantStatus) -> wire::TenantState {
    match status {
        TenantStatus::Active => wire::TenantState::Active,
        TenantStatus::Suspended { .. } => wire::TenantState::Suspended,
        TenantStatus::Deleting(_) => wire::TenantState::Deleting,
        TenantStatus::Deleted => wire::TenantState::Deleted,
    }
}

/// Parses a block format. Returns `None` if it is unspecified.
fn parse_block_format(number: i32) -> Result<Option<BlockFormat>, Status> {
    match wire::BlockFormat::try_from(number) {
        Ok(wire::BlockFormat::Unspecified) => Ok(None),
        Ok(wire::BlockFormat::Native) => Ok(Some(BlockFormat::Native)),
        Ok(wire::BlockFormat::Vparquet4) => Ok(Some(BlockFormat::Vparquet4)),
        Ok(wire::BlockFormat::Vparquet5) => Ok(Some(BlockFormat::Vparquet5)),
        Err(_unknown) => Err(invalid_argument(
            "BLOCK_FORMAT_INVALID",
            format!("block format `{number}` is unknown"),
        )),
    }
}

fn to_wire(state: &State, id: &TenantId, tenant: &Tenant) -> wire::Tenant {
    let (suspend_reason, purge) = match &tenant.status {
        TenantStatus::Active | TenantStatus::Deleted => (String::new(), None),
        TenantStatus::Suspended { reason } => (reason.clone(), None),
        TenantStatus::Deleting(purge) => {
            let purge = wire::Purge {
                deleted_at: purge.deleted_at.0,
                blocks_purged: purge.blocks,
                bytes_purged: purge.bytes,
                last_failure: purge.last_failure.clone(),
                starts_at: state.jobs.scheduled_purge_time(id).map_or(0, |at| at.0),
            };
            (String::new(), Some(purge))
        }
    };
    let block_format = match tenant.block_format {
        BlockFormat::Native => wire::BlockFormat::Native,
        BlockFormat::Vparquet4 => wire::BlockFormat::Vparquet4,
        BlockFormat::Vparquet5 => wire::BlockFormat::Vparquet5,
    };
    wire::Tenant {
        tenant: id.to_string(),
        display_name: tenant.display_name.clone(),
        state: state_to_wire(&tenant.status).into(),
        suspend_reason,
        created_at: tenant.created_at.0,
        version: tenant.version.0,
        labels: tenant.labels.clone(),
        block_format: block_format.into(),
        cell: tenant.cell.clone(),
        purge,
    }
}
