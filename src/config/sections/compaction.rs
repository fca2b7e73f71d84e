//! `compaction`: merging, retention and verification of stored blocks.

use std::ops::RangeInclusive;
use std::time::Duration;

use takt_compact::Settings;
use takt_model::ByteSize;

use super::ServerConfig;
use crate::config::fields::SectionReader;
use crate::config::value::InDays;

/// Ratio of the compaction interval of an idle tenant, whose blocks do not change, to that of a busy tenant.
const IDLE: u32 = 12;
const BLOCK_SPANS: RangeInclusive<u64> = 1000..=1_000_000_000;

/// Reads the `compaction` section. Returns `None` if compaction is disabled in this process.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
) -> Option<Settings> {
    let defaults = Settings::default();
    fields.section("compaction", "Compaction, retention and verification of stored blocks.", |fields| {
        let enabled: bool = fields.value(
            "enabled",
            "true",
            "Whether this process merges small blocks, deletes expired blocks and removes traces from blocks. One such process per store is enough; several share the work.",
        );
        let memory: ByteSize = fields.value_or(
            "memory_bytes",
            server.memory_divided_by(8),
            "an eighth of `server.max_memory`",
            "Memory for the jobs that merge or index blocks. A large job uses all of it, and up to 16 small ones share it. For tenants that use a Tempo block format, more memory produces larger blocks.",
        );
        let block_spans: u64 = fields.value(
            "block_spans",
            defaults.block_spans,
            "Takt merges native blocks until they have at least this many spans. Larger blocks keep a tenant's list of blocks short; smaller blocks make a redaction rewrite less data.",
        );
        let busy_interval: Duration = fields.positive_value(
            "cycle",
            defaults.busy_interval,
            "How often Takt checks a tenant's blocks for merging and expiry. If a tenant's blocks do not change, the interval is 12 times longer (one hour by default).",
        );
        let grace: Duration = fields.value(
            "compacted_block_retention",
            defaults.grace,
            "How long replaced or deleted blocks are kept for processes that still read them. This time must be longer than the `storage.blocklist_poll` of every process.",
        );
        let retention_grace: Duration = fields.value(
            "retention_grace",
            defaults.retention_grace,
            "How long blocks that retention has removed stay in the store, so that `takt block restore` can bring them back. This period does not apply to redaction or tenant deletion.",
        );
        let verify_within: Duration = fields.value(
            "verify_within",
            InDays(defaults.verify_within),
            "Takt reads every block once in this period to detect corruption, at up to 32 MiB per second. 0 disables the check.",
        );
        if !BLOCK_SPANS.contains(&block_spans) {
            let (min, max) = BLOCK_SPANS.into_inner();
            fields.reject_field("block_spans", format!("must be between {min} and {max}"));
        }
        enabled.then_some(Settings {
            memory_bytes: memory.as_usize(),
            block_spans,
            busy_interval,
            idle_interval: busy_interval.saturating_mul(IDLE),
            grace,
            retention_grace,
            poll_interval: defaults.poll_interval.min(busy_interval),
            verify_within,
        })
    })
}
