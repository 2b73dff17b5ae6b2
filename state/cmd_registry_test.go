package state

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
)

// newAccountingHarness returns a harness that enforces associations, limits and QOS. It has the
// user "user" in the account "acct", with the limits l and access to q under the name "q".
func accountWorld(t tester, q accounting.QOS, l accounting.Limits) *world {
	w := newWorld(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Policy.Enforce = []string{"associations", "limits", "qos"}
	w.must(&Configure{Cluster: c})
	q.Name = "q"
	w.must(w.change(
		accounting.Change{QOS: &q}, accounting.Change{Account: &accounting.Account{Name: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "root", Shares: 1}},
		accounting.Change{User: &accounting.User{Name: "user", Default: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", User: "user", QOS: []string{"+q"}, Limits: l}},
	))
	return w
}

func (w *world) change(list ...accounting.Change) *Accounting {
	return &Accounting{Seen: w.m.Snapshot().Registry().Serial, Changes: list}
}

func inQ(n *NewJob) { n.QOS = "q" }

// Two starts of one plan are each within the limit, but applying both would exceed it.
func TestBurstOfStartsCannotPassALimit(t *testing.T) {
	w := accountWorld(t, accounting.QOS{PerUser: accounting.Part{Jobs: accounting.AtMost(1)}}, accounting.Limits{})
	a := w.submit(inQ)
	b := w.submit(inQ)
	res := w.apply(NewEnvelope(w.startCmd(a, job.NoTask, 0, "n1"), w.by, RequestID{}), NewEnvelope(w.startCmd(b, job.NoTask, 0, "n2"), w.by, RequestID{}))
	if res[0].Code != OK || res[1].Code != NoLongerFits || !strings.Contains(res[1].Text, "QOSMaxJobsPerUserLimit") {
		t.Fatalf("got %+v", res)
	}
	w.exit(a, 0)
	w.start(b, "n2")
}

// The limit on remaining run minutes holds across a burst of starts. A job's remaining minutes
// shrink as it runs, stay constant while it is suspended, and are freed when it ends.
func TestMinutesOfRunningJobs(t *testing.T) {
	w := accountWorld(t, accounting.QOS{PerUser: accounting.Part{TRESRunMins: accounting.Amounts{{Name: "cpu", Count: 30}}}}, accounting.Limits{})
	limit := job.Minutes(20)
	twenty := func(n *NewJob) {
		n.QOS = "q"
		n.Request.Timing.Limit = limit
	}
	begin := func(id job.ID, node string) *Start {
		c := w.startCmd(id, job.NoTask, 0, node)
		c.Limit = limit
		return c
	}
	a := w.submit(twenty)
	b := w.submit(twenty)
	c := w.submit(twenty)
	res := w.apply(NewEnvelope(begin(a, "n1"), w.by, RequestID{}), NewEnvelope(begin(b, "n2"), w.by, RequestID{}))
	if res[0].Code != OK || res[1].Code != NoLongerFits || !strings.Contains(res[1].Text, "MaxCpuRunMinsPerUser") {
		t.Fatalf("got %+v", res)
	}
	w.now += 8 * 60_000
	w.refuse(NoLongerFits, begin(b, "n2"))
	w.must(&Suspend{Targets: []Target{{Job: a}}})
	w.now += 60 * 60_000
	w.refuse(NoLongerFits, begin(b, "n2"))
	w.must(&Suspend{Targets: []Target{{Job: a}}, Resume: true})
	w.now += 2 * 60_000
	w.must(begin(b, "n2"))
	w.refuse(NoLongerFits, begin(c, "n3"))
	w.exit(b, 0)
	w.must(begin(c, "n3"))
}

// Jobs count against their partition's QOS, including after that QOS is changed.
func TestPartitionQOSIsCounted(t *testing.T) {
	w := accountWorld(t, accounting.QOS{}, accounting.Limits{})
	w.must(w.change(accounting.Change{QOS: &accounting.QOS{Name: "p", PerUser: accounting.Part{Jobs: accounting.AtMost(1)}, Limits: accounting.Limits{GrpSubmit: accounting.AtMost(3)}}}))
	set := func(qos string) {
		p := *w.m.Snapshot().Partition("main")
		p.QOS = qos
		w.must(&Partition{Value: p})
	}
	a := w.submit(inQ)
	b := w.submit(inQ)
	w.start(a, "n1")
	set("p")
	w.refuse(NoLongerFits, w.startCmd(b, job.NoTask, 0, "n2"))
	w.submit(inQ)
	n := newJob()
	n.QOS = "q"
	w.refuse(OverLimit, &Submit{Jobs: []NewJob{n}})
	again := New()
	if err := again.Restore(bytes.NewReader(snapshot(t, w.m.Snapshot()))); err != nil {
		t.Fatal(err)
	}
	h := accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "p", User: "user"}
	if got, want := again.Snapshot().Use(h), w.m.Snapshot().Use(h); !reflect.DeepEqual(got, want) || want.Jobs != 1 || want.Submitted != 3 {
		t.Errorf("restored %+v, want %+v", got, want)
	}
	w.exit(a, 0)
	w.must(w.startCmd(b, job.NoTask, 0, "n2"))
	set("")
	if got := w.m.Snapshot().Use(h); !got.Empty() {
		t.Errorf("partition no longer has the QOS, but its in-use count is %+v", got)
	}
}

func TestSubmitLimitCountsArrayTasks(t *testing.T) {
	w := accountWorld(t, accounting.QOS{}, accounting.Limits{MaxSubmit: accounting.AtMost(3)})
	w.submit(inQ)
	arr := newJob()
	arr.QOS = "q"
	arr.Tasks = bitset.Range(0, 3)
	arr.Range = "0-2"
	w.refuse(OverLimit, &Submit{Jobs: []NewJob{arr}})
	arr.Tasks = bitset.Range(0, 2)
	arr.Range = "0-1"
	id := w.must(&Submit{Jobs: []NewJob{arr}}).Jobs[0]
	w.refuse(OverLimit, &Submit{Jobs: []NewJob{newJob()}})
	w.must(w.startCmd(id, 0, 0, "n1"))
	w.refuse(OverLimit, &Submit{Jobs: []NewJob{newJob()}})
	w.cancel(Target{Job: id, Tasks: bitset.Of(1)})
	w.must(&Submit{Jobs: []NewJob{newJob()}})
}

// A restore rebuilds the same in-use counts that were maintained incrementally, and preserves the
// registry and the hash.
func TestAccountsSurviveASnapshot(t *testing.T) {
	w := accountWorld(t, accounting.QOS{Priority: 7}, accounting.Limits{})
	a := w.submit(inQ)
	w.start(a, "n1", "n2")
	arr := w.submit(func(n *NewJob) {
		n.QOS = "q"
		n.Tasks = bitset.Range(0, 9)
		n.Range = "0-8"
	})
	w.must(w.startCmd(arr, 3, 1, "n1"))
	done := w.submit(inQ)
	w.start(done, "n3")
	w.exit(done, 0)
	r := w.m.Snapshot()
	again := New()
	if err := again.Restore(bytes.NewReader(snapshot(t, r))); err != nil {
		t.Fatal(err)
	}
	if got := again.Snapshot(); got.Hash() != r.Hash() || !reflect.DeepEqual(got.Registry(), r.Registry()) {
		t.Errorf("got hash %x, registry %+v; want %x, %+v", got.Hash(), got.Registry(), r.Hash(), r.Registry())
	}
	if r.held.Len() != again.Snapshot().held.Len() {
		t.Errorf("got %d in-use rows, want %d", again.Snapshot().held.Len(), r.held.Len())
	}
	r.held.Scan(func(h *heldRow) bool {
		if got := again.Snapshot().Use(h.holder); !reflect.DeepEqual(got, h.use) {
			t.Errorf("%+v: restored %+v, want %+v", h.holder, got, h.use)
		}
		return true
	})
	if u := r.Use(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "q", User: "user"}); u.Jobs != 2 || u.Submitted != 10 || u.CPUs != 3 || u.Nodes != 3 {
		t.Errorf("got %+v", u)
	}
}

func TestBookChanges(t *testing.T) {
	w := accountWorld(t, accounting.QOS{}, accounting.Limits{})
	before := w.m.Snapshot().Hash()
	stale := &Accounting{Seen: w.m.Snapshot().Registry().Serial - 1, Changes: []accounting.Change{{QOS: &accounting.QOS{Name: "x"}}}}
	w.refuse(Conflict, stale)
	w.refuse(Invalid, w.change(accounting.Change{Assoc: &accounting.Association{Account: "nope", User: "user"}}))
	if w.m.Snapshot().Hash() != before {
		t.Error("rejected change altered the hash")
	}
	w.must(w.change(accounting.Change{QOS: &accounting.QOS{Name: "x"}}))
	if w.m.Snapshot().Hash() == before {
		t.Error("applied change did not alter the hash")
	}
	id := w.submit(inQ)
	all := []accounting.Change{{Delete: true, Assoc: w.m.Snapshot().Registry().Assoc("acct", "user", "")}, {Delete: true, User: w.m.Snapshot().Registry().User("user")}}
	w.refuse(InUse, w.change(all...))
	w.cancel(Target{Job: id})
	w.must(w.change(all...))
	if w.m.Snapshot().Registry().User("user") != nil {
		t.Error("deleted user still exists")
	}
}

func TestFixedPriorityStays(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	p := uint32(500)
	w.must(&Update{Target: Target{Job: id}, Priority: &p})
	if res := w.do(&Reprioritize{List: []Priority{{Job: id, Priority: 9}}}); len(res.Skipped) != 1 || w.job(id).Priority != 500 {
		t.Errorf("priority %d, %+v", w.job(id).Priority, res)
	}
}

// A renamed user keeps their usage. A user with unfinished jobs cannot be renamed.
func TestUseGoesWithAUsersName(t *testing.T) {
	w := accountWorld(t, accounting.QOS{}, accounting.Limits{})
	id := w.submit(inQ)
	w.start(id, "n1")
	rename := func(from, to string) *Accounting {
		b := w.m.Snapshot().Registry()
		old := b.Assoc("acct", from, "")
		next := *old
		user := *b.User(from)
		next.User = to
		user.Name = to
		return w.change(accounting.Change{Delete: true, User: b.User(from)}, accounting.Change{User: &user},
			accounting.Change{Delete: true, Assoc: old}, accounting.Change{Assoc: &next, Was: from})
	}
	if res := w.apply(NewEnvelope(rename("user", "other"), w.by, RequestID{})); res[0].Code != InUse {
		t.Fatalf("renamed a user with a running job: %+v", res[0])
	}
	w.now += 100_000
	w.exit(id, 0)
	used := w.m.Snapshot().Usage("acct", "user", "", "")
	if used.Empty() {
		t.Fatal("the job was not charged")
	}
	w.must(rename("user", "other"))
	now := w.m.Snapshot().Usage("acct", "other", "", "").Clone()
	now.User = "user"
	if !reflect.DeepEqual(now, used.Clone()) {
		t.Errorf("usage after the rename = %+v, want %+v", now, used)
	}
	if left := w.m.Snapshot().Usage("acct", "user", "", ""); !left.Empty() {
		t.Errorf("old user name still has usage %+v", left)
	}
}
