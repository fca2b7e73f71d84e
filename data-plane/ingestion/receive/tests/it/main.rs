//! Tests the receivers over real sockets, with a real distributor and journal.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod attribute_rules;
mod bad_input;
mod connection_age;
mod grpc;
mod http;
mod large_requests;
mod limits;
mod ports;
mod tls;
mod world;
