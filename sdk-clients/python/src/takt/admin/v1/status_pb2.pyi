from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.admin.v1 import subjects_pb2 as _subjects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetStatusResponse(_message.Message):
    __slots__ = ("node", "revision", "term", "leader", "voters", "decided_at")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    node: int
    revision: int
    term: int
    leader: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    decided_at: int
    def __init__(self, node: _Optional[int] = ..., revision: _Optional[int] = ..., term: _Optional[int] = ..., leader: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., decided_at: _Optional[int] = ...) -> None: ...

class WatchStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WatchStatusResponse(_message.Message):
    __slots__ = ("revision", "changed")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    revision: int
    changed: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    def __init__(self, revision: _Optional[int] = ..., changed: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ...) -> None: ...
