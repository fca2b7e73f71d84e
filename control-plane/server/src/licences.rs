//! API handlers for licences.

pub(crate) mod warning;

use std::sync::Arc;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::licences::{self, Command, Licence, LicenceError, OverallLicenceStatus};
use takt_log::Stored as _;
use takt_model::UnixNano;

use crate::call::HandlerRegistry;
use crate::errors::require_found;
use crate::page::PageRequest;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ListLicencesRequest| async move {
        let page =
            PageRequest::parse(request.page_size, &request.page_token, str::parse::<String>)?;
        let state = call.read_state().await?;
        let now = licences::trusted_now(&state, call.now());
        let rows = state.licences.rows.range(page.key_range());
        let rows = rows.map(|(id, licence)| (id.clone(), to_wire(&state, licence, now)));
        let (licences, next_page_token) = page.take_page(rows);
        Ok(wire::ListLicencesResponse {
            licences,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::GetLicenceRequest| async move {
        let id = request.licence;
        let state = call.read_state().await?;
        let licence = require_found(find(&state, &id, call.now()), LicenceError::Unknown(id))?;
        Ok(wire::GetLicenceResponse { licence })
    });
    methods.add_unary(|call, request: wire::AddLicenceRequest| async move {
        let envelope = request.envelope.trim().to_owned();
        let command = Command::Add {
            replaces: Some(request.replaces).filter(|id| !id.is_empty()),
            trust: Arc::clone(&call.shared.trust),
            here: call.shared.log.describe_cluster().await.id,
            if_match: call.expected_version(),
            envelope: envelope.clone(),
        };
        let added = |state: &State| {
            let mut rows = state.licences.rows.values();
            let licence = rows.find(|licence| licence.envelope == envelope)?;
            Some(to_wire(
                state,
                licence,
                licences::trusted_now(state, call.now()),
            ))
        };
        let (outcome, licence) = call.execute_and_get(command, added).await?;
        Ok(wire::AddLicenceResponse { outcome, licence })
    });
    methods.add_unary(|call, request: wire::RemoveLicenceRequest| async move {
        let command = Command::Remove {
            id: request.licence,
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::RemoveLicenceResponse { outcome })
    });
    methods.add_unary(|call, request: wire::AddRevocationsRequest| async move {
        let command = Command::Revoke {
            envelope: request.envelope.trim().to_owned(),
            trust: Arc::clone(&call.shared.trust),
        };
        let changed = call.forbid_if_match()?.execute(command).await?;
        Ok(wire::AddRevocationsResponse {
            outcome: changed.outcome,
            epoch: changed.state.licences.revocations.epoch,
        })
    });
    methods.add_unary(|call, _: wire::GetLicenceStatusRequest| async move {
        let state = call.read_state().await?;
        Ok(licence_status(&state, call.now()))
    });
}

fn licence_status(state: &State, clock: UnixNano) -> wire::GetLicenceStatusResponse {
    let merged = licences::entitlements(state, clock);
    let overall = match merged.status {
        OverallLicenceStatus::Unlicensed => wire::LicenceState::Unlicensed,
        OverallLicenceStatus::Valid => wire::LicenceState::Valid,
        OverallLicenceStatus::Expiring => wire::LicenceState::Expiring,
        OverallLicenceStatus::Grace => wire::LicenceState::Grace,
        OverallLicenceStatus::Degraded => wire::LicenceState::Degraded,
    };
    let warnings = merged.warnings.into_iter().map(|(id, standing)| {
        let stored = state.licences.rows.get(&id);
        wire::LicenceWarning {
            expires: stored.map_or(0, |licence| licence.claims.expires.0),
            licence: id,
            standing: standing.to_stored(),
        }
    });
    wire::GetLicenceStatusResponse {
        state: overall.into(),
        editions: merged.editions.into_iter().collect(),
        features: merged.features.into_iter().collect(),
        limits: merged.limits,
        support_until: merged.support_until.map_or(0, |until| until.0),
        warnings: warnings.collect(),
        now: licences::trusted_now(state, clock).0,
    }
}

/// Looks up a licence and converts it to its API message, with its current status.
pub(crate) fn find(state: &State, id: &str, clock: UnixNano) -> Option<wire::Licence> {
    let now = licences::trusted_now(state, clock);
    let licence = state.licences.rows.get(id)?;
    Some(to_wire(state, licence, now))
}

fn to_wire(state: &State, licence: &Licence, now: UnixNano) -> wire::Licence {
    let standing = licences::licence_status(&state.licences, licence, now);
    wire::Licence {
        licence: licence.claims.id.clone(),
        claims: licence.claims.to_stored(),
        signers: licence.signers.clone(),
        standing: standing.to_stored(),
        added_at: licence.added_at.0,
        envelope: licence.envelope.clone(),
        version: licence.version.0,
    }
}
