//! Handlers for the decision segment requests of samplers, compactors and queriers.

use takt_domain::decisions::{Command, Segment, SegmentId, unregistered};
use takt_log::stored_field;
use takt_model::UnixNano;
use takt_wire::methods::AdminMethod;
use takt_wire::takt::control::log::v1 as stored;
use takt_wire::takt::control::v1 as control;
use tonic::Status;

use super::{segment_id, time, to_wire};
use crate::call::Methods;
use crate::page;
use crate::policies::known;
use crate::refusal::invalid;
use crate::request::tenant;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(
        |call, request: control::RegisterSegmentsRequest| async move {
            let segments = request.segments.into_iter();
            let segments = segments.map(|it| Ok((tenant(&it.tenant)?, segment(it.segment)?)));
            let segments: Vec<_> = segments.collect::<Result<_, Status>>()?;
            let command = Command::Register {
                segments: segments.clone(),
            };
            let changed = call.unversioned()?.change(command).await?;
            let unregistered = unregistered(&changed.state, &segments, call.now());
            let unregistered = unregistered.into_iter().map(|(tenant, segment, why)| {
                let (method, reason) = (
                    AdminMethod::SamplerRegisterSegments,
                    why.map(|why| why.details().reason),
                );
                control::UnregisteredSegment {
                    tenant: tenant.to_string(),
                    segment: segment.to_string(),
                    reason: call.shared.left_out.record(method, tenant, 1, reason),
                }
            });
            Ok(control::RegisterSegmentsResponse {
                unregistered: unregistered.collect(),
                outcome: changed.outcome,
            })
        },
    );
    methods.on(
        |call, request: control::SupersedeSegmentsRequest| async move {
            let command = Command::Supersede {
                tenant: tenant(&request.tenant)?,
                replaced: segment_ids(&request.replaced)?,
                by: Box::new(segment(request.by)?),
            };
            let outcome = call.unversioned()?.change(command).await?.outcome;
            Ok(control::SupersedeSegmentsResponse { outcome })
        },
    );
    methods.on(|call, request: control::ForgetSegmentsRequest| async move {
        let command = Command::Forget {
            tenant: tenant(&request.tenant)?,
            segments: segment_ids(&request.segments)?,
        };
        let outcome = call.unversioned()?.change(command).await?.outcome;
        Ok(control::ForgetSegmentsResponse { outcome })
    });
    methods.on(|call, request: control::FindSegmentsRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let time = time(request.from, request.to);
        let rows = state.decisions.find(&tenant, &time).into_iter();
        let segments = rows.map(|row| to_wire(&tenant, row)).collect();
        Ok(control::FindSegmentsResponse { segments })
    });
    methods.on(
        |call, request: control::ListRetiredSegmentsRequest| async move {
            let state = call.read().await?;
            let rows = state.decisions.retired_by(UnixNano(request.retired_by));
            let page = rows.take(page::size(request.page_size));
            let segments = page.map(|(tenant, row)| to_wire(tenant, row)).collect();
            Ok(control::ListRetiredSegmentsResponse { segments })
        },
    );
}

fn segment(segment: Option<stored::SegmentSpec>) -> Result<Segment, Status> {
    stored_field("segment", segment)
        .map_err(|error| invalid("SEGMENT_MALFORMED", error.to_string()))
}

fn segment_ids(ids: &[String]) -> Result<Vec<SegmentId>, Status> {
    ids.iter().map(|id| segment_id(id)).collect()
}
