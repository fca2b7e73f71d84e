//! Tests which API requests `takt query` builds from its arguments.

use serde_json::json;
use takt_analysis::{IncidentReport, ReportStatus, ServiceReport};

use super::*;

fn asked(arguments: &[&str]) -> String {
    let arguments = std::iter::once(&"query").chain(arguments);
    let args = Args::try_parse_from(arguments).unwrap();
    let (request, _) = build_request(&args).unwrap();
    let params: Vec<String> = request
        .params
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let path = request.endpoint.path_with(&request.path_value);
    format!("{path} {}", params.join("&"))
}

#[test]
fn a_query_is_asked_where_its_kind_is_answered() {
    for (arguments, expected) in [
        (
            &["{ }", "--limit", "5", "--page", "abc"][..],
            "/api/search q={ }&limit=5&page=abc",
        ),
        (
            &["{ } | count() > 2", "--spans", "9"],
            "/api/search q={ } | count() > 2&spss=9",
        ),
        (
            &["{ } | rate()", "--since", "2h", "--step", "30s"],
            "/api/metrics/query_range q={ } | rate()&since=2h&step=30s",
        ),
        (
            &["({ } | rate()) * 2", "--instant"],
            "/api/metrics/query q=({ } | rate()) * 2",
        ),
        (
            &["trace", "abc", "--since", "1h"],
            "/api/v2/traces/abc since=1h",
        ),
        (
            &["5b8efff798038103d269b633813fc60c", "--since", "1h"],
            "/api/v2/traces/5b8efff798038103d269b633813fc60c since=1h",
        ),
        (&["269b633813FC60C"], "/api/v2/traces/269b633813fc60c "),
        (&[" abc123\r"], "/api/v2/traces/abc123 "),
        (
            &["00-5b8efff798038103d269b633813fc60c-412c7f0225711edd-01"],
            "/api/v2/traces/5b8efff798038103d269b633813fc60c ",
        ),
        (&["slower"], "/api/latency/compare since=1h"),
        (&["analyze", "0xabc"], "/api/v2/traces/abc/analysis "),
        (
            &["--limit", "3", "tags", "--scope", "span"],
            "/api/v2/search/tags scope=span&limit=3",
        ),
        (
            &["incidents", "{ }", "--service", "cart", "--since", "2h"],
            "/api/incidents q={ }&service=cart&since=2h",
        ),
        (
            &["values", "span.a/b"],
            "/api/v2/search/tag/span.a/b/values ",
        ),
    ] {
        assert_eq!(asked(arguments), expected);
    }
}

#[test]
fn what_makes_no_sense_is_refused_before_anybody_is_asked() {
    for arguments in [
        &["query"][..],
        &["query", "facade"],
        &["query", "{ }", "--instant"],
        &["query", "{ }", "tags"],
        &["query", "{ } | rate()", "--instant", "--step", "1s"],
        &["query", "{ }", "--start", "1"],
    ] {
        let refused = match Args::try_parse_from(arguments) {
            Ok(args) => build_request(&args).is_err(),
            Err(_) => true,
        };
        assert!(refused, "{arguments:?}");
    }
}

#[test]
fn a_misspelt_subcommand_is_not_parsed_as_a_query() {
    let args = Args::try_parse_from(["query", "incident"]).unwrap();
    let message = build_request(&args).map(|_| ()).unwrap_err().to_string();
    assert_eq!(
        message,
        "`incident` is not a query; did you mean `takt query incidents`?"
    );
}

#[test]
fn a_mistake_in_a_query_is_pointed_at() {
    let args = Args::try_parse_from(["query", "{ duration > 2s } | raet()"]).unwrap();
    let said = build_request(&args).map(|_| ()).unwrap_err().to_string();
    assert!(said.contains("\n  { duration > 2s } | raet()\n"), "{said}");
    assert!(
        said.contains('^') && said.contains("did you mean `rate`"),
        "{said}"
    );
}

#[test]
fn a_limit_finds_its_list_in_the_servers_types() {
    let incidents = json!(IncidentReport {
        start: 0,
        end: 60,
        step_seconds: 60,
        incidents: Vec::new(),
        minor_changes: Vec::new(),
        is_detection_complete: true,
        status: ReportStatus::Complete,
        message: String::new(),
    });
    let services = |name: Option<&str>, calls: bool| {
        let section = ServiceReportSection::new(name, calls);
        (
            ResponseKind::Services(section),
            json!(ServiceReport::default()),
        )
    };

    for (kind, mut body) in [
        (ResponseKind::Incidents, incidents),
        services(None, false),
        services(None, true),
        services(Some("cart"), false),
    ] {
        let fields = body.as_object_mut().unwrap().values_mut();
        for list in fields.filter_map(Value::as_array_mut) {
            list.resize(2, Value::Null);
        }
        let remark = apply_limit(&kind, &mut body, 1).unwrap();
        assert!(remark.starts_with("showing 1 of 2"), "{remark}");
    }
}
