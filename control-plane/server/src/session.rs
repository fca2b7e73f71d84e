//! API handlers for `WhoAmI` and for signing in with OIDC.

use std::collections::BTreeSet;
use std::future::ready;

use takt_domain::access::{IssuerSpec, Name};
use takt_domain::{State, access};
use takt_kit::{Code, Reject};
use takt_model::TenantId;
use takt_oidc::{AuthorizationCode, NotTraded};
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::auth::{Domain, Guard};
use crate::call::{Call, Methods};
use crate::refusal::{invalid_field, rejected};

pub(crate) fn methods(methods: &mut Methods, guard: Guard) {
    let known = guard.clone();
    methods.on(move |call, _: wire::WhoAmIRequest| ready(who(&known, &call)));
    let offered = guard.clone();
    methods.on(move |call, _: wire::ListSignInsRequest| {
        let guard = offered.clone();
        async move {
            let state = call.shared.log.state();
            let mut sign_ins = Vec::new();
            for (name, client) in guard.sign_ins().clients() {
                let Ok(spec) = issuer(&state, name) else {
                    continue;
                };
                // Omit providers that do not respond.
                if let Some(provider) = guard.sign_ins().provider(&spec.issuer).await {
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
    methods.on(move |call, request: wire::ExchangeCodeRequest| {
        let guard = guard.clone();
        async move {
            let state = call.shared.log.state();
            let spec = issuer(&state, &request.issuer)?;
            let code = AuthorizationCode {
                code: &request.code,
                verifier: &request.code_verifier,
                redirect_uri: &request.redirect_uri,
            };
            let traded = guard.sign_ins().trade(&request.issuer, &spec.issuer, code);
            let token = traded.await.map_err(|error| not_traded(&error))?;
            Ok(wire::ExchangeCodeResponse { token })
        }
    });
}

/// Describes the caller and its permissions. The response is empty for an internal request, which has no caller.
fn who(guard: &Guard, call: &Call) -> Result<wire::WhoAmIResponse, Status> {
    let Some(caller) = &call.caller else {
        return Ok(wire::WhoAmIResponse::default());
    };
    let mut tenants = Vec::new();
    if caller
        .grants
        .iter()
        .any(|grant| grant.domain == Domain::EveryTenant)
    {
        let any = TenantId::single();
        tenants.push((String::new(), guard.rights(caller, Some(&any))?));
    }
    let own: BTreeSet<_> = caller.tenants().collect();
    for tenant in own {
        tenants.push((tenant.to_string(), guard.rights(caller, Some(tenant))?));
    }
    let tenants = tenants.into_iter();
    Ok(wire::WhoAmIResponse {
        principal: caller.principal.to_string(),
        may: guard.rights(caller, None)?,
        tenants: tenants
            .map(|(tenant, may)| wire::TenantRights { tenant, may })
            .collect(),
        only_tenant: match call.shared.multitenancy {
            true => String::new(),
            false => TenantId::SINGLE.to_owned(),
        },
    })
}

/// Returns the spec of an issuer. Fails if the issuer is unknown or inactive.
fn issuer<'a>(state: &'a State, name: &str) -> Result<&'a IssuerSpec, Status> {
    let name = Name::new(name).map_err(|error| invalid_field("issuer", "NAME_INVALID", error))?;
    let issuer = state
        .access
        .issuers()
        .get(&name)
        .map(|issuer| &*issuer.spec);
    issuer
        .filter(|spec| !spec.inactive)
        .ok_or_else(|| rejected(&access::Rejection::IssuerUnknown(name).into()))
}

fn not_traded(error: &NotTraded) -> Status {
    let (code, reason) = match error {
        NotTraded::Busy => (Code::Exhausted, "SIGN_INS_TOO_MANY"),
        NotTraded::Silent | NotTraded::Outage(_) => (Code::Unavailable, "ISSUER_SILENT"),
        NotTraded::Refused(_)
        | NotTraded::Tokenless
        | NotTraded::NoClient
        | NotTraded::NotFromConsole
        | NotTraded::Unencrypted => (Code::Unauthenticated, "CODE_REFUSED"),
    };
    let advice = match error {
        NotTraded::NoClient | NotTraded::Unencrypted => "contact an administrator",
        _ => "sign in again",
    };
    tracing::info!(error = error as &dyn std::error::Error, "sign-in failed");
    Reject::new(code, reason, format!("{error}: {advice}")).status()
}
