//! A tenant's volume and its remedies as text.

use prost_reflect::{DynamicMessage, ReflectMessage as _};
use takt_control_wire::takt::admin::v1::{
    GetVolumeResponse, ListRemediesResponse, Remedy, SamplingRemedyAction, VolumeRow,
};
use takt_model::attribute_rules::AttributeRule;

use super::money::format_estimate;
use crate::terminal::table::format_table;
use crate::terminal::units::format_bytes;

/// Number of rows to show of each table.
const SHOWN_ROWS: usize = 10;

/// Formats a response of `VolumeService`. Returns `None` for other messages.
pub(super) fn format_volume_response(message: &DynamicMessage) -> Option<String> {
    let (text, missing) = match message.descriptor().name() {
        "GetVolumeResponse" => {
            let response: GetVolumeResponse = message.transcode_to().ok()?;
            (format_volume(&response), response.missing)
        }
        "ListRemediesResponse" => {
            let response: ListRemediesResponse = message.transcode_to().ok()?;
            (format_remedies(&response.remedies), response.missing)
        }
        _ => return None,
    };
    let warnings = missing.iter().map(|reason| format!("Warning: {reason}\n"));
    Some(std::iter::once(text).chain(warnings).collect())
}

fn format_volume(response: &GetVolumeResponse) -> String {
    let mut text = format!("{}\n", response.summary);
    if response.names_hidden {
        text += "Names are hidden, because this token may not read all of the tenant's traces.\n";
    }
    let Some(breakdown) = &response.breakdown else {
        return text;
    };

    let days = (breakdown.end - breakdown.start) as f64 / 86_400e9;
    let table = |heading: &str, rows: &[VolumeRow]| {
        let mut lines = vec![[heading, "ESTIMATED PER DAY", "SHARE"].map(str::to_owned)];
        lines.extend(rows.iter().take(SHOWN_ROWS).map(|row| {
            let names = [&row.service, &row.span_name, &row.attribute].map(String::as_str);
            let names: Vec<&str> = names.into_iter().filter(|it| !it.is_empty()).collect();
            let name = match names.is_empty() {
                true => "(no name)".to_owned(),
                false => names.join(": "),
            };
            let share = format!("{:.1}%", 100.0 * row.share);
            [name, format_bytes(row.bytes as f64 / days), share]
        }));
        format!("\n{}", format_table(&lines))
    };
    text += &table("SERVICE", &breakdown.services);
    text += &table("SPAN", &breakdown.spans);
    text += &table("ATTRIBUTE", &breakdown.attributes);
    text
}

fn format_remedies(remedies: &[Remedy]) -> String {
    if remedies.is_empty() {
        return "There is no remedy.\n".to_owned();
    }
    let remedies: Vec<String> = remedies.iter().map(format_remedy).collect();
    remedies.join("\n")
}

fn format_remedy(remedy: &Remedy) -> String {
    if remedy.applied {
        return format!("{}\n  Already applied.\n", remedy.description);
    }
    let saving = remedy.saving.clone().unwrap_or_default();
    let money = match saving.amount {
        0 => format!("It saves no money. {}", saving.zero_reason),
        amount => format!(
            "That is about {}.",
            format_estimate(amount, &saving.currency)
        ),
    };
    format!(
        "{}\n  Saves an estimated {} received and {} kept in 30 days ({:.0}% of the kept bytes).\n  {money}\n  {}\n",
        remedy.description,
        format_bytes(saving.received_bytes as f64),
        format_bytes(saving.kept_bytes as f64),
        100.0 * saving.share,
        how_to_apply(remedy),
    )
}

fn how_to_apply(remedy: &Remedy) -> String {
    let Ok(rule) = serde_json::from_str::<AttributeRule>(&remedy.attribute_rule) else {
        let action = match remedy.sampling_action() {
            SamplingRemedyAction::Drop => "DROP",
            _ => "SAMPLE",
        };
        return format!(
            "To apply it, run `takt ctl volume apply-sampling-remedy` with the same arguments and `--action {action}`."
        );
    };
    let max_bytes = rule.max_bytes.map(|bytes| format!(" --max-bytes {bytes}"));
    format!(
        "To apply it: takt ctl attribute-rules set TENANT --name {} --action {} --keys '{}'{}",
        rule.name,
        rule.action.name(),
        rule.keys.join(",").replace('\'', r"'\''"),
        max_bytes.unwrap_or_default(),
    )
}
