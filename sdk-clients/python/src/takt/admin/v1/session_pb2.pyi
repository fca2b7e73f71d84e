from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class WhoAmIRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WhoAmIResponse(_message.Message):
    __slots__ = ("principal", "may", "tenants", "only_tenant", "max_token_expiry")
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    MAY_FIELD_NUMBER: _ClassVar[int]
    TENANTS_FIELD_NUMBER: _ClassVar[int]
    ONLY_TENANT_FIELD_NUMBER: _ClassVar[int]
    MAX_TOKEN_EXPIRY_FIELD_NUMBER: _ClassVar[int]
    principal: str
    may: _containers.RepeatedScalarFieldContainer[str]
    tenants: _containers.RepeatedCompositeFieldContainer[TenantRights]
    only_tenant: str
    max_token_expiry: int
    def __init__(self, principal: _Optional[str] = ..., may: _Optional[_Iterable[str]] = ..., tenants: _Optional[_Iterable[_Union[TenantRights, _Mapping]]] = ..., only_tenant: _Optional[str] = ..., max_token_expiry: _Optional[int] = ...) -> None: ...

class TenantRights(_message.Message):
    __slots__ = ("tenant", "may")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    MAY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    may: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, tenant: _Optional[str] = ..., may: _Optional[_Iterable[str]] = ...) -> None: ...

class ListSignInsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListSignInsResponse(_message.Message):
    __slots__ = ("sign_ins",)
    SIGN_INS_FIELD_NUMBER: _ClassVar[int]
    sign_ins: _containers.RepeatedCompositeFieldContainer[SignIn]
    def __init__(self, sign_ins: _Optional[_Iterable[_Union[SignIn, _Mapping]]] = ...) -> None: ...

class SignIn(_message.Message):
    __slots__ = ("issuer", "display_name", "authorization_endpoint", "client_id")
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    DISPLAY_NAME_FIELD_NUMBER: _ClassVar[int]
    AUTHORIZATION_ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    issuer: str
    display_name: str
    authorization_endpoint: str
    client_id: str
    def __init__(self, issuer: _Optional[str] = ..., display_name: _Optional[str] = ..., authorization_endpoint: _Optional[str] = ..., client_id: _Optional[str] = ...) -> None: ...

class ExchangeCodeRequest(_message.Message):
    __slots__ = ("issuer", "code", "code_verifier", "redirect_uri")
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    CODE_VERIFIER_FIELD_NUMBER: _ClassVar[int]
    REDIRECT_URI_FIELD_NUMBER: _ClassVar[int]
    issuer: str
    code: str
    code_verifier: str
    redirect_uri: str
    def __init__(self, issuer: _Optional[str] = ..., code: _Optional[str] = ..., code_verifier: _Optional[str] = ..., redirect_uri: _Optional[str] = ...) -> None: ...

class ExchangeCodeResponse(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: str
    def __init__(self, token: _Optional[str] = ...) -> None: ...
