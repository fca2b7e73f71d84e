//! Explains a tenant's volume: who sends the bytes, and why there are more or fewer (ADR 140).
//!
//! The distributor passes each accepted request to [`VolumeRecorder::record`], which samples single
//! bytes and notes the service, span name and attribute key that each belongs to. The samples form a
//! [`Profile`] for each tenant and day, which [`ProfileStore`] saves and merges. [`VolumeAnalysis`]
//! finds the largest change in the profiles and its cause.
//!
//! Billing does not use these estimates. Start reading at `profile.rs`.

mod analysis;
mod cause;
mod change;
mod current;
mod format;
mod names;
mod profile;
mod recorder;
mod removal;
mod sample;
mod store;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;

pub use analysis::{AttributeVolume, RecentVolume, VolumeAnalysis};
pub use format::FormatError;
pub use profile::Profile;
pub use recorder::VolumeRecorder;
pub use removal::StoredProfiles;
pub use sample::TRUNCATED_BYTES;
pub use store::{ProfileError, ProfileStore, RETENTION};
