//! Tests the secret with which attribute rules hash values, and how stored rules are read.

use std::collections::{BTreeMap, BTreeSet};

use takt_domain::overrides::{self, LayerOverrides, OverridesCommand};
use takt_domain::{CommandError, Event, OverrideLayer, State};
use takt_model::attribute_rules::{HASH_SECRET_FIELD, RULES_FIELD};
use takt_model::{Limits, Revision, TenantId};

use crate::rules::given::given;
use crate::rules::tenants::created;

const MASK: &str = r#"[{"name":"a","action":"mask","keys":["a"]}]"#;
const HASH: &str = r#"[{"name":"b","action":"hash","keys":["b"]}]"#;

fn shop() -> OverrideLayer {
    OverrideLayer::Tenant(TenantId::new("shop").unwrap())
}

fn stored(layer: OverrideLayer, name: &str, value: &str) -> Event {
    Event::Override(overrides::Event::Set {
        layer,
        name: name.to_owned(),
        value: value.to_owned(),
    })
}

fn command(change: OverridesCommand) -> overrides::Command {
    overrides::Command {
        layer: shop(),
        change: OverridesCommand::WithHashSecret {
            change: Box::new(change),
            secret: "new".into(),
        },
        if_match: None,
    }
}

fn set(name: &str, value: &str) -> overrides::Command {
    command(OverridesCommand::Change {
        set: [(name.to_owned(), value.to_owned())].into(),
        clear: BTreeSet::new(),
    })
}

fn roll_back_to(rules: &str) -> overrides::Command {
    command(OverridesCommand::RollBack {
        fields: [(RULES_FIELD.to_owned(), rules.to_owned())].into(),
        to: Revision(1),
    })
}

#[test]
fn the_first_rule_that_hashes_creates_the_secret() {
    given([created("shop")])
        .when(set(RULES_FIELD, MASK))
        .then([stored(shop(), RULES_FIELD, MASK)]);
    given([created("shop")]).when(set(RULES_FIELD, HASH)).then([
        stored(shop(), RULES_FIELD, HASH),
        stored(shop(), HASH_SECRET_FIELD, "new"),
    ]);

    for layer in [shop(), OverrideLayer::Defaults] {
        given([created("shop"), stored(layer, HASH_SECRET_FIELD, "old")])
            .when(set(RULES_FIELD, HASH))
            .then([stored(shop(), RULES_FIELD, HASH)]);
    }
}

#[test]
fn no_command_changes_the_secret() {
    let with_secret = || given([created("shop"), stored(shop(), HASH_SECRET_FIELD, "old")]);
    let replace = command(OverridesCommand::Replace {
        fields: BTreeMap::new(),
    });
    for command in [replace, roll_back_to(HASH)] {
        let state = with_secret().when(command).after();
        let secret = state.overrides[&shop()].fields.get(HASH_SECRET_FIELD);
        assert_eq!(secret, Some("old"));
    }

    let clear = command(OverridesCommand::Change {
        set: BTreeMap::new(),
        clear: [HASH_SECRET_FIELD.to_owned()].into(),
    });
    for command in [clear, set(HASH_SECRET_FIELD, "chosen")] {
        let error = with_secret().when(command).refusal();
        assert!(matches!(error, CommandError::OverrideUnknown(_)), "{error}");
    }
}

#[test]
fn default_rules_are_parsed_once_for_all_tenants() {
    let mut state = State::default();
    let rules = r#"[{"name":"a","action":"mask","pattern":"pin=[0-9]+"}]"#;
    let defaults = LayerOverrides {
        fields: BTreeMap::from([(RULES_FIELD.to_owned(), rules.to_owned())]).into(),
        version: Revision(1),
    };
    state
        .overrides
        .insert(OverrideLayer::Defaults, defaults.into());

    let [shop, bank] = ["shop", "bank"].map(|name| {
        let tenant = TenantId::new(name).unwrap();
        overrides::effective_limits(&state, &Limits::default(), &tenant).attribute_rules
    });
    assert_eq!(shop.to_string(), rules);
    assert!(std::ptr::eq(shop.as_slice(), bank.as_slice()));
}
