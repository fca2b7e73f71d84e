//! Tests the table of endpoints, and writes the list of routes that other tests call.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use expect_test::expect_file;
use http::Method;
use takt_endpoints::table::{ALL, DOWNSCALE_MARKER, PARTITION_DOWNSCALE, SETTLED, TAG_VALUES_V2};
use takt_endpoints::{Endpoint, Parameter, ResponseBody};

fn example_path(endpoint: &Endpoint) -> String {
    let path = endpoint.path.replace("{*name}", "name");
    let path = path.replace("{*resource}", "api/mcp");
    match path.replace("{tenant}", "shop") {
        path if path.contains('{') => endpoint.path_with("x"),
        path => path,
    }
}

#[test]
fn every_endpoint_is_found_by_its_own_path() {
    for endpoint in ALL {
        let found = Endpoint::find(&example_path(endpoint));
        assert_eq!(found.map(|it| it.name), Some(endpoint.name));
    }
}

#[test]
fn a_path_does_not_inherit_the_access_of_its_prefix() {
    for path in ["/status/new", "/api/v2/traces/x/new", "/live-store/new"] {
        assert!(Endpoint::find(path).is_none(), "{path}");
    }
}

#[test]
fn every_placeholder_has_a_parameter() {
    for endpoint in ALL {
        let placeholders = endpoint.path.matches('{').count();
        let parameters = usize::from(endpoint.path_parameter.is_some());
        assert_eq!(placeholders, parameters, "{}", endpoint.name);
    }
}

#[test]
fn a_path_value_can_contain_slashes() {
    let value = TAG_VALUES_V2.path_value("/api/v2/search/tag/.a/values/b/values");
    assert_eq!(value, Some(".a/values/b"));
    assert_eq!(TAG_VALUES_V2.template(), "/api/v2/search/tag/{tag}/values");
}

#[test]
fn no_two_endpoints_share_a_metric_label() {
    let mut labels = BTreeSet::new();
    for label in ALL.iter().filter_map(|endpoint| endpoint.label) {
        assert!(labels.insert(label), "{label}");
    }
}

/// The query log masks a parameter by its name alone.
#[test]
fn a_name_has_the_same_kind_in_all_queries() {
    let all = ALL.iter();
    for query in all.filter(|it| matches!(it.response, ResponseBody::QueryResult)) {
        for Parameter { name, kind, .. } in query.parameters.iter().chain(&query.path_parameter) {
            assert_eq!(Parameter::kind_in_queries(name), Some(*kind), "{name}");
        }
    }
}

#[test]
fn generated_list_of_routes_is_current() {
    const MARKER: &str = "# `make fix` writes the rest of this file from the table of endpoints.\n";
    let saved = include_str!("../../../../../tests/compat/routes.txt");
    let (other_protocols, _) = saved.split_once(MARKER).unwrap();

    let mut list = format!("{other_protocols}{MARKER}");
    for endpoint in ALL.iter().filter(|it| !it.methods.is_empty()) {
        // The tests call every route of the list, and must neither drain their process nor wait for its work.
        let drains = [DOWNSCALE_MARKER.name, PARTITION_DOWNSCALE.name].contains(&endpoint.name);
        let query = match endpoint.name == SETTLED.name {
            true => "?work=settings",
            false => "",
        };

        let methods = endpoint.methods.iter().map(Method::as_str);
        let methods = Vec::from_iter(methods.filter(|it| !(drains && *it == "POST"))).join(",");
        writeln!(list, "api {methods} {}{query}", example_path(endpoint)).unwrap();
    }
    expect_file!["../../../../../tests/compat/routes.txt"].assert_eq(&list);
}
