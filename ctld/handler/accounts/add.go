package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// addAccounts is sacctmgr add account.
func (b *bookChange) addAccounts() error {
	set := b.req.Set
	also, _ := take(&set, "name", 1)
	parents, _ := take(&set, "parent", 1)
	a := accounting.Association{Parent: accounting.RootAccount, Shares: 1}
	if len(parents) > 0 {
		a.Parent = parents[0]
	}
	if b.registry.Account(a.Parent) == nil {
		return api.Invalid(fmt.Sprintf(" error: No parent account '%s' on cluster '%s'", a.Parent, b.cluster))
	}
	names := b.names(also...)
	if len(names) == 0 {
		return api.Invalid(" Need name of account to add.")
	}
	var account accounting.Account
	known := ""
	for _, p := range set {
		if setAccountText(&account, p) {
			continue
		}
		if err := b.setAssoc(&a, p); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := checkName("an account", name); err != nil {
			return err
		}
		if b.registry.Account(name) != nil {
			known += fmt.Sprintf("Already existing account %s on cluster %s\n", name, b.cluster)
			continue
		}
		one, place := account, a
		one.Name = name
		place.Account = name
		one.Description = orName(one.Description, name)
		one.Organization = orName(one.Organization, orName(a.Parent, name))
		if len(b.changes) == 0 {
			b.printf(" Adding Account(s)\n")
		}
		b.printf("  %s\n", name)
		b.put(accounting.Change{Account: &one})
		b.put(accounting.Change{Assoc: &place})
	}
	if len(b.changes) == 0 {
		b.printf(" %s", known)
		return nil
	}
	b.printf(" Settings\n  Description     = %s\n  Organization    = %s\n%s", orName(account.Description, "Account Name"), orName(account.Organization, "Parent/Account Name"), orName(known, " Associations =\n"))
	for _, c := range b.changes {
		if c.Assoc != nil {
			b.printf("  %s\n", b.line(c.Assoc))
		}
	}
	parent := ""
	if len(parents) > 0 {
		parent = a.Parent
	}
	if own := settings(&a, parent); own != "" || len(set) > 0 {
		b.printf(" Settings\n%s", own)
	}
	return nil
}

func orName(text, name string) string {
	if text == "" || text == accounting.RootAccount {
		return name
	}
	return text
}

// setAccountText sets what an account itself has.
func setAccountText(a *accounting.Account, p api.Pair) bool {
	switch {
	case isField(p.Name, "description", 1):
		a.Description = p.Value
	case isField(p.Name, "organization", 1):
		a.Organization = p.Value
	case isField(p.Name, "flags", 2) && strings.EqualFold(p.Value, "UsersAreCoords"):
		a.UsersCoordinate = p.Op != "-"
	case isField(p.Name, "flags", 2) && strings.EqualFold(p.Value, "NoUsersAreCoords"):
		a.UsersCoordinate = false
	default:
		return false
	}
	return true
}

// addUsers is sacctmgr add user.
func (b *bookChange) addUsers() error {
	set := b.req.Set
	also, _ := take(&set, "name", 1)
	accounts, _ := take(&set, "account", 2)
	partitions, _ := take(&set, "partition", 2)
	defaults, _ := take(&set, "defaultaccount", 8)
	keys, _ := take(&set, "wckey", 1)
	defaultKeys, _ := take(&set, "defaultwckey", 8)
	a := accounting.Association{Shares: 1}
	u := accounting.User{}
	for _, p := range set {
		if isField(p.Name, "adminlevel", 2) {
			if err := setAdmin(&u, p); err != nil {
				return err
			}
		} else if err := b.setAssoc(&a, p); err != nil {
			return err
		}
	}
	if len(defaults) > 0 {
		u.Default = defaults[0]
		if !slices.Contains(accounts, u.Default) {
			accounts = append(accounts, u.Default)
		}
	}
	names := b.names(also...)
	switch {
	case len(names) == 0:
		return api.Invalid(" Need name of user to add.")
	case len(accounts)+len(keys)+len(defaultKeys) == 0:
		return api.Invalid(" Need name of account or wckey to add.")
	}
	for _, name := range accounts {
		if b.registry.Account(name) == nil {
			b.printf("No account %s on cluster %s, skipping.\n%s\n", name, b.cluster, textNothingAdded)
			return b.refused(api.ErrInvalid, "")
		}
	}
	if len(partitions) == 0 {
		partitions = []string{""}
	}
	if len(defaultKeys) > 0 {
		u.DefaultWCKey = defaultKeys[0]
		keys = append(keys, u.DefaultWCKey)
	}
	return b.addAssocs(names, accounts, partitions, keys, &a, &u)
}

// addAssocs makes the users who are not there yet, and their associations and workload
// keys. who has what is the same for all of them.
func (b *bookChange) addAssocs(names, accounts, partitions, keys []string, like *accounting.Association, who *accounting.User) error {
	var fresh []string
	var lines string
	for _, name := range names {
		if err := checkName("a user", name); err != nil {
			return err
		}
		u := *who
		if b.registry.User(name) == nil {
			u.Name = name
			u.DefaultWCKey = ""
			if len(accounts) > 0 {
				u.Default = orName(u.Default, accounts[0])
			}
			fresh = append(fresh, name)
			b.put(accounting.Change{User: &u})
		}
		for _, account := range accounts {
			for _, partition := range partitions {
				if b.registry.Assoc(account, name, partition) != nil {
					continue
				}
				a := *like
				a.Account = account
				a.User = name
				a.Partition = partition
				b.put(accounting.Change{Assoc: &a})
				lines += "  " + b.line(&a) + "\n"
			}
		}
	}
	keyLines, err := b.addWCKeys(names, keys, who.DefaultWCKey)
	if err != nil {
		return err
	}
	if len(b.changes) == 0 && len(accounts) == 0 {
		b.printf(" Nothing new added.\n")
		return nil
	}
	if len(b.changes) == 0 {
		b.printf("Request didn't affect anything\n%s\n", textNothingAdded)
		return nil
	}
	if len(fresh) > 0 {
		b.printf(" Adding User(s)\n")
		for _, name := range fresh {
			b.printf("  %s\n", name)
		}
		b.printf(" Settings\n")
	}
	if who.Default != "" && len(fresh) > 0 {
		b.printf("  Default Account = %s\n", who.Default)
	}
	if who.DefaultWCKey != "" {
		b.printf("  Default WCKey   = %s\n", who.DefaultWCKey)
	}
	if lines != "" {
		b.printf(" Associations =\n%s", lines)
		if own := settings(like, ""); own != "" {
			b.printf(" Non Default Settings\n%s", own)
		}
	}
	if keyLines != "" {
		b.printf(" WCKeys =\n%s", keyLines)
	}
	return nil
}

// textNothingAdded is Slurm's last word where no association came about.
const textNothingAdded = "Nothing added.\nMake sure the accounts requested here have been added to the system/cluster. (sacctmgr add account...)"

// line names an association as sacctmgr does.
func (b *bookChange) line(a *accounting.Association) string {
	return b.lineOf(a, 20)
}

// shortLine is line with the account as narrow as it is where users are deleted.
func (b *bookChange) shortLine(a *accounting.Association) string { return b.lineOf(a, 10) }

func (b *bookChange) lineOf(a *accounting.Association, width int) string {
	s := fmt.Sprintf("C = %-10s A = %-*s", b.cluster, width, a.Account)
	if a.User != "" {
		s += fmt.Sprintf(" U = %-9s", a.User)
	}
	if a.Partition != "" {
		s += " P = " + a.Partition
	}
	return s
}

// addQOS is sacctmgr add qos.
func (b *bookChange) addQOS() error {
	set := b.req.Set
	also, _ := take(&set, "name", 1)
	var q accounting.QOS
	for _, p := range set {
		if err := setQOSField(&q, p); err != nil {
			return err
		}
	}
	names := b.names(also...)
	if len(names) == 0 {
		return api.Invalid(" Need name of qos to add.")
	}
	for _, name := range names {
		if err := checkName("a QOS", name); err != nil {
			return err
		}
		if b.registry.QOSNamed(name) != nil {
			continue
		}
		one := q
		one.Name = name
		one.Description = orName(q.Description, name)
		if len(b.changes) == 0 {
			b.printf(" Adding QOS(s)\n")
		}
		b.printf("  %s\n", name)
		b.put(accounting.Change{QOS: &one})
	}
	if len(b.changes) == 0 {
		b.printf(" Nothing new added.\n")
		return nil
	}
	b.printf(" Settings\n  Description    = %s\n", orName(q.Description, b.changes[len(b.changes)-1].QOS.Name)) // of the last, as in Slurm
	for _, p := range asPrinted(set) {
		b.printf("  %-24s = %s\n", p.Name, p.Value)
	}
	return nil
}
