package accounting

import (
	"cmp"
	"slices"
	"strings"

	"muster/internal/wire"
	"muster/job"
)

// This file holds the rules of policy.enforce_defined, under which a user needs no association, but cannot leave a
// limit behind by omitting or inventing a name.

// IsUnchanged reports whether nobody has changed the registry since the cluster was created.
func (r *Registry) IsUnchanged() bool { return r.Serial <= 1 }

// HasAccounts reports whether there is an account besides root.
func (r *Registry) HasAccounts() bool { return len(r.Accounts) > 1 }

// KeepsAccountLabels reports whether a job may carry the name of an account that does not exist. That requires that there
// are no accounts, and no settings of associations that the job would escape.
func (r *Registry) KeepsAccountLabels() bool {
	return !r.HasAccounts() && !slices.ContainsFunc(r.Assocs, func(a *Association) bool {
		return a.Limits.IsSet() || a.Priority != 0 || a.User != "" && (a.DefaultQOS != "" || len(a.QOS) > 0)
	})
}

// KeepsQOSLabels is like KeepsAccountLabels for the name of a QOS.
func (r *Registry) KeepsQOSLabels() bool {
	return !r.HasAccounts() && !slices.ContainsFunc(r.QOS, func(q *QOS) bool {
		settings := *q
		settings.Name = ""
		settings.Description = ""
		return q.Name != DefaultQOS || len(wire.Encode(nil, &settings)) > 0
	})
}

// DefaultAccountFor returns the account of a user's jobs that name none. A user without an association has none, unless
// the root account has limits, which bind everybody.
func (r *Registry) DefaultAccountFor(user string) string {
	if u := r.User(user); u != nil && u.DefaultAccount != "" {
		return u.DefaultAccount
	}
	if root := r.Assoc(RootAccount, "", ""); root != nil && root.Limits.IsSet() {
		return RootAccount
	}
	return ""
}

// AssocForAny returns the association of the first of the partitions that has one, or else that for all partitions. It
// returns nil if there is none.
func (r *Registry) AssocForAny(account, user string, partitions []string) *Association {
	for _, p := range partitions {
		if a := r.AssocForJob(account, user, p); a != nil {
			return a
		}
	}
	return r.AssocForJob(account, user, "")
}

// AdmitsWithoutAssoc reports whether a user may run a job under an account although no association matches it.
func (r *Registry) AdmitsWithoutAssoc(account, user string) bool {
	if r.Account(account) == nil {
		return account == "" || !r.HasAccounts()
	}
	u := r.User(user)
	return account == RootAccount && (u == nil || u.DefaultAccount == "")
}

// OffersQOS reports whether the jobs of an association may have a QOS that exists. A nil association has the list of
// the root account. Until somebody adds an account or edits a list, every QOS is open to all.
func (r *Registry) OffersQOS(a *Association, name string) bool {
	allowed := r.AllowedQOS(cmp.Or(a, r.Assoc(RootAccount, "", "")))
	isOpen := !r.HasAccounts() && (a == nil || len(a.QOS) == 0) && slices.Equal(allowed, []string{DefaultQOS})
	return isOpen || slices.Contains(allowed, name)
}

// DefaultQOSOrRoot is like DefaultQOSFor, but a nil association has the default of the root account, and the result is
// never empty.
func (r *Registry) DefaultQOSOrRoot(a *Association) string {
	return cmp.Or(r.DefaultQOSFor(cmp.Or(a, r.Assoc(RootAccount, "", ""))), DefaultQOS)
}

// Reassign returns the account and QOS of a pending job that may have been submitted before its user had an association,
// or while its names were labels. It gets the account that it named if the user has joined that, and otherwise the
// defaults, so that it neither escapes a limit nor is charged to another team.
func (r *Registry) Reassign(j *job.Job) (account, qos string) {
	user, request := j.Owner.User, j.Request
	account, qos = j.Account, j.QOS
	assoc := r.AssocForAny(account, user, request.Partitions)
	if assoc == nil && (account == "" || !r.KeepsAccountLabels()) {
		account = strings.ToLower(request.Account)
		if r.AssocForAny(account, user, request.Partitions) == nil {
			account = r.DefaultAccountFor(user)
		}
		assoc = r.AssocForAny(account, user, request.Partitions)
	}
	isLabel := r.LookupQOS(qos) == nil
	hasJoined := account != j.Account && assoc != nil && !request.QOSByAdmin
	if isLabel && !r.KeepsQOSLabels() || !isLabel && hasJoined && (request.QOS == "" || !r.OffersQOS(assoc, qos)) {
		qos = r.DefaultQOSOrRoot(assoc)
	}
	return account, qos
}

// checkDefinedAccess is CheckAccess under policy.enforce_defined. A job without an association keeps the QOS with which
// it was admitted.
func (r *Rules) checkDefinedAccess(a *Association, req *LimitRequest) Refusal {
	switch registry := r.Registry; {
	case a == nil && !registry.AdmitsWithoutAssoc(req.Account, req.User):
		return refuseAccount(req)
	case a != nil && !req.QOSGranted && registry.LookupQOS(req.QOS) != nil && !registry.OffersQOS(a, req.QOS):
		return refuseQOS(req)
	}
	return Refusal{}
}

// assocFor returns the association whose limits apply to a job, or nil. It may be implicit; see DefaultAccountFor.
func (r *Rules) assocFor(req *LimitRequest) *Association {
	a := r.Registry.AssocForJob(req.Account, req.User, req.Partition)
	if a == nil && r.Defined && req.Account == RootAccount {
		return implicitAssoc(req.User)
	}
	return a
}
