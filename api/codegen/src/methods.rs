//! Generates enums of the gRPC methods, so that a new method breaks every exhaustive `match`.
//!
//! For the control plane, it also generates `MethodRequest`, which maps a request type to its method and response.

use std::fmt::Write as _;

use anyhow::Result;
use prost_types::{FileDescriptorProto, FileDescriptorSet, MethodDescriptorProto};

pub(crate) const CONTROL: [&str; 2] = ["takt.admin.v1", "takt.control.v1"];
const DATA: [&str; 3] = ["jaeger.api_v2", "takt.query.v1", "tempopb"];
/// Names of the fields that identify a mutation: a request with one of these fields changes the control plane's state.
const CHANGE_FIELDS: [&str; 2] = ["change", "command_id"];

struct GrpcMethod {
    variant: String,
    path: String,
    request: String,
    response: String,
    /// Whether the method is client-streaming.
    is_client_streaming: bool,
    /// Name of the request's field that marks it as a mutation (one of [`CHANGE_FIELDS`]), if it has one.
    change: Option<&'static str>,
}

pub(crate) fn data_plane(files: &FileDescriptorSet) -> Result<String> {
    let methods = list_methods(files, &DATA);
    let mut text = String::from("// @generated\n");
    write_enum(&mut text, "DataMethod", "data plane", &methods)?;
    text.push_str("}\n");
    Ok(text)
}

pub(crate) fn control_plane(files: &FileDescriptorSet) -> Result<String> {
    let methods = list_methods(files, &CONTROL);
    let mut text = String::from("// @generated\n");
    write_enum(&mut text, "AdminMethod", "control plane", &methods)?;
    text.push('\n');
    write_predicate_method(
        &mut text,
        &methods,
        "Its request names a command: it writes to the control log.\n    pub const fn mutates",
        |method| method.change.is_some(),
    )?;
    text.push('\n');
    write_predicate_method(
        &mut text,
        &methods,
        "Its request begins with a `takt.admin.v1.Change`.\n    pub const fn has_change",
        |method| method.change == Some("change"),
    )?;
    text.push_str(TRAIT);
    for method in methods.iter().filter(|method| !method.is_client_streaming) {
        writeln!(
            text,
            "\nimpl MethodRequest for {} {{\n    type Response = {};\n    const METHOD: AdminMethod = AdminMethod::{};\n",
            method.request, method.response, method.variant
        )?;
        let change = match method.change {
            Some("change") => "self.change.clone().unwrap_or_default()",
            Some(_) => "Change { command_id: self.command_id.clone(), ..Change::default() }",
            None => "Change::default()",
        };
        writeln!(
            text,
            "    fn change(&self) -> Change {{\n        {change}\n    }}\n}}"
        )?;
    }
    Ok(text)
}

const TRAIT: &str = "}

use crate::takt::admin::v1::Change;

/// The request of a method that is called with one message.
pub trait MethodRequest: prost::Message + Default + 'static {
    /// What it is answered with, once or as a stream.
    type Response: prost::Message + Default + 'static;
    const METHOD: AdminMethod;

    /// Which command it names, and how it is to be carried out.
    fn change(&self) -> Change;
}
";

/// Writes an enum of `methods`, and leaves its `impl` block open for the caller to extend.
fn write_enum(text: &mut String, name: &str, plane: &str, methods: &[GrpcMethod]) -> Result<()> {
    let lines = |line: &dyn Fn(&GrpcMethod) -> String| methods.iter().map(line).collect::<String>();
    writeln!(
        text,
        "/// Every method of the {plane}'s services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum {name} {{
{variants}}}

impl {name} {{
    pub const ALL: &'static [Self] = &[
{all}    ];

    /// As in the path of an HTTP/2 request.
    pub const fn path(self) -> &'static str {{
        match self {{
{paths}        }}
    }}

    /// The method of a path.
    pub fn of_path(path: &str) -> Option<Self> {{
        Some(match path {{
{of_paths}            _ => return None,
        }})
    }}",
        variants = lines(&|method| format!("    {},\n", method.variant)),
        all = lines(&|method| format!("        Self::{},\n", method.variant)),
        paths = lines(&|method| format!(
            "            Self::{} => \"{}\",\n",
            method.variant, method.path
        )),
        of_paths = lines(&|method| format!(
            "            \"{}\" => Self::{},\n",
            method.path, method.variant
        )),
    )?;
    Ok(())
}

/// Writes the source of an enum method that returns `true` for the gRPC methods that `is_true_for` selects.
///
/// `head` is the start of that source: the text of the doc comment, and then the signature up to the method's name.
fn write_predicate_method(
    text: &mut String,
    methods: &[GrpcMethod],
    head: &str,
    is_true_for: impl Fn(&GrpcMethod) -> bool,
) -> Result<()> {
    writeln!(
        text,
        "    /// {head}(self) -> bool {{\n        match self {{"
    )?;
    for answer in [true, false] {
        let names: Vec<String> = methods
            .iter()
            .filter(|method| is_true_for(method) == answer)
            .map(|method| format!("Self::{}", method.variant))
            .collect();
        let names = names.join("\n            | ");
        writeln!(text, "            {names} => {answer},")?;
    }
    text.push_str("        }\n    }\n");
    Ok(())
}

fn list_methods(files: &FileDescriptorSet, packages: &[&str]) -> Vec<GrpcMethod> {
    let mut methods = Vec::new();
    for file in files
        .file
        .iter()
        .filter(|file| packages.contains(&file.package()))
    {
        for service in &file.service {
            for method in &service.method {
                let stem = service.name().trim_end_matches("Service");
                methods.push(GrpcMethod {
                    variant: format!("{stem}{}", method.name()),
                    path: format!("/{}.{}/{}", file.package(), service.name(), method.name()),
                    request: rust_path(method.input_type()),
                    response: rust_path(method.output_type()),
                    is_client_streaming: method.client_streaming(),
                    change: mutation_marker_field(file, method),
                });
            }
        }
    }
    methods.sort_by(|a, b| a.path.cmp(&b.path));
    methods
}

/// Converts a proto name such as `.takt.admin.v1.Change` to its Rust path in `takt-control-wire`.
fn rust_path(message: &str) -> String {
    format!("crate{}", message.replace('.', "::"))
}

/// Returns the field from [`CHANGE_FIELDS`] that the request message of `method` has. Returns `None` if the message
/// has no such field, or is not defined in `file`.
fn mutation_marker_field(
    file: &FileDescriptorProto,
    method: &MethodDescriptorProto,
) -> Option<&'static str> {
    let request_name = method.input_type().rsplit('.').next().unwrap_or_default();
    let request = file
        .message_type
        .iter()
        .find(|message| message.name() == request_name)?;
    CHANGE_FIELDS
        .into_iter()
        .find(|name| request.field.iter().any(|field| field.name() == *name))
}
