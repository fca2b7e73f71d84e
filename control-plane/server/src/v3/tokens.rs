//! v3 handlers for tokens. A token's secret appears only in the response to the request that creates the token.

use serde::{Deserialize, Serialize};
use takt_control_wire::takt::admin::v1 as wire;

use super::context::{HttpRequestContext, Result};
use super::json::{ResourceStatus, format_time, parse_time};
use super::response::JsonResponse;

#[derive(Debug, Serialize)]
struct Token {
    name: String,
    display_name: String,
    created_at: String,
    /// Inactive once the token is revoked or has expired.
    status: ResourceStatus,
    access_policy: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration: Option<String>,
    /// The secret.
    #[serde(skip_serializing_if = "String::is_empty")]
    token: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CreateTokenBody {
    name: String,
    #[serde(default)]
    display_name: String,
    access_policy: String,
    #[serde(default)]
    expiration: Option<String>,
    #[serde(default, rename = "created_at")]
    _created_at: Option<String>,
}

pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let list = context.fetch_list("token", |page_size, page_token| async move {
        let request = wire::ListTokensRequest {
            page_size,
            page_token,
            policy: String::new(),
        };
        let page = context.call_grpc(&request).await?;
        let rows = page.tokens.into_iter();
        let rows = rows
            .map(|token| to_json(context, token, String::new()))
            .collect();
        Ok((rows, page.next_page_token))
    });
    Ok(JsonResponse::ok(&list.await?)?)
}

pub(super) async fn create(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let body: CreateTokenBody = context.parse_body()?;
    let ends = body.expiration.as_deref();
    let ends = ends
        .map(|text| parse_time("expiration", text))
        .transpose()?;
    let request = wire::CreateTokenRequest {
        change: Some(context.change_options(None)?),
        name: body.name,
        display_name: body.display_name,
        policy: body.access_policy,
        expires_at: ends,
    };
    let created = context.call_grpc(&request).await?;
    token_response(context, created.token, created.secret)
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let name = context.resource_name().await?;
    let request = wire::GetTokenRequest { name };
    let got = context.call_grpc(&request).await?;
    token_response(context, got.token, String::new())
}

pub(super) async fn delete(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::DeleteTokenRequest {
        name: context.resource_name().await?,
        change: Some(context.change_options(Some(context.precondition()?))?),
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

fn token_response(
    context: &HttpRequestContext<'_>,
    token: Option<wire::Token>,
    secret: String,
) -> Result<JsonResponse> {
    let token = token.unwrap_or_default();
    let version = token.version;
    Ok(JsonResponse::with_etag(
        &to_json(context, token, secret),
        version,
    )?)
}

fn to_json(context: &HttpRequestContext<'_>, token: wire::Token, secret: String) -> Token {
    let is_expired = token.expires_at.is_some_and(|end| end <= context.now());
    Token {
        name: token.name,
        display_name: token.display_name,
        created_at: format_time(token.created_at),
        status: if is_expired || token.revoked_at.is_some() {
            ResourceStatus::Inactive
        } else {
            ResourceStatus::Active
        },
        access_policy: token.policy,
        expiration: token.expires_at.map(format_time),
        token: secret,
    }
}
