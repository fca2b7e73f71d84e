use super::*;

const ALERT: &str = r#"[{"name":"checkout","interval":"1m","query_window":"5m","rules":[
    {"alert":"Slow","expr":"{ } | rate() > 1","for":"90s","labels":{"severity":"page"},
     "annotations":{"summary":"{{ $labels.resource.service.name }} at {{$value}}"}},
    {"record":"shop:errors:rate","expr":"{ status = error } | rate()","labels":{"team":"a"}}]}]"#;

fn read(text: &str) -> Result<RuleGroups, RuleError> {
    text.parse()
}

/// Returns the error message for a group that contains only the invalid `rule`.
fn refused(rule: &str) -> String {
    read(&format!(r#"[{{"name":"g","rules":[{rule}]}}]"#))
        .unwrap_err()
        .to_string()
}

#[test]
fn rules_read_and_print_back_the_same() {
    let groups = read(ALERT).unwrap();
    let group = &groups[0];
    assert_eq!(group.interval, Some(Duration::from_secs(60)));
    assert_eq!(group.query_window, Some(Duration::from_secs(300)));
    assert_eq!(group.max_series(), DEFAULT_LIMIT);
    let RuleKind::Alert(alert) = &group.rules[0].kind else {
        panic!("{:?}", group.rules[0]);
    };
    assert_eq!(alert.pending_for, Duration::from_secs(90));
    assert_eq!(group.rules[1].name(), "shop:errors:rate");
    assert_eq!(read(&groups.to_string()).unwrap(), groups);
    assert!(groups.to_string().contains(r#""for":"1m30s""#), "{groups}");
}

#[test]
fn no_rules_are_an_empty_list() {
    assert_eq!(RuleGroups::default().to_string(), "[]");
    assert_eq!(read("[]").unwrap(), RuleGroups::default());
}

#[test]
fn what_is_wrong_is_named_with_its_place() {
    for (rule, says) in [
        (r#"{"alert":"A","record":"a","expr":"x"}"#, "exactly one"),
        (r#"{"expr":"x"}"#, "exactly one"),
        (r#"{"alert":"","expr":"x"}"#, "`alert` is empty"),
        (r#"{"alert":"A","expr":" "}"#, "`expr` is empty"),
        (r#"{"alert":"A","expr":"x","for":"soon"}"#, "`for`: `soon`"),
        (r#"{"alert":"A","expr":"x","for":"1ns"}"#, "milliseconds"),
        (r#"{"alert":"A","expr":"x","for":"1y"}"#, "from 0s to 168h"),
        (
            r#"{"record":"a.b","expr":"x"}"#,
            "`a.b` is not a metric name",
        ),
        (
            r#"{"record":"a","expr":"x","for":"1m"}"#,
            "`for` is allowed only in alerting rules",
        ),
        (
            r#"{"record":"a","expr":"x","labels":{"1":""}}"#,
            "label `1` is not",
        ),
        (
            r#"{"record":"a","expr":"x","labels":{"__name__":"b"}}"#,
            "label `__name__`",
        ),
        (
            r#"{"alert":"A","expr":"x","labels":{"alertname":"b"}}"#,
            "`alertname`",
        ),
        (
            r#"{"alert":"A","expr":"x","annotations":{"s":"{{ printf }}"}}"#,
            "annotation `s`: template `{{ printf }}`: the first argument",
        ),
        (
            r#"{"alert":"A","expr":"x","annotations":{"s":"a {{ $value"}}"#,
            "`{{` at byte 2",
        ),
        (
            r#"{"alert":"A","expr":"x","unless":"y"}"#,
            "unknown field `unless`",
        ),
    ] {
        let error = refused(rule);
        assert!(error.contains(says), "{rule}: {error}");
    }
    assert!(refused(r#"{"alert":"A","expr":""}"#).starts_with("group `g`, rule 1 (`A`): "),);
}

#[test]
fn a_limit_of_zero_allows_the_most_series() {
    let groups = read(r#"[{"name":"g","limit":0}]"#).unwrap();
    assert_eq!(groups[0].max_series(), MAX_LIMIT);
    // Release 0.3.0 cannot read a limit of 0.
    assert!(groups.to_string().contains(r#""limit":10000"#), "{groups}");
}

#[test]
fn groups_are_bounded_and_named_once() {
    let twice = r#"[{"name":"g","rules":[]},{"name":"g","rules":[]}]"#;
    assert_eq!(read(twice), Err(RuleError::GroupTwice("g".into())));
    for field in [
        r#""interval":"10ms""#,
        r#""limit":10001"#,
        r#""query_window":"0""#,
    ] {
        let text = format!(r#"[{{"name":"g",{field},"rules":[]}}]"#);
        assert!(
            matches!(read(&text), Err(RuleError::Group { .. })),
            "{field}"
        );
    }
    let many = |count, of: &str| format!("[{}]", vec![of; count].join(","));
    let rules = many(MAX_RULES + 1, r#"{"record":"a","expr":"x"}"#);
    assert_eq!(
        read(&format!(r#"[{{"name":"g","rules":{rules}}}]"#)),
        Err(RuleError::TooManyRules(MAX_RULES + 1))
    );
    let groups = many(MAX_GROUPS + 1, r#"{"name":"g"}"#);
    assert_eq!(read(&groups), Err(RuleError::TooManyGroups(MAX_GROUPS + 1)));
    let long = " ".repeat(MAX_BYTES + 1);
    assert_eq!(read(&long), Err(RuleError::TooLong(MAX_BYTES + 1)));
}

#[test]
fn templates_are_filled_in_by_the_names_labels_have_outside() {
    let template = Template::new("{{$labels.span.http.route}}={{ $value }}{{ $labels.x }}!".into());
    let template = template.unwrap();
    let labels = BTreeMap::from([("span_http_route".to_owned(), "/pay".to_owned())]);
    assert_eq!(template.expand(0.25, &labels), "/pay=0.25!");
    assert_eq!(template.expand(f64::INFINITY, &labels), "/pay=+Inf!");
    assert_eq!(
        attribute_to_label_name("resource.service.name"),
        "resource_service_name"
    );
    assert_eq!(attribute_to_label_name("0.5"), "_0_5");
}

#[test]
fn humanize_functions_format_the_value_as_prometheus_does() {
    for (function, value, expected) in [
        ("humanize", 0.0, "0"),
        ("humanize", 1_234_567.0, "1.235M"),
        ("humanize", -0.12, "-120m"),
        ("humanize", 999.99, "1000"),
        ("humanize", 1e30, "1e+06Y"),
        ("humanize", f64::INFINITY, "+Inf"),
        ("humanize1024", 0.12, "0.12"),
        ("humanize1024", 1023.0, "1023"),
        ("humanize1024", 1536.0, "1.5ki"),
        ("humanizeDuration", 0.0, "0s"),
        ("humanizeDuration", 0.000_12, "120us"),
        ("humanizeDuration", 12.3456, "12.35s"),
        ("humanizeDuration", 899.99, "14m 59s"),
        ("humanizeDuration", -86_405.0, "-1d 0h 0m 5s"),
        ("humanizeDuration", f64::NAN, "NaN"),
        ("humanizePercentage", 0.123_456, "12.35%"),
        ("humanizePercentage", 0.000_000_15, "1.5e-05%"),
        ("humanizePercentage", f64::NEG_INFINITY, "-Inf%"),
        ("humanizeTimestamp", -1.0, "1969-12-31 23:59:59 +0000 UTC"),
        (
            "humanizeTimestamp",
            951_782_400.0,
            "2000-02-29 00:00:00 +0000 UTC",
        ),
        (
            "humanizeTimestamp",
            1_700_000_000.5,
            "2023-11-14 22:13:20.5 +0000 UTC",
        ),
        ("humanizeTimestamp", 1e12, "1000000000000"),
    ] {
        for call in ["{{ $value | F }}", "{{$value|F}}", "{{ F $value }}"] {
            let template = Template::new(call.replace('F', function)).unwrap();
            assert_eq!(
                template.expand(value, &BTreeMap::new()),
                expected,
                "{template}"
            );
        }
    }
}

#[test]
fn other_function_calls_are_rejected() {
    for text in [
        "{{ humanize }}",
        "{{ $value | title }}",
        "{{ $value humanize }}",
        "{{ humanize $labels }}",
        "{{ $value | humanize 1 }}",
    ] {
        Template::new(text.to_owned()).unwrap_err();
    }
}

fn expand(text: &str, value: f64) -> String {
    let labels = [("http_route", "/pay"), ("service", "cart api")];
    let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let template = Template::new(text.to_owned()).unwrap();
    template.expand(value, &BTreeMap::from(labels))
}

#[test]
fn printf_formats_the_value_as_go_does() {
    for (format, value, expected) in [
        ("%.2f", 1.239, "1.24"),
        ("%.1f%%", 12.34, "12.3%"),
        ("%f", 0.5, "0.500000"),
        ("%.f", 99.9, "100"),
        ("%+8.1f|", 2.0, "    +2.0|"),
        ("%-6.1f|", 2.0, "2.0   |"),
        ("%07.2f", -1.5, "-001.50"),
        ("% .0f", 3.0, " 3"),
        ("%e", 1234.5, "1.234500e+03"),
        ("%.1E", 0.000_12, "1.2E-04"),
        ("%g", 100_000.0, "100000"),
        ("%v", 1_234_567.0, "1.234567e+06"),
        ("%.3g", 100.0, "100"),
        ("%.3g", 0.012_345, "0.0123"),
        ("%.1g", 99.0, "1e+02"),
        ("%06.2f", f64::INFINITY, "  +Inf"),
        ("%.2f", f64::NAN, "NaN"),
    ] {
        for call in [r#"{{ printf "?" $value }}"#, "{{$value|printf `?`}}"] {
            let text = call.replace('?', format);
            assert_eq!(expand(&text, value), expected, "{text}");
        }
    }
}

#[test]
fn common_prometheus_templates_are_expanded() {
    for (text, expected) in [
        ("{{ $labels }}", "map[http_route:/pay service:cart api]"),
        ("{{ .Labels.service }}: {{ .Value }}", "cart api: 1500"),
        (r#"{{ index $labels "http.route" }}"#, "/pay"),
        ("{{ $labels.service | title }}", "Cart Api"),
        ("{{ toUpper $labels.service }}", "CART API"),
        (r#"{{ "É" | toLower }}"#, "é"),
        (r#"{{ $value | humanize | printf "%5s" }}"#, " 1.5k"),
        (
            r#"{{ printf "%.4s \"}}\" %v" $labels.service $value }}"#,
            r#"cart "}}" 1500"#,
        ),
        ("a \n{{- $value -}} b {{/* }} */}}", "a1500b "),
    ] {
        assert_eq!(expand(text, 1500.0), expected, "{text}");
    }
}

#[test]
fn unsupported_templates_are_rejected_with_the_reason() {
    let long = format!("{{{{ $labels.a {} }}}}", "| title ".repeat(100));
    for (text, reason) in [
        (r#"{{ printf "%d" $value }}"#, "`%.0f` for a whole number"),
        (r#"{{ printf "%f" $labels.a }}"#, "`%f` cannot format text"),
        (r#"{{ printf "%x" $value }}"#, "`%x` is not supported"),
        (r#"{{ printf "%#g" $value }}"#, "`%#g` is not supported"),
        (r#"{{ printf "%.999f" $value }}"#, "at most 100"),
        (r#"{{ printf "%.1f%" $value }}"#, "`%%` for a percent sign"),
        (r#"{{ printf "%f %f" $value }}"#, "one verb for each"),
        (r#"{{ $value | printf "none" }}"#, "one verb for each"),
        (r#"{{ printf "%f $value }}"#, "no closing"),
        ("{{ $value | }}", "a value is missing"),
        ("{{}}", "a value is missing"),
        (long.as_str(), "nested more than"),
    ] {
        let error = Template::new(text.to_owned()).unwrap_err().to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn rules_inherit_the_group_labels_that_they_do_not_set() {
    let text = r#"[{"name":"g","labels":{"severity":"ticket","team":"shop"},"rules":[{"alert":"A","expr":"x","labels":{"severity":"page"}},{"record":"r","expr":"x"}]}]"#;
    let groups = read(text).unwrap();
    assert_eq!(groups.to_string(), text);

    let rules = &groups[0].rules;
    let (RuleKind::Alert(alert), RuleKind::Record(record)) = (&rules[0].kind, &rules[1].kind)
    else {
        panic!("{rules:?}");
    };
    assert_eq!(alert.labels["severity"].to_string(), "page");
    assert_eq!(alert.labels["team"].to_string(), "shop");
    assert_eq!(record.labels, groups[0].labels);
}

#[test]
fn group_labels_are_validated_and_count_once_for_each_rule() {
    let invalid = read(r#"[{"name":"g","labels":{"a.b":"c"}}]"#).unwrap_err();
    assert!(
        invalid.to_string().starts_with("group `g`: label `a.b`"),
        "{invalid}"
    );

    let value = "v".repeat(999);
    let rules = [r#"{"record":"a","expr":"x"}"#; 300].join(",");
    let text = format!(r#"[{{"name":"g","labels":{{"a":"{value}"}},"rules":[{rules}]}}]"#);
    assert_eq!(read(&text), Err(RuleError::GroupLabelsTooLong(300_000)));
}

#[test]
fn group_names_are_unique_within_a_namespace() {
    let text = r#"[{"name":"g","namespace":"a"},{"name":"g","namespace":"b"},{"name":"g"}]"#;
    let groups = read(text).unwrap();
    let names = Vec::from_iter(groups.iter().map(|group| group.qualified_name()));
    assert_eq!(names, ["a/g", "b/g", "g"]);
    assert_eq!(read(&groups.to_string()).unwrap(), groups);

    let twice = read(&text.replace(r#""b""#, r#""a""#));
    assert_eq!(twice, Err(RuleError::GroupTwice("a/g".into())));
}
