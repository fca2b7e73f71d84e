//! Receivers: bytes in over gRPC, HTTP, UDP and from Kafka, bounded at every step, handed to the distributor as OTLP.
//!
//! What is promised here:
//! - A request of OTLP is never decoded; it is unpacked if compressed, and converted if it is JSON. Jaeger's and Zipkin's are
//!   translated, and go the same way from there.
//! - Every wait has an end and every buffer a bound: connections, headers, bodies, unpacked bodies,
//!   and the bytes of all requests in flight. Full means a refusal with a hint when to retry.
//! - A sender gets the status, body and retry hint an OpenTelemetry collector would give.
//!
//! Start reading at [`serve()`] and [`Inlet`], then `receiver`, through which all go.

mod encoding;
mod forward;
mod grpc;
mod http;
mod inlet;
mod metrics;
mod misdirected;
mod other_cells;
mod receiver;
mod refusal;
mod route;
mod serve;
mod settings;
mod stamps;
mod tenant;
mod transport;

pub use forward::{Destination, Forwarders};
pub use inlet::Inlet;
pub use other_cells::CellSenders;
pub use receiver::{Parts, Receiver};
pub use serve::serve;
pub use settings::Settings;
pub use stamps::SenderKeys;
pub use transport::{Form, Transport};
