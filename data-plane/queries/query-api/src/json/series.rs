//! Writes time series as JSON. The generated serializer allocates a string for each timestamp, and
//! would take longer than the query if a response has thousands of series.

use serde_json::Error;
use takt_wire::tempopb::{QueryRangeResponse, Sample, TimeSeries};

use super::JsonWriter;

/// Typical size of an encoded sample.
const SAMPLE_BYTES: usize = 56;

/// Writes the same bytes as the generated serializer, which omits fields with default values.
pub(super) fn write_response(
    response: &QueryRangeResponse,
    out: &mut JsonWriter,
) -> Result<(), Error> {
    let QueryRangeResponse {
        series,
        metrics,
        status,
        message,
        step,
    } = response;
    let samples: usize = series.iter().map(|it| it.samples.len()).sum();
    out.bytes.reserve(samples * SAMPLE_BYTES);

    out.bytes.push(b'{');
    if !series.is_empty() {
        begin_field(out, "series");
        write_list(series, out, write_series)?;
    }

    let rest = serde_json::to_vec(&QueryRangeResponse {
        series: Vec::new(),
        metrics: metrics.clone(),
        status: *status,
        message: message.clone(),
        step: *step,
    })?;
    if !series.is_empty() && rest != b"{}" {
        out.bytes.push(b',');
    }
    out.bytes.extend_from_slice(&rest[1..]);
    Ok(())
}

fn write_series(series: &TimeSeries, out: &mut JsonWriter) -> Result<(), Error> {
    let TimeSeries {
        labels,
        samples,
        exemplars,
    } = series;

    out.bytes.push(b'{');
    if !labels.is_empty() {
        begin_field(out, "labels");
        out.write(labels)?;
    }
    if !samples.is_empty() {
        begin_field(out, "samples");
        write_list(samples, out, write_sample)?;
    }
    if !exemplars.is_empty() {
        begin_field(out, "exemplars");
        out.write(exemplars)?;
    }
    out.bytes.push(b'}');
    Ok(())
}

fn write_sample(sample: &Sample, out: &mut JsonWriter) -> Result<(), Error> {
    out.bytes.push(b'{');
    if sample.value != 0.0 {
        begin_field(out, "value");
        out.write(&sample.value)?;
    }
    if sample.timestamp_ms != 0 {
        begin_field(out, "timestampMs");
        out.bytes.push(b'"');
        out.write(&sample.timestamp_ms)?;
        out.bytes.push(b'"');
    }
    out.bytes.push(b'}');
    Ok(())
}

/// Writes the name of a field, after a comma unless it is the first of its object.
#[inline]
fn begin_field(out: &mut JsonWriter, name: &str) {
    if out.bytes.last() != Some(&b'{') {
        out.bytes.push(b',');
    }
    out.bytes.push(b'"');
    out.bytes.extend_from_slice(name.as_bytes());
    out.bytes.extend_from_slice(b"\":");
}

fn write_list<T>(
    items: &[T],
    out: &mut JsonWriter,
    write: impl Fn(&T, &mut JsonWriter) -> Result<(), Error>,
) -> Result<(), Error> {
    out.bytes.push(b'[');
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            out.bytes.push(b',');
        }
        write(item, out)?;
    }
    out.bytes.push(b']');
    Ok(())
}

#[cfg(test)]
mod tests {
    use takt_test_spans::attribute;
    use takt_wire::tempopb::{Exemplar, SearchMetrics};

    use super::*;

    #[test]
    fn the_bytes_equal_those_of_the_generated_serializer() {
        let samples = [(0.0, 0), (0.0, -5), (1e-9, 0), (1.5, 1_700_000_000_000)];
        let samples = samples.map(|(value, timestamp_ms)| Sample {
            value,
            timestamp_ms,
        });

        // Each bit of `fields` decides whether one field has a value.
        for fields in 0_usize..1 << 8 {
            let count = |bit: usize| fields >> bit & 1;
            let series = TimeSeries {
                labels: vec![attribute("k", "{"); count(0)],
                samples: samples.repeat(count(1)),
                exemplars: vec![Exemplar::default(); count(2)],
            };
            let response = QueryRangeResponse {
                series: vec![series; 2 * count(3)],
                metrics: (count(4) == 1).then(SearchMetrics::default),
                status: i32::from(count(5) == 1),
                message: "\"".repeat(count(6)),
                step: u64::from(count(7) == 1),
            };

            let mut out = JsonWriter::default();
            write_response(&response, &mut out).unwrap();
            assert_eq!(
                String::from_utf8(out.bytes).unwrap(),
                serde_json::to_string(&response).unwrap()
            );
        }
    }
}
