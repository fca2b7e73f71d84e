//! The types of the fields that can hold a secret.
//!
//! A URL to which Takt sends requests is a [`SecretUrl`], because many services put a key into the
//! path or the query. Where a library prints the address in its errors, the field is plain text
//! instead, and [`reject_credentials`] keeps secrets out of it.

use takt_model::{MASK, Secret, SecretUrl};

use super::fields::SectionReader;
use super::value::{Value, has_user_info, parse_http_url};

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
        // Otherwise, the output of `takt print-config` would be valid but reach the wrong URL.
        if text.contains(MASK) {
            return Err(format!(
                "contains `{MASK}`, which `takt print-config` prints in place of a part of the URL; write the whole URL"
            ));
        }
        parse_http_url(text).map(|url| Self(url.into()))
    }

    fn print(&self) -> String {
        self.0.to_string()
    }
}

/// Rejects the field `name` if one of its `addresses` has a password or a query.
pub(super) fn reject_credentials<'a>(
    fields: &mut SectionReader<'_>,
    name: &'static str,
    addresses: impl IntoIterator<Item = &'a String>,
) {
    if addresses.into_iter().any(|it| has_credentials(it)) {
        fields.reject_field(
            name,
            "must not contain a password or a query, because Takt prints this address",
        );
    }
}

/// A user name alone is no credential: Azure's URLs have the container in its place.
fn has_credentials(address: &str) -> bool {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let user_info = rest.rsplit_once('@').map(|(user_info, _)| user_info);
    rest.contains('?') || user_info.is_some_and(|it| it.contains(':'))
}
