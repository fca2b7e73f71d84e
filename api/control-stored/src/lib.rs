//! All messages that the control log stores on disk, including those of `takt-stored`.
//!
//! They are separate from `takt-control-wire` so that the domain can use them without gRPC or a runtime. `takt-codegen`
//! generates them from `api/proto/takt/control/log/v1`, so start reading there.

pub use takt_stored::*;

include!("gen/takt.control.log.v1.rs");
