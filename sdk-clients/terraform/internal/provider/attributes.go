package provider

// Attributes, and their values on the way to the server and back. What is left out is null here and zero there.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"google.golang.org/protobuf/reflect/protoreflect"
)

type attributes = map[string]schema.Attribute

var stringType = types.StringType

// presence says whether an attribute must be given.
type presence bool

const required, optional presence = true, false

func (p presence) text(doc string, checks ...validator.String) schema.StringAttribute {
	return schema.StringAttribute{Required: bool(p), Optional: !bool(p), Description: doc, Validators: checks}
}

// fixed is a text that cannot be changed but by replacing the resource.
func (p presence) fixed(doc string, checks ...validator.String) schema.StringAttribute {
	attribute := p.text(doc, checks...)
	attribute.PlanModifiers = []planmodifier.String{stringplanmodifier.RequiresReplace()}
	return attribute
}

func (p presence) flag(doc string) schema.Attribute {
	return schema.BoolAttribute{Required: bool(p), Optional: !bool(p), Description: doc}
}

func (p presence) count(doc string) schema.Attribute {
	return schema.Int64Attribute{Required: bool(p), Optional: !bool(p), Description: doc, Validators: []validator.Int64{check{}}}
}

func (p presence) list(doc string) schema.Attribute {
	return schema.ListAttribute{Required: bool(p), Optional: !bool(p), Description: doc, ElementType: stringType}
}

func (p presence) set(doc string) schema.Attribute {
	return schema.SetAttribute{Required: bool(p), Optional: !bool(p), Description: doc, ElementType: stringType}
}

func (p presence) textMap(doc string, checks ...validator.Map) schema.Attribute {
	return schema.MapAttribute{Required: bool(p), Optional: !bool(p), Description: doc, ElementType: stringType, Validators: checks}
}

func (p presence) objects(doc string, of attributes) schema.Attribute {
	return schema.ListNestedAttribute{Required: bool(p), Optional: !bool(p), Description: doc, NestedObject: schema.NestedAttributeObject{Attributes: of}}
}

// objectMap has one object at least.
func objectMap(doc string, keys check, of attributes) schema.Attribute {
	return schema.MapNestedAttribute{Required: true, Description: doc, NestedObject: schema.NestedAttributeObject{Attributes: of}, Validators: []validator.Map{keys}}
}

// check validates a text by its function; a map by that it is not empty, and its keys by the function; and a number by
// that it is not negative.
type check struct{ text func(string) error }

// parses is the check that a text can be read.
func parses[T any](parse func(string) (T, error)) check {
	return check{func(text string) error { _, err := parse(text); return err }}
}

func (check) Description(context.Context) string         { return "" }
func (check) MarkdownDescription(context.Context) string { return "" }

func (c check) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if err := c.text(req.ConfigValue.ValueString()); err != nil {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid value", err.Error())
	}
}

func (c check) ValidateMap(_ context.Context, req validator.MapRequest, resp *validator.MapResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if len(req.ConfigValue.Elements()) == 0 {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid value", "the value is empty: add at least one element, or remove the resource")
	}
	for key := range req.ConfigValue.Elements() {
		if c.text == nil {
			break
		}
		if err := c.text(key); err != nil {
			resp.Diagnostics.AddAttributeError(req.Path.AtMapKey(key), "Invalid key", err.Error())
		}
	}
}

func (check) ValidateInt64(_ context.Context, req validator.Int64Request, resp *validator.Int64Response) {
	if req.ConfigValue.ValueInt64() < 0 {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid value", "the value must not be negative")
	}
}

// checked reads a text that has passed `parses(parse)`. Null is zero.
func checked[T any](parse func(string) (T, error), text *string) (value T) {
	if text == nil {
		return value
	}
	value, err := parse(*text)
	if err != nil {
		panic("an attribute was not validated: " + err.Error())
	}
	return value
}

// unixNanos reads a time.
func unixNanos(text string) (*uint64, error) {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil || at.Unix() < 0 || at.After(time.Unix(0, math.MaxInt64)) {
		return nil, fmt.Errorf("`%s` is not an RFC 3339 time between 1970 and 2262, such as `2030-01-31T12:00:00Z`", text)
	}
	return new(uint64(at.UnixNano())), nil
}

func timeText(nanos *uint64) *string {
	if nanos == nil {
		return nil
	}
	return new(time.Unix(0, int64(*nanos)).UTC().Format(time.RFC3339Nano))
}

type enum interface {
	~int32
	protoreflect.Enum
}

// choice reads `hide` as REDACTION_MODE_HIDE.
func choice[E enum](text string) (E, error) {
	var words []string
	values := E(0).Descriptor().Values()
	for i := 1; i < values.Len(); i++ {
		value := E(values.Get(i).Number())
		if words = append(words, *word(value, 0)); words[i-1] == text {
			return value, nil
		}
	}
	return 0, errors.New("the value must be one of " + strings.Join(words, ", "))
}

// word is the other way. What is so when nothing is said is null.
func word[E enum](value, unsaid E) *string {
	if value == unsaid || value == 0 {
		return nil
	}
	values := value.Descriptor().Values()
	known := values.ByNumber(value.Number())
	if known == nil { // Of a newer server.
		return new(fmt.Sprint(int32(value)))
	}
	prefix := strings.TrimSuffix(string(values.ByNumber(0).Name()), "UNSPECIFIED")
	return new(strings.ToLower(strings.TrimPrefix(string(known.Name()), prefix)))
}

func orZero[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

func orNull[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// each converts a list; the empty one becomes null.
func each[From, To any](list []From, convert func(From) To) (converted []To) {
	for _, item := range list {
		converted = append(converted, convert(item))
	}
	return converted
}

// dropped are the keys that are not wanted any more.
func dropped[T any](old, wanted map[string]T) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if _, stays := wanted[key]; !stays {
			keys = append(keys, key)
		}
	}
	return keys
}

func isPast(nanos *uint64) bool {
	return nanos != nil && *nanos <= uint64(time.Now().UnixNano())
}
