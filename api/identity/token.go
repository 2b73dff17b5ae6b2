package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/internal/textfile"
)

// Token is a join token. A new host presents it to obtain a certificate, and uses it to
// authenticate the cluster, about which it knows nothing else yet.
type Token struct {
	ID        [8]byte  // public identifier; the first byte encodes the role
	Secret    [20]byte // the cluster stores only its hash
	Authority [32]byte // fingerprint of the cluster's CA
}

// tokenPrefix starts the text form of every join token.
const tokenPrefix = "muster1-"

var tokenEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// roleMask selects the bits of the first byte of a token's ID that index tokenRoles.
const roleMask = 3

var tokenRoles = [roleMask + 1]Role{Compute, Login, Remote, Controller}

// NewToken generates a random join token for i's cluster and the given role.
func (i *Identity) NewToken(role Role) (*Token, error) { return newToken(i.authority, role) }

// NewToken is like Identity.NewToken.
func (a *Authority) NewToken(role Role) (*Token, error) { return newToken(a.cert, role) }

// Fingerprint returns the Token.Authority of a's tokens.
func (a *Authority) Fingerprint() [32]byte { return fingerprint(a.cert) }

// AuthorityFingerprint returns the Token.Authority of the tokens for i's cluster.
func (i *Identity) AuthorityFingerprint() [32]byte { return fingerprint(i.authority) }

func newToken(ca *x509.Certificate, role Role) (*Token, error) {
	index := slices.Index(tokenRoles[:], role)
	if index < 0 {
		return nil, fmt.Errorf("role %q: want one of %v", role, tokenRoles)
	}
	t := new(Token)
	if _, err := rand.Read(t.ID[:]); err != nil {
		return nil, err
	}
	t.ID[0] = t.ID[0]&^roleMask | byte(index)
	if _, err := rand.Read(t.Secret[:]); err != nil {
		return nil, err
	}
	t.Authority = fingerprint(ca)
	return t, nil
}

// Role returns the role that the token was created for, so that a host can prepare for it without
// using the token. The controllers rely only on their own record of the token.
func (t *Token) Role() Role { return tokenRoles[t.ID[0]&roleMask] }

// SharesAuthority reports whether the token and id come from the same CA.
func (t *Token) SharesAuthority(id *Identity) bool {
	return fingerprint(id.authority) == t.Authority
}

// fingerprint returns the SHA-256 hash of a CA's public key.
func fingerprint(ca *x509.Certificate) [32]byte { return sha256.Sum256(ca.RawSubjectPublicKeyInfo) }

// String returns the token's 104-character text form.
func (t *Token) String() string {
	raw := append(append(append([]byte(nil), t.ID[:]...), t.Secret[:]...), t.Authority[:]...)
	return tokenPrefix + strings.ToLower(tokenEncoding.EncodeToString(raw))
}

var errInvalidToken = errors.New("invalid join token: want the whole token that muster init or muster token create printed, starting with " + tokenPrefix)

// ParseToken parses the text form that Token.String returns. Surrounding white space is ignored.
func ParseToken(text string) (*Token, error) {
	text = strings.TrimSpace(textfile.Plain(text))
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	raw, err := tokenEncoding.DecodeString(strings.ToUpper(rest))
	t := new(Token)
	if !ok || err != nil || len(raw) != len(t.ID)+len(t.Secret)+len(t.Authority) {
		return nil, errInvalidToken
	}
	n := copy(t.ID[:], raw)
	n += copy(t.Secret[:], raw[n:])
	copy(t.Authority[:], raw[n:])
	if t.String() != text {
		return nil, errInvalidToken // not in canonical form
	}
	return t, nil
}

// HashSecret returns the hash of a token's secret, which is all that the cluster stores.
func HashSecret(secret []byte) [32]byte { return sha256.Sum256(secret) }

// JoinServerConfig returns the TLS configuration for serving hosts that have no certificate yet.
// It includes the CA certificate in the chain so that they can compare it with their token.
func (i *Identity) JoinServerConfig(protocol string) *tls.Config {
	pair := i.pair
	pair.Certificate = append(append([][]byte(nil), pair.Certificate...), i.authority.Raw)
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{pair},
		NextProtos:             []string{protocol},
		SessionTicketsDisabled: true,
	}
}

// JoinClientConfig returns the TLS configuration for dialing a controller with a join token
// instead of a certificate. The handshake stores the cluster's DER CA certificate in *authority.
func (t *Token) JoinClientConfig(protocol string, authority *[]byte) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // VerifyConnection checks the token's fingerprint instead
		NextProtos:         []string{protocol},
		VerifyConnection: func(s tls.ConnectionState) error {
			for _, ca := range s.PeerCertificates[1:] {
				if fingerprint(ca) != t.Authority {
					continue
				}
				*authority = ca.Raw
				return verifyController(ca, s.PeerCertificates[0])
			}
			return fmt.Errorf("%w: server is not a controller of the cluster that issued the token", ErrRefused)
		},
	}
}

// verifyController checks that ca issued leaf to a controller.
func verifyController(ca, leaf *x509.Certificate) error {
	pool := x509.NewCertPool()
	pool.AddCert(ca)
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}); err != nil {
		return fmt.Errorf("%w: %v", ErrRefused, err)
	}
	peer, err := PeerFromCertificate(leaf)
	if err != nil {
		return err
	}
	if peer.Role != Controller {
		return fmt.Errorf("%w: %s is not a controller", ErrRefused, peer)
	}
	return nil
}
