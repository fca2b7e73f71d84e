//! What goes into a block comes back: requests -> columns -> block -> columns, compared span for span.

pub(crate) mod scan;
mod striped;

use proptest::prelude::*;
use prost::Message as _;
use takt_block::{
    AttributeScope, Error, FetchedRanges, Intrinsic, RowSelector, write, write_with_group_size,
};
use takt_test_spans::prelude::*;
use takt_trace::{Column, NO_ROW, Projection, SpanColumns, Value};

use crate::corpus::{shop_with_reversed_spans, with_row_groups};
use crate::spans::{
    any_request, decoded, flat, of_service, opened, read, read_stripes, said, shop, spec, stripe,
};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_field_of_every_span_comes_back(requests in prop::collection::vec(any_request(), 1..4)) {
        let columns = decoded(&requests);
        prop_assume!(!columns.is_empty());
        let block = stripe(&columns);
        let opened = opened(&block);
        prop_assert_eq!(flat(&read(&opened, &block, &Projection::All)), flat(&columns));
    }

    #[test]
    fn a_stored_request_reads_as_the_request_that_was_sent(request in any_request()) {
        let columns = decoded(std::slice::from_ref(&request));
        prop_assume!(!columns.is_empty());
        let block = stripe(&columns);
        let back = read(&opened(&block), &block, &Projection::All);
        let rows: Vec<u32> = (0_u32..).zip(&back.trace).map(|(row, _)| row).collect();
        let proto = takt_trace::encode::encode_trace_proto(&back, &rows);
        let answered = ExportTraceServiceRequest::decode(proto.as_slice()).unwrap();
        prop_assert_eq!(said(answered), said(request));
    }

    #[test]
    fn a_trace_read_by_its_rows_alone_is_the_same_trace(requests in prop::collection::vec(any_request(), 1..4)) {
        let columns = decoded(&requests);
        prop_assume!(!columns.is_empty());
        let block = stripe(&columns);
        let opened = opened(&block);
        for (at, id) in (0_u32..).zip(&columns.traces.id) {
            let found = opened.find(*id).unwrap();
            let rows = RowSelector::Ranges(vec![found.rows.clone()]);
            let ranges = opened.byte_ranges(found.group, &Projection::All, &rows).unwrap();
            let slices = ranges.iter().map(|range| {
                block.data.slice(usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap())
            });
            let fetched = FetchedRanges::new(&ranges, slices);
            let alone = opened.decode(found.group, &Projection::All, &rows, &fetched).unwrap();
            let expected: Vec<_> = flat(&columns).into_iter().filter(|span| span.trace == id.0).collect();
            prop_assert_eq!(flat(&alone), expected);
            prop_assert_eq!(alone.traces.id.as_slice(), &[*id]);
            prop_assert_eq!(opened.trace_table().summaries(&[found.trace]).unwrap().remove(0), columns.trace_summary(at));
            prop_assert_eq!(alone.trace_summary(0), columns.trace_summary(at));
        }
        let (table, every_other) = (opened.trace_table(), Vec::from_iter((0..).take(columns.traces.len()).step_by(2)));
        let one_by_one = every_other.iter().flat_map(|trace| table.summaries(&[*trace]).unwrap());
        prop_assert_eq!(table.summaries(&every_other).unwrap(), Vec::from_iter(one_by_one));
    }

    #[test]
    fn some_traces_read_at_once_are_those_picked_from_all(requests in prop::collection::vec(any_request(), 1..4), picked: u64) {
        let columns = decoded(&requests);
        prop_assume!(!columns.is_empty());
        some_are_as_in_all(&columns, |trace| picked >> (trace % 64) & 1 == 1);
    }

    #[test]
    fn parents_point_to_the_row_that_bears_their_id(requests in prop::collection::vec(any_request(), 1..4)) {
        let columns = decoded(&requests);
        prop_assume!(!columns.is_empty());
        let block = stripe(&columns);
        let back = read(&opened(&block), &block, &Projection::All);
        prop_assert!(back.clustered);
        for (row, parent) in back.parent.iter().enumerate() {
            if *parent != NO_ROW {
                let parent = *parent as usize;
                // The server half of a shared span has the ID of its parent.
                prop_assert!([back.parent_id[row], back.span_id[row]].contains(&back.span_id[parent]));
                prop_assert_eq!(back.trace[parent], back.trace[row]);
            }
        }
    }
}

fn some_are_as_in_all(columns: &SpanColumns, is_picked: impl Fn(u32) -> bool) {
    let block = stripe(columns);
    let (opened, bytes) = (
        opened(&block),
        FetchedRanges::from_whole_file(block.data.clone()),
    );
    let traces: Vec<u32> = opened
        .row_group_trace_range(0)
        .filter(|it| is_picked(*it))
        .collect();
    let each: Vec<_> = traces.iter().map(|it| opened.locate(*it).rows).collect();
    let some = opened
        .decode(
            0,
            &Projection::All,
            &RowSelector::Ranges(each.clone()),
            &bytes,
        )
        .unwrap();
    let all = opened
        .decode(0, &Projection::All, &RowSelector::All, &bytes)
        .unwrap();
    assert_eq!(
        flat(&some),
        flat(&takt_trace::reorder::select_traces(&all, &traces))
    );
    for (row, parent) in some
        .parent
        .iter()
        .enumerate()
        .filter(|(_, it)| **it != NO_ROW)
    {
        let ids = [some.parent_id[row], some.span_id[row]];
        assert!(ids.contains(&some.span_id[*parent as usize]));
    }
    if let [first, .., last] = &each[..] {
        let backwards = RowSelector::Ranges(vec![last.clone(), first.clone()]);
        assert!(
            opened
                .decode(0, &Projection::All, &backwards, &bytes)
                .is_err()
        );
    }
}

#[test]
fn pages_between_the_traces_that_are_read_are_passed_over() {
    let (mut columns, few) = (SpanColumns::default(), shop(250));
    for round in 0..40 {
        let mut more = few.clone();
        more.traces.id.iter_mut().for_each(|id| id.0[0] = round);
        takt_trace::reorder::append(&mut columns, &more);
    }
    assert!(columns.len() > 4 * 4096 && columns.traces.len() == 10_000);
    some_are_as_in_all(&columns, |trace| {
        trace % 2 == 0 && !(200..9800).contains(&trace)
    });
}

#[test]
fn row_groups_end_with_a_trace_and_are_read_one_by_one() {
    let (columns, block) = (shop_with_reversed_spans(), with_row_groups());
    let opened = opened(&block);
    assert_eq!(opened.group_count(), 7);
    let whole = FetchedRanges::from_whole_file(block.data.clone());
    let mut all = Vec::new();
    for group in 0..opened.group_count() {
        let spans = opened
            .decode(group, &Projection::All, &RowSelector::All, &whole)
            .unwrap();
        assert_eq!(spans.len(), opened.group_span_count(group) as usize);
        let times = opened.group_time_range(group);
        assert_eq!(times.start.0, *spans.start.iter().min().unwrap());
        let traces = opened.row_group_trace_range(group);
        assert_eq!(spans.traces.len(), traces.len());
        for trace in traces {
            let found = opened
                .find(
                    opened
                        .trace_table()
                        .summaries(&[trace])
                        .unwrap()
                        .remove(0)
                        .id,
                )
                .unwrap();
            assert_eq!((found.trace, found.group), (trace, group));
        }
        all.extend(flat(&spans));
    }
    all.sort_by(|a, b| a.partial_cmp(b).unwrap());
    assert_eq!(all, flat(&columns));
}

#[test]
fn a_span_that_ends_before_it_starts_lasts_no_time_and_keeps_its_end() {
    let mut early = shop(25);
    for row in [3, 40] {
        // Early blocks store a negative duration instead of `ends_before`.
        early.duration[row] = 5_u64.wrapping_neg();
    }
    for block in [
        stripe(&shop_with_reversed_spans()),
        stripe(&early),
        with_row_groups(),
    ] {
        let (opened, whole) = (
            opened(&block),
            FetchedRanges::from_whole_file(block.data.clone()),
        );
        let mut reversed = 0;
        for group in 0..opened.group_count() {
            let back = opened.decode(group, &Projection::All, &RowSelector::All, &whole);
            let back = back.unwrap();
            assert!(back.duration.iter().all(|nanos| *nanos < 1 << 62));
            for (row, before) in back.ends_before.iter() {
                assert_eq!((back.duration[row as usize], before), (0, 5));
                assert_eq!(back.end_time(row), back.start[row as usize] - 5);
                reversed += 1;
            }
        }
        assert_eq!(reversed, 2);
    }
}

#[test]
fn a_row_group_without_the_value_is_known_to_be_without() {
    let block = with_row_groups();
    let opened = opened(&block);
    let counted = opened
        .distinct_values(AttributeScope::Span, "items")
        .unwrap()
        .unwrap();
    let five = counted
        .iter()
        .find(|counted| counted.value == Value::Int(5));
    let has = |group: &usize| five.unwrap().occurs_in_group(*group);
    let groups: Vec<usize> = (0..opened.group_count()).filter(has).collect();
    let trace = opened.find(takt_model::TraceId([5; 16])).unwrap();
    assert_eq!(groups, [trace.group]);
}

#[test]
fn only_what_was_named_is_filled() {
    let columns = shop(40);
    let block = stripe(&columns);
    let opened = opened(&block);
    let projection = Projection::only([Column::Name, Column::Attr("http.method".to_owned())]);
    let some = read(&opened, &block, &projection);
    assert_eq!(some.name.len(), columns.len());
    assert_eq!(some.attrs.keys.len(), 1);
    assert!(some.attrs.column("http.method").is_some());
    assert!(some.span_id.is_empty() && some.start.is_empty() && some.events.span.is_empty());
    assert_eq!(some.traces.len(), columns.traces.len());
    assert_eq!(
        some.resources.service.len(),
        columns.resources.service.len()
    );
    let bytes = |projection: &Projection| -> u64 {
        let ranges = opened
            .byte_ranges(0, projection, &RowSelector::All)
            .unwrap();
        ranges.iter().map(|range| range.end - range.start).sum()
    };
    assert!(bytes(&projection) * 5 < bytes(&Projection::All));
    assert_eq!(bytes(&Projection::only([])), 0);
}

#[test]
fn an_attribute_that_no_span_has_needs_no_bytes() {
    let block = stripe(&shop(3));
    let projection = Projection::only([Column::Attr("absent".to_owned())]);
    let opened = opened(&block);
    assert!(
        opened
            .byte_ranges(0, &projection, &RowSelector::All)
            .unwrap()
            .is_empty()
    );
    assert!(read(&opened, &block, &projection).attrs.columns.is_empty());
}

#[test]
fn the_index_answers_for_keys_values_and_pruning() {
    let block = stripe(&shop(40));
    let opened = opened(&block);
    let keys: Vec<&str> = opened
        .keys(AttributeScope::Span)
        .iter()
        .map(|key| key.name.as_str())
        .collect();
    assert!(keys.contains(&"http.method"), "{keys:?}");
    let values = opened
        .distinct_values(AttributeScope::Span, "http.method")
        .unwrap()
        .unwrap();
    assert_eq!(values.iter().map(|value| value.total()).sum::<u64>(), 40);
    assert_eq!(
        opened
            .distinct_values(AttributeScope::Span, "absent")
            .unwrap(),
        Some(vec![])
    );
    let services = opened
        .distinct_values(AttributeScope::Resource, "service.name")
        .unwrap();
    let services: u64 = services.unwrap().iter().map(|value| value.total()).sum();
    assert_eq!(services, opened.meta().takt.spans);
    let names = opened.intrinsic_values(Intrinsic::Name).unwrap().unwrap();
    assert_eq!(
        names
            .iter()
            .map(takt_block::ValueOccurrences::total)
            .sum::<u64>(),
        opened.meta().takt.spans
    );
    let methods = opened
        .distinct_values(AttributeScope::Span, "http.method")
        .unwrap()
        .unwrap();
    let may = |value: &str| {
        let here = methods.iter().filter(|method| method.occurs_in_group(0));
        here.into_iter()
            .any(|method| method.value == Value::String(value.to_owned()))
    };
    assert!(may("GET"));
    assert!(!may("PATCH"));
}

#[test]
fn rows_that_cut_a_trace_are_refused() {
    let block = stripe(&shop(3));
    let opened = opened(&block);
    let rows = RowSelector::Ranges(Vec::from_iter(std::iter::once(0..1)));
    let error = opened
        .decode(0, &Projection::All, &rows, &FetchedRanges::default())
        .unwrap_err();
    assert!(matches!(error, Error::Rows { .. }), "{error}");
    let error = opened
        .byte_ranges(7, &Projection::All, &RowSelector::All)
        .unwrap_err();
    assert!(matches!(error, Error::NoGroup(7)), "{error}");
}

#[test]
fn a_block_without_spans_is_not_written() {
    let error = write(&SpanColumns::default(), &spec()).unwrap_err();
    assert!(matches!(error, Error::Empty), "{error}");
}

#[test]
fn the_meta_reads_as_tempos_and_comes_back() {
    let block = write(&shop(3), &spec()).unwrap();
    let json = block.meta.to_json();
    let value: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert_eq!(value["format"], "takt1");
    assert_eq!(value["replicationFactor"], 1);
    assert_eq!(value["totalObjects"], 3);
    assert_eq!(value["startTime"], "2026-09-21T14:13:20Z");
    let back = takt_block::BlockMeta::from_json(&json).unwrap();
    assert_eq!(back, block.meta);
    assert_eq!(back.size, block.data.len() as u64);
    let mut flipped = json.clone();
    let filter = json.windows(10).position(|text| text == b"\"filter\":\"");
    flipped[filter.unwrap() + 10] ^= 1;
    let damaged = takt_block::BlockMeta::from_json(&flipped).unwrap_err();
    assert!(matches!(damaged, Error::Checksum(_)), "{damaged}");
    let other = takt_block::BlockMeta::from_json(br#"{"format":"vParquet3"}"#).unwrap_err();
    assert!(matches!(other, Error::Format(_)), "{other}");
}

#[test]
fn a_block_keeps_the_parent_ids_of_shared_spans() {
    let (server, client) = (SpanKind::Server, SpanKind::Client);
    let halves = [
        (1_u8, 0_u8, client),
        (1, 0, server),
        (2, 1, client),
        (2, 1, server),
    ];
    let spans = halves
        .map(|(id, parent, kind)| span([1; 16], [id; 8]).child_of([parent; 8]).with_kind(kind));
    let columns = decoded(&[request([resource(spans)])]);
    let block = stripe(&columns);
    let back = read(&opened(&block), &block, &Projection::All);
    assert_eq!(back.parent, [NO_ROW, 0, 1, 2]);
    assert_eq!(back.parent_id, columns.parent_id);
    let roots = read(&opened(&block), &block, &Projection::only([Column::IsRoot]));
    let is_root = Vec::from_iter(roots.parent_id.iter().map(|id| id.is_zero()));
    assert_eq!(is_root, [true, true, false, false]);
}

#[test]
fn parent_ids_and_roots_do_not_depend_on_the_projection() {
    let block = stripe(&shop(200));
    let opened = opened(&block);
    let all = read(&opened, &block, &Projection::All);
    for projection in [
        Projection::only([Column::ParentId]),
        Projection::only([Column::ParentId, Column::Name]),
    ] {
        assert_eq!(read(&opened, &block, &projection).parent_id, all.parent_id);
    }
    let roots =
        |columns: &SpanColumns| Vec::from_iter(columns.parent_id.iter().map(|id| id.is_zero()));
    let alone = read(&opened, &block, &Projection::only([Column::IsRoot]));
    assert!(roots(&alone) == roots(&all) && alone.span_id.is_empty());
}

#[test]
fn a_new_block_has_stripes_and_a_filter_of_all_its_traces() {
    let columns = shop(25);
    for (group_rows, stripes) in [(7, 7), (1000, 1)] {
        let block = write_with_group_size(&columns, &spec(), group_rows).unwrap();
        let (meta, read) = (&block.meta, read_stripes(&block).unwrap());
        assert_eq!((meta.takt.version, read.len()), (3, stripes));
        assert_eq!(meta.takt.journal, spec().journal);
        assert!(!meta.is_streamed() && meta.takt.split_hints.is_some());
        assert!(columns.traces.id.iter().all(|id| meta.may_contain(*id)));
        assert!(read.iter().all(|it| it.meta.takt.split_hints.is_some()));
        let mut all = Vec::from_iter(read.iter().flat_map(|it| flat(&it.spans)));
        all.sort_by(|a, b| a.partial_cmp(b).unwrap());
        assert_eq!(all, flat(&columns));

        // The metadata of a block with one stripe says as much as its list of stripes.
        let position = |it: &takt_block::BlockMeta| {
            (
                it.takt.stripe.clone(),
                it.parquet_metadata_range(),
                it.takt.filter.clone(),
            )
        };
        let listed = (stripes == 1).then(|| position(&read[0].meta));
        assert_eq!(meta.only_stripe().as_ref().map(position), listed);
    }
}

#[test]
fn attributes_keep_the_order_in_which_they_were_sent() {
    let sent = shop(40);
    let block = stripe(&sent);
    let back = read(&opened(&block), &block, &Projection::All);
    let keys =
        |spans: &SpanColumns| Vec::from_iter(spans.attrs.iter().map(|(key, _)| key.to_owned()));
    let frequent = |spans| Vec::from_iter(keys(spans).into_iter().filter(|key| key != "seldom"));
    assert!(!frequent(&sent).is_sorted());
    assert_eq!(frequent(&back), frequent(&sent));
}

#[test]
fn equally_frequent_keys_get_columns_up_to_the_limit() {
    let keys = (0..600).map(|n| attribute(format!("key{n}"), 1));
    let resource_spans = [of_service("wide", span(1, 1).with_attributes(keys))];
    let block = stripe(&decoded(&[request(resource_spans)]));
    let columns = takt_block::BlockReader::Native(Box::new(opened(&block))).column_bytes();
    let own = columns.iter().filter(|(name, _)| name.contains("key"));
    assert_eq!(own.count(), 512);
}

/// Takt reads resources from the index, so only other programs read these columns.
#[test]
fn resource_attributes_are_repeated_for_each_span() {
    use arrow_array::cast::AsArray as _;
    use arrow_array::types::Int64Type;
    use parquet::arrow::arrow_reader::ParquetRecordBatchReader;

    let service = |n: u8| format!("service {}", n % 5);
    let pid = |n: u8| (n % 4 != 1).then_some(i64::from(n % 7));
    let canary = |n: u8| (n % 3 != 1).then_some(n % 2 == 1);
    let resource_spans = |n: u8| {
        of_service(&service(n), span([n; 16], [n; 8]))
            .with_attributes(pid(n).map(|it| attribute("pid", it)))
            .with_attributes(canary(n).map(|it| attribute("canary", it)))
    };
    let resource_spans = (1..=200).map(resource_spans);
    let block = stripe(&decoded(&[request(resource_spans)]));
    let mut reader = ParquetRecordBatchReader::try_new(block.data, 1_000).unwrap();
    let batch = reader.next().unwrap().unwrap();
    let column = |name: &str| batch.column_by_name(name).unwrap();
    let ids = column("span_id").as_fixed_size_binary();
    let numbers = || (0..200).map(|row| ids.value(row)[0]);
    let services = column("resource.service.name").as_string::<i32>();
    let services = services.iter().map(|it| it.unwrap().to_owned());
    assert!(services.eq(numbers().map(service)));
    let pids = column("resource.pid").as_primitive::<Int64Type>();
    assert!(pids.iter().eq(numbers().map(pid)));
    let canaries = column("resource.canary").as_boolean();
    assert!(canaries.iter().eq(numbers().map(canary)));
}
