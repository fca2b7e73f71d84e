//! Checks that each stage of `query` uses only itself and the earlier stages.

use std::collections::{BTreeMap, BTreeSet};

use super::CrateLayer;
use super::sources::product_code;

const SOURCE_DIRECTORY: &str = "data-plane/queries/query/src/";

/// The top-level modules of `query`, the earliest first.
const STAGES: &[&str] = &[
    "base",
    "plan",
    "executor",
    "sources",
    "jobs",
    "merge",
    "operations",
];

/// Returns the code of `query` without its tests, by the path within [`SOURCE_DIRECTORY`].
fn query_code() -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for (path, code) in product_code(CrateLayer::Edge) {
        if let Some(file) = path.strip_prefix(SOURCE_DIRECTORY) {
            files.insert(file.to_owned(), code);
        }
    }
    files
}

/// Returns the identifier at the start of `text`, which may be empty.
fn first_name(text: &str) -> &str {
    let mut names = text.split(|it: char| !it.is_alphanumeric() && it != '_');
    names.next().unwrap_or_default()
}

/// Returns the position of the stage with which a file path or module path starts.
fn stage_of(path: &str) -> Option<usize> {
    STAGES.iter().position(|stage| *stage == first_name(path))
}

/// Returns the name that follows each `keyword` in `code`.
fn names_after<'a>(code: &'a str, keyword: &str) -> Vec<&'a str> {
    code.split(keyword).skip(1).map(first_name).collect()
}

/// Whether a line of `file` has a path to a later stage, or a path that does not show its stage:
/// `crate::{…}`, a re-export of `lib.rs`, or enough `super::` to leave the file's stage.
fn has_forbidden_path(file: &str, line: &str) -> bool {
    let is_allowed = |name: &str| stage_of(name).is_some() && stage_of(name) <= stage_of(file);
    let depth = file.trim_end_matches("/mod.rs").split('/').count();
    !names_after(line, "crate::").into_iter().all(is_allowed)
        || line.contains(&"super::".repeat(depth))
}

/// Returns the name of the type if `line` begins an `impl` block without a trait.
fn implemented_type(line: &str) -> Option<&str> {
    let rest = match line.strip_prefix("impl<") {
        Some(generic) => generic.split_once("> ")?.1,
        None => line.strip_prefix("impl ")?,
    };
    (rest.ends_with('{') && !rest.contains(" for ")).then(|| first_name(rest))
}

/// Returns the lines that break the order of the stages. Methods must be in the stage of their
/// type, because an earlier stage could call them without an import.
fn find_violations(files: &BTreeMap<String, String>) -> Vec<String> {
    let mut types = BTreeSet::new();
    for (file, code) in files {
        for name in [names_after(code, "struct "), names_after(code, "enum ")].concat() {
            types.insert((stage_of(file), name));
        }
    }
    let mut violations = Vec::new();
    for (file, code) in files.iter().filter(|(file, _)| *file != "lib.rs") {
        let is_foreign = |name: &str| !types.contains(&(stage_of(file), name));
        for line in code.lines() {
            if has_forbidden_path(file, line) || implemented_type(line).is_some_and(is_foreign) {
                violations.push(format!("{file}: {}", line.trim()));
            }
        }
    }
    violations
}

#[test]
fn every_top_level_module_of_query_is_a_stage() {
    let files = query_code();
    let modules = BTreeSet::from_iter(names_after(&files["lib.rs"], "mod "));
    assert_eq!(modules, BTreeSet::from_iter(STAGES.iter().copied()));
}

#[test]
fn no_stage_of_query_uses_a_later_stage() {
    let violations = find_violations(&query_code());
    assert!(
        violations.is_empty(),
        "a file may use only its own stage and earlier ones in {STAGES:?}, as `crate::STAGE::…`, and may add methods only to the types of its stage: {violations:#?}"
    );
}

#[test]
fn every_way_to_reach_a_later_stage_is_reported() {
    for (file, line, is_reported) in [
        ("plan.rs", "use crate::base::error::QueryError;", false),
        ("plan/hints.rs", "use crate::plan::{self, prune};", false),
        ("plan/hints.rs", "use super::QueryPlan;", false),
        ("plan/services/count.rs", "use super::super::prune;", false),
        ("plan/hints.rs", "impl<'a> QueryPlan<'a> {", false),
        ("jobs.rs", "impl From<BlockJob> for QueryPlan {", false),
        ("plan.rs", "use crate::jobs::wire;", true),
        ("plan.rs", "crate::base::run(crate::merge::start());", true),
        ("plan.rs", "use crate::{base, jobs};", true),
        ("plan.rs", "use crate::Executor;", true),
        ("plan.rs", "use super::jobs;", true),
        ("plan/mod.rs", "use super::jobs;", true),
        ("plan/hints.rs", "use super::super::jobs;", true),
        ("jobs.rs", "impl QueryPlan {", true),
        ("jobs.rs", "impl<T: Into<u8>> QueryPlan<T> {", true),
    ] {
        let files = BTreeMap::from([
            ("plan/types.rs".to_owned(), "enum QueryPlan {}".to_owned()),
            (file.to_owned(), line.to_owned()),
        ]);
        let violations = find_violations(&files);
        assert_eq!(violations.len(), usize::from(is_reported), "{file}: {line}");
    }
}
