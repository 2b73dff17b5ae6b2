package sched

import (
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
	"muster/test/accounts"
)

// A billing limit is the pending reason even if the job also finds no free nodes.
func TestBillingLimitPrecedesResources(t *testing.T) {
	w := newWorld(1, 4)
	w.Partitions[0].Billing = []partition.TRESWeight{{TRES: "cpu", Weight: 2 * partition.BillingUnit}}
	qos := accounting.QOS{Limits: accounting.Limits{GrpTRES: accounting.TRESList{{Name: "billing", Count: 8}}}}
	w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, qos), []string{"limits"})}
	threeTasks := func(j *job.Job) {
		ofRoot(j)
		j.Request.Size = job.Size{Tasks: 3, MinCPUs: 3}
	}
	first := w.submit(threeTasks)
	second := w.submit(threeTasks)
	p := w.plan()
	wantStarts(t, p, first)
	wantReason(t, p, second, job.ReasonQOSGrpBilling)
}

// A job uses a reservation only from the partitions that it allows.
func TestReservationAllowedPartitions(t *testing.T) {
	for allowed, starts := range map[string]bool{"debug": true, "-debug": false} {
		w := newWorld(1, 4)
		w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now, End: w.now + 60*minute, Nodes: []job.NodeID{1}, AllowedPartitions: []string{allowed}}}
		w.submit(func(j *job.Job) {
			j.Owner = &job.Owner{UID: 1000, User: "alice"}
			j.Request.Reservation = "r"
		})
		if got := len(started(w.plan())) == 1; got != starts {
			t.Errorf("AllowedPartitions=%s: started %v, want %v", allowed, got, starts)
		}
	}
}
