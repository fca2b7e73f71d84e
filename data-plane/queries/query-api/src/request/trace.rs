//! The parameters of `/api/traces/{id}` and `/api/v2/traces/{id}`.

use takt_endpoints::Parameter;
use takt_endpoints::parameters::{
    ANCESTOR_DEPTH, KEEP_HIERARCHY, MATCH_DEPTH, MODE, Q, SPAN_PRUNING, SPAN_PRUNING_GROUP_BY,
    SPAN_PRUNING_MAX_PARENT_DEPTH, SPAN_PRUNING_MIN_SPANS,
};
use takt_model::{TraceId, UnixNano};
use takt_query::request::TraceLookupRequest;
use takt_query::{InvalidRequest, Settings};
use takt_trace_view::TraceTransform;
use takt_trace_view::filter::{DepthLimit, SpanFilter};
use takt_trace_view::pruning::{Glob, PruningOptions};

use super::time;
use crate::params::Params;

/// Parses a request for a trace by its ID.
///
/// # Errors
/// Fails if the ID is not 1 to 32 hex digits, or if `mode` or the time range is invalid.
pub(crate) fn parse(
    id: &str,
    params: &Params,
    now: UnixNano,
) -> Result<TraceLookupRequest, InvalidRequest> {
    let id = TraceId::parse(id).map_err(|error| InvalidRequest::message(error.to_string()))?;
    // Tempo's `mode` is validated but ignored, because a lookup always reads all sources.
    if let Some(mode) = params.get(MODE)
        && !["all", "blocks", "ingesters", "recent", "external"].contains(&mode)
    {
        return Err(InvalidRequest::message(format!(
            "invalid value for mode {mode}"
        )));
    }
    Ok(TraceLookupRequest {
        id,
        window: time::parse_lookup_window(params, now)?,
    })
}

/// Parses the options of API version 2 that remove spans from a trace: the filter `q` and `span_pruning`.
///
/// # Errors
/// Fails if `q` is not a spanset filter that can be evaluated on a single span, or if an option has an invalid value.
pub(crate) fn parse_transform(
    params: &Params,
    settings: &Settings,
) -> Result<TraceTransform, InvalidRequest> {
    Ok(TraceTransform {
        filter: parse_span_filter(params, settings.max_query_expression_size_bytes)?,
        pruning: if settings.trace_by_id.span_pruning_enabled {
            parse_pruning(params, settings.trace_by_id.span_pruning_enabled_by_default)?
        } else {
            None
        },
    })
}

fn parse_span_filter(
    params: &Params,
    max_bytes: usize,
) -> Result<Option<SpanFilter>, InvalidRequest> {
    let query = super::check_query_length(params.get(Q), max_bytes)?.unwrap_or_default();
    if query.trim().is_empty() {
        return Ok(None);
    }
    let mut filter = SpanFilter::parse(query.trim())
        .map_err(|unfit| InvalidRequest::message(format!("invalid TraceQL filter: {unfit}")))?;
    if params
        .get_bool(KEEP_HIERARCHY)
        .map_err(|_| invalid_value("keep_hierarchy", "must be a boolean"))?
        .unwrap_or(false)
    {
        filter.ancestors = parse_depth(params, ANCESTOR_DEPTH)?.unwrap_or(DepthLimit::Unlimited);
    }
    filter.descendants = parse_depth(params, MATCH_DEPTH)?.unwrap_or(DepthLimit::NONE);
    Ok(Some(filter))
}

/// Parses a number of ancestor or descendant levels. -1 means unlimited.
fn parse_depth(
    params: &Params,
    parameter: Parameter,
) -> Result<Option<DepthLimit>, InvalidRequest> {
    let name = parameter.name;
    let Some(text) = params.get(parameter) else {
        return Ok(None);
    };
    let number: i64 = text
        .parse()
        .map_err(|_| invalid_value(name, &format!("`{text}` is not a whole number")))?;
    match number {
        -1 => Ok(Some(DepthLimit::Unlimited)),
        0.. => Ok(Some(DepthLimit::AtMost(
            u32::try_from(number).unwrap_or(u32::MAX),
        ))),
        _ => Err(invalid_value(name, "must be >= -1")),
    }
}

fn invalid_value(name: &str, reason: &str) -> InvalidRequest {
    InvalidRequest::message(format!("invalid value for {name}: {reason}"))
}

/// Maximum number of patterns in `span_pruning_group_by`. Each pattern is compiled to a separate regular expression.
const MAX_GLOBS: usize = 100;

fn parse_pruning(
    params: &Params,
    by_default: bool,
) -> Result<Option<PruningOptions>, InvalidRequest> {
    let wanted = params.get_bool(SPAN_PRUNING).map_err(|text| {
        InvalidRequest::message(format!(
            "invalid span_pruning value {text:?}: must be a boolean"
        ))
    })?;
    if !wanted.unwrap_or(by_default) {
        return Ok(None);
    }
    let mut pruning = PruningOptions::default();
    if let Some(min) = parse_pruning_number(params, SPAN_PRUNING_MIN_SPANS)? {
        pruning.min_spans = usize::try_from(min)
            .ok()
            .filter(|min| *min >= 2)
            .ok_or_else(|| pruning_option_error("min_spans_to_aggregate must be at least 2"))?;
    }
    if let Some(depth) = parse_pruning_number(params, SPAN_PRUNING_MAX_PARENT_DEPTH)? {
        pruning.max_parent_depth = match depth {
            -1 => None,
            0.. => Some(u32::try_from(depth).unwrap_or(u32::MAX)),
            _ => {
                return Err(pruning_option_error(
                    "max_parent_depth must be -1 (unlimited) or >= 0",
                ));
            }
        };
    }
    let globs = params.get(SPAN_PRUNING_GROUP_BY).unwrap_or_default();
    for (at, glob) in globs
        .split(',')
        .map(str::trim)
        .filter(|glob| !glob.is_empty())
        .enumerate()
    {
        if at == MAX_GLOBS {
            return Err(pruning_option_error(&format!(
                "group_by_attributes has more than {MAX_GLOBS} patterns"
            )));
        }
        pruning.group_by.push(Glob::parse(glob).map_err(|error| {
            pruning_option_error(&format!(
                "invalid glob pattern at group_by_attributes[{at}]: {glob:?}: {error}"
            ))
        })?);
    }
    Ok(Some(pruning))
}

fn parse_pruning_number(
    params: &Params,
    parameter: Parameter,
) -> Result<Option<i64>, InvalidRequest> {
    let name = parameter.name;
    params
        .get(parameter)
        .map(|text| {
            text.parse().map_err(|_| {
                InvalidRequest::message(format!(
                    "invalid {name} value {text:?}: not a whole number"
                ))
            })
        })
        .transpose()
}

fn pruning_option_error(reason: &str) -> InvalidRequest {
    InvalidRequest::message(format!("invalid span pruning config: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn viewed(query: &str) -> Result<TraceTransform, String> {
        let settings = Settings::default();
        parse_transform(&Params::parse(query), &settings).map_err(|error| error.to_string())
    }

    #[test]
    fn depths_count_only_with_what_they_belong_to() {
        let filter = |query: &str| viewed(query).unwrap().filter.unwrap();
        let plain = filter("q={}");
        assert_eq!(
            (plain.ancestors, plain.descendants),
            (DepthLimit::NONE, DepthLimit::NONE)
        );
        let kin = filter("q={}&keep_hierarchy=1&match_depth=2");
        assert_eq!(
            (kin.ancestors, kin.descendants),
            (DepthLimit::Unlimited, DepthLimit::AtMost(2))
        );
        let near = filter("q={}&keep_hierarchy=t&ancestor_depth=1&match_depth=-1");
        assert_eq!(
            (near.ancestors, near.descendants),
            (DepthLimit::AtMost(1), DepthLimit::Unlimited)
        );
        assert_eq!(filter("q={}&ancestor_depth=-7").ancestors, DepthLimit::NONE);
        assert_eq!(
            viewed("keep_hierarchy=x&q=+"),
            Ok(TraceTransform::default())
        );
    }

    #[test]
    fn invalid_requests_are_rejected_with_tempos_messages() {
        let many = format!("span_pruning=1&span_pruning_group_by={}", "*,".repeat(101));
        for (query, refusal) in [
            (
                many.as_str(),
                "invalid span pruning config: group_by_attributes has more than 100 patterns",
            ),
            (
                "q={}&match_depth=-2",
                "invalid value for match_depth: must be >= -1",
            ),
            (
                "q={}&keep_hierarchy=1&ancestor_depth=x",
                "invalid value for ancestor_depth: `x` is not a whole number",
            ),
            (
                "q={}&keep_hierarchy=x",
                "invalid value for keep_hierarchy: must be a boolean",
            ),
            (
                "span_pruning=x",
                "invalid span_pruning value \"x\": must be a boolean",
            ),
            (
                "span_pruning=1&span_pruning_min_spans=1",
                "invalid span pruning config: min_spans_to_aggregate must be at least 2",
            ),
            (
                "span_pruning=1&span_pruning_max_parent_depth=-2",
                "invalid span pruning config: max_parent_depth must be -1 (unlimited) or >= 0",
            ),
            (
                "span_pruning=1&span_pruning_min_spans=x",
                "invalid span_pruning_min_spans value \"x\": not a whole number",
            ),
            (
                "span_pruning=1&span_pruning_group_by=a,[b",
                "invalid span pruning config: invalid glob pattern at group_by_attributes[1]: \"[b\": `[` has no closing `]`",
            ),
        ] {
            assert_eq!(viewed(query), Err(refusal.to_owned()), "{query}");
        }
    }

    #[test]
    fn pruning_is_done_when_enabled_and_asked_for() {
        assert_eq!(
            viewed("span_pruning=true").unwrap().pruning,
            Some(PruningOptions::default())
        );
        let own = viewed("span_pruning=1&span_pruning_max_parent_depth=-1&span_pruning_min_spans=9&span_pruning_group_by=db.*,+http.?").unwrap();
        let own = own.pruning.unwrap();
        assert_eq!(
            (own.max_parent_depth, own.min_spans, own.group_by.len()),
            (None, 9, 2)
        );
        assert_eq!(viewed("").unwrap().pruning, None);
        let asked = Params::parse("span_pruning=1");
        let mut disabled = Settings::default();
        disabled.trace_by_id.span_pruning_enabled = false;
        assert!(
            parse_transform(&asked, &disabled).unwrap().is_noop(),
            "not enabled"
        );
    }

    fn parse(id: &str, query: &str) -> Result<TraceLookupRequest, String> {
        super::parse(id, &Params::parse(query), UnixNano::from_secs(100))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn short_ids_are_padded_and_bad_ones_refused_in_tempos_words() {
        assert_eq!(
            parse("BAD", "").unwrap().id.to_string(),
            "00000000000000000000000000000bad"
        );
        assert_eq!(
            parse("nothex", ""),
            Err(
                "trace IDs can only contain hex characters: invalid character 'n' at position 1"
                    .into()
            )
        );
        assert!(parse(&"1".repeat(33), "").is_err());
    }

    #[test]
    fn modes_and_times_are_checked() {
        assert!(parse("1", "mode=blocks&start=1&end=2").is_ok());
        assert_eq!(
            parse("1", "mode=some"),
            Err("invalid value for mode some".into())
        );
        assert!(parse("1", "start=2&end=1").is_err());
    }
}
