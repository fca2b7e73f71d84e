from takt.control.log.v1 import billing_unit_pb2 as _billing_unit_pb2
from takt.control.log.v1 import level_pb2 as _level_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EntryCause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ENTRY_CAUSE_UNSPECIFIED: _ClassVar[EntryCause]
    ENTRY_CAUSE_CREDIT_GRANTED: _ClassVar[EntryCause]
    ENTRY_CAUSE_CREDIT_VOIDED: _ClassVar[EntryCause]
    ENTRY_CAUSE_CREDIT_EXPIRED: _ClassVar[EntryCause]
    ENTRY_CAUSE_COMMITMENT_MADE: _ClassVar[EntryCause]
    ENTRY_CAUSE_COMMITMENT_LAPSED: _ClassVar[EntryCause]
    ENTRY_CAUSE_INVOICE_FINALISED: _ClassVar[EntryCause]
    ENTRY_CAUSE_INVOICE_VOIDED: _ClassVar[EntryCause]
    ENTRY_CAUSE_INVOICE_PAID: _ClassVar[EntryCause]
    ENTRY_CAUSE_INVOICE_WRITTEN_OFF: _ClassVar[EntryCause]
    ENTRY_CAUSE_ADJUSTED: _ClassVar[EntryCause]
    ENTRY_CAUSE_REVERSED: _ClassVar[EntryCause]

class LedgerAccount(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LEDGER_ACCOUNT_UNSPECIFIED: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_RECEIVABLE: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_REVENUE: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_CREDITS: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_COMMITMENTS: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_TAX: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_WRITE_OFF: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_CASH: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_PROMOTIONS: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_BREAKAGE: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_ADJUSTMENTS: _ClassVar[LedgerAccount]
    LEDGER_ACCOUNT_MINIMUM: _ClassVar[LedgerAccount]

class PriceScheme(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PRICE_SCHEME_UNSPECIFIED: _ClassVar[PriceScheme]
    PRICE_SCHEME_GRADUATED: _ClassVar[PriceScheme]
    PRICE_SCHEME_VOLUME: _ClassVar[PriceScheme]

class CreditStanding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CREDIT_STANDING_UNSPECIFIED: _ClassVar[CreditStanding]
    CREDIT_STANDING_ACTIVE: _ClassVar[CreditStanding]
    CREDIT_STANDING_VOIDED: _ClassVar[CreditStanding]
    CREDIT_STANDING_EXPIRED: _ClassVar[CreditStanding]

class InvoiceStanding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INVOICE_STANDING_UNSPECIFIED: _ClassVar[InvoiceStanding]
    INVOICE_STANDING_DRAFT: _ClassVar[InvoiceStanding]
    INVOICE_STANDING_FINAL: _ClassVar[InvoiceStanding]
    INVOICE_STANDING_PAID: _ClassVar[InvoiceStanding]
    INVOICE_STANDING_VOID: _ClassVar[InvoiceStanding]
    INVOICE_STANDING_WRITTEN_OFF: _ClassVar[InvoiceStanding]
ENTRY_CAUSE_UNSPECIFIED: EntryCause
ENTRY_CAUSE_CREDIT_GRANTED: EntryCause
ENTRY_CAUSE_CREDIT_VOIDED: EntryCause
ENTRY_CAUSE_CREDIT_EXPIRED: EntryCause
ENTRY_CAUSE_COMMITMENT_MADE: EntryCause
ENTRY_CAUSE_COMMITMENT_LAPSED: EntryCause
ENTRY_CAUSE_INVOICE_FINALISED: EntryCause
ENTRY_CAUSE_INVOICE_VOIDED: EntryCause
ENTRY_CAUSE_INVOICE_PAID: EntryCause
ENTRY_CAUSE_INVOICE_WRITTEN_OFF: EntryCause
ENTRY_CAUSE_ADJUSTED: EntryCause
ENTRY_CAUSE_REVERSED: EntryCause
LEDGER_ACCOUNT_UNSPECIFIED: LedgerAccount
LEDGER_ACCOUNT_RECEIVABLE: LedgerAccount
LEDGER_ACCOUNT_REVENUE: LedgerAccount
LEDGER_ACCOUNT_CREDITS: LedgerAccount
LEDGER_ACCOUNT_COMMITMENTS: LedgerAccount
LEDGER_ACCOUNT_TAX: LedgerAccount
LEDGER_ACCOUNT_WRITE_OFF: LedgerAccount
LEDGER_ACCOUNT_CASH: LedgerAccount
LEDGER_ACCOUNT_PROMOTIONS: LedgerAccount
LEDGER_ACCOUNT_BREAKAGE: LedgerAccount
LEDGER_ACCOUNT_ADJUSTMENTS: LedgerAccount
LEDGER_ACCOUNT_MINIMUM: LedgerAccount
PRICE_SCHEME_UNSPECIFIED: PriceScheme
PRICE_SCHEME_GRADUATED: PriceScheme
PRICE_SCHEME_VOLUME: PriceScheme
CREDIT_STANDING_UNSPECIFIED: CreditStanding
CREDIT_STANDING_ACTIVE: CreditStanding
CREDIT_STANDING_VOIDED: CreditStanding
CREDIT_STANDING_EXPIRED: CreditStanding
INVOICE_STANDING_UNSPECIFIED: InvoiceStanding
INVOICE_STANDING_DRAFT: InvoiceStanding
INVOICE_STANDING_FINAL: InvoiceStanding
INVOICE_STANDING_PAID: InvoiceStanding
INVOICE_STANDING_VOID: InvoiceStanding
INVOICE_STANDING_WRITTEN_OFF: InvoiceStanding

class LedgerEvent(_message.Message):
    __slots__ = ("posted", "source_retired", "period_closed", "prices_put", "card_deleted", "terms_set", "credit_granted", "credit_voided", "credit_expired", "credit_forgotten", "commitment_made", "commitment_lapsed", "invoice_drafted", "invoice_discarded", "invoice_finalised", "invoice_paid", "invoice_written_off", "invoice_voided", "commitment_voided", "prices_deleted", "terms_deleted")
    POSTED_FIELD_NUMBER: _ClassVar[int]
    SOURCE_RETIRED_FIELD_NUMBER: _ClassVar[int]
    PERIOD_CLOSED_FIELD_NUMBER: _ClassVar[int]
    PRICES_PUT_FIELD_NUMBER: _ClassVar[int]
    CARD_DELETED_FIELD_NUMBER: _ClassVar[int]
    TERMS_SET_FIELD_NUMBER: _ClassVar[int]
    CREDIT_GRANTED_FIELD_NUMBER: _ClassVar[int]
    CREDIT_VOIDED_FIELD_NUMBER: _ClassVar[int]
    CREDIT_EXPIRED_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_MADE_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_LAPSED_FIELD_NUMBER: _ClassVar[int]
    INVOICE_DRAFTED_FIELD_NUMBER: _ClassVar[int]
    INVOICE_DISCARDED_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FINALISED_FIELD_NUMBER: _ClassVar[int]
    INVOICE_PAID_FIELD_NUMBER: _ClassVar[int]
    INVOICE_WRITTEN_OFF_FIELD_NUMBER: _ClassVar[int]
    INVOICE_VOIDED_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_VOIDED_FIELD_NUMBER: _ClassVar[int]
    PRICES_DELETED_FIELD_NUMBER: _ClassVar[int]
    TERMS_DELETED_FIELD_NUMBER: _ClassVar[int]
    posted: Posted
    source_retired: SourceRetired
    period_closed: PeriodClosed
    prices_put: PricesPut
    card_deleted: CardDeleted
    terms_set: TermsSet
    credit_granted: CreditGranted
    credit_voided: CreditVoided
    credit_expired: CreditExpired
    credit_forgotten: CreditForgotten
    commitment_made: CommitmentMade
    commitment_lapsed: CommitmentLapsed
    invoice_drafted: InvoiceDrafted
    invoice_discarded: InvoiceDiscarded
    invoice_finalised: InvoiceFinalised
    invoice_paid: InvoicePaid
    invoice_written_off: InvoiceWrittenOff
    invoice_voided: InvoiceVoided
    commitment_voided: CommitmentVoided
    prices_deleted: PricesDeleted
    terms_deleted: TermsDeleted
    def __init__(self, posted: _Optional[_Union[Posted, _Mapping]] = ..., source_retired: _Optional[_Union[SourceRetired, _Mapping]] = ..., period_closed: _Optional[_Union[PeriodClosed, _Mapping]] = ..., prices_put: _Optional[_Union[PricesPut, _Mapping]] = ..., card_deleted: _Optional[_Union[CardDeleted, _Mapping]] = ..., terms_set: _Optional[_Union[TermsSet, _Mapping]] = ..., credit_granted: _Optional[_Union[CreditGranted, _Mapping]] = ..., credit_voided: _Optional[_Union[CreditVoided, _Mapping]] = ..., credit_expired: _Optional[_Union[CreditExpired, _Mapping]] = ..., credit_forgotten: _Optional[_Union[CreditForgotten, _Mapping]] = ..., commitment_made: _Optional[_Union[CommitmentMade, _Mapping]] = ..., commitment_lapsed: _Optional[_Union[CommitmentLapsed, _Mapping]] = ..., invoice_drafted: _Optional[_Union[InvoiceDrafted, _Mapping]] = ..., invoice_discarded: _Optional[_Union[InvoiceDiscarded, _Mapping]] = ..., invoice_finalised: _Optional[_Union[InvoiceFinalised, _Mapping]] = ..., invoice_paid: _Optional[_Union[InvoicePaid, _Mapping]] = ..., invoice_written_off: _Optional[_Union[InvoiceWrittenOff, _Mapping]] = ..., invoice_voided: _Optional[_Union[InvoiceVoided, _Mapping]] = ..., commitment_voided: _Optional[_Union[CommitmentVoided, _Mapping]] = ..., prices_deleted: _Optional[_Union[PricesDeleted, _Mapping]] = ..., terms_deleted: _Optional[_Union[TermsDeleted, _Mapping]] = ...) -> None: ...

class Posted(_message.Message):
    __slots__ = ("tenant", "posting")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POSTING_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    posting: Posting
    def __init__(self, tenant: _Optional[str] = ..., posting: _Optional[_Union[Posting, _Mapping]] = ...) -> None: ...

class Posting(_message.Message):
    __slots__ = ("number", "at", "previous", "hash", "usage", "entry")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    number: int
    at: int
    previous: bytes
    hash: bytes
    usage: PostedUsage
    entry: PostedEntry
    def __init__(self, number: _Optional[int] = ..., at: _Optional[int] = ..., previous: _Optional[bytes] = ..., hash: _Optional[bytes] = ..., usage: _Optional[_Union[PostedUsage, _Mapping]] = ..., entry: _Optional[_Union[PostedEntry, _Mapping]] = ...) -> None: ...

class PostedUsage(_message.Message):
    __slots__ = ("source", "epoch", "period", "late_for", "lines", "time")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    LATE_FOR_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    source: str
    epoch: int
    period: int
    late_for: int
    lines: _containers.RepeatedCompositeFieldContainer[UsageLine]
    time: UsageTime
    def __init__(self, source: _Optional[str] = ..., epoch: _Optional[int] = ..., period: _Optional[int] = ..., late_for: _Optional[int] = ..., lines: _Optional[_Iterable[_Union[UsageLine, _Mapping]]] = ..., time: _Optional[_Union[UsageTime, _Mapping]] = ...) -> None: ...

class UsageTime(_message.Message):
    __slots__ = ("start", "end")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    start: int
    end: int
    def __init__(self, start: _Optional[int] = ..., end: _Optional[int] = ...) -> None: ...

class UsageLine(_message.Message):
    __slots__ = ("dimension", "to", "quantity", "labels")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    dimension: str
    to: int
    quantity: int
    labels: _containers.ScalarMap[str, str]
    def __init__(self, dimension: _Optional[str] = ..., to: _Optional[int] = ..., quantity: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., **kwargs) -> None: ...

class PostedEntry(_message.Message):
    __slots__ = ("cause", "about", "reversed", "memo", "lines")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    ABOUT_FIELD_NUMBER: _ClassVar[int]
    REVERSED_FIELD_NUMBER: _ClassVar[int]
    MEMO_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    cause: EntryCause
    about: bytes
    reversed: int
    memo: str
    lines: _containers.RepeatedCompositeFieldContainer[EntryLine]
    def __init__(self, cause: _Optional[_Union[EntryCause, str]] = ..., about: _Optional[bytes] = ..., reversed: _Optional[int] = ..., memo: _Optional[str] = ..., lines: _Optional[_Iterable[_Union[EntryLine, _Mapping]]] = ...) -> None: ...

class EntryLine(_message.Message):
    __slots__ = ("account", "sku", "currency", "amount")
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    SKU_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    account: LedgerAccount
    sku: str
    currency: str
    amount: int
    def __init__(self, account: _Optional[_Union[LedgerAccount, str]] = ..., sku: _Optional[str] = ..., currency: _Optional[str] = ..., amount: _Optional[int] = ...) -> None: ...

class SourceRetired(_message.Message):
    __slots__ = ("source", "epoch")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    source: str
    epoch: int
    def __init__(self, source: _Optional[str] = ..., epoch: _Optional[int] = ...) -> None: ...

class PeriodClosed(_message.Message):
    __slots__ = ("tenant", "period")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    period: int
    def __init__(self, tenant: _Optional[str] = ..., period: _Optional[int] = ...) -> None: ...

class PricesPut(_message.Message):
    __slots__ = ("card", "currency", "list")
    CARD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    card: str
    currency: str
    list: PriceList
    def __init__(self, card: _Optional[str] = ..., currency: _Optional[str] = ..., list: _Optional[_Union[PriceList, _Mapping]] = ..., **kwargs) -> None: ...

class PriceList(_message.Message):
    __slots__ = ("prices", "minimum", "issuer", "payment_days")
    class PricesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: Price
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[Price, _Mapping]] = ...) -> None: ...
    PRICES_FIELD_NUMBER: _ClassVar[int]
    MINIMUM_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    PAYMENT_DAYS_FIELD_NUMBER: _ClassVar[int]
    prices: _containers.MessageMap[str, Price]
    minimum: int
    issuer: str
    payment_days: int
    def __init__(self, prices: _Optional[_Mapping[str, Price]] = ..., minimum: _Optional[int] = ..., issuer: _Optional[str] = ..., payment_days: _Optional[int] = ...) -> None: ...

class Price(_message.Message):
    __slots__ = ("dimension", "unit", "included", "scheme", "tiers")
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    INCLUDED_FIELD_NUMBER: _ClassVar[int]
    SCHEME_FIELD_NUMBER: _ClassVar[int]
    TIERS_FIELD_NUMBER: _ClassVar[int]
    dimension: str
    unit: int
    included: int
    scheme: PriceScheme
    tiers: _containers.RepeatedCompositeFieldContainer[PriceTier]
    def __init__(self, dimension: _Optional[str] = ..., unit: _Optional[int] = ..., included: _Optional[int] = ..., scheme: _Optional[_Union[PriceScheme, str]] = ..., tiers: _Optional[_Iterable[_Union[PriceTier, _Mapping]]] = ...) -> None: ...

class PriceTier(_message.Message):
    __slots__ = ("up_to", "unit_price")
    UP_TO_FIELD_NUMBER: _ClassVar[int]
    UNIT_PRICE_FIELD_NUMBER: _ClassVar[int]
    up_to: int
    unit_price: int
    def __init__(self, up_to: _Optional[int] = ..., unit_price: _Optional[int] = ...) -> None: ...

class PricesDeleted(_message.Message):
    __slots__ = ("card",)
    CARD_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    card: str
    def __init__(self, card: _Optional[str] = ..., **kwargs) -> None: ...

class TermsDeleted(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ..., **kwargs) -> None: ...

class CardDeleted(_message.Message):
    __slots__ = ("card",)
    CARD_FIELD_NUMBER: _ClassVar[int]
    card: str
    def __init__(self, card: _Optional[str] = ...) -> None: ...

class TermsSet(_message.Message):
    __slots__ = ("tenant", "terms")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    terms: Terms
    def __init__(self, tenant: _Optional[str] = ..., terms: _Optional[_Union[Terms, _Mapping]] = ..., **kwargs) -> None: ...

class Terms(_message.Message):
    __slots__ = ("card", "overrides", "minimum", "tax_ppm", "since", "until", "recipient", "cost_centre", "payment_days")
    class OverridesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: Price
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[Price, _Mapping]] = ...) -> None: ...
    CARD_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    MINIMUM_FIELD_NUMBER: _ClassVar[int]
    TAX_PPM_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    RECIPIENT_FIELD_NUMBER: _ClassVar[int]
    COST_CENTRE_FIELD_NUMBER: _ClassVar[int]
    PAYMENT_DAYS_FIELD_NUMBER: _ClassVar[int]
    card: str
    overrides: _containers.MessageMap[str, Price]
    minimum: int
    tax_ppm: int
    since: int
    until: int
    recipient: str
    cost_centre: str
    payment_days: int
    def __init__(self, card: _Optional[str] = ..., overrides: _Optional[_Mapping[str, Price]] = ..., minimum: _Optional[int] = ..., tax_ppm: _Optional[int] = ..., since: _Optional[int] = ..., until: _Optional[int] = ..., recipient: _Optional[str] = ..., cost_centre: _Optional[str] = ..., payment_days: _Optional[int] = ...) -> None: ...

class CreditGranted(_message.Message):
    __slots__ = ("tenant", "credit", "grant")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    credit: bytes
    grant: CreditGrant
    def __init__(self, tenant: _Optional[str] = ..., credit: _Optional[bytes] = ..., grant: _Optional[_Union[CreditGrant, _Mapping]] = ...) -> None: ...

class CreditGrant(_message.Message):
    __slots__ = ("currency", "amount", "priority", "expires", "scope", "prepaid", "reason")
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    PREPAID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    currency: str
    amount: int
    priority: int
    expires: int
    scope: _containers.RepeatedScalarFieldContainer[str]
    prepaid: bool
    reason: str
    def __init__(self, currency: _Optional[str] = ..., amount: _Optional[int] = ..., priority: _Optional[int] = ..., expires: _Optional[int] = ..., scope: _Optional[_Iterable[str]] = ..., prepaid: _Optional[bool] = ..., reason: _Optional[str] = ...) -> None: ...

class CreditVoided(_message.Message):
    __slots__ = ("tenant", "credit", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    credit: bytes
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., credit: _Optional[bytes] = ..., reason: _Optional[str] = ...) -> None: ...

class CreditExpired(_message.Message):
    __slots__ = ("tenant", "credit")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    credit: bytes
    def __init__(self, tenant: _Optional[str] = ..., credit: _Optional[bytes] = ...) -> None: ...

class CreditForgotten(_message.Message):
    __slots__ = ("tenant", "credit")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    credit: bytes
    def __init__(self, tenant: _Optional[str] = ..., credit: _Optional[bytes] = ...) -> None: ...

class CommitmentMade(_message.Message):
    __slots__ = ("tenant", "commitment", "promise", "unbilled")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    PROMISE_FIELD_NUMBER: _ClassVar[int]
    UNBILLED_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    commitment: bytes
    promise: CommitmentPromise
    unbilled: bool
    def __init__(self, tenant: _Optional[str] = ..., commitment: _Optional[bytes] = ..., promise: _Optional[_Union[CommitmentPromise, _Mapping]] = ..., unbilled: _Optional[bool] = ...) -> None: ...

class CommitmentPromise(_message.Message):
    __slots__ = ("currency", "amount", "through", "reason")
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    THROUGH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    currency: str
    amount: int
    through: int
    reason: str
    def __init__(self, currency: _Optional[str] = ..., amount: _Optional[int] = ..., through: _Optional[int] = ..., reason: _Optional[str] = ..., **kwargs) -> None: ...

class CommitmentLapsed(_message.Message):
    __slots__ = ("tenant", "commitment")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    commitment: bytes
    def __init__(self, tenant: _Optional[str] = ..., commitment: _Optional[bytes] = ...) -> None: ...

class CommitmentVoided(_message.Message):
    __slots__ = ("tenant", "commitment", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    commitment: bytes
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., commitment: _Optional[bytes] = ..., reason: _Optional[str] = ...) -> None: ...

class InvoiceDrafted(_message.Message):
    __slots__ = ("tenant", "invoice", "bill")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    BILL_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    bill: Bill
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ..., bill: _Optional[_Union[Bill, _Mapping]] = ...) -> None: ...

class Bill(_message.Message):
    __slots__ = ("period", "currency", "card", "list", "lines", "total", "issuer", "recipient", "cost_centre", "payment_days")
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    RECIPIENT_FIELD_NUMBER: _ClassVar[int]
    COST_CENTRE_FIELD_NUMBER: _ClassVar[int]
    PAYMENT_DAYS_FIELD_NUMBER: _ClassVar[int]
    period: int
    currency: str
    card: str
    list: int
    lines: _containers.RepeatedCompositeFieldContainer[BillLine]
    total: int
    issuer: str
    recipient: str
    cost_centre: str
    payment_days: int
    def __init__(self, period: _Optional[int] = ..., currency: _Optional[str] = ..., card: _Optional[str] = ..., list: _Optional[int] = ..., lines: _Optional[_Iterable[_Union[BillLine, _Mapping]]] = ..., total: _Optional[int] = ..., issuer: _Optional[str] = ..., recipient: _Optional[str] = ..., cost_centre: _Optional[str] = ..., payment_days: _Optional[int] = ...) -> None: ...

class BillLine(_message.Message):
    __slots__ = ("usage", "minimum", "credit", "commitment", "tax", "purchase")
    USAGE_FIELD_NUMBER: _ClassVar[int]
    MINIMUM_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    TAX_FIELD_NUMBER: _ClassVar[int]
    PURCHASE_FIELD_NUMBER: _ClassVar[int]
    usage: BilledUsage
    minimum: BilledMinimum
    credit: BilledCredit
    commitment: BilledCommitment
    tax: BilledTax
    purchase: BilledPurchase
    def __init__(self, usage: _Optional[_Union[BilledUsage, _Mapping]] = ..., minimum: _Optional[_Union[BilledMinimum, _Mapping]] = ..., credit: _Optional[_Union[BilledCredit, _Mapping]] = ..., commitment: _Optional[_Union[BilledCommitment, _Mapping]] = ..., tax: _Optional[_Union[BilledTax, _Mapping]] = ..., purchase: _Optional[_Union[BilledPurchase, _Mapping]] = ...) -> None: ...

class BilledUsage(_message.Message):
    __slots__ = ("sku", "dimension", "unit", "tier", "quantity", "unit_price", "amount")
    SKU_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    TIER_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    UNIT_PRICE_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    sku: str
    dimension: str
    unit: int
    tier: int
    quantity: int
    unit_price: int
    amount: int
    def __init__(self, sku: _Optional[str] = ..., dimension: _Optional[str] = ..., unit: _Optional[int] = ..., tier: _Optional[int] = ..., quantity: _Optional[int] = ..., unit_price: _Optional[int] = ..., amount: _Optional[int] = ..., **kwargs) -> None: ...

class BilledMinimum(_message.Message):
    __slots__ = ("amount",)
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    amount: int
    def __init__(self, amount: _Optional[int] = ...) -> None: ...

class BilledPurchase(_message.Message):
    __slots__ = ("commitment", "amount")
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    commitment: bytes
    amount: int
    def __init__(self, commitment: _Optional[bytes] = ..., amount: _Optional[int] = ...) -> None: ...

class BilledCredit(_message.Message):
    __slots__ = ("credit", "amount")
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    credit: bytes
    amount: int
    def __init__(self, credit: _Optional[bytes] = ..., amount: _Optional[int] = ...) -> None: ...

class BilledCommitment(_message.Message):
    __slots__ = ("commitment", "amount")
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    commitment: bytes
    amount: int
    def __init__(self, commitment: _Optional[bytes] = ..., amount: _Optional[int] = ...) -> None: ...

class BilledTax(_message.Message):
    __slots__ = ("ppm", "base", "amount")
    PPM_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    ppm: int
    base: int
    amount: int
    def __init__(self, ppm: _Optional[int] = ..., base: _Optional[int] = ..., amount: _Optional[int] = ...) -> None: ...

class InvoiceDiscarded(_message.Message):
    __slots__ = ("tenant", "invoice")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ...) -> None: ...

class InvoiceFinalised(_message.Message):
    __slots__ = ("tenant", "invoice", "number")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    number: int
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ..., number: _Optional[int] = ...) -> None: ...

class InvoicePaid(_message.Message):
    __slots__ = ("tenant", "invoice", "reference")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    reference: str
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ..., reference: _Optional[str] = ...) -> None: ...

class InvoiceWrittenOff(_message.Message):
    __slots__ = ("tenant", "invoice", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ..., reason: _Optional[str] = ...) -> None: ...

class InvoiceVoided(_message.Message):
    __slots__ = ("tenant", "invoice", "reason")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: bytes
    reason: str
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[bytes] = ..., reason: _Optional[str] = ...) -> None: ...

class Ledger(_message.Message):
    __slots__ = ("books", "cards", "retired", "last_invoice", "closed_through")
    BOOKS_FIELD_NUMBER: _ClassVar[int]
    CARDS_FIELD_NUMBER: _ClassVar[int]
    RETIRED_FIELD_NUMBER: _ClassVar[int]
    LAST_INVOICE_FIELD_NUMBER: _ClassVar[int]
    CLOSED_THROUGH_FIELD_NUMBER: _ClassVar[int]
    books: _containers.RepeatedCompositeFieldContainer[Book]
    cards: _containers.RepeatedCompositeFieldContainer[RateCard]
    retired: _containers.RepeatedCompositeFieldContainer[SourceRetired]
    last_invoice: int
    closed_through: int
    def __init__(self, books: _Optional[_Iterable[_Union[Book, _Mapping]]] = ..., cards: _Optional[_Iterable[_Union[RateCard, _Mapping]]] = ..., retired: _Optional[_Iterable[_Union[SourceRetired, _Mapping]]] = ..., last_invoice: _Optional[int] = ..., closed_through: _Optional[int] = ...) -> None: ...

class RateCard(_message.Message):
    __slots__ = ("card", "currency", "lists", "version")
    CARD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    LISTS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    card: str
    currency: str
    lists: _containers.RepeatedCompositeFieldContainer[DatedPriceList]
    version: int
    def __init__(self, card: _Optional[str] = ..., currency: _Optional[str] = ..., lists: _Optional[_Iterable[_Union[DatedPriceList, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class DatedPriceList(_message.Message):
    __slots__ = ("list",)
    FROM_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    list: PriceList
    def __init__(self, list: _Optional[_Union[PriceList, _Mapping]] = ..., **kwargs) -> None: ...

class Book(_message.Message):
    __slots__ = ("tenant", "head_number", "head_hash", "balances", "usage", "marks", "closed_through", "forgotten_through", "terms", "credits", "commitments", "invoices", "entries", "reversed", "version", "attributed", "repriced", "timelines")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    HEAD_NUMBER_FIELD_NUMBER: _ClassVar[int]
    HEAD_HASH_FIELD_NUMBER: _ClassVar[int]
    BALANCES_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    CLOSED_THROUGH_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_THROUGH_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    CREDITS_FIELD_NUMBER: _ClassVar[int]
    COMMITMENTS_FIELD_NUMBER: _ClassVar[int]
    INVOICES_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    REVERSED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTED_FIELD_NUMBER: _ClassVar[int]
    REPRICED_FIELD_NUMBER: _ClassVar[int]
    TIMELINES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    head_number: int
    head_hash: bytes
    balances: _containers.RepeatedCompositeFieldContainer[EntryLine]
    usage: _containers.RepeatedCompositeFieldContainer[PeriodUsage]
    marks: _containers.RepeatedCompositeFieldContainer[UsageMark]
    closed_through: int
    forgotten_through: int
    terms: _containers.RepeatedCompositeFieldContainer[DatedTerms]
    credits: _containers.RepeatedCompositeFieldContainer[Credit]
    commitments: _containers.RepeatedCompositeFieldContainer[Commitment]
    invoices: _containers.RepeatedCompositeFieldContainer[Invoice]
    entries: _containers.RepeatedCompositeFieldContainer[Posting]
    reversed: _containers.RepeatedCompositeFieldContainer[ReversedEntry]
    version: int
    attributed: _containers.RepeatedCompositeFieldContainer[AttributedUsage]
    repriced: _containers.RepeatedCompositeFieldContainer[RepricedUsage]
    timelines: _containers.RepeatedCompositeFieldContainer[UsageTimeline]
    def __init__(self, tenant: _Optional[str] = ..., head_number: _Optional[int] = ..., head_hash: _Optional[bytes] = ..., balances: _Optional[_Iterable[_Union[EntryLine, _Mapping]]] = ..., usage: _Optional[_Iterable[_Union[PeriodUsage, _Mapping]]] = ..., marks: _Optional[_Iterable[_Union[UsageMark, _Mapping]]] = ..., closed_through: _Optional[int] = ..., forgotten_through: _Optional[int] = ..., terms: _Optional[_Iterable[_Union[DatedTerms, _Mapping]]] = ..., credits: _Optional[_Iterable[_Union[Credit, _Mapping]]] = ..., commitments: _Optional[_Iterable[_Union[Commitment, _Mapping]]] = ..., invoices: _Optional[_Iterable[_Union[Invoice, _Mapping]]] = ..., entries: _Optional[_Iterable[_Union[Posting, _Mapping]]] = ..., reversed: _Optional[_Iterable[_Union[ReversedEntry, _Mapping]]] = ..., version: _Optional[int] = ..., attributed: _Optional[_Iterable[_Union[AttributedUsage, _Mapping]]] = ..., repriced: _Optional[_Iterable[_Union[RepricedUsage, _Mapping]]] = ..., timelines: _Optional[_Iterable[_Union[UsageTimeline, _Mapping]]] = ...) -> None: ...

class UsageTimeline(_message.Message):
    __slots__ = ("period", "dimension", "slices")
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    SLICES_FIELD_NUMBER: _ClassVar[int]
    period: int
    dimension: str
    slices: _containers.RepeatedCompositeFieldContainer[UsageSlice]
    def __init__(self, period: _Optional[int] = ..., dimension: _Optional[str] = ..., slices: _Optional[_Iterable[_Union[UsageSlice, _Mapping]]] = ...) -> None: ...

class UsageSlice(_message.Message):
    __slots__ = ("start", "end", "quantity")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    start: int
    end: int
    quantity: int
    def __init__(self, start: _Optional[int] = ..., end: _Optional[int] = ..., quantity: _Optional[int] = ...) -> None: ...

class RepricedUsage(_message.Message):
    __slots__ = ("since", "dimension", "quantity")
    SINCE_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    since: int
    dimension: str
    quantity: int
    def __init__(self, since: _Optional[int] = ..., dimension: _Optional[str] = ..., quantity: _Optional[int] = ...) -> None: ...

class AttributedUsage(_message.Message):
    __slots__ = ("period", "dimension", "labels", "quantity")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    period: int
    dimension: str
    labels: _containers.ScalarMap[str, str]
    quantity: int
    def __init__(self, period: _Optional[int] = ..., dimension: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., quantity: _Optional[int] = ...) -> None: ...

class PeriodUsage(_message.Message):
    __slots__ = ("period", "quantities")
    class QuantitiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    QUANTITIES_FIELD_NUMBER: _ClassVar[int]
    period: int
    quantities: _containers.ScalarMap[str, int]
    def __init__(self, period: _Optional[int] = ..., quantities: _Optional[_Mapping[str, int]] = ...) -> None: ...

class UsageMark(_message.Message):
    __slots__ = ("source", "dimension", "epoch", "to", "quantity")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    source: str
    dimension: str
    epoch: int
    to: int
    quantity: int
    def __init__(self, source: _Optional[str] = ..., dimension: _Optional[str] = ..., epoch: _Optional[int] = ..., to: _Optional[int] = ..., quantity: _Optional[int] = ..., **kwargs) -> None: ...

class DatedTerms(_message.Message):
    __slots__ = ("terms",)
    FROM_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    terms: Terms
    def __init__(self, terms: _Optional[_Union[Terms, _Mapping]] = ..., **kwargs) -> None: ...

class Credit(_message.Message):
    __slots__ = ("credit", "grant", "remaining", "granted_at", "standing", "version")
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    GRANTED_AT_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    credit: bytes
    grant: CreditGrant
    remaining: int
    granted_at: int
    standing: CreditStanding
    version: int
    def __init__(self, credit: _Optional[bytes] = ..., grant: _Optional[_Union[CreditGrant, _Mapping]] = ..., remaining: _Optional[int] = ..., granted_at: _Optional[int] = ..., standing: _Optional[_Union[CreditStanding, str]] = ..., version: _Optional[int] = ...) -> None: ...

class Commitment(_message.Message):
    __slots__ = ("commitment", "promise", "remaining", "version", "unbilled")
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    PROMISE_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    UNBILLED_FIELD_NUMBER: _ClassVar[int]
    commitment: bytes
    promise: CommitmentPromise
    remaining: int
    version: int
    unbilled: bool
    def __init__(self, commitment: _Optional[bytes] = ..., promise: _Optional[_Union[CommitmentPromise, _Mapping]] = ..., remaining: _Optional[int] = ..., version: _Optional[int] = ..., unbilled: _Optional[bool] = ...) -> None: ...

class Invoice(_message.Message):
    __slots__ = ("invoice", "bill", "standing", "number", "drafted_at", "finalised_at", "settled_at", "reference", "version")
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    BILL_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    DRAFTED_AT_FIELD_NUMBER: _ClassVar[int]
    FINALISED_AT_FIELD_NUMBER: _ClassVar[int]
    SETTLED_AT_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    invoice: bytes
    bill: Bill
    standing: InvoiceStanding
    number: int
    drafted_at: int
    finalised_at: int
    settled_at: int
    reference: str
    version: int
    def __init__(self, invoice: _Optional[bytes] = ..., bill: _Optional[_Union[Bill, _Mapping]] = ..., standing: _Optional[_Union[InvoiceStanding, str]] = ..., number: _Optional[int] = ..., drafted_at: _Optional[int] = ..., finalised_at: _Optional[int] = ..., settled_at: _Optional[int] = ..., reference: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class ReversedEntry(_message.Message):
    __slots__ = ("number", "by")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    number: int
    by: int
    def __init__(self, number: _Optional[int] = ..., by: _Optional[int] = ...) -> None: ...
