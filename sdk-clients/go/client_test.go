package takt_test

// What the scenario of all SDKs cannot show: what takes long, or is not to be seen on the wire.

import (
	"context"
	"errors"
	"fmt"
	"go/format"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/oauth2"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	takt "takt.example/sdk-clients/go"
	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

// connect returns a client of a server in memory that answers every method with handle.
func connect(t *testing.T, credential takt.Credential, handle func(grpc.ServerStream) error) *takt.Client {
	listener := bufconn.Listen(1 << 16)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return handle(stream) }))
	go server.Serve(listener)
	dial := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return listener.Dial() })
	client, err := takt.New(takt.Config{Endpoint: "http://127.0.0.1", Credential: credential, DialOptions: []grpc.DialOption{dial}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Stop() })
	return client
}

func TestOnlyWhatIsSafeAndMayHelpIsRepeated(t *testing.T) {
	unavailable, full := status.New(codes.Unavailable, ""), status.New(codes.ResourceExhausted, "")
	later, _ := full.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(8 * time.Second)}, &errdetails.ErrorInfo{Reason: "NEW"})
	synctest.Test(t, func(t *testing.T) {
		var answer atomic.Pointer[status.Status]
		var calls atomic.Int32
		client := connect(t, takt.Token(""), func(grpc.ServerStream) error { calls.Add(1); return answer.Load().Err() })
		expect := func(want int32, err error, is ...error) {
			t.Helper()
			if got := calls.Swap(0); got != want || err == nil || slices.ContainsFunc(is, func(is error) bool { return !errors.Is(err, is) }) {
				t.Errorf("%d calls and %v, want %d and %v", got, err, want, is)
			}
		}
		answer.Store(unavailable)
		_, err := client.Cluster.RemoveMember(ctx, nil)
		expect(1, err)
		_, err = client.DryRun().Cluster.RemoveMember(ctx, nil)
		expect(0, err, takt.ErrNoDryRun)

		answer.Store(full)
		request := &adminv1.CreateTenantRequest{Change: &adminv1.Change{}}
		_, err = client.DryRun().Tenant.CreateTenant(ctx, request)
		expect(1, err)
		if request.Change.CommandId != "" || request.Change.DryRun {
			t.Errorf("the caller's request became %v", request)
		}

		answer.Store(later)
		_, err = client.Tenant.CreateTenant(ctx, nil)
		expect(4, err, takt.Reason("NEW"), context.DeadlineExceeded) // At 0, 8, 16 and 24 of 30 seconds.
	})
}

func TestASilentWatchResumesAndASlowCallerIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := connect(t, takt.Token(""), func(stream grpc.ServerStream) error {
			var request adminv1.WatchRequest
			stream.RecvMsg(&request)
			stream.SendMsg(&adminv1.WatchResponse{Revision: request.AfterRevision + 1, Reset_: true, More: true})
			stream.SendMsg(&adminv1.WatchResponse{Revision: request.AfterRevision + 1})
			stream.SendMsg(&adminv1.WatchResponse{Revision: request.AfterRevision + 10})
			<-stream.Context().Done()
			return nil
		})
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var seen []string
		start := time.Now()
		for answer, err := range client.Watch(ctx, nil) {
			seen = append(seen, fmt.Sprint(answer.GetRevision(), time.Since(start).Truncate(time.Second), errors.Is(err, context.Canceled)))
			if len(seen) == 1 {
				time.Sleep(15 * time.Second)
			} else {
				cancel()
			}
		}
		if want := []string{"1 0s false", "11 25s false", "0 25s true"}; !slices.Equal(seen, want) {
			t.Errorf("got %q, want %q", seen, want)
		}
	})
}

type provider struct {
	fetches    atomic.Int32
	inTheClear bool
}

func (p *provider) RoundTrip(request *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	answer.Header().Set("Content-Type", "application/json")
	if request.URL.Path == "/token" {
		time.Sleep(time.Second)
		fmt.Fprintf(answer, `{"access_token": "secret-%d", "expires_in": 600}`, p.fetches.Add(1))
	} else if p.inTheClear {
		fmt.Fprint(answer, `{"issuer": "https://accounts.example", "token_endpoint": "http://accounts.example/token"}`)
	} else {
		fmt.Fprint(answer, `{"issuer": "https://accounts.example", "token_endpoint": "https://accounts.example/token"}`)
	}
	return answer.Result(), nil
}

func TestATokenIsFetchedOnceForAllAndAgainBeforeItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var provider provider
		ctx := context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: &provider})
		client := connect(t, takt.OIDC("https://accounts.example", "id", "secret"), func(stream grpc.ServerStream) error {
			return stream.SendMsg(&adminv1.WhoAmIResponse{})
		})
		for _, want := range []int32{1, 1, 2} {
			var callers sync.WaitGroup
			for range 8 {
				callers.Go(func() {
					if _, err := client.Session.WhoAmI(ctx, nil); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			if got := provider.fetches.Load(); got != want {
				t.Errorf("%d fetches, want %d", got, want)
			}
			time.Sleep(280 * time.Second)
		}
	})
}

func TestASecretForHTTPSIsNotSentInTheClear(t *testing.T) {
	provider := provider{inTheClear: true}
	ctx := context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: &provider})
	client := connect(t, takt.OIDC("https://accounts.example", "id", "secret"), func(stream grpc.ServerStream) error {
		return stream.SendMsg(&adminv1.WhoAmIResponse{})
	})
	if _, err := client.Session.WhoAmI(ctx, nil); err == nil || provider.fetches.Load() != 0 {
		t.Errorf("%d fetches, and %v", provider.fetches.Load(), err)
	}
}

func TestPrintingShowsNoSecret(t *testing.T) {
	for _, credential := range []takt.Credential{takt.Token("hunter2"), takt.OIDC("https://accounts.example", "id", "hunter2")} {
		config := takt.Config{Credential: credential}
		client := connect(t, credential, nil)
		if text := fmt.Sprintf("%+v %#v %+v %#v", config, config, client, client); strings.Contains(text, "hunter2") {
			t.Error(text)
		}
	}
}

func TestTheReadmeShowsCodeThatCompiles(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read("README.md"), -1)
	if first, err := format.Source([]byte(blocks[0][1])); err != nil || string(first) != read("examples/tenants/main.go") {
		t.Error("the first program is not examples/tenants/main.go")
	}
	examples := strings.ReplaceAll(read("example_test.go"), "\n\t", "\n")
	for _, block := range blocks[1:] {
		if !strings.Contains(examples, block[1]) {
			t.Errorf("not in example_test.go:\n%s", block[1])
		}
	}
	if !strings.Contains(read("../../Cargo.toml"), "\nversion = \""+takt.Version+"\"") {
		t.Errorf("the workspace is not at version %s", takt.Version)
	}
}
