//! Recognizes the spans that a client sends again, without decoding them (ADR 46).
//!
//! A *repeat* is a span that has already arrived within [`RETRY_WINDOW`]. [`RecentSpans`] finds repeats by their 64-bit
//! fingerprints, and [`without_repeats`] removes them from a request.

mod generations;

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use prost::Message as _;
use takt_model::UnixNano;

use self::generations::{FingerprintSet, SavedGeneration};
use crate::filter::{SpanAction, filter_spans, original_size, record_original_size};
use crate::span_groups::mix_bits;
use crate::walk::{self, SpanHeader, pad_id};
use crate::wire::ProtobufReader;

/// The time within which a span that arrives again is a repeat. The OpenTelemetry Collector retries for this long.
pub const RETRY_WINDOW: Duration = Duration::from_mins(5);

/// The first bytes of a span that arrived without times, and got them from Takt.
///
/// They encode a start time of 0, which the real start overrides later in the message. Decoders therefore ignore the
/// mark, and attribute rules keep it although they remove unknown fields.
pub const ASSIGNED_TIMES_MARK: [u8; 9] = [7 << 3 | 1, 0, 0, 0, 0, 0, 0, 0, 0];

/// The fields of a span that Takt may set differently in each copy: the trace state, the start and the end.
const ASSIGNED_FIELDS: [u32; 3] = [3, 7, 8];

/// The number of requests in one generation that are remembered whatever the memory limit is.
const MIN_REQUESTS: usize = 100;

/// Computes the fingerprints of spans. The hash is keyed, so a client cannot make a new span pass for a repeat.
///
/// Fingerprints may change with the version of Rust. Saved ones then match nothing.
#[derive(Debug, Clone)]
pub struct Fingerprinter(DefaultHasher);

impl Fingerprinter {
    fn new(secret: u64, scope: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        (secret, scope).hash(&mut hasher);
        Self(hasher)
    }

    /// Returns a fingerprinter whose results are the same in every process. A client can compute them too, so a hash
    /// table must hash them again.
    #[must_use]
    pub fn without_secret(scope: impl Hash) -> Self {
        Self::new(0, scope)
    }

    /// Returns a number that identifies the scope and the secret.
    #[must_use]
    pub fn scope_id(&self) -> u64 {
        self.0.finish()
    }

    /// Returns the fingerprint of each span of an encoded `ExportTraceServiceRequest`.
    #[must_use]
    pub fn of_request(&self, request: &[u8]) -> Vec<u64> {
        let spans = walk::resource_spans(request).flat_map(walk::spans);
        spans.map(|span| self.of_span(span)).collect()
    }

    /// Hashes the fields by which queries tell spans apart: the IDs, the kind and the times.
    ///
    /// If Takt has assigned the times, they differ between the copies. Such a span is identified by its content, because
    /// Zipkin clients send further tags of a span in the same way.
    #[must_use]
    pub fn of_span(&self, span: &[u8]) -> u64 {
        self.of_parsed_span(span, SpanHeader::parse(span).ok().as_ref())
    }

    /// Like [`of_span`](Self::of_span), for a caller that has the span's header. `None` stands for a malformed span.
    #[must_use]
    pub fn of_parsed_span(&self, span: &[u8], header: Option<&SpanHeader<'_>>) -> u64 {
        let mut hasher = self.0.clone();
        match header {
            Some(header) if span.starts_with(&ASSIGNED_TIMES_MARK) => {
                hasher.write_u64(header.end.wrapping_sub(header.start));
                let mut fields = ProtobufReader::new(span);
                while let Ok(Some((number, _, encoded))) = fields.next_with_encoding() {
                    if !ASSIGNED_FIELDS.contains(&number) {
                        hasher.write(encoded);
                    }
                }
            }
            Some(header) => {
                hasher.write(&pad_id::<16>(header.trace_id));
                hasher.write(&pad_id::<8>(header.span_id));
                hasher.write_u64(header.start);
                hasher.write_u64(header.end);
                hasher.write_u8(header.kind);
            }
            None => hasher.write(span),
        }
        hasher.finish()
    }
}

/// The spans that have arrived recently, in 10 to 20 bytes each.
///
/// At its memory limit, it forgets the oldest spans early. It also has one fingerprint for all spans of each request, so
/// it then still recognizes a request that is repeated as a whole, which is what exporters do.
#[derive(Debug)]
pub struct RecentSpans {
    secret: u64,
    spans: FingerprintSet,
    requests: FingerprintSet,
}

/// The stored form of [`RecentSpans`].
#[derive(Clone, PartialEq, prost::Message)]
struct SavedSpans {
    #[prost(fixed64, tag = "1")]
    secret: u64,
    #[prost(message, repeated, tag = "2")]
    spans: Vec<SavedGeneration>,
    #[prost(message, repeated, tag = "3")]
    requests: Vec<SavedGeneration>,
}

/// The error for bytes that [`RecentSpans`] has not written.
#[derive(Debug, thiserror::Error)]
#[error("the saved fingerprints of recent spans are damaged")]
pub struct DamagedFingerprints(#[from] prost::DecodeError);

impl RecentSpans {
    /// Creates an empty set that uses at most about `max_bytes`. `secret` is the key of its fingerprints.
    #[must_use]
    pub fn new(secret: u64, max_bytes: usize) -> Self {
        let mut recent = Self {
            secret,
            spans: FingerprintSet::default(),
            requests: FingerprintSet::default(),
        };
        recent.set_max_bytes(max_bytes);
        recent
    }

    /// Changes the memory limit. A lower limit takes effect as older spans expire.
    pub fn set_max_bytes(&mut self, max_bytes: usize) {
        let for_requests = max_bytes / 8;
        self.spans.set_limit(max_bytes - for_requests, 1);
        self.requests.set_limit(for_requests, MIN_REQUESTS);
    }

    /// Returns the fingerprinter for a scope, such as a tenant. Spans in different scopes do not repeat each other.
    #[must_use]
    pub fn fingerprinter(&self, scope: impl Hash) -> Fingerprinter {
        Fingerprinter::new(self.secret, scope)
    }

    /// Remembers the spans of a request that arrived at `now`, and returns for each whether it is a repeat.
    pub fn insert(&mut self, fingerprints: &[u64], now: UnixNano) -> Vec<bool> {
        self.advance_to(now);
        if fingerprints.is_empty() {
            return Vec::new();
        }

        let combine = |all: u64, next: &u64| mix_bits(all ^ next);
        let is_new_request = self.requests.insert(fingerprints.iter().fold(0, combine));
        let is_repeat = |span: &u64| {
            let is_new_span = self.spans.insert(*span);
            !(is_new_span && is_new_request)
        };
        fingerprints.iter().map(is_repeat).collect()
    }

    /// Frees the spans that are too old to be repeated at `now`.
    pub fn advance_to(&mut self, now: UnixNano) {
        self.spans.advance_to(now);
        self.requests.advance_to(now);
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.spans.memory_bytes() + self.requests.memory_bytes()
    }

    /// Encodes the set, in eight bytes for each span and request.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(self.spans.save())
    }

    /// Encodes only what is needed to recognize whole requests, in eight bytes each.
    #[must_use]
    pub fn encode_requests(&self) -> Vec<u8> {
        self.encode_with(Vec::new())
    }

    fn encode_with(&self, spans: Vec<SavedGeneration>) -> Vec<u8> {
        let saved = SavedSpans {
            secret: self.secret,
            spans,
            requests: self.requests.save(),
        };
        saved.encode_to_vec()
    }

    /// Replaces the set's contents and secret with encoded ones, and keeps its memory limit.
    ///
    /// # Errors
    /// Fails if the bytes are damaged. The set is then unchanged.
    pub fn restore(&mut self, encoded: &[u8]) -> Result<(), DamagedFingerprints> {
        let saved = SavedSpans::decode(encoded)?;
        self.secret = saved.secret;
        self.spans.restore(saved.spans);
        self.requests.restore(saved.requests);
        Ok(())
    }
}

/// Returns `request` without the spans for which `is_repeat` is true. Its [billed size](original_size) shrinks in
/// proportion to the bytes of the spans. A malformed request is returned unchanged.
#[must_use]
pub fn without_repeats<'a>(request: &'a [u8], is_repeat: &[bool]) -> Cow<'a, [u8]> {
    if !is_repeat.contains(&true) {
        return Cow::Borrowed(request);
    }

    let mut is_repeat = is_repeat.iter().copied();
    let filtered = filter_spans(request, |_, _| match is_repeat.next() {
        Some(true) => SpanAction::Drop,
        Some(false) | None => SpanAction::Keep,
    });
    let Ok(filtered) = filtered else {
        return Cow::Borrowed(request);
    };

    let billed = filtered.scale_by_kept_fraction(original_size(request));
    let mut rest = filtered.request;
    record_original_size(&mut rest, billed);
    Cow::Owned(rest)
}

#[cfg(test)]
mod tests;
