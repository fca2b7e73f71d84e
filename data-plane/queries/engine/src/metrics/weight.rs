//! Computes how many spans each sampled span represents, from its trace state.

use takt_policy::trace_state::span_weight;
use takt_trace::SpanColumns;
pub(super) use takt_trace::rollup::span_variance_contribution;

/// The weight of every row: `1 / p`, where `p` comes from the consistent probability sampling field
/// of the W3C trace state (`ot=th:…`). A row without that field has weight 1.
pub(super) struct RowWeights<'a> {
    columns: &'a SpanColumns,
    /// The weight of each trace state, indexed by its dictionary code.
    by_state: Vec<f64>,
    /// The number of matching spans in each trace. If set, each row yields its contribution to the
    /// [variance](super::confidence) instead of its weight.
    pub(super) clusters: Option<Vec<u32>>,
    /// For rows that come from a rollup, the number of spans that each row stands for.
    pub(super) counts: &'a [f64],
}

impl<'a> RowWeights<'a> {
    pub(super) fn new(columns: &'a SpanColumns) -> Self {
        let by_state = (0..)
            .take(columns.trace_states.len())
            .map(|code| span_weight(columns.trace_states.text(code)))
            .collect();
        Self {
            columns,
            by_state,
            clusters: None,
            counts: &[],
        }
    }

    /// Whether every trace state of the columns has the weight 1.
    pub(super) fn are_all_one(&self) -> bool {
        self.by_state.iter().all(|weight| *weight == 1.0)
    }

    /// Returns the rows whose trace state has another weight than 1, with that weight.
    pub(super) fn weighted_rows(&self) -> impl Iterator<Item = (u32, f64)> {
        let states = &self.columns.trace_state;
        let weights = states.values.iter().map(|it| self.by_state[*it as usize]);
        let rows = states.rows.iter().copied().zip(weights);
        rows.filter(|(_, weight)| *weight != 1.0)
    }

    /// Replaces `weights` with the [weight](Self::get) of each of the ascending `rows`.
    pub(super) fn fill(&self, rows: &[u32], weights: &mut Vec<f64>) {
        weights.clear();
        let (Some(&first), Some(&last)) = (rows.first(), rows.last()) else {
            return;
        };
        if !self.counts.is_empty() || self.clusters.is_some() {
            weights.extend(rows.iter().map(|row| self.get(*row)));
            return;
        }

        // Both lists of rows ascend, so one pass replaces a search for each row.
        let states = &self.columns.trace_state;
        let skipped = states.rows.partition_point(|row| *row < first);
        let states = states.rows[skipped..].iter().zip(&states.values[skipped..]);
        let is_contiguous = (last - first) as usize + 1 == rows.len();

        weights.resize(rows.len(), 1.0);
        let mut at = 0;
        for (&row, &state) in states.take_while(|(row, _)| **row <= last) {
            if is_contiguous {
                at = (row - first) as usize;
            }
            while rows[at] < row {
                at += 1;
            }
            if rows[at] == row {
                weights[at] = self.by_state[state as usize];
            }
        }
    }

    pub(super) fn get(&self, row: u32) -> f64 {
        if let Some(count) = self.counts.get(row as usize) {
            return *count;
        }
        let state = self.columns.trace_state.get(row);
        let weight = state.map_or(1.0, |code| self.by_state[code as usize]);
        match &self.clusters {
            None => weight,
            Some(clusters) => span_variance_contribution(
                weight,
                clusters[self.columns.trace[row as usize] as usize],
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use takt_policy::sampling::Threshold;
    use takt_trace::span_groups::mix_bits;

    use super::*;

    #[test]
    fn a_threshold_says_how_many_spans_were_dropped() {
        for (state, expected) in [
            ("", 1.0),
            ("vendor=1", 1.0),
            ("ot=rv:00000000000000", 1.0),
            ("ot=th:0", 1.0),
            ("ot=th:8", 2.0),
            ("x=1, ot=th:c , y=2", 4.0),
            ("ot=p:8;th:fd70a4", 100.0),
            ("ot=th:fffffffffffffff", 1.0),
            ("ot=th:+8", 1.0),
            ("takt=at:1;p:3,ot=th:8", 2.0),
            ("takt=at:1;back:1", 0.0),
            ("takt=at:1;th:8;back:late", 0.0),
            ("takt=at:1;back:late", 1.0),
        ] {
            assert!((span_weight(state) - expected).abs() < 1e-4, "{state}");
        }
    }

    #[test]
    fn a_batch_has_the_weight_of_each_of_its_rows() {
        let mut columns = SpanColumns::default();
        let codes = ["ot=th:8", "ot=th:c"].map(|it| columns.trace_states.intern(it.as_bytes()));
        for (row, code) in [(1, 0), (2, 1), (5, 0), (9, 1)] {
            columns.trace_state.push(row, codes[code]);
        }
        let weights = RowWeights::new(&columns);

        let mut found = Vec::new();
        for bits in 0..1_u32 << 11 {
            let rows = Vec::from_iter((0..11_u32).filter(|row| (bits >> row) & 1 == 1));
            weights.fill(&rows, &mut found);
            let expected = Vec::from_iter(rows.iter().map(|row| weights.get(*row)));
            assert_eq!(found, expected, "{rows:?}");
        }
    }

    #[test]
    fn weights_add_up_to_what_there_was_before_sampling() {
        const SPANS: u32 = 100_000;
        for th in ["0", "2", "55555555555555", "8", "aaaaaaaaaaaaaa", "f"] {
            let below = Threshold::parse(th).unwrap();
            let random = (0..u64::from(SPANS)).map(|n| mix_bits(n + 1) >> 8);
            let kept = random.filter(|random| below.keeps_trace(*random));
            let counted: f64 = kept
                .map(|random| span_weight(&format!("ot=th:{th};rv:{random:014x}")))
                .sum();
            let off = counted / f64::from(SPANS) - 1.0;
            assert!(off.abs() < 0.03, "th:{th} is off by {off}");
        }
    }
}
