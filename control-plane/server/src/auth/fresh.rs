//! Generation of token secrets.

use rand::TryRng as _;
use rand::rngs::SysRng;
use takt_kit::{Code, Reject};
use takt_policy::secret::Secret;

/// The operating system could not supply random bytes.
#[derive(Debug, thiserror::Error)]
#[error("cannot get random bytes from the operating system to generate a secret: {0}")]
pub struct NoRandomness(#[from] rand::rngs::SysError);

impl NoRandomness {
    pub(crate) fn status(&self) -> tonic::Status {
        Reject::new(Code::Unavailable, "NO_RANDOMNESS", self.to_string()).status()
    }
}

/// Generates a random secret.
///
/// # Errors
/// Fails if the operating system cannot supply random bytes.
pub fn fresh_secret() -> Result<Secret, NoRandomness> {
    let mut random = [0; 32];
    SysRng.try_fill_bytes(&mut random)?;
    Ok(Secret::of(random))
}
