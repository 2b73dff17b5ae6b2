package state

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// Trust holds the join and portal tokens, the hosts that have joined, the revocations of certificates
// and user tokens, and the browser sessions. It is immutable; each change creates a new value.
//
// It holds no token or session whose origin is revoked.
type Trust struct {
	Tokens      []JoinToken  `wire:"1"`   // sorted by ID
	Revocations []Revocation `wire:"2"`   // sorted by role and name
	Sessions    []WebSession `wire:"170"` // oldest first
	Hosts       []JoinedHost `wire:"90"`  // sorted by role and name
	// Authority identifies the CA under which Tokens, Sessions and Hosts were created; see Under.
	Authority string `wire:"91"`
	// Secrets has the latest secret of each role, even if it has been deleted from Tokens.
	Secrets []SecretSerial `wire:"3"`
	Renames []Rename       `wire:"4,since=2"` // oldest first
}

// Rename records that a user's account has got another name. The records of the old name stay the user's if the UID does.
type Rename struct {
	From string `wire:"1,since=2"`
	To   string `wire:"2,since=2"`
}

// WasRenamed reports whether one or more renames lead from the name of a record to a user's present name.
func (t *Trust) WasRenamed(recorded, present string) bool {
	names := map[string]bool{recorded: true}
	for _, r := range t.Renames {
		names[r.To] = names[r.To] || names[r.From]
	}
	return names[present]
}

func (t *Trust) isEmpty() bool {
	return len(t.Tokens)+len(t.Revocations)+len(t.Sessions)+len(t.Hosts)+len(t.Authority)+len(t.Secrets)+len(t.Renames) == 0
}

// Under returns the part of t that is valid under the given CA. Whoever had the key of an earlier CA
// could create any credential, so only the revocations and renames outlive it.
func (t *Trust) Under(authority string) *Trust {
	if t.Authority == authority {
		return t
	}
	return &Trust{Revocations: t.Revocations, Renames: t.Renames, Authority: authority}
}

// CheckOrigin returns an error if any credential in origin is revoked.
func (t *Trust) CheckOrigin(origin job.Origin) error {
	for _, c := range origin {
		if c.Role == job.RoleUser && t.IsDisabled(c.Name) {
			return errors.New(disabledText(c.Name))
		}
		if t.IsRevoked(c.Role, c.Name, c.Issued) {
			return fmt.Errorf("the credential came from %s, which has been revoked", c)
		}
	}
	return nil
}

// IsDisabled reports whether a user is disabled. That goes by name, because the UID of a deleted account is often reused.
func (t *Trust) IsDisabled(user string) bool {
	at, found := t.findRevocation(job.RoleUser, user)
	return found && t.Revocations[at].IsDisabled
}

func disabledText(user string) string {
	return fmt.Sprintf("user %s is disabled in this cluster; an administrator can undo that with muster certs enable", user)
}

// JoinedHost records the latest certificate that a host obtained with a join token.
type JoinedHost struct {
	Certificate job.Credential `wire:"1"`
	// Ancestors lists the user who created the token, the host on which that happened, and that host's
	// ancestors. Their certificates may have been renewed since.
	Ancestors job.Origin `wire:"2"`
	Request   SecretHash `wire:"3"` // see TokenUse.Request
	Address   string     `wire:"4"` // see TokenUse.Address
}

// Host returns the record of a host, or nil if it has not joined with a token.
func (t *Trust) Host(role, name string) *JoinedHost {
	if at, found := t.findHost(role, name); found {
		return &t.Hosts[at]
	}
	return nil
}

// HasJoined reports whether node n has registered, or has used a token to obtain a certificate that is
// still valid. The state does not learn of a certificate from muster certs issue until its node registers.
func (s *Snapshot) HasJoined(n *partition.Node) bool {
	if n.BootID != "" || n.Power.CertifiedAt != 0 {
		return true
	}
	host := s.trust.Host(computeRole, n.Name)
	return host != nil && !s.trust.IsRevoked(computeRole, n.Name, host.Certificate.Issued)
}

func (t *Trust) findHost(role, name string) (at int, found bool) {
	return slices.BinarySearchFunc(t.Hosts, [2]string{role, name}, func(x JoinedHost, want [2]string) int {
		return cmp.Or(cmp.Compare(x.Certificate.Role, want[0]), cmp.Compare(x.Certificate.Name, want[1]))
	})
}

// Descendants returns the certificates, revoked or not, of the other hosts that have the given host or
// user as an ancestor. It omits controllers, which receive the CA key when they join.
func (t *Trust) Descendants(role, name string) []job.Credential {
	var list []job.Credential
	for _, h := range t.Hosts {
		c := h.Certificate
		isSelf := c.Role == role && c.Name == name
		if !isSelf && c.Role != controllerRole && h.Ancestors.Includes(role, name) {
			list = append(list, c)
		}
	}
	return list
}

const controllerRole = "controller"

// JoinToken authorizes hosts to obtain certificates or, if Portal is set, a portal to act for users.
type JoinToken struct {
	ID        uint64   `wire:"1"`
	Hash      []byte   `wire:"2"` // hash of the secret; the secret itself is not stored
	Role      string   `wire:"3"` // role of the certificates it issues
	Names     string   `wire:"4"` // host list that the certificate's name must be in; "" allows any
	Subnets   []string `wire:"5"` // allowed source subnets, such as 10.1.0.0/16; empty allows any
	MaxUses   uint32   `wire:"6"` // 0 means unlimited
	Used      uint32   `wire:"7"`
	Created   job.Time `wire:"8"`
	Expires   job.Time `wire:"9"`
	CreatedBy string   `wire:"10"` // user name
	// Serial is positive for a secret, which does not expire and admits only declared names. See api.SecretRecord.
	Serial uint64 `wire:"11"`

	Origin job.Origin `wire:"90"` // the creator's host and the creator

	// Dynamic makes each host that uses the token a dynamic node.
	Dynamic      bool                   `wire:"200"`
	FeatureLimit partition.FeatureLimit `wire:"201"`

	Portal     string   `wire:"170"` // name of the portal
	Users      []string `wire:"171"` // users for which the portal may act; empty allows all except system accounts
	Privileged bool     `wire:"172"` // the users keep their roles, such as operator
}

// Revocation invalidates the certificates of a daemon that were issued at or before Through, and all that came from them.
type Revocation struct {
	Role    string   `wire:"1"`
	Name    string   `wire:"2"`
	Through job.Time `wire:"3"` // -1 if the daemon has only renewed its certificate
	// Renewed is like Through for certificates that a renewal has replaced or that were retired, or 0. What came from
	// those stays valid.
	Renewed job.Time `wire:"4"`
	// IsDisabled also invalidates a user's later credentials, and refuses the user's commands and new jobs.
	IsDisabled bool `wire:"5"`
	// RefusesSecret is set from an administrator's revocation until the host joins with a token that names it.
	RefusesSecret bool `wire:"6"`
}

// RefusedThrough returns the issue time up to which the daemon's certificates cannot be used to connect.
func (r Revocation) RefusedThrough() job.Time { return max(r.Through, r.Renewed) }

// Limits on the size of Trust.
const (
	maxTokens       = 1000
	manyRevocations = 100_000 // see revokeNodes
	maxJoinedHosts  = 100_000
	maxAncestors    = 32
)

// Trust returns the join tokens and revocations. It never returns nil.
func (s *Snapshot) Trust() *Trust { return s.trust }

// Token returns the token with the given ID, or nil if there is none.
func (t *Trust) Token(id uint64) *JoinToken {
	if at, found := t.findToken(id); found {
		return &t.Tokens[at]
	}
	return nil
}

func (t *Trust) findToken(id uint64) (at int, found bool) {
	return slices.BinarySearchFunc(t.Tokens, id, func(x JoinToken, id uint64) int { return cmp.Compare(x.ID, id) })
}

// RevokedThrough returns the issue time up to which a daemon's certificates are revoked, or -1 if
// none are. Certificates that predate join tokens have an issue time of 0.
func (t *Trust) RevokedThrough(role, name string) job.Time {
	if at, found := t.findRevocation(role, name); found {
		return t.Revocations[at].Through
	}
	return -1
}

// IsRevoked reports whether a daemon's certificate with the given issue time is revoked.
func (t *Trust) IsRevoked(role, name string, issued job.Time) bool {
	return issued <= t.RevokedThrough(role, name)
}

// RefusedThrough is like RevokedThrough, but includes the certificates that were replaced or retired.
func (t *Trust) RefusedThrough(role, name string) job.Time {
	if at, found := t.findRevocation(role, name); found {
		return t.Revocations[at].RefusedThrough()
	}
	return -1
}

// IsRefused reports whether a daemon's certificate with the given issue time is revoked, replaced or retired.
func (t *Trust) IsRefused(role, name string, issued job.Time) bool {
	return issued <= t.RefusedThrough(role, name)
}

func (t *Trust) findRevocation(role, name string) (at int, found bool) {
	return slices.BinarySearchFunc(t.Revocations, [2]string{role, name}, func(x Revocation, want [2]string) int {
		return cmp.Or(cmp.Compare(x.Role, want[0]), cmp.Compare(x.Name, want[1]))
	})
}

// IsSecret reports whether t is the secret of its role.
func (t *JoinToken) IsSecret() bool { return t.Serial != 0 }

// HasExpired reports whether t has expired at time now.
func (t *JoinToken) HasExpired(now job.Time) bool { return !t.IsSecret() && now >= t.Expires }

// RejectReason returns why the token cannot be used at time now with the given secret hash, or ""
// if it can. A nil token is rejected as unknown.
func (t *JoinToken) RejectReason(hash []byte, now job.Time) string {
	switch {
	case t == nil:
		return "unknown token: it was deleted or has expired"
	case !bytes.Equal(t.Hash, hash):
		return "unknown token: the secret does not match"
	case t.HasExpired(now):
		return "the token has expired"
	case t.MaxUses > 0 && t.Used >= t.MaxUses:
		return fmt.Sprintf("the token has reached its use limit of %d", t.Used)
	}
	return ""
}

// setTrust replaces the trust record and updates the state hash.
func (t *tables) setTrust(next *Trust) {
	if !t.work.trust.isEmpty() {
		t.work.hash.sub(t.hasher.hashRecord(tableTrust, 0, t.work.trust))
	}
	if !next.isEmpty() {
		t.work.hash.add(t.hasher.hashRecord(tableTrust, 0, next))
	}
	t.work.trust = next
}
