//! Tokens for IAM access control in Amazon MSK. A token is a URL that is presigned with AWS Signature Version 4.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_lc_rs::{digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chrono::{DateTime, Utc};
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use takt_kit::{Clock, Tasks};
use takt_model::percent_encode;

use super::{Token, TokenRefresher, TokenSource};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const SERVICE: &str = "kafka-cluster";
/// The lifetime that AWS's own signers use.
const LIFETIME_SECONDS: &str = "900";
/// How often a new token is signed. A token expires with the AWS credentials that signed it, and the credentials
/// provider may return credentials that are valid for only about four more minutes.
const REFRESH_AFTER: Duration = Duration::from_secs(60);

impl TokenRefresher {
    /// Signs tokens for a cluster in `region` until `tasks` stop.
    #[must_use]
    pub fn start_msk_iam(
        region: String,
        credentials: AwsCredentialProvider,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> Self {
        let signer = Signer {
            region,
            credentials,
            clock,
        };
        Self::start(signer, tasks)
    }
}

struct Signer {
    region: String,
    credentials: AwsCredentialProvider,
    clock: Arc<dyn Clock>,
}

#[async_trait]
impl TokenSource for Signer {
    async fn fetch(&self) -> Result<Token, String> {
        let credential = self
            .credentials
            .get_credential()
            .await
            .map_err(|error| format!("cannot get AWS credentials for Amazon MSK: {error}"))?;
        let now = DateTime::from_timestamp_nanos(self.clock.now().0.cast_signed());
        let url = presigned_url(&credential, &self.region, now);
        Ok(Token {
            // AWS's signers also add the user agent after signing.
            value: URL_SAFE_NO_PAD.encode(format!("{url}&User-Agent=takt")),
            extensions: BTreeMap::new(),
            refresh_after: REFRESH_AFTER,
        })
    }
}

fn presigned_url(credential: &AwsCredential, region: &str, now: DateTime<Utc>) -> String {
    let host = format!("kafka.{region}.amazonaws.com");
    let time = now.format("%Y%m%dT%H%M%SZ").to_string();
    let scope = format!("{}/{region}/{SERVICE}/aws4_request", now.format("%Y%m%d"));
    let scoped_key_id = format!("{}/{scope}", credential.key_id);
    // The signature requires the parameters in the order of their names.
    let mut parameters = BTreeMap::from([
        ("Action", "kafka-cluster:Connect"),
        ("X-Amz-Algorithm", ALGORITHM),
        ("X-Amz-Credential", scoped_key_id.as_str()),
        ("X-Amz-Date", time.as_str()),
        ("X-Amz-Expires", LIFETIME_SECONDS),
        ("X-Amz-SignedHeaders", "host"),
    ]);
    if let Some(token) = &credential.token {
        parameters.insert("X-Amz-Security-Token", token.as_str());
    }
    let pairs = parameters
        .into_iter()
        .map(|(name, value)| format!("{name}={}", percent_encode(value)));
    let query = pairs.collect::<Vec<_>>().join("&");
    let request = format!("GET\n/\n{query}\nhost:{host}\n\nhost\n{}", sha256(""));
    let to_sign = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(&request));
    // Each part of the scope derives the next key. The last key signs the request.
    let mut signed = format!("AWS4{}", credential.secret_key).into_bytes();
    for part in scope.split('/').chain([to_sign.as_str()]) {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &signed);
        signed = hmac::sign(&key, part.as_bytes()).as_ref().to_vec();
    }
    format!(
        "https://{host}/?{query}&X-Amz-Signature={}",
        const_hex::encode(signed)
    )
}

fn sha256(text: &str) -> String {
    const_hex::encode(digest::digest(&digest::SHA256, text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use takt_kit::ManualClock;
    use takt_model::UnixNano;
    use takt_store::Environment;
    use tempfile::NamedTempFile;

    use super::*;
    use crate::sasl::tests::Endpoint;

    /// The common start of the expected URLs. Their signatures were computed with `SigV4QueryAuth` of botocore 1.43.
    const URL: &str = "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Algorithm=AWS4-HMAC-SHA256\
                       &X-Amz-Credential=AKIDEXAMPLE%2F20250102%2Feu-west-1%2Fkafka-cluster%2Faws4_request\
                       &X-Amz-Date=20250102T030405Z&X-Amz-Expires=900";

    fn signer(variables: &[(&str, &str)]) -> Signer {
        let environment = Environment::read(&|name: &str| {
            let found = variables.iter().find(|(other, _)| *other == name);
            found.map(|(_, value)| (*value).to_owned())
        });
        let (credentials, _) = takt_store::aws_credentials(&environment, "eu-west-1").unwrap();
        Signer {
            region: "eu-west-1".to_owned(),
            credentials,
            clock: Arc::new(ManualClock::new(UnixNano::from_secs(1_735_787_045))),
        }
    }

    async fn signed_url(signer: &Signer) -> String {
        let token = signer.fetch().await.unwrap();
        String::from_utf8(URL_SAFE_NO_PAD.decode(token.value).unwrap()).unwrap()
    }

    #[tokio::test]
    async fn an_access_key_gives_the_signature_of_botocore() {
        let signer = signer(&[
            ("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE"),
            ("AWS_SECRET_ACCESS_KEY", "example-secret"),
        ]);
        let signature = "6319060f4069f51a1bc20aadd7d0902201d3e2cffd6a7b97715aaf046aafd8af";
        assert_eq!(
            signed_url(&signer).await,
            format!("{URL}&X-Amz-SignedHeaders=host&X-Amz-Signature={signature}&User-Agent=takt")
        );
    }

    #[tokio::test]
    async fn the_credentials_of_a_role_are_fetched_and_refreshed() {
        let (agent, file) = (Endpoint::start().await, NamedTempFile::new().unwrap());
        std::fs::write(file.path(), "pod-token").unwrap();
        let signer = signer(&[
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent.url.as_str()),
            (
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
                file.path().to_str().unwrap(),
            ),
        ]);
        // These credentials have expired, so each token needs new ones.
        let credentials = r#"{"AccessKeyId":"AKIDEXAMPLE","SecretAccessKey":"example-secret","Token":"IQoJ/b3+Jp==","Expiration":"2000-01-01T00:00:00Z"}"#;
        agent.respond(StatusCode::OK, credentials);
        let signature = "b8931036dd477a77a3b7bb47d93b38cc561ec5e4d92b12209ce584cbb0cb814f";
        assert_eq!(
            signed_url(&signer).await,
            format!(
                "{URL}&X-Amz-Security-Token=IQoJ%2Fb3%2BJp%3D%3D&X-Amz-SignedHeaders=host&X-Amz-Signature={signature}&User-Agent=takt"
            )
        );
        assert_eq!(agent.last_request().authorization, "pod-token");

        agent.respond(StatusCode::OK, &credentials.replace("AKIDEXAMPLE", "NEXT"));
        assert!(signed_url(&signer).await.contains("Credential=NEXT%2F"));

        agent.respond(StatusCode::FORBIDDEN, "AccessDenied");
        let error = signer.fetch().await.err().unwrap();
        assert!(error.contains("AccessDenied"), "{error}");
    }
}
