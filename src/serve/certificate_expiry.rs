//! Reports certificates that are not valid now, or that expire soon.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use takt_http::{Acceptor, parse_validities};
use takt_kit::blocking;

use super::reload::FileReloader;
use crate::certificates::{CertificateUsage, check_validity, configured_files};
use crate::config::Config;

const PORT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// This interval is longer, because a CA file can have hundreds of certificates.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(60);

impl FileReloader {
    /// Watches the certificates that `acceptor` uses. They differ from the file's contents while a
    /// replacement is rejected.
    pub(super) fn report_expiry(&self, section: &str, acceptor: Acceptor) {
        // The name identifies the problem until the process ends.
        let setting: &'static str = format!("{section}.cert_file").leak();
        let problems = self.problems.clone();
        let clock = Arc::clone(&self.clock);
        self.tasks
            .spawn_until_stopped("certificate_expiry", async move {
                loop {
                    let chain = acceptor.validities();
                    let problem =
                        check_validity(setting, CertificateUsage::Listener, &chain, &*clock);
                    problems.set(setting, problem);
                    tokio::time::sleep(PORT_CHECK_INTERVAL).await;
                }
            });
    }

    /// Watches the certificate files that [`Self::report_expiry`] does not cover: the CA files and
    /// Kafka's client certificates.
    pub(super) fn report_file_expiry(&self, config: &Config) {
        let mut files = configured_files(config);
        files.retain(|file| file.usage != CertificateUsage::Listener);
        for file in files {
            // A failed reload is reported under the name of the setting itself.
            let kind: &'static str = format!("{}.validity", file.certificates.setting).leak();
            let problems = self.problems.clone();
            let clock = Arc::clone(&self.clock);
            self.tasks
                .spawn_until_stopped("certificate_expiry", async move {
                    loop {
                        let path = file.certificates.path.clone();
                        // The component that loads the file reports why it cannot be read or
                        // parsed.
                        let read = blocking(move || parse_validities(&fs::read(path).ok()?).ok());
                        if let Some(certificates) = read.await {
                            let setting = &file.certificates.setting;
                            let problem =
                                check_validity(setting, file.usage, &certificates, &*clock);
                            problems.set(kind, problem);
                        }
                        tokio::time::sleep(FILE_CHECK_INTERVAL).await;
                    }
                });
        }
    }
}
