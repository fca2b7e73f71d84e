//! Every "no" of the receivers, and what it is called in HTTP and in gRPC.

use http::StatusCode;
use takt_kit::{Code, Reject, shares};
use takt_model::IdError;

/// Why a request was not taken in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("no org id")]
    NoTenant,
    #[error(
        "a request can write spans to only one tenant; name a single tenant in `X-Scope-OrgID`"
    )]
    ManyTenants,
    #[error("tenant id contains non-ASCII characters; check `X-Scope-OrgID`")]
    TenantNotAscii,
    #[error("{0}")]
    Tenant(IdError),
    #[error("unknown path `{0}`; send spans to `{1}`")]
    Path(String, String),
    #[error("method `{0}` is not supported, use `POST`")]
    Method(http::Method),
    #[error("content type `{given}` is not supported, use {supported}")]
    ContentType {
        given: String,
        supported: &'static str,
    },
    #[error(
        "content encoding `{0}` is not supported, use gzip, zstd, snappy, lz4, deflate, zlib or none"
    )]
    Encoding(String),
    #[error("request is larger than {limit} bytes; send smaller batches")]
    TooLarge { limit: usize },
    #[error("request is larger than {limit} bytes after decompression; send smaller batches")]
    UnpackedTooLarge { limit: usize },
    #[error("request body was not received within {seconds} s")]
    Slow { seconds: u64 },
    #[error("connection was lost while reading the request")]
    Broken,
    #[error("cannot decompress the request as {encoding}: {error}")]
    Corrupt {
        encoding: &'static str,
        error: std::io::Error,
    },
    #[error("request is not an ExportTraceServiceRequest: {0}")]
    Malformed(takt_trace::decode::Malformed),
    #[error("request is not OTLP JSON: {0}")]
    Json(String),
    #[error("request is not {0}: {1}")]
    Untranslatable(&'static str, String),
    /// In a protocol that cannot say it of a part.
    #[error("{0}")]
    AllSpans(String),
    #[error("request is not a single valid gRPC message: {0}")]
    Framing(&'static str),
    #[error("receiver is busy, retry later; too many request bytes are in flight: {0}")]
    Busy(shares::Refused),
    #[error("{0}")]
    Rejected(Reject),
}

impl Refusal {
    pub(crate) fn http(&self) -> StatusCode {
        match self {
            Self::Path(..) => StatusCode::NOT_FOUND,
            Self::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::ContentType { .. } | Self::Encoding(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge { .. } | Self::UnpackedTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Slow { .. } => StatusCode::REQUEST_TIMEOUT,
            Self::NoTenant
            | Self::ManyTenants
            | Self::TenantNotAscii
            | Self::Tenant(_)
            | Self::Broken
            | Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Untranslatable(..)
            | Self::AllSpans(_)
            | Self::Malformed(_)
            | Self::Framing(_)
            | Self::Busy(_)
            | Self::Rejected(_) => self.reject().code.http(),
        }
    }

    pub(crate) fn grpc(&self) -> tonic::Status {
        match self {
            Self::Path(..) | Self::Encoding(_) => tonic::Status::unimplemented(self.to_string()),
            Self::Slow { .. } => tonic::Status::deadline_exceeded(self.to_string()),
            Self::Method(_)
            | Self::ContentType { .. }
            | Self::TooLarge { .. }
            | Self::UnpackedTooLarge { .. }
            | Self::NoTenant
            | Self::ManyTenants
            | Self::TenantNotAscii
            | Self::Tenant(_)
            | Self::Broken
            | Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Untranslatable(..)
            | Self::AllSpans(_)
            | Self::Malformed(_)
            | Self::Framing(_)
            | Self::Busy(_)
            | Self::Rejected(_) => self.reject().status(),
        }
    }

    /// The refusal in the words of the whole system.
    pub(crate) fn reject(&self) -> Reject {
        let (code, reason) = match self {
            Self::Rejected(reject) => return reject.clone(),
            Self::Busy(_) => {
                return Reject::new(Code::Exhausted, "RECEIVER_BUSY", self.to_string())
                    .retry_after(takt_ingest::RETRY_AFTER);
            }
            Self::NoTenant => (Code::Unauthenticated, "TENANT_MISSING"),
            Self::ManyTenants | Self::TenantNotAscii | Self::Tenant(_) => {
                (Code::Invalid, "TENANT_INVALID")
            }
            Self::Path(..) => (Code::NotFound, "PATH_UNKNOWN"),
            Self::Method(_) => (Code::Invalid, "METHOD_UNSUPPORTED"),
            Self::ContentType { .. } => (Code::Invalid, "CONTENT_TYPE_UNSUPPORTED"),
            Self::Encoding(_) => (Code::Invalid, "ENCODING_UNSUPPORTED"),
            // As gRPC has it for messages over the limit. There is no retry hint, for a retry cannot help.
            Self::TooLarge { .. } | Self::UnpackedTooLarge { .. } => {
                (Code::Exhausted, "REQUEST_TOO_LARGE")
            }
            Self::Slow { .. } => (Code::Unavailable, "REQUEST_SLOW"),
            Self::Broken => (Code::Unavailable, "CONNECTION_BROKEN"),
            Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Untranslatable(..)
            | Self::AllSpans(_)
            | Self::Malformed(_)
            | Self::Framing(_) => (Code::Invalid, "REQUEST_MALFORMED"),
        };
        Reject::new(code, reason, self.to_string())
    }
}
