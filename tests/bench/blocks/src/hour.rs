//! Measures compaction of an hour of traces in 30-second blocks: its speed, the resulting size, and query times.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use object_store::memory::InMemory;
use takt_block::{BlockMeta, BlockSpec};
use takt_compact::{RewriteOptions, TenantCompactor};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{TenantId, UnixNano};
use takt_policy::access_filter::{AccessFilter, VisibilityRule};
use takt_policy::selector::Selector;
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::reorder;

use crate::world::ReadPath;
use crate::{Arguments, ms};

/// Tenants with identical data. The merge is repeated because the first one pays for new memory, unlike a worker that
/// runs all day.
const TENANTS: [&str; 3] = ["shop-1", "shop-2", "shop-3"];
const CUT_EVERY: u64 = 30;
/// The time that the corpus covers.
const COPY: Duration = Duration::from_secs(660);
const QUERIES: [&str; 6] = [
    "/api/search?limit=20&q={status=error}",
    "/api/search?limit=20&q={span.db.system=\"mysql\"&&duration>900ms}",
    "/api/search?limit=20&q={resource.service.name=\"orders\"}>>{status=error}|count()>7",
    "/api/metrics/query_range?step=60s&q={status=error}|rate()by(resource.service.name)",
    "/api/metrics/query_range?step=60s&q={}|quantile_over_time(duration,.99)",
    "/api/v2/search/tag/resource.service.name/values?",
];

const METRICS: [&str; 3] = [
    "/api/metrics/query_range?step=60s&q={}|rate()by(resource.service.name)",
    "/api/metrics/query_range?step=60s&q={}|quantile_over_time(duration,.99)by(name)",
    "/api/metrics/query_range?step=60s&q={status=error}|rate()by(resource.service.name)",
];
const RUNS: u64 = 25;

pub(crate) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let now = SystemClock.now();
    let traces = load_corpus(arguments, now)?;
    let delay = Duration::from_millis(arguments.delay_ms);
    let world = ReadPath::start(Arc::new(InMemory::new()), delay).await?;
    let spans = traces.len();
    let mut before = Vec::new();
    for tenant in TENANTS {
        let blocks = store_blocks(&world, &traces, &TenantId::new(tenant)?).await?;
        before = time_queries(&world, tenant, now).await?;
        measure_merge(&world, spans, &blocks).await?;
    }
    let after = time_queries(&world, TENANTS[2], now).await?;
    for ((query, before), after) in QUERIES.iter().zip(&before).zip(&after) {
        let faster = before.as_secs_f64() / after.as_secs_f64();
        println!(
            "{:>7.0} ms, then {:>5.0} ms: {faster:>5.1} times as fast  {query}",
            ms(*before),
            ms(*after)
        );
    }
    let sum = |times: &[Duration]| times.iter().sum::<Duration>();
    let faster = sum(&before).as_secs_f64() / sum(&after).as_secs_f64();
    println!("all of them: {faster:.1} times as fast");
    compare_access_filters(&world, &traces, now).await
}

/// Compares the time of metrics queries with and without an access filter that shows half of the spans.
async fn compare_access_filters(
    world: &ReadPath,
    traces: &SpanColumns,
    now: UnixNano,
) -> anyhow::Result<()> {
    let tenant = TENANTS[2];
    let (selector, part) = half_of_spans_selector(traces);
    let rule = VisibilityRule {
        allow: vec![Selector::parse(&selector).map_err(anyhow::Error::msg)?],
        deny: Vec::new(),
    };
    let sight = Arc::new(AccessFilter {
        rules: [(TenantId::new(tenant)?, vec![rule])].into(),
        ..AccessFilter::default()
    });
    println!("somebody who sees {:.0} % of the spans:", part * 100.0);
    for query in METRICS {
        let mut times = [Vec::new(), Vec::new()];
        for run in 0..2 * RUNS {
            // Each run widens the range by a step, to avoid the result cache.
            let (start, end) = (now.as_secs() - 3600 - 60 * run, now.as_secs() + 1);
            let query = format!("{}&start={start}&end={end}", escape_url(query));
            let sight = (run % 2 == 1).then_some(&sight);
            let begin = Instant::now();
            let (status, answer) = world.get_with_filter(tenant, &query, sight).await?;
            ensure!(status == 200, "{query}: {answer}");
            times[usize::from(sight.is_some())].push(begin.elapsed());
        }
        let [all, some] = times.map(|mut times| {
            times.sort_unstable();
            times[times.len() / 2]
        });
        let ratio = some.as_secs_f64() / all.as_secs_f64();
        println!(
            "{:>7.1} ms, and {:>5.1} ms: {ratio:>4.2} times as long  {query}",
            ms(all),
            ms(some)
        );
    }
    Ok(())
}

/// Returns a selector for services that have about half of the spans, and their exact fraction.
fn half_of_spans_selector(columns: &SpanColumns) -> (String, f64) {
    let mut spans = BTreeMap::<u32, usize>::new();
    for resource in &columns.resource {
        let service = columns.resources.service[*resource as usize];
        *spans.entry(service).or_default() += 1;
    }
    let (mut names, mut sum) = (Vec::new(), 0);
    for (service, count) in spans {
        if sum + count <= columns.len() / 2 {
            sum += count;
            names.push(String::from_utf8_lossy(
                columns.resources.services.get(service),
            ));
        }
    }
    let selector = format!("{{ resource.service.name =~ \"{}\" }}", names.join("|"));
    (selector, per_span(sum as u64, columns.len()))
}

async fn store_blocks(
    world: &ReadPath,
    traces: &SpanColumns,
    tenant: &TenantId,
) -> anyhow::Result<Vec<Arc<BlockMeta>>> {
    for columns in split_by_start_time(traces) {
        let spec = BlockSpec::new(takt_kit::ids::new_block_id(&SystemClock), tenant.clone());
        let block = takt_block::write(&columns, &spec)?;
        world.catalogue().store().put_block(&block).await?;
    }
    let blocks = world.catalogue().refresh(tenant).await?.metas.clone();
    let bytes: u64 = blocks
        .iter()
        .map(|meta| meta.size + meta.takt.index_size)
        .sum();
    println!(
        "{} spans in {} blocks: {:.1} bytes a span",
        traces.len(),
        blocks.len(),
        per_span(bytes, traces.len())
    );
    Ok(blocks)
}

async fn measure_merge(
    world: &ReadPath,
    spans: usize,
    blocks: &[Arc<BlockMeta>],
) -> anyhow::Result<()> {
    let (begin, busy) = (Instant::now(), cpu_time()?);
    let job = TenantCompactor {
        view: None,
        catalogue: world.catalogue(),
        clock: &SystemClock,
        tenant: &blocks[0].tenant,
        sizes: takt_compact::Settings::default().size_limits(),
    };
    let merged = Box::pin(job.rewrite_striped(blocks, RewriteOptions::default(), None)).await?;
    let (time, busy) = (begin.elapsed(), cpu_time()? - busy);
    ensure!(merged.spans == spans as u64, "{merged:?}");
    println!(
        "merged in {:.0} ms, {:.2} M spans a second of a core: {:.1} bytes a span",
        ms(time),
        spans as f64 / busy.as_secs_f64() / 1e6,
        per_span(merged.bytes_written, spans)
    );
    Ok(())
}

/// Returns the CPU time of all threads of this process.
fn cpu_time() -> anyhow::Result<Duration> {
    let mut all = 0;
    for thread in std::fs::read_dir("/proc/self/task")? {
        let times = std::fs::read_to_string(thread?.path().join("schedstat"))?;
        all += times.split(' ').next().unwrap_or_default().parse::<u64>()?;
    }
    Ok(Duration::from_nanos(all))
}

fn per_span(bytes: u64, spans: usize) -> f64 {
    bytes as f64 / spans as f64
}

fn load_corpus(arguments: &Arguments, now: UnixNano) -> anyhow::Result<SpanColumns> {
    let corpus = Corpus::open(&arguments.corpus)?;
    let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
    let limits = DecodeLimits::UNLIMITED;
    for copy in 0..arguments.copies {
        let ends = now.minus(COPY * u32::try_from(arguments.copies - 1 - copy)?);
        let replay = ReplayOptions {
            shift: ends.0.wrapping_sub(corpus.newest_timestamp()).cast_signed(),
            salt: copy,
        };
        for index in 0..corpus.len() {
            decoder.append(&mut columns, &corpus.request(index, replay), &limits)?;
        }
    }
    Ok(reorder::cluster_by_trace(&columns))
}

/// Groups whole traces by start time into intervals of `CUT_EVERY` seconds.
fn split_by_start_time(columns: &SpanColumns) -> impl Iterator<Item = SpanColumns> {
    let mut cuts = BTreeMap::<u64, Vec<u32>>::new();
    for (trace, start) in (0..).zip(&columns.traces.start) {
        let seconds = start / 1_000_000_000;
        cuts.entry(seconds / CUT_EVERY).or_default().push(trace);
    }
    cuts.into_values()
        .map(|traces| reorder::select_traces(columns, &traces))
}

async fn time_queries(
    world: &ReadPath,
    tenant: &str,
    now: UnixNano,
) -> anyhow::Result<Vec<Duration>> {
    let (start, end) = (now.as_secs() - 3600, now.as_secs() + 1);
    let mut times = Vec::new();
    for query in QUERIES {
        let query = format!("{}&start={start}&end={end}", escape_url(query));
        // Runs only once, because the frontend caches results.
        let begin = Instant::now();
        let (status, answer) = world.get(tenant, &query).await?;
        ensure!(status == 200, "{query}: {answer}");
        times.push(begin.elapsed());
    }
    Ok(times)
}

/// Percent-encodes the TraceQL characters that are not valid in a URL.
fn escape_url(query: &str) -> String {
    let escape = |letter: char| match letter {
        '{' | '}' | '"' | '>' | '|' => format!("%{:02X}", u32::from(letter)),
        '&' => "&".to_owned(),
        other => other.to_string(),
    };
    query.replace("&&", "%26%26").chars().map(escape).collect()
}
