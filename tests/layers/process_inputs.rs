//! Guarantee 10: only the binary and the SDKs read the inputs of the process.

use super::CrateLayer;
use super::sources::{count_uses, product_code};

/// Code that reads the arguments, the environment, the standard input or signals.
const PROCESS_INPUTS: &[&str] = &[
    // Finds `env` and `signal` in paths and in imports, also in groups and under another name.
    "env::",
    "env as ",
    "std::env",
    "signal::",
    "signal as ",
    "tokio::signal",
    "signal_hook",
    "ctrlc",
    "stdin",
    // Libraries that read the environment for their caller.
    "from_env(",
    "from_default_env(",
    "try_from_default_env(",
    "getenv(",
];

/// Code that opens a file by its path.
const FILE_ACCESS: &[&str] = &[
    "fs::",
    "fs as ",
    "std::fs",
    "tokio::fs",
    "File::open",
    "File::options",
    "OpenOptions",
    "LocalFileSystem",
    "from_pem_file",
    "pem_file_iter",
];

/// Files that use Takt's own data, in a directory that the binary passes to them.
const DATA_FILES: &[&str] = &[
    "api/kit/src/file.rs",
    "control-plane/log/src/backup.rs",
    "control-plane/log/src/disk_reserve.rs",
    "control-plane/log/src/store/disk.rs",
    "control-plane/log/src/store/reserved_file.rs",
    "control-plane/reconcile/src/backup.rs",
    "control-plane/reconcile/src/generation.rs",
    "control-plane/reconcile/src/installation/local.rs",
    "data-plane/ingestion/journal/src/disk.rs",
    "data-plane/ingestion/journal/src/local.rs",
    "data-plane/ingestion/journal/src/segment.rs",
    "data-plane/ingestion/journal/src/v1.rs",
    "data-plane/ingestion/journal/src/v1/files.rs",
    "data-plane/ingestion/lane/src/quarantine.rs",
    "data-plane/ingestion/lane/src/sampler/stats_file.rs",
    "data-plane/ingestion/meter/src/lib.rs",
    "data-plane/ingestion/meter/src/recent.rs",
    "data-plane/ingestion/placement/src/leftovers.rs",
    "data-plane/ingestion/placement/src/leftovers/damaged.rs",
    "data-plane/queries/recent/src/rejections.rs",
    "data-plane/queries/rules/src/state_file.rs",
    "data-plane/shared/follower/src/disk.rs",
    "data-plane/shared/lifecycle/src/local.rs",
    "data-plane/storage/query-log-store/src/unstored.rs",
    "data-plane/storage/store-reader/src/files.rs",
    "data-plane/storage/store/src/ranged/disk.rs",
];

/// Files that read a token, key or certificate, at a path that the binary's settings determine.
const CREDENTIAL_FILES: &[&str] = &[
    "control-plane/server/src/auth/bootstrap.rs",
    "data-plane/ingestion/kafka/src/tls.rs",
    "data-plane/storage/store-reader/src/shared/redis.rs",
    "data-plane/storage/store/src/open.rs",
];

fn uses_any(code: &str, patterns: &[&str]) -> bool {
    patterns.iter().any(|it| count_uses(code, it) > 0)
}

/// Returns the files of the crates below the binary that use one of `patterns`.
fn library_files_with(patterns: &[&str]) -> Vec<String> {
    let mut code = product_code(CrateLayer::Edge);
    code.retain(|_, code| uses_any(code, patterns));
    code.into_keys().collect()
}

#[test]
fn only_the_binary_reads_arguments_environment_and_signals() {
    assert_eq!(library_files_with(PROCESS_INPUTS), [""; 0]);
}

#[test]
fn libraries_open_only_data_files_and_credentials() {
    let mut allowed = [DATA_FILES, CREDENTIAL_FILES].concat();
    allowed.sort_unstable();
    assert_eq!(
        library_files_with(FILE_ACCESS),
        allowed,
        "read settings in `src/`; if a library needs a file of data or credentials, list it here"
    );
}

#[test]
fn the_search_finds_the_usual_ways_to_read_an_input() {
    for code in [
        "std::env::args()",
        "use std::{env, io}; env::vars_os()",
        "use std::env as process;",
        "use std::{env::var};",
        "use tokio::{signal, time}; signal::ctrl_c()",
        "io::stdin().lines()",
        "AmazonS3Builder::from_env()",
    ] {
        assert!(uses_any(code, PROCESS_INPUTS), "{code}");
    }
    for code in [
        "use std::{fs::read};",
        "File::open(path)",
        "tokio::fs::read(path)",
    ] {
        assert!(uses_any(code, FILE_ACCESS), "{code}");
    }
    let harmless = "env!(\"CARGO_PKG_VERSION\"), symptom.signal, refs::all(), IndexFile::open()";
    assert!(!uses_any(harmless, &[PROCESS_INPUTS, FILE_ACCESS].concat()));
}
