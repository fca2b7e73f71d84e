//! Lists all settings of a state, without versions and times. It shares no code with undo.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use takt_domain::ledger::chain::PostingContent;
use takt_domain::ledger::credit::CreditStatus;
use takt_domain::ledger::entry::EntryCause;
use takt_domain::ring::RingSettings;
use takt_domain::{OverrideLayer, State};

/// Values by keys such as `shop/limit/max_bytes_per_trace`.
pub(super) type Settings = BTreeMap<String, String>;

pub(super) fn changed_keys(before: &Settings, after: &Settings) -> BTreeSet<String> {
    let keys = before.keys().chain(after.keys());
    let changed = keys.filter(|key| before.get(*key) != after.get(*key));
    changed.cloned().collect()
}

pub(super) fn read_settings(state: &State) -> Settings {
    let mut settings = Settings::new();
    let mut add = |key: String, value: &dyn Debug| {
        settings.insert(key, format!("{value:?}"));
    };
    read_tenants(state, &mut add);
    read_scopes(state, &mut add);
    read_access(state, &mut add);
    read_billing(state, &mut add);

    for (kind, ring) in &state.ring.by_purpose {
        if ring.spec != RingSettings::default() {
            add(format!("ring/{kind}"), &ring.spec);
        }
    }
    settings
}

fn read_tenants(state: &State, add: &mut impl FnMut(String, &dyn Debug)) {
    for (id, tenant) in &state.tenants {
        add(format!("{id}/tenant/name"), &tenant.display_name);
        add(format!("{id}/tenant/status"), &tenant.status);
        add(format!("{id}/tenant/format"), &tenant.block_format);
        add(format!("{id}/tenant/cell"), &tenant.cell);
        for (key, value) in &tenant.labels {
            add(format!("{id}/tenant/label/{key}"), value);
        }
    }
    for (tenant, set) in state.policies.sets() {
        for spec in set.specs() {
            add(format!("{tenant}/policy/{}", spec.name), spec);
        }
    }
}

fn read_scopes(state: &State, add: &mut impl FnMut(String, &dyn Debug)) {
    let scope = |layer: &OverrideLayer| match layer {
        OverrideLayer::Defaults => "defaults".to_owned(),
        OverrideLayer::Tenant(tenant) => tenant.to_string(),
        OverrideLayer::UserConfigurable(tenant) => format!("own-{tenant}"),
    };
    for (layer, values) in &state.overrides {
        for (name, value) in values.public_fields() {
            add(format!("{}/limit/{name}", scope(layer)), &value);
        }
    }

    for (layer, set) in &state.rules {
        let scope = scope(layer);
        for (kind, list) in [("group", &set.groups), ("attribute", &set.attribute_rules)] {
            for (name, rule) in &list.by_name {
                let value = (&rule.definition, rule.set_by_lead);
                add(format!("{scope}/{kind}/{name}"), &value);
            }
        }
        for name in &set.inheritance.exemptions {
            add(format!("{scope}/exemption/{name}"), &true);
        }
        if set.inheritance.replaces_groups {
            add(format!("{scope}/replaces-groups"), &true);
        }
    }
}

fn read_access(state: &State, add: &mut impl FnMut(String, &dyn Debug)) {
    for (name, policy) in state.access.policies() {
        add(format!("access-policy/{name}"), &policy.spec);
    }
    for (name, issuer) in state.access.issuers() {
        add(format!("issuer/{name}"), &issuer.spec);
    }
    for (name, token) in state.access.tokens() {
        add(
            format!("token/{name}"),
            &(token.spec.id, &token.spec.policy),
        );
        if token.revoked.is_some() {
            add(format!("token/{name}/revoked"), &true);
        }
    }
}

fn read_billing(state: &State, add: &mut impl FnMut(String, &dyn Debug)) {
    for (name, card) in &state.ledger.cards {
        for (from, list) in &card.lists {
            add(format!("card/{name}/{from}"), &(card.currency, list));
        }
    }

    for (tenant, book) in &state.ledger.books {
        for (from, terms) in &book.terms {
            add(format!("{tenant}/terms/{from}"), terms);
        }
        for (id, credit) in &book.credits {
            if credit.status == CreditStatus::Active {
                add(format!("{tenant}/credit/{id}"), &credit.grant);
            }
        }
        for (id, commitment) in &book.commitments {
            add(format!("{tenant}/commitment/{id}"), &commitment.promise);
        }
        for (number, posting) in &book.entries {
            if let PostingContent::Entry(entry) = &posting.content
                && entry.cause == EntryCause::Adjusted
                && !book.reversed.contains_key(number)
            {
                add(format!("{tenant}/adjustment/{number}"), &entry.lines);
            }
        }
    }
}
