//! Sends signals to the processes that a test has started.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::process::{Pid, kill_process};
use tokio::time::Instant;

use crate::TIMEOUT;

/// A Unix signal that a test can send to a process.
#[derive(Debug, Clone, Copy)]
pub enum Signal {
    Stop,
    Continue,
    Terminate,
    Hangup,
}

impl Signal {
    /// Sends the signal. For [`Signal::Stop`], also waits until all threads have stopped, because `kill` returns
    /// earlier.
    pub(crate) fn send(self, process: u32) -> anyhow::Result<()> {
        let signal = match self {
            Self::Stop => rustix::process::Signal::STOP,
            Self::Continue => rustix::process::Signal::CONT,
            Self::Terminate => rustix::process::Signal::TERM,
            Self::Hangup => rustix::process::Signal::HUP,
        };
        let pid = Pid::from_raw(process.try_into()?).context("0 is not a process ID")?;
        kill_process(pid, signal).with_context(|| format!("sending {self:?} to {process}"))?;

        let deadline = Instant::now() + TIMEOUT;
        while matches!(self, Self::Stop) && has_running_thread(process)? {
            ensure!(Instant::now() < deadline, "{process} does not stand still");
            #[expect(
                clippy::disallowed_methods,
                reason = "only `/proc` tells that the last thread has stopped"
            )]
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }
}

/// Whether a thread of the process is neither stopped nor dead, by the states of `proc_pid_status(5)`.
fn has_running_thread(process: u32) -> anyhow::Result<bool> {
    let threads = fs::read_dir(format!("/proc/{process}/task"))?.flatten();
    // A thread may end between being listed and being read.
    let mut states = threads.filter_map(|it| fs::read_to_string(it.path().join("status")).ok());
    Ok(states.any(|it| {
        ["R", "S", "D"]
            .iter()
            .any(|state| it.contains(&format!("\nState:\t{state}")))
    }))
}
