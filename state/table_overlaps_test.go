package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// gpuClock applies commands, and counts what each GPU does in each second between them.
type gpuClock struct {
	*harness
	want rollup.Utilization
}

func (c *gpuClock) pass(seconds int) {
	s := c.m.Snapshot()
	for range seconds {
		for n := range s.Nodes() {
			for gpu := range 2 {
				*c.columnOf(s, n, gpu)++
				c.want.Reported++
			}
		}
		c.now += 1000
	}
}

func (c *gpuClock) columnOf(s *Snapshot, n *partition.Node, gpu int) *uint64 {
	for j := range s.JobsOnNode(n.ID) {
		if j.State.IsActive() && j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)].GRES[0].Index.Has(gpu) {
			return &c.want.Allocated
		}
	}
	for v := range s.Reservations() {
		if v.IsMaintenance() && v.Active(c.now) && slices.Contains(v.Nodes, n.ID) {
			return &c.want.PlannedDown
		}
	}
	if n.WithHealth().IsDisabled() || n.Health.BlocksDevice("gpu", gpu) {
		return &c.want.Down
	}
	return &c.want.Idle
}

// try applies a command a second later. It may be refused.
func (c *gpuClock) try(command Command) Result {
	c.pass(1)
	c.now -= 1000
	return c.do(command)
}

// report returns the usage since a time, including the intervals that are still open.
func (c *gpuClock) report(from job.Time) *rollup.Report {
	s := c.m.Snapshot()
	u := rollup.NewReport(rollup.Calendar{Zone: time.UTC}, from.Unix(), c.now.Unix())
	u.Begin = from.Unix()
	add := func(events ...*accounting.Event) {
		for _, e := range events {
			if e != nil {
				u.Add(&accounting.Record{Event: e})
			}
		}
	}
	for _, r := range s.Outbox(0) {
		u.Add(&r)
	}
	for j := range s.UnrecordedJobs() {
		u.AddJob(j, s.Period(j, c.now))
	}
	for n := range s.Nodes() {
		add(NodeEvent(n, c.now))
		add(s.OpenOverlaps(n, c.now)...)
	}
	for v := range s.Reservations() {
		add(s.ReservationEvent(v, c.now))
	}
	return u
}

func (c *gpuClock) startOnGPU(gpu int, nodes ...string) {
	id := c.try(&Submit{Jobs: []NewJob{newJob()}}).Jobs[0]
	start := c.startCmd(id, job.NoTask, gpu, nodes...)
	for i := range start.Alloc.Nodes {
		start.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(gpu)}}
	}
	c.try(start)
}

func TestUtilization_BusyGPUsOfADrainingNodeAreOnlyAllocated(t *testing.T) {
	c := &gpuClock{harness: newHarness(t)}
	c.startOnGPU(0, "n1")
	c.startOnGPU(1, "n1")
	c.try(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("update")})
	from := c.now
	c.pass(40)
	wantEqual(t, "GPU seconds", c.report(from).Utilization("gres/gpu"), rollup.Utilization{Allocated: 2 * 40, Idle: 6 * 40, Reported: 8 * 40})
}

func TestUtilization_GivesEachGPUSecondToOneColumn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &gpuClock{harness: newHarness(t)}
		c.configureHealth(health.Config{Rules: []health.Rule{{Check: health.CheckXid, Action: health.ActionDrain}}})
		from := c.now
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			c.step(t)
			c.pass(rapid.SampledFrom([]int{0, 1, 20, 900}).Draw(t, "seconds"))
		}
		c.pass(1)
		u := c.report(from)
		wantEqual(t, "GPU seconds", u.Utilization("gres/gpu"), c.want)
		byUse := map[accounting.GPUUse]uint64{}
		for _, part := range u.GPUTimes() {
			byUse[part.Use] += part.MS / 1000
		}
		wantEqual(t, "used, down and unknown", [3]uint64{byUse[accounting.GPUUsed], byUse[accounting.GPUDown], byUse[accounting.GPUUnknown]},
			[3]uint64{c.want.Allocated, c.want.Down + c.want.PlannedDown, c.want.Idle})
	})
}

func (c *gpuClock) step(t *rapid.T) {
	s := c.m.Snapshot()
	nodes := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"n1", "n2", "n3"}), 1, 2, rapid.ID).Draw(t, "nodes")
	slices.Sort(nodes)
	gpu := rapid.IntRange(0, 1).Draw(t, "GPU")
	switch rapid.IntRange(0, 7).Draw(t, "what") {
	case 0, 1:
		c.startOnGPU(gpu, nodes...)
	case 2: // the other nodes of the job stay completing
		for j := range s.JobsOnNode(s.NodeByName(nodes[0]).ID) {
			isEnd := j.State.IsActive() && j.Alloc.Nodes[0].Name == nodes[0]
			if isEnd || !j.State.IsActive() {
				c.try(&AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: nodes[0], Ended: isEnd, Released: true, At: c.now + 1000})
			}
		}
	case 3:
		c.try(&UpdateNodes{Names: nodes, State: "DRAIN", Reason: new(fmt.Sprint("reason ", gpu))})
	case 4:
		c.try(&UpdateNodes{Names: nodes, State: "RESUME"})
	case 5:
		report := health.Report{Stream: "s", Seq: c.index}
		if len(nodes) == 1 {
			report.Active = []health.Finding{{Check: health.CheckXid, Device: fmt.Sprint("gpu", gpu), GRES: "gpu", Indexes: []uint32{uint32(gpu)}, Severity: health.SeverityDegraded}}
		}
		c.try(&HealthReport{Node: nodes[0], Report: report})
	case 6:
		v := partition.Reservation{Name: fmt.Sprint("maint", gpu), Flags: []string{"MAINT"}, Start: c.now + 10_000, End: c.now + 1000_000}
		for _, name := range nodes {
			v.Nodes = append(v.Nodes, s.NodeByName(name).ID)
		}
		c.try(&SetReservation{Value: v, Create: s.Reservation(v.Name) == nil})
	case 7:
		c.try(&SetReservation{Value: partition.Reservation{Name: fmt.Sprint("maint", gpu)}, Delete: true})
	}
}
