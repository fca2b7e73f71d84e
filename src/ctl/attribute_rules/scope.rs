//! Reads and changes the attribute rules of one tenant, or the default rules.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context as _, Result, anyhow, bail};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::attribute_rule_service_client::AttributeRuleServiceClient;
use takt_control_wire::takt::admin::v1::scope::Scope;
use takt_model::attribute_rules::{AttributeRule, AttributeRules, SensitiveValue};
use tonic::transport::Channel;

use super::describe_takeover;
use crate::ctl::CtlError;
use crate::ctl::call::{AdminClient, reason_code};
use crate::ctl::change_report::ChangeReport;
use crate::ctl::rule_definitions::{ATTRIBUTE_RULE, RuleExport, parse_attribute_rule, source_name};

/// A change to some of a scope's own rules.
pub(super) enum RuleEdit {
    /// Sets the ready-made rules in `only`, or all of them if it is empty.
    Enable {
        only: Vec<SensitiveValue>,
        except_keys: Vec<String>,
    },
    Set(AttributeRule),
    Remove(Vec<String>),
}

/// A rule that applies.
pub(super) struct ListedRule {
    pub(super) rule: AttributeRule,
    /// The scope or the role that has set the rule.
    pub(super) origin: &'static str,
}

/// The result of a [`RuleEdit`].
pub(super) struct EditedRules {
    /// The rules that apply afterwards.
    pub(super) rules: Vec<ListedRule>,
    /// Lines about the inherited rules, and about those that an operator takes over.
    pub(super) notes: String,
    pub(super) report: ChangeReport,
}

/// The attribute rules of one scope on the server.
pub(super) struct RuleScope<'a> {
    client: &'a AdminClient,
    /// `None` for the defaults.
    tenant: Option<String>,
}

impl<'a> RuleScope<'a> {
    pub(super) fn new(client: &'a AdminClient, tenant: Option<String>) -> Self {
        Self { client, tenant }
    }

    fn service(&self) -> AttributeRuleServiceClient<Channel> {
        AttributeRuleServiceClient::new(self.client.channel())
    }

    fn scope(&self) -> Scope {
        let tenant = self.tenant.clone();
        tenant.map_or(Scope::Defaults(true), Scope::Tenant)
    }

    fn wire_scope(&self) -> wire::Scope {
        let scope = Some(self.scope());
        wire::Scope { scope }
    }

    fn is_inherited(&self, rule: &wire::AttributeRule) -> bool {
        match self.tenant {
            Some(_) => rule.source() != wire::OverrideSource::Tenant,
            None => rule.source() != wire::OverrideSource::Defaults,
        }
    }

    /// Returns the command that turns off the inherited rule `name`.
    fn exempt_command(&self, name: &str) -> String {
        let owner = self.tenant.as_deref().unwrap_or("--defaults");
        format!("takt ctl attribute-rules exempt {owner} --name {name}")
    }

    async fn list(&self) -> Result<wire::ListAttributeRulesResponse> {
        let scope = Some(self.wire_scope());
        let request = wire::ListAttributeRulesRequest { scope };
        let request = self.client.request_with_auth_header(request);
        let response = self.service().list_attribute_rules(request).await?;
        Ok(response.into_inner())
    }

    /// Returns the rules that apply, and lines about the inherited ones.
    pub(super) async fn list_effective(&self) -> Result<(Vec<ListedRule>, String)> {
        self.describe(&self.list().await?)
    }

    fn describe(
        &self,
        listed: &wire::ListAttributeRulesResponse,
    ) -> Result<(Vec<ListedRule>, String)> {
        let (mut rules, mut notes) = (Vec::new(), String::new());
        for stored in &listed.effective {
            let origin = match stored.set_by_lead {
                true => "team lead",
                false => source_name(stored.source()),
            };
            let rule = parse_stored_rule(stored)?;
            rules.push(ListedRule { rule, origin });

            let mut own = listed.rules.iter();
            if self.is_inherited(stored)
                && own.any(|it| it.name == stored.name && it.definition != stored.definition)
            {
                let (name, command) = (&stored.name, self.exempt_command(&stored.name));
                writeln!(
                    notes,
                    "Both rules named `{name}` apply. To turn off the inherited one, an operator runs `{command}`."
                )?;
            }
        }

        let inheritance = listed.inheritance.as_ref();
        if let Some(inheritance) = inheritance.filter(|it| !it.exemptions.is_empty()) {
            let names = inheritance.exemptions.join(", ");
            writeln!(notes, "Exempt from these inherited rules: {names}.")?;
        }
        Ok((rules, notes))
    }

    pub(super) async fn export(&self) -> Result<String> {
        let listed = self.list().await?;
        let mut export = RuleExport::new(&self.scope());
        for rule in &listed.rules {
            export.add_rule(ATTRIBUTE_RULE, &rule.definition)?;
        }
        for name in listed.inheritance.unwrap_or_default().exemptions {
            export.add_exemption(&name)?;
        }
        Ok(export.finish())
    }

    /// Makes an edit in one revision. It keeps the changes that others make to other rules meanwhile,
    /// by starting again after each of them.
    pub(super) async fn edit(&self, edit: &RuleEdit, dry_run: bool) -> Result<EditedRules> {
        let mut listed = self.list().await?;
        loop {
            let version = listed.version;
            match self.try_edit(edit, listed, dry_run).await {
                Err(error) if reason_code(&error).as_deref() == Some("VERSION_MISMATCH") => {
                    listed = self.list().await?;
                    if listed.version == version {
                        return Err(error);
                    }
                }
                result => return result,
            }
        }
    }

    async fn try_edit(
        &self,
        edit: &RuleEdit,
        mut listed: wire::ListAttributeRulesResponse,
        dry_run: bool,
    ) -> Result<EditedRules> {
        let changes = self.plan(edit, &listed).map_err(CtlError::Arguments)?;

        let mut rules_after = Vec::new();
        let report = ChangeReport::collect(dry_run, async |change| {
            let replaced = self.replace(&listed, &changes, change.clone()).await?;
            let mut outcomes = Vec::from_iter(replaced.outcome);
            rules_after = replaced.rules;

            // An operator who sets a lead's rule takes it over, but `replace` skips an unchanged rule.
            for rule in &mut rules_after {
                let is_current = listed.rules.contains(rule);
                if rule.set_by_lead && is_current && changes.contains_key(&rule.name) {
                    let updated = self.update(rule, change.clone()).await?;
                    outcomes.extend(updated.outcome);
                    rule.set_by_lead = updated.rule.is_some_and(|it| it.set_by_lead);
                }
            }
            Ok(outcomes)
        })
        .await?;

        listed.effective.retain(|rule| self.is_inherited(rule));
        listed.effective.extend_from_slice(&rules_after);
        let rules_before = std::mem::replace(&mut listed.rules, rules_after);
        let (rules, mut notes) = self.describe(&listed)?;
        for old in rules_before.iter().filter(|old| old.set_by_lead) {
            let mut after = listed.rules.iter();
            if after.any(|new| new.name == old.name && !new.set_by_lead) {
                writeln!(notes, "{}", describe_takeover(&old.name))?;
            }
        }
        Ok(EditedRules {
            rules,
            notes,
            report,
        })
    }

    /// Returns the new definition of each rule that `edit` names, or `None` for one that it deletes.
    fn plan(
        &self,
        edit: &RuleEdit,
        listed: &wire::ListAttributeRulesResponse,
    ) -> Result<BTreeMap<String, Option<String>>> {
        let written = match edit {
            RuleEdit::Enable { only, except_keys } => {
                ready_made_rules(only, except_keys, &listed.rules)?
            }
            RuleEdit::Set(rule) => vec![rule.clone()],
            RuleEdit::Remove(names) => {
                for name in names {
                    self.check_removable(name, listed)?;
                }
                return Ok(names.iter().map(|name| (name.clone(), None)).collect());
            }
        };
        AttributeRules::new(&written).map_err(|why| anyhow!(why))?;
        let written = written.iter();
        Ok(written
            .map(|rule| (rule.name.clone(), Some(rule.to_json())))
            .collect())
    }

    fn check_removable(&self, name: &str, listed: &wire::ListAttributeRulesResponse) -> Result<()> {
        if listed.rules.iter().any(|rule| rule.name == name) {
            return Ok(());
        }
        if listed.effective.iter().any(|rule| rule.name == name) {
            let command = self.exempt_command(name);
            bail!("the rule `{name}` is inherited; to turn it off, an operator runs `{command}`");
        }
        bail!("there is no rule `{name}`; see `takt ctl attribute-rules list`")
    }

    /// Stores the `listed` rules with `changes`, unless the list has changed since it was read.
    async fn replace(
        &self,
        listed: &wire::ListAttributeRulesResponse,
        changes: &BTreeMap<String, Option<String>>,
        change: wire::Change,
    ) -> Result<wire::ReplaceAttributeRulesResponse> {
        let rules = listed.rules.iter();
        let kept = rules.filter(|rule| !changes.contains_key(&rule.name));
        let kept = kept.map(|rule| &rule.definition);
        let request = wire::ReplaceAttributeRulesRequest {
            change: Some(wire::Change {
                if_match: Some(listed.version),
                ..change
            }),
            scope: Some(self.wire_scope()),
            definitions: kept.chain(changes.values().flatten()).cloned().collect(),
        };
        let request = self.client.request_with_auth_header(request);
        let response = self.service().replace_attribute_rules(request).await?;
        Ok(response.into_inner())
    }

    async fn update(
        &self,
        rule: &wire::AttributeRule,
        change: wire::Change,
    ) -> Result<wire::UpdateAttributeRuleResponse> {
        let request = wire::UpdateAttributeRuleRequest {
            change: Some(change),
            scope: Some(self.wire_scope()),
            definition: rule.definition.clone(),
        };
        let request = self.client.request_with_auth_header(request);
        let response = self.service().update_attribute_rule(request).await?;
        Ok(response.into_inner())
    }

    pub(super) async fn exempt(&self, name: &str, dry_run: bool) -> Result<ChangeReport> {
        ChangeReport::collect(dry_run, async |change| {
            let request = wire::CreateExemptionRequest {
                change: Some(change),
                scope: Some(self.wire_scope()),
                name: name.to_owned(),
            };
            let request = self.client.request_with_auth_header(request);
            let response = self.service().create_exemption(request).await?;
            Ok(Vec::from_iter(response.into_inner().outcome))
        })
        .await
    }

    pub(super) async fn end_exemption(&self, name: &str, dry_run: bool) -> Result<ChangeReport> {
        ChangeReport::collect(dry_run, async |change| {
            let request = wire::DeleteExemptionRequest {
                change: Some(change),
                scope: Some(self.wire_scope()),
                name: name.to_owned(),
            };
            let request = self.client.request_with_auth_header(request);
            let response = self.service().delete_exemption(request).await?;
            Ok(Vec::from_iter(response.into_inner().outcome))
        })
        .await
    }
}

/// Returns the ready-made rules in `only`, or all of them. Without `except_keys`, each keeps the
/// exceptions that it has among the `current` rules.
///
/// # Errors
/// Fails if another kind of rule has one of their names.
fn ready_made_rules(
    only: &[SensitiveValue],
    except_keys: &[String],
    current: &[wire::AttributeRule],
) -> Result<Vec<AttributeRule>> {
    let kinds = SensitiveValue::ALL.into_iter();
    let mut rules = Vec::new();
    for kind in kinds.filter(|kind| only.is_empty() || only.contains(kind)) {
        let mut rule = AttributeRule::ready_made(kind);
        if let Some(old) = current.iter().find(|old| old.name == rule.name) {
            let old = parse_stored_rule(old)?;
            rule.except_keys.clone_from(&old.except_keys);
            if rule != old {
                bail!(
                    "the rule `{}` already exists, and is not the ready-made one; remove it first, or choose the other rules with `--only`",
                    rule.name
                );
            }
        }
        if !except_keys.is_empty() {
            rule.except_keys = except_keys.to_vec();
        }
        rules.push(rule);
    }
    Ok(rules)
}

fn parse_stored_rule(rule: &wire::AttributeRule) -> Result<AttributeRule> {
    parse_attribute_rule(&rule.definition)
        .context("this `takt` binary cannot read the stored rules; upgrade it")
}
