package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
)

// addAccounts implements sacctmgr add account.
func (tx *transaction) addAccounts() error {
	set := tx.req.Set
	extra, _ := extractOption(&set, "name", 1)
	extra = append(extra, extractAccounts(&set, 1)...)
	parents, _ := extractOption(&set, "parent", 1)
	a := accounting.Association{Parent: accounting.RootAccount, Shares: 1}
	if len(parents) > 0 {
		a.Parent = tx.stored(accountName, parents[0])
	}
	if tx.registry.Account(a.Parent) == nil {
		return api.Invalid(fmt.Sprintf(" error: No parent account '%s' on cluster '%s'", a.Parent, tx.cluster))
	}
	names := tx.allStored(accountName, tx.names(extra...))
	if len(names) == 0 {
		return api.Invalid(" Need name of account to add.")
	}
	if err := tx.checkAdditions(len(names)); err != nil {
		return err
	}
	var account accounting.Account
	existing := ""
	for _, p := range set {
		if setAccountField(&account, p) {
			continue
		}
		if err := tx.setAssoc(&a, p); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := tx.checkName(naming.Account, name); err != nil {
			return err
		}
		if tx.registry.Account(name) != nil {
			existing += fmt.Sprintf("Already existing account %s on cluster %s\n", name, tx.cluster)
			continue
		}
		newAccount := account
		assoc := a
		newAccount.Name = name
		assoc.Account = name
		newAccount.Description = orDefault(newAccount.Description, name)
		newAccount.Organization = orDefault(newAccount.Organization, orDefault(a.Parent, name))
		if len(tx.changes) == 0 {
			tx.printf(" Adding Account(s)\n")
		}
		tx.printf("  %s\n", name)
		tx.addChange(accounting.Change{Account: &newAccount})
		tx.addChange(accounting.Change{Assoc: &assoc})
	}
	if len(tx.changes) == 0 {
		tx.printf(" %s", existing)
		return nil
	}
	tx.printf(" Settings\n  Description     = %s\n  Organization    = %s\n%s", orDefault(account.Description, "Account Name"), orDefault(account.Organization, "Parent/Account Name"), orDefault(existing, " Associations =\n"))
	for _, c := range tx.changes {
		if c.Assoc != nil {
			tx.printf("  %s\n", tx.formatAssoc(c.Assoc))
		}
	}
	parent := ""
	if len(parents) > 0 {
		parent = a.Parent
	}
	if text := formatSettings(&a, parent); text != "" || len(set) > 0 {
		tx.printf(" Settings\n%s", text)
	}
	return nil
}

// orDefault returns text, or fallback if text is empty or "root".
func orDefault(text, fallback string) string {
	if text == "" || text == accounting.RootAccount {
		return fallback
	}
	return text
}

// setAccountField applies p if it names a field of the account itself rather than of its
// association, and reports whether it did.
func setAccountField(a *accounting.Account, p api.Pair) bool {
	switch {
	case isField(p.Name, "description", 1):
		a.Description = p.Value
	case isField(p.Name, "organization", 1):
		a.Organization = p.Value
	case isField(p.Name, "flags", 2) && strings.EqualFold(p.Value, "UsersAreCoords"):
		a.UsersAreCoords = p.Op != "-"
	case isField(p.Name, "flags", 2) && strings.EqualFold(p.Value, "NoUsersAreCoords"):
		a.UsersAreCoords = false
	default:
		return false
	}
	return true
}

// addUsers implements sacctmgr add user.
func (tx *transaction) addUsers() error {
	set := tx.req.Set
	names := tx.userNames(&set)
	accounts := tx.allStored(accountName, extractAccounts(&set, 2))
	partitions, _ := extractOption(&set, "partition", 1)
	defaults, _ := extractOption(&set, "defaultaccount", 8)
	keys, _ := extractOption(&set, "wckey", 1)
	defaultKeys, _ := extractOption(&set, "defaultwckey", 8)
	a := accounting.Association{Shares: 1}
	u := accounting.User{}
	for _, p := range set {
		if isField(p.Name, "adminlevel", 2) {
			if err := setAdmin(&u, p); err != nil {
				return err
			}
		} else if err := tx.setAssoc(&a, p); err != nil {
			return err
		}
	}
	if len(defaults) > 0 {
		u.DefaultAccount = tx.stored(accountName, defaults[0])
		if !slices.Contains(accounts, u.DefaultAccount) {
			accounts = append(accounts, u.DefaultAccount)
		}
	}
	switch {
	case len(names) == 0:
		return api.Invalid(" Need name of user to add.")
	case len(accounts)+len(keys)+len(defaultKeys) == 0:
		return api.Invalid(" Need name of account or wckey to add.")
	}
	for _, name := range accounts {
		if tx.registry.Account(name) == nil {
			tx.printf("No account %s on cluster %s, skipping.\n%s\n", name, tx.cluster, textNothingAdded)
			return tx.errorWithOutput(api.ErrInvalid, "")
		}
	}
	if len(partitions) == 0 {
		partitions = []string{""}
	}
	if len(defaultKeys) > 0 {
		u.DefaultWCKey = defaultKeys[0]
		keys = append(keys, u.DefaultWCKey)
	}
	return tx.addAssocs(names, accounts, partitions, keys, &a, &u)
}

// addAssocs creates the missing users, associations and WCKeys. New associations and users are
// copies of assocTemplate and userTemplate.
func (tx *transaction) addAssocs(names, accounts, partitions, keys []string, assocTemplate *accounting.Association, userTemplate *accounting.User) error {
	if err := tx.checkAdditions(len(names) * (len(accounts)*len(partitions) + len(keys))); err != nil {
		return err
	}
	for _, name := range partitions {
		if err := tx.checkName(naming.Partition, name); err != nil && name != "" {
			return err
		}
	}
	var newUsers []string
	var lines strings.Builder
	for _, name := range names {
		if err := tx.checkName(naming.User, name); err != nil {
			return err
		}
		u := *userTemplate
		if tx.registry.User(name) == nil {
			u.Name = name
			u.DefaultWCKey = ""
			if len(accounts) > 0 {
				u.DefaultAccount = orDefault(u.DefaultAccount, accounts[0])
			}
			newUsers = append(newUsers, name)
			tx.addChange(accounting.Change{User: &u})
		}
		for _, account := range accounts {
			for _, partition := range partitions {
				if tx.registry.Assoc(account, name, partition) != nil {
					continue
				}
				a := *assocTemplate
				a.Account = account
				a.User = name
				a.Partition = partition
				tx.addChange(accounting.Change{Assoc: &a})
				lines.WriteString("  " + tx.formatAssoc(&a) + "\n")
			}
		}
	}
	keyLines, err := tx.addWCKeys(names, keys, userTemplate.DefaultWCKey)
	if err != nil {
		return err
	}
	if len(tx.changes) == 0 && len(accounts) == 0 {
		tx.printf(" Nothing new added.\n")
		return nil
	}
	if len(tx.changes) == 0 {
		tx.printf("Request didn't affect anything\n%s\n", textNothingAdded)
		return nil
	}
	if len(newUsers) > 0 {
		tx.printf(" Adding User(s)\n")
		for _, name := range newUsers {
			tx.printf("  %s\n", name)
		}
		tx.printf(" Settings\n")
	}
	if userTemplate.DefaultAccount != "" && len(newUsers) > 0 {
		tx.printf("  Default Account = %s\n", userTemplate.DefaultAccount)
	}
	if userTemplate.DefaultWCKey != "" {
		tx.printf("  Default WCKey   = %s\n", userTemplate.DefaultWCKey)
	}
	if lines.Len() > 0 {
		tx.printf(" Associations =\n%s", lines.String())
		if text := formatSettings(assocTemplate, ""); text != "" {
			tx.printf(" Non Default Settings\n%s", text)
		}
	}
	if keyLines != "" {
		tx.printf(" WCKeys =\n%s", keyLines)
	}
	return nil
}

// textNothingAdded is Slurm's closing message when no association was created.
const textNothingAdded = "Nothing added.\nMake sure the accounts requested here have been added to the system/cluster. (sacctmgr add account...)"

// formatAssoc formats an association as sacctmgr prints it.
func (tx *transaction) formatAssoc(a *accounting.Association) string {
	return tx.formatAssocWidth(a, 20)
}

// formatAssocNarrow is like formatAssoc with the narrower account column of sacctmgr delete user.
func (tx *transaction) formatAssocNarrow(a *accounting.Association) string {
	return tx.formatAssocWidth(a, 10)
}

func (tx *transaction) formatAssocWidth(a *accounting.Association, width int) string {
	s := fmt.Sprintf("C = %-10s A = %-*s", tx.cluster, width, a.Account)
	if a.User != "" {
		s += fmt.Sprintf(" U = %-9s", a.User)
	}
	if a.Partition != "" {
		s += " P = " + a.Partition
	}
	return s
}

// addQOS implements sacctmgr add qos.
func (tx *transaction) addQOS() error {
	set := tx.req.Set
	extra, _ := extractOption(&set, "name", 1)
	var q accounting.QOS
	for _, p := range set {
		if err := setQOSField(&q, p); err != nil {
			return err
		}
	}
	names := tx.allStored(qosName, tx.names(extra...))
	if len(names) == 0 {
		return api.Invalid(" Need name of qos to add.")
	}
	for _, name := range names {
		if err := tx.checkName(naming.QOS, name); err != nil {
			return err
		}
		if tx.registry.LookupQOS(name) != nil {
			continue
		}
		qos := q
		qos.Name = name
		if err := checkPreemptLoop(&qos); err != nil {
			return err
		}
		qos.Description = orDefault(q.Description, name)
		if len(tx.changes) == 0 {
			tx.printf(" Adding QOS(s)\n")
		}
		tx.printf("  %s\n", name)
		tx.addChange(accounting.Change{QOS: &qos})
	}
	if len(tx.changes) == 0 {
		tx.printf(" Nothing new added.\n")
		return nil
	}
	tx.printf(" Settings\n  Description    = %s\n", orDefault(q.Description, tx.changes[len(tx.changes)-1].QOS.Name)) // Slurm shows the last one's name
	for _, p := range normalizeQOSOptions(set) {
		tx.printf("  %-24s = %s\n", p.Name, p.Value)
	}
	return nil
}
