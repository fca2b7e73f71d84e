//! Lets the admin API preview attribute rules on stored spans (ADR 139).

use std::sync::Arc;

use takt_analysis::{KeyChanges, RulePreviewRequest, preview_rules};
use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::ReadCaller;
use takt_model::TenantId;
use takt_query::request::RequestWindow;
use takt_query::{Executor, InvalidRequest, QueryError, ReadRequest, RequestContext};
use takt_sampling_ops::run_admin_query;
use takt_server::RulePreviewer;
use tonic::Status;

use super::ControlPlaneHandles;

#[derive(Debug)]
struct StoredSpans(Executor);

/// Connects this process's admin API, if it has one.
pub(super) fn connect_admin_api(control: &mut ControlPlaneHandles, executor: &Executor) {
    if let Some(admin) = &mut control.admin {
        let previewer = Arc::new(StoredSpans(executor.clone()));
        admin.services = admin.services.clone().with_rule_previewer(previewer);
    }
}

#[tonic::async_trait]
impl RulePreviewer for StoredSpans {
    async fn preview(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        request: wire::PreviewAttributeRulesRequest,
    ) -> Result<wire::PreviewAttributeRulesResponse, Status> {
        let logged = ReadRequest::new("OverridesService/PreviewAttributeRules")
            .with_parameter("q", &request.query)
            .with_parameter("rules", &request.rules);
        let work = |context| Box::pin(run_preview(context, tenant, &request));
        run_admin_query(&self.0, caller, tenant, logged, work).await
    }
}

async fn run_preview(
    context: RequestContext,
    tenant: &TenantId,
    request: &wire::PreviewAttributeRulesRequest,
) -> Result<wire::PreviewAttributeRulesResponse, QueryError> {
    let request = parse_request(request, context.settings().max_query_expression_size_bytes)?;
    let response = preview_rules(&context, std::slice::from_ref(tenant), &request).await?;

    let to_wire = |(key, changes): (String, KeyChanges)| wire::AttributeChanges {
        key,
        values: changes.values,
        trace: changes.trace,
        before: changes.before,
        after: changes.after,
    };
    let preview = response.message;
    Ok(wire::PreviewAttributeRulesResponse {
        traces: preview.traces as u64,
        values: preview.values,
        keys: preview.keys.into_iter().map(to_wire).collect(),
        missing: response.partial_reasons,
    })
}

fn parse_request(
    request: &wire::PreviewAttributeRulesRequest,
    max_query_bytes: usize,
) -> Result<RulePreviewRequest, InvalidRequest> {
    if request.query.len() > max_query_bytes {
        let message = format!("must have at most {max_query_bytes} bytes");
        return Err(InvalidRequest::parameter("query", message));
    }
    let limit = match request.limit {
        0 => RulePreviewRequest::DEFAULT_TRACES,
        1..=RulePreviewRequest::MAX_TRACES => request.limit,
        _ => {
            let message = format!("must be at most {}", RulePreviewRequest::MAX_TRACES);
            return Err(InvalidRequest::parameter("limit", message));
        }
    };

    let rules = Some(request.rules.as_str()).filter(|text| !text.is_empty());
    let query = Some(request.query.as_str()).filter(|text| !text.is_empty());
    RulePreviewRequest::new(rules, query, RequestWindow::Everything, limit)
}
