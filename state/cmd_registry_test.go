package state

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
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
	renamed := []accounting.Change{{User: &accounting.User{Name: "new"}}, {Assoc: &accounting.Association{Account: "acct", User: "new"}, RenamedFrom: "user"}}
	h.mustFail(InUse, h.registryUpdate(append(renamed, all...)...))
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

// limitedStart returns a command that starts a new job of QOS q on two nodes for 10 minutes.
func (h *harness) limitedStart(core int) *Start {
	c := h.startCmd(h.submit(withQOS), job.NoTask, core, "n1", "n2")
	c.Alloc.Billing = 6
	c.Alloc.Licenses = []job.License{{Name: "lic", Count: 1}}
	for i := range c.Alloc.Nodes {
		c.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "scratch", Count: 2}}
	}
	return c
}

// mustRefuse fails the test unless c is refused for the given reason.
func (h *harness) mustRefuse(reason job.Reason, c Command) {
	h.t.Helper()
	if res := h.do(c); res.Code == OK || !strings.Contains(res.Text, reason.String()+":") {
		h.t.Errorf("%T: code %d %q, want %s", c, res.Code, res.Text, reason)
	}
}

func tresOf(name string, count uint64) accounting.TRESList {
	return accounting.TRESList{{Name: name, Count: count}}
}

func TestStart_EnforcesJobLimitsOfEachTRES(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		count                uint64
		size, minutes, least job.Reason
	}{
		{"cpu", 2, job.ReasonAssocMaxCpuPerJobLimit, job.ReasonAssocMaxCpuMinutesPerJobLimit, job.ReasonQOSMinCpuNotSatisfied},
		{"mem", 200, job.ReasonAssocMaxMemPerJob, job.ReasonAssocMaxMemMinutesPerJob, job.ReasonQOSMinMemory},
		{"node", 2, job.ReasonAssocMaxNodePerJobLimit, job.ReasonAssocMaxNodeMinutesPerJob, job.ReasonQOSMinNode},
		{"billing", 6, job.ReasonAssocMaxBillingPerJob, job.ReasonAssocMaxBillingMinutesPerJob, job.ReasonQOSMinBilling},
		{"license/lic", 1, job.ReasonAssocMaxLicensePerJob, job.ReasonAssocMaxLicenseMinutesPerJob, job.ReasonQOSMinLicense},
		{"gres/scratch", 4, job.ReasonAssocMaxGRESPerJob, job.ReasonAssocMaxGRESMinutesPerJob, job.ReasonQOSMinGRES},
	} {
		h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{MaxTRES: tresOf(tt.name, tt.count-1)})
		h.mustRefuse(tt.size, h.limitedStart(0))
		h = newAccountingHarness(t, accounting.QOS{}, accounting.Limits{MaxTRESMins: tresOf(tt.name, 10*tt.count-1)})
		h.mustRefuse(tt.minutes, h.limitedStart(0))
		h = newAccountingHarness(t, accounting.QOS{MinTRES: tresOf(tt.name, tt.count+1)}, accounting.Limits{})
		h.mustRefuse(tt.least, h.limitedStart(0))
		exact := tresOf(tt.name, tt.count)
		h = newAccountingHarness(t, accounting.QOS{MinTRES: exact}, accounting.Limits{MaxTRES: exact, MaxTRESMins: tresOf(tt.name, 10*tt.count)})
		h.must(h.limitedStart(0))
	}
}

func TestStart_EnforcesLimitsOnASecondJob(t *testing.T) {
	type (
		qos    = accounting.QOS
		limits = accounting.Limits
		member = accounting.MemberLimits
	)
	one := accounting.AtMost(1)
	for _, tt := range []struct {
		qos     qos
		account limits
		want    job.Reason
	}{
		{qos{}, limits{GrpJobs: one}, job.ReasonAssocGrpJobsLimit},
		{qos{}, limits{MaxJobs: one}, job.ReasonAssocMaxJobsLimit},
		{qos{}, limits{GrpWall: accounting.AtMost(10)}, job.ReasonAssocGrpWallLimit},
		{qos{}, limits{GrpTRESMins: tresOf("billing", 110)}, job.ReasonAssocGrpBillingMinutes},
		{qos{}, limits{GrpTRESMins: tresOf("billing", 121).With("gres/gpu", 0)}, job.ReasonNone},
		{qos{}, limits{GrpTRESRunMins: tresOf("cpu", 30)}, job.ReasonAssocGrpCPURunMinutesLimit},
		{qos{}, limits{MaxTRESPerNode: tresOf("mem", 100)}, job.ReasonAssocMaxMemPerNode},
		{qos{PerAccount: member{Jobs: one}}, limits{}, job.ReasonMaxJobsPerAccount},
		{qos{PerUser: member{TRES: tresOf("cpu", 3)}}, limits{}, job.ReasonQOSMaxCpuPerUserLimit},
		{qos{Limits: limits{GrpWall: accounting.AtMost(10)}}, limits{}, job.ReasonQOSGrpWallLimit},
		{qos{Limits: limits{GrpTRES: tresOf("cpu", 4)}}, limits{GrpTRES: tresOf("cpu", 1)}, job.ReasonNone},
		{qos{LimitFactor: accounting.AtMost(2500)}, limits{GrpTRES: tresOf("cpu", 1), MaxTRES: tresOf("cpu", 1)}, job.ReasonAssocGrpCpuLimit},
		{qos{UsageFactor: accounting.AtMost(0)}, limits{GrpTRESMins: tresOf("cpu", 20), GrpTRESRunMins: tresOf("cpu", 20)}, job.ReasonNone},
		{qos{UsageFactor: accounting.AtMost(500), Flags: accounting.UsageFactorSafe}, limits{GrpTRESMins: tresOf("cpu", 10)}, job.ReasonAssocGrpCPUMinutesLimit},
	} {
		h := newAccountingHarness(t, tt.qos, limits{})
		h.reconfigure(func(c *settings.Cluster) { c.Policy.Enforce = []string{"safe", "qos"} })
		h.must(h.registryUpdate(accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "root", Limits: tt.account}}))
		h.must(h.limitedStart(0))
		h.wait(120_000)
		h.must(&DecayUsage{})
		second := h.limitedStart(1)
		second.Alloc.Nodes[0].MemoryMB += 2
		second.Alloc.MemoryMB += 2
		if tt.want == job.ReasonNone {
			h.must(second)
		} else {
			h.mustRefuse(tt.want, second)
		}
	}
}

func TestSubmit_CountsComponentsAgainstQOSLimits(t *testing.T) {
	two := accounting.MemberLimits{Submit: accounting.AtMost(2)}
	for reason, q := range map[job.Reason]accounting.QOS{
		job.ReasonMaxSubmitJobsPerAccount:     {PerAccount: two},
		job.ReasonQOSMaxSubmitJobPerUserLimit: {PerUser: two},
	} {
		h := newAccountingHarness(t, q, accounting.Limits{})
		n := newJob()
		withQOS(&n)
		h.mustRefuse(reason, &Submit{Jobs: []NewJob{n, n, n}})
		h.must(&Submit{Jobs: []NewJob{n, n}})
	}
}

func TestStart_UsesTheAssociationOfThePartition(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	assoc := &accounting.Association{Account: "acct", User: "user", Partition: "main", Limits: accounting.Limits{GrpJobs: accounting.AtMost(1)}}
	h.must(h.registryUpdate(accounting.Change{Assoc: assoc}))
	h.mustRefuse(job.ReasonInvalidQOS, h.limitedStart(0))
	assoc.QOS = []string{"q"}
	h.must(h.registryUpdate(accounting.Change{Assoc: assoc}))
	h.must(h.limitedStart(0))
	h.mustRefuse(job.ReasonAssocGrpJobsLimit, h.limitedStart(1))
}

func TestUpdateRegistry_RejectsInconsistentAssociations(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	h.must(h.registryUpdate(accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "root", GuaranteedTRES: tresOf("cpu", 2)}}))
	for _, assoc := range []*accounting.Association{
		nil,
		{Account: "acct", User: "unknown"},
		{Account: "root", Parent: "acct"},
		{Account: "acct", Parent: "unknown"},
		{Account: "acct", User: "user", GuaranteedTRES: tresOf("cpu", 1)},
		{Account: "root", GuaranteedTRES: tresOf("cpu", 1)},
		{Account: "acct", Parent: "root", GuaranteedTRES: tresOf("gres/gpu", 1).With("gres/gpu:a100", 2)},
	} {
		h.mustFail(Invalid, h.registryUpdate(accounting.Change{Assoc: assoc}))
	}
}

func TestRemoteLicenses_LimitStartsAndUpdates(t *testing.T) {
	for usable, resource := range map[uint32]accounting.Resource{
		10: {Count: 50, Allowed: accounting.AtMost(20)},
		17: {Count: 50, Allowed: accounting.AtMost(20), Absolute: true, Deficit: 3},
		3:  {Count: 50}, // not given to this cluster, so the configured total applies
	} {
		h := newHarness(t)
		h.reconfigure(func(c *settings.Cluster) { c.Licenses[0].Name = "cad@db" })
		resource.Name = "cad"
		resource.Server = "db"
		h.doAudited("add", h.registryUpdate(accounting.Change{Resource: &resource}))
		wantEqual(t, "audited object", h.lastAudit().Parts[0].Objects, "cad@db")
		licenses := func(n uint32) []job.License { return []job.License{{Name: "cad@db", Count: n}} }
		start := h.startCmd(h.submit(nil), job.NoTask, 0, "n1")
		start.Alloc.Licenses = licenses(usable + 1)
		h.mustFail(NoLongerFits, start)
		start.Alloc.Licenses = licenses(2)
		h.must(start)
		update := func(n uint32, byOperator bool) *Update {
			return &Update{Target: Target{Job: start.Job}, SetLicenses: true, Licenses: licenses(n), ByOperator: byOperator}
		}
		h.mustSkip(Denied, update(usable, false))
		h.mustSkip(Invalid, update(0, true))
		h.mustSkip(NoLongerFits, update(usable+1, true))
		h.must(update(usable, true))
		wantEqual(t, "licenses", h.job(start.Job).Alloc.Licenses, licenses(usable))
	}
}
