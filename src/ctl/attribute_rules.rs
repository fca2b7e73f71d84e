//! `takt ctl attribute-rules`: edits the list of rules in the override `ingestion.attribute_rules`.

mod preview;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use takt_model::ByteSize;
use takt_model::attribute_rules::{
    AttributeAction, AttributeRule, AttributeRules, RULES_FIELD, SensitiveValue,
};
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::overrides_service_client::OverridesServiceClient;
use takt_wire::takt::admin::v1::resource_service_client::ResourceServiceClient;
use takt_wire::takt::admin::v1::row::Row;
use takt_wire::takt::admin::v1::scope::Scope;

use super::CtlError;
use super::call::{AdminClient, reason_code};
use super::show::CtlOutputFormat;
use super::table::format_table;
use crate::terminal::{LAYOUT_CHARACTERS, escape_for_terminal, json_escape_controls};

pub(super) const NOUN: &str = "attribute-rules";

#[derive(Debug, Subcommand)]
pub(super) enum AttributeRulesCommand {
    /// List the rules that apply to a tenant's new spans.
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
        /// Leave these attributes alone; `*` stands for any text. Replaces the earlier exemptions of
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
    /// Remove rules. Stored spans stay as they are. A tenant that is left without rules inherits the
    /// default rules, unless you remove one of those.
    Remove {
        #[command(flatten)]
        target: ChangeTarget,
        /// Name of the rule. Can be repeated.
        #[arg(long, required = true, value_delimiter = ',')]
        name: Vec<String>,
    },
}

/// A tenant, or the defaults.
#[derive(Debug, clap::Args)]
pub(super) struct Owner {
    /// ID of the tenant.
    #[arg(required_unless_present = "defaults", conflicts_with = "defaults")]
    tenant: Option<String>,
    /// Use the default rules, which apply to every tenant that has no rules of its own.
    #[arg(long)]
    defaults: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct ChangeTarget {
    #[command(flatten)]
    owner: Owner,
    /// Validate the change and print the resulting rules, without storing them.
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

impl Owner {
    fn scope(self) -> Scope {
        self.tenant.map_or(Scope::Defaults(true), Scope::Tenant)
    }
}

/// The rules that apply to a tenant or to the defaults.
struct EffectiveRules {
    rules: Vec<AttributeRule>,
    /// Whether a tenant has these rules from the defaults.
    is_inherited: bool,
    /// Version of the layer of overrides.
    version: u64,
}

impl AttributeRulesCommand {
    pub(super) async fn run(self, client: &AdminClient, output: CtlOutputFormat) -> Result<String> {
        let (rules, note) = match self {
            Self::Preview(args) => return args.run(client, output).await,
            Self::List { owner } => {
                let scope = owner.scope();
                let current = read_rules(client, scope.clone()).await?;
                let note = match current.is_inherited {
                    true => inheritance_note(&current.rules),
                    false => missed_defaults_note(client, &scope, &current.rules).await?,
                };
                (current.rules, note)
            }
            Self::Enable {
                target,
                only,
                except_keys,
            } => {
                let edit = |rules: &mut _| {
                    enable_ready_made(rules, &only, &except_keys);
                    Ok(())
                };
                edit_rules(client, target, edit).await?
            }
            Self::Set { target, rule } => {
                let edit = |rules: &mut _| {
                    insert_rule(rules, rule.into());
                    Ok(())
                };
                edit_rules(client, target, edit).await?
            }
            Self::Remove { target, name } => {
                edit_rules(client, target, |rules| remove_rules(rules, &name)).await?
            }
        };

        format_output(&rules, output, || format_rules(&rules) + note.as_str())
    }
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

fn enable_ready_made(rules: &mut Vec<AttributeRule>, only: &[SensitiveValue], exempt: &[String]) {
    let kinds = SensitiveValue::ALL.into_iter();
    for kind in kinds.filter(|kind| only.is_empty() || only.contains(kind)) {
        let mut rule = AttributeRule::ready_made(kind);
        rule.except_keys = match rules.iter().find(|old| old.name == rule.name) {
            Some(old) if exempt.is_empty() => old.except_keys.clone(),
            _ => exempt.to_vec(),
        };
        insert_rule(rules, rule);
    }
}

fn insert_rule(rules: &mut Vec<AttributeRule>, rule: AttributeRule) {
    match rules.iter_mut().find(|old| old.name == rule.name) {
        Some(old) => *old = rule,
        None => rules.push(rule),
    }
}

fn remove_rules(rules: &mut Vec<AttributeRule>, names: &[String]) -> Result<()> {
    if let Some(unknown) = names.iter().find(|name| !has_rule(rules, name)) {
        bail!("there is no rule `{unknown}`; see `takt ctl attribute-rules list`");
    }
    rules.retain(|rule| !names.contains(&rule.name));
    Ok(())
}

/// Reads the rules, applies `edit`, and stores the result unless the overrides have changed
/// meanwhile. Returns the new rules and a note for the user.
async fn edit_rules(
    client: &AdminClient,
    target: ChangeTarget,
    edit: impl FnOnce(&mut Vec<AttributeRule>) -> Result<()>,
) -> Result<(Vec<AttributeRule>, String)> {
    let scope = target.owner.scope();
    let is_tenant = matches!(scope, Scope::Tenant(_));
    let defaults = read_rules(client, Scope::Defaults(true)).await?;
    let current = match read_rules(client, scope.clone()).await {
        // Without multi-tenancy, the change creates the only tenant. Otherwise, it fails too.
        Err(error) if reason_code(&error).as_deref() == Some("TENANT_UNKNOWN") => EffectiveRules {
            rules: defaults.rules.clone(),
            is_inherited: true,
            version: 0,
        },
        result => result?,
    };

    let mut rules = current.rules.clone();
    edit(&mut rules).map_err(CtlError::Arguments)?;
    let valid = AttributeRules::new(&rules).map_err(|why| CtlError::Arguments(anyhow!(why)))?;

    // An empty list of its own would keep a tenant from inheriting the defaults. It gets one only
    // if inheriting would restore a rule that the user has just removed.
    let had_default_rule = defaults
        .rules
        .iter()
        .any(|it| has_rule(&current.rules, &it.name));
    let inherits = is_tenant && rules.is_empty() && !had_default_rule;
    let (rules, coverage) = match inherits {
        true => (defaults.rules.clone(), inheritance_note(&defaults.rules)),
        false => {
            let note = missed_defaults_note(client, &scope, &rules).await?;
            (rules, note)
        }
    };

    let (set, clear) = match inherits {
        true => (BTreeMap::new(), vec![RULES_FIELD.to_owned()]),
        false => ([(RULES_FIELD.to_owned(), valid.to_string())].into(), vec![]),
    };
    let request = wire::ChangeOverridesRequest {
        change: Some(wire::Change {
            dry_run: target.dry_run,
            if_match: Some(current.version),
            ..wire::Change::default()
        }),
        scope: Some(wire::Scope { scope: Some(scope) }),
        set,
        clear,
    };
    let response = OverridesServiceClient::new(client.channel())
        .change_overrides(client.request_with_auth_header(request))
        .await?;

    let outcome = response.into_inner().outcome.unwrap_or_default();
    let mut note = match (target.dry_run, outcome.events.is_empty()) {
        (true, _) => "Dry run: nothing was changed.\n".to_owned(),
        (false, true) => "Nothing had to change.\n".to_owned(),
        (false, false) => format!(
            "Saved as revision {}. The change applies to new spans.\n",
            outcome.revision
        ),
    };
    if current.is_inherited && !defaults.rules.is_empty() {
        note += "The tenant's own list starts as a copy of the default rules, and replaces them.\n";
    }
    Ok((rules, note + coverage.as_str()))
}

fn has_rule(rules: &[AttributeRule], name: &str) -> bool {
    rules.iter().any(|rule| rule.name == name)
}

fn inheritance_note(defaults: &[AttributeRule]) -> String {
    match defaults {
        [] => String::new(),
        _ => "The tenant inherits these rules from the defaults.\n".to_owned(),
    }
}

/// Returns a note on where default rules do not apply, if `scope` has its own list of `rules`.
async fn missed_defaults_note(
    client: &AdminClient,
    scope: &Scope,
    rules: &[AttributeRule],
) -> Result<String> {
    let Scope::Tenant(tenant) = scope else {
        let tenants = tenants_with_own_rules(client).await?;
        if tenants.is_empty() {
            return Ok(String::new());
        }
        return Ok(format!(
            "The default rules do not apply to these tenants, which have their own list: {}.\n",
            escape_for_terminal(&tenants.join(", "), "")
        ));
    };

    let defaults = match read_rules(client, Scope::Defaults(true)).await {
        // A token that is limited to this tenant cannot read the defaults.
        Err(error) if reason_code(&error).as_deref() == Some("NOT_ALLOWED") => Vec::new(),
        result => result?.rules,
    };
    let names = defaults.iter().map(|rule| rule.name.as_str());
    let missing: Vec<_> = names.filter(|name| !has_rule(rules, name)).collect();
    if missing.is_empty() {
        return Ok(String::new());
    }
    Ok(format!(
        "These default rules do not apply to the tenant: {}. To use the defaults instead of its own \
         list, run `takt ctl overrides change --tenant {tenant} --clear {RULES_FIELD}`.\n",
        missing.join(", ")
    ))
}

async fn tenants_with_own_rules(client: &AdminClient) -> Result<Vec<String>> {
    let request = wire::WatchRequest {
        resources: vec![wire::Resource::Overrides.into()],
        ..wire::WatchRequest::default()
    };
    let mut snapshot = ResourceServiceClient::new(client.channel())
        .watch(client.request_with_auth_header(request))
        .await?
        .into_inner();

    let mut tenants = Vec::new();
    loop {
        let part = snapshot.message().await?;
        let part = part.context("the server ended the list of overrides early; try again")?;
        for change in part.changes {
            let tenant = change.subject.unwrap_or_default().tenant;
            if let Some(Row::Overrides(layer)) = change.row.and_then(|row| row.row)
                && layer.values.contains_key(RULES_FIELD)
                && !tenant.is_empty()
            {
                tenants.push(tenant);
            }
        }
        if !part.more {
            return Ok(tenants);
        }
    }
}

async fn read_rules(client: &AdminClient, scope: Scope) -> Result<EffectiveRules> {
    let is_tenant = matches!(scope, Scope::Tenant(_));
    let request = wire::GetOverridesRequest {
        scope: Some(wire::Scope { scope: Some(scope) }),
    };
    let response = OverridesServiceClient::new(client.channel())
        .get_overrides(client.request_with_auth_header(request))
        .await?
        .into_inner();

    if let Some(reason) = response.ignored.get(RULES_FIELD) {
        bail!("the server cannot read the stored rules; upgrade it: {reason}");
    }
    let mut fields = response.effective.iter();
    let field = fields
        .find(|field| field.name == RULES_FIELD)
        .context("the token lacks permission to read the attribute rules")?;
    let rules: AttributeRules = field.value.parse().map_err(|why| {
        anyhow!("this `takt` binary cannot read the stored rules; upgrade it: {why}")
    })?;
    Ok(EffectiveRules {
        rules: rules.to_vec(),
        is_inherited: is_tenant && field.source() != wire::OverrideSource::Tenant,
        version: response.overrides.as_ref().map_or(0, |it| it.version),
    })
}

fn format_rules(rules: &[AttributeRule]) -> String {
    if rules.is_empty() {
        return "There are no attribute rules.\n".to_owned();
    }
    let header = ["NAME", "ACTION", "MATCHES", "KEYS", "EXCEPT"].map(str::to_owned);
    let rows: Vec<_> = [header]
        .into_iter()
        .chain(rules.iter().map(table_row))
        .collect();
    format_table(&rows)
}

fn table_row(rule: &AttributeRule) -> [String; 5] {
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
    ];
    cells.map(|cell| escape_for_terminal(&cell, "").into_owned())
}
