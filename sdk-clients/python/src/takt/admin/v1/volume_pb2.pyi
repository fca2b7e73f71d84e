from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import billing_unit_pb2 as _billing_unit_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class VolumeCauseKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VOLUME_CAUSE_KIND_UNSPECIFIED: _ClassVar[VolumeCauseKind]
    VOLUME_CAUSE_KIND_SERVICE: _ClassVar[VolumeCauseKind]
    VOLUME_CAUSE_KIND_SPAN: _ClassVar[VolumeCauseKind]
    VOLUME_CAUSE_KIND_ATTRIBUTE: _ClassVar[VolumeCauseKind]
    VOLUME_CAUSE_KIND_REQUESTS: _ClassVar[VolumeCauseKind]
    VOLUME_CAUSE_KIND_OTHER: _ClassVar[VolumeCauseKind]

class SamplingRemedyAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SAMPLING_REMEDY_ACTION_UNSPECIFIED: _ClassVar[SamplingRemedyAction]
    SAMPLING_REMEDY_ACTION_SAMPLE: _ClassVar[SamplingRemedyAction]
    SAMPLING_REMEDY_ACTION_DROP: _ClassVar[SamplingRemedyAction]
VOLUME_CAUSE_KIND_UNSPECIFIED: VolumeCauseKind
VOLUME_CAUSE_KIND_SERVICE: VolumeCauseKind
VOLUME_CAUSE_KIND_SPAN: VolumeCauseKind
VOLUME_CAUSE_KIND_ATTRIBUTE: VolumeCauseKind
VOLUME_CAUSE_KIND_REQUESTS: VolumeCauseKind
VOLUME_CAUSE_KIND_OTHER: VolumeCauseKind
SAMPLING_REMEDY_ACTION_UNSPECIFIED: SamplingRemedyAction
SAMPLING_REMEDY_ACTION_SAMPLE: SamplingRemedyAction
SAMPLING_REMEDY_ACTION_DROP: SamplingRemedyAction

class GetVolumeRequest(_message.Message):
    __slots__ = ("tenant", "start", "end", "utc_offset_minutes")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    UTC_OFFSET_MINUTES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    start: int
    end: int
    utc_offset_minutes: int
    def __init__(self, tenant: _Optional[str] = ..., start: _Optional[int] = ..., end: _Optional[int] = ..., utc_offset_minutes: _Optional[int] = ...) -> None: ...

class GetVolumeResponse(_message.Message):
    __slots__ = ("summary", "change", "hours", "breakdown", "names_hidden", "missing")
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    HOURS_FIELD_NUMBER: _ClassVar[int]
    BREAKDOWN_FIELD_NUMBER: _ClassVar[int]
    NAMES_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    summary: str
    change: VolumeChange
    hours: _containers.RepeatedCompositeFieldContainer[HourlyVolume]
    breakdown: VolumeBreakdown
    names_hidden: bool
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, summary: _Optional[str] = ..., change: _Optional[_Union[VolumeChange, _Mapping]] = ..., hours: _Optional[_Iterable[_Union[HourlyVolume, _Mapping]]] = ..., breakdown: _Optional[_Union[VolumeBreakdown, _Mapping]] = ..., names_hidden: _Optional[bool] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class HourlyVolume(_message.Message):
    __slots__ = ("start", "bytes", "spans")
    START_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    start: int
    bytes: int
    spans: int
    def __init__(self, start: _Optional[int] = ..., bytes: _Optional[int] = ..., spans: _Optional[int] = ...) -> None: ...

class VolumeChange(_message.Message):
    __slots__ = ("since", "until", "ratio", "causes")
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    RATIO_FIELD_NUMBER: _ClassVar[int]
    CAUSES_FIELD_NUMBER: _ClassVar[int]
    since: int
    until: int
    ratio: float
    causes: _containers.RepeatedCompositeFieldContainer[VolumeCause]
    def __init__(self, since: _Optional[int] = ..., until: _Optional[int] = ..., ratio: _Optional[float] = ..., causes: _Optional[_Iterable[_Union[VolumeCause, _Mapping]]] = ...) -> None: ...

class VolumeCause(_message.Message):
    __slots__ = ("kind", "is_new", "service", "version", "span_name", "attribute", "share_of_change", "share_of_bytes")
    KIND_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPAN_NAME_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    SHARE_OF_CHANGE_FIELD_NUMBER: _ClassVar[int]
    SHARE_OF_BYTES_FIELD_NUMBER: _ClassVar[int]
    kind: VolumeCauseKind
    is_new: bool
    service: str
    version: str
    span_name: str
    attribute: str
    share_of_change: float
    share_of_bytes: float
    def __init__(self, kind: _Optional[_Union[VolumeCauseKind, str]] = ..., is_new: _Optional[bool] = ..., service: _Optional[str] = ..., version: _Optional[str] = ..., span_name: _Optional[str] = ..., attribute: _Optional[str] = ..., share_of_change: _Optional[float] = ..., share_of_bytes: _Optional[float] = ...) -> None: ...

class VolumeBreakdown(_message.Message):
    __slots__ = ("start", "end", "bytes", "services", "spans", "attributes")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    start: int
    end: int
    bytes: int
    services: _containers.RepeatedCompositeFieldContainer[VolumeRow]
    spans: _containers.RepeatedCompositeFieldContainer[VolumeRow]
    attributes: _containers.RepeatedCompositeFieldContainer[VolumeRow]
    def __init__(self, start: _Optional[int] = ..., end: _Optional[int] = ..., bytes: _Optional[int] = ..., services: _Optional[_Iterable[_Union[VolumeRow, _Mapping]]] = ..., spans: _Optional[_Iterable[_Union[VolumeRow, _Mapping]]] = ..., attributes: _Optional[_Iterable[_Union[VolumeRow, _Mapping]]] = ...) -> None: ...

class VolumeRow(_message.Message):
    __slots__ = ("service", "span_name", "attribute", "bytes", "share")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SPAN_NAME_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    service: str
    span_name: str
    attribute: str
    bytes: int
    share: float
    def __init__(self, service: _Optional[str] = ..., span_name: _Optional[str] = ..., attribute: _Optional[str] = ..., bytes: _Optional[int] = ..., share: _Optional[float] = ...) -> None: ...

class ListRemediesRequest(_message.Message):
    __slots__ = ("tenant", "service", "span_name", "attribute")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SPAN_NAME_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    service: str
    span_name: str
    attribute: str
    def __init__(self, tenant: _Optional[str] = ..., service: _Optional[str] = ..., span_name: _Optional[str] = ..., attribute: _Optional[str] = ...) -> None: ...

class ListRemediesResponse(_message.Message):
    __slots__ = ("remedies", "missing")
    REMEDIES_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    remedies: _containers.RepeatedCompositeFieldContainer[Remedy]
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, remedies: _Optional[_Iterable[_Union[Remedy, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class Remedy(_message.Message):
    __slots__ = ("description", "attribute_rule", "sampling_action", "applied", "saving")
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_RULE_FIELD_NUMBER: _ClassVar[int]
    SAMPLING_ACTION_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    SAVING_FIELD_NUMBER: _ClassVar[int]
    description: str
    attribute_rule: str
    sampling_action: SamplingRemedyAction
    applied: bool
    saving: RemedySaving
    def __init__(self, description: _Optional[str] = ..., attribute_rule: _Optional[str] = ..., sampling_action: _Optional[_Union[SamplingRemedyAction, str]] = ..., applied: _Optional[bool] = ..., saving: _Optional[_Union[RemedySaving, _Mapping]] = ...) -> None: ...

class RemedySaving(_message.Message):
    __slots__ = ("received_bytes", "kept_bytes", "share", "currency", "amount", "zero_reason")
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEPT_BYTES_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    ZERO_REASON_FIELD_NUMBER: _ClassVar[int]
    received_bytes: int
    kept_bytes: int
    share: float
    currency: str
    amount: int
    zero_reason: str
    def __init__(self, received_bytes: _Optional[int] = ..., kept_bytes: _Optional[int] = ..., share: _Optional[float] = ..., currency: _Optional[str] = ..., amount: _Optional[int] = ..., zero_reason: _Optional[str] = ...) -> None: ...

class ApplySamplingRemedyRequest(_message.Message):
    __slots__ = ("change", "tenant", "service", "span_name", "action")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SPAN_NAME_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    service: str
    span_name: str
    action: SamplingRemedyAction
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., service: _Optional[str] = ..., span_name: _Optional[str] = ..., action: _Optional[_Union[SamplingRemedyAction, str]] = ...) -> None: ...

class ApplySamplingRemedyResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...
