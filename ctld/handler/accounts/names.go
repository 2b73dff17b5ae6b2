package accounts

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/leader/members"
	"muster/internal/nss"
)

// nameKind is what a name refers to.
type nameKind uint8

const (
	accountName nameKind = iota
	userName
	qosName
)

type foldedName struct {
	kind  nameKind
	lower string
}

// stored returns the name under which the registry has, or would store, what a request has named. Requests ignore case, as
// Slurm's database does, and new names are stored in lower case. Those of users are the exception; see spellUser.
func (tx *transaction) stored(kind nameKind, name string) string {
	if kind == userName {
		return tx.spellUser(name)
	}
	known, _ := tx.findFolded(kind, name)
	return known
}

// findFolded returns the registry's name that differs from the given one at most in case, or else that in lower case.
func (tx *transaction) findFolded(kind nameKind, name string) (stored string, exists bool) {
	if tx.mixedCase == nil {
		tx.findMixedCase()
	}
	lower := strings.ToLower(name)
	if tx.exists(kind, lower) {
		return lower, true
	}
	mixed, ok := tx.mixedCase[foldedName{kind, lower}]
	return cmp.Or(mixed, lower), ok
}

// spellUser returns the name of a user. Jobs carry the name that the name service has, so its spelling counts. Alice and alice
// can be different users, but if only one of them is known, the other name means that one too.
func (tx *transaction) spellUser(name string) string {
	if name == "" || tx.exists(userName, name) {
		return name
	}
	tx.lookUpUsers([]string{name})
	if spelled := tx.spellings[name]; spelled != "" {
		return spelled
	}
	if stored, exists := tx.findFolded(userName, name); exists {
		return stored
	}
	return name
}

// spellNewUser is like spellUser for a new name, which may differ from the old one only in case.
func (tx *transaction) spellNewUser(name string) string {
	tx.lookUpUsers([]string{name})
	return cmp.Or(tx.spellings[name], name)
}

// useNameService lets the transaction ask a name service. One that fails knows nobody, so that names are taken as they were typed.
func (tx *transaction) useNameService(ctx context.Context, source nss.Source) {
	tx.nameService = source
	tx.spellings = map[string]string{}
	tx.findUsers = func(names []string) *members.Users {
		ctx, cancel := context.WithTimeout(ctx, nss.ShortWait)
		defer cancel()
		users, _ := members.LookUpUsers(ctx, source, names)
		return users
	}
}

// lookUpUsers records how the name service spells the names that the registry lacks, or "" if it does not know them. Many
// names cost little more than one.
func (tx *transaction) lookUpUsers(names []string) {
	if tx.findUsers == nil {
		return
	}
	var asked []string
	for _, name := range names {
		if _, isKnown := tx.spellings[name]; name != "" && !isKnown && !tx.exists(userName, name) {
			asked = append(asked, name, strings.ToLower(name))
		}
	}
	users := tx.findUsers(asked)
	for _, name := range asked {
		tx.spellings[name], _ = users.Spelling(name)
	}
}

// userNames returns the users that the request names as arguments, and removes those of name= and user= from list.
func (tx *transaction) userNames(list *[]api.Pair) []string {
	named, _ := extractVerbatim(list, "name", 1)
	users, _ := extractVerbatim(list, "user", 1)
	return tx.allStored(userName, slices.Concat(splitList(strings.Join(tx.req.Names, ",")), named, users))
}

// exists reports whether the registry has a record with exactly this name.
func (tx *transaction) exists(kind nameKind, name string) bool {
	r := tx.registry
	return kind == accountName && r.Account(name) != nil || kind == userName && r.User(name) != nil || kind == qosName && r.LookupQOS(name) != nil
}

// allStored applies stored to each name.
func (tx *transaction) allStored(kind nameKind, names []string) []string {
	if kind == userName {
		tx.lookUpUsers(names)
	}
	var out []string
	for _, name := range names {
		out = append(out, tx.stored(kind, name))
	}
	return out
}

func (tx *transaction) findMixedCase() {
	tx.mixedCase = map[foldedName]string{}
	add := func(kind nameKind, name string) {
		if lower := strings.ToLower(name); lower != name {
			tx.mixedCase[foldedName{kind, lower}] = name
		}
	}
	for _, a := range tx.registry.Accounts {
		add(accountName, a.Name)
	}
	for _, u := range tx.registry.Users {
		add(userName, u.Name)
	}
	for _, q := range tx.registry.QOS {
		add(qosName, q.Name)
	}
}
