// @generated
/// Every method of the data plane's services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataMethod {
    SamplingManagerGetSamplingStrategy,
    LiveAsk,
    LiveObserve,
    LiveOpen,
    QuerierRun,
    BackendSchedulerSubmitRedaction,
    StreamingQuerierMetricsQueryInstant,
    StreamingQuerierMetricsQueryRange,
    StreamingQuerierSearch,
    StreamingQuerierSearchTagValues,
    StreamingQuerierSearchTagValuesV2,
    StreamingQuerierSearchTags,
    StreamingQuerierSearchTagsV2,
}

impl DataMethod {
    pub const ALL: &'static [Self] = &[
        Self::SamplingManagerGetSamplingStrategy,
        Self::LiveAsk,
        Self::LiveObserve,
        Self::LiveOpen,
        Self::QuerierRun,
        Self::BackendSchedulerSubmitRedaction,
        Self::StreamingQuerierMetricsQueryInstant,
        Self::StreamingQuerierMetricsQueryRange,
        Self::StreamingQuerierSearch,
        Self::StreamingQuerierSearchTagValues,
        Self::StreamingQuerierSearchTagValuesV2,
        Self::StreamingQuerierSearchTags,
        Self::StreamingQuerierSearchTagsV2,
    ];

    /// As in the path of an HTTP/2 request.
    pub const fn path(self) -> &'static str {
        match self {
            Self::SamplingManagerGetSamplingStrategy => "/jaeger.api_v2.SamplingManager/GetSamplingStrategy",
            Self::LiveAsk => "/takt.query.v1.LiveService/Ask",
            Self::LiveObserve => "/takt.query.v1.LiveService/Observe",
            Self::LiveOpen => "/takt.query.v1.LiveService/Open",
            Self::QuerierRun => "/takt.query.v1.QuerierService/Run",
            Self::BackendSchedulerSubmitRedaction => "/tempopb.BackendScheduler/SubmitRedaction",
            Self::StreamingQuerierMetricsQueryInstant => "/tempopb.StreamingQuerier/MetricsQueryInstant",
            Self::StreamingQuerierMetricsQueryRange => "/tempopb.StreamingQuerier/MetricsQueryRange",
            Self::StreamingQuerierSearch => "/tempopb.StreamingQuerier/Search",
            Self::StreamingQuerierSearchTagValues => "/tempopb.StreamingQuerier/SearchTagValues",
            Self::StreamingQuerierSearchTagValuesV2 => "/tempopb.StreamingQuerier/SearchTagValuesV2",
            Self::StreamingQuerierSearchTags => "/tempopb.StreamingQuerier/SearchTags",
            Self::StreamingQuerierSearchTagsV2 => "/tempopb.StreamingQuerier/SearchTagsV2",
        }
    }

    /// The method of a path.
    pub fn of_path(path: &str) -> Option<Self> {
        Some(match path {
            "/jaeger.api_v2.SamplingManager/GetSamplingStrategy" => Self::SamplingManagerGetSamplingStrategy,
            "/takt.query.v1.LiveService/Ask" => Self::LiveAsk,
            "/takt.query.v1.LiveService/Observe" => Self::LiveObserve,
            "/takt.query.v1.LiveService/Open" => Self::LiveOpen,
            "/takt.query.v1.QuerierService/Run" => Self::QuerierRun,
            "/tempopb.BackendScheduler/SubmitRedaction" => Self::BackendSchedulerSubmitRedaction,
            "/tempopb.StreamingQuerier/MetricsQueryInstant" => Self::StreamingQuerierMetricsQueryInstant,
            "/tempopb.StreamingQuerier/MetricsQueryRange" => Self::StreamingQuerierMetricsQueryRange,
            "/tempopb.StreamingQuerier/Search" => Self::StreamingQuerierSearch,
            "/tempopb.StreamingQuerier/SearchTagValues" => Self::StreamingQuerierSearchTagValues,
            "/tempopb.StreamingQuerier/SearchTagValuesV2" => Self::StreamingQuerierSearchTagValuesV2,
            "/tempopb.StreamingQuerier/SearchTags" => Self::StreamingQuerierSearchTags,
            "/tempopb.StreamingQuerier/SearchTagsV2" => Self::StreamingQuerierSearchTagsV2,
            _ => return None,
        })
    }
}
