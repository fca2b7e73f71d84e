//! `takt ctl attribute-rules`: lists and edits attribute rules and the exemptions from them.

mod preview;
mod scope;

use anyhow::Result;
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::attribute_rule_service_client::AttributeRuleServiceClient;
use takt_model::ByteSize;
use takt_model::attribute_rules::{AttributeAction, AttributeRule, SensitiveValue};

use scope::{ListedRule, RuleEdit, RuleScope};

use super::call::AdminClient;
use super::change_report::ChangeReport;
use super::show::CtlOutputFormat;
use super::warnings;
use crate::terminal::table::format_table;
use crate::terminal::{LAYOUT_CHARACTERS, escape_for_terminal, json_escape_controls};

pub(super) const NOUN: &str = "attribute-rules";

#[derive(Debug, Subcommand)]
pub(super) enum AttributeRulesCommand {
    /// List the rules that apply to a tenant's new spans, including the default rules.
    List {
        #[command(flatten)]
        owner: Owner,
    },
    /// Show what rules would change in a tenant's newest traces. The token must be allowed to read
    /// all of its spans.
    Preview(preview::PreviewArgs),
    /// Turn on the ready-made rules, which mask e-mail addresses, bearer tokens and card numbers.
    Enable {
        #[command(flatten)]
        target: ChangeTarget,
        /// Turn on only these rules.
        #[arg(long, value_delimiter = ',', value_parser = kind_parser())]
        only: Vec<SensitiveValue>,
        /// Leave these attributes alone; `*` stands for any text. Replaces the earlier exceptions of
        /// these rules.
        #[arg(long, value_delimiter = ',')]
        except_keys: Vec<String>,
    },
    /// Add a rule, or replace the rule with the same name.
    Set {
        #[command(flatten)]
        target: ChangeTarget,
        #[command(flatten)]
        rule: RuleArgs,
    },
    /// Delete rules. Stored spans stay as they are.
    Remove {
        #[command(flatten)]
        target: ChangeTarget,
        /// Name of the rule. Can be repeated.
        #[arg(long, required = true, value_delimiter = ',')]
        name: Vec<String>,
    },
    /// Turn off a default rule for one tenant. With `--defaults`, turn off a rule of the
    /// configuration file. Only an operator may do this.
    Exempt {
        #[command(flatten)]
        target: ChangeTarget,
        /// Name of the inherited rule.
        #[arg(long)]
        name: String,
    },
    /// End an exemption, so that the inherited rule applies again.
    Unexempt {
        #[command(flatten)]
        target: ChangeTarget,
        /// Name of the inherited rule.
        #[arg(long)]
        name: String,
    },
    /// Dismiss the notice that tenants gained default rules in the upgrade to 0.4.0.
    Acknowledge {
        /// ID of the tenant. By default, the notice is dismissed for all tenants.
        tenant: Option<String>,
        /// Show the changes without making them.
        #[arg(long)]
        dry_run: bool,
    },
    /// Print a tenant's own rules and its exemptions as documents for `takt ctl apply`.
    Export {
        #[command(flatten)]
        owner: Owner,
    },
}

/// A tenant, or the defaults.
#[derive(Debug, clap::Args)]
pub(super) struct Owner {
    /// ID of the tenant.
    #[arg(required_unless_present = "defaults", conflicts_with = "defaults")]
    tenant: Option<String>,
    /// Use the default rules, which apply to every tenant in addition to its own.
    #[arg(long)]
    defaults: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct ChangeTarget {
    #[command(flatten)]
    owner: Owner,
    /// Show the changes and their effects, without making them.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct RuleArgs {
    /// Name of the rule.
    #[arg(long)]
    name: String,
    /// The change to make.
    #[arg(long, value_parser = named_parser(AttributeAction::ALL, AttributeAction::name))]
    action: AttributeAction,
    /// Apply the rule only to these attributes, separated by commas; `*` stands for any text.
    #[arg(long, value_delimiter = ',')]
    keys: Vec<String>,
    /// Leave these attributes alone, separated by commas; `*` stands for any text.
    #[arg(long, value_delimiter = ',')]
    except_keys: Vec<String>,
    /// Change only the values of this kind, instead of whole values.
    #[arg(long, value_parser = kind_parser())]
    detect: Option<SensitiveValue>,
    /// Change only the matches of this RE2 expression, instead of whole values.
    #[arg(long, allow_hyphen_values = true)]
    pattern: Option<String>,
    /// Change only this capture group of the pattern.
    #[arg(long)]
    group: Option<usize>,
    /// Length that `truncate` keeps, such as `1KiB`.
    #[arg(long, value_name = "SIZE")]
    max_bytes: Option<ByteSize>,
}

impl From<RuleArgs> for AttributeRule {
    fn from(args: RuleArgs) -> Self {
        Self {
            name: args.name,
            action: args.action,
            keys: args.keys,
            except_keys: args.except_keys,
            detect: args.detect,
            pattern: args.pattern,
            group: args.group,
            max_bytes: args.max_bytes.map(ByteSize::as_usize),
        }
    }
}

fn kind_parser() -> impl TypedValueParser<Value = SensitiveValue> {
    named_parser(SensitiveValue::ALL, SensitiveValue::name)
}

fn named_parser<T: Copy + Send + Sync + 'static, const N: usize>(
    all: [T; N],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(all.map(name)).try_map(move |text| {
        let found = all.into_iter().find(|value| name(*value) == text);
        found.ok_or("unknown value")
    })
}

impl AttributeRulesCommand {
    pub(super) async fn run(self, client: &AdminClient, output: CtlOutputFormat) -> Result<String> {
        let scope_of = |owner: Owner| RuleScope::new(client, owner.tenant);
        let (target, edit) = match self {
            Self::Preview(args) => return args.run(client, output).await,
            Self::Export { owner } => return scope_of(owner).export().await,
            Self::List { owner } => {
                let (rules, notes) = scope_of(owner).list_effective().await?;
                return format_rules(&rules, &notes, output);
            }
            Self::Exempt { target, name } => {
                let report = scope_of(target.owner).exempt(&name, target.dry_run).await?;
                return format_report(&report, output);
            }
            Self::Unexempt { target, name } => {
                let scope = scope_of(target.owner);
                let report = scope.end_exemption(&name, target.dry_run).await?;
                return format_report(&report, output);
            }
            Self::Acknowledge { tenant, dry_run } => {
                let report = acknowledge(client, tenant.unwrap_or_default(), dry_run).await?;
                return format_report(&report, output);
            }
            Self::Enable {
                target,
                only,
                except_keys,
            } => (target, RuleEdit::Enable { only, except_keys }),
            Self::Set { target, rule } => (target, RuleEdit::Set(rule.into())),
            Self::Remove { target, name } => (target, RuleEdit::Remove(name)),
        };

        let edited = scope_of(target.owner).edit(&edit, target.dry_run).await?;
        if output != CtlOutputFormat::Table {
            warnings::print_to_stderr(&edited.report.format_warnings());
        }
        let notes = format!("{}{}", edited.notes, edited.report);
        format_rules(&edited.rules, &notes, output)
    }
}

/// Returns the sentence for a change in which an operator sets a team lead's rule.
pub(super) fn describe_takeover(name: &str) -> String {
    let name = escape_for_terminal(name, "");
    format!("The rule `{name}` becomes an operator's, so a team lead can no longer change it.")
}

/// Dismisses the notice of gained rules for `tenant`, or for all tenants if it is empty.
async fn acknowledge(client: &AdminClient, tenant: String, dry_run: bool) -> Result<ChangeReport> {
    ChangeReport::collect(dry_run, async |change| {
        let request = wire::AcknowledgeGainedRulesRequest {
            change: Some(change),
            tenant: tenant.clone(),
        };
        let response = AttributeRuleServiceClient::new(client.channel())
            .acknowledge_gained_rules(client.request_with_auth_header(request))
            .await?;
        Ok(Vec::from_iter(response.into_inner().outcome))
    })
    .await
}

fn format_report(report: &ChangeReport, output: CtlOutputFormat) -> Result<String> {
    format_output(report, output, || report.to_string())
}

/// Prints `value` as JSON or YAML, or returns the result of `table`.
fn format_output(
    value: &impl serde::Serialize,
    output: CtlOutputFormat,
    table: impl FnOnce() -> String,
) -> Result<String> {
    Ok(match output {
        CtlOutputFormat::Json => {
            json_escape_controls(&serde_json::to_string_pretty(value)?, "\n") + "\n"
        }
        CtlOutputFormat::Yaml => {
            json_escape_controls(&serde_saphyr::to_string(value)?, LAYOUT_CHARACTERS)
        }
        CtlOutputFormat::Table => table(),
    })
}

/// Formats rules as a list of their definitions, or as a table that is followed by `notes`.
fn format_rules(rules: &[ListedRule], notes: &str, output: CtlOutputFormat) -> Result<String> {
    // A tenant can have a copy of a default rule, which has no further effect.
    let mut definitions: Vec<&AttributeRule> = Vec::new();
    for listed in rules {
        if !definitions.contains(&&listed.rule) {
            definitions.push(&listed.rule);
        }
    }

    format_output(&definitions, output, || {
        if rules.is_empty() {
            return format!("There are no attribute rules.\n{notes}");
        }
        let header = ["NAME", "ACTION", "MATCHES", "KEYS", "EXCEPT", "FROM"].map(str::to_owned);
        let mut rows = vec![header];
        rows.extend(rules.iter().map(table_row));
        format_table(&rows) + notes
    })
}

fn table_row(listed: &ListedRule) -> [String; 6] {
    let rule = &listed.rule;
    let action = match rule.max_bytes {
        Some(max_bytes) => format!("truncate to {max_bytes} bytes"),
        None => rule.action.name().to_owned(),
    };
    let matches = match (rule.detect, &rule.pattern, rule.group) {
        (Some(SensitiveValue::Email), ..) => "e-mail addresses".to_owned(),
        (Some(SensitiveValue::Bearer), ..) => "bearer tokens".to_owned(),
        (Some(SensitiveValue::Card), ..) => "card numbers".to_owned(),
        (None, Some(pattern), Some(group)) => format!("group {group} of {pattern}"),
        (None, Some(pattern), None) => pattern.clone(),
        (None, None, _) => "whole value".to_owned(),
    };
    let keys = match rule.keys.is_empty() {
        true => "all".to_owned(),
        false => rule.keys.join(", "),
    };
    let cells = [
        rule.name.clone(),
        action,
        matches,
        keys,
        rule.except_keys.join(", "),
        listed.origin.to_owned(),
    ];
    cells.map(|cell| escape_for_terminal(&cell, "").into_owned())
}
