//! The parameters of `/api/search/tags` and `/api/search/tag/{name}/values`, in API versions 1 and 2.

use takt_endpoints::parameters::{LIMIT, MAX_STALE_VALUES, SCOPE};
use takt_model::UnixNano;
use takt_query::request::{TagNamesRequest, TagScopeParam, TagValuesRequest};
use takt_query::{InvalidRequest, Settings};

use super::{query_text, time};
use crate::params::Params;

fn parse_scope(text: Option<&str>) -> Result<TagScopeParam, InvalidRequest> {
    let text = text.unwrap_or("none");
    let scope = TagScopeParam::ALL
        .into_iter()
        .find(|scope| scope.name() == text);
    scope.ok_or_else(|| InvalidRequest::message(format!("invalid scope: {text}")))
}

/// Parses a request for tag names.
///
/// # Errors
/// Fails if a parameter is invalid.
pub(crate) fn parse_names_request(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
) -> Result<TagNamesRequest, InvalidRequest> {
    // Validated for compatibility with Tempo, but unused: Takt does not stop early when it finds no new values.
    params.get_u32(MAX_STALE_VALUES)?;
    Ok(TagNamesRequest {
        scope: parse_scope(params.get(SCOPE))?,
        query: query_text(params, settings.max_query_expression_size_bytes)?.map(str::to_owned),
        window: time::parse_lookup_window(params, now)?,
        limit: params.get_u32(LIMIT)?.unwrap_or(0),
    })
}

/// Parses a request for the values of `tag`.
///
/// # Errors
/// Fails if the tag is empty or a parameter is invalid.
pub(crate) fn parse_values_request(
    tag: &str,
    params: &Params,
    settings: &Settings,
    now: UnixNano,
) -> Result<TagValuesRequest, InvalidRequest> {
    if tag.is_empty() {
        return Err(InvalidRequest::message(
            "please provide a non-empty tagName",
        ));
    }
    params.get_u32(MAX_STALE_VALUES)?;
    Ok(TagValuesRequest {
        tag: tag.to_owned(),
        query: query_text(params, settings.max_query_expression_size_bytes)?.map(str::to_owned),
        window: time::parse_lookup_window(params, now)?,
        limit: params.get_u32(LIMIT)?.unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNano = UnixNano::from_secs(100);

    #[test]
    fn scopes_are_tempos_and_no_others() {
        let scope = |query: &str| {
            parse_names_request(&Params::parse(query), &Settings::default(), NOW)
                .map(|request| request.scope)
        };
        assert_eq!(
            (scope(""), scope("scope=none"), scope("scope=event")),
            (
                Ok(TagScopeParam::None),
                Ok(TagScopeParam::None),
                Ok(TagScopeParam::Event)
            )
        );
        assert_eq!(
            scope("scope=galaxy").unwrap_err().to_string(),
            "invalid scope: galaxy"
        );
    }

    #[test]
    fn a_values_query_needs_a_name() {
        let parse = |tag: &str, query: &str| {
            parse_values_request(tag, &Params::parse(query), &Settings::default(), NOW)
        };
        assert_eq!(
            parse("", "").unwrap_err().to_string(),
            "please provide a non-empty tagName"
        );
        let request = parse(".a/b", "limit=5&q=%7B&end=7").unwrap();
        assert_eq!(
            (
                request.tag.as_str(),
                request.limit,
                request.query.as_deref()
            ),
            (".a/b", 5, Some("{"))
        );
        assert!(parse("a", "maxStaleValues=few").is_err());
    }
}
