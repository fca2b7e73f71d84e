from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TenantState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TENANT_STATE_UNSPECIFIED: _ClassVar[TenantState]
    TENANT_STATE_ACTIVE: _ClassVar[TenantState]
    TENANT_STATE_SUSPENDED: _ClassVar[TenantState]
    TENANT_STATE_DELETING: _ClassVar[TenantState]
    TENANT_STATE_DELETED: _ClassVar[TenantState]

class BlockFormat(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BLOCK_FORMAT_UNSPECIFIED: _ClassVar[BlockFormat]
    BLOCK_FORMAT_NATIVE: _ClassVar[BlockFormat]
    BLOCK_FORMAT_VPARQUET4: _ClassVar[BlockFormat]
    BLOCK_FORMAT_VPARQUET5: _ClassVar[BlockFormat]

class TenantOrder(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TENANT_ORDER_UNSPECIFIED: _ClassVar[TenantOrder]
    TENANT_ORDER_NAME: _ClassVar[TenantOrder]
    TENANT_ORDER_NEWEST: _ClassVar[TenantOrder]
TENANT_STATE_UNSPECIFIED: TenantState
TENANT_STATE_ACTIVE: TenantState
TENANT_STATE_SUSPENDED: TenantState
TENANT_STATE_DELETING: TenantState
TENANT_STATE_DELETED: TenantState
BLOCK_FORMAT_UNSPECIFIED: BlockFormat
BLOCK_FORMAT_NATIVE: BlockFormat
BLOCK_FORMAT_VPARQUET4: BlockFormat
BLOCK_FORMAT_VPARQUET5: BlockFormat
TENANT_ORDER_UNSPECIFIED: TenantOrder
TENANT_ORDER_NAME: TenantOrder
TENANT_ORDER_NEWEST: TenantOrder

class Tenant(_message.Message):
    __slots__ = ("tenant", "display_name", "state", "suspend_reason", "created_at", "version", "labels", "block_format", "cell", "purge")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SUSPEND_REASON_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    PURGE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    display_name: str
    state: TenantState
    suspend_reason: str
    created_at: int
    version: int
    labels: _containers.ScalarMap[str, str]
    block_format: BlockFormat
    cell: str
    purge: Purge
    def __init__(self, tenant: _Optional[str] = ..., display_name: _Optional[str] = ..., state: _Optional[_Union[TenantState, str]] = ..., suspend_reason: _Optional[str] = ..., created_at: _Optional[int] = ..., version: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., block_format: _Optional[_Union[BlockFormat, str]] = ..., cell: _Optional[str] = ..., purge: _Optional[_Union[Purge, _Mapping]] = ...) -> None: ...

class Purge(_message.Message):
    __slots__ = ("deleted_at", "blocks_purged", "bytes_purged", "last_failure", "starts_at")
    DELETED_AT_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_PURGED_FIELD_NUMBER: _ClassVar[int]
    BYTES_PURGED_FIELD_NUMBER: _ClassVar[int]
    LAST_FAILURE_FIELD_NUMBER: _ClassVar[int]
    STARTS_AT_FIELD_NUMBER: _ClassVar[int]
    deleted_at: int
    blocks_purged: int
    bytes_purged: int
    last_failure: str
    starts_at: int
    def __init__(self, deleted_at: _Optional[int] = ..., blocks_purged: _Optional[int] = ..., bytes_purged: _Optional[int] = ..., last_failure: _Optional[str] = ..., starts_at: _Optional[int] = ...) -> None: ...

class CreateTenantRequest(_message.Message):
    __slots__ = ("change", "tenant", "display_name", "labels", "block_format", "cell", "suspended")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    display_name: str
    labels: _containers.ScalarMap[str, str]
    block_format: BlockFormat
    cell: str
    suspended: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., display_name: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., block_format: _Optional[_Union[BlockFormat, str]] = ..., cell: _Optional[str] = ..., suspended: _Optional[bool] = ...) -> None: ...

class CreateTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class GetTenantRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class GetTenantResponse(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: Tenant
    def __init__(self, tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class ListTenantsRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "prefix", "state", "labels", "cell", "search", "order")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    ORDER_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    prefix: str
    state: TenantState
    labels: _containers.ScalarMap[str, str]
    cell: str
    search: str
    order: TenantOrder
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., prefix: _Optional[str] = ..., state: _Optional[_Union[TenantState, str]] = ..., labels: _Optional[_Mapping[str, str]] = ..., cell: _Optional[str] = ..., search: _Optional[str] = ..., order: _Optional[_Union[TenantOrder, str]] = ...) -> None: ...

class ListTenantsResponse(_message.Message):
    __slots__ = ("tenants", "next_page_token", "total")
    TENANTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    tenants: _containers.RepeatedCompositeFieldContainer[Tenant]
    next_page_token: str
    total: int
    def __init__(self, tenants: _Optional[_Iterable[_Union[Tenant, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., total: _Optional[int] = ...) -> None: ...

class UpdateTenantRequest(_message.Message):
    __slots__ = ("change", "tenant", "display_name", "set_labels", "clear_labels", "block_format", "cell", "suspended")
    class SetLabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    SET_LABELS_FIELD_NUMBER: _ClassVar[int]
    CLEAR_LABELS_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    display_name: str
    set_labels: _containers.ScalarMap[str, str]
    clear_labels: _containers.RepeatedScalarFieldContainer[str]
    block_format: BlockFormat
    cell: str
    suspended: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., display_name: _Optional[str] = ..., set_labels: _Optional[_Mapping[str, str]] = ..., clear_labels: _Optional[_Iterable[str]] = ..., block_format: _Optional[_Union[BlockFormat, str]] = ..., cell: _Optional[str] = ..., suspended: _Optional[bool] = ...) -> None: ...

class UpdateTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class SuspendTenantRequest(_message.Message):
    __slots__ = ("change", "tenant", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class SuspendTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class ResumeTenantRequest(_message.Message):
    __slots__ = ("change", "tenant")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ...) -> None: ...

class ResumeTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class DeleteTenantRequest(_message.Message):
    __slots__ = ("change", "tenant", "grace_period_ns")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    GRACE_PERIOD_NS_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    grace_period_ns: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., grace_period_ns: _Optional[int] = ...) -> None: ...

class DeleteTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...

class UndeleteTenantRequest(_message.Message):
    __slots__ = ("change", "tenant")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ...) -> None: ...

class UndeleteTenantResponse(_message.Message):
    __slots__ = ("outcome", "tenant")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    tenant: Tenant
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., tenant: _Optional[_Union[Tenant, _Mapping]] = ...) -> None: ...
