//! Operations on looked-up traces: filtered views of one trace, and the diff of two.

use futures::future::try_join;
use takt_model::TenantId;
use takt_trace_view::{TraceTransform, decode_trace, diff};

use super::{TraceResult, find_trace};
use crate::base::error::{QueryError, TraceDiffError};
use crate::base::request::{TraceDiffRequest, TraceLookupRequest};
use crate::base::response::{EncodedTrace, QueryResponse, extend_unique};
use crate::executor::context::RequestContext;

/// Memory reserved per encoded byte to decode a trace, whose structs and strings are much larger than the wire format.
const DECODE_EXPANSION: usize = 5;

/// Like [`find_trace`], but applies the transformation `view` to the trace.
///
/// # Errors
/// As [`find_trace`], and when there is not enough memory to decode the spans.
pub async fn trace_view(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
    view: TraceTransform,
) -> Result<TraceResult, QueryError> {
    let mut found = find_trace(context, tenants, request).await?;
    if view.is_noop() || !found.is_found() {
        return Ok(found);
    }
    let proto = std::mem::take(&mut found.trace.proto);
    let running = context.begin_query(tenants);
    let mut lease = running.handle().new_memory_lease();
    lease.resize(proto.len().saturating_mul(DECODE_EXPANSION))?;
    let (proto, omissions) = context
        .workers()
        .run(running.handle(), move |handle| {
            let _lease = lease;
            Ok(view.apply(proto, &|| handle.should_continue())?)
        })
        .await?;
    found.trace.proto = proto;
    found.trace.omissions = omissions;
    Ok(found)
}

/// Compares two traces, and returns the differences as JSON.
///
/// # Errors
/// When a trace is missing or partial, or both together exceed the size limit of one trace.
pub async fn trace_diff(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceDiffRequest,
) -> Result<QueryResponse<Vec<u8>>, QueryError> {
    let (base, compare) = try_join(
        find_complete_trace(context, tenants, "base", &request.base),
        find_complete_trace(context, tenants, "compare", &request.compare),
    )
    .await?;
    let mut missing = base.partial_reasons;
    extend_unique(&mut missing, compare.partial_reasons);
    let (base, compare) = (base.proto, compare.proto);
    let encoded = base.len().saturating_add(compare.len());
    let limit = context.executor().limits(tenants).max_bytes_per_trace.0;
    let bytes = encoded as u64;
    if limit > 0 && bytes > limit {
        return Err(TraceDiffError::TooLarge { bytes, limit }.into());
    }
    let running = context.begin_query(tenants);
    let mut lease = running.handle().new_memory_lease();
    lease.resize(encoded.saturating_mul(2 * DECODE_EXPANSION))?;
    let format = request.format;
    let document = context
        .workers()
        .run(running.handle(), move |_| {
            let _lease = lease;
            let (base, compare) = (decode_trace(&base)?, decode_trace(&compare)?);
            Ok(diff::diff(&base, &compare, format)?)
        })
        .await?;
    Ok(QueryResponse::new(document, missing))
}

async fn find_complete_trace(
    context: &RequestContext,
    tenants: &[TenantId],
    side: &'static str,
    request: &TraceLookupRequest,
) -> Result<EncodedTrace, QueryError> {
    let found = find_trace(context, tenants, request).await?;
    if found.is_found() && !found.is_incomplete {
        return Ok(found.trace);
    }
    let missing = found.trace.partial_reasons;
    if missing.is_empty() {
        return Err(TraceDiffError::NotFound.into());
    }
    let (id, why) = (request.id.to_string(), missing.join("; "));
    Err(TraceDiffError::Partial { side, id, why }.into())
}
