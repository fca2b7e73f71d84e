//! Events as sentences: the one text for them, in the console, the terminal and the audit trail.
//!
//! A sentence says what holds after the event. So it reads as well before anything is written as years later.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use takt_model::{Limits, TenantId};

use crate::ledger::{Currency, chain};
use crate::licences::Standing;
use crate::tenants::BlockFormat;
use crate::{
    Event, Layer, access, cluster, decisions, jobs, ledger, licences, nodes, overrides, policies,
    ring, tenants,
};

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tenant(event) => event.fmt(f),
            Self::Override(event) => event.fmt(f),
            Self::Ring(event) => event.fmt(f),
            Self::Policy(event) => event.fmt(f),
            Self::Decision(event) => event.fmt(f),
            Self::Access(event) => event.fmt(f),
            Self::Licence(event) => event.fmt(f),
            Self::Ledger(event) => event.fmt(f),
            Self::Job(event) => event.fmt(f),
            Self::Node(event) => event.fmt(f),
            Self::Cluster(event) => event.fmt(f),
        }
    }
}

/// Why, if anybody said so.
struct Why<'a>(&'a str);

impl Display for Why<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            "" => Ok(()),
            reason => write!(f, ": {reason}"),
        }
    }
}

/// Micro-units of a currency, with every digit they have and at least two.
struct Money(Currency, i64);

impl Display for Money {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self(currency, amount) = self;
        let sign = if *amount < 0 { "-" } else { "" };
        let (whole, micros) = (
            amount.unsigned_abs() / 1_000_000,
            amount.unsigned_abs() % 1_000_000,
        );
        let digits = format!("{micros:06}");
        let (cents, rest) = digits.split_at(2);
        let rest = rest.trim_end_matches('0');
        write!(f, "{currency} {sign}{}.{cents}{rest}", grouped(whole))
    }
}

/// With commas between its thousands.
fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

fn list<T: Display>(all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(", ")
}

impl Display for tenants::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { tenant, .. } => write!(f, "{tenant} is a new tenant"),
            Self::Renamed {
                tenant,
                display_name,
            } => write!(f, "{tenant} is renamed to “{display_name}”"),
            Self::Suspended { tenant, reason } => {
                write!(f, "{tenant} is suspended (read-only){}", Why(reason))
            }
            Self::Resumed { tenant } => write!(f, "{tenant} is resumed and can write again"),
            Self::Deleted { tenant } => {
                write!(f, "{tenant} is deleted, and its blocks are purged")
            }
            Self::LabelSet { tenant, key, value } => {
                write!(f, "{tenant} has the label {key}={value}")
            }
            Self::LabelCleared { tenant, key } => write!(f, "Label {key} is removed from {tenant}"),
            Self::BlockFormatChosen {
                tenant,
                block_format,
            } => {
                let format = match block_format {
                    BlockFormat::Native => "in Takt's own format",
                    BlockFormat::Vparquet4 => "as vParquet4",
                    BlockFormat::Vparquet5 => "as vParquet5",
                };
                write!(f, "New blocks of {tenant} are written {format}")
            }
            Self::CellAssigned { tenant, cell } if cell.is_empty() => {
                write!(f, "{tenant} is not assigned to a specific cell")
            }
            Self::CellAssigned { tenant, cell } => write!(f, "{tenant} is assigned to cell {cell}"),
            Self::Undeleted { tenant } => write!(f, "The deletion of {tenant} is cancelled"),
            Self::PurgeProgressed {
                tenant,
                blocks,
                bytes,
            } => write!(f, "Purged {blocks} more blocks ({bytes} bytes) of {tenant}"),
            Self::PurgeFailed { tenant, reason } => {
                write!(f, "Purging {tenant} failed{}", Why(reason))
            }
            Self::Purged { tenant } => {
                write!(f, "All data of {tenant} is purged; its id stays reserved")
            }
        }
    }
}

/// The value of a limit, as in `120,000,000 bytes per second`.
fn with_unit(name: &str, value: &str) -> String {
    let field = Limits::fields().iter().find(|field| field.name == name);
    let (Some(field), Ok(number)) = (field, value.parse()) else {
        return value.to_owned();
    };
    let number = match field.unit {
        _ if number == 0 && field.zero_is_unbounded => return "unlimited".to_owned(),
        "bytes" => format!("{} bytes", grouped(number)),
        _ => grouped(number),
    };
    match field.per {
        "" => number,
        per => format!("{number} per {per}"),
    }
}

impl Display for overrides::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set { layer, name, value } => {
                write!(f, "{name} is {} for ", with_unit(name, value))?;
                match layer {
                    Layer::Defaults => write!(f, "all tenants"),
                    Layer::Tenant(tenant) => write!(f, "{tenant}"),
                    Layer::OfTenantItself(tenant) => write!(f, "{tenant} (set by the tenant)"),
                }
            }
            Self::Cleared { layer, name } => match layer {
                Layer::Defaults => {
                    write!(f, "{name} is reset to the built-in default for all tenants")
                }
                Layer::Tenant(tenant) => write!(f, "{tenant} inherits {name} from the defaults"),
                Layer::OfTenantItself(tenant) => {
                    write!(f, "The value that {tenant} set for {name} is cleared")
                }
            },
            Self::RolledBack { layer, to } => {
                let whose = match layer {
                    Layer::Defaults => "of all tenants".to_owned(),
                    Layer::Tenant(tenant) => format!("of {tenant}"),
                    Layer::OfTenantItself(tenant) => format!("set by {tenant}"),
                };
                write!(f, "The limits {whose} are rolled back to revision {}", to.0)
            }
        }
    }
}

impl Display for ring::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        use ring::Fact;
        let ring = self.ring;
        let name = |partition: &u32| ring::name(ring, *partition);
        match &self.fact {
            Fact::Configured { .. } => write!(f, "The settings of ring {ring} are updated"),
            Fact::Added { partition } => write!(f, "Partition {} is added", name(partition)),
            Fact::Activated { partition } => {
                write!(
                    f,
                    "Partition {} is active and accepts spans",
                    name(partition)
                )
            }
            Fact::Deactivated { partition } => {
                write!(
                    f,
                    "Partition {} is inactive and accepts no new spans",
                    name(partition)
                )
            }
            Fact::Removed {
                partition,
                abandoned,
            } => {
                let how = if *abandoned {
                    ", and its unflushed data is discarded"
                } else {
                    ""
                };
                write!(f, "Partition {} is removed{how}", name(partition))
            }
            Fact::Assigned {
                partition,
                zone,
                node,
                ..
            } => write!(
                f,
                "{node} owns partition {} in zone {zone}",
                name(partition)
            ),
            Fact::Unassigned {
                partition, zone, ..
            } => write!(
                f,
                "Partition {} has no owner in zone {zone}",
                name(partition)
            ),
            Fact::HandoverStarted {
                partition,
                from,
                to,
                ..
            } => write!(
                f,
                "{from} starts handing over partition {} to {to}",
                name(partition)
            ),
            Fact::HandoverCompleted { partition, to, .. } => {
                write!(f, "{to} has taken over partition {}", name(partition))
            }
            Fact::HandoverCancelled { partition, to, .. } => write!(
                f,
                "The handover of partition {} to {to} is cancelled",
                name(partition)
            ),
            Fact::Flushed {
                partition, node, ..
            } => write!(f, "{node} has flushed all of partition {}", name(partition)),
        }
    }
}

impl Display for policies::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { tenant, spec, .. } => {
                write!(f, "{tenant} has a new sampling policy “{}”", spec.name)
            }
            Self::Changed {
                tenant,
                spec,
                fields,
                ..
            } => {
                let fields = fields.iter().map(|field| {
                    let name = field.as_str_name().trim_start_matches("POLICY_FIELD_");
                    name.to_lowercase().replace('_', " ")
                });
                let fields = list(fields);
                write!(
                    f,
                    "Sampling policy “{}” of {tenant} is updated: {fields}",
                    spec.name
                )
            }
            Self::Deleted { tenant, name, .. } => {
                write!(f, "Sampling policy “{name}” of {tenant} is deleted")
            }
            Self::Expired { tenant, name, .. } => {
                write!(f, "Sampling policy “{name}” of {tenant} has expired")
            }
            Self::Cleared { tenant } => write!(f, "All sampling policies of {tenant} are deleted"),
            Self::Dismissed { tenant, kind } => {
                write!(f, "Recommendation “{kind}” is dismissed for {tenant}")
            }
        }
    }
}

impl Display for decisions::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registered { tenant, segment } => write!(
                f,
                "Segment {} of sampling decisions is registered for {tenant}",
                segment.id
            ),
            Self::Superseded {
                tenant,
                replaced,
                by,
            } => write!(
                f,
                "Decision segment {} of {tenant} replaces {} other segments",
                by.id,
                replaced.len()
            ),
            Self::Retired {
                tenant,
                segment,
                reason,
            } => {
                let why = match reason {
                    decisions::RetireReason::Expired => "it has expired",
                    decisions::RetireReason::Superseded => "another segment replaces it",
                    decisions::RetireReason::Asked => "this was requested through the API",
                };
                write!(
                    f,
                    "Decision segment {segment} of {tenant} is retired: {why}"
                )
            }
            Self::Forgotten { tenant, segment } => {
                write!(
                    f,
                    "Decision segment {segment} of {tenant} is removed from the index"
                )
            }
            Self::Cleared { tenant } => {
                write!(f, "All recorded sampling decisions of {tenant} are cleared")
            }
        }
    }
}

fn realm(realm: &access::Realm) -> String {
    let part = if realm.is_whole() {
        ""
    } else {
        "some of the data of "
    };
    match &realm.tenants {
        access::Tenants::All => format!("{part}all tenants"),
        access::Tenants::One(tenant) => format!("{part}{tenant}"),
    }
}

impl Display for access::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let scopes = |spec: &access::PolicySpec| list(spec.scopes.iter().map(|scope| scope.name()));
        match self {
            Self::PolicyCreated { name, spec } | Self::PolicyUpdated { name, spec }
                if spec.inactive =>
            {
                write!(f, "Access policy {name} is disabled")
            }
            Self::PolicyCreated { name, spec } | Self::PolicyUpdated { name, spec } => {
                let whose = list(spec.realms.iter().map(realm));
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
                write!(f, "Token {name} is revoked{}", Why(reason))
            }
            Self::TokenDeleted { name } => write!(f, "Token {name} is deleted"),
            Self::TokensUsed { names, .. } => write!(f, "Tokens used today: {}", list(names)),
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
            Self::Removed { id, reason } => write!(f, "Licence {id} is removed{}", Why(reason)),
            Self::StandingChanged { id, standing } => match standing {
                Standing::Pending => write!(f, "Licence {id} is not valid yet"),
                Standing::Valid => write!(f, "Licence {id} is valid"),
                Standing::Expiring(1) => write!(f, "Licence {id} expires within a day"),
                Standing::Expiring(days) => write!(f, "Licence {id} expires within {days} days"),
                Standing::Grace => write!(
                    f,
                    "Licence {id} has expired; everything keeps working during the grace period"
                ),
                Standing::Degraded => {
                    write!(
                        f,
                        "Licence {id} has expired, and its grace period has ended"
                    )
                }
                Standing::Revoked => write!(f, "Licence {id} was revoked by its issuer"),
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

fn posted(f: &mut Formatter<'_>, tenant: &TenantId, what: &chain::What) -> fmt::Result {
    match what {
        chain::What::Usage(usage) => {
            let mut used = BTreeMap::<_, u128>::new();
            for line in &usage.lines {
                *used.entry(&line.dimension).or_default() += u128::from(line.quantity);
            }
            let used = used.iter();
            let used = used.map(|(dimension, quantity)| format!("{quantity} {dimension}"));
            write!(
                f,
                "Usage of {tenant} in {}: {}",
                usage.since.period(),
                list(used)
            )?;
            match usage.late_for {
                Some(late_for) => write!(f, " (reported late for {late_for}, which is closed)"),
                None => Ok(()),
            }
        }
        chain::What::Entry(entry) => {
            let mut debits = BTreeMap::<_, i64>::new();
            for line in entry.lines.iter().filter(|line| line.amount > 0) {
                let sum = debits.entry(line.currency).or_default();
                *sum = sum.saturating_add(line.amount);
            }
            let moved = list(debits.into_iter().map(|(of, sum)| Money(of, sum)));
            let why = Why(&entry.memo);
            write!(f, "{moved} is posted to the ledger of {tenant}{why}")
        }
    }
}

impl Display for ledger::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Posted { tenant, posting } => posted(f, tenant, &posting.what),
            Self::SourceRetired { source, .. } => write!(f, "Usage source {source} is retired"),
            Self::PeriodClosed { tenant, period } => {
                write!(f, "Billing period {period} is closed for {tenant}")
            }
            Self::PricesPut { card, from, .. } => {
                write!(f, "Rate card {card} has new prices starting {from}")
            }
            Self::CardDeleted { card } => write!(f, "Rate card {card} is deleted"),
            Self::TermsSet {
                tenant,
                from,
                terms,
            } => write!(
                f,
                "{tenant} is billed with rate card {} starting {from}{}",
                terms.card,
                taxed(terms.tax_ppm)
            ),
            Self::CreditGranted { tenant, grant, .. } => write!(
                f,
                "{tenant} is granted a credit of {}{}",
                Money(grant.currency, grant.amount),
                Why(&grant.reason)
            ),
            Self::CreditVoided { tenant, reason, .. } => {
                write!(f, "A credit of {tenant} is voided{}", Why(reason))
            }
            Self::CreditExpired { tenant, .. } => write!(f, "A credit of {tenant} has expired"),
            Self::CreditForgotten { tenant, .. } => {
                write!(
                    f,
                    "An old credit of {tenant} is removed from the list of credits"
                )
            }
            Self::CommitmentMade {
                tenant, promise, ..
            } => write!(
                f,
                "{tenant} commits to spending {} from {} through {}{}",
                Money(promise.currency, promise.amount),
                promise.from,
                promise.through,
                Why(&promise.reason)
            ),
            Self::CommitmentLapsed { tenant, .. } => {
                write!(
                    f,
                    "The unused balance of a commitment of {tenant} has expired"
                )
            }
            Self::CommitmentVoided { tenant, reason, .. } => {
                write!(f, "A commitment of {tenant} is voided{}", Why(reason))
            }
            Self::InvoiceDrafted { tenant, bill, .. } => write!(
                f,
                "The draft invoice of {tenant} for {} totals {}",
                bill.period,
                Money(bill.currency, bill.total)
            ),
            Self::InvoiceDiscarded { tenant, .. } => {
                write!(f, "An invoice of {tenant} is discarded")
            }
            Self::InvoiceFinalised { tenant, number, .. } => {
                write!(
                    f,
                    "Invoice {number} of {tenant} is final and can no longer change"
                )
            }
            Self::InvoicePaid {
                tenant, reference, ..
            } => write!(f, "{tenant} has paid an invoice{}", Why(reference)),
            Self::InvoiceWrittenOff { tenant, reason, .. } => {
                write!(f, "An invoice of {tenant} is written off{}", Why(reason))
            }
            Self::InvoiceVoided { tenant, reason, .. } => {
                write!(f, "An invoice of {tenant} is voided{}", Why(reason))
            }
        }
    }
}

impl Display for jobs::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Planned { draft, .. } => {
                let kind = draft.payload.kind().name().replace('_', " ");
                write!(f, "A job is queued for {}: {kind}", draft.tenant)
            }
            Self::Leased {
                job,
                worker,
                attempt,
                ..
            } => write!(f, "{worker} has started job {job}, attempt {attempt}"),
            Self::Progressed { job, .. } => write!(f, "Job {job} has reported progress"),
            Self::Completed { job, worker, .. } => write!(f, "{worker} has completed job {job}"),
            Self::Failed {
                job, worker, error, ..
            } => write!(
                f,
                "Job {job} failed on {worker} and will be retried{}",
                Why(error)
            ),
            Self::Expired { job, worker, .. } => {
                write!(
                    f,
                    "{worker} stopped responding, so job {job} will be retried"
                )
            }
            Self::Poisoned { job, error, .. } => {
                write!(f, "Job {job} has failed permanently{}", Why(error))
            }
            Self::Cancelled { job } => write!(f, "Job {job} is cancelled"),
            Self::Retried { job, .. } => {
                write!(f, "Job {job} is queued to run again from the start")
            }
            Self::Trimmed { job } => write!(f, "Job {job} is removed from the job history"),
        }
    }
}

impl Display for nodes::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined { node, profile, .. } | Self::Updated { node, profile, .. } => {
                let roles = list(profile.roles.iter().map(|role| role.name()));
                write!(f, "Node {node} has the roles {roles}")
            }
            Self::Drained { node } => {
                write!(
                    f,
                    "Node {node} is draining: it hands over its work and accepts no new work"
                )
            }
            Self::Resumed { node } => write!(f, "Node {node} accepts work again"),
            Self::Left { node, .. } => write!(f, "Node {node} has left the cluster"),
            Self::Lost { node, .. } => {
                write!(f, "Node {node} is lost: it stopped sending heartbeats")
            }
            Self::Forgotten { node } => write!(f, "Node {node} is removed from the node list"),
            Self::LeaseGranted { lease, node, .. } => {
                write!(f, "Node {node} has the lease {lease}")
            }
            Self::LeaseReleased { lease, node, .. } => {
                write!(f, "Node {node} gives back the lease {lease}")
            }
            Self::LeaseLost { lease, node, .. } => {
                write!(f, "Node {node} loses the lease {lease}")
            }
        }
    }
}

impl Display for cluster::Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Founded { cluster } => write!(f, "Cluster {cluster} is bootstrapped"),
            Self::LevelRaised { level } => {
                write!(
                    f,
                    "The event format is raised to level {level}, which all voters support"
                )
            }
            Self::TimeNoted => write!(f, "The control plane has recorded the current time"),
        }
    }
}

fn taxed(ppm: u32) -> String {
    let tax =
        takt_policy::sampling::Share::of_billion(ppm.saturating_mul(1000)).filter(|_| ppm > 0);
    tax.map(|tax| format!(", with {tax} tax"))
        .unwrap_or_default()
}
