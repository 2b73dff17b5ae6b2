package sim

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/state"
)

// defaultName is the user and account of jobs for which the trace gives none.
const defaultName = "simulated"

// ensureAssociations sets each task's default account and QOS, and creates the users, accounts and
// QOS that the cluster lacks, with equal shares and no limits. A cluster file defines no accounts,
// so otherwise no job would start under enforcement and fair share would have no effect.
func (s *simulation) ensureAssociations() error {
	snap := s.machine.Current()
	if s.Live == nil && !snap.EnforcesAccounting() && snap.Cluster().Policy.Priority.FairShare == 0 {
		return nil
	}
	b := &registryBuilder{registry: snap.Registry(), added: map[[2]string]bool{}, associations: map[[2]string]*accounting.Association{}}
	setup := *s.Setup // copy, because the caller may reuse its Setup
	setup.Tasks = slices.Clone(setup.Tasks)
	s.Setup = &setup
	for i := range setup.Tasks {
		t := &setup.Tasks[i]
		t.New = slices.Clone(t.New)
		for k := range t.New {
			b.add(&t.New[k])
		}
	}
	if err := s.updateRegistry(b.changes); err != nil {
		return err
	}
	setDefaultTimeLimits(s.machine.Current(), setup.Tasks)
	return nil
}

// updateRegistry applies changes to the accounts, users and QOS.
func (s *simulation) updateRegistry(changes []accounting.Change) error {
	if len(changes) == 0 {
		return nil
	}
	serial := s.machine.Current().Registry().Serial
	return s.applySetup([]state.Command{&state.UpdateRegistry{BaseSerial: serial, Changes: changes}})
}

// setDefaultTimeLimits gives each job without a time limit the longest that its QOS and association
// allow, as a controller does at submission.
func setDefaultTimeLimits(snap *state.Snapshot, tasks []Task) {
	rules := snap.Rules()
	if !rules.Limits {
		return
	}
	for i := range tasks {
		n := &tasks[i].New[0]
		if timing := &n.Request.Timing; timing.Limit == 0 {
			timing.Limit = snap.DefaultTimeLimit(rules, &n.Request, accounting.LimitRequest{Account: n.Account, User: n.Owner.User, QOS: n.QOS})
			timing.ByPolicy = timing.Limit != 0
		}
	}
}

// registryBuilder collects the registry changes that a set of jobs needs.
type registryBuilder struct {
	registry     *accounting.Registry
	changes      []accounting.Change
	added        map[[2]string]bool                    // records already added, by kind and name
	associations map[[2]string]*accounting.Association // new associations, by account and user
}

// add fills in a job's user, account and QOS, and queues any missing records.
func (b *registryBuilder) add(n *state.NewJob) {
	user := cmp.Or(n.Owner.User, defaultName)
	if u := b.registry.User(user); u != nil {
		n.Account = cmp.Or(n.Account, u.DefaultAccount)
	}
	n.Owner.User = user
	n.Account = cmp.Or(n.Account, defaultName)
	known := b.registry.AssocForJob(n.Account, user, n.Request.Partitions[0])
	n.QOS = cmp.Or(n.QOS, b.registry.DefaultQOSFor(known), accounting.DefaultQOS)
	if b.registry.LookupQOS(n.QOS) == nil {
		b.addOnce("qos", n.QOS, accounting.Change{QOS: &accounting.QOS{Name: n.QOS}})
	}
	if known != nil {
		return
	}
	if a := b.association(n.Account, user); !slices.Contains(a.QOS, n.QOS) {
		a.QOS = append(a.QOS, n.QOS)
	}
}

// association returns the new association of a user with an account, creating it if needed.
func (b *registryBuilder) association(account, user string) *accounting.Association {
	key := [2]string{account, user}
	if a := b.associations[key]; a != nil {
		return a
	}
	if b.registry.Account(account) == nil {
		b.addOnce("account", account, accounting.Change{Account: &accounting.Account{Name: account}},
			accounting.Change{Assoc: &accounting.Association{Account: account, Parent: "root", Shares: 1}})
	}
	if b.registry.User(user) == nil {
		b.addOnce("user", user, accounting.Change{User: &accounting.User{Name: user, DefaultAccount: account}})
	}
	a := &accounting.Association{Account: account, User: user, Shares: 1, QOS: []string{accounting.DefaultQOS}}
	b.associations[key] = a
	b.changes = append(b.changes, accounting.Change{Assoc: a})
	return a
}

// addOnce queues the changes that create a record, unless they are already queued.
func (b *registryBuilder) addOnce(kind, name string, changes ...accounting.Change) {
	if key := [2]string{kind, name}; !b.added[key] {
		b.added[key] = true
		b.changes = append(b.changes, changes...)
	}
}
