//! Handler for `GetAttention`, which lists the problems and pending tasks that need an operator.

mod gained_rules;
mod limits;
mod throttling;

use std::collections::BTreeSet;
use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::cluster::outdated_nodes;
use takt_domain::ledger::invoice;
use takt_domain::licences::{self, entitlements};
use takt_domain::{ResourceKey, ResourceKind, State, TenantStatus, jobs, ledger, nodes, ring};
use takt_kit::{Problem, blocking};
use takt_log::ClusterStatus;
use takt_model::{TenantId, UnixNano};
use tonic::Status;

use crate::RecentTraffic;
use crate::auth::{AuthGuard, PermissionResource, PermissionVerb};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::policies::lint_policy_set;
use crate::rows::subject_to_wire;

/// Maximum number of problems of one kind that are listed individually. More are summarised in one entry.
const MAX_LISTED: usize = 3;
/// Number of failed attempts from which a redaction is reported. One failure is normal during a restart.
const MIN_REDACTION_FAILURES: u32 = 2;
/// How long the control plane may take to assign a new partition before the partition is reported as unowned.
const ASSIGNMENT_GRACE: Duration = Duration::from_secs(30);
/// How long to keep reporting that a voided invoice has no replacement. After that, this is assumed to be intended.
const VOIDED_REPORT_DURATION: Duration = Duration::from_hours(31 * 24);

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, guard: AuthGuard) {
    methods.add_unary(move |call, _: wire::GetAttentionRequest| {
        let guard = guard.clone();
        async move {
            let cluster = call.shared.log.describe_cluster().await;
            let state = match cluster.leader {
                Some(_) => call.read_state().await?,
                // A linearizable read needs a leader. Use the local state, and report the missing leader.
                None => call.shared.log.local_state(),
            };
            let mut traffic = match &call.shared.traffic {
                Some(reader) => reader.read().await,
                None => RecentTraffic::default(),
            };
            Box::pin(throttling::remove_resolved_rejections(
                &call,
                &state,
                &mut traffic,
            ))
            .await;
            // Run on a blocking thread, because this scans the whole state and lints every tenant's sampling policies.
            blocking(move || collect_problems(&call, &guard, &cluster, &state, &traffic)).await
        }
    });
}

/// Collects the problems that need an operator, critical ones first. Omits each kind of problem that the caller has no
/// permission to see.
fn collect_problems(
    call: &AdminCallContext,
    guard: &AuthGuard,
    cluster: &ClusterStatus,
    state: &State,
    traffic: &RecentTraffic,
) -> Result<wire::GetAttentionResponse, Status> {
    let may = |verb, kind| match &call.caller {
        Some(caller) => guard.has_permission(caller, verb, kind, None),
        None => Ok(false),
    };
    let mut needs = Vec::new();
    if may(PermissionVerb::Read, PermissionResource::Cluster)? {
        needs.extend(voter_problems(cluster));
        needs.extend(call.shared.problems.all().into_iter().map(problem_to_wire));
    }
    if may(PermissionVerb::Read, PermissionResource::Node)? {
        let lost = collapse_long_list(
            lost_node_problems(state),
            ResourceKind::Node,
            "nodes are lost",
        );
        needs.extend(lost);
        needs.extend(collapse_long_list(
            outdated_node_problems(state),
            ResourceKind::Node,
            "nodes are too old for this cluster",
        ));
    }
    if may(PermissionVerb::Read, PermissionResource::Ring)? {
        needs.extend(unowned_partition_problems(state, call.now()));
    }
    if may(PermissionVerb::Read, PermissionResource::Job)? {
        let failed = collapse_long_list(
            failed_job_problems(state),
            ResourceKind::Job,
            "jobs failed permanently",
        );
        needs.extend(failed);
        let failing = failing_redaction_problems(state);
        let suffix = "redactions keep failing";
        needs.extend(collapse_long_list(failing, ResourceKind::Job, suffix));
    }
    if may(PermissionVerb::Read, PermissionResource::Tenant)? {
        let stuck = stuck_deletion_problems(state);
        needs.extend(collapse_long_list(
            stuck,
            ResourceKind::Tenant,
            "tenant deletions are stuck",
        ));
    }
    let mut odd_policy_sets = Vec::new();
    if may(PermissionVerb::Read, PermissionResource::Sampling)? {
        odd_policy_sets = lint_policy_sets(state, call.now());
        let silent = odd_policy_sets
            .iter()
            .filter_map(drops_all_traces_problem)
            .collect();
        let suffix = "tenants drop all of their traces";
        needs.extend(collapse_long_list(silent, ResourceKind::PolicySet, suffix));
    }
    if may(PermissionVerb::Read, PermissionResource::Licence)? {
        needs.extend(licence_expiry_problems(state, call.now()));
        needs.extend(licence_limit_problems(state, call.now()));
    }
    if may(PermissionVerb::Write, PermissionResource::Ledger)? {
        needs.extend(draft_invoice_reminder(state));
        let mut stuck = missing_invoice_problems(state, call.now());
        stuck.extend(voided_invoice_problems(state, call.now()));
        needs.extend(collapse_long_list(
            stuck,
            ResourceKind::Account,
            "invoices are missing",
        ));
    }
    if may(PermissionVerb::Read, PermissionResource::Overrides)? {
        needs.extend(gained_rules::gained_rules_notice(state));
    }
    needs.extend(limits::tenant_limit_problems(call, guard, state, traffic)?);
    needs.sort_by_key(|need| !need.grave);
    Ok(wire::GetAttentionResponse {
        needs,
        odd_policy_sets,
    })
}

fn critical_problem(subject: &ResourceKey, what: String, why: impl Into<String>) -> wire::Need {
    wire::Need {
        subject: Some(subject_to_wire(subject)),
        grave: true,
        what,
        why: why.into(),
        since: 0,
    }
}

fn problem_to_wire(problem: Problem) -> wire::Need {
    let subject = ResourceKey::named(ResourceKind::Cluster, "");
    wire::Need {
        grave: problem.is_critical,
        ..critical_problem(&subject, problem.summary, problem.detail)
    }
}

/// Returns `needs` unchanged if it has at most `MAX_LISTED` problems. Otherwise returns one summary, titled with their
/// count followed by `suffix`, that names the first few affected tenants or resources.
fn collapse_long_list(
    needs: Vec<wire::Need>,
    resource: ResourceKind,
    suffix: &str,
) -> Vec<wire::Need> {
    if needs.len() <= MAX_LISTED {
        return needs;
    }
    let subjects = needs.iter().filter_map(|need| need.subject.as_ref());
    let names: BTreeSet<&str> = subjects
        .map(|subject| match subject.tenant.as_str() {
            "" => subject.name.as_str(),
            tenant => tenant,
        })
        .collect();
    let some: Vec<&str> = names.iter().copied().take(MAX_LISTED).collect();
    let why = match names.len() - some.len() {
        0 => some.join(", "),
        more => format!("{} and {more} more", some.join(", ")),
    };
    let what = format!("{} {suffix}", needs.len());
    vec![critical_problem(
        &ResourceKey::named(resource, ""),
        what,
        why,
    )]
}

fn voter_problems(cluster: &ClusterStatus) -> Vec<wire::Need> {
    let subject = ResourceKey::named(ResourceKind::Cluster, "");
    let leaderless = cluster.leader.is_none().then(|| {
        let why = "No changes can be made until a majority of the voters is reachable.";
        let what = "The control plane has no leader".to_owned();
        critical_problem(&subject, what, why)
    });
    let members = cluster.members.iter();
    let silent = members.filter(|member| member.description.is_none());
    let silent = silent.map(|member| {
        let what = format!("Control plane node {} is unreachable", member.node.0);
        critical_problem(&subject, what, member.address.as_str())
    });
    leaderless.into_iter().chain(silent).collect()
}

/// Returns a problem for each running node that is below the cluster's feature level.
fn outdated_node_problems(state: &State) -> Vec<wire::Need> {
    let problems = outdated_nodes(state, state.cluster.level).map(|(name, node)| {
        let subject = ResourceKey::named(ResourceKind::Node, name.to_string());
        let what = format!("Node {name} is too old for this cluster");
        let why =
            "It may miss changes of settings, including token revocations. Upgrade or stop it.";
        wire::Need {
            since: node.since.0,
            ..critical_problem(&subject, what, why)
        }
    });
    problems.collect()
}

fn lost_node_problems(state: &State) -> Vec<wire::Need> {
    let nodes = state.nodes.by_name.iter();
    let lost = nodes.filter(|(_, node)| node.status == nodes::NodeStatus::Lost);
    lost.map(|(name, node)| {
        let roles = node.profile.roles.iter();
        let roles: Vec<String> = roles.map(|role| role.name().replace('_', " ")).collect();
        let subject = ResourceKey::named(ResourceKind::Node, name.to_string());
        wire::Need {
            since: node.since.0,
            ..critical_problem(&subject, format!("Node {name} is lost"), roles.join(", "))
        }
    })
    .collect()
}

/// Returns a problem for each ring (an assignment of partitions to nodes) in which some partition has no owner, or
/// only owners that the control plane has declared lost. Ignores partitions that were just created.
fn unowned_partition_problems(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    let is_there = |owner: &ring::PartitionOwner| {
        let node = state.nodes.by_name.get(&owner.node);
        node.is_some_and(|node| node.status != nodes::NodeStatus::Lost)
    };
    let is_unowned = move |partition: &ring::Partition| {
        let mut seats = partition.assignments.values();
        now.since(partition.created_at) >= ASSIGNMENT_GRACE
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
        let subject = ResourceKey::named(ResourceKind::Ring, purpose.name());
        let why = "The owning nodes are lost, or no node with the required role has joined.";
        Some(critical_problem(&subject, what, why))
    })
}

fn failed_job_problems(state: &State) -> Vec<wire::Need> {
    let jobs = state.jobs.iter_after(None);
    let failed = jobs.filter(|(_, job)| matches!(job.status, jobs::JobStatus::Poisoned));
    failed
        .map(|(id, job)| {
            let kind = job.kind().name().replace('_', " ");
            let what = format!("A job of {} failed permanently: {kind}", job.tenant);
            wire::Need {
                since: job.since.0,
                ..job_problem(&id.to_string(), job, what)
            }
        })
        .collect()
}

/// Reports the redactions that are still being retried. Their attempts last for hours, and the data stays meanwhile.
fn failing_redaction_problems(state: &State) -> Vec<wire::Need> {
    let is_failing = |job: &jobs::Job| {
        let failures = match job.status {
            jobs::JobStatus::Waiting => job.attempts,
            jobs::JobStatus::Leased(_) => job.attempts.saturating_sub(1),
            jobs::JobStatus::Done(_) | jobs::JobStatus::Poisoned | jobs::JobStatus::Cancelled => 0,
        };
        job.kind() == jobs::JobKind::Redaction && failures >= MIN_REDACTION_FAILURES
    };

    let all = state.jobs.iter_after(None);
    all.filter(|(_, job)| is_failing(job))
        .map(|(id, job)| {
            let what = format!("A redaction of {} keeps failing", job.tenant);
            wire::Need {
                since: job.planned_at.0,
                ..job_problem(&id.to_string(), job, what)
            }
        })
        .collect()
}

fn job_problem(id: &str, job: &jobs::Job, what: String) -> wire::Need {
    let subject = ResourceKey {
        name: id.to_owned(),
        ..ResourceKey::for_tenant(ResourceKind::Job, &job.tenant)
    };
    critical_problem(&subject, what, job.error.as_str())
}

fn stuck_deletion_problems(state: &State) -> Vec<wire::Need> {
    let tenants = state.tenants.iter();
    let stuck = tenants.filter_map(|(id, tenant)| match &tenant.status {
        TenantStatus::Deleting(purge) if !purge.last_failure.is_empty() => Some(critical_problem(
            &ResourceKey::for_tenant(ResourceKind::Tenant, id),
            format!("The deletion of {id} is stuck"),
            purge.last_failure.as_str(),
        )),
        TenantStatus::Active
        | TenantStatus::Suspended { .. }
        | TenantStatus::Deleting(_)
        | TenantStatus::Deleted => None,
    });
    stuck.collect()
}

/// Returns the lint findings of each tenant's sampling policies, omitting tenants without findings.
fn lint_policy_sets(state: &State, now: UnixNano) -> Vec<wire::OddPolicySet> {
    let sets = state.policies.sets().map(|(tenant, _)| wire::OddPolicySet {
        tenant: tenant.to_string(),
        findings: lint_policy_set(state, tenant, now),
    });
    sets.filter(|set| !set.findings.is_empty()).collect()
}

fn drops_all_traces_problem(set: &wire::OddPolicySet) -> Option<wire::Need> {
    let nothing = wire::PolicyOddity::KeepsNothing;
    set.findings.iter().find(|found| found.code() == nothing)?;
    let tenant = TenantId::new(&set.tenant).ok()?;
    let subject = ResourceKey::for_tenant(ResourceKind::PolicySet, &tenant);
    let what = format!("All traces of {tenant} are dropped");
    let why = "Its sampling policies drop every trace.";
    Some(critical_problem(&subject, what, why))
}

fn licence_expiry_problems(state: &State, now: UnixNano) -> Vec<wire::Need> {
    let warnings = entitlements(state, now).warnings.into_iter();
    warnings
        .map(|(id, status)| {
            let subject = ResourceKey::named(ResourceKind::Licence, id.clone());
            let stands = licences::Event::StandingChanged { id, status };
            wire::Need {
                grave: false,
                ..critical_problem(&subject, stands.to_string(), "")
            }
        })
        .collect()
}

fn licence_limit_problems(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    let excesses = licences::limit_warnings(state, now).into_iter();
    excesses.map(|why| {
        let all = ResourceKey::named(ResourceKind::Licence, "");
        let what = "A licence limit needs attention".to_owned();
        wire::Need {
            grave: false,
            ..critical_problem(&all, what, why)
        }
    })
}

/// Returns a problem for each tenant and billing period whose invoice cannot be created, with the reason.
fn missing_invoice_problems(state: &State, now: UnixNano) -> Vec<wire::Need> {
    let missing = ledger::unbillable_periods(state, now);
    missing
        .map(|(tenant, period, why)| {
            let subject = ResourceKey::for_tenant(ResourceKind::Account, tenant);
            let what = format!("The invoice of {tenant} for {period} cannot be created");
            critical_problem(&subject, what, why.to_string())
        })
        .collect()
}

/// Reports months whose invoice was recently voided and not replaced. Takt drafts a replacement only on request.
fn voided_invoice_problems(state: &State, now: UnixNano) -> impl Iterator<Item = wire::Need> {
    state.ledger.books.iter().flat_map(move |(tenant, book)| {
        let all = book.invoices.iter();
        let voided = all.filter(|(_, one)| one.status == invoice::InvoiceStatus::Void);
        voided.filter_map(move |(id, void)| {
            let (period, since) = (void.bill.period, void.settled_at?);
            let is_followed = book.invoices.values().any(|other| {
                other.bill.period == period
                    && (other.status != invoice::InvoiceStatus::Void
                        || other.version > void.version)
            });
            if is_followed || now.since(since) >= VOIDED_REPORT_DURATION {
                return None;
            }
            let subject = ResourceKey {
                name: id.to_string(),
                ..ResourceKey::for_tenant(ResourceKind::Invoice, tenant)
            };
            let what = format!("{tenant} has no invoice for {period}");
            let why = "The invoice was voided, and no replacement has been drafted.";
            Some(wire::Need {
                grave: false,
                since: since.0,
                ..critical_problem(&subject, what, why)
            })
        })
    })
}

fn draft_invoice_reminder(state: &State) -> Option<wire::Need> {
    let books = state.ledger.books.values();
    let drafts = books.flat_map(|book| book.invoices_in_draft());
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
        ..critical_problem(&ResourceKey::named(ResourceKind::Invoice, ""), what, why)
    })
}
