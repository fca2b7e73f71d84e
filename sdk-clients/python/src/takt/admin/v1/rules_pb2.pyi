from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.admin.v1 import overrides_pb2 as _overrides_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RuleGroup(_message.Message):
    __slots__ = ("name", "definition", "source", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    definition: str
    source: _overrides_pb2.OverrideSource
    version: int
    def __init__(self, name: _Optional[str] = ..., definition: _Optional[str] = ..., source: _Optional[_Union[_overrides_pb2.OverrideSource, str]] = ..., version: _Optional[int] = ...) -> None: ...

class AttributeRule(_message.Message):
    __slots__ = ("name", "definition", "source", "version", "set_by_lead")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SET_BY_LEAD_FIELD_NUMBER: _ClassVar[int]
    name: str
    definition: str
    source: _overrides_pb2.OverrideSource
    version: int
    set_by_lead: bool
    def __init__(self, name: _Optional[str] = ..., definition: _Optional[str] = ..., source: _Optional[_Union[_overrides_pb2.OverrideSource, str]] = ..., version: _Optional[int] = ..., set_by_lead: _Optional[bool] = ...) -> None: ...

class RuleInheritance(_message.Message):
    __slots__ = ("replaces_groups", "exemptions", "gained_rules", "version")
    REPLACES_GROUPS_FIELD_NUMBER: _ClassVar[int]
    EXEMPTIONS_FIELD_NUMBER: _ClassVar[int]
    GAINED_RULES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    replaces_groups: bool
    exemptions: _containers.RepeatedScalarFieldContainer[str]
    gained_rules: _containers.RepeatedScalarFieldContainer[str]
    version: int
    def __init__(self, replaces_groups: _Optional[bool] = ..., exemptions: _Optional[_Iterable[str]] = ..., gained_rules: _Optional[_Iterable[str]] = ..., version: _Optional[int] = ...) -> None: ...

class ListRuleGroupsRequest(_message.Message):
    __slots__ = ("scope",)
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    scope: _overrides_pb2.Scope
    def __init__(self, scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ...) -> None: ...

class ListRuleGroupsResponse(_message.Message):
    __slots__ = ("groups", "effective", "inheritance", "version")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    EFFECTIVE_FIELD_NUMBER: _ClassVar[int]
    INHERITANCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[RuleGroup]
    effective: _containers.RepeatedCompositeFieldContainer[RuleGroup]
    inheritance: RuleInheritance
    version: int
    def __init__(self, groups: _Optional[_Iterable[_Union[RuleGroup, _Mapping]]] = ..., effective: _Optional[_Iterable[_Union[RuleGroup, _Mapping]]] = ..., inheritance: _Optional[_Union[RuleInheritance, _Mapping]] = ..., version: _Optional[int] = ...) -> None: ...

class GetRuleGroupRequest(_message.Message):
    __slots__ = ("scope", "name")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class GetRuleGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: RuleGroup
    def __init__(self, group: _Optional[_Union[RuleGroup, _Mapping]] = ...) -> None: ...

class CreateRuleGroupRequest(_message.Message):
    __slots__ = ("change", "scope", "definition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definition: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definition: _Optional[str] = ...) -> None: ...

class CreateRuleGroupResponse(_message.Message):
    __slots__ = ("outcome", "group")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    group: RuleGroup
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., group: _Optional[_Union[RuleGroup, _Mapping]] = ...) -> None: ...

class UpdateRuleGroupRequest(_message.Message):
    __slots__ = ("change", "scope", "definition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definition: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definition: _Optional[str] = ...) -> None: ...

class UpdateRuleGroupResponse(_message.Message):
    __slots__ = ("outcome", "group")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    group: RuleGroup
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., group: _Optional[_Union[RuleGroup, _Mapping]] = ...) -> None: ...

class DeleteRuleGroupRequest(_message.Message):
    __slots__ = ("change", "scope", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteRuleGroupResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class ReplaceRuleGroupsRequest(_message.Message):
    __slots__ = ("change", "scope", "definitions", "inherit")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITIONS_FIELD_NUMBER: _ClassVar[int]
    INHERIT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definitions: _containers.RepeatedScalarFieldContainer[str]
    inherit: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definitions: _Optional[_Iterable[str]] = ..., inherit: _Optional[bool] = ...) -> None: ...

class ReplaceRuleGroupsResponse(_message.Message):
    __slots__ = ("outcome", "groups", "version")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    groups: _containers.RepeatedCompositeFieldContainer[RuleGroup]
    version: int
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[RuleGroup, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class ListAttributeRulesRequest(_message.Message):
    __slots__ = ("scope",)
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    scope: _overrides_pb2.Scope
    def __init__(self, scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ...) -> None: ...

class ListAttributeRulesResponse(_message.Message):
    __slots__ = ("rules", "effective", "inheritance", "version")
    RULES_FIELD_NUMBER: _ClassVar[int]
    EFFECTIVE_FIELD_NUMBER: _ClassVar[int]
    INHERITANCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[AttributeRule]
    effective: _containers.RepeatedCompositeFieldContainer[AttributeRule]
    inheritance: RuleInheritance
    version: int
    def __init__(self, rules: _Optional[_Iterable[_Union[AttributeRule, _Mapping]]] = ..., effective: _Optional[_Iterable[_Union[AttributeRule, _Mapping]]] = ..., inheritance: _Optional[_Union[RuleInheritance, _Mapping]] = ..., version: _Optional[int] = ...) -> None: ...

class GetAttributeRuleRequest(_message.Message):
    __slots__ = ("scope", "name")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class GetAttributeRuleResponse(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: AttributeRule
    def __init__(self, rule: _Optional[_Union[AttributeRule, _Mapping]] = ...) -> None: ...

class CreateAttributeRuleRequest(_message.Message):
    __slots__ = ("change", "scope", "definition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definition: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definition: _Optional[str] = ...) -> None: ...

class CreateAttributeRuleResponse(_message.Message):
    __slots__ = ("outcome", "rule")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    rule: AttributeRule
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., rule: _Optional[_Union[AttributeRule, _Mapping]] = ...) -> None: ...

class UpdateAttributeRuleRequest(_message.Message):
    __slots__ = ("change", "scope", "definition")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definition: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definition: _Optional[str] = ...) -> None: ...

class UpdateAttributeRuleResponse(_message.Message):
    __slots__ = ("outcome", "rule")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    rule: AttributeRule
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., rule: _Optional[_Union[AttributeRule, _Mapping]] = ...) -> None: ...

class DeleteAttributeRuleRequest(_message.Message):
    __slots__ = ("change", "scope", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteAttributeRuleResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class ReplaceAttributeRulesRequest(_message.Message):
    __slots__ = ("change", "scope", "definitions")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    DEFINITIONS_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    definitions: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., definitions: _Optional[_Iterable[str]] = ...) -> None: ...

class ReplaceAttributeRulesResponse(_message.Message):
    __slots__ = ("outcome", "rules", "version")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    rules: _containers.RepeatedCompositeFieldContainer[AttributeRule]
    version: int
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., rules: _Optional[_Iterable[_Union[AttributeRule, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class CreateExemptionRequest(_message.Message):
    __slots__ = ("change", "scope", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class CreateExemptionResponse(_message.Message):
    __slots__ = ("outcome", "inheritance")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INHERITANCE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    inheritance: RuleInheritance
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., inheritance: _Optional[_Union[RuleInheritance, _Mapping]] = ...) -> None: ...

class DeleteExemptionRequest(_message.Message):
    __slots__ = ("change", "scope", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: _overrides_pb2.Scope
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[_overrides_pb2.Scope, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteExemptionResponse(_message.Message):
    __slots__ = ("outcome", "inheritance")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INHERITANCE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    inheritance: RuleInheritance
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., inheritance: _Optional[_Union[RuleInheritance, _Mapping]] = ...) -> None: ...

class AcknowledgeGainedRulesRequest(_message.Message):
    __slots__ = ("change", "tenant")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ...) -> None: ...

class AcknowledgeGainedRulesResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...
