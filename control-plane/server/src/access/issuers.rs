//! API handlers for OIDC issuers.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::access::{AccessError, Command, Issuer, Name};

use super::{parse, parse_name};
use crate::call::HandlerRegistry;
use crate::errors::require_found;
use crate::page::PageRequest;

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::CreateOidcIssuerRequest| async move {
        let name = parse_name(&request.name)?;
        let command = Command::CreateIssuer {
            name: name.clone(),
            spec: parse::parse_issuer_spec(request.spec)?,
        };
        let (outcome, oidc_issuer) = call
            .execute_create(command, |state| find(state, &name))
            .await?;
        Ok(wire::CreateOidcIssuerResponse {
            outcome,
            oidc_issuer,
        })
    });
    methods.add_unary(|call, request: wire::GetOidcIssuerRequest| async move {
        let name = parse_name(&request.name)?;
        let state = call.read_state().await?;
        let oidc_issuer = require_found(find(&state, &name), AccessError::IssuerUnknown(name))?;
        Ok(wire::GetOidcIssuerResponse { oidc_issuer })
    });
    methods.add_unary(|call, request: wire::ListOidcIssuersRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, Name::new)?;
        let state = call.read_state().await?;
        let rows = state.access.issuers().range(page.key_range());
        let rows = rows.map(|(name, issuer)| (name.clone(), to_wire(name, issuer)));
        let (oidc_issuers, next_page_token) = page.take_page(rows);
        Ok(wire::ListOidcIssuersResponse {
            oidc_issuers,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::UpdateOidcIssuerRequest| async move {
        let name = parse_name(&request.name)?;
        let command = Command::UpdateIssuer {
            name: name.clone(),
            spec: parse::parse_issuer_spec(request.spec)?,
            if_match: call.expected_version(),
        };
        let (outcome, oidc_issuer) = call
            .execute_and_get(command, |state| find(state, &name))
            .await?;
        Ok(wire::UpdateOidcIssuerResponse {
            outcome,
            oidc_issuer,
        })
    });
    methods.add_unary(|call, request: wire::DeleteOidcIssuerRequest| async move {
        let command = Command::DeleteIssuer {
            name: parse_name(&request.name)?,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::DeleteOidcIssuerResponse { outcome })
    });
}

/// Looks up an issuer and converts it to its API message.
pub(crate) fn find(state: &State, name: &Name) -> Option<wire::OidcIssuer> {
    let issuer = state.access.issuers().get(name)?;
    Some(to_wire(name, issuer))
}

pub(crate) fn to_wire(name: &Name, issuer: &Issuer) -> wire::OidcIssuer {
    let spec = &issuer.spec;
    let mappings = spec.mappings.iter().map(|mapping| wire::ClaimMapping {
        claim: mapping.claim.clone(),
        pattern: mapping.pattern.clone(),
        policy: mapping
            .policy
            .as_ref()
            .map(Name::to_string)
            .unwrap_or_default(),
    });
    let algorithms = spec.algorithms.iter();
    wire::OidcIssuer {
        name: name.to_string(),
        spec: Some(wire::OidcIssuerSpec {
            display_name: spec.display_name.clone(),
            issuer: spec.issuer.clone(),
            audiences: spec.audiences.iter().cloned().collect(),
            jwks_url: spec.jwks_url.clone(),
            algorithms: algorithms
                .map(|algorithm| algorithm.name().to_owned())
                .collect(),
            required: spec.required.clone(),
            mappings: mappings.collect(),
            max_age_seconds: spec.max_age_seconds,
            inactive: spec.inactive,
        }),
        created_at: issuer.created_at.0,
        version: issuer.version.0,
    }
}
