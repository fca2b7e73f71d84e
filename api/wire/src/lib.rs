//! Generated protobuf messages and gRPC stubs, for the servers and clients of both planes.
//!
//! Only this file is written by hand. `takt-codegen` generates `src/gen` from the definitions in `api/proto`, so start
//! reading there. Messages of `tempopb` also implement Tempo's JSON form with serde, except for traces, for which
//! `takt_trace::encode` does that.

/// Tempo's query API.
pub mod tempopb {
    include!("gen/tempopb.rs");
    include!("gen/tempopb.serde.rs");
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
        /// The admin API: tenants, overrides, status and other settings, for operators and their tools.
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
            /// The messages that the control log stores on disk.
            pub use takt_stored as v1;
        }
        pub mod raft {
            /// The protocol between the nodes of the control plane.
            pub mod v1 {
                include!("gen/takt.control.raft.v1.rs");
            }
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

/// Enums of the gRPC methods of both planes, for exhaustive matching.
pub mod methods {
    include!("gen/methods.rs");
}

/// The feature levels with which the protos mark new fields and values (`level.proto`).
pub mod levels {
    /// A field or value that commands and events may use only from a certain feature level.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct LevelMark {
        /// Full name of the field or enum.
        pub name: &'static str,
        /// The marked value of a string field or enum. `None` if the field itself is marked.
        pub value: Option<&'static str>,
        pub level: u32,
    }

    include!("gen/levels.rs");
}

/// The fields that the protos mark as amounts of money or tax rates (`billing_unit.proto`).
pub mod billing_units {
    pub use takt_stored::BillingUnit;

    include!("gen/billing_units.rs");

    /// Returns the unit of the field with the full name `field`, if it is marked with one.
    #[must_use]
    pub fn unit_of(field: &str) -> Option<BillingUnit> {
        let (_, unit) = MARKED_FIELDS.iter().find(|(name, _)| *name == field)?;
        BillingUnit::try_from(*unit).ok()
    }
}

/// All proto definitions as an encoded `FileDescriptorSet`, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("gen/descriptors.bin");
