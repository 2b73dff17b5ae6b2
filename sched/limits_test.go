package sched

import (
	"fmt"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
	"muster/test/framework/accounts"
)

// asRoot submits a job under the association and QOS of accounts.RegistryWithQOS.
func asRoot(j *job.Job) {
	j.Owner = &job.Owner{User: "root"}
	j.Account = "root"
	j.QOS = "q"
}

// enforce sets AccountingStorageEnforce on a cluster without recorded usage and returns the rules.
func (c *testCluster) enforce(registry *accounting.Registry, flags ...string) *accounting.Rules {
	rules := accounting.NewRules(registry, flags)
	c.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: rules}
	return rules
}

// enforceQOSLimits applies limits to the jobs submitted with asRoot.
func (c *testCluster) enforceQOSLimits(t *testing.T, l accounting.Limits) {
	t.Helper()
	c.enforce(accounts.RegistryWithQOS(t, accounting.QOS{Limits: l}), "limits")
}

func tresLimit(name string, count uint64) accounting.TRESList {
	return accounting.TRESList{{Name: name, Count: count}}
}

// The starts of a cycle count against a limit before they are in the recorded usage. A job that
// the limit blocks gets no backfill reservation.
func TestLimits_CountStartsOfSameCycle(t *testing.T) {
	c := newTestCluster(1, 4)
	c.enforceQOSLimits(t, accounting.Limits{GrpTRES: tresLimit("cpu", 3)})
	first := c.submit(asRoot, withCPUs(2))
	blocked := c.submit(asRoot, withCPUs(2))
	small := c.submit(asRoot)

	plan := c.runCycle()
	wantStarts(t, plan, first, small)
	wantReason(t, plan, blocked, job.ReasonQOSGrpCpuLimit)
	wantPlanned(t, plan, blocked, 0)
}

func TestLimits_CountRunMinutesOfSameCycle(t *testing.T) {
	c := newTestCluster(1, 4)
	c.enforceQOSLimits(t, accounting.Limits{GrpTRESRunMins: tresLimit("cpu", 30)})
	first := c.submit(asRoot, withLimit(20))
	blocked := c.submit(asRoot, withLimit(20))
	short := c.submit(asRoot, withLimit(10))

	plan := c.runCycle()
	wantStarts(t, plan, first, short)
	wantReason(t, plan, blocked, job.ReasonQOSGrpCPURunMinutesLimit)
}

func TestLimits_UnknownAssociationIsPending(t *testing.T) {
	c := newTestCluster(1, 4)
	c.enforce(accounts.RegistryWithQOS(t, accounting.QOS{}), "associations")
	id := c.submit(asRoot, func(j *job.Job) { j.Account = "other" })

	plan := c.runCycle()
	wantStarts(t, plan)
	wantReason(t, plan, id, job.ReasonInvalidAccount)
}

// fixedPartitionQOS gives all partitions the same QOS.
type fixedPartitionQOS string

// QOSFor implements accounting.PartitionQOSSource.
func (q fixedPartitionQOS) QOSFor(string) string { return string(q) }

func TestLimits_PartitionQOSAppliesToJobsOfOtherQOS(t *testing.T) {
	partitionQOS := &accounting.QOS{Name: "p", Limits: accounting.Limits{GrpTRES: tresLimit("cpu", 1)}}
	registry, err := accounts.RegistryWithQOS(t, accounting.QOS{}).With([]accounting.Change{{QOS: partitionQOS}})
	if err != nil {
		t.Fatal(err)
	}
	c := newTestCluster(1, 4)
	c.enforce(registry, "limits").Partitions = fixedPartitionQOS("p")
	first := c.submit(asRoot)
	second := c.submit(asRoot)

	plan := c.runCycle()
	wantStarts(t, plan, first)
	wantReason(t, plan, second, job.ReasonQOSGrpCpuLimit)
}

// A billing limit is the pending reason even if the job also finds no free nodes.
func TestLimits_BillingPrecedesResources(t *testing.T) {
	c := newTestCluster(1, 4)
	c.Partitions[0].Billing = []job.TRESWeight{{TRES: "cpu", Weight: 2 * partition.BillingUnit}}
	c.enforceQOSLimits(t, accounting.Limits{GrpTRES: tresLimit("billing", 8)})
	first := c.submit(asRoot, withCPUs(3))
	second := c.submit(asRoot, withCPUs(3))

	plan := c.runCycle()
	wantStarts(t, plan, first)
	wantReason(t, plan, second, job.ReasonQOSGrpBilling)
}

// A node range is reduced to the per-job limit and to the remainder of the group limit.
func TestLimits_ReduceNodeRange(t *testing.T) {
	for _, quick := range []bool{false, true} {
		t.Run(fmt.Sprintf("quick=%t", quick), func(t *testing.T) {
			c := newTestCluster(6, 4)
			c.enforceQOSLimits(t, accounting.Limits{MaxTRES: tresLimit("node", 3), GrpTRES: tresLimit("node", 5)})
			ranged := combine(asRoot, withSize(job.Size{MinNodes: 1, MaxNodes: 6}))
			first := c.submit(ranged)
			second := c.submit(ranged)
			c.submit(ranged)

			plan := c.runCycleWith(Budget{Quick: quick})
			wantStarts(t, plan, first, second)
			if len(nodesOf(plan, first)) != 3 || len(nodesOf(plan, second)) != 2 {
				t.Errorf("jobs started on %v and %v, want 3 and 2 nodes", nodesOf(plan, first), nodesOf(plan, second))
			}
		})
	}
}

// fixedFairShare gives all associations the same fair-share factor.
type fixedFairShare accounting.Fraction

// FairShare implements accounting.FairShareSource.
func (f fixedFairShare) FairShare(*accounting.Association) accounting.Fraction {
	return accounting.Fraction(f)
}

// wantStartOrReason checks that a job starts if want is job.ReasonNone, and else its reason.
func wantStartOrReason(t *testing.T, plan *Plan, id job.ID, want job.Reason) {
	t.Helper()
	if want == job.ReasonNone {
		wantStarts(t, plan, id)
		return
	}
	wantReason(t, plan, id, want)
}

func TestQOS_UsageThreshold(t *testing.T) {
	tests := []struct {
		name      string
		flags     accounting.QOSFlags
		threshold accounting.Bound
		want      job.Reason
	}{
		{"fair share below threshold", accounting.EnforceUsageThreshold, accounting.AtMost(100_001), job.ReasonQOSUsageThreshold},
		{"fair share above threshold", accounting.EnforceUsageThreshold, accounting.AtMost(99_999), job.ReasonNone},
		{"no threshold", accounting.EnforceUsageThreshold, 0, job.ReasonNone},
		{"not enforced", 0, accounting.AtMost(100_001), job.ReasonNone},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(1, 4)
			registry := accounts.RegistryWithQOS(t, accounting.QOS{Flags: tt.flags, UsageThreshold: tt.threshold})
			c.enforce(registry, "associations").Fair = fixedFairShare(accounting.One / 10)
			id := c.submit(asRoot)
			wantStartOrReason(t, c.runCycle(), id, tt.want)
		})
	}
}

// A job without a backfill reservation does not keep a long job behind it off the idle node.
func TestQOS_DisablesBackfillReservation(t *testing.T) {
	tests := []struct {
		name     string
		qos      accounting.QOS
		reserved bool
	}{
		{"default", accounting.QOS{}, true},
		{"NoReserve", accounting.QOS{Flags: accounting.NoReserve}, false},
		{"below MinPrioThreshold", accounting.QOS{Limits: accounting.Limits{MinPrio: accounting.AtMost(1 << 32)}}, false},
		{"above MinPrioThreshold", accounting.QOS{Limits: accounting.Limits{MinPrio: accounting.AtMost(1)}}, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(2, 4)
			c.Registry = accounts.RegistryWithQOS(t, tt.qos)
			c.enforce(c.Registry, "limits")
			c.submit(asRoot, withCPUs(4), withLimit(30))
			c.startJobs()
			wide := c.submit(asRoot, withNodes(2))
			long := c.submit(asRoot, withQOS(accounting.DefaultQOS), withCPUs(4), withLimit(600))

			plan := c.runCycle()
			wantReason(t, plan, wide, job.ReasonResources)
			if tt.reserved {
				wantStarts(t, plan)
				wantAnyPlanned(t, plan, wide)
				return
			}
			wantStarts(t, plan, long)
			wantPlanned(t, plan, wide, 0)
			if len(plan.Promises) != 0 {
				t.Errorf("promises = %+v, want none", plan.Promises)
			}
		})
	}
}

func TestQOS_OverridesPartitionLimits(t *testing.T) {
	tests := []struct {
		name  string
		flags accounting.QOSFlags
		want  job.Reason
	}{
		{"no flags", 0, job.ReasonPartitionNodeLimit},
		{"PartitionMaxNodes", accounting.PartitionMaxNodes, job.ReasonPartitionTimeLimit},
		{"PartitionTimeLimit", accounting.PartitionTimeLimit, job.ReasonPartitionNodeLimit},
		{"both flags", accounting.PartitionMaxNodes | accounting.PartitionTimeLimit, job.ReasonNone},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(2, 4)
			c.Registry = accounts.RegistryWithQOS(t, accounting.QOS{Flags: tt.flags})
			c.Partitions[0].MaxNodes = new(uint32(1))
			c.Partitions[0].MaxTime = 10
			id := c.submit(asRoot, withNodes(2), withLimit(20))
			wantStartOrReason(t, c.runCycle(), id, tt.want)
		})
	}
}
