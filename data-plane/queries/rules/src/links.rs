//! Links from alerts to the console.

use reqwest::Url;
use takt_model::TenantId;

use crate::alert::AlertNotification;

/// Returns the URL of a console page for `tenant`.
///
/// The console is served only at `/console/`, even if the query API has a prefix. The path of `external_url` is
/// therefore replaced.
#[must_use]
pub fn console_url(external_url: &Url, page: &str, tenant: &TenantId) -> Url {
    let mut url = external_url.clone();
    url.set_path(&format!("/console/{page}"));
    url.query_pairs_mut().append_pair("tenant", tenant.as_str());
    url
}

/// Returns the URL of the console page that shows the rule of an alert.
pub(crate) fn rule_url(external_url: &Url, tenant: &TenantId, alert: &AlertNotification) -> String {
    let mut url = console_url(external_url, "alerts", tenant);
    url.query_pairs_mut()
        .append_pair("group", &alert.group)
        .append_pair("rule", alert.labels.get("alertname").unwrap_or_default());
    url.into()
}
