package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// conditions are which records a modify or delete is about.
type conditions struct{ names, accounts, partitions, wckeys []string }

func (b *bookChange) conditions() (conditions, error) {
	where := b.req.Where
	also, _ := take(&where, "name", 1)
	c := conditions{names: b.names(also...)}
	c.accounts, _ = take(&where, "account", 1)
	if b.req.Entity == "account" {
		c.names = append(c.names, c.accounts...)
		c.accounts = nil
	} else if users, ok := take(&where, "user", 1); ok {
		c.names = append(c.names, users...)
	}
	c.partitions, _ = take(&where, "partition", 1)
	if b.req.Entity == "user" && b.req.Verb == "delete" {
		c.wckeys, _ = take(&where, "wckey", 1)
		if len(c.wckeys) > 0 && len(c.accounts) > 0 {
			return c, api.Invalid(" Mixing Account and WCKeys is not allowed")
		}
	}
	if len(where) > 0 {
		text := fmt.Sprintf(" Unknown condition: %s=%s", where[0].Name, where[0].Value)
		if b.req.Verb == "modify" {
			text += "\n Use keyword 'set' to modify value"
		}
		return c, api.Invalid(text)
	}
	switch none := len(c.names) == 0 && len(c.accounts) == 0 && len(c.wckeys) == 0; {
	case none && b.req.Verb == "delete":
		return c, api.Invalid(" No conditions given to remove, not executing.")
	case none:
		return c, api.Invalid(" Without a condition this would be for all: name what is meant")
	}
	return c, nil
}

// matches tells whether an association is meant.
func (c *conditions) matches(a *accounting.Association, entity string) bool {
	if entity == "account" {
		return a.User == "" && slices.Contains(c.names, a.Account)
	}
	return a.User != "" && (len(c.names) == 0 || slices.Contains(c.names, a.User)) &&
		(len(c.accounts) == 0 || slices.Contains(c.accounts, a.Account)) &&
		(len(c.partitions) == 0 || slices.Contains(c.partitions, a.Partition))
}

// takeRawUsage takes RawUsage=0 out of what is to be set, by which past use is forgotten.
func takeRawUsage(set []api.Pair) (rest []api.Pair, forget bool, err error) {
	for _, p := range set {
		switch {
		case !isField(p.Name, "rawusage", 7):
			rest = append(rest, p)
		case p.Value != "0":
			return nil, false, api.Invalid("sacctmgr: error: Raw usage can only be set to 0 (zero)")
		default:
			forget = true
		}
	}
	return rest, forget, nil
}

// modifyAssocs is sacctmgr modify account and modify user.
func (b *bookChange) modifyAssocs() error {
	c, err := b.conditions()
	if err != nil {
		return err
	}
	set, forget, err := takeRawUsage(b.req.Set)
	if err != nil {
		return err
	}
	var own, assoc []api.Pair // of the account or user itself, and of its associations
	for _, p := range set {
		switch {
		case b.req.Entity == "account" && (isField(p.Name, "names", 1) || isField(p.Name, "accounts", 1)):
			return api.Invalid(" Can't modify the name of an account")
		case b.ofUser(p):
			own = append(own, p)
		default:
			assoc = append(assoc, p)
		}
	}
	if len(own)+len(assoc) == 0 && !forget {
		return api.Invalid(textNothingToSet)
	}
	if len(own) > 0 {
		if err := b.modifyOwn(&c, own); err != nil {
			return err
		}
	}
	if len(assoc) == 0 && !forget {
		return nil
	}
	b.printf(" Modified %s associations...\n", b.req.Entity)
	before := len(b.changes)
	for _, a := range b.registry.Assocs {
		if !c.matches(a, b.req.Entity) {
			continue
		}
		next := *a
		for _, p := range assoc {
			if err := b.setAssoc(&next, p); err != nil {
				return err
			}
		}
		if len(assoc) == 1 && isField(assoc[0].Name, "parent", 1) && next.Parent == a.Parent {
			continue // it is there already
		}
		b.put(accounting.Change{Assoc: &next, Forget: forget})
		b.modified(a, &next)
	}
	if len(b.changes) == before {
		// Options are judged even if nothing has them.
		for _, p := range assoc {
			if err := b.setAssoc(&accounting.Association{}, p); err != nil {
				return err
			}
		}
		b.printf("  Nothing modified\n")
	}
	return nil
}

// ofUser tells whether a value is one of the account or user itself.
func (b *bookChange) ofUser(p api.Pair) bool {
	if b.req.Entity == "account" {
		return setAccountText(&accounting.Account{}, p)
	}
	return isField(p.Name, "newname", 1) || isField(p.Name, "adminlevel", 2) || isField(p.Name, "defaultaccount", 8) || isField(p.Name, "defaultwckey", 8)
}

// modified names an association that changes, and those below it that inherit what it
// gets or loses.
func (b *bookChange) modified(a, next *accounting.Association) {
	line := strings.TrimRight(b.line(next), " ")
	if a.User == "" && a.Parent != "" {
		b.printf("  %s of %s\n", line, a.Parent)
	} else {
		b.printf("  %s\n", b.line(next))
	}
	inherits := accounting.Inherited(a, next)
	if a.User != "" || !inherits(nil) {
		return
	}
	var visit func(account string)
	visit = func(account string) {
		for _, below := range b.registry.Below(account) {
			if inherits(below) {
				b.printf("  %s\n", b.line(below))
				if below.User == "" {
					visit(below.Account)
				}
			}
		}
	}
	visit(a.Account)
}

// modifyOwn changes accounts or users themselves.
func (b *bookChange) modifyOwn(c *conditions, set []api.Pair) error {
	b.printf(" Modified %ss...\n", b.req.Entity)
	before := len(b.changes)
	if at := slices.IndexFunc(set, func(p api.Pair) bool { return b.req.Entity == "user" && isField(p.Name, "newname", 1) }); at >= 0 {
		if len(set) > 1 {
			return api.Invalid(" A new name is given alone: change the rest under it")
		}
		return b.renameUser(c.names, strings.ToLower(set[at].Value))
	}
	for _, name := range c.names {
		if a := b.registry.Account(name); a != nil && b.req.Entity == "account" {
			next := *a
			for _, p := range set {
				setAccountText(&next, p)
			}
			b.put(accounting.Change{Account: &next})
			b.printf("  %s\n", name)
		}
		if u := b.registry.User(name); u != nil && b.req.Entity == "user" {
			next := *u
			for _, p := range set {
				switch {
				case isField(p.Name, "defaultaccount", 8):
					next.Default = strings.ToLower(p.Value)
					if err := b.defaultAccount(c.names, next.Default); err != nil {
						return err
					}
				case isField(p.Name, "defaultwckey", 8):
					next.DefaultWCKey = strings.ToLower(p.Value)
					if next.DefaultWCKey != "" {
						if err := b.defaultWCKey(c.names, next.DefaultWCKey); err != nil {
							return err
						}
					}
				default:
					if err := setAdmin(&next, p); err != nil {
						return err
					}
				}
			}
			b.put(accounting.Change{User: &next})
			b.printf("  %s\n", name)
		}
	}
	if len(b.changes) == before {
		b.printf("  Nothing modified\n")
	}
	return nil
}

// renameUser gives a user another name, with all that is under the old one but what his
// jobs were recorded with.
func (b *bookChange) renameUser(names []string, to string) error {
	names = slices.DeleteFunc(names, func(n string) bool { return b.registry.User(n) == nil })
	switch {
	case len(names) == 0:
		b.printf("  Nothing modified\n")
		return nil
	case len(names) > 1:
		return b.refused(api.ErrInvalid, " Error with request: Can only change one at a time\n If you are changing a users name you can only specify 1 user at a time.")
	case to == "":
		return b.refused(api.ErrInvalid, " Error with request: a user has a name")
	case b.registry.User(to) != nil:
		return b.refused(api.ErrInvalid, fmt.Sprintf(" Error with request: there is a user %s already", to))
	}
	if err := checkName("a user", to); err != nil {
		return err
	}
	old := b.registry.User(names[0])
	next := *old
	next.Name = to
	b.put(accounting.Change{Delete: true, User: old})
	b.put(accounting.Change{User: &next})
	for _, a := range b.registry.OfUser(old.Name) {
		moved := *a
		moved.User = to
		b.put(accounting.Change{Delete: true, Assoc: a})
		b.put(accounting.Change{Assoc: &moved, Was: old.Name})
	}
	for _, a := range b.registry.Accounts {
		if at := slices.Index(a.Coordinators, old.Name); at >= 0 {
			led := *a
			led.Coordinators = slices.Clone(a.Coordinators)
			led.Coordinators[at] = to
			slices.Sort(led.Coordinators)
			b.put(accounting.Change{Account: &led})
		}
	}
	b.printf("  %s\n", old.Name)
	return nil
}

// modifyQOS is sacctmgr modify qos.
func (b *bookChange) modifyQOS() error {
	c, err := b.conditions()
	if err != nil {
		return err
	}
	set, forget, err := takeRawUsage(b.req.Set)
	if err != nil {
		return err
	}
	if len(set) == 0 && !forget || len(set) == 1 && isField(set[0].Name, "name", 1) { // a QOS keeps its name
		return api.Invalid(textNothingToSet)
	}
	for _, p := range set {
		if err := b.checkPreempted(p); err != nil {
			return err
		}
	}
	for _, q := range b.registry.QOS {
		if !slices.Contains(c.names, q.Name) {
			continue
		}
		next := *q
		for _, p := range set {
			if err := setQOSField(&next, p); err != nil {
				return err
			}
		}
		if len(b.changes) == 0 {
			b.printf(" Modified qos...\n")
		}
		b.put(accounting.Change{QOS: &next, Forget: forget})
		b.printf("  %s\n", q.Name)
	}
	if len(b.changes) == 0 {
		b.printf("  Nothing modified\n")
	}
	return nil
}

// deleteUsers is sacctmgr delete user: whole users, or, with account or
// partition, some of their associations. A user goes with his last association.
func (b *bookChange) deleteUsers() error {
	c, err := b.conditions()
	if err != nil {
		return err
	}
	if len(c.wckeys) > 0 {
		b.deleteWCKeys(&c)
		return nil
	}
	whole := len(c.accounts) == 0 && len(c.partitions) == 0
	var lines string
	for _, a := range b.registry.Assocs {
		if c.matches(a, "user") {
			b.put(accounting.Change{Delete: true, Assoc: a})
			lines += "  " + b.shortLine(a) + "\n"
		}
	}
	gone := b.dropUsers()
	switch {
	case len(b.changes) == 0:
		b.printf(" Nothing deleted\n")
	case whole:
		b.printf(" Deleting users...\n")
		for _, name := range gone {
			b.printf("  %s\n", name)
		}
	default:
		b.printf(" Deleting user associations...\n%s", lines)
		if len(gone) > 0 {
			b.printf(" Deleting users (No Associations)...\n")
		}
		for _, name := range gone {
			b.printf("  %s\n", name)
		}
	}
	return nil
}

// dropUsers deletes the users that the changes so far leave without any
// association; they coordinate nothing any more.
func (b *bookChange) dropUsers() []string {
	var gone []string
	for _, u := range b.registry.Users {
		lost := 0
		for i := range b.changes {
			if a := b.changes[i].Assoc; a != nil && b.changes[i].Delete && a.User == u.Name {
				lost++
			}
		}
		if lost > 0 && lost == len(b.registry.OfUser(u.Name)) {
			b.put(accounting.Change{Delete: true, User: u})
			gone = append(gone, u.Name)
		}
	}
	for _, a := range b.registry.Accounts {
		left := slices.DeleteFunc(slices.Clone(a.Coordinators), func(name string) bool { return slices.Contains(gone, name) })
		goes := slices.ContainsFunc(b.changes, func(c accounting.Change) bool { return c.Delete && c.Account == a })
		if len(left) < len(a.Coordinators) && !goes {
			next := *a
			next.Coordinators = left
			b.put(accounting.Change{Account: &next})
		}
	}
	return gone
}

// deleteAccounts is sacctmgr delete account. An account with others below it
// stays until they are gone.
func (b *bookChange) deleteAccounts() error {
	c, err := b.conditions()
	if err != nil {
		return err
	}
	for _, name := range c.names {
		if name == accounting.RootAccount {
			return api.Invalid(" Error with request: the account root cannot be deleted")
		}
		a := b.registry.Account(name)
		if a == nil {
			continue
		}
		if len(b.changes) == 0 {
			b.printf(" Deleting accounts...\n")
		}
		b.printf("  %s\n", name)
		b.deleteTree(a)
	}
	b.dropUsers()
	if len(b.changes) == 0 {
		b.printf(" Nothing deleted\n")
	}
	return nil
}

// deleteTree deletes an account with all that is below it, unless an earlier change has.
func (b *bookChange) deleteTree(a *accounting.Account) {
	if slices.ContainsFunc(b.changes, func(c accounting.Change) bool { return c.Account != nil && c.Account.Name == a.Name }) {
		return
	}
	b.put(accounting.Change{Delete: true, Account: a})
	for _, x := range b.registry.Assocs {
		if x.Account == a.Name {
			b.put(accounting.Change{Delete: true, Assoc: x})
		}
	}
	for _, below := range b.registry.Below(a.Name) {
		if below.User == "" {
			b.deleteTree(b.registry.Account(below.Account))
		}
	}
}

// deleteQOS is sacctmgr delete qos: associations lose it, too.
func (b *bookChange) deleteQOS() error {
	c, err := b.conditions()
	if err != nil {
		return err
	}
	if err := b.deletesDefaultQOS(c.names); err != nil {
		return err
	}
	for _, name := range c.names {
		if q := b.registry.QOSNamed(name); q != nil {
			if len(b.changes) == 0 {
				b.printf(" Deleting QOS(s)...\n")
			}
			b.printf("  %s\n", name)
			b.put(accounting.Change{Delete: true, QOS: q})
		}
	}
	if len(b.changes) == 0 {
		b.printf("  Nothing deleted\n")
		return nil
	}
	for _, a := range b.registry.Assocs {
		next := *a
		next.QOS = slices.DeleteFunc(slices.Clone(a.QOS), func(q string) bool { return slices.Contains(c.names, strings.TrimLeft(q, "+-")) })
		if len(next.QOS) != len(a.QOS) {
			b.put(accounting.Change{Assoc: &next})
		}
	}
	return nil
}
