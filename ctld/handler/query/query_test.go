package query

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/slurm/format"
	"muster/state"
	"muster/test/framework/handlertest"
)

// fakeCore is a controller that consists only of a real state machine. It also serves as its own
// ledger. The embedded interface is nil, so unimplemented methods panic.
type fakeCore struct {
	service.Core
	m         *state.Machine
	now       job.Time
	index     uint64
	diagnoses map[job.ID]sched.Diagnosis
	blobs     map[job.Hash][]byte
}

func (c *fakeCore) Snapshot() *state.Snapshot      { return c.m.Snapshot() }
func (c *fakeCore) Now() job.Time                  { return c.now }
func (c *fakeCore) Usage(job.ID) (job.Usage, bool) { return job.Usage{}, false }
func (*fakeCore) SendCommand(_ context.Context, node string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
}

func (c *fakeCore) Live(string) (api.NodeLive, bool) {
	return api.NodeLive{Load: 62}, true
}
func (c *fakeCore) LogLevel() slog.Level                                   { return slog.LevelInfo }
func (c *fakeCore) Ledger() service.Ledger                                 { return c }
func (c *fakeCore) Sign([]byte) (signature, certificate []byte, err error) { return nil, nil, nil }
func (c *fakeCore) Counters() service.Counters                             { return service.Counters{Submitted: 3} }
func (c *fakeCore) Controllers() []service.Controller {
	return []service.Controller{{Name: "c1", Leader: true, Up: true}}
}
func (c *fakeCore) JobsKeepingDevices() []job.ID { return slices.Sorted(maps.Keys(c.diagnoses)) }
func (c *fakeCore) Diagnosis(id job.ID) (v sched.Diagnosis, ok bool) {
	v, ok = c.diagnoses[id]
	return
}
func (c *fakeCore) Blob(_ context.Context, h job.Hash) ([]byte, error) {
	if b, ok := c.blobs[h]; ok {
		return b, nil
	}
	return nil, errors.New("no such blob")
}

// Audits implements service.Ledger from the snapshot's outbox.
func (c *fakeCore) Incidents(context.Context, job.Time, func(*job.Incident) bool) error {
	return nil
}

func (c *fakeCore) HealthHistory(context.Context, job.Time, job.Time, func(uint64, *health.Transition) bool) error {
	return nil
}

func (c *fakeCore) Audits(_ context.Context, from, to job.Time, f func(*accounting.Audit) bool) error {
	for _, r := range c.m.Snapshot().Outbox(0) {
		if a := r.Audit; a != nil && a.At >= from && (to == 0 || a.At < to) && !f(a) {
			return nil
		}
	}
	return nil
}

// Jobs implements service.Ledger from the snapshot's outbox.
func (c *fakeCore) Jobs(ctx context.Context, _ accounting.Lookup, f func(*job.Job) bool) error {
	return c.Scan(ctx, nil, accounting.Scan{}, f)
}

// JobIDs implements service.Ledger.
func (c *fakeCore) JobIDs(_ context.Context, sluids []uint64) ([]job.ID, error) {
	var ids []job.ID
	for _, j := range c.m.Snapshot().OutboxJobs(0) {
		if slices.Contains(sluids, j.RecordSLUID()) {
			ids = append(ids, j.ID)
		}
	}
	return ids, nil
}

// Scan implements service.Ledger.
func (c *fakeCore) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	return handlertest.ScanOutbox(c.m.Snapshot(), scan, f)
}

// JobsBackward implements service.Ledger. No handler in this package uses it.
func (c *fakeCore) JobsBackward(context.Context, service.HistoryScan, func(uint64, *job.Job)) (service.HistoryPosition, error) {
	return service.HistoryPosition{}, nil
}

// JobsByNumber implements service.Ledger. No handler in this package uses it.
func (c *fakeCore) JobsByNumber(context.Context, []uint64, func(uint64, *job.Job) bool) error {
	return nil
}

func (c *fakeCore) mustApply(t testing.TB, cmd state.Command) state.Result {
	t.Helper()
	c.now += 1000
	c.index++
	e := &state.Entry{Now: c.now, Commands: []state.Envelope{state.NewEnvelope(cmd, state.Actor{}, state.RequestID{})}}
	res, err := c.m.Apply(c.index, e)
	if err != nil {
		t.Fatal(err)
	}
	if res[0].Code != state.OK {
		t.Fatalf("%T: %d %s", cmd, res[0].Code, res[0].Text)
	}
	return res[0]
}

// newCore returns a controller with four nodes, each with 8 CPUs and 4 GPUs.
func newCore(t testing.TB) *fakeCore {
	t.Helper()
	c := &fakeCore{m: state.New(), now: 1_700_000_000_000, diagnoses: map[job.ID]sched.Diagnosis{}, blobs: map[job.Hash][]byte{{1}: []byte("#!/bin/sh\ntrue\n")}}
	cluster := settings.Cluster{
		Name: "test", Licenses: []partition.License{{Name: "foo", Total: 4}, {Name: "bar", Total: 2}},
		Policy:     partition.Policy{TrackMemory: true, AllocCores: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}},
		Limits:     settings.Limits{MaxArraySize: 1001},
		Timers:     settings.Timers{KillWait: 5},
		Partitions: []partition.Partition{{Name: "debug", NodeList: "n[1-4]", Default: true, MaxTime: 1440, DefaultTime: 10}, {Name: "short", NodeList: "n[1-2]", MaxTime: 5}},
	}
	for i := range 4 {
		cluster.Nodes = append(cluster.Nodes, partition.Node{
			Name: fmt.Sprintf("n%d", i+1), Features: []string{"fast"}, Weight: 1,
			Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 4000},
			GRES:     gres.Inventory{Devices: []gres.Device{{Name: "gpu", Index: 0}, {Name: "gpu", Index: 1}, {Name: "gpu", Index: 2}, {Name: "gpu", Index: 3}}},
		})
	}
	c.mustApply(t, &state.Configure{Cluster: cluster})
	for i := range 4 {
		c.mustApply(t, &state.NodeRegister{Name: fmt.Sprintf("n%d", i+1), BootID: "b", Journal: "j", HostName: "host"})
	}
	return c
}

func (c *fakeCore) submit(t *testing.T, change func(*state.NewJob)) job.ID {
	t.Helper()
	n := state.NewJob{
		Owner: job.Owner{UID: 1001, GID: 100, User: "alice", Group: "users"}, Account: "phys", QOS: "normal", Priority: 100,
		Request: job.Request{Name: "job", Partitions: []string{"debug"}, Size: job.Size{Tasks: 2, MinCPUs: 2}, Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/home/alice"}},
	}
	if change != nil {
		change(&n)
	}
	return c.mustApply(t, &state.Submit{Jobs: []state.NewJob{n}}).Jobs[0]
}

func (c *fakeCore) start(t *testing.T, id job.ID, task uint32, node string) {
	t.Helper()
	n := c.m.Snapshot().NodeByName(node)
	use := c.m.Snapshot().NodeUse(n.ID)
	first := 0
	if use != nil {
		first = use.Cores.Len()
	}
	c.mustApply(t, &state.Start{Job: id, Task: task, Limit: 10, Alloc: job.Allocation{
		Partition: "debug", CPUs: 2, MemoryMB: 200, BatchNode: n.ID,
		Nodes: []job.Share{{Node: n.ID, Name: node, CPUs: 2, Tasks: 2, MemoryMB: 200, Cores: bitset.Of(first, first+1)}},
	}})
}

func (c *fakeCore) exit(t *testing.T, id job.ID, code uint32) {
	t.Helper()
	j := c.m.Snapshot().Job(id)
	c.mustApply(t, &state.AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, BootID: "b", Ended: true, Released: true, Result: job.Result{ExitCode: code}, At: c.now})
}

// call invokes an RPC as uid and decodes all chunks into reply.
func (c *fakeCore) call(t *testing.T, uid uint32, method api.AnyMethod, query, reply wire.Message) error {
	t.Helper()
	sent := 0
	r := &service.Request{Call: api.Call{Method: method.Info().Name, Body: wire.Encode(nil, query)}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid, User: userNames[uid]}}
	r.Send = func(b []byte) error {
		sent++
		return wire.Decode(b, reply)
	}
	err := serve(t.Context(), c, method, r)
	if err == nil && (sent == 0 || r.Index != c.m.Snapshot().Index()) {
		t.Errorf("%s: %d chunks, index %d", r.Method, sent, r.Index)
	}
	return err
}

// serve passes r to the handler of method.
func serve(ctx context.Context, core service.Core, method api.AnyMethod, r *service.Request) error {
	methods := Methods()
	at := slices.IndexFunc(methods, func(m service.Method) bool { return m.MethodInfo == method.Info() })
	return methods[at].Handle(ctx, core, r)
}

func (c *fakeCore) jobs(t *testing.T, q api.JobQuery) *api.JobList {
	t.Helper()
	var list api.JobList
	if err := c.call(t, 0, api.MethodJobs, &q, &list); err != nil {
		t.Fatal(err)
	}
	return &list
}

func formatJobs(list *api.JobList) string {
	var s []string
	for i := range list.Jobs {
		r := &list.Jobs[i]
		s = append(s, string(format.AppendJobID(nil, r))+":"+job.StateName(r.State, r.Flags, true))
	}
	return strings.Join(s, " ")
}

func TestJobFilters(t *testing.T) {
	c := newCore(t)
	a := c.submit(t, nil)
	b := c.submit(t, func(n *state.NewJob) {
		n.Owner = job.Owner{UID: 1002, User: "bob"}
		n.Account = "bio"
		n.Request.Name = "other"
		n.Request.Partitions = []string{"short", "debug"}
	})
	array := c.submit(t, func(n *state.NewJob) {
		n.Tasks = taskset.Of(1, 2, 3, 5)
		n.Throttle = 2
	})
	c.start(t, a, job.NoTask, "n2")
	c.start(t, array, 1, "n1")
	done := c.submit(t, nil)
	c.start(t, done, job.NoTask, "n3")
	c.exit(t, done, 3)
	live := uint32(1<<job.Pending | 1<<job.Running)
	for _, q := range []struct {
		query api.JobQuery
		want  string
	}{
		{api.JobQuery{States: live}, "1:R 2:PD 3_[2-3,5%2]:PD 3_1:R"},
		{api.JobQuery{AnyState: true}, "1:R 2:PD 3_[2-3,5%2]:PD 3_1:R 5:F"},
		{api.JobQuery{AnyState: true, Users: []string{"bob"}}, "2:PD"},
		{api.JobQuery{AnyState: true, Users: []string{"1002"}, NotUser: true, States: live}, "1:R 3_[2-3,5%2]:PD 3_1:R 5:F"},
		{api.JobQuery{States: 1 << job.Running}, "1:R 3_1:R"},
		{api.JobQuery{AnyState: true, Names: []string{"other"}}, "2:PD"},
		{api.JobQuery{AnyState: true, Accounts: []string{"bio", "none"}}, "2:PD"},
		{api.JobQuery{AnyState: true, Partitions: []string{"short"}}, "2:PD"},
		{api.JobQuery{AnyState: true, Nodes: []string{"n2", "n4"}}, "1:R"},
		{api.JobQuery{AnyState: true, QOS: []string{"high"}}, ""},
		{api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: 3}}}, "3_[2-3,5%2]:PD 3_1:R"},
		{api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: 4}}}, "3_1:R"},
		{api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: 3, Task: 5, HasTask: true}, {ID: 3, Task: 1, HasTask: true}}}, "3_5:PD 3_1:R"},
		{api.JobQuery{States: live, Jobs: []api.JobRef{{ID: done}}}, ""},
		{api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: b}, {ID: 99}, {ID: b}}}, "2:PD"},
	} {
		if got := formatJobs(c.jobs(t, q.query)); got != q.want {
			t.Errorf("%+v:\ngot  %s\nwant %s", q.query, got, q.want)
		}
	}
	var e *api.Error
	if err := c.call(t, 0, api.MethodJobs, &api.JobQuery{Jobs: []api.JobRef{{ID: 99}}}, &api.JobList{}); !errors.As(err, &e) || e.Kind != api.ErrNotFound {
		t.Errorf("one unknown job: %v", err)
	}
}

func TestJobRecord(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(n *state.NewJob) {
		n.Request.Size.CPUsPerTask = 3
		n.Request.Size.MinCPUs = 6
		n.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Type: "a100", Count: 1}}
	})
	c.diagnoses[id] = sched.Diagnosis{Job: id, Planned: c.now + 60_000, Nodes: []job.NodeID{c.m.Snapshot().NodeByName("n3").ID},
		Reasons: []job.PendingReason{job.NodesUnavailable(1, "n4")}}
	list := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll})
	r := &list.Jobs[0]
	if format.Reason(r) != "ReqNodeNotAvail, UnavailableNodes:n4" || r.SchedNodes != "n3" || r.Times.Planned != c.diagnoses[id].Planned {
		t.Errorf("diagnosis: %s, %s, %d", format.Reason(r), r.SchedNodes, r.Times.Planned)
	}
	if r.Count != (api.JobCount{Nodes: 1, MaxNodes: 2, CPUs: 6, Tasks: 2}) || r.Times.Limit != 10 || r.Memory.MB != 100 || r.Memory.Per != job.MemoryPerCPU {
		t.Errorf("defaults: %+v, limit %d, memory %+v", r.Count, r.Times.Limit, r.Memory)
	}
	if a := r.Requested; a.CPUs != 6 || a.MemoryMB != 600 || a.Nodes != 1 || len(a.GRES) != 1 || a.GRES[0] != (gres.Item{Name: "gpu", Type: "a100", Count: 1}) {
		t.Errorf("requested TRES: %+v", a)
	}
	if base := c.jobs(t, api.JobQuery{AnyState: true}).Jobs[0]; base.Request != nil || base.Alloc != nil || base.Requested.CPUs != 0 || base.End != nil || base.SchedNodes != "" {
		t.Errorf("record has parts that were not requested: %+v", base)
	}
	c.start(t, id, job.NoTask, "n2")
	r = &c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll}).Jobs[0]
	if r.Nodes != "n2" || r.BatchHost != "n2" || r.Count.CPUs != 2 || r.Used.MemoryMB != 200 || r.Partition != "debug" || r.Alloc == nil {
		t.Errorf("running: %+v", r)
	}
}

func TestChunks(t *testing.T) {
	c := newCore(t)
	for range api.RecordsPerChunk(0) + 5 {
		c.submit(t, nil)
	}
	chunks := 0
	r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}, Call: api.Call{Body: wire.Encode(nil, &api.JobQuery{AnyState: true})}}
	var list api.JobList
	r.Send = func(b []byte) error {
		chunks++
		return wire.Decode(b, &list)
	}
	if err := serve(t.Context(), c, api.MethodJobs, r); err != nil {
		t.Fatal(err)
	}
	if chunks != 2 || len(list.Jobs) != api.RecordsPerChunk(0)+5 {
		t.Errorf("%d jobs in %d chunks", len(list.Jobs), chunks)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := serve(ctx, c, api.MethodJobs, r); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled request: got %v, want context.Canceled", err)
	}
}

func TestAccounting(t *testing.T) {
	c := newCore(t)
	query := func(q api.AcctQuery) string {
		t.Helper()
		var list api.JobList
		if err := c.call(t, 0, api.MethodAccounting, &q, &list); err != nil {
			t.Fatal(err)
		}
		return formatJobs(&list)
	}
	good := c.submit(t, nil)
	bad := c.submit(t, nil)
	run := c.submit(t, nil)
	c.submit(t, nil)
	for i, id := range []job.ID{good, bad, run} {
		c.start(t, id, job.NoTask, fmt.Sprintf("n%d", i+1))
	}
	c.exit(t, good, 0)
	c.exit(t, bad, 1)
	ended := c.now
	for _, q := range []struct {
		query api.AcctQuery
		want  string
	}{
		{api.AcctQuery{}, "1:CD 2:F 3:R 4:PD"},
		{api.AcctQuery{ByState: true, Filter: api.JobQuery{States: 1 << job.Failed}}, "2:F"},
		{api.AcctQuery{ByState: true, Filter: api.JobQuery{States: 1<<job.Running | 1<<job.Pending}, From: c.now}, "3:R 4:PD"},
		{api.AcctQuery{From: ended + 3_600_000}, "3:R 4:PD"},
		{api.AcctQuery{To: 1_700_000_000_000}, ""},
		{api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: good}, {ID: run}}}}, "1:CD 3:R"},
		{api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: 99}}}}, ""},
		{api.AcctQuery{MinCPUs: 1}, "1:CD 2:F 3:R"},
		{api.AcctQuery{Groups: []string{"none"}}, ""},
	} {
		if got := query(q.query); got != q.want {
			t.Errorf("%+v: got %s, want %s", q.query, got, q.want)
		}
	}
	// A job with a future begin time is found by a period that extends past it, or by its ID.
	c.submit(t, func(n *state.NewJob) { n.Request.Timing.Begin = c.now + 3_600_000 })
	for _, q := range []struct {
		query api.AcctQuery
		want  string
	}{
		{api.AcctQuery{From: ended}, "3:R 4:PD"},
		{api.AcctQuery{From: c.now + 1, To: c.now + 7_200_000}, "3:R 4:PD 5:PD"},
		{api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: 5}}}}, "5:PD"},
	} {
		if got := query(q.query); got != q.want {
			t.Errorf("%+v: got %s, want %s", q.query, got, q.want)
		}
	}
	// Purged jobs are still listed.
	c.mustApply(t, &state.Purge{Jobs: []job.ID{good, bad}})
	if got := query(api.AcctQuery{}); got != "1:CD 2:F 3:R 4:PD" {
		t.Errorf("after the purge: %s", got)
	}
}

func TestNodes(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	c.start(t, id, job.NoTask, "n2")
	reason := "bad disk"
	c.mustApply(t, &state.UpdateNodes{Names: []string{"n4"}, State: "DRAIN", Reason: &reason})
	var list api.NodeList
	if err := c.call(t, 1001, api.MethodNodes, &api.NodeQuery{}, &list); err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range list.Nodes {
		n := &list.Nodes[i]
		got = append(got, fmt.Sprintf("%s %s %d %s", n.Name, format.NodeState(n.Base, n.Flags, true), n.Used.CPUs, strings.Join(n.Partitions, ",")))
	}
	if want := "n1 idle 0 debug,short; n2 mix 2 debug,short; n3 idle 0 debug; n4 drain 0 debug"; strings.Join(got, "; ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, "; "), want)
	}
	if p := list.Partitions; len(p) != 2 || p[0].Nodes != "n[1-4]" || p[0].Total.CPUs != 32 || p[0].Total.GRES[0].Count != 16 || strings.Join(p[1].NodeNames, ",") != "n1,n2" {
		t.Errorf("partitions: %+v", p)
	}
	list = api.NodeList{}
	if err := c.call(t, 1001, api.MethodNodes, &api.NodeQuery{Names: []string{"n3", "none"}}, &list); err != nil || len(list.Nodes) != 1 {
		t.Errorf("by name: %d nodes, %v", len(list.Nodes), err)
	}
}

func TestClusterQueries(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	var licenses api.LicenseList
	if err := c.call(t, 1, api.MethodLicenses, &api.NameQuery{}, &licenses); err != nil || len(licenses.Licenses) != 2 || licenses.Licenses[0].Name != "bar" {
		t.Errorf("licenses: %+v, %v", licenses, err)
	}
	var conf api.ConfigReply
	if err := c.call(t, 1, api.MethodConfig, &api.NameQuery{}, &conf); err != nil || conf.Source != "" {
		t.Errorf("config: %v", err)
	}
	values := map[string]string{}
	for _, p := range conf.Pairs {
		values[p.Key] = p.Value
	}
	if values["MaxArraySize"] != "1001" || values["KillWait"] != "5 sec" || values["ClusterName"] != "test" || values["NEXT_JOB_ID"] != (id+1).String() {
		t.Errorf("config: %v", values)
	}
	var stats api.StatsReply
	if err := c.call(t, 1, api.MethodStats, &api.NameQuery{}, &stats); err != nil || stats.Jobs.Pending != 1 || stats.Jobs.Submitted != 3 {
		t.Errorf("stats: %+v, %v", stats, err)
	}
	var ping api.PingReply
	if err := c.call(t, 1, api.MethodPing, &api.NameQuery{}, &ping); err != nil || len(ping.Controllers) != 1 {
		t.Errorf("ping: %+v, %v", ping, err)
	}
	var script api.ScriptReply
	if err := c.call(t, 1001, api.MethodScript, &api.ScriptRequest{Job: api.JobRef{ID: id}}, &script); err != nil || string(script.Data) != "#!/bin/sh\ntrue\n" {
		t.Errorf("script: %q, %v", script.Data, err)
	}
	var e *api.Error
	if err := c.call(t, 1002, api.MethodScript, &api.ScriptRequest{Job: api.JobRef{ID: id}}, &script); !errors.As(err, &e) || e.Kind != api.ErrDenied {
		t.Errorf("another user's script: %v", err)
	}
	if err := c.call(t, 0, api.MethodJobs, &badMessage{}, &api.JobList{}); !errors.As(err, &e) || e.Kind != api.ErrInvalid {
		t.Errorf("a malformed query: %v", err)
	}
}

// badMessage encodes a number in a field where a job query has a list.
type badMessage struct{}

func (*badMessage) Code(w *wire.Coder) {
	n := uint64(7)
	w.Uint64(2, &n)
}

// UsageRollup implements service.Ledger by summing the snapshot's outbox, running jobs and
// reservations.
func (c *fakeCore) UsageRollup(_ context.Context, from, to job.Time, _ rollup.Live) (*rollup.Report, error) {
	u := rollup.NewReport(rollup.Calendar{Zone: time.UTC}, from.Unix(), to.Unix())
	for _, r := range c.m.Snapshot().Outbox(0) {
		u.Add(&r)
	}
	for j := range c.m.Snapshot().AllocatedJobs() {
		u.AddJob(j, j.Period(c.now))
	}
	for v := range c.m.Snapshot().Reservations() {
		if e := c.m.Snapshot().ReservationEvent(v, c.now); e != nil {
			u.Add(&accounting.Record{Event: e})
		}
	}
	return u, nil
}

// A job that needs more nodes than are available gets Slurm's special reason text, unless it names
// its nodes.
func TestReason_NodesDown(t *testing.T) {
	for named, want := range map[string]string{"": "Nodes required for job are DOWN, DRAINED or reserved for jobs in higher priority partitions", "n4": "ReqNodeNotAvail, UnavailableNodes:n4"} {
		c := newCore(t)
		id := c.submit(t, func(n *state.NewJob) {
			n.Request.Size.MinNodes = uint32(len(c.m.Snapshot().Partition(n.Request.Partitions[0]).Nodes))
			if named != "" {
				n.Request.Placement.Nodes = []string{named}
			}
		})
		c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{job.NodesUnavailable(1, "n4")}}
		list := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll})
		if got := format.Reason(&list.Jobs[0]); got != want {
			t.Errorf("nodes %q: %s, want %s", named, got, want)
		}
	}
}

// The reason depends on the number of unavailable nodes, of which the detail may name only some.
func TestReason_CountsUnlistedNodes(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(n *state.NewJob) { n.Request.Size.MinNodes = 2 })
	for count, want := range map[int]job.Reason{2: job.ReasonReqNodeNotAvail, 3: job.ReasonResources} {
		reason := job.NodesUnavailable(count, fmt.Sprintf("n1,and %d more", count-1))
		c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{reason}}
		if got := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll}).Jobs[0].Reason; got != want {
			t.Errorf("%d of 4 nodes unavailable: got %s, want %s", count, got, want)
		}
	}
}

func TestReason_Maintenance(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(*state.NewJob) {})
	c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{{Reason: job.ReasonReqNodeNotAvail, Detail: "Reserved for maintenance"}}}
	list := c.jobs(t, api.JobQuery{AnyState: true, Fields: api.JobAll})
	if got := format.Reason(&list.Jobs[0]); got != "ReqNodeNotAvail, Reserved for maintenance" {
		t.Errorf("the reason is %q", got)
	}
}

// A throttled array shows JobArrayTaskLimit even before a scheduling cycle has run.
func TestReason_ArrayThrottled(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(n *state.NewJob) {
		n.Tasks = taskset.Range(0, 3)
		n.Throttle = 1
	})
	reason := func() (r job.Reason) {
		list := c.jobs(t, api.JobQuery{AnyState: true})
		for i := range list.Jobs {
			if list.Jobs[i].State == job.Pending {
				r = list.Jobs[i].Reason
			}
		}
		return r
	}
	if got := reason(); got != job.ReasonNone {
		t.Errorf("before a task runs: got reason %s", got)
	}
	c.start(t, id, 0, "n1")
	if got := reason(); got != job.ReasonJobArrayTaskLimit {
		t.Errorf("while a task runs: got reason %s", got)
	}
}

// As in Slurm, the last pending task is shown by its index once other tasks have started.
func TestJobRecord_LastPendingTask(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(n *state.NewJob) {
		n.Tasks = taskset.Range(0, 3)
		n.Throttle = 2
	})
	waiting := func() api.JobArray {
		return c.jobs(t, api.JobQuery{States: 1 << job.Pending, FlagsMaskState: true}).Jobs[0].Array
	}
	c.start(t, id, 0, "n1")
	if a := waiting(); a.Pending != "1-2" {
		t.Errorf("two pending tasks: %+v", a)
	}
	c.start(t, id, 1, "n1")
	if a := waiting(); a.Pending != "" || a.Task != 2 {
		t.Errorf("one pending task: %+v", a)
	}
	one := c.submit(t, func(n *state.NewJob) { n.Tasks = taskset.Of(5) })
	if a := c.jobs(t, api.JobQuery{Jobs: []api.JobRef{{ID: one}}, AnyState: true}).Jobs[0].Array; a.Pending != "5" {
		t.Errorf("an array of one: %+v", a)
	}
}

// A job whose partitions are all down shows PartitionDown without a diagnosis, even right after
// being released.
func TestReason_PartitionDown(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	p := *c.m.Snapshot().Partition(c.m.Snapshot().Job(id).Request.Partitions[0])
	p.State = partition.PartitionDown
	c.mustApply(t, &state.SetPartition{Value: p})
	c.diagnoses[id] = sched.Diagnosis{Job: id, Reasons: []job.PendingReason{{Reason: job.ReasonJobHeldUser}}}
	for range 2 {
		if got := c.jobs(t, api.JobQuery{AnyState: true}).Jobs[0].Reason; got != job.ReasonPartitionDown {
			t.Errorf("got reason %s, want PartitionDown", got)
		}
		delete(c.diagnoses, id)
	}
}

func TestCountGPUs_ExcludesUnavailableNodes(t *testing.T) {
	c := newCore(t)
	if got := readmodel.CountGPUs(c.Snapshot(), c); got.Total != 16 || got.Free != 16 {
		t.Fatalf("got %+v, want 16 free GPUs", got)
	}
	reason := "test"
	c.mustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
	c.mustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "DOWN", Reason: &reason})
	if got := readmodel.CountGPUs(c.Snapshot(), c); got.Free != 8 || got.Unavailable != 8 || got.Allocated != 0 {
		t.Errorf("got %+v, want 8 free and 8 unavailable GPUs", got)
	}
}

// userNames has the owners of the tests' jobs.
var userNames = map[uint32]string{1001: "alice", 1002: "bob"}
