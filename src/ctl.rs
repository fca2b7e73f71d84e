//! `takt ctl`: a command-line client for the admin API.
//!
//! Most commands are generated from the API's protobuf descriptors; see [`schema`]. The hand-written ones include
//! `rules`, which compiles queries before it sends them, and `focus`, which combines many responses.

mod apply;
mod attention;
mod attribute_rules;
mod backup;
mod billing_update;
mod call;
mod change_report;
mod connection;
mod csv_cell;
mod explain;
mod flags;
mod focus;
mod from_yaml;
mod invoices;
mod licence;
mod misplaced_token;
mod money;
mod policies;
mod queries;
mod rule_definitions;
mod rules;
mod schema;
mod show;
mod text;
mod traffic;
mod undo;
mod update;
mod usage;
mod volume;
mod warnings;
mod watch;

use anyhow::{Context as _, Result, bail};
use clap::{Arg, ArgMatches, Command, FromArgMatches, Subcommand as _, value_parser};
use futures::TryStreamExt as _;
use prost_reflect::DynamicMessage;
use tonic_types::StatusExt as _;

pub(crate) use call::AdminClient;
pub(crate) use connection::{ConnectionArgs, StatusPageClient, ensure_no_credentials};
pub(crate) use csv_cell::escape_csv_cell;
pub(crate) use policies::{policy_set_as_yaml, read_policy_set};

use schema::{AdminSchema, MethodCommand, ServiceCommand};
use show::CtlOutputFormat;

/// Exit code for invalid arguments, the same as clap's.
const EXIT_INVALID_ARGUMENTS: u8 = 2;
/// Exit code for a request that the server rejects.
const EXIT_REJECTED: u8 = 3;
/// Exit code for a server that is unreachable or temporarily unavailable. A retry may help.
const EXIT_UNAVAILABLE: u8 = 4;
/// Exit code for a caller that is not authenticated or not authorized.
const EXIT_NOT_ALLOWED: u8 = 5;

const EXIT_CODES: &str = "Exit codes: 0 success, 1 other error, 2 invalid arguments, 3 request rejected, \
    4 server unavailable (a retry may help), 5 not authenticated or not authorized";

/// The parsed arguments of `takt ctl`, whose subcommands are built at runtime from the API schema.
#[derive(Debug, Clone)]
pub(crate) struct Args(ArgMatches);

impl clap::Args for Args {
    fn augment_args(command: Command) -> Command {
        let output = Arg::new("output")
            .long("output")
            .short('o')
            .global(true)
            .value_parser(value_parser!(CtlOutputFormat))
            .help("Output format; defaults to tables");
        let command = ConnectionArgs::augment_args(command)
            .arg(output)
            .mut_args(|arg| arg.help_heading("Global options"))
            .subcommand_required(true)
            .arg_required_else_help(true)
            .after_help(EXIT_CODES);
        // Decoding the admin API's schema takes longer than most other commands do.
        command.defer(add_subcommands_with_examples)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// Adds the subcommands to the `ctl` command now, instead of when clap first uses that command.
pub(crate) fn add_subcommands_eagerly(command: Command) -> Command {
    // Replace the deferred step, which would add the subcommands a second time.
    add_subcommands_with_examples(command).defer(std::convert::identity)
}

fn add_subcommands_with_examples(command: Command) -> Command {
    crate::help::with_subcommand_examples(add_subcommands(command), "ctl ")
}

/// Adds a command for each service of the admin API, and the commands that combine several calls.
fn add_subcommands(command: Command) -> Command {
    let Ok(schema) = AdminSchema::built_in() else {
        return command;
    };
    let command = schema.nouns.iter().fold(command, |command, noun| {
        let command_of = flags::build_service_command(&schema, noun);
        command.subcommand(match noun.name.as_str() {
            backup::NOUN => backup::add_backup_commands(command_of),
            invoices::NOUN => invoices::InvoiceCommand::augment_subcommands(command_of),
            licence::NOUN => licence::LicenceCommand::augment_subcommands(command_of),
            _ => command_of,
        })
    });
    let rules = Command::new("rules").about("Manage a tenant's alerting and recording rules");
    let attribute_rules = Command::new(attribute_rules::NOUN)
        .about("Drop, truncate, mask or hash values before a tenant's spans are stored")
        .subcommand_required(true)
        .arg_required_else_help(true);
    command
        .subcommand(attribute_rules::AttributeRulesCommand::augment_subcommands(
            attribute_rules,
        ))
        .subcommand(rules::RulesCommand::augment_subcommands(rules))
        .subcommand(apply::command())
        .subcommand(<undo::UndoArgs as clap::Args>::augment_args(Command::new(
            undo::NOUN,
        )))
        .subcommand(<focus::FocusCommand as clap::Args>::augment_args(
            Command::new("focus"),
        ))
        .subcommand(
            Command::new("explain")
                .about("Describe a resource and its fields, for example `explain tenant.state`")
                .arg(
                    Arg::new("what")
                        .value_name("RESOURCE[.FIELD]")
                        .required(true),
                ),
        )
}

impl FromArgMatches for Args {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0 = matches.clone();
        Ok(())
    }
}

/// An error that has its own exit code.
#[derive(Debug, thiserror::Error)]
enum CtlError {
    #[error("{0:#}")]
    Arguments(anyhow::Error),
    #[error("{message} ({reason})")]
    Rejected { message: String, reason: String },
    #[error("{message} ({reason})")]
    NotAllowed { message: String, reason: String },
    #[error("the server at `{endpoint}` is unavailable: {message}")]
    Unavailable { endpoint: String, message: String },
}

/// Runs a command and prints its result.
///
/// # Errors
/// Fails if the arguments are invalid, or if the server rejects the request or is unavailable. [`exit_code`]
/// distinguishes these cases.
pub(crate) async fn run(args: Args) -> Result<()> {
    run_with_output(args, &mut |text| Ok(crate::terminal::print_document(text)?)).await
}

/// Runs a command and passes each part of its output to `emit` as soon as it is ready.
async fn run_with_output(args: Args, emit: &mut dyn FnMut(&str) -> Result<()>) -> Result<()> {
    misplaced_token::check_arguments(&args.0).map_err(CtlError::Arguments)?;
    Box::pin(run_command(&AdminSchema::built_in()?, &args.0, emit)).await
}

async fn run_command(
    schema: &AdminSchema,
    matches: &ArgMatches,
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let (noun, inner) = matches
        .subcommand()
        .context("a subcommand is required; see `--help`")?;
    match noun {
        "explain" => return emit(&explain::explain(schema, string_arg(inner, "what"))?),
        backup::NOUN if let Some((backup::RESTORE, matches)) = inner.subcommand() => {
            return Box::pin(backup::restore(matches, emit)).await;
        }
        licence::NOUN => {
            if let Ok(command) = licence::LicenceCommand::from_arg_matches(inner) {
                return emit(&command.run()?);
            }
        }
        _ => {}
    }
    let connection = ConnectionArgs::from_arg_matches(inner)?;
    let client = connection.admin_client()?;
    let done = if noun == "apply" {
        apply::run(schema, &client, inner, emit).await
    } else if noun == "rules" {
        let command = rules::RulesCommand::from_arg_matches(inner)?;
        let text = Box::pin(command.run(&client));
        text.await.and_then(|text| emit(&text))
    } else if noun == attribute_rules::NOUN {
        let command = attribute_rules::AttributeRulesCommand::from_arg_matches(inner)?;
        let output = inner.get_one("output").copied();
        let text = Box::pin(command.run(&client, output.unwrap_or(CtlOutputFormat::Table)));
        text.await.and_then(|text| emit(&text))
    } else if noun == invoices::NOUN
        && inner
            .subcommand_name()
            .is_some_and(invoices::InvoiceCommand::has_subcommand)
    {
        let command = invoices::InvoiceCommand::from_arg_matches(inner)?;
        command.run(&client).await.and_then(|text| emit(&text))
    } else if noun == undo::NOUN {
        Box::pin(undo::run(schema, &client, inner, emit)).await
    } else if noun == "focus" {
        let command = focus::FocusCommand::from_arg_matches(inner)?;
        command.run(client).await.and_then(|text| emit(&text))
    } else {
        let (verb, matches) = inner
            .subcommand()
            .context("a subcommand is required; see `--help`")?;
        let found = schema
            .find_service(noun)
            .and_then(|noun| Some((noun, noun.find_method(verb)?)));
        let (noun, verb) = found.with_context(|| format!("unknown command `{noun} {verb}`"))?;
        if (noun.name.as_str(), verb.name.as_str()) == (backup::NOUN, backup::BACKUP) {
            backup::backup(&client, verb, matches)
                .await
                .and_then(|text| emit(&text))
        } else {
            run_method(schema, &client, (noun, verb), matches, emit).await
        }
    };
    done.map_err(|error| status_to_ctl_error(error, connection.endpoint()))
}

async fn run_method(
    schema: &AdminSchema,
    client: &AdminClient,
    (noun, verb): (&ServiceCommand, &MethodCommand),
    matches: &ArgMatches,
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let output = matches
        .get_one("output")
        .copied()
        .unwrap_or(CtlOutputFormat::Table);
    let document = flags::build_document(verb, matches).map_err(CtlError::Arguments)?;
    let request =
        flags::message_from_json(verb.method.input(), document).map_err(CtlError::Arguments)?;

    if verb.method.is_client_streaming() {
        bail!(
            "`{}` needs a stream of requests, which `takt ctl` cannot send; call it through the API",
            verb.grpc_path()
        );
    }
    if verb.method.is_server_streaming() {
        let mut stream = client.stream(verb, request).await?;
        let mut rows = show::StreamFormatter::default();
        while let Some(message) = stream.try_next().await? {
            emit(&rows.format_next(&message, output)?)?;
        }
        return Ok(());
    }
    let whole = verb.is_list()
        && matches.get_one::<String>("page-size").is_none()
        && !queries::lists_whole_log(&request);
    if verb.is_read_only() && matches.get_flag(flags::WATCH) {
        let ask = async || {
            let response = call_method(client, verb, request.clone(), whole).await?;
            show::format_response(&response, output)
        };
        return watch::watch(schema, client, &request, ask, emit).await;
    }
    let response = match flags::fields_set_by_flags(verb, matches) {
        Some(explicit) if !verb.is_read_only() => {
            update::send_command(client, (noun, verb), request, &explicit).await?
        }
        _ => call_method(client, verb, request, whole).await?,
    };
    emit(&show::format_response(&response, output)?)
}

async fn call_method(
    client: &AdminClient,
    verb: &MethodCommand,
    request: DynamicMessage,
    whole: bool,
) -> Result<DynamicMessage> {
    if whole {
        fetch_all_pages(client, verb, request).await
    } else {
        client.unary(verb, request).await
    }
}

/// Fetches all pages of a list and merges them into one response.
async fn fetch_all_pages(
    client: &AdminClient,
    verb: &MethodCommand,
    mut request: DynamicMessage,
) -> Result<DynamicMessage> {
    let mut whole = client.unary(verb, request.clone()).await?;
    loop {
        let token = whole.take_field_by_name("next_page_token");
        let Some(token) = token.filter(|token| token.as_str().is_some_and(|text| !text.is_empty()))
        else {
            return Ok(whole);
        };
        request.set_field_by_name("page_token", token);
        let page = client.unary(verb, request.clone()).await?;
        whole.clear_field_by_name("next_page_token");
        for (field, value) in page.fields() {
            match (whole.get_field_mut(&field), value) {
                (prost_reflect::Value::List(all), prost_reflect::Value::List(more)) => {
                    all.extend_from_slice(more);
                }
                (there, value) => *there = value.clone(),
            }
        }
    }
}

fn string_arg<'a>(matches: &'a ArgMatches, name: &str) -> &'a str {
    matches.get_one::<String>(name).map_or("", String::as_str)
}

/// Returns the exit code for an error, as listed in `EXIT_CODES`.
pub(crate) fn exit_code(error: &anyhow::Error) -> u8 {
    match error.downcast_ref::<CtlError>() {
        Some(CtlError::Arguments(_)) => EXIT_INVALID_ARGUMENTS,
        Some(CtlError::Rejected { .. }) => EXIT_REJECTED,
        Some(CtlError::Unavailable { .. }) => EXIT_UNAVAILABLE,
        Some(CtlError::NotAllowed { .. }) => EXIT_NOT_ALLOWED,
        None => 1,
    }
}

/// Converts a gRPC status to a `CtlError` with the server's message and reason, where possible. Other
/// errors pass through.
fn status_to_ctl_error(error: anyhow::Error, endpoint: &str) -> anyhow::Error {
    let status = match error.downcast::<tonic::Status>() {
        Ok(status) => status,
        Err(other) => return other,
    };
    let message = status.message().to_owned();
    let reason = status.get_details_error_info().map(|info| info.reason);
    match (status.code(), reason) {
        (tonic::Code::Unavailable | tonic::Code::DeadlineExceeded | tonic::Code::Cancelled, _) => {
            let endpoint = endpoint.to_owned();
            CtlError::Unavailable { endpoint, message }.into()
        }
        (tonic::Code::Unauthenticated | tonic::Code::PermissionDenied, reason) => {
            let reason = reason.unwrap_or_else(|| status.code().to_string());
            CtlError::NotAllowed { message, reason }.into()
        }
        (_, Some(reason)) => CtlError::Rejected { message, reason }.into(),
        (_, None) => status.into(),
    }
}

#[cfg(test)]
mod tests;
