package state

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"muster/internal/english"
	"muster/job"
	"muster/partition"
)

// SharedUsers yields the names of the users who may call a service besides its owner, some of them repeatedly.
// Operators have no such right.
func (s *Snapshot) SharedUsers(v *Service) iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.trust.CheckOrigin(v.Sharing.Origin) != nil {
			return
		}
		for _, user := range v.Sharing.Users {
			if !yield(user) {
				return
			}
		}
		isVisited := map[string]bool{} // the list may name an account and its descendants
		for accounts := slices.Clone(v.Sharing.Accounts); len(accounts) > 0; accounts = accounts[1:] {
			if isVisited[accounts[0]] {
				continue
			}
			isVisited[accounts[0]] = true
			for _, a := range s.registry.Children(accounts[0]) {
				if a.User == "" {
					accounts = append(accounts, a.Account)
				} else if !yield(a.User) {
					return
				}
			}
		}
	}
}

// ValidKeys returns the keys of a service that have not expired and did not come from a revoked credential.
func (s *Snapshot) ValidKeys(v *Service) []ServiceKey {
	return slices.DeleteFunc(slices.Clone(v.Keys), func(k ServiceKey) bool { return s.now >= k.Expires || s.trust.CheckOrigin(k.Origin) != nil })
}

const (
	// KeyLifetime is how long a renewable key lasts after its creation or renewal.
	KeyLifetime = 366 * 24 * time.Hour
	// keyRenewalInterval bounds how often a key is renewed, and with it the entries in the Raft log.
	keyRenewalInterval = 24 * time.Hour
	// keepExpiredKeys is how long an expired key stays listed, so that its owner can see why its clients are refused.
	keepExpiredKeys = 30 * 24 * time.Hour
)

// ListedKeys is like ValidKeys, but includes the keys that have expired recently.
func (s *Snapshot) ListedKeys(v *Service) []ServiceKey {
	if s.Version() < 2 {
		return s.ValidKeys(v)
	}
	return slices.DeleteFunc(slices.Clone(v.Keys), func(k ServiceKey) bool {
		return s.now.Add(-keepExpiredKeys) >= k.Expires || s.trust.CheckOrigin(k.Origin) != nil
	})
}

// RenewsKeys reports whether use renews keys. It does not while the site limits users' credentials.
func (s *Snapshot) RenewsKeys() bool {
	access := &s.Cluster().Access
	return s.Version() >= 2 && access.MaxTokenLifespan == 0 && !access.NoUserTokens
}

// RenewFrom returns the time from which a use renews a key, or 0 if none does.
func (s *Snapshot) RenewFrom(k *ServiceKey) job.Time {
	if !k.IsRenewable || !s.RenewsKeys() {
		return 0
	}
	return k.Expires.Add(keyRenewalInterval - KeyLifetime)
}

// IsDueForRenewal reports whether a use would renew a key now.
func (s *Snapshot) IsDueForRenewal(k *ServiceKey, now job.Time) bool {
	from := s.RenewFrom(k)
	return from != 0 && from <= now && now < k.Expires && s.trust.CheckOrigin(k.Origin) == nil
}

// SilentNode returns a node on which an active job works and that does not respond, or nil.
func (s *Snapshot) SilentNode(j *job.Job) *partition.Node {
	if !j.State.IsActive() {
		return nil
	}
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		if n := s.Node(share.Node); n != nil && n.Flags&partition.NodeNotResponding != 0 && share.IsWorking() {
			return n
		}
	}
	return nil
}

// IsReady reports whether a job has passed its readiness probe, and its nodes respond.
func (s *Snapshot) IsReady(j *job.Job) bool { return j.IsReady() && s.SilentNode(j) == nil }

// IsRoutable reports whether a job is ready and not retired, so that it takes new requests.
func (s *Snapshot) IsRoutable(j *job.Job) bool { return j.IsRoutable() && s.IsReady(j) }

// Readiness describes a job with an endpoint in words that complete "job 12 is ...".
func (s *Snapshot) Readiness(j *job.Job) string {
	if n := s.SilentNode(j); n != nil && j.RetiredAt == 0 {
		return fmt.Sprintf("not ready: node %s does not respond", n.Name)
	}
	return j.Readiness()
}

// IsIdle reports whether a service is to have no replica until the next request.
func (v *Service) IsIdle() bool { return v.Desired == 0 && v.Scale.StartsOnRequest() }

// WhyNoReplica says why a service has no replica that takes requests, or returns "" if it has one. The text is for
// everyone who may call the service, and does not depend on the time.
func (s *Snapshot) WhyNoReplica(v *Service) string {
	var best *job.Job // the replica that is closest to being ready
	for _, j := range s.Replicas(v) {
		switch {
		case s.IsRoutable(j):
			return ""
		case j.RetiredAt != 0 || j.State.HasEnded():
		case best == nil || best.State == job.Pending && j.State != job.Pending:
			best = j
		}
	}
	problem := v.Serving().Status.Problem()
	switch {
	case v.IsIdle():
		return "the service is idle, and the controllers have not started a replica"
	case v.Desired == 0:
		return "the service is scaled to 0 replicas"
	case best == nil && problem == "":
		return "a replica is being submitted"
	case best == nil:
		return problem
	case problem == "":
		return fmt.Sprintf("job %d is %s", best.ID, s.Readiness(best))
	}
	return fmt.Sprintf("job %d is %s; %s", best.ID, s.Readiness(best), problem)
}

// Problem says what is wrong with the replicas of a template, or returns "".
func (s *TemplateStatus) Problem() string {
	switch {
	case s.Refusal != "":
		return "new replicas are refused: " + s.Refusal
	case s.Failures > 0:
		delay := s.RetryAt().Sub(s.FailedAt).Round(time.Second)
		return fmt.Sprintf("%s (%s in a row, so the next replica follows after %s)", s.Failure, english.Count(s.Failures, "failure"), delay)
	}
	return ""
}

// DrainedNode returns the name of a node that a running job should leave and on which its successor would not start,
// or "" if there is none.
func (s *Snapshot) DrainedNode(j *job.Job, now job.Time) string {
	if !j.State.IsActive() {
		return ""
	}
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		cause, isDegraded := s.outOfServiceCause(j, share, now)
		if cause != "" && share.IsWorking() && (!isDegraded || !s.Node(share.Node).AvailableFor(j.Request)) {
			return share.Name
		}
	}
	return ""
}
