//! The permission that each API method requires, from the option `permission` in its proto.

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1::Callers;
use takt_control_wire::takt::admin::v1::method_permission::Requirement;
use takt_model::named;

use crate::method_options::MethodOptions;

pub use takt_control_wire::takt::admin::v1::PermissionResource;

/// The permission that a method requires, and where its request names the tenant. `method_options.proto` describes
/// the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MethodAccessRule {
    pub(super) verb: PermissionVerb,
    pub(super) kind: PermissionResource,
    pub(super) tenant: Option<&'static str>,
    pub(super) fallback_tenant: Option<&'static str>,
    pub(super) global_field: Option<&'static str>,
    /// Whether the handler filters its response by [`VisibleTenants`](crate::request::VisibleTenants).
    pub(super) filters_by_tenant: bool,
    pub(super) checks_named_tenant: bool,
    pub(super) required_access: RequiredAccess,
}

/// The level of access that a method requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequiredAccess {
    /// Any caller, even one that has not signed in.
    Public,
    /// Any authenticated caller.
    Authenticated,
    /// A caller with a role that has the permission.
    Authorised,
}

named! {
    /// The action part of a permission.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum PermissionVerb {
        Read => "read",
        Write => "write",
        /// A node's report on its own state and work.
        Report => "report",
    }
}

/// Returns all kinds of resource. The proto numbers them from 1, without gaps.
pub(super) fn all_resources() -> impl Iterator<Item = PermissionResource> {
    (1_i32..).map_while(|number| PermissionResource::try_from(number).ok())
}

/// Returns the name of a kind of resource in permissions and roles, such as `tenant`.
pub(super) fn resource_name(kind: PermissionResource) -> String {
    let name = kind.as_str_name();
    name.trim_start_matches("PERMISSION_RESOURCE_")
        .to_ascii_lowercase()
}

/// Returns whether a node calls the method to report on its own state or work. Returns `false` for `ReportPresence`,
/// because that method relays the heartbeats of other nodes.
pub(crate) fn is_node_report_method(method: AdminMethod) -> bool {
    rule_for(method).verb == PermissionVerb::Report && method != AdminMethod::PresenceReportPresence
}

/// Returns the rule for a method.
pub(super) fn rule_for(method: AdminMethod) -> MethodAccessRule {
    const CHECKED: &str = "code generation has checked every method's permission";
    let permission = &MethodOptions::of(method).permission;
    let on_resource = |verb: PermissionVerb, kind: i32| {
        permission_rule(verb, PermissionResource::try_from(kind).expect(CHECKED))
    };

    let rule = match permission.requirement.as_ref().expect(CHECKED) {
        Requirement::Read(kind) => on_resource(PermissionVerb::Read, *kind),
        Requirement::Write(kind) => on_resource(PermissionVerb::Write, *kind),
        Requirement::Report(kind) => on_resource(PermissionVerb::Report, *kind),
        Requirement::OpenTo(callers) => MethodAccessRule {
            required_access: match Callers::try_from(*callers).expect(CHECKED) {
                Callers::All => RequiredAccess::Public,
                Callers::Authenticated | Callers::Unspecified => RequiredAccess::Authenticated,
            },
            ..permission_rule(PermissionVerb::Read, PermissionResource::Status)
        },
    };
    MethodAccessRule {
        tenant: permission.tenant_field.as_deref(),
        fallback_tenant: permission.fallback_tenant_field.as_deref(),
        global_field: permission.global_field.as_deref(),
        filters_by_tenant: permission.filters_by_tenant,
        checks_named_tenant: permission.checks_named_tenant,
        ..rule
    }
}

/// Returns a rule that requires a permission, and reads nothing from the request.
pub(super) const fn permission_rule(
    verb: PermissionVerb,
    kind: PermissionResource,
) -> MethodAccessRule {
    MethodAccessRule {
        verb,
        kind,
        tenant: None,
        fallback_tenant: None,
        global_field: None,
        filters_by_tenant: false,
        checks_named_tenant: false,
        required_access: RequiredAccess::Authorised,
    }
}

#[cfg(test)]
mod tests;
