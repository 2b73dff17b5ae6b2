package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// parseCoordinatorArgs returns the accounts and users named by sacctmgr add or delete coordinator.
// Either list may be empty.
func (tx *transaction) parseCoordinatorArgs() (accounts, users []string, err error) {
	list := append(slices.Clone(tx.req.Where), tx.req.Set...)
	users = tx.userNames(&list)
	accounts = tx.allStored(accountName, extractAccounts(&list, 1))
	if len(list) > 0 {
		return nil, nil, api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s", list[0].Name, list[0].Value))
	}
	for _, name := range accounts {
		if tx.registry.Account(name) == nil {
			return nil, nil, api.Invalid(fmt.Sprintf(" You specified a non-existent account '%s'.", name))
		}
	}
	for _, name := range users {
		if tx.registry.User(name) == nil {
			return nil, nil, api.Invalid(fmt.Sprintf(" You specified a non-existent user '%s'.", name))
		}
	}
	return accounts, users, nil
}

// addCoordinators implements sacctmgr add coordinator.
func (tx *transaction) addCoordinators() error {
	accounts, users, err := tx.parseCoordinatorArgs()
	switch {
	case err != nil:
		return err
	case len(users) == 0:
		return api.Invalid(" You need to specify a user list here.")
	case len(accounts) == 0:
		return api.Invalid(" You need to specify an account list here.")
	}
	tx.printf(" Adding Coordinator User(s)\n")
	for _, name := range users {
		tx.printf("  %s\n", name)
	}
	tx.printf(" To Account(s) and all sub-accounts\n")
	for _, name := range accounts {
		tx.printf("  %s\n", name)
		next := *tx.registry.Account(name)
		next.Coordinators = append(slices.Clone(next.Coordinators), users...)
		slices.Sort(next.Coordinators)
		next.Coordinators = slices.Compact(next.Coordinators)
		tx.addChange(accounting.Change{Account: &next})
	}
	return nil
}

// deleteCoordinators implements sacctmgr delete coordinator. An empty user or account list means
// all.
func (tx *transaction) deleteCoordinators() error {
	accounts, users, err := tx.parseCoordinatorArgs()
	switch {
	case err != nil:
		return err
	case len(users) == 0 && len(accounts) == 0:
		return api.Invalid(" You need to specify a user list or account list here.")
	}
	printList := func(head string, names []string) {
		tx.printf(" %s\n", head)
		for _, name := range names {
			tx.printf("  %s\n", name)
		}
	}
	switch {
	case len(users) == 0:
		printList("Removing all users from Accounts", accounts)
	case len(accounts) == 0:
		printList("Removing Coordinators with user name", users)
		tx.printf(" From all accounts\n")
	default:
		printList("Removing Coordinators with user name", users)
		printList("From Account(s)", accounts)
	}
	var lines string
	for _, a := range tx.registry.Accounts {
		if len(accounts) > 0 && !slices.Contains(accounts, a.Name) {
			continue
		}
		next := *a
		next.Coordinators = nil
		for _, name := range a.Coordinators {
			if len(users) > 0 && !slices.Contains(users, name) {
				next.Coordinators = append(next.Coordinators, name)
				continue
			}
			lines += fmt.Sprintf("  U = %-9s A = %-10s\n", name, a.Name)
		}
		if len(next.Coordinators) != len(a.Coordinators) {
			tx.addChange(accounting.Change{Account: &next})
		}
	}
	if len(tx.changes) == 0 {
		tx.printf(" Nothing removed\n")
		return nil
	}
	tx.printf(" Removed Coordinators (sub accounts not listed)...\n%s", lines)
	return nil
}

// coordinatorMayApply reports whether all changes are within user's rights as a coordinator
// (sacctmgr(1), Coordinator). Those cover the sub-accounts of a coordinated account, their
// coordinators, and user associations in any of these accounts. They do not cover the coordinated
// account itself, QOS or admin levels.
func (tx *transaction) coordinatorMayApply(user string) bool {
	below := func(a *accounting.Association) bool {
		if a.User != "" {
			return tx.registry.IsCoordinator(user, a.Account)
		}
		return tx.registry.IsCoordinator(user, a.Parent)
	}
	// The association of a new account exists only in the changes.
	newAssocs := map[string]*accounting.Association{}
	for i := range tx.changes {
		if a := tx.changes[i].Assoc; a != nil && a.User == "" {
			newAssocs[a.Account] = a
		}
	}
	for i := range tx.changes {
		c := &tx.changes[i]
		ok := false
		switch {
		case c.Assoc != nil:
			old := tx.registry.Assoc(c.Assoc.Account, c.Assoc.User, c.Assoc.Partition)
			ok = below(c.Assoc) && (old == nil || below(old))
		case c.Account != nil:
			assoc := tx.registry.Assoc(c.Account.Name, "", "")
			if assoc == nil {
				assoc = newAssocs[c.Account.Name]
			}
			ok = assoc != nil && below(assoc)
		case c.User != nil:
			ok = tx.coordinatorMayChangeUser(user, c)
		}
		if !ok {
			return false
		}
	}
	return true
}

// checkCoordinatorLimits rejects a coordinator's attempt to raise a limit above its current
// effective value or to grant a QOS that the parent association lacks.
func (tx *transaction) checkCoordinatorLimits() error {
	for i := range tx.changes {
		a := tx.changes[i].Assoc
		if a == nil || tx.changes[i].Delete {
			continue
		}
		allowed := tx.registry.AllowedQOS(tx.registry.ParentAssoc(a))
		for _, q := range a.QOS {
			if name := strings.TrimPrefix(q, "+"); q[0] != '-' && !slices.Contains(allowed, name) {
				return tx.deniedError()
			}
		}
		if err := tx.checkBudgetsKept(a); err != nil {
			return err
		}
		current := tx.registry.ParentAssoc(a)
		if old := tx.registry.Assoc(a.Account, a.User, a.Partition); old != nil {
			current = old
		}
		if current == nil {
			continue // the parent account is created by this request
		}
		old := tx.registry.EffectiveLimits(current)
		next := tx.registry.EffectiveLimits(a)
		next.Budget = nil // which may be for another period than its parent's
		if name := next.FirstRaised(&old); name != "" {
			return tx.errorWithOutput(api.ErrDenied, fmt.Sprintf("sacctmgr: error: %s of %s exceeds the current limit\n Error with request: Coordinators can not increase job limits beyond the parent ones", name, a))
		}
	}
	return nil
}

// coordinatorMayChangeUser reports whether a coordinator may create, change or delete a user
// record. Account membership is checked separately, on the associations. The default account may
// move only between accounts that the coordinator coordinates.
func (tx *transaction) coordinatorMayChangeUser(coordinator string, c *accounting.Change) bool {
	old := tx.registry.User(c.User.Name)
	switch {
	case c.User.Admin != accounting.AdminNone, old != nil && old.Admin != accounting.AdminNone:
		return false
	case c.Delete, old == nil:
		return true
	}
	return tx.registry.IsCoordinator(coordinator, old.DefaultAccount) && tx.registry.IsCoordinator(coordinator, c.User.DefaultAccount)
}
