// Package takt is a client of the admin API of Takt.
//
// A [Client] has every service of the contract as a field. Its calls carry a credential, are repeated where that is
// safe, and fail with an [*Error]. [Items] goes through the pages of a list, [Client.Watch] follows what changes, and
// [Client.DryRun] only tries.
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

// Version is that of the contract which this package was generated from.
const Version = "0.1.0"

// adminToken is where a server keeps its admin token unless it is told otherwise.
const adminToken = "takt-data/control/admin.token"

// Config says where the server is and who calls. What is left empty comes from the environment, as for `takt ctl`.
type Config struct {
	// Endpoint is an http or https URL. Default: TAKT_ENDPOINT, else http://127.0.0.1:3200.
	Endpoint string
	// Credential says who calls. Default: the file TAKT_TOKEN_FILE; else, for a server on this machine and without a
	// client certificate, takt-data/control/admin.token of the current directory if it exists.
	Credential Credential
	// CAFile is PEM of an authority to trust beside those of the machine. Default: TAKT_CA.
	CAFile string
	// CertFile and KeyFile are PEM of a certificate to present. Default: TAKT_CERT and TAKT_KEY.
	CertFile, KeyFile string
	// Timeout bounds a call with all its repeats, unless its context has a deadline. Default: 30 seconds.
	Timeout time.Duration
	// DialOptions are added to the connection's. Interceptors among them see each attempt.
	DialOptions []grpc.DialOption
}

// Client is a connection to a server. It is safe for concurrent use.
type Client struct {
	Services
	conn conn
}

// New makes a client, which connects with its first call. It fails when the configuration is not usable.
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

// DryRun returns a view of the client in which every change is decided and answered, and nothing is written. A method
// that is neither a read (Get…, List…) nor can be tried is refused with [ErrNoDryRun] and not sent.
func (c *Client) DryRun() *Client {
	conn := c.conn
	conn.dryRun = true
	return newClient(conn)
}

// Close ends the connection, which a client shares with its views, and all calls on it.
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
