//! Traces that wait, in batches of those that are decided together.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use takt_model::TraceId;

use super::TRACE_BYTES;
use crate::Policies;
use crate::features::{Features, Probed};

/// The traces of one tenant that wait.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    pub(super) batches: VecDeque<Batch>,
    /// How many there were before the first of them.
    gone: usize,
    pub(super) places: HashMap<TraceId, Place, RandomState>,
    pub(super) bytes: usize,
}

/// The number of a batch, and of a trace in it.
pub(super) type Place = (usize, usize);

/// Traces that began in one second, and the policies that were there then.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) second: u64,
    due: Duration,
    pub(super) policies: Arc<Policies>,
    pub(super) traces: Vec<Features>,
}

impl Waiting {
    pub(super) fn begin(
        &mut self,
        trace: TraceId,
        (second, due): (u64, Duration),
        policies: &Arc<Policies>,
    ) -> Place {
        let open = self
            .batches
            .pop_back_if(|batch| batch.due == due && Arc::ptr_eq(&batch.policies, policies));
        let mut batch = open.unwrap_or_else(|| Batch {
            second,
            due,
            policies: Arc::clone(policies),
            traces: Vec::new(),
        });
        let place = (self.gone + self.batches.len(), batch.traces.len());
        let features = policies.probes.begin(trace);
        self.bytes += TRACE_BYTES + features.heap();
        batch.traces.push(features);
        self.batches.push_back(batch);
        self.places.insert(trace, place);
        place
    }

    /// Traces that begin from now on have no place before this.
    pub(super) fn end(&self) -> Place {
        self.batches.back().map_or((self.gone, 0), |last| {
            (self.gone + self.batches.len() - 1, last.traces.len())
        })
    }

    pub(super) fn policies(&self) -> impl Iterator<Item = &Arc<Policies>> {
        self.batches.iter().map(|batch| &batch.policies)
    }

    /// A trace, with the policies and the second that it began in.
    pub(super) fn get(&mut self, (batch, at): Place) -> (&Policies, u64, &mut Features) {
        let batch = &mut self.batches[batch - self.gone];
        (&batch.policies, batch.second, &mut batch.traces[at])
    }

    pub(super) fn add(
        &mut self,
        (batch, at): Place,
        probed: &[(&Arc<Policies>, Probed<'_>)],
        row: u32,
    ) {
        let batch = &mut self.batches[batch - self.gone];
        let probed = probed
            .iter()
            .find(|(set, _)| Arc::ptr_eq(set, &batch.policies));
        let (_, probed) = probed.expect("spans are probed for the policies of every batch");
        let trace = &mut batch.traces[at];
        let before = trace.heap();
        probed.add(trace, row);
        self.bytes += trace.heap() - before;
    }

    pub(super) fn take(&mut self, by: Duration) -> Option<Batch> {
        let batch = self.batches.pop_front_if(|batch| batch.due <= by)?;
        self.gone += 1;
        for trace in &batch.traces {
            self.places.remove(&trace.id);
            self.bytes -= TRACE_BYTES + trace.heap();
        }
        Some(batch)
    }
}
