package accounting

import "slices"

// RemovedAssoc is an association that has been deleted while jobs used it. Administrators and new jobs no longer find it,
// but it governs those jobs until they have ended.
type RemovedAssoc struct {
	Assoc Association `wire:"1"`
}

func (r *RemovedAssoc) key() [3]string { return r.Assoc.key() }

// ForJobs returns the registry that applies to the jobs in the queue, which also has the associations in r.Removed and their
// accounts. It always returns the same pointer, and the records of r are the same pointers in it.
func (r *Registry) ForJobs() *Registry {
	if r.forJobs == nil {
		return r
	}
	return r.forJobs
}

func (r *Registry) withRemoved() *Registry {
	if len(r.Removed) == 0 {
		return nil
	}
	all := &Registry{
		Serial: r.Serial, Accounts: slices.Clone(r.Accounts), Users: r.Users, Assocs: slices.Clone(r.Assocs),
		QOS: r.QOS, Resources: r.Resources, Deleted: r.Deleted,
	}
	for _, removed := range r.Removed {
		a := &removed.Assoc
		if r.Assoc(a.Account, a.User, a.Partition) != nil { // it has returned
			continue
		}
		all.Assocs = append(all.Assocs, a)
		if a.User == "" {
			all.Accounts = append(all.Accounts, &Account{Name: a.Account})
		}
	}
	slices.SortFunc(all.Assocs, compareEntities)
	slices.SortFunc(all.Accounts, compareEntities)
	all.buildIndex()
	return all
}

// IsRemoved reports whether the association of a job is one of r.Removed.
func (r *Registry) IsRemoved(account, user string, partitions []string) bool {
	return r.AssocForAny(account, user, partitions) == nil && r.ForJobs().AssocForAny(account, user, partitions) != nil
}

// Retaining returns r with the Removed associations that it must have after old: those of users that r lacks although they have jobs,
// and the accounts above them that it lacks too. It returns r itself if it has them already.
func (r *Registry) Retaining(old *Registry, hasJobs func(*Association) bool) *Registry {
	old = old.ForJobs()
	var removed []*RemovedAssoc
	isRetained := map[*Association]bool{}
	isGone := func(a *Association) bool {
		return a != nil && !isRetained[a] && r.Assoc(a.Account, a.User, a.Partition) == nil
	}
	for _, a := range old.Assocs {
		if a.User == "" || !isGone(a) || !hasJobs(a) {
			continue
		}
		for ; isGone(a); a = old.ParentAssoc(a) {
			isRetained[a] = true
			record := find(r.Removed, a.key())
			if record == nil {
				record = &RemovedAssoc{*a}
				record.Assoc.GuaranteedTRES = nil // which may have been given to another account since
				record.Assoc.Groups = nil
			}
			removed = append(removed, record)
		}
	}
	slices.SortFunc(removed, compareEntities)
	if slices.Equal(removed, r.Removed) {
		return r
	}
	next := *r
	next.Removed = removed
	next.forJobs = next.withRemoved()
	return &next
}

// Heir returns the account that has the usage of the named one: itself or, if it has been deleted, the nearest account that was above it.
func (r *Registry) Heir(account string) string {
	for range len(r.Deleted) + 1 {
		if r.Account(account) != nil {
			return account
		}
		deleted := find(r.Deleted, [3]string{account})
		if deleted == nil {
			break
		}
		account = deleted.Parent
	}
	return RootAccount
}
