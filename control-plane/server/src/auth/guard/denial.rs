//! Explains to a caller what was denied, and which scopes would allow it.

use std::sync::Arc;

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::{AccessState, Scope};
use takt_domain::overrides::check_not_moved;
use takt_model::TenantId;
use tonic::Status;

use super::AuthGuard;
use crate::auth::rules::MethodAccessRule;
use crate::auth::{
    Caller, GrantExtent, PermissionResource, PermissionVerb, Principal, Role, RoleGrant,
};
use crate::errors::command_rejection_status;
use crate::request::single_grpc_message;

impl AuthGuard {
    /// Returns the message for a denied request. `checked` is the tenant for which the request needs
    /// permission. `named` is the tenant that it names, even if it needs a wider permission.
    pub(super) fn explain_denial(
        &self,
        access: &AccessState,
        method: AdminMethod,
        rule: MethodAccessRule,
        checked: Option<&TenantId>,
        named: Option<&TenantId>,
    ) -> Result<String, (Status, &'static str)> {
        let extent = match named {
            Some(tenant) => format!(" for tenant `{tenant}`"),
            None if rule.tenant.is_some() && !rule.filters_by_tenant => {
                " for all tenants".to_owned()
            }
            None => String::new(),
        };
        let action = describe_action(method, rule);

        // For a filtered list, permission for any one tenant is enough.
        let any_tenant = rule
            .filters_by_tenant
            .then(TenantId::for_single_tenant_mode);
        let scopes = self.allowing_scopes(access, rule, checked.or(any_tenant.as_ref()))?;
        let scopes = match scopes.as_slice() {
            [scope] => format!("the scope `{scope}`"),
            several => {
                let names = Vec::from_iter(several.iter().map(|scope| format!("`{scope}`")));
                format!("one of the scopes {}", names.join(", "))
            }
        };

        let advice = match (checked, rule.tenant) {
            (Some(_), _) => ", with unrestricted access to this tenant",
            (None, Some("scope.user_configurable")) => {
                "; to change a tenant's own settings, use `user_configurable` (`--user-configurable`)"
            }
            (None, _) => "",
        };
        Ok(format!(
            "your token does not allow you to {action}{extent}; it needs {scopes}{advice}"
        ))
    }

    /// Returns the scopes whose roles have the permission of `rule` for `tenant`.
    fn allowing_scopes(
        &self,
        access: &AccessState,
        rule: MethodAccessRule,
        tenant: Option<&TenantId>,
    ) -> Result<Vec<Scope>, (Status, &'static str)> {
        let mut scopes = Vec::new();
        for scope in Scope::ALL {
            let Some(role) = Role::from_scope(scope) else {
                continue;
            };
            let mut grant = RoleGrant::for_installation(role);
            if role.is_tenant_scoped() {
                grant.domain = GrantExtent::EveryTenant;
            }

            let holder = Caller {
                principal: Principal::Anonymous,
                address: None,
                grants: Arc::new([grant]),
                lead: None,
            };
            if self.is_allowed(access, &holder, rule, tenant.cloned())? {
                scopes.push(scope);
            }
        }
        Ok(scopes)
    }
}

/// Rejects a request that names an override which has become a resource. No scope would allow it, so
/// the caller needs the new command instead of a list of scopes.
pub(super) fn reject_moved_overrides(
    method: AdminMethod,
    frame: &[u8],
) -> Result<(), (Status, &'static str)> {
    let names = changed_override_names(method, frame).unwrap_or_default();
    let checked = names.iter().try_for_each(|name| check_not_moved(name));
    checked.map_err(|moved| (command_rejection_status(&moved), moved.details().reason))
}

/// Returns `None` if the request changes no overrides, or is malformed.
fn changed_override_names(method: AdminMethod, frame: &[u8]) -> Option<Vec<String>> {
    let message = single_grpc_message(frame)?;
    match method {
        AdminMethod::OverridesChangeOverrides => {
            let request = wire::ChangeOverridesRequest::decode(message).ok()?;
            Some(request.set.into_keys().chain(request.clear).collect())
        }
        AdminMethod::OverridesReplaceOverrides => {
            let request = wire::ReplaceOverridesRequest::decode(message).ok()?;
            Some(request.fields.into_keys().collect())
        }
        _ => None,
    }
}

fn describe_action(method: AdminMethod, rule: MethodAccessRule) -> String {
    let verb = match rule.verb {
        PermissionVerb::Read => "view",
        PermissionVerb::Write => "manage",
        PermissionVerb::Report => "report on",
    };
    let service = takt_log::method_descriptor(method).parent_service();
    let object = match rule.kind {
        PermissionResource::Access => "access policies, tokens and identity providers",
        PermissionResource::Audit => "the history of changes",
        PermissionResource::Cluster => "the control plane's members",
        PermissionResource::Decision => "sampling decisions",
        PermissionResource::Job => "jobs and redactions",
        PermissionResource::Ledger => "usage and billing",
        PermissionResource::Licence => "licences",
        PermissionResource::Log => "copies of the control log, which contain secrets",
        PermissionResource::Node => "nodes",
        PermissionResource::Overrides => match method {
            AdminMethod::AttributeRuleCreateExemption
            | AdminMethod::AttributeRuleDeleteExemption => "exemptions from attribute rules",
            AdminMethod::AttributeRuleAcknowledgeGainedRules => "default attribute rules",
            AdminMethod::OverridesPreviewAttributeRules => "attribute rules",
            _ if service.name() == "AttributeRuleService" => "attribute rules",
            _ => "limits and other overrides",
        },
        PermissionResource::Queries => "logged and running queries",
        PermissionResource::Resource => "revisions and operations",
        PermissionResource::Ring => "rings and partitions",
        PermissionResource::Rules => "alerting and recording rules",
        PermissionResource::Sampling => "sampling policies",
        PermissionResource::Status => "the installation's status",
        PermissionResource::Team => "a team's tokens, budget and attribute rules",
        PermissionResource::Tenant => "tenant details",
        PermissionResource::View => "the settings that nodes subscribe to",
        PermissionResource::Unspecified => "this resource",
    };
    format!("{verb} {object}")
}
