//! Handler for workers' progress reports on tenant deletions.

use takt_domain::tenants::{Command, PurgeStep};
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::record_purge_request::Step;

use crate::call::Methods;
use crate::refusal::invalid;
use crate::request::tenant;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::RecordPurgeRequest| async move {
        let step = match request.step {
            Some(Step::Progressed(more)) => PurgeStep::Progressed {
                blocks: more.blocks,
                bytes: more.bytes,
            },
            Some(Step::Failed(failure)) => PurgeStep::Failed {
                reason: failure.reason,
            },
            Some(Step::Finished(_)) => PurgeStep::Finished,
            None => {
                return Err(invalid(
                    "PURGE_STEP_MISSING",
                    "the report on a tenant deletion must include its progress",
                ));
            }
        };
        let command = Command::RecordPurge {
            tenant: tenant(&request.tenant)?,
            step,
        };
        call.change(command).await?;
        Ok(wire::RecordPurgeResponse {})
    });
}
