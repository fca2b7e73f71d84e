//! Allocates loopback ports for servers. Test processes that run at the same time never get the same port.

use std::net::TcpListener;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};

use anyhow::Context as _;
use parking_lot::Mutex;

/// These ports are below the kernel's ephemeral range, so no outgoing connection takes the port of a server that is restarting.
const PORTS: Range<u16> = 10_000..32_000;
const PORTS_PER_RESERVATION: u16 = 50;

/// The ports that one process has reserved.
#[derive(Debug, Default)]
struct Reservations {
    /// An abstract socket locks each range. The kernel releases the lock when the process ends.
    locks: Vec<UnixListener>,
    unused: Range<u16>,
}

impl Reservations {
    fn next_port(&mut self) -> anyhow::Result<u16> {
        let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
        loop {
            if let Some(port) = self.unused.find(is_free) {
                return Ok(port);
            }
            let mut starts = PORTS.step_by(PORTS_PER_RESERVATION.into());
            let reserved = starts.find_map(|start| Some((start, lock(start)?)));
            let (start, lock) = reserved.context("all test ports are reserved")?;
            self.locks.push(lock);
            self.unused = start..start + PORTS_PER_RESERVATION;
        }
    }
}

fn lock(start: u16) -> Option<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("takt-test-ports-{start}"));
    UnixListener::bind_addr(&name.ok()?).ok()
}

/// Returns unused ports, which stay reserved until this process ends.
///
/// # Errors
/// If all ports are reserved.
pub fn free_ports<const N: usize>() -> anyhow::Result<[u16; N]> {
    static RESERVED: Mutex<Option<Reservations>> = Mutex::new(None);
    let mut reserved = RESERVED.lock();
    let mut ports = [0; N];
    for port in &mut ports {
        *port = reserved.get_or_insert_default().next_port()?;
    }
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn two_processes_get_different_ports_even_if_no_server_listens_yet() {
        let mut processes = [Reservations::default(), Reservations::default()];
        let count = 3 * usize::from(PORTS_PER_RESERVATION);
        let ports = (0..count).map(|turn| processes[turn % 2].next_port().unwrap());
        assert_eq!(ports.collect::<BTreeSet<u16>>().len(), count);
    }
}
