package provider

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"google.golang.org/protobuf/encoding/protojson"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
	logv1 "takt.example/sdk-clients/go/gen/takt/control/log/v1"
)

// samplingSet is one resource, since what no policy keeps is dropped: half a set would lose traces.
type samplingSet struct {
	Tenant   string                    `tfsdk:"tenant"`
	Policies map[string]samplingPolicy `tfsdk:"policies"`
}

type samplingPolicy struct {
	Rule              string            `tfsdk:"rule"`
	Description       *string           `tfsdk:"description"`
	Owner             *string           `tfsdk:"owner"`
	Labels            map[string]string `tfsdk:"labels"`
	Shadow            *bool             `tfsdk:"shadow"`
	Stage             *string           `tfsdk:"stage"`
	StartsAt          *string           `tfsdk:"starts_at"`
	ExpiresAt         *string           `tfsdk:"expires_at"`
	Windows           []window          `tfsdk:"windows"`
	MaxSpansPerSecond *uint64           `tfsdk:"max_spans_per_second"`
	MaxBytesPerSecond *uint64           `tfsdk:"max_bytes_per_second"`
	MaxAmountPerMonth *uint64           `tfsdk:"max_amount_per_month"`
	Recommendation    *string           `tfsdk:"recommendation"`
}

type window struct {
	FromMinute uint32 `tfsdk:"from_minute"`
	ToMinute   uint32 `tfsdk:"to_minute"`
}

var samplingSets = kind[samplingSet]{
	name: "sampling_policies",
	keys: []string{"tenant"},
	schema: schema.Schema{Description: "All sampling policies of a tenant, updated atomically. While an active policy can keep traces, those that no policy keeps are dropped.", Attributes: attributes{
		"tenant": required.fixed("Tenant ID."),
		"policies": objectMap("Sampling policies, keyed by name.", check{}, attributes{
			"rule":        required.text("The rule that selects traces to keep or drop, as JSON. `takt ctl explain policy.spec.rule` describes its fields.", parses(policyRule)),
			"description": optional.text("Human-readable description."),
			"owner":       optional.text("Person or team responsible for the policy."),
			"labels":      optional.textMap("Labels for organising and filtering."),
			"shadow":      optional.flag("If true, the policy is evaluated and counted, but does not affect which traces are kept."),
			"stage":       optional.text("Sampling stage: `tail` (default) or `head`.", parses(choice[logv1.PolicyStage])),
			"starts_at":   optional.text("Time at which the policy takes effect, in RFC 3339 format.", parses(unixNanos)),
			"expires_at":  optional.text("Time at which the server removes the policy, in RFC 3339 format. The removal is not reported as drift.", parses(unixNanos)),
			"windows": optional.objects("Weekly time windows in which the policy applies. Default: always.", attributes{
				"from_minute": required.count("Start of the window (inclusive), in minutes since Monday 00:00 UTC."),
				"to_minute":   required.count("End of the window (exclusive), in minutes since Monday 00:00 UTC."),
			}),
			"max_spans_per_second": optional.count("Maximum spans per second that this policy keeps, across all samplers."),
			"max_bytes_per_second": optional.count("Maximum bytes per second that this policy keeps, across all samplers."),
			"max_amount_per_month": optional.count("Maximum monthly cost of the traces that this policy keeps, in millionths of the tenant's currency."),
			"recommendation":       optional.text("ID of the recommendation that the policy came from."),
		}),
	}},
	read: func(ctx context.Context, api api, known *samplingSet) (*samplingSet, uint64, error) {
		answer, err := api.Policy.GetPolicySet(ctx, &adminv1.GetPolicySetRequest{Tenant: known.Tenant})
		if err != nil {
			return nil, 0, err
		}
		set, err := samplingSetOf(answer.Set, known)
		return set, answer.Set.GetVersion(), err
	},
	put: putSamplingSet,
	remove: func(ctx context.Context, api api, stated *samplingSet, change *adminv1.Change) error {
		_, err := api.Policy.ReplacePolicySet(ctx, &adminv1.ReplacePolicySetRequest{Change: change, Tenant: stated.Tenant})
		return err
	},
}

func putSamplingSet(ctx context.Context, api api, _, wanted *samplingSet, change *adminv1.Change) (*samplingSet, error) {
	request := &adminv1.ReplacePolicySetRequest{Change: change, Tenant: wanted.Tenant}
	for _, name := range slices.Sorted(maps.Keys(wanted.Policies)) {
		if policy := wanted.Policies[name]; !policy.isOver() {
			request.Policies = append(request.Policies, &adminv1.WantedPolicy{Spec: policy.spec(name)})
		}
	}
	answer, err := api.Policy.ReplacePolicySet(ctx, request)
	if err != nil {
		return nil, err
	}
	for _, finding := range answer.Findings {
		summary := "Possible mistake in the sampling policies of tenant `" + wanted.Tenant + "`"
		if finding.Policy != "" {
			summary += ", policy `" + finding.Policy + "`"
		}
		api.AddWarning(summary, finding.Message)
	}
	return samplingSetOf(answer.Set, wanted)
}

func (p samplingPolicy) isOver() bool { return isPast(checked(unixNanos, p.ExpiresAt)) }

func (p samplingPolicy) spec(name string) *logv1.PolicySpec {
	return &logv1.PolicySpec{
		Name: name, Rule: checked(policyRule, &p.Rule), Description: orZero(p.Description), Owner: orZero(p.Owner), Labels: p.Labels,
		Shadow: orZero(p.Shadow), Stage: checked(choice[logv1.PolicyStage], p.Stage), Recommendation: orZero(p.Recommendation),
		StartsAt: checked(unixNanos, p.StartsAt), ExpiresAt: checked(unixNanos, p.ExpiresAt),
		MaxSpansPerSecond: p.MaxSpansPerSecond, MaxBytesPerSecond: p.MaxBytesPerSecond, MaxAmountPerMonth: p.MaxAmountPerMonth,
		Windows: each(p.Windows, func(w window) *logv1.WeekWindow {
			return &logv1.WeekWindow{FromMinute: w.FromMinute, ToMinute: w.ToMinute}
		}),
	}
}

// samplingSetOf has those of `known` too whose time is over: that they are gone is what was asked for.
func samplingSetOf(set *adminv1.PolicySet, known *samplingSet) (*samplingSet, error) {
	policies := map[string]samplingPolicy{}
	for name, policy := range known.Policies {
		if policy.isOver() {
			policies[name] = policy
		}
	}
	for _, policy := range set.GetPolicies() {
		spec := policy.GetSpec()
		rule, err := ruleText(spec.Rule)
		if err != nil {
			return nil, err
		}
		if spec.MaxAmountPerMonth != nil {
			spec.MaxBytesPerSecond = nil // The server derives it, anew when prices change.
		}
		policies[spec.Name] = samplingPolicy{
			Rule: rule, Description: orNull(spec.Description), Owner: orNull(spec.Owner), Labels: spec.Labels,
			Shadow: orNull(spec.Shadow), Stage: word(spec.Stage, logv1.PolicyStage_POLICY_STAGE_TAIL), Recommendation: orNull(spec.Recommendation),
			StartsAt: timeText(spec.StartsAt), ExpiresAt: timeText(spec.ExpiresAt),
			MaxSpansPerSecond: spec.MaxSpansPerSecond, MaxBytesPerSecond: spec.MaxBytesPerSecond, MaxAmountPerMonth: spec.MaxAmountPerMonth,
			Windows: each(spec.Windows, func(w *logv1.WeekWindow) window { return window{w.FromMinute, w.ToMinute} }),
		}
	}
	if len(policies) == 0 {
		return nil, nil
	}
	return &samplingSet{Tenant: known.Tenant, Policies: policies}, nil
}

// policyRule reads JSON: rules stand in rules, which a schema cannot say.
func policyRule(text string) (*logv1.PolicyRule, error) {
	rule := &logv1.PolicyRule{}
	return rule, protojson.Unmarshal([]byte(text), rule)
}

// ruleText writes as `jsonencode` does; the spaces of protojson differ from build to build.
func ruleText(rule *logv1.PolicyRule) (string, error) {
	if rule.GetRule() == nil {
		return "", errors.New("a policy has a type that this provider version does not support: upgrade the provider")
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(rule)
	if err != nil {
		return "", err
	}
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		return "", err
	}
	text, err = json.Marshal(tree)
	return string(text), err
}
