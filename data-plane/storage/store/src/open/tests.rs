//! Identities and connections, tested against servers on loopback.
//!
//! Most mocks issue tokens that have already expired, so the client must refresh its token for each request.

mod aws;
mod azure;
mod google;
mod mock;
mod network;
mod refresh;
mod throttling;
mod url;

use std::time::Duration;

use anyhow::ensure;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use takt_testkit::eventually;
use tempfile::NamedTempFile;

use self::mock::Mock;
use super::{
    Azure, Backend, BackendClient, CredentialsError, Environment, S3, Settings, delete_temp_files,
};

/// Time limit for something that must happen.
const SOON: Duration = Duration::from_secs(20);

type Variables<'a> = &'a [(&'a str, &'a str)];

/// Returns settings without retries.
fn settings(backend: Backend, variables: Variables<'_>) -> Settings {
    let variable = |name: &str| {
        let found = variables.iter().find(|(other, _)| *other == name);
        found.map(|(_, value)| (*value).to_owned())
    };
    Settings {
        backend,
        environment: Environment::read(&variable),
        deadline: Duration::ZERO,
        ..Settings::local("unused".into())
    }
}

/// Returns a client that sends all its requests to `mock`.
fn connect(mock: &Mock, backend: Backend, variables: Variables<'_>) -> BackendClient {
    BackendClient::connect(&settings(backend, variables), mock.clone()).unwrap()
}

/// Returns the error that prevents the creation of a client.
fn setup_error(mock: &Mock, backend: Backend, variables: Variables<'_>) -> String {
    let client = BackendClient::connect(&settings(backend, variables), mock.clone());
    client.err().expect("there is no client").to_string()
}

async fn try_put(client: &BackendClient) -> object_store::Result<()> {
    let path = Path::from("object");
    client.objects.put(&path, "spans".into()).await.map(drop)
}

async fn put(client: &BackendClient) {
    try_put(client).await.unwrap();
}

/// Writes objects until a write is authorized with `token`.
async fn put_until_token_is(token: &str, client: &BackendClient, mock: &Mock) {
    let used = eventually(SOON, || async {
        try_put(client).await?;
        let (received, expected) = (mock.take_requests(), format!("Bearer {token}"));
        let mut headers = received.iter().map(|it| it.header("authorization"));
        ensure!(headers.any(|it| it == expected), "{received:?}");
        Ok(())
    });
    used.await.unwrap();
}

/// Returns the cause of a write that fails for lack of credentials.
async fn credentials_error(client: &BackendClient) -> String {
    let error = anyhow::Error::from(try_put(client).await.unwrap_err());
    assert!(error.root_cause().is::<CredentialsError>(), "{error:?}");
    error.root_cause().to_string()
}

/// A temporary file with a token, a key or a certificate.
struct TextFile(NamedTempFile);

impl TextFile {
    fn new(text: &str) -> Self {
        let file = Self(NamedTempFile::new().unwrap());
        file.write(text);
        file
    }

    fn write(&self, text: &str) {
        std::fs::write(self.path(), text).unwrap();
    }

    fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}

#[test]
fn what_a_killed_put_left_goes_when_it_is_old_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let block = dir.path().join("tenant/block");
    std::fs::create_dir_all(&block).unwrap();
    for name in ["data.parquet", "data.parquet#1", "index#name"] {
        std::fs::write(block.join(name), "bytes").unwrap();
    }
    let left = || std::fs::read_dir(&block).unwrap().count();
    delete_temp_files(dir.path(), Duration::from_secs(60)).unwrap();
    assert_eq!(left(), 3, "a recent file may still be in use");
    delete_temp_files(dir.path(), Duration::ZERO).unwrap();
    assert_eq!(left(), 2);
    assert!(!block.join("data.parquet#1").exists());
}

#[test]
fn settings_that_are_logged_show_no_keys() {
    let s3 = S3 {
        secret_key: Some("hidden".into()),
        ..S3::default()
    };
    let azure = Azure {
        storage_account_key: Some("hidden".into()),
        ..Azure::default()
    };
    let with_variable = settings(Backend::S3(s3), &[("AWS_SECRET_ACCESS_KEY", "hidden")]);
    assert!(!format!("{with_variable:?}{azure:?}").contains("hidden"));
}
