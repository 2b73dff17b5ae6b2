package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
)

// conditions holds the parsed where clause of a modify or delete request. An empty list matches
// everything.
type conditions struct {
	names                               []string // of the request's entity
	accounts, users, partitions, wckeys []string
	parents, qos, defaultQOS            []string // only for modify
}

func (tx *transaction) parseConditions() (conditions, error) {
	where := tx.req.Where
	var c conditions
	if tx.req.Entity == "qos" || tx.req.Entity == "account" {
		extra, _ := extractOption(&where, "name", 1)
		c.names = tx.names(extra...)
	}
	if tx.req.Entity == "qos" {
		more, _ := extractOption(&where, "qoslevel", 1)
		c.names = tx.allStored(qosName, append(c.names, more...))
	} else {
		tx.extractAssocConditions(&c, &where)
	}
	if tx.req.Entity == "user" && tx.req.Verb == "delete" {
		c.wckeys, _ = extractOption(&where, "wckey", 1)
		if len(c.wckeys) > 0 && len(c.accounts) > 0 {
			return c, api.Invalid(" Mixing Account and WCKeys is not allowed")
		}
	}
	if len(where) > 0 {
		text := fmt.Sprintf(" Unknown condition: %s=%s", where[0].Name, where[0].Value)
		if tx.req.Verb == "modify" {
			text += "\n Use keyword 'set' to modify value"
		}
		return c, api.Invalid(text)
	}
	switch none := len(slices.Concat(c.names, c.accounts, c.users, c.wckeys, c.parents, c.qos, c.defaultQOS)) == 0; {
	case none && tx.req.Verb == "delete":
		return c, api.Invalid(" No conditions given to remove, not executing.")
	case none:
		return c, api.Invalid(" Without a condition this would modify all records; add a where clause")
	}
	return c, nil
}

// extractAssocConditions moves the conditions on associations from where to c.
func (tx *transaction) extractAssocConditions(c *conditions, where *[]api.Pair) {
	c.accounts = tx.allStored(accountName, extractAccounts(where, 1))
	if tx.req.Entity == "account" {
		c.users, _ = extractVerbatim(where, "user", 1)
		c.users = tx.allStored(userName, c.users)
		c.names = append(tx.allStored(accountName, c.names), c.accounts...)
		c.accounts = c.names
	} else {
		c.names = tx.userNames(where)
		c.users = c.names
	}
	var hasPartition bool
	c.partitions, hasPartition = extractOption(where, "partition", 1)
	if hasPartition && len(c.partitions) == 0 && len(c.users) > 0 {
		c.partitions = []string{""} // partition="" selects the association for all partitions
	}
	if tx.req.Verb == "modify" {
		c.parents, _ = extractOption(where, "parent", 4)
		c.qos, _ = extractOption(where, "qoslevel", 1)
		c.defaultQOS, _ = extractOption(where, "defaultqos", 8)
	}
}

// selectsUsers reports whether the conditions select associations of users instead of accounts.
// That is so for "account A where user=U" as well.
func (tx *transaction) selectsUsers(c *conditions) bool {
	return tx.req.Entity == "user" || len(c.users) > 0 || len(c.partitions) > 0
}

// matches reports whether the conditions select an association.
func (tx *transaction) matches(c *conditions, a *accounting.Association) bool {
	in := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	isNamed := in(c.users, a.User) && in(c.accounts, a.Account) && in(c.partitions, strings.ToLower(a.Partition))
	if !isNamed || tx.selectsUsers(c) != (a.User != "") {
		return false
	}
	if !in(c.parents, strings.ToLower(a.Parent)) || !in(c.defaultQOS, strings.ToLower(a.DefaultQOS)) {
		return false
	}
	return len(c.qos) == 0 || slices.ContainsFunc(tx.registry.AllowedQOS(a), func(name string) bool { return in(c.qos, strings.ToLower(name)) })
}

// extractRawUsage removes RawUsage=0, which resets past usage, from set and reports whether it was
// present.
func extractRawUsage(set []api.Pair) (rest []api.Pair, resetUsage bool, err error) {
	for _, p := range set {
		switch {
		case !isField(p.Name, "rawusage", 7):
			rest = append(rest, p)
		case p.Value != "0":
			return nil, false, api.Invalid("sacctmgr: error: Raw usage can only be set to 0 (zero)")
		default:
			resetUsage = true
		}
	}
	return rest, resetUsage, nil
}

// modifyAssocs implements sacctmgr modify account and modify user.
func (tx *transaction) modifyAssocs() error {
	c, err := tx.parseConditions()
	if err != nil {
		return err
	}
	set, resetUsage, err := extractRawUsage(tx.req.Set)
	if err != nil {
		return err
	}
	var entityFields, assocFields []api.Pair // fields of the account or user, and of its associations
	for _, p := range set {
		switch {
		case tx.req.Entity == "account" && (isField(p.Name, "names", 1) || isField(p.Name, "accounts", 1)):
			return api.Invalid(" Can't modify the name of an account")
		case tx.isEntityField(p):
			entityFields = append(entityFields, p)
		default:
			assocFields = append(assocFields, p)
		}
	}
	if len(entityFields)+len(assocFields) == 0 && !resetUsage {
		return api.Invalid(textNothingToSet)
	}
	if len(entityFields) > 0 && len(slices.Concat(c.parents, c.qos, c.defaultQOS)) > 0 {
		return api.Invalid(fmt.Sprintf(" %s is not a field of an association; select the %s by name", entityFields[0].Name, tx.req.Entity))
	}
	if len(entityFields) > 0 {
		if err := tx.modifyEntities(&c, entityFields); err != nil {
			return err
		}
	}
	if len(assocFields) == 0 && !resetUsage {
		return nil
	}
	tx.printf(" Modified %s associations...\n", tx.req.Entity)
	before := len(tx.changes)
	for _, a := range tx.registry.Assocs {
		if !tx.matches(&c, a) {
			continue
		}
		next := *a
		for _, p := range assocFields {
			if err := tx.setAssoc(&next, p); err != nil {
				return err
			}
		}
		if len(assocFields) == 1 && isField(assocFields[0].Name, "parent", 1) && next.Parent == a.Parent {
			continue // it already has that parent
		}
		tx.addChange(accounting.Change{Assoc: &next, ResetUsage: resetUsage})
		tx.printModified(a, &next)
	}
	if len(tx.changes) == before {
		// Validate the options even if no association matched.
		for _, p := range assocFields {
			if err := tx.setAssoc(&accounting.Association{}, p); err != nil {
				return err
			}
		}
		tx.printf("  Nothing modified\n")
	}
	return nil
}

// isEntityField reports whether p names a field of the account or user itself rather than of an
// association.
func (tx *transaction) isEntityField(p api.Pair) bool {
	if tx.req.Entity == "account" {
		return setAccountField(&accounting.Account{}, p)
	}
	return isField(p.Name, "newname", 1) ||
		isField(p.Name, "adminlevel", 2) ||
		isField(p.Name, "defaultaccount", 8) ||
		isField(p.Name, "defaultwckey", 8)
}

// printModified prints a modified association and the descendants that inherit the change.
func (tx *transaction) printModified(a, next *accounting.Association) {
	line := strings.TrimRight(tx.formatAssoc(next), " ")
	if a.User == "" && a.Parent != "" {
		tx.printf("  %s of %s\n", line, a.Parent)
	} else {
		tx.printf("  %s\n", tx.formatAssoc(next))
	}
	inherits := accounting.InheritsChange(a, next)
	if a.User != "" || !inherits(nil) {
		return
	}
	var visit func(account string)
	visit = func(account string) {
		for _, below := range tx.registry.Children(account) {
			if inherits(below) {
				tx.printf("  %s\n", tx.formatAssoc(below))
				if below.User == "" {
					visit(below.Account)
				}
			}
		}
	}
	visit(a.Account)
}

// modifyEntities changes fields of the selected accounts or users themselves.
func (tx *transaction) modifyEntities(c *conditions, set []api.Pair) error {
	tx.printf(" Modified %ss...\n", tx.req.Entity)
	before := len(tx.changes)
	if at := slices.IndexFunc(set, func(p api.Pair) bool { return tx.req.Entity == "user" && isField(p.Name, "newname", 1) }); at >= 0 {
		if len(set) > 1 {
			return api.Invalid(" NewName cannot be combined with other changes; rename the user first")
		}
		return tx.renameUser(c.names, tx.spellNewUser(set[at].Value))
	}
	for _, name := range c.names {
		if a := tx.registry.Account(name); a != nil && tx.req.Entity == "account" {
			next := *a
			for _, p := range set {
				setAccountField(&next, p)
			}
			tx.addChange(accounting.Change{Account: &next})
			tx.printf("  %s\n", name)
		}
		if u := tx.registry.User(name); u != nil && tx.req.Entity == "user" {
			next := *u
			for _, p := range set {
				switch {
				case isField(p.Name, "defaultaccount", 8):
					next.DefaultAccount = tx.stored(accountName, strings.ToLower(p.Value))
					if err := tx.checkDefaultAccount(c.names, next.DefaultAccount); err != nil {
						return err
					}
				case isField(p.Name, "defaultwckey", 8):
					next.DefaultWCKey = strings.ToLower(p.Value)
					if next.DefaultWCKey != "" {
						if err := tx.checkDefaultWCKey(c.names, next.DefaultWCKey); err != nil {
							return err
						}
					}
				default:
					if err := setAdmin(&next, p); err != nil {
						return err
					}
				}
			}
			tx.addChange(accounting.Change{User: &next})
			tx.printf("  %s\n", name)
		}
	}
	if len(tx.changes) == before {
		tx.printf("  Nothing modified\n")
	}
	return nil
}

// renameUser renames a user along with their associations and coordinator roles. Existing job
// records keep the old name.
func (tx *transaction) renameUser(names []string, to string) error {
	names = slices.DeleteFunc(names, func(n string) bool { return tx.registry.User(n) == nil })
	switch {
	case len(names) == 0:
		tx.printf("  Nothing modified\n")
		return nil
	case len(names) > 1:
		return tx.errorWithOutput(api.ErrInvalid, " Error with request: Can only change one at a time\n If you are changing a users name you can only specify 1 user at a time.")
	case to == "":
		return tx.errorWithOutput(api.ErrInvalid, " Error with request: the new user name is empty")
	case tx.registry.User(to) != nil:
		return tx.errorWithOutput(api.ErrInvalid, fmt.Sprintf(" Error with request: user %s already exists", to))
	}
	if err := tx.checkName(naming.User, to); err != nil {
		return err
	}
	old := tx.registry.User(names[0])
	next := *old
	next.Name = to
	tx.addChange(accounting.Change{Delete: true, User: old})
	tx.addChange(accounting.Change{User: &next})
	for _, a := range tx.registry.UserAssocs(old.Name) {
		moved := *a
		moved.User = to
		tx.addChange(accounting.Change{Delete: true, Assoc: a})
		tx.addChange(accounting.Change{Assoc: &moved, RenamedFrom: old.Name})
	}
	for _, a := range tx.registry.Accounts {
		if at := slices.Index(a.Coordinators, old.Name); at >= 0 {
			account := *a
			account.Coordinators = slices.Clone(a.Coordinators)
			account.Coordinators[at] = to
			slices.Sort(account.Coordinators)
			tx.addChange(accounting.Change{Account: &account})
		}
	}
	tx.printf("  %s\n", old.Name)
	return nil
}

// modifyQOS implements sacctmgr modify qos.
func (tx *transaction) modifyQOS() error {
	c, err := tx.parseConditions()
	if err != nil {
		return err
	}
	set, resetUsage, err := extractRawUsage(tx.req.Set)
	if err != nil {
		return err
	}
	onlyName := len(set) == 1 && isField(set[0].Name, "name", 1) // a QOS cannot be renamed
	if onlyName || len(set) == 0 && !resetUsage {
		return api.Invalid(textNothingToSet)
	}
	for _, p := range set {
		if err := tx.checkPreemptList(p); err != nil {
			return err
		}
	}
	for _, q := range tx.registry.QOS {
		if !slices.Contains(c.names, q.Name) {
			continue
		}
		next := *q
		for _, p := range set {
			if err := setQOSField(&next, p); err != nil {
				return err
			}
		}
		if len(tx.changes) == 0 {
			tx.printf(" Modified qos...\n")
		}
		tx.addChange(accounting.Change{QOS: &next, ResetUsage: resetUsage})
		tx.printf("  %s\n", q.Name)
	}
	if len(tx.changes) == 0 {
		tx.printf("  Nothing modified\n")
	}
	return nil
}

// deleteUsers implements sacctmgr delete user. With account= or partition= it deletes only the
// matching associations. A user is deleted with their last association.
func (tx *transaction) deleteUsers() error {
	c, err := tx.parseConditions()
	if err != nil {
		return err
	}
	if len(c.wckeys) > 0 {
		tx.deleteWCKeys(&c)
		return nil
	}
	tx.deleteUserAssocs(&c)
	return nil
}

// deleteUserAssocs deletes the user associations that c selects, and the users who have no others.
func (tx *transaction) deleteUserAssocs(c *conditions) {
	whole := len(c.accounts) == 0 && len(c.partitions) == 0
	var lines string
	for _, a := range tx.registry.Assocs {
		if tx.matches(c, a) {
			tx.addChange(accounting.Change{Delete: true, Assoc: a})
			lines += "  " + tx.formatAssocNarrow(a) + "\n"
		}
	}
	var named []string
	if whole && tx.isOperator {
		named = c.users
	}
	deleted := tx.deleteOrphanedUsers(named...)
	switch {
	case len(tx.changes) == 0:
		tx.printf(" Nothing deleted\n")
	case whole:
		tx.printf(" Deleting users...\n")
		for _, name := range deleted {
			tx.printf("  %s\n", name)
		}
	default:
		tx.printf(" Deleting user associations...\n%s", lines)
		if len(deleted) > 0 {
			tx.printf(" Deleting users (No Associations)...\n")
		}
		for _, name := range deleted {
			tx.printf("  %s\n", name)
		}
	}
}

// deleteOrphanedUsers deletes the users whom the changes so far leave without an association,
// removes them as coordinators and returns their names. A user who had none before is deleted only if
// named.
func (tx *transaction) deleteOrphanedUsers(named ...string) []string {
	var deleted []string
	for _, u := range tx.registry.Users {
		lost := 0
		for i := range tx.changes {
			if a := tx.changes[i].Assoc; a != nil && tx.changes[i].Delete && a.User == u.Name {
				lost++
			}
		}
		if (lost > 0 || slices.Contains(named, u.Name)) && lost == len(tx.registry.UserAssocs(u.Name)) {
			tx.addChange(accounting.Change{Delete: true, User: u})
			deleted = append(deleted, u.Name)
		}
	}
	for _, a := range tx.registry.Accounts {
		left := slices.DeleteFunc(slices.Clone(a.Coordinators), func(name string) bool { return slices.Contains(deleted, name) })
		accountDeleted := slices.ContainsFunc(tx.changes, func(c accounting.Change) bool { return c.Delete && c.Account == a })
		if len(left) < len(a.Coordinators) && !accountDeleted {
			next := *a
			next.Coordinators = left
			tx.addChange(accounting.Change{Account: &next})
		}
	}
	return deleted
}

// deleteAccounts implements sacctmgr delete account, which also deletes sub-accounts. With user= or
// partition= it deletes only the matching user associations.
func (tx *transaction) deleteAccounts() error {
	c, err := tx.parseConditions()
	if err != nil {
		return err
	}
	if tx.selectsUsers(&c) {
		tx.deleteUserAssocs(&c)
		return nil
	}
	for _, name := range c.names {
		if name == accounting.RootAccount {
			return api.Invalid(" Error with request: the account root cannot be deleted")
		}
		a := tx.registry.Account(name)
		if a == nil {
			continue
		}
		if len(tx.changes) == 0 {
			tx.printf(" Deleting accounts...\n")
		}
		tx.printf("  %s\n", name)
		tx.deleteTree(a)
	}
	tx.deleteOrphanedUsers()
	if len(tx.changes) == 0 {
		tx.printf(" Nothing deleted\n")
	}
	return nil
}

// deleteTree deletes an account and all its descendants, unless an earlier change already has.
func (tx *transaction) deleteTree(a *accounting.Account) {
	if slices.ContainsFunc(tx.changes, func(c accounting.Change) bool { return c.Account != nil && c.Account.Name == a.Name }) {
		return
	}
	tx.addChange(accounting.Change{Delete: true, Account: a})
	for _, x := range tx.registry.Assocs {
		if x.Account == a.Name {
			tx.addChange(accounting.Change{Delete: true, Assoc: x})
		}
	}
	for _, below := range tx.registry.Children(a.Name) {
		if below.User == "" {
			tx.deleteTree(tx.registry.Account(below.Account))
		}
	}
}

// deleteQOS implements sacctmgr delete qos, which also removes the QOS from all associations and
// preemption lists.
func (tx *transaction) deleteQOS() error {
	c, err := tx.parseConditions()
	if err != nil {
		return err
	}
	if err := tx.checkNotDefaultQOS(c.names); err != nil {
		return err
	}
	for _, name := range c.names {
		if q := tx.registry.LookupQOS(name); q != nil {
			if len(tx.changes) == 0 {
				tx.printf(" Deleting QOS(s)...\n")
			}
			tx.printf("  %s\n", name)
			tx.addChange(accounting.Change{Delete: true, QOS: q})
		}
	}
	if len(tx.changes) == 0 {
		tx.printf("  Nothing deleted\n")
		return nil
	}
	for _, a := range tx.registry.Assocs {
		next := *a
		next.QOS = slices.DeleteFunc(slices.Clone(a.QOS), func(q string) bool { return slices.Contains(c.names, strings.TrimLeft(q, "+-")) })
		if len(next.QOS) != len(a.QOS) {
			tx.addChange(accounting.Change{Assoc: &next})
		}
	}
	isDeleted := func(name string) bool { return slices.Contains(c.names, name) }
	for _, q := range tx.registry.QOS {
		if !isDeleted(q.Name) && slices.ContainsFunc(q.Preempt, isDeleted) {
			next := *q
			next.Preempt = slices.DeleteFunc(slices.Clone(q.Preempt), isDeleted)
			tx.addChange(accounting.Change{QOS: &next})
		}
	}
	return nil
}
