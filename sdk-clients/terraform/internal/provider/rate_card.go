package provider

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
	logv1 "takt.example/sdk-clients/go/gen/takt/control/log/v1"
)

type rateCard struct {
	Name     string               `tfsdk:"name"`
	Currency *string              `tfsdk:"currency"`
	From     map[string]priceList `tfsdk:"from"`
}

type priceList struct {
	Minimum *int64           `tfsdk:"minimum"`
	Prices  map[string]price `tfsdk:"prices"`
}

type price struct {
	Dimension string  `tfsdk:"dimension"`
	Unit      uint64  `tfsdk:"unit"`
	Included  *uint64 `tfsdk:"included"`
	Scheme    *string `tfsdk:"scheme"`
	Tiers     []tier  `tfsdk:"tiers"`
}

type tier struct {
	UpTo      *uint64 `tfsdk:"up_to"`
	UnitPrice int64   `tfsdk:"unit_price"`
}

var rateCards = kind[rateCard]{
	name: "rate_card",
	keys: []string{"name"},
	schema: schema.Schema{Description: "A rate card defines the prices of usage. Amounts are in millionths of the currency unit.", Attributes: attributes{
		"name":     required.fixed("Name of the rate card."),
		"currency": required.fixed("ISO 4217 currency code, such as `EUR`."),
		"from": objectMap("Price lists, keyed by the month (`2027-01`) or day (`2027-01-15`) on which they take effect. You can add or change a list, but not remove one.", check{firstDay}, attributes{
			"minimum": optional.count("Minimum fee for a full month."),
			"prices": schema.MapNestedAttribute{Optional: true, Description: "Prices by SKU.", NestedObject: schema.NestedAttributeObject{Attributes: attributes{
				"dimension": required.text("Usage dimension to charge for, such as `received_bytes`."),
				"unit":      required.count("Quantity that a unit price applies to."),
				"included":  optional.count("Free quantity per month."),
				"scheme":    optional.text("`graduated` (default): each part of the quantity is charged at the price of its own tier. `volume`: the whole quantity is charged at the price of the highest tier reached.", parses(choice[logv1.PriceScheme])),
				"tiers": required.objects("Rising.", attributes{
					"up_to":      optional.count("Upper limit of the tier (inclusive). Omit it on the last tier."),
					"unit_price": required.count("Price per unit, in millionths of the currency unit."),
				}),
			}}},
		}),
	}},
	read: func(ctx context.Context, api api, known *rateCard) (*rateCard, uint64, error) {
		answer, err := api.Billing.GetRateCard(ctx, &adminv1.GetRateCardRequest{Card: known.Name})
		return rateCardOf(answer.GetCard()), answer.GetCard().GetVersion(), err
	},
	put: putRateCard,
	remove: func(ctx context.Context, api api, stated *rateCard, change *adminv1.Change) error {
		_, err := api.Billing.DeleteRateCard(ctx, &adminv1.DeleteRateCardRequest{Change: change, Card: stated.Name})
		return err
	},
	plan: keepPriceLists,
}

// putRateCard sends list after list, as the API takes them. One that is so already changes nothing.
func putRateCard(ctx context.Context, api api, old, wanted *rateCard, change *adminv1.Change) (*rateCard, error) {
	if err := noneDropped(orZero(old).From, wanted.From); err != nil {
		return nil, err
	}
	var card *adminv1.RateCard
	// The latest first, so that no list holds for a moment in the months of another.
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(wanted.From))) {
		var answer interface{ GetCard() *adminv1.RateCard }
		var err error
		if list := wanted.From[from].wire(); old == nil && card == nil {
			answer, err = api.Billing.CreateRateCard(ctx, &adminv1.CreateRateCardRequest{Card: wanted.Name, Currency: *wanted.Currency, From: from, List: list})
		} else {
			answer, err = api.Billing.UpdateRateCard(ctx, &adminv1.UpdateRateCardRequest{Change: change, Card: wanted.Name, Currency: *wanted.Currency, From: from, List: list})
		}
		if err != nil {
			return rateCardOf(card), fmt.Errorf("cannot set the prices starting %s: %w", from, err)
		}
		card = answer.GetCard()
		change = &adminv1.Change{IfMatch: new(card.GetVersion())}
	}
	return rateCardOf(card), nil
}

func keepPriceLists(_ context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	stated, planned := parts(req.State.Raw), parts(req.Plan.Raw)
	replaced := !stated["name"].Equal(planned["name"]) || !stated["currency"].Equal(planned["currency"])
	if replaced || !planned["from"].IsKnown() {
		return
	}
	if err := noneDropped(parts(stated["from"]), parts(planned["from"])); err != nil {
		resp.Diagnostics.AddAttributeError(path.Root("from"), "Price lists cannot be removed", err.Error())
	}
}

func noneDropped[T any](old, wanted map[string]T) error {
	if gone := dropped(old, wanted); len(gone) > 0 {
		return fmt.Errorf("the card has prices from %s that cannot be removed: add them to the configuration, with their current or new values", strings.Join(gone, ", "))
	}
	return nil
}

// firstDay refuses the second spelling of a key, which would look like another list.
func firstDay(from string) error {
	if month, is := strings.CutSuffix(from, "-01"); is && len(month) == len("2027-01") {
		return fmt.Errorf("write the first of a month as `%s`", month)
	}
	return nil
}

func (l priceList) wire() *logv1.PriceList {
	list := &logv1.PriceList{Minimum: orZero(l.Minimum), Prices: map[string]*logv1.Price{}}
	for sku, p := range l.Prices {
		list.Prices[sku] = &logv1.Price{
			Dimension: p.Dimension, Unit: p.Unit, Included: orZero(p.Included),
			Scheme: cmp.Or(checked(choice[logv1.PriceScheme], p.Scheme), logv1.PriceScheme_PRICE_SCHEME_GRADUATED),
			Tiers:  each(p.Tiers, func(t tier) *logv1.PriceTier { return &logv1.PriceTier{UpTo: t.UpTo, UnitPrice: t.UnitPrice} }),
		}
	}
	return list
}

func rateCardOf(card *adminv1.RateCard) *rateCard {
	if card == nil {
		return nil
	}
	lists := map[string]priceList{}
	for _, dated := range card.Prices {
		list := priceList{Minimum: orNull(dated.List.GetMinimum())}
		for sku, p := range dated.List.GetPrices() {
			if list.Prices == nil {
				list.Prices = map[string]price{}
			}
			list.Prices[sku] = price{
				Dimension: p.Dimension, Unit: p.Unit, Included: orNull(p.Included),
				Scheme: word(p.Scheme, logv1.PriceScheme_PRICE_SCHEME_GRADUATED),
				Tiers:  each(p.Tiers, func(t *logv1.PriceTier) tier { return tier{t.UpTo, t.UnitPrice} }),
			}
		}
		lists[dated.From] = list
	}
	return &rateCard{Name: card.Card, Currency: &card.Currency, From: lists}
}
