package sched

import (
	"fmt"
	"slices"
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
	"muster/sched/view"
)

const minute = job.Time(60000)

// world is a small cluster for tests, changed by hand.
type world struct {
	view.View
	now  job.Time
	grid int // Budget.GridNodes
	next job.ID
	runs []ran
}

// ran is a start with its end.
type ran struct {
	Start
	of    *job.Job
	until job.Time
}

// newWorld makes nodes n1, n2, … of so many cores and 4000 MB in a partition
// "debug".
func newWorld(nodes, cores int) *world {
	w := &world{now: 1000000, next: 1}
	w.Policy = &partition.Policy{AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}}
	p := &partition.Partition{Name: "debug", Default: true, DefaultTime: 10, PriorityTier: 1}
	part := view.Partition{Partition: p}
	for i := range nodes {
		n := &partition.Node{
			ID: job.NodeID(i + 1), Name: fmt.Sprintf("n%d", i+1), State: partition.NodeUp,
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: uint16(cores), ThreadsPerCore: 1, CPUs: uint32(cores), MemoryMB: 4000},
		}
		for g := range 4 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "a100", Index: g, File: "/dev/null"})
		}
		w.Nodes = append(w.Nodes, view.Node{Host: placement.NewHost(n), BusyCores: &bitset.Set{}, Position: i})
		p.Nodes = append(p.Nodes, n.ID)
		part.Nodes = append(part.Nodes, i)
	}
	w.Partitions = []view.Partition{part}
	w.Licenses = []partition.License{{Name: "foo", Total: 4}, {Name: "bar", Total: 2}}
	return w
}

// node changes a node's record.
func (w *world) node(i int, f func(*partition.Node)) {
	n := *w.Nodes[i].Host.Node
	f(&n)
	w.Nodes[i].Host = placement.NewHost(&n)
}

// submit puts a job at the end of the queue.
func (w *world) submit(f func(*job.Job)) job.ID {
	r := &job.Request{Partitions: []string{"debug"}}
	j := &job.Job{ID: w.next, State: job.Pending, Priority: 1000, Request: r, Owner: &job.Owner{UID: 1000, User: "u1"},
		Times: job.Times{Eligible: 1},
		Array: job.Array{Task: job.NoTask}}
	w.next++
	if f != nil {
		f(j)
	}
	w.Pending = append(w.Pending, view.PendingJob{Job: j, Class: w.class(j.Request)})
	return j.ID
}

// class shares classes of equal shape, as the feed does.
func (w *world) class(r *job.Request) *view.Class {
	for _, x := range w.Pending {
		if view.ClassKey(x.Job.Request) == view.ClassKey(r) {
			return x.Class
		}
	}
	return view.NewClass(r)
}

// ask is a job of so many tasks with a limit in minutes.
func ask(tasks uint32, limit job.Minutes) func(*job.Job) {
	return func(j *job.Job) {
		j.Request.Size.Tasks = tasks
		j.Request.Timing.Limit = limit
	}
}

// apply starts what a plan starts.
func (w *world) apply(p *Plan) {
	for _, s := range p.Starts {
		w.run(s)
	}
}

func (w *world) run(s Start) {
	at := slices.IndexFunc(w.Pending, func(x view.PendingJob) bool { return x.Job.ID == s.Job })
	x := &w.Pending[at]
	of := x.Job
	if x.Job.IsArrayMeta() && x.Job.Array.Pending.Len() > 1 {
		j := *x.Job
		j.Array.Pending = j.Array.Pending.Without(taskset.Of(int(s.Task)))
		x.Job = &j
		x.ActiveTasks++
	} else {
		w.Pending = slices.Delete(slices.Clone(w.Pending), at, at+1)
	}
	until := job.Time(0)
	if s.Limit != job.Unlimited {
		until = w.now + job.Time(s.Limit)*minute
	}
	if of.IsArrayMeta() {
		task := *of
		of = &task
	}
	of.State, of.Times.Start, of.Alloc = job.Running, w.now, &s.Alloc
	w.runs = append(w.runs, ran{s, of, until})
	w.hold(&w.runs[len(w.runs)-1])
}

func (w *world) hold(s *ran) {
	for i := range s.Alloc.Nodes {
		share := &s.Alloc.Nodes[i]
		n := &w.Nodes[share.Node-1]
		n.Allocs = append(slices.Clone(n.Allocs), view.NodeAlloc{Job: s.Job, Record: s.of, Share: share, Partition: s.Alloc.Partition, Until: s.until, Resources: n.Host.ResourcesOf(share), ExclusiveTopo: s.of.Request.Placement.Sharing == job.ExclusiveTopo})
		holdOn(n, share)
	}
	if len(s.Alloc.Licenses) > 0 {
		w.LicenseAllocs = append(w.LicenseAllocs, view.LicenseAlloc{Job: s.Job, Until: s.until, Licenses: s.Alloc.Licenses, Reservation: s.Alloc.Reservation})
	}
}

// cancel makes a running job one that is about to end.
func (w *world) cancel(id job.ID, until job.Time) {
	for i := range w.runs {
		if w.runs[i].Job == id {
			w.runs[i].until, w.runs[i].of.Cancel = until, &job.Cancel{}
		}
	}
	w.expire()
}

// jobOf finds a running job's record.
func (w *world) jobOf(id job.ID) *job.Job {
	for i := range w.runs {
		if w.runs[i].Job == id {
			return w.runs[i].of
		}
	}
	return nil
}

// expire ends the jobs whose limit has passed.
func (w *world) expire() {
	w.runs = slices.DeleteFunc(w.runs, func(s ran) bool { return s.until != 0 && s.until <= w.now })
	w.Nodes = slices.Clone(w.Nodes)
	for i := range w.Nodes {
		n := &w.Nodes[i]
		n.Allocs, n.BusyCores, n.BusyDevices = nil, &bitset.Set{}, nil
	}
	w.LicenseAllocs = nil
	for i := range w.runs {
		w.hold(&w.runs[i])
	}
}

// hold counts the cores and devices of a share as held.
func holdOn(n *view.Node, share *job.Share) {
	n.BusyCores = n.BusyCores.Clone()
	n.BusyCores.Union(share.Cores)
	held := make([]*bitset.Set, len(n.Host.Kinds))
	for k := range held {
		held[k] = &bitset.Set{}
		if k < len(n.BusyDevices) {
			held[k].Union(n.BusyDevices[k])
		}
		for _, d := range share.GRES {
			if d.Name == n.Host.Kinds[k].Name && d.Type == n.Host.Kinds[k].Type {
				held[k].Union(d.Index)
			}
		}
	}
	n.BusyDevices = held
}

func (w *world) plan() *Plan { return w.schedule(w.now, Budget{GridNodes: w.grid}) }

// started lists the jobs that a plan starts.
func started(p *Plan) []job.ID {
	out := []job.ID{}
	for _, s := range p.Starts {
		out = append(out, s.Job)
	}
	return out
}

func (p *Plan) verdict(id job.ID) *Diagnosis {
	for i := range p.Diagnoses {
		if p.Diagnoses[i].Job == id {
			return &p.Diagnoses[i]
		}
	}
	return nil
}

// wantStarts checks which jobs start, in order.
func wantStarts(t *testing.T, p *Plan, ids ...job.ID) {
	t.Helper()
	if got := started(p); !slices.Equal(got, ids) && len(got)+len(ids) > 0 {
		t.Fatalf("started %v, want %v; verdicts %+v", got, ids, p.Diagnoses)
	}
}

// wantReason checks the binding reason of a waiting job.
func wantReason(t *testing.T, p *Plan, id job.ID, want job.Reason) *Diagnosis {
	t.Helper()
	v := p.verdict(id)
	if v == nil {
		t.Fatalf("job %d has no verdict; started %v", id, started(p))
	}
	if v.Reasons[0].Reason != want {
		t.Fatalf("job %d waits for %v (%s), want %v", id, v.Reasons[0].Reason, v.Reasons[0].Detail, want)
	}
	return v
}

// nodesOf lists the nodes a start got.
func nodesOf(p *Plan, id job.ID) []string {
	for _, s := range p.Starts {
		if s.Job == id {
			var out []string
			for _, n := range s.Alloc.Nodes {
				out = append(out, n.Name)
			}
			return out
		}
	}
	return nil
}

// schedule runs a cycle. It first derives the cached data of the pending jobs, whose records tests
// modify freely.
func (w *world) schedule(now job.Time, b Budget) *Plan {
	w.refresh()
	return Schedule(&w.View, now, b)
}

func (w *world) refresh() {
	w.Pending = slices.Clone(w.Pending)
	for i := range w.Pending {
		refreshPending(&w.Pending[i])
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

func onNode(name string, limit job.Minutes) func(*job.Job) {
	return func(j *job.Job) {
		ask(4, limit)(j)
		j.Request.Placement.Nodes = []string{name}
	}
}
