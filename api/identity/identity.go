// Package identity authenticates Muster's daemons to each other.
//
// Each cluster has its own certificate Authority. It issues every daemon a certificate that names
// a Peer: a cluster, a Role and a name. An Identity holds a daemon's own certificate, builds the
// TLS configurations that verify peers, tracks revocations, and signs and verifies messages and
// user tokens. A new host obtains its first certificate with a join Token.
package identity

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
)

// Role determines what other daemons trust a daemon to do.
type Role string

// Daemon roles.
const (
	Controller Role = "controller" // votes, signs, and may forward any call
	Compute    Role = "compute"    // runs jobs; trusted only about itself
	Login      Role = "login"      // forwards its users' calls
	Remote     Role = "remote"     // forwards only calls that carry a user token
)

// Peer is the daemon that a certificate identifies.
type Peer struct {
	Cluster string
	Role    Role
	Name    string
}

// String returns the URI that appears in the certificate: muster://CLUSTER/ROLE/NAME.
func (p Peer) String() string { return p.uri().String() }

func (p Peer) uri() *url.URL {
	return &url.URL{Scheme: "muster", Host: p.Cluster, Path: "/" + string(p.Role) + "/" + p.Name}
}

// validate rejects unknown roles and names that could not be parsed back from the URI.
func (p Peer) validate() error {
	if err := CheckName(p.Cluster); err != nil {
		return fmt.Errorf("cluster %w", err)
	}
	if err := CheckName(p.Name); err != nil {
		return fmt.Errorf("name %w", err)
	}
	if !slices.Contains([]Role{Controller, Compute, Login, Remote}, p.Role) {
		return fmt.Errorf("role %q: want %s, %s, %s or %s", p.Role, Controller, Compute, Login, Remote)
	}
	return nil
}

// CheckName returns an error, which starts with the quoted name, unless a certificate can hold name.
func CheckName(name string) error {
	if name == "" || len(name) > 255 || strings.ContainsFunc(name, isInvalidNameRune) {
		return fmt.Errorf("%q: want 1 to 255 letters, digits, '.', '_' or '-'", name)
	}
	return nil
}

func isInvalidNameRune(r rune) bool {
	isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("._-", r)
}

// ErrRefused is wrapped by every error that rejects a peer's certificate.
var ErrRefused = errors.New("peer refused")

// ErrOtherClusterID is wrapped by the error for a certificate from another cluster that has the same CA key.
var ErrOtherClusterID = errors.New("it belongs to another cluster that was created from the same secrets")

// PeerFromCertificate returns the peer that c identifies. It does not verify c.
func PeerFromCertificate(c *x509.Certificate) (Peer, error) {
	if len(c.URIs) != 1 || c.URIs[0].Scheme != "muster" {
		return Peer{}, fmt.Errorf("%w: certificate (%s) has no Muster cluster role", ErrRefused, c.Subject)
	}
	u := c.URIs[0]
	role, name, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	p := Peer{Cluster: u.Host, Role: Role(role), Name: name}
	if err := p.validate(); err != nil {
		return Peer{}, fmt.Errorf("%w: certificate has invalid identity %s: %v", ErrRefused, u, err)
	}
	return p, nil
}

// File names in a certificate directory.
const (
	fileCA    = "ca.pem"     // CA certificate
	fileCAKey = "ca-key.pem" // CA private key; on controllers only
	fileCert  = "cert.pem"   // the daemon's certificate
	fileKey   = "key.pem"    // the daemon's private key
)

// Identity holds a daemon's certificate and private key and the CA that it trusts. The embedded
// Peer is the daemon itself.
type Identity struct {
	Peer
	pair        tls.Certificate
	pool        *x509.CertPool
	authority   *x509.Certificate
	isRevoked   atomic.Pointer[func(Peer, int64) bool]
	revocations revocations // received from controllers
	lastSigner  atomic.Pointer[cachedSigner]
}

// Load reads a daemon's identity from ca.pem, cert.pem and key.pem in dir, along with any stored
// revocations.
func Load(dir string) (*Identity, error) {
	ca, err := os.ReadFile(filepath.Join(dir, fileCA))
	if err != nil {
		return nil, fmt.Errorf("read cluster CA certificate: %w", err)
	}
	if err := checkKeyPermissions(filepath.Join(dir, fileKey)); err != nil {
		return nil, err
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, fileCert), filepath.Join(dir, fileKey))
	if err != nil {
		return nil, fmt.Errorf("load daemon certificate from %s: %w", dir, err)
	}
	id, err := newIdentity(ca, pair, dir)
	if err != nil {
		return nil, err
	}
	id.revocations.dir = dir
	list, err := readRevocations(dir)
	if err != nil {
		return nil, err
	}
	if list != nil {
		id.enforceRevocations(list)
	}
	return id, nil
}

func newIdentity(ca []byte, pair tls.Certificate, dir string) (*Identity, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no certificate", filepath.Join(dir, fileCA))
	}
	peer, err := PeerFromCertificate(pair.Leaf)
	if err != nil {
		return nil, fmt.Errorf("load daemon certificate from %s: %w", dir, err)
	}
	block, _ := pem.Decode(ca)
	authority, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse %s: %w", filepath.Join(dir, fileCA), err)
	}
	return &Identity{Peer: peer, pair: pair, pool: pool, authority: authority}, nil
}

// SetRevocationCheck installs the function that reports whether a certificate is revoked, given
// its peer and its issue time (see IssuedAt).
func (i *Identity) SetRevocationCheck(revoked func(peer Peer, issuedMS int64) bool) {
	i.isRevoked.Store(&revoked)
}

// checkKeyPermissions returns an error if the key file is accessible to other users.
func checkKeyPermissions(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("check private key: %w", err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("private key %s is accessible to other users (mode %04o): set its mode to 0600", path, info.Mode().Perm())
	}
	return nil
}

// CA returns the certificate of the cluster's CA, which the caller must not modify.
func (i *Identity) CA() *x509.Certificate { return i.authority }

// Certificate returns the daemon's certificate and key, for serving HTTPS.
func (i *Identity) Certificate() *tls.Certificate { return &i.pair }

// AuthorityPEM returns the certificate of the cluster's CA.
func (i *Identity) AuthorityPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.authority.Raw})
}

// AuthorityID returns a hexadecimal hash that tells the cluster's CA from any that replaces it.
func (i *Identity) AuthorityID() string { return fmt.Sprintf("%x", sha256.Sum256(i.authority.Raw)) }

// ServerConfig returns the TLS configuration for a listener that accepts peers of this cluster
// with one of the given roles. protocols lists the supported ALPN names.
func (i *Identity) ServerConfig(protocols []string, roles ...Role) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{i.pair},
		ClientAuth:             tls.RequireAnyClientCert, // verified by VerifyConnection
		NextProtos:             protocols,
		VerifyConnection:       i.verifier(x509.ExtKeyUsageClientAuth, roles),
		SessionTicketsDisabled: true,
	}
}

// ClientConfig returns the TLS configuration for dialing a peer of this cluster with one of the
// given roles. The peer is identified by its certificate alone, not by the dialed address, because
// addresses change and have several forms.
func (i *Identity) ClientConfig(protocols []string, roles ...Role) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       []tls.Certificate{i.pair},
		InsecureSkipVerify: true, // skips host name checks; VerifyConnection checks the chain
		NextProtos:         protocols,
		VerifyConnection:   i.verifier(x509.ExtKeyUsageServerAuth, roles),
	}
}

// NodeClientConfig returns the TLS configuration for dialing the named compute node. A node has
// only a client certificate, so it can never pose as a controller. The name is checked too, so
// that root on a node that takes over another's address cannot read what users send to their
// steps.
func (i *Identity) NodeClientConfig(protocols []string, name string) *tls.Config {
	c := i.ClientConfig(protocols)
	compute := i.verifier(x509.ExtKeyUsageClientAuth, []Role{Compute})
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := compute(s); err != nil {
			return err
		}
		if peer, err := PeerFromConnection(s); err != nil || peer.Name != name {
			return fmt.Errorf("%w: found %s at the address of node %s", ErrRefused, peer, name)
		}
		return nil
	}
	return c
}

// verifier returns a tls.Config.VerifyConnection callback that applies verifyCertificate to the
// peer.
func (i *Identity) verifier(usage x509.ExtKeyUsage, roles []Role) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return fmt.Errorf("%w: no certificate presented", ErrRefused)
		}
		return i.verifyCertificate(s.PeerCertificates[0], usage, roles)
	}
}

// verifyCertificate checks a certificate's chain, key usage, cluster, revocation status and role.
func (i *Identity) verifyCertificate(leaf *x509.Certificate, usage x509.ExtKeyUsage, roles []Role) error {
	if err := i.verifyChain(leaf, usage); err != nil {
		return err
	}
	return i.authorize(leaf, roles)
}

// verifyChain checks that the cluster's CA issued leaf for the given key usage.
func (i *Identity) verifyChain(leaf *x509.Certificate, usage x509.ExtKeyUsage) error {
	theirs, ours := leaf.Issuer.SerialNumber, i.authority.Subject.SerialNumber
	if theirs != ours && leaf.CheckSignatureFrom(i.authority) == nil {
		return fmt.Errorf("%w: %w (its cluster ID is %s, and this host's is %s)", ErrRefused, ErrOtherClusterID, theirs, ours)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: i.pool, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

// authorize checks that leaf belongs to this cluster, is not revoked and has one of the roles.
func (i *Identity) authorize(leaf *x509.Certificate, roles []Role) error {
	peer, err := PeerFromCertificate(leaf)
	if err != nil {
		return err
	}
	if peer.Cluster != i.Cluster {
		return fmt.Errorf("%w: %s does not belong to cluster %s", ErrRefused, peer, i.Cluster)
	}
	if err := i.CheckRevocation(peer, IssuedAt(leaf)); err != nil {
		return err
	}
	if !slices.Contains(roles, peer.Role) {
		return fmt.Errorf("%w: %s has the wrong role, want one of %v", ErrRefused, peer, roles)
	}
	return nil
}

// PeerFromConnection returns the peer of a connection that has completed its handshake.
func PeerFromConnection(s tls.ConnectionState) (Peer, error) {
	if len(s.PeerCertificates) == 0 {
		return Peer{}, fmt.Errorf("%w: no certificate presented", ErrRefused)
	}
	return PeerFromCertificate(s.PeerCertificates[0])
}
