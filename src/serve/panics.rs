//! Responds with an error if the handler of an API or node request panics.

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::CONTENT_TYPE;

/// Middleware that reports a panic in the request's own protocol. A gRPC or gRPC-Web client needs a
/// gRPC status: without one, it may assume a broken connection and retry.
pub(super) async fn respond_to_panic(request: Request, next: Next) -> Response {
    let content_type = request.headers().get(CONTENT_TYPE);
    let grpc_type = content_type
        .filter(|value| value.as_bytes().starts_with(b"application/grpc"))
        .cloned();
    let error = match takt_kit::catch_panic(next.run(request)).await {
        Ok(response) => return response,
        Err(error) => error,
    };

    let Some(grpc_type) = grpc_type else {
        return (error.code.to_http(), error.message).into_response();
    };
    let mut response = error.to_grpc_status().into_http::<Body>();
    response.headers_mut().insert(CONTENT_TYPE, grpc_type);
    response
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::middleware::from_fn;
    use tonic::{Code, Status};
    use tower::ServiceExt as _;

    use super::*;

    async fn call_handler_that_panics(content_type: &str) -> Response {
        let handler = || takt_kit::blocking(|| -> String { panic!("on purpose") });
        let router: Router = Router::new()
            .fallback(handler)
            .layer(from_fn(respond_to_panic));
        let request = http::Request::post("/").header(CONTENT_TYPE, content_type);
        let request = request.body(Body::empty()).unwrap();
        router.oneshot(request).await.unwrap()
    }

    #[tokio::test]
    async fn a_panic_is_an_internal_error_in_every_protocol() {
        for content_type in ["application/grpc", "application/grpc-web+proto"] {
            let response = call_handler_that_panics(content_type).await;
            assert_eq!(response.status(), 200);
            assert_eq!(response.headers()[CONTENT_TYPE], content_type);
            let status = Status::from_header_map(response.headers()).unwrap();
            assert_eq!(status.code(), Code::Internal);
        }

        let response = call_handler_that_panics("application/json").await;
        assert_eq!(response.status(), 500);
    }
}
