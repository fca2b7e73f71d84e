use proptest::prelude::*;
use takt_model::{SpanId, TraceId};

use super::*;
use crate::ValueRef;
use crate::decode::{DecodeLimits, Decoder};
use takt_test_spans::prelude::*;

/// A test span: its trace ID, span ID, parent ID and start time.
type Short = (u8, u8, u8, u64);

fn columns(spans: &[Short]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    decode(&mut Decoder::default(), &mut columns, spans);
    columns
}

fn decode(decoder: &mut Decoder, columns: &mut SpanColumns, spans: &[Short]) {
    for &(trace, id, parent, start) in spans {
        let span = span([trace; 16], [id; 8])
            .child_of([parent; 8])
            .named(format!("s{id}"))
            .between(start, start + 1)
            .with_attribute("id", i64::from(id))
            .with_attribute("text", format!("t{id}"))
            .with_event(event(format!("e{id}"), 0));
        let request = encode([service(format!("svc{}", id % 3), [span])]);
        decoder
            .append(columns, &request, &DecodeLimits::UNLIMITED)
            .unwrap();
    }
}

/// The comparable contents of a span: its trace, span and parent IDs; start, name and service; attributes and events.
type Said = (
    (TraceId, SpanId, SpanId),
    (u64, String, String),
    (Option<i64>, Option<String>, Vec<String>),
);

/// Reads the contents of each span back from its row.
fn spans_of(columns: &SpanColumns) -> Vec<Said> {
    let mut spans: Vec<_> = (0..u32::try_from(columns.len()).unwrap())
        .map(|row| {
            let at = row as usize;
            let id = match columns.attrs.get(row, "id") {
                Some(ValueRef::Int(id)) => Some(id),
                _ => None,
            };
            let text = match columns.attrs.get(row, "text") {
                Some(ValueRef::String(text)) => Some(text.to_owned()),
                _ => None,
            };
            let events = columns
                .event_rows(row)
                .map(|event| {
                    columns
                        .events
                        .names
                        .text(columns.events.name[event as usize])
                        .to_owned()
                })
                .collect();
            let name = columns.names.text(columns.name[at]).to_owned();
            let trace_id = columns.traces.id[columns.trace[at] as usize];
            (
                (trace_id, columns.span_id[at], columns.parent_id[at]),
                (columns.start[at], name, columns.service(row).to_owned()),
                (id, text, events),
            )
        })
        .collect();
    spans.sort();
    spans
}

fn ids(columns: &SpanColumns) -> Vec<u8> {
    columns.span_id.iter().map(|id| id.0[0]).collect()
}

#[test]
fn parents_come_before_children_and_siblings_by_start() {
    let clustered = cluster_by_trace(&columns(&[
        (1, 4, 2, 40),
        (1, 3, 1, 30),
        (1, 2, 1, 20),
        (1, 1, 0, 10),
        (1, 5, 2, 35),
    ]));
    assert_eq!(ids(&clustered), [1, 2, 5, 4, 3]);
    assert_eq!(clustered.parent, [NO_ROW, 0, 1, 1, 0]);
}

#[test]
fn orphans_and_cycles_are_kept_and_no_parent_stands_above_its_child() {
    let clustered = cluster_by_trace(&columns(&[
        (1, 2, 3, 20),
        (1, 3, 2, 30),
        (1, 4, 9, 40),
        (1, 5, 5, 50),
    ]));
    assert_eq!(clustered.len(), 4);
    for (row, parent) in (0..).zip(&clustered.parent) {
        assert!(*parent == NO_ROW || *parent < row, "{:?}", clustered.parent);
    }
}

#[test]
fn a_cycle_is_cut_above_the_span_of_it_that_starts_first() {
    let columns = columns(&[
        (1, 9, 3, 5),
        (1, 2, 4, 30),
        (1, 3, 2, 20),
        (1, 4, 3, 40),
        (2, 1, 2, 1),
        (2, 2, 1, 2),
    ]);
    let clustered = cluster_by_trace(&columns);
    assert_eq!(ids(&clustered), [3, 9, 4, 2, 1, 2]);
    assert_eq!(clustered.parent, [NO_ROW, 0, 0, 2, NO_ROW, 4]);
    let mut parents = ParentResolver::new(&columns);
    parents.resolve_trace(0);
    parents.resolve_trace(1);
    assert_eq!(parents.parent_rows(), [2, 3, NO_ROW, 2, NO_ROW, 4]);
}

#[test]
fn like_traces_stand_together() {
    let tree = |trace: u8, start: u64| vec![(trace, 1, 0, start), (trace, 2, 1, start + 1)];
    let other = |trace: u8, start: u64| vec![(trace, 3, 0, start)];
    let clustered = cluster_by_trace(&columns(
        &[tree(9, 300), other(8, 200), tree(7, 100)].concat(),
    ));
    let order: Vec<u8> = clustered.traces.id.iter().map(|id| id.0[0]).collect();
    assert_eq!(
        order,
        [8, 7, 9],
        "service svc0 first, then the two of one shape by start"
    );
}

#[test]
fn a_selection_shows_nothing_of_what_it_left() {
    let all = columns(&[(1, 1, 0, 10), (2, 2, 0, 20), (1, 3, 1, 30)]);
    let two = all.traces.find(TraceId([2; 16])).unwrap();
    let selected = select_traces(&all, &[two]);
    assert_eq!(ids(&selected), [2]);
    assert_eq!(
        selected
            .attrs
            .column("text")
            .unwrap()
            .strings
            .iter()
            .collect::<Vec<_>>(),
        [b"t2"]
    );
    assert_eq!(
        (
            selected.resources.service.len(),
            selected.names.len(),
            selected.events.span.len()
        ),
        (1, 1, 1)
    );
}

#[test]
fn sparse_values_follow_their_rows_at_every_density() {
    let mut all = columns(&[(1, 1, 0, 0); 1000]);
    let rows = Vec::from_iter((0..1000_u32).map(|row| row * 7 % 1000).take(900));
    for step in [1, 3, 64, 400] {
        all.flags.truncate_from(0);
        for row in (0..1000_u32).step_by(step) {
            all.flags.push(row, row + 1);
        }
        let moved = (0_u32..).zip(&rows);
        let expected = moved.filter_map(|(new, old)| Some((new, all.flags.get(*old)?)));
        assert!(select_rows(&all, &rows).flags.iter().eq(expected), "{step}");
    }
}

proptest! {
    #[test]
    fn clustering_and_selecting_lose_and_change_nothing(spans in proptest::collection::vec((1u8..6, 1u8..40, 0u8..40, 0u64..100), 1..120)) {
        let all = columns(&spans);
        let clustered = cluster_by_trace(&all);
        prop_assert_eq!(spans_of(&clustered), spans_of(&all));
        for (row, parent) in (0..).zip(&clustered.parent) {
            prop_assert!(*parent == NO_ROW || *parent < row);
        }
        for trace in 0..u32::try_from(all.traces.len()).unwrap() {
            let found = clustered.traces.find(all.traces.id[trace as usize]).unwrap();
            prop_assert_eq!(clustered.trace_summary(found), all.trace_summary(trace));
            let rows: Vec<u32> = clustered.trace_rows(found).collect();
            prop_assert!(rows.windows(2).all(|pair| pair[0] == pair[1] + 1), "contiguous");
        }
        // Check columns without `previous`, as a block returns them, before and after appending to the same traces.
        let (mut unlinked, mut linked) = (SpanColumns { previous: Vec::new(), ..clustered.clone() }, clustered);
        for _ in 0..2 {
            for trace in (0..).take(linked.traces.len()) {
                prop_assert!(unlinked.trace_rows(trace).eq(linked.trace_rows(trace)));
            }
            append(&mut unlinked, &all);
            append(&mut linked, &all);
        }
        let (some, rest): (Vec<u32>, Vec<u32>) = (0..u32::try_from(all.traces.len()).unwrap()).partition(|trace| trace % 2 == 0);
        let mut both = spans_of(&select_traces(&all, &some));
        both.extend(spans_of(&select_traces(&all, &rest)));
        both.sort();
        prop_assert_eq!(both, spans_of(&all));
    }
}

proptest! {
    #[test]
    fn fragments_join_to_what_was_taken_apart(
        spans in proptest::collection::vec((0_u8..4, 1_u8..9, 0_u8..9, 0_u64..50), 0..24),
        sides in proptest::collection::vec(0_u8..3, 24),
    ) {
        let whole = columns(&spans);
        let fragment = |side: u8| {
            let rows: Vec<u32> = (0..u32::try_from(whole.len()).unwrap())
                .filter(|row| sides[*row as usize] == side)
                .collect();
            select_rows(&whole, &rows)
        };
        let joined = join(&[fragment(0), fragment(1), fragment(2)]);
        prop_assert_eq!(spans_of(&joined), spans_of(&whole));
        for trace in 0..u32::try_from(whole.traces.len()).unwrap() {
            let id = whole.traces.id[trace as usize];
            let again = joined.traces.find(id).unwrap();
            prop_assert_eq!(
                (joined.traces.start[again as usize], joined.traces.end[again as usize]),
                (whole.traces.start[trace as usize], whole.traces.end[trace as usize])
            );
            prop_assert_eq!(joined.trace_rows(again).count(), whole.trace_rows(trace).count());
        }
    }
}

#[test]
fn what_was_continued_is_put_together_as_if_it_had_never_been_apart() {
    let spans: [Short; 5] = [
        (1, 1, 0, 10),
        (2, 2, 0, 20),
        (1, 3, 1, 30),
        (3, 4, 0, 40),
        (2, 5, 2, 50),
    ];
    let whole = columns(&spans);
    let mut decoder = Decoder::default();
    let mut pieces = vec![SpanColumns::default()];
    for span in spans {
        decode(&mut decoder, pieces.last_mut().unwrap(), &[span]);
        pieces.push(pieces.last().unwrap().clone_without_spans());
    }
    let mut together = pieces.remove(0);
    for piece in &pieces {
        extend(&mut together, piece);
    }
    assert_eq!(spans_of(&together), spans_of(&whole));
    assert_eq!(together.traces.id, whole.traces.id, "in the same order");
    assert_eq!(together.traces.root, whole.traces.root);
    assert_eq!(
        together.resources.service.len(),
        whole.resources.service.len(),
        "no resource is there twice"
    );
}

#[test]
fn a_column_that_one_fragment_lacks_is_empty_in_all() {
    let (mut a, b) = (
        columns(&[(1, 1, 0, 5)]),
        columns(&[(1, 2, 1, 6), (2, 3, 0, 7)]),
    );
    a.name = Vec::new();
    let joined = join(&[a, b]);
    assert_eq!(
        (joined.len(), joined.name.len(), joined.start.len()),
        (3, 0, 3)
    );
    assert_eq!(joined.traces.spans, [2, 1]);
    assert_eq!(joined.traces.root, [0, 2]);
}

/// Returns the name of each span's parent by the span's name, in the order of the names.
fn parent_names(columns: &SpanColumns, parents: &[u32]) -> Vec<(String, String)> {
    let name = |row: usize| columns.names.text(columns.name[row]).to_owned();
    let children = (0..columns.len()).filter(|row| parents[*row] != NO_ROW);
    let mut pairs = Vec::from_iter(children.map(|row| (name(row), name(parents[row] as usize))));
    pairs.sort();
    pairs
}

/// The service `gate` calls `orders`, which calls `stock`. The client and server spans of each call share one ID.
#[test]
fn shared_zipkin_ids_form_one_chain_of_services() {
    use opentelemetry_proto::tonic::trace::v1::span::SpanKind::{Client, Internal, Server};

    let chain = [
        ("gate", 1, 0, Server),
        ("late tags", 2, 1, Internal),
        ("gate call", 2, 1, Client),
        ("orders", 2, 1, Server),
        ("orders call", 3, 2, Client),
        ("stock", 3, 2, Server),
    ];
    let expected = [
        ("gate call", "gate"),
        ("late tags", "gate"),
        ("orders", "gate call"),
        ("orders call", "orders"),
        ("stock", "orders call"),
    ];
    let expected = expected.map(|(child, parent)| (child.to_owned(), parent.to_owned()));
    // Spans without a parent in the trace do not change the chain.
    for orphans in [0_u8, 30] {
        let orphans = (0..orphans).map(|number| ("orphan", 100 + number, 99, Internal));
        let spans = chain.into_iter().chain(orphans).zip(0_u64..);
        let spans = spans.map(|((name, id, parent, kind), start)| {
            span([1; 16], [id; 8])
                .child_of([parent; 8])
                .named(name)
                .with_kind(kind)
                .starting_at(start)
        });
        let request = encode([resource(spans)]);
        let limits = DecodeLimits::UNLIMITED;
        let mut recent = SpanColumns::default();
        Decoder::default()
            .append(&mut recent, &request, &limits)
            .unwrap();
        let mut parents = ParentResolver::new(&recent);
        parents.resolve_trace(0);
        assert_eq!(parent_names(&recent, parents.parent_rows()), expected);
        let stored = cluster_by_trace(&recent);
        assert_eq!(parent_names(&stored, &stored.parent), expected);
    }
}
