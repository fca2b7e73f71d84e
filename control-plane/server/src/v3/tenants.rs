//! v3 handlers for tenants. A suspended tenant appears as inactive, and a tenant that is being deleted is not found.

use serde::{Deserialize, Serialize};
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Status;

use super::context::{HandlerError, HttpRequestContext, Result};
use super::json::{ResourceStatus, check_cluster_name, check_name_unchanged, format_time};
use super::response::JsonResponse;
use crate::errors::command_rejection_status;

#[derive(Debug, Serialize)]
struct Tenant<'a> {
    name: String,
    display_name: String,
    created_at: String,
    status: ResourceStatus,
    cluster: &'a str,
}

/// The request body for a tenant. It accepts `created_at`, so that a client can send back what it has read.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TenantBody {
    name: String,
    display_name: String,
    status: ResourceStatus,
    cluster: String,
    #[serde(rename = "created_at")]
    _created_at: Option<String>,
}

pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let list = context.fetch_list("tenant", |page_size, page_token| async move {
        let request = wire::ListTenantsRequest {
            page_size,
            page_token,
            ..wire::ListTenantsRequest::default()
        };
        let page = context.call_grpc(&request).await?;
        let there = page.tenants.into_iter().filter(is_not_deleted);
        let rows = there.map(|tenant| to_json(context, tenant)).collect();
        Ok((rows, page.next_page_token))
    });
    Ok(JsonResponse::ok(&list.await?)?)
}

pub(super) async fn create(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let body = parse_body(context)?;
    let request = wire::CreateTenantRequest {
        change: Some(context.change_options(None)?),
        tenant: body.name,
        display_name: body.display_name,
        suspended: body.status == ResourceStatus::Inactive,
        ..wire::CreateTenantRequest::default()
    };
    let created = context.call_grpc(&request).await?;
    tenant_response(context, created.tenant)
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let tenant = context.resource_name().await?;
    let request = wire::GetTenantRequest { tenant };
    let got = context.call_grpc(&request).await?;
    match got.tenant {
        Some(tenant) if !is_not_deleted(&tenant) => Err(HandlerError::FromGrpc(
            unknown_tenant_error(&tenant.tenant)?,
        )),
        tenant => tenant_response(context, tenant),
    }
}

pub(super) async fn replace(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let name = context.resource_name().await?;
    let precondition = context.precondition()?;
    let body = parse_body(context)?;
    check_name_unchanged(&name, &body.name)?;
    let request = wire::UpdateTenantRequest {
        change: Some(context.change_options(Some(precondition))?),
        tenant: name,
        display_name: Some(body.display_name),
        suspended: Some(body.status == ResourceStatus::Inactive),
        ..wire::UpdateTenantRequest::default()
    };
    let updated = context.call_grpc(&request).await?;
    tenant_response(context, updated.tenant)
}

pub(super) async fn delete(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::DeleteTenantRequest {
        grace_period_ns: 0,
        tenant: context.resource_name().await?,
        change: Some(context.change_options(Some(context.precondition()?))?),
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

fn parse_body(context: &HttpRequestContext<'_>) -> Result<TenantBody> {
    let body: TenantBody = context.parse_body()?;
    check_cluster_name(context.cluster_name(), &body.cluster)?;
    Ok(body)
}

fn is_not_deleted(tenant: &wire::Tenant) -> bool {
    match tenant.state() {
        wire::TenantState::Deleting | wire::TenantState::Deleted => false,
        wire::TenantState::Unspecified
        | wire::TenantState::Active
        | wire::TenantState::Suspended => true,
    }
}

fn unknown_tenant_error(name: &str) -> Result<Status> {
    let tenant = crate::request::parse_tenant(name)?;
    Ok(command_rejection_status(
        &takt_domain::CommandError::TenantUnknown(tenant),
    ))
}

fn tenant_response(
    context: &HttpRequestContext<'_>,
    tenant: Option<wire::Tenant>,
) -> Result<JsonResponse> {
    let tenant = tenant.unwrap_or_default();
    let version = tenant.version;
    Ok(JsonResponse::with_etag(&to_json(context, tenant), version)?)
}

fn to_json<'a>(context: &HttpRequestContext<'a>, tenant: wire::Tenant) -> Tenant<'a> {
    let status = match tenant.state() {
        wire::TenantState::Active => ResourceStatus::Active,
        wire::TenantState::Unspecified
        | wire::TenantState::Suspended
        | wire::TenantState::Deleting
        | wire::TenantState::Deleted => ResourceStatus::Inactive,
    };
    Tenant {
        name: tenant.tenant,
        display_name: tenant.display_name,
        created_at: format_time(tenant.created_at),
        status,
        cluster: context.cluster_name(),
    }
}
