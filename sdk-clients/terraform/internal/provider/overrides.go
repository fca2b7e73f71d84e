package provider

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

type overrides struct {
	Tenant *string           `tfsdk:"tenant"`
	Fields map[string]string `tfsdk:"fields"`
}

const retentionField = "compaction.block_retention"

var overrideLayers = kind[overrides]{
	name: "overrides",
	keys: []string{"tenant"},
	schema: schema.Schema{Description: "All overrides of one tenant, or the defaults for all tenants. Rules are managed separately, with `takt_rule_group` and `takt_attribute_rule`.", Attributes: attributes{
		"tenant": optional.fixed("Tenant ID. If omitted, the resource manages the defaults that every tenant inherits."),
		"fields": required.textMap("Values by field name. `takt ctl overrides list-override-fields` lists the fields.", check{notRules}, retentionUnits{}),
	}},
	read: func(ctx context.Context, api api, known *overrides) (*overrides, uint64, error) {
		response, err := api.Overrides.GetOverrides(ctx, &adminv1.GetOverridesRequest{Scope: scope(known.Tenant)})
		layer := response.GetOverrides()
		return overridesOf(known.Tenant, layer), layer.GetVersion(), err
	},
	put: putOverrides,
	remove: func(ctx context.Context, api api, stated *overrides, change *adminv1.Change) error {
		// A block that is only renamed is destroyed too, and a shorter retention deletes traces for good.
		left := &overrides{Tenant: stated.Tenant}
		retention, isSet := stated.Fields[retentionField]
		if isSet {
			left.Fields = map[string]string{retentionField: retention}
		}
		_, err := putOverrides(ctx, api, stated, left, change)
		if isSet && err == nil {
			api.AddWarning("The retention override was not removed", "`"+retentionField+"` is still "+retention+", because removing it could delete traces early. Import the overrides again, or clear the field with `takt ctl overrides change`.")
		}
		return err
	},
}

func putOverrides(ctx context.Context, api api, old, wanted *overrides, change *adminv1.Change) (*overrides, error) {
	answer, err := api.Overrides.ChangeOverrides(ctx, &adminv1.ChangeOverridesRequest{
		Change: change, Scope: scope(wanted.Tenant), Set: wanted.Fields, Clear: dropped(orZero(old).Fields, wanted.Fields),
	})
	return overridesOf(wanted.Tenant, answer.GetOverrides()), err
}

func overridesOf(tenant *string, layer *adminv1.Overrides) *overrides {
	if len(layer.GetFields()) == 0 {
		return nil
	}
	return &overrides{Tenant: tenant, Fields: layer.GetFields()}
}

// notRules rejects the names that the server's configuration file has for rules.
func notRules(name string) error {
	switch name {
	case "rules.groups":
		return errors.New("rules cannot be set in takt_overrides: use a takt_rule_group resource")
	case "ingestion.attribute_rules":
		return errors.New("rules cannot be set in takt_overrides: use a takt_attribute_rule resource, and import each existing rule as TENANT/NAME")
	}
	return nil
}

// retentionUnits warns about a retention such as `6m`, which is probably meant in months.
type retentionUnits struct{ check }

// leadingMinutes matches at the start of any line, because each line of `compaction.keep` starts with a duration.
var leadingMinutes = regexp.MustCompile(`(?m)^\s*([1-9]\d*m)(\s|$)`)

func (retentionUnits) ValidateMap(_ context.Context, req validator.MapRequest, resp *validator.MapResponse) {
	for _, name := range []string{retentionField, "compaction.keep", "sampling.dropped_retention"} {
		value, _ := req.ConfigValue.Elements()[name].(types.String)
		if match := leadingMinutes.FindStringSubmatch(value.ValueString()); match != nil {
			detail := fmt.Sprintf("`%s`: `%s` is in minutes, not months; if you mean months, write the number of days, such as `180d`", name, match[1])
			resp.Diagnostics.AddAttributeWarning(req.Path.AtMapKey(name), "The retention is very short", detail)
		}
	}
}

func scope(tenant *string) *adminv1.Scope {
	if tenant == nil {
		return &adminv1.Scope{Scope: &adminv1.Scope_Defaults{Defaults: true}}
	}
	return &adminv1.Scope{Scope: &adminv1.Scope_Tenant{Tenant: *tenant}}
}
