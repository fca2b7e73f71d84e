//! Checks the authorisation rules against the API definition, and the roles against the rules.

use std::collections::BTreeSet;

use prost_reflect::DescriptorPool;

use super::*;
use crate::auth::Role;

#[test]
fn each_method_needs_the_permission_in_the_reviewed_table() {
    let line = |method: &M| format!("{:<60} {}\n", method.path(), describe(rule_for(*method)));
    let table: Vec<String> = M::ALL.iter().map(line).collect();
    expect_test::expect_file!["permissions.txt"].assert_eq(&table.concat());
}

fn describe(rule: MethodAccessRule) -> String {
    let mut parts = vec![match rule.required_access {
        RequiredAccess::Public => "anyone".to_owned(),
        RequiredAccess::Authenticated => "any authenticated caller".to_owned(),
        RequiredAccess::Authorised => format!("{}:{}", rule.kind.name(), rule.verb.name()),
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
    let pool = DescriptorPool::decode(takt_wire::DESCRIPTORS).unwrap();
    let mut wrong = Vec::new();
    for method in M::ALL {
        let (service, name) = method
            .path()
            .trim_start_matches('/')
            .split_once('/')
            .unwrap();
        let service = pool.get_service_by_name(service).unwrap();
        let found = service
            .methods()
            .find(|found| found.name() == name)
            .unwrap();
        let request = found.input();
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
        "add `.with_tenant_field(…)` in rules.rs for {wrong:#?}"
    );
}

#[test]
fn what_changes_something_is_no_mere_reading() {
    for method in M::ALL {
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
                    any(kind, &PermissionResource::ALL.map(PermissionResource::name)),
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
