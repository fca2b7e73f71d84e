//! The API handler that shows what attribute rules would change in stored spans (ADR 139).

use std::fmt::Debug;

use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode, ReadCaller};
use takt_model::TenantId;
use tonic::Status;

use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::traces_unavailable_error;
use crate::policies::require_tenant;
use crate::request::parse_tenant;
use crate::volume::may_read_all_spans;

/// The data plane's part of `PreviewAttributeRules`.
#[tonic::async_trait]
pub trait RulePreviewer: Debug + Send + Sync {
    /// Runs the preview on all of the tenant's spans, and records it in the query log.
    async fn preview(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        request: wire::PreviewAttributeRulesRequest,
    ) -> Result<wire::PreviewAttributeRulesResponse, Status>;
}

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(preview_attribute_rules);
}

async fn preview_attribute_rules(
    call: AdminCallContext,
    request: wire::PreviewAttributeRulesRequest,
) -> Result<wire::PreviewAttributeRulesResponse, Status> {
    let tenant = parse_tenant(&request.tenant)?;
    require_tenant(&*call.read_state().await?, &tenant)?;
    if !may_read_all_spans(&call, &tenant).await? {
        let message = format!(
            "this preview needs a token that may read all traces of tenant `{tenant}`; \
             with a token that may read some of them, use `takt query preview-rules`"
        );
        return Err(ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", message).to_grpc_status());
    }

    let previewer = call.shared.rule_preview.as_ref();
    let previewer = previewer.ok_or_else(traces_unavailable_error)?;
    previewer
        .preview(call.read_caller(), &tenant, request)
        .await
}
