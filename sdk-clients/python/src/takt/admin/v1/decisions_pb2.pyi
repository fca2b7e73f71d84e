from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import decisions_pb2 as _decisions_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SegmentState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SEGMENT_STATE_UNSPECIFIED: _ClassVar[SegmentState]
    SEGMENT_STATE_LIVE: _ClassVar[SegmentState]
    SEGMENT_STATE_RETIRED: _ClassVar[SegmentState]

class DecisionOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DECISION_OUTCOME_UNSPECIFIED: _ClassVar[DecisionOutcome]
    DECISION_OUTCOME_KEPT: _ClassVar[DecisionOutcome]
    DECISION_OUTCOME_DROPPED: _ClassVar[DecisionOutcome]
    DECISION_OUTCOME_WAITING: _ClassVar[DecisionOutcome]
    DECISION_OUTCOME_REJECTED: _ClassVar[DecisionOutcome]
    DECISION_OUTCOME_UNKNOWN: _ClassVar[DecisionOutcome]
SEGMENT_STATE_UNSPECIFIED: SegmentState
SEGMENT_STATE_LIVE: SegmentState
SEGMENT_STATE_RETIRED: SegmentState
DECISION_OUTCOME_UNSPECIFIED: DecisionOutcome
DECISION_OUTCOME_KEPT: DecisionOutcome
DECISION_OUTCOME_DROPPED: DecisionOutcome
DECISION_OUTCOME_WAITING: DecisionOutcome
DECISION_OUTCOME_REJECTED: DecisionOutcome
DECISION_OUTCOME_UNKNOWN: DecisionOutcome

class Segment(_message.Message):
    __slots__ = ("tenant", "id", "spec", "registered_at", "state", "retire_reason", "retired_at", "version")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    RETIRE_REASON_FIELD_NUMBER: _ClassVar[int]
    RETIRED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    id: str
    spec: _decisions_pb2.SegmentSpec
    registered_at: int
    state: SegmentState
    retire_reason: _decisions_pb2.RetireReason
    retired_at: int
    version: int
    def __init__(self, tenant: _Optional[str] = ..., id: _Optional[str] = ..., spec: _Optional[_Union[_decisions_pb2.SegmentSpec, _Mapping]] = ..., registered_at: _Optional[int] = ..., state: _Optional[_Union[SegmentState, str]] = ..., retire_reason: _Optional[_Union[_decisions_pb2.RetireReason, str]] = ..., retired_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class TraceDecision(_message.Message):
    __slots__ = ("trace_id", "outcome", "policy_id", "policy_name", "policy_set_version", "probability", "decided_at", "restorable_until", "restored", "revived", "complete", "waits_for_root", "rejected_at", "rejection_reason", "missing")
    TRACE_ID_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    POLICY_ID_FIELD_NUMBER: _ClassVar[int]
    POLICY_NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_SET_VERSION_FIELD_NUMBER: _ClassVar[int]
    PROBABILITY_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    RESTORABLE_UNTIL_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    REVIVED_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_ROOT_FIELD_NUMBER: _ClassVar[int]
    REJECTED_AT_FIELD_NUMBER: _ClassVar[int]
    REJECTION_REASON_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    trace_id: str
    outcome: DecisionOutcome
    policy_id: int
    policy_name: str
    policy_set_version: int
    probability: float
    decided_at: int
    restorable_until: int
    restored: bool
    revived: bool
    complete: bool
    waits_for_root: bool
    rejected_at: int
    rejection_reason: str
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, trace_id: _Optional[str] = ..., outcome: _Optional[_Union[DecisionOutcome, str]] = ..., policy_id: _Optional[int] = ..., policy_name: _Optional[str] = ..., policy_set_version: _Optional[int] = ..., probability: _Optional[float] = ..., decided_at: _Optional[int] = ..., restorable_until: _Optional[int] = ..., restored: _Optional[bool] = ..., revived: _Optional[bool] = ..., complete: _Optional[bool] = ..., waits_for_root: _Optional[bool] = ..., rejected_at: _Optional[int] = ..., rejection_reason: _Optional[str] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class DecisionCount(_message.Message):
    __slots__ = ("period_start", "period_end", "kept", "dropped")
    PERIOD_START_FIELD_NUMBER: _ClassVar[int]
    PERIOD_END_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    period_start: int
    period_end: int
    kept: int
    dropped: int
    def __init__(self, period_start: _Optional[int] = ..., period_end: _Optional[int] = ..., kept: _Optional[int] = ..., dropped: _Optional[int] = ...) -> None: ...

class PolicyDecisionCount(_message.Message):
    __slots__ = ("period_start", "policy_id", "policy_name", "kept", "dropped", "would_keep", "would_drop")
    PERIOD_START_FIELD_NUMBER: _ClassVar[int]
    POLICY_ID_FIELD_NUMBER: _ClassVar[int]
    POLICY_NAME_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    WOULD_KEEP_FIELD_NUMBER: _ClassVar[int]
    WOULD_DROP_FIELD_NUMBER: _ClassVar[int]
    period_start: int
    policy_id: int
    policy_name: str
    kept: int
    dropped: int
    would_keep: int
    would_drop: int
    def __init__(self, period_start: _Optional[int] = ..., policy_id: _Optional[int] = ..., policy_name: _Optional[str] = ..., kept: _Optional[int] = ..., dropped: _Optional[int] = ..., would_keep: _Optional[int] = ..., would_drop: _Optional[int] = ...) -> None: ...

class GetDecisionRequest(_message.Message):
    __slots__ = ("tenant", "trace_id")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    TRACE_ID_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    trace_id: str
    def __init__(self, tenant: _Optional[str] = ..., trace_id: _Optional[str] = ...) -> None: ...

class GetDecisionResponse(_message.Message):
    __slots__ = ("decision",)
    DECISION_FIELD_NUMBER: _ClassVar[int]
    decision: TraceDecision
    def __init__(self, decision: _Optional[_Union[TraceDecision, _Mapping]] = ...) -> None: ...

class GetDecisionCountsRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class GetDecisionCountsResponse(_message.Message):
    __slots__ = ("totals", "policies", "missing")
    TOTALS_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    totals: _containers.RepeatedCompositeFieldContainer[DecisionCount]
    policies: _containers.RepeatedCompositeFieldContainer[PolicyDecisionCount]
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, totals: _Optional[_Iterable[_Union[DecisionCount, _Mapping]]] = ..., policies: _Optional[_Iterable[_Union[PolicyDecisionCount, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class ListSegmentsRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token", "state", "traces_from", "traces_to", "partition", "policy")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TRACES_FROM_FIELD_NUMBER: _ClassVar[int]
    TRACES_TO_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    state: SegmentState
    traces_from: int
    traces_to: int
    partition: int
    policy: int
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., state: _Optional[_Union[SegmentState, str]] = ..., traces_from: _Optional[int] = ..., traces_to: _Optional[int] = ..., partition: _Optional[int] = ..., policy: _Optional[int] = ...) -> None: ...

class ListSegmentsResponse(_message.Message):
    __slots__ = ("segments", "next_page_token")
    SEGMENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    segments: _containers.RepeatedCompositeFieldContainer[Segment]
    next_page_token: str
    def __init__(self, segments: _Optional[_Iterable[_Union[Segment, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetSegmentRequest(_message.Message):
    __slots__ = ("tenant", "segment")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    segment: str
    def __init__(self, tenant: _Optional[str] = ..., segment: _Optional[str] = ...) -> None: ...

class GetSegmentResponse(_message.Message):
    __slots__ = ("segment",)
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    segment: Segment
    def __init__(self, segment: _Optional[_Union[Segment, _Mapping]] = ...) -> None: ...

class RetireSegmentRequest(_message.Message):
    __slots__ = ("change", "tenant", "segment")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    segment: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., segment: _Optional[str] = ...) -> None: ...

class RetireSegmentResponse(_message.Message):
    __slots__ = ("outcome", "segment")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    segment: Segment
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., segment: _Optional[_Union[Segment, _Mapping]] = ...) -> None: ...
