use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use takt_control_wire::levels::MARKS;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::{OverrideLayer, overrides, tenants};
use takt_model::{BlockFormat, TenantId};

use super::*;

fn at_level(level: u32) -> State {
    let mut state = State::default();
    state.cluster.level = level;
    state
}

/// Returns a guard for protos in which only this field or value is marked, with the next level.
fn guard_marking(name: &'static str, value: Option<&'static str>) -> LevelGuard {
    let level = LEVEL + 1;
    let marks = vec![LevelMark { name, value, level }].leak();
    LevelGuard { marks }
}

fn assert_needs_next_level(feature: &str, check: impl Fn(&State) -> Result<(), LevelError>) {
    let expected = LevelError::NotRaised {
        feature: feature.to_owned(),
        needed: LEVEL + 1,
        committed: LEVEL,
    };
    assert_eq!(check(&at_level(LEVEL)), Err(expected));
    assert_eq!(check(&at_level(LEVEL + 1)), Ok(()));
}

fn shop() -> TenantId {
    TenantId::new("shop").unwrap()
}

fn set_override(name: &str) -> Event {
    Event::Override(overrides::Event::Set {
        layer: OverrideLayer::Tenant(shop()),
        name: name.to_owned(),
        value: String::new(),
    })
}

fn choose_format(block_format: BlockFormat) -> Event {
    Event::Tenant(tenants::Event::FieldSet {
        tenant: shop(),
        value: tenants::FieldValue::BlockFormat(block_format),
    })
}

#[test]
fn an_event_is_rejected_only_if_it_uses_a_marked_field_or_value() {
    let renamed = |display_name: &str| {
        Event::Tenant(tenants::Event::Renamed {
            tenant: shop(),
            display_name: display_name.to_owned(),
        })
    };
    let cases = [
        (
            guard_marking("takt.control.log.v1.TenantEvent.block_format_chosen", None),
            "block_format_chosen",
            choose_format(BlockFormat::Native),
            renamed("Shop"),
        ),
        (
            guard_marking("takt.control.log.v1.TenantRenamed.display_name", None),
            "display_name",
            renamed("Shop"),
            renamed(""),
        ),
        (
            guard_marking(
                "takt.control.log.v1.BlockFormat",
                Some("BLOCK_FORMAT_VPARQUET5"),
            ),
            "BLOCK_FORMAT_VPARQUET5",
            choose_format(BlockFormat::Vparquet5),
            choose_format(BlockFormat::Vparquet4),
        ),
        (
            guard_marking("takt.control.log.v1.OverrideSet.name", Some("new.limit")),
            "new.limit",
            set_override("new.limit"),
            set_override("old.limit"),
        ),
    ];

    for (guard, feature, marked, unmarked) in cases {
        let both = [unmarked, marked];
        assert_needs_next_level(feature, |state| guard.check_events(state, &both));
        assert_eq!(guard.check_events(&at_level(LEVEL), &both[..1]), Ok(()));
    }
}

#[test]
fn marks_are_found_in_the_lists_and_maps_of_a_request() {
    let policy = wire::CreateAccessPolicyRequest {
        spec: Some(wire::AccessPolicySpec {
            scopes: vec!["traces:read".into(), "new:scope".into()],
            realms: vec![
                wire::Realm::default(),
                wire::Realm {
                    tenant: "shop".into(),
                    ..wire::Realm::default()
                },
            ],
            labels: [("new-key".into(), String::new())].into(),
            ..wire::AccessPolicySpec::default()
        }),
        ..wire::CreateAccessPolicyRequest::default()
    };
    let (method, request) = (
        AdminMethod::AccessPolicyCreateAccessPolicy,
        policy.encode_to_vec(),
    );

    for (name, value) in [
        ("takt.admin.v1.Realm.tenant", None),
        ("takt.admin.v1.AccessPolicySpec.scopes", Some("new:scope")),
        ("takt.admin.v1.AccessPolicySpec.labels", Some("new-key")),
    ] {
        let guard = guard_marking(name, value);
        assert_needs_next_level(value.unwrap_or("tenant"), |state| {
            guard.check_request(state, method, &request)
        });
    }
}

#[test]
fn a_request_with_an_unknown_field_is_rejected() {
    let mut request = wire::DeleteTenantRequest::default().encode_to_vec();
    prost::encoding::uint64::encode(99, &1, &mut request);

    let guard = LevelGuard { marks: MARKS };
    let checked = guard.check_request(&at_level(LEVEL), AdminMethod::TenantDeleteTenant, &request);

    let expected = LevelError::UnknownField {
        message: "DeleteTenantRequest".to_owned(),
        number: 99,
    };
    assert_eq!(checked, Err(expected));
}

#[test]
fn everything_that_no_release_has_is_marked_with_the_level_of_this_build() {
    let releases = read_releases();
    let unmarked = unmarked_additions(&releases, MARKS);
    assert!(
        unmarked.is_empty(),
        "mark {unmarked:?} with level {LEVEL}; see level.proto"
    );

    for mark in MARKS {
        assert!(mark.level <= LEVEL, "{mark:?} needs a higher `LEVEL`");
    }
}

#[test]
fn a_missing_mark_is_noticed() {
    let unmarked = unmarked_additions(
        &[read_release(&released_directory().join("7f312cd4.binpb"))],
        &[],
    );
    for name in [
        "takt.admin.v1.DeleteTenantRequest.grace_period_ns",
        "takt.control.log.v1.TenantEvent.suspension_confirmed",
    ] {
        assert!(unmarked.contains(name), "{name} is not in {unmarked:?}");
    }
}

#[test]
fn a_released_level_gets_no_more_marks() {
    let releases = read_releases();
    let (released, new): (Vec<&LevelMark>, Vec<&LevelMark>) = MARKS
        .iter()
        .filter(|mark| mark.value.is_none())
        .partition(|mark| has_field(&releases, mark.name));

    let released_level = released.iter().map(|mark| mark.level).max();
    for mark in new {
        assert!(
            Some(mark.level) > released_level,
            "increment `LEVEL` for {mark:?}"
        );
    }
}

fn released_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../api/proto/released")
}

fn read_release(file: &Path) -> DescriptorPool {
    DescriptorPool::decode(std::fs::read(file).unwrap().as_slice()).unwrap()
}

fn read_releases() -> Vec<DescriptorPool> {
    let files = std::fs::read_dir(released_directory()).unwrap();
    files
        .map(|file| file.unwrap().path())
        .filter(|file| file.extension().is_some_and(|it| it == "binpb"))
        .map(|file| read_release(&file))
        .collect()
}

fn has_field(releases: &[DescriptorPool], full_name: &str) -> bool {
    let (message, field) = full_name.rsplit_once('.').unwrap();
    releases
        .iter()
        .filter_map(|pool| pool.get_message_by_name(message))
        .any(|message| message.get_field_by_name(field).is_some())
}

/// Returns the fields and enum values of commands, events and the state that none of `releases`
/// has, and that lack a mark of [`LEVEL`]. The contents of a new message need no marks.
fn unmarked_additions(releases: &[DescriptorPool], marks: &[LevelMark]) -> BTreeSet<String> {
    let is_marked = |name: &str, value: Option<&str>| {
        let mut marks = marks.iter();
        marks.any(|it| it.name == name && it.value == value && it.level == LEVEL)
    };
    let pool = SCHEMA.event.parent_pool();
    let stored = ["Batch", "State"].map(|name| {
        let name = format!("takt.control.log.v1.{name}");
        pool.get_message_by_name(&name).unwrap()
    });
    let commands = AdminMethod::ALL.iter().filter(|method| method.mutates());
    let mut pending: Vec<_> = commands.map(|it| method_descriptor(*it).input()).collect();
    pending.extend(stored);

    let (mut visited, mut unmarked) = (BTreeSet::new(), BTreeSet::new());
    while let Some(message) = pending.pop() {
        let name = message.full_name();
        let is_released = |pool: &DescriptorPool| pool.get_message_by_name(name).is_some();
        if !visited.insert(name.to_owned()) || !releases.iter().any(is_released) {
            continue;
        }

        for field in message.fields() {
            if !has_field(releases, field.full_name()) {
                if !is_marked(field.full_name(), None) {
                    unmarked.insert(field.full_name().to_owned());
                }
            } else if let Kind::Message(inner) = field.kind() {
                pending.push(inner);
            } else if let Kind::Enum(values) = field.kind() {
                let released = |pool: &DescriptorPool| pool.get_enum_by_name(values.full_name());
                let released: Vec<_> = releases.iter().filter_map(released).collect();
                let new = values.values().filter(|value| {
                    let has_value =
                        |it: &prost_reflect::EnumDescriptor| it.get_value(value.number()).is_some();
                    !released.iter().any(has_value)
                        && !is_marked(values.full_name(), Some(value.name()))
                });
                unmarked.extend(new.map(|value| value.full_name().to_owned()));
            }
        }
    }
    unmarked
}
