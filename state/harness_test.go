package state

import (
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// tester is the subset of methods shared by testing.T and rapid.T.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
}

// harness drives a Machine with a fake clock and keeps the log of applied entries.
type world struct {
	t     tester
	m     *Machine
	now   job.Time
	index uint64
	log   [][]byte
	by    Actor
	asked string // audit text for each command; "" disables auditing
}

const testStart = job.Time(1_700_000_000_000)

// newHarness returns a harness with the nodes n1 to n4, all up, each with 4 cores, 8000 MB and two
// GPUs. All nodes are in the partitions "main" (the default) and "fenced".
func newWorld(t tester) *world {
	w := &world{t: t, m: New(), now: testStart, by: Actor{UID: 1000, User: "user", Host: "login"}}
	w.must(&Configure{Cluster: testCluster("n1", "n2", "n3", "n4")})
	for _, n := range []string{"n1", "n2", "n3", "n4"} {
		w.register(n, "boot1")
	}
	return w
}

func testCluster(names ...string) partition.Cluster {
	c := partition.Cluster{
		Name:     "test",
		Licenses: []partition.License{{Name: "lic", Total: 3}},
		Policy:   partition.Policy{TrackMemory: true, AllocCores: true, MailProg: "/bin/mail"},
		Partitions: []partition.Partition{
			{Name: "main", NodeList: "ALL", Default: true},
			{Name: "fenced", NodeList: "ALL", Fence: partition.FenceProof},
		},
	}
	for _, n := range names {
		c.Nodes = append(c.Nodes, partition.Node{
			Name:     n,
			Declared: partition.Shape{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 8000},
			Gres: gres.Inventory{
				Devices: []gres.Device{{Name: "gpu", Type: "a100", Index: 0}, {Name: "gpu", Type: "a100", Index: 1}},
				Counts:  []gres.Item{{Name: "scratch", Count: 10}},
			},
		})
	}
	return c
}

// do advances the clock by one second and applies c in its own entry.
func (w *world) do(c Command) Result {
	w.t.Helper()
	e := NewEnvelope(c, w.by, RequestID{})
	e.Asked = w.asked
	return w.apply(e)[0]
}

func (w *world) apply(commands ...Envelope) []Result {
	w.t.Helper()
	w.now += 1000
	w.index++
	e := &Entry{Now: w.now, Commands: commands}
	w.log = append(w.log, e.Encode(nil))
	res, err := w.m.Apply(w.index, e)
	if err != nil {
		w.t.Fatalf("entry %d: %v", w.index, err)
	}
	return res
}

// must is like do but fails the test unless the command fully succeeds.
func (w *world) must(c Command) Result {
	w.t.Helper()
	res := w.do(c)
	if res.Code != OK || len(res.Skipped) > 0 {
		w.t.Fatalf("%T: code %d %s %v", c, res.Code, res.Text, res.Skipped)
	}
	return res
}

// mustFail is like do but fails the test unless the result has the given code.
func (w *world) refuse(code Code, c Command) {
	w.t.Helper()
	if res := w.do(c); res.Code != code {
		w.t.Fatalf("%T: code %d %q, want %d", c, res.Code, res.Text, code)
	}
}

func (w *world) register(node, boot string, running ...AttemptID) {
	w.t.Helper()
	w.must(&NodeRegister{Name: node, BootID: boot, Journal: "j" + node, Running: running})
}

// newJob returns an ordinary requeueable batch job named "job".
func newJob() NewJob {
	return NewJob{
		Owner: job.Owner{UID: 1000, GID: 100, User: "user"}, Account: "acct",
		Request: job.Request{Name: "job", Partitions: []string{"main"}, Requeue: true,
			Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/home/user"}},
	}
}

// submit submits a job, modified by f if that is not nil, and returns its ID.
func (w *world) submit(f func(*NewJob)) job.ID {
	w.t.Helper()
	n := newJob()
	if f != nil {
		f(&n)
	}
	return w.must(&Submit{Jobs: []NewJob{n}}).Jobs[0]
}

// startCmd returns a command that starts a job or array task on the given core of each named node.
func (w *world) startCmd(id job.ID, task uint32, core int, nodes ...string) *Start {
	w.t.Helper()
	a := job.Allocation{Partition: "main"}
	for _, name := range nodes {
		n := w.m.Snapshot().NodeNamed(name)
		a.Nodes = append(a.Nodes, job.Share{Node: n.ID, Name: name, CPUs: 1, Tasks: 1, MemoryMB: 100, Cores: bitset.Of(core)})
		a.CPUs++
		a.MemoryMB += 100
	}
	a.BatchNode = a.Nodes[0].Node
	return &Start{Job: id, Task: task, Alloc: a, Limit: 10}
}

// start starts an ordinary job on core 0 of each named node.
func (w *world) start(id job.ID, nodes ...string) {
	w.t.Helper()
	w.must(w.startCmd(id, job.NoTask, 0, nodes...))
}

// exit reports that a job's script exited with code and that all its nodes are released.
func (w *world) exit(id job.ID, code uint32) {
	w.t.Helper()
	j := w.job(id)
	for _, s := range j.Alloc.Nodes {
		r := &Report{Job: id, Attempt: j.Attempt, Node: s.Name, Released: true, At: w.now}
		if s.Node == j.Alloc.BatchNode {
			r.Ended = true
			r.Result.ExitCode = code
		}
		w.must(r)
	}
}

func (w *world) job(id job.ID) *job.Job {
	w.t.Helper()
	j := w.m.Snapshot().Job(id)
	if j == nil {
		w.t.Fatalf("job %d is not in memory", id)
	}
	return j
}

// wantState fails the test unless the job has the given state and reason.
func (w *world) is(id job.ID, s job.State, r job.Reason) {
	w.t.Helper()
	if j := w.job(id); j.State != s || j.Reason != r {
		w.t.Fatalf("job %d is %s with reason %s, want %s with %s", id, job.Word(j.State, j.Flags, false), j.Reason, s, r)
	}
}

// ends returns the end state of each attempt of a job that is recorded in the outbox.
func (w *world) ends(id job.ID) []string {
	var out []string
	for _, j := range w.m.Snapshot().OutboxJobs(0) {
		if j.ID == id {
			out = append(out, j.State.String())
		}
	}
	return out
}

func (w *world) cancel(targets ...Target) Result {
	return w.do(&End{Targets: targets, To: job.Cancelled})
}

var _ tester = (*testing.T)(nil)
