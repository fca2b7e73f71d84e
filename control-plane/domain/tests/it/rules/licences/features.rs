//! A licence withholds only new configuration of the features that it does not list.

use takt_domain::access::{self, IssuerSpec, Name, PolicySpec};
use takt_domain::licences::{self, Feature, LicenceError};
use takt_domain::overrides::{self, OverridesCommand};
use takt_domain::policies::{self, DesiredPolicy, PolicyRef, Spec};
use takt_domain::rules::{self, RuleType, RulesCommand};
use takt_domain::{Command, CommandContext, Event, OverrideLayer, State, decide, tenants};
use takt_model::TenantId;

use super::{add, apply, day, later, licence, revocations, revoke};
use crate::rules::access::{issuer, reader};
use crate::rules::given::ASKED;
use crate::rules::policies::always;

/// The first day after the grace period of the test licences.
const EXPIRED: u64 = 70;

#[test]
fn each_feature_needs_a_licence_that_lists_it() {
    for granted in Feature::ALL {
        let state = licensed(with_tenants(), &[granted.name()]);
        for feature in Feature::ALL {
            let expected = (feature != granted).then_some(LicenceError::FeatureMissing(feature));
            assert_eq!(rejection(&state, 1, new_use(feature)), expected);
        }
    }
}

#[test]
fn no_licence_and_licences_without_features_withhold_nothing() {
    let remove = licences::Command::Remove {
        id: "l".into(),
        reason: String::new(),
        if_match: None,
    };
    let removed = run(licensed(with_tenants(), &["support"]), remove);
    for state in [with_tenants(), licensed(with_tenants(), &[]), removed] {
        for feature in Feature::ALL {
            assert_eq!(rejection(&state, 1, new_use(feature)), None);
        }
    }
}

#[test]
fn the_features_of_several_licences_add_up() {
    let state = licensed(with_tenants(), &["rules"]);
    let state = run(state, add(licence("m", r#","features":["oidc"]"#)));
    let state = run(state, add(licence("n", r#","limits":{"tenants":9}"#)));
    let allowed = Feature::ALL.map(|feature| rejection(&state, 1, new_use(feature)).is_none());
    assert_eq!(allowed, [false, true, true, false]);
}

#[test]
fn features_end_with_the_grace_period_or_a_revocation() {
    let state = licensed(with_tenants(), &Feature::ALL.map(Feature::name));
    let list = revocations("root-b", 1, r#","licences":["l"]"#);
    let revoked = run(state.clone(), revoke(list));
    for feature in Feature::ALL {
        assert_eq!(rejection(&state, EXPIRED - 1, new_use(feature)), None);
        let expected = Some(match feature {
            Feature::Sampling => LicenceError::Degraded,
            Feature::Rules | Feature::Oidc | Feature::Lbac => LicenceError::FeatureExpired(feature),
        });
        assert_eq!(rejection(&state, EXPIRED, new_use(feature)), expected);
        assert_eq!(rejection(&revoked, 1, new_use(feature)), expected);
    }
}

#[test]
fn existing_configuration_can_be_edited_reduced_and_removed() {
    let state = licensed(with_every_feature(), &["support"]);
    let own_layer = OverrideLayer::UserConfigurable(tenant("a"));
    let mut edited_selectors = reader();
    edited_selectors.realms[0].deny = edited_selectors.realms[0].allow.clone();
    let commands = [
        update_sampling(Spec {
            description: "edited".into(),
            ..always("all")
        }),
        update_sampling(shadow_policy()),
        replace_sampling(Vec::new()),
        set_rules(layer("a"), &["Renamed", "Slow"]),
        set_rules(layer("a"), &["Slow"]),
        // The tenant replaces the two rules that it inherits.
        set_rules(own_layer, &["Mine", "Slow"]),
        set_rules(layer("a"), &[]),
        update_issuer(IssuerSpec {
            jwks_url: "https://accounts.example/new-keys".into(),
            ..issuer()
        }),
        update_issuer(inactive_issuer()),
        Command::Access(access::Command::DeleteIssuer {
            name: name(),
            if_match: None,
        }),
        update_access_policy(edited_selectors),
        update_access_policy(without_selectors()),
        Command::Access(access::Command::DeletePolicy {
            name: name(),
            if_match: None,
        }),
    ];
    for command in commands {
        for days in [1, EXPIRED] {
            let rejected = rejection(&state, days, command.clone());
            assert_eq!(rejected, None, "day {days}: {command:?}");
        }
    }
}

#[test]
fn an_update_cannot_add_or_enable_a_missing_feature() {
    let disable = [
        update_sampling(shadow_policy()),
        update_issuer(inactive_issuer()),
        update_access_policy(without_selectors()),
    ];
    let state = licensed(with_every_feature(), &["support"]);
    let state = disable.into_iter().fold(state, run);
    let another_group = RulesCommand::Create {
        rule_type: RuleType::Group,
        definition: group(&["C"]).replace("shop", "other"),
    };
    for (feature, command) in [
        (Feature::Sampling, update_sampling(always("all"))),
        (Feature::Sampling, replace_sampling(vec![always("other")])),
        (Feature::Rules, set_rules(layer("a"), &["A", "B", "C"])),
        (Feature::Rules, change_rules(layer("a"), another_group)),
        // The rules of one tenant do not entitle other tenants.
        (Feature::Rules, set_rules(layer("b"), &["A"])),
        (Feature::Rules, set_rules(OverrideLayer::Defaults, &["A"])),
        (Feature::Oidc, update_issuer(issuer())),
        (Feature::Lbac, update_access_policy(reader())),
    ] {
        let expected = Some(LicenceError::FeatureMissing(feature));
        assert_eq!(rejection(&state, 1, command), expected);
    }
}

#[test]
fn other_configuration_needs_no_feature() {
    let state = licensed(with_tenants(), &["support"]);
    let limit = OverridesCommand::Replace {
        fields: [("ingestion.rate_limit_bytes".into(), "1MB".into())].into(),
    };
    let access_policy = Command::Access(access::Command::CreatePolicy {
        name: name(),
        spec: without_selectors(),
    });
    for command in [change_overrides(layer("a"), limit), access_policy] {
        assert_eq!(rejection(&state, 1, command.clone()), None);
        assert_eq!(rejection(&state, EXPIRED, command), None);
    }
}

#[test]
fn a_log_that_uses_unlicensed_features_is_replayed_in_full() {
    let mut state = licensed(with_tenants(), &["support"]);
    for (number, feature) in (900..).zip(Feature::ALL) {
        let events = events(&with_tenants(), 1, new_use(feature)).unwrap();
        apply(&mut state, number, events);
    }
    assert_eq!(
        state
            .policies
            .for_tenant(&tenant("a"))
            .unwrap()
            .policies
            .len(),
        1
    );
    assert_eq!(state.rules[&layer("a")].groups.by_name.len(), 1);
    assert_eq!(*state.access.issuers()[&name()].spec, issuer());
    assert_eq!(*state.access.policies()[&name()].spec, reader());
}

#[test]
fn errors_name_the_feature_and_the_remedy() {
    let missing = LicenceError::FeatureMissing(Feature::Oidc);
    assert_eq!(missing.details().reason, "LICENCE_LIMIT_PASSED");
    assert_eq!(
        missing.to_string(),
        "your licences do not include OIDC issuers (feature `oidc`), so you cannot add or enable them; \
         existing ones keep working. Add a licence that includes this feature"
    );
    let expired = LicenceError::FeatureExpired(Feature::Oidc);
    assert_eq!(expired.details().reason, "LICENCE_DEGRADED");
    assert_eq!(
        expired.to_string(),
        "all licences are expired or revoked, so OIDC issuers (feature `oidc`) cannot be added or enabled; \
         existing ones keep working. Add a licence, or remove them to use the open edition"
    );
}

fn events(
    state: &State,
    days: u64,
    command: Command,
) -> Result<Vec<Event>, takt_domain::CommandError> {
    let facts = CommandContext {
        at: day(days),
        command: ASKED,
    };
    decide(&later(state, days), &command, &facts)
}

/// Returns the licence error that a command gets on the given day, or `None` if the command changes something.
fn rejection(state: &State, days: u64, command: Command) -> Option<LicenceError> {
    match events(state, days, command) {
        Ok(events) => {
            assert!(!events.is_empty(), "the command has no effect");
            None
        }
        Err(takt_domain::CommandError::Licence(rejection)) => Some(rejection),
        Err(other) => unreachable!("{other}"),
    }
}

/// Returns the state after a command that must succeed.
fn run(mut state: State, command: impl Into<Command>) -> State {
    let events = events(&state, 1, command.into()).unwrap();
    let id = u128::from(state.revision.0);
    apply(&mut state, id, events);
    state
}

fn with_tenants() -> State {
    let commands = ["a", "b"].map(|id| tenants::Command::create(tenant(id)));
    commands.into_iter().fold(State::default(), run)
}

fn with_every_feature() -> State {
    let commands = Feature::ALL.map(new_use);
    commands.into_iter().fold(with_tenants(), run)
}

fn licensed(state: State, features: &[&str]) -> State {
    let claim = format!(r#","features":{features:?}"#);
    run(state, add(licence("l", &claim)))
}

/// Returns a command that creates the first configuration of a feature.
fn new_use(feature: Feature) -> Command {
    match feature {
        Feature::Sampling => Command::Policy(policies::Command::Create {
            tenant: tenant("a"),
            spec: Box::new(always("all")),
            if_match: None,
        }),
        Feature::Rules => set_rules(layer("a"), &["Errors", "Slow"]),
        Feature::Oidc => Command::Access(access::Command::CreateIssuer {
            name: name(),
            spec: issuer(),
        }),
        Feature::Lbac => Command::Access(access::Command::CreatePolicy {
            name: name(),
            spec: reader(),
        }),
    }
}

fn tenant(id: &str) -> TenantId {
    TenantId::new(id).unwrap()
}

fn layer(id: &str) -> OverrideLayer {
    OverrideLayer::Tenant(tenant(id))
}

fn name() -> Name {
    Name::new("corp").unwrap()
}

fn shadow_policy() -> Spec {
    Spec {
        shadow: true,
        ..always("all")
    }
}

fn update_sampling(spec: Spec) -> Command {
    Command::Policy(policies::Command::Update {
        tenant: tenant("a"),
        policy: PolicyRef::Name("all".into()),
        spec: Box::new(spec),
        if_match: None,
    })
}

fn replace_sampling(specs: Vec<Spec>) -> Command {
    let wanted = specs
        .into_iter()
        .map(|spec| DesiredPolicy { policy: None, spec });
    Command::Policy(policies::Command::Replace {
        tenant: tenant("a"),
        desired: wanted.collect(),
        if_match: None,
    })
}

fn group(alerts: &[&str]) -> String {
    let rule = |alert| serde_json::json!({ "alert": alert, "expr": "{ } | rate() > 1" });
    let rules: Vec<_> = alerts.iter().map(rule).collect();
    serde_json::json!({ "name": "shop", "rules": rules }).to_string()
}

fn set_rules(layer: OverrideLayer, alerts: &[&str]) -> Command {
    let change = RulesCommand::ReplaceGroups {
        definitions: vec![group(alerts)],
        inherit: false,
    };
    change_rules(layer, change)
}

fn change_rules(layer: OverrideLayer, change: RulesCommand) -> Command {
    Command::Rules(rules::Command {
        layer,
        change,
        if_match: None,
        by_lead: false,
        configured: Vec::new(),
        hash_secret: "secret".into(),
    })
}

fn change_overrides(layer: OverrideLayer, command: OverridesCommand) -> Command {
    Command::Overrides(overrides::Command {
        layer,
        change: command,
        if_match: None,
    })
}

fn inactive_issuer() -> IssuerSpec {
    IssuerSpec {
        inactive: true,
        ..issuer()
    }
}

fn update_issuer(spec: IssuerSpec) -> Command {
    Command::Access(access::Command::UpdateIssuer {
        name: name(),
        spec,
        if_match: None,
    })
}

fn without_selectors() -> PolicySpec {
    let mut spec = reader();
    spec.realms[0].allow.clear();
    spec
}

fn update_access_policy(spec: PolicySpec) -> Command {
    Command::Access(access::Command::UpdatePolicy {
        name: name(),
        spec,
        if_match: None,
    })
}
