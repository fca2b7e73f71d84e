//! Connects a query endpoint to its handler, whose signature states the type of the response.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use schemars::{JsonSchema, SchemaGenerator};
use takt_endpoints::{Endpoint, SchemaFn};
use takt_gateway::EndpointRouter as _;
use takt_query::QueryError;

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};

/// An encoded response whose JSON form is a `T`.
pub(super) struct Reply<T> {
    pub(super) response: Response,
    body: PhantomData<fn() -> T>,
}

impl<T> From<Response> for Reply<T> {
    fn from(response: Response) -> Self {
        Self {
            response,
            body: PhantomData,
        }
    }
}

pub(super) type QueryResult<T> = Result<Reply<T>, QueryError>;

/// A handler without its types, so that the steps around it are compiled only once.
pub(super) type QueryHandler =
    Arc<dyn Fn(AdmittedQuery) -> BoxFuture<'static, Result<Response, QueryError>> + Send + Sync>;

pub(super) struct QueryRoute {
    pub(super) endpoint: &'static Endpoint,
    pub(super) response: SchemaFn,
    op: OperationLabel,
    handler: QueryHandler,
}

impl QueryRoute {
    pub(super) fn new<T, F>(
        endpoint: &'static Endpoint,
        op: OperationLabel,
        handler: fn(AdmittedQuery) -> F,
    ) -> Self
    where
        T: JsonSchema + 'static,
        F: Future<Output = QueryResult<T>> + Send + 'static,
    {
        let erased =
            move |call: AdmittedQuery| handler(call).map_ok(|reply| reply.response).boxed();
        Self {
            endpoint,
            response: SchemaGenerator::subschema_for::<T>,
            op,
            handler: Arc::new(erased),
        }
    }

    pub(super) fn add_to(self, router: Router<ApiState>) -> Router<ApiState> {
        let Self {
            endpoint,
            op,
            handler,
            ..
        } = self;
        let serve = move |State(state): State<ApiState>, request: Request| async move {
            match IncomingQuery::read(endpoint, state, request).await {
                Ok(query) => query.run(op, handler).await,
                Err(rejection) => rejection,
            }
        };
        router.endpoint(endpoint, serve)
    }
}
