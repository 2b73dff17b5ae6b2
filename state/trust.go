package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"muster/internal/wire"
	"muster/job"
)

// Trust holds the join tokens with which new hosts obtain certificates, and the certificate
// revocations. It is immutable; each change creates a new value.
type Trust struct {
	Tokens      []JoinToken  // sorted by ID
	Revocations []Revocation // sorted by role and name
}

// JoinToken authorizes hosts to obtain certificates.
type JoinToken struct {
	ID      uint64
	Hash    []byte   // hash of the secret; the secret itself is not stored
	Role    string   // role of the certificates it issues
	Names   string   // host list that the certificate's name must be in; "" allows any
	Subnets []string // allowed source subnets, such as 10.1.0.0/16; empty allows any
	Uses    uint32   // 0 means unlimited
	Used    uint32
	Made    job.Time
	Expires job.Time
	By      string // user name
}

// Revocation invalidates the certificates of a daemon that were issued at or before Through.
type Revocation struct {
	Role, Name string
	Through    job.Time
}

// Limits on the size of Trust.
const (
	maxTokens      = 1000
	maxRevocations = 100_000
)

// Code implements wire.Message.
func (t *Trust) Code(c *wire.Coder) {
	wire.Slice(c, 1, &t.Tokens)
	wire.Slice(c, 2, &t.Revocations)
}

// Code implements wire.Message.
func (t *JoinToken) Code(c *wire.Coder) {
	c.Uint64(1, &t.ID)
	c.Bytes(2, &t.Hash)
	c.String(3, &t.Role)
	c.String(4, &t.Names)
	wire.Texts(c, 5, &t.Subnets)
	wire.Uint(c, 6, &t.Uses)
	wire.Uint(c, 7, &t.Used)
	wire.Int(c, 8, &t.Made)
	wire.Int(c, 9, &t.Expires)
	c.String(10, &t.By)
}

// Code implements wire.Message.
func (r *Revocation) Code(c *wire.Coder) {
	c.String(1, &r.Role)
	c.String(2, &r.Name)
	wire.Int(c, 3, &r.Through)
}

// ChangeTrust creates, deletes or uses a join token, or revokes certificates. Exactly one field is
// set.
type ChangeTrust struct {
	Make   *JoinToken
	Drop   uint64 // token ID
	Use    *TokenUse
	Revoke *Revocation
}

// TokenUse is a host's presentation of a join token.
type TokenUse struct {
	ID   uint64
	Hash []byte // hash of the presented secret
	Name string // name requested for the certificate
}

// Kind implements Command.
func (*ChangeTrust) Kind() Kind { return KindChangeTrust }

// Code implements wire.Message.
func (t *ChangeTrust) Code(c *wire.Coder) {
	wire.Pointer(c, 1, &t.Make)
	c.Uint64(2, &t.Drop)
	wire.Pointer(c, 3, &t.Use)
	wire.Pointer(c, 4, &t.Revoke)
}

// Code implements wire.Message.
func (u *TokenUse) Code(c *wire.Coder) {
	c.Uint64(1, &u.ID)
	c.Bytes(2, &u.Hash)
	c.String(3, &u.Name)
}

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
func (t *Trust) Revoked(role, name string, issued job.Time) bool {
	return issued <= t.RevokedThrough(role, name)
}

func (t *Trust) findRevocation(role, name string) (at int, found bool) {
	return slices.BinarySearchFunc(t.Revocations, [2]string{role, name}, func(x Revocation, want [2]string) int {
		return cmp.Or(cmp.Compare(x.Role, want[0]), cmp.Compare(x.Name, want[1]))
	})
}

// RejectReason returns why the token cannot be used at time now with the given secret hash, or ""
// if it can. A nil token is rejected as unknown.
func (t *JoinToken) Refuses(hash []byte, now job.Time) string {
	switch {
	case t == nil:
		return "the token is not known: it was dropped, or has run out"
	case !bytes.Equal(t.Hash, hash):
		return "the token is not known: its secret is another"
	case now >= t.Expires:
		return "the token has run out"
	case t.Uses > 0 && t.Used >= t.Uses:
		return fmt.Sprintf("the token has been used %d times, as often as it may be", t.Used)
	}
	return ""
}

// apply makes the change and also drops expired tokens.
func (c *ChangeTrust) apply(m *Machine) Result {
	next := &Trust{Tokens: slices.Clone(m.work.trust.Tokens), Revocations: m.work.trust.Revocations}
	if c.Use != nil {
		token := next.Token(c.Use.ID)
		if reason := token.Refuses(c.Use.Hash, m.work.now); reason != "" {
			return Result{Code: Invalid, Text: reason}
		}
		token.Used++
	}
	next.Tokens = slices.DeleteFunc(next.Tokens, func(t JoinToken) bool { return m.work.now >= t.Expires })
	switch {
	case c.Make != nil:
		at, found := next.findToken(c.Make.ID)
		switch {
		case found:
			return Result{Code: Exists, Text: "there is a token of this id already"}
		case len(next.Tokens) >= maxTokens:
			return Result{Code: Invalid, Text: fmt.Sprintf("there are %d tokens already: drop some", maxTokens)}
		}
		token := *c.Make
		token.Made = m.work.now
		token.Used = 0
		token.By = m.actor.User
		next.Tokens = slices.Insert(next.Tokens, at, token)
	case c.Drop != 0:
		at, found := next.findToken(c.Drop)
		if !found {
			return Result{Code: Invalid, Text: "there is no such token; it may have run out"}
		}
		next.Tokens = slices.Delete(next.Tokens, at, at+1)
	case c.Revoke != nil:
		at, found := next.findRevocation(c.Revoke.Role, c.Revoke.Name)
		next.Revocations = slices.Clone(next.Revocations)
		switch {
		case found:
			next.Revocations[at].Through = max(next.Revocations[at].Through, c.Revoke.Through)
		case len(next.Revocations) >= maxRevocations:
			return Result{Code: Invalid, Text: fmt.Sprintf("there are %d revocations already", maxRevocations)}
		default:
			next.Revocations = slices.Insert(next.Revocations, at, *c.Revoke)
		}
	}
	m.setTrust(next)
	return Result{}
}

// setTrust replaces the trust record and updates the state hash.
func (m *Machine) setTrust(next *Trust) {
	if len(m.work.trust.Tokens)+len(m.work.trust.Revocations) > 0 {
		m.work.hash.sub(m.hasher.hashRecord(tableTrust, 0, m.work.trust))
	}
	if len(next.Tokens)+len(next.Revocations) > 0 {
		m.work.hash.add(m.hasher.hashRecord(tableTrust, 0, next))
	}
	m.work.trust = next
}
