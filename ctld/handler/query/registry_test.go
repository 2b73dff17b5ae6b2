package query

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// newSharesCore returns a controller with alice (3 shares) and bob (1 share) in account phys, and
// an empty account bio.
func newSharesCore(t *testing.T) *fakeCore {
	c := newCore(t)
	own := func(name string, shares uint32) []accounting.Change {
		return []accounting.Change{{Account: &accounting.Account{Name: name}}, {Assoc: &accounting.Association{Account: name, Parent: "root", Shares: shares}}}
	}
	list := append(own("phys", 2), own("bio", 1)...)
	for name, shares := range map[string]uint32{"alice": 3, "bob": 1} {
		list = append(list, accounting.Change{User: &accounting.User{Name: name, DefaultAccount: "phys"}},
			accounting.Change{Assoc: &accounting.Association{Account: "phys", User: name, Shares: shares, Limits: accounting.Limits{
				GrpTRES: accounting.TRESList{}.With("mem", 2048).With("gres/gpu", 2).With("cpu", 4), MaxWall: accounting.AtMost(1440)}}})
	}
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: list})
	return c
}

// list returns the accounting records as user sees them.
func (c *fakeCore) list(t *testing.T, user string, q api.AccountingListQuery) *api.AccountingList {
	t.Helper()
	var out api.AccountingList
	r := &service.Request{Call: api.Call{Body: wire.Encode(nil, &q)}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1001, User: user}}
	r.Send = func(b []byte) error { return wire.Decode(b, &out) }
	if err := serve(t.Context(), c, api.MethodAccountingList, r); err != nil {
		t.Fatal(err)
	}
	return &out
}

// describe formats records, separated by spaces.
func describe[R any](records []R, format func(*R) string) string {
	words := make([]string, len(records))
	for i := range records {
		words[i] = format(&records[i])
	}
	return strings.Join(words, " ")
}

// visibleNames returns the accounts and users of the records of one kind that user sees.
func (c *fakeCore) visibleNames(t *testing.T, user string, kind api.ListKinds) string {
	t.Helper()
	l := c.list(t, user, api.AccountingListQuery{Kinds: kind})
	return describe(l.Accounts, func(a *api.AccountRecord) string { return a.Name }) +
		describe(l.Users, func(u *api.UserRecord) string { return u.Name }) +
		describe(l.Associations, func(a *api.AssociationRecord) string { return a.Account + "|" + a.User }) +
		describe(l.Shares, func(s *api.ShareRecord) string { return s.Account + "|" + s.User }) +
		describe(l.QOS, func(q *api.QOSRecord) string { return q.Name }) +
		describe(l.Manager.Users, func(u *accounting.User) string { return u.Name + ":" }) +
		describe(l.Manager.Associations, func(a *api.AssociationUse) string { return a.Association.Account + "|" + a.Association.User }) +
		describe(l.Manager.QOS, func(q *api.QOSUse) string { return q.QOS.Name }) +
		strings.Join(l.EmptyAccounts, " ")
}

func TestShares(t *testing.T) {
	shares := newSharesCore(t).list(t, "alice", api.AccountingListQuery{Kinds: api.ListShares}).Shares
	got := describe(shares, func(s *api.ShareRecord) string {
		return fmt.Sprintf("%s|%s|%d|%g", s.Account, s.User, s.Shares, s.NormShares.Float())
	})
	if want := "root||1|0 root|root|1|0.25 bio||1|0.25 phys||2|0.5 phys|alice|3|0.75 phys|bob|1|0.25"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A deleted record keeps all its values exactly, however long their text is.
func TestListDeleted_KeepsValues(t *testing.T) {
	c := newCore(t)
	qos := accounting.QOS{Name: "old", Description: strings.Repeat("long ", 100), GraceTime: 30, Limits: accounting.Limits{MaxWall: accounting.AtMost(90)}}
	huge := accounting.QOS{Name: "huge", Description: strings.Repeat("x", 100<<10)}
	for _, isDeletion := range []bool{false, true} {
		update := &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{{QOS: &qos, Delete: isDeletion}, {QOS: &huge, Delete: isDeletion}}}
		envelope := state.NewEnvelope(update, state.Actor{User: "root"}, state.RequestID{})
		envelope.AuditText = "sacctmgr"
		c.index++
		if _, err := c.m.Apply(c.index, &state.Entry{Now: c.now, Commands: []state.Envelope{envelope}}); err != nil {
			t.Fatal(err)
		}
	}
	got := c.list(t, "root", api.AccountingListQuery{Kinds: api.ListQOS, Deleted: true}).QOS
	want := []api.QOSRecord{{QOS: accounting.QOS{Name: "huge"}, Deleted: true}, {QOS: *c.m.Snapshot().Registry().QOS[0]}, {QOS: qos, Deleted: true}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestListManager_HasADeletedAccountWhileItHasJobs(t *testing.T) {
	c := newSharesCore(t)
	c.mustApply(t, &state.RaiseVersion{To: version.Newest})
	c.start(t, c.submit(t, func(j *state.NewJob) { j.Account, j.Owner.User = "phys", "alice" }), job.NoTask, "n1")
	r := c.m.Snapshot().Registry()
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: r.Serial, Changes: []accounting.Change{
		{Delete: true, Assoc: r.Assoc("phys", "alice", "")}, {Delete: true, User: r.User("alice")},
		{Delete: true, Assoc: r.Assoc("phys", "bob", "")}, {Delete: true, User: r.User("bob")},
		{Delete: true, Assoc: r.Assoc("phys", "", "")}, {Delete: true, Account: r.Account("phys")},
	}})
	got := describe(c.list(t, "root", api.AccountingListQuery{Kinds: api.ListManager | api.ListShares}).Manager.Associations, func(a *api.AssociationUse) string {
		return fmt.Sprintf("%s=%d", a.Association.Lineage, a.Use.Jobs)
	})
	if want := "/=1 /0-root/=0 /bio/=0 /phys/=1 /phys/0-alice/=1"; got != want {
		t.Errorf("got the running jobs %q, want %q", got, want)
	}
}

func TestPrivateAccounts(t *testing.T) {
	c := newSharesCore(t)
	cluster := *c.m.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"accounts", "users", "usage"}
	c.mustApply(t, &state.Configure{Cluster: cluster})
	for kind, want := range map[api.ListKinds]string{
		api.ListAccounts: "phys", api.ListUsers: "alice", api.ListAssociations: "phys| phys|alice", api.ListShares: "phys| phys|alice",
		api.ListQOS: "normal", api.ListManager: "alice:phys| phys|alicenormal", api.ListEmptyAccounts: "",
	} {
		if got := c.visibleNames(t, "alice", kind); got != want {
			t.Errorf("kind %#x: alice sees %q, want %q", kind, got, want)
		}
	}
	if got := c.visibleNames(t, "root", api.ListUsers); got != "alice bob root" {
		t.Errorf("an administrator sees %q", got)
	}
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{{Account: &accounting.Account{Name: "phys", Coordinators: []string{"bob"}}}}})
	for kind, want := range map[api.ListKinds]string{api.ListUsers: "bob", api.ListAssociations: "phys| phys|alice phys|bob", api.ListShares: "phys| phys|alice phys|bob"} {
		if got := c.visibleNames(t, "bob", kind); got != want {
			t.Errorf("kind %#x: the coordinator sees %q, want %q", kind, got, want)
		}
	}
}

// As in Slurm, every user sees the limits of every QOS. Unlike in Slurm, others' usage stays private.
func TestAssocManager_ShowsQOSWithoutPrivateUsage(t *testing.T) {
	for _, category := range []string{"usage", "users"} {
		c := newSharesCore(t)
		c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{
			{User: &accounting.User{Name: "carol", DefaultAccount: "bio"}}, {Assoc: &accounting.Association{Account: "bio", User: "carol", Shares: 1}},
		}})
		cluster := *c.m.Snapshot().Cluster()
		cluster.Policy.Permissions.PrivateData = []string{category}
		c.mustApply(t, &state.Configure{Cluster: cluster})
		for user, account := range map[string]string{"alice": "phys", "bob": "phys", "carol": "bio"} {
			c.submit(t, func(n *state.NewJob) {
				n.Owner.User = user
				n.Account = account
			})
		}
		submitted := func(u *api.GroupUse) string { return fmt.Sprintf("%s=%d", u.Name, u.Submitted) }
		for user, want := range map[string]string{
			"alice": "normal=0; phys=2; alice=1",
			"carol": "normal=0; bio=1; carol=1",
			"root":  "normal=3; bio=1 phys=2; alice=1 bob=1 carol=1",
		} {
			got := describe(c.list(t, user, api.AccountingListQuery{Kinds: api.ListManager}).Manager.QOS, func(q *api.QOSUse) string {
				return fmt.Sprintf("%s=%d; %s; %s", q.QOS.Name, q.Use.Submitted, describe(q.Accounts, submitted), describe(q.Users, submitted))
			})
			if got != want {
				t.Errorf("private %s: %s sees %q, want %q", category, user, got, want)
			}
		}
	}
}

// An account without users of its own is reported as a problem, even if it has sub-accounts. The
// root account has user root.
func TestProblems(t *testing.T) {
	c := newSharesCore(t)
	if got, want := c.visibleNames(t, "root", api.ListEmptyAccounts), "bio"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
