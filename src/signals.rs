//! Decides which signals stop a long-running command.
//!
//! SIGTERM, SIGINT and a closed terminal cause a graceful shutdown. SIGQUIT keeps its default
//! action, so that an operator can still get a core dump.

use std::io::{self, IsTerminal as _};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Listens for SIGHUP, SIGUSR1 and SIGUSR2, which would otherwise kill the process.
///
/// Service managers and logrotate send them to make a server reload its files or reopen its log.
/// Takt needs neither: it watches its certificates, and logs to standard error.
pub(crate) struct ReloadSignals {
    hangup: Signal,
    user1: Signal,
    user2: Signal,
    /// Whether SIGHUP means that the terminal has closed.
    has_terminal: bool,
}

impl ReloadSignals {
    /// Installs the handlers. Call it inside the runtime.
    pub(crate) fn install() -> io::Result<Self> {
        Ok(Self {
            hangup: signal(SignalKind::hangup())?,
            user1: signal(SignalKind::user_defined1())?,
            user2: signal(SignalKind::user_defined2())?,
            // `nohup` redirects both outputs, but on some systems not the input.
            has_terminal: io::stdout().is_terminal() || io::stderr().is_terminal(),
        })
    }

    /// Waits until the terminal closes, and logs the signals that have no effect.
    async fn wait_for_closed_terminal(&mut self) {
        loop {
            let name = tokio::select! {
                Some(()) = self.hangup.recv() => match self.has_terminal {
                    true => return,
                    false => "SIGHUP",
                },
                Some(()) = self.user1.recv() => "SIGUSR1",
                Some(()) = self.user2.recv() => "SIGUSR2",
                else => return,
            };
            tracing::info!(
                "ignored {name}; Takt reloads certificates automatically, and needs a restart to apply a changed configuration file"
            );
        }
    }
}

/// Listens for requests to stop. It remembers a signal that arrives before [`recv`](Self::recv).
pub(crate) struct ShutdownSignals {
    terminate: Signal,
    interrupt: Signal,
    reload: ReloadSignals,
}

impl ShutdownSignals {
    /// Installs the handlers. Call it inside the runtime.
    pub(crate) fn install(reload: ReloadSignals) -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            reload,
        })
    }

    /// Waits for a request to stop.
    pub(crate) async fn recv(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            () = self.reload.wait_for_closed_terminal() => {}
        }
    }
}

/// Installs all handlers, and waits for a request to stop.
pub(crate) async fn wait_for_stop() -> io::Result<()> {
    let mut signals = ShutdownSignals::install(ReloadSignals::install()?)?;
    signals.recv().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use rustix::process::{self, getpid, kill_process};

    use super::ReloadSignals;

    #[tokio::test]
    async fn sighup_stops_only_a_process_with_a_terminal() {
        let install = |has_terminal| ReloadSignals {
            has_terminal,
            ..ReloadSignals::install().unwrap()
        };
        let mut service = install(false);
        let mut interactive = install(true);

        kill_process(getpid(), process::Signal::USR1).unwrap();
        kill_process(getpid(), process::Signal::USR2).unwrap();
        kill_process(getpid(), process::Signal::HUP).unwrap();

        interactive.wait_for_closed_terminal().await;
        assert!(service.wait_for_closed_terminal().now_or_never().is_none());
    }
}
