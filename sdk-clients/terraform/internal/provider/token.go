package provider

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/boolplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

// A token's fields may be unknown when it is read from a plan.
type token struct {
	NamePrefix   types.String `tfsdk:"name_prefix"`
	Policy       types.String `tfsdk:"policy"`
	DisplayName  types.String `tfsdk:"display_name"`
	RotateAfter  types.String `tfsdk:"rotate_after"`
	ExpiresAfter types.String `tfsdk:"expires_after"`
	Name         types.String `tfsdk:"name"`
	ID           types.String `tfsdk:"id"`
	Secret       types.String `tfsdk:"secret"`
	CreatedAt    types.String `tfsdk:"created_at"`
	ExpiresAt    types.String `tfsdk:"expires_at"`
	Revoked      types.Bool   `tfsdk:"revoked"`
}

var tokens = kind[token]{
	name: "token",
	keys: []string{"name"},
	schema: schema.Schema{Description: "An API token that grants the permissions of an access policy. It is replaced when it is due for rotation, expired or revoked.", Attributes: attributes{
		"name_prefix":   required.text("Prefix of the token's name. The rest is random, so that a replacement can be created before this token is destroyed."),
		"policy":        required.fixed("Name of the access policy whose permissions the token grants."),
		"display_name":  optional.fixed("Human-readable name."),
		"rotate_after":  optional.text("Age, such as `720h`, after which the next plan replaces the token. Default: never.", parses(duration)),
		"expires_after": optional.text("Age after which the server rejects the token, even if Terraform does not run. Default: never.", parses(duration)),
		"name":          computed("Full name of the token.", false),
		"id":            computed("UUID of the token. It is never reused.", false),
		"secret":        computed("The secret to authenticate with. Null for an imported token.", true),
		"created_at":    computed("Creation time in RFC 3339 format.", false),
		"expires_at":    computed("Expiry time in RFC 3339 format. Null if the token does not expire.", false),
		"revoked":       schema.BoolAttribute{Computed: true, Description: "True if the token has been revoked.", PlanModifiers: []planmodifier.Bool{boolplanmodifier.UseStateForUnknown()}},
	}},
	read: func(ctx context.Context, api api, known *token) (*token, uint64, error) {
		if known.Name.IsNull() {
			return nil, 0, nil
		}
		answer, err := api.Token.GetToken(ctx, &adminv1.GetTokenRequest{Name: known.Name.ValueString()})
		// Another token of the same name has another secret.
		if err != nil || !known.ID.IsNull() && known.ID.ValueString() != answer.Token.GetId() {
			return nil, 0, err
		}
		return tokenOf(answer.Token), answer.Token.GetVersion(), nil
	},
	put: putToken,
	remove: func(ctx context.Context, api api, stated *token, change *adminv1.Change) error {
		_, err := api.Token.DeleteToken(ctx, &adminv1.DeleteTokenRequest{Change: change, Name: stated.Name.ValueString()})
		return err
	},
	plan: rotate,
}

func computed(doc string, sensitive bool) schema.Attribute {
	keep := []planmodifier.String{stringplanmodifier.UseStateForUnknown()}
	return schema.StringAttribute{Computed: true, Sensitive: sensitive, Description: doc, PlanModifiers: keep}
}

func duration(text string) (time.Duration, error) {
	if duration, err := time.ParseDuration(text); err == nil && duration > 0 {
		return duration, nil
	}
	return 0, fmt.Errorf("`%s` is not a duration such as `720h` or `1h30m`", text)
}

func putToken(ctx context.Context, api api, old, wanted *token, _ *adminv1.Change) (*token, error) {
	if old != nil { // What can change in place is the provider's alone.
		return old, nil
	}
	request := &adminv1.CreateTokenRequest{
		Name:   wanted.NamePrefix.ValueString() + "-" + strings.ToLower(rand.Text()[:8]),
		Policy: wanted.Policy.ValueString(), DisplayName: wanted.DisplayName.ValueString(),
	}
	if life := checked(duration, wanted.ExpiresAfter.ValueStringPointer()); life > 0 {
		request.ExpiresAt = new(uint64(time.Now().UnixNano()) + uint64(life))
	}
	answer, err := api.Token.CreateToken(ctx, request)
	if err != nil {
		return nil, err
	}
	made := tokenOf(answer.Token)
	if answer.Secret == "" {
		return made, errors.New("the token was created, but the response with its secret was lost: apply again to replace the token")
	}
	made.Secret = types.StringValue(answer.Secret)
	return made, nil
}

func tokenOf(t *adminv1.Token) *token {
	return &token{
		Name: types.StringValue(t.Name), ID: types.StringValue(t.Id), Policy: types.StringValue(t.Policy),
		DisplayName: types.StringPointerValue(orNull(t.DisplayName)), Revoked: types.BoolValue(t.RevokedAt != nil),
		CreatedAt: types.StringPointerValue(timeText(&t.CreatedAt)), ExpiresAt: types.StringPointerValue(timeText(t.ExpiresAt)),
	}
}

// rotate plans another token in the place of one that will not do any more.
func rotate(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	var old, wanted token
	resp.Diagnostics.Append(req.State.Get(ctx, &old)...)
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &wanted)...); resp.Diagnostics.HasError() || old.serves(wanted) {
		return
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("name"), types.StringUnknown())...)
	resp.RequiresReplace.Append(path.Root("name"))
}

func (t token) serves(wanted token) bool {
	// A value that is still to come may turn out to want another token, and then it would be too late to plan one.
	if wanted.NamePrefix.IsUnknown() || wanted.RotateAfter.IsUnknown() || wanted.ExpiresAfter.IsUnknown() {
		return false
	}
	if t.Revoked.ValueBool() || isPast(checked(unixNanos, t.ExpiresAt.ValueStringPointer())) {
		return false
	}
	created := *checked(unixNanos, t.CreatedAt.ValueStringPointer())
	if age := checked(duration, wanted.RotateAfter.ValueStringPointer()); age > 0 && isPast(new(created+uint64(age))) {
		return false
	}
	life := checked(duration, wanted.ExpiresAfter.ValueStringPointer())
	if imported := t.NamePrefix.IsNull(); imported {
		return strings.HasPrefix(t.Name.ValueString(), wanted.NamePrefix.ValueString()) && t.ExpiresAt.IsNull() == (life == 0)
	}
	return t.NamePrefix.Equal(wanted.NamePrefix) && life == checked(duration, t.ExpiresAfter.ValueStringPointer())
}
