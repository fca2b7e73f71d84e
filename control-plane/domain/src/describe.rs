//! Human-readable descriptions of events, shared by the console, the command line and the audit trail.
//!
//! A description states the result of the event, so it suits both a dry run and the history.
//!
//! Most events declare their description in a `#[display]` attribute. This module has the helpers for those
//! attributes, and the descriptions that need more than a format string.

mod billing;
mod limits;
mod rules;

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use chrono::DateTime;
use takt_control_stored::PolicyField;
use takt_model::attribute_rules::RULES_FIELD;
use takt_model::{TenantId, UnixNano};

use crate::jobs::{JobParams, NewJob};
use crate::ledger::{Currency, chain};
use crate::licences::LicenceStatus;
use crate::{OverrideLayer, access, licences, nodes, overrides, ring};
pub(crate) use billing::{describe_prices, describe_terms};
pub(crate) use limits::{describe_attribute_rule, format_duration};
use limits::{describe_attribute_rules, format_limit};

/// Maximum number of names in one warning.
const MAX_NAMES: usize = 10;

/// Displays a reason as `: reason`, or nothing if it is empty.
pub(crate) struct DisplayReasonSuffix<'a>(pub(crate) &'a str);

impl Display for DisplayReasonSuffix<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            "" => Ok(()),
            reason => write!(f, ": {reason}"),
        }
    }
}

/// Displays an amount in millionths of a currency unit as money, without rounding and with at least the currency's
/// decimal places.
pub(crate) struct Money(pub(crate) Currency, pub(crate) i64);

impl Display for Money {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self(currency, amount) = self;
        let sign = if *amount < 0 { "-" } else { "" };
        write!(
            f,
            "{currency} {sign}{}",
            format_amount(amount.unsigned_abs(), currency.decimal_places())
        )
    }
}

fn format_amount(millionths: u64, min_places: usize) -> String {
    let digits = format!("{:06}", millionths % 1_000_000);
    let fraction = digits.trim_end_matches('0');
    let whole = format_thousands(millionths / 1_000_000);
    let text = format!("{whole}.{fraction:0<min_places$}");
    text.trim_end_matches('.').to_owned()
}

/// Formats a number with commas as thousands separators.
fn format_thousands(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", format_thousands(thousands), number % 1000),
    }
}

fn format_time(time: UnixNano) -> String {
    let time = DateTime::from_timestamp_nanos(i64::try_from(time.0).unwrap_or(i64::MAX));
    time.format("%Y-%m-%d at %H:%M UTC").to_string()
}

fn join_with_commas<T: Display>(all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(", ")
}

/// Returns a sentence of `title` and the first of `names`, or `None` if there are none.
#[must_use]
pub fn list_names(title: &str, names: &[impl Display]) -> Option<String> {
    let shown = join_with_commas(names.iter().take(MAX_NAMES));
    match names.len() {
        0 => None,
        1..=MAX_NAMES => Some(format!("{title}: {shown}.")),
        count => Some(format!("{title}: {shown} and {} more.", count - MAX_NAMES)),
    }
}

impl Display for overrides::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set { layer, name, value } if name == RULES_FIELD => {
                let owner = layer.tenant().map_or("all tenants", TenantId::as_str);
                let rules = describe_attribute_rules(value);
                write!(f, "Attribute rules for {owner}: {rules}")
            }
            Self::Set { layer, name, value } => {
                write!(f, "{name} is {} for ", format_limit(name, value))?;
                match layer {
                    OverrideLayer::Defaults => write!(f, "all tenants"),
                    OverrideLayer::Tenant(tenant) => write!(f, "{tenant}"),
                    OverrideLayer::UserConfigurable(tenant) => {
                        write!(f, "{tenant} (set by the tenant)")
                    }
                }
            }
            Self::Cleared { layer, name } => match layer {
                OverrideLayer::Defaults => {
                    write!(
                        f,
                        "The default override {name} is deleted, so the configured value applies"
                    )
                }
                OverrideLayer::Tenant(tenant) => {
                    write!(
                        f,
                        "The override {name} of {tenant} is deleted, so the default applies"
                    )
                }
                OverrideLayer::UserConfigurable(tenant) => {
                    write!(f, "The value that {tenant} set for {name} is deleted")
                }
            },
            Self::RolledBack { layer, to } => {
                let whose = match layer {
                    OverrideLayer::Defaults => "of all tenants".to_owned(),
                    OverrideLayer::Tenant(tenant) => format!("of {tenant}"),
                    OverrideLayer::UserConfigurable(tenant) => format!("set by {tenant}"),
                };
                write!(f, "The limits {whose} are rolled back to revision {}", to.0)
            }
        }
    }
}

impl Display for ring::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        use ring::RingChange;
        let ring = self.ring;
        // The name of the partition, such as `ingest/7`.
        let name = self.affected_resource().name;
        match &self.change {
            RingChange::Configured { .. } => write!(f, "The settings of ring {ring} are updated"),
            RingChange::Added { .. } => write!(f, "Partition {name} is added"),
            RingChange::Activated { .. } => {
                write!(f, "Partition {name} is active and accepts spans")
            }
            RingChange::Deactivated { .. } => {
                write!(f, "Partition {name} is inactive and accepts no new spans")
            }
            RingChange::Removed { abandoned, .. } => {
                let how = if *abandoned {
                    ", and its unflushed data is discarded"
                } else {
                    ""
                };
                write!(f, "Partition {name} is removed{how}")
            }
            RingChange::Assigned { zone, node, .. } => {
                write!(f, "{node} owns partition {name} in zone {zone}")
            }
            RingChange::Unassigned { zone, .. } => {
                write!(f, "Partition {name} has no owner in zone {zone}")
            }
            RingChange::HandoverStarted { from, to, .. } => {
                write!(f, "{from} starts handing over partition {name} to {to}")
            }
            RingChange::HandoverCompleted { to, .. } => {
                write!(f, "{to} has taken over partition {name}")
            }
            RingChange::HandoverCancelled { to, .. } => {
                write!(f, "The handover of partition {name} to {to} is cancelled")
            }
            RingChange::Flushed { node, .. } => {
                write!(f, "{node} has flushed all of partition {name}")
            }
        }
    }
}

pub(crate) fn field_names(fields: &[PolicyField]) -> String {
    join_with_commas(fields.iter().map(|field| {
        let name = field.as_str_name().trim_start_matches("POLICY_FIELD_");
        name.to_lowercase().replace('_', " ")
    }))
}

fn describe_realm(realm: &access::Realm) -> String {
    let part = if realm.is_unrestricted() {
        ""
    } else {
        "some of the data of "
    };
    match &realm.tenants {
        access::RealmTenants::All => format!("{part}all tenants"),
        access::RealmTenants::One(tenant) => format!("{part}{tenant}"),
    }
}

impl Display for access::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let scopes = |spec: &access::PolicySpec| {
            join_with_commas(spec.scopes.iter().map(|scope| scope.name()))
        };
        match self {
            Self::PolicyCreated { name, spec } | Self::PolicyUpdated { name, spec }
                if spec.inactive =>
            {
                write!(f, "Access policy {name} is disabled")
            }
            Self::PolicyCreated { name, spec } | Self::PolicyUpdated { name, spec } => {
                let whose = join_with_commas(spec.realms.iter().map(describe_realm));
                write!(
                    f,
                    "Access policy {name} allows {} for {whose}",
                    scopes(spec)
                )
            }
            Self::PolicyDeleted { name } => write!(f, "Access policy {name} is deleted"),
            Self::TokenCreated { name, spec } => {
                write!(
                    f,
                    "Token {name} is created with access policy {}",
                    spec.policy
                )
            }
            Self::TokenRevoked { name, reason } => {
                write!(f, "Token {name} is revoked{}", DisplayReasonSuffix(reason))
            }
            Self::TokenDeleted { name } => write!(f, "Token {name} is deleted"),
            Self::TokensUsed { names, .. } => {
                write!(f, "Tokens used today: {}", join_with_commas(names))
            }
            Self::IssuerCreated { name, spec } | Self::IssuerUpdated { name, spec }
                if spec.inactive =>
            {
                write!(f, "Issuer {name} is disabled")
            }
            Self::IssuerCreated { name, spec } | Self::IssuerUpdated { name, spec } => {
                write!(
                    f,
                    "Issuer {name} is trusted to authenticate users: {}",
                    spec.issuer
                )
            }
            Self::IssuerDeleted { name } => write!(f, "Issuer {name} is deleted"),
        }
    }
}

impl Display for licences::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added { claims, .. } => {
                write!(f, "Licence {} for {} is added", claims.id, claims.customer)
            }
            Self::Removed { id, reason } => {
                write!(f, "Licence {id} is removed{}", DisplayReasonSuffix(reason))
            }
            Self::StandingChanged { id, status } => match status {
                LicenceStatus::Pending => write!(f, "Licence {id} is not valid yet"),
                LicenceStatus::Valid => write!(f, "Licence {id} is valid"),
                LicenceStatus::Expiring(1) => write!(f, "Licence {id} expires within a day"),
                LicenceStatus::Expiring(days) => {
                    write!(f, "Licence {id} expires within {days} days")
                }
                LicenceStatus::Grace => write!(
                    f,
                    "Licence {id} has expired; everything keeps working during the grace period"
                ),
                LicenceStatus::Degraded => {
                    write!(
                        f,
                        "Licence {id} has expired, and its grace period has ended"
                    )
                }
                LicenceStatus::Revoked => write!(f, "Licence {id} was revoked by its issuer"),
            },
            Self::RevocationsTaken { signer, .. } => {
                write!(
                    f,
                    "The licence revocation list signed by {signer} is applied"
                )
            }
        }
    }
}

pub(crate) fn describe_posting(tenant: &TenantId, what: &chain::PostingContent) -> String {
    match what {
        chain::PostingContent::Usage(usage) => {
            let mut used = BTreeMap::<_, u128>::new();
            for line in &usage.lines {
                *used.entry(&line.dimension).or_default() += u128::from(line.quantity);
            }
            let used = used.iter();
            let used = used.map(|(dimension, quantity)| format!("{quantity} {dimension}"));
            let (period, used) = (usage.since.period(), join_with_commas(used));
            let text = format!("Usage of {tenant} in {period}: {used}");
            match usage.late_for {
                Some(late_for) => format!("{text} (reported late for {late_for}, which is closed)"),
                None => text,
            }
        }
        chain::PostingContent::Entry(entry) => {
            let mut debits = BTreeMap::<_, i64>::new();
            for line in entry.lines.iter().filter(|line| line.amount > 0) {
                let sum = debits.entry(line.currency).or_default();
                *sum = sum.saturating_add(line.amount);
            }
            let moved = join_with_commas(debits.into_iter().map(|(of, sum)| Money(of, sum)));
            let reason = DisplayReasonSuffix(&entry.memo);
            format!("{moved} is posted to the ledger of {tenant}{reason}")
        }
    }
}

pub(crate) fn describe_queued_job(job: &NewJob) -> String {
    let tenant = &job.tenant;
    if let Some(end) = job.grace_period_end().map(format_time) {
        return format!("The purge of {tenant} starts on {end}, when its grace period ends");
    }
    let has_rules = job.payload.criteria().is_some_and(|it| it.has_rules);
    let target = if has_rules { "attributes" } else { "traces" };
    let kind = match job.payload {
        JobParams::Redaction { dry_run: true, .. } => {
            format!("counting the matches for a redaction of {target}, which changes nothing")
        }
        JobParams::Redaction { .. } => format!("redaction of {target}"),
        _ => job.payload.kind().name().replace('_', " "),
    };
    format!("A job is queued for {tenant}: {kind}")
}

pub(crate) fn role_names(profile: &nodes::NodeInfo) -> String {
    join_with_commas(profile.roles.iter().map(|role| role.name()))
}

#[cfg(test)]
mod tests {
    use crate::{OverrideLayer, overrides};

    #[test]
    fn a_cost_budget_is_described_in_currency_units() {
        let event = overrides::Event::Set {
            layer: OverrideLayer::Defaults,
            name: "budget.amount".to_owned(),
            value: "200000000".to_owned(),
        };
        assert_eq!(
            event.to_string(),
            "budget.amount is 200.00 per month for all tenants"
        );
    }

    #[test]
    fn an_override_with_an_empty_value_is_described_as_empty() {
        let event = overrides::Event::Set {
            layer: OverrideLayer::Defaults,
            name: "compaction.rollup_attributes".to_owned(),
            value: String::new(),
        };
        assert_eq!(
            event.to_string(),
            "compaction.rollup_attributes is empty for all tenants"
        );
    }
}
