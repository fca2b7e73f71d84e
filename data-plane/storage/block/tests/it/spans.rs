//! Requests for tests, and spans as plain values to compare.

use std::sync::Arc;

use bytes::Bytes;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{
    AnyValue, ArrayValue, InstrumentationScope, KeyValueList,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ScopeSpans, Status};
use proptest::prelude::*;
use prost::Message as _;
use takt_block::{
    AttributeKeyCounts, BlockMeta, BlockSpec, EncodedBlock, Error, Extent, FetchedRanges,
    JournalRange, NativeBlock, RowSelector, ScanIndex, ScanRequest, ScanRows, SpansByService,
    StripeLocation, StripedBlockWriter, rollup,
};
use takt_model::{BlockId, TenantId};
use takt_test_spans::prelude::*;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::rollup::Rollup;
use takt_trace::{AttrTable, Column, Projection, SpanColumns, reorder};

pub(crate) fn spec() -> BlockSpec {
    let block = BlockId(uuid::Uuid::from_u128(7));
    BlockSpec {
        journal: Some(JournalRange {
            log: None,
            from: 3,
            to: 9,
        }),
        ..BlockSpec::new(block, TenantId::new("team-a").unwrap())
    }
}

/// Encodes all spans as one stripe, which `opened` reads like a block without stripes.
pub(crate) fn stripe(spans: &SpanColumns) -> EncodedBlock {
    let mut keys = AttributeKeyCounts::default();
    keys.add_spans(spans);
    let writer = StripedBlockWriter::new(spec(), &keys);
    writer.encode_stripe(spans, None).unwrap()
}

pub(crate) fn opened(block: &EncodedBlock) -> NativeBlock {
    NativeBlock::parse(block.meta.clone(), &block.index, &footer(block)).unwrap()
}

pub(crate) fn footer(block: &EncodedBlock) -> Bytes {
    let range = block.meta.parquet_metadata_range();
    block.data.slice(usize::try_from(range.start).unwrap()..)
}

/// All row groups; the tests here write one.
pub(crate) fn read(
    opened: &NativeBlock,
    block: &EncodedBlock,
    projection: &Projection,
) -> SpanColumns {
    assert_eq!(opened.group_count(), 1);
    let whole = FetchedRanges::from_whole_file(block.data.clone());
    opened
        .decode(0, projection, &RowSelector::All, &whole)
        .unwrap()
}

/// Writes a striped block whose attribute columns are chosen from `keys`.
pub(crate) fn write_striped(stripes: &[SpanColumns], keys: &AttributeKeyCounts) -> EncodedBlock {
    let spec = BlockSpec {
        compaction_level: 1,
        journal: None,
        ..spec()
    };
    let (mut writer, mut parts) = (StripedBlockWriter::new(spec, keys), Vec::new());
    for spans in stripes {
        let mut rollups = rollup::RollupSet::new(&[]);
        if let Some(rollup) = Rollup::from_spans(spans, &[], spans.len()) {
            rollups.push(&rollup, false);
        }
        let clustered = reorder::cluster_by_trace(spans);
        parts.push(writer.add_stripe(clustered, None, Some(rollups)).unwrap());
    }
    let (last, meta) = writer.finish().unwrap();
    parts.push(last);
    let (mut data, mut index) = (Vec::new(), Vec::new());
    for part in parts {
        data.extend_from_slice(&part.data);
        index.extend_from_slice(&part.index);
    }
    EncodedBlock {
        meta,
        data: data.into(),
        index: index.into(),
        blooms: Vec::new(),
    }
}

/// Returns a part of a striped block's index, as far as it exists, after checking it.
pub(crate) fn extent(block: &EncodedBlock, extent: Extent) -> Result<Bytes, Error> {
    verified_part(&block.index, extent)
}

fn verified_part(object: &Bytes, extent: Extent) -> Result<Bytes, Error> {
    let within = |offset: u64| usize::try_from(offset).unwrap().min(object.len());
    let range = extent.range();
    let bytes = object.slice(within(range.start)..within(range.end));
    extent.verify_checksum(&bytes).map(|()| bytes)
}

/// Everything that a striped block stores about one stripe.
#[derive(Debug)]
pub(crate) struct ReadStripe {
    /// Includes the trace filter.
    pub(crate) meta: BlockMeta,
    pub(crate) opened: NativeBlock,
    pub(crate) spans: SpanColumns,
    pub(crate) rollup: Option<Rollup>,
    pub(crate) scan: Option<Arc<ScanIndex>>,
}

pub(crate) fn head(block: &EncodedBlock) -> &[u8] {
    let start = usize::try_from(block.meta.stripe_list_range().start).unwrap();
    block.index.get(start..).unwrap_or_default()
}

pub(crate) fn read_stripes(block: &EncodedBlock) -> Result<Vec<ReadStripe>, Error> {
    let mut stripes = Vec::new();
    for meta in block.meta.decode_stripe_list(head(block))? {
        let stripe = meta.takt.stripe.clone().unwrap();
        let tail = StripeLocation::decompress_parquet_metadata(&extent(block, stripe.tail)?)?;
        let opened = NativeBlock::parse(meta.clone(), &extent(block, stripe.index)?, &tail)?;
        assert_eq!(opened.group_count(), 1);
        let data = FetchedRanges::from_whole_file(
            block.data.slice(usize::try_from(stripe.base).unwrap()..),
        );
        let tier = stripe.rollups.iter().flat_map(|it| &it.tiers).next();
        let rollup = tier.map(|it| rollup::decode(&extent(block, it.counts)?, None));
        let scan = stripe
            .scan
            .map(|it| ScanIndex::parse(&meta, &extent(block, it)?));
        let scan = scan.transpose()?.flatten().map(Arc::new);
        let spans = opened.decode(0, &Projection::All, &RowSelector::All, &data)?;
        if let Some(scan) = &scan {
            verify_scan_parts(block, scan, &spans)?;
        }
        stripes.push(ReadStripe {
            scan,
            meta: meta.with_stored_filter(&extent(block, stripe.filter)?)?,
            spans,
            rollup: rollup.transpose()?,
            opened,
        });
    }
    Ok(stripes)
}

/// Checks every part that a scan index refers to.
fn verify_scan_parts(
    block: &EncodedBlock,
    scan: &Arc<ScanIndex>,
    spans: &SpanColumns,
) -> Result<(), Error> {
    let buckets = fetch(&block.index, &scan.key_name_extents())?;
    let coarse = ScanRequest {
        is_start_coarse: true,
        duration_precision: takt_trace::rollup::DurationPrecision::FineBucket,
        ..ScanRequest::new(Projection::All)
    };
    let roots = ScanRequest::new(Projection::only([Column::IsRoot]));
    for request in [coarse, roots] {
        let read = scan.plan(&request, ScanRows::default(), None, &buckets)?;
        fetch(&block.index, &read.index_extents())?;
    }

    let all = SpansByService::new(spans, &Vec::from_iter((0..).take(spans.len())));
    fetch(&block.index, &scan.key_sets().extents(&all)).map(drop)
}

/// Returns only `extents` of an object, after checking them.
pub(crate) fn fetch(object: &Bytes, extents: &[Extent]) -> Result<FetchedRanges, Error> {
    let ranges = Vec::from_iter(extents.iter().map(Extent::range));
    let parts = extents.iter().map(|it| verified_part(object, *it));
    let parts = parts.collect::<Result<Vec<_>, _>>()?;
    Ok(FetchedRanges::new(&ranges, parts))
}

/// Divides the traces of [`shop`] into stripes of ten, and counts their keys.
pub(crate) fn shop_stripes(traces: u8) -> (Vec<SpanColumns>, AttributeKeyCounts) {
    let (spans, mut keys) = (shop(traces), AttributeKeyCounts::default());
    keys.add_spans(&spans);
    let traces = Vec::from_iter(0..u32::from(traces));
    let stripes = traces
        .chunks(10)
        .map(|it| reorder::select_traces(&spans, it));
    (stripes.collect(), keys)
}

pub(crate) fn decoded(requests: &[ExportTraceServiceRequest]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for request in requests {
        let bytes = request.encode_to_vec();
        decoder.append(&mut columns, &bytes, &limits).unwrap();
    }
    columns
}

type Attrs = Vec<(String, String)>;

type FlatEvent = (u64, String, Attrs, Option<u32>);
type FlatLink = (
    [u8; 16],
    [u8; 8],
    Option<String>,
    Option<u32>,
    Attrs,
    Option<u32>,
);

/// A span with all that belongs to it, spelled out.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub(crate) struct Flat {
    pub(crate) trace: [u8; 16],
    pub(crate) span: [u8; 8],
    pub(crate) parent: [u8; 8],
    pub(crate) times: (u64, u64),
    pub(crate) name: String,
    pub(crate) kind: u8,
    pub(crate) status: (u8, Option<String>),
    pub(crate) state: Option<String>,
    pub(crate) flags: Option<u32>,
    pub(crate) dropped: [Option<u32>; 3],
    pub(crate) attrs: Attrs,
    pub(crate) resource: (Attrs, Option<u32>, Option<String>, String),
    pub(crate) scope: (String, String, Attrs, Option<u32>, Option<String>),
    pub(crate) events: Vec<FlatEvent>,
    pub(crate) links: Vec<FlatLink>,
}

/// Every span, sorted: a block may reorder them.
pub(crate) fn flat(columns: &SpanColumns) -> Vec<Flat> {
    let rows = 0..u32::try_from(columns.len()).unwrap();
    let mut spans: Vec<Flat> = rows.map(|row| flat_span(columns, row)).collect();
    spans.sort_by(|a, b| a.partial_cmp(b).unwrap());
    spans
}

pub(crate) fn flat_span(columns: &SpanColumns, row: u32) -> Flat {
    let at = row as usize;
    let text = |dict: &takt_trace::Dict, code: Option<u32>| code.map(|c| dict.text(c).to_owned());
    let (resources, scopes) = (&columns.resources, &columns.scopes);
    let (resource, scope) = (columns.resource[at], columns.scope[at]);
    Flat {
        trace: columns.traces.id[columns.trace[at] as usize].0,
        span: columns.span_id[at].0,
        parent: columns.parent_id[at].0,
        times: (columns.start[at], columns.end_time(row)),
        name: columns.names.text(columns.name[at]).to_owned(),
        kind: columns.kind[at],
        status: (
            columns.status[at],
            text(&columns.messages, columns.status_message.get(row)),
        ),
        state: text(&columns.trace_states, columns.trace_state.get(row)),
        flags: columns.flags.get(row),
        dropped: [
            columns.dropped_attributes.get(row),
            columns.dropped_events.get(row),
            columns.dropped_links.get(row),
        ],
        attrs: flat_attrs(&columns.attrs, row),
        resource: (
            flat_attrs(&resources.attrs, resource),
            resources.dropped_attributes.get(resource),
            text(&resources.schema_urls, resources.schema_url.get(resource)),
            columns.service(row).to_owned(),
        ),
        scope: (
            scopes.names.text(scopes.name[scope as usize]).to_owned(),
            scopes
                .versions
                .text(scopes.version[scope as usize])
                .to_owned(),
            flat_attrs(&scopes.attrs, scope),
            scopes.dropped_attributes.get(scope),
            text(&scopes.schema_urls, scopes.schema_url.get(scope)),
        ),
        events: flat_events(columns, row),
        links: flat_links(columns, row),
    }
}

fn flat_events(columns: &SpanColumns, row: u32) -> Vec<FlatEvent> {
    let events = &columns.events;
    let event = |event: u32| {
        let at = event as usize;
        (
            events.time[at],
            events.names.text(events.name[at]).to_owned(),
            flat_attrs(&events.attrs, event),
            events.dropped_attributes.get(event),
        )
    };
    columns.event_rows(row).map(event).collect()
}

fn flat_links(columns: &SpanColumns, row: u32) -> Vec<FlatLink> {
    let links = &columns.links;
    let link = |link: u32| {
        let at = link as usize;
        let state = links.trace_state.get(link);
        (
            links.trace_id[at].0,
            links.span_id[at].0,
            state.map(|code| links.trace_states.text(code).to_owned()),
            links.flags.get(link),
            flat_attrs(&links.attrs, link),
            links.dropped_attributes.get(link),
        )
    };
    columns.link_rows(row).map(link).collect()
}

/// Values by their debug form: it tells types and NaNs apart.
pub(crate) fn flat_attrs(table: &AttrTable, row: u32) -> Attrs {
    let mut attrs: Attrs = table
        .iter()
        .filter_map(|(key, column)| Some((key, column.get(row)?)))
        .map(|(key, value)| (key.to_owned(), format!("{value:?}")))
        .collect();
    attrs.sort();
    attrs
}

/// The messages of a request for each of its spans, order and the ways of saying nothing aside.
pub(crate) fn said(request: ExportTraceServiceRequest) -> Vec<String> {
    let mut spans = Vec::new();
    for mut group in request.resource_spans {
        let resource = group.resource.get_or_insert_default();
        settle(&mut resource.attributes);
        for mut within in group.scope_spans {
            let scope = within.scope.get_or_insert_default();
            settle(&mut scope.attributes);
            for mut span in within.spans {
                span.status.get_or_insert_default();
                settle(&mut span.attributes);
                let events = span.events.iter_mut().map(|event| &mut event.attributes);
                let links = span.links.iter_mut().map(|link| &mut link.attributes);
                events
                    .chain(links)
                    .for_each(|attributes| settle(attributes));
                spans.push(format!(
                    "{resource:?} {} {scope:?} {} {span:?}",
                    group.schema_url, within.schema_url
                ));
            }
        }
    }
    spans.sort();
    spans
}

/// Attributes in order, each with a value even if it is empty.
fn settle(attributes: &mut [KeyValue]) {
    for pair in &mut *attributes {
        pair.value.get_or_insert_default();
    }
    attributes.sort_by(|a, b| a.key.cmp(&b.key));
}

/// `traces` traces of a client and a server span, the server with an event and a link.
pub(crate) fn shop(traces: u8) -> SpanColumns {
    let requests: Vec<_> = (1..=traces).map(shop_trace).collect();
    decoded(&requests)
}

fn shop_trace(n: u8) -> ExportTraceServiceRequest {
    let start = 1_790_000_000_000_000_000 + u64::from(n - 1) * 1_000_000;
    let client = span([n; 16], [1; 8])
        .named("call")
        .with_kind(SpanKind::Client)
        .between(start, start + 900_000)
        .with_attribute("http.method", "GET");
    let server = span([n; 16], [2; 8])
        .child_of([1; 8])
        .named("serve")
        .with_kind(SpanKind::Server)
        .between(start + 100_000, start + 800_000)
        .with_attribute("items", i64::from(n))
        .with_attribute("price", 0.5)
        .with_attribute("list", [i64::from(n % 3)])
        .with_attributes((n == 5).then(|| attribute("seldom", true)))
        .with_event(event("cache miss", start + 200_000).with_attribute("key", "k"))
        .with_link(link([9; 16], [9; 8]))
        .failed("no stock");
    request([of_service("web", client), of_service("stock", server)])
}

pub(crate) fn of_service(name: &str, span: Span) -> ResourceSpans {
    service(name, [span]).with_scope("tests", "1")
}

/// Any request: few keys, so that types mix; few traces, so that parents and requests meet.
pub(crate) fn any_request() -> impl Strategy<Value = ExportTraceServiceRequest> {
    prop::collection::vec(resource_spans(), 0..4)
        .prop_map(|resource_spans| ExportTraceServiceRequest { resource_spans })
}

fn resource_spans() -> impl Strategy<Value = ResourceSpans> {
    let resource = (attributes(), small()).prop_map(|(attributes, dropped)| Resource {
        attributes,
        dropped_attributes_count: dropped,
        ..Resource::default()
    });
    let scopes = prop::collection::vec(scope_spans(), 0..3);
    (prop::option::of(resource), scopes, word()).prop_map(|(resource, scope_spans, schema_url)| {
        ResourceSpans {
            resource,
            scope_spans,
            schema_url,
        }
    })
}

fn scope_spans() -> impl Strategy<Value = ScopeSpans> {
    let scope =
        (word(), word(), attributes(), small()).prop_map(|(name, version, attributes, dropped)| {
            InstrumentationScope {
                name,
                version,
                attributes,
                dropped_attributes_count: dropped,
            }
        });
    let spans = prop::collection::vec(any_span(), 0..8);
    (prop::option::of(scope), spans, word()).prop_map(|(scope, spans, schema_url)| ScopeSpans {
        scope,
        spans,
        schema_url,
    })
}

fn any_span() -> impl Strategy<Value = Span> {
    let ids = (1..5_u8, any::<[u8; 8]>(), 0..4_u8);
    let heads = (word(), word(), 0..7_i32, any::<u64>(), any::<u64>());
    let counts = (small(), small(), small(), small());
    let lists = (
        attributes(),
        prop::collection::vec(any_event(), 0..3),
        prop::collection::vec(any_link(), 0..3),
    );
    let status = prop::option::of((word(), 0..3_i32));
    (ids, heads, counts, lists, status).prop_map(|(ids, heads, counts, lists, status)| Span {
        trace_id: vec![ids.0; 16],
        span_id: match ids.2 {
            0 => ids.1.to_vec(),
            id => vec![id; 8],
        },
        parent_span_id: match ids.1[0] % 3 {
            0 => Vec::new(),
            id => vec![id; 8],
        },
        name: heads.0,
        trace_state: heads.1,
        kind: heads.2,
        start_time_unix_nano: heads.3,
        end_time_unix_nano: heads.4,
        flags: counts.0,
        dropped_attributes_count: counts.1,
        dropped_events_count: counts.2,
        dropped_links_count: counts.3,
        attributes: lists.0,
        events: lists.1,
        links: lists.2,
        status: status.map(|(message, code)| Status { message, code }),
    })
}

fn any_event() -> impl Strategy<Value = Event> {
    (any::<u64>(), word(), attributes(), small()).prop_map(|(time, name, attributes, dropped)| {
        Event {
            time_unix_nano: time,
            name,
            attributes,
            dropped_attributes_count: dropped,
        }
    })
}

fn any_link() -> impl Strategy<Value = Link> {
    (
        any::<[u8; 16]>(),
        any::<[u8; 8]>(),
        word(),
        attributes(),
        small(),
        small(),
    )
        .prop_map(|(trace, span, state, attributes, dropped, flags)| Link {
            trace_id: trace.to_vec(),
            span_id: span.to_vec(),
            trace_state: state,
            attributes,
            dropped_attributes_count: dropped,
            flags,
        })
}

fn attributes() -> impl Strategy<Value = Vec<KeyValue>> {
    let keys = prop::sample::subsequence(
        vec![
            "a",
            "a:int",
            "overflow",
            "name",
            "service.name",
            "ü",
            "b",
            "",
        ],
        0..4,
    );
    let values = prop::collection::vec(value(), 8);
    (keys, values).prop_map(|(keys, values)| {
        let pairs = keys.into_iter().zip(values);
        let pairs = pairs.map(|(key, value)| KeyValue {
            key: key.to_owned(),
            value,
            ..KeyValue::default()
        });
        pairs.collect()
    })
}

fn value() -> impl Strategy<Value = Option<AnyValue>> {
    let leaf = prop_oneof![
        word().prop_map(Any::StringValue),
        any::<i64>().prop_map(Any::IntValue),
        any::<bool>().prop_map(Any::BoolValue),
        prop_oneof![any::<f64>(), Just(1.0), Just(f64::INFINITY)].prop_map(Any::DoubleValue),
        prop::collection::vec(any::<u8>(), 0..4).prop_map(Any::BytesValue),
    ];
    let any = leaf.prop_recursive(2, 8, 3, |inner| {
        let values = prop::collection::vec(inner.prop_map(any_value), 0..3);
        prop_oneof![
            values
                .clone()
                .prop_map(|values| Any::ArrayValue(ArrayValue { values })),
            values.prop_map(|values| {
                let pairs = values.into_iter().map(|value| attribute("k", value));
                Any::KvlistValue(KeyValueList {
                    values: pairs.collect(),
                })
            }),
        ]
    });
    prop_oneof![
        8 => any.prop_map(|value| Some(any_value(value))),
        1 => Just(Some(AnyValue { value: None })),
        1 => Just(None),
    ]
}

fn word() -> impl Strategy<Value = String> {
    prop_oneof![Just(String::new()), Just("x".to_owned()), "[a-zé\"]{0,6}"]
}

fn small() -> impl Strategy<Value = u32> {
    prop_oneof![2 => Just(0), 1 => any::<u32>()]
}
