//! API handlers for tokens. A new token's secret is generated here, and is returned only in the response to the
//! request that creates the token.

use takt_domain::State;
use takt_domain::access::{Command, Name, NewToken, Rejection, Token};
use takt_model::UnixNano;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use super::name;
use crate::auth::fresh_secret;
use crate::call::{Call, Methods};
use crate::page::Page;
use crate::refusal::{found, gone_since};
use crate::request::optional;

pub(super) fn methods(methods: &mut Methods) {
    methods.on(create);
    methods.on(|call, request: wire::GetTokenRequest| async move {
        let name = name(&request.name)?;
        let state = call.read().await?;
        let token = found(find(&state, &name), Rejection::TokenUnknown(name))?;
        Ok(wire::GetTokenResponse { token })
    });
    methods.on(|call, request: wire::ListTokensRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, Name::new)?;
        let only = optional(&request.policy, name)?;
        let state = call.read().await?;
        let rows = state.access.tokens().range(page.range());
        let rows = rows
            .filter(|(_, token)| only.is_none() || only.as_ref() == Some(&token.spec.policy))
            .map(|(name, token)| (name.clone(), to_wire(name, token)));
        let (tokens, next_page_token) = page.cut(rows);
        Ok(wire::ListTokensResponse {
            tokens,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::RevokeTokenRequest| async move {
        let name = name(&request.name)?;
        let command = Command::RevokeToken {
            name: name.clone(),
            reason: request.reason,
            if_match: call.if_match(),
        };
        let (outcome, token) = call.change_one(command, |state| find(state, &name)).await?;
        Ok(wire::RevokeTokenResponse { outcome, token })
    });
    methods.on(|call, request: wire::DeleteTokenRequest| async move {
        let command = Command::DeleteToken {
            name: name(&request.name)?,
            if_match: call.if_match(),
        };
        let outcome = call.change(command).await?.outcome;
        Ok(wire::DeleteTokenResponse { outcome })
    });
}

async fn create(
    call: Call,
    request: wire::CreateTokenRequest,
) -> Result<wire::CreateTokenResponse, Status> {
    let secret = fresh_secret().map_err(|error| error.status())?;
    let new = NewToken {
        name: name(&request.name)?,
        display_name: request.display_name,
        policy: name(&request.policy)?,
        hash: secret.hash(),
        prefix: secret.prefix().to_owned(),
        expires_at: request.expires_at.map(UnixNano),
    };
    let (name, hash) = (new.name.clone(), new.hash);
    let mut changed = call
        .unversioned()?
        .change(Command::CreateToken(new))
        .await?;
    let is_ours = |state: &State| {
        let token = state.access.tokens().get(&name);
        token.is_some_and(|token| token.spec.hash == hash)
    };
    if changed.repeated && !call.dry_run && !is_ours(&changed.state) {
        // A retry means that the client missed the first response. Only the hash of that secret is stored, so issue a
        // new secret.
        let renew = Command::RenewSecret {
            name: name.clone(),
            made_by: call.command,
            hash,
            prefix: secret.prefix().to_owned(),
        };
        changed.state = call.follow_up(renew).await?.state;
    }
    let secret = if is_ours(&changed.state) && !call.dry_run {
        secret.reveal().to_owned()
    } else {
        String::new()
    };
    let token = find(&changed.state, &name);
    if changed.repeated && token.is_none() {
        return Err(gone_since());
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
