package join

import (
	"encoding/binary"
	"fmt"
	"time"

	"muster/api/identity"
	"muster/ctld/service"
	"muster/internal/version"
	"muster/job"
)

// Authority implements service.Authority with the CA key that is stored next to
// the controller's own certificate.
type Authority struct {
	Identity *identity.Identity
	CertDir  string
}

var _ service.Authority = Authority{}

// ID implements service.Authority.
func (a Authority) ID() string { return a.Identity.AuthorityID() }

// Fingerprint implements service.Authority.
func (a Authority) Fingerprint() [32]byte { return a.Identity.AuthorityFingerprint() }

// NewJoinToken implements service.Authority.
func (a Authority) NewJoinToken(role string) (string, uint64, []byte, error) {
	t, err := a.Identity.NewToken(identity.Role(role))
	if err != nil {
		return "", 0, nil, err
	}
	return t.String(), binary.BigEndian.Uint64(t.ID[:]), a.TokenHash(t.Secret[:]), nil
}

// TokenHash implements service.Authority.
func (Authority) TokenHash(secret []byte) []byte {
	h := identity.HashSecret(secret)
	return h[:]
}

// IssueCertificate implements service.Authority. It loads the CA key on every call, so an
// administrator can keep the key off the controller except while hosts are joining.
func (a Authority) IssueCertificate(request []byte, subject job.Credential, hosts ...string) ([]byte, error) {
	ca, err := identity.LoadAuthority(a.CertDir)
	if err != nil {
		return nil, fmt.Errorf("this controller cannot issue certificates: %w; put ca.pem and ca-key.pem in its --certs directory", err)
	}
	return ca.Certify(request, identity.Role(subject.Role), subject.Name, subject.Issued.Std(), hosts...)
}

// PrivateKey implements service.Authority.
func (a Authority) PrivateKey() ([]byte, error) {
	ca, err := identity.LoadAuthority(a.CertDir)
	if err != nil {
		return nil, err
	}
	return ca.PrivateKey()
}

// NewUserToken implements service.Authority.
func (a Authority) NewUserToken(owner *job.Owner, lifetime time.Duration, v version.Cluster) (string, error) {
	user := identity.User{UID: owner.UID, Name: owner.User}
	for _, c := range owner.Origin {
		user.Origin = append(user.Origin, identity.Credential{Role: c.Role, Name: c.Name, Issued: int64(c.Issued)})
	}
	if v < 2 || !identity.HasAuthorityKey(a.CertDir) { // a member of version 1 accepts only a controller's signature
		return a.Identity.IssueUserToken(user, time.Now(), lifetime)
	}
	ca, err := identity.LoadAuthority(a.CertDir)
	if err != nil {
		return "", fmt.Errorf("sign user token: %w", err)
	}
	return ca.IssueUserToken(user, time.Now(), lifetime)
}

// WallClock implements service.Authority.
func (Authority) WallClock() job.Time { return job.NewTime(time.Now()) }
