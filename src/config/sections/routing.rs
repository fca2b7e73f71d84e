//! `routing`: the other cells of an installation.

use http::HeaderValue;
use takt_cells::{Address, Settings};

use crate::config::Secret;
use crate::config::fields::Fields;

pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Settings {
    let doc = "Several cells behind one door: another Takt or a Tempo each. Which one has the spans of a tenant is decided while running, see docs/routing.md.";
    fields.section("routing", doc, |fields| {
        let name = fields.optional("name", "tenants without a cell are here", "What this cell is called, where several follow one control plane.");
        let others = fields.named_sections("cells", "Another cell, under its name.", address);
        let named = |name: &&String| !takt_model::is_cell_name(name) || ["", "here", "none"].contains(&name.as_str());
        let unfit = others.keys().chain(&name).find(named);
        if let Some(unfit) = unfit {
            fields.refuse("cells", format!("`{unfit}` cannot be the name of a cell: use `a-z 0-9 -`, and neither `here` nor `none`"));
        }
        let others = others.into_iter().filter_map(|(name, address)| Some((name, address?)));
        Settings { name, others: others.collect() }
    })
}

/// Nothing if it lacks something, which is a problem of the file.
fn address(_name: &str, fields: &mut Fields<'_, '_, '_>) -> Option<Address> {
    let otlp: Option<String> = fields.optional(
        "otlp_endpoint",
        "must be given",
        "Where it takes OTLP over HTTP, such as `https://eu-1.example.com:4318`.",
    );
    let query: Option<String> = fields.optional("query_endpoint", "must be given", "Where it answers Tempo's API, such as `https://eu-1.example.com:3200`, with the prefix if it has one.");
    let token: Option<Secret> = fields.optional("token", "none", "What it is shown as `Authorization: Bearer …`: it has to let read and write every tenant that is there.");
    let timeout = fields.value("timeout", "20s", "How long it may take to answer. Then spans are refused with a retry hint, and questions are answered by others alone. Shorter than `query.api_timeout`.");
    for (name, given) in [("otlp_endpoint", &otlp), ("query_endpoint", &query)] {
        match given {
            None => fields.refuse(name, "must be given"),
            Some(url) if !(url.starts_with("http://") || url.starts_with("https://")) => {
                fields.refuse(
                    name,
                    format!("`{url}` lacks its scheme: write `http://{url}`"),
                );
            }
            Some(_) => {}
        }
    }
    let shown = token.map(|token| HeaderValue::try_from(format!("Bearer {}", token.reveal())));
    let authorization = shown.transpose().unwrap_or_else(|_| {
        fields.refuse("token", "has characters that no token has");
        None
    });
    let authorization = authorization.map(|mut shown| {
        shown.set_sensitive(true);
        shown
    });
    let without_slash = |url: String| url.trim_end_matches('/').to_owned();
    Some(Address {
        otlp: without_slash(otlp?),
        query: without_slash(query?),
        authorization,
        timeout,
    })
}

pub(super) fn check(
    fields: &mut Fields<'_, '_, '_>,
    routing: &Settings,
    overrides: &takt_model::Limits,
) {
    for cell in [&overrides.read_also, &overrides.mirror_cell] {
        if !cell.is_empty() && cell != "here" && !routing.names().any(|known| known == *cell) {
            let unknown = format!("name the cell `{cell}`, which is not in `routing.cells`");
            fields.refuse("overrides", unknown);
        }
    }
}
