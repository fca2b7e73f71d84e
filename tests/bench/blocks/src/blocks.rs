//! Generates the blocks of one tenant, and reuses them for all other tenants.

use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value::Value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message as _;
use takt_block::{BlockSpec, EncodedBlock};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{BlockId, TenantId, TraceId};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use uuid::{NoContext, Timestamp, Uuid};

const SPANS: usize = 10;
/// Time between consecutive blocks.
const EVERY_SECS: u64 = 30;

pub(crate) struct TenantBlocks {
    blocks: Vec<EncodedBlock>,
    traces: usize,
}

impl TenantBlocks {
    pub(crate) fn new(blocks: usize, traces: usize) -> anyhow::Result<Self> {
        let now = SystemClock.now().as_secs();
        let encoded = (0..blocks).map(|number| {
            let end = now - EVERY_SECS * (blocks - number) as u64;
            let columns = generate_spans(number * traces, traces, end)?;
            let id = Uuid::new_v7(Timestamp::from_unix(NoContext, end, 0));
            let spec = BlockSpec::new(BlockId(id), TenantId::for_single_tenant_mode());
            anyhow::Ok(takt_block::write(&columns, &spec)?)
        });
        Ok(Self {
            blocks: encoded.collect::<Result<_, _>>()?,
            traces,
        })
    }

    pub(crate) fn bytes(&self) -> u64 {
        let bytes = self.blocks.iter();
        bytes
            .map(|block| (block.data.len() + block.index.len()) as u64)
            .sum()
    }

    pub(crate) fn tenant_name(&self, number: usize) -> String {
        format!("tenant-{number}")
    }

    pub(crate) fn tenant_names(&self, count: usize) -> Vec<String> {
        (0..count).map(|number| self.tenant_name(number)).collect()
    }

    /// One of the traces that every tenant has.
    pub(crate) fn existing_trace_id(&self, number: usize) -> TraceId {
        trace_id(number % (self.blocks.len() * self.traces))
    }

    /// Returns a trace ID that no tenant has.
    pub(crate) fn absent_trace_id(&self, number: usize) -> TraceId {
        trace_id(self.blocks.len() * self.traces + number)
    }

    /// Returns an in-memory store in which each tenant has all the blocks. The tenants share the bytes.
    pub(crate) async fn build_store(&self, tenants: usize) -> anyhow::Result<Arc<dyn ObjectStore>> {
        let store = InMemory::new();
        for number in 0..tenants {
            let tenant = TenantId::new(&self.tenant_name(number))?;
            for block in &self.blocks {
                let dir = Path::from(format!("{tenant}/{}", block.meta.block));
                let mut meta = block.meta.clone();
                meta.tenant = tenant.clone();
                store
                    .put(&dir.clone().join("data.parquet"), block.data.clone().into())
                    .await?;
                store
                    .put(&dir.clone().join("index"), block.index.clone().into())
                    .await?;
                store
                    .put(&dir.join("meta.json"), meta.to_json().into())
                    .await?;
            }
        }
        Ok(Arc::new(store))
    }
}

/// Returns a deterministic trace ID that is spread like a random one.
fn trace_id(number: usize) -> TraceId {
    TraceId(Uuid::new_v5(&Uuid::NAMESPACE_OID, &number.to_le_bytes()).into_bytes())
}

fn generate_spans(first: usize, traces: usize, end_secs: u64) -> anyhow::Result<SpanColumns> {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    for number in first..first + traces {
        let id = trace_id(number);
        let span = |n: usize| Span {
            trace_id: id.0.to_vec(),
            span_id: (number * SPANS + n + 1).to_be_bytes().to_vec(),
            parent_span_id: match n {
                0 => Vec::new(),
                _ => (number * SPANS + 1).to_be_bytes().to_vec(),
            },
            name: format!("operation {n}"),
            start_time_unix_nano: end_secs * 1_000_000_000
                - 1_000_000 * (traces - number + first) as u64,
            end_time_unix_nano: end_secs * 1_000_000_000,
            attributes: vec![KeyValue {
                key: "http.route".to_owned(),
                value: Some(AnyValue {
                    value: Some(Value::StringValue(format!("/route/{}", number % 50))),
                }),
                ..KeyValue::default()
            }],
            ..Span::default()
        };
        let request = ExportTraceServiceRequest {
            resource_spans: vec![ResourceSpans {
                resource: Some(Resource::default()),
                scope_spans: vec![ScopeSpans {
                    spans: (0..SPANS).map(span).collect(),
                    ..ScopeSpans::default()
                }],
                ..ResourceSpans::default()
            }],
        };
        let limits = DecodeLimits::UNLIMITED;
        decoder.append(&mut columns, &request.encode_to_vec(), &limits)?;
    }
    Ok(columns)
}
