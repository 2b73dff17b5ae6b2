package state

import (
	"math"
	"reflect"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/test/framework/entrylog"
)

// tester is the subset of methods shared by testing.T and rapid.T.
type tester interface {
	Name() string
	Helper()
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
}

// harness drives a Machine with a fake clock and keeps the log of applied entries.
type harness struct {
	t         tester
	m         *Machine
	now       job.Time
	index     uint64
	log       [][]byte
	actor     Actor
	auditText string // audit text for each command; "" disables auditing
}

const testStart = job.Time(1_700_000_000_000)

// newHarness returns a harness with the nodes n1 to n4, all up, each with 4 cores, 8000 MB and two
// GPUs. All nodes are in the partitions "main" (the default) and "fenced".
func newHarness(t tester) *harness {
	h := &harness{t: t, m: New(), now: testStart, actor: Actor{UID: 1000, User: "user", Host: "login"}}
	if h.m.Snapshot().Version() < version.Newest {
		h.must(&RaiseVersion{To: version.Newest})
	}
	h.must(&Configure{Cluster: testCluster("n1", "n2", "n3", "n4")})
	for _, n := range []string{"n1", "n2", "n3", "n4"} {
		h.register(n, "boot1")
	}
	return h
}

func testCluster(names ...string) settings.Cluster {
	c := settings.Cluster{
		Name:     "test",
		Licenses: []partition.License{{Name: "lic", Total: 3}},
		Policy:   partition.Policy{TrackMemory: true, AllocCores: true, Requeueing: partition.RequeuePolicy{HoldOnPrologFail: true, RequeueDelay: partition.DefaultRequeueDelay}},
		Mail:     settings.Mail{Program: "/bin/mail"},
		Partitions: []partition.Partition{
			{Name: "main", NodeList: "ALL", Default: true},
			{Name: "fenced", NodeList: "ALL", Fence: partition.FenceProof},
		},
	}
	for _, n := range names {
		c.Nodes = append(c.Nodes, partition.Node{
			Name:     n,
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 8000},
			GRES: gres.Inventory{
				Devices: []gres.Device{{Name: "gpu", Type: "a100", Index: 0}, {Name: "gpu", Type: "a100", Index: 1}},
				Counts:  []gres.Item{{Name: "scratch", Count: 10}},
			},
		})
	}
	return c
}

// do advances the clock by one second and applies c in its own entry.
func (h *harness) do(c Command) Result {
	h.t.Helper()
	e := NewEnvelope(c, h.actor, RequestID{})
	e.AuditText = h.auditText
	return h.apply(e)[0]
}

func (h *harness) apply(commands ...Envelope) []Result {
	h.t.Helper()
	h.now += 1000
	return h.applyEntry(&Entry{Now: h.now, Commands: commands})
}

func (h *harness) applyEntry(e *Entry) []Result {
	h.t.Helper()
	h.index++
	h.log = append(h.log, e.Encode(nil))
	if err := entrylog.Observe(h.t.Name(), h, h.index, e); err != nil {
		h.t.Fatalf("%v", err)
	}
	res, err := h.m.Apply(h.index, e)
	if err != nil {
		h.t.Fatalf("entry %d: %v", h.index, err)
	}
	return res
}

// must is like do but fails the test unless the command fully succeeds.
func (h *harness) must(c Command) Result {
	h.t.Helper()
	res := h.do(c)
	if res.Code != OK || len(res.Skipped) > 0 {
		h.t.Fatalf("%T: code %d %s %v", c, res.Code, res.Text, res.Skipped)
	}
	return res
}

// mustFail is like do but fails the test unless the result has the given code.
func (h *harness) mustFail(code Code, c Command) {
	h.t.Helper()
	if res := h.do(c); res.Code != code {
		h.t.Fatalf("%T: code %d %q, want %d", c, res.Code, res.Text, code)
	}
}

// commented returns the request of a job with another comment.
func (h *harness) commented(id job.ID, comment string) *job.Request {
	request := *h.job(id).Request
	request.Comment = comment
	return &request
}

func (h *harness) register(node, boot string, running ...AttemptID) {
	h.t.Helper()
	h.must(&NodeRegister{Name: node, BootID: boot, Journal: "j" + node, Running: running, NewestVersion: version.Newest})
}

// lose sets silent nodes down, and at once releases the attempts that they must have frozen.
func (h *harness) lose(nodes ...job.NodeID) {
	h.t.Helper()
	h.apply(NewEnvelope(&NodeUnresponsive{Nodes: nodes, Down: true}, h.actor, RequestID{}), NewEnvelope(frozenUpTo(math.MaxUint32, nodes...), h.actor, RequestID{}))
}

// frozenUpTo returns the command that releases the attempts that silent nodes freeze within the given seconds.
func frozenUpTo(seconds uint32, nodes ...job.NodeID) *ReleaseFenced {
	c := &ReleaseFenced{}
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, FencedNode{n, seconds})
	}
	return c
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
func (h *harness) submit(f func(*NewJob)) job.ID {
	h.t.Helper()
	n := newJob()
	if f != nil {
		f(&n)
	}
	return h.must(&Submit{Jobs: []NewJob{n}}).Jobs[0]
}

// startCmd returns a command that starts a job or array task on the given core of each named node.
func (h *harness) startCmd(id job.ID, task uint32, core int, nodes ...string) *Start {
	h.t.Helper()
	a := job.Allocation{Partition: "main"}
	for _, name := range nodes {
		n := h.m.Snapshot().NodeByName(name)
		a.Nodes = append(a.Nodes, job.Share{Node: n.ID, Name: name, CPUs: 1, Tasks: 1, MemoryMB: 100, Cores: bitset.Of(core)})
		a.CPUs++
		a.MemoryMB += 100
	}
	a.BatchNode = a.Nodes[0].Node
	start := &Start{Job: id, Task: task, Alloc: a, Limit: 10}
	if j := h.m.Snapshot().Job(id); j != nil {
		start.Revision = j.Revision
	}
	return start
}

// start starts an ordinary job on core 0 of each named node.
func (h *harness) start(id job.ID, nodes ...string) {
	h.t.Helper()
	h.must(h.startCmd(id, job.NoTask, 0, nodes...))
}

// exit reports that a job's script exited with code and that all its nodes are released.
func (h *harness) exit(id job.ID, code uint32) {
	h.t.Helper()
	j := h.job(id)
	for _, s := range j.Alloc.Nodes {
		r := &AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: s.Name, Released: true, At: h.now}
		if s.Node == j.Alloc.BatchNode {
			r.Ended = true
			r.Result.ExitCode = code
		}
		h.must(r)
	}
}

func (h *harness) job(id job.ID) *job.Job {
	h.t.Helper()
	j := h.m.Snapshot().Job(id)
	if j == nil {
		h.t.Fatalf("job %d is not in memory", id)
	}
	return j
}

// wantState fails the test unless the job has the given state and reason.
func (h *harness) wantState(id job.ID, s job.State, r job.Reason) {
	h.t.Helper()
	if j := h.job(id); j.State != s || j.Reason != r {
		h.t.Fatalf("job %d is %s with reason %s, want %s with %s", id, job.StateName(j.State, j.Flags, false), j.Reason, s, r)
	}
}

// ends returns the end state of each attempt of a job that is recorded in the outbox.
func (h *harness) ends(id job.ID) []string {
	var out []string
	for _, j := range h.m.Snapshot().OutboxJobs(0) {
		if j.ID == id {
			out = append(out, j.State.String())
		}
	}
	return out
}

func (h *harness) cancel(targets ...Target) Result {
	return h.do(&Terminate{Targets: targets, FinalState: job.Cancelled})
}

var _ tester = (*testing.T)(nil)

// mustSkip is like do but fails the test unless exactly one job is skipped, with the given code.
func (h *harness) mustSkip(code Code, c Command) {
	h.t.Helper()
	if res := h.do(c); len(res.Skipped) != 1 || res.Skipped[0].Code != code {
		h.t.Fatalf("%T: %+v, want a job skipped with code %d", c, res, code)
	}
}

// reconfigure applies the configuration of newHarness, modified by edit.
func (h *harness) reconfigure(edit func(*settings.Cluster)) {
	h.t.Helper()
	c := testCluster("n1", "n2", "n3", "n4")
	edit(&c)
	h.must(&Configure{Cluster: c})
}

func wantEqual[T any](t tester, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
