package accounting

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"muster/internal/wire"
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
		Serial: r.Serial + 1, Accounts: slices.Clone(r.Accounts), Users: cloneWithRoom(r.Users),
		Assocs: cloneWithRoom(r.Assocs), QOS: slices.Clone(r.QOS), Resources: slices.Clone(r.Resources), Deleted: slices.Clone(r.Deleted),
		Removed: slices.Clone(r.Removed),
	}
	for i := range changes {
		if err := next.applyChange(&changes[i]); err != nil {
			return nil, err
		}
	}
	if r.byAccount != nil && !slices.ContainsFunc(changes, r.affectsOthers) {
		next.updateIndex(r, changes)
		if next.isValidAfter(changes) {
			return next, nil
		}
	} else {
		next.buildIndex()
	}
	return next, next.validate()
}

// affectsOthers reports whether c could make another record invalid, or change what holds for the registry as a whole.
// Adding or changing a user or a user's association, which sites do one by one for thousands of them, does not.
func (r *Registry) affectsOthers(c Change) bool {
	a := c.Assoc
	switch {
	case c.Delete || c.Account != nil || c.Deleted != nil || c.Removed != nil:
		return true
	case c.User != nil:
		return false
	case a == nil || a.User == "" || len(a.GuaranteedTRES) > 0 || len(a.Groups) > 0 || len(a.Limits.Budget) > 0:
		return true
	}
	old := r.Assoc(a.Account, a.User, a.Partition)
	return old != nil && len(old.Limits.Budget) > 0
}

// isValidAfter is like validate for a registry that was valid before changes of which none affectsOthers.
func (r *Registry) isValidAfter(changes []Change) bool {
	return !slices.ContainsFunc(changes, func(c Change) bool {
		if c.User != nil {
			return r.validateUser(c.User) != nil
		}
		return r.validateAssoc(c.Assoc) != nil
	})
}

// Entity is a record in one of the registry's sorted lists.
type Entity interface {
	comparable
	entity
	wire.Message
}

// Differences yields the records that only one of two versions of a list has, and whether that is next. It reads no
// record that both share.
func Differences[E Entity](old, next []E) iter.Seq2[E, bool] {
	return func(yield func(E, bool) bool) {
		for i, k := 0, 0; i < len(old) || k < len(next); {
			switch {
			case i < len(old) && k < len(next) && old[i] == next[k]:
				i++
				k++
			case k == len(next) || i < len(old) && compareEntities(old[i], next[k]) <= 0:
				if !yield(old[i], false) {
					return
				}
				i++
			default:
				if !yield(next[k], true) {
					return
				}
				k++
			}
		}
	}
}

// cloneWithRoom copies a long list so that a few insertions do not copy it again.
func cloneWithRoom[E any](list []E) []E {
	if len(list) == 0 {
		return nil
	}
	return append(make([]E, 0, len(list)+4), list...)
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
		if err := r.validateUser(u); err != nil {
			return err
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

func (r *Registry) validateUser(u *User) error {
	switch {
	case u.DefaultAccount != "" && !r.IsMember(u.Name, u.DefaultAccount):
		return fmt.Errorf("user %s is not a member of their default account %s", u.Name, u.DefaultAccount)
	case u.DefaultWCKey != "" && !slices.Contains(u.WCKeys, u.DefaultWCKey):
		return fmt.Errorf("user %s does not have their default wckey %s", u.Name, u.DefaultWCKey)
	}
	return nil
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
