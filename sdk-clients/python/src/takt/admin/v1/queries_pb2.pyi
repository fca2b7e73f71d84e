from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class QueryApi(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUERY_API_UNSPECIFIED: _ClassVar[QueryApi]
    QUERY_API_HTTP: _ClassVar[QueryApi]
    QUERY_API_GRPC: _ClassVar[QueryApi]
    QUERY_API_MCP: _ClassVar[QueryApi]
    QUERY_API_ADMIN: _ClassVar[QueryApi]
    QUERY_API_RULE: _ClassVar[QueryApi]

class QueryOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUERY_OUTCOME_UNSPECIFIED: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_RUNNING: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_SUCCEEDED: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_INVALID: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_REJECTED: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_FAILED: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_TIMED_OUT: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_CANCELLED: _ClassVar[QueryOutcome]
    QUERY_OUTCOME_DISCONNECTED: _ClassVar[QueryOutcome]
QUERY_API_UNSPECIFIED: QueryApi
QUERY_API_HTTP: QueryApi
QUERY_API_GRPC: QueryApi
QUERY_API_MCP: QueryApi
QUERY_API_ADMIN: QueryApi
QUERY_API_RULE: QueryApi
QUERY_OUTCOME_UNSPECIFIED: QueryOutcome
QUERY_OUTCOME_RUNNING: QueryOutcome
QUERY_OUTCOME_SUCCEEDED: QueryOutcome
QUERY_OUTCOME_INVALID: QueryOutcome
QUERY_OUTCOME_REJECTED: QueryOutcome
QUERY_OUTCOME_FAILED: QueryOutcome
QUERY_OUTCOME_TIMED_OUT: QueryOutcome
QUERY_OUTCOME_CANCELLED: QueryOutcome
QUERY_OUTCOME_DISCONNECTED: QueryOutcome

class QueryRecord(_message.Message):
    __slots__ = ("id", "started_at", "duration_ns", "caller", "address", "api", "operation", "query", "parameters", "masked", "bytes_read", "outcome", "message", "tenant_count", "count", "tenant")
    class ParametersEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    DURATION_NS_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    API_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    MASKED_FIELD_NUMBER: _ClassVar[int]
    BYTES_READ_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_COUNT_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    id: str
    started_at: int
    duration_ns: int
    caller: str
    address: str
    api: QueryApi
    operation: str
    query: str
    parameters: _containers.ScalarMap[str, str]
    masked: bool
    bytes_read: int
    outcome: QueryOutcome
    message: str
    tenant_count: int
    count: int
    tenant: str
    def __init__(self, id: _Optional[str] = ..., started_at: _Optional[int] = ..., duration_ns: _Optional[int] = ..., caller: _Optional[str] = ..., address: _Optional[str] = ..., api: _Optional[_Union[QueryApi, str]] = ..., operation: _Optional[str] = ..., query: _Optional[str] = ..., parameters: _Optional[_Mapping[str, str]] = ..., masked: _Optional[bool] = ..., bytes_read: _Optional[int] = ..., outcome: _Optional[_Union[QueryOutcome, str]] = ..., message: _Optional[str] = ..., tenant_count: _Optional[int] = ..., count: _Optional[int] = ..., tenant: _Optional[str] = ...) -> None: ...

class ListQueriesRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token", "caller", "outcome", "to", "include_rules")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_RULES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    caller: str
    outcome: QueryOutcome
    to: int
    include_rules: bool
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., caller: _Optional[str] = ..., outcome: _Optional[_Union[QueryOutcome, str]] = ..., to: _Optional[int] = ..., include_rules: _Optional[bool] = ..., **kwargs) -> None: ...

class ListQueriesResponse(_message.Message):
    __slots__ = ("queries", "next_page_token", "missing_nodes", "unreadable_objects")
    QUERIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_OBJECTS_FIELD_NUMBER: _ClassVar[int]
    queries: _containers.RepeatedCompositeFieldContainer[QueryRecord]
    next_page_token: str
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    unreadable_objects: int
    def __init__(self, queries: _Optional[_Iterable[_Union[QueryRecord, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., missing_nodes: _Optional[_Iterable[str]] = ..., unreadable_objects: _Optional[int] = ...) -> None: ...

class ListRunningQueriesRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class ListRunningQueriesResponse(_message.Message):
    __slots__ = ("queries", "omitted", "missing_nodes")
    QUERIES_FIELD_NUMBER: _ClassVar[int]
    OMITTED_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    queries: _containers.RepeatedCompositeFieldContainer[QueryRecord]
    omitted: int
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, queries: _Optional[_Iterable[_Union[QueryRecord, _Mapping]]] = ..., omitted: _Optional[int] = ..., missing_nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class CancelQueryRequest(_message.Message):
    __slots__ = ("tenant", "id")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    id: str
    def __init__(self, tenant: _Optional[str] = ..., id: _Optional[str] = ...) -> None: ...

class CancelQueryResponse(_message.Message):
    __slots__ = ("query",)
    QUERY_FIELD_NUMBER: _ClassVar[int]
    query: QueryRecord
    def __init__(self, query: _Optional[_Union[QueryRecord, _Mapping]] = ...) -> None: ...
