package accounts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/slurm/dumpfile"
)

// loader computes the changes that make the registry contain everything in a dump file. The file
// is applied atomically, whereas Slurm stops halfway at an invalid line.
type loader struct {
	tx      *transaction
	parent  string // account named by the last Parent line
	seen    map[[3]string]bool
	listed  map[string]bool // users, QOS and resources, by kind and name
	replace bool            // see api.LoadReplace
	// Records changed so far. Associations are keyed by account, user and partition.
	accounts map[string]*accounting.Account
	users    map[string]*accounting.User
	assocs   map[[3]string]*accounting.Association
	order    []func() accounting.Change // yields each change in file order, with its final value
	// Coordinators named so far, resolved at the end of the file.
	coordinators []coordinatorRef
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

// loadDump implements sacctmgr load. The request carries the file's text. Among its names,
// cluster=NAME permits loading a file of another cluster, and "clean" deletes everything that the
// file does not list.
func (tx *transaction) loadDump() error {
	lines, err := dumpfile.Parse(tx.req.Text)
	if err != nil {
		return api.Invalid(" " + err.Error())
	}
	l := &loader{
		tx:       tx,
		listed:   map[string]bool{},
		replace:  slices.Contains(tx.req.Names, api.LoadReplace),
		seen:     map[[3]string]bool{},
		accounts: map[string]*accounting.Account{},
		users:    map[string]*accounting.User{},
		assocs:   map[[3]string]*accounting.Association{},
	}
	lines, err = l.loadQOS(lines)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(lines, func(x dumpfile.Line) bool { return x.Kind == "Cluster" })
	if at != 0 {
		return api.Invalid(" You need to specify a cluster name first with 'Cluster - $NAME' in your file")
	}
	if name := strings.ToLower(lines[0].Name); name != tx.cluster && !slices.Contains(tx.req.Names, "cluster="+tx.cluster) {
		return api.Invalid(fmt.Sprintf(" The file is for cluster %s but this is %s; give cluster=%s to load it here", name, tx.cluster, tx.cluster))
	}
	tx.printf("For cluster %s\n", tx.cluster)
	for i := range lines {
		if err := l.loadLine(&lines[i]); err != nil {
			return api.Invalid(fmt.Sprintf("%s\n Problem with line(%d)", strings.TrimRight(err.Error(), "\n"), lines[i].Number))
		}
	}
	if err := l.applyCoordinators(); err != nil {
		return err
	}
	for _, c := range l.order {
		tx.addChange(c())
	}
	if slices.Contains(tx.req.Names, "clean") {
		l.deleteUnlisted()
	}
	tx.noopOK = true
	if len(tx.changes) == 0 {
		tx.printf(" Nothing new added.\n")
	}
	return nil
}

// loadQOS processes the QOS and Resource lines first, because other lines refer to QOS, and switches
// the transaction to a registry that includes them. It returns the remaining lines.
func (l *loader) loadQOS(lines []dumpfile.Line) (rest []dumpfile.Line, err error) {
	tx := l.tx
	for i := range lines {
		switch x := &lines[i]; x.Kind {
		case "QOS":
			err = l.loadOneQOS(x)
		case "Resource":
			err = l.loadResource(x)
		default:
			rest = append(rest, *x)
		}
		if err != nil {
			return nil, lineError(&lines[i], err)
		}
	}
	if tx.registry, err = tx.registry.With(tx.changes); err != nil {
		return nil, api.Invalid(" Error with request: " + err.Error())
	}
	return rest, nil
}

// loadOneQOS creates a QOS, or changes the fields that the line names.
func (l *loader) loadOneQOS(x *dumpfile.Line) error {
	name, err := l.name("a QOS", x.Name)
	if err != nil {
		return err
	}
	l.listed["QOS "+name] = true
	q := accounting.QOS{Name: name, Description: name}
	old := l.tx.registry.LookupQOS(name)
	switch {
	case l.replace:
		q.Description = ""
	case old != nil:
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
	if old == nil {
		l.tx.printf(" Adding QOS        %s\n", name)
	} else {
		before, after := dumpfile.QOSOptions(old), dumpfile.QOSOptions(&q)
		if slices.Equal(before, after) {
			return nil
		}
		l.printDiff(before, after, "QOS", name)
	}
	l.tx.addChange(accounting.Change{QOS: &q})
	return nil
}

// loadResource sets a resource to what its line says.
func (l *loader) loadResource(x *dumpfile.Line) error {
	r := accounting.Resource{Name: x.Name}
	if err := l.setAll("resource "+x.Name, linePairs(x), func(p api.Pair) error { return setResourceField(&r, p) }); err != nil {
		return err
	}
	l.listed["Resource "+r.LicenseName()] = true
	return l.tx.putResource(&r)
}

// name returns a name as the registry stores it. With replace it comes from Slurm's database, which
// accepts more than sacctmgr does here.
func (l *loader) name(kind, name string) (string, error) {
	name = l.fold(name)
	if l.replace && !strings.ContainsAny(name[:1], "+-") {
		return name, nil
	}
	return name, checkName(kind, name)
}

func (l *loader) fold(name string) string {
	if l.replace {
		return name
	}
	return strings.ToLower(name)
}

// setAll calls set for each option of an object. With replace, an option or list item that set
// refuses is left out with a warning.
func (l *loader) setAll(object string, options []api.Pair, set func(api.Pair) error) error {
	for _, p := range options {
		err := set(p)
		switch {
		case err == nil:
		case !l.replace:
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
	return api.Invalid(fmt.Sprintf("%s\n Problem with line(%d)", strings.TrimRight(err.Error(), "\n"), x.Number))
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

// loadLine processes one line other than a QOS line.
func (l *loader) loadLine(x *dumpfile.Line) error {
	name := l.fold(x.Name)
	switch x.Kind {
	case "Cluster":
		if l.parent != "" {
			return fmt.Errorf(" Found a second cluster %s; a file may describe only one", name)
		}
		l.parent = accounting.RootAccount
		if l.replace {
			return l.loadAccount(accounting.RootAccount, "", linePairs(x))
		}
		set, err := l.tx.dropClusterFields(linePairs(x))
		if err != nil {
			return err
		}
		return l.loadAssoc([3]string{accounting.RootAccount}, "", "Cluster", set)
	case "Parent":
		if l.lookupAssoc([3]string{name}) == nil {
			return fmt.Errorf(" You need to add this parent (%s) as a child before you can add children to it.", name)
		}
		l.parent = name
		return nil
	case "Account":
		return l.loadAccount(name, l.parent, linePairs(x))
	}
	return l.loadUser(name, linePairs(x), x.Number)
}

// loadAccount processes an Account line.
func (l *loader) loadAccount(name, parent string, set []api.Pair) error {
	if _, err := l.name("an account", name); err != nil {
		return err
	}
	next := accounting.Account{Name: name, Description: name, Organization: orDefault(l.parent, name)}
	old := l.lookupAccount(name)
	if l.replace {
		next = accounting.Account{Name: name}
	} else if old != nil {
		next = *old
	}
	set = slices.DeleteFunc(set, func(p api.Pair) bool { return setAccountField(&next, p) })
	switch {
	case old == nil:
		l.tx.printf(" Adding Account    %s\n", name)
	default:
		l.printChange("description", old.Description, next.Description, "Account", name)
		l.printChange("organization", old.Organization, next.Organization, "Account", name)
	}
	unchanged := old != nil &&
		old.Description == next.Description &&
		old.Organization == next.Organization &&
		old.UsersAreCoords == next.UsersAreCoords &&
		slices.Equal(old.Coordinators, next.Coordinators)
	if !unchanged {
		l.putAccount(&next)
	}
	return l.loadAssoc([3]string{name}, parent, "Account", set)
}

// lookupAccount returns an account including the changes so far, or nil.
func (l *loader) lookupAccount(name string) *accounting.Account {
	if a := l.accounts[name]; a != nil {
		return a
	}
	return l.tx.registry.Account(name)
}

func (l *loader) putAccount(a *accounting.Account) {
	name := a.Name
	if l.accounts[name] == nil {
		l.order = append(l.order, func() accounting.Change { return accounting.Change{Account: l.accounts[name]} })
	}
	l.accounts[name] = a
}

// applyCoordinators adds the coordinators that the file names. It runs last because Slurm's dumps
// may refer to accounts defined further down.
func (l *loader) applyCoordinators() error {
	for _, c := range l.coordinators {
		old := l.lookupAccount(c.account)
		if old == nil {
			return api.Invalid(fmt.Sprintf(" User %s is a coordinator of account %s, which does not exist\n Problem with line(%d)", c.user, c.account, c.line))
		}
		if slices.Contains(old.Coordinators, c.user) {
			continue
		}
		next := *old
		next.Coordinators = append(slices.Clone(old.Coordinators), c.user)
		slices.Sort(next.Coordinators)
		l.tx.printf(" Adding Coordinator %s of account %s\n", c.user, c.account)
		l.putAccount(&next)
	}
	return nil
}

// coordinatorRef records that a line of the file makes a user coordinator of an account.
type coordinatorRef struct {
	user, account string
	line          int
}

// loadUser processes a User line, which defines the user and an association with the current
// parent account.
func (l *loader) loadUser(name string, set []api.Pair, line int) error {
	if _, err := l.name("a user", name); err != nil {
		return err
	}
	next := accounting.User{Name: name, DefaultAccount: l.parent}
	old := l.users[name]
	if old == nil {
		old = l.tx.registry.User(name)
	}
	if old != nil && (!l.replace || l.listed["User "+name]) {
		next = *old
	}
	l.listed["User "+name] = true
	partition := ""
	associated := true
	var rest []api.Pair
	for _, p := range set {
		var err error
		switch p.Name {
		case "partition":
			partition = p.Value
		case "defaultaccount":
			next.DefaultAccount = l.fold(p.Value)
		case "association": // none: a user who is only an operator or coordinator
			if associated = p.Value != "none"; !associated {
				next.DefaultAccount = ""
			}
		case "adminlevel":
			err = setAdmin(&next, p)
		case "wckeys", "wckey":
			next = *withWCKeys(next, l.list(p.Value), next.DefaultWCKey)
		case "defaultwckey":
			next = *withWCKeys(next, l.list(p.Value), l.fold(p.Value))
		case "coordinator":
			for _, account := range l.list(p.Value) {
				l.coordinators = append(l.coordinators, coordinatorRef{name, account, line})
			}
		default:
			rest = append(rest, p)
		}
		if err != nil {
			return err
		}
	}
	if old == nil {
		l.tx.printf(" Adding User       %s\n", name)
	} else {
		l.printChange("default account", old.DefaultAccount, next.DefaultAccount, "User", name)
		l.printChange("admin level", old.Admin.String(), next.Admin.String(), "User", name)
		l.printChange("wckeys", strings.Join(old.WCKeys, ","), strings.Join(next.WCKeys, ","), "User", name)
		l.printChange("default wckey", old.DefaultWCKey, next.DefaultWCKey, "User", name)
	}
	unchanged := old != nil &&
		old.DefaultAccount == next.DefaultAccount &&
		old.Admin == next.Admin &&
		old.DefaultWCKey == next.DefaultWCKey &&
		slices.Equal(old.WCKeys, next.WCKeys)
	if !unchanged {
		if l.users[name] == nil {
			l.order = append(l.order, func() accounting.Change { return accounting.Change{User: l.users[name]} })
		}
		l.users[name] = &next
	}
	if !associated {
		return nil
	}
	return l.loadAssoc([3]string{l.parent, name, partition}, "", "User", rest)
}

// list returns the names in the value of an option. With replace, the value is a single name.
func (l *loader) list(value string) []string {
	if l.replace {
		return []string{value}
	}
	return splitNames(value)
}

// printChange reports a changed field of an existing record. It prints nothing if from equals to.
func (l *loader) printChange(field, from, to, kind, name string) {
	if from != to {
		l.tx.printf(" Changed %-20s for %-7s %-10s %8s -> %s\n", field, kind, name, from, to)
	}
}

// lookupAssoc returns an association including the changes so far, or nil.
func (l *loader) lookupAssoc(key [3]string) *accounting.Association {
	if a := l.assocs[key]; a != nil {
		return a
	}
	return l.tx.registry.Assoc(key[0], key[1], key[2])
}

// loadAssoc sets the fields of an association, creating it if necessary.
func (l *loader) loadAssoc(key [3]string, parent, kind string, set []api.Pair) error {
	if l.seen[key] {
		return fmt.Errorf(" %s appears twice in the file", strings.Trim(strings.Join(key[:], " "), " "))
	}
	l.seen[key] = true
	next := accounting.Association{Account: key[0], User: key[1], Partition: key[2], Parent: parent, Shares: 1}
	old := l.tx.registry.Assoc(key[0], key[1], key[2])
	if old != nil && l.replace {
		next.GuaranteedTRES = old.GuaranteedTRES // which Slurm lacks
	} else if old != nil {
		next = *old
		next.Parent = parent
	}
	setsQOS := slices.ContainsFunc(set, func(p api.Pair) bool { return listOption(p.Name) == "qos" })
	if setsQOS && slices.Contains(l.tx.req.Names, "clean") {
		next.QOS = nil // signed names then refer to the parent's list, as when the file was written
	}
	if err := l.setAll(next.String(), set, func(p api.Pair) error { return l.tx.setAssoc(&next, p) }); err != nil {
		return err
	}
	if old != nil {
		before := dumpfile.AssociationOptions(old)
		after := dumpfile.AssociationOptions(&next)
		if old.Parent == next.Parent && slices.Equal(before, after) {
			return nil
		}
		name := key[0]
		if key[1] != "" {
			name = key[1]
		}
		l.printChange("parent", old.Parent, next.Parent, kind, name)
		l.printDiff(before, after, kind, name)
	}
	l.assocs[key] = &next
	l.order = append(l.order, func() accounting.Change { return accounting.Change{Assoc: &next} })
	return nil
}

// printDiff reports each option that differs between before and after.
func (l *loader) printDiff(before, after []dumpfile.Option, kind, name string) {
	value := func(list []dumpfile.Option, option string) string {
		for _, o := range list {
			if o.Name == option {
				return o.Value
			}
		}
		return ""
	}
	for _, o := range before {
		l.printChange(strings.ToLower(o.Name), o.Value, value(after, o.Name), kind, name)
	}
	for _, o := range after {
		if value(before, o.Name) == "" {
			l.printChange(strings.ToLower(o.Name), "", o.Value, kind, name)
		}
	}
}

// deleteUnlisted deletes the accounts, users and associations that the file does not list, except
// for root.
func (l *loader) deleteUnlisted() {
	tx, root := l.tx, accounting.RootAccount
	l.listed["User "+root] = true
	if l.replace {
		l.deleteUnlistedQOS()
	}
	for _, a := range tx.registry.Assocs {
		isRoot := a.Account == root && (a.User == "" || a.User == root)
		if isRoot || l.seen[[3]string{a.Account, a.User, a.Partition}] {
			continue
		}
		tx.printf(" Deleting          %s\n", a)
		tx.addChange(accounting.Change{Delete: true, Assoc: a})
		if a.User == "" {
			tx.addChange(accounting.Change{Delete: true, Account: tx.registry.Account(a.Account)})
		}
	}
	for _, u := range tx.registry.Users {
		if !l.listed["User "+u.Name] {
			tx.addChange(accounting.Change{Delete: true, User: u})
		}
	}
	for _, a := range tx.registry.Accounts {
		if !l.seen[[3]string{a.Name}] && a.Name != root {
			continue
		}
		next := *l.lookupAccount(a.Name)
		next.Coordinators = slices.DeleteFunc(slices.Clone(next.Coordinators), func(u string) bool { return !l.listed["User "+u] })
		if len(next.Coordinators) < len(l.lookupAccount(a.Name).Coordinators) {
			tx.addChange(accounting.Change{Account: &next})
		}
	}
}

// deleteUnlistedQOS deletes the QOS and resources that the file does not list.
func (l *loader) deleteUnlistedQOS() {
	for _, q := range l.tx.registry.QOS {
		if !l.listed["QOS "+q.Name] {
			l.tx.addChange(accounting.Change{Delete: true, QOS: q})
		}
	}
	for _, r := range l.tx.registry.Resources {
		if !l.listed["Resource "+r.LicenseName()] {
			l.tx.addChange(accounting.Change{Delete: true, Resource: r})
		}
	}
}
