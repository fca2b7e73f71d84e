//! Handler for `GetAttention`, which lists the problems and pending tasks that need an operator.

use std::collections::BTreeSet;
use std::time::Duration;

use takt_domain::ledger::invoice;
use takt_domain::licences::{self, merged};
use takt_domain::{Resource, Standing, State, Subject, jobs, ledger, nodes, ring};
use takt_kit::{Problem, blocking};
use takt_log::Cluster;
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::auth::{Guard, Kind, Verb};
use crate::call::{Call, Methods};
use crate::policies::findings;
use crate::rows::subject_to_wire;

/// Maximum number of problems of one kind that are listed individually. More are summarised in one entry.
const FEW: usize = 3;
/// Time that the control plane gets to assign a new partition before the partition is reported as unowned.
const OWNED_WITHIN: Duration = Duration::from_secs(30);
/// How long a voided invoice without a replacement is reported. After that, the gap is assumed to be intentional.
const BILLED_ANEW_WITHIN: Duration = Duration::from_hours(31 * 24);

pub(crate) fn methods(methods: &mut Methods, guard: Guard) {
    methods.on(move |call, _: wire::GetAttentionRequest| {
        let guard = guard.clone();
        async move {
            let cluster = call.shared.log.cluster().await;
            let state = match cluster.leader {
                Some(_) => call.read().await?,
                // A linearizable read needs a leader. Use the local state, and report the missing leader.
                None => call.shared.log.state(),
            };
            // This scans the whole state and lints the sampling policies of every tenant.
            blocking(move || attention(&call, &guard, &cluster, &state)).await
        }
    });
}

/// Collects the problems, critical ones first. Omits those that the caller has no permission for.
fn attention(
    call: &Call,
    guard: &Guard,
    cluster: &Cluster,
    state: &State,
) -> Result<wire::GetAttentionResponse, Status> {
    let may = |verb, kind| match &call.caller {
        Some(caller) => guard.allows(caller, verb, kind, None),
        None => Ok(false),
    };
    let mut needs = Vec::new();
    if may(Verb::Read, Kind::Cluster)? {
        needs.extend(voters(cluster));
        needs.extend(call.shared.problems.all().into_iter().map(problem));
    }
    if may(Verb::Read, Kind::Node)? {
        let lost = together(lost_nodes(state), Resource::Node, "nodes are lost");
        needs.extend(lost);
    }
    if may(Verb::Read, Kind::Ring)? {
        needs.extend(unowned_partitions(state, call.now()));
    }
    if may(Verb::Read, Kind::Job)? {
        let failed = together(failed_jobs(state), Resource::Job, "jobs failed permanently");
        needs.extend(failed);
    }
    if may(Verb::Read, Kind::Tenant)? {
        let stuck = stuck_deletions(state);
        needs.extend(together(
            stuck,
            Resource::Tenant,
            "tenant deletions are stuck",
        ));
    }
    let mut odd_policy_sets = Vec::new();
    if may(Verb::Read, Kind::Sampling)? {
        odd_policy_sets = odd_sets(state, call.now());
        let silent = odd_policy_sets.iter().filter_map(kept_nothing).collect();
        let are = "tenants drop all of their traces";
        needs.extend(together(silent, Resource::PolicySet, are));
    }
    if may(Verb::Read, Kind::Licence)? {
        needs.extend(ending_licences(state, call.now()));
        needs.extend(passed_limits(state, call.now()));
    }
    if may(Verb::Write, Kind::Ledger)? {
        needs.extend(drafts(state));
        let mut stuck = missing_invoices(state, call.now());
        stuck.extend(taken_back(state, call.now()));
        needs.extend(together(stuck, Resource::Account, "invoices are missing"));
    }
    needs.sort_by_key(|need| !need.grave);
    Ok(wire::GetAttentionResponse {
        needs,
        odd_policy_sets,
    })
}

fn grave(subject: &Subject, what: String, why: impl Into<String>) -> wire::Need {
    wire::Need {
        subject: Some(subject_to_wire(subject)),
        grave: true,
        what,
        why: why.into(),
        since: 0,
    }
}

fn problem(problem: Problem) -> wire::Need {
    let subject = Subject::named(Resource::Cluster, "");
    wire::Need {
        grave: problem.is_critical,
        ..grave(&subject, problem.summary, problem.detail)
    }
}

/// Replaces more than `FEW` problems with one summary that names the first few tenants or resources.
fn together(needs: Vec<wire::Need>, resource: Resource, are: &str) -> Vec<wire::Need> {
    if needs.len() <= FEW {
        return needs;
    }
    let subjects = needs.iter().filter_map(|need| need.subject.as_ref());
    let whose: BTreeSet<&str> = subjects
        .map(|subject| match subject.tenant.as_str() {
            "" => subject.name.as_str(),
            tenant => tenant,
        })
        .collect();
    let some: Vec<&str> = whose.iter().copied().take(FEW).collect();
    let why = match whose.len() - some.len() {
        0 => some.join(", "),
        more => format!("{} and {more} more", some.join(", ")),
    };
    let what = format!("{} {are}", needs.len());
    vec![grave(&Subject::named(resource, ""), what, why)]
}

fn voters(cluster: &Cluster) -> Vec<wire::Need> {
    let subject = Subject::named(Resource::Cluster, "");
    let leaderless = cluster.leader.is_none().then(|| {
        let why = "No changes can be made until a majority of the voters is reachable.";
        let what = "The control plane has no leader".to_owned();
        grave(&subject, what, why)
    });
    let members = cluster.members.iter();
    let silent = members.filter(|member| member.description.is_none());
    let silent = silent.map(|member| {
        let what = format!("Control plane node {} is unreachable", member.node.0);
        grave(&subject, what, member.address.as_str())
    });
    leaderless.into_iter().chain(silent).collect()
}

fn lost_nodes(state: &State) -> Vec<wire::Need> {
    let nodes = state.nodes.by_name.iter();
    let lost = nodes.filter(|(_, node)| node.standing == nodes::Standing::Lost);
    lost.map(|(name, node)| {
        let roles = node.profile.roles.iter();
        let roles: Vec<String> = roles.map(|role| role.name().replace('_', " ")).collect();
        let subject = Subject::named(Resource::Node, name.to_string());
        wire::Need {
            since: node.since.0,
            ..grave(&subject, format!("Node {name} is lost"), roles.join(", "))
        }
    })
    .collect()
}

/// Reports each ring that has partitions with no owner, or only with lost owners.
fn unowned_partitions(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    let is_there = |owner: &ring::Holder| {
        let node = state.nodes.by_name.get(&owner.node);
        node.is_some_and(|node| node.standing != nodes::Standing::Lost)
    };
    let is_unowned = move |partition: &ring::Partition| {
        let mut seats = partition.seats.values();
        now.since(partition.created_at) >= OWNED_WITHIN
            && !seats.any(|seat| seat.owner.as_ref().is_some_and(is_there))
    };
    let rings = state.ring.by_purpose.iter();
    rings.filter_map(move |(purpose, ring)| {
        let all = ring.partitions.values();
        let what = match all.filter(|partition| is_unowned(partition)).count() {
            0 => return None,
            1 => format!("A partition of ring {purpose} has no owner"),
            count => format!("{count} partitions of ring {purpose} have no owner"),
        };
        let subject = Subject::named(Resource::Ring, purpose.name());
        let why = "The owning nodes are lost, or no node with the required role has joined.";
        Some(grave(&subject, what, why))
    })
}

fn failed_jobs(state: &State) -> Vec<wire::Need> {
    let jobs = state.jobs.iter_after(None);
    let failed = jobs.filter(|(_, job)| matches!(job.standing, jobs::Standing::Poisoned));
    failed
        .map(|(id, job)| {
            let kind = job.kind().name().replace('_', " ");
            let subject = Subject {
                name: id.to_string(),
                ..Subject::of_tenant(Resource::Job, &job.tenant)
            };
            let what = format!("A job of {} failed permanently: {kind}", job.tenant);
            wire::Need {
                since: job.since.0,
                ..grave(&subject, what, job.error.as_str())
            }
        })
        .collect()
}

fn stuck_deletions(state: &State) -> Vec<wire::Need> {
    let tenants = state.tenants.iter();
    let stuck = tenants.filter_map(|(id, tenant)| match &tenant.standing {
        Standing::Deleting(purge) if !purge.last_failure.is_empty() => Some(grave(
            &Subject::of_tenant(Resource::Tenant, id),
            format!("The deletion of {id} is stuck"),
            purge.last_failure.as_str(),
        )),
        Standing::Active
        | Standing::Suspended { .. }
        | Standing::Deleting(_)
        | Standing::Deleted => None,
    });
    stuck.collect()
}

/// Returns the lint findings of each tenant's sampling policies, omitting tenants without findings.
fn odd_sets(state: &State, now: UnixNano) -> Vec<wire::OddPolicySet> {
    let sets = state.policies.sets().map(|(tenant, _)| wire::OddPolicySet {
        tenant: tenant.to_string(),
        findings: findings(state, tenant, now),
    });
    sets.filter(|set| !set.findings.is_empty()).collect()
}

fn kept_nothing(set: &wire::OddPolicySet) -> Option<wire::Need> {
    let nothing = wire::PolicyOddity::KeepsNothing;
    set.findings.iter().find(|found| found.code() == nothing)?;
    let tenant = TenantId::new(&set.tenant).ok()?;
    let subject = Subject::of_tenant(Resource::PolicySet, &tenant);
    let what = format!("All traces of {tenant} are dropped");
    let why = "None of its sampling policies keeps any traces.";
    Some(grave(&subject, what, why))
}

fn ending_licences(state: &State, now: UnixNano) -> Vec<wire::Need> {
    let warnings = merged(state, now).warnings.into_iter();
    warnings
        .map(|(id, standing)| {
            let subject = Subject::named(Resource::Licence, id.clone());
            let stands = licences::Event::StandingChanged { id, standing };
            wire::Need {
                grave: false,
                ..grave(&subject, stands.to_string(), "")
            }
        })
        .collect()
}

fn passed_limits(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    let excesses = licences::excesses(state, now).into_iter();
    excesses.map(|why| {
        let all = Subject::named(Resource::Licence, "");
        let what = "A licence limit needs attention".to_owned();
        wire::Need {
            grave: false,
            ..grave(&all, what, why)
        }
    })
}

/// Reports invoices that cannot be created, which could otherwise go unnoticed until the end of the year.
fn missing_invoices(state: &State, now: UnixNano) -> Vec<wire::Need> {
    let missing = ledger::refused(state, now);
    missing
        .map(|(tenant, period, why)| {
            let subject = Subject::of_tenant(Resource::Account, tenant);
            let what = format!("The invoice of {tenant} for {period} cannot be created");
            grave(&subject, what, why.to_string())
        })
        .collect()
}

/// Reports months whose invoice was recently voided and not replaced. Takt drafts a replacement only on request.
fn taken_back(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    state.ledger.books.iter().flat_map(move |(tenant, book)| {
        let all = book.invoices.iter();
        let voided = all.filter(|(_, one)| one.standing == invoice::Standing::Void);
        voided.filter_map(move |(id, void)| {
            let (period, since) = (void.bill.period, void.settled_at?);
            let is_followed = book.invoices.values().any(|other| {
                other.bill.period == period
                    && (other.standing != invoice::Standing::Void || other.version > void.version)
            });
            if is_followed || now.since(since) >= BILLED_ANEW_WITHIN {
                return None;
            }
            let subject = Subject {
                name: id.to_string(),
                ..Subject::of_tenant(Resource::Invoice, tenant)
            };
            let what = format!("{tenant} has no invoice for {period}");
            let why = "The invoice was voided, and no replacement has been drafted.";
            Some(wire::Need {
                grave: false,
                since: since.0,
                ..grave(&subject, what, why)
            })
        })
    })
}

fn drafts(state: &State) -> Option<wire::Need> {
    let books = state.ledger.books.values();
    let drafts = books.flat_map(|book| book.drafts());
    let periods: Vec<_> = drafts.map(|(_, draft)| draft.bill.period).collect();
    let what = match periods.len() {
        0 => return None,
        1 => "An invoice is a draft".to_owned(),
        count => format!("{count} invoices are drafts"),
    };
    let months: BTreeSet<_> = periods.into_iter().collect();
    let months: Vec<String> = months.iter().map(ToString::to_string).collect();
    let why = format!(
        "For {}. You can correct a draft until it is finalised.",
        months.join(", ")
    );
    Some(wire::Need {
        grave: false,
        ..grave(&Subject::named(Resource::Invoice, ""), what, why)
    })
}
