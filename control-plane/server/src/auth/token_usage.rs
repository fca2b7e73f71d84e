//! Stores the day on which each token was last used, from the reports of all processes.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::token_use_service_client::TokenUseServiceClient;
use takt_domain::access::{Command, Day, MAX_TOKENS_PER_USE_REPORT, TokenHash};
use takt_domain::{CommandId, State};
use takt_kit::Clock;
use takt_kit::token_use::TokenUseReport;
use takt_log::{Leader, LogHandle, Proposal};
use takt_model::UnixNano;
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::errors::{invalid_field, propose_error_status, read_error_status};
use crate::request::new_uuid;

/// Registers the handler for the reports of other processes.
pub(crate) fn register_report_handler(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ReportTokenUseRequest| async move {
        let report = parse_report(request)?;
        let state = call.read_state().await?;
        call.execute(record_use_command(&state, &report)).await?;
        Ok(wire::ReportTokenUseResponse {})
    });
}

/// Stores the uses of tokens that this process's admin API has authenticated. A follower sends them
/// to the leader.
pub(super) async fn store_report(
    log: LogHandle,
    clock: Arc<dyn Clock>,
    report: TokenUseReport,
) -> Result<(), Status> {
    if let Leader::At { address, .. } = log.leader() {
        let channel = log.channel_to(&address);
        let channel = channel.map_err(|error| Status::internal(error.to_string()))?;
        let request = wire::ReportTokenUseRequest {
            command_id: String::new(),
            used_at: report.used_at.0,
            hashes: report.hashes.iter().map(Vec::from).collect(),
        };
        let mut client = TokenUseServiceClient::new(channel);
        return client.report_token_use(request).await.map(drop);
    }

    let state = log.read_state().await;
    let state = state.map_err(|error| read_error_status(&error))?;
    let proposal = Proposal {
        id: CommandId(new_uuid(clock.as_ref())),
        actor: "takt".to_owned(),
        fingerprint: None,
        command: record_use_command(&state, &report).into(),
        dry_run: false,
    };
    let stored = log.propose(proposal).await;
    stored
        .map(drop)
        .map_err(|error| propose_error_status(&error))
}

fn parse_report(request: wire::ReportTokenUseRequest) -> Result<TokenUseReport, Status> {
    let invalid = || {
        let text = format!("a report has at most {MAX_TOKENS_PER_USE_REPORT} hashes of 32 bytes");
        invalid_field("hashes", "VALUE_INVALID", text)
    };
    if request.hashes.len() > MAX_TOKENS_PER_USE_REPORT {
        return Err(invalid());
    }

    let hashes = request.hashes.into_iter().map(<[u8; 32]>::try_from);
    Ok(TokenUseReport {
        used_at: UnixNano(request.used_at),
        hashes: hashes.collect::<Result<_, _>>().map_err(|_| invalid())?,
    })
}

/// Returns the command that records a report. Skips the secrets of tokens that no longer exist.
fn record_use_command(state: &State, report: &TokenUseReport) -> Command {
    let hashes = report.hashes.iter();
    let names: BTreeSet<_> = hashes
        .filter_map(|hash| state.access.token_name(&TokenHash(*hash)).cloned())
        .collect();
    Command::RecordUse {
        day: Day::from_time(report.used_at),
        names,
    }
}
