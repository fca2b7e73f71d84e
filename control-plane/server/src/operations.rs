//! API handlers for long-running operations, which are derived from the state: tenant deletions, jobs and node drains.

use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::{OperationKind as Kind, OperationState as Stands};
use takt_domain::jobs::{Job, JobId, JobStatus as JobStanding};
use takt_domain::nodes::{Node, NodeName, NodeStatus as NodeStanding};
use takt_domain::{State, Tenant, TenantStatus};
use takt_kit::{ApiError, ErrorCode};
use takt_model::TenantId;
use tokio::time::Instant;
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::jobs::{parse_job_id, shown_error};
use crate::nodes::parse_node_name;
use crate::page::PageRequest;
use crate::request::parse_tenant;

const WAIT: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(30);

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetOperationRequest| async move {
        let operation = Some(find(&*call.read_state().await?, &request.operation)?);
        Ok(wire::GetOperationResponse { operation })
    });
    methods.add_unary(|call, request: wire::ListOperationsRequest| async move {
        let page =
            PageRequest::parse(request.page_size, &request.page_token, str::parse::<String>)?;
        let kinds: Vec<Kind> = request.kinds().collect();
        let states: Vec<Stands> = request.states().collect();
        let state = call.read_state().await?;
        let jobs = state
            .jobs
            .iter_after(None)
            .map(|(id, job)| job_operation(id, job));
        let nodes = state.nodes.by_name.iter();
        let nodes = nodes.filter_map(|(name, node)| drain_operation(name, node));
        let tenants = state.tenants.iter();
        let tenants = tenants.filter_map(|(id, tenant)| deletion_operation(id, tenant));
        // Pagination needs the rows sorted by name. The kinds are chained in that order, and each kind is sorted.
        let rows = jobs
            .chain(nodes)
            .chain(tenants)
            .filter(|row| request.tenant.is_empty() || row.tenant == request.tenant)
            .filter(|row| kinds.is_empty() || kinds.contains(&row.kind()))
            .filter(|row| states.is_empty() || states.contains(&row.state()))
            .map(|row| (row.operation.clone(), row))
            .skip_while(|(name, _)| Some(name) <= page.after.as_ref());
        let (operations, next_page_token) = page.take_page(rows);
        Ok(wire::ListOperationsResponse {
            operations,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::WaitOperationRequest| async move {
        let timeout = match request.timeout_milliseconds {
            0 => WAIT,
            millis => Duration::from_millis(millis.into()).min(WAIT_MAX),
        };
        let deadline = Instant::now() + timeout;
        let log = &call.shared.log;
        let mut applied = log.watch_revision();
        call.read_state().await?;
        let operation = loop {
            applied.mark_unchanged();
            let operation = find(&log.local_state(), &request.operation)?;
            if operation.state() != Stands::Running {
                break operation;
            }
            match tokio::time::timeout_at(deadline, applied.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) | Err(_) => break operation,
            }
        };
        let operation = Some(operation);
        Ok(wire::WaitOperationResponse { operation })
    });
}

fn find(state: &State, name: &str) -> Result<wire::Operation, Status> {
    let found = match name.split_once('/') {
        Some(("job", id)) => {
            let id = parse_job_id(id)?;
            state.jobs.get(id).map(|job| job_operation(id, job))
        }
        Some(("node-drain", name)) => {
            let name = parse_node_name(name)?;
            let node = state.nodes.by_name.get(&name);
            node.and_then(|node| drain_operation(&name, node))
        }
        Some(("tenant-deletion", id)) => {
            let id = parse_tenant(id)?;
            let tenant = state.tenants.get(&id);
            tenant.and_then(|tenant| deletion_operation(&id, tenant))
        }
        _ => None,
    };
    found.ok_or_else(|| {
        let text = format!("operation `{name:.200}` is unknown");
        ApiError::new(ErrorCode::NotFound, "OPERATION_UNKNOWN", text).to_grpc_status()
    })
}

fn job_operation(id: JobId, job: &Job) -> wire::Operation {
    let (state, done, total) = match &job.status {
        JobStanding::Waiting => (Stands::Running, 0, 0),
        JobStanding::Leased(lease) => {
            let progress = lease.progress;
            (Stands::Running, progress.done, progress.total)
        }
        JobStanding::Done(_) => (Stands::Done, 0, 0),
        JobStanding::Poisoned => (Stands::Failed, 0, 0),
        JobStanding::Cancelled => (Stands::Cancelled, 0, 0),
    };
    wire::Operation {
        operation: format!("job/{id}"),
        kind: Kind::Job.into(),
        state: state.into(),
        tenant: job.tenant.to_string(),
        started_at: job.planned_at.0,
        ended_at: if job.is_finished() { job.since.0 } else { 0 },
        done,
        total,
        error: shown_error(job),
    }
}

/// Describes the draining of a node as a long-running operation. Returns `None` unless the node is draining or has
/// left.
fn drain_operation(name: &NodeName, node: &Node) -> Option<wire::Operation> {
    let (state, started_at, ended_at) = match node.status {
        NodeStanding::Joined | NodeStanding::Lost => return None,
        NodeStanding::Draining => (Stands::Running, node.since.0, 0),
        NodeStanding::Left => (Stands::Done, 0, node.since.0),
    };
    Some(wire::Operation {
        operation: format!("node-drain/{name}"),
        kind: Kind::NodeDrain.into(),
        state: state.into(),
        started_at,
        ended_at,
        ..wire::Operation::default()
    })
}

/// Describes the deletion of a tenant as a long-running operation. Returns `None` if the tenant is active or suspended.
fn deletion_operation(id: &TenantId, tenant: &Tenant) -> Option<wire::Operation> {
    let begun = wire::Operation {
        operation: format!("tenant-deletion/{id}"),
        kind: Kind::TenantDeletion.into(),
        tenant: id.to_string(),
        ..wire::Operation::default()
    };
    match &tenant.status {
        TenantStatus::Active | TenantStatus::Suspended { .. } => None,
        TenantStatus::Deleting(purge) => Some(wire::Operation {
            state: Stands::Running.into(),
            started_at: purge.deleted_at.0,
            done: purge.blocks,
            error: purge.last_failure.clone(),
            ..begun
        }),
        TenantStatus::Deleted => Some(wire::Operation {
            state: Stands::Done.into(),
            ..begun
        }),
    }
}
