package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// ChangeTrust creates, deletes or uses a join token, revokes or retires certificates, enables or renames a user, or changes browser
// sessions. Exactly one of the first eight fields is set.
type ChangeTrust struct {
	Create  *JoinToken        `wire:"1"`
	Delete  uint64            `wire:"2"` // token ID
	Use     *TokenUse         `wire:"3"`
	Revoke  *Revocation       `wire:"4"`
	Session *WebSessionChange `wire:"170"`
	Enable  string            `wire:"5"` // the user whose Revocation.IsDisabled is cleared
	// Retire ends a host's certificates up to this one, but not what came from them; see Revocation.Renewed.
	Retire *job.Credential `wire:"6,since=2"`
	Rename *Rename         `wire:"7,since=2"`

	Authority string `wire:"90"` // the current CA; see Trust.Under
	// KeepDescendants limits Revoke to the named host, without the hosts that joined through it.
	KeepDescendants bool `wire:"91"`
}

// TokenUse is a host's presentation of a join token.
type TokenUse struct {
	ID   uint64 `wire:"1"`
	Hash []byte `wire:"2"` // hash of the presented secret
	Name string `wire:"3"` // name requested for the certificate
	// RevokeThrough is the issue time up to which earlier certificates are revoked if the host has any.
	// The new certificate is issued later, at the time that its JoinedHost records.
	RevokeThrough job.Time `wire:"200"`
	// Request is a hash of the whole join request, by which a retry is recognized.
	Request SecretHash `wire:"90"`
	Renew   bool       `wire:"91"` // the host has an earlier certificate
	Address string     `wire:"92"` // the host's IP address, as a controller saw it
}

// Kind implements Command.
func (*ChangeTrust) Kind() Kind { return KindChangeTrust }

// apply makes the change and also drops expired tokens.
func (c *ChangeTrust) apply(m *Machine) Result {
	next := new(*m.work.trust.Under(c.Authority))
	next.Tokens = slices.Clone(next.Tokens)
	next.Sessions = slices.Clone(next.Sessions)
	if c.Use != nil {
		if result := m.useToken(c.Use, next); result.Code != OK {
			return result
		}
	}
	next.Tokens = slices.DeleteFunc(next.Tokens, func(t JoinToken) bool { return t.HasExpired(m.work.now) })
	switch {
	case c.Create != nil:
		if c.Create.IsSecret() {
			if err := next.retireSecret(c.Create); err != nil {
				return Result{Code: Invalid, Text: err.Error()}
			}
		}
		at, found := next.findToken(c.Create.ID)
		switch {
		case found:
			return Result{Code: Exists, Text: "a token with this ID already exists"}
		case len(next.Tokens) >= maxTokens:
			return Result{Code: Invalid, Text: fmt.Sprintf("limit of %d tokens reached; delete unused tokens", maxTokens)}
		}
		if err := next.CheckOrigin(c.Create.Origin); err != nil {
			return Result{Code: Invalid, Text: err.Error()}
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
	case c.Enable != "":
		if !next.IsDisabled(c.Enable) {
			return Result{Code: Invalid, Text: fmt.Sprintf("user %s is not disabled; see muster certs revoked", c.Enable)}
		}
		at, _ := next.findRevocation(job.RoleUser, c.Enable)
		next.Revocations = slices.Clone(next.Revocations)
		next.Revocations[at].IsDisabled = false
	case c.Rename != nil:
		others := slices.DeleteFunc(slices.Clone(next.Renames), func(r Rename) bool { return r.From == c.Rename.From })
		if next.Renames = others; c.Rename.To != c.Rename.From { // a rename to itself only withdraws an earlier one
			next.Renames = append(others, *c.Rename)
		}
	case c.Retire != nil:
		role, name := c.Retire.Role, c.Retire.Name
		through := max(c.Retire.Issued, next.RefusedThrough(role, name))
		if host := next.Host(role, name); host != nil { // its issue time may be ahead of the clock
			through = max(through, host.Certificate.Issued)
		}
		next.markRenewed(role, name, through)
	case c.Revoke != nil:
		list := []Revocation{*c.Revoke}
		if !c.KeepDescendants {
			for _, host := range next.Descendants(c.Revoke.Role, c.Revoke.Name) {
				list = append(list, Revocation{Role: host.Role, Name: host.Name, Through: host.Issued})
			}
		}
		for i := range list {
			list[i].RefusesSecret = list[i].Role != job.RoleUser
		}
		next.revoke(list...)
	}
	m.setTrust(next)
	return Result{}
}

// useToken records in next, a private copy, that a host has joined, and ends the host's earlier
// certificates. Those of a controller stay valid, because it is a Raft member until it restarts,
// unless it uses a secret, which it can only when it is down.
func (m *Machine) useToken(use *TokenUse, next *Trust) Result {
	token := next.Token(use.ID)
	if reason := token.RejectReason(use.Hash, m.work.now); reason != "" {
		return Result{Code: Invalid, Text: reason}
	}
	if token.IsSecret() {
		if result := m.work.checkSecretUse(next, token.Role, use); result.Code != OK {
			return result
		}
	}
	if at, found := next.findRevocation(token.Role, use.Name); found && token.Names != "" && next.Revocations[at].RefusesSecret {
		next.Revocations = slices.Clone(next.Revocations)
		next.Revocations[at].RefusesSecret = false
	}
	token.Used++
	role := token.Role
	host := JoinedHost{Ancestors: next.lineage(token.Origin), Request: use.Request, Address: use.Address}
	at, hasJoined := next.findHost(role, use.Name)
	switch {
	case len(host.Ancestors) > maxAncestors:
		return Result{Code: Invalid, Text: fmt.Sprintf("the token comes from a chain of more than %d hosts and users; create one on a controller", maxAncestors)}
	case !hasJoined && len(next.Hosts) >= maxJoinedHosts:
		return Result{Code: Invalid, Text: fmt.Sprintf("limit of %d distinct host names reached; reuse the name of a former host", maxJoinedHosts)}
	}
	node := m.work.NodeByName(use.Name)
	if token.IsSecret() && role == computeRole && node != nil && node.DefinesItself() {
		n := *node
		n.Dynamic = nil // the features that its predecessor's token allowed
		m.putNode(n)
	}
	isKnownNode := role == computeRole && node != nil && (node.BootID != "" || token.Dynamic)
	earlier := use.RevokeThrough
	if hasJoined { // its issue time may be ahead of the clock
		earlier = max(earlier, next.Hosts[at].Certificate.Issued)
	}
	switch {
	case role == controllerRole && !token.IsSecret():
	case role == controllerRole, use.Renew:
		next.markRenewed(role, use.Name, earlier)
	case hasJoined || isKnownNode:
		next.revoke(Revocation{Role: role, Name: use.Name, Through: use.RevokeThrough})
	}
	if token.Dynamic { // comes last of the steps that can fail, because it changes the nodes
		if result := m.claimNodeName(token, use.Name, use.Address); result.Code != OK {
			return result
		}
	}
	host.Certificate = job.Credential{Role: role, Name: use.Name, Issued: max(earlier, next.RevokedThrough(role, use.Name)) + 1}
	next.Hosts = slices.Clone(next.Hosts)
	if hasJoined {
		next.Hosts[at] = host
	} else {
		next.Hosts = slices.Insert(next.Hosts, at, host)
	}
	return Result{}
}

// markRenewed sets Revocation.Renewed. It does not modify the list that t shares with its earlier version.
func (t *Trust) markRenewed(role, name string, through job.Time) {
	t.Revocations = slices.Clone(t.Revocations)
	at, found := t.findRevocation(role, name)
	if !found {
		t.Revocations = slices.Insert(t.Revocations, at, Revocation{Role: role, Name: name, Through: -1})
	}
	t.Revocations[at].Renewed = through
}

// lineage returns the hosts and users in origin and their ancestors, each once.
func (t *Trust) lineage(origin job.Origin) job.Origin {
	var hosts job.Origin
	for _, c := range origin {
		chain := job.Origin{c}
		if parent := t.Host(c.Role, c.Name); parent != nil {
			chain = chain.With(parent.Ancestors...)
		}
		for _, host := range chain {
			if !hosts.Includes(host.Role, host.Name) {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}

// revoke adds revocations to t, and deletes the tokens and sessions that came from the revoked
// credentials. It does not modify the lists that t shares with its earlier version. It has no
// limit, because an attacker who reached one could no longer be locked out.
func (t *Trust) revoke(list ...Revocation) {
	if len(list) == 0 {
		return
	}
	t.Revocations = slices.Clone(t.Revocations)
	for _, r := range list {
		if host := t.Host(r.Role, r.Name); host != nil { // its issue time may be ahead of the clock
			r.Through = max(r.Through, host.Certificate.Issued)
		}
		if at, found := t.findRevocation(r.Role, r.Name); found {
			t.Revocations[at].Through = max(t.Revocations[at].Through, r.Through)
			t.Revocations[at].IsDisabled = t.Revocations[at].IsDisabled || r.IsDisabled
			t.Revocations[at].RefusesSecret = t.Revocations[at].RefusesSecret || r.RefusesSecret
		} else {
			t.Revocations = slices.Insert(t.Revocations, at, r)
		}
	}
	t.Tokens = slices.DeleteFunc(slices.Clone(t.Tokens), func(token JoinToken) bool { return t.CheckOrigin(token.Origin) != nil })
	t.deleteSessions(func(s WebSession) bool { return t.CheckOrigin(s.Owner.Origin) != nil })
}

// revokeNodes adds to t the revocations of nodes that leave the cluster, so that their hosts cannot
// impersonate later nodes of the same names. Nodes that never joined can be declared and removed by
// the thousand, so they are left out once the list is long.
func (m *Machine) revokeNodes(t *Trust, nodes []*partition.Node, through job.Time) {
	var list []Revocation
	for _, n := range nodes {
		if m.work.HasJoined(n) || len(t.Revocations)+len(list) < manyRevocations {
			list = append(list, Revocation{Role: computeRole, Name: n.Name, Through: max(through, m.work.now, n.Power.CertifiedAt)})
		}
	}
	t.revoke(list...)
}
