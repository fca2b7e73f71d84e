//! v3 handlers for licences and the features that they enable.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1::{LicenceClaims, LicenceStanding};

use super::context::{HttpRequestContext, Result};
use super::json::{ResourceStatus, format_time};
use super::response::JsonResponse;

#[derive(Debug, Serialize)]
struct License {
    /// The id of the licence.
    name: String,
    created_at: String,
    /// Active from the licence's first day to the end of its grace period, unless it is revoked.
    status: ResourceStatus,
    /// The detailed status, such as `expiring` or `grace`.
    standing: &'static str,
    customer: String,
    products: Vec<String>,
    edition: String,
    features: Vec<String>,
    limits: BTreeMap<String, u64>,
    issued_at: String,
    not_before: String,
    expiration: String,
    /// The signed licence text.
    token: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AddLicenseBody {
    /// The signed licence text.
    token: String,
}

/// The combined features and limits of all licences.
#[derive(Debug, Serialize)]
struct FeaturesBody {
    product: &'static str,
    version: &'static str,
    license_status: &'static str,
    features: Vec<String>,
    /// The licensed limits. Anything that is not listed is unlimited.
    limits: BTreeMap<String, u64>,
}

pub(super) async fn list(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let list = context.fetch_list("license", |page_size, page_token| async move {
        let request = wire::ListLicencesRequest {
            page_size,
            page_token,
        };
        let page = context.call_grpc(&request).await?;
        let rows = page.licences.into_iter().map(to_json).collect();
        Ok((rows, page.next_page_token))
    });
    Ok(JsonResponse::ok(&list.await?)?)
}

pub(super) async fn create(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let body: AddLicenseBody = context.parse_body()?;
    let request = wire::AddLicenceRequest {
        change: Some(context.change_options(None)?),
        envelope: body.token,
        replaces: String::new(),
    };
    let added = context.call_grpc(&request).await?;
    license_response(added.licence)
}

pub(super) async fn get(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let licence = context.resource_name().await?;
    let request = wire::GetLicenceRequest { licence };
    let got = context.call_grpc(&request).await?;
    license_response(got.licence)
}

pub(super) async fn delete(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::RemoveLicenceRequest {
        licence: context.resource_name().await?,
        change: Some(context.change_options(Some(context.precondition()?))?),
        reason: String::new(),
    };
    context.call_grpc(&request).await?;
    Ok(JsonResponse::no_content())
}

pub(super) async fn get_features(context: &HttpRequestContext<'_>) -> Result<JsonResponse> {
    let request = wire::GetLicenceStatusRequest {};
    let status = context.call_grpc(&request).await?;
    let license_status = match status.state() {
        wire::LicenceState::Unspecified | wire::LicenceState::Unlicensed => "unlicensed",
        wire::LicenceState::Valid => "valid",
        wire::LicenceState::Expiring => "expiring",
        wire::LicenceState::Grace => "grace",
        wire::LicenceState::Degraded => "degraded",
    };
    Ok(JsonResponse::ok(&FeaturesBody {
        product: "takt",
        version: env!("CARGO_PKG_VERSION"),
        license_status,
        features: status.features,
        limits: status.limits,
    })?)
}

fn license_response(licence: Option<wire::Licence>) -> Result<JsonResponse> {
    let licence = licence.unwrap_or_default();
    let version = licence.version;
    Ok(JsonResponse::with_etag(&to_json(licence), version)?)
}

fn to_json(licence: wire::Licence) -> License {
    let (status, standing) = to_v3_status(licence.standing());
    let claims: LicenceClaims = licence.claims.unwrap_or_default();
    License {
        name: licence.licence,
        created_at: format_time(licence.added_at),
        status,
        standing,
        customer: claims.customer,
        products: claims.products,
        edition: claims.edition,
        features: claims.features,
        limits: claims.limits,
        issued_at: format_time(claims.issued),
        not_before: format_time(claims.not_before),
        expiration: format_time(claims.expires),
        token: licence.envelope,
    }
}

fn to_v3_status(standing: LicenceStanding) -> (ResourceStatus, &'static str) {
    match standing {
        LicenceStanding::Unspecified => (ResourceStatus::Inactive, "unknown"),
        LicenceStanding::Pending => (ResourceStatus::Inactive, "pending"),
        LicenceStanding::Valid => (ResourceStatus::Active, "valid"),
        LicenceStanding::Expiring30
        | LicenceStanding::Expiring14
        | LicenceStanding::Expiring7
        | LicenceStanding::Expiring1 => (ResourceStatus::Active, "expiring"),
        LicenceStanding::Grace => (ResourceStatus::Active, "grace"),
        LicenceStanding::Degraded => (ResourceStatus::Inactive, "degraded"),
        LicenceStanding::Revoked => (ResourceStatus::Inactive, "revoked"),
    }
}
