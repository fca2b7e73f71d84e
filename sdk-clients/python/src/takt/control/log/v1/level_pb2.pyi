from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor
SINCE_LEVEL_FIELD_NUMBER: _ClassVar[int]
since_level: _descriptor.FieldDescriptor
NAME_SINCE_LEVEL_FIELD_NUMBER: _ClassVar[int]
name_since_level: _descriptor.FieldDescriptor
VALUE_SINCE_LEVEL_FIELD_NUMBER: _ClassVar[int]
value_since_level: _descriptor.FieldDescriptor

class NameLevel(_message.Message):
    __slots__ = ("name", "level")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    name: str
    level: int
    def __init__(self, name: _Optional[str] = ..., level: _Optional[int] = ...) -> None: ...
