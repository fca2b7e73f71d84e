from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RedactionMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REDACTION_MODE_UNSPECIFIED: _ClassVar[RedactionMode]
    REDACTION_MODE_ATTRIBUTES: _ClassVar[RedactionMode]
    REDACTION_MODE_SPANS: _ClassVar[RedactionMode]
    REDACTION_MODE_HIDE: _ClassVar[RedactionMode]

class StampAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STAMP_ACTION_UNSPECIFIED: _ClassVar[StampAction]
    STAMP_ACTION_OVERWRITE: _ClassVar[StampAction]
    STAMP_ACTION_REJECT: _ClassVar[StampAction]
REDACTION_MODE_UNSPECIFIED: RedactionMode
REDACTION_MODE_ATTRIBUTES: RedactionMode
REDACTION_MODE_SPANS: RedactionMode
REDACTION_MODE_HIDE: RedactionMode
STAMP_ACTION_UNSPECIFIED: StampAction
STAMP_ACTION_OVERWRITE: StampAction
STAMP_ACTION_REJECT: StampAction

class AccessPolicy(_message.Message):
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

class AccessPolicySpec(_message.Message):
    __slots__ = ("display_name", "scopes", "realms", "networks", "expires_at", "inactive", "labels", "redaction", "stamps")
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
    REDACTION_FIELD_NUMBER: _ClassVar[int]
    STAMPS_FIELD_NUMBER: _ClassVar[int]
    display_name: str
    scopes: _containers.RepeatedScalarFieldContainer[str]
    realms: _containers.RepeatedCompositeFieldContainer[Realm]
    networks: _containers.RepeatedScalarFieldContainer[str]
    expires_at: int
    inactive: bool
    labels: _containers.ScalarMap[str, str]
    redaction: Redaction
    stamps: _containers.RepeatedCompositeFieldContainer[Stamp]
    def __init__(self, display_name: _Optional[str] = ..., scopes: _Optional[_Iterable[str]] = ..., realms: _Optional[_Iterable[_Union[Realm, _Mapping]]] = ..., networks: _Optional[_Iterable[str]] = ..., expires_at: _Optional[int] = ..., inactive: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ..., redaction: _Optional[_Union[Redaction, _Mapping]] = ..., stamps: _Optional[_Iterable[_Union[Stamp, _Mapping]]] = ...) -> None: ...

class Realm(_message.Message):
    __slots__ = ("tenant", "allow", "deny")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    DENY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    allow: _containers.RepeatedScalarFieldContainer[str]
    deny: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, tenant: _Optional[str] = ..., allow: _Optional[_Iterable[str]] = ..., deny: _Optional[_Iterable[str]] = ...) -> None: ...

class Redaction(_message.Message):
    __slots__ = ("mode", "reveal")
    MODE_FIELD_NUMBER: _ClassVar[int]
    REVEAL_FIELD_NUMBER: _ClassVar[int]
    mode: RedactionMode
    reveal: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, mode: _Optional[_Union[RedactionMode, str]] = ..., reveal: _Optional[_Iterable[str]] = ...) -> None: ...

class Stamp(_message.Message):
    __slots__ = ("key", "values", "otherwise")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    OTHERWISE_FIELD_NUMBER: _ClassVar[int]
    key: str
    values: _containers.RepeatedScalarFieldContainer[str]
    otherwise: StampAction
    def __init__(self, key: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ..., otherwise: _Optional[_Union[StampAction, str]] = ...) -> None: ...

class CreateAccessPolicyRequest(_message.Message):
    __slots__ = ("change", "name", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    spec: AccessPolicySpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., spec: _Optional[_Union[AccessPolicySpec, _Mapping]] = ...) -> None: ...

class CreateAccessPolicyResponse(_message.Message):
    __slots__ = ("outcome", "access_policy")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCESS_POLICY_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    access_policy: AccessPolicy
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., access_policy: _Optional[_Union[AccessPolicy, _Mapping]] = ...) -> None: ...

class GetAccessPolicyRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class GetAccessPolicyResponse(_message.Message):
    __slots__ = ("access_policy",)
    ACCESS_POLICY_FIELD_NUMBER: _ClassVar[int]
    access_policy: AccessPolicy
    def __init__(self, access_policy: _Optional[_Union[AccessPolicy, _Mapping]] = ...) -> None: ...

class ListAccessPoliciesRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "tenant")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    tenant: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., tenant: _Optional[str] = ...) -> None: ...

class ListAccessPoliciesResponse(_message.Message):
    __slots__ = ("access_policies", "next_page_token")
    ACCESS_POLICIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    access_policies: _containers.RepeatedCompositeFieldContainer[AccessPolicy]
    next_page_token: str
    def __init__(self, access_policies: _Optional[_Iterable[_Union[AccessPolicy, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class UpdateAccessPolicyRequest(_message.Message):
    __slots__ = ("change", "name", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    spec: AccessPolicySpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., spec: _Optional[_Union[AccessPolicySpec, _Mapping]] = ...) -> None: ...

class UpdateAccessPolicyResponse(_message.Message):
    __slots__ = ("outcome", "access_policy")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCESS_POLICY_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    access_policy: AccessPolicy
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., access_policy: _Optional[_Union[AccessPolicy, _Mapping]] = ...) -> None: ...

class DeleteAccessPolicyRequest(_message.Message):
    __slots__ = ("change", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteAccessPolicyResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class ListScopesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListScopesResponse(_message.Message):
    __slots__ = ("scopes",)
    SCOPES_FIELD_NUMBER: _ClassVar[int]
    scopes: _containers.RepeatedCompositeFieldContainer[AccessScope]
    def __init__(self, scopes: _Optional[_Iterable[_Union[AccessScope, _Mapping]]] = ...) -> None: ...

class AccessScope(_message.Message):
    __slots__ = ("name", "meaning")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MEANING_FIELD_NUMBER: _ClassVar[int]
    name: str
    meaning: str
    def __init__(self, name: _Optional[str] = ..., meaning: _Optional[str] = ...) -> None: ...

class Token(_message.Message):
    __slots__ = ("name", "id", "display_name", "policy", "prefix", "created_at", "expires_at", "revoked_at", "revoke_reason", "last_used_at", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    REVOKED_AT_FIELD_NUMBER: _ClassVar[int]
    REVOKE_REASON_FIELD_NUMBER: _ClassVar[int]
    LAST_USED_AT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    id: str
    display_name: str
    policy: str
    prefix: str
    created_at: int
    expires_at: int
    revoked_at: int
    revoke_reason: str
    last_used_at: int
    version: int
    def __init__(self, name: _Optional[str] = ..., id: _Optional[str] = ..., display_name: _Optional[str] = ..., policy: _Optional[str] = ..., prefix: _Optional[str] = ..., created_at: _Optional[int] = ..., expires_at: _Optional[int] = ..., revoked_at: _Optional[int] = ..., revoke_reason: _Optional[str] = ..., last_used_at: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class CreateTokenRequest(_message.Message):
    __slots__ = ("change", "name", "display_name", "policy", "expires_at")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    display_name: str
    policy: str
    expires_at: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., display_name: _Optional[str] = ..., policy: _Optional[str] = ..., expires_at: _Optional[int] = ...) -> None: ...

class CreateTokenResponse(_message.Message):
    __slots__ = ("outcome", "token", "secret")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    token: Token
    secret: str
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., token: _Optional[_Union[Token, _Mapping]] = ..., secret: _Optional[str] = ...) -> None: ...

class GetTokenRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class GetTokenResponse(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: Token
    def __init__(self, token: _Optional[_Union[Token, _Mapping]] = ...) -> None: ...

class ListTokensRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "policy")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    policy: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., policy: _Optional[str] = ...) -> None: ...

class ListTokensResponse(_message.Message):
    __slots__ = ("tokens", "next_page_token")
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    tokens: _containers.RepeatedCompositeFieldContainer[Token]
    next_page_token: str
    def __init__(self, tokens: _Optional[_Iterable[_Union[Token, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class RevokeTokenRequest(_message.Message):
    __slots__ = ("change", "name", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class RevokeTokenResponse(_message.Message):
    __slots__ = ("outcome", "token")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    token: Token
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., token: _Optional[_Union[Token, _Mapping]] = ...) -> None: ...

class DeleteTokenRequest(_message.Message):
    __slots__ = ("change", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteTokenResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class OidcIssuer(_message.Message):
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
    mappings: _containers.RepeatedCompositeFieldContainer[ClaimMapping]
    max_age_seconds: int
    inactive: bool
    def __init__(self, display_name: _Optional[str] = ..., issuer: _Optional[str] = ..., audiences: _Optional[_Iterable[str]] = ..., jwks_url: _Optional[str] = ..., algorithms: _Optional[_Iterable[str]] = ..., required: _Optional[_Mapping[str, str]] = ..., mappings: _Optional[_Iterable[_Union[ClaimMapping, _Mapping]]] = ..., max_age_seconds: _Optional[int] = ..., inactive: _Optional[bool] = ...) -> None: ...

class ClaimMapping(_message.Message):
    __slots__ = ("claim", "pattern", "policy")
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    claim: str
    pattern: str
    policy: str
    def __init__(self, claim: _Optional[str] = ..., pattern: _Optional[str] = ..., policy: _Optional[str] = ...) -> None: ...

class CreateOidcIssuerRequest(_message.Message):
    __slots__ = ("change", "name", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    spec: OidcIssuerSpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., spec: _Optional[_Union[OidcIssuerSpec, _Mapping]] = ...) -> None: ...

class CreateOidcIssuerResponse(_message.Message):
    __slots__ = ("outcome", "oidc_issuer")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OIDC_ISSUER_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    oidc_issuer: OidcIssuer
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., oidc_issuer: _Optional[_Union[OidcIssuer, _Mapping]] = ...) -> None: ...

class GetOidcIssuerRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class GetOidcIssuerResponse(_message.Message):
    __slots__ = ("oidc_issuer",)
    OIDC_ISSUER_FIELD_NUMBER: _ClassVar[int]
    oidc_issuer: OidcIssuer
    def __init__(self, oidc_issuer: _Optional[_Union[OidcIssuer, _Mapping]] = ...) -> None: ...

class ListOidcIssuersRequest(_message.Message):
    __slots__ = ("page_size", "page_token")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListOidcIssuersResponse(_message.Message):
    __slots__ = ("oidc_issuers", "next_page_token")
    OIDC_ISSUERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    oidc_issuers: _containers.RepeatedCompositeFieldContainer[OidcIssuer]
    next_page_token: str
    def __init__(self, oidc_issuers: _Optional[_Iterable[_Union[OidcIssuer, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class UpdateOidcIssuerRequest(_message.Message):
    __slots__ = ("change", "name", "spec")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    spec: OidcIssuerSpec
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ..., spec: _Optional[_Union[OidcIssuerSpec, _Mapping]] = ...) -> None: ...

class UpdateOidcIssuerResponse(_message.Message):
    __slots__ = ("outcome", "oidc_issuer")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OIDC_ISSUER_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    oidc_issuer: OidcIssuer
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., oidc_issuer: _Optional[_Union[OidcIssuer, _Mapping]] = ...) -> None: ...

class DeleteOidcIssuerRequest(_message.Message):
    __slots__ = ("change", "name")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    name: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteOidcIssuerResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...
