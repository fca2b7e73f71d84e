//! The messages of `takt.control.log.v1` that both planes use, such as sampling policies and jobs.
//!
//! They are separate from `takt-wire` so that pure crates, such as `takt-sampling`, can use them without gRPC or a
//! runtime. `takt-control-stored` has the rest of the package. `takt-codegen` generates both from
//! `api/proto/takt/control/log/v1`, so start reading there.

include!("gen/takt.control.log.v1.rs");
