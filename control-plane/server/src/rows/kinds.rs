//! Lists the resources of each kind in order, one page at a time, so that no caller needs a complete list in memory.

use std::ops::Bound;
use std::sync::Arc;

use takt_domain::decisions::DecisionFileIndex;
use takt_domain::ledger::TenantLedger;
use takt_domain::{OverrideLayer, ResourceKey, ResourceKind, State, ring};
use takt_model::TenantId;
use uuid::Uuid;

type KeyBounds<T> = (Bound<T>, Bound<T>);

/// Returns the keys of up to `limit` resources of one kind, starting after the key `after`. If `tenant` is set, returns
/// only that tenant's resources.
#[expect(clippy::too_many_lines, reason = "one arm per resource")]
pub(crate) fn list_resource_keys(
    state: &State,
    resource: ResourceKind,
    tenant: Option<&TenantId>,
    after: Option<&ResourceKey>,
    limit: usize,
) -> Vec<ResourceKey> {
    let from = tenant.or_else(|| after?.tenant.as_ref());
    let books = || {
        let from = from.cloned().map_or(Bound::Unbounded, Bound::Included);
        state.ledger.books.range((from, Bound::Unbounded))
    };
    match resource {
        ResourceKind::Tenant => {
            let after = after.and_then(|after| after.tenant.clone());
            let range = state.tenants.range(key_bounds(after, tenant.cloned()));
            let subjects = range.map(|(id, _)| ResourceKey::for_tenant(resource, id));
            subjects.take(limit).collect()
        }
        ResourceKind::Overrides => match (tenant, after) {
            (None, after) => {
                let after = after.and_then(super::overrides_layer);
                let layers = state.overrides.range(key_bounds(after, None));
                layers
                    .map(|(layer, _)| layer.resource_key())
                    .take(limit)
                    .collect()
            }
            (Some(tenant), None) => [OverrideLayer::Tenant, OverrideLayer::UserConfigurable]
                .map(|layer| layer(tenant.clone()))
                .iter()
                .filter(|layer| state.overrides.contains_key(*layer))
                .map(OverrideLayer::resource_key)
                .collect(),
            // The first page had both of the tenant's layers.
            (Some(_), Some(_)) => Vec::new(),
        },
        ResourceKind::RuleGroup
        | ResourceKind::UserRuleGroup
        | ResourceKind::AttributeRule
        | ResourceKind::RuleInheritance => {
            crate::rules::rows::list_keys(state, resource, tenant, after, limit)
        }
        ResourceKind::PolicySet => {
            let sets = state.policies.sets_starting_at(from);
            page_of_tenant_resources(resource, sets, single_empty_name, after, tenant, limit)
        }
        ResourceKind::Account => {
            page_of_tenant_resources(resource, books(), single_empty_name, after, tenant, limit)
        }
        ResourceKind::Segment => {
            let indexes = state.decisions.tenants_starting_at(from);
            let ids = |index: &DecisionFileIndex| {
                index
                    .entries()
                    .map(|row| row.segment.id.to_string())
                    .collect()
            };
            page_of_tenant_resources(resource, indexes, ids, after, tenant, limit)
        }
        ResourceKind::Credit => {
            let ids = |book: &Arc<TenantLedger>| {
                let (credits, commitments) = (book.credits.keys(), book.commitments.keys());
                let mut ids: Vec<_> = credits.chain(commitments).map(Uuid::to_string).collect();
                ids.sort_unstable();
                ids
            };
            page_of_tenant_resources(resource, books(), ids, after, tenant, limit)
        }
        ResourceKind::Invoice => {
            let ids =
                |book: &Arc<TenantLedger>| book.invoices.keys().map(Uuid::to_string).collect();
            page_of_tenant_resources(resource, books(), ids, after, tenant, limit)
        }
        _ if tenant.is_some() && resource.is_installation_wide() => Vec::new(),
        ResourceKind::Ring => {
            page_of_global_resources(resource, state.ring.by_purpose.keys(), after, limit)
        }
        ResourceKind::Partition => {
            let rings = state.ring.by_purpose.iter();
            let partitions = rings.flat_map(|(purpose, ring)| {
                let numbers = ring.partitions.keys();
                numbers.map(|number| ring::partition_name(*purpose, *number))
            });
            page_of_global_resources(resource, partitions, after, limit)
        }
        ResourceKind::AccessPolicy => {
            page_of_global_resources(resource, state.access.policies().keys(), after, limit)
        }
        ResourceKind::Token => {
            page_of_global_resources(resource, state.access.tokens().keys(), after, limit)
        }
        ResourceKind::OidcIssuer => {
            page_of_global_resources(resource, state.access.issuers().keys(), after, limit)
        }
        ResourceKind::Licence => {
            page_of_global_resources(resource, state.licences.rows.keys(), after, limit)
        }
        ResourceKind::RateCard => {
            page_of_global_resources(resource, state.ledger.cards.keys(), after, limit)
        }
        ResourceKind::Node => {
            page_of_global_resources(resource, state.nodes.by_name.keys(), after, limit)
        }
        ResourceKind::Lease => {
            page_of_global_resources(resource, state.nodes.leases.keys(), after, limit)
        }
        ResourceKind::Job => {
            let after = after.and_then(|after| after.name.parse().ok());
            let jobs = state.jobs.iter_after(after).map(|(id, _)| id);
            page_of_global_resources(resource, jobs, None, limit)
        }
        ResourceKind::Cluster if after.is_some() || state.cluster.id.is_none() => Vec::new(),
        ResourceKind::Cluster => vec![ResourceKey::named(resource, "")],
        // Usage has no rows. Its totals are in the account, and its sources are in the history.
        ResourceKind::Usage => Vec::new(),
    }
}

/// Returns a list with one empty name. It lists a tenant's resources for the kinds of which a tenant has just one.
fn single_empty_name<T>(_: T) -> Vec<String> {
    vec![String::new()]
}

/// Returns a page of resources that belong to tenants, ordered by tenant and name.
fn page_of_tenant_resources<'a, T>(
    resource: ResourceKind,
    tenants: impl Iterator<Item = (&'a TenantId, T)>,
    names: impl Fn(T) -> Vec<String>,
    after: Option<&ResourceKey>,
    only: Option<&TenantId>,
    limit: usize,
) -> Vec<ResourceKey> {
    let tenants = tenants.take_while(|(tenant, _)| only.is_none_or(|only| *tenant == only));
    let all = tenants.flat_map(|(tenant, of)| {
        names(of).into_iter().map(move |name| ResourceKey {
            name,
            ..ResourceKey::for_tenant(resource, tenant)
        })
    });
    all.skip_while(|found| Some(found) <= after)
        .take(limit)
        .collect()
}

/// Returns the keys of up to `limit` resources that belong to no tenant, starting after the key `after`. Scans `names`
/// from the start for each page, because there are few such resources.
fn page_of_global_resources(
    resource: ResourceKind,
    names: impl Iterator<Item: ToString>,
    after: Option<&ResourceKey>,
    limit: usize,
) -> Vec<ResourceKey> {
    let all = names.map(|name| ResourceKey::named(resource, name.to_string()));
    match after {
        None => all.take(limit).collect(),
        Some(after) => all
            .skip_while(|found| found != after)
            .skip(1)
            .take(limit)
            .collect(),
    }
}

/// Returns the range of keys that follow `after`, restricted to the single key `only` if that is set.
fn key_bounds<T: Clone + Ord>(after: Option<T>, only: Option<T>) -> KeyBounds<T> {
    match (after, only) {
        (None, None) => (Bound::Unbounded, Bound::Unbounded),
        (Some(after), None) => (Bound::Excluded(after), Bound::Unbounded),
        (None, Some(only)) => (Bound::Included(only.clone()), Bound::Included(only)),
        // The first page had the only key, so the range is empty.
        (Some(_), Some(only)) => (Bound::Included(only.clone()), Bound::Excluded(only)),
    }
}
