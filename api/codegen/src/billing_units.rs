//! Generates the table of the fields that the protos mark as amounts of money or tax rates.

use std::fmt::Write as _;

use anyhow::{Context as _, Result};
use protox::prost_reflect::DescriptorPool;

pub(crate) fn generate(pool: &DescriptorPool) -> Result<String> {
    let option = pool
        .get_extension_by_name("takt.control.log.v1.billing_unit")
        .context("the option `billing_unit` is not defined")?;

    let mut rows = String::new();
    for message in pool.all_messages() {
        for field in message.fields() {
            let options = field.options();
            let unit = options.get_extension(&option).as_enum_number();
            if let Some(unit) = unit.filter(|unit| *unit != 0) {
                writeln!(rows, "    ({:?}, {unit}),", field.full_name())?;
            }
        }
    }

    Ok(format!(
        "// @generated\nconst MARKED_FIELDS: &[(&str, i32)] = &[\n{rows}];\n"
    ))
}
