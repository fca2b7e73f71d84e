//! Shows how much a retention setting would delete, for dry runs.

use std::fmt;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use takt_model::{ByteSize, Limits, TenantId, UnixNano, format_count};
use takt_store::Catalogue;

use crate::plan::due_for_retention;
use crate::rewrite::stored_bytes;

/// Number of tenants whose blocks are listed concurrently.
const CONCURRENT_TENANTS: usize = 16;

/// How much of one tenant's data a retention period would delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetentionImpact {
    pub tenant: TenantId,
    pub retention: Duration,
    /// Whether the tenant has `compaction.keep` rules, which may retain some traces of the affected blocks.
    pub keeps_some: bool,
    pub blocks: usize,
    pub all_blocks: usize,
    pub traces: u64,
    pub bytes: u64,
}

/// Returns how much each tenant's retention limits would delete at `now`, largest first. Omits tenants that lose nothing.
///
/// # Errors
/// When the store is unreachable.
pub async fn retention_impact(
    catalogue: &Catalogue,
    tenants: Vec<(TenantId, Limits)>,
    now: UnixNano,
) -> Result<Vec<RetentionImpact>, takt_store::Error> {
    let of_tenant = |(tenant, limits): (TenantId, Limits)| async move {
        let listed = catalogue.refresh(&tenant).await?;
        let due = due_for_retention(&listed, catalogue.store(), &limits, now);
        Ok::<_, takt_store::Error>(RetentionImpact {
            retention: limits.block_retention,
            keeps_some: !limits.keeps.is_empty(),
            blocks: due.len(),
            all_blocks: listed.metas.len(),
            traces: due.iter().map(|meta| meta.traces).sum(),
            bytes: due.iter().map(|meta| stored_bytes(meta)).sum(),
            tenant,
        })
    };
    let listings: Vec<_> = tenants.into_iter().map(of_tenant).collect();
    let listings = stream::iter(listings).buffered(CONCURRENT_TENANTS);
    let mut impacts: Vec<RetentionImpact> = listings.try_collect().await?;
    impacts.retain(|impact| impact.blocks > 0);
    impacts.sort_by_key(|impact| std::cmp::Reverse(impact.bytes));
    Ok(impacts)
}

impl fmt::Display for RetentionImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "A retention of {} deletes {} of the {} blocks of tenant `{}` now (traces: {}, size: {})",
            format_duration(self.retention),
            self.blocks,
            self.all_blocks,
            self.tenant,
            self.traces,
            ByteSize(self.bytes).format_approximately(),
        )?;
        match self.keeps_some {
            true => f.write_str(", except for traces that `compaction.keep` retains."),
            false => f.write_str("."),
        }
    }
}

/// Spells out a duration in the largest unit that divides it, so that `6m` cannot be read as six months.
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let units = [(86_400, "day"), (3600, "hour"), (60, "minute")];
    let fits = |(size, _): &(u64, &str)| seconds >= *size && seconds.is_multiple_of(*size);
    let (size, unit) = units.into_iter().find(fits).unwrap_or((1, "second"));
    format_count(seconds / size, unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_spelled_out() {
        let words = [360, 90, 3600, 14 * 86_400].map(|it| format_duration(Duration::from_secs(it)));
        assert_eq!(words, ["6 minutes", "90 seconds", "1 hour", "14 days"]);
    }
}
