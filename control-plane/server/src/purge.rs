//! Handler for workers' progress reports on tenant deletions.

use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::record_purge_request::Step;
use takt_domain::tenants::{Command, PurgeReport};

use crate::call::HandlerRegistry;
use crate::errors::invalid_argument;
use crate::request::parse_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::RecordPurgeRequest| async move {
        let step = match request.step {
            Some(Step::Progressed(more)) => PurgeReport::Progressed {
                blocks: more.blocks,
                bytes: more.bytes,
            },
            Some(Step::Failed(failure)) => PurgeReport::Failed {
                reason: failure.reason,
            },
            Some(Step::Finished(_)) => PurgeReport::Finished,
            None => {
                return Err(invalid_argument(
                    "PURGE_STEP_MISSING",
                    "the report on a tenant deletion must include its progress",
                ));
            }
        };
        let command = Command::RecordPurge {
            tenant: parse_tenant(&request.tenant)?,
            step,
        };
        call.execute(command).await?;
        Ok(wire::RecordPurgeResponse {})
    });
}
