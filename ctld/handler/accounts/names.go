package accounts

import "strings"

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

// stored returns the registry's spelling of a lower-case name. Requests ignore case, as Slurm's
// database does, but names that were imported from it can have capitals.
func (tx *transaction) stored(kind nameKind, lower string) string {
	if tx.mixedCase == nil {
		tx.findMixedCase()
	}
	name, ok := tx.mixedCase[foldedName{kind, lower}]
	if !ok || tx.exists(kind, lower) {
		return lower
	}
	return name
}

// exists reports whether the registry has a record with exactly this name.
func (tx *transaction) exists(kind nameKind, name string) bool {
	r := tx.registry
	return kind == accountName && r.Account(name) != nil || kind == userName && r.User(name) != nil || kind == qosName && r.LookupQOS(name) != nil
}

// allStored applies stored to each name.
func (tx *transaction) allStored(kind nameKind, names []string) []string {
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
