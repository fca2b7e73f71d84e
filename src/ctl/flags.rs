//! Generates command-line arguments from the fields of a request, and builds the request from those arguments.

use anyhow::{Context as _, Result, bail};
use clap::{Arg, ArgAction, ArgMatches, Command};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value};

use super::schema::{AdminSchema, MethodCommand, ServiceCommand, is_recursive};
use super::{from_yaml, money, policies, rule_definitions, text, warnings};
use crate::input::amount::BillingValueKind;
use crate::input::yaml;

/// Maximum nesting depth at which the fields of a message become separate flags.
const DEPTH_MAX: usize = 2;

/// A command-line argument, and the field of the API request that it sets.
struct RequestFlag {
    /// Name of the flag, which is unique among the flags of its request.
    name: String,
    /// Path from the request message to the field.
    path: Vec<FieldDescriptor>,
}

impl RequestFlag {
    fn field(&self) -> &FieldDescriptor {
        &self.path[self.path.len() - 1]
    }
}

/// Builds the command for an API service, with one subcommand per method.
pub(super) fn build_service_command(schema: &AdminSchema, noun: &ServiceCommand) -> Command {
    let command = Command::new(noun.name.clone())
        .subcommand_required(true)
        .arg_required_else_help(true);
    let command = with_help_text(command, &noun.doc);
    noun.verbs.iter().fold(command, |command, verb| {
        command.subcommand(build_method_subcommand(schema, verb))
    })
}

fn build_method_subcommand(schema: &AdminSchema, verb: &MethodCommand) -> Command {
    let mut command = with_help_text(Command::new(verb.name.clone()), &verb.doc);
    for flag in request_flags(verb) {
        command = command.arg(build_arg(schema, verb, &flag));
        if is_positional(verb, &flag) {
            command = command.arg(build_hidden_alias(&flag));
        }
    }
    if verb.is_read_only() {
        command = command.arg(
            Arg::new(WATCH)
                .long(WATCH)
                .action(ArgAction::SetTrue)
                .help("Print the result again after every change, until interrupted"),
        );
    }
    if verb.method.input().fields().len() > 0 {
        command = command.arg(
            Arg::new(FILE)
                .long("file")
                .short('f')
                .value_name("FILE")
                .help("File with the request as YAML or JSON, or `-` for standard input; flags override its fields"),
        );
    }
    command
}

pub(super) const WATCH: &str = "watch";
const FILE: &str = "request file";

fn with_help_text(command: Command, doc: &str) -> Command {
    let first = doc
        .split("\n\n")
        .next()
        .unwrap_or_default()
        .replace('\n', " ");
    command.about(first).long_about(doc.to_owned())
}

fn build_arg(schema: &AdminSchema, verb: &MethodCommand, flag: &RequestFlag) -> Arg {
    let field = flag.field();
    let doc = schema.field_doc(field);
    let unit = money::kind_of_field(field, None);
    let is_time = field.kind() == Kind::Fixed64 && !field.is_list();
    let time = is_time.then_some("Also accepts a time such as `2027-01-31T12:00:00Z`.");
    let help = match unit.map(BillingValueKind::help).or(time) {
        Some(more) => format!("{doc} {more}"),
        None => doc.to_owned(),
    };
    let help = help.trim().replace('\n', " ");
    let arg = Arg::new(flag.name.clone()).help(help);
    if is_positional(verb, flag) {
        let arg = arg.value_name(field.name().to_uppercase());
        // In the API schema, the comment of an optional field starts with `Empty: `.
        if doc.starts_with("Empty: ") {
            return arg;
        }
        return arg.required_unless_present_any([FILE.to_owned(), hidden_alias_id(flag)]);
    }
    let arg = arg.long(flag.name.clone());
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let value = text::help_placeholder(&entry.map_entry_value_field().kind());
            arg.value_name(format!("KEY={value}"))
                .action(ArgAction::Append)
        }
        Kind::Bool if !field.is_list() => arg
            .value_name("true or false")
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true"),
        _ if is_duration(field) => arg.value_name("DURATION"),
        kind => {
            let hint = unit.map_or_else(
                || text::help_placeholder(&kind),
                |unit| unit.placeholder().to_owned(),
            );
            let arg = arg.value_name(hint).allow_hyphen_values(true);
            if field.is_list() {
                arg.action(ArgAction::Append)
            } else {
                arg
            }
        }
    }
}

fn is_positional(verb: &MethodCommand, flag: &RequestFlag) -> bool {
    flag.path.len() == 1 && verb.is_positional(flag.field())
}

/// Builds a hidden `--name` flag that users can pass instead of a positional argument. Other commands take the same
/// field as a flag, so users may expect the flag here too.
fn build_hidden_alias(flag: &RequestFlag) -> Arg {
    Arg::new(hidden_alias_id(flag))
        .long(flag.name.clone())
        .value_name(flag.field().name().to_uppercase())
        .conflicts_with(flag.name.clone())
        .hide(true)
}

fn hidden_alias_id(flag: &RequestFlag) -> String {
    format!("{} by flag", flag.name)
}

/// Returns the flags of a request, including the fields of nested messages such as `Change`. If two flags would have
/// the same name, a nested one is prefixed with its path.
fn request_flags(verb: &MethodCommand) -> Vec<RequestFlag> {
    let mut found = Vec::new();
    collect_field_paths(&verb.method.input(), &[], &mut found);
    let names: Vec<String> = found
        .iter()
        .map(|path| to_flag_name(path[path.len() - 1].name()))
        .collect();
    let mut flags: Vec<RequestFlag> = Vec::new();
    for (at, path) in found.into_iter().enumerate() {
        let mine = &names[at];
        let alone = names.iter().filter(|name| *name == mine).count() == 1;
        let reserved = ["help", "endpoint", "output", "file", "token-file", "watch"];
        let name = if (alone || path.len() == 1) && !reserved.contains(&mine.as_str()) {
            mine.clone()
        } else {
            let parts: Vec<String> = path
                .iter()
                .map(|field| to_flag_name(field.name()))
                .collect();
            if parts.len() == 1 {
                format!("{}-field", parts[0])
            } else {
                parts.join("-")
            }
        };
        flags.push(RequestFlag { name, path });
    }
    flags
}

fn collect_field_paths(
    message: &MessageDescriptor,
    above: &[FieldDescriptor],
    found: &mut Vec<Vec<FieldDescriptor>>,
) {
    for field in message.fields() {
        let path: Vec<FieldDescriptor> = above.iter().cloned().chain([field.clone()]).collect();
        match field.kind() {
            Kind::Message(inner)
                if !field.is_list()
                    && !field.is_map()
                    && path.len() <= DEPTH_MAX
                    && inner.fields().len() > 0
                    && !is_recursive(&inner) =>
            {
                collect_field_paths(&inner, &path, found);
            }
            _ => found.push(path),
        }
    }
}

fn to_flag_name(name: &str) -> String {
    // A duration flag takes a unit, so its name has none.
    name.trim_end_matches("_ns").replace('_', "-")
}

fn is_duration(field: &FieldDescriptor) -> bool {
    field.kind() == Kind::Uint64 && !field.is_list() && field.name().ends_with("_ns")
}

/// Returns the paths of the fields that are set by flags, or `None` if a file provides the whole request.
pub(super) fn fields_set_by_flags(
    verb: &MethodCommand,
    matches: &ArgMatches,
) -> Option<Vec<Vec<FieldDescriptor>>> {
    let file = matches.try_get_one::<String>(FILE).ok().flatten();
    let explicit = request_flags(verb).into_iter();
    let explicit = explicit.filter(|flag| matches.get_many::<String>(&flag.name).is_some());
    file.is_none()
        .then(|| explicit.map(|flag| flag.path).collect())
}

/// Builds the JSON form of the request from the arguments. [`message_from_json`] converts it.
///
/// # Errors
/// Fails if a value is invalid for its field, or if the file is not a valid request.
pub(super) fn build_document(verb: &MethodCommand, matches: &ArgMatches) -> Result<Value> {
    let mut json = match matches.try_get_one::<String>(FILE).ok().flatten() {
        Some(file) => from_yaml::read_message_file(&verb.method.input(), file)?,
        None => Value::Object(Map::new()),
    };
    for flag in request_flags(verb) {
        let by_flag = || matches.try_get_many(&hidden_alias_id(&flag)).ok().flatten();
        let Some(values) = matches.get_many::<String>(&flag.name).or_else(by_flag) else {
            continue;
        };
        let values: Vec<&str> = values.map(String::as_str).collect();
        let value =
            parse_flag_values(flag.field(), &values).with_context(|| format!("--{}", flag.name))?;
        set_at_path(&mut json, &flag.path, value)?;
    }
    policies::normalize_policy_request(verb.method.name(), &mut json)?;
    money::reject_ambiguous_numbers(&verb.method.input(), &json)?;
    warnings::print_unit_warnings(&verb.method.input(), &json);
    Ok(json)
}

/// Builds a protobuf message from JSON. Accepts shorthands such as `2Ki`.
///
/// # Errors
/// Fails if `json` has a field or a value that is invalid for the message.
pub(super) fn message_from_json(
    descriptor: MessageDescriptor,
    mut json: Value,
) -> Result<DynamicMessage> {
    let name = descriptor.name().to_owned();
    text::expand_shorthands(&descriptor, &mut json)?;
    DynamicMessage::deserialize(descriptor, json)
        .with_context(|| format!("the request is not a valid `{name}`"))
}

fn parse_flag_values(field: &FieldDescriptor, values: &[&str]) -> Result<Value> {
    if field.is_map() {
        let kind = text::value_kind(field);
        let mut map = Map::new();
        for pair in values {
            let Some((key, value)) = pair.split_once('=') else {
                bail!("`{pair}` is not KEY=VALUE");
            };
            if map
                .insert(key.to_owned(), parse_single_value(&kind, value)?)
                .is_some()
            {
                bail!(
                    "`{key}` is given twice; to set a value with several lines, give it once with line breaks: $'{key}=ONE\\nTWO'"
                );
            }
        }
        return Ok(Value::Object(map));
    }
    if field.is_list() {
        let items = values.iter().map(|text| parse_field_value(field, text));
        return Ok(Value::Array(items.collect::<Result<_>>()?));
    }
    let text = values.last().copied().unwrap_or_default();
    if is_duration(field) {
        let nanos = takt_model::parse_duration(text)?.as_nanos();
        return Ok(u64::try_from(nanos)
            .context("the duration is too long")?
            .into());
    }
    match money::kind_of_field(field, None) {
        // Keep the value as written, so that the check for ambiguous numbers can tell `5` from `0.000005`.
        Some(unit) => unit.parse(text).map(|_| text.into()),
        None => parse_field_value(field, text),
    }
}

/// Parses the value of a field, or one item of a list.
fn parse_field_value(field: &FieldDescriptor, text: &str) -> Result<Value> {
    match rule_definitions::rule_type_of(field) {
        Some(rule_type) => {
            let node = yaml::parse(text)?;
            Ok(rule_definitions::read_definition(rule_type, &node)?.into())
        }
        None => parse_single_value(&field.kind(), text),
    }
}

/// Parses one value of a flag into JSON. If the value is a protobuf message, this function also validates the message,
/// so that an error can be attributed to the flag rather than to the whole request.
fn parse_single_value(kind: &Kind, text: &str) -> Result<Value> {
    let value = text::parse(kind, text)?;
    if let Kind::Message(of) = kind {
        message_from_json(of.clone(), value.clone())?;
    }
    Ok(value)
}

fn set_at_path(json: &mut Value, path: &[FieldDescriptor], value: Value) -> Result<()> {
    let Value::Object(map) = json else {
        bail!("the request must be a YAML or JSON object");
    };
    let Some((field, rest)) = path.split_first() else {
        return Ok(());
    };
    if rest.is_empty() {
        map.insert(field.name().to_owned(), value);
        return Ok(());
    }
    let inner = map
        .entry(field.name())
        .or_insert_with(|| Value::Object(Map::new()));
    set_at_path(inner, rest, value)
}
