//! API handlers for recommended sampling policies. The control plane has no traces, so an `Advisor` computes the
//! recommendations. The control plane applies them, and remembers which ones were dismissed.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_domain::policies::Command;
use takt_kit::{Code, Reject};
use takt_policy::recommendation::Recommendation;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use super::{findings, known, show};
use crate::call::Methods;
use crate::request::tenant;

type Advice = Result<wire::ListRecommendationsResponse, Status>;

/// A callback that recommends additions to a policy set, based on the tenant's traces.
#[derive(Clone, derive_more::Debug)]
#[debug("Advisor")]
pub struct Advisor(Arc<dyn Fn(wire::PolicySet) -> BoxFuture<'static, Advice> + Send + Sync>);

impl Advisor {
    pub fn new<A: Future<Output = Advice> + Send + 'static>(
        ask: impl Fn(wire::PolicySet) -> A + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |set| ask(set).boxed()))
    }
}

/// The default advisor is for a process that cannot read traces, and always fails.
impl Default for Advisor {
    fn default() -> Self {
        let text =
            "this process cannot read traces; send the request to a process that serves queries";
        Self::new(move |_| async move {
            Err(Reject::new(Code::NotFound, "TRACES_NOT_HERE", text).status())
        })
    }
}

pub(super) fn methods(methods: &mut Methods) {
    methods.on(
        |call, request: wire::ListRecommendationsRequest| async move {
            let tenant = tenant(&request.tenant)?;
            let state = call.read().await?;
            known(&state, &tenant)?;
            let mut advice = call.shared.advisor.0(show::set(&state, &tenant)).await?;
            advice.recommendations.retain_mut(|one| {
                let both = state
                    .policies
                    .set(&tenant)
                    .zip(Recommendation::parse(&one.id));
                one.dismissed = both.is_some_and(|(set, one)| set.dismissed.contains(one.kind()));
                request.dismissed || !one.dismissed
            });
            Ok(advice)
        },
    );
    methods.on(
        |call, request: wire::ApplyRecommendationRequest| async move {
            let tenant = tenant(&request.tenant)?;
            let command = Command::Apply {
                tenant: tenant.clone(),
                recommendation: recommendation(&request.recommendation)?,
                if_match: call.if_match(),
            };
            let changed = call.change(command).await?;
            Ok(wire::ApplyRecommendationResponse {
                outcome: changed.outcome,
                set: Some(show::set(&changed.state, &tenant)),
                findings: findings(&changed.state, &tenant, call.now()),
            })
        },
    );
    methods.on(
        |call, request: wire::DismissRecommendationRequest| async move {
            let command = Command::Dismiss {
                tenant: tenant(&request.tenant)?,
                recommendation: recommendation(&request.recommendation)?,
                if_match: call.if_match(),
            };
            let outcome = call.change(command).await?.outcome;
            Ok(wire::DismissRecommendationResponse { outcome })
        },
    );
}

fn recommendation(id: &str) -> Result<Recommendation, Status> {
    Recommendation::parse(id).ok_or_else(|| {
        let text = format!("recommendation `{id:.64}` is unknown; run `takt ctl policy list-recommendations` to see the valid ids");
        Reject::new(Code::NotFound, "RECOMMENDATION_UNKNOWN", text).status()
    })
}
