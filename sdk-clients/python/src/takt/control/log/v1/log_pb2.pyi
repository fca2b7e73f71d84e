from takt.control.log.v1 import access_pb2 as _access_pb2
from takt.control.log.v1 import cluster_pb2 as _cluster_pb2
from takt.control.log.v1 import decisions_pb2 as _decisions_pb2
from takt.control.log.v1 import jobs_pb2 as _jobs_pb2
from takt.control.log.v1 import ledger_pb2 as _ledger_pb2
from takt.control.log.v1 import level_pb2 as _level_pb2
from takt.control.log.v1 import licences_pb2 as _licences_pb2
from takt.control.log.v1 import nodes_pb2 as _nodes_pb2
from takt.control.log.v1 import overrides_pb2 as _overrides_pb2
from takt.control.log.v1 import policies_pb2 as _policies_pb2
from takt.control.log.v1 import ring_pb2 as _ring_pb2
from takt.control.log.v1 import rules_pb2 as _rules_pb2
from takt.control.log.v1 import tenants_pb2 as _tenants_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Batch(_message.Message):
    __slots__ = ("command_id", "actor", "at", "decided_at", "events", "after", "fingerprint")
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    command_id: bytes
    actor: str
    at: int
    decided_at: int
    events: _containers.RepeatedCompositeFieldContainer[Event]
    after: bytes
    fingerprint: bytes
    def __init__(self, command_id: _Optional[bytes] = ..., actor: _Optional[str] = ..., at: _Optional[int] = ..., decided_at: _Optional[int] = ..., events: _Optional[_Iterable[_Union[Event, _Mapping]]] = ..., after: _Optional[bytes] = ..., fingerprint: _Optional[bytes] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("tenant_created", "tenant_renamed", "tenant_suspended", "tenant_resumed", "tenant_deleted", "override_set", "override_cleared", "tenant", "overrides", "ring", "policies", "decisions", "access", "licences", "ledger", "jobs", "nodes", "cluster", "rules")
    TENANT_CREATED_FIELD_NUMBER: _ClassVar[int]
    TENANT_RENAMED_FIELD_NUMBER: _ClassVar[int]
    TENANT_SUSPENDED_FIELD_NUMBER: _ClassVar[int]
    TENANT_RESUMED_FIELD_NUMBER: _ClassVar[int]
    TENANT_DELETED_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_SET_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_CLEARED_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    DECISIONS_FIELD_NUMBER: _ClassVar[int]
    ACCESS_FIELD_NUMBER: _ClassVar[int]
    LICENCES_FIELD_NUMBER: _ClassVar[int]
    LEDGER_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    tenant_created: _tenants_pb2.TenantCreated
    tenant_renamed: _tenants_pb2.TenantRenamed
    tenant_suspended: _tenants_pb2.TenantSuspended
    tenant_resumed: _tenants_pb2.TenantResumed
    tenant_deleted: _tenants_pb2.TenantDeleted
    override_set: _overrides_pb2.OverrideSet
    override_cleared: _overrides_pb2.OverrideCleared
    tenant: _tenants_pb2.TenantEvent
    overrides: _overrides_pb2.OverridesEvent
    ring: _ring_pb2.RingEvent
    policies: _policies_pb2.PolicyEvent
    decisions: _decisions_pb2.DecisionEvent
    access: _access_pb2.AccessEvent
    licences: _licences_pb2.LicenceEvent
    ledger: _ledger_pb2.LedgerEvent
    jobs: _jobs_pb2.JobEvent
    nodes: _nodes_pb2.NodeEvent
    cluster: _cluster_pb2.ClusterEvent
    rules: _rules_pb2.RuleEvent
    def __init__(self, tenant_created: _Optional[_Union[_tenants_pb2.TenantCreated, _Mapping]] = ..., tenant_renamed: _Optional[_Union[_tenants_pb2.TenantRenamed, _Mapping]] = ..., tenant_suspended: _Optional[_Union[_tenants_pb2.TenantSuspended, _Mapping]] = ..., tenant_resumed: _Optional[_Union[_tenants_pb2.TenantResumed, _Mapping]] = ..., tenant_deleted: _Optional[_Union[_tenants_pb2.TenantDeleted, _Mapping]] = ..., override_set: _Optional[_Union[_overrides_pb2.OverrideSet, _Mapping]] = ..., override_cleared: _Optional[_Union[_overrides_pb2.OverrideCleared, _Mapping]] = ..., tenant: _Optional[_Union[_tenants_pb2.TenantEvent, _Mapping]] = ..., overrides: _Optional[_Union[_overrides_pb2.OverridesEvent, _Mapping]] = ..., ring: _Optional[_Union[_ring_pb2.RingEvent, _Mapping]] = ..., policies: _Optional[_Union[_policies_pb2.PolicyEvent, _Mapping]] = ..., decisions: _Optional[_Union[_decisions_pb2.DecisionEvent, _Mapping]] = ..., access: _Optional[_Union[_access_pb2.AccessEvent, _Mapping]] = ..., licences: _Optional[_Union[_licences_pb2.LicenceEvent, _Mapping]] = ..., ledger: _Optional[_Union[_ledger_pb2.LedgerEvent, _Mapping]] = ..., jobs: _Optional[_Union[_jobs_pb2.JobEvent, _Mapping]] = ..., nodes: _Optional[_Union[_nodes_pb2.NodeEvent, _Mapping]] = ..., cluster: _Optional[_Union[_cluster_pb2.ClusterEvent, _Mapping]] = ..., rules: _Optional[_Union[_rules_pb2.RuleEvent, _Mapping]] = ...) -> None: ...

class Entry(_message.Message):
    __slots__ = ("id", "batch", "membership")
    ID_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    id: LogId
    batch: bytes
    membership: Membership
    def __init__(self, id: _Optional[_Union[LogId, _Mapping]] = ..., batch: _Optional[bytes] = ..., membership: _Optional[_Union[Membership, _Mapping]] = ...) -> None: ...

class LogId(_message.Message):
    __slots__ = ("term", "index")
    TERM_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    term: int
    index: int
    def __init__(self, term: _Optional[int] = ..., index: _Optional[int] = ...) -> None: ...

class Vote(_message.Message):
    __slots__ = ("term", "node", "committed")
    TERM_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_FIELD_NUMBER: _ClassVar[int]
    term: int
    node: int
    committed: bool
    def __init__(self, term: _Optional[int] = ..., node: _Optional[int] = ..., committed: _Optional[bool] = ...) -> None: ...

class Membership(_message.Message):
    __slots__ = ("configs", "nodes")
    class NodesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: str
        def __init__(self, key: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...
    CONFIGS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    configs: _containers.RepeatedCompositeFieldContainer[Voters]
    nodes: _containers.ScalarMap[int, str]
    def __init__(self, configs: _Optional[_Iterable[_Union[Voters, _Mapping]]] = ..., nodes: _Optional[_Mapping[int, str]] = ...) -> None: ...

class Voters(_message.Message):
    __slots__ = ("nodes",)
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, nodes: _Optional[_Iterable[int]] = ...) -> None: ...

class StoredMembership(_message.Message):
    __slots__ = ("id", "membership")
    ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    id: LogId
    membership: Membership
    def __init__(self, id: _Optional[_Union[LogId, _Mapping]] = ..., membership: _Optional[_Union[Membership, _Mapping]] = ...) -> None: ...

class Identity(_message.Message):
    __slots__ = ("cluster", "founder", "admitted_at")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    FOUNDER_FIELD_NUMBER: _ClassVar[int]
    ADMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    founder: bool
    admitted_at: int
    def __init__(self, cluster: _Optional[bytes] = ..., founder: _Optional[bool] = ..., admitted_at: _Optional[int] = ...) -> None: ...

class Applied(_message.Message):
    __slots__ = ("last", "membership")
    LAST_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    last: LogId
    membership: StoredMembership
    def __init__(self, last: _Optional[_Union[LogId, _Mapping]] = ..., membership: _Optional[_Union[StoredMembership, _Mapping]] = ...) -> None: ...

class Snapshot(_message.Message):
    __slots__ = ("version", "level", "revision", "applied", "state", "checksum")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    version: int
    level: int
    revision: int
    applied: Applied
    state: bytes
    checksum: bytes
    def __init__(self, version: _Optional[int] = ..., level: _Optional[int] = ..., revision: _Optional[int] = ..., applied: _Optional[_Union[Applied, _Mapping]] = ..., state: _Optional[bytes] = ..., checksum: _Optional[bytes] = ...) -> None: ...

class SealedSnapshot(_message.Message):
    __slots__ = ("slot", "pieces", "bytes", "applied")
    SLOT_FIELD_NUMBER: _ClassVar[int]
    PIECES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    slot: int
    pieces: int
    bytes: int
    applied: Applied
    def __init__(self, slot: _Optional[int] = ..., pieces: _Optional[int] = ..., bytes: _Optional[int] = ..., applied: _Optional[_Union[Applied, _Mapping]] = ...) -> None: ...

class AuditTrail(_message.Message):
    __slots__ = ("after", "bytes", "gap", "archived")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    GAP_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    after: int
    bytes: int
    gap: Stretch
    archived: Stretch
    def __init__(self, after: _Optional[int] = ..., bytes: _Optional[int] = ..., gap: _Optional[_Union[Stretch, _Mapping]] = ..., archived: _Optional[_Union[Stretch, _Mapping]] = ...) -> None: ...

class Stretch(_message.Message):
    __slots__ = ("after", "up_to")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    UP_TO_FIELD_NUMBER: _ClassVar[int]
    after: int
    up_to: int
    def __init__(self, after: _Optional[int] = ..., up_to: _Optional[int] = ...) -> None: ...

class ArchivedBatches(_message.Message):
    __slots__ = ("batches",)
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    batches: _containers.RepeatedCompositeFieldContainer[Batch]
    def __init__(self, batches: _Optional[_Iterable[_Union[Batch, _Mapping]]] = ...) -> None: ...

class State(_message.Message):
    __slots__ = ("revision", "at", "tenants", "layers", "seen", "ring", "policies", "decisions", "access", "licences", "ledger", "jobs", "nodes", "cluster", "ahead", "rule_sets")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    TENANTS_FIELD_NUMBER: _ClassVar[int]
    LAYERS_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    DECISIONS_FIELD_NUMBER: _ClassVar[int]
    ACCESS_FIELD_NUMBER: _ClassVar[int]
    LICENCES_FIELD_NUMBER: _ClassVar[int]
    LEDGER_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    AHEAD_FIELD_NUMBER: _ClassVar[int]
    RULE_SETS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    at: int
    tenants: _containers.RepeatedCompositeFieldContainer[_tenants_pb2.Tenant]
    layers: _containers.RepeatedCompositeFieldContainer[_overrides_pb2.Layer]
    seen: _containers.RepeatedCompositeFieldContainer[SeenCommand]
    ring: _ring_pb2.Rings
    policies: _policies_pb2.Policies
    decisions: _decisions_pb2.Decisions
    access: _access_pb2.Access
    licences: _licences_pb2.Licences
    ledger: _ledger_pb2.Ledger
    jobs: _jobs_pb2.Jobs
    nodes: _nodes_pb2.Nodes
    cluster: _cluster_pb2.Cluster
    ahead: ClockAhead
    rule_sets: _containers.RepeatedCompositeFieldContainer[_rules_pb2.StoredRuleSet]
    def __init__(self, revision: _Optional[int] = ..., at: _Optional[int] = ..., tenants: _Optional[_Iterable[_Union[_tenants_pb2.Tenant, _Mapping]]] = ..., layers: _Optional[_Iterable[_Union[_overrides_pb2.Layer, _Mapping]]] = ..., seen: _Optional[_Iterable[_Union[SeenCommand, _Mapping]]] = ..., ring: _Optional[_Union[_ring_pb2.Rings, _Mapping]] = ..., policies: _Optional[_Union[_policies_pb2.Policies, _Mapping]] = ..., decisions: _Optional[_Union[_decisions_pb2.Decisions, _Mapping]] = ..., access: _Optional[_Union[_access_pb2.Access, _Mapping]] = ..., licences: _Optional[_Union[_licences_pb2.Licences, _Mapping]] = ..., ledger: _Optional[_Union[_ledger_pb2.Ledger, _Mapping]] = ..., jobs: _Optional[_Union[_jobs_pb2.Jobs, _Mapping]] = ..., nodes: _Optional[_Union[_nodes_pb2.Nodes, _Mapping]] = ..., cluster: _Optional[_Union[_cluster_pb2.Cluster, _Mapping]] = ..., ahead: _Optional[_Union[ClockAhead, _Mapping]] = ..., rule_sets: _Optional[_Iterable[_Union[_rules_pb2.StoredRuleSet, _Mapping]]] = ...) -> None: ...

class ClockAhead(_message.Message):
    __slots__ = ("at", "hours")
    AT_FIELD_NUMBER: _ClassVar[int]
    HOURS_FIELD_NUMBER: _ClassVar[int]
    at: int
    hours: int
    def __init__(self, at: _Optional[int] = ..., hours: _Optional[int] = ...) -> None: ...

class SeenCommand(_message.Message):
    __slots__ = ("command_id", "revision", "fingerprint")
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    command_id: bytes
    revision: int
    fingerprint: bytes
    def __init__(self, command_id: _Optional[bytes] = ..., revision: _Optional[int] = ..., fingerprint: _Optional[bytes] = ...) -> None: ...
