//! Tests the rules of several scopes and authors together.

use takt_attribute_rules::Rewriter;
use takt_model::attribute_rules::{
    AttributeRule, AttributeRules, CompiledAttributeRule, MAX_COMBINED_RULES,
};

use crate::{apply_to_text, rewriter_for};

const EMAIL: &str = r#"{"name":"email","action":"mask","detect":"email"}"#;

fn compiled(definition: &str, is_set_by_lead: bool) -> CompiledAttributeRule {
    let rule = AttributeRule::from_json(definition).unwrap();
    CompiledAttributeRule::new(rule, is_set_by_lead).unwrap()
}

fn combined(rules: Vec<CompiledAttributeRule>) -> Rewriter {
    rewriter_for("shop", "secret", &AttributeRules::combined(rules))
}

#[test]
fn a_tenant_can_have_a_full_list_beside_full_defaults() {
    let rule = |number: usize| {
        let definition = format!(r#"{{"name":"a","action":"mask","keys":["key-{number}"]}}"#);
        compiled(&definition, false)
    };
    let rewriter = combined((0..MAX_COMBINED_RULES).map(rule).collect());
    for number in 0..MAX_COMBINED_RULES {
        let masked = apply_to_text(&rewriter, &format!("key-{number}"), "secret");
        assert_eq!(masked, "[masked]");
    }

    let too_many = (0..=MAX_COMBINED_RULES).map(rule).collect();
    assert!(AttributeRules::combined(too_many).is_unsupported());
}

#[test]
fn a_lead_gets_no_hash_of_what_an_operator_truncates() {
    let truncation = r#"{"name":"sql","action":"truncate","keys":["sql"],"max_bytes":10}"#;
    for (pattern, expected) in [("pin.*", "a [masked]"), ("4711", "a pin is n")] {
        let hashing = format!(r#"{{"name":"a","action":"hash","pattern":"{pattern}"}}"#);
        let rewriter = combined(vec![compiled(truncation, false), compiled(&hashing, true)]);
        let stored = apply_to_text(&rewriter, "sql", "a pin is now 4711");
        assert_eq!(stored, expected);
    }
}

#[test]
fn a_lead_gets_no_hash_of_what_an_operator_masks() {
    for hashing in [
        r#"{"name":"user","action":"hash","keys":["user"]}"#,
        r#"{"name":"user","action":"hash","pattern":"id \\w+"}"#,
    ] {
        let [by_lead, by_operator] = [true, false]
            .map(|is_lead| combined(vec![compiled(EMAIL, false), compiled(hashing, is_lead)]));
        let is_hashed = |rewriter: &Rewriter, value: &str| {
            let rewritten = apply_to_text(rewriter, "user", value);
            assert!(!rewritten.contains("ada"), "{rewritten}");
            rewritten.contains("[hash:")
        };

        assert!(!is_hashed(&by_lead, "id ada@example.com"), "{hashing}");
        assert!(is_hashed(&by_lead, "id ada"), "{hashing}");
        assert!(is_hashed(&by_operator, "id ada@example.com"), "{hashing}");
    }
}
