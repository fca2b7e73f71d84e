//! The names of the operations that anomaly rules track.
//!
//! Names can contain personal data, so they exist only in memory. The saved statistics identify an operation by its
//! hash, and its next span supplies the name again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Anomaly, AnomalyBaselines, MAX_OPERATIONS, Symptom};
use crate::features::{BatchFeatureExtractor, OperationHash};

/// Maximum length of a service name or span name in a reported anomaly, in bytes.
const NAME_BYTES: usize = 200;
/// Stands for the callee in the evidence of a missing call, until the anomaly is reported.
pub(super) const UNNAMED_CALLEE: &str = "another operation";

#[derive(Debug, Clone)]
struct OperationName {
    service: String,
    span: String,
}

/// The tracked operations, each with its name if that is known.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "SavedNames", into = "SavedNames")]
pub(crate) struct OperationNames(BTreeMap<OperationHash, Option<OperationName>>);

/// The saved form of [`OperationNames`]. The strings are empty, but release 0.3.0 requires them.
type SavedNames = BTreeMap<OperationHash, (String, String)>;

impl From<SavedNames> for OperationNames {
    fn from(saved: SavedNames) -> Self {
        Self(saved.into_keys().map(|hash| (hash, None)).collect())
    }
}

impl From<OperationNames> for SavedNames {
    fn from(names: OperationNames) -> Self {
        let hashes = names.0.into_keys();
        hashes.map(|hash| (hash, Default::default())).collect()
    }
}

impl OperationNames {
    /// Records the service name and span name of a span's operation, unless that is new and the table is full.
    pub(crate) fn record(&mut self, probed: &BatchFeatureExtractor<'_>, row: u32) {
        let operation = probed.operation_hash(row);
        if self.is_full() && !self.contains(operation) {
            return;
        }

        let columns = probed.columns;
        let short = |text: &str| text[..text.floor_char_boundary(NAME_BYTES)].to_owned();
        let name = self.0.entry(operation).or_default();
        name.get_or_insert_with(|| OperationName {
            service: short(columns.service(row)),
            span: short(columns.names.text(columns.name[row as usize])),
        });
    }

    pub(super) fn contains(&self, operation: OperationHash) -> bool {
        self.0.contains_key(&operation)
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= MAX_OPERATIONS
    }

    /// Forgets all names. The operations stay tracked.
    pub(in crate::traffic) fn forget(&mut self) {
        self.0.values_mut().for_each(|name| *name = None);
    }

    pub(in crate::traffic) fn retain_tracked<'a>(
        &mut self,
        all: impl Iterator<Item = &'a AnomalyBaselines> + Clone,
    ) {
        if self.is_full() {
            self.0
                .retain(|operation, _| all.clone().any(|one| one.series.contains_key(operation)));
        }
    }

    fn get(&self, operation: OperationHash) -> Option<&OperationName> {
        self.0.get(&operation)?.as_ref()
    }
}

/// An [`Anomaly`] without names.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "SavedAnomaly", into = "SavedAnomaly")]
pub(super) struct RecordedAnomaly {
    pub(super) symptom: Symptom,
    pub(super) operation: OperationHash,
    /// The operation that is no longer called, which `why` calls [`UNNAMED_CALLEE`].
    pub(super) callee: Option<OperationHash>,
    pub(super) why: String,
    pub(super) since: u64,
    pub(super) until: u64,
}

impl RecordedAnomaly {
    pub(super) fn with_names(&self, names: &OperationNames) -> Anomaly {
        let name = names.get(self.operation);
        let why = match self.callee.and_then(|it| names.get(it)) {
            Some(OperationName { service, span }) => {
                let callee = format!("{service}: {span}");
                self.why.replacen(UNNAMED_CALLEE, &callee, 1)
            }
            None => self.why.clone(),
        };
        Anomaly {
            symptom: self.symptom,
            service: name.map(|it| it.service.clone()).unwrap_or_default(),
            operation: name.map(|it| it.span.clone()).unwrap_or_default(),
            why,
            since: self.since,
            until: self.until,
        }
    }
}

/// The saved form of a [`RecordedAnomaly`]. Release 0.3.0 reads and writes only the fields of `anomaly`.
#[derive(Serialize, Deserialize)]
struct SavedAnomaly {
    #[serde(flatten)]
    anomaly: Anomaly,
    #[serde(default)]
    operation_hash: OperationHash,
    #[serde(default)]
    callee_hash: Option<OperationHash>,
}

impl From<RecordedAnomaly> for SavedAnomaly {
    fn from(recorded: RecordedAnomaly) -> Self {
        Self {
            anomaly: recorded.with_names(&OperationNames::default()),
            operation_hash: recorded.operation,
            callee_hash: recorded.callee,
        }
    }
}

impl From<SavedAnomaly> for RecordedAnomaly {
    fn from(saved: SavedAnomaly) -> Self {
        let anomaly = saved.anomaly;
        let quotes_callee = anomaly.symptom == Symptom::MissingCall && saved.callee_hash.is_none();
        Self {
            symptom: anomaly.symptom,
            operation: saved.operation_hash,
            callee: saved.callee_hash,
            why: match quotes_callee {
                true => format!("the operation does not call {UNNAMED_CALLEE}"),
                false => anomaly.why,
            },
            since: anomaly.since,
            until: anomaly.until,
        }
    }
}
