//! Compares Takt with a Tempo binary that the benchmark starts itself.
//!
//! Each server receives the same spans, flushes them to blocks and compacts the blocks. The servers then take turns
//! to restart and run each query, so that a busy machine slows both down alike.

mod blocks;
mod queries;
mod side;
mod tempo;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_testkit::{Corpus, ReplayOptions, spans_by_trace};

use self::queries::{Query, Response};
use self::side::{LoadCost, ServerUnderTest};
use crate::numbers::ratio;
use crate::{APART, load};

/// Number of restarts for each query. The table shows the median.
const FIRST_RUNS: usize = 3;
/// Number of times that a query is repeated after the last restart. The table shows the median.
const REPEATS: usize = 5;

const HOUR: u64 = 3600;
/// Minimum age of the spans in seconds. Tempo reads the last 15 minutes from its live store instead of its blocks,
/// and keeps a second copy of a block there for 20 minutes.
const MIN_AGE: u64 = 20 * 60;
/// Longest time range in seconds that both servers allow for a metrics query by default.
const MAX_RANGE: u64 = 24 * HOUR;

/// The spans that both servers receive.
#[derive(Debug)]
pub(crate) struct Workload<'a> {
    corpus: &'a Corpus,
    concurrency: usize,
    spans: usize,
    traces: usize,
    /// Time range of the queries, in Unix seconds. It contains every span.
    range: Range<u64>,
}

impl<'a> Workload<'a> {
    /// Repeats the corpus until it has at least `min_spans` spans.
    pub(crate) fn new(
        corpus: &'a Corpus,
        min_spans: usize,
        concurrency: usize,
    ) -> anyhow::Result<Self> {
        let mut trace_ids = BTreeSet::new();
        for index in 0..corpus.len() {
            let request = corpus.request(index, ReplayOptions::default());
            trace_ids.extend(spans_by_trace(&request)?.into_keys());
        }
        let rounds = min_spans.div_ceil(corpus.span_count());
        let length = rounds as u64 * APART.as_secs() + HOUR;
        ensure!(
            rounds > 0 && length <= MAX_RANGE,
            "cannot compare {min_spans} spans; set --spans to between 1 and {}",
            (MAX_RANGE - HOUR) / APART.as_secs() * corpus.span_count() as u64
        );
        // Both servers compact by the hour. Ending on a whole hour gives every run the same groups of blocks.
        let end = (load::now()?.as_secs() - MIN_AGE) / HOUR * HOUR;
        Ok(Self {
            corpus,
            concurrency,
            spans: rounds * corpus.span_count(),
            traces: rounds * trace_ids.len(),
            range: end - length..end,
        })
    }

    async fn send(&self, otlp: String) -> anyhow::Result<load::SendStats> {
        let newest = Duration::from_secs(self.range.end - 60);
        let (corpus, spans) = (self.corpus, 0..self.spans);
        load::send_until(&[otlp], corpus, spans, self.concurrency, APART, newest).await
    }
}

/// The result of a comparison.
#[derive(Debug)]
pub(crate) struct Report {
    /// Markdown.
    pub(crate) table: String,
    /// One line for each query whose results were empty or not the same. The table has no times for such a query.
    pub(crate) mismatches: Vec<String>,
}

/// Runs the comparison. Both servers are killed when the future ends or is dropped.
pub(crate) async fn run(
    takt: &Path,
    tempo: &Path,
    workload: &Workload<'_>,
) -> anyhow::Result<Report> {
    // Tempo is first, so that an unsuitable binary fails at once.
    let (mut tempo, mut takt) = (ServerUnderTest::tempo(tempo)?, ServerUnderTest::takt(takt)?);
    let theirs = tempo.load_workload(workload).await?;
    let ours = takt.load_workload(workload).await?;
    let mut report = Report::new(workload, &ours, &theirs);
    for query in queries::all(&ours.trace_id) {
        print_progress(query.name);
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..FIRST_RUNS {
            ours.push(takt.query_after_restart(&query, workload).await?);
            theirs.push(tempo.query_after_restart(&query, workload).await?);
        }
        for _ in 0..REPEATS {
            ours.push(takt.run_query(&query, workload).await?);
            theirs.push(tempo.run_query(&query, workload).await?);
        }
        report.add_query(&query, &ours, &theirs)?;
    }
    let peaks = [&takt, &tempo].map(|side| megabytes(side.query_peak_bytes()));
    report.add_row("Peak memory during the queries, MB", 0, peaks);
    Ok(report)
}

impl Report {
    /// Starts the table with the figures of ingestion and compaction.
    fn new(workload: &Workload<'_>, takt: &LoadCost, tempo: &LoadCost) -> Self {
        let mut report = Self {
            table: format!(
                "| {} spans in {} traces | Takt | Tempo | Tempo / Takt |\n|---|--:|--:|--:|\n",
                workload.spans, workload.traces
            ),
            mismatches: Vec::new(),
        };
        let millions = ratio(workload.spans as u64, 1_000_000);
        for (name, stages) in [
            ("Ingestion", [&takt.ingestion, &tempo.ingestion]),
            ("Compaction", [&takt.compaction, &tempo.compaction]),
        ] {
            let cpu = stages.map(|stage| stage.usage.cpu_seconds / millions);
            report.add_row(&format!("{name}: CPU-seconds per million spans"), 1, cpu);
            let peak = stages.map(|stage| megabytes(stage.usage.peak_resident_bytes));
            report.add_row(&format!("{name}: peak memory, MB"), 0, peak);
            let bytes = stages.map(|stage| ratio(stage.blocks.bytes, workload.spans));
            report.add_row(&format!("{name}: stored bytes per span"), 1, bytes);
            let [takt, tempo] = stages.map(|stage| stage.blocks.paths.len());
            let _ = writeln!(report.table, "| {name}: blocks | {takt} | {tempo} | |");
        }
        report
    }

    /// Adds the times of a query, unless a response is empty or differs from the others.
    fn add_query(
        &mut self,
        query: &Query,
        takt: &[Response],
        tempo: &[Response],
    ) -> anyhow::Result<()> {
        let name = query.name;
        let expected = &takt.first().context("the query did not run")?.summary;
        for (server, responses) in [("Takt", takt), ("Tempo", tempo)] {
            let mut summaries = responses.iter().map(|response| &response.summary);
            if let Some(mismatch) = summaries.find_map(|found| found.find_mismatch(expected)) {
                self.mismatches.push(format!(
                    "{name}: {server}'s result, compared with Takt's first result: {mismatch}"
                ));
                let _ = writeln!(self.table, "| {name} | | | results differ |");
                return Ok(());
            }
        }
        let first = [takt, tempo].map(|all| median_millis(&all[..FIRST_RUNS]));
        self.add_row(&format!("{name}: first, ms"), 1, first);
        let repeated = [takt, tempo].map(|all| median_millis(&all[FIRST_RUNS..]));
        self.add_row(&format!("{name}: repeated, ms"), 1, repeated);
        Ok(())
    }

    fn add_row(&mut self, name: &str, decimals: usize, [takt, tempo]: [f64; 2]) {
        let _ = writeln!(
            self.table,
            "| {name} | {takt:.decimals$} | {tempo:.decimals$} | {:.2} |",
            tempo / takt
        );
    }
}

fn median_millis(responses: &[Response]) -> f64 {
    let mut times: Vec<Duration> = responses.iter().map(|response| response.time).collect();
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64() * 1e3
}

fn megabytes(bytes: u64) -> f64 {
    ratio(bytes, 1_000_000)
}

fn print_progress(step: &str) {
    eprintln!("Measuring: {step}");
}
