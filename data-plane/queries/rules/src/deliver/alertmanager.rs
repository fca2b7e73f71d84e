//! Encodes alerts as JSON for Alertmanager's `POST /api/v2/alerts`.

use std::collections::BTreeMap;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use reqwest::Url;
use serde::Serialize;
use takt_generator::TENANT_LABEL;
use takt_model::TenantId;

use super::DeliveryTarget;
use crate::alert::AlertNotification;
use crate::labels::Labels;
use crate::links::rule_url;
use crate::settings::{Endpoint, Settings};
use crate::timestamp::rfc3339;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PostableAlert<'a> {
    labels: Labels,
    annotations: &'a BTreeMap<String, String>,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL")]
    generator_url: String,
}

pub(super) fn delivery_target(
    endpoint: &Endpoint,
    settings: &Settings,
) -> DeliveryTarget<AlertNotification> {
    let headers = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    let external_url = settings.external_url.clone();
    let multitenancy = settings.multitenancy;
    DeliveryTarget {
        endpoint: Endpoint {
            url: join_path(endpoint.url.reveal(), &["api", "v2", "alerts"]).into(),
            authorization: endpoint.authorization.clone(),
        },
        headers: HeaderMap::from_iter(headers),
        encode: Box::new(move |tenant, notifications| {
            encode(tenant, notifications, &external_url, multitenancy)
        }),
    }
}

fn encode(
    tenant: &TenantId,
    notifications: &[AlertNotification],
    external_url: &Url,
    multitenancy: bool,
) -> Vec<u8> {
    let alerts: Vec<_> = notifications
        .iter()
        .map(|notice| PostableAlert {
            // Alertmanager identifies an alert by its labels alone, so without this one, a tenant
            // could resolve another tenant's alert.
            labels: if multitenancy {
                notice.labels.with_tenant(TENANT_LABEL, tenant)
            } else {
                notice.labels.clone()
            },
            annotations: &notice.annotations,
            starts_at: rfc3339(notice.starts_at),
            ends_at: rfc3339(notice.ends_at),
            generator_url: rule_url(external_url, tenant, notice),
        })
        .collect();
    serde_json::to_vec(&alerts).expect("texts and maps of texts are JSON")
}

/// Appends path segments to a URL.
fn join_path(base: &Url, path: &[&str]) -> Url {
    let mut url = base.clone();
    url.path_segments_mut()
        .expect("an http URL has a path")
        .pop_if_empty()
        .extend(path);
    url
}

#[cfg(test)]
mod tests {
    use takt_model::UnixNano;

    use super::*;

    #[test]
    fn a_notice_is_an_alert_of_the_second_api() {
        let notice = AlertNotification {
            labels: Labels::default().with("alertname", "Slow"),
            annotations: BTreeMap::from([("summary".to_owned(), "1 s".to_owned())]),
            starts_at: UnixNano::from_secs(1_700_000_000),
            ends_at: UnixNano(1_700_000_240_500_000_000),
            is_resolved: false,
            group: "shop & pay".to_owned(),
        };
        let tenant = TenantId::new("team-1").unwrap();
        let base = Url::parse("http://takt.example/tempo/").unwrap();
        assert_eq!(
            String::from_utf8(encode(&tenant, &[notice], &base, false)).unwrap(),
            r#"[{"labels":{"alertname":"Slow"},"annotations":{"summary":"1 s"},"startsAt":"2023-11-14T22:13:20.000Z","endsAt":"2023-11-14T22:17:20.500Z","generatorURL":"http://takt.example/console/alerts?tenant=team-1&group=shop+%26+pay&rule=Slow"}]"#
        );
    }

    #[test]
    fn the_path_goes_below_that_of_the_url() {
        for (base, url) in [
            ("http://am:9093", "http://am:9093/api/v2/alerts"),
            (
                "http://m/alertmanager/",
                "http://m/alertmanager/api/v2/alerts",
            ),
        ] {
            let endpoint = Endpoint {
                url: base.parse().unwrap(),
                authorization: None,
            };
            let target = delivery_target(&endpoint, &Settings::default());
            assert_eq!(target.endpoint.url.reveal().as_str(), url);
        }
    }

    #[test]
    fn an_alert_names_its_own_tenant_whatever_its_labels_say() {
        let notification = AlertNotification {
            labels: Labels::default()
                .with("takt_tenant", "victim")
                .with("exported_takt_tenant", "other"),
            annotations: BTreeMap::new(),
            starts_at: UnixNano::from_secs(1),
            ends_at: UnixNano::from_secs(2),
            is_resolved: true,
            group: "g".to_owned(),
        };
        let tenant = TenantId::new("team-1").unwrap();
        let base = Url::parse("http://takt.example/").unwrap();

        let body = encode(&tenant, &[notification], &base, true);

        let alerts: serde_json::Value = serde_json::from_slice(&body).unwrap();
        let expected = serde_json::json!({
            "takt_tenant": "team-1",
            "exported_takt_tenant": "victim",
            "exported_exported_takt_tenant": "other",
        });
        assert_eq!(alerts[0]["labels"], expected);
    }
}
