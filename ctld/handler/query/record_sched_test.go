package query

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/slurm/format"
	"muster/state"
)

// reconfigure applies a modified copy of the current configuration.
func (c *fakeCore) reconfigure(t *testing.T, change func(*settings.Cluster)) {
	next := *c.m.Snapshot().Cluster()
	next.Partitions = slices.Clone(next.Partitions)
	change(&next)
	c.mustApply(t, &state.Configure{Cluster: next})
}

func TestJobRecord_PreemptionTimes(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	c.start(t, id, job.NoTask, "n1")
	start := c.now
	record := func() *api.JobRecord { return &c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll}).Jobs[0] }
	if r := record(); r.Preemptable != 0 {
		t.Errorf("preemption is off, but Preemptable = %d", r.Preemptable)
	}
	c.reconfigure(t, func(x *settings.Cluster) {
		x.Policy.Preempt.Type = partition.PreemptByTier
		x.Policy.Preempt.Mode = partition.PreemptCancel
		x.Policy.Preempt.ExemptTime = 1
	})
	if r := record(); r.Preemptable != start+1000 || r.Preempted != 0 {
		t.Errorf("started at %d, preemptable at %d, preempted at %d", start, r.Preemptable, r.Preempted)
	}
	c.mustApply(t, &state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Preempted, Grace: 30})
	if r := record(); r.Preempted != c.now || format.EndTime(r) != c.now+30_000 {
		t.Errorf("at %d: preempted at %d, ends at %d", c.now, r.Preempted, format.EndTime(r))
	}
}

func TestJobRecord_RanksPerPartition(t *testing.T) {
	c := newCore(t)
	c.reconfigure(t, func(x *settings.Cluster) { x.Partitions[1].PriorityTier = 5 })
	c.submit(t, func(n *state.NewJob) {
		n.Request.Partitions = []string{"short", "debug"}
		n.Priority = 0
	})
	c.submit(t, func(n *state.NewJob) { n.Priority = 950 })
	c.mustApply(t, &state.Reprioritize{List: []state.JobPriority{{Job: 1, Priority: 900, Offsets: []uint32{800, 0}}}})
	list := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobRanked})
	rows := format.SplitPartitions([]*api.JobRecord{&list.Jobs[0], &list.Jobs[1]}, nil)
	order, err := format.ParseJobOrder("-p")
	if err != nil {
		t.Fatal(err)
	}
	sortJobs(order, rows, &format.Context{})
	var got []string
	for _, r := range rows {
		got = append(got, fmt.Sprint(r.ID, " ", r.Partition, " ", r.Priority))
	}
	if want := []string{"1 short 100", "2 debug 950", "1 debug 900"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestJobRecord_HetPlannedNodes(t *testing.T) {
	c := newCore(t)
	part := state.NewJob{Owner: job.Owner{UID: 1001, User: "alice"}, Request: job.Request{Partitions: []string{"debug"}, Batch: job.Batch{Script: job.Hash{1}}}}
	ids := c.mustApply(t, &state.Submit{Jobs: []state.NewJob{part, part}}).Jobs
	nodes := []job.NodeID{c.m.Snapshot().NodeByName("n2").ID, c.m.Snapshot().NodeByName("n3").ID}
	start := c.now + 600_000
	c.diagnoses[ids[0]] = sched.Diagnosis{Job: ids[0], Reasons: []job.PendingReason{{Reason: job.ReasonResources}}, Planned: start, Nodes: nodes}
	for i, id := range ids {
		c.mustApply(t, &state.UpdatePromises{Set: []state.PromisedStart{{Job: id, Task: job.NoTask, Start: start, Partition: "debug", Nodes: []state.PromisedShare{{Node: nodes[i]}}}}})
	}
	if list := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll}).Jobs; list[0].SchedNodes != "n2" || list[1].SchedNodes != "n3" {
		t.Errorf("got planned nodes %q and %q, want n2 and n3", list[0].SchedNodes, list[1].SchedNodes)
	}
}

func TestJobRecord_StartsWithReservation(t *testing.T) {
	c := newCore(t)
	start := c.now + 3600_000
	c.mustApply(t, &state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: start, End: start + 60_000, Users: []string{"alice"}}})
	id := c.submit(t, func(n *state.NewJob) { n.Request.Reservation = "r" })
	c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{{Reason: job.ReasonReservation}}}
	if got := format.StartTime(&c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll}).Jobs[0]); got != start {
		t.Errorf("got expected start %d, want %d", got, start)
	}
}

// sortJobs sorts jobs by their keys, as squeue does.
func sortJobs(order *format.Order, jobs []*api.JobRecord, x *format.Context) {
	slices.SortStableFunc(jobs, func(a, b *api.JobRecord) int {
		return bytes.Compare(order.AppendKey(nil, x, a), order.AppendKey(nil, x, b))
	})
}
