package accounts

import (
	"fmt"
	"slices"

	"muster/accounting"
	"muster/api"
)

// textWCKeysMissing is Slurm's refusal of a default that the users do not have.
const textWCKeysMissing = " Can't modify because these users aren't associated with new default wckey '%s'...\n"

// withWCKeys is a user with more workload keys, the first of which is the default of one
// who has none.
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

// addWCKeys gives users that are there, or that the changes so far make, workload keys,
// and gives back the lines that tell of it.
func (b *bookChange) addWCKeys(names, keys []string, def string) (lines string, err error) {
	for _, k := range keys {
		if err := checkName("a wckey", k); err != nil {
			return "", err
		}
	}
	for _, name := range names {
		at := slices.IndexFunc(b.changes, func(c accounting.Change) bool { return c.User != nil && c.User.Name == name })
		u := b.registry.User(name)
		if at >= 0 {
			u = b.changes[at].User
		}
		if u == nil {
			continue
		}
		next := withWCKeys(*u, keys, def)
		for _, k := range keys {
			if !slices.Contains(u.WCKeys, k) {
				lines += b.wckeyLine(name, k)
			}
		}
		switch {
		case at >= 0:
			b.changes[at].User = next
		case len(next.WCKeys) > len(u.WCKeys) || next.DefaultWCKey != u.DefaultWCKey:
			b.put(accounting.Change{User: next})
		}
	}
	return lines, nil
}

func (b *bookChange) wckeyLine(user, key string) string {
	return fmt.Sprintf("  C = %-10.10s W = %-10.10s U = %-9.9s\n", b.cluster, key, user)
}

// deleteWCKeys is sacctmgr delete user with wckey=: the users stay.
func (b *bookChange) deleteWCKeys(c *conditions) {
	for _, u := range b.registry.Users {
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
		if len(b.changes) == 0 {
			b.printf(" Deleting user WCKeys...\n")
		}
		for _, k := range u.WCKeys {
			if slices.Contains(c.wckeys, k) {
				b.printf("  C = %-10s W = %-20s U = %-9s\n", b.cluster, k, u.Name)
			}
		}
		b.put(accounting.Change{User: &next})
	}
	if len(b.changes) == 0 {
		b.printf(" Nothing deleted\n")
	}
}

// defaultAccount refuses a default that some of the users are not in.
func (b *bookChange) defaultAccount(names []string, account string) error {
	text := ""
	for _, name := range names {
		in := func(a *accounting.Association) bool { return a.Account == account }
		if b.registry.User(name) != nil && !slices.ContainsFunc(b.registry.OfUser(name), in) {
			text += fmt.Sprintf("  U = %s C = %s\n", name, b.cluster)
		}
	}
	if text != "" {
		b.printf(" Can't modify because these users aren't associated with new default account '%s'...\n%s", account, text)
		return b.refused(api.ErrInvalid, "")
	}
	return nil
}

// defaultWCKey refuses a default that some of the users do not have.
func (b *bookChange) defaultWCKey(names []string, key string) error {
	text := ""
	for _, name := range names {
		if u := b.registry.User(name); u != nil && !slices.Contains(u.WCKeys, key) {
			text += fmt.Sprintf("  U = %s C = %s\n", name, b.cluster)
		}
	}
	if text != "" {
		b.printf(textWCKeysMissing+"%s", key, text)
		return b.refused(api.ErrInvalid, "")
	}
	return nil
}
