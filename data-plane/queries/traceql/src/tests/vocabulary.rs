//! Writes the words of TraceQL to a file for the console, and checks that the lexer and the parser accept them.

use std::collections::{BTreeMap, BTreeSet};

use expect_test::expect_file;
use takt_model::DURATION_UNITS;

use crate::names::{
    AggregateName, INTRINSIC_SCOPES, MetricsFunctionName, ORDER, PARENT, SecondStageName,
    StageName, WITH, attribute_scopes, constants, unscoped_intrinsics,
};
use crate::token::{Token, lex};
use crate::validate::types::{ExprType, type_of_field};
use crate::{BinaryOp, Field, FieldKind, HintName, Intrinsic, OrderKey, SpansetOp, parse_tag};

const HEADER: &str = "// Generated from the crate `traceql` by `make fix`. Do not edit.\n\n";

/// The operators that compare a string with a regular expression.
const MATCHES: [&str; 2] = ["=~", "!~"];

/// Returns every way to write an intrinsic, except for `anyAttribute`, which has no values of its own.
fn intrinsic_spellings() -> Vec<(String, Intrinsic)> {
    let mut spellings = Vec::new();
    for intrinsic in unscoped_intrinsics() {
        spellings.push((intrinsic.name().to_owned(), intrinsic));
        if !intrinsic.is_trace_level() {
            spellings.push((format!("{PARENT}.{}", intrinsic.name()), intrinsic));
        }
    }
    for (scope, intrinsics) in INTRINSIC_SCOPES {
        for (name, intrinsic) in intrinsics {
            spellings.push((format!("{scope}:{name}"), *intrinsic));
        }
    }
    spellings
}

fn binary_operators(select: fn(BinaryOp) -> bool) -> impl Iterator<Item = &'static str> {
    BinaryOp::ALL
        .into_iter()
        .filter(move |op| select(*op))
        .map(BinaryOp::symbol)
}

/// Returns all operators. Each comes before those that are a prefix of it, so the first that matches is the longest.
fn operators() -> Vec<&'static str> {
    let sorted: BTreeSet<&str> = BinaryOp::ALL
        .into_iter()
        .map(BinaryOp::symbol)
        .chain(SpansetOp::all().map(SpansetOp::symbol))
        .chain(MATCHES)
        .chain(["!", "|"])
        .collect();
    sorted.into_iter().rev().collect()
}

/// Declares an array in TypeScript.
fn array<'a>(name: &str, words: impl IntoIterator<Item = &'a str>) -> String {
    let words: Vec<&str> = words.into_iter().collect();
    format!("export const {name}: readonly string[] = {words:?};\n")
}

/// Declares a type in TypeScript. Unlike an array, it adds nothing to the console's size.
fn union_type<'a>(name: &str, words: impl IntoIterator<Item = &'a str>) -> String {
    let words: Vec<String> = words.into_iter().map(|word| format!("{word:?}")).collect();
    format!("export type {name} = {};\n", words.join(" | "))
}

/// Declares an array of the intrinsics of each type.
fn intrinsic_arrays() -> String {
    let mut groups = BTreeMap::<&str, Vec<String>>::new();
    for (spelling, intrinsic) in intrinsic_spellings() {
        let name = match type_of_field(&Field::intrinsic(intrinsic)) {
            ExprType::Duration => "DURATION_INTRINSICS",
            ExprType::Status | ExprType::Kind => "ENUM_INTRINSICS",
            ExprType::Int | ExprType::Float => "NUMBER_INTRINSICS",
            ExprType::String => "STRING_INTRINSICS",
            other => panic!("the console has no list for `{spelling}`, whose type is {other:?}"),
        };
        groups.entry(name).or_default().push(spelling);
    }
    groups
        .iter()
        .map(|(name, spellings)| array(name, spellings.iter().map(String::as_str)))
        .collect()
}

#[test]
fn the_console_has_the_parsers_words() {
    let stages = StageName::ALL.map(StageName::name);
    let aggregates = AggregateName::ALL.map(AggregateName::name);
    let functions = MetricsFunctionName::ALL.map(MetricsFunctionName::name);
    let second_stages = SecondStageName::ALL.map(SecondStageName::name);

    let parts = [
        HEADER.to_owned(),
        array("ATTRIBUTE_SCOPES", attribute_scopes()),
        array("INTRINSIC_SCOPES", INTRINSIC_SCOPES.map(|(scope, _)| scope)),
        intrinsic_arrays(),
        array("CONSTANTS", constants().map(|(name, _)| name)),
        array("STAGES", stages),
        array("AGGREGATES", aggregates),
        array("METRICS_FUNCTIONS", functions),
        array("SECOND_STAGES", second_stages),
        array("CLAUSES", [ORDER, WITH]),
        array("DURATION_UNITS", DURATION_UNITS.map(|(unit, _)| unit)),
        array("OPERATORS", operators()),
        array(
            "ARITHMETIC_OPERATORS",
            binary_operators(BinaryOp::is_arithmetic),
        ),
        array(
            "COMPARISON_OPERATORS",
            binary_operators(BinaryOp::is_comparison).chain(MATCHES),
        ),
        union_type("Intrinsic", Intrinsic::ALL.map(Intrinsic::name)),
        union_type("Stage", stages),
        union_type("Aggregate", aggregates),
        union_type("MetricsFunction", functions),
        union_type("SecondStage", second_stages),
        union_type("OrderKey", OrderKey::ALL.map(OrderKey::name)),
        union_type("HintName", HintName::ALL.map(HintName::name)),
    ];
    expect_file!["../../../../../web-admin/src/traceql/vocabulary.gen.ts"]
        .assert_eq(&parts.concat());
}

/// Returns the token that `text` consists of.
fn only_token(text: &str) -> Token {
    let first = lex(text).unwrap()[0];
    assert_eq!(first.text, text);
    first.token
}

#[test]
fn the_lexer_knows_every_scope_unit_and_operator() {
    for scope in attribute_scopes() {
        assert_eq!(only_token(&format!("{scope}.a")), Token::Attribute);
        assert_eq!(only_token(&format!("{scope}.")), Token::Dot);
    }
    for (scope, _) in INTRINSIC_SCOPES {
        assert_eq!(only_token(&format!("{scope}:")), Token::Colon);
    }
    for (unit, _) in DURATION_UNITS {
        assert_eq!(only_token(&format!("1{unit}2{unit}")), Token::Duration);
    }
    for operator in operators() {
        assert_ne!(only_token(operator), Token::Word);
    }
}

#[test]
fn every_spelling_of_an_intrinsic_parses() {
    let canonical = Intrinsic::ALL
        .into_iter()
        .filter(|it| *it != Intrinsic::AnyAttribute)
        .map(|it| (it.name().to_owned(), it));
    for (spelling, intrinsic) in canonical.chain(intrinsic_spellings()) {
        let parsed = parse_tag(&spelling).map(|field| field.kind);
        assert_eq!(parsed, Some(FieldKind::Intrinsic(intrinsic)), "{spelling}");
    }
}
