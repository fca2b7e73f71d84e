//! Tests the files of the Collector's file exporter, in each of its encodings and framings.

use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, TracesData};
use prost::Message as _;
use takt_model::UnixNano;
use takt_trace::encode::from_otlp_json;
use takt_trace::wire::{put_bytes, put_fixed64};

use super::super::{TraceFileFormat, read, replay};
use super::endpoint::Endpoint;
use super::formats::written;
use super::{all_spans, read_as, replay_of, spans};

const RESOURCE: &str = r#"{"scopeSpans":[{"spans":[{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174","name":"pay","startTimeUnixNano":"5"}]}]}"#;
const LOGS: &str = r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"traceId":"5b8efff798038103d269b633813fc60c"}]}]}]}"#;
const METRICS: &str = r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"up"}]}]}]}"#;

fn json_traces() -> Vec<u8> {
    format!(r#"{{"resourceSpans":[{RESOURCE}]}}"#).into_bytes()
}

fn protobuf_traces() -> Vec<u8> {
    from_otlp_json(&json_traces()).unwrap()
}

fn traces() -> TracesData {
    TracesData::decode(&protobuf_traces()[..]).unwrap()
}

fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    put_bytes(&mut message, number, value);
    message
}

/// Returns a protobuf request of any signal, with one record.
fn request_with(record: &[u8]) -> Vec<u8> {
    field(1, &field(2, &field(2, record)))
}

/// Returns a gauge whose name and description are as long as a trace ID and a span ID.
fn protobuf_metrics() -> Vec<u8> {
    let metric = [
        field(1, b"process.cpu.time"),
        field(2, b"CPU time"),
        field(5, &field(1, b"")),
    ];
    request_with(&metric.concat())
}

/// Returns a log record that has a body, and a timestamp unless `time` is `None`.
fn protobuf_logs(time: Option<u64>) -> Vec<u8> {
    let mut record = field(5, &field(1, b"started"));
    if let Some(time) = time {
        put_fixed64(&mut record, 1, time);
    }
    request_with(&record)
}

fn frame(request: &[u8]) -> Vec<u8> {
    let length = u32::try_from(request.len()).unwrap();
    [&length.to_be_bytes()[..], request].concat()
}

fn line(request: &[u8]) -> Vec<u8> {
    [request, &b"\n"[..]].concat()
}

fn compress(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).unwrap()
}

/// Returns the three files that the exporter can write: uncompressed, with each request compressed inside a frame, and
/// with native compression. `delimit` is [`line`] for JSON and [`frame`] for protobuf.
fn exporter_files(requests: &[Vec<u8>], delimit: fn(&[u8]) -> Vec<u8>) -> [Vec<u8>; 3] {
    let mut files = [Vec::new(), Vec::new(), Vec::new()];
    for request in requests {
        files[0].extend(delimit(request));
        files[1].extend(frame(&compress(request)));
        files[2].extend(compress(&delimit(request)));
    }
    files
}

/// Returns the spans of a file, and its number of requests with other signals.
fn try_read(content: &[u8]) -> anyhow::Result<(Vec<ResourceSpans>, u64)> {
    let (_dir, path) = written("exported", content);
    let (mut resources, mut other_signals) = (Vec::new(), 0);
    for chunk in read::open(&path, None, UnixNano::MIN)? {
        let chunk = chunk?;
        assert_eq!(chunk.skipped.count, 0);
        other_signals += chunk.skipped.other_signals;
        resources.extend(chunk.resources);
    }
    Ok((resources, other_signals))
}

fn error(content: &[u8]) -> String {
    format!("{:#}", try_read(content).unwrap_err())
}

#[test]
fn spans_are_read_and_other_signals_are_counted_in_any_order() {
    let mut json = [
        json_traces(),
        METRICS.into(),
        LOGS.into(),
        LOGS.into(),
        json_traces(),
        b"{}".to_vec(),
    ];
    let mut protobuf = [
        protobuf_traces(),
        protobuf_metrics(),
        protobuf_logs(None),
        protobuf_logs(Some(5)),
        protobuf_traces(),
        Vec::new(),
    ];
    let expected = [traces().resource_spans, traces().resource_spans].concat();
    for _ in 0..json.len() {
        let files = [
            exporter_files(&json, line),
            exporter_files(&protobuf, frame),
        ];
        for file in files.as_flattened() {
            assert_eq!(try_read(file).unwrap(), (expected.clone(), 3), "{file:?}");
        }
        json.rotate_left(1);
        protobuf.rotate_left(1);
    }
}

#[test]
fn metrics_and_logs_that_decode_as_spans_are_not_read_as_spans() {
    for request in [protobuf_metrics(), protobuf_logs(None)] {
        let misread = TracesData::decode(&request[..]).unwrap();
        assert_eq!(spans(&misread.resource_spans).count(), 1);
        assert_eq!(try_read(&frame(&request)).unwrap(), (Vec::new(), 1));
        assert_eq!(try_read(&request).unwrap(), (Vec::new(), 1));
    }
}

#[test]
fn spans_without_times_are_not_mistaken_for_another_signal() {
    for span in [field(1, &[7; 16]), field(5, b"GET /cart")] {
        let (resources, other_signals) = try_read(&frame(&request_with(&span))).unwrap();
        assert_eq!((spans(&resources).count(), other_signals), (1, 0));
    }
}

#[test]
fn a_length_that_is_plausible_in_both_byte_orders_is_read_correctly() {
    for length in [0x0000_0400_u32, 0x0000_0401, 0x0001_0000, 0x0001_0100] {
        let mut trace = traces();
        trace.resource_spans[0].schema_url = "x".repeat(length as usize - 500);
        let missing = length as usize - trace.encoded_len();
        trace.resource_spans[0].schema_url += &"x".repeat(missing);
        let request = trace.encode_to_vec();
        assert_eq!(request.len(), length as usize);

        for prefix in [length.to_be_bytes(), length.to_le_bytes()] {
            let file = [&prefix[..], &request[..]].concat().repeat(2);
            let (resources, _) = try_read(&file).unwrap();
            assert_eq!(spans(&resources).count(), 2, "{prefix:?}");
        }
    }
}

#[test]
fn json_in_frames_is_read_if_the_format_is_given() {
    let (_dir, path) = written("exported", &frame(&compress(&json_traces())));
    let resources = read_as(&path, Some(TraceFileFormat::OtlpJson)).unwrap();
    assert_eq!(resources, traces().resource_spans);
}

#[test]
fn a_line_may_be_one_resource_without_a_request() {
    let (resources, _) = try_read(&line(RESOURCE.as_bytes()).repeat(2)).unwrap();
    assert_eq!(spans(&resources).count(), 2);
}

#[test]
fn a_truncated_file_is_an_error() {
    let files = [
        exporter_files(&[json_traces(), json_traces()], line),
        exporter_files(&[protobuf_traces(), protobuf_traces()], frame),
    ];
    for file in files.as_flattened() {
        for length in [20, file.len() / 2 + 2, file.len() - 2] {
            let error = error(&file[..length]);
            assert!(error.contains("truncated"), "{length}: {error}");
        }
    }
}

#[test]
fn a_decompression_bomb_is_an_error() {
    let padding = compress(&vec![b' '; 1 << 20]).repeat(300);
    let bomb = [compress(&json_traces()), padding].concat();
    for file in [frame(&bomb), bomb] {
        let error = error(&file);
        assert!(error.contains("expands to more than"), "{error}");
    }
}

#[tokio::test]
async fn other_signals_are_reported_and_fail_the_command_only_without_any_span() {
    for (first, sent) in [(json_traces(), 1), (b"{}".to_vec(), 0)] {
        let content = [line(&first), line(LOGS.as_bytes())].concat();
        let (_dir, path) = written("exported", &content);
        let endpoint = Endpoint::default();
        let mut args = replay_of(&[], &endpoint.http().await);
        args.files = vec![path];

        let summary = replay(args, |_| {}).await.unwrap();
        assert_eq!(all_spans(&endpoint.requests()).len(), sent);
        assert!(summary.to_string().contains("\nignored   1 "), "{summary}");
        assert_eq!(summary.ensure_all_delivered().is_ok(), sent > 0);
    }
}
