//! `console`: settings that the web console reads from the server.

use reqwest::Url;

use crate::config::fields::SectionReader;
use crate::config::secrets::LinkTemplate;
use crate::config::value::Value;

/// The names that the console replaces in `logs_url`.
const PLACEHOLDERS: [&str; 8] = [
    "traceId", "spanId", "service", "tenant", "startMs", "endMs", "startIso", "endIso",
];

#[derive(Debug, Clone)]
pub(crate) struct ConsoleConfig {
    /// The URL template of the link from a trace to its logs.
    pub(crate) logs_url: Option<String>,
}

impl ConsoleConfig {
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        fields.section("console", "Settings of the web console. Every user who may read traces can see them.", |fields| {
            let logs_url: Option<LinkTemplate> = fields.optional_value(
                "logs_url",
                "none: no link",
                "Template of the `http` or `https` link from a trace or span to its logs. The console replaces `{traceId}`, `{spanId}`, `{service}`, `{tenant}`, `{startMs}`, `{endMs}`, `{startIso}` and `{endIso}`. The console's users can see the whole template, so put no secret in it.",
            );
            let logs_url = logs_url.map(|template| template.0);
            if let Some(Err(reason)) = logs_url.as_deref().map(check_logs_url) {
                fields.reject_field("logs_url", reason);
            }
            Self { logs_url }
        })
    }
}

fn check_logs_url(template: &str) -> Result<(), String> {
    let url = <Url as Value>::parse(template)?;
    // Otherwise the sender of a span could choose the host that the link opens.
    if url.host_str().is_some_and(|host| host.contains('{')) {
        return Err("the host must not contain a placeholder".to_owned());
    }
    // Other braces are part of the URL, as in the JSON and LogQL of a link to Grafana.
    let in_braces = template.split('{').skip(1);
    let unknown = in_braces
        .filter_map(|rest| Some(rest.split_once('}')?.0))
        .filter(|name| !name.is_empty())
        .filter(|name| name.chars().all(|c| c.is_ascii_alphabetic() || c == '_'))
        .find(|name| !PLACEHOLDERS.contains(name));
    match unknown {
        Some(name) => Err(format!(
            "unknown placeholder `{{{name}}}`; use one of {}",
            PLACEHOLDERS.join(", ")
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logs_url_is_http_with_known_placeholders_outside_the_host() {
        let grafana = r#"https://logs.example/explore?left={"expr":"{app=\"{service}\"}","from":"{startMs}"}"#;
        assert_eq!(check_logs_url(grafana), Ok(()));
        for (template, reason) in [
            ("javascript:alert({traceId})", "is not a URL"),
            ("/logs/{traceId}", "is not a URL"),
            ("https://{service}.example/", "the host must not"),
            ("https://a:b@logs.example/", "user name or password"),
            ("https://logs.example/{trace_id}", "`{trace_id}`"),
        ] {
            let error = check_logs_url(template).unwrap_err();
            assert!(error.contains(reason), "{template}: {error}");
        }
    }
}
