//! The fixture of the ruler's tests: a ruler with a scripted evaluator, a clock and its queues.

use super::*;
use crate::query_permits::QueryPermits;

/// The time at which each test begins. It is a whole number of minutes since the Unix epoch.
pub(super) const BEGIN: UnixNano = UnixNano::from_secs(1_700_000_040);

/// A clock that follows Tokio's time, which the tests control, minus the seconds in `set_back`.
#[derive(Debug, Clone)]
pub(super) struct Ticking {
    pub(super) began: Instant,
    pub(super) set_back: Arc<AtomicU64>,
}

impl Clock for Ticking {
    fn now(&self) -> UnixNano {
        let set_back = Duration::from_secs(self.set_back.load(Ordering::Relaxed));
        BEGIN.plus(self.began.elapsed()).minus(set_back)
    }
}

/// The script and the call log of the fake evaluator. A query finds one series if its window ends within one of the
/// `present` ranges, which are in seconds since `BEGIN`.
#[derive(Debug, Default)]
pub(super) struct Knobs {
    pub(super) present: Vec<Range<u64>>,
    pub(super) fails: bool,
    pub(super) panics: bool,
    pub(super) takes: Duration,
    pub(super) asked: Vec<(String, String, u64)>,
    pub(super) now: usize,
    pub(super) at_once: usize,
    /// The tenants whose queries run in other processes, with the address of each.
    pub(super) processes: BTreeMap<String, Arc<str>>,
    /// The delay of sampling, if the tenants are sampled.
    pub(super) sampling_delay: Option<Duration>,
    pub(super) is_sampler_stalled: bool,
    /// The annotations of the series.
    pub(super) annotations: BTreeMap<String, String>,
    /// The incidents that the ruler passed with its latest query.
    pub(super) alerting: Vec<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Told(pub(super) Arc<Mutex<Knobs>>);

/// Returns the seconds from `BEGIN` to `moment`.
pub(super) fn since(moment: UnixNano) -> u64 {
    moment.since(BEGIN).as_secs()
}

impl QueryEvaluator for Told {
    fn process_for(&self, tenant: &TenantId) -> Option<Arc<str>> {
        self.0.lock().processes.get(tenant.as_str()).cloned()
    }

    fn is_sampled(&self, _tenant: &TenantId) -> bool {
        self.0.lock().sampling_delay.is_some()
    }

    fn sampling_delay(
        &self,
        _tenant: &TenantId,
    ) -> impl Future<Output = Result<Duration, RuleQueryError>> + Send {
        let knobs = self.0.lock();
        let delay = knobs.sampling_delay.filter(|_| !knobs.is_sampler_stalled);
        let stalled = || RuleQueryError::Partial("the sampler is behind".to_owned());
        std::future::ready(delay.ok_or_else(stalled))
    }

    async fn query_instant(
        &self,
        tenant: &TenantId,
        query: &str,
        window: TimeRange,
        alerting: &[String],
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let end = since(window.end);
        let takes = {
            let mut knobs = self.0.lock();
            knobs
                .asked
                .push((tenant.to_string(), query.to_owned(), end));
            assert!(!knobs.panics, "on purpose");
            knobs.alerting = alerting.to_vec();
            knobs.now += 1;
            knobs.at_once = knobs.at_once.max(knobs.now);
            knobs.takes
        };
        sleep(takes).await;
        let mut knobs = self.0.lock();
        knobs.now -= 1;
        if knobs.fails {
            return Err(RuleQueryError::Partial("a block is away".to_owned()));
        }
        let labels = vec![("resource.service.name".to_owned(), "a".to_owned())];
        let found = knobs.present.iter().any(|present| present.contains(&end));
        let sample = InstantSample {
            labels,
            value: 1.0,
            annotations: knobs.annotations.clone(),
        };
        Ok(if found { vec![sample] } else { Vec::new() })
    }
}

pub(super) struct World {
    pub(super) told: Told,
    pub(super) view: ViewHandle,
    pub(super) board: RuleStateStore,
    /// The outbox of an Alertmanager, with a capacity of three alerts.
    pub(super) notices: Outbox,
    /// An outbox for each Alertmanager and webhook in the settings.
    pub(super) other_notices: Vec<Outbox>,
    pub(super) points: SampleQueue,
    pub(super) metrics: Metrics,
    pub(super) problems: Problems,
    pub(super) tasks: Tasks,
    pub(super) clock: Ticking,
}

impl World {
    /// Starts a ruler with these rules for `single-tenant`.
    pub(super) fn start(rules: &str, told: Told) -> Self {
        Self::with(
            view(&[("single-tenant", rules, TenantState::Active)]),
            told,
            Settings::default(),
        )
    }

    pub(super) fn with(view: View, told: Told, settings: Settings) -> Self {
        let clock = Ticking {
            began: Instant::now(),
            set_back: Arc::default(),
        };
        Self::over(
            ViewHandle::new(view),
            told,
            settings,
            clock,
            RuleStateStore::default(),
        )
    }

    pub(super) fn over(
        view: ViewHandle,
        told: Told,
        settings: Settings,
        clock: Ticking,
        board: RuleStateStore,
    ) -> Self {
        let (tasks, metrics) = (Tasks::default(), Metrics::default());
        let problems = Problems::default();
        let small = Settings {
            queue_capacity: 3,
            ..Settings::default()
        };
        let queues = &metrics.queues;
        let notices = Outbox::new("alertmanager", ReceiverKind::Alertmanager, &small, queues);
        let points = SampleQueue::new(3, queues);

        let mut other_notices = Vec::new();
        for name in settings.alertmanagers.keys() {
            let kind = ReceiverKind::Alertmanager;
            other_notices.push(Outbox::new(name, kind, &settings, queues));
        }
        for name in settings.webhooks.keys() {
            let kind = ReceiverKind::Webhook { tenant: None };
            other_notices.push(Outbox::new(name, kind, &settings, queues));
        }
        let mut outboxes = other_notices.clone();
        outboxes.push(notices.clone());

        let evaluation_context = EvaluationContext {
            query_permits: QueryPermits::new(settings.concurrency),
            settings: Settings {
                query_offset: Duration::ZERO,
                ..settings
            },
            deps: RulerDeps {
                evaluator: told.clone(),
                view: view.clone(),
                clock: Arc::new(clock.clone()),
                metrics: metrics.clone(),
                problems: problems.clone(),
                board: board.clone(),
                send_gate: SendGate::default(),
            },
            deliveries: Deliveries {
                outboxes,
                samples: Some(points.clone()),
            },
        };
        let (ruler, stopped) = (
            Ruler {
                context: evaluation_context,
            },
            tasks.stopped(),
        );
        tasks.spawn("ruler", async move {
            tokio::select! {
                biased;
                () = stopped => Ok(()),
                never = ruler.run() => Err(never),
            }
        });
        Self {
            told,
            view,
            board,
            notices,
            other_notices,
            points,
            metrics,
            problems,
            tasks,
            clock,
        }
    }

    /// Advances the time to one millisecond after `seconds`, counted from the start of the test.
    pub(super) async fn pass_to(&self, seconds: u64) {
        let moment = Duration::from_millis(seconds * 1000 + 1);
        tokio::time::sleep_until(self.clock.began + moment).await;
    }

    pub(super) fn asked(&self) -> Vec<u64> {
        let asked = std::mem::take(&mut self.told.0.lock().asked);
        asked.into_iter().map(|(_, _, end)| end).collect()
    }

    /// Returns the start and end time of each notification that was queued since the last call.
    pub(super) fn told(&mut self) -> Vec<(u64, u64)> {
        accept_all(&self.notices)
    }

    /// Returns the time of each sample that was queued since the last call, and whether it is a staleness marker.
    pub(super) fn written(&mut self) -> Vec<(u64, bool)> {
        let points = self.points.accept_all().into_iter();
        points
            .map(|point| (since(point.at), point.value.to_bits() == STALE.to_bits()))
            .collect()
    }

    pub(super) fn errors(&self) -> Vec<Option<String>> {
        let shown = self
            .board
            .tenant_groups(&TenantId::for_single_tenant_mode());
        let rules = shown.iter().flat_map(|shown| shown.group.rules());
        rules
            .map(|(_, standing)| standing.health.error.clone())
            .collect()
    }
}

/// Empties `outbox`, and returns the start and end time of each notification.
pub(super) fn accept_all(outbox: &Outbox) -> Vec<(u64, u64)> {
    let accepted = outbox.accept_all().into_iter();
    accepted
        .map(|(_, it)| (since(it.starts_at), since(it.ends_at)))
        .collect()
}

pub(super) fn view(tenants: &[(&str, &str, TenantState)]) -> View {
    let tenants = tenants.iter().map(|(tenant, rules, state)| {
        let limits = Limits {
            rules: rules.parse::<RuleGroups>().unwrap(),
            ..Limits::default()
        };
        let known = Tenant {
            state: *state,
            limits: Arc::new(limits),
            cell: String::new(),
            block_format: takt_model::BlockFormat::Native,
        };
        (TenantId::new(tenant).unwrap(), known)
    });
    View {
        tenants: tenants.collect(),
        ..View::default()
    }
}

pub(super) fn present(seconds: Range<u64>) -> Told {
    let told = Told::default();
    told.0.lock().present.push(seconds);
    told
}
