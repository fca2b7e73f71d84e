//! Buckets that are given as URLs.

use std::sync::Arc;

use object_store::ObjectStoreScheme::{AmazonS3, GoogleCloudStorage, MicrosoftAzure};
use object_store::{ObjectStore, ObjectStoreExt as _, ObjectStoreScheme};

use super::aws::credentials;
use super::{Mock, Variables, assert_contains};
use crate::Error;

const ACCOUNT: (&str, &str) = ("AZURE_STORAGE_ACCOUNT_NAME", "shop");

fn open(
    mock: &Mock,
    scheme: &ObjectStoreScheme,
    url: &str,
    variables: Variables<'_>,
) -> Result<Arc<dyn ObjectStore>, Error> {
    let owned = variables.iter();
    let owned = owned.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    crate::open::url::connect(scheme, url, &owned.collect(), mock.clone()).map(Option::unwrap)
}

#[tokio::test]
async fn the_identity_is_that_of_a_store_and_the_endpoint_comes_from_the_environment() {
    let mock = Mock::start().await;
    mock.respond("/agent", 200, &credentials("ISSUED"));
    let variables = [
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            "http://localhost:9/agent",
        ),
        ("AWS_ENDPOINT_URL", "https://s3.test\n"),
        ("ENDPOINT", "https://unrelated.test"),
    ];
    let store = open(&mock, &AmazonS3, "s3://backups/log", &variables).unwrap();
    store.put(&"log".into(), "events".into()).await.unwrap();
    let [_, stored] = mock.requests();
    assert_eq!(stored.url, "https://s3.test/backups/log");
    assert_contains(stored.header("authorization"), "=ISSUED/");
}

#[tokio::test]
async fn the_variables_of_the_storage_client_select_an_identity_too() {
    let mock = Mock::start().await;
    for (variable, expected) in [
        (("AZURE_STORAGE_ACCESS_KEY", "a2V5"), "SharedKey shop:"),
        (("AZURE_STORAGE_TOKEN", "given"), "Bearer given"),
    ] {
        let store = open(&mock, &MicrosoftAzure, "az://backups", &[ACCOUNT, variable]).unwrap();
        store.put(&"log".into(), "events".into()).await.unwrap();
        let [stored] = mock.requests();
        assert_contains(stored.header("authorization"), expected);
    }
}

#[tokio::test]
async fn the_azure_identities_of_the_storage_client_use_the_refreshing_provider() {
    let mock = Mock::start().await;
    mock.respond("/msi/token", 400, "denied");
    let endpoint = ("IDENTITY_ENDPOINT", "http://localhost:9/msi/token");
    let variables = [ACCOUNT, ("AZURE_OBJECT_ID", "object-1"), endpoint];
    let store = open(&mock, &MicrosoftAzure, "az://backups", &variables).unwrap();
    let error = store.put(&"log".into(), "events".into()).await.unwrap_err();
    // Only that provider reports errors in this form.
    assert_contains(
        &error.to_string(),
        "cannot get credentials from `localhost:9`",
    );
    let [token] = mock.requests();
    assert_contains(&token.url, "object_id=object-1");
}

#[tokio::test]
async fn an_incomplete_identity_does_not_fall_back_to_that_of_the_machine() {
    let mock = Mock::start().await;
    for (scheme, url, variable, expected) in [
        (
            AmazonS3,
            "s3://b",
            "AWS_ROLE_ARN",
            "AWS_WEB_IDENTITY_TOKEN_FILE",
        ),
        (AmazonS3, "s3://b", "AWS_PROFILE", "an AWS profile"),
        (
            MicrosoftAzure,
            "az://b",
            "AZURE_STORAGE_CLIENT_SECRET",
            "AZURE_CLIENT_ID",
        ),
        (
            GoogleCloudStorage,
            "gs://b",
            "GOOGLE_APPLICATION_CREDENTIALS",
            "cannot read",
        ),
        (
            GoogleCloudStorage,
            "gs://b",
            "GOOGLE_SERVICE_ACCOUNT",
            "cannot read",
        ),
    ] {
        let error = open(&mock, &scheme, url, &[ACCOUNT, (variable, "/absent")]).unwrap_err();
        assert_contains(&error.to_string(), expected);
    }
}
