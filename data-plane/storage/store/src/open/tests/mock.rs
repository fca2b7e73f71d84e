//! A server on loopback that stands in for buckets, token endpoints and proxies.

use std::sync::Arc;

use async_trait::async_trait;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use parking_lot::Mutex;
use takt_kit::Tasks;
use tokio::net::TcpListener;

const ORIGINAL_URL: &str = "x-original-url";

/// Records requests. As a connector, it receives every request of a client, so no test reaches a real metadata service.
#[derive(Debug, Clone)]
pub(super) struct Mock {
    pub(super) url: String,
    responses: Arc<Mutex<Vec<Canned>>>,
    received: Arc<Mutex<Vec<Received>>>,
}

#[derive(Debug)]
struct Canned {
    part_of_url: &'static str,
    /// `None` if the request hangs.
    response: Option<(StatusCode, String)>,
}

#[derive(Debug)]
pub(super) struct Received {
    /// The URL that the client meant to request.
    pub(super) url: String,
    pub(super) body: String,
    headers: HeaderMap,
}

impl Received {
    pub(super) fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.map_or("", |value| value.to_str().unwrap())
    }
}

impl Mock {
    pub(super) async fn start() -> Self {
        Self::start_at("127.0.0.1:0").await
    }

    pub(super) async fn start_at(address: &str) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let mock = Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            responses: Arc::default(),
            received: Arc::default(),
        };
        let router = Router::new().fallback(handle).with_state(mock.clone());
        Tasks::default().spawn("mock", async move { axum::serve(listener, router).await });
        mock
    }

    /// Sets the response to URLs that contain `part_of_url`. The latest match applies; other requests get an empty success.
    pub(super) fn respond(&self, part_of_url: &'static str, status: u16, body: &str) {
        self.responses.lock().push(Canned {
            part_of_url,
            response: Some((StatusCode::from_u16(status).unwrap(), body.to_owned())),
        });
    }

    /// Returns the requests since the last call. There must be exactly `N`.
    pub(super) fn requests<const N: usize>(&self) -> [Received; N] {
        self.take_requests().try_into().unwrap()
    }

    pub(super) fn take_requests(&self) -> Vec<Received> {
        std::mem::take(&mut *self.received.lock())
    }

    /// Records requests to URLs that contain `part_of_url`, but never responds to them.
    pub(super) fn hang(&self, part_of_url: &'static str) {
        self.responses.lock().push(Canned {
            part_of_url,
            response: None,
        });
    }
}

async fn handle(State(mock): State<Mock>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    let url = match parts.headers.get(ORIGINAL_URL) {
        Some(url) => url.to_str().unwrap().to_owned(),
        None => parts.uri.to_string(),
    };
    let canned = {
        let responses = mock.responses.lock();
        let canned = responses.iter().rfind(|it| url.contains(it.part_of_url));
        canned.map(|it| it.response.clone())
    };
    mock.received.lock().push(Received {
        url,
        body: String::from_utf8_lossy(&body).into_owned(),
        headers: parts.headers,
    });
    match canned {
        Some(Some(response)) => response.into_response(),
        Some(None) => std::future::pending().await,
        None => [("etag", "\"1\"")].into_response(),
    }
}

impl HttpConnector for Mock {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = reqwest::Client::builder().tls_certs_only([]).no_proxy();
        Ok(HttpClient::new(Redirect {
            to: format!("{}/", self.url),
            client: HttpClient::new(client.build().unwrap()),
        }))
    }
}

#[derive(Debug)]
struct Redirect {
    to: String,
    client: HttpClient,
}

#[async_trait]
impl HttpService for Redirect {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let original = std::mem::replace(request.uri_mut(), self.to.parse().unwrap());
        let original = original.to_string().parse().unwrap();
        request.headers_mut().insert(ORIGINAL_URL, original);
        self.client.execute(request).await
    }
}
