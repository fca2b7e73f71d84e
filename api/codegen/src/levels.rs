//! Generates the table of the fields and values that the protos mark with a feature level.

use std::fmt::Write as _;

use anyhow::{Context as _, Result};
use protox::prost_reflect::{DescriptorPool, DynamicMessage, Value};

pub(crate) fn generate(pool: &DescriptorPool) -> Result<String> {
    let option = |name: &str| {
        pool.get_extension_by_name(&format!("takt.control.log.v1.{name}"))
            .with_context(|| format!("the option `{name}` is not defined"))
    };
    let since_level = option("since_level")?;
    let name_since_level = option("name_since_level")?;
    let value_since_level = option("value_since_level")?;

    let mut rows = String::new();
    let mut add = |name: &str, value: Option<&str>, level: &Value| match level.as_u32() {
        None | Some(0) => Ok(()),
        Some(level) => writeln!(
            rows,
            "    LevelMark {{ name: {name:?}, value: {value:?}, level: {level} }},"
        ),
    };

    for message in pool.all_messages() {
        for field in message.fields() {
            let (field, options) = (field.full_name(), field.options());
            add(field, None, &options.get_extension(&since_level))?;

            let names = options.get_extension(&name_since_level);
            let names = names.as_list().unwrap_or_default();
            for entry in names.iter().filter_map(Value::as_message) {
                let (name, level) = (field_of(entry, "name")?, field_of(entry, "level")?);
                add(field, name.as_str(), &level)?;
            }
        }
    }

    for enumeration in pool.all_enums() {
        for value in enumeration.values() {
            let options = value.options();
            let level = options.get_extension(&value_since_level);
            add(enumeration.full_name(), Some(value.name()), &level)?;
        }
    }

    Ok(format!(
        "// @generated\n/// All marks in the protos.\npub const MARKS: &[LevelMark] = &[\n{rows}];\n"
    ))
}

fn field_of(message: &DynamicMessage, name: &str) -> Result<Value> {
    let value = message.get_field_by_name(name);
    let value = value.with_context(|| format!("`NameLevel` has no field `{name}`"))?;
    Ok(value.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = r#"
        syntax = "proto3";
        package example;
        import "takt/control/log/v1/level.proto";

        message Paint {
          string plain = 1;
          string gloss = 2 [(takt.control.log.v1.since_level) = 10];
          string brand = 3 [(takt.control.log.v1.name_since_level) = { name: "acme", level: 11 }];
        }
        enum Colour {
          RED = 0;
          BLUE = 1 [(takt.control.log.v1.value_since_level) = 12];
        }
    "#;

    #[test]
    fn fields_names_and_enum_values_are_listed_with_their_levels() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("example.proto");
        std::fs::write(&file, EXAMPLE).unwrap();
        let root = crate::workspace_root().join("api/proto");
        let compiler = crate::compile(&[file], &[directory.path(), &root]).unwrap();

        let table = generate(&compiler.descriptor_pool()).unwrap();

        let rows = table.lines().filter(|line| line.starts_with(' '));
        assert_eq!(
            rows.map(str::trim).collect::<Vec<_>>(),
            [
                r#"LevelMark { name: "example.Paint.gloss", value: None, level: 10 },"#,
                r#"LevelMark { name: "example.Paint.brand", value: Some("acme"), level: 11 },"#,
                r#"LevelMark { name: "example.Colour", value: Some("BLUE"), level: 12 },"#,
            ]
        );
    }
}
