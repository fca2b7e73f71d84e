from takt.admin.v1 import costs_pb2 as _costs_pb2
from takt.admin.v1 import ledger_pb2 as _ledger_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListTrafficRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "tenant")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    tenant: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., tenant: _Optional[str] = ...) -> None: ...

class ListTrafficResponse(_message.Message):
    __slots__ = ("tenants", "next_page_token", "missing_nodes")
    TENANTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    tenants: _containers.RepeatedCompositeFieldContainer[TenantTraffic]
    next_page_token: str
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, tenants: _Optional[_Iterable[_Union[TenantTraffic, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., missing_nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class TenantTraffic(_message.Message):
    __slots__ = ("tenant", "spans_per_second", "bytes_per_second", "received_spans", "received_bytes", "rejections", "cost", "budgets")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_SPANS_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    REJECTIONS_FIELD_NUMBER: _ClassVar[int]
    COST_FIELD_NUMBER: _ClassVar[int]
    BUDGETS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    spans_per_second: float
    bytes_per_second: float
    received_spans: int
    received_bytes: int
    rejections: _containers.RepeatedCompositeFieldContainer[Rejection]
    cost: _costs_pb2.Cost
    budgets: _containers.RepeatedCompositeFieldContainer[_ledger_pb2.Budget]
    def __init__(self, tenant: _Optional[str] = ..., spans_per_second: _Optional[float] = ..., bytes_per_second: _Optional[float] = ..., received_spans: _Optional[int] = ..., received_bytes: _Optional[int] = ..., rejections: _Optional[_Iterable[_Union[Rejection, _Mapping]]] = ..., cost: _Optional[_Union[_costs_pb2.Cost, _Mapping]] = ..., budgets: _Optional[_Iterable[_Union[_ledger_pb2.Budget, _Mapping]]] = ...) -> None: ...

class Rejection(_message.Message):
    __slots__ = ("reason", "spans", "bytes", "requests", "estimated", "uncounted_requests", "last_rejected_at")
    REASON_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    ESTIMATED_FIELD_NUMBER: _ClassVar[int]
    UNCOUNTED_REQUESTS_FIELD_NUMBER: _ClassVar[int]
    LAST_REJECTED_AT_FIELD_NUMBER: _ClassVar[int]
    reason: str
    spans: int
    bytes: int
    requests: int
    estimated: bool
    uncounted_requests: int
    last_rejected_at: int
    def __init__(self, reason: _Optional[str] = ..., spans: _Optional[int] = ..., bytes: _Optional[int] = ..., requests: _Optional[int] = ..., estimated: _Optional[bool] = ..., uncounted_requests: _Optional[int] = ..., last_rejected_at: _Optional[int] = ...) -> None: ...
