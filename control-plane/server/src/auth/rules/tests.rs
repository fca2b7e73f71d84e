//! Checks the authorisation rules against the API definition, and the roles against the rules.

use std::collections::BTreeSet;

use takt_log::method_descriptor;

use super::*;
use crate::auth::Role;

#[test]
fn each_method_needs_the_permission_in_the_reviewed_table() {
    let line =
        |method: &AdminMethod| format!("{:<60} {}\n", method.path(), describe(rule_for(*method)));
    let table: Vec<String> = AdminMethod::ALL.iter().map(line).collect();
    expect_test::expect_file!["permissions.txt"].assert_eq(&table.concat());
}

fn describe(rule: MethodAccessRule) -> String {
    let mut parts = vec![match rule.required_access {
        RequiredAccess::Public => "anyone".to_owned(),
        RequiredAccess::Authenticated => "any authenticated caller".to_owned(),
        RequiredAccess::Authorised => format!("{}:{}", resource_name(rule.kind), rule.verb.name()),
    }];

    if let Some(path) = rule.tenant {
        parts.push(format!(" for the tenant in `{path}`"));
    }
    if let Some(path) = rule.fallback_tenant {
        parts.push(format!(" or `{path}`"));
    }
    if let Some(path) = rule.global_field {
        parts.push(format!(", but for the installation if `{path}` is set"));
    }
    if rule.filters_by_tenant {
        parts.push(", filtered by tenant".to_owned());
    }
    if rule.checks_named_tenant {
        parts.push(" unless it names one".to_owned());
    }
    parts.concat()
}

#[test]
fn a_request_that_names_a_tenant_has_a_rule_that_reads_it() {
    let mut wrong = Vec::new();
    for method in AdminMethod::ALL {
        let descriptor = method_descriptor(*method);
        let (service, request) = (descriptor.parent_service(), descriptor.input());
        let tenant = ["tenant", "scope"].map(|field| request.get_field_by_name(field).is_some());
        // An access policy can name a tenant, but does not belong to it. Only the installation's admins manage access.
        let access = rule_for(*method).kind == PermissionResource::Access;
        // No permission within a tenant allows a change of its attribute rules.
        let masking = service.name() == "AttributeRuleService" && method.mutates();
        if tenant.contains(&true) && rule_for(*method).tenant.is_none() && !access && !masking {
            wrong.push(method.path());
        }
    }
    assert!(
        wrong.is_empty(),
        "add `tenant_field` to the permission of {wrong:#?}"
    );
}

#[test]
fn what_changes_something_is_no_mere_reading() {
    for method in AdminMethod::ALL {
        if method.mutates() {
            assert_ne!(
                rule_for(*method).verb,
                PermissionVerb::Read,
                "{}",
                method.path()
            );
        }
    }
}

#[test]
fn no_kind_of_resource_is_skipped() {
    let pool = method_descriptor(AdminMethod::SessionWhoAmI).parent_pool();
    let kinds = pool.get_enum_by_name("takt.admin.v1.PermissionResource");
    assert_eq!(all_resources().count() + 1, kinds.unwrap().values().len());
}

#[test]
fn roles_speak_of_kinds_and_verbs_that_exist() {
    let mut roles = BTreeSet::new();
    for line in include_str!("../rules.csv").lines() {
        let words: Vec<&str> = line.split(',').map(str::trim).collect();
        let any = |name: &str, names: &[&str]| name == "*" || names.contains(&name);
        let role = |name: &str| Role::ALL.into_iter().any(|role| role.name() == name);
        match words.as_slice() {
            ["p", who, kind, verb] => {
                assert!(role(who), "{line}");
                assert!(
                    *kind == "*" || all_resources().any(|it| resource_name(it) == *kind),
                    "{line}"
                );
                assert!(
                    any(verb, &PermissionVerb::ALL.map(PermissionVerb::name)),
                    "{line}"
                );
                roles.insert((*who).to_owned());
            }
            ["g", who, like] => assert!(role(who) && role(like), "{line}"),
            _ => assert!(line.is_empty() || line.starts_with('#'), "{line}"),
        }
    }
    let all: BTreeSet<String> = Role::ALL.map(|role| role.name().to_owned()).into();
    assert_eq!(roles, all);
}
