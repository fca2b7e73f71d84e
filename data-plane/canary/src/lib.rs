//! Sends known traces through every path, reads them back in every way, and says what is not as it should be.
//!
//! It speaks OTLP and Tempo's API from outside, and needs to know no policy: whatever the server says that it decided must agree with what is
//! found and counted. Start reading at [`Canary::round`].

mod client;
mod metrics;
mod probe;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use takt_model::{UnixNano, named};
use takt_policy::trace_state;
use tokio::time::Instant;

pub use client::Client;
pub use metrics::Metrics;
pub use probe::Kind;
use probe::Probe;

/// How long to wait before asking again.
const PAUSE: Duration = Duration::from_millis(250);

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Check {
        /// All spans are acknowledged.
        Write => "write",
        /// The trace comes back by its id: every span once, as it was sent.
        TraceById => "trace_by_id",
        /// It is kept if and only if its randomness reaches the share that the server tells, and weighs the inverse.
        Decision => "decision",
        /// A search finds it if and only if it is kept.
        Search => "search",
        /// Metrics count its spans by their weight.
        Metrics => "metrics",
        /// Another tenant does not see it.
        Isolation => "isolation",
        /// The tenant's usage grows by the bytes that were sent.
        Metering => "metering",
    }
}

/// What came of one check of one trace.
#[derive(Debug, Clone)]
pub struct Finding {
    pub kind: Kind,
    pub trace: String,
    pub check: Check,
    /// How long after the trace was sent it passed, or why it did not.
    pub outcome: Result<Duration, String>,
}

#[derive(Debug)]
pub struct Canary {
    /// The same server and tenant over two connections.
    pub clients: [Client; 2],
    /// A tenant who must see nothing of it.
    pub stranger: Option<String>,
    /// The tenant's own name, if its usage is to be checked; nobody else may send in it then.
    pub metered: Option<String>,
    /// How long a check may take to pass.
    pub patience: Duration,
}

/// The findings about one trace.
struct Checks<'a> {
    probe: &'a Probe,
    began: Instant,
    patience: Duration,
    findings: Vec<Finding>,
}

impl Canary {
    /// Sends one trace of each kind and checks it. No two rounds may have the same `seed`.
    pub async fn round(&self, seed: u64, now: UnixNano) -> Vec<Finding> {
        let probes = Kind::ALL.iter().map(async |kind| {
            let probe = Probe::new(*kind, seed, now);
            let mut checks = self.checks(&probe);
            self.follow(&probe, &mut checks).await;
            checks.findings
        });
        let mut findings = join_all(probes).await.concat();
        if let Some(tenant) = &self.metered {
            // Alone, and one that is dropped: that is billed, too.
            let probe = Probe::new(Kind::Unlikely, !seed, now);
            let mut checks = self.checks(&probe);
            self.meter(tenant, &mut checks).await;
            findings.extend(checks.findings);
        }
        findings
    }

    fn checks<'a>(&self, probe: &'a Probe) -> Checks<'a> {
        Checks {
            probe,
            began: Instant::now(),
            patience: self.patience,
            findings: Vec::new(),
        }
    }

    async fn meter(&self, tenant: &str, checks: &mut Checks<'_>) -> Option<()> {
        let (client, request) = (&self.clients[0], probe::request(&checks.probe.spans));
        let sent = request.encoded_len() as u64;
        let before = match client.metered(tenant).await {
            Ok(before) => before,
            Err(why) => return checks.note(Check::Metering, Err(why)),
        };
        checks.note(Check::Write, client.send(request).await)?;
        let grown = || async {
            match client.metered(tenant).await?.saturating_sub(before) {
                grown if grown == sent => Ok(()),
                grown => Err(format!(
                    "the server metered {grown} bytes, but the canary sent {sent}"
                )),
            }
        };
        checks.until(Check::Metering, grown).await
    }

    /// Ends early where what follows would fail for the same reason.
    async fn follow(&self, probe: &Probe, checks: &mut Checks<'_>) -> Option<()> {
        let [client, second] = &self.clients;
        let (first, rest) = probe.parts();
        checks.note(Check::Write, client.send(probe::request(first)).await)?;
        if probe.kind == Kind::Late {
            checks
                .until(Check::TraceById, || async {
                    probe::same(first, &client.spans(probe).await?)
                })
                .await?;
        }
        if !rest.is_empty() {
            checks.began = Instant::now();
            checks.note(Check::Write, second.send(probe::request(rest)).await)?;
        }
        let whole = || async {
            let found = client.spans(probe).await?;
            probe::same(&probe.spans, &found).map(|()| found)
        };
        let found = checks.until(Check::TraceById, whole).await?;
        let states: BTreeSet<_> = found
            .iter()
            .map(|span| trace_state::threshold(&span.trace_state))
            .collect();
        let shares: Vec<_> = states
            .iter()
            .map(|threshold| threshold.map(|it| it.share()))
            .collect();
        let weight = match client.decision(probe).await.transpose() {
            Some(told) => checks.note(
                Check::Decision,
                told.and_then(|told| told.weight(probe, &shares)),
            )?,
            None => 1.0,
        };
        let search = || async {
            match (client.is_found(probe).await?, weight > 0.0) {
                (false, true) => Err("search did not find the trace".to_owned()),
                (true, false) => {
                    Err("search found the trace, although sampling dropped it".to_owned())
                }
                _ => Ok(()),
            }
        };
        checks.until(Check::Search, search).await;
        let count = || async {
            let (counted, expected) = (client.count(probe).await?, weight * found.len() as f64);
            let is_right = (counted - expected).abs() <= expected * 1e-4;
            is_right.then_some(()).ok_or_else(|| {
                format!("the metrics query counted {counted} spans, expected {expected}")
            })
        };
        checks.until(Check::Metrics, count).await;
        checks.note(
            Check::Isolation,
            client.is_hidden(probe, self.stranger.as_ref()?).await,
        )
    }
}

impl Checks<'_> {
    fn note<T>(&mut self, check: Check, result: Result<T, String>) -> Option<T> {
        self.findings.push(Finding {
            kind: self.probe.kind,
            trace: self.probe.hex(),
            check,
            outcome: result
                .as_ref()
                .map(|_| self.began.elapsed())
                .map_err(Clone::clone),
        });
        result.ok()
    }

    /// Not by `AsyncFn`, of whose futures the compiler cannot prove that they may go to another thread.
    async fn until<T, F: Future<Output = Result<T, String>>>(
        &mut self,
        check: Check,
        attempt: impl Fn() -> F,
    ) -> Option<T> {
        let end = Instant::now() + self.patience;
        loop {
            match attempt().await {
                Err(_) if Instant::now() < end => tokio::time::sleep(PAUSE).await,
                result => return self.note(check, result),
            }
        }
    }
}
