use takt_wire::takt::admin::v1 as admin;

use bytes::Bytes;
use prost::Message as _;
use takt_wire::takt::control::v1::node_row;

use super::*;

/// Encodes a row as the control plane does.
pub(crate) fn row(row: Row) -> Bytes {
    let shown = admin::Row { row: Some(row) };
    let row = wire::NodeRow {
        row: Some(node_row::Row::Shown(shown)),
    };
    row.encode_to_vec().into()
}

pub(crate) fn change(resource: Resource, tenant: &str, row: Option<Bytes>) -> wire::RowChange {
    let subject = RowKey::new(resource, tenant, "").into();
    wire::RowChange {
        subject: Some(subject),
        row,
        all: false,
    }
}

pub(crate) fn tenant(tenant: &str, state: Told) -> wire::RowChange {
    let told = admin::Tenant {
        tenant: tenant.to_owned(),
        state: state.into(),
        ..admin::Tenant::default()
    };
    change(Resource::Tenant, tenant, Some(row(Row::Tenant(told))))
}

pub(crate) fn overrides(tenant: &str, values: &[(&str, &str)]) -> wire::RowChange {
    let values = values.iter();
    let values = values.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let layer = admin::OverridesLayer {
        values: values.collect(),
        version: 1,
    };
    change(
        Resource::Overrides,
        tenant,
        Some(row(Row::Overrides(layer))),
    )
}

pub(crate) fn update(revision: u64, changes: Vec<wire::RowChange>) -> wire::SubscribeResponse {
    wire::SubscribeResponse {
        position: Some(wire::Position {
            revision,
            command: revision.to_be_bytes().repeat(2),
        }),
        decided_at: 5,
        led: true,
        changes,
        ..wire::SubscribeResponse::default()
    }
}

pub(crate) fn held() -> ViewState {
    ViewState::new(Limits::default(), UnknownTenantPolicy::Accept)
}

fn id(text: &str) -> TenantId {
    TenantId::new(text).unwrap()
}

const BURST: &str = "ingestion.burst_size_bytes";

#[test]
fn a_tenant_has_its_overrides_over_the_defaults_over_the_base_in_whatever_order_they_come() {
    let base = Limits {
        left_pad_trace_ids: true,
        ..Limits::default()
    };
    let rows = [
        tenant("a", Told::Active),
        tenant("b", Told::Active),
        overrides("", &[(BURST, "7"), ("ingestion.rate_limit_bytes", "8")]),
        overrides("a", &[(BURST, "9")]),
    ];
    for turn in 0..rows.len() {
        let mut state = ViewState::new(base.clone(), UnknownTenantPolicy::Accept);
        let mut rows = rows.to_vec();
        rows.rotate_left(turn);
        for (revision, row) in (1..).zip(rows) {
            state.apply(update(revision, vec![row])).unwrap();
        }
        let limits = |tenant| {
            let limits = state.view.limits(&id(tenant));
            assert!(limits.left_pad_trace_ids);
            let entries = limits.entries().into_iter();
            let of = |name| entries.clone().find(|entry| entry.0 == name).unwrap().1;
            (of(BURST), of("ingestion.rate_limit_bytes"))
        };
        assert_eq!(limits("a"), ("9".into(), "8".into()));
        assert_eq!(limits("b"), ("7".into(), "8".into()));
        assert_eq!(limits("unheard-of"), ("7".into(), "8".into()));
        let b = &state.view.tenants.get(&id("b")).unwrap().limits;
        assert!(Arc::ptr_eq(b, &state.view.defaults), "shared");
    }
}

#[test]
fn the_view_has_the_time_of_the_latest_finished_redaction() {
    let job = |kind: &str, state: admin::JobState, since| {
        let job = admin::Job {
            tenant: "a".to_owned(),
            kind: kind.to_owned(),
            state: state.into(),
            since,
            ..admin::Job::default()
        };
        change(Resource::Job, "a", Some(row(Row::Job(job))))
    };
    let count = admin::Job {
        kind: "redaction".to_owned(),
        state: admin::JobState::Done.into(),
        since: 10,
        payload: Some(takt_wire::takt::control::log::v1::JobPayload {
            kind: Some(Kind::Redaction(
                takt_wire::takt::control::log::v1::RedactionJob {
                    dry_run: true,
                    ..Default::default()
                },
            )),
        }),
        ..admin::Job::default()
    };
    let jobs = vec![
        change(Resource::Job, "a", Some(row(Row::Job(count)))),
        job("redaction", admin::JobState::Done, 7),
        job("redaction", admin::JobState::Done, 6),
        job("redaction", admin::JobState::Leased, 8),
        job("compaction", admin::JobState::Done, 9),
    ];
    let mut state = held();
    state.apply(update(1, jobs)).unwrap();
    assert_eq!(state.view.redacted_at, UnixNano(7));
    let times = Vec::from_iter(state.view.redacted_tenants.values().copied());
    assert_eq!(times, [UnixNano(7)]);
}

#[test]
fn what_a_tenant_sets_for_itself_wins_over_what_is_set_for_it() {
    let mut held = held();
    let mut itself = overrides("a", &[(BURST, "11")]);
    if let Some(subject) = itself.subject.as_mut() {
        subject.name = "user-configurable".into();
    }
    let set = [(BURST, "9"), ("ingestion.rate_limit_bytes", "8")];
    let rows = vec![tenant("a", Told::Active), itself, overrides("a", &set)];
    held.apply(update(1, rows)).unwrap();
    let limits = held.view.limits(&id("a")).entries();
    let of = |name| {
        limits
            .iter()
            .find(|entry| entry.0 == name)
            .unwrap()
            .1
            .clone()
    };
    assert_eq!(of(BURST), "11");
    assert_eq!(of("ingestion.rate_limit_bytes"), "8");
}

#[test]
fn a_row_that_is_gone_is_gone_and_rows_of_any_kind_are_kept_as_told() {
    let mut held = held();
    let node = Bytes::from_static(b"of a kind that is not known here");
    let unheard_of = wire::RowChange {
        subject: Some(admin::Subject {
            resource: 4711,
            tenant: "a".into(),
            name: "n".into(),
        }),
        row: Some(node.clone()),
        all: false,
    };
    held.apply(update(1, vec![tenant("a", Told::Suspended), unheard_of]))
        .unwrap();
    let key = RowKey {
        resource: 4711,
        tenant: "a".into(),
        name: "n".into(),
    };
    assert_eq!(held.view.rows.0.get(&key), Some(&node));
    assert_eq!(held.view.rows.by_resource(Resource::Tenant).count(), 1);
    held.apply(update(2, vec![change(Resource::Tenant, "a", None)]))
        .unwrap();
    assert!(held.view.tenants.is_empty());
    assert_eq!(held.view.rows.len(), 1);
}

#[test]
fn processes_that_take_spans_are_counted_while_they_live() {
    let mut held = held();
    let node = |name: &str, role: &str, state: admin::NodeState| {
        let told = admin::Node {
            node: name.to_owned(),
            roles: vec![role.to_owned()],
            state: state.into(),
            ..admin::Node::default()
        };
        let subject = RowKey::new(Resource::Node, "", name).into();
        wire::RowChange {
            subject: Some(subject),
            row: Some(row(Row::Node(told))),
            all: false,
        }
    };
    let joined = admin::NodeState::Joined;
    let all = vec![
        node("a", "distributor", joined),
        node("b", "distributor", joined),
        node("c", "querier", joined),
    ];
    held.apply(update(1, all)).unwrap();
    assert_eq!(held.view.distributors, 2);
    let lost = node("a", "distributor", admin::NodeState::Lost);
    held.apply(update(2, vec![lost])).unwrap();
    assert_eq!(held.view.distributors, 1);
}

#[test]
fn a_reset_forgets_and_anything_else_may_not_go_back() {
    let mut held = held();
    held.apply(update(5, vec![tenant("a", Told::Suspended)]))
        .unwrap();
    assert!(matches!(
        held.clone().apply(update(4, Vec::new())),
        Err(UpdateError::Backwards { .. })
    ));
    for senseless in [
        update(6, vec![tenant("../etc", Told::Active)]),
        update(6, vec![wire::RowChange::default()]),
        wire::SubscribeResponse::default(),
    ] {
        assert!(held.clone().apply(senseless).is_err());
    }
    held.apply(wire::SubscribeResponse {
        reset: true,
        ..update(1, vec![tenant("b", Told::Active)])
    })
    .unwrap();
    assert_eq!(held.view.tenants.keys().collect::<Vec<_>>(), [&id("b")]);
}

#[test]
fn what_is_held_survives_being_told_again_in_parts() {
    for tenants in [0, 1, 999, 1000, 2500] {
        let mut held = held();
        let rows = (0..tenants).map(|number| tenant(&format!("t{number}"), Told::Suspended));
        held.apply(update(5, rows.collect())).unwrap();
        let mut again = self::held();
        let parts: Vec<_> = held.to_snapshot_updates().collect();
        assert!(parts.iter().rev().skip(1).all(|part| part.more));
        for part in parts {
            again.apply(part).unwrap();
        }
        assert_eq!(again.position(), held.position());
        assert_eq!(again.view.rows, held.view.rows);
        assert_eq!(again.view.tenants, held.view.tenants);
    }
}

#[test]
fn all_of_a_kind_and_tenant_is_forgotten_at_once() {
    let mut held = held();
    let of = |tenant: &str, name: &str, all: bool| wire::RowChange {
        subject: Some(RowKey::new(Resource::Segment, tenant, name).into()),
        row: (!all).then(|| Bytes::from_static(b"")),
        all,
    };
    let there = vec![
        of("a", "1", false),
        of("a", "2", false),
        of("b", "1", false),
    ];
    held.apply(update(1, there)).unwrap();
    let again = vec![of("a", "", true), of("a", "3", false)];
    held.apply(update(2, again)).unwrap();
    let left: Vec<_> = held.view.rows.by_resource(Resource::Segment).collect();
    let left = left
        .iter()
        .map(|(key, _)| (key.tenant.as_str(), key.name.as_str()));
    assert_eq!(left.collect::<Vec<_>>(), [("a", "3"), ("b", "1")]);
}

/// A row that is not valid protobuf, and one whose only field is of a kind that this version does
/// not know.
const UNREADABLE_ROWS: [&[u8]; 2] = [b"\xff", b"\x7a\x00"];

#[test]
fn a_tenant_that_cannot_be_interpreted_is_rejected() {
    let newer = row(Row::Tenant(admin::Tenant {
        state: 99,
        ..admin::Tenant::default()
    }));
    let rows = UNREADABLE_ROWS.map(Bytes::from_static).into_iter();
    let changes = rows
        .chain([newer])
        .map(|row| change(Resource::Tenant, "a", Some(row)));
    for unreadable in changes.chain([tenant("a", Told::Unspecified)]) {
        let mut state = held();
        state
            .apply(update(1, vec![tenant("a", Told::Active)]))
            .unwrap();
        state.apply(update(2, vec![unreadable])).unwrap();

        let read = state.view.ensure_tenant_may_read(&id("a"));
        assert_eq!(read.unwrap_err().reason, "TENANT_STATE_UNSUPPORTED");
        assert!(state.view.ensure_tenant_may_write(&id("a")).is_err());
    }
}

#[test]
fn the_wildcard_can_write_only_if_it_is_an_existing_tenant() {
    let mut state = held();
    let rejection = state.view.ensure_tenant_may_write(&id("*")).unwrap_err();
    assert!(rejection.message.contains("all tenants"), "{rejection}");

    let created = update(1, vec![tenant("*", Told::Active)]);
    state.apply(created).unwrap();
    assert!(state.view.ensure_tenant_may_write(&id("*")).is_ok());
}

#[test]
fn an_unreadable_access_row_revokes_its_previous_version() {
    let hash = takt_policy::secret::TokenHash([1; 32]);
    let token = wire::NodeRow {
        row: Some(node_row::Row::Token(wire::NodeToken {
            token: None,
            hash: hash.0.to_vec(),
        })),
    };
    let readable = [
        (Resource::Token, Bytes::from(token.encode_to_vec())),
        (
            Resource::AccessPolicy,
            row(Row::AccessPolicy(admin::AccessPolicy::default())),
        ),
        (
            Resource::OidcIssuer,
            row(Row::OidcIssuer(admin::OidcIssuer::default())),
        ),
    ];
    let known = |state: &ViewState| {
        let access = &state.view.access;
        [
            access.token_name(&hash).is_some(),
            access.policy("", UnixNano(0)).is_some(),
            access.issuer("").is_some(),
        ]
    };
    for unreadable in UNREADABLE_ROWS.map(Bytes::from_static) {
        let mut state = held();
        for (revision, is_readable) in [(1, true), (2, false), (3, true)] {
            let changes = readable.iter().map(|(resource, row)| {
                let row = if is_readable { row } else { &unreadable };
                change(*resource, "", Some(row.clone()))
            });
            state.apply(update(revision, changes.collect())).unwrap();
            assert_eq!(known(&state), [is_readable; 3]);
        }
    }
}

#[test]
fn an_unreadable_row_does_not_hold_back_other_changes() {
    for resource in [
        Resource::Node,
        Resource::Partition,
        Resource::Job,
        Resource::PolicySet,
        Resource::Overrides,
    ] {
        let mut state = held();
        let unreadable = change(resource, "a", Some(Bytes::from_static(b"\xff")));
        let changes = vec![unreadable, tenant("a", Told::Deleting)];
        state.apply(update(1, changes)).unwrap();

        let read = state.view.ensure_tenant_may_read(&id("a"));
        assert_eq!(read.unwrap_err().reason, "TENANT_DELETED", "{resource:?}");
    }
}

#[test]
fn the_view_has_the_start_and_end_of_a_tenants_terms() {
    use takt_control_wire::takt::admin::v1::{Account, DatedTerms};
    use takt_control_wire::takt::control::log::v1::Terms;

    let terms = Terms {
        since: Some(10),
        until: Some(20),
        ..Default::default()
    };
    let account = Account {
        terms: vec![DatedTerms {
            terms: Some(terms),
            ..DatedTerms::default()
        }],
        ..Account::default()
    };
    let mut state = held();
    let set = change(
        Resource::Account,
        "a",
        Some(row(Row::Account(account.encode_to_vec()))),
    );
    state.apply(update(1, vec![set])).unwrap();
    let boundaries = state.view.service_boundaries.get("a").unwrap();
    assert_eq!(*boundaries, [UnixNano(10), UnixNano(20)]);

    let removed = change(Resource::Account, "a", None);
    state.apply(update(2, vec![removed])).unwrap();
    assert!(state.view.service_boundaries.is_empty());
}

#[test]
fn unreadable_overrides_suspend_retention() {
    let mut state = held();
    let unreadable = change(Resource::Overrides, "a", Some(Bytes::from_static(b"\xff")));
    let changes = vec![tenant("a", Told::Active), unreadable];
    state.apply(update(1, changes)).unwrap();
    assert!(state.view.limits(&id("a")).block_retention.is_zero());

    state.apply(update(2, vec![overrides("a", &[])])).unwrap();
    assert!(!state.view.limits(&id("a")).block_retention.is_zero());
}
