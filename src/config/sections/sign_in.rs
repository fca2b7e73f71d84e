//! `control.auth.sign_in` and `control.auth.sign_in_clients`: the console's OAuth client at each OIDC issuer.

use std::collections::BTreeMap;

use takt_model::Secret;
use takt_server::auth::OAuthClientConfig;

use crate::config::fields::SectionReader;
use crate::config::name_rules::{NameValueRules, RuleValue};

#[derive(Debug, Clone, PartialEq, Eq)]
struct ClientId(String);

impl RuleValue for ClientId {
    const UNIT: &'static str = "ISSUER=CLIENT ID, …";
    const EXAMPLE: &'static str = "corp=takt-console";

    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }

    fn print(&self) -> &str {
        &self.0
    }
}

/// Reads the console's OAuth clients from `sign_in` and `sign_in_clients`. Returns the clients by OIDC issuer name.
pub(super) fn read_clients(fields: &mut SectionReader<'_>) -> BTreeMap<String, OAuthClientConfig> {
    let public: NameValueRules<ClientId> = fields.value("sign_in", "", "Single sign-on for the console. Maps the name of each OIDC issuer (see `takt ctl oidc-issuer list`) to the console's public client ID at that issuer. The redirect URI is `/console/signed-in` on this server. For a client that needs a secret or other scopes, use `sign_in_clients` instead.");
    let doc = "The console's OAuth client at one OIDC issuer. The key is the issuer's name. See docs/access.md.";
    let mut clients =
        fields.named_sections("sign_in_clients", doc, |_, fields| read_client(fields));
    if let Some(twice) = public.0.iter().find(|it| clients.contains_key(&it.name)) {
        let name = &twice.name;
        let text = format!("the issuer `{name}` is also in `sign_in_clients`; remove it here");
        fields.reject_field("sign_in", text);
    }
    for rule in public.0 {
        let client = OAuthClientConfig {
            id: rule.value.0,
            ..OAuthClientConfig::default()
        };
        clients.insert(rule.name, client);
    }
    clients
}

fn read_client(fields: &mut SectionReader<'_>) -> OAuthClientConfig {
    let id: Option<String> = fields.optional_value(
        "client_id",
        "none; required",
        "The console's client ID. Also add it to the issuer's audiences.",
    );
    let secret: Option<Secret> = fields.optional_value(
        "client_secret",
        "none: a public client",
        "The client secret, such as `${CLIENT_SECRET}`. Takt sends it only to the issuer's token endpoint, and never to the browser.",
    );
    let scopes: Option<Vec<String>> = fields.optional_value(
        "scopes",
        "`openid, profile, email`",
        "OAuth scopes that the console requests. The list must include `openid`. Dex and Okta need `groups` to add the user's groups to the token.",
    );
    if id.is_none() {
        fields.reject_field(
            "client_id",
            "is required; set the console's client ID at this issuer",
        );
    }
    // OAuth separates scopes with spaces, so accept that form too.
    let scope = scopes.map(|scopes| scopes.join(" "));
    if let Some(scope) = &scope
        && !scope.split(' ').any(|name| name == "openid")
    {
        fields.reject_field(
            "scopes",
            "must include `openid`, or the issuer returns no ID token",
        );
    }
    OAuthClientConfig {
        id: id.unwrap_or_default(),
        secret,
        scope,
    }
}
