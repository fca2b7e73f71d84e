//! Dedicated columns: the attributes that have their own Parquet column, as listed under `dedicatedColumns` in `meta.json`.

use serde::{Deserialize, Serialize};

/// Describes one dedicated attribute column. The serde aliases accept the long JSON keys of early Tempo versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DedicatedColumnSpec {
    /// The attribute's scope: `resource`, `span` or `event`. Defaults to `span`.
    #[serde(
        rename = "s",
        alias = "scope",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    scope: Option<String>,
    #[serde(rename = "n", alias = "name")]
    pub name: String,
    /// The attribute's type: `string` or `int`. Defaults to `string`.
    #[serde(
        rename = "t",
        alias = "type",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    kind: Option<String>,
    /// Tempo's encoding options for the column. Readers do not need them, because the Parquet file records the encoding.
    #[serde(
        rename = "o",
        alias = "options",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    options: Option<Vec<String>>,
}

/// Tempo's default dedicated columns: scope, name, type, and whether the column is also a default in vParquet4.
const DEFAULTS: [(Option<&str>, &str, Option<&str>, bool); 14] = [
    (Some("resource"), "k8s.cluster.name", None, false),
    (Some("resource"), "k8s.namespace.name", None, false),
    (Some("resource"), "k8s.pod.name", None, false),
    (Some("resource"), "k8s.container.name", None, false),
    (None, "http.request.method", None, true),
    (None, "http.response.status_code", Some("int"), false),
    (None, "url.path", None, true),
    (None, "url.route", None, true),
    (None, "server.address", None, true),
    (None, "server.port", Some("int"), false),
    (None, "http.method", None, false),
    (None, "http.url", None, false),
    (None, "http.route", None, true),
    (None, "http.status_code", Some("int"), false),
];

impl DedicatedColumnSpec {
    /// Returns Tempo's default dedicated columns. Tempo compacts blocks together only if their dedicated columns are equal.
    pub(super) fn defaults(is_v5: bool) -> Vec<Self> {
        let known = DEFAULTS.iter().filter(|(.., in_v4)| is_v5 || *in_v4);
        let dedicated = known.map(|(scope, name, kind, _)| Self {
            scope: scope.map(str::to_owned),
            name: (*name).to_owned(),
            kind: kind.map(str::to_owned),
            options: None,
        });
        dedicated.collect()
    }

    #[must_use]
    pub fn scope(&self) -> &str {
        self.scope.as_deref().unwrap_or("span")
    }

    #[must_use]
    pub fn kind(&self) -> &str {
        self.kind.as_deref().unwrap_or("string")
    }
}
