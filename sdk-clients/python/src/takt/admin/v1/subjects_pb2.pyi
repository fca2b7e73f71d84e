from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Resource(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RESOURCE_UNSPECIFIED: _ClassVar[Resource]
    RESOURCE_TENANT: _ClassVar[Resource]
    RESOURCE_OVERRIDES: _ClassVar[Resource]
    RESOURCE_PARTITION: _ClassVar[Resource]
    RESOURCE_POLICY_SET: _ClassVar[Resource]
    RESOURCE_SEGMENT: _ClassVar[Resource]
    RESOURCE_ACCESS_POLICY: _ClassVar[Resource]
    RESOURCE_TOKEN: _ClassVar[Resource]
    RESOURCE_OIDC_ISSUER: _ClassVar[Resource]
    RESOURCE_LICENCE: _ClassVar[Resource]
    RESOURCE_ACCOUNT: _ClassVar[Resource]
    RESOURCE_RATE_CARD: _ClassVar[Resource]
    RESOURCE_CREDIT: _ClassVar[Resource]
    RESOURCE_INVOICE: _ClassVar[Resource]
    RESOURCE_USAGE: _ClassVar[Resource]
    RESOURCE_JOB: _ClassVar[Resource]
    RESOURCE_NODE: _ClassVar[Resource]
    RESOURCE_CLUSTER: _ClassVar[Resource]
    RESOURCE_RING: _ClassVar[Resource]
    RESOURCE_LEASE: _ClassVar[Resource]
    RESOURCE_RULE_GROUP: _ClassVar[Resource]
    RESOURCE_USER_RULE_GROUP: _ClassVar[Resource]
    RESOURCE_ATTRIBUTE_RULE: _ClassVar[Resource]
    RESOURCE_RULE_INHERITANCE: _ClassVar[Resource]
RESOURCE_UNSPECIFIED: Resource
RESOURCE_TENANT: Resource
RESOURCE_OVERRIDES: Resource
RESOURCE_PARTITION: Resource
RESOURCE_POLICY_SET: Resource
RESOURCE_SEGMENT: Resource
RESOURCE_ACCESS_POLICY: Resource
RESOURCE_TOKEN: Resource
RESOURCE_OIDC_ISSUER: Resource
RESOURCE_LICENCE: Resource
RESOURCE_ACCOUNT: Resource
RESOURCE_RATE_CARD: Resource
RESOURCE_CREDIT: Resource
RESOURCE_INVOICE: Resource
RESOURCE_USAGE: Resource
RESOURCE_JOB: Resource
RESOURCE_NODE: Resource
RESOURCE_CLUSTER: Resource
RESOURCE_RING: Resource
RESOURCE_LEASE: Resource
RESOURCE_RULE_GROUP: Resource
RESOURCE_USER_RULE_GROUP: Resource
RESOURCE_ATTRIBUTE_RULE: Resource
RESOURCE_RULE_INHERITANCE: Resource

class Subject(_message.Message):
    __slots__ = ("resource", "tenant", "name")
    RESOURCE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    resource: Resource
    tenant: str
    name: str
    def __init__(self, resource: _Optional[_Union[Resource, str]] = ..., tenant: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...
