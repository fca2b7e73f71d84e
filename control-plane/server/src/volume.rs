//! API handlers that explain a tenant's volume and propose remedies (ADR 140). The samples and the
//! traces are in the data plane, so a [`VolumeReader`] fetches them.

mod attribute_remedies;
mod sampling_remedies;
mod savings;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::policies::Spec;
use takt_domain::rules::effective_attribute_rules;
use takt_http::Peer;
use takt_kit::{ApiError, ErrorCode, ReadCaller};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_policy::recommendation::KeptBytes;
use tonic::Status;

use crate::auth::Principal;
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{invalid_field, traces_unavailable_error};
use crate::policies::require_tenant;
use crate::request::parse_tenant;
use sampling_remedies::TraceSelection;

const DEFAULT_PERIOD: Duration = Duration::from_hours(31 * 24);
const MIN_RELIABLE_PERIOD: Duration = Duration::from_mins(15);
const NOTABLE_FRACTION: f64 = 0.05;
const MAX_UTC_OFFSET_MINUTES: u32 = 18 * 60;
/// The header with a second token, for a caller whose own token may not read traces.
const TRACE_TOKEN: &str = "takt-trace-token";

/// The data plane's part of `VolumeService`.
#[tonic::async_trait]
pub trait VolumeReader: Debug + Send + Sync {
    /// Returns whether the query API would show all of a tenant's spans to a request.
    async fn may_read_all_spans(
        &self,
        tenant: &TenantId,
        headers: HeaderMap,
        peer: Option<&Peer>,
    ) -> bool;

    /// Explains a tenant's volume.
    async fn report(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        query: VolumeQuery,
    ) -> Result<wire::GetVolumeResponse, Status>;

    /// Measures the current volume of a tenant and of some attribute keys, from the samples in `range`.
    /// Returns `None` if no spans have arrived for a day.
    async fn measure(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        range: TimeRange,
        names: MeasuredNames,
    ) -> Result<Option<CurrentVolume>, Status>;

    /// Evaluates sets of sampling policies on the traces in `range`, and measures how much of
    /// `attribute` the first set keeps.
    async fn backtest(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        range: TimeRange,
        sets: Vec<Vec<Spec>>,
        attribute: Option<String>,
    ) -> Result<KeptBytes, Status>;
}

/// The parameters of a report.
#[derive(Debug, Clone, Copy)]
pub struct VolumeQuery {
    pub range: TimeRange,
    pub utc_offset_minutes: Option<i32>,
    pub with_names: bool,
}

/// The names whose volume is measured. A name that the request does not set is empty.
#[derive(Debug, Clone)]
pub struct MeasuredNames {
    pub service: String,
    pub span_name: String,
    pub attribute: String,
    /// The keys that the tenant's rules drop. They may have been sent before there was a rule.
    pub dropped_keys: Vec<String>,
}

/// The rates at which a tenant currently sends spans.
#[derive(Debug, Clone)]
pub struct CurrentVolume {
    /// The time in which the rates were measured.
    pub range: TimeRange,
    /// The time in which the tenant sends, on average, as much as was measured.
    pub equivalent_duration: Duration,
    pub bytes_per_second: f64,
    pub spans_per_second: f64,
    /// The volume of [`MeasuredNames::attribute`].
    pub attribute: AttributeRates,
    /// The volume of [`MeasuredNames::dropped_keys`].
    pub dropped_bytes_per_second: f64,
    /// The average share of the selected service and span name in the volume, divided by their
    /// share in `range`.
    pub cycle_correction: f64,
    /// The length at which the tail of a value begins.
    pub truncated_bytes: usize,
    /// Reasons why the rates may be inaccurate.
    pub missing: Vec<String>,
}

impl CurrentVolume {
    /// Leaves out the attributes that rules have begun to drop since they were measured, and notes
    /// why the result may be inaccurate.
    fn correct_and_qualify(&mut self) {
        if self.dropped_bytes_per_second > NOTABLE_FRACTION * self.bytes_per_second {
            let reason = "the traces that the savings are based on still have attributes that a rule now drops";
            self.missing.push(reason.to_owned());
        }
        self.bytes_per_second -= self.dropped_bytes_per_second;

        if self.equivalent_duration < MIN_RELIABLE_PERIOD {
            let seconds = self.equivalent_duration.as_secs();
            self.missing.push(format!(
                "the savings are extrapolated from only {seconds} seconds of average traffic"
            ));
        }
    }
}

/// The rates at which a tenant currently sends one attribute.
#[derive(Debug, Clone, Copy)]
pub struct AttributeRates {
    pub bytes_per_second: f64,
    /// The part that truncating the values removes.
    pub tail_bytes_per_second: f64,
}

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(get_volume);
    methods.add_unary(list_remedies);
    methods.add_unary(sampling_remedies::apply);
}

async fn get_volume(
    call: AdminCallContext,
    request: wire::GetVolumeRequest,
) -> Result<wire::GetVolumeResponse, Status> {
    let tenant = parse_tenant(&request.tenant)?;
    let now = call.now();
    let end = request.end.map_or(now, UnixNano);
    let start = request.start.map(UnixNano);
    let start = start.unwrap_or_else(|| end.minus(DEFAULT_PERIOD));
    if start > end {
        let message = "`start` must not be after `end`";
        return Err(invalid_field("start", "TIME_RANGE_INVALID", message));
    }
    let utc_offset_minutes = request.utc_offset_minutes;
    if utc_offset_minutes.is_some_and(|offset| offset.unsigned_abs() > MAX_UTC_OFFSET_MINUTES) {
        let message = "`utc_offset_minutes` must be between -1080 and 1080";
        let field = "utc_offset_minutes";
        return Err(invalid_field(field, "TIME_RANGE_INVALID", message));
    }
    require_tenant(&*call.read_state().await?, &tenant)?;

    // The future has no spans, and must not look like a silence.
    let range = TimeRange {
        start: start.min(now),
        end: end.min(now),
    };
    let query = VolumeQuery {
        range,
        utc_offset_minutes,
        with_names: may_read_all_spans(&call, &tenant).await?,
    };
    volume_reader(&call)?
        .report(call.read_caller(), &tenant, query)
        .await
}

async fn list_remedies(
    call: AdminCallContext,
    request: wire::ListRemediesRequest,
) -> Result<wire::ListRemediesResponse, Status> {
    let tenant = parse_tenant(&request.tenant)?;
    let selection = TraceSelection::new(&request.service, &request.span_name);
    if selection.is_some() != request.attribute.is_empty() {
        let message = "set either `attribute`, or `service` and `span_name` or one of them";
        return Err(invalid_field("attribute", "REMEDY_INVALID", message));
    }
    let state = call.read_state().await?;
    require_tenant(&state, &tenant)?;
    // A saving shows whether a name occurs in the spans.
    if !may_read_all_spans(&call, &tenant).await? {
        let message = format!(
            "remedies need a token that may read all traces of tenant `{tenant}`; \
             use one with both `usage:read` and `traces:read`"
        );
        return Err(ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", message).to_grpc_status());
    }

    let range = TimeRange {
        start: call.now().minus(DEFAULT_PERIOD),
        end: call.now(),
    };
    let reader = volume_reader(&call)?;
    let rules = effective_attribute_rules(&state, &call.shared.base_limits, &tenant);
    let names = MeasuredNames {
        service: request.service.clone(),
        span_name: request.span_name.clone(),
        attribute: request.attribute.clone(),
        dropped_keys: attribute_remedies::dropped_keys(&rules),
    };
    let measured = reader.measure(call.read_caller(), &tenant, range, names);
    let Some(mut volume) = measured.await? else {
        return Ok(wire::ListRemediesResponse {
            remedies: Vec::new(),
            missing: vec!["no spans have arrived for a day".to_owned()],
        });
    };
    volume.correct_and_qualify();

    let mut estimator = savings::SavingEstimator::new(&call, &state, &tenant, volume);
    let remedies = match selection {
        Some(selection) => sampling_remedies::list(&mut estimator, &selection).await?,
        None => attribute_remedies::list(&mut estimator, &request.attribute, &rules).await?,
    };
    Ok(wire::ListRemediesResponse {
        remedies,
        missing: estimator.volume.missing,
    })
}

fn volume_reader(call: &AdminCallContext) -> Result<&Arc<dyn VolumeReader>, Status> {
    let reader = call.shared.volume.as_ref();
    reader.ok_or_else(traces_unavailable_error)
}

pub(crate) async fn may_read_all_spans(
    call: &AdminCallContext,
    tenant: &TenantId,
) -> Result<bool, Status> {
    let mut headers = call.headers.clone();
    let caller = call.caller.as_ref();
    // The admin token reads no traces, and must not reach an external authentication service.
    if caller.is_some_and(|caller| caller.principal == Principal::Admin) {
        headers.remove(AUTHORIZATION);
    }
    if let Some(token) = headers.remove(TRACE_TOKEN)
        && let Ok(value) = HeaderValue::from_bytes(&[b"Bearer ", token.as_bytes()].concat())
    {
        headers.insert(AUTHORIZATION, value);
    }

    let reader = volume_reader(call)?;
    let peer = call.peer.as_ref();
    Ok(reader.may_read_all_spans(tenant, headers, peer).await)
}

/// Puts a name from a span in backquotes.
fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "'"))
}

/// Returns a TraceQL string literal.
fn traceql_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
