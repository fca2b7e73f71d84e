//! Reads the product's source code for the checks that search it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::{CrateLayer, layer_of, workspace_metadata, workspace_root};

pub(super) fn source_files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a source directory can be listed") {
        let path = entry.expect("an entry can be read").path();
        if path.is_dir() {
            found.extend(source_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// Returns the code of the crates up to the layer `highest`, without tests and comment lines. The
/// keys are paths from the root of the workspace.
pub(super) fn product_code(highest: CrateLayer) -> BTreeMap<String, String> {
    let root = workspace_root().canonicalize().expect("the root exists");
    let mut code = BTreeMap::new();
    for package in &workspace_metadata().packages {
        if layer_of(package.name.as_str()) > Some(highest) {
            continue;
        }
        for file in source_files(package.manifest_path.with_file_name("src").as_ref()) {
            let file = file.canonicalize().expect("the file exists");
            let path = file.strip_prefix(&root).expect("it is in the workspace");
            let path = path.display().to_string();
            if path.ends_with("/tests.rs") || path.contains("/tests/") {
                continue;
            }
            let text = fs::read_to_string(&file).expect("a source can be read");
            let text = without_items(&text, "#[cfg(test)]");
            let lines = text.lines().filter(|it| !it.trim_start().starts_with("//"));
            code.insert(path, Vec::from_iter(lines).join("\n"));
        }
    }
    code
}

/// Counts the occurrences of `pattern` that do not begin in the middle of a name.
pub(super) fn count_uses(code: &str, pattern: &str) -> usize {
    let is_in_name = |at: usize| code[..at].ends_with(|it: char| it.is_alphanumeric() || it == '_');
    let uses = code.match_indices(pattern);
    uses.filter(|(at, _)| !is_in_name(*at)).count()
}

/// Removes each item that has `attribute`. The source must be formatted by rustfmt.
pub(super) fn without_items(source: &str, attribute: &str) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut lines = source.lines();
    let mut code = Vec::new();
    while let Some(line) = lines.next() {
        if line.trim() != attribute {
            code.push(line);
            continue;
        }
        let ends_item = |next: &&str| {
            let is_comment = next.trim_start().starts_with("//");
            indent(next) == indent(line) && !is_comment && next.ends_with([';', '}', ','])
        };
        lines.find(ends_item).expect("the item ends");
    }
    code.join("\n")
}

#[test]
fn code_after_a_test_item_is_still_checked() {
    let source = "\
#[cfg(test)]
mod tests;
struct First {
    #[cfg(test)]
    only_in_tests: bool,
    second: u8,
}
#[cfg(test)]
mod inline {
    fn test() {
        std::env::var(\"A\");
    }
}
fn third() {}";
    let expected = "struct First {\n    second: u8,\n}\nfn third() {}";
    assert_eq!(without_items(source, "#[cfg(test)]"), expected);
}
