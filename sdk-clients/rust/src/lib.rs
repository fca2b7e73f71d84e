#![doc = include_str!("../README.md")]
#![warn(
    missing_docs,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr
)]

mod builder;
mod client;
mod credential;
mod error;
mod method;
mod oidc;
mod retry;
mod watch;

pub use builder::Builder;
pub use client::Client;
pub use credential::{Credential, Token};
pub use error::Error;
pub use generated::admin::v1;
pub use generated::control::log::v1 as log;
pub use generated::reasons::v1::Reason;
pub use method::{Method, Paged, Streaming, Unary};
pub use oidc::Oidc;
pub use tonic::Code;

#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::too_many_lines,
    rustdoc::all,
    reason = "generators write what they write"
)]
mod generated {
    pub mod admin {
        /// Requests and responses of the admin API.
        pub mod v1 {
            include!("gen/takt.admin.v1.rs");
        }
    }
    pub mod control {
        pub mod log {
            /// Events of the control log, and the types that they contain.
            pub mod v1 {
                include!("gen/takt.control.log.v1.rs");
            }
        }
    }
    pub mod reasons {
        pub mod v1 {
            include!("gen/takt.reasons.v1.rs");
        }
    }
    include!("gen/impls.rs");
}
