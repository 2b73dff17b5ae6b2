// Package expiry lists the credentials whose expiry would stop part of the cluster, for muster doctor
// and the metrics.
package expiry

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/httpserver"
	"muster/job"
	"muster/state"
)

// shortTokenLifetime is the longest lifetime of a token that is taken to be meant to run out.
const shortTokenLifetime = 7 * 24 * time.Hour

// expiredTokenNotice is how long an expired token stays listed, so that its alert does not end just when it matters.
// Creating its successor deletes it earlier.
const expiredTokenNotice = 7 * 24 * time.Hour

// Tracker lists the credentials that one controller knows. It is safe for concurrent use.
type Tracker struct {
	id  *identity.Identity
	web *httpserver.Certificates

	mu        sync.Mutex
	connected map[*api.Expiry]bool
}

// NewTracker returns the Tracker of controller id. web is nil if it serves no HTTP.
func NewTracker(id *identity.Identity, web *httpserver.Certificates) *Tracker {
	return &Tracker{id: id, web: web, connected: map[*api.Expiry]bool{}}
}

// Track lists a certificate of a connected host until remove is called. A zero validity is ignored.
func (t *Tracker) Track(kind api.ExpiryKind, host string, validity api.Validity) (remove func()) {
	e := &api.Expiry{Kind: kind, Host: host, Validity: validity}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.connected[e] = true
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.connected, e)
	}
}

// List returns the controller's certificates, the tracked ones and the long-lived tokens that can be
// used at now or have just expired, the first to expire first.
func (t *Tracker) List(trust *state.Trust, now job.Time) []api.Expiry {
	self := t.id.Name
	list := append(listTokens(trust.Under(t.id.AuthorityID()).Tokens, self, now),
		api.Expiry{Kind: api.ExpiryCA, Host: self, Validity: identity.ValidityOf(t.id.CA())},
		api.Expiry{Kind: api.ExpiryHost, Host: self, Validity: identity.ValidityOf(t.id.Certificate().Leaf)})
	if t.web != nil {
		list = append(list, api.Expiry{Kind: api.ExpiryWeb, Host: self, Validity: identity.ValidityOf(t.web.Site())})
	}
	t.mu.Lock()
	for e := range t.connected {
		list = append(list, *e)
	}
	t.mu.Unlock()
	list = slices.DeleteFunc(list, func(e api.Expiry) bool { return e.Validity == api.Validity{} })
	slices.SortFunc(list, func(a, b api.Expiry) int {
		return cmp.Or(cmp.Compare(a.Validity.Until, b.Validity.Until), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Kind, b.Kind))
	})
	return slices.Compact(list) // a host can have several streams
}

func listTokens(tokens []state.JoinToken, host string, now job.Time) []api.Expiry {
	var list []api.Expiry
	for _, token := range tokens {
		wasUsable := token.RejectReason(token.Hash, now.Add(-expiredTokenNotice)) == ""
		if !wasUsable || token.IsSecret() || token.Expires.Sub(token.Created) <= shortTokenLifetime {
			continue
		}
		kind := api.ExpiryJoinToken
		if token.Role == api.PortalRole {
			kind = api.ExpiryPortalToken
		}
		list = append(list, api.Expiry{Kind: kind, Host: host, Token: token.ID, Validity: api.Validity{From: token.Created, Until: token.Expires}})
	}
	return list
}
