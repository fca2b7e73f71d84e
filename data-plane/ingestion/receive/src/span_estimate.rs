//! Estimates the number of spans in a request that is rejected unread.
//!
//! The estimate is the request's size divided by the bytes per span of the tenant's recent requests
//! with the same format and compression.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use takt_model::TenantId;

use crate::BodyFormat;
use crate::encoding::Encoding;

/// Maximum number of tenants with measurements. At this limit, all measurements start again.
const MAX_TENANTS: usize = 10_000;
/// Weight of the earlier measurements when a request is added. About 20 requests matter.
const DECAY: f64 = 0.95;

/// The size and form of a request as it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SentBody {
    pub(crate) format: BodyFormat,
    pub(crate) encoding: Encoding,
    pub(crate) bytes: u64,
}

/// The decaying totals of a tenant's requests with one format and compression.
#[derive(Debug)]
struct Measurement {
    format: BodyFormat,
    encoding: Encoding,
    spans: f64,
    bytes: f64,
}

impl Measurement {
    fn matches(&self, body: SentBody) -> bool {
        self.format == body.format && self.encoding == body.encoding
    }
}

#[derive(Debug, Default)]
pub(crate) struct SpanEstimator(Mutex<BTreeMap<TenantId, Vec<Measurement>>>);

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an estimate is positive and needs few digits"
)]
impl SpanEstimator {
    /// Adds a request whose spans were counted.
    pub(crate) fn measure(&self, tenant: &TenantId, body: SentBody, spans: u64) {
        if spans == 0 || body.bytes == 0 {
            return;
        }
        let mut tenants = self.0.lock();
        let mut known = tenants.get_mut(tenant).into_iter().flatten();
        if let Some(known) = known.find(|known| known.matches(body)) {
            known.spans = known.spans * DECAY + spans as f64;
            known.bytes = known.bytes * DECAY + body.bytes as f64;
            return;
        }

        if tenants.len() >= MAX_TENANTS {
            tenants.clear();
        }
        tenants
            .entry(tenant.clone())
            .or_default()
            .push(Measurement {
                format: body.format,
                encoding: body.encoding,
                spans: spans as f64,
                bytes: body.bytes as f64,
            });
    }

    /// Returns the probable number of spans in `body`, or `None` if no similar request was counted.
    pub(crate) fn estimate(&self, tenant: &TenantId, body: SentBody) -> Option<u64> {
        let tenants = self.0.lock();
        let known = tenants
            .get(tenant)?
            .iter()
            .find(|known| known.matches(body))?;
        let spans = body.bytes as f64 * known.spans / known.bytes;
        (body.bytes > 0).then(|| spans.round().max(1.0) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(encoding: Encoding, bytes: u64) -> SentBody {
        SentBody {
            format: BodyFormat::Protobuf,
            encoding,
            bytes,
        }
    }

    #[test]
    fn an_estimate_follows_recent_requests_of_the_same_tenant_and_compression() {
        let estimator = SpanEstimator::default();
        let [shop, bank] = ["shop", "bank"].map(|name| TenantId::new(name).unwrap());
        estimator.measure(&shop, body(Encoding::Identity, 50_000), 100);
        estimator.measure(&shop, body(Encoding::Gzip, 5_000), 100);

        let estimate = |tenant, encoding| estimator.estimate(tenant, body(encoding, 100_000));
        assert_eq!(estimate(&shop, Encoding::Identity), Some(200));
        assert_eq!(estimate(&shop, Encoding::Gzip), Some(2000));
        assert_eq!(estimate(&shop, Encoding::Zstd), None);
        assert_eq!(estimate(&bank, Encoding::Identity), None);

        for _ in 0..200 {
            estimator.measure(&shop, body(Encoding::Identity, 50_000), 10);
        }
        assert_eq!(estimate(&shop, Encoding::Identity), Some(20));
    }
}
