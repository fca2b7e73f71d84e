//! Features that a licence can withhold.
//!
//! Only a command that adds or enables configuration needs the feature. Existing configuration keeps working, and can
//! be edited or removed. `State::apply` never checks features, so licences do not affect the replay of a log.

use std::fmt;

use takt_control_stored::PolicyField;
use takt_model::{UnixNano, named};

use super::{LicenceError, OverallLicenceStatus, entitlements};
use crate::access::{self, PolicySpec};
use crate::{Event, State, policies, rules};

named! {
    /// A feature of Takt, with its name in the `features` list of a licence.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Feature {
        Sampling => "sampling",
        Rules => "rules",
        Oidc => "oidc",
        /// Label-based access control.
        Lbac => "lbac",
    }
}

/// Formats the feature for error messages, such as "OIDC issuers (feature `oidc`)".
impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let configuration = match self {
            Self::Sampling => "sampling policies",
            Self::Rules => "alerting and recording rules",
            Self::Oidc => "OIDC issuers",
            Self::Lbac => "access policies with `allow` or `deny` selectors",
        };
        write!(f, "{configuration} (feature `{}`)", self.name())
    }
}

/// Checks that the licences grant each feature that `events` would start to use.
///
/// If all licences have expired or been revoked, no feature is granted. Otherwise, if no licence in effect lists any
/// feature, all features are granted.
pub(crate) fn check_features(
    state: &State,
    clock: UnixNano,
    events: &[Event],
) -> Result<(), LicenceError> {
    if state.licences.rows.is_empty() {
        return Ok(());
    }
    let features = events.iter().filter_map(|it| required_feature(state, it));
    let adds_rules = rules::adds_alerting_rules(state, events);
    for feature in features.chain(adds_rules.then_some(Feature::Rules)) {
        let merged = entitlements(state, clock);
        if merged.status == OverallLicenceStatus::Degraded {
            return Err(LicenceError::FeatureExpired(feature));
        }
        if !merged.features.is_empty() && !merged.features.contains(feature.name()) {
            return Err(LicenceError::FeatureMissing(feature));
        }
    }
    Ok(())
}

/// Returns the licensed feature that `event` needs, if the event adds or enables configuration of such a feature.
fn required_feature(state: &State, event: &Event) -> Option<Feature> {
    use access::Event::{IssuerCreated, IssuerUpdated, PolicyCreated, PolicyUpdated};
    match event {
        Event::Policy(policies::Event::Created { .. }) => Some(Feature::Sampling),
        Event::Policy(policies::Event::Changed { spec, fields, .. }) => {
            let leaves_shadow_mode = fields.contains(&PolicyField::Shadow) && !spec.shadow;
            leaves_shadow_mode.then_some(Feature::Sampling)
        }
        Event::Access(IssuerCreated { name, spec } | IssuerUpdated { name, spec }) => {
            let before = state.access.issuers().get(name);
            let was_active = before.is_some_and(|issuer| !issuer.spec.inactive);
            (!spec.inactive && !was_active).then_some(Feature::Oidc)
        }
        Event::Access(PolicyCreated { name, spec } | PolicyUpdated { name, spec }) => {
            let before = state.access.policies().get(name);
            let had_selectors =
                before.is_some_and(|policy| has_active_span_selectors(&policy.spec));
            (has_active_span_selectors(spec) && !had_selectors).then_some(Feature::Lbac)
        }
        _ => None,
    }
}

fn has_active_span_selectors(spec: &PolicySpec) -> bool {
    !spec.inactive && spec.realms.iter().any(|realm| !realm.is_unrestricted())
}
