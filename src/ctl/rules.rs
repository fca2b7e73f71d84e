//! `takt ctl rules`: manages rule groups with rule files, and validates them before it sends them.

pub(super) mod file;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use clap::Subcommand;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::rule_group_service_client::RuleGroupServiceClient;
use takt_control_wire::takt::admin::v1::scope::Scope;
use takt_model::RuleGroups;
use takt_model::rules::RuleGroup;
use tonic::transport::Channel;

use super::call::{AdminClient, reason_code};
use super::change_report::ChangeReport;
use super::rule_definitions::{RULE_GROUP, RuleExport, source_name};
use crate::terminal::escape_for_terminal;

#[derive(Debug, Subcommand)]
pub(super) enum RulesCommand {
    /// Validate rule files and report every problem. No server is needed.
    Check {
        #[arg(required = true)]
        file: Vec<PathBuf>,
    },
    /// Create or update the groups of rule files. The tenant's other groups stay unchanged.
    Load {
        #[command(flatten)]
        target: ChangeTarget,
        /// Rule file in Prometheus format. Can be repeated.
        #[arg(long, short, required = true)]
        file: Vec<PathBuf>,
    },
    /// Replace all of a tenant's groups, in every namespace, with those of rule files. This deletes
    /// its other groups, and turns off the inherited ones.
    Set {
        #[command(flatten)]
        target: ChangeTarget,
        /// Rule file in Prometheus format. Can be repeated.
        #[arg(long, short, required = true)]
        file: Vec<PathBuf>,
        /// Apply only if the list of groups still has this version (shown by `get`).
        #[arg(long)]
        if_match: Option<u64>,
    },
    /// Delete one group, which resolves its alerts.
    Delete {
        #[command(flatten)]
        target: ChangeTarget,
        /// Name of the group, or `namespace/name`.
        #[arg(long)]
        name: String,
    },
    /// Delete all of a tenant's own groups, so that the inherited ones apply again.
    Inherit {
        #[command(flatten)]
        target: ChangeTarget,
    },
    /// Print the groups that apply to a tenant, including inherited ones, as a rule file.
    Get {
        #[command(flatten)]
        owner: Owner,
    },
    /// Print a tenant's own groups as documents for `takt ctl apply`.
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
    /// Use the default groups, which every tenant inherits.
    #[arg(long)]
    defaults: bool,
    /// Use the groups that the tenant sets for itself. They take precedence over those that an
    /// operator sets.
    #[arg(long, conflicts_with = "defaults")]
    user_configurable: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct ChangeTarget {
    #[command(flatten)]
    owner: Owner,
    /// Show the changes and their effects, without making them.
    #[arg(long)]
    dry_run: bool,
}

impl RulesCommand {
    pub(super) async fn run(self, client: &AdminClient) -> Result<String> {
        match self {
            Self::Check { file } => Ok(file::read_rule_files(&file)?.1),
            Self::Load { target, file } => {
                let (groups, summary) = file::read_rule_files(&file)?;
                let scope = GroupScope::new(client, target.owner);
                let report = scope.load(&groups, target.dry_run).await?;
                let hidden = scope.hidden_groups_warning().await;
                Ok(format!("{summary}{report}{hidden}"))
            }
            Self::Set {
                target,
                file,
                if_match,
            } => {
                let (groups, summary) = file::read_rule_files(&file)?;
                let request = wire::ReplaceRuleGroupsRequest {
                    definitions: groups.iter().map(|group| group.to_json()).collect(),
                    inherit: false,
                    ..wire::ReplaceRuleGroupsRequest::default()
                };
                let scope = GroupScope::new(client, target.owner);
                let report = scope.replace(request, if_match, target.dry_run).await?;
                let hidden = scope.hidden_groups_warning().await;
                Ok(format!("{summary}{report}{hidden}"))
            }
            Self::Delete { target, name } => {
                let scope = GroupScope::new(client, target.owner);
                Ok(scope.delete(&name, target.dry_run).await?.to_string())
            }
            Self::Inherit { target } => {
                let request = wire::ReplaceRuleGroupsRequest {
                    inherit: true,
                    ..wire::ReplaceRuleGroupsRequest::default()
                };
                let scope = GroupScope::new(client, target.owner);
                scope.replace(request, None, target.dry_run).await
            }
            Self::Get { owner } => format_groups(&GroupScope::new(client, owner).list().await?),
            Self::Export { owner } => GroupScope::new(client, owner).export().await,
        }
    }
}

/// The rule groups of one scope on the server.
struct GroupScope<'a> {
    client: &'a AdminClient,
    scope: Scope,
}

impl<'a> GroupScope<'a> {
    fn new(client: &'a AdminClient, owner: Owner) -> Self {
        let scope = match owner.tenant {
            None => Scope::Defaults(true),
            Some(tenant) if owner.user_configurable => Scope::UserConfigurable(tenant),
            Some(tenant) => Scope::Tenant(tenant),
        };
        Self { client, scope }
    }

    fn service(&self) -> RuleGroupServiceClient<Channel> {
        RuleGroupServiceClient::new(self.client.channel())
    }

    fn wire_scope(&self) -> wire::Scope {
        let scope = Some(self.scope.clone());
        wire::Scope { scope }
    }

    async fn list(&self) -> Result<wire::ListRuleGroupsResponse> {
        let scope = Some(self.wire_scope());
        let request = wire::ListRuleGroupsRequest { scope };
        let request = self.client.request_with_auth_header(request);
        Ok(self.service().list_rule_groups(request).await?.into_inner())
    }

    async fn export(&self) -> Result<String> {
        let listed = self.list().await?;
        let mut export = RuleExport::new(&self.scope);
        for group in &listed.groups {
            export.add_rule(RULE_GROUP, &group.definition)?;
        }

        let mut text = String::new();
        if listed.inheritance.is_some_and(|it| it.replaces_groups) {
            text += "# This scope inherits no groups. `takt ctl apply` does not change that.\n";
        }
        Ok(text + export.finish().as_str())
    }

    /// Creates or updates each group. A dry run of all of them comes first.
    async fn load(&self, groups: &RuleGroups, dry_run: bool) -> Result<ChangeReport> {
        ChangeReport::collect(dry_run, async |change| {
            let mut outcomes = Vec::new();
            for group in groups.iter() {
                outcomes.extend(self.write_group(group.to_json(), &change).await?);
            }
            Ok(outcomes)
        })
        .await
    }

    /// Creates a group, or else updates it. The caller needs no permission to read groups.
    async fn write_group(
        &self,
        definition: String,
        change: &wire::Change,
    ) -> Result<Option<wire::Outcome>> {
        let request = wire::UpdateRuleGroupRequest {
            change: Some(change.clone()),
            scope: Some(self.wire_scope()),
            definition: definition.clone(),
        };
        let request = self.client.request_with_auth_header(request);
        let error = match self.service().update_rule_group(request).await {
            Ok(response) => return Ok(response.into_inner().outcome),
            Err(status) => anyhow::Error::from(status),
        };
        if reason_code(&error).as_deref() != Some("RULE_UNKNOWN") {
            return Err(error);
        }

        let request = wire::CreateRuleGroupRequest {
            change: Some(change.clone()),
            scope: Some(self.wire_scope()),
            definition,
        };
        let request = self.client.request_with_auth_header(request);
        let response = self.service().create_rule_group(request).await?;
        Ok(response.into_inner().outcome)
    }

    async fn delete(&self, name: &str, dry_run: bool) -> Result<ChangeReport> {
        ChangeReport::collect(dry_run, async |change| {
            let request = wire::DeleteRuleGroupRequest {
                change: Some(change),
                scope: Some(self.wire_scope()),
                name: name.to_owned(),
            };
            let request = self.client.request_with_auth_header(request);
            let response = self.service().delete_rule_group(request).await?;
            Ok(Vec::from_iter(response.into_inner().outcome))
        })
        .await
    }

    /// Sends `request` for this scope. Returns the changes, followed by the new version of the list.
    async fn replace(
        &self,
        request: wire::ReplaceRuleGroupsRequest,
        if_match: Option<u64>,
        dry_run: bool,
    ) -> Result<String> {
        let mut version = 0;
        let report = ChangeReport::collect(dry_run, async |change| {
            let request = wire::ReplaceRuleGroupsRequest {
                change: Some(wire::Change { if_match, ..change }),
                scope: Some(self.wire_scope()),
                ..request.clone()
            };
            let request = self.client.request_with_auth_header(request);
            let response = self.service().replace_rule_groups(request).await?;
            version = response.get_ref().version;
            Ok(Vec::from_iter(response.into_inner().outcome))
        });

        let mut text = report.await?.to_string();
        if !dry_run {
            writeln!(text, "version {version}")?;
        }
        Ok(text)
    }

    /// Returns a warning if the tenant's user-configurable groups hide some of the operator's.
    async fn hidden_groups_warning(&self) -> String {
        if !matches!(self.scope, Scope::Tenant(_)) {
            return String::new();
        }
        // The groups are already stored, so the command must succeed even if the caller may not read them.
        let Ok(listed) = self.list().await else {
            return String::new();
        };

        let groups = listed.groups.iter();
        let hidden = groups.filter(|group| !listed.effective.contains(group));
        let names: Vec<&str> = hidden.map(|group| group.name.as_str()).collect();
        if names.is_empty() {
            return String::new();
        }
        format!(
            "warning: these groups have no effect, because the tenant's user-configurable rules replace them: {}\n",
            escape_for_terminal(&names.join(", "), "")
        )
    }
}

/// Formats the groups that are in effect as a rule file. A comment says where they are set.
fn format_groups(listed: &wire::ListRuleGroupsResponse) -> Result<String> {
    let (mut groups, mut sources) = (Vec::new(), Vec::new());
    for group in &listed.effective {
        let parsed = RuleGroup::from_json(&group.definition)
            .context("this `takt` binary cannot read the stored rules; upgrade it")?;
        groups.push(Arc::new(parsed));

        let source = source_name(group.source());
        if !sources.contains(&source) {
            sources.push(source);
        }
    }

    let origin = match sources.is_empty() {
        true => String::new(),
        false => format!("from {}, ", sources.join(" and ")),
    };
    let yaml = file::format_rule_file(&RuleGroups::combined(groups))?;
    Ok(format!("# {origin}version {}\n{yaml}", listed.version))
}
