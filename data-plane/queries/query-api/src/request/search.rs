//! The parameters of `/api/search`.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_endpoints::parameters::{END, LIMIT, MAX_DURATION, MIN_DURATION, PAGE, SPSS, START, TAGS};
use takt_endpoints::table::SEARCH;
use takt_model::{STATUSES, UnixNano};
use takt_query::request::{LegacyTagSearch, SearchCriteria, TraceSearchRequest};
use takt_query::{InvalidRequest, Settings};

use super::{logfmt, query_text, time};
use crate::params::Params;

/// The parameters of Tempo's search that have no effect in Takt.
const IGNORED: [&str; 4] = [
    "skip_ast_transformations",
    "most_recent",
    "rf1_after",
    "mode",
];

/// Parses the parameters of a search. `longest` limits the length of the time range, unless it is zero.
///
/// # Errors
/// Fails if a parameter is invalid. The messages follow Tempo's.
pub fn parse(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    longest: Duration,
) -> Result<TraceSearchRequest, InvalidRequest> {
    let criteria = parse_criteria(params, settings)?;
    let window = time::parse_search_window(params, now, longest)?;
    let limits = &settings.search;
    let limit = parse_limit(params, limits.default_result_limit, limits.max_result_limit)?;
    let spans_per_set = match params.get_u32(SPSS)? {
        None => limits.default_spans_per_span_set,
        // Zero requests all spans, up to the configured limit. The response's `matched` field has the full count.
        Some(0) => limits.max_spans_per_span_set,
        Some(requested)
            if limits.max_spans_per_span_set > 0 && requested > limits.max_spans_per_span_set =>
        {
            return Err(InvalidRequest::message(format!(
                "spans per span set exceeds {}. received {requested}",
                limits.max_spans_per_span_set
            )));
        }
        Some(requested) => requested,
    };
    Ok(TraceSearchRequest {
        criteria,
        window,
        limit,
        spans_per_set,
        page: params.get(PAGE).map(str::to_owned),
    })
}

fn parse_criteria(params: &Params, settings: &Settings) -> Result<SearchCriteria, InvalidRequest> {
    let query = query_text(params, settings.max_query_expression_size_bytes)?;
    match (query, params.get(TAGS)) {
        (Some(_), Some(_)) => Err(InvalidRequest::message(
            "invalid request: can't specify tags and q in the same query",
        )),
        (Some(query), None) => Ok(SearchCriteria::TraceQl(query.to_owned())),
        (None, Some(tags)) => {
            parse_legacy_search(params, parse_tags(tags)?, settings).map(SearchCriteria::Legacy)
        }
        (None, None) => parse_legacy_search(params, tags_from_params(params), settings)
            .map(SearchCriteria::Legacy),
    }
}

/// Maximum number of tags in a legacy search. Each tag adds a separate check of every span.
const MAX_TAGS: usize = 100;

fn parse_tags(text: &str) -> Result<BTreeMap<String, String>, InvalidRequest> {
    let pairs = logfmt::parse(text)
        .map_err(|error| InvalidRequest::parameter("tags", error.to_string()))?;
    let mut tags = BTreeMap::new();
    for (key, value) in pairs {
        if let Some(tag) = tags.insert(key.clone(), value).map(|_| key) {
            return Err(InvalidRequest::parameter(
                "tags",
                format!("tag {tag} has been set twice"),
            ));
        }
    }
    Ok(tags)
}

/// Reads tags from plain query parameters, as clients that predate the `tags` parameter send them. Returns no tags if
/// the request has a `start` or `end`, because such a client is assumed to be newer.
fn tags_from_params(params: &Params) -> BTreeMap<String, String> {
    if params.timestamp(START) != Ok(None) || params.timestamp(END) != Ok(None) {
        return BTreeMap::new();
    }
    let is_reserved =
        |name: &str| IGNORED.contains(&name) || SEARCH.parameters.iter().any(|it| it.name == name);
    params
        .iter()
        .filter(|(name, value)| !is_reserved(name) && !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Converts the value of `status.code` to lower case, and rejects values that are not a status.
fn normalize_status(tags: &mut BTreeMap<String, String>) -> Result<(), InvalidRequest> {
    let Some(status) = tags.get_mut("status.code") else {
        return Ok(());
    };
    if !STATUSES.iter().any(|it| it.eq_ignore_ascii_case(status)) {
        let reason = format!("status.code must be `error`, `ok` or `unset`, not `{status:.64}`");
        return Err(InvalidRequest::parameter("tags", reason));
    }
    status.make_ascii_lowercase();
    Ok(())
}

fn parse_legacy_search(
    params: &Params,
    mut tags: BTreeMap<String, String>,
    settings: &Settings,
) -> Result<LegacyTagSearch, InvalidRequest> {
    let (bytes, max_bytes) = (
        tags.iter()
            .map(|(tag, value)| tag.len() + value.len())
            .sum::<usize>(),
        settings.max_query_expression_size_bytes,
    );
    if tags.len() > MAX_TAGS || bytes > max_bytes {
        return Err(InvalidRequest::parameter(
            "tags",
            format!(
                "a search accepts at most {MAX_TAGS} tags and {max_bytes} bytes, but this one has {} tags and {bytes} bytes",
                tags.len()
            ),
        ));
    }
    normalize_status(&mut tags)?;
    // Zero means no limit. Jaeger's UI sends it for a field that was left empty.
    let min_duration = params.duration(MIN_DURATION)?.filter(|it| !it.is_zero());
    let max_duration = params.duration(MAX_DURATION)?.filter(|it| !it.is_zero());
    if let (Some(min), Some(max)) = (min_duration, max_duration)
        && max < min
    {
        return Err(InvalidRequest::message(
            "invalid maxDuration: must be greater than minDuration",
        ));
    }
    Ok(LegacyTagSearch {
        tags,
        min_duration,
        max_duration,
    })
}

pub(crate) fn parse_limit(params: &Params, default: u32, max: u32) -> Result<u32, InvalidRequest> {
    match params.get_u32(LIMIT)? {
        None => Ok(default),
        Some(0) => Err(InvalidRequest::message(
            "invalid limit: must be a positive number",
        )),
        Some(limit) if max > 0 && limit > max => Err(InvalidRequest::message(format!(
            "limit {limit} exceeds max limit {max}"
        ))),
        Some(limit) => Ok(limit),
    }
}

#[cfg(test)]
mod tests {
    use takt_query::request::RequestWindow;

    use super::*;

    fn parse_with(query: &str, settings: &Settings) -> Result<TraceSearchRequest, String> {
        let week = Duration::from_secs(168 * 3600);
        super::parse(
            &Params::parse(query),
            settings,
            UnixNano::from_secs(1_700_000_000),
            week,
        )
        .map_err(|error| error.to_string())
    }

    fn parse(query: &str) -> Result<TraceSearchRequest, String> {
        parse_with(query, &Settings::default())
    }

    fn tags(query: &str) -> Vec<(String, String)> {
        match parse(query).unwrap().criteria {
            SearchCriteria::Legacy(legacy) => legacy.tags.into_iter().collect(),
            SearchCriteria::TraceQl(query) => panic!("expected tags, found `{query}`"),
        }
    }

    fn pair(key: &str, value: &str) -> (String, String) {
        (key.into(), value.into())
    }

    #[test]
    fn defaults_are_tempos() {
        assert_eq!(
            parse("q=%7B%7D"),
            Ok(TraceSearchRequest {
                criteria: SearchCriteria::TraceQl("{}".into()),
                window: RequestWindow::Everything,
                limit: 20,
                spans_per_set: 3,
                page: None
            })
        );
    }

    #[test]
    fn every_broken_rule_has_its_words() {
        for (query, words) in [
            (
                "q=%7B%7D&tags=a%3Db",
                "invalid request: can't specify tags and q in the same query",
            ),
            ("tags=a%3Db+a%3Dc", "invalid tags: tag a has been set twice"),
            (
                "tags=a%3D%22b",
                "invalid tags: a quoted value has no closing quote",
            ),
            ("limit=0", "invalid limit: must be a positive number"),
            (
                "limit=-1",
                "invalid limit: `-1` is not between 0 and 4294967295",
            ),
            ("limit=many", "invalid limit: `many` is not a whole number"),
            ("limit=262145", "limit 262145 exceeds max limit 262144"),
            (
                "minDuration=2s&maxDuration=1s",
                "invalid maxDuration: must be greater than minDuration",
            ),
            (
                "q=%7B%7D&start=5",
                "please provide both start and end, or neither",
            ),
            (
                "q=%7B%7D&start=5&end=4",
                "http parameter start must be before end. received start=5 end=4",
            ),
        ] {
            assert_eq!(parse(query), Err(words.into()), "{query}");
        }
        assert!(
            parse("minDuration=long")
                .unwrap_err()
                .starts_with("invalid minDuration: ")
        );
    }

    #[test]
    fn all_spans_are_as_many_as_may_be_asked_for() {
        let mut settings = Settings::default();
        settings.search.max_spans_per_span_set = 100;
        let search = parse_with("q=%7B%7D&spss=0", &settings).unwrap();
        assert_eq!(search.spans_per_set, 100);
        let refused = parse_with("q=%7B%7D&spss=101", &settings).unwrap_err();
        assert!(refused.contains("spans per span set exceeds 100. received 101"));
    }

    #[test]
    fn bounds_can_be_lifted() {
        let mut settings = Settings::default();
        settings.search.max_result_limit = 0;
        let search = parse_with("q=%7B%7D&limit=1000000&spss=0", &settings).unwrap();
        assert_eq!((search.limit, search.spans_per_set), (1_000_000, 0));
    }

    #[test]
    fn long_expressions_are_refused_before_parsing() {
        let settings = Settings {
            max_query_expression_size_bytes: 4,
            ..Settings::default()
        };
        assert!(
            parse_with("q=12345", &settings)
                .unwrap_err()
                .contains("exceeds maximum length")
        );
        assert!(parse_with("q=1234", &settings).is_ok());
        assert!(
            parse_with("tags=name%3D1", &settings)
                .unwrap_err()
                .contains("4 bytes")
        );
        let many: Vec<String> = (0..101).map(|n| format!("tag{n}=1")).collect();
        assert!(
            parse(&many.join("&"))
                .unwrap_err()
                .contains("at most 100 tags")
        );
    }

    #[test]
    fn legacy_tags_come_quoted_or_bare() {
        assert_eq!(
            tags("tags=service.name%3Dpay+http.url%3D%22%2Fa+b%22"),
            [pair("http.url", "/a b"), pair("service.name", "pay")]
        );
        assert_eq!(
            tags("service.name=pay&limit=5"),
            [pair("service.name", "pay")],
            "a very old client"
        );
        assert_eq!(
            tags("service.name=pay&start=5&end=6"),
            [],
            "who names times knows `tags`"
        );
        assert_eq!(
            tags("service.name=pay&start=0&end=0"),
            [pair("service.name", "pay")],
            "zero times are not a time range"
        );
    }

    #[test]
    fn durations_are_not_rounded() {
        let SearchCriteria::Legacy(legacy) = parse("minDuration=250us&maxDuration=500us")
            .unwrap()
            .criteria
        else {
            panic!("legacy")
        };
        assert_eq!(
            (legacy.min_duration, legacy.max_duration),
            (
                Some(Duration::from_micros(250)),
                Some(Duration::from_micros(500))
            )
        );
    }

    #[test]
    fn a_zero_duration_is_no_limit() {
        for (query, min_duration) in [
            ("minDuration=0s&maxDuration=0s", None),
            ("maxDuration=0", None),
            ("minDuration=&maxDuration=", None),
            (
                "minDuration=2s&maxDuration=0s",
                Some(Duration::from_secs(2)),
            ),
        ] {
            let expected = LegacyTagSearch {
                min_duration,
                ..LegacyTagSearch::default()
            };
            assert_eq!(
                parse(query).unwrap().criteria,
                SearchCriteria::Legacy(expected),
                "{query}"
            );
        }
    }
}
