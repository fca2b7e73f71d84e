from takt.control.log.v1 import level_pb2 as _level_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class BlockFormat(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BLOCK_FORMAT_UNSPECIFIED: _ClassVar[BlockFormat]
    BLOCK_FORMAT_NATIVE: _ClassVar[BlockFormat]
    BLOCK_FORMAT_VPARQUET4: _ClassVar[BlockFormat]
    BLOCK_FORMAT_VPARQUET5: _ClassVar[BlockFormat]

class TenantStanding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TENANT_STANDING_UNSPECIFIED: _ClassVar[TenantStanding]
    TENANT_STANDING_ACTIVE: _ClassVar[TenantStanding]
    TENANT_STANDING_SUSPENDED: _ClassVar[TenantStanding]
    TENANT_STANDING_DELETED: _ClassVar[TenantStanding]
    TENANT_STANDING_PURGED: _ClassVar[TenantStanding]
BLOCK_FORMAT_UNSPECIFIED: BlockFormat
BLOCK_FORMAT_NATIVE: BlockFormat
BLOCK_FORMAT_VPARQUET4: BlockFormat
BLOCK_FORMAT_VPARQUET5: BlockFormat
TENANT_STANDING_UNSPECIFIED: TenantStanding
TENANT_STANDING_ACTIVE: TenantStanding
TENANT_STANDING_SUSPENDED: TenantStanding
TENANT_STANDING_DELETED: TenantStanding
TENANT_STANDING_PURGED: TenantStanding

class TenantEvent(_message.Message):
    __slots__ = ("label_set", "label_cleared", "block_format_chosen", "cell_assigned", "undeleted", "purge_progressed", "purge_failed", "purged", "suspension_confirmed")
    LABEL_SET_FIELD_NUMBER: _ClassVar[int]
    LABEL_CLEARED_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_CHOSEN_FIELD_NUMBER: _ClassVar[int]
    CELL_ASSIGNED_FIELD_NUMBER: _ClassVar[int]
    UNDELETED_FIELD_NUMBER: _ClassVar[int]
    PURGE_PROGRESSED_FIELD_NUMBER: _ClassVar[int]
    PURGE_FAILED_FIELD_NUMBER: _ClassVar[int]
    PURGED_FIELD_NUMBER: _ClassVar[int]
    SUSPENSION_CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    label_set: TenantLabelSet
    label_cleared: TenantLabelCleared
    block_format_chosen: TenantBlockFormatChosen
    cell_assigned: TenantCellAssigned
    undeleted: TenantUndeleted
    purge_progressed: TenantPurgeProgressed
    purge_failed: TenantPurgeFailed
    purged: TenantPurged
    suspension_confirmed: TenantSuspensionConfirmed
    def __init__(self, label_set: _Optional[_Union[TenantLabelSet, _Mapping]] = ..., label_cleared: _Optional[_Union[TenantLabelCleared, _Mapping]] = ..., block_format_chosen: _Optional[_Union[TenantBlockFormatChosen, _Mapping]] = ..., cell_assigned: _Optional[_Union[TenantCellAssigned, _Mapping]] = ..., undeleted: _Optional[_Union[TenantUndeleted, _Mapping]] = ..., purge_progressed: _Optional[_Union[TenantPurgeProgressed, _Mapping]] = ..., purge_failed: _Optional[_Union[TenantPurgeFailed, _Mapping]] = ..., purged: _Optional[_Union[TenantPurged, _Mapping]] = ..., suspension_confirmed: _Optional[_Union[TenantSuspensionConfirmed, _Mapping]] = ...) -> None: ...

class TenantLabelSet(_message.Message):
    __slots__ = ("tenant", "key", "value")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    key: str
    value: str
    def __init__(self, tenant: _Optional[str] = ..., key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class TenantLabelCleared(_message.Message):
    __slots__ = ("tenant", "key")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    key: str
    def __init__(self, tenant: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class TenantBlockFormatChosen(_message.Message):
    __slots__ = ("tenant", "block_format")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    block_format: BlockFormat
    def __init__(self, tenant: _Optional[str] = ..., block_format: _Optional[_Union[BlockFormat, str]] = ...) -> None: ...

class TenantCellAssigned(_message.Message):
    __slots__ = ("tenant", "cell")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    cell: str
    def __init__(self, tenant: _Optional[str] = ..., cell: _Optional[str] = ...) -> None: ...

class TenantUndeleted(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class TenantPurgeProgressed(_message.Message):
    __slots__ = ("tenant", "blocks", "bytes")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    blocks: int
    bytes: int
    def __init__(self, tenant: _Optional[str] = ..., blocks: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class TenantPurgeFailed(_message.Message):
    __slots__ = ("tenant", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class TenantPurged(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class TenantSuspensionConfirmed(_message.Message):
    __slots__ = ("tenant", "suspension")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SUSPENSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    suspension: str
    def __init__(self, tenant: _Optional[str] = ..., suspension: _Optional[str] = ...) -> None: ...

class TenantCreated(_message.Message):
    __slots__ = ("tenant", "display_name")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    display_name: str
    def __init__(self, tenant: _Optional[str] = ..., display_name: _Optional[str] = ...) -> None: ...

class TenantRenamed(_message.Message):
    __slots__ = ("tenant", "display_name")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    display_name: str
    def __init__(self, tenant: _Optional[str] = ..., display_name: _Optional[str] = ...) -> None: ...

class TenantSuspended(_message.Message):
    __slots__ = ("tenant", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class TenantResumed(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class TenantDeleted(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class Tenant(_message.Message):
    __slots__ = ("tenant", "display_name", "standing", "suspend_reason", "created_at", "version", "labels", "block_format", "cell", "purge")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    SUSPEND_REASON_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FORMAT_FIELD_NUMBER: _ClassVar[int]
    CELL_FIELD_NUMBER: _ClassVar[int]
    PURGE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    display_name: str
    standing: TenantStanding
    suspend_reason: str
    created_at: int
    version: int
    labels: _containers.ScalarMap[str, str]
    block_format: BlockFormat
    cell: str
    purge: TenantPurge
    def __init__(self, tenant: _Optional[str] = ..., display_name: _Optional[str] = ..., standing: _Optional[_Union[TenantStanding, str]] = ..., suspend_reason: _Optional[str] = ..., created_at: _Optional[int] = ..., version: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., block_format: _Optional[_Union[BlockFormat, str]] = ..., cell: _Optional[str] = ..., purge: _Optional[_Union[TenantPurge, _Mapping]] = ...) -> None: ...

class TenantPurge(_message.Message):
    __slots__ = ("deleted_at", "blocks", "bytes", "last_failure", "suspension")
    DELETED_AT_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_FAILURE_FIELD_NUMBER: _ClassVar[int]
    SUSPENSION_FIELD_NUMBER: _ClassVar[int]
    deleted_at: int
    blocks: int
    bytes: int
    last_failure: str
    suspension: str
    def __init__(self, deleted_at: _Optional[int] = ..., blocks: _Optional[int] = ..., bytes: _Optional[int] = ..., last_failure: _Optional[str] = ..., suspension: _Optional[str] = ...) -> None: ...
