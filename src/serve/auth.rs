//! Authentication settings of the control plane, including the initial admin token.

use std::fs;
use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use takt_gateway::AuthMode;
use takt_kit::SettingsFreshness;
use takt_policy::secret::TokenHash;
use takt_server::auth::{AdminToken, Settings, TokenSecret};

use super::reload::FileReloader;
use crate::config::{self, LogFormat};

/// Builds the settings, and loads or creates the admin token.
pub(super) fn build_auth_settings(
    settings: &config::Settings,
    reloader: &FileReloader,
    freshness: SettingsFreshness,
) -> Result<Settings> {
    let auth = &settings.control.auth;
    let file = settings.control.admin_token_file.clone();
    let tls = settings.server.tls.as_ref();
    let requests_client_certs = tls.is_some_and(|tls| tls.client_authority.is_some());

    let (admin, fresh) = AdminToken::open(&file)?;
    if let Some(secret) = fresh {
        announce_admin_token(settings, &secret);
    }
    let token = admin.clone();
    reloader.watch(
        "control.auth.admin_token_file",
        admin.current_hash(),
        move || read_token_hash(&file),
        move |hash| {
            token.replace(*hash);
            Ok(())
        },
    );
    if let Some(role) = auth.anonymous {
        tracing::warn!(
            role = role.name(),
            "`control.auth.anonymous` is set: anyone who can reach the port can call the control plane without credentials"
        );
    }
    if !auth.certificates.is_empty() && !requests_client_certs {
        tracing::warn!(
            "`control.auth.certificates` has no effect because client certificates are not requested; set `server.tls.client_ca_file`"
        );
    }
    Ok(Settings {
        admin: Some(admin),
        are_traces_public: settings.gateway.auth == AuthMode::Off,
        freshness,
        ..auth.clone()
    })
}

fn read_token_hash(path: &Path) -> Result<TokenHash> {
    let file = path.display();
    let text = fs::read_to_string(path).with_context(|| format!("cannot read `{file}`"))?;
    let secret = TokenSecret::parse(text.trim());
    let secret = secret.with_context(|| format!("`{file}` does not contain a token; use a secret that `takt ctl token create` has printed"))?;
    Ok(secret.hash())
}

/// Whether a person reads standard error, and no log records it. A container's terminal is logged. There, Takt is the
/// first process, or writes JSON as the image does by default.
fn is_private_terminal(is_terminal: bool, process_id: u32, log_format: LogFormat) -> bool {
    is_terminal && process_id != 1 && log_format == LogFormat::Text
}

/// Says where a new admin token is saved. Only a private terminal also gets the token.
fn announce_admin_token(settings: &config::Settings, secret: &TokenSecret) {
    let file = settings.control.admin_token_file.display();
    let is_terminal = std::io::stderr().is_terminal();
    if !is_private_terminal(
        is_terminal,
        std::process::id(),
        settings.telemetry.log_format,
    ) {
        tracing::info!(%file, "created the admin token; pass its file to `takt ctl --token-file`");
        return;
    }
    // `eprintln!` would panic if the terminal has closed.
    let _unwritten = writeln!(
        std::io::stderr(),
        "Created the admin token for this control plane. It is shown only once, and is saved in `{file}`:\n\n  {}\n\nUse it with `takt ctl --token-file {file} …`. It gives access to the control plane, but not to traces or metrics.\n",
        secret.reveal()
    );
}

#[cfg(test)]
mod tests {
    use super::{LogFormat, is_private_terminal};

    #[test]
    fn the_admin_token_is_not_shown_in_a_log_or_in_a_container() {
        assert!(is_private_terminal(true, 4711, LogFormat::Text));

        assert!(!is_private_terminal(false, 4711, LogFormat::Text));
        assert!(!is_private_terminal(true, 1, LogFormat::Text));
        assert!(!is_private_terminal(true, 4711, LogFormat::Json));
    }
}
