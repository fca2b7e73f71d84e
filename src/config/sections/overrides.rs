//! `overrides`: the default limits, which apply unless a tenant overrides them. Keys use Tempo's names.

use takt_model::attribute_rules::AttributeRules;
use takt_model::{BlockFormat, LimitError, LimitField, Limits, OverridesPatch};

use crate::config::fields::SectionReader;
use crate::config::value::Value;
use crate::input::amount::{BUDGET_OVERRIDE, BillingValueKind, UNIT};
use crate::input::scalar::normalize_override;

impl Value for BlockFormat {
    const UNIT: &'static str = "`native`, `vparquet4` or `vparquet5`";

    /// Parses a block format name. Ignores case, because Tempo writes `vParquet4`.
    fn parse(text: &str) -> Result<Self, String> {
        let mut formats = Self::ALL.into_iter();
        let found = formats.find(|format| format.name().eq_ignore_ascii_case(text));
        found.ok_or_else(|| format!("`{text}` is not one of `native`, `vparquet4`, `vparquet5`"))
    }

    fn print(&self) -> String {
        self.name().to_owned()
    }
}

/// Returns the default limits and the default block format.
pub(super) fn read_section(fields: &mut SectionReader<'_>) -> (Limits, BlockFormat) {
    let doc = "Default limits for all tenants. Set per-tenant overrides at runtime with `takt ctl overrides`; a tenant uses these defaults for every field that it does not override.";
    fields.section("overrides", doc, |fields| {
        fields.section(
            "defaults",
            "Values that apply to a tenant unless it has an override.",
            |fields| {
                let block_format: BlockFormat = fields.value(
                    "block_format",
                    "native",
                    "Block format for tenants that have not been created, and for new tenants that name no format. Existing tenants keep their format; change it with `takt ctl tenant update`. Use the same value in all processes.",
                );
                let mut patch = OverridesPatch::default();
                // Omit header fields, because they may contain secrets and the configuration can be printed.
                let known = takt_model::all_default_settings()
                    .filter(|it| it.is_implemented && !it.field.name.ends_with("_headers"));
                let mut known: Vec<_> = known.map(|it| (it.field.name, it.field)).collect();
                known.sort_by_key(|(name, _)| name.contains('.'));
                read_override_fields(&known, &Limits::default().entries(), fields, &mut patch);
                (patch.apply_to(&Limits::default()), block_format)
            },
        )
    })
}

/// Reads default limits from the file, and adds those that differ from the built-in `defaults` to `patch`.
///
/// `known` lists the limits to read, each with its dotted name relative to the current section. The limits of one
/// subsection must be adjacent in `known`.
fn read_override_fields(
    known: &[(&'static str, LimitField)],
    defaults: &[(&str, String)],
    fields: &mut SectionReader<'_>,
    patch: &mut OverridesPatch,
) {
    let section =
        |(name, _): &(&'static str, LimitField)| name.split_once('.').map(|(first, _)| first);
    for group in known.chunk_by(|one, next| section(one).is_some() && section(one) == section(next))
    {
        if let Some(first) = section(&group[0]) {
            let rest = group
                .iter()
                .map(|(name, field)| (&name[first.len() + 1..], *field));
            let rest: Vec<_> = rest.collect();
            fields.section(first, "", |fields| {
                read_override_fields(&rest, defaults, fields, patch)
            });
            continue;
        }
        let (name, field) = group[0];
        let default = defaults
            .iter()
            .find(|(of, _)| *of == field.name)
            .map_or("", |(_, text)| text);
        let text = fields.raw_text(name, default, field.unit, field.doc);
        if text == default {
            continue;
        }
        let value = match to_api_value(field.name, &text) {
            Ok(value) => value,
            Err(error) => {
                fields.reject_field(name, error.to_string());
                continue;
            }
        };
        match patch.set(field.name, &value) {
            Ok(()) => {}
            Err(LimitError::Value { reason, .. }) => fields.reject_field(name, reason),
            Err(error) => fields.reject_field(name, error.to_string()),
        }
        let rules = patch.attribute_rules.as_ref();
        if name == "attribute_rules" && rules.is_some_and(AttributeRules::needs_hash_secret) {
            let reason = "a rule that hashes needs a secret from the control plane; \
                set it with `takt ctl attribute-rules set --defaults`";
            fields.reject_field(name, reason.to_owned());
        }
        if name == "attribute_rules"
            && let Some(Err(reason)) = rules.map(AttributeRules::check_field_keys)
        {
            fields.reject_field(name, reason);
        }
        for rule in patch
            .keeps
            .iter()
            .flat_map(|all| all.iter())
            .filter(|_| name == "keep")
        {
            if let Err(error) = takt_traceql::parse_search(&rule.query) {
                fields.reject_field(name, format!("`{}`: {error}", rule.query));
            }
        }
    }
}

/// Converts the value of the limit `name` to the form that the admin API accepts, in which money counts millionths.
fn to_api_value(name: &str, text: &str) -> anyhow::Result<String> {
    if name != BUDGET_OVERRIDE {
        return Ok(normalize_override(name, text));
    }

    // The file counts millionths like the API, but no budget is meant to be less than one currency unit.
    if text
        .parse::<i64>()
        .is_ok_and(|millionths| millionths < UNIT)
    {
        BillingValueKind::Money.check_unambiguous(text)?;
    }
    Ok(BillingValueKind::Money.parse(text)?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_format_can_be_spelled_as_in_tempo() {
        assert_eq!(BlockFormat::parse("vParquet4"), Ok(BlockFormat::Vparquet4));
        assert_eq!(BlockFormat::parse("vparquet5"), Ok(BlockFormat::Vparquet5));
        assert!(BlockFormat::parse("vParquet3").is_err());
    }
}
