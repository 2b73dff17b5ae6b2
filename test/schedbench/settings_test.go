package schedbench

import (
	"fmt"
	"slices"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// setting is something that many sites have and the fixed cluster has not.
type setting struct {
	name  string
	apply func(*World)
}

func settings() []setting {
	return []setting{
		{"plain", func(*World) {}},
		{"balanced", configured(func(c *partition.Cluster) { c.Policy.Order = partition.OrderBalanced })},
		{"qos_tier", configured(func(c *partition.Cluster) { c.Policy.Priority.QOSTier = true })},
		{"partition_qos", configured(func(c *partition.Cluster) { c.Partitions[1].QOS = "capped" })},
		{"deny_accounts", inPartitions(func(p *partition.Partition) { p.DenyAccounts = []string{"acct03"} })},
		{"oversubscribe", configured(func(c *partition.Cluster) { c.Partitions[9].OverSubscribe = "FORCE:2" })},
		{"partition_down", configured(func(c *partition.Cluster) { c.Partitions[0].State = partition.PartitionDown })},
		{"max_jobs", limited(func(l *accounting.Limits) { l.MaxJobs = accounting.AtMost(5) })},
		{"grp_cpus", limited(func(l *accounting.Limits) { l.GrpTRES = accounting.TRESList{{Name: "cpu", Count: 300}} })},
		{"budgets", limited(func(l *accounting.Limits) { l.GrpTRESMins = accounting.TRESList{{Name: "cpu", Count: 1e10}} })},
		{"maintenance", func(w *World) { w.reserveFor(w.ids, 12, partition.FlagMaint) }},
		{"magnetic", func(w *World) { w.reserveFor(w.ids[len(w.ids)-5:], 0, partition.FlagMagnetic) }},
	}
}

func configured(change func(*partition.Cluster)) func(*World) {
	return func(w *World) {
		c := cluster(w.size)
		change(&c)
		w.do(&state.Configure{Cluster: c})
	}
}

func inPartitions(change func(*partition.Partition)) func(*World) {
	return configured(func(c *partition.Cluster) {
		for i := range c.Partitions {
			change(&c.Partitions[i])
		}
	})
}

// limited changes the limits of all accounts.
func limited(change func(*accounting.Limits)) func(*World) {
	return func(w *World) {
		registry := w.Snapshot().Registry()
		var list []accounting.Change
		for i := range accounts {
			a := *registry.Assoc(fmt.Sprintf("acct%02d", i), "", "")
			change(&a.Limits)
			list = append(list, accounting.Change{Assoc: &a})
		}
		w.do(&state.UpdateRegistry{BaseSerial: registry.Serial, Changes: list})
	}
}

// reserveFor reserves nodes for one user, for three days from some hours ahead.
func (w *World) reserveFor(nodes []job.NodeID, hours job.Time, flag string) {
	const hour = 3_600_000
	w.do(&state.SetReservation{Create: true, Value: partition.Reservation{Name: "more", Start: w.now + hours*hour, End: w.now + (hours+72)*hour,
		Nodes: nodes, Users: []string{"u007"}, Flags: []string{flag}}})
}

// BenchmarkSettings is BenchmarkWarm with each setting.
func BenchmarkSettings(b *testing.B) {
	for _, s := range settings() {
		b.Run(s.name, func(b *testing.B) { warm(b, s.apply) })
	}
}

// Most jobs of a long queue are answered without a look at their records. That must change no decision and no reason.
func TestShortcutsChangeNothing(t *testing.T) {
	for _, s := range settings() {
		for _, preempt := range []bool{false, true} {
			t.Run(fmt.Sprint(s.name, "/preempt=", preempt), func(t *testing.T) {
				size := Full()
				size.Nodes = 200
				size.Pending = 600
				size.Shapes = 100
				size.Preempt = preempt
				w, err := New(size)
				if err != nil {
					t.Fatal(err)
				}
				s.apply(w)
				compareWithFullLooks(t, w)
			})
		}
	}
}

func compareWithFullLooks(t *testing.T, w *World) {
	f := feed.New()
	m := &sched.Cache{}
	b := sched.Budget{Planned: 10}
	var promises []sched.Promise
	for cycle := range 4 {
		view := f.Update(w.Snapshot())
		bare := withoutShortcuts(feed.New().Update(w.Snapshot()))
		view.Promises, bare.Promises = promises, promises
		got := m.Plan(view, w.Now(), b)
		want := bare.Plan(w.Now(), b)
		for i := range min(len(got.Diagnoses), len(want.Diagnoses)) {
			if a, b := got.Diagnoses[i], want.Diagnoses[i]; !slices.EqualFunc(a.Reasons, b.Reasons, func(x, y sched.PendingReason) bool { return x.Reason == y.Reason }) {
				t.Fatalf("cycle %d: %+v\nwant %+v", cycle, a, b)
			}
			got.Diagnoses[i].Reasons, want.Diagnoses[i].Reasons = nil, nil // their counts of free nodes are of different moments
		}
		for i := range min(len(got.Promises), len(want.Promises)) {
			if a, b := fmt.Sprintf("%+v", got.Promises[i]), fmt.Sprintf("%+v", want.Promises[i]); a != b {
				t.Fatalf("cycle %d: %s\nwant %s", cycle, a, b)
			}
		}
		if hashOf(got) != hashOf(want) {
			t.Fatalf("the plans of cycle %d differ", cycle)
		}
		commit(t, w, got)
		w.End(10)
		w.Submit(5)
		promises = got.Promises
	}
}

// withoutShortcuts takes out of a view all that the feed has worked out of records.
func withoutShortcuts(v *sched.View) *sched.View {
	for i := range v.Pending {
		v.Pending[i].Info, v.Pending[i].JobSummary = nil, sched.JobSummary{}
	}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			v.Nodes[i].Allocs[k].Subject = 0
		}
	}
	return v
}
