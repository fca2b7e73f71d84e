from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.admin.v1 import resources_pb2 as _resources_pb2
from takt.admin.v1 import subjects_pb2 as _subjects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowLogRequest(_message.Message):
    __slots__ = ("after_revision", "resources", "tenant", "follow")
    AFTER_REVISION_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    after_revision: int
    resources: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    tenant: str
    follow: bool
    def __init__(self, after_revision: _Optional[int] = ..., resources: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ..., tenant: _Optional[str] = ..., follow: _Optional[bool] = ...) -> None: ...

class ShowLogResponse(_message.Message):
    __slots__ = ("entry",)
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    entry: _resources_pb2.AuditEntry
    def __init__(self, entry: _Optional[_Union[_resources_pb2.AuditEntry, _Mapping]] = ...) -> None: ...

class AtRequest(_message.Message):
    __slots__ = ("revision", "resources", "tenant", "name")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    revision: int
    resources: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    tenant: str
    name: str
    def __init__(self, revision: _Optional[int] = ..., resources: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ..., tenant: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class AtResponse(_message.Message):
    __slots__ = ("revision", "decided_at", "things")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    THINGS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    decided_at: int
    things: _containers.RepeatedCompositeFieldContainer[Thing]
    def __init__(self, revision: _Optional[int] = ..., decided_at: _Optional[int] = ..., things: _Optional[_Iterable[_Union[Thing, _Mapping]]] = ...) -> None: ...

class Thing(_message.Message):
    __slots__ = ("subject", "row")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    ROW_FIELD_NUMBER: _ClassVar[int]
    subject: _subjects_pb2.Subject
    row: _resources_pb2.Row
    def __init__(self, subject: _Optional[_Union[_subjects_pb2.Subject, _Mapping]] = ..., row: _Optional[_Union[_resources_pb2.Row, _Mapping]] = ...) -> None: ...

class DiffRequest(_message.Message):
    __slots__ = ("from_revision", "to_revision", "resources", "tenant", "name")
    FROM_REVISION_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    from_revision: int
    to_revision: int
    resources: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    tenant: str
    name: str
    def __init__(self, from_revision: _Optional[int] = ..., to_revision: _Optional[int] = ..., resources: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ..., tenant: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DiffResponse(_message.Message):
    __slots__ = ("subject", "before", "after")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    subject: _subjects_pb2.Subject
    before: _resources_pb2.Row
    after: _resources_pb2.Row
    def __init__(self, subject: _Optional[_Union[_subjects_pb2.Subject, _Mapping]] = ..., before: _Optional[_Union[_resources_pb2.Row, _Mapping]] = ..., after: _Optional[_Union[_resources_pb2.Row, _Mapping]] = ...) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class BackupResponse(_message.Message):
    __slots__ = ("piece",)
    PIECE_FIELD_NUMBER: _ClassVar[int]
    piece: bytes
    def __init__(self, piece: _Optional[bytes] = ...) -> None: ...
