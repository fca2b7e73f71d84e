from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import log_pb2 as _log_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RingPurpose(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RING_PURPOSE_UNSPECIFIED: _ClassVar[RingPurpose]
    RING_PURPOSE_INGEST: _ClassVar[RingPurpose]
    RING_PURPOSE_BUILD: _ClassVar[RingPurpose]
    RING_PURPOSE_GENERATE: _ClassVar[RingPurpose]
    RING_PURPOSE_SAMPLE: _ClassVar[RingPurpose]

class PartitionState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PARTITION_STATE_UNSPECIFIED: _ClassVar[PartitionState]
    PARTITION_STATE_PENDING: _ClassVar[PartitionState]
    PARTITION_STATE_ACTIVE: _ClassVar[PartitionState]
    PARTITION_STATE_INACTIVE: _ClassVar[PartitionState]
RING_PURPOSE_UNSPECIFIED: RingPurpose
RING_PURPOSE_INGEST: RingPurpose
RING_PURPOSE_BUILD: RingPurpose
RING_PURPOSE_GENERATE: RingPurpose
RING_PURPOSE_SAMPLE: RingPurpose
PARTITION_STATE_UNSPECIFIED: PartitionState
PARTITION_STATE_PENDING: PartitionState
PARTITION_STATE_ACTIVE: PartitionState
PARTITION_STATE_INACTIVE: PartitionState

class Ring(_message.Message):
    __slots__ = ("ring", "spec", "pending", "active", "inactive", "epoch", "version")
    RING_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    INACTIVE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    spec: RingSpec
    pending: int
    active: int
    inactive: int
    epoch: int
    version: int
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ..., spec: _Optional[_Union[RingSpec, _Mapping]] = ..., pending: _Optional[int] = ..., active: _Optional[int] = ..., inactive: _Optional[int] = ..., epoch: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class RingSpec(_message.Message):
    __slots__ = ("partitions", "per_node", "min_owners", "min_wait_milliseconds", "lookback_milliseconds", "reassign_after_milliseconds")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    PER_NODE_FIELD_NUMBER: _ClassVar[int]
    MIN_OWNERS_FIELD_NUMBER: _ClassVar[int]
    MIN_WAIT_MILLISECONDS_FIELD_NUMBER: _ClassVar[int]
    LOOKBACK_MILLISECONDS_FIELD_NUMBER: _ClassVar[int]
    REASSIGN_AFTER_MILLISECONDS_FIELD_NUMBER: _ClassVar[int]
    partitions: int
    per_node: int
    min_owners: int
    min_wait_milliseconds: int
    lookback_milliseconds: int
    reassign_after_milliseconds: int
    def __init__(self, partitions: _Optional[int] = ..., per_node: _Optional[int] = ..., min_owners: _Optional[int] = ..., min_wait_milliseconds: _Optional[int] = ..., lookback_milliseconds: _Optional[int] = ..., reassign_after_milliseconds: _Optional[int] = ...) -> None: ...

class Partition(_message.Message):
    __slots__ = ("ring", "partition", "state", "since", "created_at", "seats", "flushed", "version")
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    SEATS_FIELD_NUMBER: _ClassVar[int]
    FLUSHED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    partition: int
    state: PartitionState
    since: int
    created_at: int
    seats: _containers.RepeatedCompositeFieldContainer[PartitionSeat]
    flushed: bool
    version: int
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., state: _Optional[_Union[PartitionState, str]] = ..., since: _Optional[int] = ..., created_at: _Optional[int] = ..., seats: _Optional[_Iterable[_Union[PartitionSeat, _Mapping]]] = ..., flushed: _Optional[bool] = ..., version: _Optional[int] = ...) -> None: ...

class PartitionSeat(_message.Message):
    __slots__ = ("zone", "owner", "heir", "flushed_at")
    ZONE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    HEIR_FIELD_NUMBER: _ClassVar[int]
    FLUSHED_AT_FIELD_NUMBER: _ClassVar[int]
    zone: str
    owner: PartitionHolder
    heir: PartitionHolder
    flushed_at: int
    def __init__(self, zone: _Optional[str] = ..., owner: _Optional[_Union[PartitionHolder, _Mapping]] = ..., heir: _Optional[_Union[PartitionHolder, _Mapping]] = ..., flushed_at: _Optional[int] = ...) -> None: ...

class PartitionHolder(_message.Message):
    __slots__ = ("node", "epoch", "since")
    NODE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    node: str
    epoch: int
    since: int
    def __init__(self, node: _Optional[str] = ..., epoch: _Optional[int] = ..., since: _Optional[int] = ...) -> None: ...

class GetRingRequest(_message.Message):
    __slots__ = ("ring",)
    RING_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ...) -> None: ...

class GetRingResponse(_message.Message):
    __slots__ = ("ring",)
    RING_FIELD_NUMBER: _ClassVar[int]
    ring: Ring
    def __init__(self, ring: _Optional[_Union[Ring, _Mapping]] = ...) -> None: ...

class ListRingsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListRingsResponse(_message.Message):
    __slots__ = ("rings",)
    RINGS_FIELD_NUMBER: _ClassVar[int]
    rings: _containers.RepeatedCompositeFieldContainer[Ring]
    def __init__(self, rings: _Optional[_Iterable[_Union[Ring, _Mapping]]] = ...) -> None: ...

class UpdateRingRequest(_message.Message):
    __slots__ = ("change", "ring", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    spec: RingSpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., spec: _Optional[_Union[RingSpec, _Mapping]] = ...) -> None: ...

class UpdateRingResponse(_message.Message):
    __slots__ = ("outcome", "ring")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    ring: Ring
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., ring: _Optional[_Union[Ring, _Mapping]] = ...) -> None: ...

class GetPartitionRequest(_message.Message):
    __slots__ = ("ring", "partition")
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    partition: int
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ...) -> None: ...

class GetPartitionResponse(_message.Message):
    __slots__ = ("partition",)
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    partition: Partition
    def __init__(self, partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class ListPartitionsRequest(_message.Message):
    __slots__ = ("ring", "states", "node", "page_size", "page_token")
    RING_FIELD_NUMBER: _ClassVar[int]
    STATES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    states: _containers.RepeatedScalarFieldContainer[PartitionState]
    node: str
    page_size: int
    page_token: str
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ..., states: _Optional[_Iterable[_Union[PartitionState, str]]] = ..., node: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListPartitionsResponse(_message.Message):
    __slots__ = ("partitions", "next_page_token")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[Partition]
    next_page_token: str
    def __init__(self, partitions: _Optional[_Iterable[_Union[Partition, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class AddPartitionsRequest(_message.Message):
    __slots__ = ("change", "ring", "number", "count")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    number: int
    count: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., number: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class AddPartitionsResponse(_message.Message):
    __slots__ = ("outcome", "ring")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    ring: Ring
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., ring: _Optional[_Union[Ring, _Mapping]] = ...) -> None: ...

class ActivatePartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ...) -> None: ...

class ActivatePartitionResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class DeactivatePartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ...) -> None: ...

class DeactivatePartitionResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class RemovePartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition", "abandon")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ABANDON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    abandon: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., abandon: _Optional[bool] = ...) -> None: ...

class RemovePartitionResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class AssignPartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition", "node")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    node: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., node: _Optional[str] = ...) -> None: ...

class AssignPartitionResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class UnassignPartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition", "zone")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    zone: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., zone: _Optional[str] = ...) -> None: ...

class UnassignPartitionResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class HandOverPartitionRequest(_message.Message):
    __slots__ = ("change", "ring", "partition", "node")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    node: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., node: _Optional[str] = ...) -> None: ...

class HandOverPartitionResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class CancelHandoverRequest(_message.Message):
    __slots__ = ("change", "ring", "partition", "zone")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    ring: RingPurpose
    partition: int
    zone: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., ring: _Optional[_Union[RingPurpose, str]] = ..., partition: _Optional[int] = ..., zone: _Optional[str] = ...) -> None: ...

class CancelHandoverResponse(_message.Message):
    __slots__ = ("outcome", "partition")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    partition: Partition
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class PreviewPlanRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PreviewPlanResponse(_message.Message):
    __slots__ = ("steps", "revision")
    STEPS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    steps: _containers.RepeatedCompositeFieldContainer[PlannedStep]
    revision: int
    def __init__(self, steps: _Optional[_Iterable[_Union[PlannedStep, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class PlannedStep(_message.Message):
    __slots__ = ("events", "sentences")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    SENTENCES_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_log_pb2.Event]
    sentences: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, events: _Optional[_Iterable[_Union[_log_pb2.Event, _Mapping]]] = ..., sentences: _Optional[_Iterable[str]] = ...) -> None: ...

class GetTenantShardRequest(_message.Message):
    __slots__ = ("ring", "tenant", "size", "since")
    RING_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    ring: RingPurpose
    tenant: str
    size: int
    since: int
    def __init__(self, ring: _Optional[_Union[RingPurpose, str]] = ..., tenant: _Optional[str] = ..., size: _Optional[int] = ..., since: _Optional[int] = ...) -> None: ...

class GetTenantShardResponse(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, partitions: _Optional[_Iterable[int]] = ...) -> None: ...
