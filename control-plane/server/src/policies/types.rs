//! Describes the types of sampling policies, using the protobuf descriptors and their comments.

use prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
};
use takt_control_wire::takt::admin::v1 as wire;

const RULE: &str = "takt.control.log.v1.PolicyRule";

/// Returns all policy types, in the order of the protobuf definition.
pub(super) fn policy_types() -> Vec<wire::PolicyType> {
    let pool = DescriptorPool::decode(takt_control_wire::DESCRIPTORS)
        .expect("the descriptors are built in, and a test reads them");
    let rule = pool
        .get_message_by_name(RULE)
        .expect("the contract has the message, and a test reads it");
    let types = rule.fields().map(|field| wire::PolicyType {
        name: field.name().to_owned(),
        summary: field_doc(&field),
        fields: match field.kind() {
            Kind::Message(message) => describe_fields(&message, &mut vec![rule.clone()]),
            _ => Vec::new(),
        },
    });
    types.collect()
}

/// Describes a message's fields recursively. `ancestors` lists the enclosing messages, which are not expanded again.
fn describe_fields(
    message: &MessageDescriptor,
    ancestors: &mut Vec<MessageDescriptor>,
) -> Vec<wire::PolicyTypeField> {
    ancestors.push(message.clone());
    let described = message.fields().map(|field| {
        let kind = field.kind();
        let oneof = field.containing_oneof();
        let (values, inner) = match &kind {
            Kind::Enum(one) => (describe_enum_values(one), Vec::new()),
            Kind::Message(inner) if !field.is_map() && !ancestors.contains(inner) => {
                (Vec::new(), describe_fields(inner, ancestors))
            }
            _ => (Vec::new(), Vec::new()),
        };
        wire::PolicyTypeField {
            name: field.name().to_owned(),
            r#type: type_name(&field, &kind),
            repeated: field.is_list(),
            // Protobuf represents the keyword `optional` as a synthetic oneof.
            optional: field.supports_presence() && oneof.is_none_or(|it| it.is_synthetic()),
            description: field_doc(&field),
            values,
            fields: inner,
        }
    });
    let described = described.collect();
    ancestors.pop();
    described
}

fn type_name(field: &FieldDescriptor, kind: &Kind) -> String {
    if field.is_map() {
        return "map of string to string".to_owned();
    }
    match kind {
        Kind::Message(message) => message.name().to_owned(),
        Kind::Enum(one) => one.name().to_owned(),
        scalar => format!("{scalar:?}"),
    }
}

/// Describes an enum's values, except the zero (unspecified) value.
fn describe_enum_values(one: &EnumDescriptor) -> Vec<wire::PolicyTypeValue> {
    let specified = one.values().filter(|value| value.number() != 0);
    let values = specified.map(|value| wire::PolicyTypeValue {
        name: value.name().to_owned(),
        description: leading_comment(&one.parent_file(), value.path()),
    });
    values.collect()
}

fn field_doc(field: &FieldDescriptor) -> String {
    leading_comment(&field.parent_message().parent_file(), field.path())
}

/// Returns the leading comment of the protobuf element at `path`, as one line.
fn leading_comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let mut locations = info.into_iter().flat_map(|info| &info.location);
    let found = locations.find(|location| location.path == path);
    let comment = found.and_then(|location| location.leading_comments.as_deref());
    let lines = comment.unwrap_or_default().lines().map(str::trim);
    lines.collect::<Vec<_>>().join(" ").trim().to_owned()
}

#[cfg(test)]
mod tests {
    use takt_control_wire::takt::control::log::v1::{
        AlwaysSampleRule, AndRule, DropRule, TraceFlagsRule, TraceqlRule,
    };
    use takt_domain::policies::{Rule, rule_type_name};

    use super::*;

    #[test]
    fn every_type_and_field_is_documented() {
        fn told(within: &str, fields: &[wire::PolicyTypeField], silent: &mut Vec<String>) {
            for field in fields {
                let name = format!("{within}.{}", field.name);
                if field.description.is_empty() {
                    silent.push(name.clone());
                }
                told(&name, &field.fields, silent);
            }
        }
        let types = policy_types();
        assert_eq!(types.len(), 24);
        let mut silent = Vec::new();
        for one in &types {
            assert!(!one.summary.is_empty(), "{}", one.name);
            told(&one.name, &one.fields, &mut silent);
        }
        assert_eq!(silent, Vec::<String>::new());
    }

    #[test]
    fn a_type_has_the_name_that_the_domain_gives_it() {
        let types = policy_types();
        let names: Vec<&str> = types.iter().map(|one| one.name.as_str()).collect();
        for rule in [
            Rule::AlwaysSample(AlwaysSampleRule {}),
            Rule::TraceFlags(TraceFlagsRule {}),
            Rule::And(AndRule::default()),
            Rule::Not(Box::default()),
            Rule::Drop(DropRule::default()),
            Rule::Traceql(TraceqlRule::default()),
        ] {
            assert!(
                names.contains(&rule_type_name(&rule)),
                "{}",
                rule_type_name(&rule)
            );
        }
    }

    #[test]
    fn fields_say_what_they_take() {
        let types = policy_types();
        let of = |name: &str| types.iter().find(|one| one.name == name).unwrap();
        let latency: Vec<(&str, &str, bool)> = of("latency")
            .fields
            .iter()
            .map(|field| (field.name.as_str(), field.r#type.as_str(), field.optional))
            .collect();
        assert_eq!(
            latency,
            [("above_ns", "uint64", false), ("up_to_ns", "uint64", true)]
        );
        let codes = &of("status_code").fields[0];
        assert!(codes.repeated);
        assert_eq!(codes.values.len(), 3);
        // A recursive message is described only once.
        assert!(of("and").fields[0].fields.is_empty());
    }
}
