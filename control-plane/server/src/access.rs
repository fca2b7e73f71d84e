//! API handlers for access policies, tokens and OIDC issuers.

mod issuers;
mod policies;
mod read;
mod tokens;

use takt_domain::access::Name;
use tonic::Status;

pub(crate) use issuers::{find as find_issuer, to_wire as issuer_to_wire};
pub(crate) use policies::find as find_policy;
pub(crate) use tokens::find as find_token;

use crate::call::Methods;
use crate::refusal::rejected;

pub(crate) fn methods(methods: &mut Methods) {
    policies::methods(methods);
    tokens::methods(methods);
    issuers::methods(methods);
}

fn name(text: &str) -> Result<Name, Status> {
    Name::new(text).map_err(|rejection| rejected(&rejection.into()))
}
