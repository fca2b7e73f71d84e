//! Embeds the web console, which `npm run build` builds from `web-admin/`, and serves it under `/console/`.
//!
//! The binary mounts [`router`], which is the place to start reading. A binary that was built without Node has no
//! console, and serves a page that says so.

use std::io::Read as _;

use axum::extract::Path;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::{Json, Router};
use flate2::read::GzDecoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE,
    REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, StatusCode};
use rust_embed::{Embed, EmbeddedFile};
use takt_endpoints::responses::ReceiverPorts;
use takt_endpoints::table;
use takt_gateway::EndpointRouter as _;

// Declares `Files`, the embedded files of the console. Text files are stored as `NAME.gz`.
include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The console's Content Security Policy. It stops the browser from running scripts that are injected through data
/// such as span names, and blocks requests to other origins.
const CSP: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";
const NO_CONSOLE_PAGE: &str = "<!doctype html><title>Takt</title><p>This program was built without its console. Install Node 26 or newer, then run <code>make run</code> or <code>cargo install</code> again.\n";

/// Returns whether this binary contains the console.
#[must_use]
pub fn is_included() -> bool {
    Files::get("index.html.gz").is_some()
}

/// Returns the routes that serve the console under `/console/`.
pub fn router(receivers: ReceiverPorts) -> Router {
    let ports = move || async move { ([(CACHE_CONTROL, "no-cache")], Json(receivers)) };
    Router::new()
        .endpoint(&table::CONSOLE_RECEIVERS, ports)
        .endpoint(&table::CONSOLE_REDIRECT, async || {
            Redirect::permanent("/console/")
        })
        .endpoint(&table::CONSOLE_INDEX, async |headers: HeaderMap| {
            serve_index(&headers)
        })
        .endpoint(
            &table::CONSOLE_FILE,
            async |Path(path): Path<String>, headers: HeaderMap| serve_path(&path, &headers),
        )
}

/// Serves a file under `assets/`, with a cache lifetime of a year because its name contains a hash of its content. Any
/// other path gets `index.html`, and the console's router in the browser interprets the path.
fn serve_path(path: &str, headers: &HeaderMap) -> Response {
    if !path.starts_with("assets/") {
        return serve_index(headers);
    }
    match embedded_file_response(path, headers) {
        Some(response) => (
            [(CACHE_CONTROL, "public, max-age=31536000, immutable")],
            response,
        )
            .into_response(),
        None => (StatusCode::NOT_FOUND, "file not found\n").into_response(),
    }
}

fn serve_index(headers: &HeaderMap) -> Response {
    let html = [(CONTENT_TYPE, "text/html; charset=utf-8")];
    let page = embedded_file_response("index.html", headers)
        .unwrap_or_else(|| (StatusCode::NOT_FOUND, html, NO_CONSOLE_PAGE).into_response());
    ([(CACHE_CONTROL, "no-cache")], page).into_response()
}

fn embedded_file_response(name: &str, headers: &HeaderMap) -> Option<Response> {
    let common: [(HeaderName, &str); 5] = [
        (CONTENT_TYPE, content_type(name)),
        (CONTENT_SECURITY_POLICY, CSP),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        (VARY, "accept-encoding"),
    ];
    if let Some(EmbeddedFile { data, .. }) = Files::get(name) {
        return Some((common, data).into_response());
    }
    let packed = Files::get(&format!("{name}.gz"))?.data;
    let accepted = headers.get(ACCEPT_ENCODING);
    if accepted.is_some_and(|accepted| accepted.as_bytes().windows(4).any(|word| word == b"gzip")) {
        return Some((common, [(CONTENT_ENCODING, "gzip")], packed).into_response());
    }
    let mut plain = Vec::new();
    GzDecoder::new(&*packed).read_to_end(&mut plain).ok()?;
    Some((common, plain).into_response())
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, kind)| kind) {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("woff2") => "font/woff2",
        Some(_) | None => "application/octet-stream",
    }
}
