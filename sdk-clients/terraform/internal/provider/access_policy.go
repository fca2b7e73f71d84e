package provider

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	takt "takt.example/sdk-clients/go"
	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

type accessPolicy struct {
	Name        string            `tfsdk:"name"`
	DisplayName *string           `tfsdk:"display_name"`
	Scopes      []string          `tfsdk:"scopes"`
	Realms      []realm           `tfsdk:"realms"`
	Networks    []string          `tfsdk:"networks"`
	ExpiresAt   *string           `tfsdk:"expires_at"`
	Inactive    *bool             `tfsdk:"inactive"`
	Labels      map[string]string `tfsdk:"labels"`
	Redaction   *string           `tfsdk:"redaction"`
	Reveal      []string          `tfsdk:"reveal"`
	Stamps      []stamp           `tfsdk:"stamps"`
}

type realm struct {
	Tenant string   `tfsdk:"tenant"`
	Allow  []string `tfsdk:"allow"`
	Deny   []string `tfsdk:"deny"`
}

type stamp struct {
	Key       string   `tfsdk:"key"`
	Values    []string `tfsdk:"values"`
	Otherwise *string  `tfsdk:"otherwise"`
}

var accessPolicies = kind[accessPolicy]{
	name: "access_policy",
	keys: []string{"name"},
	schema: schema.Schema{Description: "An access policy defines what a caller may do, on which tenants, and from which networks.", Attributes: attributes{
		"name":         required.fixed("Unique name: 3 to 64 characters from a-z, 0-9, `-` and `_`."),
		"display_name": optional.text("Human-readable name."),
		"scopes":       required.set("Permissions to grant. `takt ctl access-policy list-scopes` lists the valid scopes."),
		"realms": required.objects("Tenants, and spans within them, that the policy gives access to.", attributes{
			"tenant": required.text("A tenant ID, or `*` for all tenants."),
			"allow":  optional.list("A span is visible if it matches one of these selectors. Default: all spans."),
			"deny":   optional.list("A span is hidden if it matches one of these selectors, even if it matches `allow`."),
		}),
		"networks":   optional.set("Networks that callers may connect from, such as `10.0.0.0/8`. Default: any address."),
		"expires_at": optional.text("Time at which the policy stops granting access, in RFC 3339 format.", parses(unixNanos)),
		"inactive":   optional.flag("If true, the policy is disabled and grants nothing."),
		"labels":     optional.textMap("Labels for organising and filtering."),
		"redaction":  optional.text("What to hide when a trace contains restricted spans: their attributes (`attributes`, the default), the spans themselves (`spans`), or the whole trace (`hide`).", parses(choice[adminv1.RedactionMode])),
		"reveal":     optional.set("Attributes that stay visible on restricted spans."),
		"stamps": optional.objects("Resource attributes that incoming spans must have.", attributes{
			"key":       required.text("Name of the attribute."),
			"values":    required.list("Allowed values. If the attribute is missing, Takt sets it to the first value."),
			"otherwise": optional.text("Action for a span with any other value: `reject` (default) or `overwrite`.", parses(choice[adminv1.StampAction])),
		}),
	}},
	read: func(ctx context.Context, api api, known *accessPolicy) (*accessPolicy, uint64, error) {
		answer, err := api.AccessPolicy.GetAccessPolicy(ctx, &adminv1.GetAccessPolicyRequest{Name: known.Name})
		return accessPolicyOf(answer.GetAccessPolicy()), answer.GetAccessPolicy().GetVersion(), err
	},
	put: func(ctx context.Context, api api, old, wanted *accessPolicy, change *adminv1.Change) (*accessPolicy, error) {
		if old == nil {
			answer, err := api.AccessPolicy.CreateAccessPolicy(ctx, &adminv1.CreateAccessPolicyRequest{Name: wanted.Name, Spec: wanted.spec()})
			return accessPolicyOf(answer.GetAccessPolicy()), err
		}
		answer, err := api.AccessPolicy.UpdateAccessPolicy(ctx, &adminv1.UpdateAccessPolicyRequest{Change: change, Name: wanted.Name, Spec: wanted.spec()})
		return accessPolicyOf(answer.GetAccessPolicy()), err
	},
	remove: removeAccessPolicy,
}

// removeAccessPolicy does not take tokens along, as the server would: no plan has shown that they go.
func removeAccessPolicy(ctx context.Context, api api, stated *accessPolicy, change *adminv1.Change) error {
	request := &adminv1.ListTokensRequest{Policy: stated.Name}
	for token, err := range takt.Items(ctx, api.Token.ListTokens, request, (*adminv1.ListTokensResponse).GetTokens) {
		if err != nil {
			return err
		}
		if token.RevokedAt == nil && !isPast(token.ExpiresAt) {
			return fmt.Errorf("the token `%s` still uses this access policy: revoke or delete the token first", token.Name)
		}
	}
	_, err := api.AccessPolicy.DeleteAccessPolicy(ctx, &adminv1.DeleteAccessPolicyRequest{Change: change, Name: stated.Name})
	return err
}

func (p *accessPolicy) spec() *adminv1.AccessPolicySpec {
	return &adminv1.AccessPolicySpec{
		DisplayName: orZero(p.DisplayName), Scopes: p.Scopes, Networks: p.Networks, Labels: p.Labels,
		ExpiresAt: checked(unixNanos, p.ExpiresAt), Inactive: orZero(p.Inactive),
		Redaction: &adminv1.Redaction{Mode: checked(choice[adminv1.RedactionMode], p.Redaction), Reveal: p.Reveal},
		Realms: each(p.Realms, func(r realm) *adminv1.Realm {
			return &adminv1.Realm{Tenant: r.Tenant, Allow: r.Allow, Deny: r.Deny}
		}),
		Stamps: each(p.Stamps, func(s stamp) *adminv1.Stamp {
			return &adminv1.Stamp{Key: s.Key, Values: s.Values, Otherwise: checked(choice[adminv1.StampAction], s.Otherwise)}
		}),
	}
}

func accessPolicyOf(policy *adminv1.AccessPolicy) *accessPolicy {
	spec := policy.GetSpec()
	if spec == nil {
		return nil
	}
	return &accessPolicy{
		Name: policy.Name, DisplayName: orNull(spec.DisplayName), Scopes: spec.Scopes, Networks: spec.Networks, Labels: spec.Labels,
		ExpiresAt: timeText(spec.ExpiresAt), Inactive: orNull(spec.Inactive),
		Redaction: word(spec.Redaction.GetMode(), adminv1.RedactionMode_REDACTION_MODE_ATTRIBUTES), Reveal: spec.Redaction.GetReveal(),
		Realms: each(spec.Realms, func(r *adminv1.Realm) realm { return realm{r.Tenant, r.Allow, r.Deny} }),
		Stamps: each(spec.Stamps, func(s *adminv1.Stamp) stamp {
			return stamp{s.Key, s.Values, word(s.Otherwise, adminv1.StampAction_STAMP_ACTION_REJECT)}
		}),
	}
}
