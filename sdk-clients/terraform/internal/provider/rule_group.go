package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

// rulesField is the override that holds all groups of a layer, as a JSON list.
const rulesField = "rules.groups"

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
		"tenant":       optional.fixed("Tenant ID. If omitted, the group applies to every tenant that has no rule groups of its own."),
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
		layer, err := readLayer(ctx, api, known.Tenant)
		if err != nil {
			return nil, 0, err
		}
		group, err := known.in(layer)
		return group, layer.GetVersion(), err
	},
	put: func(ctx context.Context, api api, _, wanted *ruleGroup, change *adminv1.Change) (*ruleGroup, error) {
		layer, err := wanted.splice(ctx, api, change, wanted)
		if err != nil {
			return nil, err
		}
		return wanted.in(layer)
	},
	remove: func(ctx context.Context, api api, stated *ruleGroup, change *adminv1.Change) error {
		_, err := stated.splice(ctx, api, change)
		return err
	},
}

// in returns the group of this name as a layer has it, or nil.
func (g *ruleGroup) in(layer *adminv1.Overrides) (*ruleGroup, error) {
	groups, at, err := g.among(layer)
	if err != nil || at == len(groups) {
		return nil, err
	}
	found := &ruleGroup{Tenant: g.Tenant}
	return found, json.Unmarshal(groups[at], found)
}

// among returns the groups of a layer untouched, and the place of this one: past the end if it is not there.
func (g *ruleGroup) among(layer *adminv1.Overrides) (groups []json.RawMessage, at int, err error) {
	if text, set := layer.GetFields()[rulesField]; set {
		if err := json.Unmarshal([]byte(text), &groups); err != nil {
			return nil, 0, fmt.Errorf("`%s` is not a valid list of rule groups: %w", rulesField, err)
		}
	}
	for at, group := range groups {
		// A group in a namespace comes from a rule file, and may have the same name.
		var named struct{ Name, Namespace string }
		if err := json.Unmarshal(group, &named); err != nil || (named.Name == g.Name && named.Namespace == "") {
			return groups, at, err
		}
	}
	return groups, len(groups), nil
}

// splice writes the layer's groups with `instead` in the place of this one.
func (g *ruleGroup) splice(ctx context.Context, api api, change *adminv1.Change, instead ...*ruleGroup) (*adminv1.Overrides, error) {
	layer, err := readLayer(ctx, api, g.Tenant)
	if err != nil {
		return nil, err
	}
	raw, at, err := g.among(layer)
	if err != nil {
		return nil, err
	}
	groups := each(raw, func(group json.RawMessage) any { return group })
	groups = slices.Replace(groups, at, min(at+1, len(groups)), each(instead, func(group *ruleGroup) any { return group })...)
	request := &adminv1.ChangeOverridesRequest{Change: change, Scope: scope(g.Tenant)}
	if len(groups) == 0 {
		// An empty list would hide the groups of the defaults.
		request.Clear = []string{rulesField}
	} else {
		text, err := json.Marshal(groups)
		if err != nil {
			return nil, err
		}
		request.Set = map[string]string{rulesField: string(text)}
	}
	answer, err := api.Overrides.ChangeOverrides(ctx, request)
	return answer.GetOverrides(), err
}
