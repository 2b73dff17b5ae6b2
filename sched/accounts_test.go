package sched

import (
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
	"muster/test/accounts"
)

func ofRoot(j *job.Job) {
	j.Owner, j.Account, j.QOS = &job.Owner{User: "root"}, "root", "q"
}

// One plan does not start more than a limit lets, though none of its starts is in
// the counts yet; what is barred keeps no place that others could have.
func TestPlanKeepsToLimits(t *testing.T) {
	w := newWorld(1, 4)
	w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, accounting.QOS{Limits: accounting.Limits{GrpTRES: accounting.TRESList{{Name: "cpu", Count: 3}}}}), []string{"limits"})}
	two := func(j *job.Job) { ofRoot(j); j.Request.Size.MinCPUs, j.Request.Size.Tasks = 2, 2 }
	a, b := w.submit(two), w.submit(two)
	c := w.submit(ofRoot)
	p := w.plan()
	wantStarts(t, p, a, c)
	if v := wantReason(t, p, b, job.ReasonQOSGrpCpuLimit); v.Planned != 0 {
		t.Errorf("a barred job has a planned start at %d", v.Planned)
	}
}

func TestStrangersWait(t *testing.T) {
	w := newWorld(1, 4)
	w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, accounting.QOS{}), []string{"associations"})}
	id := w.submit(func(j *job.Job) { ofRoot(j); j.Account = "other" })
	p := w.plan()
	wantStarts(t, p)
	wantReason(t, p, id, job.ReasonInvalidAccount)
}

// The minutes that running jobs would have left bound the starts of one plan, too.
func TestPlanKeepsToMinutesOfRunningJobs(t *testing.T) {
	w := newWorld(1, 4)
	q := accounting.QOS{Limits: accounting.Limits{GrpTRESRunMins: accounting.TRESList{{Name: "cpu", Count: 30}}}}
	w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, q), []string{"limits"})}
	of := func(limit job.Minutes) func(*job.Job) {
		return func(j *job.Job) { ofRoot(j); j.Request.Timing.Limit = limit }
	}
	a, b, c := w.submit(of(20)), w.submit(of(20)), w.submit(of(10))
	p := w.plan()
	wantStarts(t, p, a, c)
	wantReason(t, p, b, job.ReasonQOSGrpCPURunMinutesLimit)
}

// everywhere is a cluster whose partitions all have one QOS.
type everywhere string

// QOSFor implements accounting.PartitionQOSSource.
func (q everywhere) QOSFor(string) string { return string(q) }

// The QOS of a partition bounds jobs of others, in one plan.
func TestPlanKeepsToTheQOSOfAPartition(t *testing.T) {
	w := newWorld(1, 4)
	b, err := accounts.RegistryWithQOS(t, accounting.QOS{}).With([]accounting.Change{{QOS: &accounting.QOS{Name: "p", Limits: accounting.Limits{GrpTRES: accounting.TRESList{{Name: "cpu", Count: 1}}}}}})
	if err != nil {
		t.Fatal(err)
	}
	rules := accounting.NewRules(b, []string{"limits"})
	rules.Partitions = everywhere("p")
	w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: rules}
	first, second := w.submit(ofRoot), w.submit(ofRoot)
	p := w.plan()
	wantStarts(t, p, first)
	wantReason(t, p, second, job.ReasonQOSGrpCpuLimit)
}

// poor is a cluster in which everybody has a fair-share factor of 1/10.
type poor struct{}

// FairShare implements accounting.FairShareSource.
func (poor) FairShare(*accounting.Association) accounting.Fraction { return accounting.One / 10 }

// Jobs of a user whose fair share is below the threshold of their QOS wait.
func TestUsageThreshold(t *testing.T) {
	for _, x := range []struct {
		flags     accounting.QOSFlags
		threshold accounting.Bound
		want      job.Reason
	}{
		{accounting.EnforceUsageThreshold, accounting.AtMost(100_001), job.ReasonQOSUsageThreshold},
		{accounting.EnforceUsageThreshold, accounting.AtMost(99_999), job.ReasonNone},
		{accounting.EnforceUsageThreshold, 0, job.ReasonNone},
		{0, accounting.AtMost(100_001), job.ReasonNone},
	} {
		w := newWorld(1, 4)
		rules := accounting.NewRules(accounts.RegistryWithQOS(t, accounting.QOS{Flags: x.flags, UsageThreshold: x.threshold}), []string{"associations"})
		rules.Fair = poor{}
		w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: rules}
		id := w.submit(ofRoot)
		if p := w.plan(); x.want == job.ReasonNone {
			wantStarts(t, p, id)
		} else {
			wantReason(t, p, id, x.want)
		}
	}
}

// No room is kept for a job below MinPrioThreshold or with NoReserve: one behind it
// takes the node, though it lasts longer than the node is busy.
func TestJobsForWhichNoRoomIsKept(t *testing.T) {
	for _, x := range []struct {
		name  string
		q     accounting.QOS
		keeps bool
	}{
		{"plain", accounting.QOS{}, true},
		{"NoReserve", accounting.QOS{Flags: accounting.NoReserve}, false},
		{"below MinPrioThreshold", accounting.QOS{Limits: accounting.Limits{MinPrio: accounting.AtMost(1 << 32)}}, false},
		{"MinPrioThreshold reached", accounting.QOS{Limits: accounting.Limits{MinPrio: accounting.AtMost(1)}}, true},
	} {
		t.Run(x.name, func(t *testing.T) {
			w := newWorld(2, 4)
			w.Registry = accounts.RegistryWithQOS(t, x.q)
			w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(w.Registry, []string{"limits"})}
			w.submit(func(j *job.Job) {
				ofRoot(j)
				j.Request.Size.MinCPUs, j.Request.Size.Tasks, j.Request.Timing.Limit = 4, 4, 30
			})
			w.apply(w.plan())
			big := w.submit(func(j *job.Job) { ofRoot(j); j.Request.Size.MinNodes, j.Request.Size.MaxNodes = 2, 2 })
			long := w.submit(func(j *job.Job) {
				ofRoot(j)
				j.QOS, j.Request.Timing.Limit = accounting.DefaultQOS, 600
				j.Request.Size.MinCPUs, j.Request.Size.Tasks = 4, 4
			})
			p := w.plan()
			v := wantReason(t, p, big, job.ReasonResources)
			if x.keeps {
				wantStarts(t, p)
				if v.Planned == 0 {
					t.Error("no planned start")
				}
				return
			}
			wantStarts(t, p, long)
			if v.Planned != 0 || len(p.Promises) != 0 {
				t.Errorf("planned at %d, %d promises", v.Planned, len(p.Promises))
			}
		})
	}
}

// Flags of a QOS lift the limits of partitions.
func TestQOSLiftsLimitsOfPartitions(t *testing.T) {
	for _, x := range []struct {
		flags accounting.QOSFlags
		want  job.Reason
	}{
		{0, job.ReasonPartitionNodeLimit},
		{accounting.PartitionMaxNodes, job.ReasonPartitionTimeLimit},
		{accounting.PartitionTimeLimit, job.ReasonPartitionNodeLimit},
		{accounting.PartitionMaxNodes | accounting.PartitionTimeLimit, job.ReasonNone},
	} {
		w := newWorld(2, 4)
		w.Registry = accounts.RegistryWithQOS(t, accounting.QOS{Flags: x.flags})
		w.Partitions[0].MaxNodes, w.Partitions[0].MaxTime = 1, 10
		id := w.submit(func(j *job.Job) {
			ofRoot(j)
			j.Request.Size.MinNodes, j.Request.Size.MaxNodes, j.Request.Timing.Limit = 2, 2, 20
		})
		if p := w.plan(); x.want == job.ReasonNone {
			wantStarts(t, p, id)
		} else {
			wantReason(t, p, id, x.want)
		}
	}
}
