//! Counts a stratified random sample of row groups, or all spans if a sample would save little.
//!
//! There are up to three strata:
//!
//! - The live segments, which are all read.
//! - The row groups that overlap the time range of the selection. Sampling them separately ensures that the sample
//!   includes a short selection in a long query range.
//! - The other row groups.
//!
//! Within a stratum, row groups are read in the order of a hash. A larger sample therefore contains every smaller
//! sample, and can reuse the smaller sample's counts from the job cache.

use takt_engine::PartialMetrics;
use takt_engine::metrics::{ComparisonCounts, ValueCount};
use takt_query::QueryError;
use takt_query::scan::{RowGroup, SpanComparisonRun};
use takt_query::work::MemoryLease;
use takt_trace::span_groups::mix_bits;

use super::{DifferencesRequest, SampleSize};

/// Number of subsamples into which the counted row groups of a stratum are divided. The variation between the
/// subsamples gives the sampling error.
pub(super) const SUBSAMPLES: usize = 8;
/// Minimum number of sampled row groups in which the baseline, and likewise the selection, should occur. Fewer row
/// groups are not enough to estimate the sampling error, so the sample grows.
const MIN_ROW_GROUPS_PER_SIDE: usize = 4;
/// The sample of the baseline (or selection) is large enough if more than this fraction of its estimated spans comes
/// from data that was read completely, and so has no sampling error.
const MIN_COMPLETE_FRACTION: f64 = 0.9;
const GROWTH: usize = 4;

pub(super) const BASELINE: usize = 0;
pub(super) const SELECTION: usize = 1;

/// The attribute counts of the spans that were read, divided into strata (groups with their own sample rate).
pub(super) struct StratifiedSample {
    pub(super) strata: Vec<Stratum>,
    _memory: MemoryLease,
}

/// Row groups or live segments that are sampled at the same rate, with the attribute counts of those read so far.
#[derive(Default)]
pub(super) struct Stratum {
    /// All row groups of the stratum, in the order in which they are sampled.
    row_groups: Vec<RowGroup>,
    /// Number of row groups or segments that were counted.
    counted: usize,
    /// Number of spans in the counted row groups. The last row group of a block can be much smaller than the others.
    counted_spans: u64,
    subsamples: Vec<PartialMetrics>,
    /// For the baseline and for the selection, the number of counted row groups that contain any of their spans.
    occurrences: [usize; 2],
    /// For the baseline and for the selection, the total weight of the counted spans.
    weights: [f64; 2],
    /// Whether the stratum is outside the time range of the selection.
    is_baseline_only: bool,
}

/// Returns the counts of all spans that match the query. Uses the totals for `name`, because every span has a name.
pub(super) fn matching_span_counts(comparison: &ComparisonCounts) -> &[ValueCount] {
    comparison.attribute("name").map_or(&[], |it| it.totals())
}

pub(super) async fn count_spans(
    run: &mut SpanComparisonRun,
    request: &DifferencesRequest,
) -> Result<StratifiedSample, QueryError> {
    let mut memory = run.handle().new_memory_lease();
    let mut strata = match read_sample(run, request, &mut memory).await? {
        Some(strata) => strata,
        None => {
            memory.resize(0)?;
            let mut all = Stratum::default();
            all.add(run.read_all().await?);
            vec![all]
        }
    };
    let subsamples = strata.iter_mut().flat_map(|it| &mut it.subsamples);
    subsamples.for_each(PartialMetrics::normalize);
    Ok(StratifiedSample {
        strata,
        _memory: memory,
    })
}

/// Counts a sample of the row groups, and enlarges the sample until its error can be estimated. Returns `None` if the
/// request is for all spans, or if the sample would need half of the row groups or more.
async fn read_sample(
    run: &mut SpanComparisonRun,
    request: &DifferencesRequest,
    memory: &mut MemoryLease,
) -> Result<Option<Vec<Stratum>>, QueryError> {
    let Some(spans) = request.sample_spans else {
        return Ok(None);
    };
    let mut strata = stratify(run.row_groups().await, request);
    let total: usize = strata.iter().map(|it| it.row_groups.len()).sum();
    let spans = spans / strata.len().max(1) as u64;
    let mut sizes = Vec::from_iter(strata.iter().map(|it| it.row_groups_needed(spans)));
    let is_worthwhile = |sizes: &[usize]| 2 * sizes.iter().sum::<usize>() < total;
    if !is_worthwhile(&sizes) {
        return Ok(None);
    }
    let mut live = Stratum::default();
    run.read_live_segments(|partials| {
        live.add(partials);
        memory.resize(live.counts_memory_bytes())
    })
    .await?;
    strata.push(live);
    while is_worthwhile(&sizes) {
        for (at, size) in sizes.iter().enumerate() {
            let others = strata
                .iter()
                .map(Stratum::counts_memory_bytes)
                .sum::<usize>()
                - strata[at].counts_memory_bytes();
            let stratum = &mut strata[at];
            let more = stratum.row_groups[stratum.counted..*size].to_vec();
            let spans = run
                .read_row_groups(&more, |partials| {
                    stratum.add(partials);
                    memory.resize(others + stratum.counts_memory_bytes())
                })
                .await?;
            stratum.counted_spans += spans;
        }
        if can_estimate_error(&strata, SELECTION) && can_estimate_error(&strata, BASELINE) {
            return Ok(Some(strata));
        }
        for (size, stratum) in sizes.iter_mut().zip(&strata) {
            *size = stratum.row_groups.len().min(*size * GROWTH);
        }
    }
    Ok(None)
}

fn stratify(mut row_groups: Vec<RowGroup>, request: &DifferencesRequest) -> Vec<Stratum> {
    row_groups.sort_by_key(|it| {
        mix_bits(mix_bits(mix_bits(it.meta.start.0) ^ it.meta.end.0) ^ u64::from(it.number))
    });
    let window = request.selection_window.unwrap_or(request.window);
    let (within, outside) = row_groups
        .into_iter()
        .partition(|it| it.meta.overlaps(window));
    let stratum = |row_groups: Vec<RowGroup>, is_baseline_only| Stratum {
        row_groups,
        is_baseline_only,
        ..Stratum::default()
    };
    let mut strata = vec![stratum(within, false), stratum(outside, true)];
    strata.retain(|it| !it.row_groups.is_empty());
    strata
}

/// Whether the sample has enough spans of `side` (`BASELINE` or `SELECTION`) to estimate the sampling error.
fn can_estimate_error(strata: &[Stratum], side: usize) -> bool {
    let (mut is_all_read, mut occurrences) = (true, 0);
    let (mut complete, mut total) = (0.0, 0.0);
    for stratum in strata {
        total += stratum.weights[side] * stratum.extrapolation_factor();
        if stratum.is_fully_read() || (side == SELECTION && stratum.is_baseline_only) {
            complete += stratum.weights[side];
        } else {
            is_all_read = false;
            occurrences += stratum.occurrences[side];
        }
    }
    is_all_read
        || occurrences >= MIN_ROW_GROUPS_PER_SIDE
        || complete > MIN_COMPLETE_FRACTION * total
}

impl StratifiedSample {
    /// Returns the number of spans in the sample and in all row groups, or `None` if all spans were read.
    pub(super) fn size(&self) -> Option<SampleSize> {
        let sizes = || self.strata.iter().map(Stratum::size);
        let size = SampleSize {
            spans: sizes().map(|it| it.spans).sum(),
            total_spans: sizes().map(|it| it.total_spans).sum(),
        };
        (size.spans < size.total_spans).then_some(size)
    }
}

impl Stratum {
    pub(super) fn subsamples(&self) -> impl Iterator<Item = &ComparisonCounts> {
        self.subsamples.iter().map(|it| &it.comparison)
    }

    /// Returns the number of stored spans that each span in the sample represents.
    pub(super) fn extrapolation_factor(&self) -> f64 {
        match self.size() {
            SampleSize { spans: 0, .. } => 1.0,
            SampleSize { spans, total_spans } => total_spans as f64 / spans as f64,
        }
    }

    fn is_fully_read(&self) -> bool {
        self.counted >= self.row_groups.len()
    }

    fn size(&self) -> SampleSize {
        SampleSize {
            spans: self.counted_spans,
            total_spans: self.row_groups.iter().map(RowGroup::estimated_spans).sum(),
        }
    }

    /// Returns how many row groups must be read to get about `spans` spans. This is at least `SUBSAMPLES`, unless the
    /// stratum has fewer row groups.
    fn row_groups_needed(&self, spans: u64) -> usize {
        let mut before = 0;
        let is_needed = |row_group: &&RowGroup| {
            let is_needed = before < spans;
            before += row_group.estimated_spans();
            is_needed
        };
        let needed = self.row_groups.iter().take_while(is_needed).count();
        needed.max(SUBSAMPLES).min(self.row_groups.len())
    }

    fn add(&mut self, partials: Vec<PartialMetrics>) {
        for partial in partials {
            let mut weights = [0.0; 2];
            for count in matching_span_counts(&partial.comparison) {
                weights[count.comparison_side()] += count.weight;
            }
            for (side, weight) in weights.into_iter().enumerate() {
                self.weights[side] += weight;
                self.occurrences[side] += usize::from(weight > 0.0);
            }
            // Sources that are read completely have no sampling error, so one sum is enough.
            let at = if self.row_groups.is_empty() {
                0
            } else {
                self.counted % SUBSAMPLES
            };
            match self.subsamples.get_mut(at) {
                Some(subsample) => subsample.append(partial),
                None => self.subsamples.push(partial),
            }
        }
        self.counted += 1;
    }

    fn counts_memory_bytes(&self) -> usize {
        self.subsamples.iter().map(PartialMetrics::memory).sum()
    }
}
