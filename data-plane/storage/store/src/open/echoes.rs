//! Masks the credentials that S3 repeats in its error responses, which end up in Takt's log.
//!
//! After a wrong signature, for example, S3 returns the access key ID and the whole signed request,
//! including the session token.

use async_trait::async_trait;
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};

const SESSION_TOKEN: &str = "x-amz-security-token";

/// Wraps an HTTP connector or client to mask a request's credentials in its error response.
#[derive(Debug)]
pub(super) struct EchoMasker<T>(pub(super) T);

impl<C: HttpConnector> HttpConnector for EchoMasker<C> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(EchoMasker(self.0.connect(options)?)))
    }
}

#[async_trait]
impl HttpService for EchoMasker<HttpClient> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let headers = request.headers().clone();
        let response = self.0.execute(request).await?;
        if !is_rejection(response.status()) {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        let masked = mask_credentials(&String::from_utf8_lossy(&body), &headers);
        Ok(HttpResponse::from_parts(head, masked.into()))
    }
}

/// Whether S3 uses this status to reject a request's credentials or signature.
fn is_rejection(status: StatusCode) -> bool {
    matches!(status.as_u16(), 400 | 401 | 403)
}

fn mask_credentials(body: &str, request: &HeaderMap) -> String {
    let header = |name: &str| request.get(name).and_then(|value| value.to_str().ok());
    let key_id = header(AUTHORIZATION.as_str())
        .and_then(|value| value.split_once("Credential="))
        .and_then(|(_, scope)| scope.split('/').next());
    let secrets = key_id.into_iter().chain(header(SESSION_TOKEN)).collect();

    // S3 also repeats the signed request in hexadecimal.
    let body = match body.split_once("<CanonicalRequestBytes>") {
        Some((before, rest)) => {
            let after = rest.split_once("</CanonicalRequestBytes>");
            format!("{before}{}", after.map_or("", |(_, after)| after))
        }
        None => body.to_owned(),
    };
    takt_model::mask_secrets(&body, secrets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_error_keeps_its_code_and_loses_the_credentials() {
        let mut request = HeaderMap::new();
        let signature = "AWS4-HMAC-SHA256 Credential=KEYID/20260101/eu/s3/aws4_request";
        request.insert(AUTHORIZATION, signature.parse().unwrap());
        request.insert(SESSION_TOKEN, "sesame".parse().unwrap());
        let body = "<Code>SignatureDoesNotMatch</Code><AWSAccessKeyId>KEYID</AWSAccessKeyId>\
            <CanonicalRequest>x-amz-security-token:sesame</CanonicalRequest>\
            <CanonicalRequestBytes>73 65 73 61 6d 65</CanonicalRequestBytes><HostId>h</HostId>";
        assert_eq!(
            mask_credentials(body, &request),
            "<Code>SignatureDoesNotMatch</Code><AWSAccessKeyId><secret></AWSAccessKeyId>\
             <CanonicalRequest>x-amz-security-token:<secret></CanonicalRequest><HostId>h</HostId>"
        );
    }
}
