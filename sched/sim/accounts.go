package sim

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/state"
)

// unnamed is the user, and the account, of jobs for which a trace names none.
const unnamed = "simulated"

// enrol gives the tasks the default account and QOS of their users, and makes those that the cluster lacks:
// with equal shares and without limits. A cluster file has no accounts, so none of the jobs would start
// where they are enforced, and fair share would weigh nothing.
func (p *play) enrol() error {
	snap := p.machine.Present()
	if policy := &snap.Cluster().Policy; p.Live == nil && len(policy.Enforce) == 0 && policy.Priority.FairShare == 0 {
		return nil
	}
	e := &enrolment{registry: snap.Registry(), made: map[[2]string]bool{}, members: map[[2]string]*accounting.Association{}}
	own := *p.Setup // the caller's may serve other runs
	own.Tasks, p.Setup = slices.Clone(own.Tasks), &own
	for i := range own.Tasks {
		t := &own.Tasks[i]
		t.New = slices.Clone(t.New)
		for k := range t.New {
			e.add(&t.New[k])
		}
	}
	if len(e.changes) == 0 {
		return nil
	}
	return p.accepted([]state.Command{&state.Accounting{Seen: e.registry.Serial, Changes: e.changes}})
}

// enrolment gathers what a book lacks for some jobs.
type enrolment struct {
	registry *accounting.Registry
	changes  []accounting.Change
	made     map[[2]string]bool                    // by kind of record and name
	members  map[[2]string]*accounting.Association // new ones, by account and user
}

// add settles user, account and QOS of a job.
func (e *enrolment) add(n *state.NewJob) {
	user := cmp.Or(n.Owner.User, unnamed)
	if u := e.registry.User(user); u != nil {
		n.Account = cmp.Or(n.Account, u.Default)
	}
	n.Owner.User = user
	n.Account = cmp.Or(n.Account, unnamed)
	known := e.registry.Of(n.Account, user, n.Request.Partitions[0])
	n.QOS = cmp.Or(n.QOS, e.registry.DefaultOf(known), accounting.DefaultQOS)
	if e.registry.QOSNamed(n.QOS) == nil {
		e.once("qos", n.QOS, accounting.Change{QOS: &accounting.QOS{Name: n.QOS}})
	}
	if known != nil {
		return
	}
	if a := e.member(n.Account, user); !slices.Contains(a.QOS, n.QOS) {
		a.QOS = append(a.QOS, n.QOS)
	}
}

// member is the new association of a user in an account.
func (e *enrolment) member(account, user string) *accounting.Association {
	key := [2]string{account, user}
	if a := e.members[key]; a != nil {
		return a
	}
	if e.registry.Account(account) == nil {
		e.once("account", account, accounting.Change{Account: &accounting.Account{Name: account}},
			accounting.Change{Assoc: &accounting.Association{Account: account, Parent: "root", Shares: 1}})
	}
	if e.registry.User(user) == nil {
		e.once("user", user, accounting.Change{User: &accounting.User{Name: user, Default: account}})
	}
	a := &accounting.Association{Account: account, User: user, Shares: 1, QOS: []string{accounting.DefaultQOS}}
	e.members[key] = a
	e.changes = append(e.changes, accounting.Change{Assoc: a})
	return a
}

// once notes the changes that make a record, unless that was done before.
func (e *enrolment) once(kind, name string, changes ...accounting.Change) {
	if key := [2]string{kind, name}; !e.made[key] {
		e.made[key] = true
		e.changes = append(e.changes, changes...)
	}
}
