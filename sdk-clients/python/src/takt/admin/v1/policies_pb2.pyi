from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import policies_pb2 as _policies_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PolicyOddity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    POLICY_ODDITY_UNSPECIFIED: _ClassVar[PolicyOddity]
    POLICY_ODDITY_INVALID: _ClassVar[PolicyOddity]
    POLICY_ODDITY_CONTRADICTORY: _ClassVar[PolicyOddity]
    POLICY_ODDITY_EXPIRED: _ClassVar[PolicyOddity]
    POLICY_ODDITY_DUPLICATE: _ClassVar[PolicyOddity]
    POLICY_ODDITY_SHADOWED: _ClassVar[PolicyOddity]
    POLICY_ODDITY_UNREACHABLE: _ClassVar[PolicyOddity]
    POLICY_ODDITY_BROAD: _ClassVar[PolicyOddity]
    POLICY_ODDITY_PATTERN_AS_TEXT: _ClassVar[PolicyOddity]
    POLICY_ODDITY_KEEPS_NOTHING: _ClassVar[PolicyOddity]
    POLICY_ODDITY_NOT_CARRIED_OUT: _ClassVar[PolicyOddity]
POLICY_ODDITY_UNSPECIFIED: PolicyOddity
POLICY_ODDITY_INVALID: PolicyOddity
POLICY_ODDITY_CONTRADICTORY: PolicyOddity
POLICY_ODDITY_EXPIRED: PolicyOddity
POLICY_ODDITY_DUPLICATE: PolicyOddity
POLICY_ODDITY_SHADOWED: PolicyOddity
POLICY_ODDITY_UNREACHABLE: PolicyOddity
POLICY_ODDITY_BROAD: PolicyOddity
POLICY_ODDITY_PATTERN_AS_TEXT: PolicyOddity
POLICY_ODDITY_KEEPS_NOTHING: PolicyOddity
POLICY_ODDITY_NOT_CARRIED_OUT: PolicyOddity

class Policy(_message.Message):
    __slots__ = ("tenant", "id", "spec", "created_at", "changed_at", "version")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    id: int
    spec: _policies_pb2.PolicySpec
    created_at: int
    changed_at: int
    version: int
    def __init__(self, tenant: _Optional[str] = ..., id: _Optional[int] = ..., spec: _Optional[_Union[_policies_pb2.PolicySpec, _Mapping]] = ..., created_at: _Optional[int] = ..., changed_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class PolicySet(_message.Message):
    __slots__ = ("tenant", "policies", "version")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policies: _containers.RepeatedCompositeFieldContainer[Policy]
    version: int
    def __init__(self, tenant: _Optional[str] = ..., policies: _Optional[_Iterable[_Union[Policy, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class WantedPolicy(_message.Message):
    __slots__ = ("id", "spec")
    ID_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    id: int
    spec: _policies_pb2.PolicySpec
    def __init__(self, id: _Optional[int] = ..., spec: _Optional[_Union[_policies_pb2.PolicySpec, _Mapping]] = ...) -> None: ...

class PolicyDifference(_message.Message):
    __slots__ = ("added", "removed", "changed")
    ADDED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    added: _containers.RepeatedCompositeFieldContainer[Policy]
    removed: _containers.RepeatedCompositeFieldContainer[RemovedPolicy]
    changed: _containers.RepeatedCompositeFieldContainer[ChangedPolicy]
    def __init__(self, added: _Optional[_Iterable[_Union[Policy, _Mapping]]] = ..., removed: _Optional[_Iterable[_Union[RemovedPolicy, _Mapping]]] = ..., changed: _Optional[_Iterable[_Union[ChangedPolicy, _Mapping]]] = ...) -> None: ...

class RemovedPolicy(_message.Message):
    __slots__ = ("id", "name")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class ChangedPolicy(_message.Message):
    __slots__ = ("policy", "fields")
    POLICY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    policy: Policy
    fields: _containers.RepeatedScalarFieldContainer[_policies_pb2.PolicyField]
    def __init__(self, policy: _Optional[_Union[Policy, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[_policies_pb2.PolicyField, str]]] = ...) -> None: ...

class PolicyFinding(_message.Message):
    __slots__ = ("code", "policy", "because_of", "message")
    CODE_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    BECAUSE_OF_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    code: PolicyOddity
    policy: str
    because_of: str
    message: str
    def __init__(self, code: _Optional[_Union[PolicyOddity, str]] = ..., policy: _Optional[str] = ..., because_of: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class GetPolicySetRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class GetPolicySetResponse(_message.Message):
    __slots__ = ("set",)
    SET_FIELD_NUMBER: _ClassVar[int]
    set: PolicySet
    def __init__(self, set: _Optional[_Union[PolicySet, _Mapping]] = ...) -> None: ...

class ReplacePolicySetRequest(_message.Message):
    __slots__ = ("change", "tenant", "policies")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    policies: _containers.RepeatedCompositeFieldContainer[WantedPolicy]
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., policies: _Optional[_Iterable[_Union[WantedPolicy, _Mapping]]] = ...) -> None: ...

class ReplacePolicySetResponse(_message.Message):
    __slots__ = ("outcome", "set", "difference", "findings")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCE_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    set: PolicySet
    difference: PolicyDifference
    findings: _containers.RepeatedCompositeFieldContainer[PolicyFinding]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., set: _Optional[_Union[PolicySet, _Mapping]] = ..., difference: _Optional[_Union[PolicyDifference, _Mapping]] = ..., findings: _Optional[_Iterable[_Union[PolicyFinding, _Mapping]]] = ...) -> None: ...

class LintPolicySetRequest(_message.Message):
    __slots__ = ("tenant", "policies")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policies: _containers.RepeatedCompositeFieldContainer[_policies_pb2.PolicySpec]
    def __init__(self, tenant: _Optional[str] = ..., policies: _Optional[_Iterable[_Union[_policies_pb2.PolicySpec, _Mapping]]] = ...) -> None: ...

class LintPolicySetResponse(_message.Message):
    __slots__ = ("findings",)
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    findings: _containers.RepeatedCompositeFieldContainer[PolicyFinding]
    def __init__(self, findings: _Optional[_Iterable[_Union[PolicyFinding, _Mapping]]] = ...) -> None: ...

class ListPoliciesRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token", "type", "owner", "shadow", "labels")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    SHADOW_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    type: str
    owner: str
    shadow: bool
    labels: _containers.ScalarMap[str, str]
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., type: _Optional[str] = ..., owner: _Optional[str] = ..., shadow: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ListPoliciesResponse(_message.Message):
    __slots__ = ("policies", "next_page_token")
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[Policy]
    next_page_token: str
    def __init__(self, policies: _Optional[_Iterable[_Union[Policy, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetPolicyRequest(_message.Message):
    __slots__ = ("tenant", "policy")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    policy: str
    def __init__(self, tenant: _Optional[str] = ..., policy: _Optional[str] = ...) -> None: ...

class GetPolicyResponse(_message.Message):
    __slots__ = ("policy",)
    POLICY_FIELD_NUMBER: _ClassVar[int]
    policy: Policy
    def __init__(self, policy: _Optional[_Union[Policy, _Mapping]] = ...) -> None: ...

class CreatePolicyRequest(_message.Message):
    __slots__ = ("change", "tenant", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    spec: _policies_pb2.PolicySpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., spec: _Optional[_Union[_policies_pb2.PolicySpec, _Mapping]] = ...) -> None: ...

class CreatePolicyResponse(_message.Message):
    __slots__ = ("outcome", "policy", "findings")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    policy: Policy
    findings: _containers.RepeatedCompositeFieldContainer[PolicyFinding]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., findings: _Optional[_Iterable[_Union[PolicyFinding, _Mapping]]] = ...) -> None: ...

class UpdatePolicyRequest(_message.Message):
    __slots__ = ("change", "tenant", "policy", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    policy: str
    spec: _policies_pb2.PolicySpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., policy: _Optional[str] = ..., spec: _Optional[_Union[_policies_pb2.PolicySpec, _Mapping]] = ...) -> None: ...

class UpdatePolicyResponse(_message.Message):
    __slots__ = ("outcome", "policy", "findings")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    policy: Policy
    findings: _containers.RepeatedCompositeFieldContainer[PolicyFinding]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., findings: _Optional[_Iterable[_Union[PolicyFinding, _Mapping]]] = ...) -> None: ...

class DeletePolicyRequest(_message.Message):
    __slots__ = ("change", "tenant", "policy")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    policy: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., policy: _Optional[str] = ...) -> None: ...

class DeletePolicyResponse(_message.Message):
    __slots__ = ("outcome", "set")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    set: PolicySet
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., set: _Optional[_Union[PolicySet, _Mapping]] = ...) -> None: ...

class ListPolicyTypesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListPolicyTypesResponse(_message.Message):
    __slots__ = ("types",)
    TYPES_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedCompositeFieldContainer[PolicyType]
    def __init__(self, types: _Optional[_Iterable[_Union[PolicyType, _Mapping]]] = ...) -> None: ...

class PolicyType(_message.Message):
    __slots__ = ("name", "summary", "fields")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    summary: str
    fields: _containers.RepeatedCompositeFieldContainer[PolicyTypeField]
    def __init__(self, name: _Optional[str] = ..., summary: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[PolicyTypeField, _Mapping]]] = ...) -> None: ...

class PolicyTypeField(_message.Message):
    __slots__ = ("name", "type", "repeated", "optional", "description", "values", "fields")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    OPTIONAL_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    type: str
    repeated: bool
    optional: bool
    description: str
    values: _containers.RepeatedCompositeFieldContainer[PolicyTypeValue]
    fields: _containers.RepeatedCompositeFieldContainer[PolicyTypeField]
    def __init__(self, name: _Optional[str] = ..., type: _Optional[str] = ..., repeated: _Optional[bool] = ..., optional: _Optional[bool] = ..., description: _Optional[str] = ..., values: _Optional[_Iterable[_Union[PolicyTypeValue, _Mapping]]] = ..., fields: _Optional[_Iterable[_Union[PolicyTypeField, _Mapping]]] = ...) -> None: ...

class PolicyTypeValue(_message.Message):
    __slots__ = ("name", "description")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ...) -> None: ...

class Recommendation(_message.Message):
    __slots__ = ("id", "message", "policies", "forecast", "dismissed")
    ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    FORECAST_FIELD_NUMBER: _ClassVar[int]
    DISMISSED_FIELD_NUMBER: _ClassVar[int]
    id: str
    message: str
    policies: _containers.RepeatedCompositeFieldContainer[_policies_pb2.PolicySpec]
    forecast: TraceCounts
    dismissed: bool
    def __init__(self, id: _Optional[str] = ..., message: _Optional[str] = ..., policies: _Optional[_Iterable[_Union[_policies_pb2.PolicySpec, _Mapping]]] = ..., forecast: _Optional[_Union[TraceCounts, _Mapping]] = ..., dismissed: _Optional[bool] = ...) -> None: ...

class TraceCounts(_message.Message):
    __slots__ = ("traces", "spans", "bytes", "errors", "patterns")
    TRACES_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    traces: int
    spans: int
    bytes: int
    errors: int
    patterns: int
    def __init__(self, traces: _Optional[int] = ..., spans: _Optional[int] = ..., bytes: _Optional[int] = ..., errors: _Optional[int] = ..., patterns: _Optional[int] = ...) -> None: ...

class ListRecommendationsRequest(_message.Message):
    __slots__ = ("tenant", "dismissed")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    DISMISSED_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    dismissed: bool
    def __init__(self, tenant: _Optional[str] = ..., dismissed: _Optional[bool] = ...) -> None: ...

class ListRecommendationsResponse(_message.Message):
    __slots__ = ("recommendations", "seen", "kept", "missing")
    RECOMMENDATIONS_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    recommendations: _containers.RepeatedCompositeFieldContainer[Recommendation]
    seen: TraceCounts
    kept: TraceCounts
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, recommendations: _Optional[_Iterable[_Union[Recommendation, _Mapping]]] = ..., seen: _Optional[_Union[TraceCounts, _Mapping]] = ..., kept: _Optional[_Union[TraceCounts, _Mapping]] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class ApplyRecommendationRequest(_message.Message):
    __slots__ = ("change", "tenant", "recommendation")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RECOMMENDATION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    recommendation: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., recommendation: _Optional[str] = ...) -> None: ...

class ApplyRecommendationResponse(_message.Message):
    __slots__ = ("outcome", "set", "findings")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    set: PolicySet
    findings: _containers.RepeatedCompositeFieldContainer[PolicyFinding]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., set: _Optional[_Union[PolicySet, _Mapping]] = ..., findings: _Optional[_Iterable[_Union[PolicyFinding, _Mapping]]] = ...) -> None: ...

class DismissRecommendationRequest(_message.Message):
    __slots__ = ("change", "tenant", "recommendation")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RECOMMENDATION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    recommendation: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., recommendation: _Optional[str] = ...) -> None: ...

class DismissRecommendationResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...
