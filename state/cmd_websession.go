package state

import (
	"slices"

	"muster/job"
)

// SecretHash is the SHA-256 hash of a secret. The zero value matches no secret.
type SecretHash = [32]byte

// WebSession is a browser's session, or a sign-in link that has not been used yet.
type WebSession struct {
	// Secret is the hash of the secret that the browser presents. It is zero for a sign-in link.
	Secret SecretHash `wire:"1"`
	// Ticket is the hash of a secret that can be exchanged once for a new session: the secret of a link,
	// or the secret with which a page moves to another controller. It is zero after the exchange.
	Ticket SecretHash `wire:"2"`
	// SignIn is shared by all sessions that stem from one sign-in. They end together.
	SignIn  SecretHash `wire:"3"`
	Owner   job.Owner  `wire:"4"` // without groups, which are looked up for each request
	Expires job.Time   `wire:"5"`
}

// Limits on the number of sessions and links. At either limit, the user who has the most
// loses the oldest.
const (
	maxWebSessions        = 10_000
	maxWebSessionsPerUser = 200
)

// WebSessionChange starts a session, or ends the sessions of one sign-in.
type WebSessionChange struct {
	Start *WebSession `wire:"1"`
	// Redeem is the hash of a ticket that Start consumes, and from which it takes its owner.
	Redeem SecretHash `wire:"2"`
	End    SecretHash `wire:"3"` // WebSession.SignIn
}

// SessionBySecret returns the unexpired session with the given secret, or nil.
func (t *Trust) SessionBySecret(hash SecretHash, now job.Time) *WebSession {
	return t.findSession(now, func(s *WebSession) bool { return hash != SecretHash{} && s.Secret == hash })
}

// SessionByTicket returns the unexpired session or link with the given unused ticket, or nil.
func (t *Trust) SessionByTicket(hash SecretHash, now job.Time) *WebSession {
	return t.findSession(now, func(s *WebSession) bool { return hash != SecretHash{} && s.Ticket == hash })
}

func (t *Trust) findSession(now job.Time, matches func(*WebSession) bool) *WebSession {
	for i := range t.Sessions {
		if s := &t.Sessions[i]; now < s.Expires && matches(s) {
			return s
		}
	}
	return nil
}

// applyTo makes the change in next, which is a private copy.
func (c *WebSessionChange) applyTo(next *Trust, now job.Time) Result {
	if c.Start == nil {
		next.deleteSessions(func(s WebSession) bool { return s.SignIn == c.End })
		return Result{}
	}
	session := *c.Start
	if next.SessionBySecret(session.Secret, now) != nil || next.SessionByTicket(session.Ticket, now) != nil {
		return Result{Code: Exists, Text: "a session with this secret already exists"}
	}
	session.SignIn = session.Secret
	if c.Redeem != (SecretHash{}) {
		source := next.SessionByTicket(c.Redeem, now)
		if source == nil {
			return Result{Code: Invalid, Text: "the sign-in link has expired or was already used"}
		}
		source.Ticket = SecretHash{}
		session.Owner = source.Owner
		if isLink := source.Secret == (SecretHash{}); isLink {
			source.Expires = now
		} else {
			session.SignIn = source.SignIn
			session.Expires = source.Expires // moving between controllers must not extend a session
		}
	}
	if err := next.CheckOrigin(session.Owner.Origin); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	next.deleteSessions(func(s WebSession) bool { return now >= s.Expires })
	next.Sessions = append(next.Sessions, session)
	next.evictSession()
	return Result{}
}

// evictSession deletes the oldest session of the user who has the most, if a limit is exceeded. That way
// no group of users can keep others from signing in.
func (t *Trust) evictSession() {
	counts := map[uint32]int{}
	most := 0
	for _, s := range t.Sessions {
		counts[s.Owner.UID]++
		most = max(most, counts[s.Owner.UID])
	}
	if most > maxWebSessionsPerUser || len(t.Sessions) > maxWebSessions {
		at := slices.IndexFunc(t.Sessions, func(s WebSession) bool { return counts[s.Owner.UID] == most })
		t.Sessions = slices.Delete(t.Sessions, at, at+1)
	}
}

// deleteSessions does not modify the list that t shares with its earlier version.
func (t *Trust) deleteSessions(matches func(WebSession) bool) {
	if slices.ContainsFunc(t.Sessions, matches) {
		t.Sessions = slices.DeleteFunc(slices.Clone(t.Sessions), matches)
	}
}
