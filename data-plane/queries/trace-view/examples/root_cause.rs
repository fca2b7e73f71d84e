//! Measures how often the latency comparison names the faulty service in the Nezha data set (Yu et al., FSE 2023).
//!
//! Run it with `make bench-root-cause NEZHA=DIR`. The arguments are a checkout of `IntelligentDDS/Nezha`, and the days to evaluate.
#![expect(clippy::print_stdout, reason = "the output is the result")]

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use serde::Deserialize;
use takt_model::{SpanId, TraceId};
use takt_trace::span_groups::mix_bits;
use takt_trace_view::slowdown::{LatencyVerdict, TraceLatencyProfile, compare};
use takt_trace_view::span_tree::{SpanTree, TimedSpan};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The rank of the faulty service by each of the [`METHODS`].
type Ranks = [Option<usize>; 3];

/// The other faults change return values or throw exceptions.
const LATENCY_FAULTS: [&str; 3] = ["cpu_contention", "cpu_consumed", "network_delay"];
/// The data set has this many one-minute files for each fault, starting with the minute of the injection.
const MINUTES_PER_FAULT: u64 = 3;
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;
const RANDOM_SPLITS: u64 = 100;
const TIME_SPLITS: usize = 20;
/// The targets in percent: ranked first, among the first three, and unchanged without a fault.
const TARGETS: [usize; 3] = [80, 92, 95];
const METHODS: [&str; 3] = [
    "Takt",
    "Increase of p90 self time",
    "Ratio of p90 self time",
];

#[derive(Deserialize)]
struct Fault {
    /// `YYYY-MM-DD HH:MM:SS` in UTC. The list's Unix timestamps are not always right.
    inject_time: String,
    inject_pod: String,
    inject_type: String,
}

#[derive(Default)]
struct Recording {
    /// Ordered by start.
    profiles: Vec<TraceLatencyProfile>,
    /// The self times of each service's spans.
    self_times: BTreeMap<String, Vec<u64>>,
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((root, days @ [_, ..])) = arguments.split_first() else {
        return Err("usage: root_cause NEZHA_DIRECTORY DAY...".into());
    };
    let (mut ranks, mut quiet) = (Vec::<Ranks>::new(), Vec::new());
    for day in days {
        let mut baseline = read(&baseline_files(Path::new(root), day)?, 0)?;
        let directory = Path::new(root).join("rca_data").join(day);
        let list = read_file(&directory.join(format!("{day}-fault_list.json")))?;
        let by_hour: BTreeMap<String, Vec<Fault>> = serde_json::from_str(&list)?;
        for fault in by_hour.values().flatten() {
            if LATENCY_FAULTS.contains(&fault.inject_type.as_str()) {
                ranks.extend(evaluate(fault, &directory, &baseline)?);
            }
        }
        quiet.push((day, split_fault_free(&mut baseline.profiles)));
    }

    println!("\n| Method | Ranked first | Among the first three |\n|---|--:|--:|");
    let within = |method: usize, limit: usize| {
        let ranks = ranks.iter().map(|ranks| ranks[method]);
        rate(ranks.map(|rank| rank.is_some_and(|rank| rank <= limit)))
    };
    for (method, name) in METHODS.iter().enumerate() {
        let (first, three) = (within(method, 1), within(method, 3));
        println!("| {name} | {first} | {three} |");
    }
    println!("\n| Baseline of | Unchanged, random halves | Unchanged, halves by time |");
    println!("|---|--:|--:|");
    let [first, three, unchanged] = TARGETS;
    let mut is_met = within(0, 1).reaches(first) && within(0, 3).reaches(three);
    for (day, [random, by_time]) in quiet {
        is_met &= random.reaches(unchanged) && by_time.reaches(unchanged);
        println!("| {day} | {random} | {by_time} |");
    }
    if !is_met {
        return Err(format!("a target is missed: {first}% first, {three}% among the first three, {unchanged}% unchanged").into());
    }
    Ok(())
}

/// Returns the fault-free files of a day. If it has none, returns those of another day of that month, which has the same application.
fn baseline_files(root: &Path, day: &str) -> Result<Vec<PathBuf>> {
    let list = |directory: PathBuf| -> Vec<PathBuf> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
        paths.sort();
        paths
    };
    let month = day.rsplit_once('-').map_or(day, |(month, _)| month);
    let mut days = list(root.join("construct_data"));
    days.retain(|path| {
        (path.file_name()).is_some_and(|it| it.to_string_lossy().starts_with(month))
    });
    days.sort_by_key(|path| !path.ends_with(day));
    let mut files = days.into_iter().map(|path| list(path.join("trace")));
    let files = (files.find(|files| !files.is_empty()))
        .ok_or_else(|| format!("`{}` has no construct_data for {day}", root.display()))?;
    println!("{day}: the baseline is {files:?}");
    Ok(files)
}

/// Prints the result for one fault. Returns `None` if the fault has no traces.
fn evaluate(fault: &Fault, directory: &Path, baseline: &Recording) -> Result<Option<Ranks>> {
    let mut second = 0;
    for part in fault
        .inject_time
        .rsplit(' ')
        .take(1)
        .flat_map(|it| it.split(':'))
    {
        second = second * 60 + part.parse::<u64>()?;
    }
    let files = (0..MINUTES_PER_FAULT).map(|later| {
        let (hour, minute) = ((second / 60 + later) / 60, (second / 60 + later) % 60);
        directory.join(format!("trace/{hour:02}_{minute:02}_trace.csv"))
    });
    let files: Vec<PathBuf> = files.filter(|file| file.exists()).collect();
    let current = read(&files, second)?;
    let faulty = service(&fault.inject_pod);
    print!("{} {} in {faulty}: ", fault.inject_time, fault.inject_type);
    if current.profiles.is_empty() {
        println!("skipped, because there are no traces");
        return Ok(None);
    }
    let comparison = compare(&baseline.profiles, &current.profiles);
    let rankings = [
        comparison.causes.iter().map(|it| it.service.name).collect(),
        rank_by_p90(baseline, &current, |before, now| now - before),
        rank_by_p90(baseline, &current, |before, now| now / before.max(1.0)),
    ];
    let ranks = rankings.map(|services| Some(1 + services.iter().position(|it| *it == faulty)?));
    let causes = comparison.causes.iter().take(3);
    let causes = causes.map(|it| format!("{} +{:.1} ms", it.service.name, it.added_nanos / 1e6));
    println!(
        "{} traces, {:?}, rank {} ({})",
        current.profiles.len(),
        comparison.verdict,
        ranks[0].map_or_else(|| "none".to_owned(), |rank| rank.to_string()),
        causes.collect::<Vec<_>>().join(", "),
    );
    Ok(Some(ranks))
}

fn rank_by_p90<'a>(
    baseline: &Recording,
    current: &'a Recording,
    score: fn(f64, f64) -> f64,
) -> Vec<&'a str> {
    let p90 = |sorted: &[u64]| sorted[sorted.len() * 9 / 10] as f64;
    let scores = current.self_times.iter().filter_map(|(service, now)| {
        let before = baseline.self_times.get(service)?;
        Some((score(p90(before), p90(now)), service.as_str()))
    });
    let mut scores: Vec<_> = scores.collect();
    scores.sort_by(|a, b| b.0.total_cmp(&a.0));
    scores.into_iter().map(|(_, service)| service).collect()
}

/// Compares halves of fault-free traces, and returns how often nothing has changed: for random halves, and for halves by time.
fn split_fault_free(traces: &mut [TraceLatencyProfile]) -> [Rate; 2] {
    let is_unchanged = |traces: &[TraceLatencyProfile]| {
        let (baseline, current) = traces.split_at(traces.len() / 2);
        compare(baseline, current).verdict == LatencyVerdict::Unchanged
    };
    let by_time = rate((0..TIME_SPLITS).map(|_| {
        traces.rotate_left(traces.len() / TIME_SPLITS);
        is_unchanged(traces)
    }));
    let random = rate((0..RANDOM_SPLITS).map(|trial| {
        for last in 1..traces.len() {
            let other = mix_bits((trial << 32) + last as u64) % (last as u64 + 1);
            traces.swap(last, usize::try_from(other).unwrap_or(last));
        }
        is_unchanged(traces)
    }));
    [random, by_time]
}

struct Rate {
    hits: usize,
    all: usize,
}

impl Rate {
    fn reaches(&self, percent: usize) -> bool {
        self.all > 0 && 100 * self.hits >= percent * self.all
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hits, all } = *self;
        write!(
            f,
            "{hits} of {all} ({:.0}%)",
            100.0 * hits as f64 / all as f64
        )
    }
}

fn rate(outcomes: impl Iterator<Item = bool>) -> Rate {
    let outcomes: Vec<bool> = outcomes.collect();
    let (hits, all) = (outcomes.iter().filter(|it| **it).count(), outcomes.len());
    Rate { hits, all }
}

/// Reads the traces that start at or after a second of the day.
fn read(files: &[PathBuf], from_second: u64) -> Result<Recording> {
    let texts: Vec<String> = (files.iter().map(|file| read_file(file))).collect::<Result<_>>()?;
    let mut traces = BTreeMap::<TraceId, BTreeMap<SpanId, TimedSpan<'_>>>::new();
    for line in texts.iter().flat_map(|text| text.lines().skip(1)) {
        let (trace, span) = parse(line).map_err(|error| format!("{error} in `{line}`"))?;
        // Some traces are in two files.
        traces.entry(trace).or_default().insert(span.id, span);
    }
    let traces = traces.into_iter().filter_map(|(id, spans)| {
        let start = spans.values().map(|span| span.start).min()?;
        let is_wanted = start / 1_000_000_000 % SECONDS_PER_DAY >= from_second;
        is_wanted.then(|| ((start, id), Vec::from_iter(spans.into_values())))
    });
    let mut recording = Recording::default();
    for ((_, id), spans) in traces.collect::<BTreeMap<_, _>>() {
        let tree = SpanTree::new(spans.clone());
        for (index, span) in spans.iter().enumerate() {
            let times = recording.self_times.entry(span.service.to_owned());
            times.or_default().push(tree.self_time(index));
        }
        recording
            .profiles
            .extend(TraceLatencyProfile::new(id, 1.0, spans));
    }
    for times in recording.self_times.values_mut() {
        times.sort_unstable();
    }
    Ok(recording)
}

fn read_file(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path);
    Ok(text.map_err(|error| format!("cannot read `{}`: {error}", path.display()))?)
}

/// Parses `TraceID,SpanID,ParentID,PodName,OperationName,StartTimeUnixNano,EndTimeUnixNano,Duration`. Names may contain commas.
fn parse(line: &str) -> Result<(TraceId, TimedSpan<'_>)> {
    let [trace, id, parent, pod, rest] = line.splitn(5, ',').collect::<Vec<_>>()[..] else {
        return Err("too few columns".into());
    };
    let [_, end, start, name] = rest.rsplitn(4, ',').collect::<Vec<_>>()[..] else {
        return Err("too few columns".into());
    };
    let span_id = |hex: &str| u64::from_str_radix(hex, 16).map(|id| SpanId(id.to_be_bytes()));
    let span = TimedSpan {
        id: span_id(id)?,
        parent_id: span_id(if parent == "root" { "0" } else { parent })?,
        service: service(pod),
        name,
        start: start.parse()?,
        end: end.parse()?,
        ..TimedSpan::default()
    };
    Ok((TraceId::parse(trace)?, span))
}

/// Removes the two suffixes that Kubernetes adds to the name of a pod.
fn service(pod: &str) -> &str {
    pod.rsplitn(3, '-').last().unwrap_or(pod)
}
