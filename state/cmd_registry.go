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
	if slices.ContainsFunc(c.Changes, func(c accounting.Change) bool { return c.User != nil && c.User.DefaultAccount != "" }) {
		m.adoptPendingJobs()
	}
	m.invalidateFairShares()
	return Result{}
}

// adoptPendingJobs calls adoptDefaultAccount for all pending jobs.
func (m *Machine) adoptPendingJobs() {
	var ids []job.ID
	for j := range m.work.PendingJobs() {
		if m.lacksDefaultAccount(j) {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		if r := m.edit(id); r.State == job.Pending && m.lacksDefaultAccount(&r.Job) { // an earlier one may have ended it
			m.adoptDefaultAccount(r)
			m.recheckAccrual(r)
			m.putPending(r)
		}
	}
}

// lacksDefaultAccount reports whether a job has no account, although its user has a default one.
func (m *Machine) lacksDefaultAccount(j *job.Job) bool {
	if j.Account != "" {
		return false
	}
	u := m.work.registry.User(j.Owner.User)
	return u != nil && u.DefaultAccount != ""
}

// adoptDefaultAccount gives a pending job that was submitted before its user had an account the account and QOS that
// it would get now. Otherwise it would escape the account's limits, or never start if associations are enforced.
func (m *Machine) adoptDefaultAccount(r *jobRow) {
	if !m.lacksDefaultAccount(&r.Job) {
		return
	}
	registry := m.work.registry
	r.Account = registry.User(r.Owner.User).DefaultAccount
	if r.QOS == accounting.DefaultQOS && r.Request.QOS == "" {
		r.QOS = cmp.Or(registry.DefaultQOSFor(registry.Assoc(r.Account, r.Owner.User, "")), r.QOS)
	}
	r.Revision++
}

// checkDeletable returns an error text if changes delete an association or QOS that still has
// jobs, and "" otherwise.
func (m *Machine) checkDeletable(changes []accounting.Change) string {
	for i := range changes {
		switch c := &changes[i]; {
		case !c.Delete:
		case c.Assoc != nil && c.Assoc.User != "":
			key := accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: c.Assoc.Account, User: c.Assoc.User}
			if c.Assoc.Partition != "" {
				key.Kind = accounting.HeldByPartition
				key.Partition = c.Assoc.Partition
			}
			if u := m.work.InUse(key); !u.IsEmpty() {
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
