package queue

import (
	"cmp"
	"slices"
	"testing"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
	"muster/sched/view"
)

const (
	second job.Time = 1000
	minute          = 60 * second
	hour            = 60 * minute

	testNow = 10_000 * hour
)

// newTestView returns a view of nodes with 32 cores, 256,000 MB and 8 GPUs each. The partitions
// "main" and "urgent" have all nodes, and "urgent" has the higher tier.
func newTestView(order string, nodes int) *view.View {
	v := &view.View{Policy: &partition.Policy{
		Order:       order,
		AllocCores:  true,
		TrackMemory: true,
		DefMemory:   job.Memory{Per: job.MemoryPerCPU, MB: 1000},
		Priority:    partition.Priority{Multifactor: true},
	}}
	var all []int
	for i := range nodes {
		n := &partition.Node{Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 32, ThreadsPerCore: 1, CPUs: 32, MemoryMB: 256_000}}
		for index := range 8 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "h100", Index: index})
		}
		v.Nodes = append(v.Nodes, view.Node{Position: i, Host: placement.NewHost(n)})
		all = append(all, i)
	}
	v.Partitions = []view.Partition{
		{Partition: &partition.Partition{Name: "main", PriorityTier: 1}, Nodes: all},
		{Partition: &partition.Partition{Name: "urgent", PriorityTier: 2}, Nodes: all},
	}
	return v
}

// testJob describes a pending job. The zero value asks for one node without GPUs in "main".
type testJob struct {
	limit       job.Minutes
	waited      job.Time
	nodes       uint32
	gpusPerNode uint64
	priority    uint32 // 0 means 1
	fixed       bool   // the priority was set explicitly
	nice        int32
	partitions  []string
	reservation string
	qos         string
	components  []testJob // of a heterogeneous job, after the leader
}

func gpus(count uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: count}} }

func (d testJob) pending(id job.ID) view.PendingJob {
	r := &job.Request{
		Partitions:  d.partitions,
		Reservation: d.reservation,
		Nice:        d.nice,
		Size:        job.Size{MinNodes: d.nodes},
		Timing:      job.Timing{Limit: d.limit},
	}
	if r.Partitions == nil {
		r.Partitions = []string{"main"}
	}
	if d.gpusPerNode > 0 {
		r.GRES.PerNode = gpus(d.gpusPerNode)
	}
	j := &job.Job{
		ID:            id,
		State:         job.Pending,
		Request:       r,
		QOS:           d.qos,
		Priority:      max(1, d.priority),
		FixedPriority: d.fixed,
		Times:         job.Times{Eligible: testNow - d.waited},
	}
	class := view.NewClass(r)
	class.Number = int(id)
	info := view.NewJobInfo(j, &limits.Subject{})
	p := view.NewPendingJob(j, class, &info)
	if d.components != nil {
		p.Components = []view.PendingJob{p}
		for _, component := range d.components {
			p.Components = append(p.Components, component.pending(0))
		}
	}
	return p
}

// setPending replaces the pending jobs of v. Their IDs count from 1.
func setPending(v *view.View, jobs []testJob) {
	v.Pending = nil
	for i, d := range jobs {
		v.Pending = append(v.Pending, d.pending(job.ID(i+1)))
	}
	slices.SortStableFunc(v.Pending, func(a, b view.PendingJob) int { return cmp.Compare(b.Job.Priority, a.Job.Priority) })
}

// buildOrder returns the job ID of each entry of the queue.
func buildOrder(b *Builder, v *view.View, now job.Time) []job.ID {
	var ids []job.ID
	for _, e := range b.Build(v, now) {
		ids = append(ids, v.Pending[e.Index].Job.ID)
	}
	return ids
}

func orderOf(v *view.View, jobs []testJob) []job.ID {
	setPending(v, jobs)
	return buildOrder(NewBuilder(v), v, testNow)
}

// These criteria decide in both orders, even against a short job that has waited.
func TestBuild_Criteria(t *testing.T) {
	short := testJob{limit: 1, waited: hour, priority: 5, qos: "normal"}
	for _, c := range []struct {
		name      string
		configure func(*partition.Policy)
		other     testJob
		want      []job.ID
	}{
		{name: "equal priority", other: testJob{priority: 5}, want: []job.ID{1, 2}},
		{name: "much higher priority", other: testJob{priority: 10_006}, want: []job.ID{2, 1}},
		{name: "higher explicit priority", other: testJob{priority: 6, fixed: true}, want: []job.ID{2, 1}},
		{name: "higher priority by QOS", other: testJob{priority: 6, qos: "high"}, want: []job.ID{2, 1}},
		{name: "higher tier", other: testJob{partitions: []string{"urgent"}}, want: []job.ID{2, 1}},
		{name: "two partitions", other: testJob{partitions: []string{"main", "urgent"}}, want: []job.ID{2, 1, 2}},
		{name: "unknown partition", other: testJob{partitions: []string{"gone"}, priority: 6}, want: []job.ID{1, 2}},
		{name: "advance reservation", other: testJob{reservation: "course"}, want: []job.ID{2, 1}},
		{name: "higher QOS", other: testJob{qos: "high"}, want: []job.ID{1, 2}},
		{
			name:      "higher QOS tier",
			configure: func(p *partition.Policy) { p.Priority.QOSTier = true },
			other:     testJob{qos: "high"},
			want:      []job.ID{2, 1},
		},
		{
			name: "preemptor",
			configure: func(p *partition.Policy) {
				p.Preempt = partition.Preemption{Type: partition.PreemptByQOS, Mode: partition.PreemptRequeue}
			},
			other: testJob{qos: "high"},
			want:  []job.ID{2, 1},
		},
	} {
		for _, order := range []string{partition.OrderSlurm, partition.OrderBalanced} {
			t.Run(c.name+"/"+order, func(t *testing.T) {
				v := newTestView(order, 4)
				v.Registry = newTestRegistry(t)
				if c.configure != nil {
					c.configure(v.Policy)
				}
				c.other.limit = 600
				if got := orderOf(v, []testJob{short, c.other}); !slices.Equal(got, c.want) {
					t.Errorf("got order %v, want %v", got, c.want)
				}
			})
		}
	}
}

func TestBuild_SlurmOrderIgnoresLimits(t *testing.T) {
	got := orderOf(newTestView(partition.OrderSlurm, 4), []testJob{{limit: 600}, {limit: 1}})
	if want := []job.ID{1, 2}; !slices.Equal(got, want) {
		t.Errorf("got order %v, want %v", got, want)
	}
}

// newTestRegistry returns a registry in which the QOS "high" outranks and may preempt "normal".
func newTestRegistry(t *testing.T) *accounting.Registry {
	high := &accounting.QOS{Name: "high", Priority: 100, Preempt: []string{"normal"}}
	registry, err := accounting.NewRegistry().With([]accounting.Change{{QOS: high}})
	if err != nil {
		t.Fatal(err)
	}
	return registry
}
