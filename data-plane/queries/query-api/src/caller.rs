//! Builds the context of a request from what the gateway found out about its caller.

use std::sync::Arc;

use http::Extensions;
use takt_cells::ForwardedByCell;
use takt_http::Peer;
use takt_kit::ReadCaller;
use takt_policy::access_filter::AccessFilter;
use takt_query::{CellScope, Executor, ReadApi, RequestContext};

/// Builds the context of a request to the HTTP API.
pub(crate) fn request_context(executor: &Executor, extensions: &Extensions) -> RequestContext {
    context_for_api(executor, extensions, ReadApi::Http)
}

/// Builds the context of a request from its HTTP extensions: the caller's name, access filter and
/// credential, and whether another cell sent the request. If the extensions already contain a
/// context, returns that context.
pub(crate) fn context_for_api(
    executor: &Executor,
    extensions: &Extensions,
    api: ReadApi,
) -> RequestContext {
    // The requests of MCP tools carry the context of the MCP call.
    if let Some(context) = extensions.get::<RequestContext>() {
        return context.clone();
    }
    let sight = extensions.get::<Arc<AccessFilter>>().map(Arc::as_ref);
    let cell_scope = match extensions.get::<ForwardedByCell>() {
        Some(_) => CellScope::Local,
        None => CellScope::All,
    };
    let reader = match extensions.get::<ReadCaller>() {
        Some(reader) => reader.clone(),
        None => ReadCaller::anonymous(extensions.get::<Peer>().map(|peer| peer.address)),
    };
    RequestContext::new(executor)
        .with_reader(reader, api)
        .with_caller(sight, extensions.get().copied())
        .with_cell_scope(cell_scope)
}
