//! Binds and starts all receivers of spans.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json, Router};
use http::header::CACHE_CONTROL;
use takt_cells::CellRouter;
use takt_distributor::Distributor;
use takt_endpoints::table;
use takt_follower::ViewHandle;
use takt_gateway::{AuthMode, EndpointRouter as _, Gateway};
use takt_http::Peer;
use takt_kafka::Subscription;
use takt_kit::Tasks;
use takt_receive::{Forwarders, MessageReceiver, Receiver, Transport};
use tokio::net::{TcpListener, UdpSocket};

use super::edge::bind;
use super::open_files::ConnectionLimits;
use super::{ServerBuilder, browsers, kafka, tls, wiring};
use crate::config::{ProcessRole, Settings};

/// The receivers' sockets, bound but not yet served. Empty without the `distributor` role.
#[derive(Debug, Default)]
pub(super) struct ReceiverSockets {
    streams: Vec<(Transport, TcpListener)>,
    datagrams: Vec<(Transport, UdpSocket)>,
}

impl ReceiverSockets {
    pub(super) async fn bind(settings: &Settings) -> Result<Self> {
        let mut sockets = Self::default();
        let ports = settings.receivers.ports();
        for (transport, field, address) in
            ports.filter(|_| settings.target.has(ProcessRole::Distributor))
        {
            if !matches!(transport, Transport::Grpc | Transport::Http) {
                tracing::info!(receiver = transport.name(), %address, "receiver is listening for spans");
            }
            if transport.is_udp() {
                let socket = UdpSocket::bind(address).await;
                let socket =
                    socket.with_context(|| format!("cannot listen on {address} (`{field}`)"))?;
                sockets.datagrams.push((transport, socket));
            } else {
                sockets.streams.push((transport, bind(field, address)?));
            }
        }
        Ok(sockets)
    }

    /// Starts all receivers, which accept spans until `tasks` stop.
    pub(super) fn start_receivers(
        self,
        receiver: &Receiver,
        settings: &Settings,
        tasks: &Tasks,
    ) -> Result<()> {
        let extra = &settings.receivers.extra;
        if let Some(topic) = extra
            .topic
            .as_ref()
            .filter(|_| settings.target.has(ProcessRole::Distributor))
        {
            let tokens = kafka::start_token_source(&topic.connection, settings, tasks)
                .context("cannot set up authentication to Kafka (`receivers.kafka`)")?;
            let messages = Subscription::new(
                &topic.connection,
                tokens,
                &topic.name,
                &topic.group,
                topic.from_first,
            );
            let messages =
                messages.context("cannot start the Kafka receiver (`receivers.kafka`)")?;
            let inlet = MessageReceiver::for_kafka_topic(
                receiver.clone(),
                topic.form,
                topic.headers.clone(),
            );
            tasks.spawn("kafka_receiver", inlet.consume(messages, tasks.clone()));
        }
        for (transport, listener) in self.streams {
            let serving = takt_receive::serve(listener, transport, receiver.clone(), tasks.clone());
            tasks.spawn(transport.name(), serving);
        }
        for (transport, socket) in self.datagrams {
            let inlet =
                MessageReceiver::for_jaeger_agent(receiver.clone(), transport, extra.agent.clone());
            tasks.spawn(transport.name(), inlet.listen(socket, tasks.clone()));
        }
        Ok(())
    }
}

/// Makes the API ports reject spans that are sent to them by mistake, with an error that gives the receiver's URL. Also
/// adds the route from which the console lists such requests.
pub(super) fn with_wrong_port_rejection(api: Router, receiver: &Receiver) -> Router {
    let list = Router::new().endpoint(&table::CONSOLE_MISDIRECTED, list_wrong_port_requests);
    api.merge(list.with_state::<()>(receiver.clone()))
        .layer(from_fn_with_state(
            receiver.clone(),
            reject_spans_on_api_port,
        ))
}

async fn list_wrong_port_requests(State(receiver): State<Receiver>) -> Response {
    let list = Json(receiver.misdirected_requests_json());
    ([(CACHE_CONTROL, "no-store")], list).into_response()
}

async fn reject_spans_on_api_port(
    State(receiver): State<Receiver>,
    Extension(peer): Extension<Peer>,
    request: Request,
    next: Next,
) -> Response {
    let detected = receiver.span_export_transport(&request);
    let Some(transport) = detected else {
        return next.run(request).await;
    };
    let response = receiver.reject_misdirected_spans(transport, request, peer.address);
    response.await.map(Body::new)
}

impl ServerBuilder<'_> {
    pub(super) fn build_receiver(
        &mut self,
        distributor: &Arc<Distributor>,
        gateway: Gateway,
        cells: CellRouter,
        view: &ViewHandle,
    ) -> Result<Receiver> {
        let (receivers, mut settings) = (
            &self.settings.receivers,
            wiring::receiver_settings(self.settings),
        );
        if self.settings.gateway.auth == AuthMode::Off {
            let cors = receivers.cors.as_ref();
            settings.browsers = Some(browsers::browser_policy(self.settings, cors));
        }
        let limits = ConnectionLimits::for_this_process(self.settings);
        settings.max_connections = limits.per_receiver;
        limits.report(self.settings, &self.problems);
        let read = |tls: &Option<_>, section| {
            tls.as_ref()
                .map(|it| tls::reloading_acceptor(it, section, &self.reloader))
                .transpose()
        };
        settings.tls = read(&receivers.tls, "receivers.otlp.tls")?;
        settings.jaeger_tls = read(&receivers.extra.jaeger_tls, "receivers.jaeger.tls")?;
        settings.zipkin_tls = read(&receivers.extra.zipkin_tls, "receivers.zipkin.tls")?;
        if self.settings.target.has(ProcessRole::Distributor) {
            let ports = receivers.ports();
            settings.listen_ports = ports
                .map(|(transport, _, at)| (transport, at.port()))
                .collect();
            if let Some(topic) = &receivers.extra.topic {
                let setting = "receivers.kafka.tls_*";
                kafka::load_certificates(&topic.connection, setting, &self.reloader)?;
            }
        }
        let mut destinations = BTreeMap::new();
        for (name, (destination, ca_file)) in self.settings.forwarders.clone() {
            let (section, is_grpc) = (format!("forwarders.{name}"), destination.is_grpc);
            let builder = move || Forwarders::client_builder(is_grpc);
            let client = tls::reloading_client(builder, ca_file, &section, &self.reloader)?;
            destinations.insert(name, (destination, client));
        }
        // Forwarders stop after the receivers, so that they get the receivers' last requests.
        let tasks = &self.stages.pipeline.live;
        let parts = takt_receive::ReceiverDeps {
            gateway,
            distributor: Arc::clone(distributor),
            cell_senders: takt_receive::CellSenders::start(
                &cells,
                &self.stages.receive,
                &mut self.registry,
            ),
            cells,
            forwarders: Forwarders::start(destinations, view.clone(), tasks, &mut self.registry),
            clock: Arc::clone(&self.clock),
        };
        Ok(Receiver::new(settings, parts, &mut self.registry))
    }
}
