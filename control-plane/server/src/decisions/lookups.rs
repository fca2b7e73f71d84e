//! API handlers that look up and count sampling decisions (ADR 51). The decisions are in the samplers and the object
//! store, so a `DecisionReader` fetches them.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::ReadCaller;
use takt_model::{TenantId, TraceId};
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::errors::{invalid_field, traces_unavailable_error};
use crate::policies::require_tenant;
use crate::request::parse_tenant;

type DecisionResult = Result<wire::TraceDecision, Status>;
type CountsResult = Result<wire::GetDecisionCountsResponse, Status>;
type FindDecision =
    dyn Fn(ReadCaller, TenantId, TraceId) -> BoxFuture<'static, DecisionResult> + Send + Sync;

/// Callbacks that read a tenant's sampling decisions from the data plane.
#[derive(Clone, derive_more::Debug)]
#[debug("DecisionReader")]
pub struct DecisionReader {
    find: Arc<FindDecision>,
    count: Arc<dyn Fn(ReadCaller, TenantId) -> BoxFuture<'static, CountsResult> + Send + Sync>,
}

impl DecisionReader {
    pub fn new<F, C>(
        find: impl Fn(ReadCaller, TenantId, TraceId) -> F + Send + Sync + 'static,
        count: impl Fn(ReadCaller, TenantId) -> C + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = DecisionResult> + Send + 'static,
        C: Future<Output = CountsResult> + Send + 'static,
    {
        Self {
            find: Arc::new(move |caller, tenant, trace| find(caller, tenant, trace).boxed()),
            count: Arc::new(move |caller, tenant| count(caller, tenant).boxed()),
        }
    }
}

/// The default reader always fails. It is for a process that cannot read traces.
impl Default for DecisionReader {
    fn default() -> Self {
        Self::new(
            |_, _, _| async { Err(traces_unavailable_error()) },
            |_, _| async { Err(traces_unavailable_error()) },
        )
    }
}

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetDecisionRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let trace = parse_trace_id(&request.trace_id)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let decision = Some((call.shared.decisions.find)(call.read_caller(), tenant, trace).await?);
        Ok(wire::GetDecisionResponse { decision })
    });
    methods.add_unary(|call, request: wire::GetDecisionCountsRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        (call.shared.decisions.count)(call.read_caller(), tenant).await
    });
}

fn parse_trace_id(text: &str) -> Result<TraceId, Status> {
    TraceId::parse(text).map_err(|error| {
        let message = format!("`{text:.64}` is not a valid trace id: {error}");
        invalid_field("trace_id", "TRACE_ID_INVALID", message)
    })
}
