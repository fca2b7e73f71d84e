//! The welcome text, with the server's addresses and commands to try. It appears in the terminal and on
//! the page at `/`.

use takt_gateway::AuthMode;

use crate::config::{Settings, connectable_address};

pub(super) fn welcome_text(settings: &Settings) -> String {
    let base = match settings.server.tls {
        Some(_) => format!(
            "https://{}",
            connectable_address(settings.server.http_listen_address)
        ),
        None => format!(
            "http://{}",
            connectable_address(settings.server.http_listen_address)
        ),
    };
    if !settings.target.has_all_roles() {
        let (version, target) = (env!("CARGO_PKG_VERSION"), &settings.target);
        return format!(
            "Takt {version} is running as {target}.\n\n  Monitor      {base}/ready   {base}/partition/ring   {base}/status   {base}/metrics\n"
        );
    }
    let api = format!("{base}{}", settings.query.http_api_prefix);
    let caller = match (settings.gateway.auth, settings.multitenancy.enabled) {
        (AuthMode::Required, _) => " -H 'Authorization: Bearer TOKEN'",
        (AuthMode::Off, true) => " -H 'X-Scope-OrgID: TENANT'",
        (AuthMode::Off, false) => "",
    };
    let token = match settings.gateway.auth {
        AuthMode::Required => " TOKEN=…   (see docs/access.md to create a token)",
        AuthMode::Off => "",
    };
    let grpc = connectable_address(settings.receivers.grpc);
    let scheme = if settings.receivers.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let http = format!(
        "{scheme}://{}",
        connectable_address(settings.receivers.http)
    );
    let elsewhere = match (api.as_str(), http.as_str()) {
        ("http://127.0.0.1:3200", "http://127.0.0.1:4318") => String::new(),
        (api, http) => format!(" API={api} OTLP={http}"),
    };
    let console = match takt_console::is_included() {
        true => format!("{base}/   (open in a browser)"),
        false => "not included, because this binary was built without npm".to_owned(),
    };
    format!(
        "\
Takt {version} receives traces over OTLP and serves Grafana Tempo's query API.

  Console      {console}
  Send spans   OTLP/gRPC  {scheme}://{grpc}
               OTLP/HTTP  {http}/v1/traces
  Query        {api}/api/search   (in Grafana, add a Tempo data source with the URL {api})
  Monitor      {base}/status   {base}/metrics   {base}/ready

To load demo traces and query them, run this in another terminal:

  make demo{elsewhere}{token}
  curl -sG{caller} {api}/api/search --data-urlencode 'q={{ status = error }}'
  curl -sG{caller} {api}/api/metrics/query_range --data-urlencode 'q={{ }} | rate() by (resource.service.name)'

Without a source checkout, run `takt demo` instead of `make demo`.
",
        version = env!("CARGO_PKG_VERSION"),
    )
}
