//! Encodes an alert as version 4 of the payload that Alertmanager sends to webhooks. Each alert is its own group.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use reqwest::Url;
use serde_json::json;
use takt_model::TenantId;

use super::DeliveryTarget;
use crate::alert::AlertNotification;
use crate::labels::Labels;
use crate::links::rule_url;
use crate::settings::{Endpoint, Settings};
use crate::timestamp::rfc3339;

/// The `endsAt` of an alert that still fires.
const NO_END: &str = "0001-01-01T00:00:00Z";

pub(super) fn delivery_target(
    name: &str,
    endpoint: &Endpoint,
    settings: &Settings,
) -> DeliveryTarget<AlertNotification> {
    let headers = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    let receiver = name.to_owned();
    let external_url = settings.external_url.clone();
    DeliveryTarget {
        endpoint: endpoint.clone(),
        headers: HeaderMap::from_iter(headers),
        // The outbox of a webhook puts exactly one notification into each request.
        encode: Box::new(move |tenant, alerts| {
            encode(&receiver, tenant, &alerts[0], &external_url)
        }),
    }
}

fn encode(
    receiver: &str,
    tenant: &TenantId,
    alert: &AlertNotification,
    external_url: &Url,
) -> Vec<u8> {
    let (status, ends_at) = if alert.is_resolved {
        ("resolved", rfc3339(alert.ends_at))
    } else {
        ("firing", NO_END.to_owned())
    };
    let payload = json!({
        "version": "4",
        "receiver": receiver,
        "status": status,
        "groupKey": format!("{tenant}:{}", alert.labels),
        "groupLabels": alert.labels,
        "commonLabels": alert.labels,
        "commonAnnotations": alert.annotations,
        "externalURL": external_url.as_str(),
        "truncatedAlerts": 0,
        "alerts": [{
            "status": status,
            "labels": alert.labels,
            "annotations": alert.annotations,
            "startsAt": rfc3339(alert.starts_at),
            "endsAt": ends_at,
            "generatorURL": rule_url(external_url, tenant, alert),
            "fingerprint": fingerprint(tenant, &alert.labels),
        }],
    });
    payload.to_string().into_bytes()
}

/// Returns the FNV-1a hash of an alert's tenant and labels. Receivers match a resolved alert to the firing one by this
/// value, so it must be the same in all processes and releases.
pub(super) fn fingerprint(tenant: &TenantId, labels: &Labels) -> String {
    let texts = labels.iter().flat_map(|(name, value)| [name, value]);
    let bytes = texts
        .chain([tenant.as_str()])
        .flat_map(|text| text.bytes().chain([0xff]));
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("{hash:016x}")
}
