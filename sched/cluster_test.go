package sched

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/cycle"
	"muster/sched/internal/schedtest"
	"muster/sched/limits"
	"muster/sched/view"
)

const minute = view.Minute

// testCluster is a view with a clock. It stands in for the state machine and the feed: tests
// submit jobs, run a cycle and apply its plan.
type testCluster struct {
	view.View
	now    job.Time
	grid   int // Budget.GridNodes
	nextID job.ID
	runs   []testRun
}

// testRun is a running job.
type testRun struct {
	Start
	record *job.Job
	until  job.Time // 0 without a time limit
}

// newTestCluster returns the cluster of schedtest.NewView.
func newTestCluster(nodes, cores int) *testCluster {
	return &testCluster{View: *schedtest.NewView(nodes, cores), now: schedtest.Now, nextID: 1}
}

// drawCluster returns the cluster of schedtest.DrawView, with or without the grid.
func drawCluster(t *rapid.T) *testCluster {
	c := &testCluster{View: *schedtest.DrawView(t), now: schedtest.Now, nextID: 1}
	c.grid = rapid.IntRange(0, 1).Draw(t, "grid")
	c.Policy.SharePerGPU = rapid.Bool().Draw(t, "share per GPU")
	return c
}

// withAndWithoutGrid runs a subtest with each value of Budget.GridNodes that matters to a cluster
// of fewer than cycle.DefaultGridNodes nodes.
func withAndWithoutGrid(t *testing.T, name string, test func(t *testing.T, grid int)) {
	t.Helper()
	for grid := range 2 {
		t.Run(fmt.Sprintf("%s/grid=%d", name, grid), func(t *testing.T) { test(t, grid) })
	}
}

func (c *testCluster) updateNode(i int, update func(*partition.Node)) {
	schedtest.UpdateNode(&c.View, i, update)
}

func (c *testCluster) addPartition(p partition.Partition, nodes ...int) {
	schedtest.AddPartition(&c.View, p, nodes...)
}

func (c *testCluster) nodeName(i int) string {
	return c.Nodes[i].Host.Node.Name
}

// newPending returns a job with the next ID, without adding it to the queue.
func (c *testCluster) newPending(options ...jobOption) view.PendingJob {
	j := &job.Job{
		ID:       c.nextID,
		State:    job.Pending,
		Priority: 1000,
		Request:  &job.Request{Partitions: []string{"debug"}},
		Owner:    &job.Owner{UID: 1000, User: "u1"},
		Times:    job.Times{Eligible: 1},
		Array:    job.Array{Task: job.NoTask},
	}
	c.nextID++
	combine(options...)(j)
	return view.PendingJob{Job: j, Class: c.classOf(j.Request)}
}

// classOf shares one class among equal pending requests, as the feed does.
func (c *testCluster) classOf(r *job.Request) *view.Class {
	key := view.ClassKey(r)
	for _, p := range c.Pending {
		if view.ClassKey(p.Job.Request) == key {
			return p.Class
		}
	}
	return view.NewClass(r)
}

// submit adds a job at the end of the queue.
func (c *testCluster) submit(options ...jobOption) job.ID {
	p := c.newPending(options...)
	c.Pending = append(c.Pending, p)
	return p.Job.ID
}

// submitFirst adds a job at the front of the queue.
func (c *testCluster) submitFirst(options ...jobOption) job.ID {
	p := c.newPending(options...)
	c.Pending = append([]view.PendingJob{p}, c.Pending...)
	return p.Job.ID
}

// submitHetJob adds a heterogeneous job at the end of the queue and returns its components' IDs.
func (c *testCluster) submitHetJob(components ...jobOption) []job.ID {
	leader := c.nextID
	var pending []view.PendingJob
	var ids []job.ID
	for offset, component := range components {
		p := c.newPending(component, asComponent(leader, offset))
		pending = append(pending, p)
		ids = append(ids, p.Job.ID)
	}
	c.Pending = append(c.Pending, view.PendingJob{Job: pending[0].Job, Class: pending[0].Class, Components: pending})
	return ids
}

// occupy starts an exclusive job of an hour on each of the named nodes.
func (c *testCluster) occupy(names ...string) {
	for _, name := range names {
		c.submit(exclusiveJob(1, 60), withNodeList(name))
	}
	c.startJobs()
	c.Pending = nil
}

// runCycle runs a full cycle without applying its plan.
func (c *testCluster) runCycle() *Plan {
	return c.runCycleWith(Budget{GridNodes: c.grid})
}

func (c *testCluster) runCycleWith(b Budget) *Plan {
	c.refresh()
	return Schedule(&c.View, c.now, b)
}

// refresh recomputes the data that the feed derives from pending jobs, whose records tests modify.
func (c *testCluster) refresh() {
	c.Pending = slices.Clone(c.Pending)
	for i := range c.Pending {
		refreshPending(&c.Pending[i])
	}
}

func refreshPending(p *view.PendingJob) {
	p.Info = new(view.NewJobInfo(p.Job, new(limits.SubjectOf(p.Job))))
	p.Summary = p.Info.Summary
	p.ClassNumber = uint32(p.Class.Number)
	for i := range p.Components {
		refreshPending(&p.Components[i])
	}
}

// startJobs runs a cycle and applies its starts.
func (c *testCluster) startJobs() {
	c.apply(c.runCycle())
}

// settle runs cycles, applying their starts and promises, until one starts nothing. It returns the
// plan of that cycle.
func (c *testCluster) settle() *Plan {
	for {
		plan := c.runCycle()
		c.apply(plan)
		c.commitPromises(plan)
		if len(plan.Starts) == 0 {
			return plan
		}
	}
}

func (c *testCluster) commitPromises(plan *Plan) {
	c.Promises = plan.Promises
}

// apply starts the jobs that a plan starts.
func (c *testCluster) apply(plan *Plan) {
	for _, s := range plan.Starts {
		run := testRun{Start: s, record: c.dequeue(s)}
		run.record.State = job.Running
		run.record.Times.Start = c.now
		run.record.Alloc = &s.Alloc
		s.Alloc.Priority = run.record.Priority
		if s.Limit != job.Unlimited {
			run.until = c.now + view.Duration(s.Limit)
		}
		c.runs = append(c.runs, run)
		c.allocate(&run)
	}
}

// dequeue removes a starting job or array task from the queue and returns its record.
func (c *testCluster) dequeue(s Start) *job.Job {
	i := slices.IndexFunc(c.Pending, func(p view.PendingJob) bool { return p.Job.ID == s.Job })
	p := &c.Pending[i]
	record := p.Job
	if record.IsArrayMeta() && record.Array.Pending.Len() > 1 {
		rest := *record
		rest.Array.Pending = rest.Array.Pending.Without(taskset.Of(int(s.Task)))
		p.Job = &rest
		p.ActiveTasks++
	} else {
		c.Pending = slices.Delete(slices.Clone(c.Pending), i, i+1)
	}
	if record.IsArrayMeta() {
		return new(*record)
	}
	return record
}

// allocate adds the resources of a running job to the view.
func (c *testCluster) allocate(run *testRun) {
	for i := range run.Alloc.Nodes {
		share := &run.Alloc.Nodes[i]
		n := &c.Nodes[share.Node-1]
		n.Allocs = append(slices.Clone(n.Allocs), view.NodeAlloc{
			Job:           run.Job,
			Record:        run.record,
			Share:         share,
			Partition:     run.Alloc.Partition,
			Until:         run.until,
			Resources:     n.Host.ResourcesOf(share),
			ExclusiveTopo: run.record.Request.Placement.Sharing == job.ExclusiveTopo,
		})
		markShareBusy(n, share)
	}
	if len(run.Alloc.Licenses) > 0 {
		c.LicenseAllocs = append(c.LicenseAllocs, view.LicenseAlloc{
			Job:         run.Job,
			Until:       run.until,
			Licenses:    run.Alloc.Licenses,
			Reservation: run.Alloc.Reservation,
		})
	}
}

// markShareBusy replaces a node's busy sets by copies that include a share's cores and devices.
func markShareBusy(n *view.Node, share *job.Share) {
	n.BusyCores = n.BusyCores.Clone()
	n.BusyCores.Union(share.Cores)
	busy := make([]*bitset.Set, len(n.Host.Kinds))
	for k, kind := range n.Host.Kinds {
		busy[k] = &bitset.Set{}
		if k < len(n.BusyDevices) {
			busy[k].Union(n.BusyDevices[k])
		}
		for _, g := range share.GRES {
			if g.Name == kind.Name && g.Type == kind.Type {
				busy[k].Union(g.Index)
			}
		}
	}
	n.BusyDevices = busy
}

// cancel marks a running job as terminating until the given time.
func (c *testCluster) cancel(id job.ID, until job.Time) {
	for i := range c.runs {
		if run := &c.runs[i]; run.Job == id {
			run.until = until
			run.record.Attempt.Cancel = &job.Cancel{}
		}
	}
	c.expire()
}

// finish ends a running job before its time limit.
func (c *testCluster) finish(id job.ID) {
	for i := range c.runs {
		if c.runs[i].Job == id {
			c.runs[i].until = c.now
		}
	}
	c.expire()
}

// advance moves the clock forward and ends the jobs that reach their time limit.
func (c *testCluster) advance(d job.Time) {
	c.now += d
	c.expire()
}

// expire ends the jobs that have reached their time limit and rebuilds the view's allocations.
func (c *testCluster) expire() {
	c.runs = slices.DeleteFunc(c.runs, func(run testRun) bool { return run.until != 0 && run.until <= c.now })
	c.Nodes = slices.Clone(c.Nodes)
	for i := range c.Nodes {
		n := &c.Nodes[i]
		n.Allocs = nil
		n.BusyCores = &bitset.Set{}
		n.BusyDevices = nil
	}
	c.LicenseAllocs = nil
	for i := range c.runs {
		c.allocate(&c.runs[i])
	}
}

// runningJob returns the record of a running job, or nil.
func (c *testCluster) runningJob(id job.ID) *job.Job {
	for _, run := range c.runs {
		if run.Job == id {
			return run.record
		}
	}
	return nil
}

// A jobOption modifies a job before it is submitted.
type jobOption = func(*job.Job)

func combine(options ...jobOption) jobOption {
	return func(j *job.Job) {
		for _, option := range options {
			if option != nil {
				option(j)
			}
		}
	}
}

// cpuJob requests tasks of one CPU each, on any number of nodes.
func cpuJob(tasks uint32, limit job.Minutes) jobOption {
	return func(j *job.Job) {
		j.Request.Size.Tasks = tasks
		j.Request.Timing.Limit = limit
	}
}

// exclusiveJob requests whole nodes.
func exclusiveJob(nodes uint32, limit job.Minutes) jobOption {
	return combine(withNodes(nodes), withSharing(job.Exclusive), withLimit(limit))
}

func withNodes(count uint32) jobOption {
	return func(j *job.Job) {
		j.Request.Size.MinNodes = count
		j.Request.Size.MaxNodes = count
	}
}

// withCPUs sets the task count and the CPU total that submission derives from it, which limits use.
func withCPUs(count uint32) jobOption {
	return func(j *job.Job) {
		j.Request.Size.Tasks = count
		j.Request.Size.MinCPUs = count
	}
}

func withSize(size job.Size) jobOption {
	return func(j *job.Job) { j.Request.Size = size }
}

func withLimit(limit job.Minutes) jobOption {
	return func(j *job.Job) { j.Request.Timing.Limit = limit }
}

func withTiming(timing job.Timing) jobOption {
	return func(j *job.Job) { j.Request.Timing = timing }
}

func withNodeList(names ...string) jobOption {
	return func(j *job.Job) { j.Request.Placement.Nodes = names }
}

func withSharing(sharing job.Sharing) jobOption {
	return func(j *job.Job) { j.Request.Placement.Sharing = sharing }
}

func withMemoryPerNode(mb uint64) jobOption {
	return func(j *job.Job) { j.Request.Memory = job.Memory{Per: job.MemoryPerNode, MB: mb} }
}

func withGPUsPerNode(count uint64) jobOption {
	return func(j *job.Job) { j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: count}} }
}

func withLicenses(list string) jobOption {
	return func(j *job.Job) { j.Request.Licenses = list }
}

func withPartitions(names ...string) jobOption {
	return func(j *job.Job) { j.Request.Partitions = names }
}

func withReservation(name string) jobOption {
	return func(j *job.Job) { j.Request.Reservation = name }
}

func withQOS(name string) jobOption {
	return func(j *job.Job) { j.QOS = name }
}

func withPriority(priority uint32) jobOption {
	return func(j *job.Job) { j.Priority = priority }
}

func withUser(uid uint32) jobOption {
	return func(j *job.Job) { j.Owner = &job.Owner{UID: uid, User: fmt.Sprintf("u%d", uid)} }
}

// asArray makes the job an array of the given tasks. A throttle of 0 means none.
func asArray(tasks *taskset.Set, throttle uint32) jobOption {
	return func(j *job.Job) {
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: tasks, Throttle: throttle}
	}
}

func withoutArray(j *job.Job) {
	j.Array = job.Array{Task: job.NoTask}
}

func asComponent(leader job.ID, offset int) jobOption {
	return func(j *job.Job) { j.Het = job.Het{Leader: leader, Offset: uint32(offset)} }
}

// started returns the jobs that a plan starts, in order.
func started(plan *Plan) []job.ID {
	var ids []job.ID
	for _, s := range plan.Starts {
		ids = append(ids, s.Job)
	}
	return ids
}

// nodesOf returns the names of the nodes on which a plan starts a job, or nil.
func nodesOf(plan *Plan, id job.ID) []string {
	i := slices.Index(started(plan), id)
	if i < 0 {
		return nil
	}
	var names []string
	for _, n := range plan.Starts[i].Alloc.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// promiseOf returns a job's first promise in a plan, or nil.
func promiseOf(plan *Plan, id job.ID) *view.Promise {
	for i := range plan.Promises {
		if plan.Promises[i].Job == id {
			return &plan.Promises[i]
		}
	}
	return nil
}

// delayOf returns the delay that a plan reports for a job, or nil.
func delayOf(plan *Plan, id job.ID) *cycle.Delay {
	for i := range plan.Delays {
		if plan.Delays[i].Job == id {
			return &plan.Delays[i]
		}
	}
	return nil
}

// wantStarts checks that a plan starts exactly the given jobs, in order.
func wantStarts(t *testing.T, plan *Plan, ids ...job.ID) {
	t.Helper()
	if got := started(plan); !slices.Equal(got, ids) {
		t.Fatalf("started jobs %v, want %v; diagnoses: %+v", got, ids, plan.Diagnoses)
	}
}

// wantNodes checks the nodes on which a plan starts a job. Without names, it must not start.
func wantNodes(t *testing.T, plan *Plan, id job.ID, names ...string) {
	t.Helper()
	if got := nodesOf(plan, id); !slices.Equal(got, names) {
		t.Fatalf("job %d started on %v, want %v; diagnoses: %+v", id, got, names, plan.Diagnoses)
	}
}

// wantPending checks that a job remains pending and returns its diagnosis.
func wantPending(t *testing.T, plan *Plan, id job.ID) *Diagnosis {
	t.Helper()
	d := plan.DiagnosisOf(id)
	if d == nil {
		t.Fatalf("job %d has no diagnosis; started jobs: %v", id, started(plan))
	}
	return d
}

// wantReason checks the decisive pending reason of a job and returns its diagnosis.
func wantReason(t *testing.T, plan *Plan, id job.ID, want job.Reason) *Diagnosis {
	t.Helper()
	d := wantPending(t, plan, id)
	if got := d.Reasons[0]; got.Reason != want {
		t.Fatalf("job %d is pending for %v (%s), want %v", id, got.Reason, got.Detail, want)
	}
	return d
}

// wantPlanned checks the planned start of a pending job and returns its diagnosis. Zero means none.
func wantPlanned(t *testing.T, plan *Plan, id job.ID, want job.Time) *Diagnosis {
	t.Helper()
	d := wantPending(t, plan, id)
	if d.Planned != want {
		t.Errorf("job %d is planned at %d, want %d; diagnosis: %+v", id, d.Planned, want, d)
	}
	return d
}

// wantAnyPlanned checks that a pending job has a planned start and returns it.
func wantAnyPlanned(t *testing.T, plan *Plan, id job.ID) job.Time {
	t.Helper()
	d := wantPending(t, plan, id)
	if d.Planned == 0 {
		t.Fatalf("job %d has no planned start; diagnosis: %+v", id, d)
	}
	return d.Planned
}
