//! Saves the policies' learned state in a file, because the next run may use another journal. Losing the file loses no trace.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::Path;

use parking_lot::Mutex;
use takt_follower::View;
use takt_model::TenantId;
use takt_sampling::{Learned, Traffic, Window};

pub(super) fn load(path: &Path) -> Learned {
    let read = || -> io::Result<Learned> {
        let saved: BTreeMap<String, Traffic> = serde_json::from_slice(&std::fs::read(path)?)?;
        let named = saved
            .into_iter()
            .map(|(name, traffic)| Ok((TenantId::new(&name).map_err(io::Error::other)?, traffic)));
        named.collect()
    };
    read().unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(%error, path = %path.display(), "cannot read the learned state of sampling policies; they will learn their baselines again");
        }
        Learned::new()
    })
}

/// Saves the learned state, and discards that of tenants without policies.
pub(super) fn save(path: &Path, window: &Mutex<Window>, view: &View) -> io::Result<()> {
    let json = {
        let mut window = window.lock();
        let learned = window.learned();
        learned.retain(|tenant, _| view.sampling.of(tenant).is_some());
        if learned.is_empty() && !path.exists() {
            return Ok(());
        }
        let named = learned
            .iter()
            .map(|(tenant, traffic)| (tenant.as_str(), traffic));
        serde_json::to_vec(&named.collect::<BTreeMap<_, _>>())?
    };
    takt_kit::file::replace(path, |file| file.write_all(&json))
}
