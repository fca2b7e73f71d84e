//! Sends the samples of recording rules by Prometheus remote write 1.0, with the metrics generator's encoder.

use takt_generator::remote_write::{Version, WriteRequest};

use super::DeliveryTarget;
use crate::record::RecordedSample;
use crate::settings::Endpoint;

pub(super) const NAME: &str = "remote_write";

pub(super) fn delivery_target(endpoint: &Endpoint) -> DeliveryTarget<RecordedSample> {
    DeliveryTarget {
        endpoint: endpoint.clone(),
        headers: Version::One.headers(),
        encode: Box::new(|_, points| encode(points)),
    }
}

fn encode(points: &[RecordedSample]) -> Vec<u8> {
    let mut request = WriteRequest::default();
    for point in points {
        request.push(point.labels.iter(), point.value, point.at.0 / 1_000_000);
    }
    request.finish()
}

#[cfg(test)]
mod tests {
    use takt_model::UnixNano;

    use super::*;
    use crate::labels::Labels;
    use crate::record::STALE;

    /// The expected bytes are written by hand, from the field numbers of Prometheus' `remote.proto` and `types.proto`.
    #[test]
    fn a_point_is_laid_out_as_prometheus_reads_it() {
        let point = RecordedSample {
            labels: Labels::default().with("__name__", "r").with("a", "b"),
            at: UnixNano(300_000_000),
            value: STALE,
        };
        let bytes = snap::raw::Decoder::new()
            .decompress_vec(&encode(&[point]))
            .unwrap();
        let mut expected = vec![0x0a, 37];
        expected.extend([0x0a, 13, 0x0a, 8]);
        expected.extend(b"__name__");
        expected.extend([0x12, 1, b'r']);
        expected.extend([0x0a, 6, 0x0a, 1, b'a', 0x12, 1, b'b']);
        expected.extend([
            0x12, 12, 0x09, 2, 0, 0, 0, 0, 0, 0xf0, 0x7f, 0x10, 0xac, 0x02,
        ]);
        assert_eq!(bytes, expected);
    }
}
