use serde_json::{Value, json};
use takt_stored::policy_rule::Rule;
use takt_stored::{AndRule, PolicySpec, TraceqlRule};

use crate::policy_set::{new_policy_spec, wrap_rule};
use crate::{Translation, grafana, import, to_collector, to_refinery};

const EVERY_TYPE: &str = r#"
- {name: a, type: always_sample}
- {name: b, type: trace_flags}
- {name: c, type: probabilistic, probabilistic: {sampling_percentage: 0.07, hash_salt: pepper}}
- {name: d, type: latency, latency: {threshold_ms: 250, upper_threshold_ms: 900}}
- {name: e, type: status_code, status_code: {status_codes: [ERROR, OK]}}
- {name: f, type: string_attribute, string_attribute: {key: k, values: [^v], enabled_regex_matching: true}}
- {name: g, type: numeric_attribute, numeric_attribute: {key: k, min_value: -3, invert_match: true}}
- {name: h, type: boolean_attribute, boolean_attribute: {key: k, value: false}}
- {name: i, type: trace_state, trace_state: {key: k, values: [v]}}
- {name: j, type: span_count, span_count: {min_spans: 2, max_spans: 9}}
- {name: k, type: rate_limiting, rate_limiting: {spans_per_second: 5}}
- {name: l, type: bytes_limiting, bytes_limiting: {bytes_per_second: 5, burst_capacity: 7}}
- {name: m, type: ottl_condition, ottl_condition: {error_mode: silent, spanevent: ['name == "x"']}}
- {name: o, type: and, and: {and_sub_policy: [{name: trace_flags-1, type: trace_flags}]}}
- {name: p, type: drop, drop: {drop_sub_policy: [{name: trace_flags-1, type: trace_flags}]}}
- {name: q, type: not, not: {not_sub_policy: {name: trace_flags-1, type: trace_flags}}}
- name: r
  type: composite
  composite:
    max_total_spans_per_second: 100
    policy_order: [all]
    composite_sub_policy: [{name: all, type: always_sample}]
    rate_allocation: [{policy: all, percent: 40}]
"#;

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

fn policy(kind: &str, body: &str) -> PolicySpec {
    new_policy_spec(
        kind.into(),
        grafana::rule_from_grafana(kind, &yaml(body))
            .unwrap()
            .rule
            .unwrap(),
    )
}

fn imported(kind: &str, body: &str) -> Value {
    let document = json!({ "policies": [{ "name": "p", "type": kind, kind: yaml(body) }] });
    grafana::rule_to_grafana(import(&document).unwrap().value[0].rule.as_ref().unwrap()).1
}

fn collector(specs: &[PolicySpec]) -> Value {
    to_collector(specs).unwrap().value["processors"]["tail_sampling"]["policies"].take()
}

fn refinery(specs: &[PolicySpec]) -> Value {
    to_refinery(specs).unwrap().value["Samplers"]["__default__"]["RulesBasedSampler"]["Rules"]
        .take()
}

fn from_rules(rules: &Value) -> Vec<PolicySpec> {
    let document =
        json!({ "Samplers": { "__default__": { "RulesBasedSampler": { "Rules": rules } } } });
    import(&document).unwrap().value
}

#[test]
fn every_type_of_the_collector_comes_back_wherever_the_processor_stands() {
    let processor = json!({ "policies": yaml(EVERY_TYPE) });
    let nested =
        json!({ "spec": { "config": { "processors": { "tail_sampling/a": processor } } } });
    for document in [processor, nested] {
        assert_eq!(
            collector(&import(&document).unwrap().value),
            yaml(EVERY_TYPE)
        );
    }
}

#[test]
fn bodies_of_grafana_come_back() {
    let own = "
- {type: diversity}
- {type: diversity, diversity: {fingerprint: edges, window_ms: 60000, per_window: 2}}
- {type: volumetric, volumetric: {sampling_percentage: 5}}";
    for policy in yaml(&[EVERY_TYPE, own].concat()).as_array().unwrap() {
        let kind = policy["type"].as_str().unwrap();
        let body = policy.get(kind).cloned().unwrap_or_else(|| json!({}));
        assert_eq!(
            grafana::rule_to_grafana(&grafana::rule_from_grafana(kind, &body).unwrap()),
            (kind, body)
        );
    }
}

#[test]
fn what_grafana_cannot_say_cannot_be_written_back() {
    let query = wrap_rule(Rule::Traceql(TraceqlRule::default()));
    let policies = vec![query.clone()];
    for rule in [query, wrap_rule(Rule::And(AndRule { policies }))] {
        let (kind, body) = grafana::rule_to_grafana(&rule);
        assert_eq!(body, json!({}));
        assert!(grafana::rule_from_grafana(kind, &body).is_err());
    }
}

#[test]
fn errors_say_where() {
    for (document, words) in [
        (
            "policies: [{name: slow, type: latency, latency: {limit: 1}}]",
            "`slow`: unknown field `limit`",
        ),
        (
            "policies: [{name: slow, type: latency, latency: {threshold_ms: -1}}]",
            "-1 is not a valid value for `threshold_ms`",
        ),
        (
            "{tail_sampling: {policies: []}, tail_sampling/b: {policies: []}}",
            "`.tail_sampling/b`",
        ),
        (
            "Samplers: {prod: {DynamicSampler: {}}}",
            "`prod`: `DynamicSampler`: required field `SampleRate` is missing",
        ),
    ] {
        let error = import(&yaml(document)).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_bound_of_zero_is_none_to_the_collector() {
    let (kind, body) = ("numeric_attribute", "{key: k, min_value: 0, max_value: 9}");
    assert_eq!(imported(kind, body), yaml("{key: k, max_value: 9}"));
    assert_eq!(
        collector(&[policy(kind, body)])[0]["ottl_condition"]["span"][0],
        r#"span.attributes["k"] >= 0 and span.attributes["k"] <= 9"#
    );
}

#[test]
fn parts_get_the_order_and_the_budgets_that_the_collector_gives_them() {
    let body = "
        max_total_spans_per_second: 100
        policy_order: [b, a]
        composite_sub_policy: [{name: a, type: trace_flags}, {name: b, type: always_sample}]
        rate_allocation: [{policy: a, percent: 75}]";
    let body = imported("composite", body);
    assert_eq!(body["max_total_spans_per_second"], 125);
    assert_eq!(
        body["rate_allocation"],
        yaml("[{policy: a, percent: 60}, {policy: b, percent: 40}]")
    );
}

#[test]
fn an_export_keeps_more_or_fails() {
    let mut shadow = policy("trace_flags", "{}");
    shadow.shadow = true;
    let mut veto = policy("drop", "drop_sub_policy: [{type: always_sample}]");
    veto.expires_at = Some(1);
    let all = policy("always_sample", "{}");
    assert_eq!(collector(&[shadow])[0]["type"], "always_sample");
    assert_eq!(
        refinery(&[veto, all]),
        yaml("[{Name: always_sample, SampleRate: 1}]")
    );
    for export in [to_collector, to_refinery] {
        assert!(export(&[policy("diversity", "{}")]).is_err());
    }
}

#[test]
fn rules_of_refinery_come_back() {
    let rules = yaml("
        - {Name: a, Drop: true, Conditions: [{Field: root.name, Operator: starts-with, Value: ping}]}
        - Name: b
          Scope: span
          SampleRate: 4
          Conditions:
            - {Fields: [code, status], Operator: in, Value: [429, 503], Datatype: int}
            - {Field: plan, Operator: '!=', Value: free}
            - {Field: error, Operator: exists}
        - {Name: c, SampleRate: 1, Conditions: [{Operator: has-root-span, Value: false}]}
        - Name: d
          Sampler:
            EMADynamicSampler: {GoalSampleRate: 9, FieldList: [name], MaxKeys: 7, UseTraceLength: true, AdjustmentInterval: 90s,
              Weight: 0.25, AgeOutValue: 0.1, BurstMultiple: 1.5, BurstDetectionDelay: 4}");
    assert_eq!(refinery(&from_rules(&rules)), rules);
}

#[test]
fn what_refinery_does_unsaid_is_said() {
    let rules = yaml("[{Conditions: [{Field: k, Operator: '!=', Value: v, Datatype: string}]}]");
    let said = "
        - {Name: rule, Drop: true, Conditions: [{Field: k, Operator: not-in, Value: [v]}]}
        - {Name: otherwise, SampleRate: 1}";
    assert_eq!(refinery(&from_rules(&rules)), yaml(said));
}

#[test]
fn other_environments_are_shadows() {
    let document = "
        Samplers:
          __default__: {DynamicSampler: {SampleRate: 2, FieldList: [k], ClearFrequency: 1m30s}}
          test: {DeterministicSampler: {SampleRate: 1}}";
    let Translation { value, remarks } = import(&yaml(document)).unwrap();
    assert!(!value[0].shadow && value[1].shadow);
    assert!(
        remarks[1].starts_with("`test`: imported as a shadow"),
        "{remarks:?}"
    );
    let last = remarks.last().unwrap();
    assert!(
        last.contains("ignores the attribute `SampleRate`"),
        "{last}"
    );
    assert_eq!(
        refinery(&value)[0]["Sampler"]["DynamicSampler"]["ClearFrequency"],
        "90s"
    );
}

#[test]
fn refinery_is_asked_vetoes_first_and_small_shares_last() {
    let specs = [
        policy("probabilistic", "sampling_percentage: 30"),
        policy("status_code", "status_codes: [ERROR]"),
        policy(
            "drop",
            "drop_sub_policy: [{type: span_count, span_count: {min_spans: 99}}]",
        ),
    ];
    let rules = "
        - {Name: drop, Drop: true, Conditions: [{Field: '?.NUM_DESCENDANTS', Operator: '>=', Value: 99}]}
        - {Name: status_code, SampleRate: 1, Conditions: [{Field: status_code, Operator: in, Value: [2]}]}
        - {Name: probabilistic, SampleRate: 3}";
    assert_eq!(refinery(&specs), yaml(rules));
}

#[test]
fn a_range_of_latencies_needs_no_root_span_in_refinery_and_vetoes_nothing() {
    let range = "{threshold_ms: 5, upper_threshold_ms: 9}";
    let veto = format!("drop_sub_policy: [{{type: latency, latency: {range}}}]");
    let rules = refinery(&[policy("drop", &veto), policy("latency", range)]);
    let any_span = "[{Field: duration_ms, Operator: '>', Value: 5}, {Field: duration_ms, Operator: '<=', Value: 9}]";
    assert_eq!(rules[0]["Name"], "latency");
    assert_eq!(rules[0]["Conditions"], yaml(any_span));
}

#[test]
fn a_collectors_wait_and_its_other_samplers_are_remarked_on() {
    let remarks = |wait: &str| {
        let document = format!(
            "config: {{ processors: {{ batch: {{}}, probabilistic_sampler/half: {{ sampling_percentage: 50 }},
               tail_sampling: {{ {wait} policies: [{{ name: all, type: always_sample }}] }} }} }}"
        );
        import(&yaml(&document)).unwrap().remarks
    };
    let [wait, sampler] = remarks("decision_wait: 2m,").try_into().unwrap();
    assert!(wait.contains("waits 2m") && wait.contains("`ingest.decision_wait`"));
    assert!(sampler.starts_with("`probabilistic_sampler/half`: not imported"));
    assert!(remarks("")[0].contains("waits 30s"));
}

#[test]
fn a_set_that_only_drops_is_remarked_on_and_keeps_the_rest_when_exported() {
    let document = "policies: [{name: everything, type: drop, drop: {drop_sub_policy: [{name: a, type: span_count, span_count: {min_spans: 99}}]}}]";
    let Translation { value, remarks } = import(&yaml(document)).unwrap();
    assert!(
        remarks.concat().contains("the Collector drops every trace"),
        "{remarks:?}"
    );
    assert_eq!(
        collector(&value)[1],
        yaml("{name: everything-2, type: always_sample}")
    );
    assert_eq!(
        refinery(&value)[1],
        yaml("{Name: everything-2, SampleRate: 1}")
    );
}
