from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RuleType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RULE_TYPE_UNSPECIFIED: _ClassVar[RuleType]
    RULE_TYPE_GROUP: _ClassVar[RuleType]
    RULE_TYPE_ATTRIBUTE: _ClassVar[RuleType]
RULE_TYPE_UNSPECIFIED: RuleType
RULE_TYPE_GROUP: RuleType
RULE_TYPE_ATTRIBUTE: RuleType

class RuleEvent(_message.Message):
    __slots__ = ("tenant", "user_configurable", "created", "changed", "deleted", "group_inheritance_set", "exempted", "exemption_ended", "migrated", "gained_rules_acknowledged", "cleared")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    USER_CONFIGURABLE_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    GROUP_INHERITANCE_SET_FIELD_NUMBER: _ClassVar[int]
    EXEMPTED_FIELD_NUMBER: _ClassVar[int]
    EXEMPTION_ENDED_FIELD_NUMBER: _ClassVar[int]
    MIGRATED_FIELD_NUMBER: _ClassVar[int]
    GAINED_RULES_ACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    CLEARED_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    user_configurable: bool
    created: RuleWritten
    changed: RuleWritten
    deleted: RuleDeleted
    group_inheritance_set: GroupInheritanceSet
    exempted: ExemptionChanged
    exemption_ended: ExemptionChanged
    migrated: RulesMigrated
    gained_rules_acknowledged: GainedRulesAcknowledged
    cleared: RulesCleared
    def __init__(self, tenant: _Optional[str] = ..., user_configurable: _Optional[bool] = ..., created: _Optional[_Union[RuleWritten, _Mapping]] = ..., changed: _Optional[_Union[RuleWritten, _Mapping]] = ..., deleted: _Optional[_Union[RuleDeleted, _Mapping]] = ..., group_inheritance_set: _Optional[_Union[GroupInheritanceSet, _Mapping]] = ..., exempted: _Optional[_Union[ExemptionChanged, _Mapping]] = ..., exemption_ended: _Optional[_Union[ExemptionChanged, _Mapping]] = ..., migrated: _Optional[_Union[RulesMigrated, _Mapping]] = ..., gained_rules_acknowledged: _Optional[_Union[GainedRulesAcknowledged, _Mapping]] = ..., cleared: _Optional[_Union[RulesCleared, _Mapping]] = ...) -> None: ...

class RuleWritten(_message.Message):
    __slots__ = ("rule_type", "name", "definition", "set_by_lead")
    RULE_TYPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    SET_BY_LEAD_FIELD_NUMBER: _ClassVar[int]
    rule_type: RuleType
    name: str
    definition: str
    set_by_lead: bool
    def __init__(self, rule_type: _Optional[_Union[RuleType, str]] = ..., name: _Optional[str] = ..., definition: _Optional[str] = ..., set_by_lead: _Optional[bool] = ...) -> None: ...

class RuleDeleted(_message.Message):
    __slots__ = ("rule_type", "name")
    RULE_TYPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    rule_type: RuleType
    name: str
    def __init__(self, rule_type: _Optional[_Union[RuleType, str]] = ..., name: _Optional[str] = ...) -> None: ...

class GroupInheritanceSet(_message.Message):
    __slots__ = ("replaces_groups",)
    REPLACES_GROUPS_FIELD_NUMBER: _ClassVar[int]
    replaces_groups: bool
    def __init__(self, replaces_groups: _Optional[bool] = ...) -> None: ...

class ExemptionChanged(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: str
    def __init__(self, rule: _Optional[str] = ...) -> None: ...

class RulesMigrated(_message.Message):
    __slots__ = ("gained_rules",)
    GAINED_RULES_FIELD_NUMBER: _ClassVar[int]
    gained_rules: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, gained_rules: _Optional[_Iterable[str]] = ...) -> None: ...

class GainedRulesAcknowledged(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RulesCleared(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StoredRuleSet(_message.Message):
    __slots__ = ("tenant", "user_configurable", "groups", "attribute_rules", "replaces_groups", "exemptions", "gained_rules", "inheritance_version")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    USER_CONFIGURABLE_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_RULES_FIELD_NUMBER: _ClassVar[int]
    REPLACES_GROUPS_FIELD_NUMBER: _ClassVar[int]
    EXEMPTIONS_FIELD_NUMBER: _ClassVar[int]
    GAINED_RULES_FIELD_NUMBER: _ClassVar[int]
    INHERITANCE_VERSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    user_configurable: bool
    groups: StoredRuleList
    attribute_rules: StoredRuleList
    replaces_groups: bool
    exemptions: _containers.RepeatedScalarFieldContainer[str]
    gained_rules: _containers.RepeatedScalarFieldContainer[str]
    inheritance_version: int
    def __init__(self, tenant: _Optional[str] = ..., user_configurable: _Optional[bool] = ..., groups: _Optional[_Union[StoredRuleList, _Mapping]] = ..., attribute_rules: _Optional[_Union[StoredRuleList, _Mapping]] = ..., replaces_groups: _Optional[bool] = ..., exemptions: _Optional[_Iterable[str]] = ..., gained_rules: _Optional[_Iterable[str]] = ..., inheritance_version: _Optional[int] = ...) -> None: ...

class StoredRuleList(_message.Message):
    __slots__ = ("rules", "version")
    RULES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[StoredRule]
    version: int
    def __init__(self, rules: _Optional[_Iterable[_Union[StoredRule, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class StoredRule(_message.Message):
    __slots__ = ("name", "definition", "set_by_lead", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    SET_BY_LEAD_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    definition: str
    set_by_lead: bool
    version: int
    def __init__(self, name: _Optional[str] = ..., definition: _Optional[str] = ..., set_by_lead: _Optional[bool] = ..., version: _Optional[int] = ...) -> None: ...
