//! Sends the samples of recording rules by Prometheus remote write 1.0, with the metrics generator's encoder.

use takt_generator::remote_write::{Version, WriteRequest};
use takt_model::TenantId;

use super::DeliveryTarget;
use crate::record::RecordedSample;
use crate::settings::{Endpoint, Settings};

pub(super) const NAME: &str = "remote_write";

pub(super) fn delivery_target(
    endpoint: &Endpoint,
    settings: &Settings,
) -> DeliveryTarget<RecordedSample> {
    let tenant_label = settings.series_tenant_label.clone();
    DeliveryTarget {
        endpoint: endpoint.clone(),
        headers: Version::One.headers(),
        encode: Box::new(move |tenant, points| encode(tenant, points, tenant_label.as_deref())),
    }
}

fn encode(tenant: &TenantId, points: &[RecordedSample], tenant_label: Option<&str>) -> Vec<u8> {
    let mut request = WriteRequest::default();
    for point in points {
        let with_tenant = tenant_label.map(|label| point.labels.with_tenant(label, tenant));
        let labels = with_tenant.as_ref().unwrap_or(&point.labels);
        request.push(labels.iter(), point.value, point.at.0 / 1_000_000);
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
        let tenant = TenantId::for_single_tenant_mode();
        let bytes = snap::raw::Decoder::new()
            .decompress_vec(&encode(&tenant, &[point], None))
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

    #[test]
    fn a_series_gets_its_tenant_and_cannot_pass_for_another_tenants() {
        let point = |labels: Labels| RecordedSample {
            labels,
            at: UnixNano(300_000_000),
            value: 1.0,
        };
        let recorded = Labels::default().with("tenant", "bank");
        let written = Labels::default()
            .with("tenant", "shop")
            .with("exported_tenant", "bank");

        let shop = TenantId::new("shop").unwrap();
        assert_eq!(
            encode(&shop, &[point(recorded)], Some("tenant")),
            encode(&shop, &[point(written)], None)
        );
    }
}
