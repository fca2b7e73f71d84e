//! API handlers for recommended sampling policies. The control plane has no traces, so a `PolicyRecommender` computes
//! the recommendations. The control plane applies them, and remembers which ones were dismissed.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::policies::Command;
use takt_kit::{ApiError, ErrorCode, ReadCaller};
use takt_policy::recommendation::Recommendation;
use tonic::Status;

use super::{lint_policy_set, require_tenant, to_wire};
use crate::call::HandlerRegistry;
use crate::errors::traces_unavailable_error;
use crate::request::parse_tenant;

type RecommendationsResult = Result<wire::ListRecommendationsResponse, Status>;

/// A callback that recommends additions to a policy set, based on the tenant's traces.
#[derive(Clone, derive_more::Debug)]
#[debug("PolicyRecommender")]
pub struct PolicyRecommender(
    Arc<
        dyn Fn(ReadCaller, wire::PolicySet) -> BoxFuture<'static, RecommendationsResult>
            + Send
            + Sync,
    >,
);

impl PolicyRecommender {
    pub fn new<A: Future<Output = RecommendationsResult> + Send + 'static>(
        recommend: impl Fn(ReadCaller, wire::PolicySet) -> A + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |caller, set| recommend(caller, set).boxed()))
    }
}

/// The default recommender always fails. It is for a process that cannot read traces.
impl Default for PolicyRecommender {
    fn default() -> Self {
        Self::new(|_, _| async { Err(traces_unavailable_error()) })
    }
}

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(
        |call, request: wire::ListRecommendationsRequest| async move {
            let tenant = parse_tenant(&request.tenant)?;
            let state = call.read_state().await?;
            require_tenant(&state, &tenant)?;
            let set = to_wire::policy_set_to_wire(&state, &tenant);
            let mut advice = call.shared.advisor.0(call.read_caller(), set).await?;
            advice.recommendations.retain_mut(|one| {
                let both = state
                    .policies
                    .for_tenant(&tenant)
                    .zip(Recommendation::parse(&one.id));
                one.dismissed = both.is_some_and(|(set, one)| set.dismissed.contains(one.kind()));
                request.dismissed || !one.dismissed
            });
            Ok(advice)
        },
    );
    methods.add_unary(
        |call, request: wire::ApplyRecommendationRequest| async move {
            let tenant = parse_tenant(&request.tenant)?;
            let command = Command::Apply {
                tenant: tenant.clone(),
                recommendation: parse_recommendation(&request.recommendation)?,
                if_match: call.expected_version(),
            };
            let changed = call.execute(command).await?;
            Ok(wire::ApplyRecommendationResponse {
                outcome: changed.outcome,
                set: Some(to_wire::policy_set_to_wire(&changed.state, &tenant)),
                findings: lint_policy_set(&changed.state, &tenant, call.now()),
            })
        },
    );
    methods.add_unary(
        |call, request: wire::DismissRecommendationRequest| async move {
            let command = Command::Dismiss {
                tenant: parse_tenant(&request.tenant)?,
                recommendation: parse_recommendation(&request.recommendation)?,
                if_match: call.expected_version(),
            };
            let outcome = call.execute(command).await?.outcome;
            Ok(wire::DismissRecommendationResponse { outcome })
        },
    );
}

fn parse_recommendation(id: &str) -> Result<Recommendation, Status> {
    Recommendation::parse(id).ok_or_else(|| {
        let text = format!("recommendation `{id:.64}` is unknown; run `takt ctl policy list-recommendations` to see the valid ids");
        ApiError::new(ErrorCode::NotFound, "RECOMMENDATION_UNKNOWN", text).to_grpc_status()
    })
}
