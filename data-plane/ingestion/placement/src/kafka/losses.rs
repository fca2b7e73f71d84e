//! Saves and deletes reports that Kafka or a disk has lost spans. [`LossRegistry`] reads these reports.

use std::sync::Arc;

use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};
use takt_journal::bucket::PartitionRole;
use takt_journal::{OpenError, Topic};
use takt_kafka::Kafka;
use takt_kit::Clock;
use takt_peers::{KafkaPartitionTracker, LossRegistry, SpanLoss};
use tokio::time::sleep;

use crate::lifecycle::RETRY;

/// Saves, lists and deletes reports of lost spans. Each method fails if a request to the bucket fails.
#[derive(Debug, Clone)]
pub struct DataLossReports {
    /// The bucket that `losses` reads.
    pub store: Arc<dyn ObjectStore>,
    pub losses: LossRegistry,
}

impl DataLossReports {
    pub async fn report(&self, loss: &SpanLoss) -> Result<(), OpenError> {
        let path = self.losses.path(loss);
        self.store.put(&path, PutPayload::new()).await?;
        self.losses.invalidate();
        Ok(())
    }

    /// Reports each loss of records that `kafka` has written. Never returns, and retries while the bucket fails.
    pub async fn report_lost_writes(
        self,
        kafka: Kafka,
        partitions: KafkaPartitionTracker,
        clock: Arc<dyn Clock>,
    ) {
        loop {
            let lost = kafka.wait_for_lost_writes().await;
            for (topic, partition) in lost {
                let role = match topic == Topic::ARRIVALS {
                    true => PartitionRole::Sample,
                    false => PartitionRole::Build,
                };
                let loss = SpanLoss {
                    log: partitions.journal_name(role, partition),
                    detected: clock.now(),
                };
                while let Err(error) = self.report(&loss).await {
                    tracing::warn!(%error, "cannot report that Kafka has lost records; retrying");
                    sleep(RETRY).await;
                }
            }
        }
    }

    pub async fn list(&self) -> Result<Vec<SpanLoss>, OpenError> {
        Ok(self.losses.list().await?)
    }

    /// Deletes the loss reports and returns them. After an error, some reports may already be deleted.
    pub async fn dismiss(&self) -> Result<Vec<SpanLoss>, OpenError> {
        let losses = self.list().await?;
        for loss in &losses {
            match self.store.delete(&self.losses.path(loss)).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => self.losses.invalidate(),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(losses)
    }
}
