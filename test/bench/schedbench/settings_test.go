package schedbench

import (
	"fmt"
	"slices"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/view"
	"muster/state"
)

// setting is a configuration feature that is common at real sites but absent from the base World.
type setting struct {
	name  string
	apply func(*World)
}

func allSettings() []setting {
	return []setting{
		{"plain", func(*World) {}},
		{"balanced", withConfig(func(c *settings.Cluster) { c.Policy.Order = partition.OrderBalanced })},
		{"gpu_reserves", withConfig(func(c *settings.Cluster) { c.Policy.GPUNodeReserves = true })},
		{"qos_tier", withConfig(func(c *settings.Cluster) { c.Policy.Priority.QOSTier = true })},
		{"partition_qos", withConfig(func(c *settings.Cluster) { c.Partitions[1].QOS = "capped" })},
		{"deny_accounts", withEachPartition(func(p *partition.Partition) { p.DenyAccounts = []string{"acct03"} })},
		{"oversubscribe", withConfig(func(c *settings.Cluster) { c.Partitions[9].OverSubscribe = "FORCE:2" })},
		{"partition_down", withConfig(func(c *settings.Cluster) { c.Partitions[0].State = partition.PartitionDown })},
		{"max_jobs", withAccountLimits(func(l *accounting.Limits) { l.MaxJobs = accounting.AtMost(5) })},
		{"grp_cpus", withAccountLimits(func(l *accounting.Limits) { l.GrpTRES = accounting.TRESList{{Name: "cpu", Count: 300}} })},
		{"budgets", withAccountLimits(func(l *accounting.Limits) { l.GrpTRESMins = accounting.TRESList{{Name: "cpu", Count: 1e10}} })},
		{"maintenance", func(w *World) { w.addReservation(w.nodeIDs, 12, partition.FlagMaint) }},
		{"magnetic", func(w *World) { w.addReservation(w.nodeIDs[len(w.nodeIDs)-5:], 0, partition.FlagMagnetic) }},
	}
}

func withConfig(change func(*settings.Cluster)) func(*World) {
	return func(w *World) {
		c := newCluster(w.size)
		c.Limits = w.Snapshot().Cluster().Limits
		change(&c)
		w.mustApply(&state.Configure{Cluster: c})
	}
}

func withEachPartition(change func(*partition.Partition)) func(*World) {
	return withConfig(func(c *settings.Cluster) {
		for i := range c.Partitions {
			change(&c.Partitions[i])
		}
	})
}

// withAccountLimits returns a function that changes the limits of every account.
func withAccountLimits(change func(*accounting.Limits)) func(*World) {
	return func(w *World) {
		registry := w.Snapshot().Registry()
		var list []accounting.Change
		for i := range numAccounts {
			a := *registry.Assoc(fmt.Sprintf("acct%02d", i), "", "")
			change(&a.Limits)
			list = append(list, accounting.Change{Assoc: &a})
		}
		w.mustApply(&state.UpdateRegistry{BaseSerial: registry.Serial, Changes: list})
	}
}

// addReservation reserves nodes for one user for three days, starting the given number of hours
// from now.
func (w *World) addReservation(nodes []job.NodeID, hours job.Time, flag string) {
	const hour = 3_600_000
	w.mustApply(&state.SetReservation{Create: true, Value: partition.Reservation{Name: "more", Start: w.now + hours*hour, End: w.now + (hours+72)*hour,
		Nodes: nodes, Users: []string{"u007"}, Flags: []string{flag}}})
}

// BenchmarkSettings runs BenchmarkWarm with each setting.
func BenchmarkSettings(b *testing.B) {
	for _, s := range allSettings() {
		b.Run(s.name, func(b *testing.B) { benchmarkWarm(b, s.apply) })
	}
}

// TestFastPathMatchesSlowPath checks that the fast path, which handles most jobs of a long queue
// without reading their records, changes no decision and no pending reason.
func TestFastPathMatchesSlowPath(t *testing.T) {
	for _, s := range allSettings() {
		for _, preempt := range []bool{false, true} {
			t.Run(fmt.Sprint(s.name, "/preempt=", preempt), func(t *testing.T) {
				size := FullSize()
				size.Nodes = 200
				size.Pending = 600
				size.Shapes = 100
				size.Preempt = preempt
				w, err := New(size)
				if err != nil {
					t.Fatal(err)
				}
				s.apply(w)
				compareWithSlowPath(t, w)
			})
		}
	}
}

func compareWithSlowPath(t *testing.T, w *World) {
	f := feed.New()
	cache := &sched.Cache{}
	b := sched.Budget{Planned: 10}
	var promises []view.Promise
	for cycle := range 4 {
		v := f.Update(w.Snapshot())
		bare := disableCaches(feed.New().Update(w.Snapshot()))
		v.Promises = promises
		bare.Promises = promises
		got := cache.Schedule(v, w.Now(), b)
		want := sched.Schedule(bare, w.Now(), b)
		for i := range min(len(got.Diagnoses), len(want.Diagnoses)) {
			if a, b := got.Diagnoses[i], want.Diagnoses[i]; !slices.EqualFunc(a.Reasons, b.Reasons, func(x, y job.PendingReason) bool { return x.Reason == y.Reason }) {
				t.Fatalf("cycle %d: %+v\nwant %+v", cycle, a, b)
			}
		}
		for i := range min(len(got.Promises), len(want.Promises)) {
			if a, b := fmt.Sprintf("%+v", got.Promises[i]), fmt.Sprintf("%+v", want.Promises[i]); a != b {
				t.Fatalf("cycle %d: %s\nwant %s", cycle, a, b)
			}
		}
		if hashPlan(got) != hashPlan(want) {
			t.Fatalf("cycle %d: the plans with and without caches differ", cycle)
		}
		commitPlan(t, w, got)
		w.FinishJobs(10)
		w.Submit(5)
		promises = got.Promises
	}
}

// disableCaches removes from a view the numbers by which the scheduler caches results.
func disableCaches(v *view.View) *view.View {
	for i := range v.Pending {
		v.Pending[i].ClassNumber = 0
		v.Pending[i].Summary.Subject = 0
	}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			v.Nodes[i].Allocs[k].Subject = 0
		}
	}
	return v
}
