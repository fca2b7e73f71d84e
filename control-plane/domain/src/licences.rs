//! Licences: signed files that grant features and limits. They are verified offline and combined.
//!
//! A licence file is verified once, when it is added ([`envelope`]). The event stores the file and its claims. The
//! licence status is computed from the claims and the time ([`merged()`]). Status changes are also recorded as events
//! for visibility, but no rule depends on those. Licences never block ingestion or queries ([`permits()`]), so users
//! always keep access to their data.

mod features;
mod limits;
mod standing;

pub mod envelope;
pub mod trust;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_model::{Revision, UnixNano};
use uuid::Uuid;

pub use features::Feature;
pub(crate) use features::check_features;
pub use limits::{Action, Limit, SOFT_PERCENT, excesses, permits};
use standing::now_after;
pub use standing::{Merged, Overall, Standing, WARNINGS, merged, now, standing, troubles};
pub use trust::Trust;

use crate::Kind::{Conflict, Invalid, NotFound};
use crate::cluster::ClusterId;
use crate::details::rejections;
use crate::precondition::matches;
use crate::time::DAY;
use crate::{Facts, Map, Resource, State, Subject};
use envelope::{MAX_ENVELOPE_BYTES, Opened, open_licence, open_revocations};

pub const MAX_LICENCES: usize = 64;
pub const MAX_REASON_BYTES: usize = 1024;

/// The installed licences and the revocation list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Licences {
    /// By id; at most [`MAX_LICENCES`].
    pub rows: Map<String, Arc<Licence>>,
    pub revocations: Arc<Revocations>,
    /// The latest issue time of any licence or revocation list that was added.
    pub latest_issue: UnixNano,
}

/// An installed licence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Licence {
    pub envelope: String,
    pub claims: Claims,
    /// IDs of the keys in the signing chain, starting with the root.
    pub signers: Vec<String>,
    /// The status last recorded in an event. [`standing()`] computes the current one.
    pub told: Standing,
    pub added_at: UnixNano,
    pub version: Revision,
}

/// The signed content of a licence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    /// Licence ID. A renewal has the same ID and a later issue time.
    pub id: String,
    pub customer: String,
    pub products: BTreeSet<String>,
    pub edition: String,
    pub features: BTreeSet<String>,
    pub limits: BTreeMap<String, u64>,
    /// If set, the licence is valid only for this cluster.
    pub cluster: Option<Uuid>,
    pub issued: UnixNano,
    pub not_before: UnixNano,
    pub expires: UnixNano,
    /// Number of days after expiry during which everything still works.
    pub grace_days: u32,
    pub support_until: Option<UnixNano>,
    /// The licence is revoked once the revocation list's `minimum` is greater than this.
    pub revocation_epoch: u64,
}

/// A list of revoked licences and signing keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Revocations {
    /// Sequence number of the list. A newer list has a higher one.
    pub epoch: u64,
    /// Licences of a lower revocation epoch are revoked.
    pub minimum: u64,
    pub licences: BTreeSet<String>,
    /// A licence is revoked if any of these keys is in its signing chain.
    pub keys: BTreeSet<String>,
    pub issued: UnixNano,
}

impl Licences {
    fn revokes(&self, id: &str, revocation_epoch: u64, signers: &[String]) -> bool {
        self.revocations.revokes(id, revocation_epoch, signers)
    }
}

impl Revocations {
    fn revokes(&self, id: &str, revocation_epoch: u64, signers: &[String]) -> bool {
        revocation_epoch < self.minimum
            || self.licences.contains(id)
            || signers.iter().any(|signer| self.keys.contains(signer))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Adds a licence, or renews the one with the same ID. Also removes the licence that `replaces` names.
    Add {
        envelope: String,
        replaces: Option<String>,
        trust: Arc<Trust>,
        /// ID of this cluster, used if the state has none. The log of a single voter does not record it.
        here: Option<ClusterId>,
        /// Expected version of the installed licence with the same ID.
        if_match: Option<Revision>,
    },
    Remove {
        id: String,
        reason: String,
        if_match: Option<Revision>,
    },
    /// Installs a signed revocation list.
    Revoke { envelope: String, trust: Arc<Trust> },
    /// Records an event for each licence whose status differs from the last recorded one.
    Observe,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A licence was added. It replaces any licence with the same ID.
    Added {
        envelope: String,
        claims: Claims,
        signers: Vec<String>,
        standing: Standing,
    },
    Removed {
        id: String,
        reason: String,
    },
    StandingChanged {
        id: String,
        standing: Standing,
    },
    RevocationsTaken {
        envelope: String,
        signer: String,
        list: Revocations,
    },
}

rejections! {
    #[error("the licence file is {0} bytes long, but the limit is {MAX_ENVELOPE_BYTES}")]
    EnvelopeTooLong(usize) => Invalid.at("envelope", "LICENCE_TOO_LONG"),
    #[error("the licence file is malformed: {0}")]
    EnvelopeMalformed(String) => Invalid.at("envelope", "LICENCE_MALFORMED"),
    #[error("the licence file has type `{found}`, but type `{expected}` was expected")]
    TypeWrong {
        expected: &'static str,
        found: String,
    } => Invalid.at("envelope", "LICENCE_TYPE_WRONG"),
    #[error("key `{key}` uses algorithm `{expected}`, but the licence file specifies `{found}`")]
    AlgorithmWrong {
        key: String,
        expected: &'static str,
        found: String,
    } => Invalid.at("envelope", "LICENCE_ALGORITHM_WRONG"),
    #[error("licence signing key `{0}` is not trusted; contact the issuer, or add its root key to `control.licence_keys`")]
    KeyUnknown(String) => Invalid.at("envelope", "LICENCE_KEY_UNKNOWN"),
    #[error("the licence signature does not match key `{0}`; the file was modified or signed with another key")]
    SignatureWrong(String) => Invalid.at("envelope", "LICENCE_SIGNATURE_WRONG"),
    #[error("the licence requires the extension `{0}`, which this version does not support; try a newer version of Takt")]
    CriticalUnknown(String) => Invalid.at("envelope", "LICENCE_CRITICAL_UNKNOWN"),
    #[error("the chain of licence signing keys is invalid: {0}")]
    ChainBroken(String) => Invalid.at("envelope", "LICENCE_CHAIN_BROKEN"),
    #[error("the licence is not for product `{0}`")]
    ProductWrong(String) => Invalid.at("envelope", "LICENCE_PRODUCT_WRONG"),
    #[error("the licence is for cluster `{bound}`, but this is cluster `{ours}`")]
    ClusterWrong { bound: Uuid, ours: String } => Conflict.at("envelope", "LICENCE_CLUSTER_WRONG"),
    #[error("licence `{0}` has expired and its grace period has ended; contact the issuer to renew it")]
    Expired(String) => Conflict.at("envelope", "LICENCE_EXPIRED"),
    #[error("the issue date of the licence file is in the future; check the clock of the control plane")]
    FromTheFuture => Conflict.at("envelope", "LICENCE_FROM_THE_FUTURE"),
    #[error("licence `{0}` or one of its signing keys is revoked")]
    Revoked(String) => Conflict.at("envelope", "LICENCE_REVOKED"),
    #[error("a newer version of licence `{0}` is already installed")]
    Superseded(String) => Conflict.at("envelope", "LICENCE_SUPERSEDED"),
    #[error("licence `{0}` is unknown")]
    Unknown(String) => NotFound.at("licence", "LICENCE_UNKNOWN"),
    #[error("the limit of {MAX_LICENCES} licences is reached; remove one first")]
    TooMany => Conflict.because("TOO_MANY_LICENCES"),
    #[error("licence `{0}` cannot replace itself; to renew a licence with the same id, just add it")]
    ReplacesItself(String) => Invalid.at("replaces", "LICENCE_REPLACES_ITSELF"),
    #[error("the revocation list (sequence number `{asked}`) is not newer than the installed list (sequence number `{current}`)")]
    RevocationsOld { asked: u64, current: u64 } => Conflict.at("envelope", "REVOCATIONS_OLD"),
    #[error("the reason is {0} bytes long, but the limit is {MAX_REASON_BYTES}")]
    ReasonTooLong(usize) => Invalid.at("reason", "REASON_TOO_LONG"),
    #[error(
        "all licences are expired or revoked, so tenants and sampling policies cannot be added; existing ones keep \
         working. Add a licence, or remove them to use the open edition"
    )]
    Degraded => Conflict.because("LICENCE_DEGRADED"),
    #[error("your licences allow {limit} {what}, and you have {used}; add a licence")]
    LimitPassed { what: &'static str, limit: u64, used: u64 } => Conflict.because("LICENCE_LIMIT_PASSED"),
    #[error(
        "your licences do not include {0}, so you cannot add or enable them; existing ones keep \
         working. Add a licence that includes this feature"
    )]
    FeatureMissing(Feature) => Conflict.because("LICENCE_LIMIT_PASSED"),
    #[error(
        "all licences are expired or revoked, so {0} cannot be added or enabled; existing ones keep \
         working. Add a licence, or remove them to use the open edition"
    )]
    FeatureExpired(Feature) => Conflict.because("LICENCE_DEGRADED"),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let id = match self {
            Self::Added { claims, .. } => claims.id.as_str(),
            Self::Removed { id, .. } | Self::StandingChanged { id, .. } => id.as_str(),
            Self::RevocationsTaken { .. } => "",
        };
        Subject::named(Resource::Licence, id)
    }
}

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &Facts,
) -> Result<Vec<crate::Event>, crate::Rejection> {
    let events = match command {
        Command::Add {
            envelope,
            replaces,
            trust,
            here,
            if_match,
        } => add(
            state,
            envelope,
            replaces.as_deref(),
            (trust, state.cluster.id.or(*here)),
            *if_match,
            facts,
        )?,
        Command::Remove {
            id,
            reason,
            if_match,
        } => remove(state, id, reason, *if_match)?,
        Command::Revoke { envelope, trust } => revoke(state, envelope, trust, facts)?,
        Command::Observe => changed(&state.licences, now(state, facts.at)),
    };
    Ok(events.into_iter().map(Into::into).collect())
}

fn add(
    state: &State,
    envelope: &str,
    replaces: Option<&str>,
    (trust, here): (&Trust, Option<ClusterId>),
    if_match: Option<Revision>,
    facts: &Facts,
) -> Result<Vec<Event>, crate::Rejection> {
    let Opened {
        content: claims,
        signers,
    } = open_licence(envelope, trust)?;
    let licences = &state.licences;
    let present = licences.rows.get(&claims.id);
    matches(if_match, present.map_or(Revision(0), |found| found.version))?;
    if present.is_some_and(|found| found.envelope == envelope) {
        return Ok(Vec::new());
    }
    meant_for_us(here, &claims, trust)?;
    if present.is_some_and(|found| found.claims.issued > claims.issued) {
        return Err(Rejection::Superseded(claims.id).into());
    }
    if claims.issued > latest(state, facts) {
        return Err(Rejection::FromTheFuture.into());
    }
    // The signed issue time is a trusted lower limit for the current time.
    let now = now_after(state, claims.issued.max(licences.latest_issue), facts.at);
    let replaced = match replaces {
        Some(id) if id == claims.id => return Err(Rejection::ReplacesItself(id.into()).into()),
        Some(id) => Some(found(state, id).map(|_| id.to_owned())?),
        None => None,
    };
    if present.is_none() && replaced.is_none() && licences.rows.len() >= MAX_LICENCES {
        return Err(Rejection::TooMany.into());
    }
    let licence = Licence {
        envelope: envelope.to_owned(),
        claims,
        signers,
        told: Standing::Pending,
        added_at: facts.at,
        version: Revision(0),
    };
    let standing = standing(licences, &licence, now);
    let id = licence.claims.id.clone();
    match standing {
        Standing::Revoked => return Err(Rejection::Revoked(id).into()),
        Standing::Degraded => return Err(Rejection::Expired(id).into()),
        Standing::Pending | Standing::Valid | Standing::Expiring(_) | Standing::Grace => {}
    }
    let mut events = vec![Event::Added {
        envelope: licence.envelope,
        claims: licence.claims,
        signers: licence.signers,
        standing,
    }];
    events.extend(replaced.map(|replaced| Event::Removed {
        id: replaced,
        reason: format!("replaced by `{id}`"),
    }));
    Ok(events)
}

/// Returns the latest acceptable issue time, allowing one day of clock skew. A clock that jumped ahead is accepted
/// here, because it may be right.
fn latest(state: &State, facts: &Facts) -> UnixNano {
    facts.at.max(now(state, facts.at)).plus(DAY)
}

fn meant_for_us(here: Option<ClusterId>, claims: &Claims, trust: &Trust) -> Result<(), Rejection> {
    if !claims.products.contains(&trust.product) {
        return Err(Rejection::ProductWrong(trust.product.clone()));
    }
    let Some(bound) = claims.cluster else {
        return Ok(());
    };
    match here {
        Some(ours) if ours.0 == bound => Ok(()),
        Some(ours) => Err(Rejection::ClusterWrong {
            bound,
            ours: ours.to_string(),
        }),
        None => Err(Rejection::ClusterWrong {
            bound,
            ours: "without a name".into(),
        }),
    }
}

fn found<'a>(state: &'a State, id: &str) -> Result<&'a Licence, Rejection> {
    let found = state.licences.rows.get(id);
    found
        .map(AsRef::as_ref)
        .ok_or_else(|| Rejection::Unknown(id.into()))
}

fn remove(
    state: &State,
    id: &str,
    reason: &str,
    if_match: Option<Revision>,
) -> Result<Vec<Event>, crate::Rejection> {
    let licence = found(state, id)?;
    matches(if_match, licence.version)?;
    if reason.len() > MAX_REASON_BYTES {
        return Err(Rejection::ReasonTooLong(reason.len()).into());
    }
    Ok(vec![Event::Removed {
        id: id.to_owned(),
        reason: reason.to_owned(),
    }])
}

/// Replaces the revocation list with a newer one, and records the resulting status changes.
fn revoke(
    state: &State,
    envelope: &str,
    trust: &Trust,
    facts: &Facts,
) -> Result<Vec<Event>, Rejection> {
    let Opened {
        content: list,
        signers,
    } = open_revocations(envelope, trust)?;
    if list == *state.licences.revocations {
        return Ok(Vec::new());
    }
    if list.epoch <= state.licences.revocations.epoch {
        return Err(Rejection::RevocationsOld {
            asked: list.epoch,
            current: state.licences.revocations.epoch,
        });
    }
    if list.issued > latest(state, facts) {
        return Err(Rejection::FromTheFuture);
    }
    let now = now_after(state, list.issued, facts.at);
    let after = Licences {
        revocations: Arc::new(list.clone()),
        ..state.licences.clone()
    };
    let mut events = vec![Event::RevocationsTaken {
        envelope: envelope.to_owned(),
        signer: signers.into_iter().collect(),
        list,
    }];
    events.extend(changed(&after, now));
    Ok(events)
}

fn changed(licences: &Licences, now: UnixNano) -> Vec<Event> {
    let rows = licences.rows.iter();
    rows.filter_map(|(id, licence)| {
        let standing = standing(licences, licence, now);
        (standing != licence.told).then(|| Event::StandingChanged {
            id: id.clone(),
            standing,
        })
    })
    .collect()
}

/// Returns an `Observe` command if the status of any licence has changed by the time `clock`.
#[must_use]
pub fn due(state: &State, clock: UnixNano) -> Option<Command> {
    let changed = changed(&state.licences, now(state, clock));
    (!changed.is_empty()).then_some(Command::Observe)
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn evolve(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let licences = &mut state.licences;
    match event {
        Event::Added {
            envelope,
            claims,
            signers,
            standing,
        } => {
            licences.latest_issue = licences.latest_issue.max(claims.issued);
            licences.rows.insert(
                claims.id.clone(),
                Arc::new(Licence {
                    envelope: envelope.clone(),
                    claims: claims.clone(),
                    signers: signers.clone(),
                    told: *standing,
                    added_at: at,
                    version,
                }),
            );
        }
        Event::Removed { id, .. } => {
            licences.rows.remove(id);
        }
        Event::StandingChanged { id, standing } => {
            if let Some(licence) = licences.rows.get_mut(id) {
                let licence = Arc::make_mut(licence);
                licence.told = *standing;
                licence.version = version;
            }
        }
        Event::RevocationsTaken { list, .. } => {
            licences.latest_issue = licences.latest_issue.max(list.issued);
            licences.revocations = Arc::new(list.clone());
        }
    }
}
