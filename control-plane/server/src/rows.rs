//! Looks up a resource of any kind by its `ResourceKey` (kind, tenant and name), and converts it to a *row*: the API
//! message that can contain any kind of resource.

pub(crate) mod cache;
mod kinds;
mod messages;

use prost::Message as _;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::row::Row;
use takt_domain::access::Name;
use takt_domain::decisions::DecisionFileId;
use takt_domain::ledger::CardName;
use takt_domain::nodes::{LeaseName, NodeName};
use takt_domain::overrides::USER_CONFIGURABLE;
use takt_domain::ring::RingKind;
use takt_domain::{OverrideLayer, ResourceKey, ResourceKind, State};
use takt_model::TenantId;
use takt_views::ResourceFilter;
use tonic::Status;

use crate::errors::invalid_argument;
use crate::request::parse_optional_tenant;
use crate::{
    access, billing, decisions, jobs, ledger, licences, nodes, policies, ring, rules, tenants,
};

pub(crate) use kinds::list_resource_keys;
pub(crate) use messages::{RowUpdate, WatchUpdateChunk, WatchUpdateChunker};

/// Returns a resource as the admin API shows it, or `None` if it does not exist.
pub(crate) fn find(state: &State, subject: &ResourceKey) -> Option<wire::Row> {
    let (tenant, name) = (subject.tenant.as_ref(), subject.name.as_str());
    // Resources that belong to no tenant are found only if the subject names none.
    let global = tenant.is_none().then_some(name);
    let purpose = |name: &str| RingKind::ALL.into_iter().find(|it| it.name() == name);
    let row = match subject.resource {
        ResourceKind::Tenant => Row::Tenant(tenants::find(state, tenant?)?),
        ResourceKind::Overrides => {
            let values = state.overrides.get(&overrides_layer(subject)?)?;
            Row::Overrides(wire::OverridesLayer {
                values: values.public_fields(),
                version: values.version.0,
            })
        }
        ResourceKind::RuleGroup
        | ResourceKind::UserRuleGroup
        | ResourceKind::AttributeRule
        | ResourceKind::RuleInheritance => rules::rows::find(state, subject)?,
        ResourceKind::PolicySet => {
            state.policies.for_tenant(tenant?)?;
            Row::PolicySet(policies::to_wire::policy_set_to_wire(state, tenant?))
        }
        ResourceKind::Segment => {
            let id = DecisionFileId(name.parse().ok()?);
            Row::Segment(decisions::find(state, tenant?, id)?)
        }
        ResourceKind::Account => {
            let book = state.ledger.books.get(tenant?)?;
            Row::Account(ledger::account_to_wire(state, tenant?, book).encode_to_vec())
        }
        ResourceKind::Credit => {
            let (tenant, id) = (tenant?, name.parse().ok()?);
            match billing::find_credit(state, tenant, id) {
                Some(credit) => Row::Credit(credit.encode_to_vec()),
                None => {
                    Row::Commitment(billing::find_commitment(state, tenant, id)?.encode_to_vec())
                }
            }
        }
        ResourceKind::Invoice => {
            let invoice = billing::find_invoice(state, tenant?, name.parse().ok()?)?;
            Row::Invoice(invoice.encode_to_vec())
        }
        ResourceKind::Ring => Row::Ring(ring::find(state, purpose(global?)?)?),
        ResourceKind::Partition => {
            let (ring, number) = global?.split_once('/')?;
            let (ring, number) = (purpose(ring)?, number.parse().ok()?);
            Row::Partition(ring::find_partition(state, ring, number)?)
        }
        ResourceKind::AccessPolicy => {
            Row::AccessPolicy(access::find_policy(state, &Name::new(global?).ok()?)?)
        }
        ResourceKind::Token => Row::Token(access::find_token(state, &Name::new(global?).ok()?)?),
        ResourceKind::OidcIssuer => {
            Row::OidcIssuer(access::find_issuer(state, &Name::new(global?).ok()?)?)
        }
        // A licence's status depends on the time. Use the time of the newest log record.
        ResourceKind::Licence => Row::Licence(licences::find(state, global?, state.at)?),
        ResourceKind::RateCard => {
            let card = billing::find_rate_card(state, &CardName::new(global?).ok()?)?;
            Row::RateCard(card.encode_to_vec())
        }
        ResourceKind::Job => Row::Job(jobs::find(state, global?.parse().ok()?)?),
        ResourceKind::Node => Row::Node(nodes::find(state, &NodeName::new(global?).ok()?)?),
        ResourceKind::Lease => {
            let name = LeaseName::new(global?).ok()?;
            Row::Lease(nodes::lease_to_wire(&name, state.nodes.leases.get(&name)?))
        }
        ResourceKind::Cluster if tenant.is_none() => Row::Cluster(wire::Founding {
            cluster: state.cluster.id?.to_string(),
            founded_at: state.cluster.founded_at.0,
            level: state.cluster.level,
            version: state.cluster.version.0,
        }),
        ResourceKind::Cluster | ResourceKind::Usage => return None,
    };
    Some(wire::Row { row: Some(row) })
}

/// Returns a resource as an API message, and that message's encoded size in bytes. Returns `None` if it does not exist.
pub(crate) fn find_row_with_size(
    state: &State,
    subject: &ResourceKey,
) -> Option<(wire::Row, usize)> {
    let row = find(state, subject)?;
    let size = row.encoded_len();
    Some((row, size))
}

/// Returns the set of overrides that a resource key identifies: the defaults, a tenant's, or those that a tenant sets
/// itself. Returns `None` if the key identifies none of these.
fn overrides_layer(subject: &ResourceKey) -> Option<OverrideLayer> {
    match (&subject.tenant, subject.name.as_str()) {
        (None, "") => Some(OverrideLayer::Defaults),
        (Some(tenant), "") => Some(OverrideLayer::Tenant(tenant.clone())),
        (Some(tenant), USER_CONFIGURABLE) => Some(OverrideLayer::UserConfigurable(tenant.clone())),
        (None | Some(_), _) => None,
    }
}

pub(crate) fn resource_to_wire(resource: ResourceKind) -> wire::Resource {
    match resource {
        ResourceKind::Tenant => wire::Resource::Tenant,
        ResourceKind::Overrides => wire::Resource::Overrides,
        ResourceKind::Ring => wire::Resource::Ring,
        ResourceKind::Lease => wire::Resource::Lease,
        ResourceKind::Partition => wire::Resource::Partition,
        ResourceKind::PolicySet => wire::Resource::PolicySet,
        ResourceKind::Segment => wire::Resource::Segment,
        ResourceKind::AccessPolicy => wire::Resource::AccessPolicy,
        ResourceKind::Token => wire::Resource::Token,
        ResourceKind::OidcIssuer => wire::Resource::OidcIssuer,
        ResourceKind::Licence => wire::Resource::Licence,
        ResourceKind::Account => wire::Resource::Account,
        ResourceKind::RateCard => wire::Resource::RateCard,
        ResourceKind::Credit => wire::Resource::Credit,
        ResourceKind::Invoice => wire::Resource::Invoice,
        ResourceKind::Usage => wire::Resource::Usage,
        ResourceKind::Job => wire::Resource::Job,
        ResourceKind::Node => wire::Resource::Node,
        ResourceKind::Cluster => wire::Resource::Cluster,
        ResourceKind::RuleGroup => wire::Resource::RuleGroup,
        ResourceKind::UserRuleGroup => wire::Resource::UserRuleGroup,
        ResourceKind::AttributeRule => wire::Resource::AttributeRule,
        ResourceKind::RuleInheritance => wire::Resource::RuleInheritance,
    }
}

pub(crate) fn parse_resource(number: i32) -> Result<ResourceKind, Status> {
    let requested = wire::Resource::try_from(number).ok();
    let found = ResourceKind::ALL
        .into_iter()
        .find(|resource| Some(resource_to_wire(*resource)) == requested);
    found.ok_or_else(|| {
        invalid_argument(
            "RESOURCE_UNKNOWN",
            format!("resource kind {number} is unknown"),
        )
    })
}

pub(crate) fn subject_to_wire(subject: &ResourceKey) -> wire::Subject {
    wire::Subject {
        resource: resource_to_wire(subject.resource).into(),
        tenant: subject
            .tenant
            .as_ref()
            .map(TenantId::to_string)
            .unwrap_or_default(),
        name: subject.name.clone(),
    }
}

pub(crate) fn parse_subject(subject: wire::Subject) -> Result<ResourceKey, Status> {
    let resource = parse_resource(subject.resource)?;
    if !resource.has_named_instances()
        && !matches!(
            resource,
            ResourceKind::Overrides | ResourceKind::RuleInheritance
        )
        && !subject.name.is_empty()
    {
        let kind = resource.name();
        let text = format!(
            "a `{kind}` resource has no name; identify it by its tenant in `subject.tenant`"
        );
        return Err(invalid_argument("NAME_UNFIT", text));
    }
    Ok(ResourceKey {
        resource,
        tenant: parse_optional_tenant(&subject.tenant)?,
        name: subject.name,
    })
}

/// Builds a filter from request fields. An empty field matches everything.
pub(crate) fn parse_filter(
    resources: &[i32],
    tenant: &str,
    name: String,
) -> Result<ResourceFilter, Status> {
    let resources = resources.iter().map(|number| parse_resource(*number));
    Ok(ResourceFilter {
        resources: resources.collect::<Result<_, _>>()?,
        tenant: parse_optional_tenant(tenant)?,
        name: (!name.is_empty()).then_some(name),
    })
}

#[cfg(test)]
mod tests;
