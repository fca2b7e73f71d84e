//! Lists tag names and values for autocompletion, from block indexes where possible and otherwise by scanning columns.

use std::collections::{BTreeMap, BTreeSet};

use takt_cells::TenantsByCell;
use takt_engine::{TagLimits, TagScope, TagValue, TagValueType};
use takt_model::{RequestCategory, STATUSES, TenantId};
use takt_traceql::{Field, FieldKind, INTRINSIC_TAGS, Intrinsic, Scope as FieldScope};
use takt_wire::tempopb;

use super::cells::{CellResponse, PendingCellRequests, query_other_cells, route_to_cells};
use super::search::respond;
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::request::{self, TagScopeParam};
use crate::base::response::QueryResponse;
use crate::executor::context::RequestContext;
use crate::merge::{MergedResult, QueryExecution};
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::plan::tag_list::{TagListQuery, TagListResult, TagListTarget};

/// The tag names that a query found, convertible to a v1 or v2 API response.
#[derive(Debug)]
pub struct TagNamesResult {
    found: QueryResponse<TagList>,
    scope: TagScopeParam,
}

/// The merged result of a list query in all cells, and its cost in this cell.
#[derive(Debug, Default)]
struct TagList {
    /// Tag names by scope, or tag values under the scope `None`.
    entries: BTreeMap<Option<TagScope>, BTreeSet<TagValue>>,
    metrics: tempopb::MetadataMetrics,
}

impl TagList {
    /// Returns the distinct texts of all scopes and types, sorted.
    fn texts(&self) -> Vec<String> {
        let texts: BTreeSet<&String> = self.entries.values().flatten().map(|it| &it.text).collect();
        texts.into_iter().cloned().collect()
    }
}

impl TagNamesResult {
    /// Returns the v1 response: one list for all scopes. It has intrinsics only if that scope was requested.
    pub fn into_v1_response(self) -> QueryResponse<tempopb::SearchTagsResponse> {
        let Self { found, scope } = self;
        found.map(|list| tempopb::SearchTagsResponse {
            tag_names: match scope {
                TagScopeParam::Intrinsic => intrinsic_names(),
                _ => list.texts(),
            },
            metrics: Some(list.metrics),
        })
    }

    /// Returns the v2 response, which groups the names by scope.
    pub fn into_v2_response(self) -> QueryResponse<tempopb::SearchTagsV2Response> {
        let has_intrinsics = matches!(self.scope, TagScopeParam::None | TagScopeParam::Intrinsic);
        let intrinsics = has_intrinsics.then(|| tempopb::SearchTagsV2Scope {
            name: "intrinsic".to_owned(),
            tags: intrinsic_names(),
        });
        self.found.map(|TagList { entries, metrics }| {
            let scopes = entries.into_iter().filter_map(|(scope, names)| {
                Some(tempopb::SearchTagsV2Scope {
                    name: scope?.name().to_owned(),
                    tags: names.into_iter().map(|name| name.text).collect(),
                })
            });
            tempopb::SearchTagsV2Response {
                scopes: scopes.chain(intrinsics).collect(),
                metrics: Some(metrics),
            }
        })
    }
}

fn intrinsic_names() -> Vec<String> {
    INTRINSIC_TAGS
        .iter()
        .map(|name| (*name).to_owned())
        .collect()
}

/// Lists tag names.
///
/// # Errors
/// When the filter has too many condition groups, or no block can be read.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn tag_names(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &request::TagNamesRequest,
) -> Result<TagNamesResult, QueryError> {
    let places = route_to_cells(context, tenants, RequestCategory::Tags)?;
    let (scope, stored_scope) = (request.scope, TagScope::from_name(request.scope.name()));
    let window = request.window.range();
    let bounds = tag_list_limits(context, tenants, request.limit);
    let query = request.query.clone().unwrap_or_default();
    let list = TagListQuery::new(TagListTarget::Names(stored_scope), query, window, bounds);
    check_condition_groups(context, &list)?;
    // The scopes `intrinsic` and `trace` have no attributes.
    if stored_scope.is_none() && scope != TagScopeParam::None {
        let found = QueryResponse::new(TagList::default(), Vec::new());
        return Ok(TagNamesResult { found, scope });
    }
    let path = "/api/v2/search/tags";
    let others = query_other_cells(context, &places, path, request.parameters());
    let add = |listed: &mut TagListResult, answer: tempopb::SearchTagsV2Response| {
        for scope in answer.scopes {
            let names = scope.tags.into_iter().map(|text| TagValue {
                kind: TagValueType::String,
                text,
            });
            // Skip the `intrinsic` scope, whose names are the same in every cell.
            if let Some(scope) = TagScope::from_name(&scope.name) {
                listed.add(Some(scope), names);
            }
        }
    };
    let found = run_tag_list(context, &places, list, others, add).await?;
    Ok(TagNamesResult { found, scope })
}

/// Lists the values of a tag, with their types.
///
/// # Errors
/// When the tag is not a TraceQL name, or as [`tag_names`].
#[tracing::instrument(level = "debug", skip_all)]
pub async fn tag_values_v2(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &request::TagValuesRequest,
) -> Result<QueryResponse<tempopb::SearchTagValuesV2Response>, QueryError> {
    let field = takt_traceql::parse_tag(&request.tag).ok_or_else(|| {
        InvalidRequest::message(format!("please provide a valid tagName: `{tag}` is neither an intrinsic nor an attribute with a scope, such as `resource.{tag}`, `span.{tag}` or `.{tag}`", tag = request.tag))
    })?;
    let found = field_values(context, tenants, field, request).await?;
    Ok(found.map(|TagList { entries, metrics }| {
        let values = entries.into_values().flatten();
        let values = values.map(|value| tempopb::TagValue {
            r#type: value.kind.name().to_owned(),
            value: value.text,
        });
        tempopb::SearchTagValuesV2Response {
            tag_values: values.collect(),
            metrics: Some(metrics),
        }
    }))
}

/// Lists the values of a tag as strings.
///
/// # Errors
/// As [`tag_names`].
#[tracing::instrument(level = "debug", skip_all)]
pub async fn tag_values_v1(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &request::TagValuesRequest,
) -> Result<QueryResponse<tempopb::SearchTagValuesResponse>, QueryError> {
    let fixed: &[&str] = match request.tag.as_str() {
        "status.code" => &STATUSES,
        "error" => &["true"],
        _ => &[],
    };
    if !fixed.is_empty() {
        let tag_values = fixed.iter().map(|value| (*value).to_owned()).collect();
        let message = tempopb::SearchTagValuesResponse {
            tag_values,
            metrics: Some(tempopb::MetadataMetrics::default()),
        };
        return Ok(QueryResponse::new(message, Vec::new()));
    }
    let field = parse_v1_field(&request.tag);
    let found = field_values(context, tenants, field, request).await?;
    Ok(found.map(|list| tempopb::SearchTagValuesResponse {
        tag_values: list.texts(),
        metrics: Some(list.metrics),
    }))
}

async fn field_values(
    context: &RequestContext,
    tenants: &[TenantId],
    field: Field,
    request: &request::TagValuesRequest,
) -> Result<QueryResponse<TagList>, QueryError> {
    let routes = route_to_cells(context, tenants, RequestCategory::Tags)?;
    // Always use the v2 API for other cells, because it returns the types of the values.
    let path = format!(
        "/api/v2/search/tag/{}/values",
        takt_model::percent_encode(&field.to_string())
    );
    let window = request.window.range();
    let bounds = tag_list_limits(context, tenants, request.limit);
    let query = request.query.clone().unwrap_or_default();
    let list = TagListQuery::new(TagListTarget::Values(field), query, window, bounds);
    check_condition_groups(context, &list)?;

    let others = query_other_cells(context, &routes, &path, request.parameters());
    let add = |listed: &mut TagListResult, reply: tempopb::SearchTagValuesV2Response| {
        let values = reply.tag_values.into_iter().map(|value| TagValue {
            kind: TagValueType::from_name(&value.r#type).unwrap_or(TagValueType::String),
            text: value.value,
        });
        listed.add(None, values);
    };
    run_tag_list(context, &routes, list, others, add).await
}

/// Runs a list query in all cells. `add` adds the response of another cell to the result.
async fn run_tag_list<T: CellResponse>(
    context: &RequestContext,
    routes: &TenantsByCell,
    list: TagListQuery,
    mut others: PendingCellRequests<T>,
    add: impl Fn(&mut TagListResult, T),
) -> Result<QueryResponse<TagList>, QueryError> {
    let nothing = list.empty_result();
    let what = match list.target {
        TagListTarget::Names(_) => "names",
        TagListTarget::Values(_) => "values",
    };
    let mut run = QueryExecution::start(context, &routes.local, QueryPlan::List(list)).await?;
    while others.poll_while_running(run.advance()).await? {}
    run.record_cost();
    let search_metrics = respond::to_search_metrics(&run.progress);
    let metrics = tempopb::MetadataMetrics {
        inspected_bytes: search_metrics.inspected_bytes,
        total_jobs: search_metrics.total_jobs,
        completed_jobs: search_metrics.completed_jobs,
        total_blocks: search_metrics.total_blocks,
        total_block_bytes: search_metrics.total_block_bytes,
        ..tempopb::MetadataMetrics::default()
    };
    let mut missing = run.partial_reasons()?;
    let mut warnings = std::mem::take(&mut run.progress.warnings);
    let mut listed = match run.result {
        MergedResult::Merged(PartialResult::List(listed)) => listed,
        MergedResult::Merged(_) | MergedResult::Search(_) => nothing,
    };
    let mut limit_notices = Vec::new();
    for reply in others.collect_responses(&mut missing).await? {
        limit_notices.extend(reply.limit_notices);
        add(&mut listed, reply.message);
        warnings.extend(reply.warnings);
    }
    let cut = format!("the limit of {what} was reached, and there are more results");
    limit_notices.extend(listed.truncated.then_some(cut));
    let entries = listed.into_entries().collect();
    Ok(QueryResponse {
        limit_notices,
        warnings,
        ..QueryResponse::new(TagList { entries, metrics }, missing)
    })
}

fn check_condition_groups(context: &RequestContext, list: &TagListQuery) -> Result<(), QueryError> {
    let max = context.settings().max_condition_groups_per_tag_query;
    let groups = list.condition_groups;
    if groups > max && !list.query.is_empty() {
        let text = format!("the query has {groups} condition groups, the limit is {max}");
        return Err(InvalidRequest::message(text).into());
    }
    Ok(())
}

/// Returns the size limits of the result.
fn tag_list_limits(context: &RequestContext, tenants: &[TenantId], limit: u32) -> TagLimits {
    let limits = context.executor().limits(tenants);
    TagLimits {
        entries: limit as usize,
        bytes: limits.max_bytes_per_tag_values_query.as_usize(),
    }
}

/// Parses a tag name of the v1 API, which allows unscoped attributes and legacy names such as `root.name`.
fn parse_v1_field(tag: &str) -> Field {
    match tag {
        "name" => Field::intrinsic(Intrinsic::Name),
        "root.name" => Field::intrinsic(Intrinsic::TraceRootName),
        "root.service.name" => Field::intrinsic(Intrinsic::TraceRootService),
        _ => {
            let scoped = takt_traceql::parse_tag(tag)
                .filter(|field| !matches!(field.kind, FieldKind::Attribute(FieldScope::Any, _)));
            scoped.unwrap_or_else(|| {
                Field::attribute(FieldScope::Any, tag.strip_prefix('.').unwrap_or(tag))
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_takes_names_as_they_are() {
        assert_eq!(
            parse_v1_field("http.method"),
            Field::attribute(FieldScope::Any, "http.method")
        );
        assert_eq!(
            parse_v1_field(".http.method"),
            Field::attribute(FieldScope::Any, "http.method")
        );
        assert_eq!(
            parse_v1_field("span.http.method"),
            Field::attribute(FieldScope::Span, "http.method")
        );
        assert_eq!(
            parse_v1_field("root.name"),
            Field::intrinsic(Intrinsic::TraceRootName)
        );
    }
}
