//! Bytes per column, and times to write, open, read and merge, over a corpus file:
//! frames of a little-endian `u32` length and an encoded `ExportTraceServiceRequest`, zstd-packed if named `.zst`.
//!
//! `cargo run --release --example measure -- CORPUS [COPIES]` writes the block's three files beside the corpus
//! only if `--keep DIR` follows. With COPIES the corpus is taken several times, under other trace ids.

#![expect(clippy::print_stdout, reason = "an example speaks to a person")]
#![expect(clippy::disallowed_methods, reason = "an example may look at a clock")]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use takt_block::{
    AttributeKeyCounts, BlockSpec, EncodedBlock, FetchedRanges, NativeBlock, RowSelector,
    StripedBlockWriter,
};
use takt_model::{BlockId, TenantId};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Column, Projection, SpanColumns, reorder};

/// The allocator of the binary: zstd's contexts are large, and what an allocator does with them shows.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Times are the best of so many runs.
const RUNS: usize = 7;

fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let path = args.next().context("name a corpus file")?;
    let copies: u8 = args.next().map_or(Ok(1), |text| text.parse())?;
    let keep = args.next();
    let columns = load(&path, copies)?;
    let spans = columns.len();
    let spec = BlockSpec::new(
        BlockId(uuid::Uuid::nil()),
        TenantId::for_single_tenant_mode(),
    );
    let (time, block) = best(|| takt_block::write(&columns, &spec));
    let block = block?;
    println!(
        "{spans} spans, {} traces, {} row groups",
        block.meta.traces, block.meta.groups
    );
    table(&block, spans)?;
    println!(
        "write    {time:>12.3?}  {:.3} us/span",
        micros(time) / float(spans)
    );
    reads(&stripe(&columns, &spec)?)?;
    memory(&columns)?;
    merge(&columns)?;
    if let Some(directory) = keep {
        std::fs::write(format!("{directory}/data.parquet"), &block.data)?;
        std::fs::write(format!("{directory}/index"), &block.index)?;
        std::fs::write(format!("{directory}/meta.json"), block.meta.to_json())?;
    }
    Ok(())
}

fn load(path: &str, copies: u8) -> Result<SpanColumns> {
    let file = std::fs::read(path)?;
    let raw = match path.ends_with(".zst") {
        true => zstd::decode_all(&*file)?,
        false => file,
    };
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    let mut rest = raw.as_slice();
    while let Some((length, tail)) = rest.split_first_chunk::<4>() {
        let length = u32::from_le_bytes(*length) as usize;
        let (frame, tail) = tail.split_at_checked(length).context("a frame is cut")?;
        decoder.append(&mut columns, frame, &limits)?;
        rest = tail;
    }
    match copies {
        0 | 1 => Ok(columns),
        _ => repeat(&raw, copies),
    }
}

/// How long a corpus is, in nanoseconds.
const COPY: u64 = 660_000_000_000;

/// The corpus several times: each copy with other ids and behind the one before.
fn repeat(raw: &[u8], copies: u8) -> Result<SpanColumns> {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for copy in 0..copies {
        let mut rest = raw;
        while let Some((length, tail)) = rest.split_first_chunk::<4>() {
            let length = u32::from_le_bytes(*length) as usize;
            let (frame, tail) = tail.split_at_checked(length).context("a frame is cut")?;
            let mut request = opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest::default();
            prost::Message::merge(&mut request, frame)?;
            for span in request
                .resource_spans
                .iter_mut()
                .flat_map(|resource| &mut resource.scope_spans)
                .flat_map(|scope| &mut scope.spans)
            {
                span.trace_id.iter_mut().for_each(|byte| *byte ^= copy);
                span.span_id.iter_mut().for_each(|byte| *byte ^= copy);
                span.parent_span_id
                    .iter_mut()
                    .for_each(|byte| *byte ^= copy);
                span.start_time_unix_nano += u64::from(copy) * COPY;
                span.end_time_unix_nano += u64::from(copy) * COPY;
            }
            let frame = prost::Message::encode_to_vec(&request);
            decoder.append(&mut columns, &frame, &limits)?;
            rest = tail;
        }
    }
    Ok(columns)
}

fn table(block: &EncodedBlock, spans: usize) -> Result<()> {
    let footer =
        parquet::file::metadata::ParquetMetaDataReader::new().parse_and_finish(&block.data)?;
    let mut columns = BTreeMap::<String, (i64, i64, String)>::new();
    for group in footer.row_groups() {
        for column in group.columns() {
            let entry = columns.entry(column.column_path().string()).or_default();
            entry.0 += column.compressed_size();
            entry.1 += column.uncompressed_size();
            entry.2 = format!("{:?}", column.encodings().collect::<Vec<_>>());
        }
    }
    let mut rows: Vec<_> = columns.into_iter().collect();
    rows.sort_by_key(|(_, (stored, ..))| std::cmp::Reverse(*stored));
    for (name, (stored, raw, encodings)) in &rows {
        println!(
            "{:>8.3} B/span {:>9.3} raw  {name}  {encodings}",
            float(*stored) / float(spans),
            float(*raw) / float(spans)
        );
    }
    let (data, index) = (block.data.len(), block.index.len());
    println!(
        "data {:.3} + index {:.3} = {:.3} B/span; footer {:.3}; {} columns",
        float(data) / float(spans),
        float(index) / float(spans),
        float(data + index) / float(spans),
        float(block.meta.footer_size) / float(spans),
        rows.len()
    );
    Ok(())
}

fn reads(block: &EncodedBlock) -> Result<()> {
    let tail = block.meta.parquet_metadata_range();
    let footer = block.data.slice(usize::try_from(tail.start)?..);
    let (time, opened) = best(|| NativeBlock::parse(block.meta.clone(), &block.index, &footer));
    let opened = opened?;
    let per_spans = float(block.meta.takt.spans) / 100_000.0;
    println!(
        "open     {time:>12.3?}  {:.3} ms/100k spans",
        micros(time) / 1000.0 / per_spans
    );

    let middle = opened.locate(u32::try_from(opened.trace_ids().len() / 2)?);
    let rows = RowSelector::Ranges(vec![middle.rows.clone()]);
    let ranges = opened.byte_ranges(middle.group, &Projection::All, &rows)?;
    let fetched = fetch(&block.data, &ranges)?;
    let (time, one) = best(|| opened.decode(middle.group, &Projection::All, &rows, &fetched));
    println!(
        "point    {time:>12.3?}  {} spans, all columns, {} ranges, {} bytes",
        one?.len(),
        ranges.len(),
        ranges
            .iter()
            .map(|range| range.end - range.start)
            .sum::<u64>()
    );
    for projection in [
        Projection::only([
            Column::Name,
            Column::Attr("http.response.status_code".to_owned()),
        ]),
        Projection::only([Column::Resource, Column::Duration]),
        Projection::only([Column::Start, Column::Duration]),
        Projection::only([]),
        Projection::All,
    ] {
        let ranges = opened.byte_ranges(0, &projection, &RowSelector::All)?;
        let fetched = fetch(&block.data, &ranges)?;
        let (time, columns) = best(|| opened.decode(0, &projection, &RowSelector::All, &fetched));
        let rows = columns?.len();
        println!("group    {time:>12.3?}  {rows} rows of {projection:?}");
    }
    Ok(())
}

/// What small blocks take in memory while they are open. Many, since the allocator has memory left of what was before.
fn memory(columns: &SpanColumns) -> Result<()> {
    const BLOCKS: usize = 51;
    const TRACES: u32 = 10;
    const TIMES: usize = 40;
    let spec = BlockSpec::new(
        BlockId(uuid::Uuid::nil()),
        TenantId::for_single_tenant_mode(),
    );
    let blocks = (0..).step_by(TRACES as usize).take(BLOCKS).map(|first| {
        let traces: Vec<u32> = (first..first + TRACES).collect();
        stripe(&reorder::select_traces(columns, &traces), &spec)
    });
    let blocks: Vec<EncodedBlock> = blocks.collect::<Result<_, _>>()?;
    let before = resident()?;
    let opened: Vec<NativeBlock> = (0..TIMES)
        .flat_map(|_| blocks.iter().map(open))
        .collect::<Result<_>>()?;
    let held = resident()? - before;
    let counted: usize = opened.iter().map(NativeBlock::memory).sum();
    let stored = blocks
        .iter()
        .map(|block| block.data.len() + block.index.len());
    let spans: u64 = blocks.iter().map(|block| block.meta.takt.spans).sum();
    println!(
        "{BLOCKS} blocks of {} spans each, {:.0} KB stored: open they take {:.0} KB, counted as {:.0} KB",
        spans / BLOCKS as u64,
        float(stored.sum::<usize>()) / 1024.0,
        float(held / TIMES) / 1024.0,
        float(counted / TIMES) / 1024.0,
    );
    Ok(())
}

/// Bytes of memory that this process has.
fn resident() -> Result<usize> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.context("no VmRSS")?.trim().trim_end_matches(" kB");
    Ok(1024 * kilobytes.parse::<usize>()?)
}

/// Encodes all spans as one stripe, which is what a reader opens.
fn stripe(columns: &SpanColumns, spec: &BlockSpec) -> Result<EncodedBlock, takt_block::Error> {
    let mut keys = AttributeKeyCounts::default();
    keys.add_spans(columns);
    StripedBlockWriter::new(spec.clone(), &keys).encode_stripe(columns, None)
}

fn open(block: &EncodedBlock) -> Result<NativeBlock> {
    let tail = usize::try_from(block.meta.parquet_metadata_range().start)?;
    let footer = block.data.slice(tail..);
    Ok(NativeBlock::parse(
        block.meta.clone(),
        &block.index,
        &footer,
    )?)
}

/// What it takes to merge the blocks of each half minute, in processor time.
fn merge(columns: &SpanColumns) -> Result<()> {
    let mut cuts = BTreeMap::<u64, Vec<u32>>::new();
    for (trace, start) in (0..).zip(&columns.traces.start) {
        let cut = cuts.entry(start / 30_000_000_000).or_default();
        cut.push(trace);
    }
    let spec = BlockSpec::new(
        BlockId(uuid::Uuid::nil()),
        TenantId::for_single_tenant_mode(),
    );
    let blocks = cuts
        .values()
        .map(|traces| stripe(&reorder::select_traces(columns, traces), &spec));
    let blocks: Vec<EncodedBlock> = blocks.collect::<Result<_, _>>()?;
    let merged = BlockSpec {
        compaction_level: 1,
        ..spec
    };
    let mut best = [Duration::MAX; 3];
    let mut bytes = 0;
    for _ in 0..RUNS {
        let begin = processor_time()?;
        let parts: Vec<SpanColumns> = blocks.iter().map(spans).collect::<Result<_>>()?;
        let read = processor_time()?;
        let mut all = reorder::dedup_spans(reorder::join(&parts));
        drop(parts);
        reorder::dedup_resources_and_scopes(&mut all);
        let joined = processor_time()?;
        let block = takt_block::write(&all, &merged)?;
        let written = processor_time()?;
        bytes = block.data.len() + block.index.len();
        for (best, time) in best
            .iter_mut()
            .zip([read - begin, joined - read, written - joined])
        {
            *best = time.min(*best);
        }
    }
    let [read, join, write] = best;
    println!(
        "merge    {:>12.3?}  {} blocks into one of {:.3} B/span: {:.2} M spans a second of a core; read {read:.1?}, join {join:.1?}, write {write:.1?}",
        read + join + write,
        blocks.len(),
        float(bytes) / float(columns.len()),
        float(columns.len()) / micros(read + join + write),
    );
    Ok(())
}

/// All of a block.
fn spans(block: &EncodedBlock) -> Result<SpanColumns> {
    let opened = open(block)?;
    let mut all = SpanColumns::default();
    for group in 0..opened.group_count() {
        let ranges = opened.byte_ranges(group, &Projection::All, &RowSelector::All)?;
        let fetched = fetch(&block.data, &ranges)?;
        let part = opened.decode(group, &Projection::All, &RowSelector::All, &fetched)?;
        match group {
            0 => all = part,
            _ => reorder::append(&mut all, &part),
        }
    }
    Ok(all)
}

/// What this thread has computed.
fn processor_time() -> Result<Duration> {
    // The kernel counts when it looks.
    std::thread::yield_now();
    let times = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    let time = times.split(' ').next().context("a time")?;
    Ok(Duration::from_nanos(time.parse()?))
}

fn fetch(data: &Bytes, ranges: &[std::ops::Range<u64>]) -> Result<FetchedRanges> {
    let slices = ranges
        .iter()
        .map(|range| Ok(data.slice(usize::try_from(range.start)?..usize::try_from(range.end)?)))
        .collect::<Result<Vec<_>>>()?;
    Ok(FetchedRanges::new(ranges, slices))
}

fn best<T>(mut run: impl FnMut() -> T) -> (Duration, T) {
    let mut timed = || {
        let start = Instant::now();
        let result = run();
        (start.elapsed(), result)
    };
    let mut best = timed();
    for _ in 1..RUNS {
        let next = timed();
        if next.0 < best.0 {
            best = next;
        }
    }
    best
}

fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

#[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^52")]
fn float(number: impl TryInto<u64>) -> f64 {
    number.try_into().unwrap_or_default() as f64
}
