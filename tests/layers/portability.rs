//! Finds uses of APIs that macOS lacks, because the tests are compiled only for Linux.

use std::collections::BTreeSet;

use super::CrateLayer;
use super::sources::{count_uses, product_code, without_items};

const LINUX_ONLY: &str = "#[cfg(target_os = \"linux\")]";

/// Code that compiles or works only on Linux.
const LINUX_APIS: &[&str] = &[
    "os::linux",
    "libc::",
    "socket2::",
    "quickack",
    "set_quickack",
    "tcp_user_timeout",
    "bind_device",
    "\"/proc/",
    "\"/sys/",
];

/// Files that read `/proc` or `/sys`, and have a fallback for systems without them.
const FILES_WITH_FALLBACK: &[&str] = &["src/config/machine.rs", "src/config/machine/cgroup.rs"];

/// The modules and items of `rustix` that exist on Linux and macOS, with the same types. Before you
/// add one, read its `cfg` attributes in the source of `rustix`.
const PORTABLE_RUSTIX: &str = "buffer spare_capacity fs FallocateFlags fallocate fstatvfs \
    io pread retry_on_intr process Resource Rlimit getrlimit setrlimit system uname \
    time ClockId clock_gettime";

/// Returns the APIs that `code` uses outside items for Linux, and that may be missing elsewhere.
fn unportable_apis(code: &str) -> BTreeSet<String> {
    let code = without_items(code, LINUX_ONLY);
    let used = LINUX_APIS.iter().filter(|api| count_uses(&code, api) > 0);
    let mut found: BTreeSet<String> = used.map(|api| (*api).to_owned()).collect();

    for rest in code.split("rustix::").skip(1) {
        let path = rest.split(['(', ';', '=', ')']).next().unwrap_or_default();
        let names = path.split(|it: char| !it.is_alphanumeric() && it != '_');
        let is_portable = |name: &str| PORTABLE_RUSTIX.split(' ').any(|it| it == name);
        let unknown = names.filter(|name| !name.is_empty() && !is_portable(name));
        found.extend(unknown.map(str::to_owned));
    }
    found
}

#[test]
fn linux_apis_are_used_only_behind_cfg() {
    for (file, code) in product_code(CrateLayer::Sdk) {
        let mut apis = unportable_apis(&code);
        if FILES_WITH_FALLBACK.contains(&file.as_str()) {
            apis.retain(|api| !api.starts_with("\"/"));
        }
        assert!(
            apis.is_empty(),
            "{file} uses {apis:?}; move that to an item with `{LINUX_ONLY}`, and add a fallback"
        );
    }
}

#[test]
fn the_search_finds_linux_apis_unless_they_are_behind_cfg() {
    for code in [
        "const MAGIC: rustix::fs::FsWord = 1;",
        "use rustix::fs::{fstatvfs, openat2};",
        "use std::os::linux::fs::MetadataExt;",
        "const STATUS: &str = \"/proc/self/status\";",
    ] {
        assert!(!unportable_apis(code).is_empty(), "{code}");
        let guarded = format!("{LINUX_ONLY}\n{code}");
        assert!(unportable_apis(&guarded).is_empty(), "{code}");
    }
}
