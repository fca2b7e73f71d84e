//! The client for Amazon S3 and compatible stores, and the choice of its identity.

use std::net::IpAddr;
use std::path::Path;

use http::{HeaderValue, Uri};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::client::HttpConnector;
use takt_model::Secret;

use super::ca_file::CaFileConnector;
use super::container::{ContainerAuthToken, TokenInjector};
use super::credentials::CloudIdentity;
use super::echoes::EchoMasker;
use super::network::{self, check_header, check_url};
use super::refresh::with_background_refresh;
use super::{Environment, S3, S3Encryption, Settings, read_file};
use crate::Error;

/// An S3 client builder with credentials configured, and the identity that they belong to.
type AuthenticatedS3Builder = Result<(AmazonS3Builder, CloudIdentity), Error>;

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET_KEY: &str = "AWS_SECRET_ACCESS_KEY";
const SESSION_TOKEN: &str = "AWS_SESSION_TOKEN";
const ROLE: &str = "AWS_ROLE_ARN";
const WEB_TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const TASK_PATH: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const CONTAINER_URL: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const CONTAINER_TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
const CONTAINER_TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
/// The credential endpoints that the client uses for an ECS task and, by default, for an EC2 instance.
const TASK_ENDPOINT: &str = "http://169.254.170.2";
const INSTANCE_ENDPOINT: &str = "http://169.254.169.254";

/// Builds the S3 client, and returns it with a description of the identity that it uses.
pub(super) fn build_client(
    s3: &S3,
    settings: &Settings,
    connector: impl HttpConnector,
) -> Result<(AmazonS3, String), Error> {
    let has_keys = s3.access_key.is_some() || s3.secret_key.is_some() || s3.session_token.is_some();
    // Ignore the environment if the configuration has keys, because its variables may be meant for another account or store.
    let empty = Environment::default();
    let environment = if has_keys {
        &empty
    } else {
        &settings.environment
    };
    let own_region = environment.first_value(&["AWS_REGION", "AWS_DEFAULT_REGION"]);
    let region = s3.region.as_deref().or(own_region).unwrap_or("us-east-1");
    check_header(region, "the region")?;
    let ca_bundle = environment.get("AWS_CA_BUNDLE").map(Path::new);
    let connector = CaFileConnector::new(connector, settings, ca_bundle)?;
    let is_path_style = uses_path_style(s3);
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&s3.bucket)
        .with_region(region)
        .with_virtual_hosted_style_request(!is_path_style)
        .with_retry(network::retry_config(settings))
        .with_client_options(network::client_options(settings, s3.insecure))
        .with_http_connector(connector.clone());
    if let Some(endpoint) = &s3.endpoint {
        let mut url = network::endpoint_url(endpoint, s3.insecure);
        check_url(&url, "`storage.s3.endpoint`")?;
        // The client does not add the bucket to the host name of a custom endpoint.
        if !is_path_style {
            url = url.replacen("://", &format!("://{}.", s3.bucket), 1);
        }
        check_url(&format!("{url}/{}", s3.bucket), "the bucket name")?;
        builder = builder.with_endpoint(url);
    } else {
        let url = match is_path_style {
            true => format!("https://s3.{region}.amazonaws.com/{}", s3.bucket),
            false => format!("https://{}.s3.{region}.amazonaws.com", s3.bucket),
        };
        check_url(&url, "the bucket name and the region")?;
    }
    let builder = match &s3.sse {
        None => builder,
        Some(S3Encryption::S3) => {
            let key = "aws_server_side_encryption".parse::<Key>();
            builder.with_config(key.map_err(Error::Open)?, "AES256")
        }
        Some(S3Encryption::Kms { key_id }) => builder.with_sse_kms_encryption(key_id),
    };
    let sts_region = own_region.unwrap_or(region);
    let (mut builder, identity) = match has_keys {
        true => use_configured_keys(builder, s3)?,
        false => from_environment(builder, environment, sts_region, connector.clone())?,
    };
    if let Some(url) = &identity.token_url {
        let unchecked = builder.clone().build().map_err(Error::Open)?;
        builder = builder.with_credentials(with_background_refresh(unchecked.credentials(), url));
    }
    // Restore the plain connector: `use_container_role` may have set one that would send its token to the bucket.
    let client = builder.with_http_connector(EchoMasker(connector)).build();
    Ok((client.map_err(Error::Open)?, identity.description))
}

/// Returns whether the bucket name goes in the URL's path instead of its host name. This is necessary for an IP address, which
/// has no subdomains, and for a bucket name with dots, which a wildcard certificate does not cover.
fn uses_path_style(s3: &S3) -> bool {
    let url = s3
        .endpoint
        .as_ref()
        .map(|it| network::endpoint_url(it, s3.insecure));
    let uri = url.as_ref().and_then(|url| url.parse::<Uri>().ok());
    let host = uri.as_ref().and_then(Uri::host).unwrap_or_default();
    s3.forcepathstyle
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || (s3.bucket.contains('.') && !network::is_plain_http(url.as_deref()))
}

fn use_configured_keys(builder: AmazonS3Builder, s3: &S3) -> AuthenticatedS3Builder {
    let (Some(id), Some(secret)) = (&s3.access_key, &s3.secret_key) else {
        let reason = "the credentials in `storage.s3` are incomplete; set both `access_key` and `secret_key`, or remove them and `session_token`";
        return Err(Error::Setup(reason.to_owned()));
    };
    let token = s3.session_token.as_ref().map(Secret::reveal);
    let builder = with_keys(builder, id.reveal(), secret.reveal(), token)?;
    let identity = "the access key in `storage.s3.access_key`";
    Ok((builder, CloudIdentity::from_static_key(identity)))
}

fn with_keys(
    builder: AmazonS3Builder,
    id: &str,
    secret: &str,
    token: Option<&str>,
) -> Result<AmazonS3Builder, Error> {
    check_header(id, "the AWS access key ID")?;
    check_header(token.unwrap_or_default(), "the AWS session token")?;
    let builder = builder.with_access_key_id(id);
    let builder = builder.with_secret_access_key(secret);
    Ok(match token {
        Some(token) => builder.with_token(token),
        None => builder,
    })
}

/// Selects an AWS identity from the environment variables, with the same precedence as the AWS SDKs.
fn from_environment(
    builder: AmazonS3Builder,
    environment: &Environment,
    sts_region: &str,
    connector: impl HttpConnector,
) -> AuthenticatedS3Builder {
    let has_any = |names: &[&str]| environment.first_value(names).is_some();
    if has_any(&[KEY_ID, SECRET_KEY, SESSION_TOKEN]) {
        let id = environment.require(KEY_ID, "an AWS access key")?;
        let secret = environment.require(SECRET_KEY, "an AWS access key")?;
        let builder = with_keys(builder, id, secret, environment.get(SESSION_TOKEN))?;
        return Ok((
            builder,
            CloudIdentity::from_static_key(format!("the access key in `{KEY_ID}`")),
        ));
    }
    if has_any(&[ROLE, WEB_TOKEN_FILE]) {
        return use_web_identity(builder, environment, sts_region);
    }
    let of_profiles = [
        "AWS_PROFILE",
        "AWS_SHARED_CREDENTIALS_FILE",
        "AWS_CONFIG_FILE",
    ];
    environment.reject_if_set(&of_profiles, "an AWS profile")?;
    if let Some(path) = environment.get(TASK_PATH) {
        // The client appends the path to the endpoint, so a value without the leading slash could change the host.
        if !path.starts_with('/') || path.parse::<Uri>().is_err() {
            let reason = format!("`{TASK_PATH}` must be a URL path that starts with `/`");
            return Err(Error::Setup(reason));
        }
        let builder = builder.with_config(Key::ContainerCredentialsRelativeUri, path);
        return Ok((
            builder,
            CloudIdentity::from_token_endpoint(TASK_ENDPOINT, "the ECS task role"),
        ));
    }
    if has_any(&[CONTAINER_URL, CONTAINER_TOKEN, CONTAINER_TOKEN_FILE]) {
        return use_container_role(builder, environment, connector);
    }
    use_instance_role(builder, environment)
}

fn use_web_identity(
    builder: AmazonS3Builder,
    environment: &Environment,
    region: &str,
) -> AuthenticatedS3Builder {
    let role = environment.require(ROLE, "web identity (IRSA)")?;
    let file = environment.require(WEB_TOKEN_FILE, "web identity (IRSA)")?;
    read_file(Path::new(file), "the web identity token")?;
    let sts = match environment.get("AWS_ENDPOINT_URL_STS") {
        Some(url) => url.to_owned(),
        None if region.starts_with("cn-") => format!("https://sts.{region}.amazonaws.com.cn"),
        None => format!("https://sts.{region}.amazonaws.com"),
    };
    check_url(&sts, "`AWS_ENDPOINT_URL_STS` and the region")?;
    if network::is_plain_http(Some(&sts)) {
        let reason = "`AWS_ENDPOINT_URL_STS` must be an HTTPS URL";
        return Err(Error::Setup(reason.to_owned()));
    }
    let session = environment.get("AWS_ROLE_SESSION_NAME").unwrap_or("takt");
    let builder = builder
        .with_config(Key::RoleArn, role)
        .with_config(Key::WebIdentityTokenFile, file)
        .with_config(Key::RoleSessionName, session)
        .with_config(Key::StsEndpoint, &sts);
    let identity = format!("the role `{role}`, through web identity (IRSA)");
    Ok((builder, CloudIdentity::from_token_endpoint(&sts, identity)))
}

/// Selects EKS Pod Identity or another container credentials endpoint. As in the AWS SDKs, the token is optional, and its file
/// takes precedence over its variable.
fn use_container_role(
    builder: AmazonS3Builder,
    environment: &Environment,
    connector: impl HttpConnector,
) -> AuthenticatedS3Builder {
    let url = environment.require(CONTAINER_URL, "container credentials")?;
    check_url(url, &format!("`{CONTAINER_URL}`"))?;
    let token = match environment.first_entry(&[CONTAINER_TOKEN_FILE, CONTAINER_TOKEN]) {
        Some((CONTAINER_TOKEN_FILE, file)) => ContainerAuthToken::File(file.into()),
        Some((name, value)) => {
            let invalid = |_| Error::Setup(format!("`{name}` must not contain a line break"));
            let mut value = HeaderValue::from_str(value).map_err(invalid)?;
            value.set_sensitive(true);
            ContainerAuthToken::Value(value)
        }
        None => ContainerAuthToken::None,
    };
    token.read()?;
    let builder = builder
        .with_config(Key::ContainerCredentialsFullUri, url)
        // The client uses the URL only if a token file is also set. `TokenInjector` replaces the file's empty token.
        .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null")
        .with_http_connector(TokenInjector {
            inner: connector,
            token,
        });
    let identity = "the role from EKS Pod Identity or another container credentials endpoint";
    Ok((builder, CloudIdentity::from_token_endpoint(url, identity)))
}

fn use_instance_role(
    builder: AmazonS3Builder,
    environment: &Environment,
) -> AuthenticatedS3Builder {
    let disabled = environment.get("AWS_EC2_METADATA_DISABLED");
    if disabled.is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        let reason = "no AWS credentials are configured, and `AWS_EC2_METADATA_DISABLED` forbids the instance's role; see docs/object-storage.md";
        return Err(Error::Setup(reason.to_owned()));
    }
    let url = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    let url = url.unwrap_or(INSTANCE_ENDPOINT);
    check_url(url, "`AWS_EC2_METADATA_SERVICE_ENDPOINT`")?;
    let builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
    Ok((
        builder,
        CloudIdentity::from_token_endpoint(url, "the role of the EC2 instance"),
    ))
}
