//! Raises the limit on open files, and divides it so that clients cannot use the descriptors that storage needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use takt_kit::{Problem, Problems};

use crate::config::{ProcessRole, Settings};

/// Maximum number of connections to each of the two API ports.
const MAX_API_CONNECTIONS: usize = 4096;
/// If a receiver gets fewer connections than this, the warning is also reported as a problem.
const FEW_CONNECTIONS: usize = 1024;

/// The maximum number of connections to each port.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectionLimits {
    pub(super) per_api_port: usize,
    pub(super) per_receiver: usize,
    pub(crate) open_files: usize,
}

/// Raises this process's soft limit on open files to its hard limit. If that fails, the soft limit stays in effect.
pub(crate) fn raise_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
}

impl ConnectionLimits {
    /// Divides the current limit on open files. The receivers get up to half of it, and the API ports, which also
    /// serve the probes, up to a quarter. The rest is reserved for storage and for other nodes.
    pub(crate) fn for_this_process(settings: &Settings) -> Self {
        let limit = getrlimit(Resource::Nofile).current;
        let limit = limit.and_then(|it| usize::try_from(it).ok());
        let open_files = limit.unwrap_or(usize::MAX);
        let per_receiver = open_files / 2 / tcp_receivers(settings);
        Self {
            per_api_port: (open_files / 8).min(MAX_API_CONNECTIONS),
            per_receiver: per_receiver.min(settings.receivers.settings.max_connections),
            open_files,
        }
    }

    /// Logs the [warning](Self::warning). If it is serious, `doctor` and the console also show it.
    pub(super) fn report(&self, settings: &Settings, problems: &Problems) {
        match self.warning(settings) {
            Some(warning) if self.per_receiver >= FEW_CONNECTIONS => {
                tracing::warn!("{}; {}", warning.summary, warning.detail);
            }
            warning => problems.set("open_files", warning),
        }
    }

    /// Returns a warning if the limit on open files is too low for `receivers.otlp.max_connections`.
    pub(crate) fn warning(&self, settings: &Settings) -> Option<Problem> {
        let (configured, limit) = (settings.receivers.settings.max_connections, self.open_files);
        let is_reduced =
            settings.target.has(ProcessRole::Distributor) && self.per_receiver < configured;
        let needed = configured.saturating_mul(2 * tcp_receivers(settings));
        is_reduced.then(|| {
            Problem::warning(
                format!(
                    "the limit of {limit} open files allows only {} connections to each receiver",
                    self.per_receiver
                ),
                format!(
                    "raise the hard limit to {needed} (`ulimit -Hn`, systemd's `LimitNOFILE` or Docker's `--ulimit nofile`), or lower `receivers.otlp.max_connections`"
                ),
            )
        })
    }
}

fn tcp_receivers(settings: &Settings) -> usize {
    let ports = settings.receivers.ports();
    ports.filter(|(transport, ..)| !transport.is_udp()).count()
}
