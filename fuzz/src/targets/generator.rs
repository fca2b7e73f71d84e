//! The metrics generator: a Kafka record can contain any bytes, and labels are built from them.

use std::path::Path;
use std::sync::LazyLock;

use takt_follower::View;
use takt_generator::{Format, GeneratorState, Metrics, Settings};
use takt_journal::{Offset, Record};
use takt_model::{Limits, OverridesPatch, TenantId, UnixNano};
use takt_trace::walk::{self, SpanHeader};

use super::{Effect, FuzzTarget, hash_effect, otlp};

static VIEW: LazyLock<View> = LazyLock::new(|| {
    let mut patch = OverridesPatch::default();
    for (name, value) in [
        ("processors", "span-metrics,service-graphs,host-info"),
        ("generate_native_histograms", "both"),
        ("span_name_sanitization", "enabled"),
        ("max_cardinality_per_label", "3"),
        ("ingestion_time_range_slack", "12h"),
        ("processor.span_metrics.enable_target_info", "true"),
        (
            "processor.span_metrics.dimensions",
            "http.route,http.response.status_code",
        ),
        (
            "processor.span_metrics.enable_tracestate_span_multiplier",
            "true",
        ),
        ("processor.service_graphs.dimensions", "http.route"),
    ] {
        let set = patch.set(&format!("metrics_generator.{name}"), value);
        set.expect("it is an override");
    }
    View {
        defaults: patch.apply_to(&Limits::default()).into(),
        ..View::default()
    }
});

pub(super) fn target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    Ok(FuzzTarget {
        name: "generator",
        run,
        ..otlp::target(golden)?
    })
}

fn run(input: &[u8]) -> Effect {
    let first = walk::resource_spans(input)
        .flat_map(walk::spans)
        .find_map(|it| SpanHeader::parse(it).ok());
    let record = Record {
        offset: Offset(0),
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano(first.unwrap_or_default().end),
        origin: None,
        body: input.to_vec().into(),
    };
    let mut state = GeneratorState::new("fuzz", Settings::default(), Metrics::default());
    state.process_record(&record, &VIEW);
    let text = state.render(&record.tenant, Format::Prometheus);
    let mut series: Vec<_> = text
        .split_terminator('\n')
        .filter(|line| !line.starts_with('#'))
        .map(|line| {
            let (series, value) = line.rsplit_once("} ").expect("a line is a sample");
            assert!(
                series.starts_with("traces_") && value.parse().is_ok_and(f64::is_finite),
                "{line}"
            );
            series
        })
        .collect();
    series.sort_unstable();
    assert!(
        series.windows(2).all(|pair| pair[0] != pair[1]),
        "no series is there twice"
    );
    hash_effect(&series.len().to_string())
}
