//! Authorizes requests to an AWS container credentials endpoint, such as the agent of EKS Pod Identity.
//!
//! `object_store` supports only a token file, and panics if the file ends with a line break. This module therefore sets the header.

use std::path::PathBuf;

use async_trait::async_trait;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::read_file;
use crate::Error;

/// The source of the `Authorization` header.
#[derive(Debug, Clone)]
pub(super) enum ContainerAuthToken {
    None,
    Value(HeaderValue),
    /// A file that contains the token. It is read for each request, because the platform rotates it.
    File(PathBuf),
}

impl ContainerAuthToken {
    pub(super) fn read(&self) -> Result<Option<HeaderValue>, Error> {
        let file = match self {
            Self::None => return Ok(None),
            Self::Value(value) => return Ok(Some(value.clone())),
            Self::File(file) => file,
        };
        let token = read_file(file, "the container authorization token")?;
        let value = HeaderValue::from_bytes(token.trim_ascii()).map_err(|_| {
            let file = file.display();
            Error::Setup(format!(
                "the token in `{file}` must not contain a line break"
            ))
        })?;
        Ok(Some(value))
    }
}

/// Wraps an HTTP connector or client to set the token as the `Authorization` header of every request.
#[derive(Debug)]
pub(super) struct TokenInjector<T> {
    pub(super) inner: T,
    pub(super) token: ContainerAuthToken,
}

impl<C: HttpConnector> HttpConnector for TokenInjector<C> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(TokenInjector {
            inner: self.inner.connect(options)?,
            token: self.token.clone(),
        }))
    }
}

#[async_trait]
impl HttpService for TokenInjector<HttpClient> {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let token = self.token.clone();
        let value = takt_kit::blocking(move || token.read()).await;
        match value.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))? {
            Some(value) => request.headers_mut().insert(AUTHORIZATION, value),
            None => request.headers_mut().remove(AUTHORIZATION),
        };
        self.inner.execute(request).await
    }
}
