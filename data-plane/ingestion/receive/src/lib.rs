//! The receivers accept spans over gRPC, HTTP and UDP and from Kafka, and pass them to the distributor as OTLP.
//!
//! The `takt` binary calls [`serve()`] for each TCP port, and runs a [`MessageReceiver`] for each UDP port and Kafka
//! topic.
//!
//! - OTLP requests are not decoded. They are only decompressed, and converted from JSON if needed. Jaeger and Zipkin
//!   requests are converted to OTLP, and then take the same path.
//! - Every wait has a timeout and every buffer has a limit: connections, headers, bodies, decompressed bodies, and the
//!   total bytes in flight. An overloaded receiver rejects requests with a retry hint.
//! - Status codes, body formats and retry hints follow the OTLP specification. The error messages are Takt's own.
//!
//! Start reading at [`serve()`] and [`MessageReceiver`], then `receiver`, which handles the requests of all protocols.

mod attribute_rules;
mod encoding;
mod error;
mod forward;
mod grpc;
mod http;
mod messages;
mod metrics;
mod misdirected;
mod other_cells;
mod receiver;
mod retry_advice;
mod route;
mod serve;
mod settings;
mod span_estimate;
mod stamps;
mod tenant;
mod transport;

pub use forward::{Destination, Forwarders};
pub use messages::MessageReceiver;
pub use other_cells::CellSenders;
pub use receiver::{Receiver, ReceiverDeps};
pub use retry_advice::RetryAdvice;
pub use serve::{handle_request, serve};
pub use settings::Settings;
pub use stamps::SenderAttributeKeys;
pub use transport::{BodyFormat, Transport};
