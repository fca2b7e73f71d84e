//! v3 handlers for access policies. This API cannot express networks, expiry, labels, redaction, enforced attributes or
//! deny selectors. It omits them from responses, and preserves them when a policy is replaced.

use serde::{Deserialize, Deserializer, Serialize};
use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode};
use tonic::Status;

use super::context::{HttpRequestContext, Result};
use super::json::{ResourceStatus, check_cluster_name, check_name_unchanged, format_time};
use super::response::JsonResponse;

#[derive(Debug, Serialize)]
struct AccessPolicy {
    name: String,
    display_name: String,
    created_at: String,
    status: ResourceStatus,
    realms: Vec<Realm>,
    scopes: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Realm {
    tenant: String,
    #[serde(default)]
    cluster: String,
    #[serde(default, deserialize_with = "or_nothing")]
    label_policies: Vec<LabelPolicy>,
}

/// A condition that selects some of a tenant's spans in an access policy. If the policy has several for the tenant, a
/// span must match at least one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LabelPolicy {
    selector: String,
}

/// The request body for an access policy. It accepts `created_at`, so that a client can send back what it has read.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct AccessPolicyBody {
    name: String,
    display_name: String,
    status: ResourceStatus,
    realms: Vec<Realm>,
    scopes: Vec<String>,
    #[serde(rename = "created_at")]
    _created_at: Option<String>,
}

pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let list = context.fetch_list("accesspolicy", |page_size, page_token| async move {
        let request = wire::ListAccessPoliciesRequest {
            page_size,
            page_token,
            tenant: String::new(),
        };
        let page = context.call_grpc(&request).await?;
        let rows = page.access_policies.into_iter();
        let rows = rows.map(|policy| to_json(context, policy)).collect();
        Ok((rows, page.next_page_token))
    });
    Ok(JsonResponse::ok(&list.await?)?)
}

pub(super) async fn create(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let body = parse_body(context)?;
    let request = wire::CreateAccessPolicyRequest {
        change: Some(context.change_options(None)?),
        name: body.name.clone(),
        spec: Some(body.apply_to(wire::AccessPolicySpec::default())?),
    };
    let created = context.call_grpc(&request).await?;
    policy_response(context, created.access_policy)
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let name = context.resource_name().await?;
    policy_response(context, Some(fetch_policy(context, name).await?))
}

/// Reads the policy, replaces the fields that v3 supports, and writes it only if it has not changed in the meantime.
pub(super) async fn replace(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let name = context.resource_name().await?;
    let precondition = context.precondition()?;
    let body = parse_body(context)?;
    check_name_unchanged(&name, &body.name)?;
    let mut change = context.change_options(Some(precondition))?;
    let found = fetch_policy(context, name.clone()).await?;
    change.if_match.get_or_insert(found.version);
    let request = wire::UpdateAccessPolicyRequest {
        change: Some(change),
        name,
        spec: Some(body.apply_to(found.spec.unwrap_or_default())?),
    };
    let updated = context.call_grpc(&request).await?;
    policy_response(context, updated.access_policy)
}

pub(super) async fn delete(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::DeleteAccessPolicyRequest {
        name: context.resource_name().await?,
        change: Some(context.change_options(Some(context.precondition()?))?),
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

async fn fetch_policy(
    context: &HttpRequestContext<'_>,
    name: String,
) -> Result<wire::AccessPolicy> {
    let request = wire::GetAccessPolicyRequest { name };
    let got = context.call_grpc(&request).await?;
    Ok(got.access_policy.unwrap_or_default())
}

fn parse_body(context: &HttpRequestContext<'_>) -> Result<AccessPolicyBody> {
    let body: AccessPolicyBody = context.parse_body()?;
    for realm in &body.realms {
        check_cluster_name(context.cluster_name(), &realm.cluster)?;
    }
    Ok(body)
}

impl AccessPolicyBody {
    /// Returns the existing policy `found` with the fields of this request replaced. Fails if the request changes the
    /// tenants or selectors of a policy that has deny selectors, because those would be lost.
    fn apply_to(self, found: wire::AccessPolicySpec) -> Result<wire::AccessPolicySpec> {
        let realms: Vec<wire::Realm> = self.realms.into_iter().map(Realm::into_wire).collect();
        let visible: Vec<wire::Realm> = found.realms.iter().map(without_deny_selectors).collect();
        let realms = if realms == visible {
            found.realms
        } else if visible != found.realms {
            // Replacing the realms would drop their deny selectors, and expose hidden spans.
            return Err(deny_selectors_error().into());
        } else {
            realms
        };
        Ok(wire::AccessPolicySpec {
            display_name: self.display_name,
            scopes: self.scopes,
            realms,
            inactive: self.status == ResourceStatus::Inactive,
            ..found
        })
    }
}

impl Realm {
    fn into_wire(self) -> wire::Realm {
        let allow = self.label_policies.into_iter();
        wire::Realm {
            tenant: self.tenant,
            allow: allow.map(|policy| policy.selector).collect(),
            deny: Vec::new(),
        }
    }
}

fn without_deny_selectors(realm: &wire::Realm) -> wire::Realm {
    wire::Realm {
        deny: Vec::new(),
        ..realm.clone()
    }
}

fn deny_selectors_error() -> Status {
    let text = "this access policy has deny selectors, which the v3 API does not support; change it with `takt ctl access-policy update`";
    ApiError::new(ErrorCode::Conflict, "DENY_SELECTORS", text)
        .with_field("realms")
        .to_grpc_status()
}

fn policy_response(
    context: &HttpRequestContext<'_>,
    policy: Option<wire::AccessPolicy>,
) -> Result<JsonResponse> {
    let policy = policy.unwrap_or_default();
    let version = policy.version;
    Ok(JsonResponse::with_etag(&to_json(context, policy), version)?)
}

fn to_json(context: &HttpRequestContext<'_>, policy: wire::AccessPolicy) -> AccessPolicy {
    let spec = policy.spec.unwrap_or_default();
    let realm = |realm: wire::Realm| {
        let selectors = realm.allow.into_iter();
        Realm {
            tenant: realm.tenant,
            cluster: context.cluster_name().to_owned(),
            label_policies: selectors.map(|selector| LabelPolicy { selector }).collect(),
        }
    };
    AccessPolicy {
        name: policy.name,
        display_name: spec.display_name,
        created_at: format_time(policy.created_at),
        status: if spec.inactive {
            ResourceStatus::Inactive
        } else {
            ResourceStatus::Active
        },
        realms: spec.realms.into_iter().map(realm).collect(),
        scopes: spec.scopes,
    }
}

/// Deserializes a list, and treats `null` as empty, because Go clients send `null` for an empty list.
fn or_nothing<'de, D: Deserializer<'de>>(
    from: D,
) -> std::result::Result<Vec<LabelPolicy>, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}
