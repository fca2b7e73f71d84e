from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Callers(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CALLERS_UNSPECIFIED: _ClassVar[Callers]
    CALLERS_ALL: _ClassVar[Callers]
    CALLERS_AUTHENTICATED: _ClassVar[Callers]

class PermissionResource(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PERMISSION_RESOURCE_UNSPECIFIED: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_ACCESS: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_AUDIT: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_CLUSTER: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_DECISION: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_JOB: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_LEDGER: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_LICENCE: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_LOG: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_NODE: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_OVERRIDES: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_QUERIES: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_RESOURCE: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_RING: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_RULES: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_SAMPLING: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_STATUS: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_TEAM: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_TENANT: _ClassVar[PermissionResource]
    PERMISSION_RESOURCE_VIEW: _ClassVar[PermissionResource]
CALLERS_UNSPECIFIED: Callers
CALLERS_ALL: Callers
CALLERS_AUTHENTICATED: Callers
PERMISSION_RESOURCE_UNSPECIFIED: PermissionResource
PERMISSION_RESOURCE_ACCESS: PermissionResource
PERMISSION_RESOURCE_AUDIT: PermissionResource
PERMISSION_RESOURCE_CLUSTER: PermissionResource
PERMISSION_RESOURCE_DECISION: PermissionResource
PERMISSION_RESOURCE_JOB: PermissionResource
PERMISSION_RESOURCE_LEDGER: PermissionResource
PERMISSION_RESOURCE_LICENCE: PermissionResource
PERMISSION_RESOURCE_LOG: PermissionResource
PERMISSION_RESOURCE_NODE: PermissionResource
PERMISSION_RESOURCE_OVERRIDES: PermissionResource
PERMISSION_RESOURCE_QUERIES: PermissionResource
PERMISSION_RESOURCE_RESOURCE: PermissionResource
PERMISSION_RESOURCE_RING: PermissionResource
PERMISSION_RESOURCE_RULES: PermissionResource
PERMISSION_RESOURCE_SAMPLING: PermissionResource
PERMISSION_RESOURCE_STATUS: PermissionResource
PERMISSION_RESOURCE_TEAM: PermissionResource
PERMISSION_RESOURCE_TENANT: PermissionResource
PERMISSION_RESOURCE_VIEW: PermissionResource
PERMISSION_FIELD_NUMBER: _ClassVar[int]
permission: _descriptor.FieldDescriptor
NEEDS_LEADER_FIELD_NUMBER: _ClassVar[int]
needs_leader: _descriptor.FieldDescriptor
ENDLESS_FIELD_NUMBER: _ClassVar[int]
endless: _descriptor.FieldDescriptor

class MethodPermission(_message.Message):
    __slots__ = ("read", "write", "report", "open_to", "tenant_field", "fallback_tenant_field", "global_field", "filters_by_tenant", "checks_named_tenant")
    READ_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    OPEN_TO_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_FIELD_NUMBER: _ClassVar[int]
    FALLBACK_TENANT_FIELD_FIELD_NUMBER: _ClassVar[int]
    GLOBAL_FIELD_FIELD_NUMBER: _ClassVar[int]
    FILTERS_BY_TENANT_FIELD_NUMBER: _ClassVar[int]
    CHECKS_NAMED_TENANT_FIELD_NUMBER: _ClassVar[int]
    read: PermissionResource
    write: PermissionResource
    report: PermissionResource
    open_to: Callers
    tenant_field: str
    fallback_tenant_field: str
    global_field: str
    filters_by_tenant: bool
    checks_named_tenant: bool
    def __init__(self, read: _Optional[_Union[PermissionResource, str]] = ..., write: _Optional[_Union[PermissionResource, str]] = ..., report: _Optional[_Union[PermissionResource, str]] = ..., open_to: _Optional[_Union[Callers, str]] = ..., tenant_field: _Optional[str] = ..., fallback_tenant_field: _Optional[str] = ..., global_field: _Optional[str] = ..., filters_by_tenant: _Optional[bool] = ..., checks_named_tenant: _Optional[bool] = ...) -> None: ...
