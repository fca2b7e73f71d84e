//! `routing`: the other cells (separate Takt or Tempo deployments) to which Takt can route writes and queries.

use http::HeaderValue;
use takt_cells::{CellConfig, Settings};
use takt_model::Secret;

use crate::config::fields::SectionReader;
use crate::config::secrets::UrlWithUserInfo;

pub(super) fn read_section(fields: &mut SectionReader<'_>) -> Settings {
    let doc = "Routes tenants to several cells behind one gateway. A cell is another Takt or Tempo installation. Tenants are assigned to cells at runtime; see docs/tenants.md.";
    fields.section("routing", doc, |fields| {
        let name = fields.optional_value("name", "none: tenants without a cell are stored here", "Name of this cell, when several cells share one control plane.");
        let others = fields.named_sections("cells", "Settings of one remote cell. The key is the cell's name.", read_cell_address);
        let named = |name: &&String| !takt_model::is_valid_cell_name(name) || ["", "here", "none"].contains(&name.as_str());
        let unfit = others.keys().chain(&name).find(named);
        if let Some(unfit) = unfit {
            fields.reject_field("cells", format!("`{unfit}` is not a valid cell name; use only `a-z`, `0-9` and `-` (`here` and `none` are reserved)"));
        }
        let others = others.into_iter().filter_map(|(name, address)| Some((name, address?)));
        Settings { name, others: others.collect() }
    })
}

/// Reads the address of one cell. Reports a problem and returns `None` if an endpoint is missing.
fn read_cell_address(_name: &str, fields: &mut SectionReader<'_>) -> Option<CellConfig> {
    let otlp: Option<UrlWithUserInfo> = fields.optional_value(
        "otlp_endpoint",
        "none; required",
        "URL of the cell's OTLP/HTTP endpoint, such as `https://eu-1.example.com:4318`.",
    );
    let query: Option<UrlWithUserInfo> = fields.optional_value("query_endpoint", "none; required", "URL of the cell's Tempo query API, including any path prefix, such as `https://eu-1.example.com:3200`.");
    let token: Option<Secret> = fields.optional_value("token", "none", "Token sent to the cell as `Authorization: Bearer …`. It must allow reading and writing for every tenant in that cell.");
    let timeout = fields.value("timeout", "20s", "Timeout for a request to the cell. On timeout, spans are rejected with a retry hint, and queries return results from the other cells only. Set it lower than `query.api_timeout`.");
    for (name, given) in [("otlp_endpoint", &otlp), ("query_endpoint", &query)] {
        if given.is_none() {
            fields.reject_field(name, "is required");
        }
    }
    let header = token.map(|token| HeaderValue::try_from(format!("Bearer {}", token.reveal())));
    let authorization = header.transpose().unwrap_or_else(|_| {
        fields.reject_field(
            "token",
            "contains characters that are not allowed in an HTTP header",
        );
        None
    });
    let authorization = authorization.map(|mut header| {
        header.set_sensitive(true);
        header
    });
    Some(CellConfig {
        otlp: otlp?.0,
        query: query?.0,
        authorization,
        timeout,
    })
}

pub(super) fn check_cell_references(
    fields: &mut SectionReader<'_>,
    routing: &Settings,
    overrides: &takt_model::Limits,
) {
    for cell in [&overrides.read_also, &overrides.mirror_cell] {
        if !cell.is_empty() && cell != "here" && !routing.names().any(|known| known == *cell) {
            let unknown = format!("refers to the cell `{cell}`, which is not in `routing.cells`");
            fields.reject_field("overrides", unknown);
        }
    }
}
