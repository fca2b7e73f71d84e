//! Regenerates `src/gen` in the `wire` and `stored` crates and in `sdk-clients/rust`. With `--check`, it only compares.
//!
//! The Makefile runs this program, and `lib.rs` has the logic. Build it with `cargo build --workspace --bin codegen`:
//! `-p` would select other features and rebuild all dependencies.

use anyhow::Result;
use clap::Parser;

#[derive(Debug, Parser)]
struct Args {
    /// Fail when the committed output differs instead of writing it.
    #[arg(long)]
    check: bool,
}

fn main() -> Result<()> {
    let workspace = takt_codegen::workspace_root();
    if Args::parse().check {
        takt_codegen::check_generated_files(&workspace)
    } else {
        takt_codegen::write_generated_files(&workspace)
    }
}
