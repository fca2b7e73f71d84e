// Package test runs the provider under OpenTofu against a real server.
package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	takt "takt.example/sdk-clients/go"
	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
	logv1 "takt.example/sdk-clients/go/gen/takt/control/log/v1"
)

const yes = "-auto-approve"

// ids are those to import, of all resources but the token.
var ids = map[string]string{
	"takt_tenant.shop": "shop", "takt_tenant.bank": "bank",
	"takt_overrides.shop": "shop", "takt_overrides.defaults": "@defaults",
	"takt_access_policy.collectors": "shop-collectors", "takt_access_policy.auditors": "auditors",
	"takt_sampling_policies.shop": "shop", "takt_sampling_policies.bank": "bank",
	"takt_rate_card.standard": "standard", "takt_rate_card.bulk": "bulk",
	"takt_rule_group.checkout":    "shop/checkout",
	"takt_rule_group.defaults[0]": "@defaults/group-0", "takt_rule_group.defaults[1]": "@defaults/group-1",
	"takt_rule_group.defaults[2]": "@defaults/group-2", "takt_rule_group.defaults[3]": "@defaults/group-3",
	"takt_attribute_rule.email": "shop/email", "takt_attribute_rule.sql": "bank/sql",
	"takt_attribute_rule.passwords": "@defaults/passwords", "takt_exemption.bank": "bank/passwords",
}

const token = "takt_token.collector"

func TestFromApplyToDestroy(t *testing.T) {
	w := newWorld(t)
	for _, step := range []struct {
		name string
		run  func(*world)
	}{
		{"apply", apply}, {"refusals", refusals}, {"change", change}, {"drift", drift},
		{"rotation", rotation}, {"import", importAll}, {"retention", retentionStays}, {"destroy", destroy},
	} {
		if !t.Run(step.name, func(t *testing.T) { w.T = t; step.run(w) }) {
			break
		}
	}
	w.T = t
}

func apply(w *world) {
	told := w.expect(all("create"), "apply", yes)
	w.expect(actions{}, "plan")
	w.contains(w.server(),
		`"displayName":"The shop"`, `"team":"red"`, `TENANT_STATE_SUSPENDED`, `"ingestion.rate_limit_bytes":"5000000"`,
		`CheckoutFails`, `group-0`, `group-1`, `group-2`, `group-3`, `\"keep_firing_for\":\"1h30m\"`, `\"limit\":10000`,
		`\"except_keys\":[\"support.*\"]`, `\"max_bytes\":1024`, `\"group\":1`, `"exemptions":["passwords"]`,
		`"aboveNs":"2000000000"`, `"values":["/a","/b"]`, `"toMinute":600`, `"maxBytesPerSecond":"20000"`, `"shadow":true`,
		`"expiresAt":"7258118400000000000"`, `REDACTION_MODE_SPANS`, `STAMP_ACTION_OVERWRITE`, `"inactive":true`, `span.level`,
		`"upTo":"500000000000"`, `"from":"2100-01-15"`, `PRICE_SCHEME_VOLUME`, `"included":"77"`, `"minimum":"5000000"`)
	secret := w.secret()
	if w.signIn(secret) != nil || strings.Contains(told.text, secret) {
		w.Fatal("the secret does not work, or was shown")
	}
	w.contains(w.read("terraform.tfstate"), `"sensitive_attributes":[[{"type":"get_attr","value":"secret"}]]`)
}

func refusals(w *world) {
	example := w.read("main.tf")
	w.edit(`"720h"`+"\n  expires", `"30 days"`+"\n  expires", `{ latency =`, `{ latenzy =`, `"ingestion.rate_limit_bytes"`, `"rules.groups"`, `"2027-01"`, `"2027-01-01"`)
	w.contains(w.refused("plan"), "`30 days` is not a duration", "latenzy", "takt_rule_group", "write the first of a month as `2027-01`")

	w.write("main.tf", example)
	w.edit(`"ingestion.rate_limit_bytes"`, `"ingestion.attribute_rules"`)
	w.contains(w.refused("plan"), "use a takt_attribute_rule resource")

	w.write("main.tf", example)
	w.edit(`name         = "shop"`, `name = "mall"`, `"2027-01"`, `"2027-02"`)
	w.contains(w.refused("plan"), "Tenant `shop` would be deleted", "the card has prices from 2027-01")

	w.write("main.tf", example)
	w.edit(`"compaction.block_retention" = "720h"`, `"compaction.block_retention" = "6m"`)
	w.contains(w.tofu("plan").text, "`6m` is in minutes, not months")

	w.write("main.tf", example+`
resource "takt_overrides" "twice" { fields = { "ingestion.rate_limit_spans" = 1 } }
resource "takt_tenant" "bad" { name = "a b" }`)
	w.contains(w.refused("apply", yes), "the resource already exists: import it", "TENANT_INVALID")
	w.write("main.tf", example)
}

func change(w *world) {
	// From here on the provider's block says where the server is, against the environment.
	w.write("provider.tf", fmt.Sprintf("provider \"takt\" {\n endpoint = %q\n token = file(%q)\n}", w.endpoint, w.adminToken))
	w.environment = []string{"TAKT_ENDPOINT=nowhere", "TAKT_TOKEN_FILE=nothing"}
	w.edit(
		`labels       = { team = "red" }`, "force_destroy = true",
		`"compaction.block_retention" = "720h"`, "", `"5MB"`, `"6MB"`,
		`["traces:write"]`, `["traces:write", "traces:read"]`,
		`rotate_after  = "720h"`, `rotate_after = "700h"`,
		`some = {`, `others = {`, `"5m"`, `"600s"`, `250000`, `240000`, `"support.*"`, `"sales.*"`,
	)
	secret := w.secret()
	w.expect(actions{
		"takt_tenant.shop": "update", "takt_overrides.shop": "update", "takt_access_policy.collectors": "update", token: "update",
		"takt_sampling_policies.shop": "update", "takt_rule_group.checkout": "update", "takt_rate_card.standard": "update",
		"takt_attribute_rule.email": "update",
	}, "apply", yes)
	server := w.server()
	w.contains(server, `"6000000"`, `"name":"others"`, `\"for\":\"10m\"`, `"unitPrice":"240000"`, `sales.*`)
	if gone := regexp.MustCompile(`"red"|block_retention|"some"`).FindString(server); gone != "" || w.secret() != secret {
		w.Fatalf("%s is still there, or the secret is another", gone)
	}
}

func drift(w *world) {
	ctx, wanted, revoked := w.Context(), w.server(), w.secret()
	shop := tenantScope("shop")
	reprice := func(minimum int64) {
		must(w.admin.Billing.UpdateRateCard(ctx, &adminv1.UpdateRateCardRequest{Card: "standard", Currency: "EUR", From: "2027-01", List: &logv1.PriceList{Minimum: minimum}}))
	}
	reprice(1)
	must(w.admin.Tenant.UpdateTenant(ctx, &adminv1.UpdateTenantRequest{Tenant: "shop", SetLabels: map[string]string{"by": "hand"}}))
	must(w.admin.Overrides.ChangeOverrides(ctx, &adminv1.ChangeOverridesRequest{Scope: shop, Set: map[string]string{"ingestion.rate_limit_spans": "7"}}))
	must(w.admin.RuleGroup.DeleteRuleGroup(ctx, &adminv1.DeleteRuleGroupRequest{Scope: shop, Name: "checkout"}))
	must(w.admin.AttributeRule.UpdateAttributeRule(ctx, &adminv1.UpdateAttributeRuleRequest{Scope: shop, Definition: `{"name": "email", "action": "drop", "detect": "email"}`}))
	must(w.admin.AttributeRule.DeleteExemption(ctx, &adminv1.DeleteExemptionRequest{Scope: tenantScope("bank"), Name: "passwords"}))
	must(w.admin.Policy.DeletePolicy(ctx, &adminv1.DeletePolicyRequest{Tenant: "shop", Policy: "others"}))
	must(w.admin.AccessPolicy.UpdateAccessPolicy(ctx, &adminv1.UpdateAccessPolicyRequest{Name: "auditors", Spec: &adminv1.AccessPolicySpec{Scopes: []string{"traces:read"}, Realms: []*adminv1.Realm{{Tenant: "*"}}}}))
	must(w.admin.Token.RevokeToken(ctx, &adminv1.RevokeTokenRequest{Name: w.tokenName()}))
	w.expect(actions{
		"takt_tenant.shop": "update", "takt_overrides.shop": "update", "takt_access_policy.auditors": "update", token: "replace",
		"takt_sampling_policies.shop": "update", "takt_rule_group.checkout": "create", "takt_rate_card.standard": "update",
		"takt_attribute_rule.email": "update", "takt_exemption.bank": "create",
	}, "plan", "-out=plan")

	reprice(2)
	w.contains(w.refused("apply", "plan"), "the resource changed on the server after the plan was made")
	w.expect(actions{"takt_rate_card.standard": "update"}, "apply", yes)
	if server := w.server(); server != wanted {
		w.Fatalf("mended to\n%s, not\n%s", server, wanted)
	}
	if w.signIn(revoked) == nil || w.signIn(w.secret()) != nil {
		w.Fatal("the revoked token was not replaced")
	}
}

func rotation(w *world) {
	old := w.secret()
	w.edit(`"700h"`, `"1ms"`)
	told := w.expect(actions{token: "replace"}, "apply", yes)
	if want := []string{"create " + token, "delete " + token}; !slices.Equal(told.done, want) {
		w.Fatalf("did %v, not %v", told.done, want)
	}
	if w.signIn(w.secret()) != nil || !errors.Is(w.signIn(old), takt.ErrUnauthenticated) {
		w.Fatalf("the new secret: %v; the old one: %v", w.signIn(w.secret()), w.signIn(old))
	}
	w.edit(`"1ms"`, `"700h"`)
}

func importAll(w *world) {
	imports := fmt.Sprintf("import {\n to = %s\n id = %q\n}\n", token, w.tokenName())
	for address, id := range ids {
		imports += fmt.Sprintf("import {\n to = %s\n id = %q\n}\n", address, id)
	}
	w.write("imports.tf", imports)
	if err := os.Remove(filepath.Join(w.dir, "terraform.tfstate")); err != nil {
		w.Fatal(err)
	}
	before := w.answers()
	// Updates are of those that are spelt otherwise, or have attributes that the server does not keep.
	want := all("update")
	for _, address := range []string{
		"takt_access_policy.collectors", "takt_overrides.defaults", "takt_rate_card.standard", "takt_rate_card.bulk",
		"takt_attribute_rule.email", "takt_attribute_rule.sql", "takt_exemption.bank",
	} {
		want[address] = "import"
	}
	w.expect(want, "apply", yes)
	if after := w.answers(); after != before {
		w.Fatalf("the import has changed\n%s to\n%s", before, after)
	}
	w.expect(actions{}, "plan")
}

func retentionStays(w *world) {
	const tenant = "resource \"takt_tenant\" \"vault\" {\nname = \"vault\"\nforce_destroy = true\n}\n"
	w.write("vault.tf", tenant+`resource "takt_overrides" "vault" {
		tenant = takt_tenant.vault.name
		fields = { "compaction.block_retention" = "2160h", "ingestion.rate_limit_bytes" = "1MB" }
	}`)
	w.tofu("apply", yes)
	w.write("vault.tf", tenant)
	w.tofu("apply", yes)
	scope := tenantScope("vault")
	left := must(w.admin.Overrides.GetOverrides(w.Context(), &adminv1.GetOverridesRequest{Scope: scope})).GetOverrides().GetFields()
	if len(left) != 1 || left["compaction.block_retention"] == "" {
		w.Fatalf("%v is left", left)
	}
	w.write("vault.tf", "")
	w.tofu("apply", yes)
}

func destroy(w *world) {
	ctx := w.Context()
	must(w.admin.Token.CreateToken(ctx, &adminv1.CreateTokenRequest{Name: "by-hand", Policy: "shop-collectors"}))
	w.contains(w.refused("destroy", yes), "the token `by-hand` still uses this access policy")
	must(w.admin.Token.RevokeToken(ctx, &adminv1.RevokeTokenRequest{Name: "by-hand"}))
	w.expect(actions{"takt_access_policy.collectors": "delete", "takt_tenant.shop": "delete"}, "destroy", yes)
	server := w.server()
	if left := regexp.MustCompile(`STATE_ACTIVE|STATE_SUSPENDED|"fields"|"spec"|"cards"|"definition"|"exemptions"`).FindString(server); left != "" {
		w.Fatalf("%s is left in\n%s", left, server)
	}
}

func tenantScope(tenant string) *adminv1.Scope {
	return &adminv1.Scope{Scope: &adminv1.Scope_Tenant{Tenant: tenant}}
}

func all(action string) actions {
	all := actions{token: action}
	for address := range ids {
		all[address] = action
	}
	return all
}

// answers is what the server has of all but tokens, as JSON.
func (w *world) answers() (text string) {
	ctx := w.Context()
	defaults := &adminv1.Scope{Scope: &adminv1.Scope_Defaults{Defaults: true}}
	for _, answer := range []proto.Message{
		must(w.admin.Tenant.ListTenants(ctx, nil)),
		must(w.admin.AccessPolicy.ListAccessPolicies(ctx, &adminv1.ListAccessPoliciesRequest{Tenant: "shop"})),
		must(w.admin.AccessPolicy.ListAccessPolicies(ctx, &adminv1.ListAccessPoliciesRequest{Tenant: "bank"})),
		must(w.admin.Billing.ListRateCards(ctx, nil)),
		must(w.admin.Overrides.GetOverrides(ctx, &adminv1.GetOverridesRequest{Scope: tenantScope("shop")})).Overrides,
		must(w.admin.Overrides.GetOverrides(ctx, &adminv1.GetOverridesRequest{Scope: defaults})).Overrides,
		must(w.admin.RuleGroup.ListRuleGroups(ctx, &adminv1.ListRuleGroupsRequest{Scope: tenantScope("shop")})),
		must(w.admin.AttributeRule.ListAttributeRules(ctx, &adminv1.ListAttributeRulesRequest{Scope: tenantScope("shop")})),
		must(w.admin.AttributeRule.ListAttributeRules(ctx, &adminv1.ListAttributeRulesRequest{Scope: tenantScope("bank")})),
		must(w.admin.Policy.GetPolicySet(ctx, &adminv1.GetPolicySetRequest{Tenant: "shop"})),
		must(w.admin.Policy.GetPolicySet(ctx, &adminv1.GetPolicySetRequest{Tenant: "bank"})),
	} {
		text += string(must(json.Marshal(json.RawMessage(must(protojson.Marshal(answer)))))) + "\n"
	}
	return text
}

// server is the same without what tells of its history.
func (w *world) server() string {
	return regexp.MustCompile(`"(version|id|createdAt|changedAt)":"?\d+"?`).ReplaceAllString(w.answers(), "")
}

func (w *world) secret() string {
	var state struct {
		Outputs map[string]struct{ Value string }
	}
	if err := json.Unmarshal([]byte(w.read("terraform.tfstate")), &state); err != nil {
		w.Fatal(err)
	}
	return state.Outputs["collector_token"].Value
}

func (w *world) tokenName() string {
	tokens := must(w.admin.Token.ListTokens(w.Context(), &adminv1.ListTokensRequest{Policy: "shop-collectors"})).Tokens
	if len(tokens) != 1 || tokens[0].ExpiresAt == nil {
		w.Fatalf("not one token that expires: %v", tokens)
	}
	return tokens[0].Name
}

func (w *world) signIn(secret string) error {
	_, err := w.client(takt.Token(secret)).Session.WhoAmI(w.Context(), nil)
	return err
}
