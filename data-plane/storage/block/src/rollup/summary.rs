//! Encodes the [service summary](Rollup::summarize_services) of a block.
//!
//! The entries are stored by *series*, which are the entries that differ only in their minute. A
//! reader can therefore skip a series, or add up its minutes as it reads them.

use std::collections::BTreeMap;

use takt_trace::rollup::{
    ActivityKey, ActivityKind, ActivityMeasures, HistogramSum, ResourceGroups, Rollup,
    ServiceActivity,
};

use super::counts::{add_minutes, put_resources, read_resources};
use super::detail::{
    put_activity_kind, put_measures, put_nodes, read_activity_kind, read_measures, read_nodes,
};
use super::frame::SUMMARY;
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::tables::{put_dict, read_dict};

/// Minimum encoded size of a series. Used to validate a stored count.
const MIN_SERIES_BYTES: usize = 6;
/// Approximate memory of a series in the writer's map, without its entries.
const SERIES_MEMORY: usize = 96;

/// The minute and the measures of an entry.
type Entry = (u32, ActivityMeasures);

/// Adds up service summaries. It keeps their entries encoded, which takes a fraction of the memory.
#[derive(Debug)]
pub struct ServiceSummaryWriter {
    /// A summary without entries, which has the resource groups, nodes and labels.
    texts: Rollup,
    /// The entries of each subject and resource group, in the order in which they were added.
    series: BTreeMap<(ActivityKind, u32), ByteWriter>,
    /// The total capacity of the buffers in `series`.
    entry_bytes: usize,
}

impl Default for ServiceSummaryWriter {
    fn default() -> Self {
        let resources = ResourceGroups::new(Vec::new());
        Self {
            texts: Rollup::from_service_summary(resources, ServiceActivity::default()),
            series: BTreeMap::new(),
            entry_bytes: 0,
        }
    }
}

impl ServiceSummaryWriter {
    /// Adds the summary of other traces.
    pub fn add(&mut self, summary: &Rollup) {
        let texts = &mut self.texts;
        let groups = &summary.resources;
        let import_group = |group| texts.resources.intern(groups.values(group));
        let resources = Vec::from_iter(groups.codes().map(import_group));
        let nodes = summary.activity.nodes.as_slice().iter();
        let nodes = Vec::from_iter(nodes.map(|node| texts.activity.nodes.intern(node)));
        let labels = summary.activity.labels.iter();
        let labels = Vec::from_iter(labels.map(|label| texts.activity.labels.intern(label)));

        for (key, measures) in &summary.activity.entries {
            let resource = resources[key.resource as usize];
            let subject = key
                .subject
                .map_codes(|node| nodes[node as usize], |label| labels[label as usize]);
            let out = self.series.entry((subject, resource)).or_default();
            let capacity = out.0.capacity();
            out.put_varint(key.minute.into());
            put_measures(out, measures);
            self.entry_bytes += out.0.capacity() - capacity;
        }
    }

    /// Returns the approximate memory used, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.texts.memory() + self.series.len() * SERIES_MEMORY + self.entry_bytes
    }

    /// Returns the stored form of the sum.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        let mut out = ByteWriter::default();
        put_resources(&mut out, &self.texts.resources);
        put_nodes(&mut out, &self.texts.activity.nodes);
        put_dict(&mut out, &self.texts.activity.labels);
        out.put_usize(self.series.len());

        let mut buffer = HistogramSum::default();
        for ((subject, resource), added) in self.series {
            let mut entries = read_added(&added.0).expect("the writer has encoded these entries");
            entries.sort_by_key(|(minute, _)| *minute);

            let mut series = ByteWriter::default();
            let mut previous = 0;
            for (minute, measures) in sum_by_minute(&entries, &mut buffer) {
                series.put_varint(u64::from(minute - previous));
                put_measures(&mut series, &measures);
                previous = minute;
            }
            out.put_varint(resource.into());
            put_activity_kind(&mut out, subject);
            out.put_length_prefixed(&series.0);
        }
        SUMMARY.encode_frame(&out.0)
    }
}

/// Decodes the series of a service summary whose subjects are wanted.
///
/// `merged_minute` returns the minute at which to count an entry, or `None` to leave it out. The
/// consecutive entries of a series that get the same minute become one.
///
/// # Errors
/// If the summary is damaged or has an unsupported version.
pub fn decode_service_summary(
    stored: &[u8],
    is_wanted: impl Fn(ActivityKind) -> bool,
    merged_minute: impl Fn(ActivityKind, u32) -> Option<u32>,
) -> Result<Rollup, Error> {
    let payload = SUMMARY.decode_frame(stored)?;
    let mut input = ByteReader::new(SUMMARY.name, &payload);
    let resources = read_resources(&mut input)?;
    let mut activity = ServiceActivity {
        nodes: read_nodes(&mut input)?,
        labels: read_dict(&mut input)?,
        entries: Vec::new(),
    };
    let node_count = activity.nodes.as_slice().len();

    let mut buffer = HistogramSum::default();
    let mut entries = Vec::<Entry>::new();
    for _ in 0..input.read_list_length(MIN_SERIES_BYTES)? {
        let resource = input.read_varint32()?;
        input.check_codes(&[resource], resources.len())?;
        let subject = read_activity_kind(&mut input, node_count, activity.labels.len())?;
        let mut series = ByteReader::new(SUMMARY.name, input.read_length_prefixed()?);
        if !is_wanted(subject) {
            continue;
        }

        entries.clear();
        let mut minute = 0;
        while series.remaining() > 0 {
            let difference = series.read_varint32()?;
            minute = add_minutes(&series, minute, difference, 1)?;
            let measures = read_measures(&mut series)?;
            if let Some(merged) = merged_minute(subject, minute) {
                entries.push((merged, measures));
            }
        }
        for (minute, measures) in sum_by_minute(&entries, &mut buffer) {
            let key = ActivityKey {
                minute,
                resource,
                subject,
            };
            activity.entries.push((key, measures));
        }
    }
    input.expect_end()?;
    Ok(Rollup::from_service_summary(resources, activity))
}

/// Decodes the entries that [`ServiceSummaryWriter::add`] has appended to a series.
fn read_added(bytes: &[u8]) -> Result<Vec<Entry>, Error> {
    let mut input = ByteReader::new(SUMMARY.name, bytes);
    let mut entries = Vec::new();
    while input.remaining() > 0 {
        let minute = input.read_varint32()?;
        entries.push((minute, read_measures(&mut input)?));
    }
    Ok(entries)
}

/// Adds up the consecutive entries that have the same minute.
fn sum_by_minute(entries: &[Entry], buffer: &mut HistogramSum) -> Vec<Entry> {
    let mut sums = Vec::new();
    for same in entries.chunk_by(|one, next| one.0 == next.0) {
        let measures = same.iter().map(|(_, measures)| measures);
        sums.push((same[0].0, ActivityMeasures::sum(measures, buffer)));
    }
    sums
}
