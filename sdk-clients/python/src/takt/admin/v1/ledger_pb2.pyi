from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import billing_unit_pb2 as _billing_unit_pb2
from takt.control.log.v1 import ledger_pb2 as _ledger_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class InvoiceLineKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INVOICE_LINE_KIND_UNSPECIFIED: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_USAGE: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_MINIMUM: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_CREDIT: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_COMMITMENT: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_TAX: _ClassVar[InvoiceLineKind]
    INVOICE_LINE_KIND_PURCHASE: _ClassVar[InvoiceLineKind]
INVOICE_LINE_KIND_UNSPECIFIED: InvoiceLineKind
INVOICE_LINE_KIND_USAGE: InvoiceLineKind
INVOICE_LINE_KIND_MINIMUM: InvoiceLineKind
INVOICE_LINE_KIND_CREDIT: InvoiceLineKind
INVOICE_LINE_KIND_COMMITMENT: InvoiceLineKind
INVOICE_LINE_KIND_TAX: InvoiceLineKind
INVOICE_LINE_KIND_PURCHASE: InvoiceLineKind

class Account(_message.Message):
    __slots__ = ("tenant", "postings", "hash", "balances", "closed_through", "terms", "version")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    POSTINGS_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    BALANCES_FIELD_NUMBER: _ClassVar[int]
    CLOSED_THROUGH_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    postings: int
    hash: str
    balances: _containers.RepeatedCompositeFieldContainer[_ledger_pb2.EntryLine]
    closed_through: str
    terms: _containers.RepeatedCompositeFieldContainer[DatedTerms]
    version: int
    def __init__(self, tenant: _Optional[str] = ..., postings: _Optional[int] = ..., hash: _Optional[str] = ..., balances: _Optional[_Iterable[_Union[_ledger_pb2.EntryLine, _Mapping]]] = ..., closed_through: _Optional[str] = ..., terms: _Optional[_Iterable[_Union[DatedTerms, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class DatedTerms(_message.Message):
    __slots__ = ("terms", "currency")
    FROM_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    terms: _ledger_pb2.Terms
    currency: str
    def __init__(self, terms: _Optional[_Union[_ledger_pb2.Terms, _Mapping]] = ..., currency: _Optional[str] = ..., **kwargs) -> None: ...

class Usage(_message.Message):
    __slots__ = ("period", "closed", "quantities", "parts")
    class QuantitiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    CLOSED_FIELD_NUMBER: _ClassVar[int]
    QUANTITIES_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    period: str
    closed: bool
    quantities: _containers.ScalarMap[str, int]
    parts: _containers.RepeatedCompositeFieldContainer[UsagePart]
    def __init__(self, period: _Optional[str] = ..., closed: _Optional[bool] = ..., quantities: _Optional[_Mapping[str, int]] = ..., parts: _Optional[_Iterable[_Union[UsagePart, _Mapping]]] = ...) -> None: ...

class UsagePart(_message.Message):
    __slots__ = ("dimension", "labels", "quantity")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    dimension: str
    labels: _containers.ScalarMap[str, str]
    quantity: int
    def __init__(self, dimension: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., quantity: _Optional[int] = ...) -> None: ...

class RateCard(_message.Message):
    __slots__ = ("card", "currency", "prices", "version")
    CARD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    PRICES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    card: str
    currency: str
    prices: _containers.RepeatedCompositeFieldContainer[DatedPrices]
    version: int
    def __init__(self, card: _Optional[str] = ..., currency: _Optional[str] = ..., prices: _Optional[_Iterable[_Union[DatedPrices, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class DatedPrices(_message.Message):
    __slots__ = ("list",)
    FROM_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    list: _ledger_pb2.PriceList
    def __init__(self, list: _Optional[_Union[_ledger_pb2.PriceList, _Mapping]] = ..., **kwargs) -> None: ...

class Credit(_message.Message):
    __slots__ = ("credit", "tenant", "grant", "remaining", "granted_at", "standing", "version")
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    GRANTED_AT_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    credit: str
    tenant: str
    grant: _ledger_pb2.CreditGrant
    remaining: int
    granted_at: int
    standing: _ledger_pb2.CreditStanding
    version: int
    def __init__(self, credit: _Optional[str] = ..., tenant: _Optional[str] = ..., grant: _Optional[_Union[_ledger_pb2.CreditGrant, _Mapping]] = ..., remaining: _Optional[int] = ..., granted_at: _Optional[int] = ..., standing: _Optional[_Union[_ledger_pb2.CreditStanding, str]] = ..., version: _Optional[int] = ...) -> None: ...

class Commitment(_message.Message):
    __slots__ = ("commitment", "tenant", "currency", "amount", "remaining", "through", "reason", "version", "unbilled")
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    THROUGH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    UNBILLED_FIELD_NUMBER: _ClassVar[int]
    commitment: str
    tenant: str
    currency: str
    amount: int
    remaining: int
    through: str
    reason: str
    version: int
    unbilled: bool
    def __init__(self, commitment: _Optional[str] = ..., tenant: _Optional[str] = ..., currency: _Optional[str] = ..., amount: _Optional[int] = ..., remaining: _Optional[int] = ..., through: _Optional[str] = ..., reason: _Optional[str] = ..., version: _Optional[int] = ..., unbilled: _Optional[bool] = ..., **kwargs) -> None: ...

class Invoice(_message.Message):
    __slots__ = ("invoice", "tenant", "period", "currency", "card", "lines", "total", "standing", "number", "drafted_at", "finalised_at", "settled_at", "reference", "version", "net", "tax", "issuer", "recipient", "cost_centre", "payment_days", "due_at")
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    DRAFTED_AT_FIELD_NUMBER: _ClassVar[int]
    FINALISED_AT_FIELD_NUMBER: _ClassVar[int]
    SETTLED_AT_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NET_FIELD_NUMBER: _ClassVar[int]
    TAX_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    RECIPIENT_FIELD_NUMBER: _ClassVar[int]
    COST_CENTRE_FIELD_NUMBER: _ClassVar[int]
    PAYMENT_DAYS_FIELD_NUMBER: _ClassVar[int]
    DUE_AT_FIELD_NUMBER: _ClassVar[int]
    invoice: str
    tenant: str
    period: str
    currency: str
    card: str
    lines: _containers.RepeatedCompositeFieldContainer[InvoiceLine]
    total: int
    standing: _ledger_pb2.InvoiceStanding
    number: int
    drafted_at: int
    finalised_at: int
    settled_at: int
    reference: str
    version: int
    net: int
    tax: int
    issuer: str
    recipient: str
    cost_centre: str
    payment_days: int
    due_at: int
    def __init__(self, invoice: _Optional[str] = ..., tenant: _Optional[str] = ..., period: _Optional[str] = ..., currency: _Optional[str] = ..., card: _Optional[str] = ..., lines: _Optional[_Iterable[_Union[InvoiceLine, _Mapping]]] = ..., total: _Optional[int] = ..., standing: _Optional[_Union[_ledger_pb2.InvoiceStanding, str]] = ..., number: _Optional[int] = ..., drafted_at: _Optional[int] = ..., finalised_at: _Optional[int] = ..., settled_at: _Optional[int] = ..., reference: _Optional[str] = ..., version: _Optional[int] = ..., net: _Optional[int] = ..., tax: _Optional[int] = ..., issuer: _Optional[str] = ..., recipient: _Optional[str] = ..., cost_centre: _Optional[str] = ..., payment_days: _Optional[int] = ..., due_at: _Optional[int] = ...) -> None: ...

class InvoiceLine(_message.Message):
    __slots__ = ("kind", "name", "dimension", "tier", "quantity", "unit", "unit_price", "amount", "parts", "tax_ppm", "tax_base")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    TIER_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    UNIT_PRICE_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TAX_PPM_FIELD_NUMBER: _ClassVar[int]
    TAX_BASE_FIELD_NUMBER: _ClassVar[int]
    kind: InvoiceLineKind
    name: str
    dimension: str
    tier: int
    quantity: int
    unit: int
    unit_price: int
    amount: int
    parts: _containers.RepeatedCompositeFieldContainer[InvoicePart]
    tax_ppm: int
    tax_base: int
    def __init__(self, kind: _Optional[_Union[InvoiceLineKind, str]] = ..., name: _Optional[str] = ..., dimension: _Optional[str] = ..., tier: _Optional[int] = ..., quantity: _Optional[int] = ..., unit: _Optional[int] = ..., unit_price: _Optional[int] = ..., amount: _Optional[int] = ..., parts: _Optional[_Iterable[_Union[InvoicePart, _Mapping]]] = ..., tax_ppm: _Optional[int] = ..., tax_base: _Optional[int] = ..., **kwargs) -> None: ...

class InvoicePart(_message.Message):
    __slots__ = ("labels", "quantity", "amount")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LABELS_FIELD_NUMBER: _ClassVar[int]
    QUANTITY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.ScalarMap[str, str]
    quantity: int
    amount: int
    def __init__(self, labels: _Optional[_Mapping[str, str]] = ..., quantity: _Optional[int] = ..., amount: _Optional[int] = ...) -> None: ...

class ListAccountsRequest(_message.Message):
    __slots__ = ("page_size", "page_token")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListAccountsResponse(_message.Message):
    __slots__ = ("accounts", "next_page_token")
    ACCOUNTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    accounts: _containers.RepeatedCompositeFieldContainer[Account]
    next_page_token: str
    def __init__(self, accounts: _Optional[_Iterable[_Union[Account, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetAccountRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class GetAccountResponse(_message.Message):
    __slots__ = ("account",)
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    account: Account
    def __init__(self, account: _Optional[_Union[Account, _Mapping]] = ...) -> None: ...

class GetUsageRequest(_message.Message):
    __slots__ = ("tenant", "period")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    period: str
    def __init__(self, tenant: _Optional[str] = ..., period: _Optional[str] = ...) -> None: ...

class GetUsageResponse(_message.Message):
    __slots__ = ("usage", "budgets")
    USAGE_FIELD_NUMBER: _ClassVar[int]
    BUDGETS_FIELD_NUMBER: _ClassVar[int]
    usage: _containers.RepeatedCompositeFieldContainer[Usage]
    budgets: _containers.RepeatedCompositeFieldContainer[Budget]
    def __init__(self, usage: _Optional[_Iterable[_Union[Usage, _Mapping]]] = ..., budgets: _Optional[_Iterable[_Union[Budget, _Mapping]]] = ...) -> None: ...

class Budget(_message.Message):
    __slots__ = ("of", "budget", "used", "forecast")
    OF_FIELD_NUMBER: _ClassVar[int]
    BUDGET_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    FORECAST_FIELD_NUMBER: _ClassVar[int]
    of: str
    budget: int
    used: int
    forecast: int
    def __init__(self, of: _Optional[str] = ..., budget: _Optional[int] = ..., used: _Optional[int] = ..., forecast: _Optional[int] = ...) -> None: ...

class ListPostingsRequest(_message.Message):
    __slots__ = ("tenant", "period", "page_size", "page_token")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    period: str
    page_size: int
    page_token: str
    def __init__(self, tenant: _Optional[str] = ..., period: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListPostingsResponse(_message.Message):
    __slots__ = ("postings", "next_page_token")
    POSTINGS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    postings: _containers.RepeatedCompositeFieldContainer[_ledger_pb2.Posting]
    next_page_token: str
    def __init__(self, postings: _Optional[_Iterable[_Union[_ledger_pb2.Posting, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ClosePeriodRequest(_message.Message):
    __slots__ = ("change", "tenant", "period")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    period: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., period: _Optional[str] = ...) -> None: ...

class ClosePeriodResponse(_message.Message):
    __slots__ = ("outcome", "account")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    account: Account
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., account: _Optional[_Union[Account, _Mapping]] = ...) -> None: ...

class PostAdjustmentRequest(_message.Message):
    __slots__ = ("change", "tenant", "lines", "memo")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    MEMO_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    lines: _containers.RepeatedCompositeFieldContainer[_ledger_pb2.EntryLine]
    memo: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., lines: _Optional[_Iterable[_Union[_ledger_pb2.EntryLine, _Mapping]]] = ..., memo: _Optional[str] = ...) -> None: ...

class PostAdjustmentResponse(_message.Message):
    __slots__ = ("outcome", "account")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    account: Account
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., account: _Optional[_Union[Account, _Mapping]] = ...) -> None: ...

class CorrectEntryRequest(_message.Message):
    __slots__ = ("change", "tenant", "number", "lines", "memo")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    MEMO_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    number: int
    lines: _containers.RepeatedCompositeFieldContainer[_ledger_pb2.EntryLine]
    memo: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., number: _Optional[int] = ..., lines: _Optional[_Iterable[_Union[_ledger_pb2.EntryLine, _Mapping]]] = ..., memo: _Optional[str] = ...) -> None: ...

class CorrectEntryResponse(_message.Message):
    __slots__ = ("outcome", "account")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    account: Account
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., account: _Optional[_Union[Account, _Mapping]] = ...) -> None: ...

class RetireUsageSourceRequest(_message.Message):
    __slots__ = ("change", "source", "epoch")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    source: str
    epoch: int
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., source: _Optional[str] = ..., epoch: _Optional[int] = ...) -> None: ...

class RetireUsageSourceResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class ListRateCardsRequest(_message.Message):
    __slots__ = ("page_size", "page_token")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListRateCardsResponse(_message.Message):
    __slots__ = ("cards", "next_page_token")
    CARDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    cards: _containers.RepeatedCompositeFieldContainer[RateCard]
    next_page_token: str
    def __init__(self, cards: _Optional[_Iterable[_Union[RateCard, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetRateCardRequest(_message.Message):
    __slots__ = ("card",)
    CARD_FIELD_NUMBER: _ClassVar[int]
    card: str
    def __init__(self, card: _Optional[str] = ...) -> None: ...

class GetRateCardResponse(_message.Message):
    __slots__ = ("card",)
    CARD_FIELD_NUMBER: _ClassVar[int]
    card: RateCard
    def __init__(self, card: _Optional[_Union[RateCard, _Mapping]] = ...) -> None: ...

class CreateRateCardRequest(_message.Message):
    __slots__ = ("change", "card", "currency", "list")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    card: str
    currency: str
    list: _ledger_pb2.PriceList
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., card: _Optional[str] = ..., currency: _Optional[str] = ..., list: _Optional[_Union[_ledger_pb2.PriceList, _Mapping]] = ..., **kwargs) -> None: ...

class CreateRateCardResponse(_message.Message):
    __slots__ = ("outcome", "card")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    card: RateCard
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., card: _Optional[_Union[RateCard, _Mapping]] = ...) -> None: ...

class UpdateRateCardRequest(_message.Message):
    __slots__ = ("change", "card", "currency", "list")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    card: str
    currency: str
    list: _ledger_pb2.PriceList
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., card: _Optional[str] = ..., currency: _Optional[str] = ..., list: _Optional[_Union[_ledger_pb2.PriceList, _Mapping]] = ..., **kwargs) -> None: ...

class UpdateRateCardResponse(_message.Message):
    __slots__ = ("outcome", "card")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    card: RateCard
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., card: _Optional[_Union[RateCard, _Mapping]] = ...) -> None: ...

class DeleteRateCardRequest(_message.Message):
    __slots__ = ("change", "card")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    card: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., card: _Optional[str] = ...) -> None: ...

class DeleteRateCardResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class SetTermsRequest(_message.Message):
    __slots__ = ("change", "tenant", "terms")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    terms: _ledger_pb2.Terms
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., terms: _Optional[_Union[_ledger_pb2.Terms, _Mapping]] = ..., **kwargs) -> None: ...

class SetTermsResponse(_message.Message):
    __slots__ = ("outcome", "account", "to_bill")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    TO_BILL_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    account: Account
    to_bill: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., account: _Optional[_Union[Account, _Mapping]] = ..., to_bill: _Optional[_Iterable[str]] = ...) -> None: ...

class GrantCreditRequest(_message.Message):
    __slots__ = ("change", "tenant", "grant")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    grant: _ledger_pb2.CreditGrant
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., grant: _Optional[_Union[_ledger_pb2.CreditGrant, _Mapping]] = ...) -> None: ...

class GrantCreditResponse(_message.Message):
    __slots__ = ("outcome", "credit")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    credit: Credit
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., credit: _Optional[_Union[Credit, _Mapping]] = ...) -> None: ...

class ListCreditsRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListCreditsResponse(_message.Message):
    __slots__ = ("credits", "next_page_token")
    CREDITS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    credits: _containers.RepeatedCompositeFieldContainer[Credit]
    next_page_token: str
    def __init__(self, credits: _Optional[_Iterable[_Union[Credit, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class VoidCreditRequest(_message.Message):
    __slots__ = ("change", "tenant", "credit", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    credit: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., credit: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class VoidCreditResponse(_message.Message):
    __slots__ = ("outcome", "credit")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    credit: Credit
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., credit: _Optional[_Union[Credit, _Mapping]] = ...) -> None: ...

class CreateCommitmentRequest(_message.Message):
    __slots__ = ("change", "tenant", "currency", "amount", "through", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    CURRENCY_FIELD_NUMBER: _ClassVar[int]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    THROUGH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    currency: str
    amount: int
    through: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., currency: _Optional[str] = ..., amount: _Optional[int] = ..., through: _Optional[str] = ..., reason: _Optional[str] = ..., **kwargs) -> None: ...

class CreateCommitmentResponse(_message.Message):
    __slots__ = ("outcome", "commitment")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    commitment: Commitment
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., commitment: _Optional[_Union[Commitment, _Mapping]] = ...) -> None: ...

class VoidCommitmentRequest(_message.Message):
    __slots__ = ("change", "tenant", "commitment", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    COMMITMENT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    commitment: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., commitment: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class VoidCommitmentResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ...) -> None: ...

class ListCommitmentsRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListCommitmentsResponse(_message.Message):
    __slots__ = ("commitments", "next_page_token")
    COMMITMENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    commitments: _containers.RepeatedCompositeFieldContainer[Commitment]
    next_page_token: str
    def __init__(self, commitments: _Optional[_Iterable[_Union[Commitment, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ListInvoicesRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token", "period", "standings")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    STANDINGS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    period: str
    standings: _containers.RepeatedScalarFieldContainer[_ledger_pb2.InvoiceStanding]
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., period: _Optional[str] = ..., standings: _Optional[_Iterable[_Union[_ledger_pb2.InvoiceStanding, str]]] = ...) -> None: ...

class ListInvoicesResponse(_message.Message):
    __slots__ = ("invoices", "next_page_token", "total", "sums")
    class SumsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    INVOICES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    SUMS_FIELD_NUMBER: _ClassVar[int]
    invoices: _containers.RepeatedCompositeFieldContainer[Invoice]
    next_page_token: str
    total: int
    sums: _containers.ScalarMap[str, int]
    def __init__(self, invoices: _Optional[_Iterable[_Union[Invoice, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., total: _Optional[int] = ..., sums: _Optional[_Mapping[str, int]] = ...) -> None: ...

class GetInvoiceRequest(_message.Message):
    __slots__ = ("tenant", "invoice")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    invoice: str
    def __init__(self, tenant: _Optional[str] = ..., invoice: _Optional[str] = ...) -> None: ...

class GetInvoiceResponse(_message.Message):
    __slots__ = ("invoice",)
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    invoice: Invoice
    def __init__(self, invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class PreviewInvoiceRequest(_message.Message):
    __slots__ = ("tenant", "period", "card", "usage")
    class UsageEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    CARD_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    period: str
    card: str
    usage: _containers.ScalarMap[str, int]
    def __init__(self, tenant: _Optional[str] = ..., period: _Optional[str] = ..., card: _Optional[str] = ..., usage: _Optional[_Mapping[str, int]] = ...) -> None: ...

class PreviewInvoiceResponse(_message.Message):
    __slots__ = ("invoice",)
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    invoice: Invoice
    def __init__(self, invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class DraftInvoiceRequest(_message.Message):
    __slots__ = ("change", "tenant", "period")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    period: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., period: _Optional[str] = ...) -> None: ...

class DraftInvoiceResponse(_message.Message):
    __slots__ = ("outcome", "invoice")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    invoice: Invoice
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class FinaliseInvoiceRequest(_message.Message):
    __slots__ = ("change", "tenant", "invoice")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    invoice: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., invoice: _Optional[str] = ...) -> None: ...

class FinaliseInvoiceResponse(_message.Message):
    __slots__ = ("outcome", "invoice")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    invoice: Invoice
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class PayInvoiceRequest(_message.Message):
    __slots__ = ("change", "tenant", "invoice", "reference")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    invoice: str
    reference: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., invoice: _Optional[str] = ..., reference: _Optional[str] = ...) -> None: ...

class PayInvoiceResponse(_message.Message):
    __slots__ = ("outcome", "invoice")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    invoice: Invoice
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class WriteOffInvoiceRequest(_message.Message):
    __slots__ = ("change", "tenant", "invoice", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    invoice: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., invoice: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class WriteOffInvoiceResponse(_message.Message):
    __slots__ = ("outcome", "invoice")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    invoice: Invoice
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...

class VoidInvoiceRequest(_message.Message):
    __slots__ = ("change", "tenant", "invoice", "reason")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    invoice: str
    reason: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., invoice: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class VoidInvoiceResponse(_message.Message):
    __slots__ = ("outcome", "invoice")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    INVOICE_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    invoice: Invoice
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., invoice: _Optional[_Union[Invoice, _Mapping]] = ...) -> None: ...
