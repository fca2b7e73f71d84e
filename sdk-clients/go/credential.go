package takt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"google.golang.org/grpc/codes"
)

// Credential authenticates the caller. If the server rejects a renewable token, the client renews it once and
// retries the call. Printing a Credential does not reveal its secret.
type Credential struct {
	// token gives the token to present, if it can another than the refused one. It fails with an *Error.
	token     func(ctx context.Context, refused string) (string, error)
	renewable bool
}

// Token returns a credential with a fixed token. With an empty token, calls are sent without one.
func Token(token string) Credential {
	return Credential{token: func(context.Context, string) (string, error) { return usable(token) }}
}

// TokenFile returns a credential that reads the token from a file for each call, so you can replace the file at any
// time.
func TokenFile(path string) Credential {
	return Credential{renewable: true, token: func(context.Context, string) (string, error) {
		token, err := os.ReadFile(path)
		if err != nil {
			return "", local(codes.Unauthenticated, fmt.Errorf("cannot read the token: %w", err))
		}
		return usable(string(token))
	}}
}

// TokenSource returns a credential that gets a token from source for each call. The source must do its own caching,
// for example with [oauth2.ReuseTokenSource]. It also needs its own timeout, because it receives no context.
func TokenSource(source oauth2.TokenSource) Credential {
	return Credential{renewable: true, token: func(context.Context, string) (string, error) {
		token, err := source.Token()
		if err != nil {
			return "", local(codes.Unauthenticated, fmt.Errorf("cannot get a token: %w", err))
		}
		return usable(token.AccessToken)
	}}
}

// OIDC returns a credential that gets tokens from an OpenID provider with the client credentials grant, and renews
// them before they expire. To use a custom HTTP client for the provider, set [oauth2.HTTPClient] in the call's
// context.
func OIDC(issuer, clientID, clientSecret string, scopes ...string) Credential {
	provider := &provider{
		issuer: issuer,
		config: clientcredentials.Config{ClientID: clientID, ClientSecret: clientSecret, Scopes: scopes},
		turn:   make(chan struct{}, 1),
	}
	return Credential{renewable: true, token: provider.current}
}

func usable(token string) (string, error) {
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", local(codes.Unauthenticated, errors.New("the token contains characters that are not allowed in an HTTP header"))
	}
	return token, nil
}

// provider caches a token. The cache of oauth2 can neither be told of a refusal nor be cancelled.
type provider struct {
	issuer string

	turn    chan struct{} // A lock on the rest, for which waiting can be given up.
	config  clientcredentials.Config
	token   string
	renewAt time.Time // Zero when the provider names no expiry.
}

func (p *provider) current(ctx context.Context, refused string) (string, error) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return "", local(codes.Unavailable, fmt.Errorf("the call ended while waiting for a token from `%s`", p.issuer))
	}
	if p.token != "" && p.token != refused && (p.renewAt.IsZero() || time.Now().Before(p.renewAt)) {
		return usable(p.token)
	}
	if p.config.TokenURL == "" {
		if err := p.discover(ctx); err != nil {
			return "", err
		}
	}
	token, err := p.config.Token(ctx)
	if err != nil {
		code := codes.Unavailable
		if answer, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			code = codeOf(answer.Response)
		}
		return "", local(code, fmt.Errorf("cannot get a token from `%s`: %w", p.issuer, err))
	}
	p.token, p.renewAt = token.AccessToken, time.Time{}
	if !token.Expiry.IsZero() {
		p.renewAt = token.Expiry.Add(-min(time.Until(token.Expiry)/2, time.Minute))
	}
	return usable(p.token)
}

func (p *provider) discover(ctx context.Context) error {
	issuer := strings.TrimSuffix(p.issuer, "/")
	fail := func(code codes.Code, err error) error {
		return local(code, fmt.Errorf("cannot discover the OpenID provider `%s`: %w", p.issuer, err))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, issuer+"/.well-known/openid-configuration", nil)
	if err != nil || defaultPorts[request.URL.Scheme] == "" {
		return fail(codes.Unauthenticated, errors.New("the issuer is not an http or https URL"))
	}
	answer, err := oauth2.NewClient(ctx, nil).Do(request)
	if err != nil {
		return fail(codes.Unavailable, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fail(codeOf(answer), errors.New(answer.Status))
	}
	var document struct {
		Issuer   string `json:"issuer"`
		TokenURL string `json:"token_endpoint"`
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, 1<<20)).Decode(&document); err != nil {
		return fail(codes.Unauthenticated, err)
	}
	if strings.TrimSuffix(document.Issuer, "/") != issuer {
		return fail(codes.Unauthenticated, fmt.Errorf("its discovery document names the issuer `%s`; configure that issuer instead", document.Issuer))
	}
	if document.TokenURL == "" {
		return fail(codes.Unauthenticated, errors.New("its discovery document has no `token_endpoint`"))
	}
	if request.URL.Scheme == "https" && !strings.HasPrefix(document.TokenURL, "https://") {
		return fail(codes.Unauthenticated, fmt.Errorf("its token endpoint `%s` does not use https, so the client secret was not sent", document.TokenURL))
	}
	p.config.TokenURL = document.TokenURL
	return nil
}

// codeOf tells a provider that is away from one that says no.
func codeOf(answer *http.Response) codes.Code {
	if answer.StatusCode >= 500 || answer.StatusCode == http.StatusTooManyRequests {
		return codes.Unavailable
	}
	return codes.Unauthenticated
}
