//! HTTP and JSON APIs that are compatible with Grafana's enterprise products: `/admin/api/v3` for administration, and
//! `/adaptive-traces/api/v1` for sampling.
//!
//! This module only translates. Each request becomes gRPC requests, which pass through the guard and are forwarded to
//! the leader like any others. Every [`Route`] names the gRPC method whose authorisation rule applies. The guard
//! authenticates the caller before the body is read.

mod adaptive;
mod answer;
mod ask;
mod clusters;
mod json;
mod licenses;
mod policies;
mod precondition;
mod route;
mod tenants;
mod tokens;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::{any, on};
use takt_http::Peer;
use takt_kit::{Clock, Code, Reject};
use tonic::Status;

use crate::auth::Guard;
use crate::licences::warning::Warning;
use answer::Answer;
use ask::Ask;
use route::{APIS, Route};

#[derive(Debug)]
pub(crate) struct V3 {
    pub(crate) guard: Guard,
    /// The gRPC services, behind the guard.
    pub(crate) grpc: Router,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) licences: Warning,
    /// The name of this installation.
    pub(crate) cluster: Arc<str>,
    pub(crate) multitenancy: bool,
}

impl V3 {
    pub(crate) fn router(self) -> Router {
        let api = Arc::new(self);
        let mut router = Router::new();
        for (base, routes) in APIS {
            let nothing = any(|| async { answer::refusal(false, &nothing_there()) });
            router = router.route(&format!("{base}/{{*rest}}"), nothing);
            for &route in *routes {
                let api = Arc::clone(&api);
                let serve = move |request| api.serve(route, request);
                let path = format!("{base}{}", route.path);
                router = router.route(&path, on(route.verb, serve));
            }
        }
        router
    }

    async fn serve(self: Arc<Self>, route: Route, request: Request) -> Response {
        match self.answer(route, request).await {
            Ok(response) => response,
            Err(status) => answer::refusal(route.names_one(), &status),
        }
    }

    async fn answer(&self, route: Route, request: Request) -> Result<Response, Status> {
        let (head, body) = request.into_parts();
        let peer = head.extensions.get::<Peer>().cloned();
        let guard = &self.guard;
        let known = guard
            .known(route.method, &head.headers, peer.as_ref())
            .await?;
        let (body, _held) = match guard.collect(body).await {
            Ok(whole) => whole,
            Err((status, _)) => {
                guard.not_called(known, &status);
                return Err(status);
            }
        };
        let ask = Ask {
            api: self,
            caller: known.caller.clone(),
            peer,
            head: &head,
            body,
        };
        match (route.answer)(&ask).await {
            Ok(Answer(mut response)) => {
                self.licences.tell(&known.caller, response.headers_mut());
                Ok(response)
            }
            Err(ask::Refused::Called(status)) => Err(status),
            Err(ask::Refused::NotCalled(status)) => {
                guard.not_called(known, &status);
                Err(status)
            }
        }
    }
}

fn nothing_there() -> Status {
    let text = "unknown API path; see docs/automation.md";
    Reject::new(Code::NotFound, "PATH_UNKNOWN", text).status()
}
