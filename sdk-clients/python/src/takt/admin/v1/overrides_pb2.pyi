from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class OverrideSource(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OVERRIDE_SOURCE_UNSPECIFIED: _ClassVar[OverrideSource]
    OVERRIDE_SOURCE_BUILT_IN: _ClassVar[OverrideSource]
    OVERRIDE_SOURCE_DEFAULTS: _ClassVar[OverrideSource]
    OVERRIDE_SOURCE_TENANT: _ClassVar[OverrideSource]
    OVERRIDE_SOURCE_USER_CONFIGURABLE: _ClassVar[OverrideSource]
OVERRIDE_SOURCE_UNSPECIFIED: OverrideSource
OVERRIDE_SOURCE_BUILT_IN: OverrideSource
OVERRIDE_SOURCE_DEFAULTS: OverrideSource
OVERRIDE_SOURCE_TENANT: OverrideSource
OVERRIDE_SOURCE_USER_CONFIGURABLE: OverrideSource

class Scope(_message.Message):
    __slots__ = ("tenant", "defaults", "user_configurable")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    USER_CONFIGURABLE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    defaults: bool
    user_configurable: str
    def __init__(self, tenant: _Optional[str] = ..., defaults: _Optional[bool] = ..., user_configurable: _Optional[str] = ...) -> None: ...

class Overrides(_message.Message):
    __slots__ = ("scope", "fields", "version")
    class FieldsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    scope: Scope
    fields: _containers.ScalarMap[str, str]
    version: int
    def __init__(self, scope: _Optional[_Union[Scope, _Mapping]] = ..., fields: _Optional[_Mapping[str, str]] = ..., version: _Optional[int] = ...) -> None: ...

class Override(_message.Message):
    __slots__ = ("name", "value", "source", "unit")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: str
    source: OverrideSource
    unit: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ..., source: _Optional[_Union[OverrideSource, str]] = ..., unit: _Optional[str] = ...) -> None: ...

class OverrideField(_message.Message):
    __slots__ = ("name", "unit", "doc", "built_in", "acted_on", "user_configurable", "per", "zero_is_unbounded", "choices")
    NAME_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    DOC_FIELD_NUMBER: _ClassVar[int]
    BUILT_IN_FIELD_NUMBER: _ClassVar[int]
    ACTED_ON_FIELD_NUMBER: _ClassVar[int]
    USER_CONFIGURABLE_FIELD_NUMBER: _ClassVar[int]
    PER_FIELD_NUMBER: _ClassVar[int]
    ZERO_IS_UNBOUNDED_FIELD_NUMBER: _ClassVar[int]
    CHOICES_FIELD_NUMBER: _ClassVar[int]
    name: str
    unit: str
    doc: str
    built_in: str
    acted_on: bool
    user_configurable: bool
    per: str
    zero_is_unbounded: bool
    choices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., unit: _Optional[str] = ..., doc: _Optional[str] = ..., built_in: _Optional[str] = ..., acted_on: _Optional[bool] = ..., user_configurable: _Optional[bool] = ..., per: _Optional[str] = ..., zero_is_unbounded: _Optional[bool] = ..., choices: _Optional[_Iterable[str]] = ...) -> None: ...

class GetOverridesRequest(_message.Message):
    __slots__ = ("scope",)
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    scope: Scope
    def __init__(self, scope: _Optional[_Union[Scope, _Mapping]] = ...) -> None: ...

class GetOverridesResponse(_message.Message):
    __slots__ = ("overrides", "effective", "ignored")
    class IgnoredEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    EFFECTIVE_FIELD_NUMBER: _ClassVar[int]
    IGNORED_FIELD_NUMBER: _ClassVar[int]
    overrides: Overrides
    effective: _containers.RepeatedCompositeFieldContainer[Override]
    ignored: _containers.ScalarMap[str, str]
    def __init__(self, overrides: _Optional[_Union[Overrides, _Mapping]] = ..., effective: _Optional[_Iterable[_Union[Override, _Mapping]]] = ..., ignored: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ListOverrideFieldsRequest(_message.Message):
    __slots__ = ("prefix",)
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    def __init__(self, prefix: _Optional[str] = ...) -> None: ...

class ListOverrideFieldsResponse(_message.Message):
    __slots__ = ("fields",)
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedCompositeFieldContainer[OverrideField]
    def __init__(self, fields: _Optional[_Iterable[_Union[OverrideField, _Mapping]]] = ...) -> None: ...

class ChangeOverridesRequest(_message.Message):
    __slots__ = ("change", "scope", "set", "clear")
    class SetEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    CLEAR_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: Scope
    set: _containers.ScalarMap[str, str]
    clear: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[Scope, _Mapping]] = ..., set: _Optional[_Mapping[str, str]] = ..., clear: _Optional[_Iterable[str]] = ...) -> None: ...

class ChangeOverridesResponse(_message.Message):
    __slots__ = ("outcome", "overrides")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    overrides: Overrides
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., overrides: _Optional[_Union[Overrides, _Mapping]] = ...) -> None: ...

class ReplaceOverridesRequest(_message.Message):
    __slots__ = ("change", "scope", "fields")
    class FieldsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: Scope
    fields: _containers.ScalarMap[str, str]
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[Scope, _Mapping]] = ..., fields: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ReplaceOverridesResponse(_message.Message):
    __slots__ = ("outcome", "overrides")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    overrides: Overrides
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., overrides: _Optional[_Union[Overrides, _Mapping]] = ...) -> None: ...

class RollbackOverridesRequest(_message.Message):
    __slots__ = ("change", "scope", "to_revision")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    scope: Scope
    to_revision: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., scope: _Optional[_Union[Scope, _Mapping]] = ..., to_revision: _Optional[int] = ...) -> None: ...

class RollbackOverridesResponse(_message.Message):
    __slots__ = ("outcome", "overrides")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    overrides: Overrides
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., overrides: _Optional[_Union[Overrides, _Mapping]] = ...) -> None: ...

class PreviewAttributeRulesRequest(_message.Message):
    __slots__ = ("tenant", "rules", "query", "limit")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    rules: str
    query: str
    limit: int
    def __init__(self, tenant: _Optional[str] = ..., rules: _Optional[str] = ..., query: _Optional[str] = ..., limit: _Optional[int] = ...) -> None: ...

class PreviewAttributeRulesResponse(_message.Message):
    __slots__ = ("traces", "values", "keys", "missing")
    TRACES_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    traces: int
    values: int
    keys: _containers.RepeatedCompositeFieldContainer[AttributeChanges]
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, traces: _Optional[int] = ..., values: _Optional[int] = ..., keys: _Optional[_Iterable[_Union[AttributeChanges, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class AttributeChanges(_message.Message):
    __slots__ = ("key", "values", "trace", "before", "after")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    TRACE_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    key: str
    values: int
    trace: str
    before: str
    after: str
    def __init__(self, key: _Optional[str] = ..., values: _Optional[int] = ..., trace: _Optional[str] = ..., before: _Optional[str] = ..., after: _Optional[str] = ...) -> None: ...
