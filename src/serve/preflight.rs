//! The checks with which `takt serve`, `takt check-config` and `takt doctor` begin.
//!
//! They find the faults that the configuration file alone shows. They create the same clients as the server does, but
//! bind no port, create no file, send no request, and use neither credential files nor the machine's cloud identity.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, bail, ensure};
use prometheus_client::registry::Registry;
use takt_store::Environment;
use tonic::transport::Endpoint;

use super::{nodes, wiring};
use crate::config::{Backend, CanaryConfig, ProcessRole, Settings};
use crate::{canary, location, telemetry};

/// A socket on which the process listens.
#[derive(Debug, Clone, Copy)]
struct Listener<'a> {
    field: &'a str,
    address: SocketAddr,
    is_udp: bool,
}

/// Checks that a process can start with these settings. Call it inside the runtime.
///
/// # Errors
/// Fails with the first fault.
pub(crate) fn check(settings: &Settings) -> Result<()> {
    check_listeners(settings)?;
    check_api_prefix(&settings.query.http_api_prefix)?;

    check_bucket(wiring::store_settings(settings))?;
    if let Some(cluster) = &settings.cluster {
        check_bucket(wiring::journal_store_settings(settings, cluster))?;
    }
    if let Some(archive) = &settings.control.audit_archive {
        location::check_location(archive).context("`control.audit_archive`")?;
    }

    wiring::control_channels(&settings.control.addresses, &*nodes::build_dialer(None))?;
    for address in &settings.query.queriers {
        Endpoint::from_shared(address.clone())
            .with_context(|| format!("`{address}` (`query.queriers`) is not a valid address"))?;
    }
    if let Some(self_tracing) = &settings.telemetry.self_tracing {
        telemetry::span_exporter(self_tracing)?;
    }
    if let Some(own) = &settings.canary {
        let without_files = CanaryConfig {
            ca_file: None,
            ..own.clone()
        };
        drop(canary::build_embedded_canary(
            &without_files,
            &mut Registry::default(),
        )?);
    }
    Ok(())
}

fn check_listeners(settings: &Settings) -> Result<()> {
    let listeners = listeners(settings);
    for (index, later) in listeners.iter().enumerate() {
        if let Some(earlier) = listeners[..index]
            .iter()
            .find(|it| it.conflicts_with(later))
        {
            bail!(
                "`{}` ({}) and `{}` ({}) use the same port; give each its own",
                earlier.field,
                earlier.address,
                later.field,
                later.address
            );
        }
    }
    Ok(())
}

fn listeners(settings: &Settings) -> Vec<Listener<'_>> {
    let tcp = |field: &'static str, address: SocketAddr| Listener {
        field,
        address,
        is_udp: false,
    };
    let server = &settings.server;
    let mut all: Vec<Listener<'_>> = vec![
        tcp("server.http_listen_address", server.http_listen_address),
        tcp("server.grpc_listen_address", server.grpc_listen_address),
    ];
    if let Some(address) = settings.control.nodes.listen {
        all.push(tcp("control.listen_address", address));
    }
    if settings.target.has(ProcessRole::Distributor) {
        for (transport, field, address) in settings.receivers.ports() {
            all.push(Listener {
                field,
                address,
                is_udp: transport.is_udp(),
            });
        }
    }
    all
}

impl Listener<'_> {
    fn conflicts_with(&self, other: &Self) -> bool {
        // `[::]` also accepts IPv4 connections.
        let covers = |wide: SocketAddr, narrow: SocketAddr| {
            wide.ip() == narrow.ip()
                || (wide.ip().is_unspecified() && (wide.is_ipv6() || narrow.is_ipv4()))
        };
        let (own, others) = (self.address, other.address);
        self.is_udp == other.is_udp
            && own.port() == others.port()
            && own.port() != 0
            && (covers(own, others) || covers(others, own))
    }
}

/// Rejects a prefix that is not a path, or that the router would read as a pattern.
fn check_api_prefix(prefix: &str) -> Result<()> {
    let is_path = prefix.is_empty() || prefix.starts_with('/');
    let has_pattern = ["{", "}", "/:", "/*"].iter().any(|it| prefix.contains(it));
    ensure!(
        is_path && !has_pattern,
        "`query.http_api_prefix` must be a plain path such as `/tempo`"
    );
    Ok(())
}

fn check_bucket(mut store: takt_store::Settings) -> Result<()> {
    match &mut store.backend {
        // Its client would create the directory.
        Backend::Local { .. } => return Ok(()),
        Backend::Gcs(gcs) => gcs.service_account_file = None,
        Backend::S3(_) | Backend::Azure(_) => {}
    }
    store.environment = Environment::default();
    store.ca_file = None;
    takt_store::client(&store)?;
    Ok(())
}
