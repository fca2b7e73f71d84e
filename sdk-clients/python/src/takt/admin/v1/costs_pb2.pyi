from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import billing_unit_pb2 as _billing_unit_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListCostsRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "period", "parts")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    period: str
    parts: bool
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., period: _Optional[str] = ..., parts: _Optional[bool] = ...) -> None: ...

class ListCostsResponse(_message.Message):
    __slots__ = ("costs", "next_page_token")
    COSTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    costs: _containers.RepeatedCompositeFieldContainer[Cost]
    next_page_token: str
    def __init__(self, costs: _Optional[_Iterable[_Union[Cost, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class Cost(_message.Message):
    __slots__ = ("tenant", "received_bytes", "currency", "total", "usage", "parts", "forecast", "invoice_voided")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    FORECAST_FIELD_NUMBER: _ClassVar[int]
    INVOICE_VOIDED_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    received_bytes: int
    currency: str
    total: int
    usage: int
    parts: _containers.RepeatedCompositeFieldContainer[CostPart]
    forecast: int
    invoice_voided: bool
    def __init__(self, tenant: _Optional[str] = ..., received_bytes: _Optional[int] = ..., currency: _Optional[str] = ..., total: _Optional[int] = ..., usage: _Optional[int] = ..., parts: _Optional[_Iterable[_Union[CostPart, _Mapping]]] = ..., forecast: _Optional[int] = ..., invoice_voided: _Optional[bool] = ...) -> None: ...

class CostPart(_message.Message):
    __slots__ = ("labels", "received_bytes", "amount")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LABELS_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.ScalarMap[str, str]
    received_bytes: int
    amount: int
    def __init__(self, labels: _Optional[_Mapping[str, str]] = ..., received_bytes: _Optional[int] = ..., amount: _Optional[int] = ...) -> None: ...
