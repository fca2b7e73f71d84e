// Package provider keeps what Takt's control plane holds as a configuration says.
//
// kind.go is the life of every resource, once, and drift.go tells a change from another spelling. A file such as
// tenant.go is one kind of resource: its schema, and how it is read, put and removed.
package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	takt "takt.example/sdk-clients/go"
)

// New returns the provider.
func New() provider.Provider { return taktProvider{} }

type taktProvider struct{}

type settings struct {
	Endpoint  *string `tfsdk:"endpoint"`
	Token     *string `tfsdk:"token"`
	TokenFile *string `tfsdk:"token_file"`
	OIDC      *struct {
		Issuer       string   `tfsdk:"issuer"`
		ClientID     string   `tfsdk:"client_id"`
		ClientSecret string   `tfsdk:"client_secret"`
		Scopes       []string `tfsdk:"scopes"`
	} `tfsdk:"oidc"`
	CAFile   *string `tfsdk:"ca_file"`
	CertFile *string `tfsdk:"cert_file"`
	KeyFile  *string `tfsdk:"key_file"`
}

func (taktProvider) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName, resp.Version = "takt", takt.Version
}

func (taktProvider) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema = schema.Schema{Attributes: map[string]schema.Attribute{
		"endpoint":   schema.StringAttribute{Optional: true, Description: "URL of the server. Default: TAKT_ENDPOINT, else http://127.0.0.1:3200."},
		"token":      schema.StringAttribute{Optional: true, Sensitive: true, Description: "API token to authenticate with."},
		"token_file": schema.StringAttribute{Optional: true, Description: "Path to a file that contains the API token. Default: TAKT_TOKEN_FILE."},
		"oidc": schema.SingleNestedAttribute{Optional: true, Description: "Client credentials for authenticating through an OpenID Connect provider.", Attributes: map[string]schema.Attribute{
			"issuer":        schema.StringAttribute{Required: true},
			"client_id":     schema.StringAttribute{Required: true},
			"client_secret": schema.StringAttribute{Required: true, Sensitive: true},
			"scopes":        schema.ListAttribute{Optional: true, ElementType: stringType},
		}},
		"ca_file":   schema.StringAttribute{Optional: true, Description: "Path to a PEM file with a CA certificate to trust. Default: TAKT_CA."},
		"cert_file": schema.StringAttribute{Optional: true, Description: "Path to a PEM file with the client certificate. Default: TAKT_CERT."},
		"key_file":  schema.StringAttribute{Optional: true, Description: "Path to a PEM file with the client certificate's private key. Default: TAKT_KEY."},
	}}
}

func (taktProvider) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	// The environment must not stand in for a value that is still to come. What is new can be planned without a server.
	if !req.Config.Raw.IsFullyKnown() {
		return
	}
	var s settings
	if resp.Diagnostics.Append(req.Config.Get(ctx, &s)...); resp.Diagnostics.HasError() {
		return
	}
	config := takt.Config{Endpoint: orZero(s.Endpoint), CAFile: orZero(s.CAFile), CertFile: orZero(s.CertFile), KeyFile: orZero(s.KeyFile)}
	var credentials []takt.Credential
	if s.Token != nil {
		credentials = append(credentials, takt.Token(*s.Token))
	}
	if s.TokenFile != nil {
		credentials = append(credentials, takt.TokenFile(*s.TokenFile))
	}
	if s.OIDC != nil {
		credentials = append(credentials, takt.OIDC(s.OIDC.Issuer, s.OIDC.ClientID, s.OIDC.ClientSecret, s.OIDC.Scopes...))
	}
	if len(credentials) > 1 {
		resp.Diagnostics.AddError("Conflicting credentials", "Set only one of `token`, `token_file` and `oidc`.")
		return
	}
	if len(credentials) == 1 {
		config.Credential = credentials[0]
	}
	client, err := takt.New(config)
	if err != nil {
		resp.Diagnostics.AddError("Cannot configure the provider", err.Error())
		return
	}
	resp.ResourceData = client
}

func (taktProvider) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{
		tenants.resource, overrideLayers.resource, accessPolicies.resource, tokens.resource,
		samplingSets.resource, rateCards.resource, ruleGroups.resource, attributeRules.resource, exemptions.resource,
	}
}

func (taktProvider) DataSources(context.Context) []func() datasource.DataSource { return nil }
