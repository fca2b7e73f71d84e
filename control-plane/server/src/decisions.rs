//! API handlers for decision segments, the files that record the samplers' decisions about traces.

pub(crate) mod lookups;
pub(crate) mod samplers;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::decisions::{Command, DecisionFileEntry, DecisionFileError, DecisionFileId};
use takt_domain::policies::PolicyId;
use takt_log::Stored as _;
use takt_model::{TenantId, TimeRange, UnixNano};
use tonic::Status;
use uuid::Uuid;

use crate::call::HandlerRegistry;
use crate::errors::{invalid_argument, require_found};
use crate::page::PageRequest;
use crate::policies::require_tenant;
use crate::request::parse_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    lookups::register_handlers(methods);
    methods.add_unary(|call, request: wire::ListSegmentsRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let page = PageRequest::parse(request.page_size, &request.page_token, parse_segment_id)?;
        let filter = DecisionSegmentFilter::from_request(&request)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let index = state.decisions.for_tenant(&tenant).into_iter();
        let rows = index
            .flat_map(|index| index.entries_after(page.after))
            .filter(|row| filter.matches(row))
            .map(|row| (row.segment.id, to_wire(&tenant, row)));
        let (segments, next_page_token) = page.take_page(rows);
        Ok(wire::ListSegmentsResponse {
            segments,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::GetSegmentRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let segment = parse_segment_id(&request.segment)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let row = find(&state, &tenant, segment);
        let segment = require_found(row, DecisionFileError::SegmentUnknown { tenant, segment })?;
        Ok(wire::GetSegmentResponse { segment })
    });
    methods.add_unary(|call, request: wire::RetireSegmentRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let segment = parse_segment_id(&request.segment)?;
        let command = Command::Retire {
            tenant: tenant.clone(),
            segment,
            if_match: call.expected_version(),
        };
        let find = |state: &State| find(state, &tenant, segment);
        let (outcome, segment) = call.execute_and_get(command, find).await?;
        Ok(wire::RetireSegmentResponse { outcome, segment })
    });
}

/// The filter of a `ListSegments` request.
struct DecisionSegmentFilter {
    retired: Option<bool>,
    time: TimeRange,
    partition: Option<u32>,
    policy: Option<PolicyId>,
}

impl DecisionSegmentFilter {
    fn from_request(request: &wire::ListSegmentsRequest) -> Result<Self, Status> {
        let state = wire::SegmentState::try_from(request.state).map_err(|_| {
            let message = format!("`{}` is not a valid segment state", request.state);
            invalid_argument("SEGMENT_STATE_INVALID", message)
        })?;
        Ok(Self {
            retired: match state {
                wire::SegmentState::Unspecified => None,
                wire::SegmentState::Live => Some(false),
                wire::SegmentState::Retired => Some(true),
            },
            time: time_range(request.traces_from, request.traces_to),
            partition: request.partition,
            policy: request.policy.map(PolicyId),
        })
    }

    fn matches(&self, row: &DecisionFileEntry) -> bool {
        let segment = &row.segment;
        let about = |partition| segment.ranges.iter().any(|it| it.partition == partition);
        let decided = |policy| segment.policies.iter().any(|it| it.policy == policy);
        self.retired
            .is_none_or(|retired| retired == row.retired.is_some())
            && segment.overlaps_time_range(&self.time)
            && self.partition.is_none_or(about)
            && self.policy.is_none_or(decided)
    }
}

/// Builds a time range in which a missing start or end means no limit.
fn time_range(from: Option<u64>, to: Option<u64>) -> TimeRange {
    TimeRange {
        start: from.map_or(UnixNano::MIN, UnixNano),
        end: to.map_or(UnixNano::MAX, UnixNano),
    }
}

fn parse_segment_id(text: &str) -> Result<DecisionFileId, Status> {
    let id = Uuid::parse_str(text).map(DecisionFileId);
    id.map_err(|_| {
        let message = format!("segment id `{text:.64}` is not a UUID");
        invalid_argument("SEGMENT_ID_INVALID", message)
    })
}

/// Looks up a decision segment (a file of sampling decisions) and converts its metadata to an API message.
pub(crate) fn find(
    state: &State,
    tenant: &TenantId,
    segment: DecisionFileId,
) -> Option<wire::Segment> {
    let row = state.decisions.for_tenant(tenant)?.get(segment)?;
    Some(to_wire(tenant, row))
}

fn to_wire(tenant: &TenantId, row: &DecisionFileEntry) -> wire::Segment {
    let (state, reason, since) = match row.retired {
        None => (wire::SegmentState::Live, None, 0),
        Some((reason, since)) => (wire::SegmentState::Retired, Some(reason), since.0),
    };
    wire::Segment {
        tenant: tenant.to_string(),
        id: row.segment.id.to_string(),
        spec: row.segment.to_stored(),
        registered_at: row.registered_at.0,
        state: state.into(),
        retire_reason: reason.map_or(0, |reason| reason.to_stored()),
        retired_at: since,
        version: row.version.0,
    }
}
