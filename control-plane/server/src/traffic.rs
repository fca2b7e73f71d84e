//! Handler for `ListTraffic`, which returns each tenant's recent traffic with its cost and budgets.
//!
//! The distributors count traffic in memory, so that it adds nothing to the control log. A
//! [`TrafficReader`] fetches their counts for each request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::{State, TenantStatus};
use takt_kit::blocking;
use takt_model::TenantId;
use tonic::Status;

use crate::auth::{AuthGuard, PermissionResource, PermissionVerb};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::costs::current_cost;
use crate::errors::traces_unavailable_error;
use crate::ledger::budgets_to_wire;
use crate::page::PageRequest;
use crate::request::{parse_optional, parse_tenant};

/// The only entry of `missing_nodes` for a caller that may not learn the names or number of nodes.
const HIDDEN_NODES: &str = "at least one process";

/// The traffic that all processes have counted in the last hour.
#[derive(Debug, Default)]
pub struct RecentTraffic {
    /// The traffic and rejections of each tenant that has any. The other fields are empty.
    pub tenants: BTreeMap<TenantId, wire::TenantTraffic>,
    /// The processes that did not respond.
    pub missing_nodes: Vec<String>,
}

/// Callback that reads the recent traffic from the data plane.
#[derive(Clone, derive_more::Debug)]
#[debug("TrafficReader")]
pub struct TrafficReader(Arc<dyn Fn() -> BoxFuture<'static, RecentTraffic> + Send + Sync>);

impl TrafficReader {
    pub fn new<F: Future<Output = RecentTraffic> + Send + 'static>(
        read: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move || read().boxed()))
    }

    pub(crate) async fn read(&self) -> RecentTraffic {
        (self.0)().await
    }
}

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, guard: AuthGuard) {
    methods.add_unary(move |call, request| list_traffic(call, guard.clone(), request));
}

async fn list_traffic(
    call: AdminCallContext,
    guard: AuthGuard,
    request: wire::ListTrafficRequest,
) -> Result<wire::ListTrafficResponse, Status> {
    let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
    let only = parse_optional(&request.tenant, parse_tenant)?;
    let state = call.read_state().await?;
    let reader = call.shared.traffic.as_ref();
    let mut traffic = reader.ok_or_else(traces_unavailable_error)?.read().await;
    hide_node_names(&call, &guard, &mut traffic.missing_nodes)?;

    // One page can require computing a thousand invoices.
    blocking(move || list(&call, &state, traffic, only.as_ref(), &page)).await
}

/// Replaces the names of missing processes, unless the caller may read nodes.
pub(crate) fn hide_node_names(
    call: &AdminCallContext,
    guard: &AuthGuard,
    missing_nodes: &mut Vec<String>,
) -> Result<(), Status> {
    if !missing_nodes.is_empty() && !may_read_nodes(call, guard)? {
        *missing_nodes = vec![HIDDEN_NODES.to_owned()];
    }
    Ok(())
}

fn may_read_nodes(call: &AdminCallContext, guard: &AuthGuard) -> Result<bool, Status> {
    let Some(caller) = &call.caller else {
        return Ok(false);
    };
    guard.has_permission(caller, PermissionVerb::Read, PermissionResource::Node, None)
}

fn list(
    call: &AdminCallContext,
    state: &State,
    traffic: RecentTraffic,
    only: Option<&TenantId>,
    page: &PageRequest<TenantId>,
) -> Result<wire::ListTrafficResponse, Status> {
    let candidates = state.tenants.keys().chain(traffic.tenants.keys());
    let candidates: BTreeSet<&TenantId> = candidates
        .filter(|tenant| only.is_none_or(|only| only == *tenant))
        .collect();
    let is_listed = |tenant: &&TenantId| {
        let found = state.tenants.get(*tenant);
        let is_purged = found.is_some_and(|found| found.status == TenantStatus::Deleted);
        let is_on_later_page = page.after.as_ref().is_none_or(|after| *tenant > after);
        !is_purged && is_on_later_page && call.visible_tenants.contains(tenant)
    };
    let listed = candidates.into_iter().filter(is_listed);
    let (listed, next_page_token) = page.take_page(listed.map(|tenant| (tenant.clone(), tenant)));

    let mut tenants = Vec::new();
    for tenant in listed {
        tenants.push(wire::TenantTraffic {
            tenant: tenant.to_string(),
            cost: current_cost(state, tenant, call.now())?,
            budgets: budgets_to_wire(call, state, tenant),
            ..traffic.tenants.get(tenant).cloned().unwrap_or_default()
        });
    }
    Ok(wire::ListTrafficResponse {
        tenants,
        next_page_token,
        missing_nodes: traffic.missing_nodes,
    })
}
