//! Encodes requests as query parameters of Tempo's API, to send them to another cell.

use std::time::Duration;

use takt_model::{TimeRange, UnixNano};

use super::{
    MetricsRequest, RequestWindow, SearchCriteria, TagNamesRequest, TagValuesRequest,
    TraceSearchRequest, encode_tags,
};

pub(crate) type Parameters = Vec<(&'static str, String)>;

/// Returns the `start` and `end` parameters, rounded outward to the whole seconds that Tempo expects.
pub(crate) fn window_parameters(window: RequestWindow) -> Parameters {
    let RequestWindow::Between(TimeRange { start, end }) = window else {
        return Vec::new();
    };
    let mut parameters = vec![("start", start.as_secs().to_string())];
    if end != UnixNano::MAX {
        parameters.push(("end", end.0.div_ceil(1_000_000_000).to_string()));
    }
    parameters
}

impl TraceSearchRequest {
    pub(crate) fn parameters(&self) -> Parameters {
        let mut parameters = window_parameters(self.window);
        parameters.push(("limit", self.limit.to_string()));
        parameters.push(("spss", self.spans_per_set.to_string()));
        parameters.extend(self.page.clone().map(|page| ("page", page)));
        match &self.criteria {
            SearchCriteria::TraceQl(query) => parameters.push(("q", query.clone())),
            SearchCriteria::Legacy(legacy) => {
                parameters.push(("tags", encode_tags(&legacy.tags)));
                let nanos = |duration: Duration| format!("{}ns", duration.as_nanos());
                parameters.extend(legacy.min_duration.map(|it| ("minDuration", nanos(it))));
                parameters.extend(legacy.max_duration.map(|it| ("maxDuration", nanos(it))));
            }
        }
        parameters
    }
}

impl TagNamesRequest {
    pub(crate) fn parameters(&self) -> Parameters {
        let mut parameters = tag_parameters(self.window, self.query.as_ref(), self.limit);
        parameters.push(("scope", self.scope.name().to_owned()));
        parameters
    }
}

impl TagValuesRequest {
    pub(crate) fn parameters(&self) -> Parameters {
        tag_parameters(self.window, self.query.as_ref(), self.limit)
    }
}

fn tag_parameters(of: RequestWindow, query: Option<&String>, limit: u32) -> Parameters {
    let mut parameters = window_parameters(of);
    parameters.extend(query.map(|query| ("q", query.clone())));
    if limit > 0 {
        parameters.push(("limit", limit.to_string()));
    }
    parameters
}

impl MetricsRequest {
    pub(crate) fn parameters(&self) -> Parameters {
        let TimeRange { start, end } = self.window;
        let mut parameters = vec![
            ("q", self.query.clone()),
            ("start", start.0.to_string()),
            ("end", end.0.to_string()),
        ];
        if !self.instant {
            let step = Duration::from_nanos(self.step).as_secs_f64();
            parameters.push(("step", step.to_string()));
            parameters.push(("exemplars", self.exemplars.to_string()));
        }
        parameters
    }
}
