//! Handlers with which samplers, compactors and queriers maintain and read the list of sampling decision files.

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::v1 as control;
use takt_domain::decisions::{
    Command, DecisionFileId, DecisionFileMeta, unregistered_decision_files,
};
use takt_log::stored_field;
use takt_model::UnixNano;
use tonic::Status;

use super::{parse_segment_id, time_range, to_wire};
use crate::call::HandlerRegistry;
use crate::errors::invalid_argument;
use crate::page;
use crate::policies::require_tenant;
use crate::request::parse_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(
        |call, request: control::RegisterSegmentsRequest| async move {
            let segments = request.segments.into_iter();
            let segments = segments.map(|it| {
                Ok((
                    parse_tenant(&it.tenant)?,
                    parse_decision_segment(it.segment)?,
                ))
            });
            let segments: Vec<_> = segments.collect::<Result<_, Status>>()?;
            let command = Command::Register {
                segments: segments.clone(),
            };
            let changed = call.forbid_if_match()?.execute(command).await?;
            let unregistered = unregistered_decision_files(&changed.state, &segments, call.now());
            let unregistered = unregistered.into_iter().map(|(tenant, segment, why)| {
                let (method, reason) = (
                    AdminMethod::SamplerRegisterSegments,
                    why.map(|why| why.details().reason),
                );
                control::UnregisteredSegment {
                    tenant: tenant.to_string(),
                    segment: segment.to_string(),
                    reason: call.shared.skipped_items.record(method, tenant, 1, reason),
                }
            });
            Ok(control::RegisterSegmentsResponse {
                unregistered: unregistered.collect(),
                outcome: changed.outcome.map(|outcome| outcome.encode_to_vec()),
            })
        },
    );
    methods.add_unary(
        |call, request: control::SupersedeSegmentsRequest| async move {
            let command = Command::Supersede {
                tenant: parse_tenant(&request.tenant)?,
                replaced: parse_segment_ids(&request.replaced)?,
                by: Box::new(parse_decision_segment(request.by)?),
            };
            let outcome = call.forbid_if_match()?.execute(command).await?.outcome;
            let outcome = outcome.map(|outcome| outcome.encode_to_vec());
            Ok(control::SupersedeSegmentsResponse { outcome })
        },
    );
    methods.add_unary(|call, request: control::ForgetSegmentsRequest| async move {
        let command = Command::Forget {
            tenant: parse_tenant(&request.tenant)?,
            segments: parse_segment_ids(&request.segments)?,
        };
        let outcome = call.forbid_if_match()?.execute(command).await?.outcome;
        let outcome = outcome.map(|outcome| outcome.encode_to_vec());
        Ok(control::ForgetSegmentsResponse { outcome })
    });
    methods.add_unary(|call, request: control::FindSegmentsRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let time = time_range(request.from, request.to);
        let rows = state
            .decisions
            .find_in_time_range(&tenant, &time)
            .into_iter();
        let segments = rows.map(|row| to_wire(&tenant, row)).collect();
        Ok(control::FindSegmentsResponse { segments })
    });
    methods.add_unary(
        |call, request: control::ListRetiredSegmentsRequest| async move {
            let state = call.read_state().await?;
            let rows = state.decisions.retired_before(UnixNano(request.retired_by));
            let page = rows.take(page::page_size(request.page_size));
            let segments = page.map(|(tenant, row)| to_wire(tenant, row)).collect();
            Ok(control::ListRetiredSegmentsResponse { segments })
        },
    );
}

fn parse_decision_segment(
    segment: Option<stored::SegmentSpec>,
) -> Result<DecisionFileMeta, Status> {
    stored_field("segment", segment)
        .map_err(|error| invalid_argument("SEGMENT_MALFORMED", error.to_string()))
}

fn parse_segment_ids(ids: &[String]) -> Result<Vec<DecisionFileId>, Status> {
    ids.iter().map(|id| parse_segment_id(id)).collect()
}
