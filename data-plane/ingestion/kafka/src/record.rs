//! Encodes and decodes Kafka records in Tempo's format (`docs/developers/journal-format.md`). The key is the tenant,
//! and the value is a `PushBytesRequest`.
//!
//! The concatenated `traces` of a `PushBytesRequest` form an OTLP `ExportTraceServiceRequest`, so Takt converts between
//! the two without decoding spans. Takt adds Kafka headers, which Tempo ignores.
//!
//! In a record for Tempo, each trace gets its own copy of the resource attributes. The split fails
//! if these copies grow too large. A client's request is then rejected. Spans that a sampler has
//! kept are written without the split, so Tempo stores them under trace ID 0.

use bytes::Bytes;
use prost::Message as _;
use rdkafka::message::{Header, Headers as _, Message, OwnedHeaders};
use takt_journal::{AppendError, LogId, NewRecord, Offset, Record, RecordOrigin};
use takt_model::{TenantId, UnixNano};
use takt_trace::filter::{SpanAction, filter_spans, original_size, record_original_size};
use takt_trace::split::split_by_trace;
use takt_trace::{stamp, walk};
use uuid::Uuid;

use crate::client::{BATCH_MARGIN, MANAGED_MAX_MESSAGE_BYTES};

/// The Kafka header with the number of bytes to bill for a record's spans (8 bytes, big-endian). A record without this
/// header is billed by the encoded length of its spans.
const SIZE: &str = "takt-size";
/// Header with the source record that a sampler copied: the log ID (16 bytes) and the offset (8 bytes).
const ORIGIN: &str = "takt-origin";
/// The Kafka header that pads a record with one random byte for every `MAX_COMPRESSION_RATIO` bytes of its value. The
/// padding limits the compression ratio. Readers decompress a whole fetch at once, and without the padding, a few
/// fetched kilobytes could expand to gigabytes.
const PADDING: &str = "takt-padding";
const MAX_COMPRESSION_RATIO: usize = 128;
/// Maximum encoding overhead of one trace in a record: two field tags, two lengths and the trace ID.
const ENTRY_MARGIN: usize = 32;
/// Size above which spans are split by trace even if the limit is higher, so that their records fit managed services.
const TARGET_BYTES: usize = MANAGED_MAX_MESSAGE_BYTES - BATCH_MARGIN;
const MILLISECOND: u64 = 1_000_000;

/// The fields of Tempo's `tempopb.PushBytesRequest` that Takt uses.
#[derive(Clone, PartialEq, prost::Message)]
struct PushBytesRequest {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    traces: Vec<Bytes>,
    /// The ID of each element of `traces`, if each element is a single trace.
    #[prost(bytes = "vec", repeated, tag = "3")]
    ids: Vec<Vec<u8>>,
    /// Tempo's flag that excludes the whole record from metrics generation. Takt uses a resource attribute for this
    /// purpose, and converts between the two.
    #[prost(bool, tag = "5")]
    skip_metrics_generation: bool,
}

/// An encoded record, ready to be written.
#[derive(Debug)]
pub(crate) struct EncodedRecord {
    pub(crate) tenant: TenantId,
    /// Milliseconds since the Unix epoch.
    pub(crate) timestamp: i64,
    pub(crate) value: Vec<u8>,
    size: u64,
    origin: Option<RecordOrigin>,
}

impl EncodedRecord {
    /// Returns whether the record has a client's span that is too large for some Kafka services, and cannot be split.
    pub(crate) fn has_oversized_span(&self) -> bool {
        self.origin.is_none() && self.value.len() > TARGET_BYTES
    }

    pub(crate) fn headers(&self) -> OwnedHeaders {
        let with = |headers: OwnedHeaders, key, value: &[u8]| {
            let value = Some(value);
            headers.insert(Header { key, value })
        };
        let headers = with(OwnedHeaders::new(), SIZE, &self.size.to_be_bytes());
        let headers = with(
            headers,
            PADDING,
            &random_padding(self.value.len() / MAX_COMPRESSION_RATIO),
        );
        match self.origin {
            Some(RecordOrigin { log, offset }) => {
                let origin = [&log.0.as_bytes()[..], &offset.0.to_be_bytes()].concat();
                with(headers, ORIGIN, &origin)
            }
            None => headers,
        }
    }
}

/// Returns at least `bytes` pseudo-random bytes (xorshift).
fn random_padding(bytes: usize) -> Vec<u8> {
    let mut state = takt_kit::ids::random_seed() | 1;
    let next = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    (0..bytes.div_ceil(8)).flat_map(next).collect()
}

/// Encodes a journal record as Kafka records of at most `limit` bytes each. Splits the spans by trace if they do not
/// fit into one record, or exceed [`TARGET_BYTES`]. If `for_tempo` is set, also groups the spans of a single record by
/// trace, as Tempo requires.
///
/// # Errors
/// Fails if one span with its resource exceeds `limit`, or the request cannot be split.
pub(crate) fn encode(
    append: &NewRecord,
    for_tempo: bool,
    limit: usize,
) -> Result<Vec<EncodedRecord>, AppendError> {
    let body = &append.body;
    let whole = |ids| {
        let traces = vec![body.clone()];
        vec![PushBytesRequest {
            traces,
            ids,
            ..PushBytesRequest::default()
        }]
    };
    let mut requests = match for_tempo || body.len() + ENTRY_MARGIN > limit {
        // Spans that a sampler has kept are already acknowledged, so they must not be rejected.
        true if append.origin.is_some() && body.len() + ENTRY_MARGIN <= limit => {
            pack_by_trace(body, limit).unwrap_or_else(|error| {
                tracing::warn!(tenant = %append.tenant, %error, "cannot split sampled spans by trace, so they are written to Kafka as one entry; Takt reads them normally, but Tempo files them under trace id 0");
                whole(vec![vec![0; 16]])
            })
        }
        true => pack_by_trace(body, limit)?,
        // The spans are within the limit, so they stay in one record if they cannot be split.
        false if body.len() + ENTRY_MARGIN > TARGET_BYTES => {
            pack_by_trace(body, limit).unwrap_or_else(|_| whole(Vec::new()))
        }
        false => whole(Vec::new()),
    };
    let says_so = |batch| walk::resource_attributes(batch).any(stamp::is_metrics_opt_out);
    if for_tempo && walk::resource_spans(body).all(says_so) {
        requests
            .iter_mut()
            .for_each(|it| it.skip_metrics_generation = true);
    }
    let values: Vec<Vec<u8>> = requests
        .iter()
        .map(PushBytesRequest::encode_to_vec)
        .collect();
    let mut size = original_size(body);
    let mut bytes: u64 = values.iter().map(|value| value.len() as u64).sum();
    let encoded = values.into_iter().map(|value| {
        let own = value.len() as u64;
        let share = size.saturating_mul(own) / bytes.max(1);
        (size, bytes) = (size - share, bytes - own);
        EncodedRecord {
            tenant: append.tenant.clone(),
            timestamp: (append.received.0 / MILLISECOND).cast_signed(),
            value,
            size: share,
            origin: append.origin,
        }
    });
    Ok(encoded.collect())
}

fn pack_by_trace(body: &[u8], limit: usize) -> Result<Vec<PushBytesRequest>, AppendError> {
    let traces = split_by_trace(body).ok().flatten();
    let traces = traces.ok_or(AppendError::Repetitive)?;
    let (mut requests, mut remaining) = (Vec::<PushBytesRequest>::new(), 0);
    // The next entry is on top of this stack.
    let mut pending = Vec::from_iter(traces.into_iter().rev());
    while let Some((id, spans)) = pending.pop() {
        let bytes = spans.len() + ENTRY_MARGIN;
        if bytes > limit.min(TARGET_BYTES) {
            match split_in_half(&spans, limit) {
                Ok([first, second]) => {
                    pending.extend([(id, second), (id, first)]);
                    continue;
                }
                Err(error) if bytes > limit => return Err(error),
                // The spans are within the limit, so they get a record of their own.
                Err(_) => {}
            }
        }
        if bytes > remaining {
            requests.push(PushBytesRequest::default());
            remaining = limit.min(TARGET_BYTES).max(bytes);
        }
        remaining -= bytes;
        if let Some(request) = requests.last_mut() {
            request.traces.push(spans.into());
            request.ids.push(id.0.to_vec());
        }
    }
    Ok(requests)
}

/// Splits a request into two requests, each with half of its spans. `limit` is the record size for the error message.
fn split_in_half(request: &[u8], limit: usize) -> Result<[Vec<u8>; 2], AppendError> {
    let count = walk::resource_spans(request).flat_map(walk::spans).count();
    if count < 2 {
        let bytes = request.len() + ENTRY_MARGIN;
        return Err(AppendError::TooLarge { bytes, limit });
    }
    let half = |is_first: bool| {
        let mut number = 0;
        let filtered = filter_spans(request, |_, _| {
            number += 1;
            match (number <= count / 2) == is_first {
                true => SpanAction::Keep,
                false => SpanAction::Drop,
            }
        });
        let mut part = filtered.map_err(|_| AppendError::Repetitive)?.request;
        part.shrink_to_fit();
        Ok::<_, AppendError>(part)
    };
    let (first, second) = (half(true)?, half(false)?);
    // Both halves repeat the resource. If that is most of the request, further splits could multiply its size.
    match first.len() + second.len() > request.len() / 2 * 3 {
        true => Err(AppendError::Repetitive),
        false => Ok([first, second]),
    }
}

/// Decodes a Kafka message into a journal record.
///
/// # Errors
/// Fails with the reason if the message is not a valid Tempo or Takt record.
pub(crate) fn decode(message: &impl Message) -> Result<Record, String> {
    let key = String::from_utf8_lossy(message.key().unwrap_or_default());
    let tenant = TenantId::new(&key)
        .map_err(|error| format!("the record key is not a valid tenant id: {error}"))?;
    let value = Bytes::copy_from_slice(message.payload().unwrap_or_default());
    let request = PushBytesRequest::decode(value).map_err(|error| error.to_string())?;
    let mut body = match <[Bytes; 1]>::try_from(request.traces) {
        Ok([one]) => one,
        Err(traces) if traces.is_empty() => {
            return Err("the record has no `traces` field".to_owned());
        }
        Err(traces) => traces.concat().into(),
    };
    let header = |key| {
        let mut all = message.headers().into_iter().flat_map(|it| it.iter());
        all.find(|header| header.key == key)?.value
    };
    let size = header(SIZE).and_then(|size| size.try_into().ok());
    // Set the size even without the header, because spans from Tempo's clients may end in bytes that look like a billed
    // size.
    let size = size.map_or(body.len() as u64, u64::from_be_bytes);
    // In records that Takt wrote, the resources are already marked.
    if request.skip_metrics_generation && header(SIZE).is_none() {
        body = add_metrics_opt_out(&body)?.into();
    }
    if original_size(&body) != size {
        let mut noted = Vec::from(body);
        record_original_size(&mut noted, size);
        body = noted.into();
    }
    let origin = header(ORIGIN).and_then(|origin| {
        let (log, offset) = origin.split_first_chunk()?;
        Some(RecordOrigin {
            log: LogId(Uuid::from_bytes(*log)),
            offset: Offset(u64::from_be_bytes(offset.try_into().ok()?)),
        })
    });
    let whole = |number: i64| u64::try_from(number).unwrap_or_default();
    // A missing timestamp becomes the maximum, which the reader caps at the current time.
    let written = message.timestamp().to_millis().map_or(u64::MAX, whole);
    let written = UnixNano(written.saturating_mul(MILLISECOND));
    Ok(Record {
        offset: Offset(whole(message.offset())),
        tenant,
        received: written,
        origin,
        body,
    })
}

fn add_metrics_opt_out(body: &[u8]) -> Result<Vec<u8>, String> {
    let stamps = [stamp::metrics_opt_out_attribute()];
    // In Tempo's records each resource has a span with both IDs, so a valid record never grows this much.
    if stamp::max_len_after_enforcement(body, &stamps) > 4 * body.len() {
        return Err("the record has resources without spans".to_owned());
    }
    let stamped =
        stamp::enforce_required_attributes(body, &stamps).map_err(|error| error.to_string())?;
    Ok(stamped.request)
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use rdkafka::Timestamp;
    use rdkafka::message::OwnedMessage;
    use takt_test_spans::{SpanExt as _, resource, span};

    use super::*;

    /// Returns a request with one span for each of `traces`. `name` is the length of each span's name.
    fn request(traces: &[u8], name: usize) -> Vec<u8> {
        let spans = traces
            .iter()
            .map(|&trace| span([trace; 16], Vec::new()).named("x".repeat(name)));
        takt_test_spans::encode([resource(spans)])
    }

    fn append(body: Vec<u8>) -> NewRecord {
        NewRecord {
            tenant: TenantId::for_single_tenant_mode(),
            received: UnixNano::from_secs(5),
            origin: None,
            body: body.into(),
        }
    }

    fn read(key: &str, value: &[u8], headers: Option<OwnedHeaders>) -> Result<Record, String> {
        let (key, at) = (Some(key.into()), Timestamp::CreateTime(5000));
        let message = OwnedMessage::new(Some(value.into()), key, "t".into(), at, 0, 7, headers);
        decode(&message)
    }

    fn read_back(it: &EncodedRecord) -> Record {
        read(it.tenant.as_str(), &it.value, Some(it.headers())).unwrap()
    }

    /// Builds a record value byte by byte in Tempo's format: all `traces` as field 2, then all `ids` as field 3.
    fn of_tempo(traces: &[(u8, Vec<u8>)]) -> Vec<u8> {
        let mut value = Vec::new();
        for (_, trace) in traces {
            value.extend([0x12, u8::try_from(trace.len()).unwrap()]);
            value.extend(trace);
        }
        for (id, _) in traces {
            value.extend([0x1a, 16]);
            value.extend([*id; 16]);
        }
        value
    }

    #[test]
    fn spans_that_are_not_to_be_counted_stay_so_on_both_ways() {
        const FLAG: [u8; 2] = [5 << 3, 1];
        let spans = request(&[1], 20);
        let plain = of_tempo(&[(1, spans.clone())]);
        let record = read("t", &[&plain[..], &FLAG].concat(), None).unwrap();
        let mut attributes = walk::resource_spans(&record.body).flat_map(walk::resource_attributes);
        assert!(attributes.any(stamp::is_metrics_opt_out));
        assert_eq!(original_size(&record.body), spans.len() as u64);
        let written = encode(&append(record.body.to_vec()), true, 1000).unwrap();
        assert!(written[0].value.ends_with(&FLAG));
    }

    #[test]
    fn records_for_tempo_have_an_entry_and_an_id_for_each_trace_and_nothing_else() {
        let encoded = encode(&append(request(&[1, 2, 1], 3)), true, 1000).unwrap();
        let traces = [(1, request(&[1, 1], 3)), (2, request(&[2], 3))];
        assert_eq!(encoded.len(), 1);
        assert_eq!(encoded[0].value, of_tempo(&traces));
    }

    #[test]
    fn records_of_tempo_are_read_and_billed_for_their_length() {
        let mut forged = request(&[2], 3);
        record_original_size(&mut forged, 1);
        let traces = [(1, request(&[1, 1], 3)), (2, forged)];
        // Append an unknown field.
        let value = [of_tempo(&traces), vec![6 << 3, 1]].concat();
        let record = read("shop", &value, None).unwrap();
        let spans = [&traces[0].1[..], &traces[1].1].concat();
        assert!(record.body.starts_with(&spans));
        assert_eq!(original_size(&record.body), spans.len() as u64);
        assert_eq!(
            (record.tenant.as_str(), record.offset, record.received),
            ("shop", Offset(7), UnixNano::from_secs(5))
        );
    }

    fn recorded(name: &str) -> Vec<u8> {
        let folder = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/golden/kafka-records"
        );
        std::fs::read(format!("{folder}/{name}")).unwrap()
    }

    /// Returns the two requests that were sent to a real Tempo, each with the two records that Tempo wrote for it.
    fn recorded_requests() -> [(Vec<u8>, [Vec<u8>; 2]); 2] {
        let sent = recorded("sent.otlp");
        let (length, rest) = sent.split_first_chunk::<4>().unwrap();
        let (first, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        let records = |offset: u8| [0, 1].map(|at: u8| recorded(&format!("p{at}-o{offset}.value")));
        [
            (first.to_vec(), records(0)),
            (rest[4..].to_vec(), records(1)),
        ]
    }

    /// Encodes each span of a request with its resource and scope, and sorts the results.
    fn sorted_spans(body: &[u8]) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        for mut resource in ExportTraceServiceRequest::decode(body)
            .unwrap()
            .resource_spans
        {
            for mut scope in std::mem::take(&mut resource.scope_spans) {
                for mut span in std::mem::take(&mut scope.spans) {
                    // Tempo adds an empty status to a span that has none.
                    span.status.get_or_insert_default();
                    let parts = [
                        resource.encode_to_vec(),
                        scope.encode_to_vec(),
                        span.encode_to_vec(),
                    ];
                    all.push(parts.concat());
                }
            }
        }
        all.sort();
        all
    }

    #[test]
    fn records_of_a_real_tempo_have_the_spans_that_it_was_sent() {
        for ((sent, values), count) in recorded_requests().into_iter().zip([91, 9]) {
            let bodies = values.map(|value| read("shop", &value, None).unwrap().body);
            let found = sorted_spans(&bodies.concat());
            assert_eq!(found.len(), count);
            assert_eq!(found, sorted_spans(&sent));
        }
    }

    #[test]
    fn records_for_tempo_have_the_same_entries_as_those_of_a_real_tempo() {
        let entries = |value: &[u8]| {
            let request = PushBytesRequest::decode(value).unwrap();
            let spans = request.traces.iter().map(|trace| sorted_spans(trace));
            Vec::from_iter(request.ids.iter().cloned().zip(spans))
        };
        for (sent, values) in recorded_requests() {
            let written = encode(&append(sent), true, 1 << 20).unwrap();
            let (mut found, mut expected) = (entries(&written[0].value), entries(&values.concat()));
            found.sort();
            expected.sort();
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn what_is_too_long_is_cut_between_traces_and_billed_once() {
        let origin = Some(RecordOrigin {
            log: LogId(Uuid::from_u128(9)),
            offset: Offset(3),
        });
        let long = NewRecord {
            origin,
            ..append(request(&[1, 2, 3, 4, 5], 400))
        };
        assert_eq!(
            read_back(&encode(&long, false, 5000).unwrap()[0]).body,
            long.body
        );
        let encoded = encode(&long, false, 1000).unwrap();
        assert!(encoded.len() == 3 && encoded.iter().all(|it| it.value.len() <= 1000));
        let records: Vec<Record> = encoded.iter().map(read_back).collect();
        assert!(records.iter().all(|record| record.origin == origin));
        let billed: u64 = records.iter().map(|it| original_size(&it.body)).sum();
        assert_eq!(billed, long.body.len() as u64);
    }

    #[test]
    fn a_trace_that_exceeds_one_record_is_split_between_its_spans() {
        let sent = request(&[2, 1, 1, 1, 1, 1, 3], 400);
        for for_tempo in [false, true] {
            let encoded = encode(&append(sent.clone()), for_tempo, 1000).unwrap();
            assert!(encoded.iter().all(|it| it.value.len() <= 1000));
            let bodies = Vec::from_iter(encoded.iter().map(|it| read_back(it).body));
            assert_eq!(sorted_spans(&bodies.concat()), sorted_spans(&sent));
            let billed: u64 = bodies.iter().map(|it| original_size(it)).sum();
            assert_eq!(billed, sent.len() as u64);
        }
        let rejected = encode(&append(request(&[1, 1], 1000)), false, 1000);
        assert!(matches!(rejected, Err(AppendError::TooLarge { .. })));
    }

    #[test]
    fn only_a_single_span_makes_a_record_larger_than_8_mib() {
        for (traces, name, expected_mib) in [
            (vec![1, 2, 3], 3 << 20, vec![6, 3]),
            (vec![1, 1, 1], 3 << 20, vec![3, 6]),
            (vec![1], 9 << 20, vec![9]),
        ] {
            let encoded = encode(&append(request(&traces, name)), false, 15 << 20).unwrap();
            let mib: Vec<usize> = encoded.iter().map(|it| it.value.len() >> 20).collect();
            assert_eq!(mib, expected_mib);
        }
    }

    #[test]
    fn what_cannot_be_cut_by_trace_is_refused_to_a_client_and_not_to_a_sampler() {
        let mut request =
            ExportTraceServiceRequest::decode(&request(&Vec::from_iter(0..=255), 1)[..]).unwrap();
        request.resource_spans[0].schema_url = "x".repeat(200_000);
        let mut append = append(request.encode_to_vec());
        assert_eq!(
            encode(&append, true, 1 << 20).unwrap_err(),
            AppendError::Repetitive
        );
        append.origin = Some(RecordOrigin {
            log: LogId(Uuid::nil()),
            offset: Offset(0),
        });
        assert_eq!(
            read_back(&encode(&append, true, 1 << 20).unwrap()[0]).body,
            append.body
        );
    }

    #[test]
    fn no_record_packs_to_less_than_its_part() {
        let encoded = encode(&append(request(&[1], 1 << 20)), false, 2 << 20).unwrap();
        let headers = encoded[0].headers();
        let all: Vec<u8> = headers
            .iter()
            .flat_map(|it| it.value.unwrap().to_vec())
            .collect();
        let packed = zstd::encode_all(&[&encoded[0].value[..], &all].concat()[..], 19).unwrap();
        assert!(
            packed.len() >= (1 << 20) / MAX_COMPRESSION_RATIO,
            "{}",
            packed.len()
        );
    }

    #[test]
    fn what_is_no_record_says_why() {
        let value = of_tempo(&[(1, request(&[1], 3))]);
        for (key, value) in [
            ("../x", &value[..]),
            ("a", b"\xff\xff"),
            ("a", &request(&[1], 3)),
        ] {
            assert!(read(key, value, None).is_err(), "{key} {value:?}");
        }
    }
}
