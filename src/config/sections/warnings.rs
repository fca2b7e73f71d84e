//! Warnings about settings that are valid, but are probably mistakes or have a lasting effect.

use takt_domain::overrides::override_warning;
use takt_kit::Problem;

use super::Settings;

impl Settings {
    /// Returns the warnings that `takt check-config`, `takt doctor` and the log at startup show.
    pub(crate) fn warnings(&self) -> Vec<Problem> {
        let mut warnings = Vec::from_iter(self.unused_bucket.clone());
        for (name, value) in self.overrides.entries() {
            if let Some(detail) = override_warning(name, &value) {
                let summary = format!("check `overrides.defaults.{name}`");
                warnings.push(Problem::warning(summary, detail));
            }
        }
        for field in &self.ignored_credentials {
            warnings.push(Problem::warning(
                format!("Takt ignores the user name, password or query in `{field}`"),
                "use the service's own setting or environment variable for credentials, such as `AZURE_STORAGE_SAS_TOKEN`",
            ));
        }
        warnings
    }
}
