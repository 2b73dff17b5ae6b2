package accounts

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
	"muster/internal/wire"
)

// editor applies the Edits of a request. Its maps hold the records that the edits so far have
// touched, so that an edit sees the result of the earlier ones.
type editor struct {
	tx       *transaction
	accounts map[string]*accounting.Account
	users    map[string]*accounting.User
	assocs   map[[3]string]*accounting.Association
	qos      map[string]*accounting.QOS
}

// applyEdits computes the changes for the Edits of a request.
func (tx *transaction) applyEdits() error {
	if err := tx.checkAdditions(len(tx.req.Edits)); err != nil {
		return err
	}
	if tx.req.Verb == "delete" {
		return tx.deleteAssocs()
	}
	ed := &editor{
		tx: tx, accounts: map[string]*accounting.Account{}, users: map[string]*accounting.User{},
		assocs: map[[3]string]*accounting.Association{}, qos: map[string]*accounting.QOS{},
	}
	var users []string
	for _, e := range tx.req.Edits {
		users = append(users, e.User)
	}
	tx.lookUpUsers(users)
	for i := range tx.req.Edits {
		if err := ed.apply(&tx.req.Edits[i]); err != nil {
			return err
		}
	}
	// Only operators skip unchanged records. For others, authorization must see them, or the
	// difference between success and denial would reveal their values.
	if tx.isOperator {
		tx.changes = slices.DeleteFunc(tx.changes, tx.isUnchanged)
	}
	tx.noopOK = true
	return nil
}

// isUnchanged reports whether c stores a record that the registry already has.
func (tx *transaction) isUnchanged(c accounting.Change) bool {
	switch r := tx.registry; {
	case c.Delete:
		return false
	case c.Account != nil:
		return sameRecord(r.Account(c.Account.Name), c.Account)
	case c.User != nil:
		return sameRecord(r.User(c.User.Name), c.User)
	case c.QOS != nil:
		return sameRecord(r.LookupQOS(c.QOS.Name), c.QOS)
	}
	return sameRecord(tx.registry.Assoc(c.Assoc.Account, c.Assoc.User, c.Assoc.Partition), c.Assoc)
}

// sameRecord compares encodings, in which empty and nil lists are equal. old may be nil.
func sameRecord[R any, M interface {
	*R
	wire.Message
}](old, next M) bool {
	return old != nil && bytes.Equal(wire.Encode(nil, old), wire.Encode(nil, next))
}

func (ed *editor) apply(e *api.AccountingEdit) error {
	kinds := []naming.Kind{naming.Account, naming.User, naming.Partition, naming.QOS}
	for i, name := range []string{e.Account, e.User, e.Partition, e.QOS} {
		if name == "" || kinds[i] == naming.Partition && ed.tx.registry.Assoc(e.Account, e.User, name) != nil {
			continue
		}
		if err := ed.tx.checkName(kinds[i], name); err != nil {
			return err
		}
		if name != strings.ToLower(name) && kinds[i] != naming.User {
			return api.Invalid(fmt.Sprintf(" The name %q must be in lower case", name))
		}
	}
	if err := checkPairs(&api.AccountingChange{Where: e.Set, Set: e.Association}); err != nil {
		return err
	}
	e = ed.tx.withStoredNames(*e)
	switch req := ed.tx.req; {
	case req.Entity == "qos":
		return ed.editQOS(e)
	case req.Entity == "account":
		return ed.editAccount(e)
	case req.Entity == "user" && e.Account == "":
		return ed.editUser(e)
	case req.Entity == "user", req.Entity == "association":
		return ed.editAssoc(e)
	}
	return api.Invalid(fmt.Sprintf(" Cannot edit records of the kind %q", ed.tx.req.Entity))
}

// withStoredNames returns e with its names spelled as in the registry.
func (tx *transaction) withStoredNames(e api.AccountingEdit) *api.AccountingEdit {
	e.Account = tx.stored(accountName, e.Account)
	e.User = tx.stored(userName, e.User)
	e.QOS = tx.stored(qosName, e.QOS)
	if e.Partition == "" {
		return &e
	}
	for _, a := range tx.registry.UserAssocs(e.User) {
		if a.Account == e.Account && strings.EqualFold(a.Partition, e.Partition) {
			e.Partition = a.Partition
		}
	}
	return &e
}

// editable returns the copy of a record that the transaction will store. It is made from old or, if
// that is nil, from initial.
func editable[K comparable, R any](touched map[K]*R, key K, old *R, initial R, record func(*R)) *R {
	if touched[key] == nil {
		next := *cmp.Or(old, &initial)
		touched[key] = &next
		record(&next)
	}
	return touched[key]
}

func (ed *editor) user(name string) *accounting.User {
	return editable(ed.users, name, ed.tx.registry.User(name), accounting.User{Name: name},
		func(u *accounting.User) { ed.tx.addChange(accounting.Change{User: u}) })
}

func (ed *editor) hasAssoc(e *api.AccountingEdit) bool {
	return ed.assocs[[3]string{e.Account, e.User, e.Partition}] != nil || ed.tx.registry.Assoc(e.Account, e.User, e.Partition) != nil
}

// initialAssoc returns an association without settings.
func initialAssoc(e *api.AccountingEdit) accounting.Association {
	a := accounting.Association{Account: e.Account, User: e.User, Partition: e.Partition, Shares: 1}
	if e.User == "" {
		a.Parent = accounting.RootAccount
	}
	return a
}

// setAssoc creates the association of e if it is missing, and sets its fields.
func (ed *editor) setAssoc(e *api.AccountingEdit) (*accounting.Association, error) {
	tx := ed.tx
	if e.User == "" && e.Partition != "" {
		return nil, api.Invalid(fmt.Sprintf(" Account %s: only the association of a user can have a partition", e.Account))
	}
	old := tx.registry.Assoc(e.Account, e.User, e.Partition)
	a := editable(ed.assocs, [3]string{e.Account, e.User, e.Partition}, old, initialAssoc(e),
		func(a *accounting.Association) { tx.addChange(accounting.Change{Assoc: a}) })
	var listed *accounting.Association
	if old != nil && e.IsListed {
		listed = tx.registry.Effective(old)
	}
	for _, p := range e.Association {
		if listed != nil {
			probe := *listed
			if tx.replaceAssocField(&probe, p) == nil && sameRecord(listed, &probe) {
				continue
			}
		}
		if err := tx.replaceAssocField(a, p); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// replaceAssocField is like setAssoc, except that a TRES list replaces the old one.
func (tx *transaction) replaceAssocField(a *accounting.Association, p api.Pair) error {
	if strings.Contains(p.Name, "tres") {
		if err := tx.setAssoc(a, api.Pair{Name: p.Name, Value: "-1"}); err != nil {
			return err
		}
	}
	return tx.setAssoc(a, p)
}

// editAssoc creates or changes an association, and creates its user if necessary.
func (ed *editor) editAssoc(e *api.AccountingEdit) error {
	tx := ed.tx
	exists := ed.hasAssoc(e)
	if exists && tx.req.Verb == "add" {
		tx.warnings = append(tx.warnings, fmt.Sprintf("Already existing association of user %s with account %s", e.User, e.Account))
		return nil
	}
	a, err := ed.setAssoc(e)
	if err != nil {
		return err
	}
	if !exists {
		tx.printf("  %s\n", tx.formatAssoc(a))
	}
	if e.User == "" {
		return nil
	}
	old := tx.registry.User(e.User)
	if old == nil || old.DefaultAccount == "" {
		u := ed.user(e.User)
		u.DefaultAccount = cmp.Or(u.DefaultAccount, e.Account)
	}
	if e.IsDefault && (old == nil || old.DefaultAccount != e.Account) {
		ed.user(e.User).DefaultAccount = e.Account
	}
	for _, p := range e.Set {
		if old != nil && p.Name != "wckeys" { // as in sacctmgr add user, the other fields are for new users
			tx.warnings = append(tx.warnings, fmt.Sprintf("Ignoring %s, because user %s already exists", p.Name, e.User))
			continue
		}
		if err := tx.setUserField(ed.user(e.User), p); err != nil {
			return err
		}
	}
	return nil
}

// editAccount creates or changes an account. Every account has an association, so one that is created
// without it gets the initial one, which a later "add" may still fill in.
func (ed *editor) editAccount(e *api.AccountingEdit) error {
	tx := ed.tx
	old := tx.registry.Account(e.Account)
	if old != nil && tx.req.Verb == "add" {
		initial := initialAssoc(e)
		if !sameRecord(tx.registry.Assoc(e.Account, "", ""), &initial) || len(tx.registry.Children(e.Account)) > 0 {
			tx.warnings = append(tx.warnings, fmt.Sprintf("Already existing account %s on cluster %s", e.Account, tx.cluster))
			return nil
		}
		tx.printf("  %s\n", tx.formatAssoc(&initial))
		_, err := ed.setAssoc(e)
		return err
	}
	initial := accounting.Account{Name: e.Account, Description: e.Account}
	if old == nil {
		assoc, err := ed.setAssoc(e)
		if err != nil {
			return err
		}
		initial.Organization = orDefault(assoc.Parent, e.Account)
		tx.printf("  %s\n", tx.formatAssoc(assoc))
	}
	a := editable(ed.accounts, e.Account, old, initial, func(a *accounting.Account) { tx.addChange(accounting.Change{Account: a}) })
	for _, p := range e.Set {
		switch {
		case p.Name == "coordinators":
			tx.setCoordinators(a, tx.allStored(userName, splitList(p.Value)), e.IsListed)
		case p.Value == "" && old == nil:
		case !setAccountField(a, p):
			return unknownOptionError(p)
		}
	}
	return nil
}

// setCoordinators replaces the coordinators of an account. A listing includes inherited coordinators,
// and has none at all unless they were requested.
func (tx *transaction) setCoordinators(a *accounting.Account, names []string, isListed bool) {
	if isListed && len(names) == 0 {
		if len(a.Coordinators) > 0 {
			tx.warnings = append(tx.warnings, fmt.Sprintf("Keeping the coordinators of account %s; to remove them all, send only its name and coordinators", a.Name))
		}
		return
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return isListed && !slices.Contains(a.Coordinators, name) && tx.registry.IsCoordinator(name, a.Name)
	})
	slices.Sort(names)
	a.Coordinators = slices.Compact(names)
}

// editUser creates, changes or renames a user.
func (ed *editor) editUser(e *api.AccountingEdit) error {
	tx := ed.tx
	if at := slices.IndexFunc(e.Set, func(p api.Pair) bool { return p.Name == "oldname" }); at >= 0 {
		return ed.renameUser(e, at)
	}
	u := ed.user(e.User)
	for _, p := range e.Set {
		if p.Name == "defaultaccount" && u.DefaultAccount == "" && len(tx.registry.UserAssocs(u.Name)) == 0 {
			tx.warnings = append(tx.warnings, fmt.Sprintf("Ignoring the default account of user %s, who has no association yet; the first one becomes the default", u.Name))
			continue
		}
		if err := tx.setUserField(u, p); err != nil {
			return err
		}
	}
	return nil
}

// renameUser renames the user that e.Set[at] names to e.User.
func (ed *editor) renameUser(e *api.AccountingEdit, at int) error {
	tx := ed.tx
	name := tx.stored(userName, e.Set[at].Value)
	old := tx.registry.User(name)
	if !tx.isOperator {
		return tx.deniedError()
	}
	if old == nil {
		return api.Invalid(fmt.Sprintf(" Unable to rename non-existent user %s to %s", name, e.User))
	}
	next := *old
	for _, p := range slices.Delete(slices.Clone(e.Set), at, at+1) {
		if err := tx.setUserField(&next, p); err != nil {
			return err
		}
	}
	if len(tx.req.Edits) > 1 || !sameRecord(old, &next) {
		return api.Invalid(" A new name cannot be combined with other changes; rename the user first")
	}
	return tx.renameUser([]string{name}, e.User)
}

func (tx *transaction) setUserField(u *accounting.User, p api.Pair) error {
	switch p.Name {
	case "adminlevel":
		return setAdmin(u, p)
	case "defaultaccount":
		u.DefaultAccount = tx.stored(accountName, strings.ToLower(p.Value))
		return nil
	case "wckeys", "defaultwckey":
		keys := splitNames(p.Value)
		for _, key := range keys {
			if err := indented(naming.Check(naming.WCKey, key)); err != nil {
				return err
			}
		}
		isKnown := func(key string) bool { return slices.Contains(u.WCKeys, key) }
		if p.Name == "defaultwckey" {
			*u = *withWCKeys(*u, keys, strings.ToLower(p.Value))
		} else {
			*u = *withWCKeys(*u, slices.DeleteFunc(keys, isKnown), "")
		}
		return nil
	}
	return unknownOptionError(p)
}

// editQOS creates or changes a QOS.
func (ed *editor) editQOS(e *api.AccountingEdit) error {
	tx := ed.tx
	q := editable(ed.qos, e.QOS, tx.registry.LookupQOS(e.QOS), accounting.QOS{Name: e.QOS, Description: e.QOS},
		func(q *accounting.QOS) { tx.addChange(accounting.Change{QOS: q}) })
	before := *q
	for _, p := range e.Set {
		if err := setQOSField(q, p); err != nil {
			return err
		}
	}
	// Slurm's JSON has no names for these modes, and shows an unset usage factor as 1.
	q.Within = before.Within
	q.ByPriority = before.ByPriority
	if before.UsageFactor == 0 && q.UsageFactor == accounting.AtMost(1000) {
		q.UsageFactor = 0
	}
	return nil
}

// deleteAssocs deletes the associations of the Edits, and the users who have no others. An account
// goes with its association.
func (tx *transaction) deleteAssocs() error {
	for _, e := range tx.req.Edits {
		switch a := tx.registry.Account(e.Account); {
		case e.User != "" || a == nil:
		case !tx.isOperator: // see precheckAccess
			return tx.deniedError()
		case e.Account == accounting.RootAccount:
			return api.Invalid(" Error with request: the account root cannot be deleted")
		default:
			tx.deleteTree(a)
		}
	}
	isDeleted := map[*accounting.Association]bool{}
	for _, c := range tx.changes {
		isDeleted[c.Assoc] = true
	}
	for _, e := range tx.req.Edits {
		a := tx.registry.Assoc(e.Account, e.User, e.Partition)
		if a == nil {
			continue
		}
		tx.printf("%s\n", tx.formatAssocNarrow(a))
		if !isDeleted[a] {
			isDeleted[a] = true
			tx.addChange(accounting.Change{Delete: true, Assoc: a})
		}
	}
	tx.deleteOrphanedUsers()
	return nil
}
