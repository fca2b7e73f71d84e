//! Warns about values in a request that are valid, but probably meant in another unit, or have a
//! lasting effect.

use std::io::Write as _;

use prost_reflect::MessageDescriptor;
use serde_json::Value;
use takt_domain::overrides::override_warning;

use super::text;

/// Below this number of nanoseconds, a duration without a unit is probably meant in milliseconds or seconds.
const MIN_PLAUSIBLE_NANOS: u64 = 100_000;

/// Prints warnings to standard error, because a program may read standard output.
pub(super) fn print_to_stderr(lines: &str) {
    let _unimportant = write!(crate::terminal::stderr(), "{lines}");
}

/// Prints the warnings for a request.
pub(super) fn print_unit_warnings(request: &MessageDescriptor, document: &Value) {
    for warning in request_warnings(request, document) {
        print_to_stderr(&format!("warning: {warning}\n"));
    }
}

fn request_warnings(request: &MessageDescriptor, document: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    let _infallible = text::for_each_leaf(request, &mut document.clone(), &mut |leaf, value| {
        let nanos: Option<u64> = value.as_u64().or_else(|| value.as_str()?.parse().ok());
        if let Some(nanos @ 1..MIN_PLAUSIBLE_NANOS) = nanos
            && leaf.field.name().ends_with("_ns")
        {
            let name = leaf.name;
            warnings.push(format!(
                "`{name}` is {nanos} nanoseconds; add a unit, such as `{nanos}ms` or `{nanos}ns`"
            ));
        }
        if let Some(written) = value.as_str()
            && text::is_overrides_map(leaf.field)
        {
            warnings.extend(override_warning(leaf.name, written));
        }
        Ok(())
    });
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_short_duration_without_a_unit_gets_a_warning() {
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let rule = pool.get_message_by_name("takt.control.log.v1.PolicyRule");
        let rule = rule.unwrap();
        let warnings =
            |above: Value| request_warnings(&rule, &json!({ "latency": { "above_ns": above } }));
        assert_eq!(
            warnings(json!(500)),
            ["`above_ns` is 500 nanoseconds; add a unit, such as `500ms` or `500ns`"]
        );
        for intended in [json!(0), json!("500ns"), json!("500ms"), json!(500_000_000)] {
            assert_eq!(warnings(intended), [""; 0]);
        }
    }

    #[test]
    fn choosing_an_attribute_for_cost_attribution_says_that_invoices_keep_its_values() {
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let change = pool.get_message_by_name("takt.admin.v1.ChangeOverridesRequest");
        let change = change.unwrap();
        let warnings = |dimensions: &str| {
            let set = json!({ "cost_attribution.dimensions": dimensions });
            request_warnings(&change, &json!({ "set": set }))
        };

        let chosen = warnings(r#"{"resource.team": "team"}"#);
        assert!(chosen[0].contains("invoices keep the values"), "{chosen:?}");
        assert_eq!(warnings("{}"), [""; 0]);
    }
}
