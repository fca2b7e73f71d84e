//! Reads the options with which the protos mark the control plane's methods (`method_options.proto`).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost_reflect::Value;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1::MethodPermission;
use takt_log::method_descriptor;

static OPTIONS: LazyLock<BTreeMap<AdminMethod, MethodOptions>> = LazyLock::new(|| {
    let methods = AdminMethod::ALL.iter();
    methods
        .map(|&method| (method, MethodOptions::read(method)))
        .collect()
});

/// The options of one method.
#[derive(Debug)]
pub(crate) struct MethodOptions {
    pub(crate) permission: MethodPermission,
    /// Whether only the leader can serve the method.
    pub(crate) needs_leader: bool,
    /// Whether the method's stream can stay open indefinitely, so that a shutdown must end it.
    pub(crate) is_endless: bool,
}

impl MethodOptions {
    pub(crate) fn of(method: AdminMethod) -> &'static Self {
        &OPTIONS[&method]
    }

    fn read(method: AdminMethod) -> Self {
        let permission = option(method, "takt.admin.v1.permission");
        let permission = permission
            .as_message()
            .and_then(|it| it.transcode_to().ok());
        let is_set = |name| option(method, name) == Value::Bool(true);

        Self {
            permission: permission.expect("the generated types match the generated descriptors"),
            needs_leader: method.mutates() || is_set("takt.admin.v1.needs_leader"),
            is_endless: is_set("takt.admin.v1.endless"),
        }
    }
}

/// Returns the value of a method's option, or the option's default.
fn option(method: AdminMethod, name: &str) -> Value {
    let method = method_descriptor(method);
    let option = method.parent_pool().get_extension_by_name(name);
    let option = option.expect("the generated descriptors have the method options");
    method.options().get_extension(&option).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn methods_with(is_wanted: impl Fn(AdminMethod, &MethodOptions) -> bool) -> Vec<AdminMethod> {
        let methods = AdminMethod::ALL.iter().copied();
        methods
            .filter(|&method| is_wanted(method, MethodOptions::of(method)))
            .collect()
    }

    #[test]
    fn commands_and_changes_of_membership_need_the_leader() {
        assert_eq!(
            methods_with(|method, options| options.needs_leader != method.mutates()),
            [
                AdminMethod::ClusterAddMember,
                AdminMethod::ClusterPromoteMember,
                AdminMethod::ClusterRemoveMember,
                AdminMethod::ClusterTransferLeader,
            ]
        );
    }

    #[test]
    fn a_shutdown_ends_the_streams_that_follow_changes() {
        assert_eq!(
            methods_with(|_, options| options.is_endless),
            [
                AdminMethod::LogShowLog,
                AdminMethod::ResourceWatch,
                AdminMethod::StatusWatchStatus,
                AdminMethod::ControlSubscribe,
            ]
        );
    }
}
