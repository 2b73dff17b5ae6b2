package state

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
)

// UpdateRegistry changes accounts, users, associations and QOS, as sacctmgr(1) does.
type UpdateRegistry struct {
	// BaseSerial is the serial number of the registry that Changes were computed from. If the
	// registry has changed since, the command fails with Conflict and must be recomputed.
	BaseSerial uint64              `wire:"1"`
	Changes    []accounting.Change `wire:"2"`
}

// Kind implements Command.
func (*UpdateRegistry) Kind() Kind { return KindUpdateRegistry }

// apply replaces the registry, then updates the stored usage and the fair shares to match.
func (c *UpdateRegistry) apply(m *Machine) Result {
	old := m.work.registry
	if c.BaseSerial != old.Serial {
		return Result{Code: Conflict, Text: "accounts were modified concurrently; retry"}
	}
	if err := checkRegistrySizes(c.Changes); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	next, err := old.With(c.Changes)
	if err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	if reason := m.checkDeletable(c.Changes); reason != "" {
		return Result{Code: InUse, Text: reason}
	}
	deletes := slices.ContainsFunc(c.Changes, func(c accounting.Change) bool { return c.Delete })
	if m.work.Version() >= 2 && (deletes || len(next.Removed) > 0) {
		next = next.Retaining(old, m.work.HasJobs)
	}
	m.setRegistry(next)
	for i := range c.Changes {
		if a := c.Changes[i].Assoc; a != nil && c.Changes[i].RenamedFrom != "" {
			m.inheritUsage(a, c.Changes[i].RenamedFrom)
		}
	}
	m.pruneUsage(old)
	for i := range c.Changes {
		if c.Changes[i].ResetUsage {
			m.resetUsageFor(&c.Changes[i])
		}
	}
	setsDefault := slices.ContainsFunc(c.Changes, func(c accounting.Change) bool { return c.User != nil && c.User.DefaultAccount != "" })
	if setsDefault || m.work.cluster.Policy.EnforceDefined {
		m.adoptPendingJobs()
	}
	m.invalidateFairShares()
	return Result{}
}

// adoptPendingJobs calls adoptDefaultAccount for all pending jobs.
func (m *Machine) adoptPendingJobs() {
	var ids []job.ID
	for j := range m.work.PendingJobs() {
		if m.needsAdoption(j) {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		if r := m.edit(id); r.State == job.Pending && m.needsAdoption(&r.Job) { // an earlier one may have ended it
			m.adoptDefaultAccount(r)
			m.recheckAccrual(r)
			m.putPending(r)
		}
	}
}

// adoptedNames returns the account and QOS that a pending job must have now. They differ from its own if it was submitted
// before its user had an account. It would otherwise escape the account's limits, or never start if associations are enforced.
func (m *Machine) adoptedNames(j *job.Job) (account, qos string) {
	registry := m.work.registry.ForJobs()
	if m.work.cluster.Policy.EnforceDefined && !registry.IsUnchanged() {
		return registry.Reassign(j)
	}
	if j.Account != "" {
		return j.Account, j.QOS
	}
	u := registry.User(j.Owner.User)
	switch {
	case u == nil || u.DefaultAccount == "":
		return j.Account, j.QOS
	case j.QOS == accounting.DefaultQOS && j.Request.QOS == "":
		return u.DefaultAccount, cmp.Or(registry.DefaultQOSFor(registry.Assoc(u.DefaultAccount, j.Owner.User, "")), j.QOS)
	}
	return u.DefaultAccount, j.QOS
}

func (m *Machine) needsAdoption(j *job.Job) bool {
	account, qos := m.adoptedNames(j)
	return account != j.Account || qos != j.QOS
}

// adoptDefaultAccount gives a pending job its adoptedNames.
func (m *Machine) adoptDefaultAccount(r *jobRow) {
	if m.needsAdoption(&r.Job) {
		r.Account, r.QOS = m.adoptedNames(&r.Job)
		r.Revision++
	}
}

// checkDeletable returns an error text if jobs keep changes from deleting a record, and "" otherwise.
func (m *Machine) checkDeletable(changes []accounting.Change) string {
	retainsAssocs := m.work.RetainsAssocs(changes)
	for i := range changes {
		switch c := &changes[i]; {
		case !c.Delete:
		case c.Assoc != nil && c.Assoc.User != "":
			if !retainsAssocs && m.work.HasJobs(c.Assoc) {
				return c.Assoc.String() + " has jobs"
			}
		case c.QOS != nil:
			if u := m.work.InUse(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: c.QOS.Name}); !u.IsEmpty() {
				return "QOS " + c.QOS.Name + " has jobs"
			}
		}
	}
	return ""
}

// RetainsAssocs reports whether changes may delete associations that have jobs; see accounting.RemovedAssoc. A rename may
// not, because the jobs would be charged under a name whose usage has moved.
func (s *Snapshot) RetainsAssocs(changes []accounting.Change) bool {
	return s.Version() >= 2 && !slices.ContainsFunc(changes, func(c accounting.Change) bool { return c.RenamedFrom != "" })
}

// HasJobs reports whether a user's association has unfinished jobs.
func (s *Snapshot) HasJobs(a *accounting.Association) bool {
	key := accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User}
	if a.Partition != "" {
		key.Kind = accounting.HeldByPartition
		key.Partition = a.Partition
	}
	use := s.InUse(key)
	return !use.IsEmpty()
}

// dropIdleRemoved forgets the removed associations whose jobs have ended.
func (m *Machine) dropIdleRemoved() {
	old := m.work.registry
	if len(old.Removed) == 0 {
		return
	}
	if next := old.Retaining(old, m.work.HasJobs); next != old {
		m.setRegistry(next)
		m.invalidateFairShares()
	}
}
