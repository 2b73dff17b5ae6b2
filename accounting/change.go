package accounting

import (
	"fmt"
	"slices"
	"strings"
)

// Change inserts, replaces or deletes one registry record. Exactly one of Account, User, Assoc,
// QOS and Resource is set.
type Change struct {
	Delete bool `wire:"1"`
	// ResetUsage clears the usage of the QOS, or of the association and everything below it
	// (RawUsage=0).
	ResetUsage bool `wire:"6"`
	// RenamedFrom is the previous name of a new association's user. Usage recorded under that name
	// moves to the new association.
	RenamedFrom string          `wire:"7"`
	Account     *Account        `wire:"2"`
	User        *User           `wire:"3"`
	Assoc       *Association    `wire:"4"`
	QOS         *QOS            `wire:"5"`
	Resource    *Resource       `wire:"255"`
	Deleted     *DeletedAccount `wire:"8"`         // only for restoring a registry
	Removed     *RemovedAssoc   `wire:"9,since=2"` // likewise
}

// With returns a new registry with the changes applied atomically. References between records are
// validated after the last change.
func (r *Registry) With(changes []Change) (*Registry, error) {
	next := &Registry{
		Serial: r.Serial + 1, Accounts: slices.Clone(r.Accounts), Users: slices.Clone(r.Users),
		Assocs: slices.Clone(r.Assocs), QOS: slices.Clone(r.QOS), Resources: slices.Clone(r.Resources), Deleted: slices.Clone(r.Deleted),
		Removed: slices.Clone(r.Removed),
	}
	for i := range changes {
		if err := next.applyChange(&changes[i]); err != nil {
			return nil, err
		}
	}
	next.buildIndex()
	return next, next.validate()
}

func (r *Registry) applyChange(c *Change) error {
	switch {
	case c.Account != nil:
		return upsertOrDelete(&r.Accounts, c.Account, c.Delete)
	case c.User != nil:
		return upsertOrDelete(&r.Users, c.User, c.Delete)
	case c.Deleted != nil:
		return upsertOrDelete(&r.Deleted, c.Deleted, c.Delete)
	case c.Removed != nil:
		return upsertOrDelete(&r.Removed, c.Removed, c.Delete)
	case c.Assoc != nil:
		if old := r.Assoc(c.Assoc.Account, "", ""); c.Delete && c.Assoc.User == "" && old != nil {
			if err := upsertOrDelete(&r.Deleted, &DeletedAccount{old.Account, old.Parent}, false); err != nil {
				return err
			}
		}
		return upsertOrDelete(&r.Assocs, c.Assoc, c.Delete)
	case c.QOS != nil:
		return upsertOrDelete(&r.QOS, c.QOS, c.Delete)
	case c.Resource != nil:
		return upsertOrDelete(&r.Resources, c.Resource, c.Delete)
	}
	return fmt.Errorf("change contains no account, user, association or QOS")
}

func upsertOrDelete[E entity](list *[]E, e E, remove bool) error {
	at, found := slices.BinarySearchFunc(*list, e, compareEntities[E])
	switch {
	case e.key()[0] == "":
		return fmt.Errorf("account, user, association or QOS has an empty name")
	case remove && !found:
		return fmt.Errorf("cannot delete %s: not found", strings.Trim(strings.Join(keyParts(e), "/"), "/"))
	case remove:
		*list = slices.Delete(*list, at, at+1)
	case found:
		(*list)[at] = e
	default:
		*list = slices.Insert(*list, at, e)
	}
	return nil
}

func keyParts[E entity](e E) []string {
	k := e.key()
	return k[:]
}

// validate returns an error if a record refers to one that does not exist, or if guarantees are
// inconsistent.
func (r *Registry) validate() error {
	for _, a := range r.Accounts {
		if r.Assoc(a.Name, "", "") == nil {
			return fmt.Errorf("account %s has no account association", a.Name)
		}
		for _, name := range a.Coordinators {
			if r.User(name) == nil {
				return fmt.Errorf("account %s: coordinator %s is not a known user", a.Name, name)
			}
		}
	}
	for _, u := range r.Users {
		if u.DefaultAccount != "" && !r.IsMember(u.Name, u.DefaultAccount) {
			return fmt.Errorf("user %s is not a member of their default account %s", u.Name, u.DefaultAccount)
		}
		if u.DefaultWCKey != "" && !slices.Contains(u.WCKeys, u.DefaultWCKey) {
			return fmt.Errorf("user %s does not have their default wckey %s", u.Name, u.DefaultWCKey)
		}
	}
	for _, a := range r.Assocs {
		if err := r.validateAssoc(a); err != nil {
			return err
		}
	}
	for _, q := range r.QOS {
		for _, n := range q.Preempt {
			if r.LookupQOS(n) == nil {
				return fmt.Errorf("QOS %s: preempt list names unknown QOS %s", q.Name, n)
			}
		}
	}
	return r.validateGuarantees()
}

// IsMember reports whether user has an association with the account, for any partition.
func (r *Registry) IsMember(user, account string) bool {
	at, _ := slices.BinarySearchFunc(r.Assocs, [3]string{account, user}, compareKey[*Association])
	return at < len(r.Assocs) && r.Assocs[at].Account == account && r.Assocs[at].User == user
}

func (r *Registry) validateAssoc(a *Association) error {
	switch {
	case r.Account(a.Account) == nil:
		return fmt.Errorf("account %s does not exist", a.Account)
	case a.User != "" && r.User(a.User) == nil:
		return fmt.Errorf("user %s does not exist", a.User)
	case a.User != "" && len(a.Groups) > 0:
		return fmt.Errorf("%s: only accounts have Groups; set them on account %s", a, a.Account)
	case a.User == "" && a.Account == RootAccount && a.Parent != "":
		return fmt.Errorf("the root account cannot have a parent")
	case a.User == "" && a.Account != RootAccount && !r.IsWithin(a.Parent, RootAccount):
		return fmt.Errorf("account %s: parent %q is one of its sub-accounts or is not in the account tree", a.Account, a.Parent)
	case a.User == "" && a.Account != RootAccount && r.IsWithin(a.Parent, a.Account):
		return fmt.Errorf("account %s cannot be its own ancestor", a.Account)
	}
	for _, q := range append(slices.Clone(a.QOS), a.DefaultQOS) {
		if name := strings.TrimLeft(q, "+-"); name != "" && r.LookupQOS(name) == nil {
			return fmt.Errorf("QOS %s does not exist", name)
		}
	}
	return nil
}
