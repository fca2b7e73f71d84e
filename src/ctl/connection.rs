//! Connection options of the operator commands: the server's address and the caller's credentials.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use reqwest::header::{AUTHORIZATION, HeaderMap};

use super::call::{AdminClient, TlsPems};
use crate::input::encoding::read_file_or_stdin;

const ENDPOINT: &str = "http://127.0.0.1:3200";
/// Default path of the server's admin token.
const ADMIN_TOKEN: &str = "takt-data/control/admin.token";
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

// No doc comment here, because clap would use it as the help text of the commands.
#[derive(Debug, Clone, clap::Args)]
#[group(skip)]
pub(crate) struct ConnectionArgs {
    #[arg(long, global = true, env = "TAKT_ENDPOINT", value_name = "URL")]
    #[arg(hide_env_values = true)]
    #[arg(help = format!("Server address; defaults to {ENDPOINT}"))]
    pub(crate) endpoint: Option<String>,
    /// File that contains the access token. By default, admin API calls use the admin token of a server started in this directory
    #[arg(long, global = true, env = "TAKT_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<String>,
    /// CA certificate (PEM) used to verify the server's certificate
    #[arg(long, global = true, env = "TAKT_CA", value_name = "FILE")]
    ca: Option<String>,
    /// Client certificate (PEM) for mutual TLS
    #[arg(long, global = true, env = "TAKT_CERT", value_name = "FILE")]
    #[arg(requires = "key")]
    cert: Option<String>,
    /// Private key (PEM) of the client certificate
    #[arg(long, global = true, env = "TAKT_KEY", value_name = "FILE")]
    #[arg(requires = "cert")]
    key: Option<String>,
}

/// An HTTP client for a process's operational endpoints: `/ready`, `/metrics` and `/status`.
pub(crate) struct StatusPageClient(reqwest::Client);

impl ConnectionArgs {
    pub(crate) fn endpoint(&self) -> &str {
        self.endpoint.as_deref().unwrap_or(ENDPOINT)
    }

    /// Creates a client for the admin API.
    ///
    /// # Errors
    /// Fails if the address, the token file or a TLS file is unusable.
    pub(crate) fn admin_client(&self) -> Result<AdminClient> {
        ensure_no_credentials(self.endpoint())?;
        let tls = self.read_tls_files()?;
        let token = match read_optional_file(&self.token_file)? {
            Some(token) => Some(token),
            None if tls.identity.is_none() && is_loopback(self.endpoint()) => local_admin_token()?,
            None => None,
        };
        AdminClient::new(self.endpoint(), token.as_deref(), tls)
    }

    /// Creates a client for `/ready`, `/metrics` and `/status`. Does not look for the admin token, which has no access
    /// to those endpoints.
    ///
    /// # Errors
    /// Fails if the token file or a TLS file is unusable.
    pub(crate) fn status_client(&self) -> Result<StatusPageClient> {
        let mut client = crate::send::http_client_builder(self.ca.as_ref().map(AsRef::as_ref))?;
        if let Some((certificate, key)) = self.read_tls_files()?.identity {
            let pem = format!("{certificate}\n{key}");
            client = client.identity(reqwest::Identity::from_pem(pem.as_bytes())?);
        }
        if let Some(token) = read_optional_file(&self.token_file)? {
            let bearer = format!("Bearer {}", token.trim()).parse();
            let bearer = bearer
                .context("the token contains characters that are not allowed in an HTTP header")?;
            client = client.default_headers(HeaderMap::from_iter([(AUTHORIZATION, bearer)]));
        }
        Ok(StatusPageClient(client.timeout(STATUS_TIMEOUT).build()?))
    }

    fn read_tls_files(&self) -> Result<TlsPems> {
        Ok(TlsPems {
            ca: read_optional_file(&self.ca)?,
            identity: read_optional_file(&self.cert)?.zip(read_optional_file(&self.key)?),
        })
    }
}

impl StatusPageClient {
    /// Sends a GET request for `path` to the server at `endpoint`. Returns the response, whatever its status.
    ///
    /// # Errors
    /// Fails if the URL contains credentials or the server does not respond.
    pub(crate) async fn get(&self, endpoint: &str, path: &str) -> Result<reqwest::Response> {
        ensure_no_credentials(endpoint)?;
        let url = format!("{}{path}", endpoint.trim_end_matches('/'));
        let response = self.0.get(url).send().await;
        response.map_err(|error| {
            anyhow::anyhow!(
                "cannot reach `{endpoint}`: {}",
                takt_kit::root_cause(&error)
            )
        })
    }

    /// Fetches `path` from the server at `endpoint`, and returns the response body as text.
    ///
    /// # Errors
    /// Fails if the request fails or the response has an error status.
    pub(crate) async fn get_text(&self, endpoint: &str, path: &str) -> Result<String> {
        let response = self.get(endpoint, path).await?;
        let (status, text) = (response.status(), response.text().await?);
        let reason =
            crate::terminal::escape_for_terminal(text.lines().next().unwrap_or_default(), "");
        let advice = match status.as_u16() {
            401 | 403 => {
                "\nPass `--token-file` with a token that has `control:read` (docs/access.md); the admin token cannot access this endpoint"
            }
            _ => "",
        };
        ensure!(
            status.is_success(),
            "`{endpoint}{path}` returned {status}: {reason}{advice}"
        );
        Ok(text)
    }
}

/// Rejects a URL that contains a user name or password, because commands print URLs in their messages.
///
/// # Errors
/// Fails if the URL contains `@`, which marks a user name or password.
pub(crate) fn ensure_no_credentials(url: &str) -> Result<()> {
    ensure!(
        !url.contains('@'),
        "the URL must not contain credentials: pass them as a token or a header, see `--help`"
    );
    Ok(())
}

fn read_optional_file(file: &Option<String>) -> Result<Option<String>> {
    file.as_deref().map(read_file_or_stdin).transpose()
}

/// Whether the endpoint is on this machine. An automatically found admin token is sent only to such endpoints.
fn is_loopback(endpoint: &str) -> bool {
    let uri: Option<http::Uri> = endpoint.parse().ok();
    let host = uri.as_ref().and_then(http::Uri::host).unwrap_or_default();
    ["127.0.0.1", "[::1]", "localhost"].contains(&host)
}

/// Reads the admin token of a server that was started in this directory with default settings, if there is one.
fn local_admin_token() -> Result<Option<String>> {
    match std::fs::read_to_string(ADMIN_TOKEN) {
        Ok(token) => Ok(Some(token)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read `{ADMIN_TOKEN}`")),
    }
}
