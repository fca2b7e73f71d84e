from takt.control.log.v1 import billing_unit_pb2 as _billing_unit_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PolicyField(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    POLICY_FIELD_UNSPECIFIED: _ClassVar[PolicyField]
    POLICY_FIELD_NAME: _ClassVar[PolicyField]
    POLICY_FIELD_DESCRIPTION: _ClassVar[PolicyField]
    POLICY_FIELD_OWNER: _ClassVar[PolicyField]
    POLICY_FIELD_LABELS: _ClassVar[PolicyField]
    POLICY_FIELD_SHADOW: _ClassVar[PolicyField]
    POLICY_FIELD_STAGE: _ClassVar[PolicyField]
    POLICY_FIELD_STARTS_AT: _ClassVar[PolicyField]
    POLICY_FIELD_EXPIRES_AT: _ClassVar[PolicyField]
    POLICY_FIELD_WINDOWS: _ClassVar[PolicyField]
    POLICY_FIELD_MAX_SPANS_PER_SECOND: _ClassVar[PolicyField]
    POLICY_FIELD_MAX_BYTES_PER_SECOND: _ClassVar[PolicyField]
    POLICY_FIELD_RECOMMENDATION: _ClassVar[PolicyField]
    POLICY_FIELD_RULE: _ClassVar[PolicyField]
    POLICY_FIELD_MAX_AMOUNT_PER_MONTH: _ClassVar[PolicyField]

class PolicyStage(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    POLICY_STAGE_UNSPECIFIED: _ClassVar[PolicyStage]
    POLICY_STAGE_TAIL: _ClassVar[PolicyStage]
    POLICY_STAGE_HEAD: _ClassVar[PolicyStage]

class SpanStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SPAN_STATUS_UNSPECIFIED: _ClassVar[SpanStatus]
    SPAN_STATUS_UNSET: _ClassVar[SpanStatus]
    SPAN_STATUS_OK: _ClassVar[SpanStatus]
    SPAN_STATUS_ERROR: _ClassVar[SpanStatus]

class OttlErrorMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OTTL_ERROR_MODE_UNSPECIFIED: _ClassVar[OttlErrorMode]
    OTTL_ERROR_MODE_IGNORE: _ClassVar[OttlErrorMode]
    OTTL_ERROR_MODE_SILENT: _ClassVar[OttlErrorMode]
    OTTL_ERROR_MODE_PROPAGATE: _ClassVar[OttlErrorMode]

class MatchScope(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MATCH_SCOPE_UNSPECIFIED: _ClassVar[MatchScope]
    MATCH_SCOPE_ANY_SPAN: _ClassVar[MatchScope]
    MATCH_SCOPE_SAME_SPAN: _ClassVar[MatchScope]

class MatchOperator(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MATCH_OPERATOR_UNSPECIFIED: _ClassVar[MatchOperator]
    MATCH_OPERATOR_EQUAL: _ClassVar[MatchOperator]
    MATCH_OPERATOR_NOT_EQUAL: _ClassVar[MatchOperator]
    MATCH_OPERATOR_GREATER: _ClassVar[MatchOperator]
    MATCH_OPERATOR_LESS: _ClassVar[MatchOperator]
    MATCH_OPERATOR_GREATER_OR_EQUAL: _ClassVar[MatchOperator]
    MATCH_OPERATOR_LESS_OR_EQUAL: _ClassVar[MatchOperator]
    MATCH_OPERATOR_STARTS_WITH: _ClassVar[MatchOperator]
    MATCH_OPERATOR_CONTAINS: _ClassVar[MatchOperator]
    MATCH_OPERATOR_DOES_NOT_CONTAIN: _ClassVar[MatchOperator]
    MATCH_OPERATOR_EXISTS: _ClassVar[MatchOperator]
    MATCH_OPERATOR_NOT_EXISTS: _ClassVar[MatchOperator]
    MATCH_OPERATOR_HAS_ROOT_SPAN: _ClassVar[MatchOperator]
    MATCH_OPERATOR_MATCHES: _ClassVar[MatchOperator]
    MATCH_OPERATOR_IN: _ClassVar[MatchOperator]
    MATCH_OPERATOR_NOT_IN: _ClassVar[MatchOperator]

class MatchDatatype(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MATCH_DATATYPE_UNSPECIFIED: _ClassVar[MatchDatatype]
    MATCH_DATATYPE_STRING: _ClassVar[MatchDatatype]
    MATCH_DATATYPE_INTEGER: _ClassVar[MatchDatatype]
    MATCH_DATATYPE_DECIMAL: _ClassVar[MatchDatatype]
    MATCH_DATATYPE_BOOLEAN: _ClassVar[MatchDatatype]

class Fingerprint(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FINGERPRINT_UNSPECIFIED: _ClassVar[Fingerprint]
    FINGERPRINT_ATTRIBUTES: _ClassVar[Fingerprint]
    FINGERPRINT_ROOT: _ClassVar[Fingerprint]
    FINGERPRINT_EDGES: _ClassVar[Fingerprint]
    FINGERPRINT_COUNTED_EDGES: _ClassVar[Fingerprint]

class Volume(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VOLUME_UNSPECIFIED: _ClassVar[Volume]
    VOLUME_TRACES: _ClassVar[Volume]
    VOLUME_SPANS: _ClassVar[Volume]
    VOLUME_BYTES: _ClassVar[Volume]

class AnomalyDetector(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ANOMALY_DETECTOR_UNSPECIFIED: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_LATENCY_OUTLIER: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_ERROR_RATE: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_NEW_PATTERN: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_MISSING_PATTERN: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_FAN_OUT: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_ATTRIBUTE_CONTRAST: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_RUNTIME_STATE: _ClassVar[AnomalyDetector]
    ANOMALY_DETECTOR_ALERT: _ClassVar[AnomalyDetector]
POLICY_FIELD_UNSPECIFIED: PolicyField
POLICY_FIELD_NAME: PolicyField
POLICY_FIELD_DESCRIPTION: PolicyField
POLICY_FIELD_OWNER: PolicyField
POLICY_FIELD_LABELS: PolicyField
POLICY_FIELD_SHADOW: PolicyField
POLICY_FIELD_STAGE: PolicyField
POLICY_FIELD_STARTS_AT: PolicyField
POLICY_FIELD_EXPIRES_AT: PolicyField
POLICY_FIELD_WINDOWS: PolicyField
POLICY_FIELD_MAX_SPANS_PER_SECOND: PolicyField
POLICY_FIELD_MAX_BYTES_PER_SECOND: PolicyField
POLICY_FIELD_RECOMMENDATION: PolicyField
POLICY_FIELD_RULE: PolicyField
POLICY_FIELD_MAX_AMOUNT_PER_MONTH: PolicyField
POLICY_STAGE_UNSPECIFIED: PolicyStage
POLICY_STAGE_TAIL: PolicyStage
POLICY_STAGE_HEAD: PolicyStage
SPAN_STATUS_UNSPECIFIED: SpanStatus
SPAN_STATUS_UNSET: SpanStatus
SPAN_STATUS_OK: SpanStatus
SPAN_STATUS_ERROR: SpanStatus
OTTL_ERROR_MODE_UNSPECIFIED: OttlErrorMode
OTTL_ERROR_MODE_IGNORE: OttlErrorMode
OTTL_ERROR_MODE_SILENT: OttlErrorMode
OTTL_ERROR_MODE_PROPAGATE: OttlErrorMode
MATCH_SCOPE_UNSPECIFIED: MatchScope
MATCH_SCOPE_ANY_SPAN: MatchScope
MATCH_SCOPE_SAME_SPAN: MatchScope
MATCH_OPERATOR_UNSPECIFIED: MatchOperator
MATCH_OPERATOR_EQUAL: MatchOperator
MATCH_OPERATOR_NOT_EQUAL: MatchOperator
MATCH_OPERATOR_GREATER: MatchOperator
MATCH_OPERATOR_LESS: MatchOperator
MATCH_OPERATOR_GREATER_OR_EQUAL: MatchOperator
MATCH_OPERATOR_LESS_OR_EQUAL: MatchOperator
MATCH_OPERATOR_STARTS_WITH: MatchOperator
MATCH_OPERATOR_CONTAINS: MatchOperator
MATCH_OPERATOR_DOES_NOT_CONTAIN: MatchOperator
MATCH_OPERATOR_EXISTS: MatchOperator
MATCH_OPERATOR_NOT_EXISTS: MatchOperator
MATCH_OPERATOR_HAS_ROOT_SPAN: MatchOperator
MATCH_OPERATOR_MATCHES: MatchOperator
MATCH_OPERATOR_IN: MatchOperator
MATCH_OPERATOR_NOT_IN: MatchOperator
MATCH_DATATYPE_UNSPECIFIED: MatchDatatype
MATCH_DATATYPE_STRING: MatchDatatype
MATCH_DATATYPE_INTEGER: MatchDatatype
MATCH_DATATYPE_DECIMAL: MatchDatatype
MATCH_DATATYPE_BOOLEAN: MatchDatatype
FINGERPRINT_UNSPECIFIED: Fingerprint
FINGERPRINT_ATTRIBUTES: Fingerprint
FINGERPRINT_ROOT: Fingerprint
FINGERPRINT_EDGES: Fingerprint
FINGERPRINT_COUNTED_EDGES: Fingerprint
VOLUME_UNSPECIFIED: Volume
VOLUME_TRACES: Volume
VOLUME_SPANS: Volume
VOLUME_BYTES: Volume
ANOMALY_DETECTOR_UNSPECIFIED: AnomalyDetector
ANOMALY_DETECTOR_LATENCY_OUTLIER: AnomalyDetector
ANOMALY_DETECTOR_ERROR_RATE: AnomalyDetector
ANOMALY_DETECTOR_NEW_PATTERN: AnomalyDetector
ANOMALY_DETECTOR_MISSING_PATTERN: AnomalyDetector
ANOMALY_DETECTOR_FAN_OUT: AnomalyDetector
ANOMALY_DETECTOR_ATTRIBUTE_CONTRAST: AnomalyDetector
ANOMALY_DETECTOR_RUNTIME_STATE: AnomalyDetector
ANOMALY_DETECTOR_ALERT: AnomalyDetector

class PolicyEvent(_message.Message):
    __slots__ = ("created", "changed", "deleted", "expired", "cleared", "dismissed")
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    CLEARED_FIELD_NUMBER: _ClassVar[int]
    DISMISSED_FIELD_NUMBER: _ClassVar[int]
    created: PolicyCreated
    changed: PolicyChanged
    deleted: PolicyDeleted
    expired: PolicyExpired
    cleared: PoliciesCleared
    dismissed: RecommendationDismissed
    def __init__(self, created: _Optional[_Union[PolicyCreated, _Mapping]] = ..., changed: _Optional[_Union[PolicyChanged, _Mapping]] = ..., deleted: _Optional[_Union[PolicyDeleted, _Mapping]] = ..., expired: _Optional[_Union[PolicyExpired, _Mapping]] = ..., cleared: _Optional[_Union[PoliciesCleared, _Mapping]] = ..., dismissed: _Optional[_Union[RecommendationDismissed, _Mapping]] = ...) -> None: ...

class PolicyCreated(_message.Message):
    __slots__ = ("tenant", "policy", "spec")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policy: int
    spec: PolicySpec
    def __init__(self, tenant: _Optional[str] = ..., policy: _Optional[int] = ..., spec: _Optional[_Union[PolicySpec, _Mapping]] = ...) -> None: ...

class PolicyChanged(_message.Message):
    __slots__ = ("tenant", "policy", "spec", "fields")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policy: int
    spec: PolicySpec
    fields: _containers.RepeatedScalarFieldContainer[PolicyField]
    def __init__(self, tenant: _Optional[str] = ..., policy: _Optional[int] = ..., spec: _Optional[_Union[PolicySpec, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[PolicyField, str]]] = ...) -> None: ...

class PolicyDeleted(_message.Message):
    __slots__ = ("tenant", "policy", "name")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policy: int
    name: str
    def __init__(self, tenant: _Optional[str] = ..., policy: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class PolicyExpired(_message.Message):
    __slots__ = ("tenant", "policy", "name")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policy: int
    name: str
    def __init__(self, tenant: _Optional[str] = ..., policy: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class PoliciesCleared(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class RecommendationDismissed(_message.Message):
    __slots__ = ("tenant", "kind")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    kind: str
    def __init__(self, tenant: _Optional[str] = ..., kind: _Optional[str] = ...) -> None: ...

class Policies(_message.Message):
    __slots__ = ("sets",)
    SETS_FIELD_NUMBER: _ClassVar[int]
    sets: _containers.RepeatedCompositeFieldContainer[StoredPolicySet]
    def __init__(self, sets: _Optional[_Iterable[_Union[StoredPolicySet, _Mapping]]] = ...) -> None: ...

class StoredPolicySet(_message.Message):
    __slots__ = ("tenant", "policies", "last", "version", "dismissed")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DISMISSED_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policies: _containers.RepeatedCompositeFieldContainer[StoredPolicy]
    last: int
    version: int
    dismissed: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, tenant: _Optional[str] = ..., policies: _Optional[_Iterable[_Union[StoredPolicy, _Mapping]]] = ..., last: _Optional[int] = ..., version: _Optional[int] = ..., dismissed: _Optional[_Iterable[str]] = ...) -> None: ...

class StoredPolicy(_message.Message):
    __slots__ = ("policy", "spec", "created_at", "changed_at", "version")
    POLICY_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    policy: int
    spec: PolicySpec
    created_at: int
    changed_at: int
    version: int
    def __init__(self, policy: _Optional[int] = ..., spec: _Optional[_Union[PolicySpec, _Mapping]] = ..., created_at: _Optional[int] = ..., changed_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class PolicySpec(_message.Message):
    __slots__ = ("name", "description", "owner", "labels", "shadow", "stage", "starts_at", "expires_at", "windows", "max_spans_per_second", "max_bytes_per_second", "recommendation", "rule", "max_amount_per_month")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    SHADOW_FIELD_NUMBER: _ClassVar[int]
    STAGE_FIELD_NUMBER: _ClassVar[int]
    STARTS_AT_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    WINDOWS_FIELD_NUMBER: _ClassVar[int]
    MAX_SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    RECOMMENDATION_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    MAX_AMOUNT_PER_MONTH_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    owner: str
    labels: _containers.ScalarMap[str, str]
    shadow: bool
    stage: PolicyStage
    starts_at: int
    expires_at: int
    windows: _containers.RepeatedCompositeFieldContainer[WeekWindow]
    max_spans_per_second: int
    max_bytes_per_second: int
    recommendation: str
    rule: PolicyRule
    max_amount_per_month: int
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ..., owner: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., shadow: _Optional[bool] = ..., stage: _Optional[_Union[PolicyStage, str]] = ..., starts_at: _Optional[int] = ..., expires_at: _Optional[int] = ..., windows: _Optional[_Iterable[_Union[WeekWindow, _Mapping]]] = ..., max_spans_per_second: _Optional[int] = ..., max_bytes_per_second: _Optional[int] = ..., recommendation: _Optional[str] = ..., rule: _Optional[_Union[PolicyRule, _Mapping]] = ..., max_amount_per_month: _Optional[int] = ...) -> None: ...

class WeekWindow(_message.Message):
    __slots__ = ("from_minute", "to_minute")
    FROM_MINUTE_FIELD_NUMBER: _ClassVar[int]
    TO_MINUTE_FIELD_NUMBER: _ClassVar[int]
    from_minute: int
    to_minute: int
    def __init__(self, from_minute: _Optional[int] = ..., to_minute: _Optional[int] = ...) -> None: ...

class PolicyRule(_message.Message):
    __slots__ = ("always_sample", "probabilistic", "latency", "status_code", "string_attribute", "numeric_attribute", "boolean_attribute", "trace_state", "trace_flags", "span_count", "rate_limiting", "bytes_limiting", "ottl_condition", "traceql", "drop", "composite", "first_match", "diversity", "volumetric", "adaptive", "anomaly", "extension")
    ALWAYS_SAMPLE_FIELD_NUMBER: _ClassVar[int]
    PROBABILISTIC_FIELD_NUMBER: _ClassVar[int]
    LATENCY_FIELD_NUMBER: _ClassVar[int]
    STATUS_CODE_FIELD_NUMBER: _ClassVar[int]
    STRING_ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    NUMERIC_ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    BOOLEAN_ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    TRACE_STATE_FIELD_NUMBER: _ClassVar[int]
    TRACE_FLAGS_FIELD_NUMBER: _ClassVar[int]
    SPAN_COUNT_FIELD_NUMBER: _ClassVar[int]
    RATE_LIMITING_FIELD_NUMBER: _ClassVar[int]
    BYTES_LIMITING_FIELD_NUMBER: _ClassVar[int]
    OTTL_CONDITION_FIELD_NUMBER: _ClassVar[int]
    TRACEQL_FIELD_NUMBER: _ClassVar[int]
    AND_FIELD_NUMBER: _ClassVar[int]
    NOT_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    COMPOSITE_FIELD_NUMBER: _ClassVar[int]
    FIRST_MATCH_FIELD_NUMBER: _ClassVar[int]
    DIVERSITY_FIELD_NUMBER: _ClassVar[int]
    VOLUMETRIC_FIELD_NUMBER: _ClassVar[int]
    ADAPTIVE_FIELD_NUMBER: _ClassVar[int]
    ANOMALY_FIELD_NUMBER: _ClassVar[int]
    EXTENSION_FIELD_NUMBER: _ClassVar[int]
    always_sample: AlwaysSampleRule
    probabilistic: ProbabilisticRule
    latency: LatencyRule
    status_code: StatusCodeRule
    string_attribute: StringAttributeRule
    numeric_attribute: NumericAttributeRule
    boolean_attribute: BooleanAttributeRule
    trace_state: TraceStateRule
    trace_flags: TraceFlagsRule
    span_count: SpanCountRule
    rate_limiting: RateLimitingRule
    bytes_limiting: BytesLimitingRule
    ottl_condition: OttlConditionRule
    traceql: TraceqlRule
    drop: DropRule
    composite: CompositeRule
    first_match: FirstMatchRule
    diversity: DiversityRule
    volumetric: VolumetricRule
    adaptive: AdaptiveRule
    anomaly: AnomalyRule
    extension: ExtensionRule
    def __init__(self, always_sample: _Optional[_Union[AlwaysSampleRule, _Mapping]] = ..., probabilistic: _Optional[_Union[ProbabilisticRule, _Mapping]] = ..., latency: _Optional[_Union[LatencyRule, _Mapping]] = ..., status_code: _Optional[_Union[StatusCodeRule, _Mapping]] = ..., string_attribute: _Optional[_Union[StringAttributeRule, _Mapping]] = ..., numeric_attribute: _Optional[_Union[NumericAttributeRule, _Mapping]] = ..., boolean_attribute: _Optional[_Union[BooleanAttributeRule, _Mapping]] = ..., trace_state: _Optional[_Union[TraceStateRule, _Mapping]] = ..., trace_flags: _Optional[_Union[TraceFlagsRule, _Mapping]] = ..., span_count: _Optional[_Union[SpanCountRule, _Mapping]] = ..., rate_limiting: _Optional[_Union[RateLimitingRule, _Mapping]] = ..., bytes_limiting: _Optional[_Union[BytesLimitingRule, _Mapping]] = ..., ottl_condition: _Optional[_Union[OttlConditionRule, _Mapping]] = ..., traceql: _Optional[_Union[TraceqlRule, _Mapping]] = ..., drop: _Optional[_Union[DropRule, _Mapping]] = ..., composite: _Optional[_Union[CompositeRule, _Mapping]] = ..., first_match: _Optional[_Union[FirstMatchRule, _Mapping]] = ..., diversity: _Optional[_Union[DiversityRule, _Mapping]] = ..., volumetric: _Optional[_Union[VolumetricRule, _Mapping]] = ..., adaptive: _Optional[_Union[AdaptiveRule, _Mapping]] = ..., anomaly: _Optional[_Union[AnomalyRule, _Mapping]] = ..., extension: _Optional[_Union[ExtensionRule, _Mapping]] = ..., **kwargs) -> None: ...

class AlwaysSampleRule(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ProbabilisticRule(_message.Message):
    __slots__ = ("share", "hash_salt")
    SHARE_FIELD_NUMBER: _ClassVar[int]
    HASH_SALT_FIELD_NUMBER: _ClassVar[int]
    share: int
    hash_salt: str
    def __init__(self, share: _Optional[int] = ..., hash_salt: _Optional[str] = ...) -> None: ...

class LatencyRule(_message.Message):
    __slots__ = ("above_ns", "up_to_ns")
    ABOVE_NS_FIELD_NUMBER: _ClassVar[int]
    UP_TO_NS_FIELD_NUMBER: _ClassVar[int]
    above_ns: int
    up_to_ns: int
    def __init__(self, above_ns: _Optional[int] = ..., up_to_ns: _Optional[int] = ...) -> None: ...

class StatusCodeRule(_message.Message):
    __slots__ = ("status_codes",)
    STATUS_CODES_FIELD_NUMBER: _ClassVar[int]
    status_codes: _containers.RepeatedScalarFieldContainer[SpanStatus]
    def __init__(self, status_codes: _Optional[_Iterable[_Union[SpanStatus, str]]] = ...) -> None: ...

class StringAttributeRule(_message.Message):
    __slots__ = ("key", "values", "enabled_regex_matching", "cache_max_size", "invert_match")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    ENABLED_REGEX_MATCHING_FIELD_NUMBER: _ClassVar[int]
    CACHE_MAX_SIZE_FIELD_NUMBER: _ClassVar[int]
    INVERT_MATCH_FIELD_NUMBER: _ClassVar[int]
    key: str
    values: _containers.RepeatedScalarFieldContainer[str]
    enabled_regex_matching: bool
    cache_max_size: int
    invert_match: bool
    def __init__(self, key: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ..., enabled_regex_matching: _Optional[bool] = ..., cache_max_size: _Optional[int] = ..., invert_match: _Optional[bool] = ...) -> None: ...

class NumericAttributeRule(_message.Message):
    __slots__ = ("key", "min_value", "max_value", "invert_match")
    KEY_FIELD_NUMBER: _ClassVar[int]
    MIN_VALUE_FIELD_NUMBER: _ClassVar[int]
    MAX_VALUE_FIELD_NUMBER: _ClassVar[int]
    INVERT_MATCH_FIELD_NUMBER: _ClassVar[int]
    key: str
    min_value: int
    max_value: int
    invert_match: bool
    def __init__(self, key: _Optional[str] = ..., min_value: _Optional[int] = ..., max_value: _Optional[int] = ..., invert_match: _Optional[bool] = ...) -> None: ...

class BooleanAttributeRule(_message.Message):
    __slots__ = ("key", "value", "invert_match")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    INVERT_MATCH_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: bool
    invert_match: bool
    def __init__(self, key: _Optional[str] = ..., value: _Optional[bool] = ..., invert_match: _Optional[bool] = ...) -> None: ...

class TraceStateRule(_message.Message):
    __slots__ = ("key", "values")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    key: str
    values: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, key: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ...) -> None: ...

class TraceFlagsRule(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SpanCountRule(_message.Message):
    __slots__ = ("min_spans", "max_spans")
    MIN_SPANS_FIELD_NUMBER: _ClassVar[int]
    MAX_SPANS_FIELD_NUMBER: _ClassVar[int]
    min_spans: int
    max_spans: int
    def __init__(self, min_spans: _Optional[int] = ..., max_spans: _Optional[int] = ...) -> None: ...

class RateLimitingRule(_message.Message):
    __slots__ = ("spans_per_second", "burst_capacity")
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    BURST_CAPACITY_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    burst_capacity: int
    def __init__(self, spans_per_second: _Optional[int] = ..., burst_capacity: _Optional[int] = ...) -> None: ...

class BytesLimitingRule(_message.Message):
    __slots__ = ("bytes_per_second", "burst_capacity")
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    BURST_CAPACITY_FIELD_NUMBER: _ClassVar[int]
    bytes_per_second: int
    burst_capacity: int
    def __init__(self, bytes_per_second: _Optional[int] = ..., burst_capacity: _Optional[int] = ...) -> None: ...

class OttlConditionRule(_message.Message):
    __slots__ = ("error_mode", "span", "span_event")
    ERROR_MODE_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    SPAN_EVENT_FIELD_NUMBER: _ClassVar[int]
    error_mode: OttlErrorMode
    span: _containers.RepeatedScalarFieldContainer[str]
    span_event: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, error_mode: _Optional[_Union[OttlErrorMode, str]] = ..., span: _Optional[_Iterable[str]] = ..., span_event: _Optional[_Iterable[str]] = ...) -> None: ...

class TraceqlRule(_message.Message):
    __slots__ = ("query",)
    QUERY_FIELD_NUMBER: _ClassVar[int]
    query: str
    def __init__(self, query: _Optional[str] = ...) -> None: ...

class AndRule(_message.Message):
    __slots__ = ("policies",)
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[PolicyRule]
    def __init__(self, policies: _Optional[_Iterable[_Union[PolicyRule, _Mapping]]] = ...) -> None: ...

class NotRule(_message.Message):
    __slots__ = ("policy",)
    POLICY_FIELD_NUMBER: _ClassVar[int]
    policy: PolicyRule
    def __init__(self, policy: _Optional[_Union[PolicyRule, _Mapping]] = ...) -> None: ...

class DropRule(_message.Message):
    __slots__ = ("policies",)
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[PolicyRule]
    def __init__(self, policies: _Optional[_Iterable[_Union[PolicyRule, _Mapping]]] = ...) -> None: ...

class CompositeRule(_message.Message):
    __slots__ = ("spans_per_second", "parts")
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    parts: _containers.RepeatedCompositeFieldContainer[CompositePart]
    def __init__(self, spans_per_second: _Optional[int] = ..., parts: _Optional[_Iterable[_Union[CompositePart, _Mapping]]] = ...) -> None: ...

class CompositePart(_message.Message):
    __slots__ = ("name", "share", "rule")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    name: str
    share: int
    rule: PolicyRule
    def __init__(self, name: _Optional[str] = ..., share: _Optional[int] = ..., rule: _Optional[_Union[PolicyRule, _Mapping]] = ...) -> None: ...

class FirstMatchRule(_message.Message):
    __slots__ = ("cases", "otherwise")
    CASES_FIELD_NUMBER: _ClassVar[int]
    OTHERWISE_FIELD_NUMBER: _ClassVar[int]
    cases: _containers.RepeatedCompositeFieldContainer[MatchCase]
    otherwise: MatchAction
    def __init__(self, cases: _Optional[_Iterable[_Union[MatchCase, _Mapping]]] = ..., otherwise: _Optional[_Union[MatchAction, _Mapping]] = ...) -> None: ...

class MatchCase(_message.Message):
    __slots__ = ("name", "scope", "conditions", "action")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    name: str
    scope: MatchScope
    conditions: _containers.RepeatedCompositeFieldContainer[MatchCondition]
    action: MatchAction
    def __init__(self, name: _Optional[str] = ..., scope: _Optional[_Union[MatchScope, str]] = ..., conditions: _Optional[_Iterable[_Union[MatchCondition, _Mapping]]] = ..., action: _Optional[_Union[MatchAction, _Mapping]] = ...) -> None: ...

class MatchCondition(_message.Message):
    __slots__ = ("compare", "ottl", "traceql")
    COMPARE_FIELD_NUMBER: _ClassVar[int]
    OTTL_FIELD_NUMBER: _ClassVar[int]
    TRACEQL_FIELD_NUMBER: _ClassVar[int]
    compare: MatchCompare
    ottl: str
    traceql: str
    def __init__(self, compare: _Optional[_Union[MatchCompare, _Mapping]] = ..., ottl: _Optional[str] = ..., traceql: _Optional[str] = ...) -> None: ...

class MatchCompare(_message.Message):
    __slots__ = ("fields", "operator", "values", "datatype")
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    DATATYPE_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedScalarFieldContainer[str]
    operator: MatchOperator
    values: _containers.RepeatedScalarFieldContainer[str]
    datatype: MatchDatatype
    def __init__(self, fields: _Optional[_Iterable[str]] = ..., operator: _Optional[_Union[MatchOperator, str]] = ..., values: _Optional[_Iterable[str]] = ..., datatype: _Optional[_Union[MatchDatatype, str]] = ...) -> None: ...

class MatchAction(_message.Message):
    __slots__ = ("drop", "keep", "keep_one_in", "keep_adaptively")
    PASS_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    KEEP_ONE_IN_FIELD_NUMBER: _ClassVar[int]
    KEEP_ADAPTIVELY_FIELD_NUMBER: _ClassVar[int]
    drop: MatchDrop
    keep: MatchKeep
    keep_one_in: int
    keep_adaptively: AdaptiveRule
    def __init__(self, drop: _Optional[_Union[MatchDrop, _Mapping]] = ..., keep: _Optional[_Union[MatchKeep, _Mapping]] = ..., keep_one_in: _Optional[int] = ..., keep_adaptively: _Optional[_Union[AdaptiveRule, _Mapping]] = ..., **kwargs) -> None: ...

class MatchPass(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class MatchDrop(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class MatchKeep(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DiversityRule(_message.Message):
    __slots__ = ("window_ns", "per_window", "fingerprint", "attributes")
    WINDOW_NS_FIELD_NUMBER: _ClassVar[int]
    PER_WINDOW_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    window_ns: int
    per_window: int
    fingerprint: Fingerprint
    attributes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, window_ns: _Optional[int] = ..., per_window: _Optional[int] = ..., fingerprint: _Optional[_Union[Fingerprint, str]] = ..., attributes: _Optional[_Iterable[str]] = ...) -> None: ...

class VolumetricRule(_message.Message):
    __slots__ = ("share", "volume", "group_by")
    SHARE_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    GROUP_BY_FIELD_NUMBER: _ClassVar[int]
    share: int
    volume: Volume
    group_by: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, share: _Optional[int] = ..., volume: _Optional[_Union[Volume, str]] = ..., group_by: _Optional[_Iterable[str]] = ...) -> None: ...

class AdaptiveRule(_message.Message):
    __slots__ = ("keys", "max_keys", "use_trace_length", "deterministic", "dynamic", "ema_dynamic", "ema_throughput", "windowed_throughput", "total_throughput", "percentage", "throughput")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MAX_KEYS_FIELD_NUMBER: _ClassVar[int]
    USE_TRACE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    DETERMINISTIC_FIELD_NUMBER: _ClassVar[int]
    DYNAMIC_FIELD_NUMBER: _ClassVar[int]
    EMA_DYNAMIC_FIELD_NUMBER: _ClassVar[int]
    EMA_THROUGHPUT_FIELD_NUMBER: _ClassVar[int]
    WINDOWED_THROUGHPUT_FIELD_NUMBER: _ClassVar[int]
    TOTAL_THROUGHPUT_FIELD_NUMBER: _ClassVar[int]
    PERCENTAGE_FIELD_NUMBER: _ClassVar[int]
    THROUGHPUT_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    max_keys: int
    use_trace_length: bool
    deterministic: DeterministicRate
    dynamic: DynamicRate
    ema_dynamic: EmaDynamicRate
    ema_throughput: EmaThroughputRate
    windowed_throughput: WindowedThroughputRate
    total_throughput: TotalThroughputRate
    percentage: AdaptivePercentageRate
    throughput: AdaptiveThroughputRate
    def __init__(self, keys: _Optional[_Iterable[str]] = ..., max_keys: _Optional[int] = ..., use_trace_length: _Optional[bool] = ..., deterministic: _Optional[_Union[DeterministicRate, _Mapping]] = ..., dynamic: _Optional[_Union[DynamicRate, _Mapping]] = ..., ema_dynamic: _Optional[_Union[EmaDynamicRate, _Mapping]] = ..., ema_throughput: _Optional[_Union[EmaThroughputRate, _Mapping]] = ..., windowed_throughput: _Optional[_Union[WindowedThroughputRate, _Mapping]] = ..., total_throughput: _Optional[_Union[TotalThroughputRate, _Mapping]] = ..., percentage: _Optional[_Union[AdaptivePercentageRate, _Mapping]] = ..., throughput: _Optional[_Union[AdaptiveThroughputRate, _Mapping]] = ...) -> None: ...

class DeterministicRate(_message.Message):
    __slots__ = ("one_in",)
    ONE_IN_FIELD_NUMBER: _ClassVar[int]
    one_in: int
    def __init__(self, one_in: _Optional[int] = ...) -> None: ...

class DynamicRate(_message.Message):
    __slots__ = ("one_in", "interval_ns")
    ONE_IN_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    one_in: int
    interval_ns: int
    def __init__(self, one_in: _Optional[int] = ..., interval_ns: _Optional[int] = ...) -> None: ...

class EmaDynamicRate(_message.Message):
    __slots__ = ("one_in", "average")
    ONE_IN_FIELD_NUMBER: _ClassVar[int]
    AVERAGE_FIELD_NUMBER: _ClassVar[int]
    one_in: int
    average: MovingAverage
    def __init__(self, one_in: _Optional[int] = ..., average: _Optional[_Union[MovingAverage, _Mapping]] = ...) -> None: ...

class EmaThroughputRate(_message.Message):
    __slots__ = ("spans_per_second", "initial_one_in", "average")
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    INITIAL_ONE_IN_FIELD_NUMBER: _ClassVar[int]
    AVERAGE_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    initial_one_in: int
    average: MovingAverage
    def __init__(self, spans_per_second: _Optional[int] = ..., initial_one_in: _Optional[int] = ..., average: _Optional[_Union[MovingAverage, _Mapping]] = ...) -> None: ...

class WindowedThroughputRate(_message.Message):
    __slots__ = ("spans_per_second", "update_ns", "lookback_ns")
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    UPDATE_NS_FIELD_NUMBER: _ClassVar[int]
    LOOKBACK_NS_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    update_ns: int
    lookback_ns: int
    def __init__(self, spans_per_second: _Optional[int] = ..., update_ns: _Optional[int] = ..., lookback_ns: _Optional[int] = ...) -> None: ...

class TotalThroughputRate(_message.Message):
    __slots__ = ("spans_per_second", "interval_ns")
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    interval_ns: int
    def __init__(self, spans_per_second: _Optional[int] = ..., interval_ns: _Optional[int] = ...) -> None: ...

class AdaptivePercentageRate(_message.Message):
    __slots__ = ("share",)
    SHARE_FIELD_NUMBER: _ClassVar[int]
    share: int
    def __init__(self, share: _Optional[int] = ...) -> None: ...

class AdaptiveThroughputRate(_message.Message):
    __slots__ = ("spans_per_second",)
    SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    spans_per_second: int
    def __init__(self, spans_per_second: _Optional[int] = ...) -> None: ...

class MovingAverage(_message.Message):
    __slots__ = ("interval_ns", "weight", "age_out", "burst_thousandths", "burst_delay")
    INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    AGE_OUT_FIELD_NUMBER: _ClassVar[int]
    BURST_THOUSANDTHS_FIELD_NUMBER: _ClassVar[int]
    BURST_DELAY_FIELD_NUMBER: _ClassVar[int]
    interval_ns: int
    weight: int
    age_out: int
    burst_thousandths: int
    burst_delay: int
    def __init__(self, interval_ns: _Optional[int] = ..., weight: _Optional[int] = ..., age_out: _Optional[int] = ..., burst_thousandths: _Optional[int] = ..., burst_delay: _Optional[int] = ...) -> None: ...

class AnomalyRule(_message.Message):
    __slots__ = ("detectors", "min_latency_ns", "min_change", "false_discovery", "confirm_ns", "hold_ns", "cooldown_ns", "extra_spans_per_second", "group_by", "max_share")
    DETECTORS_FIELD_NUMBER: _ClassVar[int]
    MIN_LATENCY_NS_FIELD_NUMBER: _ClassVar[int]
    MIN_CHANGE_FIELD_NUMBER: _ClassVar[int]
    FALSE_DISCOVERY_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_NS_FIELD_NUMBER: _ClassVar[int]
    HOLD_NS_FIELD_NUMBER: _ClassVar[int]
    COOLDOWN_NS_FIELD_NUMBER: _ClassVar[int]
    EXTRA_SPANS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    GROUP_BY_FIELD_NUMBER: _ClassVar[int]
    MAX_SHARE_FIELD_NUMBER: _ClassVar[int]
    detectors: _containers.RepeatedScalarFieldContainer[AnomalyDetector]
    min_latency_ns: int
    min_change: int
    false_discovery: int
    confirm_ns: int
    hold_ns: int
    cooldown_ns: int
    extra_spans_per_second: int
    group_by: _containers.RepeatedScalarFieldContainer[str]
    max_share: int
    def __init__(self, detectors: _Optional[_Iterable[_Union[AnomalyDetector, str]]] = ..., min_latency_ns: _Optional[int] = ..., min_change: _Optional[int] = ..., false_discovery: _Optional[int] = ..., confirm_ns: _Optional[int] = ..., hold_ns: _Optional[int] = ..., cooldown_ns: _Optional[int] = ..., extra_spans_per_second: _Optional[int] = ..., group_by: _Optional[_Iterable[str]] = ..., max_share: _Optional[int] = ...) -> None: ...

class ExtensionRule(_message.Message):
    __slots__ = ("name", "settings")
    class SettingsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    name: str
    settings: _containers.ScalarMap[str, str]
    def __init__(self, name: _Optional[str] = ..., settings: _Optional[_Mapping[str, str]] = ...) -> None: ...
