//! Every object and file that Takt writes, and who removes its personal data.
//!
//! A test fails for a path that [`owner_of`] does not know. If a new path can contain a span's
//! name, message or value, its owner must have [`Content::Derived`] and register a
//! [`Holder`](crate::Holder).

use self::Root::{Cluster, DataDir, Store};

/// The directory or prefix to which a path is relative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Root {
    /// The prefix of the blocks in the object store.
    Store,
    /// `cluster.prefix` in the cluster's bucket.
    Cluster,
    /// `data_dir`, with the default directories in it. Its `blocks` are a [`Store`](Self::Store).
    DataDir,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// The spans themselves and their indexes, which the maintenance jobs rewrite and delete.
    Spans,
    /// Names, messages or values from spans, which a [`Holder`](crate::Holder) removes.
    Derived,
    /// Settings, counts and IDs, and the values that an operator chose for cost attribution.
    Bookkeeping,
}

/// A component, and the paths that it writes.
#[derive(Debug, PartialEq, Eq)]
pub struct Owner {
    pub name: &'static str,
    pub content: Content,
    /// Each pattern also covers the paths below it. One `*` in a segment stands for any text that
    /// does not start with `@`.
    pub paths: &'static [(Root, &'static str)],
}

pub const BLOCKS: Owner = Owner {
    name: "blocks",
    content: Content::Spans,
    paths: &[
        (Store, "*/*/bloom-*"),
        (Store, "*/*/data.parquet"),
        (Store, "*/*/index"),
        (Store, "*/*/meta.json"),
        (Store, "*/*/meta.compacted.json"),
        (Store, "*/*/missing"),
        (Store, "*/*/nocompact.flg"),
        (Store, "*/*/unfinished"),
        (Store, "*/index.json.gz"),
        (Store, "*/index.pb.zst"),
        (Store, "*/takt/changes"),
        (Store, "*/takt/partitions"),
        (Store, "*/takt/restores"),
    ],
};

pub const JOURNALS: Owner = Owner {
    name: "journals",
    content: Content::Spans,
    paths: &[
        (Cluster, "logs/*/spans"),
        (Cluster, "logs/*/arrivals"),
        (Cluster, "logs/*/dropped"),
        (Cluster, "kafka/logs/*/spans"),
        (Cluster, "kafka/logs/*/arrivals"),
        (Cluster, "kafka/logs/*/dropped"),
        (DataDir, "journal/spans"),
        (DataDir, "journal/arrivals"),
        (DataDir, "journal/dropped"),
        (DataDir, "journal/spool"),
    ],
};

/// Its holder expires and purges the spans. The redaction job rewrites them together with the blocks.
pub const QUARANTINE: Owner = Owner {
    name: "quarantined spans",
    content: Content::Derived,
    paths: &[
        (Store, "*/takt/quarantine"),
        (DataDir, "journal/set-aside"),
        (DataDir, "journal/set-aside-dropped"),
    ],
};

pub const VOLUME: Owner = Owner {
    name: "volume profiles",
    content: Content::Derived,
    paths: &[(Store, "@volume")],
};

pub const INCIDENTS: Owner = Owner {
    name: "incident records",
    content: Content::Derived,
    paths: &[(Store, "@incidents")],
};

pub const QUERY_LOG: Owner = Owner {
    name: "query log",
    content: Content::Derived,
    paths: &[(Store, "@query-log"), (DataDir, "journal/query-log.*")],
};

pub const DECISION_COUNTS: Owner = Owner {
    name: "counts of sampling decisions",
    content: Content::Derived,
    paths: &[(Store, "@decision-counts")],
};

pub const REDACTION_CRITERIA: Owner = Owner {
    name: "queries and rules of redactions",
    content: Content::Derived,
    paths: &[(Store, "@redactions")],
};

pub const RULER: Owner = Owner {
    name: "alerts",
    content: Content::Derived,
    paths: &[(DataDir, "journal/ruler.*")],
};

pub const GENERATOR: Owner = Owner {
    name: "generated metrics",
    content: Content::Derived,
    paths: &[
        (Cluster, "logs/*/series"),
        (Cluster, "kafka/logs/*/series"),
        (DataDir, "journal/series"),
        (DataDir, "journal/samples"),
    ],
};

/// Its paths have only counts, hashes and IDs. The span names in a sampler's memory have no holder:
/// the flush that precedes a redaction or a purge makes the sampler forget them (ADR 153).
pub const SAMPLER: Owner = Owner {
    name: "statistics of sampling policies",
    content: Content::Bookkeeping,
    paths: &[
        (Cluster, "logs/*/decisions"),
        (Cluster, "kafka/logs/*/decisions"),
        (DataDir, "journal/decisions"),
        (DataDir, "journal/sampling.*"),
    ],
};

pub const TRUNCATED_KEYS: Owner = Owner {
    name: "metric of truncated attributes",
    content: Content::Derived,
    paths: &[],
};

pub const REJECTIONS: Owner = Owner {
    name: "IDs of rejected traces",
    content: Content::Bookkeeping,
    paths: &[(DataDir, "journal/refused.*")],
};

pub const GENERATIONS: Owner = Owner {
    name: "generations",
    content: Content::Bookkeeping,
    paths: &[(Store, "@generations"), (DataDir, "journal/generations.*")],
};

pub const METER: Owner = Owner {
    name: "usage",
    content: Content::Bookkeeping,
    paths: &[
        (Cluster, "billed"),
        (Cluster, "kafka/billed"),
        (DataDir, "journal/usage.*"),
        (DataDir, "journal/recent-spans*"),
    ],
};

pub const CONTROL_PLANE: Owner = Owner {
    name: "control plane",
    content: Content::Bookkeeping,
    paths: &[
        (Store, "@control.*"),
        (Store, "@owner.json"),
        (Store, "@position.json"),
        (Store, "@stale-log.json"),
        (Store, "@problems"),
        (Cluster, "@problems"),
        (Cluster, "control"),
        (DataDir, "control/admin.*"),
        (DataDir, "control/control.*"),
        (DataDir, "control/generation*"),
        (DataDir, "control/reserve"),
        (DataDir, "control/store.*"),
        (DataDir, "control/view/view.*"),
    ],
};

pub const COORDINATION: Owner = Owner {
    name: "coordination of processes",
    content: Content::Bookkeeping,
    paths: &[
        (Store, "@clock"),
        (Store, "@clock-gaps.json"),
        (Store, "@losses"),
        (Cluster, "blocks.json"),
        (Cluster, "rollback.json"),
        (Cluster, "check"),
        (Cluster, "leftovers"),
        (Cluster, "members"),
        (Cluster, "open"),
        (Cluster, "spools"),
        (Cluster, "kafka/check"),
        (Cluster, "kafka/losses"),
        (Cluster, "kafka/open"),
        (DataDir, "journal/lock"),
        (DataDir, "journal/uses-kafka"),
    ],
};

pub const OWNERS: &[Owner] = &[
    // The first match counts, and the directories of the blocks contain the quarantine.
    QUARANTINE,
    BLOCKS,
    JOURNALS,
    VOLUME,
    INCIDENTS,
    QUERY_LOG,
    DECISION_COUNTS,
    REDACTION_CRITERIA,
    RULER,
    GENERATOR,
    SAMPLER,
    TRUNCATED_KEYS,
    REJECTIONS,
    GENERATIONS,
    METER,
    CONTROL_PLANE,
    COORDINATION,
];

/// Returns the owner of an object or a file. `path` is relative to `root`, and has `/` as its
/// separator.
#[must_use]
pub fn owner_of(root: Root, path: &str) -> Option<&'static Owner> {
    if root == DataDir
        && let Some(object) = path.strip_prefix("blocks/")
    {
        return owner_of(Store, object);
    }
    // The dropped traces have the same layout as the kept ones.
    let of_dropped = path.strip_prefix("@dropped/");
    let path = of_dropped.filter(|it| !it.starts_with('@')).unwrap_or(path);

    OWNERS.iter().find(|owner| {
        let mut patterns = owner.paths.iter();
        patterns.any(|(own_root, pattern)| *own_root == root && covers(pattern, path))
    })
}

fn covers(pattern: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    let mut patterns = pattern.split('/');
    patterns.all(|pattern| segments.next().is_some_and(|it| is_match(pattern, it)))
}

fn is_match(pattern: &str, segment: &str) -> bool {
    let Some((start, end)) = pattern.split_once('*') else {
        return pattern == segment;
    };
    let middle = segment.strip_prefix(start);
    let middle = middle.and_then(|rest| rest.strip_suffix(end));
    middle.is_some_and(|it| !it.starts_with('@'))
}
