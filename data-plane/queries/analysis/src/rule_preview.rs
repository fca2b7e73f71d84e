//! Shows what attribute rules would change in stored spans (ADR 139).
//!
//! The preview searches and looks up traces as the caller would, so it shows only what the caller may
//! read.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_attribute_rules::{Change, Rewriter};
use takt_model::attribute_rules::{
    AttributeRule, AttributeRules, MAX_COMBINED_RULES, SensitiveValue,
};
use takt_model::{Secret, TenantId, TraceId};
use takt_query::request::{RequestWindow, SearchCriteria, TraceLookupRequest, TraceSearchRequest};
use takt_query::{InvalidRequest, QueryError, QueryResponse, RequestContext, find_trace, search};

const CONCURRENT_LOOKUPS: usize = 4;
/// Maximum size of the rules as compact JSON: that of the defaults plus that of a tenant's own rules.
const MAX_RULES_BYTES: usize = 128 << 10;
/// Maximum number of keys in a preview. There can be very many if rules change the keys themselves.
const MAX_KEYS: usize = 1000;
/// Maximum size of a trace after the rules, as a multiple of its size before.
const MAX_GROWTH: usize = 32;
/// Memory to reserve for a trace's rewritten copy and its changes, as a multiple of its size.
const MEMORY_FACTOR: usize = 4;

/// The number of characters that an example shows before the first change, and in total.
const CONTEXT_CHARS: usize = 15;
const EXAMPLE_CHARS: usize = 60;
const MAX_KEY_CHARS: usize = 200;

#[derive(Debug, Clone)]
pub struct RulePreviewRequest {
    rules: AttributeRules,
    /// Selects the traces to check.
    search: TraceSearchRequest,
}

impl RulePreviewRequest {
    pub const DEFAULT_TRACES: u32 = 100;
    pub const MAX_TRACES: u32 = 1000;

    /// Creates a request to check up to `limit` traces. By default, it applies the ready-made rules
    /// to any trace.
    ///
    /// # Errors
    /// Fails if `rules` is not a JSON array of valid rules.
    pub fn new(
        rules: Option<&str>,
        query: Option<&str>,
        window: RequestWindow,
        limit: u32,
    ) -> Result<Self, InvalidRequest> {
        let rules = match rules {
            Some(text) => parse_rules(text),
            None => AttributeRules::new(&SensitiveValue::ALL.map(AttributeRule::ready_made)),
        };
        let rules = rules.and_then(|rules| rules.check_field_keys().map(|()| rules));

        Ok(Self {
            rules: rules.map_err(|why| InvalidRequest::parameter("rules", why))?,
            search: TraceSearchRequest {
                criteria: SearchCriteria::TraceQl(query.unwrap_or("{ }").to_owned()),
                window,
                limit,
                spans_per_set: 1,
                page: None,
            },
        })
    }
}

/// Parses rules like those that apply to a tenant. They come from several scopes, so names may repeat.
fn parse_rules(text: &str) -> Result<AttributeRules, String> {
    if text.trim().is_empty() {
        return Ok(AttributeRules::default());
    }
    let rules: Vec<AttributeRule> = serde_json::from_str(text)
        .map_err(|error| format!("expected a JSON array of rules: {error}"))?;
    let bytes: usize = rules.iter().map(|rule| rule.to_json().len()).sum();
    if rules.len() > MAX_COMBINED_RULES || bytes > MAX_RULES_BYTES {
        return Err(format!(
            "a preview can have at most {MAX_COMBINED_RULES} rules and {MAX_RULES_BYTES} bytes; preview fewer rules"
        ));
    }

    let mut validated = Vec::new();
    for rule in rules {
        validated.extend_from_slice(AttributeRules::new(&[rule])?.as_slice());
    }
    Ok(AttributeRules::combined(validated))
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RulePreview {
    /// The number of traces that were checked.
    pub traces: usize,
    /// The number of values that would change.
    pub values: u64,
    pub keys: BTreeMap<String, KeyChanges>,
}

/// The number of changed values of one key, and an excerpt of the first of them.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyChanges {
    pub values: u64,
    pub trace: String,
    pub before: String,
    /// `None` if the attribute is dropped.
    pub after: Option<String>,
}

/// Applies rules to the traces that a search finds, and returns the changes by key.
///
/// # Errors
/// Fails if the search or a lookup fails.
pub async fn preview_rules(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &RulePreviewRequest,
) -> Result<QueryResponse<RulePreview>, QueryError> {
    // With the real secret, any reader could learn the hash of a value.
    let secret = Secret::from("preview");
    let rewriter = Rewriter::new(
        &request.rules,
        Some(&secret),
        &TenantId::for_single_tenant_mode(),
    );
    let rewriter = rewriter.map_err(|why| InvalidRequest::parameter("rules", why.to_string()))?;
    let rewriter = Arc::new(rewriter);

    let found = search(context, tenants, &request.search).await?;
    let mut response = QueryResponse::new(RulePreview::default(), found.partial_reasons);
    response.add_warnings(found.warnings);

    let mut previews = Vec::new();
    for trace in &found.message.traces {
        let id = TraceId::parse(&trace.trace_id);
        let lookup = TraceLookupRequest {
            id: id.map_err(|error| QueryError::Internal(error.to_string()))?,
            window: request.search.window,
        };
        previews.push(preview_trace(
            context,
            tenants,
            Arc::clone(&rewriter),
            lookup,
        ));
    }

    let mut previews = stream::iter(previews).buffered(CONCURRENT_LOOKUPS);
    while let Some(trace) = previews.try_next().await? {
        response.add_partial_reasons(trace.partial_reasons);
        response.message.merge(trace.message);
    }
    Ok(response)
}

async fn preview_trace(
    context: &RequestContext,
    tenants: &[TenantId],
    rewriter: Arc<Rewriter>,
    lookup: TraceLookupRequest,
) -> Result<QueryResponse<RulePreview>, QueryError> {
    let trace = Box::pin(find_trace(context, tenants, &lookup)).await?.trace;
    let running = context.begin_query(tenants);
    let mut lease = running.handle().new_memory_lease();
    lease
        .resize_waiting(trace.proto.len().saturating_mul(MEMORY_FACTOR))
        .await?;

    let preview = move |_: &_| {
        let _lease = lease;
        let max_bytes = trace.proto.len().saturating_mul(MAX_GROWTH);
        let changes = rewriter.preview_request(&trace.proto, max_bytes);
        let changes = changes.map_err(|why| InvalidRequest::parameter("rules", why.to_string()))?;
        let preview = RulePreview::of_trace(lookup.id, &changes);
        Ok(QueryResponse::new(preview, trace.partial_reasons))
    };
    context.workers().run(running.handle(), preview).await
}

impl RulePreview {
    fn of_trace(id: TraceId, changes: &[Change]) -> Self {
        let mut preview = Self {
            traces: 1,
            ..Self::default()
        };
        for change in changes {
            let key = excerpt(&change.key, 0, MAX_KEY_CHARS);
            preview.add(key, KeyChanges::of_value(id, change));
        }
        preview.values = changes.len() as u64;
        preview
    }

    fn merge(&mut self, other: Self) {
        self.traces += other.traces;
        self.values += other.values;
        for (key, changes) in other.keys {
            self.add(key, changes);
        }
    }

    fn add(&mut self, key: String, changes: KeyChanges) {
        if let Some(known) = self.keys.get_mut(&key) {
            known.values += changes.values;
        } else if self.keys.len() < MAX_KEYS {
            self.keys.insert(key, changes);
        }
    }
}

impl KeyChanges {
    /// Describes one change by the parts of both texts around their first difference.
    fn of_value(trace: TraceId, Change { before, after, .. }: &Change) -> Self {
        let pairs = before
            .chars()
            .zip(after.as_deref().unwrap_or_default().chars());
        let common = pairs.take_while(|(old, new)| old == new).count();
        let skipped = common.saturating_sub(CONTEXT_CHARS);
        Self {
            values: 1,
            trace: trace.to_string(),
            before: excerpt(before, skipped, EXAMPLE_CHARS),
            after: after
                .as_ref()
                .map(|after| excerpt(after, skipped, EXAMPLE_CHARS)),
        }
    }
}

fn excerpt(text: &str, skipped: usize, max_chars: usize) -> String {
    let mut characters = text.chars().skip(skipped);
    let part: String = characters.by_ref().take(max_chars).collect();
    let start = if skipped > 0 { "…" } else { "" };
    let end = characters.next().map_or("", |_| "…");
    format!("{start}{part}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn preview_of(rules: &[String]) -> Result<RulePreviewRequest, InvalidRequest> {
        let rules = format!("[{}]", rules.join(","));
        RulePreviewRequest::new(Some(&rules), None, RequestWindow::Everything, 1)
    }

    #[test]
    fn a_preview_accepts_all_the_rules_that_can_apply_to_a_tenant() {
        let rule = |key: usize| format!(r#"{{"name":"same","action":"drop","keys":["{key}"]}}"#);
        let mut rules = Vec::from_iter((0..MAX_COMBINED_RULES).map(rule));
        let request = preview_of(&rules).unwrap();
        assert_eq!(request.rules.as_slice().len(), MAX_COMBINED_RULES);

        rules.push(rule(MAX_COMBINED_RULES));
        assert!(preview_of(&rules).is_err());
        let invalid = r#"{"name":"open","action":"mask","pattern":"("}"#.to_owned();
        assert!(preview_of(&[rule(0), invalid]).is_err());
    }
}
