from takt.control.log.v1 import log_pb2 as _log_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Change(_message.Message):
    __slots__ = ("command_id", "dry_run", "if_match")
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    IF_MATCH_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    dry_run: bool
    if_match: int
    def __init__(self, command_id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., if_match: _Optional[int] = ...) -> None: ...

class Outcome(_message.Message):
    __slots__ = ("revision", "dry_run", "events", "repeated", "sentences", "warnings")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    SENTENCES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    dry_run: bool
    events: _containers.RepeatedCompositeFieldContainer[_log_pb2.Event]
    repeated: bool
    sentences: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, revision: _Optional[int] = ..., dry_run: _Optional[bool] = ..., events: _Optional[_Iterable[_Union[_log_pb2.Event, _Mapping]]] = ..., repeated: _Optional[bool] = ..., sentences: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...
