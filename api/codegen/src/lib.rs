//! Generates the `wire` and `stored` crates and the messages of the Rust SDK from `api/proto`, without `protoc`.
//!
//! The output is committed, so building Takt needs no code generation, and an API change shows up as a code change.
//! The Makefile runs the `codegen` binary to update the output or to check that it is current. Start at [`generate`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use protox::prost_reflect::{DescriptorPool, DynamicMessage, Value};
use tonic_prost_build::Builder;

mod billing_units;
mod levels;
mod methods;
mod permissions;
mod sdk;
mod sharing;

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

/// The directories of generated files.
const STORED: &str = "api/stored/src/gen";
const WIRE: &str = "api/wire/src/gen";
const CONTROL_STORED: &str = "api/control-stored/src/gen";
const CONTROL_WIRE: &str = "api/control-wire/src/gen";
const SDK: &str = "sdk-clients/rust/src/gen";

/// The package of the control log. It has its own crates, so that pure logic does not depend on gRPC.
const LOG_PACKAGE: &str = "takt.control.log.v1";

/// The generated file of the admin API.
const ADMIN_FILE: &str = "takt.admin.v1.rs";

/// Contents of files, by name or by path.
type Files = BTreeMap<String, Vec<u8>>;

/// The root of the workspace this program was built from.
#[must_use]
pub fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the contents of all generated files, by their paths in the workspace.
///
/// # Errors
/// Fails if a proto file does not compile, lacks a permission, or makes the data plane depend on billing.
pub fn generate(workspace: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let root = workspace.join("api/proto");
    let mut protos = Vec::new();
    list_protos(&root, &mut protos)?;
    // Only clients need the enum of error reasons. The server names each reason where it returns the error.
    protos.retain(|proto| !proto.ends_with("reasons.proto"));
    let compiler = compile(&protos, &[&root])?;
    let (files, pool) = (compiler.file_descriptor_set(), compiler.descriptor_pool());
    permissions::check(&pool)?;
    let shared = sharing::shared_types(&pool)?;
    let descriptors = encode_descriptors(&pool, "")?;

    let mut wire = generate_messages(&files, &shared, Part::Shared, builder())?;
    let stored = take_log_messages(&mut wire);
    wire.extend(generate_json(&descriptors)?);
    wire.extend([
        ("methods.rs".into(), methods::data_plane(&files)?.into()),
        ("tempopb.bin".into(), encode_descriptors(&pool, "tempopb")?),
    ]);

    let mut control_wire = generate_messages(&files, &shared, Part::ControlOnly, builder())?;
    let control_stored = take_log_messages(&mut control_wire);
    // The admin API is served through `methods`, so it needs clients but no server stubs.
    let without_servers = builder().build_server(false);
    let mut clients = generate_messages(&files, &shared, Part::ControlOnly, without_servers)?;
    control_wire.extend(clients.remove_entry(ADMIN_FILE));
    control_wire.extend([
        ("methods.rs".into(), methods::control_plane(&files)?.into()),
        ("levels.rs".into(), levels::generate(&pool)?.into()),
        (
            "billing_units.rs".into(),
            billing_units::generate(&pool)?.into(),
        ),
        ("descriptors.bin".into(), descriptors),
    ]);

    let mut generated = Files::new();
    for (directory, contents) in [
        (STORED, stored),
        (WIRE, wire),
        (CONTROL_STORED, control_stored),
        (CONTROL_WIRE, control_wire),
        (SDK, sdk::generate(workspace)?),
    ] {
        generated.extend(in_directory(directory, contents));
    }
    Ok(generated)
}

/// One of the two parts into which [`sharing`] divides the types and services.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Shared,
    ControlOnly,
}

fn builder() -> Builder {
    let mut builder = tonic_prost_build::configure()
        .emit_rerun_if_changed(false)
        .btree_map(".");
    for field in BYTES_FIELDS {
        builder = builder.bytes(field);
    }
    for (proto, rust) in OTLP {
        builder = builder.extern_path(proto, rust);
    }
    builder
}

/// Generates the types and services of `part`, with one file for each package.
fn generate_messages(
    files: &FileDescriptorSet,
    shared: &BTreeSet<String>,
    part: Part,
    mut builder: Builder,
) -> Result<Files> {
    let wants_shared = part == Part::Shared;
    let mut files = sharing::with_encoded_fields(files.clone());
    for file in &mut files.file {
        let package = file.package().to_owned();
        if sharing::is_shared_package(&package) != wants_shared {
            file.service.clear();
        }

        // prost generates no code for a type with an external path. Only shared types are ever referred to by it.
        let module = match package.as_str() {
            LOG_PACKAGE => "::takt_stored".to_owned(),
            "google.protobuf" => continue,
            other => format!("::takt_wire::{}", other.replace('.', "::")),
        };
        let messages = file.message_type.iter().map(|message| message.name());
        let enums = file.enum_type.iter().map(|enumeration| enumeration.name());
        for name in messages.chain(enums) {
            if shared.contains(&format!("{package}.{name}")) != wants_shared {
                builder =
                    builder.extern_path(format!(".{package}.{name}"), format!("{module}::{name}"));
            }
        }
    }

    let out = tempfile::tempdir()?;
    builder.out_dir(out.path()).compile_fds(files)?;
    let mut generated = read_files(out.path())?;
    generated.retain(|_, text| !text.is_empty());
    Ok(generated)
}

/// Removes the file of the control log's messages from `generated`, and returns it.
fn take_log_messages(generated: &mut Files) -> Files {
    let file = generated.remove_entry(&format!("{LOG_PACKAGE}.rs"));
    // prost does not derive `Eq` for messages that contain lists of messages. The log has no floats, so add it.
    let with_eq = |(name, text): (String, Vec<u8>)| {
        let text = String::from_utf8_lossy(&text).replace(
            "(Clone, PartialEq, ::prost",
            "(Clone, PartialEq, Eq, ::prost",
        );
        (name, text.into_bytes())
    };
    file.into_iter().map(with_eq).collect()
}

/// Generates the JSON form of Tempo's and Jaeger's messages.
fn generate_json(descriptors: &[u8]) -> Result<Files> {
    let out = tempfile::tempdir()?;
    let mut json = pbjson_build::Builder::new();
    json.out_dir(out.path())
        .register_descriptors(descriptors)?
        .btree_map(["."])
        .exclude(NO_JSON)
        .exclude(OTLP.map(|(proto, _)| proto));
    for (proto, rust) in OTLP {
        json.extern_path(proto, rust);
    }
    json.build(&[".tempopb"])?;
    // Emit default values too: Jaeger SDKs treat a missing rate as an error, not as 0.
    json.emit_fields().build(&[".jaeger"])?;
    read_files(out.path())
}

/// Encodes the descriptors of the packages whose names start with `prefix`. It uses reflection, because the types of
/// prost would lose Takt's options.
fn encode_descriptors(pool: &DescriptorPool, prefix: &str) -> Result<Vec<u8>> {
    let message_type = |name: &str| {
        let found = pool.get_message_by_name(name);
        found.with_context(|| format!("`{name}` is not defined"))
    };
    let file_type = message_type("google.protobuf.FileDescriptorProto")?;

    let mut files = Vec::new();
    for file in pool
        .files()
        .filter(|it| it.package_name().starts_with(prefix))
    {
        let bytes = file.encode_to_vec();
        let mut message = DynamicMessage::decode(file_type.clone(), bytes.as_slice())?;
        // Keep the comments of Takt's own protos: `takt ctl` shows them as help, and gRPC reflection serves them.
        if !file.package_name().starts_with("takt.") {
            message.clear_field_by_name("source_code_info");
        }
        files.push(Value::Message(message));
    }

    let mut set = DynamicMessage::new(message_type("google.protobuf.FileDescriptorSet")?);
    set.set_field_by_name("file", Value::List(files));
    Ok(set.encode_to_vec())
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
        fs::remove_file(workspace.join(stale))?;
    }
    for (name, bytes) in generated {
        // Skip unchanged files, or Cargo would rebuild their crates.
        if committed.get(&name) != Some(&bytes) {
            fs::write(workspace.join(name), bytes)?;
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

fn read_committed_files(workspace: &Path) -> Result<Files> {
    let mut files = Files::new();
    for directory in [STORED, WIRE, CONTROL_STORED, CONTROL_WIRE, SDK] {
        let contents = read_files(&workspace.join(directory))?;
        files.extend(in_directory(directory, contents));
    }
    Ok(files)
}

fn in_directory(directory: &str, files: Files) -> Files {
    let with_path = |(name, bytes)| (format!("{directory}/{name}"), bytes);
    files.into_iter().map(with_path).collect()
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

fn read_files(directory: &Path) -> Result<Files> {
    let mut files = Files::new();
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
