//! Tenants and their overrides.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_domain::{Command, OverrideLayer, State, overrides, tenants};
use takt_model::{Revision, TenantId};

use crate::plan::pick;

/// Number of tenants. It is small, so that the clients' commands conflict.
const TENANTS: u32 = 6;
const FIELDS: &[(&str, &[&str])] = &[
    ("ingestion.rate_limit_bytes", &["1000", "2000", "3000"]),
    ("global.max_bytes_per_trace", &["0", "500000"]),
    ("no.such.field", &["1"]),
];

pub(crate) fn random_tenant_id(rng: &mut SmallRng) -> TenantId {
    let number = rng.random_range(0..TENANTS);
    TenantId::new(&format!("t{number}")).expect("legal")
}

/// Returns no version, the known version, or a random one.
pub(crate) fn random_if_match(rng: &mut SmallRng, known: Option<Revision>) -> Option<Revision> {
    match rng.random_range(0..10) {
        0..5 => None,
        5..9 => known,
        _ => Some(Revision(rng.random_range(0..50))),
    }
}

pub(crate) fn tenant_command(rng: &mut SmallRng, known: &State) -> Command {
    let tenant = random_tenant_id(rng);
    let version = known.tenants.get(&tenant).map(|row| row.version);
    let if_match = random_if_match(rng, version);
    let profile = tenants::TenantFieldChanges {
        display_name: Some((*pick(rng, &["", "a", "b", "c"])).into()),
        ..tenants::TenantFieldChanges::default()
    };
    let command = match rng.random_range(0..14) {
        0..4 => tenants::Command::Create { tenant, profile },
        4..7 => tenants::Command::Update {
            tenant,
            change: profile,
            clear_labels: BTreeSet::new(),
            if_match,
        },
        7..9 => tenants::Command::Suspend {
            tenant,
            reason: "unpaid".into(),
            if_match,
        },
        9..11 => tenants::Command::Resume { tenant, if_match },
        11..13 => tenants::Command::Undelete { tenant, if_match },
        _ => tenants::Command::Delete {
            tenant,
            grace_period: std::time::Duration::ZERO,
            if_match,
        },
    };
    command.into()
}

pub(crate) fn overrides_command(rng: &mut SmallRng, known: &State) -> Command {
    let layer = if rng.random_bool(0.2) {
        OverrideLayer::Defaults
    } else {
        OverrideLayer::Tenant(random_tenant_id(rng))
    };
    let version = known.overrides.get(&layer).map(|values| values.version);
    let (name, values) = pick(rng, FIELDS);
    let mut set = BTreeMap::new();
    let mut clear = BTreeSet::new();
    if rng.random_bool(0.7) {
        set.insert((*name).to_owned(), (*pick(rng, values)).to_owned());
    } else {
        clear.insert((*name).to_owned());
    }
    let if_match = random_if_match(rng, version);
    overrides::Command {
        layer,
        change: overrides::OverridesCommand::Change { set, clear },
        if_match,
    }
    .into()
}
