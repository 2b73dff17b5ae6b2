package accounting

import (
	"maps"
	"slices"
)

// HasGroups reports whether any account takes its users from Unix groups.
func (r *Registry) HasGroups() bool { return r.hasGroups }

// GroupAccounts returns the associations of the accounts that take their users from Unix groups.
func (r *Registry) GroupAccounts() []*Association {
	return slices.DeleteFunc(slices.Clone(r.Assocs), func(a *Association) bool { return len(a.Groups) == 0 })
}

// Members returns the sorted names of the users who have an association with an account itself.
func (r *Registry) Members(account string) (users []string) {
	for _, a := range r.Children(account) {
		if a.User != "" {
			users = append(users, a.User)
		}
	}
	return slices.Compact(users)
}

// Member is a user of an account, whatever the partition.
type Member struct{ Account, User string }

// ChangeMembers returns the changes that add some users to accounts and remove others. It also keeps their default accounts valid.
// A user who has no account left is deleted, unless that would lose a role or WCKeys.
func (r *Registry) ChangeMembers(joined, left []Member) (changes []Change) {
	accounts := map[string][]string{} // of the affected users afterward
	hasLeft := map[Member]bool{}
	for _, m := range left {
		hasLeft[m] = true
		accounts[m.User] = nil
	}
	for _, m := range joined {
		if !r.IsMember(m.User, m.Account) && !slices.Contains(accounts[m.User], m.Account) {
			changes = append(changes, Change{Assoc: &Association{Account: m.Account, User: m.User, Shares: 1}})
			accounts[m.User] = append(accounts[m.User], m.Account)
		}
	}
	for _, a := range r.Assocs {
		if hasLeft[Member{a.Account, a.User}] {
			changes = append(changes, Change{Assoc: a, Delete: true})
		} else if own, isAffected := accounts[a.User]; isAffected {
			accounts[a.User] = append(own, a.Account)
		}
	}
	isCoordinator := map[string]bool{}
	for _, a := range r.Accounts {
		for _, name := range a.Coordinators {
			isCoordinator[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(accounts)) {
		own, old := accounts[name], r.User(name)
		next := User{Name: name}
		if old != nil {
			next = *old
		}
		switch isPlain := next.Admin == AdminNone && len(next.WCKeys) == 0 && !isCoordinator[name]; {
		case slices.Contains(own, next.DefaultAccount), len(own) == 0 && old == nil:
		case len(own) > 0:
			next.DefaultAccount = own[0]
			changes = append(changes, Change{User: &next})
		case isPlain:
			changes = append(changes, Change{User: old, Delete: true})
		default:
			next.DefaultAccount = ""
			changes = append(changes, Change{User: &next})
		}
	}
	return changes
}
