//! Handlers for sampling policies and recommendations, in the format of Grafana's Adaptive Traces API.

use serde::Deserialize;
use serde_json::{Value, json};
use takt_control_wire::takt::admin::v1 as wire;
use takt_dialects::grafana;
use takt_domain::policies::Spec;
use takt_kit::{ApiError, ErrorCode};
use takt_policy::support::affects_tail_sampling;
use uuid::Uuid;

use super::context::{HandlerError, HttpRequestContext, Result};
use super::json::{format_time, parse_time};
use super::response::JsonResponse;
use crate::errors::invalid_argument;

/// The request body for a policy. Unknown fields are ignored, so that a client can send back a policy that it has read.
#[derive(Debug, Deserialize)]
struct SamplingPolicyBody {
    #[serde(rename = "type")]
    kind: String,
    name: String,
    #[serde(default)]
    body: Value,
    expires_at: Option<String>,
}

impl SamplingPolicyBody {
    /// Applies the request to `spec`, and preserves the settings that this API cannot express.
    fn into_policy_spec(self, mut spec: Spec) -> Result<Spec> {
        let before = spec.rule.as_ref().map(grafana::rule_to_grafana);
        if before.is_none_or(|(kind, body)| kind != self.kind || body != self.body) {
            let rule = grafana::rule_from_grafana(&self.kind, &self.body);
            spec.rule = Some(
                rule.map_err(|error| invalid_argument("REQUEST_MALFORMED", error.to_string()))?,
            );
        }
        let expires_at = self.expires_at.filter(|text| !text.is_empty());
        spec.expires_at = expires_at
            .map(|text| parse_time("expires_at", &text))
            .transpose()?;
        spec.name = self.name;
        Ok(spec)
    }
}

/// Lists the tenant's sampling policies. Omits shadow policies, which only count what they would keep, and policies
/// that SDKs apply. Clients of this API would mistake both for active tail sampling policies.
pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let tenant = context.tenant()?;
    let set = context
        .call_grpc(&wire::GetPolicySetRequest { tenant })
        .await?
        .set;
    let policies = set.unwrap_or_default().policies.into_iter();
    let policies =
        policies.filter(|policy| policy.spec.as_ref().is_some_and(affects_tail_sampling));
    Ok(JsonResponse::ok(
        &policies.map(to_json).collect::<Vec<_>>(),
    )?)
}

pub(super) async fn create(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::CreatePolicyRequest {
        change: Some(context.change_options(None)?),
        tenant: context.tenant()?,
        spec: Some(
            context
                .parse_body::<SamplingPolicyBody>()?
                .into_policy_spec(Spec::default())?,
        ),
    };
    policy_response(
        context
            .call_grpc(&request)
            .await?
            .policy
            .unwrap_or_default(),
    )
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    policy_response(find(context).await?)
}

pub(super) async fn replace(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let found = find(context).await?;
    let request = wire::UpdatePolicyRequest {
        change: Some(wire::Change {
            if_match: Some(found.version),
            ..context.change_options(None)?
        }),
        tenant: found.tenant,
        policy: found.id.to_string(),
        spec: Some(
            context
                .parse_body::<SamplingPolicyBody>()?
                .into_policy_spec(found.spec.unwrap_or_default())?,
        ),
    };
    policy_response(
        context
            .call_grpc(&request)
            .await?
            .policy
            .unwrap_or_default(),
    )
}

pub(super) async fn delete(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::DeletePolicyRequest {
        change: Some(context.change_options(None)?),
        tenant: context.tenant()?,
        policy: policy_id_from_path(context).await?,
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

pub(super) async fn list_recommendations(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::ListRecommendationsRequest {
        tenant: context.tenant()?,
        dismissed: true,
    };
    let response = context.call_grpc(&request).await?;
    // In this format, only the message of a recommendation can mention missing data.
    if response.recommendations.is_empty() && !response.missing.is_empty() {
        let reasons = response.missing.join("; ");
        let text = format!("cannot recommend policies until all traces can be read: {reasons}");
        let error = ApiError::new(ErrorCode::Unavailable, "TRACES_UNREADABLE", text);
        return Err(HandlerError::FromGrpc(error.to_grpc_status()));
    }
    let all = response.recommendations.into_iter().map(|one| {
        let actions = one.policies.iter().map(|spec| {
            let id = format!("{}/{}", one.id, spec.name);
            json!({ "action": "create", "recommendation_seed_id": id, "seed": spec_to_json(&id, spec) })
        });
        json!({
            "id": one.id, "message": one.message, "tags": [], "created_at": format_time(context.now()),
            "applied": false, "dismissed": one.dismissed, "stale": false, "actions": actions.collect::<Value>(),
        })
    });
    Ok(JsonResponse::ok(&all.collect::<Value>())?)
}

pub(super) async fn apply_recommendation(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::ApplyRecommendationRequest {
        change: Some(context.change_options(None)?),
        tenant: context.tenant()?,
        recommendation: context.resource_name().await?,
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

pub(super) async fn dismiss_recommendation(
    context: &HttpRequestContext<'_>,
) -> Result<JsonResponse> {
    let request = wire::DismissRecommendationRequest {
        change: Some(context.change_options(None)?),
        tenant: context.tenant()?,
        recommendation: context.resource_name().await?,
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

/// Returns the policy's number or name from the request path. This API presents policy numbers as UUIDs, because its
/// clients require them, so a UUID is converted back to the number.
async fn policy_id_from_path(context: &HttpRequestContext<'_>) -> Result<String> {
    let name = context.resource_name().await?;
    Ok(Uuid::parse_str(&name).map_or(name, |id| id.as_u128().to_string()))
}

async fn find(context: &HttpRequestContext<'_>) -> Result<wire::Policy> {
    let request = wire::GetPolicyRequest {
        tenant: context.tenant()?,
        policy: policy_id_from_path(context).await?,
    };
    Ok(context
        .call_grpc(&request)
        .await?
        .policy
        .unwrap_or_default())
}

fn policy_response(policy: wire::Policy) -> Result<JsonResponse> {
    Ok(JsonResponse::ok(&to_json(policy))?)
}

fn to_json(policy: wire::Policy) -> Value {
    let spec = policy.spec.unwrap_or_default();
    let mut value = spec_to_json(&Uuid::from_u128(policy.id.into()).to_string(), &spec);
    value["version_created_at"] = format_time(policy.changed_at).into();
    if let Some(at) = spec.expires_at {
        value["expires_at"] = format_time(at).into();
    }
    if !spec.recommendation.is_empty() {
        value["version_recommendation_id"] = spec.recommendation.into();
    }
    value
}

fn spec_to_json(id: &str, spec: &Spec) -> Value {
    let (kind, body) = spec
        .rule
        .as_ref()
        .map(grafana::rule_to_grafana)
        .unwrap_or_default();
    json!({ "id": id, "type": kind, "name": spec.name, "body": body })
}
