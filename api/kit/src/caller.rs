//! The identity under which the query log records a read.

use std::net::IpAddr;

/// The caller of a read. The gateway and the admin API determine it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadCaller {
    /// The caller's name, such as `token:ci` or `oidc:corp:ada`.
    pub name: String,
    pub address: Option<IpAddr>,
}

impl ReadCaller {
    /// Returns the caller of a request that needed no authentication.
    #[must_use]
    pub fn anonymous(address: Option<IpAddr>) -> Self {
        Self {
            name: "anonymous".to_owned(),
            address,
        }
    }
}
