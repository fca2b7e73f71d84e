//! Checks that every method of the control plane states a valid permission (`method_options.proto`).

use anyhow::{Context as _, Result, bail, ensure};
use protox::prost_reflect::{
    DescriptorPool, ExtensionDescriptor, Kind, MessageDescriptor, MethodDescriptor, Value,
};

use crate::methods::CONTROL;

pub(crate) fn check(pool: &DescriptorPool) -> Result<()> {
    let option = pool
        .get_extension_by_name("takt.admin.v1.permission")
        .context("the option `permission` is not defined")?;

    let services = pool.services();
    for service in services.filter(|service| CONTROL.contains(&service.package_name())) {
        for method in service.methods() {
            check_method(&method, &option)
                .with_context(|| format!("`{}` has no valid permission", method.full_name()))?;
        }
    }
    Ok(())
}

fn check_method(method: &MethodDescriptor, option: &ExtensionDescriptor) -> Result<()> {
    let permission = method.options().get_extension(option).into_owned();
    let permission = permission.as_message().context("it is not a message")?;

    // The enums of the option are its requirements, and its strings are paths of request fields.
    let mut has_requirement = false;
    for (field, value) in permission.fields() {
        match value {
            Value::EnumNumber(number) => has_requirement = *number != 0,
            Value::String(path) if !is_string_field(&method.input(), path) => bail!(
                "`{}` is `{path}`, which is not a string field of the request",
                field.name()
            ),
            _ => {}
        }
    }
    ensure!(
        has_requirement,
        "give it the option `permission`, with `read`, `write`, `report` or `open_to`"
    );
    Ok(())
}

fn is_string_field(message: &MessageDescriptor, path: &str) -> bool {
    let kind = |name: &str| {
        let field = message.get_field_by_name(name);
        field.filter(|it| !it.is_list()).map(|it| it.kind())
    };
    match path.split_once('.') {
        Some((name, rest)) => {
            matches!(kind(name), Some(Kind::Message(inner)) if is_string_field(&inner, rest))
        }
        None => kind(path) == Some(Kind::String),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = r#"
        syntax = "proto3";
        package takt.admin.v1;
        import "takt/admin/v1/method_options.proto";
        service PaintService {
          rpc Mix(Paint) returns (Paint) { OPTIONS }
        }
        message Paint {
          string tenant = 1;
          repeated string colours = 2;
          Paint base = 3;
        }
    "#;

    fn check_example(options: &str) -> Result<()> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("example.proto");
        std::fs::write(&file, EXAMPLE.replace("OPTIONS", options)).unwrap();
        let root = crate::workspace_root().join("api/proto");
        let compiler = crate::compile(&[file], &[directory.path(), &root]).unwrap();
        check(&compiler.descriptor_pool())
    }

    #[test]
    fn a_method_needs_a_requirement() {
        for options in [
            "",
            r#"option (permission) = {tenant_field: "tenant"};"#,
            "option (permission) = {read: PERMISSION_RESOURCE_UNSPECIFIED};",
            "option (permission) = {open_to: CALLERS_UNSPECIFIED};",
        ] {
            let error = format!("{:#}", check_example(options).unwrap_err());
            assert!(error.contains("PaintService.Mix"), "{error}");
            assert!(error.contains("give it the option"), "{error}");
        }
    }

    #[test]
    fn a_path_must_lead_to_one_string() {
        for (path, is_valid) in [
            ("tenant", true),
            ("base.tenant", true),
            ("base", false),
            ("colours", false),
            ("tenant.name", false),
            ("owner", false),
            ("", false),
        ] {
            let options = format!(
                r#"option (permission) = {{read: PERMISSION_RESOURCE_JOB, tenant_field: "{path}"}};"#
            );
            assert_eq!(check_example(&options).is_ok(), is_valid, "{path}");
        }
    }
}
