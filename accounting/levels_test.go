package accounting

import (
	"testing"

	"muster/job"
)

// mainHas is a cluster whose partition main has a QOS.
type mainHas string

// QOSOf implements Partitions.
func (q mainHas) QOSOf(partition string) string {
	if partition == "main" {
		return string(q)
	}
	return ""
}

// A limit of the partition's QOS holds, and hides the same one of the job's QOS and of
// associations; with OverPartQOS that of the job's QOS goes first.
func TestPartitionQOSGoesFirst(t *testing.T) {
	cpu := func(n uint64) Amounts { return Amounts{{"cpu", n}} }
	for _, c := range []struct {
		name      string
		part, own QOS
		assoc     Limits
		running   UsageKey // of two CPUs
		want      job.Reason
	}{
		{name: "nothing set", want: job.ReasonNone},
		{name: "the partition's", part: QOS{Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
		{name: "it is the wider one", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Limits: Limits{MaxTRES: cpu(1)}}, assoc: Limits{MaxTRES: cpu(1)}, want: job.ReasonNone},
		{name: "the own goes over it", part: QOS{Limits: Limits{MaxTRES: cpu(1)}}, own: QOS{Flags: OverPartQOS, Limits: Limits{MaxTRES: cpu(9)}}, want: job.ReasonNone},
		{name: "and is stricter", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Flags: OverPartQOS, Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
		{name: "other limits of the own hold", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, own: QOS{Limits: Limits{MaxWall: AtMost(5)}}, want: job.ReasonQOSMaxWallDurationPerJobLimit},
		{name: "and of associations", part: QOS{Limits: Limits{MaxTRES: cpu(9)}}, assoc: Limits{MaxWall: AtMost(5)}, want: job.ReasonAssocMaxWallDurationPerJobLimit},
		{name: "jobs of a user in the partition", part: QOS{PerUser: Part{Jobs: AtMost(1)}}, running: UsageKey{Kind: HeldByQOSUser, QOS: "p", User: "ann"}, want: job.ReasonQOSMaxJobsPerUserLimit},
		{name: "of another user", part: QOS{PerUser: Part{Jobs: AtMost(1)}}, running: UsageKey{Kind: HeldByQOSUser, QOS: "p", User: "bea"}, want: job.ReasonNone},
		{name: "of the other QOS", part: QOS{Limits: Limits{GrpTRES: cpu(3)}}, running: UsageKey{Kind: HeldByQOS, QOS: "q"}, want: job.ReasonNone},
		{name: "all in the partition", part: QOS{Limits: Limits{GrpTRES: cpu(3)}}, running: UsageKey{Kind: HeldByQOS, QOS: "p"}, want: job.ReasonQOSGrpCpuLimit},
		{name: "MaxJobs of associations gives way to that of an account", part: QOS{PerAccount: Part{Jobs: AtMost(5)}}, assoc: Limits{MaxJobs: AtMost(0)}, want: job.ReasonNone},
		{name: "LimitFactor widens those of associations", own: QOS{LimitFactor: AtMost(1500)}, assoc: Limits{MaxTRES: cpu(2), GrpTRES: cpu(2)}, running: UsageKey{Kind: HeldByAssoc, Account: "lab", User: "ann"}, want: job.ReasonAssocGrpCpuLimit},
		{name: "enough", own: QOS{LimitFactor: AtMost(2000)}, assoc: Limits{MaxTRES: cpu(1), GrpTRES: cpu(2)}, running: UsageKey{Kind: HeldByAssoc, Account: "lab", User: "ann"}, want: job.ReasonNone},
		{name: "not those of a QOS", own: QOS{LimitFactor: AtMost(2000), Limits: Limits{MaxTRES: cpu(1)}}, want: job.ReasonQOSMaxCpuPerJobLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.part.Name, c.own.Name = "p", "q"
			b := book(t, Change{QOS: &c.part}, Change{QOS: &c.own},
				Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: c.assoc}})
			r := RulesOf(b, []string{"limits", "qos"})
			r.Partitions = mainHas("p")
			k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: 10}
			uses := held{c.running: UseOf(alloc(2))}
			if got := r.Start(uses, &k); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
		})
	}
}

// In a partition without a QOS only the job's own counts.
func TestOtherPartitionsAreNotHeld(t *testing.T) {
	b := book(t, Change{QOS: &QOS{Name: "p", Limits: Limits{GrpJobs: AtMost(0)}}})
	r := RulesOf(b, []string{"limits", "qos"})
	r.Partitions = mainHas("p")
	k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: 10}
	if got := r.Start(held{}, &k); got.Reason != job.ReasonQOSGrpJobsLimit {
		t.Errorf("in main: %v", got.Reason)
	}
	k.Partition = "other"
	if r.Start(held{}, &k).Is() {
		t.Error("held in another partition")
	}
}

// Running jobs of 2 CPUs have 30 minutes left, and one that is suspended 10; a job of 2
// CPUs for 10 minutes asks to start.
func TestLimitsOnMinutesOfRunningJobs(t *testing.T) {
	assoc := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: l}}
	}
	qos := func(q QOS) Change {
		q.Name = "q"
		return Change{QOS: &q}
	}
	list := func(name string, n uint64) Amounts { return Amounts{{name, n}} }
	const now = job.Time(1_000_000_000)
	for _, c := range []struct {
		name   string
		change Change
		wall   job.Minutes
		want   job.Reason
	}{
		{"of a user", assoc(Limits{GrpTRESRunMins: list("cpu", 99)}), 10, job.ReasonAssocGrpCPURunMinutesLimit},
		{"just enough", assoc(Limits{GrpTRESRunMins: list("cpu", 100)}), 10, job.ReasonNone},
		{"memory", assoc(Limits{GrpTRESRunMins: list("mem", 4999)}), 10, job.ReasonAssocGrpMemRunMinutes},
		{"enough memory", assoc(Limits{GrpTRESRunMins: list("mem", 5000)}), 10, job.ReasonNone},
		{"of an account above", Change{Assoc: &Association{Account: "dept", Parent: "root", Limits: Limits{GrpTRESRunMins: list("node", 49)}}}, 10, job.ReasonAssocGrpNodeRunMinutes},
		{"of the QOS", qos(QOS{Limits: Limits{GrpTRESRunMins: list("gres/gpu", 49)}}), 10, job.ReasonQOSGrpGRESRunMinutes},
		{"of its user", qos(QOS{PerUser: Part{TRESRunMins: list("cpu", 99)}}), 10, job.ReasonMaxCpuRunMinsPerUser},
		{"of its account", qos(QOS{PerAccount: Part{TRESRunMins: list("cpu", 99)}}), 10, job.ReasonMaxCpuRunMinsPerAccount},
		{"enough for its user", qos(QOS{PerUser: Part{TRESRunMins: list("cpu", 100)}}), 10, job.ReasonNone},
		{"a job that alone is too long", assoc(Limits{GrpTRESRunMins: list("cpu", 100)}), 11, job.ReasonAssocGrpCPURunMinutesLimit},
		{"without a time limit", assoc(Limits{GrpTRESRunMins: list("cpu", 1<<30)}), job.Unlimited, job.ReasonAssocGrpCPURunMinutesLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := RulesOf(book(t, c.change), []string{"limits", "qos"})
			uses := held{}
			running := UseOf(alloc(2)).EndingAt(now + 30*60_000)
			stopped := UseOf(alloc(2)).Stopped(600)
			for h := range Holders("lab", "ann", "main", "q", "") {
				uses[h] = running.Plus(&stopped)
			}
			k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: c.wall, Now: now}
			if got := r.Start(uses, &k); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
			k.Now += 30 * 60_000
			if c.wall != job.Unlimited {
				if got := r.Start(uses, &k); got.Is() {
					t.Errorf("held when only the suspended one has anything left: %v (%s)", got.Reason, got.Detail)
				}
			}
		})
	}
}

// What was counted for a job goes with it, whatever the others do.
func TestLeftOfJobsGoesWithThem(t *testing.T) {
	a := UseOf(alloc(2)).EndingAt(600_000)
	b := UseOf(alloc(4)).Stopped(30)
	endless := UseOf(alloc(1)).EndingAt(0)
	sum := a.Plus(&b)
	sum = sum.Plus(&endless)
	sum.Remove(&a)
	sum.Remove(&endless)
	if got := sum.LeftAt("cpu", 500_000); got != Over(120, 1) {
		t.Errorf("%d CPU seconds are left, want 120", got.Whole())
	}
	sum.Remove(&b)
	if len(sum.Left) != 0 {
		t.Errorf("all are gone, and %+v is left", sum.Left)
	}
}

// A job of 2 CPUs has one node.
func TestLimitsForEachNode(t *testing.T) {
	assoc := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "dept", Parent: "root", Shares: 1, Limits: l}}
	}
	qos := func(l Limits) Change { return Change{QOS: &QOS{Name: "q", Limits: l}} }
	list := func(name string, n uint64) Amounts { return Amounts{{name, n}} }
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
		{"devices", qos(Limits{MaxTRESPerNode: list("gres/gpu:a", 0)}), 1, job.ReasonQOSMaxGRESPerNode},
		{"enough", qos(Limits{MaxTRESPerNode: list("cpu", 2)}), 1, job.ReasonNone},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := RulesOf(book(t, c.change), []string{"limits", "qos"})
			k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: 10}
			k.Want.Nodes = c.nodes
			if got := r.Start(held{}, &k); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
			if got := r.StartAtLeast(held{}, &k); got.Is() {
				t.Errorf("a job without a place is held by %v", got.Reason)
			}
		})
	}
}
