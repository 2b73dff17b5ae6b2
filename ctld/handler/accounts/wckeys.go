package accounts

import (
	"fmt"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
)

// textWCKeysMissing is Slurm's error for a default WCKey that some of the users do not have.
const textWCKeysMissing = " Can't modify because these users aren't associated with new default wckey '%s'...\n"

// withWCKeys returns a copy of u with keys added. The default WCKey becomes def if that is set, or
// else the first of keys if u has no default.
func withWCKeys(u accounting.User, keys []string, def string) *accounting.User {
	u.WCKeys = slices.Concat(u.WCKeys, keys)
	slices.Sort(u.WCKeys)
	u.WCKeys = slices.Compact(u.WCKeys)
	switch {
	case def != "":
		u.DefaultWCKey = def
	case u.DefaultWCKey == "" && len(keys) > 0:
		u.DefaultWCKey = keys[0]
	}
	return &u
}

// addWCKeys adds WCKeys to existing users and to those that the changes so far create. It returns
// the output lines for them.
func (tx *transaction) addWCKeys(names, keys []string, def string) (lines string, err error) {
	for _, k := range keys {
		if err := indented(naming.Check(naming.WCKey, k)); err != nil {
			return "", err
		}
	}
	for _, name := range names {
		at := slices.IndexFunc(tx.changes, func(c accounting.Change) bool { return c.User != nil && c.User.Name == name })
		u := tx.registry.User(name)
		if at >= 0 {
			u = tx.changes[at].User
		}
		if u == nil {
			continue
		}
		next := withWCKeys(*u, keys, def)
		for _, k := range keys {
			if !slices.Contains(u.WCKeys, k) {
				lines += tx.wckeyLine(name, k)
			}
		}
		switch {
		case at >= 0:
			tx.changes[at].User = next
		case len(next.WCKeys) > len(u.WCKeys) || next.DefaultWCKey != u.DefaultWCKey:
			tx.addChange(accounting.Change{User: next})
		}
	}
	return lines, nil
}

func (tx *transaction) wckeyLine(user, key string) string {
	return fmt.Sprintf("  C = %-10.10s W = %-10.10s U = %-9.9s\n", tx.cluster, key, user)
}

// deleteWCKeys implements sacctmgr delete user wckey=, which keeps the users.
func (tx *transaction) deleteWCKeys(c *conditions) {
	for _, u := range tx.registry.Users {
		if len(c.names) > 0 && !slices.Contains(c.names, u.Name) {
			continue
		}
		next := *u
		next.WCKeys = slices.DeleteFunc(slices.Clone(u.WCKeys), func(k string) bool { return slices.Contains(c.wckeys, k) })
		if len(next.WCKeys) == len(u.WCKeys) {
			continue
		}
		if !slices.Contains(next.WCKeys, next.DefaultWCKey) {
			next.DefaultWCKey = ""
		}
		if len(tx.changes) == 0 {
			tx.printf(" Deleting user WCKeys...\n")
		}
		for _, k := range u.WCKeys {
			if slices.Contains(c.wckeys, k) {
				tx.printf("  C = %-10s W = %-20s U = %-9s\n", tx.cluster, k, u.Name)
			}
		}
		tx.addChange(accounting.Change{User: &next})
	}
	if len(tx.changes) == 0 {
		tx.printf(" Nothing deleted\n")
	}
}

// checkDefaultAccount rejects a new default account unless all named users belong to it.
func (tx *transaction) checkDefaultAccount(names []string, account string) error {
	text := ""
	for _, name := range names {
		in := func(a *accounting.Association) bool { return a.Account == account }
		if tx.registry.User(name) != nil && !slices.ContainsFunc(tx.registry.UserAssocs(name), in) {
			text += fmt.Sprintf("  U = %s C = %s\n", name, tx.cluster)
		}
	}
	if text != "" {
		tx.printf(" Can't modify because these users aren't associated with new default account '%s'...\n%s", account, text)
		return tx.errorWithOutput(api.ErrInvalid, "")
	}
	return nil
}

// checkDefaultWCKey rejects a new default WCKey unless all named users have it.
func (tx *transaction) checkDefaultWCKey(names []string, key string) error {
	text := ""
	for _, name := range names {
		if u := tx.registry.User(name); u != nil && !slices.Contains(u.WCKeys, key) {
			text += fmt.Sprintf("  U = %s C = %s\n", name, tx.cluster)
		}
	}
	if text != "" {
		tx.printf(textWCKeysMissing+"%s", key, text)
		return tx.errorWithOutput(api.ErrInvalid, "")
	}
	return nil
}
