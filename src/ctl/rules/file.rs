//! Reads, validates and prints rule files in Prometheus's format.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail};
use serde::{Deserialize, Serialize};
use takt_model::RuleGroups;
use takt_model::rules::{Rule, RuleGroup, RuleKind};
use takt_rules::IncidentQuery;
use takt_traceql::{MetricsExpr, MetricsSecondStage, QueryBody};

use crate::input::encoding;
use crate::input::yaml::{self, YamlNode, YamlValue};

/// One YAML document of a rule file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleFile {
    /// The namespace of the groups that do not set their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    groups: RuleGroups,
}

/// Reads and validates rule files. Returns their rules, and the warnings and summaries to print.
pub(super) fn read_rule_files(files: &[PathBuf]) -> Result<(RuleGroups, String)> {
    let mut all = Vec::new();
    let mut output = String::new();
    for file in files {
        let text = encoding::read(file)
            .with_context(|| format!("cannot read the rule file `{}`", file.display()))?;
        let (groups, summary) =
            validate_rules(&text).map_err(|error| anyhow!("`{}`: {error:#}", file.display()))?;
        all.extend(groups.iter().map(|group| RuleGroup::clone(group)));
        output.push_str(&summary);
    }
    Ok((RuleGroups::new(&all)?, output))
}

/// Parses the groups of all documents of a rule file.
fn parse_rule_file(text: &str) -> Result<RuleGroups> {
    // Syntax errors get the same messages as in all other files.
    let roots = yaml::parse_documents(text)?;
    if let Some(delay) = group_nodes(&roots).find_map(|group| group.get("evaluation_delay")) {
        let line = delay.position.line;
        bail!("line {line}: `evaluation_delay` is not supported; rename it to `query_offset`");
    }
    let text = rewrite_limits_as_digits(text, &roots);
    // Templates often put numbers in quotes.
    let options = serde_saphyr::options! {
        coerce_quoted_scalars: true,
        reject_tagged_field_names: false,
    };
    let documents: Vec<RuleFile> = serde_saphyr::from_multiple_with_options(&text, options)?;
    if documents.is_empty() {
        bail!("the file is empty; to remove all rules, write `groups: []`");
    }

    let mut all = Vec::new();
    for document in documents {
        let namespace = document.namespace.filter(|name| !name.is_empty());
        for group in document.groups.iter() {
            let mut group = RuleGroup::clone(group);
            group.namespace = group.namespace.or_else(|| namespace.clone());
            all.push(group);
        }
    }
    Ok(RuleGroups::new(&all)?)
}

/// Formats rules as a file with one document for each run of groups in the same namespace.
pub(super) fn format_rule_file(groups: &RuleGroups) -> Result<String> {
    if groups.is_empty() {
        return Ok("groups: []\n".to_owned());
    }
    let mut documents = Vec::new();
    for run in groups.chunk_by(|one, next| one.namespace == next.namespace) {
        let without_namespace = run.iter().map(|group| {
            Arc::new(RuleGroup {
                namespace: None,
                ..RuleGroup::clone(group)
            })
        });
        documents.push(serde_saphyr::to_string(&RuleFile {
            namespace: run[0].namespace.clone(),
            groups: RuleGroups::combined(without_namespace.collect()),
        })?);
    }
    Ok(documents.join("---\n"))
}

fn validate_rules(text: &str) -> Result<(RuleGroups, String)> {
    let groups = parse_rule_file(text)?;
    let mut output = validate_queries(groups.iter().map(Arc::as_ref))?;
    let count: usize = groups.iter().map(|group| group.rules.len()).sum();
    writeln!(
        output,
        "The rules are valid (rules: {count}, groups: {})",
        groups.len()
    )?;
    Ok((groups, output))
}

/// Checks the query of each rule, which the control plane cannot do. Returns a line for each warning.
///
/// # Errors
/// Fails if a rule cannot use its query. The error lists all such rules.
pub(in crate::ctl) fn validate_queries<'a>(
    groups: impl IntoIterator<Item = &'a RuleGroup>,
) -> Result<String> {
    let mut errors = String::new();
    let mut output = String::new();
    for group in groups {
        for (rule, number) in group.rules.iter().zip(1..) {
            let place = format!(
                "group `{}`, rule {number} (`{}`)",
                group.qualified_name(),
                rule.name()
            );
            match validate_rule_query(rule) {
                Err(problem) => writeln!(errors, "{place}: {problem}")?,
                Ok(warnings) => {
                    for warning in warnings {
                        writeln!(output, "{place}: warning: {warning}")?;
                    }
                }
            }
        }
    }
    if !errors.is_empty() {
        bail!("{}", errors.trim_end());
    }
    Ok(output)
}

/// Returns the groups in the parsed documents of a rule file.
fn group_nodes(roots: &[YamlNode]) -> impl Iterator<Item = &YamlNode> {
    let lists = roots
        .iter()
        .filter_map(|root| match &root.get("groups")?.kind {
            YamlValue::List(groups) => Some(groups),
            _ => None,
        });
    lists.flatten()
}

/// Returns the rule file `text` with each group's `limit` rewritten in plain digits, such as `1000` for `1e+03`.
/// `roots` are the parsed documents of `text`.
fn rewrite_limits_as_digits(text: &str, roots: &[YamlNode]) -> String {
    // Groups that share a limit through a YAML alias report the same position, so the map removes the duplicates.
    let limits = group_nodes(roots).filter_map(|group| group.get("limit"));
    let limits: BTreeMap<_, _> = limits.map(|limit| (limit.position, &limit.kind)).collect();
    let mut lines: Vec<String> = text.split('\n').map(str::to_owned).collect();
    // Going backwards keeps the columns of the remaining limits valid.
    for (place, limit) in limits.into_iter().rev() {
        if let YamlValue::Text(written) = limit
            && let Some(number) = takt_model::parse_whole_number(written)
            && let Some(line) = lines.get_mut(place.line - 1)
            && let Some((start, _)) = line.char_indices().nth(place.column - 1)
        {
            let rest = line[start..].replacen(written, &number.to_string(), 1);
            line.replace_range(start.., &rest);
        }
    }
    lines.join("\n")
}

/// Parses a rule's query. Returns warnings about likely mistakes, or an error if a rule cannot use the query.
fn validate_rule_query(rule: &Rule) -> Result<Vec<String>, String> {
    if let Some(incidents) = IncidentQuery::parse(&rule.expr) {
        let filter = incidents.filter.unwrap_or("{ }");
        let query = takt_traceql::parse(filter).map_err(|error| error.explain(filter))?;
        if matches!(query.body, QueryBody::Metrics(_)) {
            return Err("`incidents()` can follow only a span filter, such as `{ resource.service.namespace = \"shop\" }`".to_owned());
        }
        return Ok(takt_traceql::warnings(filter));
    }
    let query = takt_traceql::parse(&rule.expr).map_err(|error| {
        match rule.expr.contains("incidents()") {
            true => "a rule with incidents must be `incidents()` or `{ filter } | incidents()`; to wait until an incident has lasted, set `for`".to_owned(),
            false => error.explain(&rule.expr),
        }
    })?;
    let QueryBody::Metrics(metrics) = &query.body else {
        return Err("this is a search query; a rule needs a metrics query, such as `{ status = error } | rate() > 1`".to_owned());
    };
    let mut warnings = takt_traceql::warnings(&rule.expr);
    let compares = matches!(
        metrics,
        MetricsExpr::Then {
            stage: MetricsSecondStage::Compare { .. },
            ..
        }
    );
    if matches!(rule.kind, RuleKind::Alert(_)) && !compares {
        warnings.push(
            "the query does not end with a comparison, so every series fires an alert; add a threshold, such as `> 1`".to_owned(),
        );
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
groups:
  - name: checkout
    interval: 1m
    rules:
      - alert: Slow
        expr: '{ name = \"pay\" } | quantile_over_time(duration, .99) > 2s'
        for: 5m
        annotations: { summary: '{{ $labels.resource.service.name }}' }
      - record: errors:rate
        expr: '{ status = error } | rate() by (resource.service.name)'
";

    #[test]
    fn a_rule_file_is_in_order_or_says_where_it_is_not() {
        let (groups, output) = validate_rules(&FILE.replace("> 2s", "> 2")).unwrap();
        assert_eq!(groups[0].rules.len(), 2);
        assert_eq!(output, "The rules are valid (rules: 2, groups: 1)\n");
        let (_, output) = validate_rules(&FILE.replace("> 2s", "")).unwrap();
        assert!(output.starts_with(
            "group `checkout`, rule 1 (`Slow`): warning: the query does not end with a comparison"
        ));
    }

    #[test]
    fn an_incident_rule_needs_a_valid_filter_and_no_threshold() {
        let check = |expr: &str| {
            validate_rules(&format!(
                "groups: [{{name: g, rules: [{{alert: A, expr: '{expr}'}}]}}]"
            ))
        };
        for expr in ["incidents()", "{ kind = server } | incidents()"] {
            let (_, output) = check(expr).unwrap();
            assert_eq!(output, "The rules are valid (rules: 1, groups: 1)\n");
        }
        for expr in ["{ kind = } | incidents()", "{ } | rate() | incidents()"] {
            check(expr).unwrap_err();
        }
        let error = check("incidents() > 300").unwrap_err().to_string();
        assert!(error.contains("set `for`"), "{error}");
    }

    #[test]
    fn every_wrong_query_is_shown_with_its_place() {
        let file = FILE
            .replace("> 2s", "> 2")
            .replace("duration,", "duratoin,");
        let file = file.replace(" | rate() by (resource.service.name)", "");
        let error = validate_rules(&file).unwrap_err().to_string();
        expect_test::expect![[r#"
            group `checkout`, rule 1 (`Slow`): parse error at line 1, col 39: unknown identifier: duratoin
              { name = "pay" } | quantile_over_time(duratoin, .99) > 2
                                                    ^
            did you mean `duration`?
            group `checkout`, rule 2 (`errors:rate`): this is a search query; a rule needs a metrics query, such as `{ status = error } | rate() > 1`"#]].assert_eq(&error);
    }

    #[test]
    fn a_file_of_another_shape_is_refused_with_its_line() {
        let error = validate_rules(&FILE.replace("for: 5m", "unless: 5m")).unwrap_err();
        expect_test::expect![[r#"
            error: line 8 column 9: unknown field `unless`, expected one of `alert`, `record`, `expr`, `for`, `keep_firing_for`, `labels`, `annotations`
              --> <input>:8:9
               |
             6 |       - alert: Slow
             7 |         expr: '{ name = "pay" } | quantile_over_time(duration, .99) > 2s'
             8 |         unless: 5m
               |         ^ unknown field `unless`, expected one of `alert`, `record`, `expr`, `for`, `keep_firing_for`, `labels`, `annotations`
             9 |         annotations: { summary: '{{ $labels.resource.service.name }}' }
            10 |       - record: errors:rate
               |"#]].assert_eq(&error.to_string());
        let error = validate_rules(&FILE.replace("for: 5m", "for: soon")).unwrap_err();
        expect_test::expect![[r#"
            error: line 3 column 3: group `checkout`, rule 1 (`Slow`): `for`: `soon` is not a duration in whole milliseconds, such as `30s` or `1h30m`
             --> <input>:3:3
              |
            1 |
            2 | groups:
            3 |   - name: checkout
              |   ^ group `checkout`, rule 1 (`Slow`): `for`: `soon` is not a duration in whole milliseconds, such as `30s` or `1h30m`
            4 |     interval: 1m
            5 |     rules:
              |"#]].assert_eq(&error.to_string());
    }

    #[test]
    fn rules_are_shown_as_a_file_that_reads_back() {
        let (groups, _) = validate_rules(&FILE.replace("> 2s", "> 2")).unwrap();
        let text = format_rule_file(&groups).unwrap();
        assert!(text.starts_with("groups:\n"), "{text}");
        assert_eq!(validate_rules(&text).unwrap().0, groups);
    }

    #[test]
    fn namespaces_and_group_labels_are_printed_as_they_were_read() {
        let file = "
namespace: shop
groups: [{ name: errors, labels: { team: shop }, rules: [{ record: a, expr: '{ } | rate()' }] }]
---
namespace: bank
groups: [{ name: errors, limit: 1e+03 }]
";
        let groups = parse_rule_file(file).unwrap();
        let names = Vec::from_iter(groups.iter().map(|group| group.qualified_name()));
        assert_eq!(names, ["shop/errors", "bank/errors"]);

        let printed = format_rule_file(&groups).unwrap();
        assert!(printed.starts_with("namespace: shop\ngroups:"), "{printed}");
        assert_eq!(parse_rule_file(&printed).unwrap(), groups);

        let error = parse_rule_file(&file.replace("bank", "shop")).unwrap_err();
        assert_eq!(error.to_string(), "two groups are named `shop/errors`");
    }

    #[test]
    fn an_annotation_without_a_value_is_empty() {
        let file = |text: &str| FILE.replace("'{{ $labels.resource.service.name }}'", text);
        let expected = parse_rule_file(&file("''")).unwrap();
        assert_eq!(parse_rule_file(&file("null")).unwrap(), expected);
    }

    #[test]
    fn labels_and_annotations_may_be_left_empty() {
        let file = "
groups:
  - name: g
    labels:
    rules:
      - alert: A
        labels:
        annotations:
        expr: x
";
        let plain = "groups: [{ name: g, rules: [{ alert: A, expr: x }] }]";
        let expected = parse_rule_file(plain).unwrap();
        assert_eq!(parse_rule_file(file).unwrap(), expected);
    }

    #[test]
    fn the_error_for_evaluation_delay_names_its_replacement() {
        let error = parse_rule_file("groups: [{ name: g, evaluation_delay: 1m }]").unwrap_err();
        assert!(error.to_string().contains("rename it to `query_offset`"));
    }

    #[test]
    fn an_empty_file_is_rejected_but_an_empty_list_is_valid() {
        parse_rule_file("# nothing\n").unwrap_err();
        let printed = format_rule_file(&RuleGroups::default()).unwrap();
        assert!(parse_rule_file(&printed).unwrap().is_empty());
    }

    #[test]
    fn a_limit_is_read_like_the_numbers_in_other_files() {
        let file = "groups: [{name: 1e+03é, limit: &n 1e+03}, {name: b, limit: *n}, {name: c, limit: 2_000}]";
        let (groups, _) = validate_rules(file).unwrap();
        let limits: Vec<_> = groups.iter().map(|group| group.limit).collect();
        assert_eq!(limits, [Some(1000), Some(1000), Some(2000)]);
        assert_eq!(groups[0].name, "1e+03é");
        validate_rules(&file.replace("2_000", "2.000")).unwrap_err();

        let (groups, _) = validate_rules(&file.replace("2_000", "'2000'")).unwrap();
        assert_eq!(groups[2].limit, Some(2000));
    }
}
