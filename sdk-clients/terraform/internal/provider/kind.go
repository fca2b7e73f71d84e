package provider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"google.golang.org/grpc/codes"

	takt "takt.example/sdk-clients/go"
	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

// A kind of resource, whose attributes are the fields of M.
type kind[M any] struct {
	name   string
	schema schema.Schema
	// keys are the attributes that say which one it is; joined by `/` they are the id to import.
	keys []string
	// read returns it as the server has it, or nil, and the version that guards a change of it. Of `known`, only the
	// keys are sure to be there.
	read func(ctx context.Context, api api, known *M) (*M, uint64, error)
	// put makes it as wanted; `old` is nil if it is not there. It returns what the server made of it, with an error
	// too if it came part of the way.
	put    func(ctx context.Context, api api, old, wanted *M, change *adminv1.Change) (*M, error)
	remove func(ctx context.Context, api api, stated *M, change *adminv1.Change) error
	// plan, if there is one, may amend or refuse the plan for one that exists.
	plan func(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse)

	client *takt.Client
}

// api is the server, and where to leave warnings.
type api struct {
	*takt.Client
	*diag.Diagnostics
}

// defaultsID stands in an id to import for a tenant that is left out. No tenant can have this name.
const defaultsID = "@defaults"

// attemptsMax bounds how often a write gives way to those of others, of which an apply makes ten at a time.
const attemptsMax = 100

func (k kind[M]) resource() resource.Resource { return &k }

func (k *kind[M]) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_" + k.name
}

func (k *kind[M]) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = k.schema
}

func (k *kind[M]) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	k.client, _ = req.ProviderData.(*takt.Client)
}

func (k *kind[M]) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if k.plan != nil && !req.State.Raw.IsNull() {
		k.plan(ctx, req, resp)
	}
}

func (k *kind[M]) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	words := strings.SplitN(req.ID, "/", len(k.keys))
	if len(words) < len(k.keys) || slices.Contains(words, "") {
		resp.Diagnostics.AddError("Cannot import", fmt.Sprintf("The import ID must have the form `%s`, but it is `%s`.", strings.ToUpper(strings.Join(k.keys, "/")), req.ID))
		return
	}
	for i, key := range k.keys {
		value := &words[i]
		if *value == defaultsID && k.schema.Attributes[key].IsOptional() {
			value = nil
		}
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(key), value)...)
	}
}

func (k *kind[M]) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	step := k.step(ctx, &resp.Diagnostics)
	now, _, err := step.find(req.State.Raw)
	switch {
	case err != nil:
		step.fail("read", err)
	case now == nil:
		resp.State.RemoveResource(ctx)
	default:
		told := step.value(now)
		resp.State.Raw = step.refreshed(req.State.Raw, step.recall(req.Private), told)
		step.remember(resp.Private, told)
	}
}

func (k *kind[M]) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	step := k.step(ctx, &resp.Diagnostics)
	key := step.only(req.Config.Raw, func(name string) bool { return slices.Contains(k.keys, name) })
	step.fail("create", step.guarded(key, func(now *M, change *adminv1.Change) error {
		if now != nil {
			return errors.New("the resource already exists: import it, or remove it first")
		}
		return step.write(nil, req.Plan, change, &resp.State, resp.Private)
	}))
}

func (k *kind[M]) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	step := k.step(ctx, &resp.Diagnostics)
	step.fail("update", step.guarded(req.State.Raw, func(now *M, change *adminv1.Change) error {
		if step.isStale(now, req.Private) {
			return errStale
		}
		return step.write(now, req.Plan, change, &resp.State, resp.Private)
	}))
}

func (k *kind[M]) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	step := k.step(ctx, &resp.Diagnostics)
	step.fail("delete", step.guarded(req.State.Raw, func(now *M, change *adminv1.Change) error {
		if now == nil {
			return nil
		}
		if step.isStale(now, req.Private) {
			return errStale
		}
		stated, err := step.model(req.State.Raw)
		if err != nil {
			return err
		}
		return k.remove(ctx, step.api, stated, change)
	}))
}

var errStale = errors.New("the resource changed on the server after the plan was made: create a new plan")

// step is one request about one resource.
type step[M any] struct {
	*kind[M]
	ctx context.Context
	api api
}

func (k *kind[M]) step(ctx context.Context, diagnostics *diag.Diagnostics) step[M] {
	return step[M]{k, ctx, api{k.client, diagnostics}}
}

func (s step[M]) fail(verb string, err error) {
	if err != nil {
		s.api.AddError(fmt.Sprintf("Cannot %s takt_%s", verb, s.name), strings.TrimPrefix(err.Error(), "takt: "))
	}
}

func (s step[M]) find(known tftypes.Value) (*M, uint64, error) {
	if s.client == nil {
		return nil, 0, errors.New("the provider's configuration is not known yet: first apply the resources that it depends on, using -target")
	}
	model, err := s.model(known)
	if err != nil {
		return nil, 0, err
	}
	now, version, err := s.read(s.ctx, s.api, model)
	// Without a reason it is some proxy's word, and no cause to forget anything.
	if refusal, ok := errors.AsType[*takt.Error](err); ok && refusal.Code == codes.NotFound && refusal.Reason != "" {
		return nil, 0, nil
	}
	return now, version, err
}

// guarded reads, and has the server refuse the write unless that is still so. The version is not that of the plan,
// since several resources may share one: a tenant's exemptions do.
func (s step[M]) guarded(known tftypes.Value, write func(now *M, change *adminv1.Change) error) error {
	for attempt := 1; ; attempt++ {
		now, version, err := s.find(known)
		if err != nil {
			return err
		}
		err = write(now, &adminv1.Change{IfMatch: &version})
		if !errors.Is(err, takt.ErrVersionMismatch) || attempt == attemptsMax {
			return err
		}
	}
}

func (s step[M]) write(old *M, plan tfsdk.Plan, change *adminv1.Change, state *tfsdk.State, private private) error {
	wanted, err := s.model(plan.Raw)
	if err != nil {
		return err
	}
	now, err := s.put(s.ctx, s.api, old, wanted, change)
	if now == nil {
		return err
	}
	told := s.value(now)
	s.remember(private, told)
	if state.Raw = told; err == nil {
		state.Raw = mapAttributes(plan.Raw, func(name string, planned tftypes.Value) tftypes.Value {
			if planned.IsKnown() {
				return planned
			}
			return parts(told)[name]
		})
	}
	return err
}

func (s step[M]) model(value tftypes.Value) (*M, error) {
	var model M
	if problems := (tfsdk.State{Schema: s.schema, Raw: value}).Get(s.ctx, &model); problems.HasError() {
		s.api.Append(problems...)
		return nil, errors.New("cannot convert a value in the configuration: remove null elements from lists, sets and maps")
	}
	return &model, nil
}

func (s step[M]) value(model *M) tftypes.Value {
	state := tfsdk.State{Schema: s.schema, Raw: tftypes.NewValue(s.schema.Type().TerraformType(s.ctx), nil)}
	s.api.Append(state.Set(s.ctx, model)...)
	return state.Raw
}
