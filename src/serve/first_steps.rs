//! What whoever started Takt wants to know next: where it listens, and what to try. The terminal and the page at `/` say the same.

use takt_gateway::Auth;

use crate::config::{Settings, reachable};

pub(super) fn text(settings: &Settings) -> String {
    let base = match settings.server.tls {
        Some(_) => format!("https://{}", reachable(settings.server.http_listen_address)),
        None => format!("http://{}", reachable(settings.server.http_listen_address)),
    };
    if !settings.target.is_all() {
        let (version, target) = (env!("CARGO_PKG_VERSION"), &settings.target);
        return format!(
            "Takt {version} as {target}.\n\n  Look after   {base}/ready   {base}/partition/ring   {base}/status   {base}/metrics\n"
        );
    }
    let api = format!("{base}{}", settings.query.http_api_prefix);
    let caller = match (settings.gateway.auth, settings.multitenancy.enabled) {
        (Auth::Required, _) => " -H 'Authorization: Bearer TOKEN'",
        (Auth::Off, true) => " -H 'X-Scope-OrgID: TENANT'",
        (Auth::Off, false) => "",
    };
    let token = match settings.gateway.auth {
        Auth::Required => " TOKEN=…   (docs/access.md tells how to make one)",
        Auth::Off => "",
    };
    let grpc = reachable(settings.receivers.grpc);
    let scheme = if settings.receivers.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let http = format!("{scheme}://{}", reachable(settings.receivers.http));
    let elsewhere = match (api.as_str(), http.as_str()) {
        ("http://127.0.0.1:3200", "http://127.0.0.1:4318") => String::new(),
        (api, http) => format!(" API={api} OTLP={http}"),
    };
    format!(
        "\
Takt {version} takes traces in by OTLP and answers TraceQL as Grafana Tempo does.

  Look         {base}/   in a browser
  Send spans   OTLP/gRPC  {grpc}
               OTLP/HTTP  {http}/v1/traces
  Ask          {api}/api/search   (in Grafana: a data source of type Tempo at {api})
  Look after   {base}/status   {base}/metrics   {base}/ready

Something to look at, from another terminal:

  make demo{elsewhere}{token}
  curl -sG{caller} {api}/api/search --data-urlencode 'q={{ status = error }}'
  curl -sG{caller} {api}/api/metrics/query_range --data-urlencode 'q={{ }} | rate() by (resource.service.name)'

`make demo` needs a checkout. Without one, docs/start.md has a trace to send by `curl`.
",
        version = env!("CARGO_PKG_VERSION"),
    )
}
