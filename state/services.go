package state

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"muster/internal/english"
	"muster/job"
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

// WhyNoReplica says why a service has no replica that takes requests, or returns "" if it has one. The text is for
// everyone who may call the service, and does not depend on the time.
func (s *Snapshot) WhyNoReplica(v *Service) string {
	var best *job.Job // the replica that is closest to being ready
	for _, j := range s.Replicas(v) {
		switch {
		case j.IsRoutable():
			return ""
		case j.RetiredAt != 0 || j.State.HasEnded():
		case best == nil || best.State == job.Pending && j.State != job.Pending:
			best = j
		}
	}
	problem := v.Serving().Status.Problem()
	switch {
	case v.Desired == 0:
		return "the service is scaled to 0 replicas"
	case best == nil && problem == "":
		return "a replica is being submitted"
	case best == nil:
		return problem
	case problem == "":
		return fmt.Sprintf("job %d is %s", best.ID, best.Readiness())
	}
	return fmt.Sprintf("job %d is %s; %s", best.ID, best.Readiness(), problem)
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
