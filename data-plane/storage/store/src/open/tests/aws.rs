//! Identities, encryption and addressing of S3.

use super::{Mock, TextFile, assert_contains, connect, credentials_error, put, setup_error};
use crate::{Backend, S3, S3Encryption};

const ROLE: &str = "arn:aws:iam::111122223333:role/traces";
const POD_URL: &str = "http://169.254.170.23/v1/credentials";

fn keyless() -> S3 {
    S3 {
        bucket: "traces".to_owned(),
        ..S3::default()
    }
}

fn with_keys() -> S3 {
    S3 {
        access_key: Some("FROM-FILE".into()),
        secret_key: Some("secret".into()),
        ..keyless()
    }
}

/// Returns the response of a metadata service.
pub(super) fn credentials(key_id: &str) -> String {
    format!(
        r#"{{"AccessKeyId":"{key_id}","SecretAccessKey":"s","Token":"session","Expiration":"2000-01-01T00:00:00Z"}}"#
    )
}

#[tokio::test]
async fn web_identity_assumes_the_role_with_the_current_token() {
    let (mock, file) = (Mock::start().await, TextFile::new(""));
    let variables = [
        ("AWS_ROLE_ARN", ROLE),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", file.path()),
        ("AWS_REGION", "eu-west-1"),
    ];
    let client = connect(&mock, Backend::S3(keyless()), &variables);
    assert_contains(&client.identity, ROLE);
    for token in ["first", "second"] {
        file.write(token);
        let response = format!(
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
             <AccessKeyId>{token}-key</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
             <SessionToken>session</SessionToken><Expiration>2000-01-01T00:00:00Z</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        );
        mock.respond("//sts.", 200, &response);
        put(&client).await;
        let [sts, stored] = mock.requests();
        assert_contains(&sts.url, "https://sts.eu-west-1.amazonaws.com/");
        assert_contains(&sts.url, &format!("WebIdentityToken={token}"));
        assert_contains(&stored.url, "https://traces.s3.eu-west-1.amazonaws.com/");
        assert_contains(stored.header("authorization"), &format!("={token}-key/"));
        assert_eq!(stored.header("x-amz-security-token"), "session");
    }

    mock.respond("//sts.", 403, "AccessDenied");
    let error = credentials_error(&client).await;
    assert_contains(&error, "from `sts.eu-west-1.amazonaws.com`");
    assert_contains(&error, "AccessDenied");
    let [only] = mock.requests();
    assert_contains(&only.url, "//sts.");
}

#[tokio::test]
async fn pod_identity_sends_the_current_token() {
    let (mock, file) = (Mock::start().await, TextFile::new(""));
    let variables = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", POD_URL),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file.path()),
    ];
    let client = connect(&mock, Backend::S3(keyless()), &variables);
    assert_contains(&client.identity, "EKS Pod Identity");
    for token in ["first", "second"] {
        file.write(&format!("{token}\n"));
        mock.respond(POD_URL, 200, &credentials(token));
        put(&client).await;
        let [agent, stored] = mock.requests();
        assert_eq!(agent.url, POD_URL);
        assert_eq!(agent.header("authorization"), token);
        assert_contains(stored.header("authorization"), &format!("={token}/"));
    }
    file.write("two\nlines");
    assert_contains(&credentials_error(&client).await, "line break");
}

#[tokio::test]
async fn a_container_endpoint_gets_the_token_in_the_variable_or_none() {
    let mock = Mock::start().await;
    mock.respond(POD_URL, 200, &credentials("ISSUED"));
    for token in ["secret", ""] {
        let variables = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", POD_URL),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN", token),
        ];
        put(&connect(&mock, Backend::S3(keyless()), &variables)).await;
        let [agent, stored] = mock.requests();
        assert_eq!(agent.header("authorization"), token);
        assert_contains(stored.header("authorization"), "=ISSUED/");
    }
}

#[tokio::test]
async fn an_unusable_response_of_the_token_endpoint_fails_only_that_request() {
    let mock = Mock::start().await;
    let variables = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", POD_URL)];
    let client = connect(&mock, Backend::S3(keyless()), &variables);
    for response in [credentials("line\\nbreak"), "<html>".to_owned()] {
        mock.respond(POD_URL, 200, &response);
        assert_contains(&credentials_error(&client).await, "from `169.254.170.23`");
    }
    mock.respond(POD_URL, 200, &credentials("ISSUED"));
    put(&client).await;
}

#[tokio::test]
async fn a_value_that_cannot_be_sent_is_an_error() {
    let mock = Mock::start().await;
    let text = |text: &str| Some(text.to_owned());
    let bucket = |name: &str, endpoint, forcepathstyle| S3 {
        bucket: name.to_owned(),
        endpoint,
        forcepathstyle,
        ..with_keys()
    };
    for (s3, expected) in [
        (
            S3 {
                access_key: Some("a\n".into()),
                ..with_keys()
            },
            "access key ID",
        ),
        (
            S3 {
                session_token: Some("t\n".into()),
                ..with_keys()
            },
            "session token",
        ),
        (
            S3 {
                region: text("eu\n"),
                ..with_keys()
            },
            "the region",
        ),
        (
            S3 {
                region: text("eu west"),
                ..with_keys()
            },
            "the region",
        ),
        (bucket("my traces", None, false), "bucket name"),
        (bucket("traces ", None, true), "bucket name"),
        (bucket("traces ", text("s3.test"), true), "bucket name"),
        (
            bucket("tenant:traces", text("s3.test"), false),
            "bucket name",
        ),
        (bucket("traces", text("s3.test:99999"), true), "endpoint"),
    ] {
        assert_contains(&setup_error(&mock, Backend::S3(s3), &[]), expected);
    }
}

#[tokio::test]
async fn the_ecs_task_role_is_refreshed() {
    let mock = Mock::start().await;
    let variables = [("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/task")];
    let client = connect(&mock, Backend::S3(keyless()), &variables);
    assert_contains(&client.identity, "ECS task role");
    for key in ["first", "second"] {
        mock.respond("/v2/task", 200, &credentials(key));
        put(&client).await;
        let [agent, stored] = mock.requests();
        assert_eq!(agent.url, "http://169.254.170.2/v2/task");
        assert_contains(stored.header("authorization"), &format!("={key}/"));
    }
}

#[tokio::test]
async fn the_instance_role_applies_without_variables_and_is_refreshed() {
    let mock = Mock::start().await;
    mock.respond("/api/token", 200, "session");
    mock.respond("/security-credentials/", 200, "node");
    let client = connect(&mock, Backend::S3(keyless()), &[("AWS_ROLE_ARN", "")]);
    assert_contains(&client.identity, "EC2 instance");
    for key in ["first", "second"] {
        mock.respond("/security-credentials/node", 200, &credentials(key));
        put(&client).await;
        let [_, _, _, stored] = mock.requests();
        assert_contains(stored.header("authorization"), &format!("={key}/"));
    }
}

#[tokio::test]
async fn keys_in_the_file_come_first_and_then_keys_in_the_environment() {
    let mock = Mock::start().await;
    let variables = [
        ("AWS_ACCESS_KEY_ID", "FROM-VARIABLE"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_ROLE_ARN", ROLE),
        ("AWS_DEFAULT_REGION", "eu-west-1"),
    ];
    for (s3, key, region) in [
        (with_keys(), "=FROM-FILE/", "/us-east-1/"),
        (keyless(), "=FROM-VARIABLE/", "/eu-west-1/"),
    ] {
        put(&connect(&mock, Backend::S3(s3), &variables)).await;
        let [stored] = mock.requests();
        assert_contains(stored.header("authorization"), key);
        assert_contains(stored.header("authorization"), region);
    }
}

#[tokio::test]
async fn an_incomplete_or_unsupported_identity_is_an_error() {
    let (mock, file) = (Mock::start().await, TextFile::new("two\nlines"));
    let role = ("AWS_ROLE_ARN", ROLE);
    let pod_url = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", POD_URL);
    let pod_token = ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file.path());
    let absent = ("AWS_WEB_IDENTITY_TOKEN_FILE", "/no/such/token");
    let web_token = ("AWS_WEB_IDENTITY_TOKEN_FILE", file.path());
    let plain_sts = ("AWS_ENDPOINT_URL_STS", "http://localhost:9");
    let task = ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "v2");
    for (variables, expected) in [
        (vec![("AWS_ACCESS_KEY_ID", "a")], "AWS_SECRET_ACCESS_KEY"),
        (vec![role], "AWS_WEB_IDENTITY_TOKEN_FILE"),
        (vec![absent], "AWS_ROLE_ARN"),
        (vec![role, absent], "/no/such/token"),
        (vec![role, web_token, plain_sts], "must be an HTTPS URL"),
        (vec![pod_token], "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        (vec![pod_url, pod_token], "line break"),
        (vec![task], "starts with `/`"),
        (vec![("AWS_PROFILE", "prod")], "an AWS profile"),
        (vec![("AWS_EC2_METADATA_DISABLED", "true")], "forbids"),
    ] {
        let error = setup_error(&mock, Backend::S3(keyless()), &variables);
        assert_contains(&error, expected);
    }
    let half = S3 {
        secret_key: None,
        ..with_keys()
    };
    assert_contains(&setup_error(&mock, Backend::S3(half), &[]), "secret_key");
}

#[tokio::test]
async fn writes_request_server_side_encryption() {
    let mock = Mock::start().await;
    let key_id = "alias/traces".to_owned();
    for (sse, kind, key) in [
        (None, "", ""),
        (Some(S3Encryption::S3), "AES256", ""),
        (
            Some(S3Encryption::Kms { key_id }),
            "aws:kms",
            "alias/traces",
        ),
    ] {
        put(&connect(&mock, Backend::S3(S3 { sse, ..with_keys() }), &[])).await;
        let [stored] = mock.requests();
        assert_eq!(stored.header("x-amz-server-side-encryption"), kind);
        let key_header = "x-amz-server-side-encryption-aws-kms-key-id";
        assert_eq!(stored.header(key_header), key);
    }
}

#[tokio::test]
async fn the_bucket_is_in_the_path_if_it_cannot_be_in_the_host_name() {
    let mock = Mock::start().await;
    let (secure, plain) = (Some("s3.test:9000"), Some("http://s3.test"));
    for (bucket, endpoint, forcepathstyle, expected) in [
        ("b", None, false, "https://b.s3.us-east-1.amazonaws.com"),
        ("a.b", None, false, "https://s3.us-east-1.amazonaws.com/a.b"),
        ("b", secure, false, "https://b.s3.test:9000"),
        ("a.b", secure, false, "https://s3.test:9000/a.b"),
        ("a.b", plain, false, "http://a.b.s3.test"),
        ("b", plain, true, "http://s3.test/b"),
        ("b", Some("127.0.0.1:9"), false, "https://127.0.0.1:9/b"),
        ("b", Some("[::1]:9"), false, "https://[::1]:9/b"),
    ] {
        let s3 = S3 {
            bucket: bucket.to_owned(),
            endpoint: endpoint.map(str::to_owned),
            forcepathstyle,
            ..with_keys()
        };
        put(&connect(&mock, Backend::S3(s3), &[])).await;
        let [stored] = mock.requests();
        assert_eq!(stored.url, format!("{expected}/object"));
    }
}
