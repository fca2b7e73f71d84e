//! Generates the Rust SDK's admin API messages, and trait impls that describe each request's path, response and paging.
//!
//! It generates no tonic clients: one generic call serves all methods and compiles faster.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorSet, MethodDescriptorProto,
};

/// Names of string fields that contain credentials. The generated `Debug` impls omit them.
const SECRET: [&str; 3] = ["secret", "token", "code_verifier"];

/// Messages by their full names.
type MessagesByName<'a> = BTreeMap<String, &'a DescriptorProto>;

pub(crate) fn generate(workspace: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let root = workspace.join("api/proto");
    let mut protos = Vec::new();
    for package in ["takt/admin/v1", "takt/reasons/v1"] {
        crate::list_protos(&root.join(package), &mut protos)?;
    }
    let files = crate::compile(&protos, &[&root])?.file_descriptor_set();
    let messages = messages_by_name(&files);
    let mut with_secrets = messages.clone();
    with_secrets.retain(|_, message| message.field.iter().any(is_secret));
    let out = tempfile::tempdir()?;
    tonic_prost_build::configure()
        .out_dir(out.path())
        .emit_rerun_if_changed(false)
        .build_client(false)
        .build_server(false)
        .btree_map(".")
        .skip_debug(with_secrets.keys())
        // Adding a reason must not break programs that match on this enum.
        .enum_attribute(".takt.reasons.v1.Reason", "#[non_exhaustive]")
        .compile_fds(files.clone())?;
    let mut generated = crate::read_files(out.path())?;
    let mut text = generate_method_impls(&files, &messages)?;
    for (name, message) in with_secrets {
        write_debug_impl(&mut text, &name, message)?;
    }
    generated.insert("impls.rs".to_owned(), text.into_bytes());
    Ok(generated)
}

fn messages_by_name(files: &FileDescriptorSet) -> MessagesByName<'_> {
    let mut messages = MessagesByName::new();
    for file in &files.file {
        for message in &file.message_type {
            messages.insert(format!(".{}.{}", file.package(), message.name()), message);
        }
    }
    messages
}

fn generate_method_impls(
    files: &FileDescriptorSet,
    messages: &MessagesByName<'_>,
) -> Result<String> {
    let mut text = String::from("// @generated\n");
    for file in &files.file {
        for service in &file.service {
            for method in &service.method {
                let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                let request = messages[method.input_type()];
                ensure!(
                    !method.client_streaming(),
                    "the SDK cannot stream to `{path}`"
                );
                write_method_impl(&mut text, &path, method, request)?;
                if has_field(request, "page_token") {
                    write_paged_impl(&mut text, method, messages[method.output_type()])
                        .with_context(|| format!("`{path}` is not a list like the others"))?;
                }
            }
        }
    }
    Ok(text)
}

fn write_method_impl(
    text: &mut String,
    path: &str,
    method: &MethodDescriptorProto,
    request: &DescriptorProto,
) -> Result<()> {
    let (name, response) = (
        rust_path(method.input_type()),
        rust_path(method.output_type()),
    );
    writeln!(
        text,
        "\nimpl crate::Method for {name} {{\n    type Response = {response};\n    const PATH: &'static str = \"{path}\";"
    )?;
    let streams = method.server_streaming();
    if !streams
        && ["Get", "List"]
            .iter()
            .any(|verb| method.name().starts_with(verb))
    {
        text.push_str("    const READS: bool = true;\n");
    }
    if has_field(request, "change") {
        text.push_str(
            "    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }\n",
        );
    }
    let kind = if streams { "Streaming" } else { "Unary" };
    Ok(writeln!(text, "}}\nimpl crate::{kind} for {name} {{}}")?)
}

/// Writes the `Paged` impl of a list request. The first field of the response must contain the items.
fn write_paged_impl(
    text: &mut String,
    method: &MethodDescriptorProto,
    page: &DescriptorProto,
) -> Result<()> {
    let items = page.field.first();
    let items = items
        .filter(|field| field.label() == Label::Repeated && field.r#type() == Type::Message)
        .context("its answer must begin with the items")?;
    ensure!(
        has_field(page, "next_page_token"),
        "its answer has no `next_page_token`"
    );
    Ok(writeln!(
        text,
        "impl crate::Paged for {request} {{
    type Item = {item};
    fn set_page_token(&mut self, token: String) {{
        self.page_token = token;
    }}
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {{
        (page.{field}, page.next_page_token)
    }}
}}",
        request = rust_path(method.input_type()),
        item = rust_path(items.type_name()),
        field = items.name(),
    )?)
}

fn write_debug_impl(text: &mut String, name: &str, message: &DescriptorProto) -> Result<()> {
    writeln!(
        text,
        "\nimpl std::fmt::Debug for {} {{
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {{
        f.debug_struct(\"{}\")",
        rust_path(name),
        message.name(),
    )?;
    for field in message.field.iter().filter(|field| !is_secret(field)) {
        writeln!(text, "            .field(\"{0}\", &self.{0})", field.name())?;
    }
    text.push_str("            .finish_non_exhaustive()\n    }\n}\n");
    Ok(())
}

fn is_secret(field: &FieldDescriptorProto) -> bool {
    field.r#type() == Type::String && SECRET.contains(&field.name())
}

fn has_field(message: &DescriptorProto, field: &str) -> bool {
    message.field.iter().any(|it| it.name() == field)
}

/// Converts a proto name such as `.takt.admin.v1.Change` to its path in the SDK's generated module.
fn rust_path(message: &str) -> String {
    message.trim_start_matches(".takt.").replace('.', "::")
}
