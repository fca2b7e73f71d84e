//! A scan of any columns at any rows returns the values that were written, whether the scan index
//! or the opened stripe locates them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::subsequence;
use proptest::test_runner::{RngSeed, TestRunner};
use takt_block::{
    AttributeKeyCounts, AttributeScope, BlockTraceTable, ColumnScan, Error, FetchedRanges,
    KeyNames, NativeBlock, RowSelector, ScanIndex, ScanRead, ScanRequest, ScanRows, ScannedSpans,
    SpansByService, TraceDetail,
};
use takt_test_spans::prelude::*;
use takt_trace::{Column, Dict, NO_ROW, Projection, SpanColumns, reorder};

use crate::spans::{
    ReadStripe, any_request, decoded, fetch, flat_attrs, flat_span, of_service, read_stripes, shop,
    write_striped,
};

const SECOND: u64 = 1_000_000_000;
/// The number of spans in [`varied_spans`].
const ROWS: u32 = 9000;

/// A column, and a test of the text that [`value`] returns for it.
type TextFilter = (Column, fn(&str) -> bool);

/// Returns every kind of column, with the keys of all test spans.
fn all_columns() -> Vec<Column> {
    let mut columns = vec![
        Column::SpanId,
        Column::ParentId,
        Column::IsRoot,
        Column::Parent,
        Column::Start,
        Column::Duration,
        Column::Name,
        Column::Kind,
        Column::Status,
        Column::StatusMessage,
        Column::Resource,
        Column::Scope,
        Column::Attrs,
        Column::Events,
        Column::EventAttrs,
        Column::Links,
        Column::LinkAttrs,
        Column::Rest,
    ];
    for key in ["a", "b", "list", "seldom", "absent"] {
        let scopes = [Column::Attr, Column::EventAttr, Column::LinkAttr];
        columns.extend(scopes.map(|column| column(key.to_owned())));
    }
    columns
}

/// Returns the value of one column in one row. [`Column::Parent`] depends on the selected rows, so
/// it has no text.
fn value(spans: &SpanColumns, column: &Column, row: u32) -> String {
    fn list<T: std::fmt::Debug>(items: impl Iterator<Item = T>) -> String {
        format!("{:?}", Vec::from_iter(items))
    }

    let at = row as usize;
    let text = |dict: &Dict, code: Option<u32>| code.map(|it| dict.text(it).to_owned());
    let events = &spans.events;
    let links = &spans.links;

    match column {
        Column::SpanId => format!("{:?}", spans.span_id[at]),
        Column::ParentId => format!("{:?}", spans.parent_id[at]),
        Column::IsRoot => spans.parent_id[at].is_zero().to_string(),
        Column::Parent => String::new(),
        Column::Start => spans.start[at].to_string(),
        Column::Duration => spans.duration[at].to_string(),
        Column::Name => spans.names.text(spans.name[at]).to_owned(),
        Column::Kind => spans.kind[at].to_string(),
        Column::Status => spans.status[at].to_string(),
        Column::StatusMessage => {
            format!("{:?}", text(&spans.messages, spans.status_message.get(row)))
        }
        Column::Resource => {
            let attrs = flat_attrs(&spans.resources.attrs, spans.resource[at]);
            format!("{attrs:?} {}", spans.service(row))
        }
        Column::Scope => {
            let scopes = &spans.scopes;
            let name = scopes.names.text(scopes.name[spans.scope[at] as usize]);
            format!("{name} {:?}", flat_attrs(&scopes.attrs, spans.scope[at]))
        }
        Column::Attr(key) => format!("{:?}", spans.attrs.get(row, key)),
        Column::Attrs => format!("{:?}", flat_attrs(&spans.attrs, row)),
        Column::Events => list(spans.event_rows(row).map(|it| {
            (
                events.time[it as usize],
                events.names.text(events.name[it as usize]),
            )
        })),
        Column::EventAttr(key) => list(spans.event_rows(row).map(|it| events.attrs.get(it, key))),
        Column::EventAttrs => list(
            spans
                .event_rows(row)
                .map(|it| flat_attrs(&events.attrs, it)),
        ),
        Column::Links => list(
            spans
                .link_rows(row)
                .map(|it| (links.trace_id[it as usize], links.span_id[it as usize])),
        ),
        Column::LinkAttr(key) => list(spans.link_rows(row).map(|it| links.attrs.get(it, key))),
        Column::LinkAttrs => list(spans.link_rows(row).map(|it| flat_attrs(&links.attrs, it))),
        Column::Rest => format!(
            "{:?} {:?} {:?}",
            text(&spans.trace_states, spans.trace_state.get(row)),
            spans.flags.get(row),
            spans.ends_before.get(row),
        ),
    }
}

/// Requests the exact values of `columns`, and the ID of each trace.
fn exact(columns: &[Column]) -> ScanRequest {
    ScanRequest {
        traces: TraceDetail::Ids,
        ..ScanRequest::new(Projection::only(columns.to_vec()))
    }
}

/// Compares the scanned `columns` with the same rows of `all`. Compares a sample of many rows.
fn assert_same_values(found: &ScannedSpans, all: &SpanColumns, columns: &[Column]) {
    let spans = &found.columns;
    assert_eq!(spans.len(), found.rows.len());

    for (at, row) in (0_u32..).zip(&found.rows).step_by(1 + spans.len() / 150) {
        let trace = spans.trace[at as usize] as usize;
        let expected = all.trace[*row as usize] as usize;
        assert_eq!(spans.traces.id[trace], all.traces.id[expected]);

        for column in columns {
            assert_eq!(
                value(spans, column, at),
                value(all, column, *row),
                "{column:?} of row {row}"
            );
        }
        if columns.contains(&Column::Parent) {
            let parent = found.rows.binary_search(&all.parent[*row as usize]);
            let parent = parent.map_or(NO_ROW, |it| u32::try_from(it).unwrap());
            assert_eq!(spans.parent[at as usize], parent, "the parent of row {row}");
        }
    }
}

/// Decodes a read from only the bytes that it names.
fn scan(read: &ScanRead, index: &Bytes, data: &Bytes, filters: &[TextFilter]) -> ScannedSpans {
    let index = fetch(index, &read.index_extents()).unwrap();
    let data = fetch(data, &read.data_extents()).unwrap();
    let conditions = filters.iter().map(|it| exact(std::slice::from_ref(&it.0)));
    let conditions = Vec::from_iter(conditions);

    let mut scan = ColumnScan::new(read, &index, &data).unwrap();
    let filtered = scan.filter(&Vec::from_iter(&conditions), |number, spans| {
        let (column, passes) = &filters[number];
        let rows = (0_u32..).take(spans.len());
        Ok::<_, Error>(
            rows.filter(|row| passes(&value(spans, column, *row)))
                .collect(),
        )
    });
    filtered.unwrap();
    scan.finish().unwrap()
}

/// Checks that each column of an opened block has the same values at some rows as in a whole read.
pub(crate) fn assert_partial_reads(opened: &NativeBlock, data: &Bytes) {
    let whole = FetchedRanges::from_whole_file(data.clone());
    for group in 0..opened.group_count() {
        let all = opened.decode(group, &Projection::All, &RowSelector::All, &whole);
        let all = all.unwrap();
        let rows = Vec::from_iter((1..opened.group_span_count(group)).step_by(3));

        for columns in all_columns().chunks(1) {
            let read = opened.plan(group, &exact(columns), Some(rows.clone()).into());
            let found = scan(&read.unwrap(), &Bytes::new(), data, &[]);
            assert_eq!(found.rows, rows);
            assert_same_values(&found, &all, columns);
        }
    }
}

/// The second stripe of a block, whose offsets are not those of the objects.
struct Stripe {
    /// The spans in the order of their rows.
    written: SpanColumns,
    stored: ReadStripe,
    scan_index: Arc<ScanIndex>,
    index: Bytes,
    data: Bytes,
}

impl Stripe {
    /// The keys are counted `times` times: with 0 all are rare, and with 48 all have columns.
    fn new(spans: &SpanColumns, times: usize) -> Self {
        let mut keys = AttributeKeyCounts::default();
        (0..times).for_each(|_| keys.add_spans(spans));
        let block = write_striped(&[shop(3), spans.clone()], &keys);
        let stored = read_stripes(&block).unwrap().pop().unwrap();
        let base = stored.meta.takt.stripe.as_ref().unwrap().base;

        Self {
            written: reorder::cluster_by_trace(spans),
            scan_index: stored.scan.clone().unwrap(),
            stored,
            index: block.index,
            data: block.data.slice(usize::try_from(base).unwrap()..),
        }
    }

    fn key_names(&self, rows: &[u32]) -> KeyNames {
        let spans = SpansByService::new(&self.stored.spans, rows);
        let sets = self.scan_index.key_sets();
        let fetched = fetch(&self.index, &sets.extents(&spans)).unwrap();
        sets.names(&spans, &fetched).unwrap()
    }

    /// Plans a read with the scan index, and with the key sets of listed rows.
    fn plan(&self, request: &ScanRequest, rows: ScanRows) -> ScanRead {
        let listed = rows.with_all_attributes.as_ref().or(rows.rows.as_ref());
        let present = listed.map(|rows| self.key_names(rows));
        let extents = self.scan_index.plan_extents(request, present.as_ref());
        let buckets = fetch(&self.index, &extents).unwrap();

        let read = self
            .scan_index
            .plan(request, rows, present.as_ref(), &buckets);
        read.unwrap()
    }

    /// Returns the results of the scan index and of the opened stripe.
    fn scan_both(
        &self,
        request: &ScanRequest,
        rows: &ScanRows,
        filters: &[TextFilter],
    ) -> [ScannedSpans; 2] {
        let indexed = self.plan(request, rows.clone());
        let opened = self.stored.opened.plan(0, request, rows.clone()).unwrap();
        [indexed, opened].map(|read| scan(&read, &self.index, &self.data, filters))
    }

    fn assert_columns(&self, columns: &[Column], rows: &[u32]) {
        for found in self.scan_both(&exact(columns), &Some(rows.to_vec()).into(), &[]) {
            assert_eq!(found.rows, rows);
            assert_same_values(&found, &self.written, columns);
        }
    }

    fn assert_whole_spans(&self, rows: &[u32]) {
        let request = ScanRequest {
            projection: Projection::All,
            ..exact(&[Column::Resource])
        };

        for found in self.scan_both(&request, &Some(rows.to_vec()).into(), &[]) {
            assert_eq!(found.rows, rows);
            for (at, row) in (0..).zip(rows) {
                assert_eq!(
                    flat_span(&found.columns, at),
                    flat_span(&self.written, *row)
                );
            }
        }
    }

    /// Compares the key sets of `rows` with their keys, and returns whether they are a superset.
    fn assert_key_names(&self, rows: &[u32]) -> bool {
        let spans = &self.written;
        let found = self.key_names(rows);

        for scope in AttributeScope::ALL {
            let mut expected = BTreeSet::new();
            for &row in rows {
                let (table, items) = match scope {
                    AttributeScope::Span => (&spans.attrs, vec![row]),
                    AttributeScope::Resource => {
                        (&spans.resources.attrs, vec![spans.resource[row as usize]])
                    }
                    AttributeScope::Instrumentation => {
                        (&spans.scopes.attrs, vec![spans.scope[row as usize]])
                    }
                    AttributeScope::Event => (&spans.events.attrs, spans.event_rows(row).collect()),
                    AttributeScope::Link => (&spans.links.attrs, spans.link_rows(row).collect()),
                };
                let attrs = items.into_iter().flat_map(|item| flat_attrs(table, item));
                expected.extend(attrs.map(|(key, _)| key));
            }

            if found.is_superset {
                assert!(found.of_scope(scope).is_superset(&expected), "{scope:?}");
            } else {
                assert_eq!(found.of_scope(scope), &expected, "{scope:?}");
            }
        }
        found.is_superset
    }

    fn passing_rows(&self, (column, passes): &TextFilter) -> Vec<u32> {
        let rows = (0_u32..).take(self.written.len());
        rows.filter(|row| passes(&value(&self.written, column, *row)))
            .collect()
    }
}

#[test]
fn span_types_and_entity_references_are_read_with_whole_spans() {
    let mut spans = shop(25);
    for row in (0_u32..).take(spans.len()).step_by(2) {
        let name = format!("type.{}", row % 3);
        let code = spans.span_types.intern(name.as_bytes());
        spans.span_type.push(row, code);
    }
    let list = spans
        .resources
        .entity_ref_lists
        .intern(b"\x1a\x05\x12\x03pod");
    spans.resources.entity_refs.push(spans.resource[0], list);

    let extra_fields = |spans: &SpanColumns, row: u32| {
        let span_type = spans.span_type.get(row);
        let resources = &spans.resources;
        let list = resources.entity_refs.get(spans.resource[row as usize]);
        (
            span_type.map(|code| spans.span_types.text(code).to_owned()),
            list.map(|code| resources.entity_ref_lists.get(code).to_vec()),
        )
    };
    let stripe = Stripe::new(&spans, 1);
    assert_eq!(stripe.written.span_type.len(), spans.span_type.len());
    assert_eq!(stripe.written.resources.entity_refs.len(), 1);

    let request = ScanRequest {
        projection: Projection::All,
        ..exact(&[Column::Resource])
    };
    for step in [1, 3] {
        let rows = Vec::from_iter((0_u32..).take(spans.len()).step_by(step));
        for found in stripe.scan_both(&request, &Some(rows.clone()).into(), &[]) {
            for (at, row) in (0..).zip(&rows) {
                assert_eq!(
                    extra_fields(&found.columns, at),
                    extra_fields(&stripe.written, *row)
                );
            }
        }
    }
}

fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(cases)
    }
}

proptest! {
    #![proptest_config(seeded(48))]

    #[test]
    fn any_columns_of_any_spans_are_scanned_at_any_rows(
        requests in prop::collection::vec(any_request(), 1..4),
        times in prop::sample::select(vec![0_usize, 1, 48]),
        columns in subsequence(all_columns(), 0..8),
        picked: u64,
    ) {
        let spans = decoded(&requests);
        prop_assume!(!spans.is_empty());
        let stripe = Stripe::new(&spans, times);
        let all = Vec::from_iter((0_u32..).take(spans.len()));
        let some = Vec::from_iter(all.iter().copied().filter(|row| picked >> (row % 64) & 1 == 1));

        for rows in [all, some] {
            stripe.assert_columns(&columns, &rows);
            stripe.assert_whole_spans(&rows);
            prop_assert!(!stripe.assert_key_names(&rows));
        }
    }
}

/// Returns 900 traces, which fill three pages and four chunks of IDs. The service `mail` has 500
/// rare keys, each in another key set.
fn varied_spans() -> SpanColumns {
    let resource_spans = (0..u64::from(ROWS)).map(|n| {
        let service = ["web", "cart", "mail"][usize::try_from(n % 3).unwrap()];
        let host = format!("the host with the number {}", n % 50);
        of_service(service, varied_span(n)).with_attribute("host", host)
    });
    decoded(&[request(resource_spans)])
}

fn varied_span(n: u64) -> Span {
    let trace = n / 10 + 1;
    // Spans 4 and 5 of a trace share their ID, so the parent of span 6 is missing.
    let mut span = match n % 10 {
        0 => span(trace, n + 1),
        4 => span(trace, n + 1).child_of(n).with_kind(SpanKind::Client),
        5 => span(trace, n).child_of(n - 1).with_kind(SpanKind::Server),
        _ => span(trace, n + 1).child_of(n),
    };

    let mixed = match n % 7 {
        0 => attribute("a", n % 5),
        1 => attribute("a", format!("text {}", n % 11)),
        2 => attribute("a", n.is_multiple_of(2)),
        _ => attribute("a", 0.5),
    };
    let seldom = n
        .is_multiple_of(300)
        .then(|| attribute("seldom", format!("{n:040}")));
    let attributes = [
        Some(attribute("order", format!("order-{n}"))),
        Some(mixed.clone()),
        n.is_multiple_of(4).then(|| attribute("b", n * n)),
        n.is_multiple_of(5)
            .then(|| attribute("flag", n.is_multiple_of(2))),
        n.is_multiple_of(9).then(|| attribute("list", [n % 4, 1])),
        n.is_multiple_of(3)
            .then(|| attribute("route", format!("/{}", n % 700))),
        (n % 3 == 2)
            .then(|| attribute(format!("an.attribute.that.few.spans.have.{}", n % 1500), 1)),
        seldom.clone(),
    ];

    let start = 1_790_000_000 * SECOND + n * SECOND / 20;
    let end = if n % 1000 == 1 {
        start - 5
    } else {
        start + n * n
    };
    span = span
        .named(format!("op{}", n % 37))
        .between(start, end)
        .with_attributes(attributes.into_iter().flatten());

    if n.is_multiple_of(12) {
        let extra = || [mixed.clone()].into_iter().chain(seldom.clone());
        span = span
            .with_event(event("first", start))
            .with_event(event("second", end).with_attributes(extra()))
            .with_link(link(n + 1, n + 2))
            .with_link(link(n + 3, n + 4).with_attributes(extra()))
            .failed(format!("error {}", n % 5));
    }
    span
}

#[test]
fn any_columns_are_scanned_at_any_rows_of_several_pages() {
    let stripe = Stripe::new(&varied_spans(), 1);
    assert!(stripe.scan_index.has_many_keys());
    stripe.assert_columns(&all_columns(), &Vec::from_iter(0..ROWS));
    stripe.assert_columns(&all_columns(), &Vec::from_iter(4095..8193));
    stripe.assert_whole_spans(&Vec::from_iter((0..ROWS).step_by(97)));

    let columns = subsequence(all_columns(), 1..6);
    let rows = prop::collection::btree_set(0..ROWS, 0..40);
    let outcome = TestRunner::new(seeded(16)).run(&(columns, rows), |(columns, rows)| {
        stripe.assert_columns(&columns, &Vec::from_iter(rows));
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn key_sets_are_exact_unless_a_service_has_too_many() {
    let stripe = Stripe::new(&varied_spans(), 1);
    let sample = (0..ROWS).step_by(53);
    let (mail, others): (Vec<u32>, Vec<u32>) =
        sample.partition(|row| stripe.written.service(*row) == "mail");

    assert!(stripe.assert_key_names(&mail));
    assert!(!stripe.assert_key_names(&others));
    assert!(others.chunks(1).all(|row| !stripe.assert_key_names(row)));

    let buckets = fetch(&stripe.index, &stripe.scan_index.key_name_extents()).unwrap();
    let names = stripe.scan_index.key_names(&buckets).unwrap();
    assert_eq!(names.of_scope(AttributeScope::Span).len(), 507);
    for scope in AttributeScope::ALL {
        assert_eq!(
            names.of_scope(scope),
            stripe.stored.opened.key_names().of_scope(scope)
        );
    }
    assert_eq!(
        stripe
            .scan_index
            .plan_extents(&exact(&[attr("a")]), None)
            .len(),
        1
    );
}

fn attr(key: &str) -> Column {
    Column::Attr(key.to_owned())
}

#[test]
fn unnamed_attributes_are_read_only_for_the_rows_that_need_them() {
    let stripe = Stripe::new(&varied_spans(), 1);
    let has_seldom: TextFilter = (attr("seldom"), |it| it != "None");
    let rows = (0..ROWS)
        .step_by(89)
        .chain(stripe.passing_rows(&has_seldom));
    let rows = Vec::from_iter(BTreeSet::from_iter(rows));
    let selected = ScanRows {
        with_all_attributes: Some(rows.iter().copied().step_by(3).collect()),
        ..Some(rows.clone()).into()
    };
    let columns = [
        attr("a"),
        attr("seldom"),
        Column::Attrs,
        Column::EventAttrs,
        Column::LinkAttrs,
    ];

    for found in stripe.scan_both(&exact(&columns), &selected, &[]) {
        assert_eq!(found.rows, rows);
        assert_same_values(&found, &stripe.written, &columns[..2]);

        for (at, row) in (0_u32..).zip(&rows) {
            if at.is_multiple_of(3) {
                for column in &columns {
                    assert_eq!(
                        value(&found.columns, column, at),
                        value(&stripe.written, column, *row)
                    );
                }
            } else {
                assert_eq!(value(&found.columns, &attr("order"), at), "None");
            }
        }
    }
}

#[test]
fn a_scan_keeps_exactly_the_rows_that_pass_its_filters() {
    let stripe = Stripe::new(&varied_spans(), 1);
    let filters: [TextFilter; 10] = [
        (Column::Resource, |it| !it.ends_with("mail")),
        (Column::Name, |it| !it.ends_with('3')),
        (attr("route"), |it| it == "None" || it.contains("/1")),
        (attr("a"), |it| !it.contains("text 3")),
        (attr("flag"), |it| it.contains("true")),
        (attr("seldom"), |it| it != "None"),
        (attr("absent"), |it| it == "None"),
        (Column::EventAttr("a".to_owned()), |it| it.contains("Some")),
        (Column::LinkAttr("seldom".to_owned()), |it| {
            it.contains("Some")
        }),
        (Column::Status, |it| it == "1"),
    ];
    let passing = filters.each_ref().map(|it| stripe.passing_rows(it));
    assert!(passing[..9].iter().all(|it| !it.is_empty()) && passing[9].is_empty());

    let mut columns = Vec::from_iter(filters.iter().map(|it| it.0.clone()));
    columns.extend([Column::ParentId, Column::Parent, Column::Start]);
    let singles = (0..filters.len()).map(|at| vec![at]);
    let several = [
        vec![0, 1, 2],
        vec![1, 3, 4, 6],
        vec![4, 5, 7, 8],
        vec![0, 9],
    ];

    for (number, chosen) in singles.chain(several).enumerate() {
        let rows = Vec::from_iter((0..ROWS).filter(|row| number % 2 == 0 || row % 7 < 2));
        let passes = |row: &u32| {
            chosen
                .iter()
                .all(|at| passing[*at].binary_search(row).is_ok())
        };
        let expected = Vec::from_iter(rows.iter().copied().filter(passes));
        let chosen = Vec::from_iter(chosen.iter().map(|at| filters[*at].clone()));

        for found in stripe.scan_both(&exact(&columns), &Some(rows).into(), &chosen) {
            assert_eq!(found.rows, expected, "filter set {number}");
            assert_same_values(&found, &stripe.written, &columns);
        }
    }
}

#[test]
fn only_the_scan_index_filters_root_spans() {
    let stripe = Stripe::new(&shop(20), 1);
    let filters: [TextFilter; 2] = [
        (Column::IsRoot, |it| it == "true"),
        (Column::IsRoot, |it| it == "false"),
    ];

    for filter in filters.chunks(1) {
        let columns = [Column::IsRoot, Column::Name];
        let [indexed, opened] = stripe.scan_both(&exact(&columns), &ScanRows::default(), filter);
        assert_eq!(indexed.rows, stripe.passing_rows(&filter[0]));
        assert_eq!((indexed.rows.len(), opened.rows.len()), (20, 40));
        assert_same_values(&indexed, &stripe.written, &columns);
    }
}

#[test]
fn a_scan_for_one_service_finds_its_rows_after_pages_without_it() {
    let resource_spans =
        (0..9000).map(|n| of_service(if n < 8500 { "cart" } else { "web" }, span(n + 1, [1; 8])));
    let stripe = Stripe::new(&decoded(&[request(resource_spans)]), 1);
    let read = stripe.plan(&exact(&[Column::Resource]), ScanRows::default());
    let rows_of = |passes: fn(&str) -> bool| {
        scan(
            &read,
            &stripe.index,
            &stripe.data,
            &[(Column::Resource, passes)],
        )
        .rows
    };

    assert_eq!(
        rows_of(|it| it.ends_with("web")),
        Vec::from_iter(8500..9000)
    );
    assert_eq!(rows_of(|it| it.ends_with("cart")), Vec::from_iter(0..8500));
}

#[test]
fn a_trace_table_finds_and_summarizes_traces_without_the_stripe() {
    let stripe = Stripe::new(&varied_spans(), 1);
    let meta = &stripe.stored.meta;
    let extent = meta.takt.stripe.as_ref().unwrap().traces.unwrap();
    let range = extent.range();
    let bytes =
        &stripe.index[usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap()];
    extent.verify_checksum(bytes).unwrap();
    let table = BlockTraceTable::parse(meta, bytes).unwrap();

    let ids = &stripe.written.traces.id;
    let absent = takt_model::TraceId([0xff; 16]);
    let numbers = table.find_all(&[ids[899], absent, ids[0], ids[300], ids[0]]);
    assert_eq!(numbers, [0, 300, 899]);
    let expected = [0, 300, 899].map(|trace| stripe.stored.spans.trace_summary(trace));
    assert_eq!(table.summaries(&numbers).unwrap(), expected);
}

#[test]
fn few_rows_need_one_chunk_of_each_column_and_coarse_times_need_none() {
    let stripe = Stripe::new(&varied_spans(), 1);
    let times = exact(&[Column::Start, Column::Duration]);
    let rows = Vec::from_iter((4100..4200).chain(4300..4400));
    let one_page = stripe.plan(&times, Some(rows).into());
    assert_eq!(one_page.data_extents().len(), 2);
    assert_eq!(one_page.index_extents().len(), 1);

    let coarse = ScanRequest {
        is_start_coarse: true,
        duration_precision: takt_trace::rollup::DurationPrecision::PowerOfTwo,
        traces: TraceDetail::None,
        ..times
    };
    let read = stripe.plan(&coarse, ScanRows::default());
    assert!(read.data_extents().is_empty());

    let rounded = |spans: &SpanColumns| {
        let seconds = spans
            .start
            .iter()
            .map(|it| (it / SECOND, it.div_ceil(SECOND)));
        Vec::from_iter(seconds.zip(spans.duration.iter().map(|it| it.next_power_of_two())))
    };
    let found = scan(&read, &stripe.index, &stripe.data, &[]);
    assert_eq!(rounded(&found.columns), rounded(&stripe.written));
}
