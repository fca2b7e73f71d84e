//! Tempo's configuration as Takt's: a table for what only moves, a function for each part that changes its shape.
//!
//! What is written can run beside Tempo: it shares no blocks, topic or consumer group with it, and asks its callers
//! for no less than Tempo did.

mod caches;
mod outlets;
mod ports;
mod storage;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde_json::Value as Json;

use super::overrides;
use super::remarks::{Remarks, Why};
use super::source::Node;

const HEAD: &str = "# Made by `takt migrate config`; docs/migrate.md says how to go on.
# It has a place of its own for blocks, so that both can be sent the same spans.
";

/// How a value is spelt for Takt.
type Spelling = fn(&Node) -> String;

const TEXT: Spelling = |node| node.texts().join(",");
const VERBATIM: Spelling = |node| node.text.clone();
const FLAG: Spelling = Node::flag;
const NUMBER: Spelling = Node::number;
const TIME: Spelling = Node::duration;

/// A section of Tempo, one of Takt, and the fields that move from one to the other: `name`, or `old>new`.
type Move = (&'static str, &'static str, Spelling, &'static str);

/// Where two fields become one, the first counts.
#[rustfmt::skip]
const MOVES: &[Move] = &[
    ("", "", FLAG, "multitenancy_enabled>multitenancy.enabled auth_enabled>multitenancy.enabled"),
    ("", "query.", VERBATIM, "http_api_prefix"),
    ("server.", "server.", TIME, "graceful_shutdown_timeout>drain_budget"),
    ("distributor.", "overrides.defaults.ingestion.", NUMBER, "max_attribute_bytes max_span_attr_byte>max_attribute_bytes"),
    ("live_store.", "ingest.", TIME, "max_trace_idle>trace_idle"),
    ("ingester.", "ingest.", TIME, "trace_idle_period>trace_idle"),
    ("", "ingest.", TIME, "block_builder.consume_cycle_duration>max_block_age live_store.max_block_duration>max_block_age ingester.max_block_duration>max_block_age"),
    ("backend_worker.compaction.", "overrides.defaults.compaction.", TIME, "block_retention compaction_window"),
    ("backend_scheduler.provider.compaction.compaction.", "overrides.defaults.compaction.", TIME, "block_retention compaction_window"),
    ("compactor.compaction.", "overrides.defaults.compaction.", TIME, "block_retention compaction_window"),
    ("backend_worker.compaction.", "compaction.", TIME, "compacted_block_retention"),
    ("backend_scheduler.provider.compaction.compaction.", "compaction.", TIME, "compacted_block_retention"),
    ("compactor.compaction.", "compaction.", TIME, "compacted_block_retention"),
    ("query_frontend.", "query.", NUMBER, "max_outstanding_per_tenant max_retries max_query_expression_size_bytes max_grpc_streaming_packet_size search.target_bytes_per_job>target_bytes_per_job"),
    ("query_frontend.", "query.", FLAG, "multi_tenant_queries_enabled mcp_server.enabled trace_by_id.span_pruning_enabled trace_by_id.span_pruning_enabled_by_default"),
    ("query_frontend.", "query.", TIME, "api_timeout"),
    ("query_frontend.search.", "query.search.", NUMBER, "default_result_limit max_result_limit default_spans_per_span_set max_spans_per_span_set"),
    ("query_frontend.metrics.", "query.metrics.", NUMBER, "max_exemplars max_response_series max_intervals"),
    ("query_frontend.", "overrides.defaults.read.", TIME, "search.max_duration>max_search_duration metrics.max_duration>max_metrics_duration"),
    ("metrics_generator.", "metrics_generator.", TIME, "registry.collection_interval registry.stale_duration"),
    ("metrics_generator.", "metrics_generator.", VERBATIM, "instance_id registry.inject_tenant_id_as"),
    ("metrics_generator.", "overrides.defaults.metrics_generator.", TIME, "metrics_ingestion_time_range_slack>ingestion_time_range_slack"),
];

/// What was made of a file.
pub(super) struct Translated {
    pub(super) text: String,
    pub(super) remarks: Remarks,
    /// Whether it passes `takt check-config`, as far as that can be said without its variables.
    pub(super) is_in_order: bool,
}

/// Takt's file while it is written.
#[derive(Default)]
struct Draft<'a> {
    /// By dotted path: the value, and what of Tempo's file it is made of.
    fields: BTreeMap<String, (Json, Option<&'a Node>)>,
    remarks: Remarks,
    /// Whether nobody is asked for a token.
    is_open: bool,
}

/// # Errors
/// When the file is something that holds Tempo's configuration, and not that itself.
pub(super) fn translate(tempo: &Node, is_open: bool) -> Result<Translated> {
    ensure!(
        tempo.get("apiVersion").is_none() && tempo.get("tempo").is_none(),
        "this is a manifest or the values of a chart; give the file that Tempo reads, which its ConfigMap has as `tempo.yaml`"
    );
    let mut draft = Draft {
        is_open,
        ..Draft::default()
    };
    draft.limits(tempo);
    for (from, to, spelling, names) in MOVES {
        draft.carry(tempo, (from, to), *spelling, names);
    }
    draft.log(tempo);
    ports::translate(tempo, &mut draft);
    storage::translate(tempo, &mut draft);
    caches::translate(tempo, &mut draft);
    outlets::translate(tempo, &mut draft);
    draft.remarks.on_the_rest(tempo);
    let text = format!("{HEAD}{}", draft.yaml()?);
    let is_in_order = draft.check(&text);
    Ok(Translated {
        text,
        remarks: draft.remarks,
        is_in_order,
    })
}

impl<'a> Draft<'a> {
    /// Sets a field to what a line of Tempo's says, unless another line has set it.
    fn set(&mut self, path: &str, value: impl Into<Json>, node: &'a Node) {
        let value = value.into();
        match self.fields.get(path) {
            None => {
                self.fields.insert(path.to_owned(), (value, Some(node)));
            }
            Some((first, _)) if *first == value => {}
            Some((_, first)) => {
                let line = first.map_or(0, |it| it.line);
                let text = format!("Takt has one `{path}`, and that is taken from line {line}");
                self.remarks.on(node, Why::Differs, text);
            }
        }
    }

    /// Sets a field that Tempo's file does not have, unless it is set.
    fn add(&mut self, path: &str, value: impl Into<Json>) {
        let field = self.fields.entry(path.to_owned());
        field.or_insert_with(|| (value.into(), None));
    }

    fn text(&self, path: &str) -> &str {
        let value = self.fields.get(path);
        value.and_then(|(it, _)| it.as_str()).unwrap_or_default()
    }

    /// Moves fields of `section` as a row of [`MOVES`] says.
    fn carry(&mut self, section: &'a Node, (from, to): (&str, &str), spell: Spelling, names: &str) {
        for name in names.split(' ') {
            let (old, new) = name.split_once('>').unwrap_or((name, name));
            let Some(node) = section.take(&format!("{from}{old}")) else {
                continue;
            };
            match spell(node) {
                value if value.is_empty() => {
                    let text = "is left out: a value was expected here";
                    self.remarks.on_all_of(node, Why::Unknown, text);
                }
                value => self.set(&format!("{to}{new}"), value, node),
            }
        }
    }

    /// Comes first: in Tempo, too, an override wins over the setting of a component.
    fn limits(&mut self, tempo: &'a Node) {
        let generator = ("metrics_generator.", "metrics_generator.");
        self.carry(tempo, generator, TIME, "processor.service_graphs.wait");
        for (section, prefix) in [
            ("overrides.defaults", ""),
            ("overrides", ""),
            (
                "metrics_generator.processor",
                "metrics_generator.processor.",
            ),
        ] {
            let section = tempo.get(section);
            let found = section.map(|it| overrides::find(it, prefix, &mut self.remarks));
            for found in found.unwrap_or_default() {
                if !found.value.is_empty() {
                    let path = format!("overrides.defaults.{}", found.name);
                    self.set(&path, found.value, found.node);
                }
            }
        }
    }

    fn log(&mut self, tempo: &'a Node) {
        // `info` is the default of both; a bare level would be that of every library too.
        if let Some(level) = tempo
            .take("server.log_level")
            .filter(|it| it.text != "info")
        {
            let filter = match level.text.as_str() {
                "error" => "error".to_owned(),
                level => format!("warn,takt={level},openraft=error"),
            };
            self.set("telemetry.log.level", filter, level);
        }
        if let Some(format) = tempo.take("server.log_format") {
            let name = format.text.replace("logfmt", "text");
            self.set("telemetry.log.format", name, format);
        }
    }

    fn yaml(&self) -> Result<String> {
        let mut root = serde_json::json!({});
        for (path, (value, _)) in &self.fields {
            let field = path.split('.').fold(&mut root, |at, key| &mut at[key]);
            // Takt reads every scalar as text, so these need no quotes.
            let bare = value.as_str().and_then(|text| text.parse::<Json>().ok());
            let bare = bare.filter(|it| it.is_boolean() || it.is_u64());
            let bare = bare.filter(|it| value.as_str() == Some(it.to_string().as_str()));
            *field = bare.unwrap_or_else(|| value.clone());
        }
        Ok(serde_saphyr::to_string(&root)?)
    }

    /// What Takt refuses stays in the file, for to leave it out could open what it closes.
    fn check(&mut self, text: &str) -> bool {
        if self.fields.values().any(|(it, _)| has_variable(it)) {
            let text = "values with `${…}` are not checked: run `takt check-config` where the variables are set";
            self.remarks.on_file(Why::ToDo, text);
        }
        let mut is_in_order = true;
        for (path, problem) in crate::config::problems(text, &|_| Some("1000".to_owned())) {
            let field = self.fields.get(&path);
            let is_of_syntax = problem.contains("${");
            if field.is_some_and(|(it, _)| has_variable(it)) && !is_of_syntax {
                continue;
            }
            is_in_order = false;
            // An address may have a password in it.
            let value = field.and_then(|(it, _)| it.as_str());
            let problem = match value.filter(|it| it.contains('@')) {
                Some(value) => problem.replace(value, "…"),
                None => problem,
            };
            let text = format!("Takt does not start with `{path}` as it is: {problem}");
            match field.and_then(|(_, node)| *node) {
                Some(node) => self.remarks.on(node, Why::ToDo, text),
                None => self.remarks.on_file(Why::ToDo, text),
            }
        }
        is_in_order
    }
}

fn has_variable(value: &Json) -> bool {
    value.to_string().contains("${")
}

/// Whether a switch is on, or may be by a variable.
fn is_on(section: &Node, path: &str) -> bool {
    let switch = section.get(path);
    switch.is_some_and(|it| !it.is_blank() && it.flag() != "false")
}
