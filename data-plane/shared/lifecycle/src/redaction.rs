//! The description of a redaction, from which each process compiles its [`Erasure`].

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use takt_attribute_rules::Rewriter;
use takt_follower::View;
use takt_model::attribute_rules::AttributeRules;
use takt_model::{TenantId, TraceId};

use crate::{Erasure, Error};

/// The data that a redaction has removed from a tenant's spans.
#[derive(Clone, Default, Serialize, Deserialize, derive_more::Debug)]
#[debug("Redaction")]
pub struct Redaction {
    /// The TraceQL query that has selected the traces. Empty if there is none.
    pub query: String,
    /// The attribute rules as text, or `None` if the redaction deletes traces.
    pub rules: Option<String>,
    /// The deleted traces. There can be millions, so other processes do not get them.
    #[serde(skip)]
    pub traces: BTreeSet<TraceId>,
}

impl Redaction {
    pub(crate) fn without_traces(&self) -> Self {
        Self {
            query: self.query.clone(),
            rules: self.rules.clone(),
            traces: BTreeSet::new(),
        }
    }

    pub(crate) async fn compile(
        self,
        tenant: &TenantId,
        view: &View,
    ) -> Result<Arc<Erasure>, Error> {
        let secret = view.limits(tenant).hash_secret.clone();
        let tenant = tenant.clone();

        let compile = move || {
            let rewriter = self.rules.map(|text| {
                let rules = text.parse();
                let rules = rules.unwrap_or_else(|_| AttributeRules::unsupported());
                Rewriter::new(&rules, secret.as_ref(), &tenant).map(Arc::new)
            });
            match rewriter.transpose() {
                Ok(rewriter) => Ok(Arc::new(Erasure::new(&self.query, self.traces, rewriter))),
                Err(reason) => Err(Error::Rules(reason.to_string())),
            }
        };
        takt_kit::blocking(compile).await
    }
}
