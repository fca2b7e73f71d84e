from takt.admin.v1 import access_pb2 as _access_pb2
from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import decisions_pb2 as _decisions_pb2
from takt.admin.v1 import jobs_pb2 as _jobs_pb2
from takt.admin.v1 import ledger_pb2 as _ledger_pb2
from takt.admin.v1 import licences_pb2 as _licences_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.admin.v1 import nodes_pb2 as _nodes_pb2
from takt.admin.v1 import policies_pb2 as _policies_pb2
from takt.admin.v1 import ring_pb2 as _ring_pb2
from takt.admin.v1 import rules_pb2 as _rules_pb2
from takt.admin.v1 import subjects_pb2 as _subjects_pb2
from takt.admin.v1 import tenants_pb2 as _tenants_pb2
from takt.control.log.v1 import log_pb2 as _log_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class UndoStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UNDO_STATUS_UNSPECIFIED: _ClassVar[UndoStatus]
    UNDO_STATUS_POSSIBLE: _ClassVar[UndoStatus]
    UNDO_STATUS_CONFLICT: _ClassVar[UndoStatus]
    UNDO_STATUS_IMPOSSIBLE: _ClassVar[UndoStatus]
    UNDO_STATUS_UNDONE: _ClassVar[UndoStatus]
UNDO_STATUS_UNSPECIFIED: UndoStatus
UNDO_STATUS_POSSIBLE: UndoStatus
UNDO_STATUS_CONFLICT: UndoStatus
UNDO_STATUS_IMPOSSIBLE: UndoStatus
UNDO_STATUS_UNDONE: UndoStatus

class Row(_message.Message):
    __slots__ = ("tenant", "overrides", "policy_set", "ring", "partition", "segment", "access_policy", "token", "oidc_issuer", "licence", "account", "rate_card", "credit", "commitment", "invoice", "job", "node", "lease", "cluster", "rule_group", "attribute_rule", "rule_inheritance")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    POLICY_SET_FIELD_NUMBER: _ClassVar[int]
    RING_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    ACCESS_POLICY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    OIDC_ISSUER_FIELD_NUMBER: _ClassVar[int]
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    RATE_CARD_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    RULE_GROUP_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_RULE_FIELD_NUMBER: _ClassVar[int]
    RULE_INHERITANCE_FIELD_NUMBER: _ClassVar[int]
    tenant: _tenants_pb2.Tenant
    overrides: OverridesLayer
    policy_set: _policies_pb2.PolicySet
    ring: _ring_pb2.Ring
    partition: _ring_pb2.Partition
    segment: _decisions_pb2.Segment
    access_policy: _access_pb2.AccessPolicy
    token: _access_pb2.Token
    oidc_issuer: _access_pb2.OidcIssuer
    licence: _licences_pb2.Licence
    account: _ledger_pb2.Account
    rate_card: _ledger_pb2.RateCard
    credit: _ledger_pb2.Credit
    commitment: _ledger_pb2.Commitment
    invoice: _ledger_pb2.Invoice
    job: _jobs_pb2.Job
    node: _nodes_pb2.Node
    lease: _nodes_pb2.Lease
    cluster: Founding
    rule_group: _rules_pb2.RuleGroup
    attribute_rule: _rules_pb2.AttributeRule
    rule_inheritance: _rules_pb2.RuleInheritance
    def __init__(self, tenant: _Optional[_Union[_tenants_pb2.Tenant, _Mapping]] = ..., overrides: _Optional[_Union[OverridesLayer, _Mapping]] = ..., policy_set: _Optional[_Union[_policies_pb2.PolicySet, _Mapping]] = ..., ring: _Optional[_Union[_ring_pb2.Ring, _Mapping]] = ..., partition: _Optional[_Union[_ring_pb2.Partition, _Mapping]] = ..., segment: _Optional[_Union[_decisions_pb2.Segment, _Mapping]] = ..., access_policy: _Optional[_Union[_access_pb2.AccessPolicy, _Mapping]] = ..., token: _Optional[_Union[_access_pb2.Token, _Mapping]] = ..., oidc_issuer: _Optional[_Union[_access_pb2.OidcIssuer, _Mapping]] = ..., licence: _Optional[_Union[_licences_pb2.Licence, _Mapping]] = ..., account: _Optional[_Union[_ledger_pb2.Account, _Mapping]] = ..., rate_card: _Optional[_Union[_ledger_pb2.RateCard, _Mapping]] = ..., credit: _Optional[_Union[_ledger_pb2.Credit, _Mapping]] = ..., commitment: _Optional[_Union[_ledger_pb2.Commitment, _Mapping]] = ..., invoice: _Optional[_Union[_ledger_pb2.Invoice, _Mapping]] = ..., job: _Optional[_Union[_jobs_pb2.Job, _Mapping]] = ..., node: _Optional[_Union[_nodes_pb2.Node, _Mapping]] = ..., lease: _Optional[_Union[_nodes_pb2.Lease, _Mapping]] = ..., cluster: _Optional[_Union[Founding, _Mapping]] = ..., rule_group: _Optional[_Union[_rules_pb2.RuleGroup, _Mapping]] = ..., attribute_rule: _Optional[_Union[_rules_pb2.AttributeRule, _Mapping]] = ..., rule_inheritance: _Optional[_Union[_rules_pb2.RuleInheritance, _Mapping]] = ...) -> None: ...

class Founding(_message.Message):
    __slots__ = ("cluster", "founded_at", "level", "version")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    FOUNDED_AT_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    founded_at: int
    level: int
    version: int
    def __init__(self, cluster: _Optional[str] = ..., founded_at: _Optional[int] = ..., level: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class OverridesLayer(_message.Message):
    __slots__ = ("values", "version")
    class ValuesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    VALUES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    values: _containers.ScalarMap[str, str]
    version: int
    def __init__(self, values: _Optional[_Mapping[str, str]] = ..., version: _Optional[int] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("after_revision", "resources", "tenant", "name", "from_now")
    AFTER_REVISION_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FROM_NOW_FIELD_NUMBER: _ClassVar[int]
    after_revision: int
    resources: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    tenant: str
    name: str
    from_now: bool
    def __init__(self, after_revision: _Optional[int] = ..., resources: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ..., tenant: _Optional[str] = ..., name: _Optional[str] = ..., from_now: _Optional[bool] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("revision", "decided_at", "reset", "more", "changes")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    RESET_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    revision: int
    decided_at: int
    reset: bool
    more: bool
    changes: _containers.RepeatedCompositeFieldContainer[ResourceChange]
    def __init__(self, revision: _Optional[int] = ..., decided_at: _Optional[int] = ..., reset: _Optional[bool] = ..., more: _Optional[bool] = ..., changes: _Optional[_Iterable[_Union[ResourceChange, _Mapping]]] = ...) -> None: ...

class ResourceChange(_message.Message):
    __slots__ = ("subject", "row", "all")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    ROW_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    subject: _subjects_pb2.Subject
    row: Row
    all: bool
    def __init__(self, subject: _Optional[_Union[_subjects_pb2.Subject, _Mapping]] = ..., row: _Optional[_Union[Row, _Mapping]] = ..., all: _Optional[bool] = ...) -> None: ...

class ListHistoryRequest(_message.Message):
    __slots__ = ("subject", "resources", "tenant", "page_size", "page_token", "min_revision", "max_revision", "actor")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    MAX_REVISION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    subject: _subjects_pb2.Subject
    resources: _containers.RepeatedScalarFieldContainer[_subjects_pb2.Resource]
    tenant: str
    page_size: int
    page_token: str
    min_revision: int
    max_revision: int
    actor: str
    def __init__(self, subject: _Optional[_Union[_subjects_pb2.Subject, _Mapping]] = ..., resources: _Optional[_Iterable[_Union[_subjects_pb2.Resource, str]]] = ..., tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., min_revision: _Optional[int] = ..., max_revision: _Optional[int] = ..., actor: _Optional[str] = ...) -> None: ...

class ListHistoryResponse(_message.Message):
    __slots__ = ("entries", "next_page_token")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[AuditEntry]
    next_page_token: str
    def __init__(self, entries: _Optional[_Iterable[_Union[AuditEntry, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class AuditEntry(_message.Message):
    __slots__ = ("revision", "at", "principal", "address", "command_id", "events", "sentences", "undo")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    SENTENCES_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    revision: int
    at: int
    principal: str
    address: str
    command_id: str
    events: _containers.RepeatedCompositeFieldContainer[_log_pb2.Event]
    sentences: _containers.RepeatedScalarFieldContainer[str]
    undo: Undoability
    def __init__(self, revision: _Optional[int] = ..., at: _Optional[int] = ..., principal: _Optional[str] = ..., address: _Optional[str] = ..., command_id: _Optional[str] = ..., events: _Optional[_Iterable[_Union[_log_pb2.Event, _Mapping]]] = ..., sentences: _Optional[_Iterable[str]] = ..., undo: _Optional[_Union[Undoability, _Mapping]] = ...) -> None: ...

class Undoability(_message.Message):
    __slots__ = ("status", "reason", "remedy")
    STATUS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    status: UndoStatus
    reason: str
    remedy: str
    def __init__(self, status: _Optional[_Union[UndoStatus, str]] = ..., reason: _Optional[str] = ..., remedy: _Optional[str] = ...) -> None: ...

class UndoChangeRequest(_message.Message):
    __slots__ = ("change", "revision")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    revision: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., revision: _Optional[int] = ...) -> None: ...

class UndoChangeResponse(_message.Message):
    __slots__ = ("outcome", "undo", "conflicts")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    undo: Undoability
    conflicts: _containers.RepeatedCompositeFieldContainer[AuditEntry]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., undo: _Optional[_Union[Undoability, _Mapping]] = ..., conflicts: _Optional[_Iterable[_Union[AuditEntry, _Mapping]]] = ...) -> None: ...
