package takt_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	takt "takt.example/sdk-clients/go"
	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

var (
	ctx    = context.Background()
	client *takt.Client
)

func ExampleNew() {
	client, err := takt.New(takt.Config{
		Endpoint:   "https://takt.example:3200",
		Credential: takt.OIDC("https://accounts.example", "deployer", os.Getenv("CLIENT_SECRET")),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
}

func ExampleError() {
	_, err := client.Tenant.CreateTenant(ctx, &adminv1.CreateTenantRequest{Tenant: "shop"})
	if errors.Is(err, takt.ErrTenantExists) {
		fmt.Println("it is there already")
	} else if refusal, ok := errors.AsType[*takt.Error](err); ok {
		fmt.Println(refusal.Code, refusal.Reason, refusal.Field, refusal.Message, refusal.RetryAfter)
	}
}

func ExampleClient_rules() {
	shop := &adminv1.Scope{Scope: &adminv1.Scope_Tenant{Tenant: "shop"}}
	group := `{"name": "errors", "rules": [{"alert": "Errors", "expr": "{ status = error } | rate() > 1"}]}`
	if _, err := client.RuleGroup.CreateRuleGroup(ctx, &adminv1.CreateRuleGroupRequest{Scope: shop, Definition: group}); err != nil {
		log.Fatal(err)
	}
	rule := `{"name": "email", "action": "mask", "detect": "email"}`
	if _, err := client.AttributeRule.CreateAttributeRule(ctx, &adminv1.CreateAttributeRuleRequest{Scope: shop, Definition: rule}); err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_DryRun() {
	tried, err := client.DryRun().Tenant.DeleteTenant(ctx, &adminv1.DeleteTenantRequest{Tenant: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(tried.Outcome.Sentences)
}

func ExampleItems() {
	request := &adminv1.ListTokensRequest{Policy: "collectors"}
	for token, err := range takt.Items(ctx, client.Token.ListTokens, request, (*adminv1.ListTokensResponse).GetTokens) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(token.Name)
	}
}

func ExampleClient_Watch() {
	request := &adminv1.WatchRequest{Resources: []adminv1.Resource{adminv1.Resource_RESOURCE_TENANT}}
	for revision, err := range client.Watch(ctx, request) {
		if err != nil {
			log.Fatal(err)
		}
		for _, change := range revision.Changes {
			fmt.Println(revision.Revision, change.Subject, change.Row.GetTenant())
		}
	}
}
