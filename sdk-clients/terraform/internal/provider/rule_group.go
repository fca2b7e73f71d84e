package provider

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

type ruleGroup struct {
	Tenant      *string           `tfsdk:"tenant" json:"-"`
	Name        string            `tfsdk:"name" json:"name"`
	Interval    *string           `tfsdk:"interval" json:"interval,omitempty"`
	QueryWindow *string           `tfsdk:"query_window" json:"query_window,omitempty"`
	QueryOffset *string           `tfsdk:"query_offset" json:"query_offset,omitempty"`
	Limit       *int64            `tfsdk:"limit" json:"limit,omitempty"`
	Labels      map[string]string `tfsdk:"labels" json:"labels,omitempty"`
	Rules       []struct {
		Alert         *string           `tfsdk:"alert" json:"alert,omitempty"`
		Record        *string           `tfsdk:"record" json:"record,omitempty"`
		Expr          string            `tfsdk:"expr" json:"expr"`
		For           *string           `tfsdk:"for" json:"for,omitempty"`
		KeepFiringFor *string           `tfsdk:"keep_firing_for" json:"keep_firing_for,omitempty"`
		Labels        map[string]string `tfsdk:"labels" json:"labels,omitempty"`
		Annotations   map[string]string `tfsdk:"annotations" json:"annotations,omitempty"`
	} `tfsdk:"rules" json:"rules"`
}

var ruleGroups = kind[ruleGroup]{
	name: "rule_group",
	keys: []string{"tenant", "name"},
	schema: schema.Schema{Description: "A group of alerting and recording rules, like a group in a Prometheus rule file.", Attributes: attributes{
		"tenant":       optional.fixed("Tenant ID. If omitted, it is a default group, which every tenant inherits."),
		"name":         required.fixed("Name of the group, unique within the tenant."),
		"interval":     optional.text("Time between evaluations, such as `1m`. Default: the server's setting."),
		"query_window": optional.text("How far back a query looks. Default: one interval."),
		"query_offset": optional.text("How far behind the current time the rules are evaluated. Default: the server's setting."),
		"limit":        optional.count("Maximum number of series that a rule may produce. 0 selects the highest possible limit."),
		"labels":       optional.textMap("Labels to add to each rule that does not set them itself."),
		"rules": required.objects("Rules, in evaluation order.", attributes{
			"alert":           optional.text("Name of the alert. Set either `alert` or `record`."),
			"record":          optional.text("The name of the metric to write."),
			"expr":            required.text("A TraceQL metrics query."),
			"for":             optional.text("How long a series must be present before its alert fires."),
			"keep_firing_for": optional.text("How long an alert keeps firing after its series disappears."),
			"labels":          optional.textMap("Labels to add to each alert or recorded series."),
			"annotations":     optional.textMap("Annotations to add to each alert."),
		}),
	}},
	read: func(ctx context.Context, api api, known *ruleGroup) (*ruleGroup, uint64, error) {
		response, err := api.RuleGroup.GetRuleGroup(ctx, &adminv1.GetRuleGroupRequest{Scope: scope(known.Tenant), Name: known.Name})
		if err != nil {
			return nil, 0, err
		}
		group, err := ruleGroupOf(known.Tenant, response.GetGroup())
		return group, response.GetGroup().GetVersion(), err
	},
	put:    putRuleGroup,
	remove: removeRuleGroup,
}

func putRuleGroup(ctx context.Context, api api, old, wanted *ruleGroup, change *adminv1.Change) (*ruleGroup, error) {
	definition, err := json.Marshal(wanted)
	if err != nil {
		return nil, err
	}

	var response interface{ GetGroup() *adminv1.RuleGroup }
	if old == nil {
		response, err = api.RuleGroup.CreateRuleGroup(ctx, &adminv1.CreateRuleGroupRequest{Scope: scope(wanted.Tenant), Definition: string(definition)})
	} else {
		response, err = api.RuleGroup.UpdateRuleGroup(ctx, &adminv1.UpdateRuleGroupRequest{Change: change, Scope: scope(wanted.Tenant), Definition: string(definition)})
	}
	if err != nil {
		return nil, err
	}
	return ruleGroupOf(wanted.Tenant, response.GetGroup())
}

func removeRuleGroup(ctx context.Context, api api, stated *ruleGroup, change *adminv1.Change) error {
	_, err := api.RuleGroup.DeleteRuleGroup(ctx, &adminv1.DeleteRuleGroupRequest{Change: change, Scope: scope(stated.Tenant), Name: stated.Name})
	if err != nil {
		return err
	}

	// The group is deleted, so a failure to look for this warning must not fail the step.
	left, err := api.RuleGroup.ListRuleGroups(ctx, &adminv1.ListRuleGroupsRequest{Scope: scope(stated.Tenant)})
	if err == nil && len(left.GetGroups()) == 0 && left.GetInheritance().GetReplacesGroups() {
		owner := cmp.Or(orZero(stated.Tenant), "--defaults")
		api.AddWarning("The inherited rule groups are turned off", "The last group is deleted, and the inherited groups do not apply. To turn them on, run `takt ctl rules inherit "+owner+"`.")
	}
	return nil
}

// ruleGroupOf converts a group from the server. It returns nil for a group in a namespace, which comes from a rule file.
func ruleGroupOf(tenant *string, stored *adminv1.RuleGroup) (*ruleGroup, error) {
	group := &ruleGroup{Tenant: tenant}
	if err := json.Unmarshal([]byte(stored.GetDefinition()), group); err != nil || group.Name != stored.GetName() {
		return nil, err
	}
	return group, nil
}
