//! The client for Azure Blob Storage, and the choice of its identity.

use std::path::Path;

use object_store::azure::{MicrosoftAzure, MicrosoftAzureBuilder, authority_hosts, split_sas};
use object_store::client::HttpConnector;

use super::ca_file::CaFileConnector;
use super::credentials::CloudIdentity;
use super::network::{self, check_header, check_url};
use super::refresh::with_background_refresh;
use super::{Azure, Environment, Settings, read_file};
use crate::Error;

/// An Azure client builder with credentials configured, and the identity that they belong to.
type AuthenticatedAzureBuilder = Result<(MicrosoftAzureBuilder, CloudIdentity), Error>;

const CLIENT_ID: &str = "AZURE_CLIENT_ID";
/// The environment variables in which the Azure CLI and other tools expect the account key or a shared access signature (SAS).
const ACCOUNT_KEY: [&str; 4] = [
    "AZURE_STORAGE_KEY",
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_MASTER_KEY",
];
const SAS_TOKEN: [&str; 2] = ["AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY"];
/// The endpoint that the client uses by default for a managed identity.
pub(super) const METADATA_ENDPOINT: &str = "http://169.254.169.254";

/// Builds the Azure client, and returns it with a description of the identity that it uses.
pub(super) fn build_client(
    azure: &Azure,
    settings: &Settings,
    connector: impl HttpConnector,
) -> Result<(MicrosoftAzure, String), Error> {
    check_header(&azure.storage_account_name, "the storage account name")?;
    let insecure = network::is_plain_http(azure.endpoint.as_deref());
    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(&azure.storage_account_name)
        .with_container_name(&azure.container_name)
        .with_retry(network::retry_config(settings))
        .with_client_options(network::client_options(settings, insecure))
        .with_http_connector(CaFileConnector::new(connector, settings, None)?);
    if let Some(endpoint) = &azure.endpoint {
        builder = builder.with_endpoint(network::endpoint_url(endpoint, insecure));
    }
    let environment = &settings.environment;
    let (mut builder, identity) = match (&azure.storage_account_key, &azure.user_assigned_id) {
        (Some(key), _) => {
            let identity = "the account key in `storage.azure.storage_account_key`";
            (
                builder.with_access_key(key.reveal()),
                CloudIdentity::from_static_key(identity),
            )
        }
        (None, Some(id)) => use_managed_identity(builder, environment, Some(id.as_str()))?,
        (None, None) => from_environment(builder, environment)?,
    };
    if let Some(url) = &identity.token_url {
        let unchecked = builder.clone().build().map_err(Error::Open)?;
        builder = builder.with_credentials(with_background_refresh(unchecked.credentials(), url));
    }
    Ok((builder.build().map_err(Error::Open)?, identity.description))
}

/// Selects the account key or a SAS token, or else an identity in the order of the Azure SDKs.
fn from_environment(
    builder: MicrosoftAzureBuilder,
    environment: &Environment,
) -> AuthenticatedAzureBuilder {
    if let Some((name, key)) = environment.first_entry(&ACCOUNT_KEY) {
        let identity = CloudIdentity::from_static_key(format!("the account key in `{name}`"));
        return Ok((builder.with_access_key(key), identity));
    }
    if let Some((name, token)) = environment.first_entry(&SAS_TOKEN) {
        let invalid = |_| Error::Setup(format!("`{name}` is not a valid SAS token"));
        let builder = builder.with_sas_authorization(split_sas(token).map_err(invalid)?);
        return Ok((
            builder,
            CloudIdentity::from_static_key(format!("the SAS token in `{name}`")),
        ));
    }
    if let Some(secret) = environment.get("AZURE_CLIENT_SECRET") {
        let builder = builder.with_client_secret(secret);
        return use_app_identity(builder, environment, "a client secret");
    }
    environment.reject_if_set(&["AZURE_CLIENT_CERTIFICATE_PATH"], "a client certificate")?;
    environment.reject_if_set(&["AZURE_USERNAME"], "sign-in with a password")?;
    if let Some(file) = environment.get("AZURE_FEDERATED_TOKEN_FILE") {
        read_file(Path::new(file), "the workload identity token")?;
        let builder = builder.with_federated_token_file(file);
        return use_app_identity(builder, environment, "workload identity");
    }
    environment.reject_if_set(&["AZURE_STORAGE_CONNECTION_STRING"], "a connection string")?;
    use_managed_identity(builder, environment, environment.get(CLIENT_ID))
}

/// Configures the client ID, tenant and authority for signing in to Microsoft Entra ID. `method` names the credential in messages.
fn use_app_identity(
    builder: MicrosoftAzureBuilder,
    environment: &Environment,
    method: &str,
) -> AuthenticatedAzureBuilder {
    let client = environment.require(CLIENT_ID, method)?;
    let tenant = environment.require("AZURE_TENANT_ID", method)?;
    let host = environment.get("AZURE_AUTHORITY_HOST");
    // Remove the trailing slash that AKS sets, because the client appends its own.
    let host = host.unwrap_or(authority_hosts::AZURE_PUBLIC_CLOUD);
    let host = network::endpoint_url(host.trim_end_matches('/'), false);
    let origin = "`AZURE_AUTHORITY_HOST` and `AZURE_TENANT_ID`";
    check_url(&format!("{host}/{tenant}"), origin)?;
    let builder = builder
        .with_client_id(client)
        .with_tenant_id(tenant)
        .with_authority_host(&host);
    let identity = format!("the client `{client}` of tenant `{tenant}`, through {method}");
    Ok((builder, CloudIdentity::from_token_endpoint(&host, identity)))
}

fn use_managed_identity(
    mut builder: MicrosoftAzureBuilder,
    environment: &Environment,
    client: Option<&str>,
) -> AuthenticatedAzureBuilder {
    let of_service_fabric = ["IDENTITY_SERVER_THUMBPRINT"];
    environment.reject_if_set(&of_service_fabric, "the managed identity of Service Fabric")?;
    let has_header = environment.get("IDENTITY_HEADER").is_some();
    let endpoint = environment.get("IDENTITY_ENDPOINT");
    match endpoint {
        // App Service and Container Apps set both variables. The client reads `IDENTITY_HEADER` itself.
        Some(url) if has_header => {
            check_url(url, "`IDENTITY_ENDPOINT`")?;
            builder = builder.with_msi_endpoint(url);
        }
        _ => environment.reject_if_set(
            &["IDENTITY_ENDPOINT", "MSI_ENDPOINT"],
            "the managed identity of Azure Arc, Cloud Shell or Azure ML",
        )?,
    }
    let (builder, identity) = match client {
        Some(client) => (
            builder.with_client_id(client),
            format!("the user-assigned managed identity `{client}`"),
        ),
        None => (builder, "the machine's managed identity".to_owned()),
    };
    let url = endpoint.unwrap_or(METADATA_ENDPOINT);
    Ok((builder, CloudIdentity::from_token_endpoint(url, identity)))
}
