//! The types of the fields that can hold a secret.
//!
//! A URL to which Takt sends requests is a [`SecretUrl`], because many services put a key into the
//! path or the query. Where a library prints the address in its errors, the field is a
//! [`PublicAddress`] instead, which drops the parts that could be secret.
//!
//! `tests/end_to_end/secrets.rs` finds the fields of these types by their `UNIT`.

use std::collections::BTreeMap;

use reqwest::Url;
use takt_model::{MASK, Secret, SecretUrl, public_address};

use super::value::{Value, has_user_info, parse_http_url};
use crate::location::printable_location;

impl Value for Secret {
    const UNIT: &'static str = "secret";
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, String> {
        String::parse(text).map(Self::from)
    }

    fn print(&self) -> String {
        MASK.to_owned()
    }
}

/// A URL whose section has another field for credentials. It cannot have a user name or password,
/// which would become a second `Authorization` header.
impl Value for SecretUrl {
    const UNIT: &'static str = "secret URL";
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, String> {
        let UrlWithUserInfo(url) = UrlWithUserInfo::parse(text)?;
        if has_user_info(url.reveal()) {
            return Err("the URL must not contain a user name or password; use this section's field for credentials".to_owned());
        }
        Ok(url)
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

/// A secret URL that may have a user name and password.
pub(super) struct UrlWithUserInfo(pub(super) SecretUrl);

impl Value for UrlWithUserInfo {
    const UNIT: &'static str = <SecretUrl as Value>::UNIT;
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, String> {
        reject_masked_url(text)?;
        parse_http_url(text).map(|url| Self(url.into()))
    }

    fn print(&self) -> String {
        self.0.to_string()
    }
}

/// Keeps the output of `takt print-config` from being valid but leading to the wrong URL.
fn reject_masked_url(text: &str) -> Result<(), String> {
    if text.contains(MASK) {
        return Err(format!(
            "contains `{MASK}`, which `takt print-config` prints in place of a part of the URL; write the whole URL"
        ));
    }
    Ok(())
}

/// The template of a link. The console receives it whole, but it is printed without its user name,
/// password, query and fragment. The caller validates it.
pub(super) struct LinkTemplate(pub(super) String);

impl Value for LinkTemplate {
    const UNIT: &'static str = <Url as Value>::UNIT;

    fn parse(text: &str) -> Result<Self, String> {
        reject_masked_url(text)?;
        String::parse(text).map(Self)
    }

    fn print(&self) -> String {
        match self.0.split_once(['?', '#']) {
            Some((address, _)) => format!("{}?{MASK}", public_address(address)),
            None => public_address(&self.0),
        }
    }
}

/// A map in JSON whose values may be secret. Only its keys are printed. The caller validates it.
pub(super) struct SecretMap(pub(super) String);

impl Value for SecretMap {
    const UNIT: &'static str = "secret JSON";
    const IS_SECRET: bool = true;

    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }

    fn print(&self) -> String {
        let Ok(map) = serde_json::from_str::<BTreeMap<String, String>>(&self.0) else {
            return MASK.to_owned();
        };
        let masked = map.into_keys().map(|key| (key, MASK));
        masked.collect::<serde_json::Value>().to_string()
    }
}

/// The address of a service, or the name of a bucket or an account. The client prints it, and takes
/// its credentials from other fields. A user name, password or query is dropped with a warning.
pub(super) struct PublicAddress(pub(super) String);

impl Value for PublicAddress {
    const UNIT: &'static str = "location";

    fn parse(text: &str) -> Result<Self, String> {
        let address = public_address(&String::parse(text)?);
        if address.contains(';') && address.contains('=') {
            return Err("must be only a name or an address, not a connection string; use this section's fields for credentials".to_owned());
        }
        Ok(Self(address))
    }

    fn print(&self) -> String {
        self.0.print()
    }

    fn drops_credentials(text: &str) -> bool {
        public_address(text) != text
    }
}

/// A list of addresses, each read as a [`PublicAddress`].
pub(super) struct PublicAddresses(pub(super) Vec<String>);

impl Value for PublicAddresses {
    const UNIT: &'static str = "list of locations";
    const IS_LIST: bool = true;

    fn parse(text: &str) -> Result<Self, String> {
        let mut addresses = Vec::new();
        for address in split_addresses(text) {
            addresses.push(PublicAddress::parse(address)?.0);
        }
        Ok(Self(addresses))
    }

    fn print(&self) -> String {
        self.0.print()
    }

    fn drops_credentials(text: &str) -> bool {
        split_addresses(text)
            .into_iter()
            .any(PublicAddress::drops_credentials)
    }
}

/// Splits a list of addresses at its commas, except those within a password.
fn split_addresses(mut list: &str) -> Vec<&str> {
    let mut addresses = Vec::new();
    while !list.is_empty() {
        let first = list.split_once(',').map_or(list, |(first, _)| first);
        let host = list.find('@').filter(|_| has_invalid_port(first));
        let host = host.unwrap_or(0);
        let end = list[host..].find(',').map_or(list.len(), |at| host + at);

        addresses.push(list[..end].trim());
        list = list.get(end + 1..).unwrap_or_default();
    }
    addresses.retain(|address| !address.is_empty());
    addresses
}

/// Whether the text in the place of the port is not a number, and so may be part of a password.
fn has_invalid_port(address: &str) -> bool {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let Some((_, port)) = rest.rsplit_once(':') else {
        return false;
    };
    let port = port.split_once(['/', '?']).map_or(port, |(port, _)| port);
    let is_end_of_ipv6_address = port.ends_with(']');
    port.trim().parse::<u16>().is_err() && !is_end_of_ipv6_address
}

/// A local path, which is kept as it is, or a URL, which is read as a [`PublicAddress`].
pub(super) struct PathOrUrl(pub(super) String);

impl Value for PathOrUrl {
    const UNIT: &'static str = PublicAddress::UNIT;

    fn parse(text: &str) -> Result<Self, String> {
        String::parse(text).map(|location| Self(printable_location(&location)))
    }

    fn print(&self) -> String {
        self.0.print()
    }

    fn drops_credentials(text: &str) -> bool {
        printable_location(text) != text
    }
}
