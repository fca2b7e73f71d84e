from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AccessPlace(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCESS_PLACE_UNSPECIFIED: _ClassVar[AccessPlace]
    ACCESS_PLACE_RESOURCE: _ClassVar[AccessPlace]
    ACCESS_PLACE_SPAN: _ClassVar[AccessPlace]
    ACCESS_PLACE_INSTRUMENTATION: _ClassVar[AccessPlace]
    ACCESS_PLACE_EVENT: _ClassVar[AccessPlace]
    ACCESS_PLACE_LINK: _ClassVar[AccessPlace]
    ACCESS_PLACE_INTRINSIC: _ClassVar[AccessPlace]

class AccessComparison(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCESS_COMPARISON_UNSPECIFIED: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_EQUAL: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_NOT_EQUAL: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_MATCHES: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_MATCHES_NOT: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_GREATER: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_GREATER_OR_EQUAL: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_LESS: _ClassVar[AccessComparison]
    ACCESS_COMPARISON_LESS_OR_EQUAL: _ClassVar[AccessComparison]

class AccessRedactionMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCESS_REDACTION_MODE_UNSPECIFIED: _ClassVar[AccessRedactionMode]
    ACCESS_REDACTION_MODE_ATTRIBUTES: _ClassVar[AccessRedactionMode]
    ACCESS_REDACTION_MODE_SPANS: _ClassVar[AccessRedactionMode]
    ACCESS_REDACTION_MODE_HIDE: _ClassVar[AccessRedactionMode]

class AccessOtherwise(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCESS_OTHERWISE_UNSPECIFIED: _ClassVar[AccessOtherwise]
    ACCESS_OTHERWISE_OVERWRITE: _ClassVar[AccessOtherwise]
    ACCESS_OTHERWISE_REJECT: _ClassVar[AccessOtherwise]
ACCESS_PLACE_UNSPECIFIED: AccessPlace
ACCESS_PLACE_RESOURCE: AccessPlace
ACCESS_PLACE_SPAN: AccessPlace
ACCESS_PLACE_INSTRUMENTATION: AccessPlace
ACCESS_PLACE_EVENT: AccessPlace
ACCESS_PLACE_LINK: AccessPlace
ACCESS_PLACE_INTRINSIC: AccessPlace
ACCESS_COMPARISON_UNSPECIFIED: AccessComparison
ACCESS_COMPARISON_EQUAL: AccessComparison
ACCESS_COMPARISON_NOT_EQUAL: AccessComparison
ACCESS_COMPARISON_MATCHES: AccessComparison
ACCESS_COMPARISON_MATCHES_NOT: AccessComparison
ACCESS_COMPARISON_GREATER: AccessComparison
ACCESS_COMPARISON_GREATER_OR_EQUAL: AccessComparison
ACCESS_COMPARISON_LESS: AccessComparison
ACCESS_COMPARISON_LESS_OR_EQUAL: AccessComparison
ACCESS_REDACTION_MODE_UNSPECIFIED: AccessRedactionMode
ACCESS_REDACTION_MODE_ATTRIBUTES: AccessRedactionMode
ACCESS_REDACTION_MODE_SPANS: AccessRedactionMode
ACCESS_REDACTION_MODE_HIDE: AccessRedactionMode
ACCESS_OTHERWISE_UNSPECIFIED: AccessOtherwise
ACCESS_OTHERWISE_OVERWRITE: AccessOtherwise
ACCESS_OTHERWISE_REJECT: AccessOtherwise

class AccessEvent(_message.Message):
    __slots__ = ("policy_created", "policy_updated", "policy_deleted", "token_created", "token_revoked", "token_deleted", "tokens_used", "issuer_created", "issuer_updated", "issuer_deleted")
    POLICY_CREATED_FIELD_NUMBER: _ClassVar[int]
    POLICY_UPDATED_FIELD_NUMBER: _ClassVar[int]
    POLICY_DELETED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_CREATED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_REVOKED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_DELETED_FIELD_NUMBER: _ClassVar[int]
    TOKENS_USED_FIELD_NUMBER: _ClassVar[int]
    ISSUER_CREATED_FIELD_NUMBER: _ClassVar[int]
    ISSUER_UPDATED_FIELD_NUMBER: _ClassVar[int]
    ISSUER_DELETED_FIELD_NUMBER: _ClassVar[int]
    policy_created: AccessPolicyCreated
    policy_updated: AccessPolicyUpdated
    policy_deleted: AccessPolicyDeleted
    token_created: TokenCreated
    token_revoked: TokenRevoked
    token_deleted: TokenDeleted
    tokens_used: TokensUsed
    issuer_created: OidcIssuerCreated
    issuer_updated: OidcIssuerUpdated
    issuer_deleted: OidcIssuerDeleted
    def __init__(self, policy_created: _Optional[_Union[AccessPolicyCreated, _Mapping]] = ..., policy_updated: _Optional[_Union[AccessPolicyUpdated, _Mapping]] = ..., policy_deleted: _Optional[_Union[AccessPolicyDeleted, _Mapping]] = ..., token_created: _Optional[_Union[TokenCreated, _Mapping]] = ..., token_revoked: _Optional[_Union[TokenRevoked, _Mapping]] = ..., token_deleted: _Optional[_Union[TokenDeleted, _Mapping]] = ..., tokens_used: _Optional[_Union[TokensUsed, _Mapping]] = ..., issuer_created: _Optional[_Union[OidcIssuerCreated, _Mapping]] = ..., issuer_updated: _Optional[_Union[OidcIssuerUpdated, _Mapping]] = ..., issuer_deleted: _Optional[_Union[OidcIssuerDeleted, _Mapping]] = ...) -> None: ...

class AccessPolicyCreated(_message.Message):
    __slots__ = ("name", "spec")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: AccessPolicySpec
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[AccessPolicySpec, _Mapping]] = ...) -> None: ...

class AccessPolicyUpdated(_message.Message):
    __slots__ = ("name", "spec")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: AccessPolicySpec
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[AccessPolicySpec, _Mapping]] = ...) -> None: ...

class AccessPolicyDeleted(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class TokenCreated(_message.Message):
    __slots__ = ("name", "spec")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: TokenSpec
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[TokenSpec, _Mapping]] = ...) -> None: ...

class TokenRevoked(_message.Message):
    __slots__ = ("name", "reason")
    NAME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    name: str
    reason: str
    def __init__(self, name: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class TokenDeleted(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class TokensUsed(_message.Message):
    __slots__ = ("day", "names")
    DAY_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    day: int
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, day: _Optional[int] = ..., names: _Optional[_Iterable[str]] = ...) -> None: ...

class OidcIssuerCreated(_message.Message):
    __slots__ = ("name", "spec")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: OidcIssuerSpec
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[OidcIssuerSpec, _Mapping]] = ...) -> None: ...

class OidcIssuerUpdated(_message.Message):
    __slots__ = ("name", "spec")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: OidcIssuerSpec
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[OidcIssuerSpec, _Mapping]] = ...) -> None: ...

class OidcIssuerDeleted(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class AccessPolicySpec(_message.Message):
    __slots__ = ("display_name", "scopes", "realms", "networks", "expires_at", "inactive", "labels", "redaction_mode", "redaction_reveal", "stamps", "newer_scopes")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    SCOPES_FIELD_NUMBER: _ClassVar[int]
    REALMS_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    INACTIVE_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    REDACTION_MODE_FIELD_NUMBER: _ClassVar[int]
    REDACTION_REVEAL_FIELD_NUMBER: _ClassVar[int]
    STAMPS_FIELD_NUMBER: _ClassVar[int]
    NEWER_SCOPES_FIELD_NUMBER: _ClassVar[int]
    display_name: str
    scopes: _containers.RepeatedScalarFieldContainer[str]
    realms: _containers.RepeatedCompositeFieldContainer[AccessRealm]
    networks: _containers.RepeatedScalarFieldContainer[str]
    expires_at: int
    inactive: bool
    labels: _containers.ScalarMap[str, str]
    redaction_mode: AccessRedactionMode
    redaction_reveal: _containers.RepeatedScalarFieldContainer[str]
    stamps: _containers.RepeatedCompositeFieldContainer[AccessStamp]
    newer_scopes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, display_name: _Optional[str] = ..., scopes: _Optional[_Iterable[str]] = ..., realms: _Optional[_Iterable[_Union[AccessRealm, _Mapping]]] = ..., networks: _Optional[_Iterable[str]] = ..., expires_at: _Optional[int] = ..., inactive: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ..., redaction_mode: _Optional[_Union[AccessRedactionMode, str]] = ..., redaction_reveal: _Optional[_Iterable[str]] = ..., stamps: _Optional[_Iterable[_Union[AccessStamp, _Mapping]]] = ..., newer_scopes: _Optional[_Iterable[str]] = ...) -> None: ...

class AccessRealm(_message.Message):
    __slots__ = ("tenant", "allow", "deny")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    DENY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    allow: _containers.RepeatedCompositeFieldContainer[AccessSelector]
    deny: _containers.RepeatedCompositeFieldContainer[AccessSelector]
    def __init__(self, tenant: _Optional[str] = ..., allow: _Optional[_Iterable[_Union[AccessSelector, _Mapping]]] = ..., deny: _Optional[_Iterable[_Union[AccessSelector, _Mapping]]] = ...) -> None: ...

class AccessSelector(_message.Message):
    __slots__ = ("matchers",)
    MATCHERS_FIELD_NUMBER: _ClassVar[int]
    matchers: _containers.RepeatedCompositeFieldContainer[AccessMatcher]
    def __init__(self, matchers: _Optional[_Iterable[_Union[AccessMatcher, _Mapping]]] = ...) -> None: ...

class AccessMatcher(_message.Message):
    __slots__ = ("place", "key", "or_missing", "comparison", "text", "int", "double_bits", "bool")
    PLACE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    OR_MISSING_FIELD_NUMBER: _ClassVar[int]
    COMPARISON_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    INT_FIELD_NUMBER: _ClassVar[int]
    DOUBLE_BITS_FIELD_NUMBER: _ClassVar[int]
    BOOL_FIELD_NUMBER: _ClassVar[int]
    place: AccessPlace
    key: str
    or_missing: bool
    comparison: AccessComparison
    text: str
    int: int
    double_bits: int
    bool: bool
    def __init__(self, place: _Optional[_Union[AccessPlace, str]] = ..., key: _Optional[str] = ..., or_missing: _Optional[bool] = ..., comparison: _Optional[_Union[AccessComparison, str]] = ..., text: _Optional[str] = ..., int: _Optional[int] = ..., double_bits: _Optional[int] = ..., bool: _Optional[bool] = ...) -> None: ...

class AccessStamp(_message.Message):
    __slots__ = ("key", "values", "otherwise")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    OTHERWISE_FIELD_NUMBER: _ClassVar[int]
    key: str
    values: _containers.RepeatedScalarFieldContainer[str]
    otherwise: AccessOtherwise
    def __init__(self, key: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ..., otherwise: _Optional[_Union[AccessOtherwise, str]] = ...) -> None: ...

class TokenSpec(_message.Message):
    __slots__ = ("id", "display_name", "policy", "hash", "prefix", "expires_at")
    ID_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    id: bytes
    display_name: str
    policy: str
    hash: bytes
    prefix: str
    expires_at: int
    def __init__(self, id: _Optional[bytes] = ..., display_name: _Optional[str] = ..., policy: _Optional[str] = ..., hash: _Optional[bytes] = ..., prefix: _Optional[str] = ..., expires_at: _Optional[int] = ...) -> None: ...

class OidcIssuerSpec(_message.Message):
    __slots__ = ("display_name", "issuer", "audiences", "jwks_url", "algorithms", "required", "mappings", "max_age_seconds", "inactive")
    class RequiredEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    AUDIENCES_FIELD_NUMBER: _ClassVar[int]
    JWKS_URL_FIELD_NUMBER: _ClassVar[int]
    ALGORITHMS_FIELD_NUMBER: _ClassVar[int]
    REQUIRED_FIELD_NUMBER: _ClassVar[int]
    MAPPINGS_FIELD_NUMBER: _ClassVar[int]
    MAX_AGE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    INACTIVE_FIELD_NUMBER: _ClassVar[int]
    display_name: str
    issuer: str
    audiences: _containers.RepeatedScalarFieldContainer[str]
    jwks_url: str
    algorithms: _containers.RepeatedScalarFieldContainer[str]
    required: _containers.ScalarMap[str, str]
    mappings: _containers.RepeatedCompositeFieldContainer[OidcMapping]
    max_age_seconds: int
    inactive: bool
    def __init__(self, display_name: _Optional[str] = ..., issuer: _Optional[str] = ..., audiences: _Optional[_Iterable[str]] = ..., jwks_url: _Optional[str] = ..., algorithms: _Optional[_Iterable[str]] = ..., required: _Optional[_Mapping[str, str]] = ..., mappings: _Optional[_Iterable[_Union[OidcMapping, _Mapping]]] = ..., max_age_seconds: _Optional[int] = ..., inactive: _Optional[bool] = ...) -> None: ...

class OidcMapping(_message.Message):
    __slots__ = ("claim", "pattern", "policy")
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    claim: str
    pattern: str
    policy: str
    def __init__(self, claim: _Optional[str] = ..., pattern: _Optional[str] = ..., policy: _Optional[str] = ...) -> None: ...

class Access(_message.Message):
    __slots__ = ("policies", "tokens", "issuers", "version")
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    ISSUERS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[AccessPolicyState]
    tokens: _containers.RepeatedCompositeFieldContainer[TokenState]
    issuers: _containers.RepeatedCompositeFieldContainer[OidcIssuerState]
    version: int
    def __init__(self, policies: _Optional[_Iterable[_Union[AccessPolicyState, _Mapping]]] = ..., tokens: _Optional[_Iterable[_Union[TokenState, _Mapping]]] = ..., issuers: _Optional[_Iterable[_Union[OidcIssuerState, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class AccessPolicyState(_message.Message):
    __slots__ = ("name", "spec", "created_at", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: AccessPolicySpec
    created_at: int
    version: int
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[AccessPolicySpec, _Mapping]] = ..., created_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class TokenState(_message.Message):
    __slots__ = ("name", "spec", "created_at", "revoked", "last_used_day", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    LAST_USED_DAY_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: TokenSpec
    created_at: int
    revoked: TokenRevocation
    last_used_day: int
    version: int
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[TokenSpec, _Mapping]] = ..., created_at: _Optional[int] = ..., revoked: _Optional[_Union[TokenRevocation, _Mapping]] = ..., last_used_day: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class TokenRevocation(_message.Message):
    __slots__ = ("at", "reason")
    AT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    at: int
    reason: str
    def __init__(self, at: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class OidcIssuerState(_message.Message):
    __slots__ = ("name", "spec", "created_at", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    spec: OidcIssuerSpec
    created_at: int
    version: int
    def __init__(self, name: _Optional[str] = ..., spec: _Optional[_Union[OidcIssuerSpec, _Mapping]] = ..., created_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...
