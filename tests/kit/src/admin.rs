//! Calls the admin API directly, to set up a test or to read a value.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::Path;

use anyhow::Context as _;
use futures::TryStreamExt as _;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::{Value, json};
use takt_admin::v1::scope::Scope;
use takt_admin::{Client, Credential, log, v1};

use crate::TIMEOUT;

/// The Rust SDK's client, with shortcuts for common calls. A change may not have reached all
/// processes when its call returns, so [settle](crate::settle()) before relying on it.
#[derive(Debug, Clone)]
pub struct Admin(Client);

impl Deref for Admin {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

impl Admin {
    pub(crate) fn new(url: &str, token_file: &Path) -> Self {
        let builder = Client::builder()
            .endpoint(url)
            .credential(Credential::token_file(token_file))
            .timeout(TIMEOUT);
        Self(builder.build().expect("a valid URL and a Tokio runtime"))
    }

    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn create_tenant(&self, tenant: &str) -> anyhow::Result<()> {
        let request = v1::CreateTenantRequest {
            tenant: tenant.to_owned(),
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Sets overrides of a tenant, each as a field name and its value.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn set_overrides(&self, tenant: &str, fields: &[(&str, &str)]) -> anyhow::Result<()> {
        self.change_overrides(Scope::Tenant(tenant.to_owned()), fields)
            .await
    }

    /// Sets the overrides that all tenants inherit.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn set_default_overrides(&self, fields: &[(&str, &str)]) -> anyhow::Result<()> {
        self.change_overrides(Scope::Defaults(true), fields).await
    }

    async fn change_overrides(&self, scope: Scope, fields: &[(&str, &str)]) -> anyhow::Result<()> {
        let set = fields
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        let request = v1::ChangeOverridesRequest {
            scope: Some(v1::Scope { scope: Some(scope) }),
            set: set.collect(),
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Replaces the rule groups of a tenant with those of a JSON array.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn set_rule_groups(&self, tenant: &str, groups: &str) -> anyhow::Result<()> {
        let scope = Some(Scope::Tenant(tenant.to_owned()));
        let request = v1::ReplaceRuleGroupsRequest {
            scope: Some(v1::Scope { scope }),
            definitions: split_json_array(groups)?,
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Replaces the attribute rules of a tenant with those of a JSON array.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn set_attribute_rules(&self, tenant: &str, rules: &str) -> anyhow::Result<()> {
        self.replace_attribute_rules_of(Scope::Tenant(tenant.to_owned()), rules)
            .await
    }

    /// Replaces the default attribute rules with those of a JSON array.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn set_default_attribute_rules(&self, rules: &str) -> anyhow::Result<()> {
        self.replace_attribute_rules_of(Scope::Defaults(true), rules)
            .await
    }

    async fn replace_attribute_rules_of(&self, scope: Scope, rules: &str) -> anyhow::Result<()> {
        let request = v1::ReplaceAttributeRulesRequest {
            scope: Some(v1::Scope { scope: Some(scope) }),
            definitions: split_json_array(rules)?,
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Creates an access policy for all spans of `tenant`, which may be `*`.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn create_access_policy(
        &self,
        name: &str,
        scopes: &[&str],
        tenant: &str,
    ) -> anyhow::Result<()> {
        let realm = v1::Realm {
            tenant: tenant.to_owned(),
            ..Default::default()
        };
        let spec = v1::AccessPolicySpec {
            scopes: scopes.iter().map(ToString::to_string).collect(),
            realms: vec![realm],
            ..Default::default()
        };
        let request = v1::CreateAccessPolicyRequest {
            name: name.to_owned(),
            spec: Some(spec),
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Creates a token for an access policy, and returns its secret.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn create_token(&self, name: &str, policy: &str) -> anyhow::Result<String> {
        let request = v1::CreateTokenRequest {
            name: name.to_owned(),
            policy: policy.to_owned(),
            ..Default::default()
        };
        Ok(self.call(request).await?.secret)
    }

    /// Creates an access policy and a token, both called `name`, and returns the token's secret.
    ///
    /// # Errors
    /// Fails if the server rejects a call.
    pub async fn grant(&self, name: &str, scopes: &[&str], tenant: &str) -> anyhow::Result<String> {
        self.create_access_policy(name, scopes, tenant).await?;
        self.create_token(name, name).await
    }

    /// Creates a sampling policy. `rule` is in protobuf's JSON format, such as
    /// `{"probabilistic": {"share": 500000000}}`.
    ///
    /// # Errors
    /// Fails if `rule` is not a rule, or the server rejects the call.
    pub async fn create_sampling_policy(
        &self,
        tenant: &str,
        name: &str,
        rule: Value,
    ) -> anyhow::Result<()> {
        let request = v1::CreatePolicyRequest {
            tenant: tenant.to_owned(),
            spec: Some(policy_spec(name, rule)?),
            ..Default::default()
        };
        self.call(request).await?;
        Ok(())
    }

    /// Returns a tenant's usage in the ledger by dimension. It adds up all months, because a test
    /// may run across the end of one.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn usage(&self, tenant: &str) -> anyhow::Result<BTreeMap<String, u64>> {
        let request = v1::GetUsageRequest {
            tenant: tenant.to_owned(),
            ..Default::default()
        };
        let months = self.call(request).await?.usage;

        let mut totals = BTreeMap::new();
        for (dimension, quantity) in months.into_iter().flat_map(|month| month.quantities) {
            *totals.entry(dimension).or_default() += quantity;
        }
        Ok(totals)
    }

    /// Returns the jobs of one kind, such as `redaction`, oldest first.
    ///
    /// # Errors
    /// Fails if the server rejects the call.
    pub async fn jobs(&self, kind: &str) -> anyhow::Result<Vec<v1::Job>> {
        let request = v1::ListJobsRequest {
            kinds: vec![kind.to_owned()],
            ..Default::default()
        };
        let mut jobs: Vec<v1::Job> = self.list(request).try_collect().await?;
        jobs.sort_by_key(|job| job.planned_at);
        Ok(jobs)
    }
}

fn policy_spec(name: &str, rule: Value) -> anyhow::Result<log::PolicySpec> {
    let descriptor = DescriptorPool::decode(takt_control_wire::DESCRIPTORS)?
        .get_message_by_name("takt.control.log.v1.PolicySpec")
        .context("the API has no `PolicySpec`")?;
    let mut spec = json!({ "name": name });
    spec["rule"] = rule;
    let message = DynamicMessage::deserialize(descriptor, &spec)
        .with_context(|| format!("{spec} is not a sampling policy"))?;
    Ok(message.transcode_to()?)
}

fn split_json_array(text: &str) -> anyhow::Result<Vec<String>> {
    let objects: Vec<Value> = serde_json::from_str(text)?;
    Ok(objects.iter().map(Value::to_string).collect())
}
