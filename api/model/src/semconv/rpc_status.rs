//! Reads the status of a remote call, which libraries report as a number or as a name in various styles.

crate::named! {
    /// The status codes of gRPC, in the order of their numbers. Connect and Dubbo's Triple protocol use them too.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum RpcStatus {
        Ok => "OK",
        Cancelled => "CANCELLED",
        Unknown => "UNKNOWN",
        InvalidArgument => "INVALID_ARGUMENT",
        DeadlineExceeded => "DEADLINE_EXCEEDED",
        NotFound => "NOT_FOUND",
        AlreadyExists => "ALREADY_EXISTS",
        PermissionDenied => "PERMISSION_DENIED",
        ResourceExhausted => "RESOURCE_EXHAUSTED",
        FailedPrecondition => "FAILED_PRECONDITION",
        Aborted => "ABORTED",
        OutOfRange => "OUT_OF_RANGE",
        Unimplemented => "UNIMPLEMENTED",
        Internal => "INTERNAL",
        Unavailable => "UNAVAILABLE",
        DataLoss => "DATA_LOSS",
        Unauthenticated => "UNAUTHENTICATED",
    }
}

/// Connect's spelling of one code, and the codes of Dubbo 2 that mean more than a failure.
const OTHER_NAMES: [(&str, RpcStatus); 4] = [
    ("CANCELED", RpcStatus::Cancelled),
    ("BAD_REQUEST", RpcStatus::InvalidArgument),
    ("CLIENT_TIMEOUT", RpcStatus::DeadlineExceeded),
    ("SERVER_TIMEOUT", RpcStatus::DeadlineExceeded),
];

impl RpcStatus {
    /// Interprets a number. `system` is the span's [`RPC_SYSTEM`](super::RPC_SYSTEM).
    #[must_use]
    pub fn from_number(number: i64, system: Option<&str>) -> Self {
        match number {
            // JSON-RPC's codes for invalid JSON, an invalid request and invalid parameters.
            -32_700 | -32_600 | -32_602 => Self::InvalidArgument,
            // An application chooses its own codes, which are not those of gRPC.
            _ if system == Some("jsonrpc") => Self::Unknown,
            _ => {
                let status = usize::try_from(number)
                    .ok()
                    .and_then(|at| Self::ALL.get(at).copied());
                status.unwrap_or(Self::Unknown)
            }
        }
    }

    /// Interprets a number or a name, such as `NOT_FOUND`, `not_found` or `NotFound`.
    #[must_use]
    pub fn from_text(text: &str, system: Option<&str>) -> Self {
        if let Ok(number) = text.parse() {
            return Self::from_number(number, system);
        }

        let names = Self::ALL.into_iter().map(|status| (status.name(), status));
        let mut names = names.chain(OTHER_NAMES);
        let found = names.find(|(name, _)| letters(name).eq(letters(text)));
        found.map_or(Self::Unknown, |(_, status)| status)
    }
}

/// Returns a name in upper case, without underscores.
fn letters(name: &str) -> impl Iterator<Item = u8> {
    let letters = name.bytes().filter(|byte| *byte != b'_');
    letters.map(|byte| byte.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_read_in_every_style() {
        for (text, system, expected) in [
            ("NOT_FOUND", "grpc", RpcStatus::NotFound),
            ("NotFound", "grpc", RpcStatus::NotFound),
            ("5", "grpc", RpcStatus::NotFound),
            ("16", "grpc", RpcStatus::Unauthenticated),
            ("17", "grpc", RpcStatus::Unknown),
            ("FOUND", "grpc", RpcStatus::Unknown),
            ("not_found", "connectrpc", RpcStatus::NotFound),
            ("canceled", "connectrpc", RpcStatus::Cancelled),
            ("CLIENT_TIMEOUT", "dubbo", RpcStatus::DeadlineExceeded),
            ("-32602", "jsonrpc", RpcStatus::InvalidArgument),
            ("-32603", "jsonrpc", RpcStatus::Unknown),
            ("5", "jsonrpc", RpcStatus::Unknown),
        ] {
            assert_eq!(RpcStatus::from_text(text, Some(system)), expected, "{text}");
        }
    }
}
