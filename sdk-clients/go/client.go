// Package takt is a client for Takt's admin API.
//
// A [Client] has a field for each service of the API. Calls send a credential, are retried when that is safe, and
// fail with an [*Error]. [Items] iterates over a paginated list, [Client.Watch] streams changes, and
// [Client.DryRun] previews changes without applying them.
package takt

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

// Version is the version of the API that this package was generated from.
const Version = "0.4.0"

// adminToken is where a server keeps its admin token unless it is told otherwise.
const adminToken = "takt-data/control/admin.token"

// Config sets the server's address and the caller's credentials. Empty fields are read from the environment, as for
// `takt ctl`.
type Config struct {
	// Endpoint is an http or https URL. It defaults to TAKT_ENDPOINT, then to http://127.0.0.1:3200.
	Endpoint string
	// Credential authenticates the caller. It defaults to the token in the file that TAKT_TOKEN_FILE names. If that is
	// unset, the server is on localhost and there is no client certificate, the client uses
	// takt-data/control/admin.token in the current directory, if it exists.
	Credential Credential
	// CAFile is a PEM file with a CA to trust in addition to the system's CAs. It defaults to TAKT_CA.
	CAFile string
	// CertFile and KeyFile are the PEM files of a client certificate and its key. They default to TAKT_CERT and
	// TAKT_KEY.
	CertFile, KeyFile string
	// Timeout limits a call, including its retries, unless its context has a deadline. It defaults to 30 seconds.
	Timeout time.Duration
	// DialOptions are extra gRPC options for the connection. Their interceptors run for each attempt.
	DialOptions []grpc.DialOption
}

// Client is a connection to a server. It is safe for concurrent use.
type Client struct {
	Services
	conn conn
}

// New creates a client, which connects on its first call. It returns an error if the configuration is invalid.
func New(config Config) (*Client, error) {
	config.Endpoint = cmp.Or(config.Endpoint, os.Getenv("TAKT_ENDPOINT"), "http://127.0.0.1:3200")
	config.CAFile = cmp.Or(config.CAFile, os.Getenv("TAKT_CA"))
	if config.CertFile == "" && config.KeyFile == "" {
		config.CertFile, config.KeyFile = os.Getenv("TAKT_CERT"), os.Getenv("TAKT_KEY")
	}
	endpoint, err := url.Parse(config.Endpoint)
	if err != nil || defaultPorts[endpoint.Scheme] == "" || endpoint.Hostname() == "" {
		return nil, fmt.Errorf("takt: `%s` is not a URL such as `http://127.0.0.1:3200`", config.Endpoint)
	}
	transport, err := config.transport(endpoint)
	if err != nil {
		return nil, fmt.Errorf("takt: %w", err)
	}
	address := net.JoinHostPort(endpoint.Hostname(), cmp.Or(endpoint.Port(), defaultPorts[endpoint.Scheme]))
	channel, err := grpc.NewClient("dns:///"+address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithUserAgent("takt-go/" + Version),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(256 << 20)),
		// Without pings, repeats would be sent into a dead connection until the kernel gives it up.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: silenceMax, Timeout: 5 * time.Second}),
		// gRPC's own pauses between connections grow to two minutes, which is longer than a call waits.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: pauseMin, Multiplier: 2, Jitter: 0.2, MaxDelay: pauseMax},
			MinConnectTimeout: 10 * time.Second,
		}),
	}, config.DialOptions...)...)
	if err != nil {
		return nil, fmt.Errorf("takt: %w", err)
	}
	timeout := cmp.Or(config.Timeout, 30*time.Second)
	return newClient(conn{channel: channel, credential: config.credential(endpoint), timeout: timeout}), nil
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

func newClient(conn conn) *Client {
	return &Client{Services: newServices(conn), conn: conn}
}

// DryRun returns a client that shares this connection and previews changes: the server validates each change and
// returns its result, but writes nothing. Reads (Get…, List…) work normally. Methods that do not support dry runs
// fail with [ErrNoDryRun] and are not sent.
func (c *Client) DryRun() *Client {
	conn := c.conn
	conn.dryRun = true
	return newClient(conn)
}

// Close closes the connection and cancels all calls on it, including those of clients from [Client.DryRun].
func (c *Client) Close() error {
	return c.conn.channel.Close()
}

func (c Config) credential(endpoint *url.URL) Credential {
	if c.Credential.token != nil {
		return c.Credential
	}
	if file := os.Getenv("TAKT_TOKEN_FILE"); file != "" {
		return TokenFile(file)
	}
	// A token that is found is for this machine only.
	if c.CertFile == "" && slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, endpoint.Hostname()) {
		if _, err := os.Stat(adminToken); !errors.Is(err, fs.ErrNotExist) {
			return TokenFile(adminToken)
		}
	}
	return Token("")
}

func (c Config) transport(endpoint *url.URL) (credentials.TransportCredentials, error) {
	if (c.CertFile == "") != (c.KeyFile == "") {
		return nil, errors.New("set both the client certificate and its key, or neither")
	}
	if endpoint.Scheme == "http" {
		return insecure.NewCredentials(), nil
	}
	config := &tls.Config{}
	if c.CAFile != "" {
		pem, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA certificate file: %w", err)
		}
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			return nil, fmt.Errorf("cannot load the system's CA certificates: %w", err)
		}
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA file `%s` contains no PEM certificate", c.CAFile)
		}
	}
	if c.CertFile != "" {
		identity, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{identity}
	}
	return credentials.NewTLS(config), nil
}
