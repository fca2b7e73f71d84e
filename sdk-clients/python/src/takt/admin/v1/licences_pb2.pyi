from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import licences_pb2 as _licences_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class LicenceState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LICENCE_STATE_UNSPECIFIED: _ClassVar[LicenceState]
    LICENCE_STATE_UNLICENSED: _ClassVar[LicenceState]
    LICENCE_STATE_VALID: _ClassVar[LicenceState]
    LICENCE_STATE_EXPIRING: _ClassVar[LicenceState]
    LICENCE_STATE_GRACE: _ClassVar[LicenceState]
    LICENCE_STATE_DEGRADED: _ClassVar[LicenceState]
LICENCE_STATE_UNSPECIFIED: LicenceState
LICENCE_STATE_UNLICENSED: LicenceState
LICENCE_STATE_VALID: LicenceState
LICENCE_STATE_EXPIRING: LicenceState
LICENCE_STATE_GRACE: LicenceState
LICENCE_STATE_DEGRADED: LicenceState

class Licence(_message.Message):
    __slots__ = ("licence", "claims", "signers", "standing", "added_at", "envelope", "version")
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    SIGNERS_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    ADDED_AT_FIELD_NUMBER: _ClassVar[int]
    ENVELOPE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    licence: str
    claims: _licences_pb2.LicenceClaims
    signers: _containers.RepeatedScalarFieldContainer[str]
    standing: _licences_pb2.LicenceStanding
    added_at: int
    envelope: str
    version: int
    def __init__(self, licence: _Optional[str] = ..., claims: _Optional[_Union[_licences_pb2.LicenceClaims, _Mapping]] = ..., signers: _Optional[_Iterable[str]] = ..., standing: _Optional[_Union[_licences_pb2.LicenceStanding, str]] = ..., added_at: _Optional[int] = ..., envelope: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class ListLicencesRequest(_message.Message):
    __slots__ = ("page_size", "page_token")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListLicencesResponse(_message.Message):
    __slots__ = ("licences", "next_page_token")
    LICENCES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    licences: _containers.RepeatedCompositeFieldContainer[Licence]
    next_page_token: str
    def __init__(self, licences: _Optional[_Iterable[_Union[Licence, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetLicenceRequest(_message.Message):
    __slots__ = ("licence",)
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    licence: str
    def __init__(self, licence: _Optional[str] = ...) -> None: ...

class GetLicenceResponse(_message.Message):
    __slots__ = ("licence",)
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    licence: Licence
    def __init__(self, licence: _Optional[_Union[Licence, _Mapping]] = ...) -> None: ...

class AddLicenceRequest(_message.Message):
    __slots__ = ("change", "envelope", "replaces")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    ENVELOPE_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    envelope: str
    replaces: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., envelope: _Optional[str] = ..., replaces: _Optional[str] = ...) -> None: ...

class AddLicenceResponse(_message.Message):
    __slots__ = ("outcome", "licence")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    licence: Licence
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., licence: _Optional[_Union[Licence, _Mapping]] = ...) -> None: ...

class RemoveLicenceRequest(_message.Message):
    __slots__ = ("change", "licence", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    licence: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., licence: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class RemoveLicenceResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class AddRevocationsRequest(_message.Message):
    __slots__ = ("change", "envelope")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    ENVELOPE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    envelope: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., envelope: _Optional[str] = ...) -> None: ...

class AddRevocationsResponse(_message.Message):
    __slots__ = ("outcome", "epoch")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    epoch: int
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., epoch: _Optional[int] = ...) -> None: ...

class GetLicenceStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetLicenceStatusResponse(_message.Message):
    __slots__ = ("state", "editions", "features", "limits", "support_until", "warnings", "now")
    class LimitsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    STATE_FIELD_NUMBER: _ClassVar[int]
    EDITIONS_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    SUPPORT_UNTIL_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    state: LicenceState
    editions: _containers.RepeatedScalarFieldContainer[str]
    features: _containers.RepeatedScalarFieldContainer[str]
    limits: _containers.ScalarMap[str, int]
    support_until: int
    warnings: _containers.RepeatedCompositeFieldContainer[LicenceWarning]
    now: int
    def __init__(self, state: _Optional[_Union[LicenceState, str]] = ..., editions: _Optional[_Iterable[str]] = ..., features: _Optional[_Iterable[str]] = ..., limits: _Optional[_Mapping[str, int]] = ..., support_until: _Optional[int] = ..., warnings: _Optional[_Iterable[_Union[LicenceWarning, _Mapping]]] = ..., now: _Optional[int] = ...) -> None: ...

class LicenceWarning(_message.Message):
    __slots__ = ("licence", "standing", "expires")
    LICENCE_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_FIELD_NUMBER: _ClassVar[int]
    licence: str
    standing: _licences_pb2.LicenceStanding
    expires: int
    def __init__(self, licence: _Optional[str] = ..., standing: _Optional[_Union[_licences_pb2.LicenceStanding, str]] = ..., expires: _Optional[int] = ...) -> None: ...
