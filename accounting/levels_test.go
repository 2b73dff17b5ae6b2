package accounting

import (
	"testing"

	"muster/job"
)

// mainPartitionQOS is a PartitionQOSSource in which only partition "main" has a QOS.
type mainPartitionQOS string

// QOSFor implements PartitionQOSSource.
func (q mainPartitionQOS) QOSFor(partition string) string {
	if partition == "main" {
		return string(q)
	}
	return ""
}

// A limit of the partition QOS overrides the same limit of the job's QOS and of associations. With
// OverPartQOS the job's QOS takes precedence.
func TestPartitionQOS_TakesPrecedence(t *testing.T) {
	cpu := func(n uint64) TRESList { return TRESList{{"cpu", n}} }
	for _, c := range []struct {
		name      string
		part, own QOS
		assoc     Limits
		running   UsageKey // counter that already holds two CPUs
		want      job.Reason
	}{
		{name: "nothing set", want: job.ReasonNone},
		{name: "partition QOS limit", part: QOS{Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
		{name: "looser partition QOS overrides", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Limits: Limits{MaxTRES: cpu(1)}}, assoc: Limits{MaxTRES: cpu(1)}, want: job.ReasonNone},
		{name: "OverPartQOS with a looser limit", part: QOS{Limits: Limits{MaxTRES: cpu(1)}}, own: QOS{Flags: OverPartQOS, Limits: Limits{MaxTRES: cpu(9)}}, want: job.ReasonNone},
		{name: "OverPartQOS with a stricter limit", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Flags: OverPartQOS, Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
		{name: "other job QOS limits still apply", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Limits: Limits{MaxWall: AtMost(5)}}, want: job.ReasonQOSMaxWallDurationPerJobLimit},
		{name: "other association limits still apply", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, assoc: Limits{MaxWall: AtMost(5)}, want: job.ReasonAssocMaxWallDurationPerJobLimit},
		{name: "jobs of a user in the partition", part: QOS{PerUser: MemberLimits{Jobs: AtMost(1)}}, running: UsageKey{Kind: HeldByQOSUser, QOS: "p", User: "ann"}, want: job.ReasonQOSMaxJobsPerUserLimit},
		{name: "jobs of another user", part: QOS{PerUser: MemberLimits{Jobs: AtMost(1)}}, running: UsageKey{Kind: HeldByQOSUser, QOS: "p", User: "bea"}, want: job.ReasonNone},
		{name: "usage in the other QOS", part: QOS{Limits: Limits{GrpTRES: cpu(3)}}, running: UsageKey{Kind: HeldByQOS, QOS: "q"}, want: job.ReasonNone},
		{name: "usage in the partition QOS", part: QOS{Limits: Limits{GrpTRES: cpu(3)}}, running: UsageKey{Kind: HeldByQOS, QOS: "p"}, want: job.ReasonQOSGrpCpuLimit},
		{name: "per-account QOS limit overrides association MaxJobs", part: QOS{PerAccount: MemberLimits{Jobs: AtMost(5)}}, assoc: Limits{MaxJobs: AtMost(0)}, want: job.ReasonNone},
		{name: "LimitFactor too small for the association limit", own: QOS{LimitFactor: AtMost(1500)}, assoc: Limits{MaxTRES: cpu(2), GrpTRES: cpu(2)}, running: UsageKey{Kind: HeldByAssoc, Account: "lab", User: "ann"}, want: job.ReasonAssocGrpCpuLimit},
		{name: "LimitFactor large enough", own: QOS{LimitFactor: AtMost(2000)}, assoc: Limits{MaxTRES: cpu(1), GrpTRES: cpu(2)}, running: UsageKey{Kind: HeldByAssoc, Account: "lab", User: "ann"}, want: job.ReasonNone},
		{name: "LimitFactor does not scale QOS limits", own: QOS{LimitFactor: AtMost(2000), Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.part.Name, c.own.Name = "p", "q"
			reg := newTestRegistry(t, Change{QOS: &c.part}, Change{QOS: &c.own},
				Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: c.assoc}})
			r := NewRules(reg, []string{"limits", "qos"})
			r.Partitions = mainPartitionQOS("p")
			req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2)), Wall: 10}
			inUse := fakeInUse{c.running: AllocationInUse(alloc(2))}
			if got := r.CheckStart(inUse, &req); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
		})
	}
}

// In a partition without a QOS only the job's QOS applies.
func TestPartitionQOS_IgnoredInOtherPartitions(t *testing.T) {
	reg := newTestRegistry(t, Change{QOS: &QOS{Name: "p", Limits: Limits{GrpJobs: AtMost(0)}}})
	r := NewRules(reg, []string{"limits", "qos"})
	r.Partitions = mainPartitionQOS("p")
	req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2)), Wall: 10}
	if got := r.CheckStart(fakeInUse{}, &req); got.Reason != job.ReasonQOSGrpJobsLimit {
		t.Errorf("in main: %v", got.Reason)
	}
	req.Partition = "other"
	if r.CheckStart(fakeInUse{}, &req).Refused() {
		t.Error("job refused in a partition without a QOS")
	}
}

// A running 2-CPU job has 30 minutes left and a suspended one has 10. A 2-CPU job of 10 minutes
// tries to start.
func TestCheckStart_RunMinuteLimits(t *testing.T) {
	assoc := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: l}}
	}
	qos := func(q QOS) Change {
		q.Name = "q"
		return Change{QOS: &q}
	}
	list := func(name string, n uint64) TRESList { return TRESList{{name, n}} }
	const now = job.Time(1_000_000_000)
	for _, c := range []struct {
		name   string
		change Change
		wall   job.Minutes
		want   job.Reason
	}{
		{"user association", assoc(Limits{GrpTRESRunMins: list("cpu", 99)}), 10, job.ReasonAssocGrpCPURunMinutesLimit},
		{"just enough", assoc(Limits{GrpTRESRunMins: list("cpu", 100)}), 10, job.ReasonNone},
		{"memory", assoc(Limits{GrpTRESRunMins: list("mem", 4999)}), 10, job.ReasonAssocGrpMemRunMinutes},
		{"enough memory", assoc(Limits{GrpTRESRunMins: list("mem", 5000)}), 10, job.ReasonNone},
		{"ancestor account", Change{Assoc: &Association{Account: "dept", Parent: "root", Limits: Limits{GrpTRESRunMins: list("node", 49)}}}, 10, job.ReasonAssocGrpNodeRunMinutes},
		{"QOS", qos(QOS{Limits: Limits{GrpTRESRunMins: list("gres/gpu", 49)}}), 10, job.ReasonQOSGrpGRESRunMinutes},
		{"QOS per user", qos(QOS{PerUser: MemberLimits{TRESRunMins: list("cpu", 99)}}), 10, job.ReasonMaxCpuRunMinsPerUser},
		{"QOS per account", qos(QOS{PerAccount: MemberLimits{TRESRunMins: list("cpu", 99)}}), 10, job.ReasonMaxCpuRunMinsPerAccount},
		{"QOS per user, enough", qos(QOS{PerUser: MemberLimits{TRESRunMins: list("cpu", 100)}}), 10, job.ReasonNone},
		{"job too long", assoc(Limits{GrpTRESRunMins: list("cpu", 100)}), 11, job.ReasonAssocGrpCPURunMinutesLimit},
		{"without a time limit", assoc(Limits{GrpTRESRunMins: list("cpu", 1<<30)}), job.Unlimited, job.ReasonAssocGrpCPURunMinutesLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := NewRules(newTestRegistry(t, c.change), []string{"limits", "qos"})
			inUse := fakeInUse{}
			running := AllocationInUse(alloc(2)).EndingAt(now + 30*60_000)
			stopped := AllocationInUse(alloc(2)).Suspended(600)
			for h := range UsageKeys("lab", "ann", "main", "q", "") {
				inUse[h] = running.Plus(&stopped)
			}
			req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2)), Wall: c.wall, Now: now}
			if got := r.CheckStart(inUse, &req); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
			req.Now += 30 * 60_000
			if c.wall != job.Unlimited {
				if got := r.CheckStart(inUse, &req); got.Refused() {
					t.Errorf("refused although only the suspended job has time left: %v (%s)", got.Reason, got.Detail)
				}
			}
		})
	}
}

// Removing a job removes exactly its remaining use, regardless of other jobs.
func TestInUse_RemoveDropsRemaining(t *testing.T) {
	a := AllocationInUse(alloc(2)).EndingAt(600_000)
	b := AllocationInUse(alloc(4)).Suspended(30)
	endless := AllocationInUse(alloc(1)).EndingAt(0)
	sum := a.Plus(&b)
	sum = sum.Plus(&endless)
	sum.Remove(&a)
	sum.Remove(&endless)
	if got := sum.RemainingAt("cpu", 500_000); got != NewTRESSeconds(120, 1) {
		t.Errorf("got %d CPU seconds remaining, want 120", got.Seconds())
	}
	sum.Remove(&b)
	if len(sum.Remaining) != 0 {
		t.Errorf("remaining use after removing all jobs: %+v", sum.Remaining)
	}
}

// The job requests 2 CPUs on one or two nodes.
func TestCheckStart_PerNodeLimits(t *testing.T) {
	assoc := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "dept", Parent: "root", Shares: 1, Limits: l}}
	}
	qos := func(l Limits) Change { return Change{QOS: &QOS{Name: "q", Limits: l}} }
	list := func(name string, n uint64) TRESList { return TRESList{{name, n}} }
	for _, c := range []struct {
		name   string
		change Change
		nodes  uint64
		want   job.Reason
	}{
		{"CPUs, inherited", assoc(Limits{MaxTRESPerNode: list("cpu", 1)}), 1, job.ReasonAssocMaxCpuPerNode},
		{"on two nodes", assoc(Limits{MaxTRESPerNode: list("cpu", 1)}), 2, job.ReasonNone},
		{"CPUs of the QOS", qos(Limits{MaxTRESPerNode: list("cpu", 1)}), 1, job.ReasonQOSMaxCpuPerNode},
		{"memory", qos(Limits{MaxTRESPerNode: list("mem", 99)}), 1, job.ReasonQOSMaxMemoryPerNode},
		{"GRES", qos(Limits{MaxTRESPerNode: list("gres/gpu:a", 0)}), 1, job.ReasonQOSMaxGRESPerNode},
		{"enough", qos(Limits{MaxTRESPerNode: list("cpu", 2)}), 1, job.ReasonNone},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := NewRules(newTestRegistry(t, c.change), []string{"limits", "qos"})
			req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2)), Wall: 10}
			req.Want.Nodes = c.nodes
			if got := r.CheckStart(fakeInUse{}, &req); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
			if got := r.CheckStartUnplaced(fakeInUse{}, &req); got.Refused() {
				t.Errorf("unplaced job refused with %v", got.Reason)
			}
		})
	}
}
