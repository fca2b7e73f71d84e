//! `takt ctl attribute-rules preview`: shows what rules would change in stored spans.

use anyhow::Result;
use serde_json::{Value, json};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::overrides_service_client::OverridesServiceClient;

use super::format_output;
use crate::ctl::call::AdminClient;
use crate::ctl::show::CtlOutputFormat;
use crate::terminal::escape_for_terminal;
use crate::terminal::table::format_table;

#[derive(Debug, clap::Args)]
pub(in crate::ctl) struct PreviewArgs {
    /// ID of the tenant.
    tenant: String,
    /// The rules as a JSON array. By default, the ready-made rules are used.
    #[arg(long, value_name = "JSON")]
    rules: Option<String>,
    /// TraceQL search that selects the traces to check.
    #[arg(long)]
    query: Option<String>,
    /// Maximum number of traces to check, up to 1000. The default is 100.
    #[arg(long)]
    limit: Option<u32>,
}

impl PreviewArgs {
    pub(super) async fn run(self, client: &AdminClient, output: CtlOutputFormat) -> Result<String> {
        let request = wire::PreviewAttributeRulesRequest {
            tenant: self.tenant,
            rules: self.rules.unwrap_or_default(),
            query: self.query.unwrap_or_default(),
            limit: self.limit.unwrap_or_default(),
        };
        let preview = OverridesServiceClient::new(client.channel())
            .preview_attribute_rules(client.request_with_auth_header(request))
            .await?
            .into_inner();

        format_output(&to_json(&preview), output, || format_preview(&preview))
    }
}

fn to_json(preview: &wire::PreviewAttributeRulesResponse) -> Value {
    let keys = preview.keys.iter().map(|changes| {
        json!({
            "key": changes.key,
            "values": changes.values,
            "trace": changes.trace,
            "before": changes.before,
            "after": changes.after,
        })
    });
    json!({
        "traces": preview.traces,
        "values": preview.values,
        "keys": Value::from_iter(keys),
        "missing": preview.missing,
    })
}

fn format_preview(preview: &wire::PreviewAttributeRulesResponse) -> String {
    let mut rows = vec![["KEY", "VALUES", "EXAMPLE", "BECOMES"].map(str::to_owned)];
    for changes in &preview.keys {
        let values = changes.values.to_string();
        let after = changes.after.as_deref().unwrap_or("(dropped)");
        let cells: [&str; 4] = [&changes.key, &values, &changes.before, after];
        rows.push(cells.map(|cell| escape_for_terminal(cell, "").into_owned()));
    }

    let table = match preview.keys.is_empty() {
        true => String::new(),
        false => format_table(&rows),
    };
    let summary = format!(
        "Traces checked: {}. Values changed: {}.\n",
        preview.traces, preview.values
    );
    let warning = |reason: &String| format!("Incomplete: {}\n", escape_for_terminal(reason, ""));
    let warnings: Vec<_> = preview.missing.iter().map(warning).collect();
    [table, summary, warnings.concat()].concat()
}
