//! Tests of the commands for tenants and their overrides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use takt_domain::{
    ApplyOutcome, Command, CommandError, CommandId, Event, OverrideLayer, State, TenantStatus,
    jobs, overrides, tenants,
};
use takt_model::{Revision, TenantId, UnixNano};
use uuid::Uuid;

use crate::rules::given::{ASKED, batch, given};

const NOTHING: [Event; 0] = [];

#[test]
fn a_new_tenant_is_active() {
    given(NOTHING)
        .when(create("a"))
        .then([created("a")])
        .state(|state| {
            assert_eq!(state.tenants[&id("a")].status, TenantStatus::Active);
            assert_eq!(state.tenants[&id("a")].created_at, UnixNano(1));
        });
}

#[test]
fn a_tenant_cannot_be_created_twice() {
    given([created("a")])
        .when(create("a"))
        .refused(tenants::TenantError::Exists(id("a")));
}

#[test]
fn no_tenant_is_created_with_the_id_that_means_all_tenants() {
    given(NOTHING)
        .when(create("*"))
        .refused(tenants::TenantError::WildcardId);
    given(NOTHING).when(create("a*")).then([created("a*")]);
}

#[test]
fn the_id_of_a_deleted_tenant_is_not_given_out_again() {
    given([created("a"), deleted("a")])
        .when(create("a"))
        .refused(CommandError::TenantDeleted(id("a")));
}

#[test]
fn a_display_name_has_a_bound() {
    given(NOTHING)
        .when(update_or_create(true, named(&"x".repeat(257))))
        .refused(tenants::TenantError::DisplayNameTooLong(257));
}

#[test]
fn a_tenant_is_created_with_all_that_is_said_of_it() {
    let profile = tenants::TenantFieldChanges {
        block_format: Some(tenants::BlockFormat::Vparquet4),
        cell: Some("eu-1".into()),
        ..labelled(&[("team", "shop")])
    };
    given(NOTHING)
        .when(update_or_create(true, profile))
        .state(|state| {
            let tenant = &state.tenants[&id("a")];
            assert_eq!(tenant.labels["team"], "shop");
            assert_eq!(tenant.block_format, tenants::BlockFormat::Vparquet4);
            assert_eq!(tenant.cell, "eu-1");
        });
}

#[test]
fn a_change_may_suspend_and_resume_along_with_the_rest() {
    let profile = |suspended| tenants::TenantFieldChanges {
        suspended: Some(suspended),
        ..named("A")
    };
    let standing = |state: &State| state.tenants[&id("a")].status.clone();
    let without_reason = TenantStatus::Suspended {
        reason: String::new(),
    };
    given(NOTHING)
        .when(update_or_create(true, profile(true)))
        .state(|state| assert_eq!(standing(state), without_reason));
    let renamed = tenants::Event::Renamed {
        tenant: id("a"),
        display_name: "A".into(),
    };
    given([created("a"), suspended("a", "unpaid")])
        .when(update_or_create(false, profile(true)))
        .then([renamed.clone()]);
    given([created("a"), suspended("a", "unpaid")])
        .when(update_or_create(false, profile(false)))
        .then([renamed, tenants::Event::Resumed { tenant: id("a") }]);
}

#[test]
fn labels_are_set_and_cleared_and_the_others_stay() {
    let profile = labelled(&[("a", "1"), ("b", "2")]);
    let state = given([created("a")])
        .when(update_or_create(false, profile))
        .after();
    let labels = &state.tenants[&id("a")].labels;
    assert_eq!((labels.len(), labels["b"].as_str()), (2, "2"));
    let label_set = |key: &str| tenants::Event::LabelSet {
        tenant: id("a"),
        key: key.into(),
        value: "1".into(),
    };
    let clear = |change: tenants::TenantFieldChanges| tenants::Command::Update {
        tenant: id("a"),
        change,
        clear_labels: BTreeSet::from(["a".into(), "nobody has it".into()]),
        if_match: None,
    };
    given([created("a"), label_set("a").into(), label_set("b").into()])
        .when(clear(labelled(&[("b", "1")])))
        .then([tenants::Event::LabelCleared {
            tenant: id("a"),
            key: "a".into(),
        }]);
    given([created("a")])
        .when(clear(labelled(&[("a", "1")])))
        .refused(tenants::TenantError::LabelAmbiguous("a".into()));
}

#[test]
fn illegal_labels_and_cells_are_refused() {
    let refused = |profile: tenants::TenantFieldChanges| {
        let asked = given([created("a")]).when(update_or_create(false, profile));
        asked.refusal().details().reason
    };
    assert_eq!(refused(labelled(&[("1a", "")])), "LABEL_KEY_INVALID");
    assert_eq!(refused(labelled(&[("", "")])), "LABEL_KEY_INVALID");
    let long = "x".repeat(257);
    assert_eq!(refused(labelled(&[("a", &long)])), "LABEL_VALUE_TOO_LONG");
    let many: Vec<String> = (0..33).map(|number| format!("a{number}")).collect();
    let many: Vec<(&str, &str)> = many.iter().map(|key| (key.as_str(), "")).collect();
    assert_eq!(refused(labelled(&many)), "TOO_MANY_LABELS");
    let cell = tenants::TenantFieldChanges {
        cell: Some("EU 1".into()),
        ..tenants::TenantFieldChanges::default()
    };
    assert_eq!(refused(cell), "CELL_INVALID");
}

#[test]
fn a_deletion_is_carried_out_step_by_step_and_leaves_the_id() {
    let purge = |step| tenants::Command::RecordPurge {
        tenant: id("a"),
        step,
    };
    let progressed = tenants::Event::PurgeProgressed {
        tenant: id("a"),
        blocks: 2,
        bytes: 10,
    };
    given([created("a"), deleted("a")])
        .when(purge(tenants::PurgeReport::Progressed {
            blocks: 2,
            bytes: 10,
        }))
        .then([progressed.clone()]);
    let failed = tenants::Event::PurgeFailed {
        tenant: id("a"),
        reason: "no bucket".into(),
    };
    given([created("a"), deleted("a"), progressed.clone().into()])
        .when(purge(tenants::PurgeReport::Failed {
            reason: "no bucket".into(),
        }))
        .then([failed.clone()])
        .state(|state| {
            let TenantStatus::Deleting(purge) = &state.tenants[&id("a")].status else {
                panic!("not deleting");
            };
            assert_eq!(
                (purge.blocks, purge.last_failure.as_str()),
                (2, "no bucket")
            );
        });
    let purged = tenants::Event::Purged { tenant: id("a") };
    given([created("a"), deleted("a"), failed.into()])
        .when(purge(tenants::PurgeReport::Finished))
        .then([purged.clone()])
        .state(|state| assert_eq!(state.tenants[&id("a")].status, TenantStatus::Deleted));
    given([created("a"), deleted("a"), purged.clone().into()])
        .when(purge(tenants::PurgeReport::Finished))
        .nothing();
    given([created("a"), deleted("a"), purged.into()])
        .when(create("a"))
        .refused(CommandError::TenantDeleted(id("a")));
    given([created("a")])
        .when(purge(tenants::PurgeReport::Finished))
        .refused(tenants::TenantError::NotDeleting(id("a")));
}

#[test]
fn a_deletion_is_taken_back_while_nothing_is_purged() {
    let undelete = || tenants::Command::Undelete {
        tenant: id("a"),
        if_match: None,
    };
    given([created("a"), deleted("a")])
        .when(undelete())
        .then([tenants::Event::Undeleted { tenant: id("a") }])
        .state(|state| assert_eq!(state.tenants[&id("a")].status, TenantStatus::Active));
    let progressed = tenants::Event::PurgeProgressed {
        tenant: id("a"),
        blocks: 1,
        bytes: 1,
    };
    given([created("a"), deleted("a"), progressed.into()])
        .when(undelete())
        .refused(tenants::TenantError::PurgeBegan(id("a")));
    given([created("a")]).when(undelete()).nothing();
}

#[test]
fn undeleting_restores_a_suspension_with_an_event_of_its_own() {
    let undeleted = || Event::from(tenants::Event::Undeleted { tenant: id("a") });
    let history = || vec![created("a"), suspended("a", "unpaid"), deleted("a")];
    given(history())
        .when(undelete("a"))
        .then([undeleted(), suspended("a", "unpaid")]);

    // Earlier releases wrote only `Undeleted`, and the tenant was then active.
    given([history(), vec![undeleted()]].concat())
        .when(resume("a"))
        .nothing();
}

#[test]
fn a_grace_period_holds_back_the_purge() {
    let week = Duration::from_hours(7 * 24);
    let end = UnixNano(1).plus(week);
    let deletion = given([created("a")]).when(delete_after("a", week)).events();
    let in_grace_period = || given([created("a")]).and(7, deletion.clone());

    let before_end = end.minus(Duration::from_secs(1));
    in_grace_period().until(before_end).when(lease()).nothing();
    assert_eq!(in_grace_period().until(end).when(lease()).events().len(), 1);

    let job = jobs::JobId(ASKED.0);
    let cancel = jobs::Command::Cancel {
        job,
        if_match: None,
    };
    let report = tenants::Command::RecordPurge {
        tenant: id("a"),
        step: tenants::PurgeReport::Finished,
    };
    for command in [Command::from(cancel), report.into()] {
        let error = tenants::TenantError::InGracePeriod(id("a"));
        in_grace_period().when(command).refused(error);
    }

    let undeleted = Event::from(tenants::Event::Undeleted { tenant: id("a") });
    let cancelled = Event::from(jobs::Event::Cancelled { job });
    in_grace_period()
        .when(undelete("a"))
        .then([undeleted.clone(), cancelled.clone()]);
    // An earlier release undeletes a tenant without cancelling the job.
    in_grace_period()
        .and(8, vec![undeleted])
        .when(delete("a"))
        .then([deleted("a"), cancelled]);

    given([created("a")])
        .when(delete_after("a", 13 * week))
        .refused(tenants::TenantError::GracePeriodTooLong);
}

#[test]
fn a_deletion_states_the_date_of_the_purge() {
    let week = Duration::from_hours(7 * 24);
    let deletion = given([created("a")]).when(delete_after("a", week)).events();
    let sentences: Vec<_> = deletion.iter().map(ToString::to_string).collect();
    let expected = "The purge of a starts on 1970-01-08 at 00:00 UTC, when its grace period ends";
    assert!(sentences.iter().any(|it| it == expected), "{sentences:?}");
}

#[test]
fn a_wrong_clock_does_not_shorten_a_grace_period() {
    let week = Duration::from_hours(7 * 24);
    let now = UnixNano::from_secs(1_700_000_000);
    let end = now.plus(week);

    for clock_at_deletion in [now, now.minus(52 * week)] {
        let active = || given([created("a")]).until(now).at(clock_at_deletion);
        let deletion = active().when(delete_after("a", week)).events();
        let deleted = || active().and(7, deletion.clone());

        deleted().at(now).when(lease()).nothing();
        deleted().at(end.plus(week)).when(lease()).nothing();
        assert_eq!(deleted().until(end).when(lease()).events().len(), 1);
    }
}

#[test]
fn a_layer_goes_back_to_what_it_was() {
    let roll_back = |fields: BTreeMap<String, String>| overrides::Command {
        layer: tenant("a"),
        change: overrides::OverridesCommand::RollBack {
            fields,
            to: Revision(2),
        },
        if_match: None,
    };
    let rolled_back = overrides::Event::RolledBack {
        layer: tenant("a"),
        to: Revision(2),
    };
    let before = BTreeMap::from([("global.max_bytes_per_trace".to_owned(), "7".to_owned())]);
    let restored = overrides::Event::Set {
        layer: tenant("a"),
        name: "global.max_bytes_per_trace".into(),
        value: "7".into(),
    };
    given([created("a"), was_set(tenant("a"))])
        .when(roll_back(before.clone()))
        .then([
            rolled_back.into(),
            restored.into(),
            was_cleared(tenant("a")),
        ])
        .state(|state| assert_eq!(state.overrides[&tenant("a")].fields.to_map(), before));
    given([created("a")])
        .when(roll_back(BTreeMap::new()))
        .nothing();
}

#[test]
fn a_tenant_sets_for_itself_only_what_it_may_and_that_wins() {
    let replace = |name: &str, value: &str| overrides::Command {
        layer: OverrideLayer::UserConfigurable(id("a")),
        change: overrides::OverridesCommand::Replace {
            fields: BTreeMap::from([(name.to_owned(), value.to_owned())]),
        },
        if_match: Some(Revision(0)),
    };
    given([created("a")])
        .when(replace("ingestion.rate_limit_bytes", "1"))
        .refused(CommandError::OverrideNotUserConfigurable(
            "ingestion.rate_limit_bytes".into(),
        ));
    let operators = overrides::Event::Set {
        layer: tenant("a"),
        name: "forwarders".into(),
        value: "x".into(),
    };
    let state = given([created("a"), operators.into()])
        .when(replace("forwarders", "y"))
        .after();
    assert_eq!(
        overrides::tenant_overrides(&state, &id("a"))["forwarders"],
        "y"
    );
}

#[test]
fn renaming_to_the_same_name_has_nothing_to_say() {
    let rename = |name: &str| update_or_create(false, named(name));
    given([created("a")]).when(rename("")).nothing();
    given([created("a")])
        .when(rename("Team A"))
        .then([tenants::Event::Renamed {
            tenant: id("a"),
            display_name: "Team A".into(),
        }]);
}

#[test]
fn suspending_and_resuming_are_facts_once() {
    given([created("a")])
        .when(suspend("a", "unpaid"))
        .then([suspended("a", "unpaid")]);
    given([created("a"), suspended("a", "unpaid")])
        .when(suspend("a", "unpaid"))
        .nothing();
    given([created("a"), suspended("a", "unpaid")])
        .when(suspend("a", "abuse"))
        .then([suspended("a", "abuse")]);
    given([created("a"), suspended("a", "unpaid")])
        .when(resume("a"))
        .then([tenants::Event::Resumed { tenant: id("a") }])
        .state(|state| assert_eq!(state.tenants[&id("a")].status, TenantStatus::Active));
    given([created("a")]).when(resume("a")).nothing();
}

#[test]
fn who_is_unknown_or_deleted_cannot_be_changed() {
    for command in [suspend("a", ""), resume("a"), delete("a"), set(tenant("a"))] {
        given(NOTHING)
            .when(command.clone())
            .refused(CommandError::TenantUnknown(id("a")));
        given([created("a"), deleted("a")])
            .when(command)
            .refused(CommandError::TenantDeleted(id("a")));
    }
}

#[test]
fn a_deleted_tenant_has_its_overrides_until_its_spans_are_gone() {
    let set = [
        created("a"),
        was_set(tenant("a")),
        was_set(OverrideLayer::Defaults),
    ];
    given(set.clone()).when(delete("a")).then([deleted("a")]);
    let finished = tenants::Command::RecordPurge {
        tenant: id("a"),
        step: tenants::PurgeReport::Finished,
    };
    let purged = tenants::Event::Purged { tenant: id("a") };
    given(set.into_iter().chain([deleted("a")]))
        .when(finished)
        .then([was_cleared(tenant("a")), purged.into()])
        .state(|state| {
            assert!(state.overrides[&tenant("a")].fields.is_empty());
            assert_eq!(state.overrides[&OverrideLayer::Defaults].fields.len(), 1);
        });
}

#[test]
fn an_override_is_kept_in_its_canonical_form() {
    given([created("a")])
        .when(set(tenant("a")))
        .then([was_set(tenant("a"))]);
    given([created("a"), was_set(tenant("a"))])
        .when(set(tenant("a")))
        .nothing();
    given(NOTHING)
        .when(set(OverrideLayer::Defaults))
        .then([was_set(OverrideLayer::Defaults)]);
}

#[test]
fn clearing_what_is_not_set_has_nothing_to_say() {
    given(NOTHING)
        .when(clear("ingestion.rate_limit_bytes"))
        .nothing();
    given([was_set(OverrideLayer::Defaults)])
        .when(clear("ingestion.rate_limit_bytes"))
        .then([was_cleared(OverrideLayer::Defaults)]);
}

#[test]
fn bad_overrides_change_nothing() {
    let refused = |command| given(NOTHING).when(command).refusal().details().reason;
    assert_eq!(refused(clear("no.such")), "OVERRIDE_UNKNOWN");
    assert_eq!(refused(set_text("no.such", "1")), "OVERRIDE_UNKNOWN");
    assert_eq!(
        refused(set_text("ingestion.rate_limit_bytes", "fast")),
        "OVERRIDE_INVALID"
    );
    assert_eq!(
        refused(Command::Overrides(overrides::Command {
            layer: OverrideLayer::Defaults,
            change: overrides::OverridesCommand::Change {
                set: BTreeMap::from([("ingestion.rate_limit_bytes".into(), "1".into())]),
                clear: BTreeSet::from(["ingestion.rate_limit_bytes".into()]),
            },
            if_match: None,
        })),
        "OVERRIDE_AMBIGUOUS"
    );
}

#[test]
fn a_field_this_version_does_not_know_can_be_cleared_and_is_named() {
    let foreign: Event = overrides::Event::Set {
        layer: OverrideLayer::Defaults,
        name: "from.the.future".into(),
        value: "1".into(),
    }
    .into();
    given([foreign.clone()])
        .when(set(OverrideLayer::Defaults))
        .state(|state| {
            let (patch, unreadable) = state.overrides[&OverrideLayer::Defaults].to_patch();
            assert_eq!(patch.entries().len(), 1);
            assert_eq!(unreadable[0].0, "from.the.future");
        });
    given([foreign])
        .when(clear("from.the.future"))
        .then([overrides::Event::Cleared {
            layer: OverrideLayer::Defaults,
            name: "from.the.future".into(),
        }]);
}

#[test]
fn a_change_on_an_old_version_is_refused() {
    let delete = |if_match| {
        Command::Tenant(tenants::Command::Delete {
            tenant: id("a"),
            grace_period: Duration::ZERO,
            if_match: Some(Revision(if_match)),
        })
    };
    let history = [created("a"), suspended("a", "")];
    given(history.clone())
        .when(delete(1))
        .refused(CommandError::VersionMismatch {
            expected: Revision(1),
            current: Revision(2),
        });
    given(history).when(delete(2)).then([deleted("a")]);
    let first_touch = |if_match| {
        Command::Overrides(overrides::Command {
            layer: OverrideLayer::Defaults,
            change: overrides::OverridesCommand::Change {
                set: BTreeMap::from([("ingestion.rate_limit_bytes".into(), "1MB".into())]),
                clear: BTreeSet::new(),
            },
            if_match: Some(Revision(if_match)),
        })
    };
    given(NOTHING)
        .when(first_touch(0))
        .then([was_set(OverrideLayer::Defaults)]);
    given([was_set(OverrideLayer::Defaults)])
        .when(first_touch(0))
        .refused(CommandError::VersionMismatch {
            expected: Revision(0),
            current: Revision(1),
        });
}

#[test]
fn a_batch_does_not_count_on_a_revision_of_the_same_number_that_another_command_led_to() {
    let mut state = State::default();
    assert!(matches!(
        state.apply(&batch(1, 0, vec![created("a")])),
        ApplyOutcome::Applied(_)
    ));
    let mut next = batch(3, 1, vec![created("b")]);
    next.after = Some(batch(2, 0, Vec::new()).command);
    assert_eq!(state.apply(&next), ApplyOutcome::Stale(Revision(1)));
    next.after = state.last_command();
    assert_eq!(state.apply(&next), ApplyOutcome::Applied(Revision(2)));
}

#[test]
fn a_batch_counts_once_and_only_on_the_revision_it_was_decided_on() {
    let mut state = State::default();
    let first = batch(1, 0, vec![created("a")]);
    assert_eq!(state.apply(&first), ApplyOutcome::Applied(Revision(1)));
    assert_eq!(
        state.apply(&batch(2, 0, vec![created("b")])),
        ApplyOutcome::Stale(Revision(1))
    );
    assert_eq!(
        state.apply(&batch(3, 1, vec![created("b"), created("c")])),
        ApplyOutcome::Applied(Revision(3))
    );
    let before = state.clone();
    assert_eq!(state.apply(&first), ApplyOutcome::Duplicate(Revision(1)));
    assert_eq!(state, before);
}

#[test]
fn commands_are_remembered_up_to_the_bound() {
    let mut state = State::default();
    let many = u128::try_from(takt_domain::MAX_RECENT_COMMANDS).unwrap() + 1;
    for number in 0..many {
        let event = match number {
            0 => created("a"),
            _ => suspended("a", &number.to_string()),
        };
        let decided_at = u64::try_from(number).unwrap();
        let applied = state.apply(&batch(number, decided_at, vec![event]));
        assert_eq!(applied, ApplyOutcome::Applied(Revision(decided_at + 1)));
    }
    assert_eq!(state.command_revision(CommandId(Uuid::from_u128(0))), None);
    assert_eq!(
        state.command_revision(CommandId(Uuid::from_u128(1))),
        Some(Revision(2))
    );
}

fn named(name: &str) -> tenants::TenantFieldChanges {
    tenants::TenantFieldChanges {
        display_name: Some(name.to_owned()),
        ..tenants::TenantFieldChanges::default()
    }
}

fn labelled(labels: &[(&str, &str)]) -> tenants::TenantFieldChanges {
    let labels = labels.iter();
    tenants::TenantFieldChanges {
        labels: labels
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..tenants::TenantFieldChanges::default()
    }
}

fn update_or_create(create: bool, profile: tenants::TenantFieldChanges) -> tenants::Command {
    let tenant = id("a");
    if create {
        return tenants::Command::Create { tenant, profile };
    }
    tenants::Command::Update {
        tenant,
        change: profile,
        clear_labels: BTreeSet::new(),
        if_match: None,
    }
}

fn id(text: &str) -> TenantId {
    TenantId::new(text).unwrap()
}

fn tenant(text: &str) -> OverrideLayer {
    OverrideLayer::Tenant(id(text))
}

fn create(tenant: &str) -> Command {
    Command::Tenant(tenants::Command::create(id(tenant)))
}

fn suspend(tenant: &str, reason: &str) -> Command {
    Command::Tenant(tenants::Command::Suspend {
        tenant: id(tenant),
        reason: reason.into(),
        if_match: None,
    })
}

fn resume(tenant: &str) -> Command {
    Command::Tenant(tenants::Command::Resume {
        tenant: id(tenant),
        if_match: None,
    })
}

fn delete(tenant: &str) -> Command {
    delete_after(tenant, Duration::ZERO)
}

fn lease() -> jobs::Command {
    jobs::Command::Lease {
        worker: takt_domain::nodes::NodeName::new("worker").unwrap(),
        kinds: BTreeSet::new(),
        count: 1,
        ttl: Duration::from_secs(60),
    }
}

fn undelete(tenant: &str) -> Command {
    Command::Tenant(tenants::Command::Undelete {
        tenant: id(tenant),
        if_match: None,
    })
}

fn delete_after(tenant: &str, grace_period: Duration) -> Command {
    Command::Tenant(tenants::Command::Delete {
        tenant: id(tenant),
        grace_period,
        if_match: None,
    })
}

fn set(layer: OverrideLayer) -> Command {
    Command::Overrides(overrides::Command {
        layer,
        change: overrides::OverridesCommand::Change {
            set: BTreeMap::from([("ingestion.rate_limit_bytes".into(), "1MB".into())]),
            clear: BTreeSet::new(),
        },
        if_match: None,
    })
}

fn set_text(name: &str, value: &str) -> Command {
    Command::Overrides(overrides::Command {
        layer: OverrideLayer::Defaults,
        change: overrides::OverridesCommand::Change {
            set: BTreeMap::from([(name.into(), value.into())]),
            clear: BTreeSet::new(),
        },
        if_match: None,
    })
}

fn clear(name: &str) -> Command {
    Command::Overrides(overrides::Command {
        layer: OverrideLayer::Defaults,
        change: overrides::OverridesCommand::Change {
            set: BTreeMap::new(),
            clear: BTreeSet::from([name.into()]),
        },
        if_match: None,
    })
}

pub(crate) fn created(tenant: &str) -> Event {
    tenants::Event::Created {
        tenant: id(tenant),
        display_name: String::new(),
    }
    .into()
}

fn suspended(tenant: &str, reason: &str) -> Event {
    tenants::Event::Suspended {
        tenant: id(tenant),
        reason: reason.into(),
    }
    .into()
}

fn deleted(tenant: &str) -> Event {
    tenants::Event::Deleted { tenant: id(tenant) }.into()
}

fn was_set(layer: OverrideLayer) -> Event {
    overrides::Event::Set {
        layer,
        name: "ingestion.rate_limit_bytes".into(),
        value: "1000000".into(),
    }
    .into()
}

fn was_cleared(layer: OverrideLayer) -> Event {
    overrides::Event::Cleared {
        layer,
        name: "ingestion.rate_limit_bytes".into(),
    }
    .into()
}
