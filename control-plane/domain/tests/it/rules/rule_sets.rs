//! Tests rule groups and attribute rules as resources.

mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use takt_domain::overrides::{self, OverridesCommand};
use takt_domain::rules::{
    self, RuleType, RulesCommand, effective_rules, harmful_effects, rule_set,
};
use takt_domain::{
    Command, CommandContext, CommandError, Event, OverrideLayer, State, decide, invariants, tenants,
};
use takt_model::attribute_rules::{HASH_SECRET_FIELD, MAX_RULES};
use takt_model::{Limits, Revision, TenantId, UnixNano};

use crate::rules::given::{ASKED, batch};
use crate::rules::tenants::created;

const EMAIL: &str = r#"{"name":"email","action":"mask","detect":"email"}"#;
const WEAK_EMAIL: &str =
    r#"{"name":"email","action":"mask","except_keys":["to"],"detect":"email"}"#;
const CARD: &str = r#"{"name":"card","action":"mask","detect":"card"}"#;
const BODIES: &str = r#"{"name":"bodies","action":"drop","keys":["body"]}"#;
const USERS: &str = r#"{"name":"users","action":"hash","keys":["user"]}"#;

/// A control plane, with the rules of its configuration in `base`.
#[derive(Clone, Default)]
struct Installation {
    state: State,
    base: Limits,
}

impl Installation {
    fn with_tenants(names: &[&str]) -> Self {
        let mut new = Self::default();
        new.apply(names.iter().map(|name| created(name)).collect());
        new
    }

    fn apply(&mut self, events: Vec<Event>) {
        let revision = self.state.revision.0;
        self.state.apply(&batch(revision.into(), revision, events));
        invariants::check(&self.state).unwrap();
    }

    fn run(&mut self, command: impl Into<Command>) -> Result<Vec<Event>, CommandError> {
        let context = CommandContext {
            at: UnixNano(1),
            command: ASKED,
        };
        let events = decide(&self.state, &command.into(), &context)?;
        self.apply(events.clone());
        Ok(events)
    }

    fn command(&self, layer: OverrideLayer, change: RulesCommand) -> rules::Command {
        rules::Command {
            layer,
            change,
            if_match: None,
            by_lead: false,
            configured: self.base.attribute_rules.to_vec(),
            hash_secret: "new".into(),
        }
    }

    /// Makes a change as an operator, and returns its events.
    fn change(&mut self, layer: OverrideLayer, change: RulesCommand) -> Vec<Event> {
        self.run(self.command(layer, change)).unwrap()
    }

    /// Makes a change as the lead of `shop`, and returns the reason code if it is rejected.
    fn change_as_lead(&mut self, change: RulesCommand) -> Option<&'static str> {
        let mut command = self.command(layer("shop"), change);
        command.by_lead = true;
        self.run(command).err().map(|error| error.details().reason)
    }

    fn rejection(&mut self, command: impl Into<Command>) -> &'static str {
        self.run(command).unwrap_err().details().reason
    }

    /// Returns the definitions that apply to a tenant.
    fn effective(&self, tenant: &str, rule_type: RuleType) -> BTreeSet<String> {
        let rules = effective_rules(&self.state, &self.base, Some(&id(tenant)), rule_type);
        rules
            .iter()
            .map(|it| it.rule.definition.to_string())
            .collect()
    }

    fn masking(&self, tenant: &str) -> BTreeSet<String> {
        self.effective(tenant, RuleType::Attribute)
    }

    fn groups(&self, tenant: &str) -> BTreeSet<String> {
        self.effective(tenant, RuleType::Group)
    }
}

fn id(tenant: &str) -> TenantId {
    TenantId::new(tenant).unwrap()
}

fn layer(tenant: &str) -> OverrideLayer {
    OverrideLayer::Tenant(id(tenant))
}

fn set_of(definitions: &[&str]) -> BTreeSet<String> {
    definitions.iter().map(|it| (*it).to_owned()).collect()
}

fn group(name: &str, alert: &str) -> String {
    format!(r#"{{"name":"{name}","rules":[{{"alert":"{alert}","expr":"{{ }} | rate() > 1"}}]}}"#)
}

fn create(rule_type: RuleType, definition: &str) -> RulesCommand {
    let definition = definition.to_owned();
    RulesCommand::Create {
        rule_type,
        definition,
    }
}

fn update(rule_type: RuleType, definition: &str) -> RulesCommand {
    let definition = definition.to_owned();
    RulesCommand::Update {
        rule_type,
        definition,
    }
}

fn delete(rule_type: RuleType, name: &str) -> RulesCommand {
    let name = name.to_owned();
    RulesCommand::Delete { rule_type, name }
}

fn replace_masking(definitions: &[&str]) -> RulesCommand {
    let definitions = set_of(definitions).into_iter().collect();
    RulesCommand::ReplaceAttributeRules { definitions }
}

fn replace_groups(definitions: &[&str], inherit: bool) -> RulesCommand {
    let definitions = set_of(definitions).into_iter().collect();
    RulesCommand::ReplaceGroups {
        definitions,
        inherit,
    }
}

fn exempt(name: &str) -> RulesCommand {
    RulesCommand::Exempt { name: name.into() }
}

fn change_limits(layer: OverrideLayer, change: OverridesCommand) -> overrides::Command {
    overrides::Command {
        layer,
        change,
        if_match: None,
    }
}

/// Returns a replacement and a rollback, which would both remove every override.
fn commands_that_clear_limits() -> [OverridesCommand; 2] {
    let (fields, to) = (BTreeMap::new, Revision(1));
    [
        OverridesCommand::Replace { fields: fields() },
        OverridesCommand::RollBack {
            fields: fields(),
            to,
        },
    ]
}

#[test]
fn no_command_about_limits_changes_the_rules_or_the_secret() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(layer("shop"), create(RuleType::Attribute, USERS));
    takt.change(layer("shop"), create(RuleType::Group, &group("g", "A")));
    let before = takt.state.clone();

    for change in commands_that_clear_limits() {
        assert_eq!(
            takt.run(change_limits(layer("shop"), change)),
            Ok(Vec::new())
        );
    }
    for (name, reason) in [
        ("rules.groups", "OVERRIDE_MOVED"),
        ("ingestion.attribute_rules", "OVERRIDE_MOVED"),
        (HASH_SECRET_FIELD, "OVERRIDE_UNKNOWN"),
    ] {
        let fields = BTreeMap::from([(name.to_owned(), "[]".to_owned())]);
        for change in [
            OverridesCommand::Change {
                set: fields.clone(),
                clear: BTreeSet::new(),
            },
            OverridesCommand::Change {
                set: BTreeMap::new(),
                clear: set_of(&[name]),
            },
            OverridesCommand::Replace { fields },
        ] {
            assert_eq!(takt.rejection(change_limits(layer("shop"), change)), reason);
        }
    }
    assert_eq!(takt.state, before);
}

#[test]
fn the_error_for_an_old_override_names_the_new_command() {
    let mut takt = Installation::default();
    for (name, command) in [
        ("rules.groups", "`takt ctl rules`"),
        ("ingestion.attribute_rules", "`takt ctl attribute-rules`"),
    ] {
        let fields = [(name.to_owned(), "[]".to_owned())].into();
        let change = OverridesCommand::Replace { fields };
        let error = takt.run(change_limits(OverrideLayer::Defaults, change));
        assert!(error.unwrap_err().to_string().contains(command));
    }
}

#[test]
fn each_group_has_a_version_of_its_own() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(
        layer("shop"),
        replace_groups(&[&group("a", "A"), &group("b", "B")], true),
    );
    let read = rule_set(&takt.state, &layer("shop"));
    let as_read = |takt: &Installation, name: &str, alert: &str| rules::Command {
        if_match: Some(read.groups.by_name[name].version),
        ..takt.command(layer("shop"), update(RuleType::Group, &group(name, alert)))
    };

    takt.run(as_read(&takt, "a", "C")).unwrap();
    takt.run(as_read(&takt, "b", "D")).unwrap();
    assert_eq!(takt.rejection(as_read(&takt, "a", "E")), "VERSION_MISMATCH");

    let mut replace = takt.command(layer("shop"), replace_groups(&[], true));
    replace.if_match = Some(read.groups.version);
    assert_eq!(takt.rejection(replace), "VERSION_MISMATCH");
    assert_eq!(
        takt.groups("shop"),
        set_of(&[&group("a", "C"), &group("b", "D")])
    );
}

#[test]
fn creating_replaces_nothing_and_invalid_rules_are_rejected() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(layer("shop"), create(RuleType::Attribute, EMAIL));
    let two_rules = format!("{CARD},{BODIES}");
    let unknown_field = r#"{"name":"a","action":"drop","keys":["span:title"]}"#;
    let bad_pattern = r#"{"name":"a","action":"mask","pattern":"("}"#;

    for (change, reason) in [
        (create(RuleType::Attribute, WEAK_EMAIL), "RULE_EXISTS"),
        (update(RuleType::Attribute, CARD), "RULE_UNKNOWN"),
        (delete(RuleType::Group, "email"), "RULE_UNKNOWN"),
        (exempt("email"), "RULE_UNKNOWN"),
        (create(RuleType::Group, CARD), "RULE_INVALID"),
        (create(RuleType::Attribute, &two_rules), "RULE_INVALID"),
        (create(RuleType::Attribute, unknown_field), "RULE_INVALID"),
        (create(RuleType::Attribute, bad_pattern), "RULE_INVALID"),
        (replace_masking(&[EMAIL, WEAK_EMAIL]), "RULE_INVALID"),
    ] {
        assert_eq!(takt.rejection(takt.command(layer("shop"), change)), reason);
    }
    let own = OverrideLayer::UserConfigurable(id("shop"));
    let command = takt.command(own, create(RuleType::Attribute, CARD));
    assert_eq!(takt.rejection(command), "RULE_INVALID");

    let reordered = r#"{ "detect": "email", "action": "mask", "name": "email" }"#;
    assert_eq!(
        takt.change(layer("shop"), replace_masking(&[reordered])),
        []
    );
}

#[test]
fn a_scope_and_the_defaults_have_a_limited_number_of_rules() {
    let mut takt = Installation::with_tenants(&["shop"]);
    let rule = |number: usize| EMAIL.replacen("email", &format!("rule-{number}"), 1);
    let definitions: Vec<String> = (0..MAX_RULES).map(rule).collect();
    let fill = RulesCommand::ReplaceAttributeRules { definitions };
    takt.change(layer("shop"), fill.clone());
    let one_more = takt.command(layer("shop"), create(RuleType::Attribute, CARD));
    assert_eq!(takt.rejection(one_more), "RULE_INVALID");

    takt.base.attribute_rules = format!("[{CARD}]").parse().unwrap();
    let command = takt.command(OverrideLayer::Defaults, fill);
    assert_eq!(takt.rejection(command), "RULE_INVALID");
}

#[test]
fn default_masking_applies_beside_a_tenants_own_unless_it_is_exempt() {
    let mut takt = Installation::with_tenants(&["shop", "books"]);
    takt.base.attribute_rules = format!("[{CARD}]").parse().unwrap();
    takt.change(layer("shop"), replace_masking(&[BODIES, WEAK_EMAIL]));
    takt.change(OverrideLayer::Defaults, create(RuleType::Attribute, EMAIL));
    assert_eq!(
        takt.masking("shop"),
        set_of(&[CARD, EMAIL, BODIES, WEAK_EMAIL])
    );

    takt.change(layer("shop"), exempt("email"));
    takt.change(OverrideLayer::Defaults, exempt("card"));
    assert_eq!(takt.masking("shop"), set_of(&[BODIES, WEAK_EMAIL]));
    assert_eq!(takt.masking("books"), set_of(&[EMAIL]));

    let name = "email".to_owned();
    takt.change(layer("shop"), RulesCommand::EndExemption { name });
    assert!(takt.masking("shop").contains(EMAIL));
}

#[test]
fn only_replacing_the_list_stops_the_inherited_groups() {
    let mut takt = Installation::with_tenants(&["shop"]);
    let [slow, errors, own_errors] =
        [("slow", "A"), ("errors", "B"), ("errors", "C")].map(|(name, alert)| group(name, alert));
    takt.change(
        OverrideLayer::Defaults,
        replace_groups(&[&slow, &errors], false),
    );

    takt.change(layer("shop"), create(RuleType::Group, &own_errors));
    assert_eq!(takt.groups("shop"), set_of(&[&slow, &own_errors]));
    takt.change(layer("shop"), replace_groups(&[], false));
    assert_eq!(takt.groups("shop"), set_of(&[]));
    takt.change(layer("shop"), replace_groups(&[], true));
    assert_eq!(takt.groups("shop"), set_of(&[&slow, &errors]));
}

#[test]
fn a_lead_changes_only_the_rules_that_a_lead_has_set() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(OverrideLayer::Defaults, create(RuleType::Attribute, CARD));
    takt.change(layer("shop"), create(RuleType::Attribute, EMAIL));

    for change in [
        delete(RuleType::Attribute, "email"),
        update(RuleType::Attribute, WEAK_EMAIL),
        replace_masking(&[WEAK_EMAIL]),
        replace_masking(&[]),
        exempt("card"),
    ] {
        assert_eq!(takt.change_as_lead(change), Some("RULE_PROTECTED"));
    }
    for change in [
        replace_masking(&[EMAIL, BODIES]),
        delete(RuleType::Attribute, "bodies"),
        create(RuleType::Attribute, BODIES),
    ] {
        assert_eq!(takt.change_as_lead(change), None);
    }

    takt.change(layer("shop"), update(RuleType::Attribute, BODIES));
    let rejected = takt.change_as_lead(delete(RuleType::Attribute, "bodies"));
    assert_eq!(rejected, Some("RULE_PROTECTED"));
}

#[test]
fn the_first_rule_that_hashes_creates_the_secret() {
    let secrets = |takt: &Installation| {
        let layers = takt.state.overrides.values();
        layers
            .filter(|it| it.fields.contains_key(HASH_SECRET_FIELD))
            .count()
    };
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(layer("shop"), create(RuleType::Attribute, EMAIL));
    assert_eq!(secrets(&takt), 0);

    for first in [layer("shop"), OverrideLayer::Defaults] {
        let mut takt = takt.clone();
        takt.change(first.clone(), create(RuleType::Attribute, USERS));
        let secret = takt.state.overrides[&first].fields.get(HASH_SECRET_FIELD);
        assert_eq!(secret, Some("new"));

        let second = create(RuleType::Attribute, &USERS.replace("users", "more"));
        assert_eq!(takt.change(layer("shop"), second).len(), 1);
        assert_eq!(secrets(&takt), 1);
    }
}

#[test]
fn a_preview_names_the_alerts_that_stop_and_the_values_that_are_no_longer_masked() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.change(
        OverrideLayer::Defaults,
        create(RuleType::Group, &group("a", "Errors")),
    );
    takt.change(OverrideLayer::Defaults, create(RuleType::Attribute, EMAIL));
    let effects = |change| {
        let mut after = takt.clone();
        after.change(layer("shop"), change);
        harmful_effects(&takt.state, &after.state, &takt.base, Some(&id("shop")))
    };

    assert_eq!(
        effects(replace_groups(&[], false)),
        ["Alerts that stop, and resolve if they are firing: `Errors`."]
    );
    assert_eq!(
        effects(exempt("email")),
        ["Values are no longer masked by rule `email`. It was: Mask e-mail addresses everywhere."]
    );
    // An alert keeps its state in another group.
    assert!(effects(replace_groups(&[&group("b", "Errors")], false)).is_empty());
    assert!(effects(create(RuleType::Attribute, WEAK_EMAIL)).is_empty());
}

#[test]
fn a_deleted_tenant_keeps_its_rules_until_it_is_purged() {
    let mut takt = Installation::with_tenants(&["shop"]);
    let own = OverrideLayer::UserConfigurable(id("shop"));
    takt.change(own, create(RuleType::Group, &group("a", "A")));
    takt.change(layer("shop"), create(RuleType::Attribute, EMAIL));

    let deletion = tenants::Command::Delete {
        tenant: id("shop"),
        grace_period: Duration::ZERO,
        if_match: None,
    };
    takt.run(deletion).unwrap();
    assert_eq!(takt.masking("shop"), set_of(&[EMAIL]));

    let purge = tenants::Command::RecordPurge {
        tenant: id("shop"),
        step: tenants::PurgeReport::Finished,
    };
    takt.run(purge).unwrap();
    assert!(takt.state.rules.is_empty());
}
