"""The one error of a call."""

from __future__ import annotations

import re
from typing import cast

import grpc
from google.rpc.error_details_pb2 import BadRequest, ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status

from takt.reasons.v1.reasons_pb2 import Reason

# gRPC reports a stream that something on the way has cut by these words, under several codes.
_CUT = re.compile("RST_STREAM|Stream removed")


class Refusal(Exception):
    """The error of a failed call: the server rejected the request, or did not respond in time.

    Attributes:
        code: The gRPC status code.
        message: Human-readable description.
        reason_text: Machine-readable reason, such as `TENANT_UNKNOWN`. Empty if the server gave no reason.
        field: The invalid field of the request. Empty if there is none.
        retry_after: Seconds that the server asks the client to wait before a retry, or `None`.
    """

    def __init__(
        self,
        code: grpc.StatusCode,
        message: str,
        *,
        reason_text: str = "",
        field: str = "",
        retry_after: float | None = None,
    ) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.reason_text = reason_text
        self.field = field
        self.retry_after = retry_after

    @property
    def reason(self) -> Reason:
        """`reason_text` as a `Reason`; `REASON_UNSPECIFIED` if there is none or it is newer than this package."""
        return cast(Reason, dict(Reason.items()).get(f"REASON_{self.reason_text}", Reason.REASON_UNSPECIFIED))

    def __str__(self) -> str:
        return f"{self.message} ({self.reason_text or self.code.name})"


def refusal_of(error: grpc.aio.AioRpcError) -> Refusal:
    refusal = Refusal(error.code(), error.details() or "")
    status = dict(iter(error.trailing_metadata() or ())).get("grpc-status-details-bin")
    if not isinstance(status, bytes):
        if refusal.code != grpc.StatusCode.DEADLINE_EXCEEDED and _CUT.search(refusal.message):
            return Refusal(grpc.StatusCode.UNAVAILABLE, refusal.message)
        return refusal
    for detail in Status.FromString(status).details:
        if detail.Unpack(info := ErrorInfo()):
            refusal.reason_text = info.reason
        elif detail.Unpack(retry := RetryInfo()):
            refusal.retry_after = retry.retry_delay.ToTimedelta().total_seconds()
        elif detail.Unpack(bad := BadRequest()) and bad.field_violations:
            refusal.field = bad.field_violations[0].field
    return refusal
