//! Receives spans from UDP datagrams and Kafka topics. These have no headers, so the configuration sets the tenant.
//! They have no responses either, so rejections are logged.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, FuturesUnordered};
use http::HeaderMap;
use http_body_util::Full;
use takt_formats::Format;
use takt_http::Peer;
use takt_kafka::Subscription;
use takt_kit::rate::Throttle;
use takt_kit::{Backoff, Tasks};
use tokio::net::UdpSocket;

use crate::encoding::Encoding;
use crate::error::{ReceiveError, reject_on_panic};
use crate::receiver::{RawRequest, Receiver, RequestAccounting};
use crate::{BodyFormat, Transport};

const MAX_DATAGRAM_BYTES: usize = 65_535;
/// Maximum number of messages that are processed concurrently. Further datagrams wait in the socket's buffer, and are
/// lost if it is full.
const MAX_CONCURRENT_MESSAGES: usize = 1000;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
const WARN_EVERY: Duration = Duration::from_secs(10);

/// A receiver for one UDP port or Kafka topic. It treats each message as a request with the configured headers.
#[derive(Debug)]
pub struct MessageReceiver {
    receiver: Receiver,
    transport: Transport,
    form: BodyFormat,
    headers: HeaderMap,
    warnings: Throttle,
}

impl MessageReceiver {
    /// Creates a receiver for one of the Jaeger agent's two UDP ports. `headers` contain the tenant and the
    /// credentials.
    #[must_use]
    pub fn for_jaeger_agent(receiver: Receiver, transport: Transport, headers: HeaderMap) -> Self {
        let format = match transport {
            Transport::JaegerCompact => Format::JaegerCompactCall,
            _ => Format::JaegerBinaryCall,
        };
        Self {
            transport,
            ..Self::for_kafka_topic(receiver, BodyFormat::Other(format), headers)
        }
    }

    /// Creates a receiver for a Kafka topic whose messages have the format `form`.
    #[must_use]
    pub fn for_kafka_topic(receiver: Receiver, form: BodyFormat, headers: HeaderMap) -> Self {
        Self {
            receiver,
            transport: Transport::Kafka,
            form,
            headers,
            warnings: Throttle::once_per(WARN_EVERY),
        }
    }

    /// Ingests datagrams until `tasks` stop, each at most once.
    ///
    /// # Errors
    /// Never fails. [`Tasks::spawn`] requires a `Result`.
    pub async fn listen(self, socket: UdpSocket, tasks: Tasks) -> Result<(), Infallible> {
        let (mut buffer, mut ingesting) = (vec![0; MAX_DATAGRAM_BYTES], FuturesUnordered::new());
        loop {
            tokio::select! {
                () = tasks.stopped() => break,
                Some(_) = ingesting.next() => {}
                received = socket.recv_from(&mut buffer), if ingesting.len() < MAX_CONCURRENT_MESSAGES => {
                    if let Ok((length, from)) = received {
                        ingesting.push(self.ingest(Bytes::copy_from_slice(&buffer[..length]), Peer::new(from.ip(), [])));
                    }
                }
            }
        }
        ingesting.count().await;
        Ok(())
    }

    /// Ingests Kafka messages until `tasks` stop, each at least once. A message with a temporary error is retried, and
    /// delays all later batches.
    ///
    /// # Errors
    /// Never fails. [`Tasks::spawn`] requires a `Result`.
    pub async fn consume(self, mut topic: Subscription, tasks: Tasks) -> Result<(), Infallible> {
        loop {
            let messages = tokio::select! {
                biased;
                () = tasks.stopped() => break,
                messages = topic.next_batch() => messages,
            };
            let ingested =
                stream::iter(messages).map(|message| self.ingest_with_retries(message, &tasks));
            if ingested
                .buffer_unordered(MAX_CONCURRENT_MESSAGES)
                .all(async |is_done| is_done)
                .await
            {
                topic.mark_processed();
            }
        }
        topic.close().await;
        Ok(())
    }

    /// Retries a message until it is accepted or permanently rejected. Returns false if the process stops first.
    async fn ingest_with_retries(&self, message: Bytes, tasks: &Tasks) -> bool {
        let peer = Peer::new(Ipv4Addr::UNSPECIFIED.into(), []);
        let mut backoff = BACKOFF;
        while let Err(refusal) = self.ingest(message.clone(), peer.clone()).await {
            if !self.transport.should_retry(&refusal) {
                break;
            }
            tokio::select! {
                () = tasks.stopped() => return false,
                () = backoff.wait() => {}
            }
        }
        true
    }

    async fn ingest(&self, message: Bytes, peer: Peer) -> Result<(), ReceiveError> {
        let (receiver, transport, body) = (&self.receiver, self.transport, Full::new(message));
        let (mut sent, mut headers) = (RequestAccounting::from_body(&body), self.headers.clone());
        let ingested = async {
            let sender = receiver
                .authenticate(&mut headers, &peer, self.form, &mut sent)
                .await?;
            sent.declare_body(self.form, Encoding::Identity);
            let (packed, reservation) = receiver.read_body(&sender, body, 0, &mut sent).await?;
            let arrived = RawRequest {
                transport,
                sender,
                encoding: Encoding::Identity,
                body: packed,
                reservation,
            };
            receiver.ingest(arrived, &mut sent).await
        };
        match reject_on_panic(ingested).await {
            Ok(accepted) => {
                // Without rejected spans, the reason is a warning about truncated attributes, which have their own
                // metric.
                let reason = accepted.reason.filter(|_| accepted.rejected_spans > 0);
                reason.inspect(|why| self.warn(why));
                Ok(())
            }
            Err(refusal) => {
                // The message will be retried, so do not count or bill its spans as rejected.
                if transport.should_retry(&refusal) {
                    sent = RequestAccounting::default();
                }
                receiver.count_rejected(transport, &refusal, &sent);
                self.warn(&refusal);
                Err(refusal)
            }
        }
    }

    fn warn(&self, why: &dyn std::fmt::Display) {
        if self.warnings.allow() {
            tracing::warn!(transport = self.transport.name(), %why, "rejecting spans; `takt_receive_refused_requests_total` counts every rejected request");
        }
    }
}
