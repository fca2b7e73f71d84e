//! API handlers for tokens. A new token's secret is generated here, and is returned only in the response to the
//! request that creates the token.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::access::{AccessError, Command, Name, NewToken, Token};
use takt_kit::token_use::FIRST_USE_DELAY;
use takt_model::UnixNano;
use tonic::Status;

use super::{find_visible_policy, find_visible_token, parse_name};
use crate::auth::generate_secret;
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{require_found, resource_gone_error};
use crate::page::PageRequest;
use crate::request::parse_optional;

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(create);
    methods.add_unary(|call, request: wire::GetTokenRequest| async move {
        let name = parse_name(&request.name)?;
        let state = call.read_state().await?;
        let token = find_visible_token(&state.access, call.lead.as_ref(), &name);
        let token = token.map(|token| to_wire(&name, token));
        let token = require_found(token, AccessError::TokenUnknown(name))?;
        Ok(wire::GetTokenResponse { token })
    });
    methods.add_unary(|call, request: wire::ListTokensRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, Name::new)?;
        let only = parse_optional(&request.policy, parse_name)?;
        let state = call.read_state().await?;
        let rows = state.access.tokens().range(page.key_range());
        let is_visible = |token: &Token| {
            find_visible_policy(&state.access, call.lead.as_ref(), &token.spec.policy).is_some()
        };
        let rows = rows
            .filter(|(_, token)| is_visible(token))
            .filter(|(_, token)| only.is_none() || only.as_ref() == Some(&token.spec.policy))
            .map(|(name, token)| (name.clone(), to_wire(name, token)));
        let (tokens, next_page_token) = page.take_page(rows);
        Ok(wire::ListTokensResponse {
            tokens,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::RevokeTokenRequest| async move {
        let name = parse_name(&request.name)?;
        let command = Command::RevokeToken {
            name: name.clone(),
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let (outcome, token) = call
            .execute_and_get(command, |state| find(state, &name))
            .await?;
        Ok(wire::RevokeTokenResponse { outcome, token })
    });
    methods.add_unary(|call, request: wire::DeleteTokenRequest| async move {
        let command = Command::DeleteToken {
            name: parse_name(&request.name)?,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::DeleteTokenResponse { outcome })
    });
}

async fn create(
    call: AdminCallContext,
    request: wire::CreateTokenRequest,
) -> Result<wire::CreateTokenResponse, Status> {
    let secret = generate_secret().map_err(|error| error.to_status())?;
    let new = NewToken {
        name: parse_name(&request.name)?,
        display_name: request.display_name,
        policy: parse_name(&request.policy)?,
        hash: secret.hash(),
        prefix: secret.prefix().to_owned(),
        expires_at: request.expires_at.map(UnixNano),
    };
    let (name, hash) = (new.name.clone(), new.hash);
    let mut changed = call
        .forbid_if_match()?
        .execute(Command::CreateToken(new))
        .await?;
    let is_ours = |state: &State| {
        let token = state.access.tokens().get(&name);
        token.is_some_and(|token| token.spec.hash == hash)
    };
    if changed.repeated && !call.dry_run && !is_ours(&changed.state) {
        // A retry means that the client missed the first response. Only the hash of the first secret is stored, so
        // issue a new secret. First let the other processes report a use that they could not report during an outage.
        if find(&changed.state, &name).is_some_and(|token| token.last_used_at.is_none()) {
            tokio::time::sleep(FIRST_USE_DELAY).await;
        }
        let renew = Command::RenewSecret {
            name: name.clone(),
            made_by: call.command,
            hash,
            prefix: secret.prefix().to_owned(),
        };
        changed.state = call.execute_follow_up(renew).await?.state;
    }
    let secret = if is_ours(&changed.state) && !call.dry_run {
        secret.reveal().to_owned()
    } else {
        String::new()
    };
    let token = find(&changed.state, &name);
    if changed.repeated && token.is_none() {
        return Err(resource_gone_error());
    }
    Ok(wire::CreateTokenResponse {
        token,
        outcome: changed.outcome,
        secret,
    })
}

/// Looks up a token and converts it to its API message.
pub(crate) fn find(state: &State, name: &Name) -> Option<wire::Token> {
    let token = state.access.tokens().get(name)?;
    Some(to_wire(name, token))
}

fn to_wire(name: &Name, token: &Token) -> wire::Token {
    let revoked = token.revoked.as_ref();
    wire::Token {
        name: name.to_string(),
        id: token.spec.id.hyphenated().to_string(),
        display_name: token.spec.display_name.clone(),
        policy: token.spec.policy.to_string(),
        prefix: token.spec.prefix.clone(),
        created_at: token.created_at.0,
        expires_at: token.spec.expires_at.map(|end| end.0),
        revoked_at: revoked.map(|revoked| revoked.at.0),
        revoke_reason: revoked
            .map(|revoked| revoked.reason.clone())
            .unwrap_or_default(),
        last_used_at: token.last_used.map(|day| day.start().0),
        version: token.version.0,
    }
}
