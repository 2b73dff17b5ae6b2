package accounts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/leader/members"
	"muster/internal/english"
	"muster/internal/naming"
)

// The users of an account with Groups are the members of those groups, and nobody else. Package members keeps them so.
// A request may change the groups, or the settings of the members.

// maxListedMembers bounds the users that one warning names.
const maxListedMembers = 10

// setGroups changes the Unix groups of an account. Their names keep their case.
func setGroups(a *accounting.Association, p api.Pair) error {
	names := splitList(p.Value)
	if slices.Equal(names, []string{"-1"}) {
		names = nil
	}
	edit, err := newListEdit(p, names)
	if err != nil {
		return err
	}
	for _, item := range edit.items {
		if err := naming.Check(naming.Group, item.name); err != nil {
			return badValueError(p, err)
		}
	}
	a.Groups = edit.apply(a.Groups)
	slices.Sort(a.Groups)
	return nil
}

// followGroups gives the accounts whose groups the changes alter their new members, and keeps other users out of accounts with groups.
func (tx *transaction) followGroups(ctx context.Context) error {
	regrouped := map[string]bool{}
	added := map[accounting.Member]bool{}
	for _, c := range tx.changes {
		switch a := c.Assoc; {
		case a == nil || c.Delete || c.RenamedFrom != "":
		case a.User != "":
			added[accounting.Member{Account: a.Account, User: a.User}] = !tx.registry.IsMember(a.User, a.Account)
		case !slices.Equal(a.Groups, cmp.Or(tx.registry.Assoc(a.Account, "", ""), &accounting.Association{}).Groups):
			regrouped[a.Account] = true
		}
	}
	if len(regrouped) > 0 && !tx.isOperator {
		return api.Denied("sacctmgr: error: only operators may set the Groups of an account\n Error with request: " + api.CodeDenied.Text())
	}
	if len(regrouped) == 0 && !tx.registry.HasGroups() {
		return nil
	}
	next, err := tx.registry.With(tx.changes)
	if err != nil {
		return nil // validate reports it
	}
	tx.warnOfReturningMembers(next)
	isAffected := maps.Clone(regrouped)
	for m, isNew := range added { // order does not matter: it fills a set
		isAffected[m.Account] = isAffected[m.Account] || isNew
	}
	accounts := slices.DeleteFunc(next.GroupAccounts(), func(a *accounting.Association) bool { return !isAffected[a.Account] })
	if len(accounts) == 0 {
		return nil
	}
	differences, err := members.Compare(ctx, tx.nameService, next, accounts)
	if err != nil {
		return api.Errorf(api.ErrState, " Nothing was changed: %v; try again when the controller's name service answers", err)
	}
	var joined, left, outsiders []accounting.Member
	for _, d := range differences {
		if err := d.UnknownGroupsError(); err != nil {
			return api.Invalid(" Nothing was changed: " + err.Error())
		}
		if regrouped[d.Account] {
			joined = append(joined, d.Joined...)
		}
		for _, m := range d.Left {
			if added[m] {
				outsiders = append(outsiders, m)
			} else if regrouped[d.Account] {
				left = append(left, m)
			}
		}
	}
	if err := tx.refuseOutsiders(next, outsiders); err != nil {
		return err
	}
	tx.printMembers(" Adding the members of the groups...", joined)
	tx.printMembers(" Deleting the users who are in none of the groups...", left)
	tx.mergeChanges(next.ChangeMembers(joined, slices.Concat(left, outsiders)))
	return nil
}

// refuseOutsiders rejects new users who are not in their account's groups. A file only gets a warning: it may keep the
// settings of somebody who has left since.
func (tx *transaction) refuseOutsiders(next *accounting.Registry, outsiders []accounting.Member) error {
	if len(outsiders) == 0 {
		return nil
	}
	if tx.load != nil {
		tx.warnings = append(tx.warnings, "ignoring the lines of users who are not in their account's groups: "+describeMembers(outsiders))
		return nil
	}
	m := outsiders[0]
	return api.Errorf(api.ErrInvalid, " Nothing was changed: account %s takes its users from Groups=%s, and %s is not a member; add the user to that group, or to another account",
		m.Account, strings.Join(next.Assoc(m.Account, "", "").Groups, ","), m.User)
}

// warnOfReturningMembers warns if the changes delete users from accounts that still have groups.
func (tx *transaction) warnOfReturningMembers(next *accounting.Registry) {
	var deleted []accounting.Member
	for _, c := range tx.changes {
		if a := c.Assoc; a != nil && c.Delete && a.User != "" && !next.IsMember(a.User, a.Account) && tx.req.Verb == "delete" {
			if account := next.Assoc(a.Account, "", ""); account != nil && len(account.Groups) > 0 {
				deleted = append(deleted, accounting.Member{Account: a.Account, User: a.User})
			}
		}
	}
	if len(deleted) > 0 {
		tx.warnings = append(tx.warnings, "these users return unless they have left their account's groups: "+describeMembers(slices.Compact(deleted)))
	}
}

func describeMembers(list []accounting.Member) string {
	var items []string
	for _, m := range list[:min(len(list), maxListedMembers)] {
		items = append(items, m.User+" in "+m.Account)
	}
	if more := len(list) - len(items); more > 0 {
		items = append(items, fmt.Sprint(more, " more"))
	}
	return english.List(items)
}

// printMembers lists users below a heading. The output for a file lists all its changes anyway.
func (tx *transaction) printMembers(heading string, list []accounting.Member) {
	if len(list) == 0 || tx.load != nil {
		return
	}
	tx.printf("%s\n", heading)
	for _, m := range list {
		tx.printf("  %s\n", tx.formatAssoc(&accounting.Association{Account: m.Account, User: m.User}))
	}
}

// mergeChanges adds changes of users and associations that replace any earlier ones of the same records. It keeps only those that
// make a difference, so that a file which changes nothing is still recognized.
func (tx *transaction) mergeChanges(later []accounting.Change) {
	keyOf := func(c accounting.Change) (key recordKey) {
		switch {
		case c.User != nil:
			return recordKey{"", c.User.Name}
		case c.Assoc != nil:
			return recordKey{c.Assoc.Account, c.Assoc.User, c.Assoc.Partition}
		}
		return key
	}
	isReplaced := map[recordKey]bool{}
	for _, c := range later {
		isReplaced[keyOf(c)] = true
	}
	tx.changes = slices.DeleteFunc(tx.changes, func(c accounting.Change) bool { return isReplaced[keyOf(c)] })
	for _, c := range later {
		key := keyOf(c)
		exists := c.User != nil && tx.registry.User(c.User.Name) != nil || c.Assoc != nil && tx.registry.Assoc(key[0], key[1], key[2]) != nil
		if (exists || !c.Delete) && !tx.isUnchanged(c) {
			tx.addChange(c)
		}
	}
}

// keepMembers gives the users of accounts with groups the associations that the file has no line for. It must run before applyCoordinators.
func (l *loader) keepMembers() {
	hasLine := map[accounting.Member]bool{}
	for key := range l.assocs.next { // order does not matter: it fills a set
		hasLine[accounting.Member{Account: key[0], User: key[1]}] = true
	}
	hasUserLine := maps.Clone(l.users.next)
	for _, old := range l.tx.registry.Assocs {
		account := l.assocs.next[recordKey{old.Account}]
		if old.User == "" || account == nil || len(account.Groups) == 0 || hasLine[accounting.Member{Account: old.Account, User: old.User}] {
			continue
		}
		l.assocs.next[recordKey{old.Account, old.User}] = &accounting.Association{Account: old.Account, User: old.User, Shares: 1}
		l.parent = old.Account
		u := l.user(old.User)
		isOwnChoice := hasUserLine[recordKey{old.User}] == nil && l.users.old[recordKey{old.User}].DefaultAccount == old.Account
		if isOwnChoice || u.DefaultAccount == "" {
			u.DefaultAccount = old.Account
		}
	}
}
