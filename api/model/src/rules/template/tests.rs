//! The expected texts of the tests named `as_in_prometheus` are the output of Prometheus's package
//! `template`, for the same labels and a value of 1500.

use super::*;

fn labels() -> BTreeMap<String, String> {
    let labels = [
        ("http_route", "/pay"),
        ("instance", "db-1.example.com:9100"),
        ("service", "cart api"),
        ("status", "503"),
    ];
    BTreeMap::from(labels.map(|(name, value)| (name.to_owned(), value.to_owned())))
}

fn parse(text: &str) -> Template {
    Template::new(text.to_owned()).unwrap()
}

fn assert_expansions(cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        assert_eq!(parse(text).expand(1500.0, &labels()), *expected, "{text}");
    }
}

fn assert_rejected(cases: &[(&str, &str)]) {
    for (text, reason) in cases {
        let error = Template::new((*text).to_owned()).unwrap_err().to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn conditions_expand_as_in_prometheus() {
    assert_expansions(&[
        ("{{ if $labels.service }}a{{ else }}b{{ end }}", "a"),
        ("{{ if $labels.missing }}a{{ else }}b{{ end }}", "b"),
        (
            "{{ if gt $value 2000.0 }}page{{ else if gt $value 1e3 }}ticket{{ else }}none{{ end }}",
            "ticket",
        ),
        (
            r#"{{ if eq $labels.status "500" "503" }}down{{ end }}"#,
            "down",
        ),
        (r#"{{ if eq $labels.missing "" }}unset{{ end }}"#, "unset"),
        (
            r#"{{ if and $labels.service (not (eq $labels.status "200")) }}bad{{ end }}"#,
            "bad",
        ),
        (
            "{{ if and $labels.missing (humanize $labels.service) }}a{{ else }}b{{ end }}",
            "b",
        ),
        (
            r#"{{ or $labels.missing $labels.service "none" | toUpper }}"#,
            "CART API",
        ),
        (
            r#"{{ and 1 $value }} {{ or 0 false }} {{ $labels.missing | or "" }}|"#,
            "1500 false |",
        ),
        (
            r#"{{ lt "a" "b" }} {{ le 2 2 }} {{ ge -1.5 .5 }} {{ ne true false }}"#,
            "true true false true",
        ),
        (
            "{{ with $labels.service }}in {{ . }}{{ end }}",
            "in cart api",
        ),
        (
            "{{ with $labels.missing }}{{ . }}{{ else with $labels.status }}{{ . }}{{ end }}",
            "503",
        ),
        (
            "{{ with $labels.missing }}a{{ else }}{{ .Value }}{{ end }}",
            "1500",
        ),
        (
            "{{ with $labels }}{{ .status }} {{ $.Value }} {{ $.Labels.service }}{{ end }}",
            "503 1500 cart api",
        ),
        (
            "{{ with $x := $labels.missing }}a{{ else }}[{{ $x }}]{{ end }}",
            "[]",
        ),
        (
            "{{ with $externalLabels.cluster }}in {{ . }}{{ else }}{{ .ExternalLabels }}{{ end }}",
            "map[]",
        ),
        (
            "a {{- if true -}} \n b \n{{- end -}} c {{- /* d */ -}} e",
            "abce",
        ),
    ]);
}

#[test]
fn loops_and_variables_expand_as_in_prometheus() {
    assert_expansions(&[
        (
            "{{ range $k, $v := $labels }}{{ $k }}={{ len $v }} {{ end }}",
            "http_route=4 instance=21 service=8 status=3 ",
        ),
        (
            "{{range $v:=.Labels}}{{slice $v 0 1}}{{slice . 1 2}}{{end}}",
            "/pdbca50",
        ),
        (
            "{{ range $externalLabels }}a{{ else }}{{ .Value }}{{ end }}",
            "1500",
        ),
        (
            r#"{{ range $k, $_ := $labels }}{{ if eq $k "instance" }}{{ continue }}{{ end }}{{ $k }} {{ end }}"#,
            "http_route service status ",
        ),
        (
            "{{ range $labels }}{{ range $labels }}{{ . }}{{ break }}{{ end }};{{ end }}",
            "/pay;/pay;/pay;/pay;",
        ),
        (
            r#"{{ $sep := "" }}{{ range $k, $v := $labels }}{{ $sep }}{{ $k }}{{ $sep = "," }}{{ end }}"#,
            "http_route,instance,service,status",
        ),
        (
            r#"{{ $x := 1 }}{{ if true }}{{ $x := "a" }}{{ $x }}{{ end }}{{ $x }}"#,
            "a1",
        ),
        (
            "{{ $labels := $externalLabels }}{{ len $labels }} {{ len .Labels }}",
            "0 4",
        ),
        ("{{ $value := humanize $value }}{{ $value }}", "1.5k"),
        (
            "{{ ($labels).status }} {{ (or $externalLabels $labels).status }}",
            "503 503",
        ),
    ]);
}

#[test]
fn functions_expand_as_in_prometheus() {
    assert_expansions(&[
        (
            r#"{{ printf "%s of %d" (humanize $value) (len $labels) }}"#,
            "1.5k of 4",
        ),
        (
            r#"{{ printf "%+d|%04d|%-4d|%.3d|%v|%.1t" 1 -2 3 4 5 true }}"#,
            "+1|-002|3   |004|5|true",
        ),
        (
            r#"{{ printf "%q %8.2q" "a\t\"é\x01\u00a0\101\a" $labels.service }}"#,
            r#""a\t\"é\x01\u00a0A\a"     "ca""#,
        ),
        (
            r#"{{ print 1 2 "a" 3 1234567.0 true }}|{{ println 1 "a" }}"#,
            "1 2a3 1.234567e+06 true|1 a\n",
        ),
        (
            "{{ $labels.status | humanizeDuration }} {{ humanize1024 2048 }}",
            "8m 23s 2ki",
        ),
        (r#"{{ $value | printf "%.0f" | humanize }}"#, "1.5k"),
        (
            r#"{{ reReplaceAll "(.*):\\d+" "${1}!" $labels.instance }}"#,
            "db-1.example.com!",
        ),
        (
            r#"{{ $labels.service | reReplaceAll `(?P<first>\w)\w*` "$first.$1x$$" }}"#,
            "c.$ a.$",
        ),
        (
            r#"{{ reReplaceAll "x*" "-" "axé" }} {{ reReplaceAll `\w` "_" "aé" }}"#,
            "-a-é- _é",
        ),
        (
            r#"{{ match "^5..$" $labels.status }} {{ match $labels.status "200" }}"#,
            "true false",
        ),
        (
            r#"{{ match "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$" $labels.service }}"#,
            "false",
        ),
        (
            r#"{{ stripPort $labels.instance }} {{ stripPort "[::1]:80" }} {{ stripPort "::1" }}"#,
            "db-1.example.com ::1 ::1",
        ),
        (
            r#"{{ stripDomain $labels.instance }} {{ stripDomain "10.0.0.1:80" }} {{ stripDomain "a.b" }}"#,
            "db-1:9100 10.0.0.1:80 a",
        ),
        (
            r#"{{ urlquery "a b/é*~" 1 }} {{ urlQueryEscape $labels.http_route }}"#,
            "a+b%2F%C3%A9%2A~1 %2Fpay",
        ),
        (
            r#"{{ html "<a href='x'>&\"" }} {{ safeHtml "<b>" }}"#,
            "&lt;a href=&#39;x&#39;&gt;&amp;&#34; <b>",
        ),
        (
            r#"{{ slice $labels.service 5 }} {{ len "é" }} {{ index $labels "missing" }}|"#,
            "api 2 |",
        ),
        (
            r#"{{ parseDuration "1h30m" }} {{ parseDuration "-2d" }}"#,
            "5400 -172800",
        ),
        (
            "{{ toDuration $value }} {{ toDuration 3602.5 }} {{ toDuration -0.0015 }} {{ toDuration 0 }}",
            "25m0s 1h0m2.5s -1.5ms 0s",
        ),
        ("{{ toTime $value }}", "1970-01-01 00:25:00 +0000 UTC"),
    ]);
}

#[test]
fn some_templates_that_fail_in_prometheus_have_their_obvious_meaning() {
    assert_expansions(&[
        ("{{ gt $value 1000 }} {{ eq $value 1500 }}", "true true"),
        ("{{ with $labels }}{{ .http.route }}{{ end }}", "/pay"),
        (
            "{{ $labels.http-route }}{{ $labels.http:route }}",
            "/pay/pay",
        ),
        (r#"{{ "\/\ud83d\ude00" }}{{ /* a */ }}"#, "/😀"),
    ]);
}

#[test]
fn a_float_is_printed_without_an_exponent() {
    let template = parse("{{ $value }} {{ with $value }}{{ . }}{{ end }}");
    assert_eq!(template.expand(1_234_567.0, &labels()), "1234567 1234567");
}

#[test]
fn nan_is_greater_than_every_number_as_in_go() {
    let template = parse("{{ gt $value 1.0 }} {{ lt $value 1.0 }} {{ eq $value $value }}");
    assert_eq!(template.expand(f64::NAN, &labels()), "true false false");
}

#[test]
fn malformed_templates_are_rejected() {
    assert_rejected(&[
        (
            "{{ if true }}a",
            "`{{ if true }}`: its `{{ end }}` is missing",
        ),
        ("a{{ end }}b", "`{{ end }}`: `end` is not expected"),
        (
            "{{ if 1 }}{{ else }}{{ else }}{{ end }}",
            "`else` is not expected",
        ),
        ("{{ if 1 }}{{ end if }}", "`if` is not expected"),
        ("{{ if }}{{ end }}", "a value is missing"),
        ("{{ break }}", "`break` is not expected"),
        (
            "{{ range $labels }}{{ else }}{{ continue }}{{ end }}",
            "`continue` is not expected",
        ),
        ("{{ (1 }}", "no closing `)`"),
        ("{{ 1) }}", "`)` is not expected"),
        ("{{ 1 | 2 }}", "only a function"),
        ("{{ 010 }}", "not a decimal number"),
        (r#"{{ match "\d" "1" }}"#, "invalid escape sequence"),
        (r#"{{ match "(" "1" }}"#, "invalid regular expression"),
    ]);
}

#[test]
fn wrong_names_and_types_are_rejected_in_every_branch() {
    assert_rejected(&[
        (
            "{{ if false }}{{ humanise 1 }}{{ end }}",
            "function `humanise` does not exist",
        ),
        (
            "{{ if true }}{{ $x := 1 }}{{ end }}{{ $x }}",
            "`$x` is not defined",
        ),
        ("{{ .Tags.a }}", "the alert has no field `Tags`"),
        (
            "{{ range $labels }}{{ .Value }}{{ end }}",
            "text has no field `Value`",
        ),
        ("{{ . }}", "use `.Labels` or `.Value`"),
        (
            "{{ eq $labels.status 503 }}",
            "of the same type, but got text and an integer",
        ),
        (
            "{{ $x := 0 }}{{ $x = $value }}",
            "`$x` takes an integer, but got a float",
        ),
        ("{{ or $labels.a 1 | toUpper }}", "a value of varying type"),
        (
            "{{ range 1000000000 }}{{ end }}",
            "`range` takes a set of labels",
        ),
    ]);
}

#[test]
fn features_that_need_prometheus_are_rejected_with_an_alternative() {
    assert_rejected(&[
        (
            r#"{{ with query "up" }}{{ . | first | value }}{{ end }}"#,
            "`query` is not supported, because",
        ),
        (
            r#"{{ range printf "up{a='%s'}" $labels.a | query }}{{ end }}"#,
            "cannot run PromQL",
        ),
        ("{{ $externalURL }}/graph", "write out the URL"),
        ("{{ .ExternalURL }}/graph", "write out the URL"),
        (
            r#"{{ define "a" }}{{ template "a" }}{{ end }}"#,
            "cannot call each other",
        ),
    ]);
}

#[test]
fn a_failure_that_depends_on_a_label_becomes_the_text() {
    for (text, reason) in [
        ("{{ humanize $labels.service }}", "not a number"),
        ("{{ parseDuration $labels.service }}", "not a duration"),
        ("{{ slice $labels.status 2 9 }}", "out of range"),
        ("{{ toDuration 1e300 }}", "out of range"),
        (
            r#"{{ match (print $labels.status "(") "" }}"#,
            "invalid regular expression",
        ),
    ] {
        let output = parse(text).expand(1.0, &labels());
        assert!(
            output.starts_with("<error expanding template: "),
            "{output}"
        );
        assert!(output.contains(reason), "{text}: {output}");
    }
}

/// Returns `inner` inside `depth` pairs of `opening` and `closing`.
fn nest(opening: &str, inner: &str, closing: &str, depth: usize) -> String {
    format!("{}{inner}{}", opening.repeat(depth), closing.repeat(depth))
}

#[test]
fn nesting_is_limited_so_that_a_small_stack_suffices() {
    let calls = |depth| format!("{{{{ {} }}}}", nest("print (", "1", ")", depth));
    let blocks = |inner: &str, depth| nest("{{ if 1 }}", inner, "{{ end }}", depth);
    let run = move || {
        let deepest = blocks(&calls(tree::MAX_DEPTH), tree::MAX_DEPTH);
        let chain = format!(
            "{{{{ if 0 }}}}{}{{{{ else }}}}1{{{{ end }}}}",
            "{{ else if 0 }}".repeat(5000)
        );
        assert_expansions(&[(&deepest, "1"), (&chain, "1")]);

        let pipeline = format!("{{{{ 1 {} }}}}", "| print ".repeat(5000));
        for text in [calls(5000), blocks("", 5000), pipeline] {
            assert_rejected(&[(&text, "nested more than 40 deep")]);
        }
    };
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(run);
    thread.unwrap().join().unwrap();
}

#[test]
fn time_and_memory_are_limited() {
    let in_loops = |inner: &str| nest("{{ range $labels }}", inner, "{{ end }}", 30);
    let grow = |step: &str| format!(r#"{{{{ $x := "aaaa" }}}}{}"#, in_loops(step));
    let long = "a".repeat(3000);
    for (text, reason) in [
        (in_loops(""), "too many steps"),
        (in_loops(&long), "the text is longer than"),
        (grow("{{ $x = print $x $x }}"), "too many steps"),
        (
            grow(r#"{{ $x = reReplaceAll ".+" "$0$0$0$0" $x }}"#),
            "too many steps",
        ),
        (
            format!(r#"{{{{ reReplaceAll "a*b|a" "" "{long}" }}}}"#),
            "too many steps",
        ),
    ] {
        let output = parse(&text).expand(1.0, &labels());
        assert!(output.contains(reason), "{text}: {output}");
    }
    assert_rejected(&[(
        r#"{{ match "(?:(?:(?:){999}){999}){999}" "" }}"#,
        "invalid regular expression",
    )]);
}

#[test]
fn long_and_many_labels_stay_within_the_limits() {
    let mut labels = BTreeMap::from_iter((0..200).map(|n| (format!("l{n:03}"), "v".to_owned())));
    let list = parse(
        r#"{{ range $k, $v := $labels }}{{ if ne $k "" }}- {{ $k }}: {{ $v }};{{ end }}{{ end }}"#,
    );
    assert_eq!(list.expand(1.0, &labels).matches(": v;").count(), 200);

    labels.insert("sql".to_owned(), "a\n  ".repeat(2000));
    let one_line = parse(r#"{{ reReplaceAll `\s+` " " $labels.sql }}"#);
    assert_eq!(one_line.expand(1.0, &labels), "a ".repeat(2000));

    labels.insert("stack".to_owned(), "x".repeat(1 << 20));
    let twice = parse("{{ $labels.stack }}{{ $labels.stack | toUpper }}");
    assert_eq!(twice.expand(1.0, &labels).len(), 2 << 20);
}

#[test]
fn comparing_the_value_does_not_count_as_printing_it() {
    for (text, prints_value) in [
        ("{{ $labels.a }}", false),
        ("{{ if gt $value 1.0 }}page{{ else }}ticket{{ end }}", false),
        ("{{ gt $value 1.0 }}", false),
        (r#"{{ .Value | humanize | printf "%s" }}"#, true),
        ("{{ if $labels.a }}{{ $value }}{{ end }}", true),
        ("{{ with $value }}{{ . }}{{ end }}", true),
        ("{{ $x := 0.0 }}{{ $x = $value }}{{ $x }}", true),
    ] {
        assert_eq!(parse(text).prints_value(), prints_value, "{text}");
    }
}
