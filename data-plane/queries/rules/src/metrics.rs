//! The ruler's own operational metrics.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

takt_kit::metrics! {
    #[derive(Debug, Clone)]
    pub struct Metrics {
        #[metric("takt_rules_groups", "Rule groups being evaluated")]
        pub(crate) groups: Gauge,
        #[metric("takt_rules_evaluations", "Rule evaluations by outcome")]
        pub(crate) evaluations: Family<EvaluationOutcomeLabel, Counter>,
        #[metric("takt_rules_group_duration_seconds", "Time taken to evaluate a rule group, including waiting for other groups")]
        pub(crate) group_seconds: Histogram,
        #[metric("takt_rules_iterations_missed", "Scheduled rule group evaluations that were skipped because the previous one was still running")]
        pub(crate) missed: Counter,
        pub(crate) queues: QueueMetrics,
    }
}

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct QueueMetrics {
        #[metric("takt_rules_queue_length", "Alert notifications or recorded samples waiting to be delivered")]
        pub(crate) waiting: Family<QueueLabel, Gauge>,
        #[metric("takt_rules_delivered", "Alert notifications or recorded samples accepted by their endpoint")]
        pub(crate) delivered: Family<QueueLabel, Counter>,
        #[metric(
            "takt_rules_lost",
            "Alert notifications or recorded samples dropped because they were rejected, retries timed out or the queue was full"
        )]
        pub(crate) lost: Family<QueueLabel, Counter>,
        #[metric("takt_rules_delivery_retries", "Delivery requests that failed and were retried")]
        pub(crate) retries: Family<QueueLabel, Counter>,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct EvaluationOutcomeLabel {
    pub(crate) outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct QueueLabel {
    pub(crate) queue: String,
}

/// The metrics of one delivery queue.
#[derive(Debug, Clone)]
pub(crate) struct QueueCounters {
    pub(crate) waiting: Gauge,
    pub(crate) delivered: Counter,
    pub(crate) lost: Counter,
    pub(crate) retries: Counter,
}

impl QueueMetrics {
    pub(crate) fn counters(&self, queue: &str) -> QueueCounters {
        let label = QueueLabel {
            queue: queue.to_owned(),
        };
        QueueCounters {
            waiting: self.waiting.get_or_create_owned(&label),
            delivered: self.delivered.get_or_create_owned(&label),
            lost: self.lost.get_or_create_owned(&label),
            retries: self.retries.get_or_create_owned(&label),
        }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            groups: Gauge::default(),
            evaluations: Family::default(),
            group_seconds: Histogram::new([0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0]),
            missed: Counter::default(),
            queues: QueueMetrics::default(),
        }
    }
}

impl Metrics {
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics.queues.register_fields(registry);
        metrics
    }

    pub(crate) fn record_evaluation(&self, is_success: bool) {
        let outcome = if is_success { "success" } else { "failure" };
        self.evaluations
            .get_or_create(&EvaluationOutcomeLabel { outcome })
            .inc();
    }
}
