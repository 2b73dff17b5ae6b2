// Package accounts answers the calls that change accounts, users, associations, QOS and
// what is kept of jobs that have ended: sacctmgr's add, modify, delete and load.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/state"
)

// Methods are the calls that change accounts, users, QOS and the records of ended jobs.
func Methods() []service.Method {
	return []service.Method{{Name: api.MethodBookChange, Leader: true, Site: true, Handle: change}}
}

// changeTries bounds how often a change is made anew because another one came
// between.
const changeTries = 16

// change is sacctmgr add, modify, delete and load: book.change. A change is made
// from the present book and refused by the state if that is no longer the one.
func change(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.BookChange
	if err := r.Decode(&req); err != nil {
		return err
	}
	if err := checkPairs(&req); err != nil {
		return err
	}
	if req.Verb+" "+req.Entity == "modify job" {
		return correctJobs(ctx, core, r, &req)
	}
	for range changeTries {
		snap := core.Snapshot()
		b := &bookChange{registry: snap.Registry(), cluster: snap.Cluster().Name, req: &req}
		own, err := b.beginFor(snap, r)
		if err != nil {
			return err
		}
		if own && b.nothingOfOwn(r.Caller.User) {
			return r.Answer(&api.BookReply{Text: b.text.String(), Nothing: true})
		}
		if err := b.work(); err != nil {
			return err
		}
		b.registry = snap.Registry() // load works on from one with its QOS
		if err := b.judge(snap, r); err != nil {
			return err
		}
		reply := &api.BookReply{Text: b.text.String(), Nothing: len(b.changes) == 0 && !b.settled, Settled: len(b.changes) == 0 && b.settled}
		if len(b.changes) == 0 || !req.Commit {
			return r.Answer(reply)
		}
		if done, err := b.commit(ctx, core, r); err != nil {
			return err
		} else if done {
			return r.Answer(reply)
		}
	}
	return api.Errorf(api.ErrUnavailable, "the accounts are changed by others all the time; try again")
}

// beginFor refuses who may change nothing of what is named. own says that the caller can
// change no more than defaults of his own.
func (b *bookChange) beginFor(snap *state.Snapshot, r *service.Request) (own bool, err error) {
	if mayManage(snap, r) {
		return false, nil
	}
	coordinates := len(b.registry.Coordinated(r.Caller.User)) > 0
	deletes := b.req.Verb == "delete" && b.req.Entity == "account" // as in Slurm coordinators only add them
	if deletes || !coordinates && !b.aboutOnly(r.Caller.User) {
		return false, b.denied()
	}
	return !coordinates, nil
}

// judge refuses changes that the caller may not make, and those that would leave the book
// in disorder.
func (b *bookChange) judge(snap *state.Snapshot, r *service.Request) error {
	if !mayManage(snap, r) {
		if err := b.coordinated(r.Caller.User); err != nil {
			return err
		}
	}
	if !r.Administers(snap) && b.raises() {
		return api.Denied("sacctmgr: error: only administrators may change admin levels; operators may add new operators\n Error with request: " + slurm.TextDenied)
	}
	if !r.Administers(snap) && slices.ContainsFunc(b.changes, func(c accounting.Change) bool { return c.Forget }) {
		return api.Denied("sacctmgr: error: only administrators may reset what was used\n Error with request: " + slurm.TextDenied)
	}
	if err := b.removesDefault(); err != nil {
		return err
	}
	next, err := b.registry.With(b.changes)
	if err != nil {
		return api.Invalid(" Error with request: " + err.Error())
	}
	return b.checkDefaults(next)
}

// coordinated refuses what somebody who does not manage the accounts may not do: others'
// names are no affair of coordinators, nor is what lies outside of their accounts.
func (b *bookChange) coordinated(user string) error {
	if slices.ContainsFunc(b.changes, func(c accounting.Change) bool { return c.Was != "" }) {
		return b.denied()
	}
	if b.ownDefaults(user) {
		return nil
	}
	if !b.withinCoordination(user) {
		return b.denied()
	}
	return b.overreaches()
}

// commit makes the changes. It is not done if somebody else's came first.
func (b *bookChange) commit(ctx context.Context, core service.Core, r *service.Request) (done bool, err error) {
	result, err := r.Propose(ctx, core, r.SealAsked(core, &state.Accounting{Seen: b.registry.Serial, Changes: b.changes}, asked(b.req)))
	if err != nil {
		return false, err
	}
	switch result.Code {
	case state.OK:
		return true, nil
	case state.Conflict:
		_, err := core.WaitIndex(ctx, r.Index)
		return false, err
	}
	text := result.Text
	if active, _, ok := strings.Cut(text, ": "); ok && strings.HasPrefix(text, textActive) {
		text = active + b.activeJobs(core.Snapshot())
	}
	return false, &api.Error{Kind: api.ErrState, Text: " Error with request: " + text}
}

// mayManage tells whether a caller may change accounts: one of admin level Operator
// or Administrator.
func mayManage(snap *state.Snapshot, r *service.Request) bool {
	return r.Operates(snap)
}

// bookChange is one change on its way.
type bookChange struct {
	registry *accounting.Registry
	cluster  string
	req      *api.BookChange
	changes  []accounting.Change
	text     strings.Builder
	settled  bool // it is a success even if nothing was to be changed
}

// raises tells whether the change is one of admin levels that an operator may not make: an
// administrator may do all that root may. New operators are no such change.
func (b *bookChange) raises() bool {
	return slices.ContainsFunc(b.changes, func(c accounting.Change) bool {
		if c.User == nil || c.Delete {
			return false
		}
		if old := b.registry.User(c.User.Name); old != nil {
			return c.User.Admin != old.Admin
		}
		return c.User.Admin > accounting.Operator
	})
}

// aboutOnly tells whether a user is to be modified who can only be the caller. To look for others
// would tell of them, also where nothing is changed.
func (b *bookChange) aboutOnly(caller string) bool {
	if b.req.Verb != "modify" || b.req.Entity != "user" {
		return false
	}
	c, err := b.conditions()
	if err != nil {
		return true // which is said
	}
	return len(c.names) > 0 && !slices.ContainsFunc(c.names, func(name string) bool { return name != caller })
}

// ownDefaults tells whether all that changes is which account, workload key or QOS the
// jobs of the caller have that name none.
func (b *bookChange) ownDefaults(caller string) bool {
	for i := range b.changes {
		if b.ownDefaultQOS(&b.changes[i], caller) {
			continue
		}
		u := b.changes[i].User
		if u == nil || b.changes[i].Delete || u.Name != caller {
			return false
		}
		old := b.registry.User(u.Name)
		if old == nil {
			return false
		}
		same := *u
		same.Default = old.Default
		same.DefaultWCKey = old.DefaultWCKey
		if !reflect.DeepEqual(&same, old) {
			return false
		}
	}
	return len(b.changes) > 0
}

// ownDefaultQOS tells whether a change is that of the default QOS of one of the caller's
// associations.
func (b *bookChange) ownDefaultQOS(c *accounting.Change, caller string) bool {
	a := c.Assoc
	if a == nil || c.Delete || c.Forget || a.User != caller {
		return false
	}
	old := b.registry.Assoc(a.Account, a.User, a.Partition)
	if old == nil {
		return false
	}
	same := *a
	same.Default = old.Default
	return reflect.DeepEqual(&same, old)
}

// nothingOfOwn tells whether a user wants to change only what of his own associations is
// not his to change. As in Slurm that changes nothing, where others' would be refused.
func (b *bookChange) nothingOfOwn(caller string) bool {
	names := b.names()
	where := b.req.Where
	also, _ := take(&where, "name", 1)
	users, _ := take(&where, "user", 1)
	for _, name := range slices.Concat(names, also, users) {
		if name != caller {
			return false
		}
	}
	for _, p := range b.req.Set {
		if b.ofUser(p) || isField(p.Name, "defaultqos", 8) || p.Name == "defqos" || b.setAssoc(&accounting.Association{User: caller}, p) != nil {
			return false
		}
	}
	if len(b.req.Set) == 0 || len(names)+len(also)+len(users) == 0 {
		return false
	}
	b.printf(" Modified user associations...\n  Nothing modified\n")
	return true
}

// checkDefaults: an association may use the QOS that its jobs have by default.
func (b *bookChange) checkDefaults(next *accounting.Registry) error {
	for i := range b.changes {
		c := b.changes[i].Assoc
		if c == nil || b.changes[i].Delete || c.Default == "" {
			continue
		}
		if a := next.Assoc(c.Account, c.User, c.Partition); a != nil && !slices.Contains(next.Allowed(a), c.Default) {
			b.text.Reset()
			if b.req.Verb == "modify" {
				b.printf(" Modified %s associations...\n", b.req.Entity)
			}
			return b.refused(api.ErrInvalid, fmt.Sprintf("sacctmgr: error: %s may not use its default QOS %s: give it that first, with qos+=%s\n"+
				" Error with request: This request would make it so some associations would not have access to their default qos.",
				strings.Join(strings.Fields(b.line(a)), " "), c.Default, c.Default))
		}
	}
	return nil
}

// refused is an error behind what was said so far.
func (b *bookChange) refused(kind api.ErrorKind, text string) error {
	return &api.Error{Kind: kind, Text: text, Output: b.text.String()}
}

// denied is the refusal of a caller who may not make the change. What Slurm's sacctmgr
// says before it asks comes first.
func (b *bookChange) denied() error {
	said := b.text.String()
	b.text.Reset()
	switch b.req.Verb + " " + b.req.Entity {
	case "add qos":
		if said == "" {
			if err := b.work(); err != nil {
				return err
			}
			said = b.text.String()
		}
		return &api.Error{Kind: api.ErrDenied, Output: said, Text: " Problem adding QOS: " + slurm.TextDenied}
	case "add user":
		return api.Denied(" error: Problem adding user associations: " + slurm.TextDenied + " (Only admins/operators/coordinators can add accounts)")
	case "add account", "add coordinator":
		return api.Denied(" error: Only admins/operators/coordinators can add " + b.req.Entity + "s")
	case "modify account", "modify user":
		about := " associations"
		if slices.ContainsFunc(b.req.Set, b.ofUser) {
			about = "s"
		}
		b.printf(" Modified %s%s...\n", b.req.Entity, about)
	}
	return b.refused(api.ErrDenied, "sacctmgr: error: Your user doesn't have privilege to perform this action\n Error with request: "+slurm.TextDenied)
}

func (b *bookChange) printf(format string, args ...any) { fmt.Fprintf(&b.text, format, args...) }

func (b *bookChange) work() error {
	if err := b.takeCluster(); err != nil {
		return err
	}
	switch b.req.Verb + " " + b.req.Entity {
	case "add account":
		return b.addAccounts()
	case "add user":
		return b.addUsers()
	case "add qos":
		return b.addQOS()
	case "modify account", "modify user":
		return b.modifyAssocs()
	case "modify cluster":
		return b.modifyCluster()
	case "modify qos":
		return b.modifyQOS()
	case "add coordinator":
		return b.addCoordinators()
	case "delete coordinator":
		return b.deleteCoordinators()
	case "load tree":
		return b.loadBook()
	case "delete account":
		return b.deleteAccounts()
	case "delete user":
		return b.deleteUsers()
	case "delete qos":
		return b.deleteQOS()
	}
	return api.Invalid(fmt.Sprintf(" sacctmgr %s %s is not done by this version", b.req.Verb, b.req.Entity))
}

// takeCluster takes cluster= out of the conditions: there is only one.
func (b *bookChange) takeCluster() error {
	for _, list := range []*[]api.Pair{&b.req.Where, &b.req.Set} {
		var rest []api.Pair
		for _, p := range *list {
			switch {
			case !strings.HasPrefix("clusters", p.Name) || len(p.Name) < 2:
				rest = append(rest, p)
			case p.Value != b.cluster && b.req.Verb+b.req.Entity == "addaccount":
				return api.Invalid(fmt.Sprintf(" error: Cluster '%s' has not been added yet, please contact your admin before adding accounts to it", p.Value))
			case p.Value != b.cluster:
				return api.Invalid(fmt.Sprintf(" This cluster '%s' doesn't exist.", p.Value))
			}
		}
		*list = rest
	}
	return nil
}

// take removes the pairs of a name, given with its least abbreviation, and returns
// the values of all of them; ok is false if there are none.
func take(list *[]api.Pair, name string, least int) (values []string, ok bool) {
	*list = slices.DeleteFunc(slices.Clone(*list), func(p api.Pair) bool {
		single := strings.TrimSuffix(p.Name, "s")
		if len(single) < least || !strings.HasPrefix(name, single) {
			return false
		}
		values = append(values, lower(p.Value)...)
		ok = true
		return true
	})
	return values, ok
}

// lower splits a list of names, which Slurm keeps in lower case.
func lower(list string) []string {
	var out []string
	for n := range strings.SplitSeq(strings.ToLower(list), ",") {
		n = strings.Trim(n, `"' `)
		if n != "" {
			out = append(out, n)
		}
	}
	return out
}

// checkPairs refuses values that no line of output could hold.
func checkPairs(req *api.BookChange) error {
	for _, p := range slices.Concat(req.Where, req.Set) {
		if len(p.Value) > service.MaxText || strings.ContainsAny(p.Value, "\x00\n|") {
			return api.Invalid(fmt.Sprintf(" The value of %s is longer than %d bytes or has a line break or | in it", p.Name, service.MaxText))
		}
	}
	return nil
}

// names are all names that are given.
func (b *bookChange) names(also ...string) []string {
	var out []string
	for _, n := range b.req.Names {
		out = append(out, lower(n)...)
	}
	return append(out, also...)
}

// checkName refuses what could not be a name.
func checkName(what, name string) error {
	if len(name) > service.MaxText || strings.ContainsAny(name, "\x00\n|,= \t") || strings.HasPrefix(name, "+") || strings.HasPrefix(name, "-") {
		return api.Invalid(fmt.Sprintf(" %q is no name for %s", name, what))
	}
	return nil
}

// unknown is the refusal of an option.
func unknown(p api.Pair) error { return api.Invalid(unknownText(p)) }

func unknownText(p api.Pair) string {
	return fmt.Sprintf(" Unknown option: %s%s=%s\n Use keyword 'where' to modify condition", p.Name, p.Op, p.Value)
}

// said is a refusal that sacctmgr prints to its standard output, as Slurm's does what it
// finds wrong with a QOS.
func said(text string) error { return &api.Error{Kind: api.ErrInvalid, Output: text + "\n"} }

// value is the refusal of an option's value.
func value(p api.Pair, err error) error {
	var known *api.Error
	if errors.As(err, &known) {
		return err
	}
	return api.Invalid(fmt.Sprintf(" Bad value for %s: %s: %v", p.Name, p.Value, err))
}

func (b *bookChange) put(c accounting.Change) { b.changes = append(b.changes, c) }

func asked(q *api.BookChange) string {
	w := new(service.Words).Add("sacctmgr", q.Verb, q.Entity).Add(q.Names...)
	if len(q.Where) > 0 {
		w.Add("where").Pairs(q.Where)
	}
	if len(q.Set) > 0 {
		w.Add("set").Pairs(q.Set)
	}
	return w.String()
}
