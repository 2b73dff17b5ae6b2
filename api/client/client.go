// Package client is the Go client of Muster's REST API. It submits and follows jobs, reads their output, and lists nodes and
// events. It imports only the standard library and the documents in package muster/api/v1.
//
// A client asks the first controller that it reaches for the addresses of the others. While a controller is down or busy, or
// the cluster elects a leader, it repeats a request on each of them in turn. A change is never made twice.
//
// If the cluster refuses a request, the error wraps a [v1.Error]; see [Code].
package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
	"unicode"

	v1 "muster/api/v1"
)

// Config says how to reach a cluster.
type Config struct {
	// URLs has the addresses of one or more controllers, such as https://c1:6820.
	URLs []string
	// Token is from scontrol token, or is a portal's. It may be empty if Transport adds the credentials.
	Token string
	// CAFile names a file of PEM certificates to trust besides the system's. It cannot be combined with Transport.
	CAFile string
	// Transport, if set, sends the requests.
	Transport http.RoundTripper
	// RetryTimeout is for how long a request is repeated. The default is one minute, and the maximum ten minutes.
	RetryTimeout time.Duration
}

// hostCAFile holds the cluster's CA certificate on each of its hosts.
const hostCAFile = "/etc/muster/ca.pem"

// FromEnvironment reads URLs from MUSTER_URL, Token from SLURM_JWT and CAFile from MUSTER_CA_FILE. On a host of the
// cluster, CAFile defaults to the cluster's certificate.
func FromEnvironment() Config {
	// A token that was pasted, or read from a file, may have blanks and a byte order mark around it.
	token := strings.TrimFunc(os.Getenv("SLURM_JWT"), func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
	config := Config{Token: token, CAFile: os.Getenv("MUSTER_CA_FILE")}
	if address := os.Getenv("MUSTER_URL"); address != "" {
		config.URLs = []string{address}
	}
	if _, err := os.Stat(hostCAFile); err == nil {
		config.CAFile = cmp.Or(config.CAFile, hostCAFile)
	}
	return config
}

// Client makes requests as one user. It is safe for concurrent use.
type Client struct {
	transport    http.RoundTripper
	controllers  *controllers
	token        string
	user         *string // for whom a portal acts; nil for the owner of the token
	retryTimeout time.Duration
}

// New checks config and returns a client. It does not contact the cluster.
func New(config Config) (*Client, error) {
	switch {
	case len(config.URLs) == 0:
		return nil, errors.New("no controller is named: set MUSTER_URL or Config.URLs to an address such as https://c1:6820")
	case config.Token == "" && config.Transport == nil:
		return nil, errors.New("no token is given: run export $(scontrol token), or set Config.Token")
	case strings.ContainsFunc(config.Token, unicode.IsSpace):
		return nil, errors.New("the token contains white space: remove it")
	case config.CAFile != "" && config.Transport != nil:
		return nil, errors.New("both Config.CAFile and Config.Transport are set: give the certificate to the transport, and clear CAFile")
	case config.RetryTimeout < 0 || config.RetryTimeout > maxRetryTimeout:
		return nil, fmt.Errorf("retry timeout %s: want from 0 to %s", config.RetryTimeout, maxRetryTimeout)
	}
	controllers, err := newControllers(config.URLs)
	if err != nil {
		return nil, err
	}
	if config.Transport == nil {
		if config.Transport, err = newTransport(config.CAFile); err != nil {
			return nil, err
		}
	}
	return &Client{transport: config.Transport, controllers: controllers, token: config.Token, retryTimeout: cmp.Or(config.RetryTimeout, time.Minute)}, nil
}

func newTransport(caFile string) (*http.Transport, error) {
	const connectTimeout = 10 * time.Second // outlasts a name server that does not answer
	transport := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout:     time.Minute,
		MaxIdleConnsPerHost: 16,
	}
	if caFile == "" {
		return transport, nil
	}
	certificates, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("read the CA certificate: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("read the system's CA certificates: %w", err)
	}
	if !roots.AppendCertsFromPEM(certificates) {
		return nil, fmt.Errorf("%s holds no PEM certificate: copy %s from a host of the cluster", caFile, hostCAFile)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	return transport, nil
}

// As returns a client that acts for the named user, and shares the connections of c. It needs a portal's token.
func (c *Client) As(user string) *Client {
	other := *c
	other.user = &user
	return &other
}

// Code returns the code of the [v1.Error] that err wraps, such as [v1.CodeNotFound], or "" if there is none. The code is
// [v1.CodeUnavailable] if no controller could be reached, and [v1.CodeOutcomeUnknown] if a change may have been made
// despite the error. Any other error means that it was not made.
func Code(err error) string {
	if e, ok := errors.AsType[*v1.Error](err); ok {
		return e.Code
	}
	return ""
}
