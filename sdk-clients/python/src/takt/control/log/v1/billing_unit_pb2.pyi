from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from typing import ClassVar as _ClassVar

DESCRIPTOR: _descriptor.FileDescriptor

class BillingUnit(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BILLING_UNIT_UNSPECIFIED: _ClassVar[BillingUnit]
    BILLING_UNIT_AMOUNT: _ClassVar[BillingUnit]
    BILLING_UNIT_PRICE: _ClassVar[BillingUnit]
    BILLING_UNIT_TAX_RATE: _ClassVar[BillingUnit]
    BILLING_UNIT_AMOUNT_OR_BYTES: _ClassVar[BillingUnit]
BILLING_UNIT_UNSPECIFIED: BillingUnit
BILLING_UNIT_AMOUNT: BillingUnit
BILLING_UNIT_PRICE: BillingUnit
BILLING_UNIT_TAX_RATE: BillingUnit
BILLING_UNIT_AMOUNT_OR_BYTES: BillingUnit
BILLING_UNIT_FIELD_NUMBER: _ClassVar[int]
billing_unit: _descriptor.FieldDescriptor
