//! Finds or builds the console's files, and declares them for embedding.
//!
//! `make console` builds them in the checkout. `cargo install` runs no Makefile, so this script then
//! builds them with npm.
#![expect(
    clippy::disallowed_methods,
    reason = "cargo passes its settings to a build script in the environment"
)]

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

/// The inputs of the console's build, relative to the root of the checkout.
const SOURCES: [&str; 10] = [
    "sdk-clients/typescript/package.json",
    "sdk-clients/typescript/src/gen",
    "sdk-clients/typescript/tsconfig.json",
    "web-admin/.npmrc",
    "web-admin/index.html",
    "web-admin/package-lock.json",
    "web-admin/package.json",
    "web-admin/src",
    "web-admin/tsconfig.json",
    "web-admin/vite.config.ts",
];
const OUTPUT: &str = "web-admin/dist/console";
const OPT_OUT: &str = "TAKT_NO_CONSOLE";

fn main() -> ExitCode {
    if let Err(error) = write_embed_declaration() {
        println!(
            "cargo::error=cannot build the console: {error}. It needs Node 26 or newer. To build Takt without it, set {OPT_OUT}=1."
        );
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn write_embed_declaration() -> io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let out = PathBuf::from(env::var("OUT_DIR").map_err(io::Error::other)?);
    println!("cargo::rerun-if-changed=../dist");
    println!("cargo::rerun-if-env-changed={OPT_OUT}");
    let mut folder = root.join(OUTPUT);
    let has_npm = || Command::new("npm").arg("--version").output().is_ok();
    if !folder.exists() && env::var_os(OPT_OUT).is_none() && has_npm() {
        folder = build_console(&root, &out.join("build"))?;
    }
    let declaration =
        format!("#[derive(Embed)] #[folder = {folder:?}] #[allow_missing = true] struct Files;");
    fs::write(out.join("files.rs"), declaration)
}

/// Builds the console in a copy of its sources, because a build script must not write to the checkout.
fn build_console(root: &Path, scratch: &Path) -> io::Result<PathBuf> {
    if scratch.exists() {
        fs::remove_dir_all(scratch)?;
    }
    for source in SOURCES {
        println!("cargo::rerun-if-changed=../../{source}");
        copy_recursively(&root.join(source), &scratch.join(source))?;
    }
    let project = scratch.join("web-admin");
    for arguments in ["ci --include=dev --no-audit --no-fund", "run build"] {
        let mut npm = Command::new("npm");
        npm.args(arguments.split(' ')).current_dir(&project);
        // Cargo reads this script's standard output as instructions.
        let status = npm.stdout(io::stderr()).status()?;
        if !status.success() {
            let message = format!("`npm {arguments}` failed with {status}");
            return Err(io::Error::other(message));
        }
    }
    fs::remove_dir_all(project.join("node_modules"))?;
    Ok(scratch.join(OUTPUT))
}

fn copy_recursively(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        return fs::read_dir(from)?.try_for_each(|entry| {
            let name = entry?.file_name();
            copy_recursively(&from.join(&name), &to.join(name))
        });
    }
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::copy(from, to).map(drop)
}
