//! Consumer lag and restarts of Kafka jobs. The lag metrics have Tempo's names, so Tempo's alerts work.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_kafka::kafka_offset;
use takt_lane::Lane;

use super::{PartitionJob, PartitionJobKind};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LagLabels {
    group: &'static str,
    partition: u32,
}

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("tempo_ingest_group_partition_lag", "Records in a partition that this process has not read yet")]
        records: Family<LagLabels, Gauge>,
        #[metric(
            "tempo_ingest_group_partition_lag_seconds",
            "Consumer lag: the age of the last record read from a partition. Reported while unread records remain or Kafka is not responding"
        )]
        seconds: Family<LagLabels, Gauge<f64, AtomicU64>>,
        #[metric(
            "takt_kafka_lane_restarts",
            "Times that reading a partition was restarted after a takeover by another process or a failure"
        )]
        pub(super) restarts: Counter,
        #[metric(
            "takt_kafka_rescued_spans",
            "Spans that a live store wrote to blocks itself, because Kafka lost records before a block builder stored them"
        )]
        pub(super) rescued: Counter,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    pub(super) fn update_lane_lag(&self, job: PartitionJob, lane: &Lane) {
        let (log, read, lag) = match lane.sampler_handle() {
            Some(sampler) => {
                let read = *sampler.reader.progress().read.borrow();
                (&sampler.log, read, sampler.reader.lag())
            }
            None => (
                lane.live.log(),
                lane.live.consumed_offset(),
                lane.live.log().lag(),
            ),
        };
        let (end, read) = (kafka_offset(*log.watch_end().borrow()), kafka_offset(read));
        self.set_lag(job, end.0.saturating_sub(read.0), lag);
    }

    pub(super) fn set_lag(&self, job: PartitionJob, records: u64, lag: Duration) {
        let labels = lag_labels(job);
        self.records
            .get_or_create(&labels)
            .set(records.cast_signed());
        self.seconds.get_or_create(&labels).set(lag.as_secs_f64());
    }

    pub(super) fn remove_job(&self, job: PartitionJob) {
        self.records.remove(&lag_labels(job));
        self.seconds.remove(&lag_labels(job));
    }
}

fn lag_labels(PartitionJob { work, partition }: PartitionJob) -> LagLabels {
    let group = match work {
        PartitionJobKind::Read => "live-store",
        PartitionJobKind::Build => "block-builder",
        PartitionJobKind::Sample => "sampler",
        PartitionJobKind::Generate => "metrics-generator",
        PartitionJobKind::StandBy => "standby-sampler",
    };
    LagLabels { group, partition }
}
