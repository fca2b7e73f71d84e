//! Handlers for sampling policies and recommendations, in the format of Grafana's Adaptive Traces API.

use serde::Deserialize;
use serde_json::{Value, json};
use takt_dialects::grafana;
use takt_domain::policies::Spec;
use takt_policy::carried_out::has_a_say;
use takt_wire::takt::admin::v1 as wire;
use uuid::Uuid;

use super::answer::Answer;
use super::ask::{Ask, Result};
use super::json::{moment, time};
use crate::refusal::invalid;

/// The request body for a policy. Unknown fields are ignored, so that a client can send back a policy that it has read.
#[derive(Debug, Deserialize)]
struct Wanted {
    #[serde(rename = "type")]
    kind: String,
    name: String,
    #[serde(default)]
    body: Value,
    expires_at: Option<String>,
}

impl Wanted {
    /// Applies the request to `spec`, and preserves the settings that this API cannot express.
    fn onto(self, mut spec: Spec) -> Result<Spec> {
        let before = spec.rule.as_ref().map(grafana::body);
        if before.is_none_or(|(kind, body)| kind != self.kind || body != self.body) {
            let rule = grafana::rule(&self.kind, &self.body);
            spec.rule =
                Some(rule.map_err(|error| invalid("REQUEST_MALFORMED", error.to_string()))?);
        }
        let expires_at = self.expires_at.filter(|text| !text.is_empty());
        spec.expires_at = expires_at
            .map(|text| moment("expires_at", &text))
            .transpose()?;
        spec.name = self.name;
        Ok(spec)
    }
}

/// Lists the policies. Omits shadow policies and policies for SDKs, which would look like active tail sampling
/// policies.
pub(super) async fn list(ask: &Ask<'_>) -> Result<Answer> {
    let tenant = ask.tenant()?;
    let set = ask.call(&wire::GetPolicySetRequest { tenant }).await?.set;
    let policies = set.unwrap_or_default().policies.into_iter();
    let policies = policies.filter(|policy| policy.spec.as_ref().is_some_and(has_a_say));
    Ok(Answer::many(&policies.map(show).collect::<Vec<_>>())?)
}

pub(super) async fn create(ask: &Ask<'_>) -> Result<Answer> {
    let request = wire::CreatePolicyRequest {
        change: Some(ask.change(None)?),
        tenant: ask.tenant()?,
        spec: Some(ask.json::<Wanted>()?.onto(Spec::default())?),
    };
    shown(ask.call(&request).await?.policy.unwrap_or_default())
}

pub(super) async fn get(ask: &Ask<'_>) -> Result<Answer> {
    shown(find(ask).await?)
}

pub(super) async fn replace(ask: &Ask<'_>) -> Result<Answer> {
    let found = find(ask).await?;
    let request = wire::UpdatePolicyRequest {
        change: Some(wire::Change {
            if_match: Some(found.version),
            ..ask.change(None)?
        }),
        tenant: found.tenant,
        policy: found.id.to_string(),
        spec: Some(ask.json::<Wanted>()?.onto(found.spec.unwrap_or_default())?),
    };
    shown(ask.call(&request).await?.policy.unwrap_or_default())
}

pub(super) async fn delete(ask: &Ask<'_>) -> Result<Answer> {
    let request = wire::DeletePolicyRequest {
        change: Some(ask.change(None)?),
        tenant: ask.tenant()?,
        policy: which(ask).await?,
    };
    ask.call(&request).await?;
    Ok(Answer::gone())
}

pub(super) async fn recommendations(ask: &Ask<'_>) -> Result<Answer> {
    let request = wire::ListRecommendationsRequest {
        tenant: ask.tenant()?,
        dismissed: true,
    };
    let all = ask.call(&request).await?.recommendations.into_iter().map(|one| {
        let actions = one.policies.iter().map(|spec| {
            let id = format!("{}/{}", one.id, spec.name);
            json!({ "action": "create", "recommendation_seed_id": id, "seed": seed(&id, spec) })
        });
        json!({
            "id": one.id, "message": one.message, "tags": [], "created_at": time(ask.now()),
            "applied": false, "dismissed": one.dismissed, "stale": false, "actions": actions.collect::<Value>(),
        })
    });
    Ok(Answer::many(&all.collect::<Value>())?)
}

pub(super) async fn apply(ask: &Ask<'_>) -> Result<Answer> {
    let request = wire::ApplyRecommendationRequest {
        change: Some(ask.change(None)?),
        tenant: ask.tenant()?,
        recommendation: ask.name().await?,
    };
    ask.call(&request).await?;
    Ok(Answer::gone())
}

pub(super) async fn dismiss(ask: &Ask<'_>) -> Result<Answer> {
    let request = wire::DismissRecommendationRequest {
        change: Some(ask.change(None)?),
        tenant: ask.tenant()?,
        recommendation: ask.name().await?,
    };
    ask.call(&request).await?;
    Ok(Answer::gone())
}

/// Returns the policy ID or name from the path. Clients require UUIDs, so this API shows a policy's number as a UUID.
async fn which(ask: &Ask<'_>) -> Result<String> {
    let name = ask.name().await?;
    Ok(Uuid::parse_str(&name).map_or(name, |id| id.as_u128().to_string()))
}

async fn find(ask: &Ask<'_>) -> Result<wire::Policy> {
    let request = wire::GetPolicyRequest {
        tenant: ask.tenant()?,
        policy: which(ask).await?,
    };
    Ok(ask.call(&request).await?.policy.unwrap_or_default())
}

fn shown(policy: wire::Policy) -> Result<Answer> {
    Ok(Answer::many(&show(policy))?)
}

fn show(policy: wire::Policy) -> Value {
    let spec = policy.spec.unwrap_or_default();
    let mut shown = seed(&Uuid::from_u128(policy.id.into()).to_string(), &spec);
    shown["version_created_at"] = time(policy.changed_at).into();
    if let Some(at) = spec.expires_at {
        shown["expires_at"] = time(at).into();
    }
    if !spec.recommendation.is_empty() {
        shown["version_recommendation_id"] = spec.recommendation.into();
    }
    shown
}

fn seed(id: &str, spec: &Spec) -> Value {
    let (kind, body) = spec.rule.as_ref().map(grafana::body).unwrap_or_default();
    json!({ "id": id, "type": kind, "name": spec.name, "body": body })
}
