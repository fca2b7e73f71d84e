package provider

import (
	"cmp"
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

type tenant struct {
	Name         string            `tfsdk:"name"`
	DisplayName  *string           `tfsdk:"display_name"`
	Labels       map[string]string `tfsdk:"labels"`
	BlockFormat  *string           `tfsdk:"block_format"`
	Cell         *string           `tfsdk:"cell"`
	Suspended    *bool             `tfsdk:"suspended"`
	ForceDestroy *bool             `tfsdk:"force_destroy"`
}

var tenants = kind[tenant]{
	name: "tenant",
	keys: []string{"name"},
	schema: schema.Schema{Description: "A tenant: a team or customer whose traces and settings are separate from those of others.", Attributes: attributes{
		"name":          required.fixed("Tenant ID, as sent in the `X-Scope-OrgID` header."),
		"display_name":  optional.text("Human-readable name."),
		"labels":        optional.textMap("Labels for organising and filtering."),
		"block_format":  optional.text("Format of new blocks: `native` (default), `vparquet4` or `vparquet5`.", parses(choice[adminv1.BlockFormat])),
		"cell":          optional.text("Cell that serves the tenant. Default: any."),
		"suspended":     optional.flag("If true, the tenant can read but not write."),
		"force_destroy": optional.flag("Set to true and apply before you destroy the tenant. Destroying it purges its traces, and its ID cannot be reused."),
	}},
	read: func(ctx context.Context, api api, known *tenant) (*tenant, uint64, error) {
		answer, err := api.Tenant.GetTenant(ctx, &adminv1.GetTenantRequest{Tenant: known.Name})
		return tenantOf(answer.GetTenant()), answer.GetTenant().GetVersion(), err
	},
	put: putTenant,
	remove: func(ctx context.Context, api api, stated *tenant, change *adminv1.Change) error {
		// A replacement that is asked for with -replace or by a taint is not to be seen in the plan.
		if !orZero(stated.ForceDestroy) {
			return errors.New(protected)
		}
		_, err := api.Tenant.DeleteTenant(ctx, &adminv1.DeleteTenantRequest{Change: change, Tenant: stated.Name})
		return err
	},
	plan: protectTenant,
}

func putTenant(ctx context.Context, api api, old, wanted *tenant, change *adminv1.Change) (*tenant, error) {
	format := cmp.Or(checked(choice[adminv1.BlockFormat], wanted.BlockFormat), adminv1.BlockFormat_BLOCK_FORMAT_NATIVE)
	if old == nil {
		answer, err := api.Tenant.CreateTenant(ctx, &adminv1.CreateTenantRequest{
			Tenant: wanted.Name, DisplayName: orZero(wanted.DisplayName), Labels: wanted.Labels,
			BlockFormat: format, Cell: orZero(wanted.Cell), Suspended: orZero(wanted.Suspended),
		})
		return tenantOf(answer.GetTenant()), err
	}
	answer, err := api.Tenant.UpdateTenant(ctx, &adminv1.UpdateTenantRequest{
		Change: change, Tenant: wanted.Name, DisplayName: new(orZero(wanted.DisplayName)),
		SetLabels: wanted.Labels, ClearLabels: dropped(old.Labels, wanted.Labels),
		BlockFormat: format, Cell: new(orZero(wanted.Cell)), Suspended: new(orZero(wanted.Suspended)),
	})
	return tenantOf(answer.GetTenant()), err
}

func tenantOf(t *adminv1.Tenant) *tenant {
	if t == nil || t.State == adminv1.TenantState_TENANT_STATE_DELETING || t.State == adminv1.TenantState_TENANT_STATE_DELETED {
		return nil
	}
	return &tenant{
		Name: t.Tenant, DisplayName: orNull(t.DisplayName), Labels: t.Labels, Cell: orNull(t.Cell),
		BlockFormat: word(t.BlockFormat, adminv1.BlockFormat_BLOCK_FORMAT_NATIVE),
		Suspended:   orNull(t.State == adminv1.TenantState_TENANT_STATE_SUSPENDED),
	}
}

// protectTenant refuses the plan: by the time of the deletion, all that depends on the tenant would be gone.
func protectTenant(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var old tenant
	var name types.String
	resp.Diagnostics.Append(req.State.Get(ctx, &old)...)
	if !req.Plan.Raw.IsNull() {
		resp.Diagnostics.Append(req.Plan.GetAttribute(ctx, path.Root("name"), &name)...)
	}
	if name.ValueString() != old.Name && !orZero(old.ForceDestroy) {
		resp.Diagnostics.AddError("Tenant `"+old.Name+"` would be deleted", protected)
	}
}

const protected = "Deleting the tenant purges its traces, and its ID cannot be reused. To confirm, apply `force_destroy = true` first."
