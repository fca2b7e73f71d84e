package provider

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

type attributeRule struct {
	Tenant     *string  `tfsdk:"tenant" json:"-"`
	Name       string   `tfsdk:"name" json:"name"`
	Action     *string  `tfsdk:"action" json:"action"`
	Keys       []string `tfsdk:"keys" json:"keys,omitempty"`
	ExceptKeys []string `tfsdk:"except_keys" json:"except_keys,omitempty"`
	Detect     *string  `tfsdk:"detect" json:"detect,omitempty"`
	Pattern    *string  `tfsdk:"pattern" json:"pattern,omitempty"`
	Group      *int64   `tfsdk:"group" json:"group,omitempty"`
	MaxBytes   *int64   `tfsdk:"max_bytes" json:"max_bytes,omitempty"`
}

var attributeRules = kind[attributeRule]{
	name: "attribute_rule",
	keys: []string{"tenant", "name"},
	schema: schema.Schema{Description: "A rule that drops, truncates, masks or hashes values before spans are stored.", Attributes: attributes{
		"tenant":      optional.fixed("Tenant ID. If omitted, it is a default rule, which applies to every tenant in addition to its own."),
		"name":        required.fixed("Name of the rule, unique within the tenant."),
		"action":      required.text("`drop`, `truncate`, `mask` or `hash`."),
		"keys":        optional.list("Apply the rule only to these attributes. `*` stands for any text."),
		"except_keys": optional.list("Leave these attributes alone. `*` stands for any text."),
		"detect":      optional.text("Change only the values of this kind: `email`, `bearer` or `card`."),
		"pattern":     optional.text("Change only the matches of this RE2 expression."),
		"group":       optional.count("Change only this capture group of `pattern`."),
		"max_bytes":   optional.count("Number of bytes that `truncate` keeps."),
	}},
	read: func(ctx context.Context, api api, known *attributeRule) (*attributeRule, uint64, error) {
		response, err := api.AttributeRule.GetAttributeRule(ctx, &adminv1.GetAttributeRuleRequest{Scope: scope(known.Tenant), Name: known.Name})
		if err != nil {
			return nil, 0, err
		}
		rule, err := attributeRuleOf(known.Tenant, response.GetRule())
		return rule, response.GetRule().GetVersion(), err
	},
	put: putAttributeRule,
	remove: func(ctx context.Context, api api, stated *attributeRule, change *adminv1.Change) error {
		_, err := api.AttributeRule.DeleteAttributeRule(ctx, &adminv1.DeleteAttributeRuleRequest{Change: change, Scope: scope(stated.Tenant), Name: stated.Name})
		return err
	},
}

func putAttributeRule(ctx context.Context, api api, old, wanted *attributeRule, change *adminv1.Change) (*attributeRule, error) {
	definition, err := json.Marshal(wanted)
	if err != nil {
		return nil, err
	}

	var response interface{ GetRule() *adminv1.AttributeRule }
	if old == nil {
		response, err = api.AttributeRule.CreateAttributeRule(ctx, &adminv1.CreateAttributeRuleRequest{Scope: scope(wanted.Tenant), Definition: string(definition)})
	} else {
		response, err = api.AttributeRule.UpdateAttributeRule(ctx, &adminv1.UpdateAttributeRuleRequest{Change: change, Scope: scope(wanted.Tenant), Definition: string(definition)})
	}
	if err != nil {
		return nil, err
	}
	return attributeRuleOf(wanted.Tenant, response.GetRule())
}

func attributeRuleOf(tenant *string, stored *adminv1.AttributeRule) (*attributeRule, error) {
	rule := &attributeRule{Tenant: tenant}
	if err := json.Unmarshal([]byte(stored.GetDefinition()), rule); err != nil {
		return nil, err
	}
	return rule, nil
}

type exemption struct {
	Tenant *string `tfsdk:"tenant"`
	Rule   string  `tfsdk:"rule"`
}

var exemptions = kind[exemption]{
	name: "exemption",
	keys: []string{"tenant", "rule"},
	schema: schema.Schema{Description: "Turns off a default attribute rule for one tenant.", Attributes: attributes{
		"tenant": optional.fixed("Tenant ID. If omitted, the exemption turns off a rule of the server's configuration file for all tenants."),
		"rule":   required.fixed("Name of the inherited attribute rule."),
	}},
	read: func(ctx context.Context, api api, known *exemption) (*exemption, uint64, error) {
		response, err := api.AttributeRule.ListAttributeRules(ctx, &adminv1.ListAttributeRulesRequest{Scope: scope(known.Tenant)})
		inheritance := response.GetInheritance()
		if !slices.Contains(inheritance.GetExemptions(), known.Rule) {
			return nil, inheritance.GetVersion(), err
		}
		return known, inheritance.GetVersion(), nil
	},
	put: func(ctx context.Context, api api, _, wanted *exemption, change *adminv1.Change) (*exemption, error) {
		_, err := api.AttributeRule.CreateExemption(ctx, &adminv1.CreateExemptionRequest{Change: change, Scope: scope(wanted.Tenant), Name: wanted.Rule})
		if err != nil {
			return nil, err
		}
		return wanted, nil
	},
	remove: func(ctx context.Context, api api, stated *exemption, change *adminv1.Change) error {
		_, err := api.AttributeRule.DeleteExemption(ctx, &adminv1.DeleteExemptionRequest{Change: change, Scope: scope(stated.Tenant), Name: stated.Rule})
		return err
	},
}
