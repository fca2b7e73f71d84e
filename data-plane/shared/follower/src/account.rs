//! Reads when a tenant's billing terms start and end, which is all that the data plane needs from its account.
//!
//! The messages here repeat only those fields of `ledger.proto`, so that other changes to it do not recompile the data
//! plane. A test of the view encodes the complete messages.

use prost::{DecodeError, Message};
use takt_model::UnixNano;

#[derive(Message)]
struct Account {
    #[prost(message, repeated, tag = "6")]
    terms: Vec<DatedTerms>,
}

#[derive(Message)]
struct DatedTerms {
    #[prost(message, optional, tag = "2")]
    terms: Option<Terms>,
}

#[derive(Message)]
struct Terms {
    #[prost(fixed64, optional, tag = "5")]
    since: Option<u64>,
    #[prost(fixed64, optional, tag = "6")]
    until: Option<u64>,
}

/// Returns the times at which the terms of an encoded `takt.admin.v1.Account` start or end.
pub(crate) fn service_boundaries(account: &[u8]) -> Result<Vec<UnixNano>, DecodeError> {
    let account = Account::decode(account)?;
    let terms = account.terms.into_iter().filter_map(|dated| dated.terms);
    let times = terms.flat_map(|terms| [terms.since, terms.until]).flatten();
    Ok(times.map(UnixNano).collect())
}
