//! Stored form of licence events and state. The admin API uses the same message for a licence's claims.

use std::sync::Arc;

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::licences::{
    Event, Licence, LicenceStatus, Licences, RevocationList, SignedLicenceClaims,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, required, variants};

variants! { Event = LicenceEvent { event: licence_event::Event } {
    Added = LicenceAdded { envelope, claims, signers; status = standing }
    Removed = LicenceRemoved { id, reason }
    StandingChanged = LicenceStandingChanged { id; status = standing }
    RevocationsTaken = RevocationsTaken { envelope, signer, list }
} }

message! {
    SignedLicenceClaims = LicenceClaims {
        id, customer, products, edition, features, limits, cluster, issued, not_before, expires, grace_days,
        support_until, revocation_epoch
    }
}
message! { Licence = HeldLicence { envelope, claims, signers, added_at, version; recorded_status = told } }
message! { RevocationList = Revocations { epoch, minimum, licences, keys, issued } }

impl Stored<stored::Licences> for Licences {
    fn to_stored(&self) -> stored::Licences {
        stored::Licences {
            licences: self.rows.to_stored(),
            revocations: self.revocations.to_stored(),
            latest_issue: self.latest_issue.to_stored(),
        }
    }

    /// Treats a missing revocation list as empty.
    fn from_stored(licences: stored::Licences) -> Result<Self, DecodeError> {
        let revocations = licences.revocations.unwrap_or_default();
        Ok(Self {
            rows: field("licences", licences.licences)?,
            revocations: Arc::new(field("revocations", revocations)?),
            latest_issue: field("latest_issue", licences.latest_issue)?,
        })
    }
}

impl Row<stored::HeldLicence> for Licence {
    type Key = String;

    fn to_row(&self, _: &String) -> stored::HeldLicence {
        self.to_stored()
    }

    fn from_row(row: stored::HeldLicence) -> Result<(String, Self), DecodeError> {
        let licence = Self::from_stored(row)?;
        Ok((licence.claims.id.clone(), licence))
    }
}

impl Stored<i32> for LicenceStatus {
    fn to_stored(&self) -> i32 {
        use stored::LicenceStanding as To;
        let standing = match self {
            Self::Pending => To::Pending,
            Self::Valid => To::Valid,
            Self::Expiring(0 | 1) => To::Expiring1,
            Self::Expiring(2..=7) => To::Expiring7,
            Self::Expiring(8..=14) => To::Expiring14,
            Self::Expiring(15..) => To::Expiring30,
            Self::Grace => To::Grace,
            Self::Degraded => To::Degraded,
            Self::Revoked => To::Revoked,
        };
        standing.into()
    }

    fn from_stored(standing: i32) -> Result<Self, DecodeError> {
        use stored::LicenceStanding as From;
        Ok(match From::try_from(standing) {
            Ok(From::Pending) => Self::Pending,
            Ok(From::Valid) => Self::Valid,
            Ok(From::Expiring30) => Self::Expiring(30),
            Ok(From::Expiring14) => Self::Expiring(14),
            Ok(From::Expiring7) => Self::Expiring(7),
            Ok(From::Expiring1) => Self::Expiring(1),
            Ok(From::Grace) => Self::Grace,
            Ok(From::Degraded) => Self::Degraded,
            Ok(From::Revoked) => Self::Revoked,
            Ok(From::Unspecified) | Err(_) => return Err(DecodeError::UnknownKind),
        })
    }
}
