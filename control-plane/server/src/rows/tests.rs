use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_control_wire::takt::control::log::v1::Batch as Stored;
use takt_control_wire::takt::control::v1::node_row;
use takt_domain::{CommandId, Event, EventBatch, overrides, tenants};
use takt_model::{Revision, UnixNano};
use takt_views::{LogPosition, WatchUpdate};
use uuid::Uuid;

use super::*;

/// Returns a state with `tenants` tenants, and with overrides for the defaults and for every second tenant.
fn state(tenants: u64) -> Arc<State> {
    let mut events = Vec::new();
    let set = |layer| -> Event {
        overrides::Event::Set {
            layer,
            name: "read.left_pad_trace_ids".into(),
            value: "true".into(),
        }
        .into()
    };
    events.push(set(OverrideLayer::Defaults));
    for number in 0..tenants {
        let tenant = TenantId::new(&format!("t{number:05}")).unwrap();
        let display_name = String::new();
        let created = tenants::Event::Created {
            tenant: tenant.clone(),
            display_name,
        };
        events.push(created.into());
        if number % 2 == 0 {
            events.push(set(OverrideLayer::Tenant(tenant)));
        }
    }
    let mut state = State::default();
    state.apply(&EventBatch {
        command: CommandId(Uuid::from_u128(1)),
        actor: String::new(),
        at: UnixNano(1),
        decided_at: Revision(0),
        after: None,
        fingerprint: None,
        events,
    });
    Arc::new(state)
}

fn all(
    heard: WatchUpdate,
    filter: &ResourceFilter,
) -> (usize, BTreeMap<ResourceKey, RowUpdate<wire::Row>>) {
    let mut parts = WatchUpdateChunker::new(heard, LogPosition::default(), filter);
    let (mut count, mut found) = (0, BTreeMap::new());
    loop {
        let part = parts.next(|state, subject| Some((find(state, subject)?, 300)));
        assert_eq!(part.reset, count == 0);
        assert!(part.rows.len() <= 1000);
        count += 1;
        for (subject, row) in part.rows {
            assert_eq!(found.insert(subject, row), None, "told once");
        }
        if !part.more {
            return (count, found);
        }
    }
}

#[test]
fn the_whole_state_is_told_in_parts_and_each_row_once() {
    for tenants in [0, 1, 999, 1000, 1001, 2500] {
        let state = state(tenants);
        let (parts, found) = all(WatchUpdate::Reset(state), &ResourceFilter::default());
        let rows = tenants + tenants.div_ceil(2) + 1;
        assert_eq!(found.len() as u64, rows);
        assert!(
            found
                .values()
                .all(|stands| matches!(stands, RowUpdate::Upsert(_)))
        );
        assert_eq!(
            parts as u64,
            rows.div_ceil(874).max(1),
            "256 KiB of 300 bytes each"
        );
    }
}

#[test]
fn a_tenant_is_told_what_is_its_own() {
    let tenant = TenantId::new("t00002").unwrap();
    let filter = ResourceFilter {
        tenant: Some(tenant.clone()),
        ..ResourceFilter::default()
    };
    let (_, found) = all(WatchUpdate::Reset(state(10)), &filter);
    let subjects: Vec<ResourceKey> = found.into_keys().collect();
    let own = |resource| ResourceKey::for_tenant(resource, &tenant);
    assert_eq!(
        subjects,
        [own(ResourceKind::Tenant), own(ResourceKind::Overrides)]
    );
}

#[test]
fn a_thing_that_is_gone_is_told_as_gone() {
    let gone = ResourceKey::named(ResourceKind::Node, "n");
    let heard = WatchUpdate::Changed {
        state: state(1),
        subjects: [gone.clone()].into(),
    };
    let mut parts =
        WatchUpdateChunker::new(heard, LogPosition::default(), &ResourceFilter::default());
    let part = parts.next(|state, subject| Some((find(state, subject)?, 1)));
    assert_eq!(part.rows, [(gone, RowUpdate::Delete)]);
    assert!(!part.reset && !part.more);
}

/// Returns the events of the control log's test corpus, one for each stored form, in the order in which to apply them.
fn every_event() -> Vec<Event> {
    let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../log/corpus");
    let mut files: Vec<_> = std::fs::read_dir(corpus)
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| !path.to_str().unwrap().contains("snapshot"))
        .collect();
    files.sort();
    let events = files.iter().flat_map(|file| {
        let bytes = std::fs::read(file).unwrap();
        Stored::decode(bytes.as_slice()).unwrap().events
    });
    takt_log::events_from_wire(events).unwrap()
}

#[test]
fn what_is_told_of_every_change_adds_up_to_what_there_is() {
    let mut state = State::default();
    let mut had = BTreeMap::new();
    let mut shown = BTreeSet::new();
    for (number, event) in (1..).zip(every_event()) {
        let subjects = event.changed_resources().into_iter().collect();
        state.apply(&EventBatch {
            command: CommandId(Uuid::from_u128(number)),
            actor: String::new(),
            at: UnixNano(1),
            decided_at: state.revision,
            after: None,
            fingerprint: None,
            events: vec![event.clone()],
        });
        let state = Arc::new(state.clone());
        let mut parts = WatchUpdateChunker::new(
            WatchUpdate::Changed {
                state: Arc::clone(&state),
                subjects,
            },
            LogPosition::default(),
            &ResourceFilter::default(),
        );
        loop {
            let part = parts.next(|state, subject| Some((find(state, subject)?, 1)));
            for (subject, stands) in part.rows {
                match stands {
                    RowUpdate::Upsert(row) => drop(had.insert(subject, RowUpdate::Upsert(row))),
                    RowUpdate::Delete => drop(had.remove(&subject)),
                    RowUpdate::DeleteAll => had.retain(|had: &ResourceKey, _| {
                        (had.resource, &had.tenant) != (subject.resource, &subject.tenant)
                    }),
                }
            }
            if !part.more {
                break;
            }
        }
        shown.extend(had.keys().map(|subject| subject.resource));
        let (_, is) = all(WatchUpdate::Reset(state), &ResourceFilter::default());
        assert_eq!(had, is, "after {event:?}");
    }
    let never: Vec<_> = ResourceKind::ALL
        .into_iter()
        .filter(|kind| !shown.contains(kind))
        .collect();
    assert_eq!(never, [ResourceKind::Usage], "every kind was there once");
}

#[test]
fn nodes_are_told_what_tokens_are_recognised_by_and_people_are_not() {
    let mut state = State::default();
    let events = every_event().into_iter();
    let created = |event: &Event| {
        matches!(
            event,
            Event::Access(takt_domain::access::Event::TokenCreated { .. })
        )
    };
    state.apply(&EventBatch {
        command: CommandId(Uuid::from_u128(1)),
        actor: String::new(),
        at: UnixNano(1),
        decided_at: Revision(0),
        after: None,
        fingerprint: None,
        events: events.filter(created).collect(),
    });
    let (name, token) = state.access.tokens().iter().next().unwrap();
    let subject = ResourceKey::named(ResourceKind::Token, name.as_str());
    let row = cache::encode(&state, &subject).unwrap();
    let row = takt_control_wire::takt::control::v1::NodeRow::decode(row).unwrap();
    let Some(node_row::Row::Token(told)) = row.row else {
        panic!("{row:?}");
    };
    assert_eq!(told.hash, token.spec.hash.0);
    let hash = |bytes: &[u8]| bytes.windows(32).any(|part| part == token.spec.hash.0);
    assert!(!hash(&find(&state, &subject).unwrap().encode_to_vec()));
}

#[test]
fn every_kind_has_a_number_of_its_own() {
    for kind in ResourceKind::ALL {
        assert_eq!(parse_resource(resource_to_wire(kind).into()).unwrap(), kind);
    }
    for number in [0, -1, 1000] {
        assert!(parse_resource(number).is_err());
    }
}
