//! Over Kafka: which partitions an answer needs, as the control plane says (ADR 59).
//!
//! Those are the partitions of the ring, and those outside it that somebody has a lease for because records were found in them. Who
//! reads one tells of each block that is stored from it; of those before it began, the catalogue has to find out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use takt_follower::{View, ViewHandle};
use takt_journal::bucket::{Bucket, Duty, Name};
use takt_store::Catalogue;

use crate::Tenure;

/// So many readers of a partition are remembered: more than there are zones.
const TERMS: usize = 32;

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Partitions(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    topic: String,
    notes: Bucket,
    view: ViewHandle,
    catalogues: Vec<Catalogue>,
    /// Of those who have answered for each log lately.
    terms: Mutex<BTreeMap<Name, VecDeque<u64>>>,
}

impl Partitions {
    #[must_use]
    pub fn new(topic: String, notes: Bucket, view: ViewHandle, catalogues: Vec<Catalogue>) -> Self {
        Self(Arc::new(Inner {
            topic,
            notes,
            view,
            catalogues,
            terms: Mutex::default(),
        }))
    }

    /// Where it is noted what of them is in blocks.
    #[must_use]
    pub fn notes(&self) -> &Bucket {
        &self.0.notes
    }

    #[must_use]
    pub fn name(&self, duty: Duty, partition: u32) -> Name {
        Name::of_partition(duty, &self.0.topic, partition)
    }

    /// The logs that may have spans which no block has.
    #[must_use]
    pub fn open(&self, view: &View, duty: Duty) -> BTreeSet<Name> {
        let is_in_use = duty == Duty::Build || view.sampling.is_used();
        let ring = view.partitions.iter();
        let ring = ring.filter(|it| is_in_use && it.standing.readable());
        let others = leased(view, duty).into_iter().map(|(number, _)| number);
        let others = others.filter(|it| !is_in_use || view.partition(*it).is_none());
        let numbers = ring.map(|it| it.number).chain(others);
        numbers.map(|it| self.name(duty, it)).collect()
    }

    /// The block builders that have partitions which no live store reads.
    #[must_use]
    pub fn stand_ins(view: &View) -> BTreeSet<String> {
        let leased = leased(view, Duty::Build).into_iter();
        let outside = leased.filter(|(number, _)| view.partition(*number).is_none());
        outside.map(|(_, node)| node).collect()
    }

    /// Somebody has answered who has read all of a log. Ask for blocks after this.
    pub fn heard(&self, tenure: &Tenure) {
        let mut terms = self.0.terms.lock();
        let terms = terms.entry(tenure.log.clone()).or_default();
        if !terms.contains(&tenure.term) {
            terms.truncate(TERMS - 1);
            terms.push_front(tenure.term);
            self.outdate();
        }
    }

    /// Notices logs that are gone: nobody tells of their last blocks. To be called every second, and with each question.
    pub fn tend(&self) {
        let view = self.0.view.load();
        let open = Duty::ALL
            .into_iter()
            .flat_map(|duty| self.open(&view, duty));
        let open: BTreeSet<Name> = open.collect();
        let mut terms = self.0.terms.lock();
        if terms.keys().any(|log| !open.contains(log)) {
            terms.retain(|log, _| open.contains(log));
            self.outdate();
        }
        for log in open {
            terms.entry(log).or_default();
        }
    }

    pub(crate) fn outdate(&self) {
        self.0.catalogues.iter().for_each(Catalogue::outdate);
    }
}

/// Partitions, and the nodes that have a duty for them.
fn leased(view: &View, duty: Duty) -> Vec<(u32, String)> {
    let prefix = format!("{}/", duty.name());
    let leases = view.leases(&prefix);
    let leased = leases.filter_map(|it| Some((it.lease[prefix.len()..].parse().ok()?, it.node)));
    leased.collect()
}
