//! Generates overlapping traces that take two or seven seconds to arrive, and checks the sampling outcome of each.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::Value;
use takt_model::TraceId;
use takt_policy::shards::{partition_for_virtual_shard, virtual_shard_of_trace};
use takt_sampling::trace_randomness;
use takt_test_spans::{SpanExt as _, WithAttributes as _, attribute, span, span_id};
use takt_testkit::{Client, Server, eventually};
use tokio::time::sleep;

use super::backlog::KafkaBacklog;
use super::{SOON, bursts};
use crate::random::Random;
use crate::server::writer::encode_request;

pub(super) const POLICIES: [(&str, &str); 4] = [
    bursts::POLICY,
    ("errors", "{status_code: {status_codes: [ERROR]}}"),
    ("quarter", "{probabilistic: {share: 25%}}"),
    ("first", "{and: {policies: [{numeric_attribute: {key: kind, min_value: 1}},
        {diversity: {fingerprint: ATTRIBUTES, attributes: [kind], per_window: 1, window_ns: 2678400000000000}}]}}"),
];
/// Each tick sends one request and starts `TRACES` traces. A trace has `SPANS` spans, sent `APART` ticks apart.
const TICK: Duration = Duration::from_millis(250);
const TRACES: u64 = 10;
const SPANS: u64 = 3;
const APART: u64 = 4;
/// Delay of a late root span in ticks, which exceeds the decision wait. A trace with a late root is called a job.
const JOB: u64 = 28;
/// Maximum number of traces that searches may miss. Those are looked up by ID.
const MAX_WAITING: u64 = 400;
/// Seconds since the Unix epoch.
pub(super) const START: u64 = 1_700_000_000;
/// Number of consecutive traces that share a `kind` attribute.
const OF_A_KIND: u64 = 300;
/// Number of ticks between bursts. Bursts end when traces no longer get a kind.
const BURST_EVERY: u64 = 8;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// Requests that were acknowledged.
    ticks: Cell<u64>,
    /// Traces from this number on are not sent.
    end: Cell<Option<u64>>,
    /// The ring's partitions. Each is sampled separately and keeps the first trace of each kind.
    partitions: Vec<u32>,
    with_kind: Cell<u64>,
    bursts: Cell<u64>,
}

pub(super) fn trace_id(number: u64) -> TraceId {
    TraceId((u128::from(number + 1) << 64 | u128::from(Random::new(number).next())).to_be_bytes())
}

/// Returns whether a trace is sent without span IDs, so that the server rejects it.
fn is_rejected(number: u64) -> bool {
    number % 50 == 49
}

/// Returns whether a trace's root arrives late. Such a trace may wait longer than later ones.
fn has_late_root(number: u64) -> bool {
    [4, 7].contains(&(number % TRACES))
}

/// Returns the number of ticks between a trace's start and the sending of a span.
fn send_delay(number: u64, span: u64) -> u64 {
    if span == 0 && has_late_root(number) {
        JOB
    } else {
        span * APART
    }
}

/// The span that fails, in every other trace.
fn error_span(number: u64) -> Option<u64> {
    number.is_multiple_of(2).then_some(number % SPANS)
}

/// Returns whether the error policy or the 25 % policy keeps a trace.
fn is_kept_by_policy(number: u64) -> bool {
    error_span(number).is_some() || is_in_sampled_quarter(trace_id(number))
}

pub(crate) fn is_in_sampled_quarter(id: TraceId) -> bool {
    trace_randomness(id, [""]) >= 0xc0 << 48
}

impl Traffic {
    pub(super) fn new(partitions: u32) -> Self {
        Self {
            partitions: (0..partitions).collect(),
            with_kind: u64::MAX.into(),
            ..Self::default()
        }
    }

    /// Stops giving traces a kind, because the first trace of a partition is unpredictable while the ring changes.
    pub(super) async fn stop_assigning_kinds(&self) {
        self.with_kind.set((self.ticks.get() + 1) * TRACES);
        while self.completed_traces() < self.with_kind.get() {
            sleep(TICK).await;
        }
    }

    /// Returns a trace's `kind` attribute. Traces with late roots have the even kinds. They can overtake each other, so
    /// any of them may count as the first. They therefore get a kind only if no other policy keeps them, and exactly
    /// one of each kind must be kept.
    fn kind(&self, number: u64) -> Option<u64> {
        let is_job = has_late_root(number);
        (number < self.with_kind.get() && !(is_job && is_kept_by_policy(number)))
            .then(|| 1 + 2 * (number / OF_A_KIND) + u64::from(is_job))
    }

    /// Returns a lower bound on the number of traces with at least one span sent.
    fn started_traces(&self) -> u64 {
        self.ticks.get().saturating_sub(APART) * TRACES
    }

    /// Returns the number of traces whose spans have all been sent.
    fn completed_traces(&self) -> u64 {
        self.ticks.get().saturating_sub(JOB) * TRACES
    }

    /// Returns the span at `index` of the trace `number`.
    fn work_span(&self, number: u64, index: u64) -> Span {
        let root = number * SPANS + 1;
        let id = if is_rejected(number) {
            Vec::new()
        } else {
            span_id(root + index)
        };
        let start = (START + 1) * 1_000_000_000 + number * 1_000_000;
        let span = span(trace_id(number).0, id)
            .child_of(if index == 0 { 0 } else { root })
            .named("work")
            .between(start, start + 1000)
            .with_attributes(self.kind(number).map(|kind| attribute("kind", kind)));
        if error_span(number) == Some(index) {
            span.failed("")
        } else {
            span
        }
    }

    /// Sends traces while `faults` runs, then compares the stored traces with the expected outcomes.
    pub(super) async fn send_during(
        &self,
        gateway: &Server,
        faults: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let faults = async {
            faults.await?;
            self.end.set(Some((self.ticks.get() + 1) * TRACES));
            Ok(())
        };
        futures::try_join!(self.send(gateway), faults)?;
        let client = gateway.client();
        println!("{}", eventually(SOON, || self.check(&client)).await?);
        Ok(())
    }

    async fn send(&self, gateway: &Server) -> anyhow::Result<()> {
        let sender = gateway.sender().await?;
        while self
            .end
            .get()
            .is_none_or(|end| self.completed_traces() < end)
        {
            let tick = self.ticks.get();
            let until = self.end.get().unwrap_or(u64::MAX).min((tick + 1) * TRACES);
            let numbers = tick.saturating_sub(JOB) * TRACES..until;
            let spans = numbers.flat_map(|number| (0..SPANS).map(move |span| (number, span)));
            let spans =
                spans.filter(|(number, span)| number / TRACES + send_delay(*number, *span) == tick);
            let spans = spans.map(|(number, span)| self.work_span(number, span));
            let mut spans: Vec<_> = spans.collect();
            if tick.is_multiple_of(BURST_EVERY) && tick * TRACES < self.with_kind.get() {
                spans.extend(bursts::burst_spans(
                    self.bursts.replace(tick / BURST_EVERY + 1),
                ));
            }
            let request = encode_request(spans);
            eventually(SOON, || async {
                Ok(sender.clone().send(request.clone()).await?)
            })
            .await?;
            self.ticks.set(tick + 1);
            sleep(TICK).await;
        }
        Ok(())
    }

    /// Checks that every trace sent so far has an outcome, and returns a summary.
    pub(super) async fn count_outcomes(&self, client: &Client) -> anyhow::Result<String> {
        sleep(TICK).await;
        let sent = self.started_traces();
        let (kept, dropped) = (
            find_span_counts(client, "work", false).await?,
            find_span_counts(client, "work", true).await?,
        );
        let found = (kept.len() + dropped.len()) as u64;
        ensure!(
            found + sent / 50 + MAX_WAITING > sent,
            "{found} of {sent} traces are found"
        );
        tally_outcomes(client, sent, |id| match id {
            _ if kept.contains_key(id) => Some("kept"),
            _ => dropped.contains_key(id).then_some("dropped"),
        })
        .await
    }

    /// Counts outcomes while no sampler runs. The server must report the missing samplers, so waiting traces are read
    /// from Kafka.
    pub(super) async fn count_with_backlog(
        &self,
        client: &Client,
        dropped: &BTreeMap<TraceId, u64>,
        unread: &mut KafkaBacklog,
    ) -> anyhow::Result<String> {
        let sent = self.started_traces();
        let last = explain(client, sent).await?;
        ensure!(
            last["missing"].is_array(),
            "nothing says that no sampler runs: {last}"
        );
        tokio::time::timeout(SOON, unread.read()).await??;
        let kept = find_span_counts(client, "work", false).await?;
        tally_outcomes(client, sent, |id| match id {
            _ if kept.contains_key(id) => Some("kept"),
            _ if dropped.contains_key(id) => Some("dropped"),
            _ => unread.traces.contains(id).then_some("waiting"),
        })
        .await
    }

    async fn check(&self, client: &Client) -> anyhow::Result<String> {
        sleep(4 * TICK).await;
        let (kept, dropped) = (
            find_span_counts(client, "work", false).await?,
            find_span_counts(client, "work", true).await?,
        );
        let (mut examples, mut firsts, mut mended, mut revived) = (BTreeMap::new(), 0, 0, 0);
        for number in (0..self.completed_traces()).filter(|number| !is_rejected(*number)) {
            let id = trace_id(number);
            let spans = [&kept, &dropped].map(|place| place.get(&id).copied().unwrap_or(0));
            let is_first = self.kind(number).is_some_and(|kind| {
                let home =
                    partition_for_virtual_shard(virtual_shard_of_trace(&id), &self.partitions);
                let has_example = examples.entry((kind, home)).or_insert(false);
                let is_first = !*has_example && (!has_late_root(number) || spans[0] > 0);
                *has_example |= is_first;
                is_first
            });
            let is_right = match is_first || is_kept_by_policy(number) {
                true => spans[0] == SPANS,
                false => spans == [0, SPANS],
            };
            ensure!(
                is_right,
                "of trace {id}, {spans:?} spans are kept and dropped; the first of its kind: {is_first}"
            );
            firsts += u64::from(is_first && !is_kept_by_policy(number));
            if !spans.contains(&0) {
                // While partitions stay as they are, no fault splits a trace; one that is revived has a span that came late.
                let told = explain(client, number).await?;
                let is_revived = told["trace"]["lateSpans"].as_u64() > Some(0);
                ensure!(
                    is_revived || number >= self.with_kind.get(),
                    "a trace was judged in two parts: {told}"
                );
                mended += 1;
                revived += u64::from(is_revived);
            }
        }
        if let Some(((kind, home), _)) = examples.iter().find(|(_, has_example)| !**has_example) {
            bail!("partition {home:?} has kept no job of kind {kind}");
        }
        let (counted, spans) = (count_spans(client, false).await?, SPANS * kept.len() as u64);
        ensure!(
            counted.total_cmp(&(spans as f64)).is_eq(),
            "{spans} spans count as {counted}"
        );
        let weighed = count_spans(client, true).await?
            / (SPANS * (self.completed_traces() - self.completed_traces() / 50)) as f64;
        ensure!(
            (0.88..1.12).contains(&weighed),
            "weighed, spans count as {weighed} of those that came"
        );
        ensure!(
            mended > 0,
            "no trace was judged in two parts, so this has shown too little"
        );
        let (bursts, alone) = (
            self.bursts.get(),
            bursts::check(client, self.bursts.get(), &self.partitions).await?,
        );
        Ok(format!(
            "{} of {} traces are kept, as without faults, each whole: {firsts} as the first of their kind, {mended} after a part was dropped, {revived} of those for a late span; weighed, spans count as {weighed:.3} of those that came; of {bursts} bursts a budget has kept {alone} traces, the same as without faults",
            kept.len(),
            self.completed_traces()
        ))
    }
}

/// Counts the outcomes of the first `sent` traces. Looks up those that `known` lacks in the decision index.
async fn tally_outcomes(
    client: &Client,
    sent: u64,
    known: impl Fn(&TraceId) -> Option<&'static str>,
) -> anyhow::Result<String> {
    let (mut sums, mut others) = (BTreeMap::<String, u64>::new(), Vec::new());
    for number in 0..sent {
        match known(&trace_id(number)) {
            Some(outcome) => *sums.entry(outcome.to_owned()).or_default() += 1,
            None => others.push(number),
        }
    }
    for numbers in others.chunks(100) {
        let ids: Vec<_> = numbers.iter().map(|it| trace_id(*it).to_string()).collect();
        let told = client
            .get(&format!("/api/sampling/decisions?ids={}", ids.join(",")))
            .await?
            .json()?;
        for (at, number) in numbers.iter().enumerate() {
            let outcome = told["traces"][at]["outcome"].as_str().unwrap_or("unknown");
            ensure!(
                outcome != "unknown" && is_rejected(*number) == (outcome == "refused"),
                "trace {} is {outcome}",
                ids[at]
            );
            *sums.entry(outcome.to_owned()).or_default() += 1;
        }
    }
    let refused = sums.get("refused").copied().unwrap_or(0);
    ensure!(
        refused == sent / 50,
        "{refused} of {sent} traces are refused"
    );
    Ok(format!("{sent} traces are {sums:?}"))
}

async fn count_spans(client: &Client, weighed: bool) -> anyhow::Result<f64> {
    let query = format!("{{ name = \"work\" }} | count_over_time() with (extrapolate={weighed})");
    let (start, end) = (START.to_string(), (START + 3600).to_string());
    let asked = [("q", &*query), ("start", &start), ("end", &end)];
    let count = client
        .get_with("/api/metrics/query", &asked)
        .await?
        .json()?;
    count["series"][0]["value"].as_f64().context("a count")
}

async fn explain(client: &Client, number: u64) -> anyhow::Result<Value> {
    client
        .get(&format!("/api/sampling/explain/{}", trace_id(number)))
        .await?
        .json()
}

/// Returns the span count of each kept (or `dropped`) trace that has a span called `name`.
pub(super) async fn find_span_counts(
    client: &Client,
    name: &str,
    dropped: bool,
) -> anyhow::Result<BTreeMap<TraceId, u64>> {
    let traces = client
        .search(
            &format!("{{ name = \"{name}\" }} with (dropped={dropped})"),
            1_000_000,
            1,
        )
        .await?;
    let traces = traces.iter().map(|trace| {
        let id = TraceId::parse(trace["traceID"].as_str().context("an id")?)?;
        Ok((
            id,
            trace["serviceStats"]["chaos"]["spanCount"]
                .as_u64()
                .context("a count")?,
        ))
    });
    traces.collect()
}
