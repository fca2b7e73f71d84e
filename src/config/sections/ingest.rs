//! `ingest`: when recent spans are flushed to a block.

use std::time::Duration;

use takt_lane::{LiveAndBuilderSettings, Settings, builder};
use takt_model::ByteSize;

use super::{ServerConfig, dropped_journal_settings, kafka};
use crate::config::fields::SectionReader;

/// Interval at which the block builder checks whether a block is due.
const BUILDER_CHECK: Duration = Duration::from_millis(250);
/// The blocks that are being written get `server.max_memory` divided by this number.
const WRITERS_MEMORY_DIVISOR: u64 = 16;
/// The traces that wait for a sampling decision get `server.max_memory` divided by this number. The sampler's record of
/// past decisions uses the same amount again.
const SAMPLER_MEMORY_DIVISOR: u64 = 64;
/// Traces that sampling has dropped may stay in memory this many times longer than kept traces before they are flushed.
const DROPPED_BLOCK_AGES: u32 = 5;
/// How long the sampler remembers a decision. Spans that arrive later are treated as a new trace.
const DECISIONS_REMEMBERED: Duration = Duration::from_secs(3600);

/// Returns the settings of the lanes, and those of Kafka if it is the journal.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    journal: &takt_journal::Settings,
    is_cluster: bool,
) -> (Settings, Option<takt_kafka::Settings>) {
    // Open segments may hold half of a journal's size limit. The rest is for the blocks that are
    // being written. The journals of a cluster have no size limit.
    let open_share = |journal: &takt_journal::Settings| {
        journal.max_bytes.filter(|_| !is_cluster).map(|max| max / 2)
    };

    let doc = "Controls when recent spans are flushed to a block.";
    fields.section("ingest", doc, |fields| {
        let mut kept = read_kept_lane(fields, server, is_cluster);
        kept.live.max_record_bytes = journal.max_record_bytes;
        kept.live.max_journal_bytes = open_share(journal);

        let lanes = Settings {
            dropped: dropped_lane(&kept, open_share(&dropped_journal_settings(journal))),
            kept,
            sampler: read_sampler(fields, server),
            learned_state_path: Some(journal.dir.join("sampling.json")),
        };
        let kafka = kafka::read_kafka(fields, server);

        if lanes.kept.live.trace_idle > lanes.kept.builder.max_block_age {
            fields.reject_field(
                "trace_idle",
                "must not be longer than `max_block_age`; otherwise no trace is ever idle when a block is flushed",
            );
        }
        (lanes, kafka)
    })
}

fn read_kept_lane(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    is_cluster: bool,
) -> LiveAndBuilderSettings {
    let defaults = takt_live::Settings::default();
    let uses_kafka = fields.has_value("kafka.address");
    let max_block_age = fields.value_or(
        "max_block_age",
        Duration::from_secs(if is_cluster { 300 } else { 30 }),
        "`30s`; `5m` in a cluster",
        "A block is flushed when its oldest span has waited this long. Larger blocks compress better and let queries skip more data.",
    );
    let trace_idle: Duration = fields.value(
        "trace_idle",
        defaults.trace_idle,
        "A trace that received spans within this time waits for the next block, so that it is not split across blocks.",
    );
    let max_segment_spans = fields.positive_value(
        "max_block_spans",
        defaults.max_segment_spans,
        "A block is flushed when it reaches this many spans. This limits the memory used by the live store and for writing a block.",
    );
    let max_segment_bytes = fields.size(
        "max_block_bytes",
        defaults.max_segment_bytes,
        "A block is flushed when its spans use this much memory. This limit matters when spans are large.",
    );
    let max_bytes: ByteSize = fields.value_or(
        "max_live_bytes",
        server.memory_divided_by(if uses_kafka { 2 } else { 8 }),
        "an eighth of `server.max_memory`; half with Kafka",
        "Memory limit for spans that are not yet in a block. Takt can reach this limit when it cannot write blocks. Newer spans then wait in the journal and become searchable later.",
    );

    LiveAndBuilderSettings {
        live: takt_live::Settings {
            max_bytes: max_bytes.as_usize(),
            max_segment_spans,
            max_segment_bytes,
            trace_idle,
            // A trace that is held back from one flush goes into the next, so a span is in a block within two block ages.
            max_trace_age: max_block_age
                .saturating_mul(2)
                .saturating_sub(Duration::from_secs(1))
                .max(trace_idle),
            ..defaults
        },
        builder: builder::Settings {
            max_block_age,
            check_period: BUILDER_CHECK,
            write_bytes: server.memory_divided_by(WRITERS_MEMORY_DIVISOR).as_usize(),
        },
    }
}

/// Returns the settings for traces that sampling has dropped. These traces are not urgent, so they are flushed later,
/// in larger blocks, and get less memory.
fn dropped_lane(
    kept: &LiveAndBuilderSettings,
    max_journal_bytes: Option<u64>,
) -> LiveAndBuilderSettings {
    let LiveAndBuilderSettings { live, builder } = kept.clone();
    LiveAndBuilderSettings {
        live: takt_live::Settings {
            max_bytes: live.max_bytes / 4,
            max_journal_bytes,
            max_segment_bytes: live.max_segment_bytes / 4,
            max_trace_age: live.max_trace_age.saturating_mul(DROPPED_BLOCK_AGES),
            ..live
        },
        builder: builder::Settings {
            max_block_age: builder.max_block_age.saturating_mul(DROPPED_BLOCK_AGES),
            write_bytes: builder.write_bytes / 4,
            ..builder
        },
    }
}

fn read_sampler(fields: &mut SectionReader<'_>, server: &ServerConfig) -> takt_sampling::Settings {
    takt_sampling::Settings {
        wait: fields.value(
            "decision_wait",
            "10s",
            "How long tail sampling waits for the rest of a trace before it keeps or drops the trace. For tenants with sampling policies, spans become searchable after this decision.",
        ),
        max_wait: fields.value(
            "max_decision_wait",
            "2m",
            "Maximum time that tail sampling waits for the missing root span of a trace. This longer wait applies only if similar traces had late root spans. To disable it, set a value below 2 * `decision_wait` + 2s.",
        ),
        max_bytes: server.memory_divided_by(SAMPLER_MEMORY_DIVISOR).as_usize(),
        decision_ttl: DECISIONS_REMEMBERED,
    }
}
