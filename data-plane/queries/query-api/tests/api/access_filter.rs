//! Tests that a caller with a label policy gets the same results as if the hidden spans did not exist.
//!
//! The test generates traces for one or two tenants, policies and queries at random. It queries live spans, stored
//! spans and both, in this process and through remote queriers. To compute which spans are hidden, it uses its own
//! implementation of the policy rules.
//!
//! In a third of the cases the tenant uses sampling. The kept traces and their sample rates are the same with and
//! without the hidden spans, but the decisions in the trace state differ.
//!
//! A caller with a label policy is not told the cost of a query. For some queries, the rest of the response is also
//! compared with the response that the same caller gets from data without hidden spans.

pub(crate) mod cases;
mod differences;
mod indexed;
mod requests;
mod sampled;
mod tenants;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use http::header::{CONTENT_LENGTH, VARY};
use indexed::Layout;
use requests::{Caller, Question, question};
use serde_json::Value;
use takt_model::TenantId;
use takt_policy::access_filter::{AccessFilter, Redaction, RedactionLevel, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::{Executor, QuerierService, Settings};
use tonic::service::Routes;

use crate::fixture::{Asked, Fixture, Random, Span, Where, pages_of, span};
use crate::{QUESTIONS, essence, sort};

/// How many worlds are made, in each of so many threads, and how many random questions are asked in each, beside [`QUESTIONS`]:
/// 100,000, each asked of two frontends. `TAKT_SIGHT_WORLDS` makes more.
const WORLDS: u64 = 250;
/// The part of [`WORLDS`] that `make test` checks.
const QUICK_WORLDS: u64 = 2;
const THREADS: u8 = 2;
const RANDOM: usize = 180;
/// One query in this many is repeated on data without hidden spans.
const COSTS: usize = 4;

const SERVICES: [&str; 3] = ["red", "green", "blue"];
const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const TRACES: usize = 6;
/// Their spans are in the same traces.
const TENANTS: [&str; 2] = ["a", "b"];

/// What the rules of this test know of a span.
#[derive(Debug, Clone)]
struct Known {
    tenant: &'static str,
    span: Span,
    service: &'static str,
    name: &'static str,
    level: Option<i64>,
    failed: bool,
    retries: bool,
    library: &'static str,
    /// Another trace that it names.
    link: Option<usize>,
}

fn known(random: &mut Random, tenants: &[&'static str], trace: usize, id: u8) -> Known {
    let (service, name) = (SERVICES[random.below(3)], NAMES[random.below(4)]);
    let start = 100 + 100 * trace as u64 + random.below(3) as u64;
    let mut span = span(&(trace + 1).to_string(), id)
        .of(service)
        .named(name)
        .at(start, 1 + random.below(1500) as u64);
    if id > 1 {
        // Of some, nobody ever hears.
        span = span.under(u8::try_from(1 + random.below(usize::from(id) + 1)).unwrap());
    }
    let level = (random.below(3) > 0).then(|| i64::try_from(random.below(5)).unwrap());
    if let Some(level) = level {
        span = span.with("level", level);
    }
    let failed = random.below(4) == 0;
    if failed {
        span = span.failed("secret reason");
    }
    let retries = random.below(4) == 0;
    if retries {
        span = span.event("first").event("retry");
    }
    let library = ["http", "sql"][random.below(2)];
    let link = (random.below(4) == 0).then(|| 1 + random.below(TRACES));
    if let Some(trace) = link {
        span = span.link(&trace.to_string(), 1);
    }
    Known {
        tenant: random.of(tenants),
        span: span.by(library),
        service,
        name,
        level,
        failed,
        retries,
        library,
        link,
    }
}

/// Selectors, and what they say, once more.
type Says = fn(&Known) -> bool;
const SELECTORS: &[(&str, Says)] = &[
    ("{ resource.service.name = \"red\" }", |it| {
        it.service == "red"
    }),
    ("{ resource.service.name != \"red\" }", |it| {
        it.service != "red"
    }),
    ("{ resource.service.name =~ \"red|blue\" }", |it| {
        it.service != "green"
    }),
    ("{ resource.service.name? != \"blue\" }", |it| {
        it.service != "blue"
    }),
    ("{ resource.team != \"a\" }", |_| false),
    ("{ resource.team? != \"a\" }", |_| true),
    ("{ span.level >= 2 }", |it| {
        it.level.is_some_and(|level| level >= 2)
    }),
    ("{ span.level? < 3 }", |it| {
        it.level.is_none_or(|level| level < 3)
    }),
    ("{ span.level = \"2\" }", |_| false),
    ("{ span:name !~ \"a|b\" }", |it| {
        !["a", "b"].contains(&it.name)
    }),
    ("{ span:status = \"error\" }", |it| it.failed),
    (
        "{ span:status != \"error\", resource.service.name = \"blue\" }",
        |it| !it.failed && it.service == "blue",
    ),
    ("{ event:name = \"retry\" }", |it| it.retries),
    ("{ instrumentation:name != \"sql\" }", |it| {
        it.library != "sql"
    }),
    ("{ link:traceID =~ \".*1\" }", |it| it.link == Some(1)),
    ("{ link:traceID =~ \".+\" }", |it| it.link.is_some()),
];

/// To hide, a condition holds also where the attribute is of another type, or is missing and had to be another.
fn denies((text, says): &(&str, Says), it: &Known) -> bool {
    says(it) || (text.contains("level = \"2\"") && it.level.is_some()) || text.contains("team != ")
}

fn some(random: &mut Random, most: usize) -> Vec<&'static (&'static str, Says)> {
    let count = random.below(most + 1);
    (0..count)
        .map(|_| &SELECTORS[random.below(SELECTORS.len())])
        .collect()
}

fn selectors(of: &[&(&str, Says)]) -> Vec<Selector> {
    let parse = |it: &&(&str, Says)| Selector::parse(it.0).unwrap();
    of.iter().map(parse).collect()
}

/// What somebody sees of a tenant.
struct Shown {
    allow: Vec<&'static (&'static str, Says)>,
    deny: Vec<&'static (&'static str, Says)>,
}

impl Shown {
    fn random(random: &mut Random) -> Self {
        Self {
            allow: some(random, 2),
            deny: some(random, 1),
        }
    }

    fn has(&self, it: &Known) -> bool {
        (self.allow.is_empty() || self.allow.iter().any(|(_, says)| says(it)))
            && !self.deny.iter().any(|selector| denies(selector, it))
    }

    fn rule(&self) -> VisibilityRule {
        VisibilityRule {
            allow: selectors(&self.allow),
            deny: selectors(&self.deny),
        }
    }
}

pub(crate) fn escaped(query: &str) -> String {
    query.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

#[test]
fn hidden_spans_might_as_well_not_be_there() {
    assert!(check_worlds(0..QUICK_WORLDS) > 80);
}

#[expect(
    clippy::disallowed_methods,
    reason = "more worlds than a build has time for are made by hand"
)]
#[test]
#[ignore = "takes long; run by `make test-all`"]
fn hidden_spans_might_as_well_not_be_there_in_many_more_worlds() {
    let worlds =
        std::env::var("TAKT_SIGHT_WORLDS").map_or(WORLDS, |worlds| worlds.parse().unwrap());
    assert!(check_worlds(QUICK_WORLDS..worlds) >= 90);
}

/// Checks the worlds with these numbers in each thread. Returns the percentage of the queries that have a result.
fn check_worlds(worlds: Range<u64>) -> usize {
    let [start, end] = [worlds.start, worlds.end].map(|it| it * u64::from(THREADS));
    let run = |first: u8| {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let (mut asked, mut answered, mut wrong) = (0, 0, BTreeSet::new());
            for world in (start + u64::from(first)..end).step_by(THREADS.into()) {
                let found = Box::pin(differences(world, Layout::Plain)).await;
                asked += found.asked;
                answered += found.answered;
                wrong.extend(found.wrong);
            }
            (asked, answered, wrong)
        })
    };
    let all = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS)
            .map(|first| scope.spawn(move || run(first)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .reduce(|mut all, one| {
                all.2.extend(one.2);
                (all.0 + one.0, all.1 + one.1, all.2)
            })
    });
    let (asked, answered, wrong) = all.unwrap();
    let first: Vec<_> = wrong.iter().take(5).cloned().collect();
    assert!(
        wrong.is_empty(),
        "{} answers differ of {asked}:\n{}",
        wrong.len(),
        first.join("\n")
    );
    answered * 100 / asked
}

#[derive(Default)]
struct Differences {
    asked: usize,
    answered: usize,
    wrong: Vec<String>,
}

/// Asks on behalf of somebody who sees a part of a world, and in the world that has only that part.
async fn differences(world: u64, layout: Layout) -> Differences {
    let mut random = Random(world);
    let tenants = &TENANTS[..1 + usize::from(world % 3 == 2)];
    let traces: Vec<Vec<Known>> = (0..TRACES)
        .map(|trace| {
            let spans = u8::try_from(1 + random.below(6)).unwrap();
            (1..=spans)
                .map(|id| known(&mut random, tenants, trace, id))
                .collect()
        })
        .collect();
    let shown = tenants
        .iter()
        .map(|tenant| (*tenant, Shown::random(&mut random)));
    let shown: BTreeMap<&str, Shown> = shown.collect();
    let sees = |it: &&Known| shown[it.tenant].has(it);
    let place = layout.place(&mut random);
    let is_sampled = world % 3 == 1;
    let [full, other, twin] =
        Box::pin(fixtures(&traces, &sees, place, layout, tenants, is_sampled)).await;
    let redaction = Redaction {
        mode: RedactionLevel::Spans,
        ..Redaction::default()
    };
    let rules = shown
        .iter()
        .map(|(tenant, shown)| (TenantId::new(tenant).unwrap(), vec![shown.rule()]));
    let rules: BTreeMap<TenantId, Vec<VisibilityRule>> = rules.collect();
    let tenants = tenants.join("|");
    let sight = Arc::new(AccessFilter {
        rules,
        redaction: redaction.clone(),
    });
    let caller = async |fixture: &Fixture| {
        let executor = match world % 5 {
            4 => elsewhere(fixture).await,
            _ => fixture.executor.clone(),
        };
        Caller::of(&executor, &tenants, Some(Arc::clone(&sight)))
    };
    let (me, twins) = (caller(&full).await, caller(&twin).await);
    let everybody = Caller::of(&other.executor, &tenants, None);
    let paths = QUESTIONS.iter().map(|path| (*path).to_owned());
    let questions = paths.chain(sampled::paths()).map(Question::Get);
    let random = (0..RANDOM).map(|_| question(&mut random));
    let mut found = Differences::default();
    for (number, question) in questions.chain(random).enumerate() {
        let (mine, theirs) = (me.ask(&question).await, everybody.ask(&question).await);
        found.asked += 1;
        found.answered += usize::from(mine.status == 200);
        let mut differ = |mine: &Asked, theirs: &Asked| {
            let shown = shown.iter().map(|(tenant, shown)| {
                let (allow, deny) = (names(&shown.allow), names(&shown.deny));
                format!("of {tenant} {allow:?} but {deny:?}")
            });
            let shown: Vec<String> = shown.collect();
            let (mine, theirs) = (mine.text(), theirs.text());
            found.wrong.push(format!(
                "world {world}, {place:?}, {shown:?}: {question:?}\n  {mine}\n  {theirs}"
            ));
        };
        let is_told_the_cost = mine.body.starts_with(b"{") && {
            let told = &mine.json()["metrics"];
            told.as_object().is_some_and(|told| !told.is_empty())
        };
        if is_told_the_cost || !are_alike(&mine, &theirs, essence) {
            differ(&mine, &theirs);
        }
        if number % COSTS == 0 {
            let theirs = twins.ask(&question).await;
            if !are_alike(&mine, &theirs, whole) {
                differ(&mine, &theirs);
            }
        }
    }
    for fixture in [full, other, twin] {
        fixture.close().await;
    }
    found
}

/// A world, one that has only what is seen of it, and one that has that in the places of the first.
async fn fixtures(
    traces: &[Vec<Known>],
    sees: &dyn Fn(&&Known) -> bool,
    place: Where,
    layout: Layout,
    tenants: &[&'static str],
    is_sampled: bool,
) -> [Fixture; 3] {
    let stored = match place {
        Where::Live => 0,
        Where::Blocks => TRACES,
        Where::HalfAndHalf => TRACES - 1,
    };
    let fill = async |mut traces: Vec<Vec<Known>>, stored, sees: &dyn Fn(&&Known) -> bool| {
        let fixture = Fixture::open(settings());
        if is_sampled {
            fixture.sample(tenants[0]).await;
            for dropped in spans(&[std::mem::take(&mut traces[0])], sees) {
                fixture.drop_spans(tenants[0], &dropped).await;
            }
        }
        for tenant in tenants {
            let of_tenant = |it: &&Known| it.tenant == *tenant && sees(it);
            let (stored, live) = traces.split_at(stored);
            let (stored, live) = (spans(stored, &of_tenant), spans(live, &of_tenant));
            Box::pin(layout.store(&fixture, tenant, &stored)).await;
            fixture.fill_for(tenant, &live, Where::Live).await;
        }
        fixture
    };
    let [full, other, twin] = match is_sampled {
        false => [traces; 3].map(<[_]>::to_vec),
        true => [
            sampled::stamped(traces, |all| Some(sampled::decision(all.iter()))),
            sampled::stamped(traces, |_| None),
            sampled::stamped(traces, |all| {
                Some(sampled::decision(all.iter().filter(sees)))
            }),
        ],
    };
    [
        fill(full, stored, &|_| true).await,
        fill(other, 0, sees).await,
        fill(twin, stored, sees).await,
    ]
}

fn settings() -> Settings {
    Settings {
        mcp_server_enabled: true,
        multitenancy_enabled: true,
        stream_every: Duration::MAX,
        ..Settings::default()
    }
}

/// Returns the HTTP API as it is behind a gateway that gives the caller a label policy.
pub(crate) fn for_caller(
    executor: &Executor,
    rules: Vec<VisibilityRule>,
    redaction: Redaction,
) -> Router {
    let rules = [(TenantId::for_single_tenant_mode(), rules)].into();
    pages_of(executor).layer(Extension(Arc::new(AccessFilter { rules, redaction })))
}

/// An executor that has blocks read by a querier, over the same spans.
async fn elsewhere(fixture: &Fixture) -> Executor {
    let service = QuerierService::new(fixture.executor.clone()).into_server();
    let queriers = vec![fixture.serve(Routes::new(service)).await];
    fixture.another(Settings {
        queriers,
        ..settings()
    })
}

/// What is seen of each trace of which something is.
fn spans(traces: &[Vec<Known>], sees: &dyn Fn(&&Known) -> bool) -> Vec<Vec<Span>> {
    let of = |spans: &Vec<Known>| -> Vec<Span> {
        let seen = spans.iter().filter(sees);
        seen.map(|it| it.span.clone()).collect()
    };
    let traces = traces.iter().map(of);
    traces.filter(|spans| !spans.is_empty()).collect()
}

/// Whether two answers say the same, in whatever order.
fn are_alike(a: &Asked, b: &Asked, of: fn(&Asked) -> Value) -> bool {
    let is_json = |asked: &Asked| asked.body.starts_with(b"{");
    let same = || is_json(a) && is_json(b) && of(a) == of(b);
    let head = |asked: &Asked| {
        let mut headers = asked.headers.clone();
        // Both follow from the length, which is that of what it cost, too.
        headers.remove(CONTENT_LENGTH);
        headers.remove(VARY);
        (asked.status, headers)
    };
    head(a) == head(b) && (a.body == b.body || same())
}

/// An answer with what it cost.
fn whole(asked: &Asked) -> Value {
    let mut body = asked.json();
    sort(&mut body);
    body
}

fn names(of: &[&(&str, Says)]) -> Vec<String> {
    of.iter().map(|it| it.0.to_owned()).collect()
}
