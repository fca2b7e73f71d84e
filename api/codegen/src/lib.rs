//! Generates `takt-wire`, `takt-stored` and the messages of the Rust SDK from `api/proto`, without `protoc`.
//!
//! The output is committed, so building Takt needs no code generation, and an API change shows up as a code change.
//! The Makefile runs the `codegen` binary to update the output or to check that it is current. Start at [`generate`].

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use prost::Message as _;

mod billing_units;
mod levels;
mod methods;
mod sdk;

/// Maps Tempo's renamed copies of the OTLP packages to the OTLP types.
const OTLP: [(&str, &str); 3] = [
    (
        ".tempopb.common.v1",
        "::opentelemetry_proto::tonic::common::v1",
    ),
    (
        ".tempopb.resource.v1",
        "::opentelemetry_proto::tonic::resource::v1",
    ),
    (
        ".tempopb.trace.v1",
        "::opentelemetry_proto::tonic::trace::v1",
    ),
];

/// Messages for which no JSON code is generated. Tempo writes span IDs in base64 and OTLP writes them in hex, so
/// `takt_trace::encode` implements Tempo's form.
const NO_JSON: [&str; 2] = [".tempopb.Trace", ".tempopb.TraceByIDResponse"];

/// Fields that are generated as `Bytes`, so that they can be passed on without copying.
const BYTES_FIELDS: [&str; 2] = [
    ".takt.control.v1.RowChange.row",
    ".takt.ingest.v1.AppendRequest.spans",
];

/// Generated file with the messages of the control log. It belongs to the `takt-stored` crate, so that the control
/// plane's domain logic does not depend on gRPC.
const STORED: &str = "takt.control.log.v1.rs";

/// The generated file of the admin API.
const ADMIN: &str = "takt.admin.v1.rs";

/// The root of the workspace this program was built from.
#[must_use]
pub fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the contents of all generated files, by name.
///
/// # Errors
/// Fails if a proto file does not compile.
pub fn generate(workspace: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let root = workspace.join("api/proto");
    let mut protos = Vec::new();
    list_protos(&root, &mut protos)?;
    // Only clients need the enum of error reasons. The server names each reason where it returns the error.
    protos.retain(|proto| !proto.ends_with("reasons.proto"));
    let compiler = compile(&protos, &[&root])?;
    let mut files = compiler.file_descriptor_set();
    let out = tempfile::tempdir()?;

    let mut builder = tonic_prost_build::configure()
        .out_dir(out.path())
        .emit_rerun_if_changed(false)
        .btree_map(".");
    for field in BYTES_FIELDS {
        builder = builder.bytes(field);
    }
    for (proto, rust) in OTLP {
        builder = builder.extern_path(proto, rust);
    }
    builder.clone().compile_fds(files.clone())?;
    // The admin API is served through `methods`, so it needs clients but no server stubs.
    let clients = tempfile::tempdir()?;
    let builder = builder.build_server(false).out_dir(clients.path());
    builder.compile_fds(files.clone())?;
    fs::copy(clients.path().join(ADMIN), out.path().join(ADMIN))?;

    // Keep the comments of Takt's own protos: `takt ctl` shows them as help, and gRPC reflection serves them.
    for file in files
        .file
        .iter_mut()
        .filter(|file| !file.package().starts_with("takt."))
    {
        file.source_code_info = None;
    }
    let descriptors = files.encode_to_vec();
    let mut json = pbjson_build::Builder::new();
    json.out_dir(out.path())
        .register_descriptors(&descriptors)?
        .btree_map(["."])
        .exclude(NO_JSON)
        .exclude(OTLP.map(|(proto, _)| proto));
    for (proto, rust) in OTLP {
        json.extern_path(proto, rust);
    }
    json.build(&[".tempopb"])?;
    // Emit default values too: Jaeger SDKs treat a missing rate as an error, not as 0.
    json.emit_fields().build(&[".jaeger"])?;

    let mut generated = read_files(out.path())?;
    generated.retain(|_, text| !text.is_empty());
    if let Some(stored) = generated.get_mut(STORED) {
        // prost does not derive `Eq` for messages that contain lists of messages. The log has no floats, so add it.
        let text = String::from_utf8_lossy(stored);
        let text = text.replace(
            "(Clone, PartialEq, ::prost",
            "(Clone, PartialEq, Eq, ::prost",
        );
        *stored = text.into_bytes();
    }
    generated.insert(
        "methods.rs".to_owned(),
        methods::generate(&files)?.into_bytes(),
    );
    generated.insert(
        "levels.rs".to_owned(),
        levels::generate(&compiler.descriptor_pool())?.into_bytes(),
    );
    generated.insert(
        "billing_units.rs".to_owned(),
        billing_units::generate(&compiler.descriptor_pool())?.into_bytes(),
    );
    generated.insert("descriptors.bin".to_owned(), descriptors);
    generated.extend(sdk::generate(workspace)?);
    Ok(generated)
}

fn compile(protos: &[PathBuf], roots: &[&Path]) -> Result<protox::Compiler> {
    let mut compiler = protox::Compiler::new(roots)?;
    compiler
        .include_source_info(true)
        .include_imports(true)
        .open_files(protos)
        .context("the protos do not compile")?;
    Ok(compiler)
}

/// Regenerates the committed files, and deletes those that are no longer generated.
///
/// # Errors
/// Fails if the protos do not compile or a file cannot be written.
pub fn write_generated_files(workspace: &Path) -> Result<()> {
    let generated = generate(workspace)?;
    let committed = read_committed_files(workspace)?;
    for stale in committed
        .keys()
        .filter(|name| !generated.contains_key(*name))
    {
        fs::remove_file(output_path(workspace, stale))?;
    }
    for (name, bytes) in generated {
        // Skip unchanged files, or Cargo would rebuild their crates.
        if committed.get(&name) != Some(&bytes) {
            fs::write(output_path(workspace, &name), bytes)?;
        }
    }
    Ok(())
}

/// Compares the committed files with what would be generated.
///
/// # Errors
/// Fails if they differ. The message lists the files and says how to regenerate them.
pub fn check_generated_files(workspace: &Path) -> Result<()> {
    let committed = read_committed_files(workspace)?;
    let generated = generate(workspace)?;
    let mut differing: Vec<&str> = committed
        .keys()
        .chain(generated.keys())
        .filter(|name| committed.get(*name) != generated.get(*name))
        .map(String::as_str)
        .collect();
    differing.sort_unstable();
    differing.dedup();
    if !differing.is_empty() {
        bail!(
            "the generated code is stale: {}; run `cargo build --workspace --bin codegen` and then the program",
            differing.join(", ")
        );
    }
    Ok(())
}

/// Returns the path at which the generated file `name` is committed.
fn output_path(workspace: &Path, name: &str) -> PathBuf {
    let directory = match name {
        STORED => "api/stored/src/gen",
        _ if name.starts_with(sdk::DIRECTORY) => "",
        _ => "api/wire/src/gen",
    };
    workspace.join(directory).join(name)
}

fn read_committed_files(workspace: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = read_files(&workspace.join("api/wire/src/gen"))?;
    files.extend(read_files(&workspace.join("api/stored/src/gen"))?);
    files.extend(sdk::read_committed_files(workspace)?);
    Ok(files)
}

fn list_protos(directory: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    let mut entries = fs::read_dir(directory)
        .with_context(|| format!("cannot list `{}`", directory.display()))?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()?;
    entries.sort_unstable();
    for path in entries {
        if path.is_dir() {
            list_protos(&path, found)?;
        } else if path.extension().is_some_and(|name| name == "proto") {
            found.push(path);
        }
    }
    Ok(())
}

fn read_files(directory: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        files.insert(name, fs::read(entry.path())?);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_code_is_what_the_protos_say() {
        check_generated_files(&workspace_root()).unwrap();
    }
}
