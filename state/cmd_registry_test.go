package state

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/internal/taskset"
	"muster/job"
)

// newAccountingHarness returns a harness that enforces associations, limits and QOS. It has the
// user "user" in the account "acct", with the limits l and access to q under the name "q".
func newAccountingHarness(t tester, q accounting.QOS, l accounting.Limits) *harness {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Policy.Enforce = []string{"associations", "limits", "qos"}
	h.must(&Configure{Cluster: c})
	q.Name = "q"
	h.must(h.registryUpdate(
		accounting.Change{QOS: &q}, accounting.Change{Account: &accounting.Account{Name: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "root", Shares: 1}},
		accounting.Change{User: &accounting.User{Name: "user", DefaultAccount: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", User: "user", QOS: []string{"+q"}, Limits: l}},
	))
	return h
}

func (h *harness) registryUpdate(list ...accounting.Change) *UpdateRegistry {
	return &UpdateRegistry{BaseSerial: h.m.Snapshot().Registry().Serial, Changes: list}
}

func withQOS(n *NewJob) { n.QOS = "q" }

// Two starts of one plan are each within the limit, but applying both would exceed it.
func TestStart_BurstCannotExceedLimit(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{PerUser: accounting.MemberLimits{Jobs: accounting.AtMost(1)}}, accounting.Limits{})
	a := h.submit(withQOS)
	b := h.submit(withQOS)
	res := h.apply(NewEnvelope(h.startCmd(a, job.NoTask, 0, "n1"), h.actor, RequestID{}), NewEnvelope(h.startCmd(b, job.NoTask, 0, "n2"), h.actor, RequestID{}))
	if res[0].Code != OK || res[1].Code != NoLongerFits || !strings.Contains(res[1].Text, "QOSMaxJobsPerUserLimit") {
		t.Fatalf("got %+v", res)
	}
	h.exit(a, 0)
	h.start(b, "n2")
}

// The limit on remaining run minutes holds across a burst of starts. A job's remaining minutes
// shrink as it runs, stay constant while it is suspended, and are freed when it ends.
func TestStart_EnforcesRunMinutes(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{PerUser: accounting.MemberLimits{TRESRunMins: accounting.TRESList{{Name: "cpu", Count: 30}}}}, accounting.Limits{})
	limit := job.Minutes(20)
	twenty := func(n *NewJob) {
		n.QOS = "q"
		n.Request.Timing.Limit = limit
	}
	begin := func(id job.ID, node string) *Start {
		c := h.startCmd(id, job.NoTask, 0, node)
		c.Limit = limit
		return c
	}
	a := h.submit(twenty)
	b := h.submit(twenty)
	c := h.submit(twenty)
	res := h.apply(NewEnvelope(begin(a, "n1"), h.actor, RequestID{}), NewEnvelope(begin(b, "n2"), h.actor, RequestID{}))
	if res[0].Code != OK || res[1].Code != NoLongerFits || !strings.Contains(res[1].Text, "MaxCpuRunMinsPerUser") {
		t.Fatalf("got %+v", res)
	}
	h.now += 8 * 60_000
	h.mustFail(NoLongerFits, begin(b, "n2"))
	h.must(&Suspend{Targets: []Target{{Job: a}}})
	h.now += 60 * 60_000
	h.mustFail(NoLongerFits, begin(b, "n2"))
	h.must(&Suspend{Targets: []Target{{Job: a}}, Resume: true})
	h.now += 2 * 60_000
	h.must(begin(b, "n2"))
	h.mustFail(NoLongerFits, begin(c, "n3"))
	h.exit(b, 0)
	h.must(begin(c, "n3"))
}

// Jobs count against their partition's QOS, including after that QOS is changed.
func TestInUse_CountsPartitionQOS(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	h.must(h.registryUpdate(accounting.Change{QOS: &accounting.QOS{Name: "p", PerUser: accounting.MemberLimits{Jobs: accounting.AtMost(1)}, Limits: accounting.Limits{GrpSubmit: accounting.AtMost(3)}}}))
	set := func(qos string) {
		p := *h.m.Snapshot().Partition("main")
		p.QOS = qos
		h.must(&SetPartition{Value: p})
	}
	a := h.submit(withQOS)
	b := h.submit(withQOS)
	h.start(a, "n1")
	set("p")
	h.mustFail(NoLongerFits, h.startCmd(b, job.NoTask, 0, "n2"))
	h.submit(withQOS)
	n := newJob()
	n.QOS = "q"
	h.mustFail(OverLimit, &Submit{Jobs: []NewJob{n}})
	again := New()
	if err := again.Restore(bytes.NewReader(encodeSnapshot(t, h.m.Snapshot()))); err != nil {
		t.Fatal(err)
	}
	key := accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "p", User: "user"}
	if got, want := again.Snapshot().InUse(key), h.m.Snapshot().InUse(key); !reflect.DeepEqual(got, want) || want.Jobs != 1 || want.Submitted != 3 {
		t.Errorf("restored %+v, want %+v", got, want)
	}
	h.exit(a, 0)
	h.must(h.startCmd(b, job.NoTask, 0, "n2"))
	set("")
	if got := h.m.Snapshot().InUse(key); !got.IsEmpty() {
		t.Errorf("partition no longer has the QOS, but its in-use count is %+v", got)
	}
}

func TestSubmit_LimitCountsArrayTasks(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{MaxSubmit: accounting.AtMost(3)})
	h.submit(withQOS)
	arr := newJob()
	arr.QOS = "q"
	arr.Tasks = taskset.Range(0, 3)
	h.mustFail(OverLimit, &Submit{Jobs: []NewJob{arr}})
	arr.Tasks = taskset.Range(0, 2)
	id := h.must(&Submit{Jobs: []NewJob{arr}}).Jobs[0]
	h.mustFail(OverLimit, &Submit{Jobs: []NewJob{newJob()}})
	h.must(h.startCmd(id, 0, 0, "n1"))
	h.mustFail(OverLimit, &Submit{Jobs: []NewJob{newJob()}})
	h.cancel(Target{Job: id, Tasks: taskset.Of(1)})
	h.must(&Submit{Jobs: []NewJob{newJob()}})
}

// A crontab that exceeds a submit limit changes nothing. The jobs that it replaces do not count.
func TestSetCrontab_OverLimitKeepsOldCrontab(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{MaxSubmit: accounting.AtMost(2)})
	old := h.setCrontab("a\nb\n", cronEntry(0, 0), cronEntry(1, 1))
	h.mustFail(OverLimit, &SetCrontab{Table: Crontab{UID: 1000, Text: "c\nd\ne\n"}, Jobs: []NewJob{cronEntry(0, 0), cronEntry(1, 1), cronEntry(2, 2)}})
	h.wantCrontab("a\nb\n")
	h.wantState(old[0], job.Pending, job.ReasonBeginTime)
	h.mustFail(OverLimit, &Submit{Jobs: []NewJob{newJob()}})
	h.setCrontab("c\nd\n", cronEntry(0, 0), cronEntry(1, 1))
}

// A restore rebuilds the same in-use counts that were maintained incrementally, and preserves the
// registry and the hash.
func TestRegistry_SurvivesRestore(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{Priority: 7}, accounting.Limits{})
	a := h.submit(withQOS)
	h.start(a, "n1", "n2")
	arr := h.submit(func(n *NewJob) {
		n.QOS = "q"
		n.Tasks = taskset.Range(0, 9)
	})
	h.must(h.startCmd(arr, 3, 1, "n1"))
	done := h.submit(withQOS)
	h.start(done, "n3")
	h.exit(done, 0)
	r := h.m.Snapshot()
	again := New()
	if err := again.Restore(bytes.NewReader(encodeSnapshot(t, r))); err != nil {
		t.Fatal(err)
	}
	if got := again.Snapshot(); got.Hash() != r.Hash() || !reflect.DeepEqual(got.Registry(), r.Registry()) {
		t.Errorf("got hash %x, registry %+v; want %x, %+v", got.Hash(), got.Registry(), r.Hash(), r.Registry())
	}
	if btreeOf(r.inUse).Len() != btreeOf(again.Snapshot().inUse).Len() {
		t.Errorf("got %d in-use rows, want %d", btreeOf(again.Snapshot().inUse).Len(), btreeOf(r.inUse).Len())
	}
	btreeOf(r.inUse).Scan(func(h *inUseRow) bool {
		if got := again.Snapshot().InUse(h.key); !reflect.DeepEqual(got, h.use) {
			t.Errorf("%+v: restored %+v, want %+v", h.key, got, h.use)
		}
		return true
	})
	if u := r.InUse(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "q", User: "user"}); u.Jobs != 2 || u.Submitted != 10 || u.CPUs != 3 || u.Nodes != 3 {
		t.Errorf("got %+v", u)
	}
}

func TestUpdateRegistry(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	before := h.m.Snapshot().Hash()
	stale := &UpdateRegistry{BaseSerial: h.m.Snapshot().Registry().Serial - 1, Changes: []accounting.Change{{QOS: &accounting.QOS{Name: "x"}}}}
	h.mustFail(Conflict, stale)
	h.mustFail(Invalid, h.registryUpdate(accounting.Change{Assoc: &accounting.Association{Account: "nope", User: "user"}}))
	if h.m.Snapshot().Hash() != before {
		t.Error("rejected change altered the hash")
	}
	h.must(h.registryUpdate(accounting.Change{QOS: &accounting.QOS{Name: "x"}}))
	if h.m.Snapshot().Hash() == before {
		t.Error("applied change did not alter the hash")
	}
	id := h.submit(withQOS)
	all := []accounting.Change{{Delete: true, Assoc: h.m.Snapshot().Registry().Assoc("acct", "user", "")}, {Delete: true, User: h.m.Snapshot().Registry().User("user")}}
	h.mustFail(InUse, h.registryUpdate(all...))
	h.cancel(Target{Job: id})
	h.must(h.registryUpdate(all...))
	if h.m.Snapshot().Registry().User("user") != nil {
		t.Error("deleted user still exists")
	}
}

func TestReprioritize_SkipsFixedPriority(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	p := uint32(500)
	h.must(&Update{Target: Target{Job: id}, Priority: &p, ByOperator: true})
	if res := h.do(&Reprioritize{List: []JobPriority{{Job: id, Priority: 9}}}); len(res.Skipped) != 1 || h.job(id).Priority != 500 {
		t.Errorf("priority %d, %+v", h.job(id).Priority, res)
	}
}

// A renamed user keeps their usage. A user with unfinished jobs cannot be renamed.
func TestUpdateRegistry_RenameKeepsUsage(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	id := h.submit(withQOS)
	h.start(id, "n1")
	rename := func(from, to string) *UpdateRegistry {
		b := h.m.Snapshot().Registry()
		old := b.Assoc("acct", from, "")
		next := *old
		user := *b.User(from)
		next.User = to
		user.Name = to
		return h.registryUpdate(accounting.Change{Delete: true, User: b.User(from)}, accounting.Change{User: &user},
			accounting.Change{Delete: true, Assoc: old}, accounting.Change{Assoc: &next, RenamedFrom: from})
	}
	if res := h.apply(NewEnvelope(rename("user", "other"), h.actor, RequestID{})); res[0].Code != InUse {
		t.Fatalf("renamed a user with a running job: %+v", res[0])
	}
	h.now += 100_000
	h.exit(id, 0)
	used := h.m.Snapshot().Usage("acct", "user", "", "")
	if used.IsZero() {
		t.Fatal("the job was not charged")
	}
	h.must(rename("user", "other"))
	now := h.m.Snapshot().Usage("acct", "other", "", "").Clone()
	now.User = "user"
	if !reflect.DeepEqual(now, used.Clone()) {
		t.Errorf("usage after the rename = %+v, want %+v", now, used)
	}
	if left := h.m.Snapshot().Usage("acct", "user", "", ""); !left.IsZero() {
		t.Errorf("old user name still has usage %+v", left)
	}
}
