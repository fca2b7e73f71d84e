//! The record of one read. Its JSON form is stored, so a change needs a new format version.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

/// The caller of the queries that alerting and recording rules run.
pub const RULER: &str = "ruler";

const MAX_PARAMETERS: usize = 64;
/// Maximum size of each text of a request before it is masked.
const MAX_INPUT_BYTES: usize = 64 << 10;

const MAX_QUERY_BYTES: usize = 8 << 10;
/// Maximum size of the values of all parameters together.
const MAX_PARAMETER_BYTES: usize = 16 << 10;
const MAX_NAME_BYTES: usize = 256;
const MAX_MESSAGE_BYTES: usize = 1 << 10;

/// The interface through which a read arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadApi {
    Http,
    Grpc,
    Mcp,
    Admin,
    /// An evaluation of an alerting or recording rule.
    Rule,
}

/// How a read ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadOutcome {
    /// The read has not ended. Such an entry is never stored.
    Running,
    Succeeded,
    Invalid,
    /// The caller lacked a permission or exceeded a limit.
    Rejected,
    Failed,
    TimedOut,
    /// An auditor cancelled the read.
    Cancelled,
    /// The caller disconnected or lost its access.
    Disconnected,
}

/// The description of a read, as the caller sent it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRequest {
    /// The HTTP route or the gRPC method.
    pub operation: String,
    /// The TraceQL query, if there is one.
    pub query: String,
    pub parameters: Vec<(String, String)>,
}

impl ReadRequest {
    #[must_use]
    pub fn new(operation: &str) -> Self {
        Self {
            operation: operation.to_owned(),
            ..Self::default()
        }
    }

    /// Adds a parameter, unless its value is empty. The first `q` or `query` becomes the query.
    #[must_use]
    pub fn with_parameter(mut self, name: &str, value: impl Into<String>) -> Self {
        let mut value = value.into();
        if value.is_empty() {
            return self;
        }

        truncate(&mut value, MAX_INPUT_BYTES);
        if matches!(name, "q" | "query") && self.query.is_empty() {
            self.query = value;
        } else if self.parameters.len() < MAX_PARAMETERS {
            let mut name = name.to_owned();
            truncate(&mut name, MAX_INPUT_BYTES);
            self.parameters.push((name, value));
        }
        self
    }
}

/// One read, or the evaluations of one rule with one outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryLogEntry {
    pub id: Uuid,
    pub started_at: UnixNano,
    pub duration_nanos: u64,
    /// The tenants whose logs contain this copy of the entry.
    pub tenants: Vec<TenantId>,
    /// The number of tenants that the read named.
    pub tenant_count: u32,
    pub caller: String,
    pub address: Option<IpAddr>,
    pub api: ReadApi,
    pub request: ReadRequest,
    /// Whether an attribute rule or a redaction has changed the request.
    pub is_masked: bool,
    pub bytes_read: u64,
    pub outcome: ReadOutcome,
    /// The error that the caller received, or the name of the auditor who cancelled the read.
    pub message: String,
    /// The number of reads, whose durations and bytes are added up.
    pub count: u64,
    /// The number of each tenant's redactions that have been applied to a stored entry (ADR 153).
    /// Release 0.3.0 does not write it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub generations: BTreeMap<TenantId, u64>,
}

impl QueryLogEntry {
    #[must_use]
    pub fn key(&self) -> EntryKey {
        EntryKey {
            started_at: self.started_at,
            id: self.id,
        }
    }

    /// Returns the approximate size of the entry, both in memory and as JSON.
    #[must_use]
    pub fn size(&self) -> usize {
        const PER_TEXT: usize = 32;

        let request = &self.request;
        let parameters = request.parameters.iter();
        let texts = [
            &self.caller,
            &self.message,
            &request.operation,
            &request.query,
        ];
        let texts = texts
            .into_iter()
            .chain(parameters.flat_map(|(name, value)| [name, value]))
            .map(String::as_str)
            .chain(self.tenants.iter().map(TenantId::as_str));
        size_of::<Self>() + texts.map(|text| text.len() + PER_TEXT).sum::<usize>()
    }

    /// Limits the size of all texts. Mask them first, because a rule may not match a part of a value.
    pub(crate) fn truncate_texts(&mut self) {
        truncate(&mut self.caller, MAX_NAME_BYTES);
        truncate(&mut self.message, MAX_MESSAGE_BYTES);
        truncate(&mut self.request.operation, MAX_NAME_BYTES);
        truncate(&mut self.request.query, MAX_QUERY_BYTES);

        let mut remaining = MAX_PARAMETER_BYTES;
        for (name, value) in &mut self.request.parameters {
            truncate(name, MAX_NAME_BYTES);
            truncate(value, remaining);
            remaining = remaining.saturating_sub(value.len());
        }
    }
}

/// Truncates `text` to `max_bytes`, and marks the end with an ellipsis.
fn truncate(text: &mut String, max_bytes: usize) {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes));
        text.push('…');
        text.shrink_to_fit();
    }
}

/// The position of an entry in the log. Its text form is a page token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EntryKey {
    pub started_at: UnixNano,
    pub id: Uuid,
}

impl EntryKey {
    /// Returns the lowest key with this time.
    #[must_use]
    pub fn first_at(started_at: UnixNano) -> Self {
        Self {
            started_at,
            id: Uuid::nil(),
        }
    }
}

impl fmt::Display for EntryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.started_at.0, self.id.simple())
    }
}

impl FromStr for EntryKey {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (time, id) = text.split_once('-').ok_or(())?;
        Ok(Self {
            started_at: UnixNano(time.parse().map_err(drop)?),
            id: id.parse().map_err(drop)?,
        })
    }
}
