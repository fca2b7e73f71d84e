//! Applies a tenant's attribute rules to encoded spans (ADR 139). It has no I/O and no clock.
//!
//! [`Rewriter::rewrite_request`] walks the protobuf fields of a request (`request`), and decides by
//! key which rules apply to each value (`selection`). `text` then finds and replaces the matches in
//! one value. Most values stop at the `prefilter`. The others are unescaped (`unescape`) and
//! searched (`detect`, `pattern`) within their `budget`. [`Rewriter::rewrite_stored`] sends stored
//! spans the same way, and masks the ends of the values that ingestion has `truncated`.

mod base64;
mod budget;
mod detect;
mod hash;
mod json;
mod json_tokens;
mod pattern;
mod placeholder;
mod prefilter;
mod query;
mod request;
mod selection;
mod stored;
mod text;
mod truncated;
mod unescape;

use takt_model::attribute_rules::AttributeRules;
use takt_model::{Secret, TenantId};

pub use crate::budget::ReserveMemory;
use crate::hash::TenantHasher;
pub use crate::query::{MASKED_VALUE, ValueSubject, unescape_query_value};
use crate::request::RequestWriter;
use crate::selection::RuleIndex;
pub use crate::stored::{RewrittenSpans, StoredSpansError};

/// The reason why a process cannot apply a tenant's rules. It must then reject the tenant's spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnusableRules {
    #[error("this version of Takt does not support them; upgrade this process")]
    Unsupported,
    #[error(
        "the secret for hashes is missing; give this process the scope `control:node`, or remove \
         the rules that hash and set them again"
    )]
    NoHashSecret,
}

/// The result would be longer, or would need more memory, than the caller allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the replacements of attribute rules exceed the size limit")]
pub struct ResultTooLarge;

/// A request after the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RewrittenRequest {
    /// `None` if nothing changes.
    pub request: Option<Vec<u8>>,
    /// The number of values that were masked as a whole, because they exceeded their budget.
    pub values_over_budget: u64,
}

/// A value that the rules change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key of the innermost attribute, or the name of a field such as `span:name`.
    pub key: String,
    pub before: String,
    /// `None` if the attribute is dropped.
    pub after: Option<String>,
}

/// Applies the rules of one tenant. It is cheap enough to create for each request.
#[derive(Debug)]
pub struct Rewriter {
    rules: RuleIndex,
    /// Set if a rule hashes.
    hasher: Option<TenantHasher>,
}

impl Rewriter {
    /// Creates a rewriter. The key for hashes is derived from `hash_secret` and `tenant`.
    ///
    /// It compiles the patterns if necessary, which is too slow for an async thread. Those of a
    /// tenant's stored overrides are already compiled.
    ///
    /// # Errors
    /// Fails if the rules come from a newer version, or need a secret and there is none.
    pub fn new(
        rules: &AttributeRules,
        hash_secret: Option<&Secret>,
        tenant: &TenantId,
    ) -> Result<Self, UnusableRules> {
        if !rules.compile() {
            return Err(UnusableRules::Unsupported);
        }
        let hasher = match (rules.needs_hash_secret(), hash_secret) {
            (false, _) => None,
            (true, Some(secret)) => Some(TenantHasher::new(secret, tenant)),
            (true, None) => return Err(UnusableRules::NoHashSecret),
        };
        Ok(Self {
            rules: RuleIndex::new(rules.clone()),
            hasher,
        })
    }

    /// Applies the rules to an encoded `ExportTraceServiceRequest`. Returns `None` if nothing
    /// changes.
    ///
    /// The rules cannot be checked against unknown or malformed fields, so their content is removed.
    /// A malformed message stays malformed, and the distributor rejects it as usual.
    ///
    /// # Errors
    /// Fails if the result would be longer than `max_bytes`.
    pub fn rewrite_request(
        &self,
        request: &[u8],
        max_bytes: usize,
    ) -> Result<Option<Vec<u8>>, ResultTooLarge> {
        let rewritten = self.rewrite_request_within(request, max_bytes, &|_| true)?;
        Ok(rewritten.request)
    }

    /// Like [`rewrite_request`](Self::rewrite_request), but calls `reserve` with the memory that it
    /// needs besides `request`.
    ///
    /// # Errors
    /// Also fails if `reserve` returns false. The result never depends on the available memory.
    pub fn rewrite_request_within(
        &self,
        request: &[u8],
        max_bytes: usize,
        reserve: ReserveMemory<'_>,
    ) -> Result<RewrittenRequest, ResultTooLarge> {
        RequestWriter::new(self, max_bytes, reserve, None).rewrite(request)
    }

    /// Returns the values that [`rewrite_request`](Self::rewrite_request) would change.
    ///
    /// # Errors
    /// Fails if the rewritten request would be longer than `max_bytes`.
    pub fn preview_request(
        &self,
        request: &[u8],
        max_bytes: usize,
    ) -> Result<Vec<Change>, ResultTooLarge> {
        let mut changes = Vec::new();
        RequestWriter::new(self, max_bytes, &|_| true, Some(&mut changes)).rewrite(request)?;
        Ok(changes)
    }
}
