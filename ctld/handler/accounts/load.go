package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
	"muster/slurm/dumpfile"
)

// loader computes the records that a dump file asks for. The file is applied atomically, whereas
// Slurm stops halfway at an invalid line.
type loader struct {
	tx        *transaction
	mode      loadMode
	parent    string // account named by the last Parent line
	accounts  *records[accounting.Account]
	users     *records[accounting.User]
	assocs    *records[accounting.Association]
	qos       *records[accounting.QOS]
	resources *records[accounting.Resource]
	// Coordinators named so far, resolved at the end of the file.
	coordinators []coordinatorRef
}

func newLoader(tx *transaction, mode loadMode) *loader {
	r := tx.registry
	return &loader{
		tx: tx, mode: mode,
		accounts:  newRecords(r.Accounts, mode.clean, func(a *accounting.Account) recordKey { return recordKey{a.Name} }),
		users:     newRecords(r.Users, mode.clean, func(u *accounting.User) recordKey { return recordKey{u.Name} }),
		assocs:    newRecords(r.Assocs, mode.clean, func(a *accounting.Association) recordKey { return recordKey{a.Account, a.User, a.Partition} }),
		qos:       newRecords(r.QOS, mode.cleanQOS, func(q *accounting.QOS) recordKey { return recordKey{q.Name} }),
		resources: newRecords(r.Resources, mode.cleanResources, func(r *accounting.Resource) recordKey { return recordKey{r.LicenseName()} }),
	}
}

// LoadDump returns the changes that sacctmgr load would make to registry for the text of a dump
// file, whichever cluster the file names. It does not apply them.
func LoadDump(registry *accounting.Registry, text string) ([]accounting.Change, error) {
	tx, next, err := loadOffline(registry, text)
	if err != nil {
		return nil, err
	}
	return tx.changes, tx.checkDefaultQOS(next)
}

// ReadDump returns the registry that a new cluster has after it loaded text with api.LoadReplace,
// and the settings that it had to leave out.
func ReadDump(text string) (registry *accounting.Registry, omitted []string, err error) {
	tx, registry, err := loadOffline(accounting.NewRegistry(), text, api.LoadReplace)
	return registry, tx.warnings, err
}

func loadOffline(registry *accounting.Registry, text string, modes ...string) (*transaction, *accounting.Registry, error) {
	const cluster = "local"
	req := &api.AccountingChange{Text: text, Names: append(modes, "cluster="+cluster)}
	tx := &transaction{registry: registry, cluster: cluster, req: req, isOperator: true}
	if err := tx.loadDump(); err != nil {
		return tx, nil, err
	}
	next, err := registry.With(tx.changes)
	return tx, next, err
}

// loadDump implements sacctmgr load, muster accounts and the import from Slurm.
func (tx *transaction) loadDump() error {
	mode, err := parseLoadMode(tx.req.Names)
	if err != nil {
		return err
	}
	lines, err := dumpfile.Parse(tx.req.Text)
	if err != nil {
		return api.Invalid(" " + err.Error())
	}
	l := newLoader(tx, mode)
	if err := l.read(lines); err != nil {
		return err
	}
	if err := l.addChanges(); err != nil {
		return err
	}
	tx.load = &mode
	tx.noopOK = true
	return nil
}

// read processes a file. The QOS come first, because other lines refer to them.
func (l *loader) read(lines []dumpfile.Line) error {
	tx := l.tx
	var tree []dumpfile.Line
	for i := range lines {
		var err error
		switch x := &lines[i]; x.Kind {
		case "QOS":
			err = l.loadQOS(x)
		case "Resource":
			err = l.loadResource(x)
		default:
			tree = append(tree, *x)
		}
		if err != nil {
			return lineError(&lines[i], err)
		}
	}
	if len(tree) == 0 || tree[0].Kind != "Cluster" {
		return api.Invalid(" You need to specify a cluster name first with 'Cluster - $NAME' in your file")
	}
	if name := cmp.Or(l.mode.cluster, tree[0].Name); !strings.EqualFold(name, tx.cluster) {
		return api.Errorf(api.ErrInvalid, " The file is for cluster %s but this is %s; correct its Cluster line, or give cluster=%[2]s to sacctmgr load", name, tx.cluster)
	}
	// A file may rely on the QOS and the user that a new cluster has.
	initial := accounting.NewRegistry()
	normal := recordKey{accounting.DefaultQOS}
	impliesNormal := l.mode.clean && l.qos.next[normal] == nil
	if impliesNormal {
		l.qos.next[normal] = initial.LookupQOS(accounting.DefaultQOS)
	}
	if err := l.readTree(tree); err != nil {
		return err
	}
	if impliesNormal && !l.refersToQOS(accounting.DefaultQOS) {
		delete(l.qos.next, normal)
	}
	if root := (recordKey{"root"}); l.mode.clean && l.users.next[root] == nil {
		l.users.next[root] = initial.User("root")
		l.assocs.next[recordKey{accounting.RootAccount, "root"}] = initial.Assoc(accounting.RootAccount, "root", "")
	}
	l.keepMembers()
	return l.applyCoordinators()
}

// readTree processes the Cluster line and those below it. Meanwhile, the transaction resolves the
// names of QOS among those that the file leaves.
func (l *loader) readTree(tree []dumpfile.Line) error {
	tx := l.tx
	current := tx.registry
	defer func() { tx.registry = current }()
	qos := slices.SortedFunc(maps.Values(l.qos.next), func(a, b *accounting.QOS) int { return strings.Compare(a.Name, b.Name) })
	tx.registry = &accounting.Registry{Accounts: current.Accounts, Users: current.Users, QOS: qos}
	tx.mixedCase = nil
	if !l.mode.replace {
		var users []string
		for _, x := range tree {
			if x.Kind == "User" {
				users = append(users, x.Name)
			}
		}
		tx.lookUpUsers(users)
	}
	for i := range tree {
		if err := l.loadLine(&tree[i]); err != nil {
			return lineError(&tree[i], err)
		}
	}
	return nil
}

func (l *loader) refersToQOS(name string) bool {
	isNamed := func(item string) bool { return strings.TrimLeft(item, "+-") == name }
	for _, a := range l.assocs.next {
		if a.DefaultQOS == name || slices.ContainsFunc(a.QOS, isNamed) {
			return true
		}
	}
	for _, q := range l.qos.next {
		if slices.Contains(q.Preempt, name) {
			return true
		}
	}
	return false
}

// addChanges adds a change to the transaction for each record that differs from the registry's.
func (l *loader) addChanges() error {
	tx := l.tx
	for q, isDeleted := range changed(l.qos) {
		tx.addChange(accounting.Change{QOS: q, Delete: isDeleted})
	}
	for a, isDeleted := range changed(l.accounts) {
		tx.addChange(accounting.Change{Account: a, Delete: isDeleted})
	}
	for u, isDeleted := range changed(l.users) {
		tx.addChange(accounting.Change{User: u, Delete: isDeleted})
	}
	for a, isDeleted := range changed(l.assocs) {
		tx.addChange(accounting.Change{Assoc: a, Delete: isDeleted})
	}
	for r, isDeleted := range changed(l.resources) {
		if isDeleted {
			tx.addChange(accounting.Change{Resource: r, Delete: true})
		} else if err := tx.putResource(r); err != nil {
			return err
		}
	}
	return nil
}

// loadQOS processes a QOS line.
func (l *loader) loadQOS(x *dumpfile.Line) error {
	name, err := l.name(qosName, x.Name)
	if err != nil {
		return err
	}
	q := accounting.QOS{Name: name, Description: name}
	old := l.qos.old[recordKey{name}]
	switch {
	case l.mode.replace:
		q.Description = ""
	case old != nil && !l.mode.cleanQOS:
		q = *old
	}
	err = l.setAll("QOS "+name, linePairs(x), func(p api.Pair) error {
		if p.Name != "preemptexempttime" || p.Value == "-1" || strings.Contains(p.Value, ":") {
			return setQOSField(&q, p)
		}
		n, err := strconv.ParseUint(p.Value, 10, 31) // seconds in a dump, but minutes on the command line
		if err != nil {
			return badValueError(p, err)
		}
		q.PreemptExemptTime = accounting.AtMost(n)
		return nil
	})
	if err != nil {
		return err
	}
	if old != nil && slices.Equal(dumpfile.QOSOptions(old), dumpfile.QOSOptions(&q)) {
		q = *old // a usage factor of 1 may be stored or unset
	}
	return l.qos.define(recordKey{name}, &q)
}

// loadResource sets a resource to what its line says. What the license server last reported is kept.
func (l *loader) loadResource(x *dumpfile.Line) error {
	r := accounting.Resource{Name: x.Name, Server: defaultResourceServer}
	set := linePairs(x)
	if err := l.setAll("resource "+x.Name, set, func(p api.Pair) error { return setResourceField(&r, p) }); err != nil {
		return err
	}
	key := recordKey{r.LicenseName()}
	if old := l.resources.old[key]; old != nil {
		r.Deficit = old.Deficit
		r.UpdatedAt = old.UpdatedAt
		if !slices.ContainsFunc(set, func(p api.Pair) bool { return isField(p.Name, "lastconsumed", 8) }) {
			r.LastConsumed = old.LastConsumed
		}
	} else if err := checkResourceName(&r); err != nil && !l.mode.replace {
		return err
	}
	return l.resources.define(key, &r)
}

// name returns a name as the registry stores it. Slurm's database accepts more than sacctmgr does
// here, so names that are or were imported are not checked.
func (l *loader) name(kind nameKind, name string) (string, error) {
	name = l.fold(kind, name)
	if l.tx.exists(kind, name) || l.mode.replace && !strings.ContainsAny(name[:1], "+-") {
		return name, nil
	}
	return name, l.tx.checkName([...]naming.Kind{accountName: naming.Account, userName: naming.User, qosName: naming.QOS}[kind], name)
}

func (l *loader) fold(kind nameKind, name string) string {
	if l.mode.replace || l.tx.exists(kind, name) {
		return name
	}
	return l.tx.stored(kind, name)
}

// setAll calls set for each option of an object. With replace, an option or list item that set
// refuses is left out with a warning.
func (l *loader) setAll(object string, options []api.Pair, set func(api.Pair) error) error {
	for _, p := range options {
		err := set(p)
		switch {
		case err == nil:
		case !l.mode.replace:
			return err
		case strings.Contains(p.Value, ","):
			var items []api.Pair
			for item := range strings.SplitSeq(p.Value, ",") {
				items = append(items, api.Pair{Name: p.Name, Value: item})
			}
			accumulateLists(items)
			return l.setAll(object, append(items, options[slices.Index(options, p)+1:]...), set)
		default:
			l.tx.warnings = append(l.tx.warnings, fmt.Sprintf("%s: %s=%q is not supported", object, p.Name, p.Value))
		}
	}
	return nil
}

func lineError(x *dumpfile.Line, err error) error {
	text := err.Error()
	if e, ok := errors.AsType[*api.Error](err); ok {
		text = e.Output + e.Text
	}
	return api.Invalid(fmt.Sprintf("%s\n Problem with line(%d)", strings.TrimRight(text, "\n"), x.Number))
}

// linePairs converts a line's options to the pairs that sacctmgr would send.
func linePairs(x *dumpfile.Line) []api.Pair {
	var out []api.Pair
	for _, o := range x.Options {
		p := api.Pair{Name: strings.ToLower(o.Name), Value: o.Value}
		if name := strings.TrimRight(p.Name, "+-"); len(p.Name) == len(name)+1 && listOption(name) != "" {
			p.Op = p.Name[len(name):]
			p.Name = name
		}
		out = append(out, p)
	}
	accumulateLists(out)
	return out
}

// loadLine processes one line of the account tree.
func (l *loader) loadLine(x *dumpfile.Line) error {
	switch x.Kind {
	case "Cluster":
		if l.parent != "" {
			return fmt.Errorf(" Found a second cluster %s; a file may describe only one", x.Name)
		}
		l.parent = accounting.RootAccount
		set, err := l.tx.dropClusterFields(linePairs(x))
		if err != nil {
			return err
		}
		setsQOS := slices.ContainsFunc(set, func(p api.Pair) bool { return listOption(p.Name) == "qos" })
		if l.mode.clean && !l.mode.replace && !setsQOS {
			set = append(set, api.Pair{Name: "qos", Value: accounting.DefaultQOS})
		}
		return l.loadAccount(*accounting.NewRegistry().Account(accounting.RootAccount), "", set)
	case "Parent":
		l.parent = l.fold(accountName, x.Name)
		if l.assocs.next[recordKey{l.parent}] == nil {
			return fmt.Errorf(" You need to add this parent (%s) as a child before you can add children to it.", l.parent)
		}
		return nil
	case "Account":
		name, err := l.name(accountName, x.Name)
		if err != nil {
			return err
		}
		return l.loadAccount(accounting.Account{Name: name, Description: name, Organization: orDefault(l.parent, name)}, l.parent, linePairs(x))
	}
	return l.loadUser(x)
}

// loadAccount defines an account and its association. next holds the defaults.
func (l *loader) loadAccount(next accounting.Account, parent string, set []api.Pair) error {
	key := recordKey{next.Name}
	switch old := l.accounts.old[key]; {
	case l.mode.replace:
		next = accounting.Account{Name: next.Name}
	case old != nil && !l.mode.cleanAccounts:
		next = *old
	}
	set = slices.DeleteFunc(set, func(p api.Pair) bool { return setAccountField(&next, p) })
	l.accounts.next[key] = &next
	return l.loadAssoc(key, parent, set)
}

// applyCoordinators removes the coordinators that the mode does not keep, and adds those that the file
// names. It runs last because Slurm's dumps may refer to accounts defined further down.
func (l *loader) applyCoordinators() error {
	isRemoved := func(user string) bool { return l.mode.cleanUsers || l.users.next[recordKey{user}] == nil }
	for key, a := range l.accounts.next {
		next := *a
		next.Coordinators = slices.DeleteFunc(slices.Clone(a.Coordinators), isRemoved)
		l.accounts.next[key] = &next
	}
	for _, c := range l.coordinators {
		a := l.accounts.next[recordKey{c.account}]
		if a == nil {
			return api.Invalid(fmt.Sprintf(" User %s is a coordinator of account %s, which does not exist\n Problem with line(%d)", c.user, c.account, c.line))
		}
		if !slices.Contains(a.Coordinators, c.user) {
			a.Coordinators = append(a.Coordinators, c.user)
			slices.Sort(a.Coordinators)
		}
	}
	return nil
}

// coordinatorRef records that a line of the file makes a user coordinator of an account.
type coordinatorRef struct {
	user, account string
	line          int
}

// user returns the record to which all lines of a user add their options.
func (l *loader) user(name string) *accounting.User {
	key := recordKey{name}
	old := l.users.old[key]
	if l.users.isDefined(key) {
		return l.users.next[key]
	}
	next := accounting.User{Name: name, DefaultAccount: l.parent}
	switch {
	case old == nil || l.mode.replace || l.mode.cleanUsers:
	case l.mode.clean: // in Slurm, the other fields belong to the cluster's associations
		next.Admin = old.Admin
	default:
		next = *old
	}
	l.users.next[key] = &next
	return &next
}

// loadUser processes a User line, which defines the user and an association with the current
// parent account.
func (l *loader) loadUser(x *dumpfile.Line) error {
	name, err := l.name(userName, x.Name)
	if err != nil {
		return err
	}
	u := l.user(name)
	partition := ""
	associated := true
	hasDefaultWCKey := true
	var rest []api.Pair
	for _, p := range linePairs(x) {
		switch p.Name {
		case "partition":
			partition = p.Value
		case "defaultaccount":
			u.DefaultAccount = l.fold(accountName, p.Value)
		case "association": // none: a user who is only an operator or coordinator
			associated = p.Value != "none"
		case "adminlevel":
			err = setAdmin(u, p)
		case "wckeys", "wckey":
			*u = *withWCKeys(*u, l.wckeys(name, p.Value), "")
		case "defaultwckey":
			keys := l.wckeys(name, p.Value)
			hasDefaultWCKey = len(keys) > 0
			*u = *withWCKeys(*u, keys, strings.Join(keys, ","))
		case "coordinator":
			for _, account := range l.list(p.Value) {
				l.coordinators = append(l.coordinators, coordinatorRef{name, l.fold(accountName, account), x.Number})
			}
		default:
			rest = append(rest, p)
		}
		if err != nil {
			return err
		}
	}
	if !hasDefaultWCKey {
		u.DefaultWCKey = ""
	}
	if associated {
		return l.loadAssoc(recordKey{l.parent, name, partition}, "", rest)
	}
	u.DefaultAccount = ""
	return l.setAll("user "+name, rest, unknownOptionError)
}

// list returns the names in the value of an option. With replace, the value is a single name.
func (l *loader) list(value string) []string {
	if l.mode.replace {
		return []string{value}
	}
	return splitList(value)
}

// wckeys returns the WCKeys in the value of an option. Only imported ones have capitals.
func (l *loader) wckeys(user, value string) []string {
	keys := l.list(value)
	old := l.users.old[recordKey{user}]
	for i, key := range keys {
		if !l.mode.replace && (old == nil || !slices.Contains(old.WCKeys, key)) {
			keys[i] = strings.ToLower(key)
		}
	}
	return keys
}

// loadAssoc defines an association.
func (l *loader) loadAssoc(key recordKey, parent string, set []api.Pair) error {
	next := accounting.Association{Account: key[0], User: key[1], Partition: key[2], Shares: 1}
	switch old := l.assocs.old[key]; {
	case old == nil:
	case l.mode.replace:
		// Slurm lacks these.
		next.GuaranteedTRES, next.Groups = old.GuaranteedTRES, old.Groups
		next.Limits.Budget, next.Limits.BudgetPeriod = old.Limits.Budget, old.Limits.BudgetPeriod
	case !l.mode.clean:
		next = *old
	}
	next.Parent = parent
	if err := l.setAll(next.String(), set, func(p api.Pair) error { return l.tx.setAssoc(&next, p) }); err != nil {
		return err
	}
	return l.assocs.define(key, &next)
}
