from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.admin.v1 import policies_pb2 as _policies_pb2
from takt.admin.v1 import subjects_pb2 as _subjects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetAttentionRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetAttentionResponse(_message.Message):
    __slots__ = ("needs", "odd_policy_sets")
    NEEDS_FIELD_NUMBER: _ClassVar[int]
    ODD_POLICY_SETS_FIELD_NUMBER: _ClassVar[int]
    needs: _containers.RepeatedCompositeFieldContainer[Need]
    odd_policy_sets: _containers.RepeatedCompositeFieldContainer[OddPolicySet]
    def __init__(self, needs: _Optional[_Iterable[_Union[Need, _Mapping]]] = ..., odd_policy_sets: _Optional[_Iterable[_Union[OddPolicySet, _Mapping]]] = ...) -> None: ...

class Need(_message.Message):
    __slots__ = ("subject", "grave", "what", "why", "since")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    GRAVE_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    subject: _subjects_pb2.Subject
    grave: bool
    what: str
    why: str
    since: int
    def __init__(self, subject: _Optional[_Union[_subjects_pb2.Subject, _Mapping]] = ..., grave: _Optional[bool] = ..., what: _Optional[str] = ..., why: _Optional[str] = ..., since: _Optional[int] = ...) -> None: ...

class OddPolicySet(_message.Message):
    __slots__ = ("tenant", "findings")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    findings: _containers.RepeatedCompositeFieldContainer[_policies_pb2.PolicyFinding]
    def __init__(self, tenant: _Optional[str] = ..., findings: _Optional[_Iterable[_Union[_policies_pb2.PolicyFinding, _Mapping]]] = ...) -> None: ...
