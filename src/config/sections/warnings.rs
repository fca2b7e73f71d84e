//! Warnings about settings that are valid, but probably mistakes.

use takt_domain::overrides::retention_unit_warning;
use takt_kit::Problem;

use super::Settings;

impl Settings {
    /// Returns the warnings that `takt check-config`, `takt doctor` and the log at startup show.
    pub(crate) fn warnings(&self) -> Vec<Problem> {
        let mut warnings = Vec::from_iter(self.storage.unused_section.clone());
        for (name, value) in self.overrides.entries() {
            if let Some(detail) = retention_unit_warning(name, &value) {
                let summary = "a retention in `overrides.defaults` is very short";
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
