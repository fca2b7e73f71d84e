//! Checks the import rules between the layers of `ARCHITECTURE.md` against `cargo metadata` and the source files.

#[path = "layers/portability.rs"]
mod portability;
#[path = "layers/process_inputs.rs"]
mod process_inputs;
#[path = "layers/query_stages.rs"]
mod query_stages;
#[path = "layers/queues.rs"]
mod queues;
#[path = "layers/sources.rs"]
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, Package};

use sources::source_files;

/// The architectural layer of a crate. A crate may import only from its own layer or a lower one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CrateLayer {
    Shared,
    Pure,
    Runtime,
    Edge,
    Binary,
    /// Runs in users' programs. It imports no other Takt crate, and reads the environment as `takt ctl` does.
    Sdk,
    /// Programs that build, test or measure Takt. Only other tools may import them.
    Tool,
}

const LAYERS: &[(CrateLayer, &[&str])] = &[
    (
        CrateLayer::Shared,
        &[
            "takt-model",
            "takt-policy",
            "takt-dialects",
            "takt-oidc",
            "takt-http",
            "takt-kit",
            "takt-stored",
            "takt-wire",
            "takt-control-stored",
            "takt-control-wire",
        ],
    ),
    (
        CrateLayer::Pure,
        &[
            "takt-domain",
            "takt-trace",
            "takt-attribute-rules",
            "takt-endpoints",
            "takt-traceql",
            "takt-engine",
            "takt-trace-view",
            "takt-formats",
            "takt-block",
            "takt-sampling",
        ],
    ),
    (
        CrateLayer::Runtime,
        &[
            "takt-log",
            "takt-reconcile",
            "takt-views",
            "takt-journal",
            "takt-kafka",
            "takt-store",
            "takt-store-reader",
            "takt-live",
            "takt-meter",
            "takt-volume",
            "takt-lifecycle",
            "takt-generator",
            "takt-peers",
            "takt-distributor",
            "takt-lane",
            "takt-placement",
            "takt-recent",
            "takt-cells",
            "takt-compact",
            "takt-query-log",
            "takt-query-log-store",
            // The write path reads the follower's view, so the follower is in a layer below `Edge`.
            "takt-follower",
        ],
    ),
    (
        CrateLayer::Edge,
        &[
            "takt-server",
            "takt-canary",
            "takt-console",
            "takt-gateway",
            "takt-receive",
            "takt-query",
            "takt-analysis",
            "takt-incidents",
            "takt-query-api",
            "takt-sampling-ops",
            "takt-remote-sampling",
            "takt-rules",
        ],
    ),
    (CrateLayer::Binary, &["takt"]),
    (CrateLayer::Sdk, &["takt-admin"]),
    (
        CrateLayer::Tool,
        &[
            "takt-codegen",
            "takt-testkit",
            "takt-test-clock",
            "takt-test-spans",
            "takt-test-network",
            "takt-chaos",
            "takt-sim",
            "takt-sim-journal",
            "takt-accidents",
            "takt-week",
            "takt-bench",
            "takt-bench-blocks",
            "takt-bench-control",
            "takt-fuzz",
            "takt-reference",
        ],
    ),
];

/// Returns the third-party crates on which the crates of `layer` must not depend directly.
fn forbidden_dependencies(layer: CrateLayer) -> &'static [&'static str] {
    match layer {
        CrateLayer::Shared => &["axum", "clap"],
        CrateLayer::Pure => &[
            "tokio",
            "tokio-util",
            "tokio-stream",
            "tonic",
            "axum",
            "hyper",
            "reqwest",
            "object_store",
            "rand",
            "tracing",
            "clap",
            "redb",
            "openraft",
        ],
        CrateLayer::Runtime | CrateLayer::Sdk => &["axum", "clap"],
        CrateLayer::Edge => &["clap"],
        CrateLayer::Binary | CrateLayer::Tool => &[],
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Plane {
    Control,
    Data,
}

fn plane_of(package: &Package) -> Option<Plane> {
    let path = package.manifest_path.as_str();
    if path.contains("/control-plane/") {
        Some(Plane::Control)
    } else if path.contains("/data-plane/") {
        Some(Plane::Data)
    } else {
        None
    }
}

/// Reads the variable at run time, so that `make guard-test` can check a copy with a planted flaw.
fn workspace_root() -> PathBuf {
    let root = std::env::var_os("CARGO_MANIFEST_DIR");
    root.expect("cargo sets CARGO_MANIFEST_DIR").into()
}

fn workspace_metadata() -> Metadata {
    MetadataCommand::new()
        .manifest_path(workspace_root().join("Cargo.toml"))
        .no_deps()
        .exec()
        .expect("cargo metadata runs")
}

fn layer_of(name: &str) -> Option<CrateLayer> {
    let (layer, _) = LAYERS.iter().find(|(_, names)| names.contains(&name))?;
    Some(*layer)
}

/// Returns the names of a package's direct dependencies, except dev-dependencies, which are not restricted.
fn direct_dependencies(package: &Package) -> impl Iterator<Item = &str> {
    package
        .dependencies
        .iter()
        .filter(|dependency| dependency.kind != DependencyKind::Development)
        .map(|dependency| dependency.name.as_str())
}

#[test]
fn every_crate_has_a_floor() {
    let metadata = workspace_metadata();
    let members: BTreeSet<&str> = metadata
        .packages
        .iter()
        .map(|package| package.name.as_str())
        .collect();
    let unassigned: Vec<_> = members
        .iter()
        .filter(|name| layer_of(name).is_none())
        .collect();
    assert!(
        unassigned.is_empty(),
        "give these crates a floor: {unassigned:?}"
    );
}

#[test]
fn imports_point_down_and_never_across_the_planes() {
    let metadata = workspace_metadata();
    let ours: BTreeMap<&str, &Package> = metadata
        .packages
        .iter()
        .map(|package| (package.name.as_str(), package))
        .collect();
    let mut violations = Vec::new();
    for (name, package) in &ours {
        for import in direct_dependencies(package) {
            let Some(imported) = ours.get(import) else {
                continue;
            };
            if layer_of(import) > layer_of(name) || layer_of(name) == Some(CrateLayer::Sdk) {
                violations.push(format!(
                    "{name} ({:?}) imports {import} ({:?})",
                    layer_of(name),
                    layer_of(import)
                ));
            }
            let planes = (plane_of(package), plane_of(imported));
            if planes == (Some(Plane::Control), Some(Plane::Data))
                || planes == (Some(Plane::Data), Some(Plane::Control))
            {
                violations.push(format!(
                    "{name} and {import} are of different planes; they meet in api/"
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
}

#[test]
fn no_floor_depends_on_what_it_must_never_know() {
    let mut violations = Vec::new();
    for package in &workspace_metadata().packages {
        let Some(layer) = layer_of(package.name.as_str()) else {
            continue;
        };
        for import in direct_dependencies(package)
            .filter(|import| forbidden_dependencies(layer).contains(import))
        {
            violations.push(format!("{} ({layer:?}) depends on {import}", package.name));
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
}

/// Returns the direct and indirect dependencies of a crate. Other projects' crates are listed without
/// their own dependencies.
fn transitive_dependencies<'a>(metadata: &'a Metadata, name: &str) -> BTreeSet<&'a str> {
    let find = |name: &str| metadata.packages.iter().find(|it| it.name.as_str() == name);
    let mut pending = vec![find(name).expect("the crate is in the workspace")];
    let mut found = BTreeSet::new();
    while let Some(package) = pending.pop() {
        for import in direct_dependencies(package) {
            if found.insert(import) {
                pending.extend(find(import));
            }
        }
    }
    found
}

#[test]
fn the_write_path_imports_in_the_direction_of_a_span() {
    const STAGES: [&[&str]; 5] = [
        &["takt-receive"],
        &["takt-distributor"],
        &["takt-placement"],
        &["takt-lane"],
        &["takt-journal", "takt-live", "takt-block", "takt-store"],
    ];
    let metadata = workspace_metadata();
    for (position, stage) in STAGES.iter().enumerate() {
        for name in *stage {
            let imported = transitive_dependencies(&metadata, name);
            for earlier in STAGES[..position].concat() {
                assert!(!imported.contains(earlier), "{name} depends on {earlier}");
            }
            for next in STAGES.get(position + 1).copied().unwrap_or_default() {
                assert!(imported.contains(next), "{name} does not depend on {next}");
            }
        }
    }
}

/// `takt-codegen` checks that the other generated crates have no billing message. See ADR 162.
#[test]
fn a_change_to_a_billing_proto_recompiles_no_crate_of_the_data_plane() {
    const WITH_BILLING: [&str; 3] = ["takt-control-stored", "takt-control-wire", "takt-admin"];
    let metadata = workspace_metadata();

    let mut violations = Vec::new();
    for package in &metadata.packages {
        if plane_of(package) == Some(Plane::Data) {
            let imported = transitive_dependencies(&metadata, package.name.as_str());
            for name in WITH_BILLING.iter().filter(|name| imported.contains(**name)) {
                violations.push(format!("{} depends on {name}", package.name));
            }
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");

    // A renamed crate must not make the check pass.
    for name in WITH_BILLING {
        assert!(metadata.packages.iter().any(|it| it.name.as_str() == name));
    }
}

/// The only crates with I/O that `query` may link. None of them can change a journal, a live store, a
/// block or the stored usage.
const READ_PATH: &[&str] = &[
    "takt-cells",
    "takt-follower",
    "takt-peers",
    "takt-query-log",
    "takt-recent",
    "takt-store-reader",
];

#[test]
fn the_query_executor_depends_on_no_writer_and_no_api_framework() {
    let metadata = workspace_metadata();
    let imported = transitive_dependencies(&metadata, "takt-query");
    let has_io = |name: &&str| layer_of(name) > Some(CrateLayer::Pure);
    let with_io = Vec::from_iter(imported.iter().copied().filter(has_io));
    assert_eq!(with_io, READ_PATH);
    for forbidden in ["rdkafka", "axum", "rmcp"] {
        assert!(
            !imported.contains(forbidden),
            "takt-query depends on {forbidden}"
        );
    }
}

/// Returns the source files of a data-plane crate that contain one of `calls`.
fn files_with_calls(name: &str, calls: &[&str]) -> Vec<PathBuf> {
    let metadata = workspace_metadata();
    let package = metadata.packages.iter().find(|it| it.name.as_str() == name);
    let manifest = &package.expect("it is in the workspace").manifest_path;
    let mut files = source_files(manifest.with_file_name("src").as_ref());
    files.retain(|file| {
        let text = fs::read_to_string(file).expect("a source can be read");
        let code: String = text.split_whitespace().collect();
        // The shared caches have a method `put` too.
        let code = code.replace("shared.put(", "");
        calls.iter().any(|call| code.contains(call))
    });
    files
}

#[test]
fn no_crate_of_the_read_path_writes_to_an_object_store() {
    const WRITES: &[&str] = &[
        ".put(",
        ".put_",
        ".delete",
        ".copy(",
        ".copy_opts(",
        ".rename",
    ];
    let metadata = workspace_metadata();
    for name in READ_PATH.iter().chain(&["takt-query"]) {
        let package = metadata
            .packages
            .iter()
            .find(|it| it.name.as_str() == *name);
        if direct_dependencies(package.expect("it is in the workspace"))
            .any(|it| it == "object_store")
        {
            assert_eq!(files_with_calls(name, WRITES), [] as [PathBuf; 0]);
        }
    }
    for name in ["takt-journal", "takt-placement", "takt-store"] {
        assert!(!files_with_calls(name, WRITES).is_empty(), "{name} writes");
    }
}

/// The compiler allows these calls, because `store` needs the first three and `wire` has a client for every service.
#[test]
fn the_query_executor_changes_no_block_list_in_memory_and_sends_no_spans() {
    let calls = [
        "catalogue().add_block(",
        "catalogue().tenant_entry(",
        ".record_recently_stored_block(",
        "AppendRequest",
    ];
    assert_eq!(files_with_calls("takt-query", &calls), [] as [PathBuf; 0]);
    assert!(!files_with_calls("takt-placement", &calls).is_empty());
    // A renamed method must not make the check pass.
    for method in ["add_block", "tenant_entry", "record_recently_stored_block"] {
        let definition = format!("pubfn{method}(");
        assert!(
            !files_with_calls("takt-store-reader", &[&definition]).is_empty(),
            "{method}"
        );
    }
}

#[test]
fn a_crate_with_debug_assertions_has_them_on_in_tests_and_off_in_make_run() {
    let workspace = workspace_metadata();
    let read = |file: &Path| fs::read_to_string(file).expect("it is a text");
    let dev = &read(workspace.workspace_root.join("Cargo.toml").as_ref());
    let quick = &read(workspace.workspace_root.join(".cargo/quick.toml").as_ref());
    for package in workspace.workspace_packages() {
        let asserts = |file: &PathBuf| {
            let (text, signs) = (
                read(file),
                ["debug_assert!", "debug_assert_", "debug_assertions"],
            );
            signs.iter().any(|sign| text.contains(sign))
        };
        let source = package.manifest_path.with_file_name("src");
        let needs = source_files(source.as_ref()).iter().any(asserts);
        let says = |profile: &str, value: bool| {
            let mut own = profile
                .lines()
                .filter(|it| it.starts_with(&format!("{} = ", package.name)));
            own.any(|it| it.contains(&format!("debug-assertions = {value}")))
        };
        let has = (says(dev, true), says(quick, false));
        assert_eq!(
            has,
            (needs, needs),
            "the settings of {} in Cargo.toml and .cargo/quick.toml",
            package.name
        );
    }
}

/// `test = false` saves compile time, but cargo then skips the target's tests unless a command names it.
#[test]
fn every_target_with_tests_is_run_by_make_test_or_make_test_all() {
    let workspace = workspace_metadata();
    let read = |file: &Path| fs::read_to_string(file).expect("a source can be read");
    let makefile = read(workspace.workspace_root.join("tests/targets.mk").as_ref());
    let named = makefile
        .lines()
        .find_map(|it| it.strip_prefix("PROGRAM_TESTS :="));
    let named = Vec::from_iter(named.expect("the Makefile has the list").split(' '));
    for package in workspace.workspace_packages() {
        let targets = package.targets.iter();
        for target in targets.filter(|it| !it.test && !it.is_example() && !it.is_custom_build()) {
            let directory = target.src_path.parent().expect("a file has a directory");
            let has_tests = source_files(directory.as_ref()).iter().any(|file| {
                let text = read(file);
                text.contains("#[test]") || text.contains("#[tokio::test")
            });
            let name = target.name.as_str();
            assert_eq!(
                named.contains(&name),
                has_tests,
                "is {name} in PROGRAM_TESTS?"
            );
        }
    }
}
