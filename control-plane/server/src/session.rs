//! API handlers for `WhoAmI` and for signing in with OIDC.

use std::collections::BTreeSet;
use std::future::ready;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::{IssuerSpec, Name, TeamLead};
use takt_domain::{State, access};
use takt_kit::{ApiError, ErrorCode};
use takt_model::TenantId;
use takt_oidc::{AuthorizationCode, CodeExchangeError};
use tonic::Status;

use crate::auth::{AuthGuard, GrantExtent};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{command_rejection_status, invalid_field};

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, guard: AuthGuard) {
    let known = guard.clone();
    methods.add_unary(move |call, _: wire::WhoAmIRequest| ready(who_am_i(&known, &call)));
    let offered = guard.clone();
    methods.add_unary(move |call, _: wire::ListSignInsRequest| {
        let guard = offered.clone();
        async move {
            let state = call.shared.log.local_state();
            let mut sign_ins = Vec::new();
            for (name, client) in guard.sign_in_flow().clients() {
                let Ok(spec) = require_active_issuer(&state, name) else {
                    continue;
                };
                // Omit providers that do not respond.
                if let Some(provider) = guard.sign_in_flow().provider_metadata(&spec.issuer).await {
                    sign_ins.push(wire::SignIn {
                        issuer: name.clone(),
                        display_name: spec.display_name.clone(),
                        authorization_endpoint: provider.authorization_url(client),
                        client_id: client.id.clone(),
                    });
                }
            }
            Ok(wire::ListSignInsResponse { sign_ins })
        }
    });
    methods.add_unary(move |call, request: wire::ExchangeCodeRequest| {
        let guard = guard.clone();
        async move {
            let state = call.shared.log.local_state();
            let spec = require_active_issuer(&state, &request.issuer)?;
            let code = AuthorizationCode {
                code: &request.code,
                verifier: &request.code_verifier,
                redirect_uri: &request.redirect_uri,
            };
            let traded = guard
                .sign_in_flow()
                .exchange_code(&request.issuer, &spec.issuer, code);
            let token = traded.await.map_err(|error| code_exchange_status(&error))?;
            Ok(wire::ExchangeCodeResponse { token })
        }
    });
}

/// Describes the caller and its permissions. The response is empty for an internal request, which has no caller.
fn who_am_i(guard: &AuthGuard, call: &AdminCallContext) -> Result<wire::WhoAmIResponse, Status> {
    let Some(caller) = &call.caller else {
        return Ok(wire::WhoAmIResponse::default());
    };
    let mut tenants = Vec::new();
    if caller
        .grants
        .iter()
        .any(|grant| grant.domain == GrantExtent::EveryTenant)
    {
        let any = TenantId::for_single_tenant_mode();
        let may = guard.list_permissions(&caller.without_restrictions(), Some(&any))?;
        tenants.push((String::new(), may));
    }
    let own: BTreeSet<_> = caller.tenants().collect();
    for tenant in own {
        tenants.push((
            tenant.to_string(),
            guard.list_permissions(caller, Some(tenant))?,
        ));
    }
    let tenants = tenants.into_iter();
    let max_token_expiry = caller.lead.as_ref().and_then(TeamLead::max_token_expiry);
    Ok(wire::WhoAmIResponse {
        principal: caller.principal.to_string(),
        may: guard.list_permissions(caller, None)?,
        tenants: tenants
            .map(|(tenant, may)| wire::TenantRights { tenant, may })
            .collect(),
        only_tenant: match call.shared.multitenancy {
            true => String::new(),
            false => TenantId::SINGLE.to_owned(),
        },
        max_token_expiry: max_token_expiry.map(|end| end.0),
    })
}

/// Returns the spec of an issuer. Fails if the issuer is unknown or inactive.
fn require_active_issuer<'a>(state: &'a State, name: &str) -> Result<&'a IssuerSpec, Status> {
    let name = Name::new(name).map_err(|error| invalid_field("issuer", "NAME_INVALID", error))?;
    let issuer = state
        .access
        .issuers()
        .get(&name)
        .map(|issuer| &*issuer.spec);
    issuer
        .filter(|spec| !spec.inactive)
        .ok_or_else(|| command_rejection_status(&access::AccessError::IssuerUnknown(name).into()))
}

fn code_exchange_status(error: &CodeExchangeError) -> Status {
    let (code, reason) = match error {
        CodeExchangeError::Busy => (ErrorCode::Exhausted, "SIGN_INS_TOO_MANY"),
        CodeExchangeError::NoEndpoints | CodeExchangeError::Outage(_) => {
            (ErrorCode::Unavailable, "ISSUER_SILENT")
        }
        CodeExchangeError::Rejected(_)
        | CodeExchangeError::NoIdToken
        | CodeExchangeError::NoClient
        | CodeExchangeError::NotFromConsole
        | CodeExchangeError::Unencrypted => (ErrorCode::Unauthenticated, "CODE_REFUSED"),
    };
    let advice = match error {
        CodeExchangeError::NoClient | CodeExchangeError::Unencrypted => "contact an administrator",
        _ => "sign in again",
    };
    tracing::info!(error = error as &dyn std::error::Error, "sign-in failed");
    ApiError::new(code, reason, format!("{error}: {advice}")).to_grpc_status()
}
