//! The types of configuration values, and how to parse and print them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use reqwest::Url;
use takt_model::{ByteSize, TenantId, format_duration, parse_duration, public_address};

use crate::input::scalar;

/// The start of a certificate or key in PEM format.
pub(super) const PEM_START: &str = "-----BEGIN";

/// The type of a configuration field. Except for secrets, a printed value parses back to the same value.
pub(super) trait Value: Sized {
    /// Name of the type in the reference page and in error messages.
    const UNIT: &'static str;
    /// Whether the value can also be written as a YAML list.
    const IS_LIST: bool = false;
    /// Whether the value can hold a secret. If so, errors do not quote its lines.
    const IS_SECRET: bool = false;

    /// Parses the text of a YAML scalar.
    ///
    /// # Errors
    /// Fails if the text is invalid, with a message that says what was expected.
    fn parse(text: &str) -> Result<Self, String>;
    fn print(&self) -> String;

    /// Whether [`parse`](Self::parse) drops credentials from `text`.
    fn drops_credentials(_text: &str) -> bool {
        false
    }
}

/// The default of a field of type `T`: the value in a component's settings, or else text in the
/// syntax of the file.
pub(super) trait DefaultValue<T> {
    /// Returns the default as the reference page shows it.
    fn to_text(&self) -> String;
}

impl<T: Value> DefaultValue<T> for T {
    fn to_text(&self) -> String {
        self.print()
    }
}

impl<T: Value> DefaultValue<T> for &str {
    fn to_text(&self) -> String {
        (*self).to_owned()
    }
}

/// A default that the reference page shows in days instead of hours.
pub(super) struct InDays(pub(super) Duration);

impl DefaultValue<Duration> for InDays {
    fn to_text(&self) -> String {
        format!("{}d", self.0.div_duration_f64(Duration::from_hours(24)))
    }
}

impl Value for String {
    const UNIT: &'static str = "text";
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("must not be empty".to_owned());
        }
        Ok(text.to_owned())
    }
    fn print(&self) -> String {
        self.clone()
    }
}

/// A string that may be empty.
pub(super) struct PossiblyEmptyText(pub(super) String);

impl Value for PossiblyEmptyText {
    const UNIT: &'static str = String::UNIT;
    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }
    fn print(&self) -> String {
        self.0.clone()
    }
}

/// A structured value, written as YAML or as a string of JSON. The caller validates it.
pub(super) struct JsonText(pub(super) String);

impl Value for JsonText {
    const UNIT: &'static str = "JSON";
    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }
    fn print(&self) -> String {
        self.0.clone()
    }
}

/// A comma-separated list. Items are trimmed, and empty items are dropped.
impl Value for Vec<String> {
    const UNIT: &'static str = "list of strings";
    const IS_LIST: bool = true;
    fn parse(text: &str) -> Result<Self, String> {
        let items = text.split(',').map(str::trim);
        let items = items.filter(|item| !item.is_empty());
        Ok(items.map(str::to_owned).collect())
    }
    fn print(&self) -> String {
        self.join(", ")
    }
}

impl Value for PathBuf {
    const UNIT: &'static str = "path";
    fn parse(text: &str) -> Result<Self, String> {
        // Paths are printed, and this text may be a private key.
        if text.contains(PEM_START) {
            return Err("must be the path of a file, not its contents".to_owned());
        }
        if let Some(rest) = text.strip_prefix("~/") {
            return Err(format!(
                "Takt does not expand `~`: write `${{HOME}}/{rest}`, or `./{text}` for a directory named `~`"
            ));
        }
        String::parse(text).map(Self::from)
    }
    fn print(&self) -> String {
        self.display().to_string()
    }
}

impl Value for bool {
    const UNIT: &'static str = "true or false";
    fn parse(text: &str) -> Result<Self, String> {
        scalar::parse_boolean(text).ok_or_else(|| format!("`{text}` is neither `true` nor `false`"))
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// Implements `Value` for unsigned integer types. The range of the type is the valid range of the field.
macro_rules! counts {
    ($($type:ty),+) => {$(
        impl Value for $type {
            const UNIT: &'static str = "count";
            fn parse(text: &str) -> Result<Self, String> {
                let number = takt_model::parse_whole_number(text).and_then(|number| Self::try_from(u128::from(number)).ok());
                number.ok_or_else(|| format!("`{text}` is not a whole number from 0 to {}", Self::MAX))
            }
            fn print(&self) -> String {
                self.to_string()
            }
        }
    )+};
}
counts!(u32, u64, usize);

impl Value for f64 {
    const UNIT: &'static str = "fraction from 0 to 1";
    fn parse(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(fraction) if (0.0..=1.0).contains(&fraction) => Ok(fraction),
            _ => Err(format!("`{text}` is not a fraction from 0 to 1")),
        }
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

impl Value for Duration {
    const UNIT: &'static str = "duration";
    fn parse(text: &str) -> Result<Self, String> {
        parse_duration(text).map_err(|error| error.to_string())
    }
    fn print(&self) -> String {
        format_duration(*self)
    }
}

impl Value for ByteSize {
    const UNIT: &'static str = "size";
    fn parse(text: &str) -> Result<Self, String> {
        text.parse::<Self>().map_err(|error| error.to_string())
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

impl Value for SocketAddr {
    const UNIT: &'static str = "address";
    fn parse(text: &str) -> Result<Self, String> {
        let address = match text.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}"),
            None => text.to_owned(),
        };
        address.parse().map_err(|_| {
            let text = public_address(text);
            format!(
                "`{text}` is not an address: write an IP address and a port, such as `0.0.0.0:4317`"
            )
        })
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// A URL that is public by nature, such as the address of the console. Its query is dropped with a
/// warning, and Takt prints the rest. Use `SecretUrl` for a URL to which Takt sends requests.
impl Value for Url {
    const UNIT: &'static str = "URL";
    fn parse(text: &str) -> Result<Self, String> {
        let mut url = parse_http_url(text)?;
        if has_user_info(&url) {
            return Err("the URL must not contain a user name or password".to_owned());
        }
        url.set_query(None);
        url.set_fragment(None);
        Ok(url)
    }
    fn print(&self) -> String {
        self.to_string()
    }
    fn drops_credentials(text: &str) -> bool {
        text.contains('?')
    }
}

/// Parses an HTTP or HTTPS URL. The error does not quote `text`, which may contain a credential.
pub(super) fn parse_http_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok();
    let url = url.filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    url.ok_or_else(|| "is not a URL such as `http://127.0.0.1:9093` or `https://host/path`".into())
}

pub(super) fn has_user_info(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

impl Value for TenantId {
    const UNIT: &'static str = "tenant";
    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
            .map_err(|error: takt_model::IdError| error.to_string())
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// Implements `Value` for an enum, from a list of `Variant => "word"` pairs. An optional match arm after `;` gives
/// the printed text for the remaining variants, which a configuration file cannot select.
macro_rules! words {
    ($type:ty, $unit:literal: $($($path:ident)::+ $(($($inner:tt)+))? => $word:literal),+ $(; $rest:pat => $name:expr)?) => {
        impl $crate::config::value::Value for $type {
            const UNIT: &'static str = $unit;
            fn parse(text: &str) -> Result<Self, String> {
                match text {
                    $($word => Ok($($path)::+ $(($($inner)+))?),)+
                    _ => Err(format!("`{text}` is not one of {}", [$(concat!("`", $word, "`")),+].join(", "))),
                }
            }
            fn print(&self) -> String {
                match self {
                    $($($path)::+ $(($($inner)+))? => $word.to_owned(),)+
                    $($rest => $name.to_owned(),)?
                }
            }
        }
    };
}
pub(super) use words;
