//! Generated protobuf messages and gRPC stubs of the control plane, including those that `takt-wire` defines.
//!
//! The data plane does not import this crate, so a change to it recompiles only the control plane and the binary.
//! `takt-codegen` generates `src/gen` from the definitions in `api/proto`, so start reading there.

/// Takt's own APIs.
pub mod takt {
    pub mod admin {
        /// The admin API: tenants, overrides, status and other settings, for operators and their tools.
        pub mod v1 {
            pub use takt_wire::takt::admin::v1::*;

            include!("gen/takt.admin.v1.rs");
        }
    }
    pub mod control {
        pub use takt_wire::takt::control::v1;

        pub mod log {
            /// The messages that the control log stores on disk.
            pub use takt_control_stored as v1;
        }
        pub mod raft {
            /// The protocol between the nodes of the control plane.
            pub mod v1 {
                include!("gen/takt.control.raft.v1.rs");
            }
        }
    }
}

/// An enum of the control plane's gRPC methods, for exhaustive matching.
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
    pub use takt_control_stored::BillingUnit;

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
