//! Servers and programs that some tests need. `tests/services/run` names them in environment variables.

use std::env;
use std::io;

/// If this variable is set, a test fails when a prerequisite is missing.
const REQUIRE_ALL: &str = "TAKT_TEST_REQUIRE_ALL";

/// Returns the address or path in an environment variable.
///
/// If the variable is not set, this function reports the calling test as skipped and returns `None`. The test then returns early.
///
/// # Panics
/// If the variable is not set under `make test`, which must run every test.
#[expect(
    clippy::disallowed_methods,
    reason = "the test runner passes its servers in the environment"
)]
#[must_use]
pub fn prerequisite(variable: &str) -> Option<String> {
    let value = env::var(variable).ok();
    if value.is_none() {
        // The test harness captures `eprintln!`, and discards that output if the test passes.
        let is_required = env::var_os(REQUIRE_ALL).is_some();
        skip(variable, is_required, &mut io::stderr());
    }
    value
}

fn skip(variable: &str, is_required: bool, output: &mut dyn io::Write) {
    assert!(
        !is_required,
        "{variable} is not set, and {REQUIRE_ALL} forbids skipping this test"
    );
    // The test harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let line = format!("SKIPPED {test}: {variable} is not set; `make test` runs this test\n");
    let written = output.write_all(line.as_bytes());
    written.expect("standard error is writable");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_test_is_named() {
        let mut output = Vec::new();
        skip("TAKT_TEST_REDIS", false, &mut output);
        assert_eq!(
            String::from_utf8_lossy(&output),
            "SKIPPED prerequisite::tests::a_skipped_test_is_named: TAKT_TEST_REDIS is not set; `make test` runs this test\n"
        );
    }

    #[test]
    #[should_panic(expected = "TAKT_TEST_REDIS is not set")]
    fn a_required_test_fails() {
        skip("TAKT_TEST_REDIS", true, &mut io::sink());
    }
}
