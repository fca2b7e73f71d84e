//! Authorizes an undo as the ordinary requests that would make the reverse change (ADR 158).

use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message as _;
use takt_control_wire::methods::{AdminMethod, MethodRequest};
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::rules::RuleType;
use takt_domain::undo::{Obstacle, Reversal, Setting, Step, UndoError, Value};
use takt_domain::{Event, State};
use takt_kit::{ApiError, ErrorCode};
use takt_log::AppliedBatch;
use takt_model::{Limits, Revision, TenantId};
use tonic::Status;

use super::{AuthGuard, RequestAuditDetails, rule_for};
use crate::auth::{Caller, PermissionResource, PermissionVerb};
use crate::errors::{command_rejection_status, read_error_status};
use crate::history::find_access_policy;
use crate::overrides::scope_to_wire;
use crate::request::single_grpc_message;
use crate::undo::{find_change, find_previous_values};

/// The rights with which a caller may undo a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UndoRights {
    Role,
    TeamLead,
}

impl AuthGuard {
    /// Checks the request in `frame`, from a caller that may not undo every change. `base` has the
    /// configured limits.
    ///
    /// # Errors
    /// Fails unless the caller may make the reverse change. The error describes the change only to a
    /// caller that may see it in the history.
    pub(super) async fn authorise_undo(
        &self,
        caller: &Caller,
        frame: &[u8],
        base: &Limits,
    ) -> Result<UndoRights, Status> {
        let request = single_grpc_message(frame).map(wire::UndoChangeRequest::decode);
        let Some(Ok(request)) = request else {
            return Err(denied());
        };
        let state = self.0.log.read_state().await;
        let state = state.map_err(|error| read_error_status(&error))?;
        let change = find_change(&self.0.log, Revision(request.revision)).await?;
        let change = change.ok_or_else(denied)?;

        let is_dry_run = request.change.is_some_and(|change| change.dry_run);
        let result = match self.authorise_change(caller, &change, &state, base).await {
            Ok(Ok(rights)) => return Ok(rights),
            // Only a dry run may go on, because the leader might find what this node lacks.
            Ok(Err(_)) if is_dry_run => Ok(UndoRights::Role),
            Ok(Err(obstacle)) => {
                let error = UndoError::Impossible(obstacle);
                Err(command_rejection_status(&error.into()))
            }
            Err(status) => Err(status),
        };
        match self.may_see_change(caller, &change).await? {
            true => result,
            false => Err(denied()),
        }
    }

    /// Returns the caller's rights to undo `change`, or the reason why it has no reverse change.
    async fn authorise_change(
        &self,
        caller: &Caller,
        change: &AppliedBatch,
        state: &State,
        base: &Limits,
    ) -> Result<Result<UndoRights, Obstacle>, Status> {
        let mut reversal = match Reversal::of(&change.batch) {
            Ok(reversal) => reversal,
            Err(obstacle) => return Ok(Err(obstacle)),
        };
        // Reject most callers before the search for the previous values, which can be slow.
        self.authorise_reversal(caller, &reversal, state, base)?;

        if !find_previous_values(&self.0.log, &mut reversal, change).await? {
            return Ok(Err(Obstacle::PREVIOUS_VALUE_LOST));
        }
        self.authorise_reversal(caller, &reversal, state, base)
            .map(Ok)
    }

    fn authorise_reversal(
        &self,
        caller: &Caller,
        reversal: &Reversal,
        state: &State,
        base: &Limits,
    ) -> Result<UndoRights, Status> {
        let mut rights = UndoRights::Role;
        for step in &reversal.steps {
            let (method, frame) = ordinary_request(step);
            let mut call = RequestAuditDetails::new(method);
            self.authorise(
                &state.access,
                caller,
                rule_for(method),
                Some(&frame),
                &mut call,
            )
            .map_err(|(status, _)| status)?;

            if let Some((request, lead)) = call.as_lead {
                request.check(&lead, state, base)?;
                rights = UndoRights::TeamLead;
            }
        }
        Ok(rights)
    }

    /// Returns whether the change is in a history that the caller may read.
    async fn may_see_change(&self, caller: &Caller, change: &AppliedBatch) -> Result<bool, Status> {
        if self.may_read_history(caller, None)? {
            return Ok(true);
        }
        for event in &change.batch.events {
            let is_visible = match (event, &caller.lead) {
                (Event::Access(event), Some(lead)) => {
                    let policy = find_access_policy(&self.0.log, event, change.revision).await?;
                    policy.is_some_and(|policy| lead.can_see(&policy))
                }
                _ => self.may_read_history(caller, event.affected_resource().tenant.as_ref())?,
            };
            if is_visible {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn may_read_history(&self, caller: &Caller, tenant: Option<&TenantId>) -> Result<bool, Status> {
        self.has_permission(
            caller,
            PermissionVerb::Read,
            PermissionResource::Audit,
            tenant,
        )
    }
}

fn denied() -> Status {
    let text = "your token does not allow you to undo this change, or the history has no change with this revision";
    ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", text).to_grpc_status()
}

/// Returns the method and the gRPC frame of a request that restores a setting. It has the fields on
/// which the caller's rights depend. Where methods need the same rights, one stands for all.
fn ordinary_request(step: &Step) -> (AdminMethod, Bytes) {
    match &step.setting {
        Setting::DisplayName(tenant)
        | Setting::Label(tenant, _)
        | Setting::TenantField(tenant, _)
        | Setting::Suspension(tenant) => encode(&wire::UpdateTenantRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::Deletion(tenant) => encode(&wire::UndeleteTenantRequest {
            tenant: tenant.to_string(),
            change: None,
        }),
        Setting::Override(layer, name) => encode(&wire::ChangeOverridesRequest {
            scope: Some(scope_to_wire(layer)),
            clear: vec![name.clone()],
            ..Default::default()
        }),
        Setting::Rule(layer, RuleType::Group, _) | Setting::GroupReplacement(layer) => {
            encode(&wire::ReplaceRuleGroupsRequest {
                scope: Some(scope_to_wire(layer)),
                ..Default::default()
            })
        }
        Setting::Rule(layer, RuleType::Attribute, name) => match &step.previous {
            Some(Value::Rule { definition, .. }) => encode(&wire::UpdateAttributeRuleRequest {
                scope: Some(scope_to_wire(layer)),
                definition: definition.clone(),
                change: None,
            }),
            _ => encode(&wire::DeleteAttributeRuleRequest {
                scope: Some(scope_to_wire(layer)),
                name: name.clone(),
                change: None,
            }),
        },
        Setting::Exemption(layer, name) => encode(&wire::CreateExemptionRequest {
            scope: Some(scope_to_wire(layer)),
            name: name.clone(),
            change: None,
        }),
        Setting::SamplingPolicy(tenant, ..) => encode(&wire::UpdatePolicyRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::AccessPolicy(_) => encode(&wire::UpdateAccessPolicyRequest::default()),
        Setting::Token(name) => encode(&wire::DeleteTokenRequest {
            name: name.to_string(),
            change: None,
        }),
        Setting::Issuer(_) => encode(&wire::UpdateOidcIssuerRequest::default()),
        Setting::Licence(_) => encode(&wire::AddLicenceRequest::default()),
        Setting::RateCard(_) | Setting::Prices(..) => {
            encode(&wire::UpdateRateCardRequest::default())
        }
        Setting::Terms(tenant, _) => encode(&wire::SetTermsRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::Credit(tenant, _) => encode(&wire::VoidCreditRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::Commitment(tenant, _) => encode(&wire::VoidCommitmentRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::Adjustment(tenant, _) => encode(&wire::CorrectEntryRequest {
            tenant: tenant.to_string(),
            ..Default::default()
        }),
        Setting::Ring(_) => encode(&wire::UpdateRingRequest::default()),
        Setting::Draining(_) => encode(&wire::DrainNodeRequest::default()),
    }
}

fn encode<R: MethodRequest>(request: &R) -> (AdminMethod, Bytes) {
    let message = request.encode_to_vec();
    let mut frame = BytesMut::new();
    frame.put_u8(0);
    frame.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    frame.put_slice(&message);
    (R::METHOD, frame.freeze())
}
