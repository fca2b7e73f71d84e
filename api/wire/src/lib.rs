//! Generated protobuf messages and gRPC stubs that the data plane uses. `takt-control-wire` has all others.
//!
//! Only this file is written by hand. `takt-codegen` generates `src/gen` from the definitions in `api/proto`, so start
//! reading there. Messages of `tempopb` also implement Tempo's JSON form with serde, except for traces, for which
//! `takt_trace::encode` does that.

/// Tempo's query API.
pub mod tempopb {
    include!("gen/tempopb.rs");
    include!("gen/tempopb.serde.rs");

    /// The definitions of these messages, as an encoded `FileDescriptorSet`.
    pub const DESCRIPTORS: &[u8] = include_bytes!("gen/tempopb.bin");
}

pub mod jaeger {
    /// Jaeger's remote sampling API, from which SDKs fetch their sampling strategies.
    pub mod api_v2 {
        include!("gen/jaeger.api_v2.rs");
        include!("gen/jaeger.api_v2.serde.rs");
    }
}

/// Takt's own APIs.
pub mod takt {
    pub mod admin {
        /// The messages of the admin API that the data plane uses. `sharing.rs` in `takt-codegen` selects them.
        pub mod v1 {
            include!("gen/takt.admin.v1.rs");
        }
    }
    pub mod control {
        /// The control plane's API for data plane processes.
        pub mod v1 {
            include!("gen/takt.control.v1.rs");
        }
        pub mod log {
            /// The messages of the control log that the data plane uses.
            pub use takt_stored as v1;
        }
    }
    pub mod ingest {
        /// The protocol between the processes of a cluster for incoming spans.
        pub mod v1 {
            include!("gen/takt.ingest.v1.rs");
        }
    }
    pub mod query {
        /// The protocol for running parts of a query in a process that can read the data.
        pub mod v1 {
            include!("gen/takt.query.v1.rs");
        }
    }
}

/// An enum of the data plane's gRPC methods, for exhaustive matching.
pub mod methods {
    include!("gen/methods.rs");
}
