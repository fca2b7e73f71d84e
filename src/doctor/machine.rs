//! Checks what a server needs from its machine. It is safe to run the checks as root, because they leave behind no
//! files that the server's user could not write.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::path::{Path, absolute};
use std::time::Duration;

use takt_gateway::AuthMode;
use takt_journal::{Fsync, LocalJournals};
use takt_kit::SystemClock;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::CheckResult;
use crate::config::{Backend, Config, ProcessRole, Settings, resident_bytes};
use crate::serve::open_files::{self, ConnectionLimits};
use crate::serve::preflight;
use crate::{certificates, paths};

const BROKER_TIMEOUT: Duration = Duration::from_secs(5);
/// Sync duration above which a disk counts as slow. Every acknowledgement waits for a sync.
const SLOW_SYNC: Duration = Duration::from_millis(100);
/// Free bytes, beyond the journal's reserve, below which the disk check warns. The journal needs this space to grow
/// while the object store is unavailable for a few minutes.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// Checks a valid configuration for faults that prevent a start, unusable files and risky settings. Call it inside the
/// runtime.
pub(super) fn check_configuration(config: &Config) -> Vec<CheckResult> {
    let settings = &config.settings;
    let mut findings = vec![match preflight::check(settings) {
        Ok(()) => CheckResult::ok("all fields are valid"),
        Err(error) => CheckResult::problem(
            format!("{error:#}"),
            "fix the configuration file, because Takt cannot start with it",
        ),
    }];
    let server = &settings.server;
    findings.extend(check_credential_files(config));
    findings.extend(settings.warnings().into_iter().map(CheckResult::from));
    if !server.http_listen_address.ip().is_loopback() {
        if settings.gateway.auth != AuthMode::Required {
            findings.push(CheckResult::warning(
                "authentication is off: anyone who can reach this machine can send and read spans",
                "set `auth: required` (docs/access.md), unless a proxy or the network restricts access",
            ));
        } else if server.tls.is_none() {
            findings.push(CheckResult::warning(
                "tokens are sent over the network unencrypted",
                "set `server.tls`, unless a proxy or a service mesh encrypts the traffic",
            ));
        }
    }
    if resident_bytes().is_none() {
        findings.push(CheckResult::warning(
            "Takt cannot measure memory on this system, so `server.max_memory` defaults to 1GiB",
            "set `server.max_memory` to half of the available memory, if you have not done so",
        ));
    }
    if settings.cluster.is_none() && settings.journal.fsync != Fsync::Always {
        findings.push(CheckResult::warning(
            "acknowledged spans can be lost if the machine crashes",
            "set `journal.fsync: always`",
        ));
    }
    findings
}

/// Reports certificates and token files that the server cannot use.
fn check_credential_files(config: &Config) -> Vec<CheckResult> {
    let report = certificates::check_files(config, &SystemClock);
    let problems = report.unreadable.into_iter().chain(report.problems);
    let token = paths::check_admin_token(&config.settings.control.admin_token_file);
    problems.chain(token).map(CheckResult::from).collect()
}

/// Checks that the configured ports are free. Skips the check if the server is running, because the server uses them.
pub(super) fn check_ports(settings: &Settings, is_running: bool) -> Vec<CheckResult> {
    if is_running {
        return vec![CheckResult::ok(
            "not checked, because the server is running",
        )];
    }
    let server = &settings.server;
    let mut ports = vec![
        (
            false,
            "server.http_listen_address",
            server.http_listen_address,
        ),
        (
            false,
            "server.grpc_listen_address",
            server.grpc_listen_address,
        ),
    ];
    let nodes = settings.control.nodes.listen;
    ports.extend(nodes.map(|address| (false, "control.listen_address", address)));
    if settings.target.has(ProcessRole::Distributor) {
        let receivers = settings.receivers.ports();
        ports.extend(receivers.map(|(transport, field, at)| (transport.is_udp(), field, at)));
    }
    // Keep all sockets open until the end, to detect two fields that name the same port.
    let mut sockets = Vec::new();
    let failures = ports.iter().filter_map(|&(is_udp, field, address)| {
        let socket = match is_udp {
            true => UdpSocket::bind(address).map(OwnedFd::from),
            false => TcpListener::bind(address).map(OwnedFd::from),
        };
        let error = socket.map(|it| sockets.push(it)).err()?;
        let advice = match error.kind() {
            io::ErrorKind::AddrInUse => format!(
                "stop the process that uses the port (`ss -tulpn sport = :{}`), or change `{field}`",
                address.port()
            ),
            _ => format!("change `{field}` to an address of this machine, with a port above 1023"),
        };
        let summary = format!("cannot listen on {address}: {error}");
        Some(CheckResult::problem(summary, advice))
    });
    let mut findings: Vec<_> = failures.collect();
    if findings.is_empty() {
        findings.push(CheckResult::ok(format!(
            "all {} ports are free",
            ports.len()
        )));
    }
    findings
}

/// Checks the limit on open files that a server would have if it were started like this command.
pub(super) fn check_open_files(settings: &Settings) -> CheckResult {
    open_files::raise_limit();
    let limits = ConnectionLimits::for_this_process(settings);
    match limits.warning(settings) {
        Some(warning) => warning.into(),
        None => CheckResult::ok(format!("this command may open {} files", limits.open_files)),
    }
}

pub(super) fn check_disks(settings: &Settings) -> Vec<CheckResult> {
    let reserve = settings.journal.reserve_bytes;
    let mut dirs = vec![("journal.dir", &settings.journal.dir, reserve)];
    if settings.target.has(ProcessRole::ControlPlane) {
        dirs.push(("control.dir", &settings.control.log.dir, 0));
    }
    if let Backend::Local { path } = &settings.storage.backend {
        dirs.push(("storage.local.path", path, 0));
    }
    let examine = |(field, dir, reserve): (_, &std::path::PathBuf, _)| {
        check_disk(dir, reserve).unwrap_or_else(|error| {
            CheckResult::problem(
                format!("cannot write to `{}`: {error}", dir.display()),
                format!(
                    "run this command as the server's user, give that user write access to the directory, or change `{field}`"
                ),
            )
        })
    };
    dirs.into_iter().map(examine).collect()
}

/// Checks that the journal's lock matches `is_running`, which says whether a server responds on the configured port.
/// Reports a lock without a running server, and a running standalone server without a lock. Otherwise returns `None`.
pub(super) fn check_journal_lock(settings: &Settings, is_running: bool) -> Option<CheckResult> {
    let (dir, address) = (&settings.journal.dir, settings.server.http_listen_address);
    let is_alone = settings.cluster.is_none() && settings.kafka.is_none();
    // Ignore errors here, because `check_disks` has already reported an inaccessible directory.
    match (LocalJournals::is_in_use(dir).ok()?, is_running) {
        (true, false) => Some(CheckResult::problem(
            format!(
                "another process has locked `{}`, and that process does not respond on {address}",
                dir.display()
            ),
            "stop the process that holds the lock or wait for it, or give this server its own `data_dir`",
        )),
        (false, true) if is_alone && settings.target.has(ProcessRole::Distributor) => {
            Some(CheckResult::warning(
                format!(
                    "the Takt server on {address} does not use `{}`",
                    dir.display()
                ),
                "to check that server, run this command in its directory and with its configuration file; otherwise stop it or change the ports",
            ))
        }
        _ => None,
    }
}

/// Tests a write in `dir` or its nearest existing ancestor, and checks free space and sync time. The server rejects
/// spans when at most `reserve` bytes are free.
fn check_disk(dir: &Path, reserve: u64) -> io::Result<CheckResult> {
    let dir = absolute(dir)?;
    let there = dir.ancestors().find(|dir| dir.exists()).unwrap_or(&dir);
    let probe = there.join(format!(".doctor-{}", takt_kit::ids::random_uuid()));
    let mut file = File::create_new(&probe)?;
    fs::remove_file(&probe)?;
    let began = Instant::now();
    file.write_all(&[0; 4096])?;
    file.sync_data()?;
    let sync = began.elapsed();

    let disk = rustix::fs::fstatvfs(&file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let in_memory = is_in_memory(&file)?;
    let summary = format!(
        "`{}`: {:.1} GB free, a sync takes {sync:.1?}",
        dir.display(),
        free as f64 / 1e9
    );
    Ok(if free <= reserve {
        CheckResult::problem(
            summary,
            "free up disk space: spans are rejected when free space is below `journal.reserve_bytes`",
        )
    } else if in_memory == Some(true) {
        CheckResult::warning(
            summary,
            "this directory is in memory and is lost on reboot: use a disk",
        )
    } else if free < reserve.saturating_add(MIN_FREE_BYTES) {
        CheckResult::warning(summary, "free up disk space: the disk is almost full")
    } else if sync > SLOW_SYNC {
        CheckResult::warning(
            summary,
            "syncing to this disk is slow, and every write waits for a sync: use a faster or less busy disk",
        )
    } else if in_memory.is_none() {
        CheckResult::ok(format!(
            "{summary}; the check for in-memory file systems is not available on this system"
        ))
    } else {
        CheckResult::ok(summary)
    })
}

/// Returns whether `file` is on an in-memory file system, or `None` if the system does not tell.
#[cfg(target_os = "linux")]
fn is_in_memory(file: &File) -> io::Result<Option<bool>> {
    /// File system type of tmpfs, from `statfs(2)`.
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    Ok(Some(rustix::fs::fstatfs(file)?.f_type == TMPFS_MAGIC))
}

#[cfg(not(target_os = "linux"))]
fn is_in_memory(_: &File) -> io::Result<Option<bool>> {
    Ok(None)
}

/// Checks that the Kafka brokers accept TCP connections. It does not test credentials or topics.
pub(super) async fn check_brokers(settings: &Settings) -> Vec<CheckResult> {
    let brokers = settings.kafka.iter();
    let brokers = brokers.flat_map(|kafka| &kafka.connection.brokers);
    let tried = brokers.map(async |broker| {
        let connected = timeout(BROKER_TIMEOUT, TcpStream::connect(broker)).await;
        match connected.unwrap_or_else(|late| Err(late.into())) {
            Ok(_) => CheckResult::ok(format!("{broker} accepts connections")),
            Err(error) => CheckResult::problem(
                format!("cannot connect to {broker}: {error}"),
                "start the broker, or correct `ingest.kafka.address`",
            ),
        }
    });
    futures::future::join_all(tried).await
}
