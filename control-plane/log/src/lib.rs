//! The control log: a durable, ordered log of control plane events, replicated with Raft.
//!
//! The `takt` binary calls [`open`], which starts a node and returns a [`Handle`]. The crates `server`, `views` and
//! `reconcile` use that handle: [`Handle::propose`] makes changes, [`Handle::read`] returns the current state, and
//! [`Handle::history`] with [`Handle::applied`] follows changes. Start reading at `handle.rs`, then `proposer.rs`.
//!
//! A *batch* contains the events of one command. One redb file stores the Raft log, the latest snapshot, the *history*
//! (recently applied batches, which feed the views) and the *audit trail* (older batches, except routine ones).
//!
//! Guarantees:
//! - An acknowledged proposal survives `kill -9`.
//! - A command that is sent twice with the same ID is executed once.
//! - Data is stored as the protobuf messages of `api/proto/takt/control/log/v1`, never in a Rust or openraft layout.
//! - No public signature mentions openraft.

mod archive;
mod audit;
mod backup;
mod calls;
mod codec;
mod compare;
mod dial;
mod digest;
mod entries;
#[cfg(debug_assertions)]
pub mod flaws;
mod gap;
mod handle;
mod history;
mod identity;
mod join;
mod machine;
mod members;
mod metrics;
mod network;
mod node;
mod pace;
mod past;
mod peers;
mod proposer;
mod read;
mod reserve;
mod steward;
mod store;
mod types;

pub use archive::{Archive, ArchiveError};
pub use backup::{RestoreError, Restored, replay, restore};
pub use calls::{CallError, Description};
pub use codec::{DecodeError, Row, Stored, events_from_wire, events_to_wire, stored_field};
pub use dial::{Credentials, Dial, DialError, TcpDial, endpoint};
pub use entries::Kept;
pub use handle::{AuditError, AuditPage, Handle, History, Leader, ReadError, Status};
pub use history::Recorded;
pub use members::{Cluster, Member, MemberError, Role};
pub use node::{OpenError, Parts, Settings, Start, open};
pub use past::PastError;
pub use peers::{PeerServer, Peers};
pub use proposer::{Answer, Proposal, ProposeError};
pub use store::{Disk, Medium};
