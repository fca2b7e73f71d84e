//! Tests which API requests `takt query` builds from its arguments.

use super::*;

fn asked(arguments: &[&str]) -> String {
    let arguments = std::iter::once(&"query").chain(arguments);
    let args = Args::try_parse_from(arguments).unwrap();
    let question = build_request(&args).unwrap();
    let params: Vec<String> = question
        .params
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    format!("{} {}", question.path.join("/"), params.join("&"))
}

#[test]
fn a_query_is_asked_where_its_kind_is_answered() {
    for (arguments, expected) in [
        (
            &["{ }", "--limit", "5", "--page", "abc"][..],
            "api/search limit=5&page=abc&q={ }",
        ),
        (
            &["{ } | count() > 2", "--spans", "9"],
            "api/search spss=9&q={ } | count() > 2",
        ),
        (
            &["{ } | rate()", "--since", "2h", "--step", "30s"],
            "api/metrics/query_range since=2h&step=30s&q={ } | rate()",
        ),
        (
            &["({ } | rate()) * 2", "--instant"],
            "api/metrics/query q=({ } | rate()) * 2",
        ),
        (
            &["trace", "abc", "--since", "1h"],
            "api/v2/traces/abc since=1h",
        ),
        (
            &["5b8efff798038103d269b633813fc60c", "--since", "1h"],
            "api/v2/traces/5b8efff798038103d269b633813fc60c since=1h",
        ),
        (&["269b633813FC60C"], "api/v2/traces/269b633813fc60c "),
        (&[" abc123\r"], "api/v2/traces/abc123 "),
        (
            &["00-5b8efff798038103d269b633813fc60c-412c7f0225711edd-01"],
            "api/v2/traces/5b8efff798038103d269b633813fc60c ",
        ),
        (&["analyze", "0xabc"], "api/v2/traces/abc/analysis "),
        (
            &["--limit", "3", "tags", "--scope", "span"],
            "api/v2/search/tags limit=3&scope=span",
        ),
        (
            &["incidents", "{ }", "--service", "cart", "--since", "2h"],
            "api/incidents since=2h&q={ }&service=cart",
        ),
        (
            &["values", "span.a/b"],
            "api/v2/search/tag/span.a/b/values ",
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
