//! The control log: a durable, ordered log of control plane events, replicated with Raft.
//!
//! The `takt` binary calls [`open`], which starts a node and returns a [`LogHandle`]. The crates `server`, `views` and
//! `reconcile` use that handle: [`LogHandle::propose`] makes changes, [`LogHandle::read_state`] returns the current
//! state, and [`LogHandle::history`] with [`LogHandle::watch_revision`] follows changes. Start reading at `handle.rs`,
//! then `proposer.rs`.
//!
//! A *batch* contains the events of one command. One redb file stores the Raft log, snapshots, the *history* (recently
//! applied batches, which subscribers follow) and the *audit trail* (older batches of operators' changes and billing).
//!
//! Guarantees:
//! - An acknowledged proposal survives `kill -9`.
//! - A command that is sent twice with the same ID is executed once, if the first is among the last 65,536 commands.
//! - Data is stored as the protobuf messages of `api/proto/takt/control/log/v1`, never in a Rust or openraft layout.
//! - The public API mentions openraft only in the causes of errors, in [`OpenError`] and [`DecodeError`].

mod archive;
mod audit;
mod backfill;
mod backup;
mod calls;
mod checkpoints;
mod codec;
mod dial;
mod digest;
mod disk_reserve;
mod divergence;
mod entries;
#[cfg(debug_assertions)]
pub mod flaws;
mod handle;
mod history;
mod housekeeping;
mod identity;
mod join;
mod level;
mod machine;
mod members;
mod metrics;
mod network;
mod node;
mod peers;
mod proposer;
mod read;
mod snapshot_schedule;
mod store;
mod types;

pub use archive::{ArchiveError, AuditArchive};
pub use backup::{BackupSummary, RestoreError, replay_backup, restore};
pub use calls::{MemberStatus, PeerCallError};
pub use checkpoints::PastStateError;
pub use codec::{DecodeError, Row, Stored, events_from_wire, events_to_wire, stored_field};
pub use dial::{ClientTls, DialError, Dialer, TcpDialer, TlsCredentials, peer_endpoint};
pub use entries::EncodedRaftEntry;
pub use handle::{AuditError, AuditPage, HistoryPage, Leader, LogHandle, LogStatus, ReadError};
pub use history::AppliedBatch;
pub use level::{LEVEL, LevelError, method_descriptor};
pub use members::{ClusterStatus, Member, MembershipChangeError, RaftRole};
pub use node::{LogDependencies, OpenError, Settings, StartMode, open};
pub use peers::{PeerHandler, PeerServer};
pub use proposer::{CommandResult, Proposal, ProposeError};
pub use store::{Disk, DiskSimulator};
