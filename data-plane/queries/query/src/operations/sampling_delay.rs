//! Measures how far tail sampling has come, for work that must not act on a period whose spans are
//! still undecided (ADR 17).

use std::time::Duration;

use futures::FutureExt as _;
use takt_model::{TenantId, TraceId};

use crate::base::error::QueryError;
use crate::executor::context::RequestContext;
use crate::sources::recent::{is_any_sampled, snapshot_recent};

/// Returns how long this cell's samplers currently delay the spans of `tenants`. A later query finds
/// every kept span that was acknowledged at least this long before the call.
///
/// # Errors
/// When a sampler is stalled or unreachable, or recent spans are missing for another reason.
pub async fn sampling_delay(
    context: &RequestContext,
    tenants: &[TenantId],
) -> Result<Duration, QueryError> {
    if !is_any_sampled(context, tenants) {
        return Ok(Duration::ZERO);
    }
    let context = context.clone().without_billing();
    let context = context.with_sampling_delay_measurement(true);
    let running = context.begin_query(tenants);

    // No trace has this ID, so the processes respond without describing their segments.
    let no_trace = Some(TraceId([0; 16]));
    let snapshot = snapshot_recent(&context, tenants, no_trace, running.handle());
    let lanes = snapshot.boxed().await.lanes;

    let reasons = running.partial_reasons()?;
    if !reasons.is_empty() {
        return Err(QueryError::MissingData(reasons.join("; ")));
    }
    let delays = lanes.iter().map(|lane| lane.sampling_delay);
    Ok(delays.max().unwrap_or_default())
}
