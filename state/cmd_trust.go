package state

import (
	"fmt"
	"slices"

	"muster/job"
)

// ChangeTrust creates, deletes or uses a join token, revokes certificates, or changes browser
// sessions. Exactly one field is set.
type ChangeTrust struct {
	Create  *JoinToken        `wire:"1"`
	Delete  uint64            `wire:"2"` // token ID
	Use     *TokenUse         `wire:"3"`
	Revoke  *Revocation       `wire:"4"`
	Session *WebSessionChange `wire:"170"`
}

// TokenUse is a host's presentation of a join token.
type TokenUse struct {
	ID   uint64 `wire:"1"`
	Hash []byte `wire:"2"` // hash of the presented secret
	Name string `wire:"3"` // name requested for the certificate
	// RevokeThrough is the issue time up to which earlier certificates are revoked if the host replaces
	// a dynamic node. The new certificate is issued later.
	RevokeThrough job.Time `wire:"200"`
}

// Kind implements Command.
func (*ChangeTrust) Kind() Kind { return KindChangeTrust }

// apply makes the change and also drops expired tokens.
func (c *ChangeTrust) apply(m *Machine) Result {
	next := &Trust{Tokens: slices.Clone(m.work.trust.Tokens), Revocations: m.work.trust.Revocations, Sessions: slices.Clone(m.work.trust.Sessions)}
	if c.Use != nil {
		token := next.Token(c.Use.ID)
		if reason := token.RejectReason(c.Use.Hash, m.work.now); reason != "" {
			return Result{Code: Invalid, Text: reason}
		}
		if token.Dynamic {
			if result := m.claimNodeName(token, c.Use, next); result.Code != OK {
				return result
			}
		}
		token.Used++
	}
	next.Tokens = slices.DeleteFunc(next.Tokens, func(t JoinToken) bool { return m.work.now >= t.Expires })
	switch {
	case c.Create != nil:
		at, found := next.findToken(c.Create.ID)
		switch {
		case found:
			return Result{Code: Exists, Text: "a token with this ID already exists"}
		case len(next.Tokens) >= maxTokens:
			return Result{Code: Invalid, Text: fmt.Sprintf("limit of %d tokens reached; delete unused tokens", maxTokens)}
		}
		token := *c.Create
		token.Created = m.work.now
		token.Used = 0
		token.CreatedBy = m.actor.User
		next.Tokens = slices.Insert(next.Tokens, at, token)
	case c.Delete != 0:
		at, found := next.findToken(c.Delete)
		if !found {
			return Result{Code: Invalid, Text: "there is no such token; it may have run out"}
		}
		next.Tokens = slices.Delete(next.Tokens, at, at+1)
	case c.Session != nil:
		if result := c.Session.applyTo(next, m.work.now); result.Code != OK {
			return result
		}
	case c.Revoke != nil:
		if c.Revoke.Role == UserTokenRole {
			next.deleteSessions(func(s WebSession) bool { return s.Owner.User == c.Revoke.Name })
		}
		if result := next.revoke(*c.Revoke); result.Code != OK {
			return result
		}
	}
	m.setTrust(next)
	return Result{}
}

// revoke adds revocations to t, without modifying the list that t shares with its earlier version.
func (t *Trust) revoke(list ...Revocation) Result {
	t.Revocations = slices.Clone(t.Revocations)
	for _, r := range list {
		at, found := t.findRevocation(r.Role, r.Name)
		switch {
		case found:
			t.Revocations[at].Through = max(t.Revocations[at].Through, r.Through)
		case len(t.Revocations) >= maxRevocations:
			return Result{Code: Invalid, Text: fmt.Sprintf("limit of %d revocations reached", maxRevocations)}
		default:
			t.Revocations = slices.Insert(t.Revocations, at, r)
		}
	}
	return Result{}
}
