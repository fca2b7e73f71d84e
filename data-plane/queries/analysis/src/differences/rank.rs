//! Finds the span properties that are significantly more frequent in the selection than in the baseline, and sorts them
//! by the size of the difference.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use takt_engine::metrics::{ComparisonCounts, ROOT_ATTRIBUTE_PREFIX, SortableValueKey};
use takt_model::semconv;
use takt_traceql::{Field, FieldKind, Filter, Intrinsic, Scope};

use super::condition::SpanProperty;
use super::estimate::{FractionEstimate, SubsampleOrigin, WeightedCounts, Z_95};
use super::sample::{BASELINE, SELECTION, StratifiedSample, Stratum, matching_span_counts};
use super::{AttributeDifference, AttributeDifferences};

/// Minimum difference between a property's fractions in the selection and in the baseline. A property is reported only
/// if the lower confidence limit of its difference (see `Z_STRICT`) reaches this value.
const MIN_DIFFERENCE: f64 = 0.02;
/// The standard normal quantile for the significance test. Hundreds of values are tested, so the usual 95 % confidence
/// level would let some values pass by chance.
const Z_STRICT: f64 = 3.5;
/// Minimum number of selected traces that must have a property. A rarer property describes individual traces rather
/// than a pattern.
const MIN_TRACES: usize = 3;
const MAX_VALUES_PER_ATTRIBUTE: usize = 3;
/// Failed spans always have an error's message or code, which does not say why they fail. Such a
/// property ranks by this fraction of its difference.
const OUTCOME_DISCOUNT: f64 = 0.5;
/// The attributes that users recognize most easily. If several properties have the same counts, a value of one of
/// these attributes is preferred to represent the group.
const PREFERRED: [&str; 3] = ["resource.service.name", "name", "rootName"];
/// A field that `compare()` counts but the ranking ignores. A span's number of children mostly depends on its
/// operation, so this field would only repeat other findings.
const CHILD_COUNT: &str = "span:childCount";

/// A property that is significantly more frequent in the selection than in the baseline.
struct SignificantProperty {
    property: SpanProperty,
    tallies: [WeightedCounts; 2],
    selection: FractionEstimate,
    baseline: FractionEstimate,
}

/// The attribute counts of each subsample, and the estimated span totals of the baseline and the selection.
struct SampleCounts<'a> {
    subsamples: Vec<(SubsampleOrigin, &'a ComparisonCounts)>,
    scales: Vec<f64>,
    all: [WeightedCounts; 2],
}

pub(super) fn rank_differences(
    sample: StratifiedSample,
    selection: &Filter,
    limit: usize,
) -> AttributeDifferences {
    let counts = SampleCounts::new(&sample.strata);
    let [baseline_spans, selection_spans] = counts.all.each_ref().map(WeightedCounts::total);
    let mut findings = Vec::new();
    if baseline_spans > 0.0 && selection_spans > 0.0 {
        let mut names = counts.attribute_names();
        names.remove(CHILD_COUNT);
        for name in attributes_in_selection_filter(selection) {
            names.remove(name.as_str());
            names.remove(format!("{ROOT_ATTRIBUTE_PREFIX}{name}").as_str());
        }
        let mut root_findings = Vec::new();
        for name in names {
            match name.strip_prefix(ROOT_ATTRIBUTE_PREFIX) {
                Some(field) => root_findings.extend(counts.significant_properties(name, field)),
                None => findings.extend(counts.significant_properties(name, name)),
            }
        }
        root_findings.retain(|root| !findings.iter().any(|own| root.repeats(own)));
        for root in root_findings {
            if let Some(property) = root.property.into_root_property() {
                findings.push(SignificantProperty { property, ..root });
            }
        }
    }
    AttributeDifferences {
        differences: merge_and_rank(findings, limit),
        selection_spans: selection_spans.round(),
        baseline_spans: baseline_spans.round(),
        sample: sample.size(),
    }
}

/// Returns the attributes that the selection's filter refers to. The ranking ignores these attributes, because they
/// are expected to differ from the baseline.
fn attributes_in_selection_filter(selection: &Filter) -> Vec<String> {
    let mut names = Vec::new();
    if let Some(expr) = &selection.expr {
        expr.for_each_field(&mut |field: &Field| match &field.kind {
            FieldKind::Attribute(Scope::Any, key) if !field.parent => {
                let scopes = [
                    Scope::Span,
                    Scope::Resource,
                    Scope::Event,
                    Scope::Instrumentation,
                ];
                names.extend(scopes.map(|scope| Field::attribute(scope, key.as_str()).to_string()));
            }
            FieldKind::Intrinsic(Intrinsic::ErrorGroup) => {
                let sources = [
                    Field::intrinsic(Intrinsic::Status),
                    Field::intrinsic(Intrinsic::StatusMessage),
                    Field::attribute(Scope::Span, semconv::ERROR_TYPE),
                    Field::attribute(Scope::Event, semconv::EXCEPTION_TYPE),
                    Field::attribute(Scope::Event, semconv::EXCEPTION_MESSAGE),
                ];
                names.extend(sources.iter().map(Field::to_string));
            }
            _ => names.push(field.to_string()),
        });
    }
    names
}

/// Merges the findings that have the same counts, and returns the largest differences.
fn merge_and_rank(
    mut findings: Vec<SignificantProperty>,
    limit: usize,
) -> Vec<AttributeDifference> {
    findings.sort_by_key(|SignificantProperty { property, .. }| {
        let preferred = PREFERRED.iter().position(|it| *it == property.attribute);
        let preference = preferred.unwrap_or(PREFERRED.len());
        (
            property.query.is_some(),
            property.value.is_none(),
            property.is_outcome(),
            preference,
            property.attribute.len(),
        )
    });
    let mut distinct: Vec<(SignificantProperty, Vec<SpanProperty>)> = Vec::new();
    for finding in findings {
        match distinct
            .iter_mut()
            .find(|(it, _)| it.has_same_counts(&finding))
        {
            Some((_, equivalent)) => equivalent.push(finding.property),
            None => distinct.push((finding, Vec::new())),
        }
    }
    distinct.sort_by(|(a, _), (b, _)| b.relevance().total_cmp(&a.relevance()));
    distinct.truncate(limit);
    let difference =
        |(finding, equivalent): (SignificantProperty, Vec<SpanProperty>)| AttributeDifference {
            property: finding.property,
            selection: finding.selection.confidence_interval(Z_95),
            baseline: finding.baseline.confidence_interval(Z_95),
            equivalent,
        };
    distinct.into_iter().map(difference).collect()
}

impl SignificantProperty {
    fn difference(&self) -> f64 {
        self.selection.fraction - self.baseline.fraction
    }

    fn relevance(&self) -> f64 {
        if self.property.is_outcome() {
            OUTCOME_DISCOUNT * self.difference()
        } else {
            self.difference()
        }
    }

    /// Whether this finding on the root span adds nothing to `own`, a finding on the span itself.
    fn repeats(&self, own: &Self) -> bool {
        self.property == own.property && self.difference() < own.difference() + MIN_DIFFERENCE
    }

    fn has_same_counts(&self, other: &Self) -> bool {
        let mut sides = self.tallies.iter().zip(&other.tallies);
        sides.all(|(a, b)| a.has_same_counts(b))
    }
}

impl<'a> SampleCounts<'a> {
    fn new(strata: &'a [Stratum]) -> Self {
        let scales = Vec::from_iter(strata.iter().map(Stratum::extrapolation_factor));
        let (mut subsamples, mut all) = (Vec::new(), WeightedCounts::empty_pair(strata.len()));
        for (stratum, scale) in scales.iter().copied().enumerate() {
            for (subsample, comparison) in strata[stratum].subsamples().enumerate() {
                let origin = SubsampleOrigin {
                    stratum,
                    subsample,
                    scale,
                };
                WeightedCounts::add_to_pair(&mut all, matching_span_counts(comparison), origin);
                subsamples.push((origin, comparison));
            }
        }
        Self {
            subsamples,
            scales,
            all,
        }
    }

    fn attribute_names(&self) -> BTreeSet<&'a str> {
        let attributes = self.subsamples.iter().flat_map(|(_, it)| it.attributes());
        attributes.map(|attribute| attribute.name()).collect()
    }

    /// Returns the values of the attribute `name` that are significantly more frequent in the selection. If there is
    /// no such value, tests the presence and the absence of the attribute instead. The conditions refer to `field`.
    fn significant_properties(&self, name: &str, field: &str) -> Vec<SignificantProperty> {
        let (mut values, mut present) = (
            self.frequent_values(name),
            WeightedCounts::empty_pair(self.scales.len()),
        );
        for (origin, comparison) in &self.subsamples {
            let Some(attribute) = comparison.attribute(name) else {
                continue;
            };
            WeightedCounts::add_to_pair(&mut present, attribute.totals(), *origin);
            for (key, counts) in attribute.values() {
                if let Some(tallies) = values.get_mut(&key) {
                    WeightedCounts::add_to_pair(tallies, counts, *origin);
                }
            }
        }
        let mut findings = Vec::new();
        for (key, tallies) in values {
            findings.extend(
                self.test_significance(SpanProperty::for_value(field, key.decode()), tallies),
            );
        }
        findings.sort_by(|a, b| b.difference().total_cmp(&a.difference()));
        findings.truncate(MAX_VALUES_PER_ATTRIBUTE);
        if findings.is_empty() {
            let absent =
                [BASELINE, SELECTION].map(|side| present[side].complement(&self.all[side]));
            findings.extend(self.test_significance(SpanProperty::for_presence(field), present));
            findings.extend(self.test_significance(SpanProperty::for_absence(field), absent));
        }
        findings
    }

    /// Returns the values of the attribute `name` that are frequent enough in the selection to reach `MIN_DIFFERENCE`.
    /// Each value has zero counts, for the caller to fill.
    fn frequent_values(&self, name: &str) -> BTreeMap<SortableValueKey<'a>, [WeightedCounts; 2]> {
        let mut weights = HashMap::<SortableValueKey<'a>, f64>::new();
        for &(origin, comparison) in &self.subsamples {
            let attribute = comparison.attribute(name);
            for (key, counts) in attribute.into_iter().flat_map(|it| it.values()) {
                for count in counts
                    .iter()
                    .filter(|count| count.comparison_side() == SELECTION)
                {
                    *weights.entry(key).or_default() += count.weight * origin.scale;
                }
            }
        }
        let min = MIN_DIFFERENCE * self.all[SELECTION].total();
        let frequent = weights.into_iter().filter(|(_, weight)| *weight >= min);
        let tallies = frequent.map(|(key, _)| (key, WeightedCounts::empty_pair(self.scales.len())));
        tallies.collect()
    }

    fn test_significance(
        &self,
        property: SpanProperty,
        tallies: [WeightedCounts; 2],
    ) -> Option<SignificantProperty> {
        let estimate = |side: usize| tallies[side].estimate_fraction(&self.all[side], &self.scales);
        let (selection, baseline) = (estimate(SELECTION), estimate(BASELINE));
        let stands_out = tallies[SELECTION].trace_count_lower_bound() >= MIN_TRACES
            && selection.difference_lower_bound(baseline, Z_STRICT) >= MIN_DIFFERENCE;
        stands_out.then_some(SignificantProperty {
            property,
            tallies,
            selection,
            baseline,
        })
    }
}
