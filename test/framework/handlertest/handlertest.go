// Package handlertest provides a fake controller for testing RPC handlers. It applies commands
// directly to a single state machine, without Raft or a network.
package handlertest

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/pb"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/slurm/submitfilter"
	"muster/state"
	"muster/test/framework/entrylog"
	"muster/test/framework/nsstest"
)

// Core is a fake service.Core that applies proposals synchronously. The embedded interface is nil,
// so a handler that calls a method not implemented here panics.
type Core struct {
	service.Core
	Machine *state.Machine
	Methods []service.Method // registered RPC handlers
	Time    job.Time
	Signals []service.Signal // signals sent to jobs so far
	Members []service.Controller
	// Directory is the name service. It is empty at first.
	Directory nsstest.Directory
	index     uint64
	filter    *submitfilter.Runner

	issuedIDs uint32 // by NewRequestID; the commands of a batch share their index
}

// Explain implements service.Core. There is no scheduler, so an analysis never finishes.
func (c *Core) Explain(context.Context, uint32, job.ID) (*explain.Explanation, bool, error) {
	return nil, false, service.ErrUnfinished
}

// AccountProblems implements service.Core.
func (c *Core) AccountProblems() []api.HostProblem { return nil }

// Aggregates implements service.Core. It shares nothing, so that results do not depend on timing.
func (c *Core) Aggregates() *service.Aggregates { return &service.Aggregates{} }

// Authority implements service.Core. The result only tells the time.
func (c *Core) Authority() service.Authority { return authority{now: c.Time} }

type authority struct {
	service.Authority
	now job.Time
}

// WallClock implements service.Authority.
func (a authority) WallClock() job.Time { return a.now }

// Snapshot implements service.Core.
func (c *Core) Snapshot() *state.Snapshot { return c.Machine.Snapshot() }

// WaitIndex implements service.Core. It never blocks, because proposals are applied synchronously.
func (c *Core) WaitIndex(context.Context, uint64) (*state.Snapshot, error) { return c.Snapshot(), nil }

// Now implements service.Core.
func (c *Core) Now() job.Time { return c.Time }

// Ledger implements service.Core. The ledger is always empty.
func (c *Core) Ledger() service.Ledger { return emptyLedger{} }

// Controllers implements service.Core.
func (c *Core) Controllers() []service.Controller { return c.Members }

// SendCommand implements service.Core. No node is connected.
func (c *Core) SendCommand(_ context.Context, node string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
}

// Forecast implements service.Core.
func (c *Core) Forecast(_ context.Context, snap *state.Snapshot, n *state.NewJob) (*probe.Forecast, error) {
	return feed.Forecast(snap, c.Time, sched.Budget{}, n), nil
}

// JobsKeepingDevices implements service.Core. There is no plan.
func (c *Core) JobsKeepingDevices() []job.ID { return nil }

// Sign implements service.Core.
func (c *Core) Sign([]byte) (signature, certificate []byte, err error) { return nil, nil, nil }

// SubmitFilter implements service.Core. A test that runs a script must stop the result.
func (c *Core) SubmitFilter() *submitfilter.Runner {
	if c.filter == nil {
		c.filter = submitfilter.NewRunner(submitfilter.Config{Log: slog.New(slog.DiscardHandler)})
	}
	return c.filter
}

// Signal implements service.Core.
func (c *Core) Signal(_ context.Context, signals ...service.Signal) []error {
	c.Signals = append(c.Signals, signals...)
	return make([]error, len(signals))
}

// Propose implements service.Core.
func (c *Core) Propose(_ context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	results, index, err := c.commit([]state.Envelope{e}, blobs)
	if err != nil {
		return state.Result{}, 0, err
	}
	return results[0], index, nil
}

// ProposeAll implements service.Core with a single entry.
func (c *Core) ProposeAll(_ context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	return c.commit(list, nil)
}

func (c *Core) commit(list []state.Envelope, blobs []state.Blob) ([]state.Result, uint64, error) {
	c.index++
	c.Time++
	entry := &state.Entry{Now: c.Time, Commands: list, Blobs: blobs}
	if err := entrylog.Observe("", c.Machine, c.index, entry); err != nil {
		return nil, 0, err
	}
	results, err := c.Machine.Apply(c.index, entry)
	if err != nil {
		return nil, 0, err
	}
	return results, c.index, nil
}

type emptyLedger struct{ service.Ledger }

func (emptyLedger) JobsBackward(context.Context, service.HistoryScan, func(uint64, *job.Job)) (service.HistoryPosition, error) {
	return service.HistoryPosition{}, nil
}

func (emptyLedger) UsageRollup(context.Context, job.Time, job.Time, rollup.Live) (*rollup.Report, error) {
	return &rollup.Report{}, nil
}

func (emptyLedger) Incidents(context.Context, job.Time, func(*job.Incident) bool) error {
	return nil
}

func (emptyLedger) HealthHistory(context.Context, job.Time, job.Time, func(uint64, *health.Transition) bool) error {
	return nil
}

func (emptyLedger) Audits(context.Context, job.Time, job.Time, func(*accounting.Audit) bool) error {
	return nil
}

func (emptyLedger) Jobs(context.Context, accounting.Lookup, func(*job.Job) bool) error { return nil }

func (emptyLedger) JobIDs(context.Context, []uint64) ([]job.ID, error) { return nil, nil }

// NewUnconfigured returns a controller that has no cluster configuration.
func NewUnconfigured(methods ...[]service.Method) *Core {
	return &Core{Machine: state.New(), Time: 1_796_000_000_000, Methods: slices.Concat(methods...)}
}

// New returns a controller with two nodes, n1 and n2, each with 8 cores, 4000 MB and 4 GPUs.
func New(t testing.TB, methods ...[]service.Method) *Core {
	t.Helper()
	c := NewUnconfigured(methods...)
	inventory := gres.Inventory{}
	for i := range 4 {
		inventory.Devices = append(inventory.Devices, gres.Device{Name: "gpu", Index: i})
	}
	cluster := settings.Cluster{Name: "test", Licenses: []partition.License{{Name: "foo", Total: 4}},
		Limits: settings.Limits{MaxArraySize: 1001, MaxScript: 1 << 20, MaxEnv: 1 << 20},
		Policy: partition.Policy{Requeueing: partition.RequeuePolicy{Requeue: true, HoldOnPrologFail: true}, AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}}}
	for _, n := range []string{"n1", "n2"} {
		cluster.Nodes = append(cluster.Nodes, partition.Node{Name: n, GRES: inventory, Features: []string{"fast"},
			Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 4000}})
	}
	cluster.Partitions = []partition.Partition{
		{Name: "debug", NodeList: "n[1-2]", Default: true}, {Name: "one", NodeList: "n1"}, {Name: "closed", NodeList: "n1", State: partition.PartitionDrain},
		{Name: "rootonly", NodeList: "n1", RootOnly: true}, {Name: "bio", NodeList: "n1", AllowAccounts: []string{"bio"}},
		{Name: "staff", NodeList: "n1", AllowGroups: []string{"staff", "wheel"}},
	}
	c.Configure(t, cluster)
	return c
}

// NewFromConfig returns a controller configured from the text of a cluster.toml.
func NewFromConfig(t testing.TB, text string, methods ...[]service.Method) *Core {
	t.Helper()
	c := NewUnconfigured(methods...)
	file, err := conf.Parse("first", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	c.Configure(t, file.Cluster)
	return c
}

// Configure applies a configuration and registers all its nodes.
func (c *Core) Configure(t testing.TB, cluster settings.Cluster) {
	t.Helper()
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, n := range cluster.Nodes {
		c.MustApply(t, &state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j"})
	}
}

// EnforceAccounts turns on accounting enforcement and adds alice to account phys and bob to
// account bio. The accounts handler must be registered.
func (c *Core) EnforceAccounts(t testing.TB) {
	t.Helper()
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Enforce = []string{"associations", "limits", "qos"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, line := range []string{"add account phys bio", "add user alice account=phys", "add user bob account=bio", "add qos high priority=10", "add qos short maxwall=5 flags=denyonlimit"} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

// MustApply proposes cmd and fails the test if it is rejected.
func (c *Core) MustApply(t testing.TB, cmd state.Command) {
	t.Helper()
	res, _, err := c.Propose(context.Background(), state.NewEnvelope(cmd, state.Actor{}, state.RequestID{}))
	if err != nil || res.Code != state.OK {
		t.Fatalf("%T: %+v, %v", cmd, res, err)
	}
}

// Groups returns the names of a test user's groups.
func Groups(uid uint32) []string {
	return map[uint32][]string{0: {"root"}, 1000: {"alice"}, 1001: {"bob", "wheel"}}[uid]
}

// callerFor returns the identity of root (0), alice (1000), bob (1001) or carol (1002), whose groups are unknown.
func callerFor(uid uint32) api.Caller {
	user := map[uint32]string{0: "root", 1000: "alice", 1001: "bob", 1002: "carol"}[uid]
	return api.Caller{UID: uid, GID: uid, User: user, Host: "login", Authority: api.AuthorityLogin, GroupNames: Groups(uid)}
}

// Call invokes an RPC as root (0), alice (1000) or bob (1001).
func (c *Core) Call(t testing.TB, uid uint32, method api.AnyMethod, request, reply wire.Message) error {
	t.Helper()
	return c.CallOn(t, c, uid, method, request, reply)
}

// CallOn is like Call but passes the handler outer, a core that wraps c.
func (c *Core) CallOn(t testing.TB, outer service.Core, uid uint32, method api.AnyMethod, request, reply wire.Message) error {
	t.Helper()
	return c.handle(t, outer, callerFor(uid), api.Call{Method: method.Info().Name, Body: wire.Encode(nil, request)}, reply)
}

// Retry is like Call but uses a fixed request ID and claims that the first try was ageMS
// milliseconds ago. An age of 0 makes it a first try.
func (c *Core) Retry(t testing.TB, ageMS uint64, uid uint32, method api.AnyMethod, request, reply wire.Message) error {
	t.Helper()
	return c.handle(t, c, callerFor(uid), api.Call{Method: method.Info().Name, RequestID: [16]byte{9}, AgeMS: ageMS, Body: wire.Encode(nil, request)}, reply)
}

// NewRequestID returns an ID for the next command. Unlike a random ID, it keeps the state reproducible.
func (c *Core) NewRequestID() state.RequestID {
	id := state.RequestID{0xff}
	binary.BigEndian.PutUint32(id[4:], c.issuedIDs)
	binary.BigEndian.PutUint64(id[8:], c.Snapshot().Index())
	c.issuedIDs++
	return id
}

func (c *Core) handle(t testing.TB, outer service.Core, caller api.Caller, call api.Call, reply wire.Message) error {
	t.Helper()
	r := &service.Request{Caller: caller, Call: call, NewID: c.NewRequestID, Send: func(b []byte) error { return wire.Decode(b, reply) }}
	r.Names = nss.NewResolver(&c.Directory, func() time.Time { return c.Time.Std() })
	defer r.Names.Close()
	for _, m := range c.Methods {
		if m.Name == call.Method {
			return m.Handle(context.Background(), outer, r)
		}
	}
	t.Fatalf("method %s is not registered", call.Method)
	return nil
}

// MinimalSubmit returns a submit request for a batch job with default options.
func MinimalSubmit() *api.SubmitRequest {
	return &api.SubmitRequest{Script: []byte("#!/bin/sh\n"), Environment: []byte("A=1"),
		Jobs: []api.SubmitJob{{Request: job.Request{Name: "j", Batch: job.Batch{WorkDir: "/tmp"}}}}}
}

// Submit submits a minimal job, modified by edit if that is not nil.
func (c *Core) Submit(t testing.TB, uid uint32, edit func(*api.SubmitJob)) (job.ID, error) {
	t.Helper()
	req := MinimalSubmit()
	if edit != nil {
		edit(&req.Jobs[0])
	}
	var reply api.SubmitReply
	if err := c.Call(t, uid, api.MethodSubmit, req, &reply); err != nil {
		return 0, err
	}
	return reply.Jobs[0], nil
}

// RunJob submits a job as alice and starts it on node.
func (c *Core) RunJob(t testing.TB, node string) job.ID {
	t.Helper()
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.StartOn(t, id, node)
	return id
}

// StartOn starts a job on one core of node.
func (c *Core) StartOn(t testing.TB, id job.ID, node string) {
	t.Helper()
	n := c.Snapshot().NodeByName(node)
	a := job.Allocation{Partition: "debug", BatchNode: n.ID, CPUs: 1, MemoryMB: 10}
	a.Nodes = []job.Share{{Node: n.ID, Name: node, CPUs: 1, Tasks: 1, MemoryMB: 10, Cores: bitset.Of(0)}}
	c.MustApply(t, &state.Start{Job: id, Task: job.NoTask, Alloc: a, Limit: 10, Revision: c.Snapshot().Job(id).Revision})
}

// Sacctmgr runs a sacctmgr-style change such as "add user alice account=phys".
func (c *Core) Sacctmgr(t testing.TB, uid uint32, line string) (*api.AccountingChangeReply, error) {
	t.Helper()
	w := strings.Fields(line)
	req := &api.AccountingChange{Verb: w[0], Entity: w[1], Commit: true}
	into := &req.Where
	if w[0] == "add" {
		into = &req.Set
	}
	for _, w := range w[2:] {
		key, value, ok := strings.Cut(w, "=")
		switch {
		case w == "set":
			into = &req.Set
		case !ok:
			req.Names = append(req.Names, w)
		default:
			name := strings.TrimRight(key, "+-")
			*into = append(*into, api.Pair{Name: name, Op: key[len(name):], Value: value})
		}
	}
	reply := &api.AccountingChangeReply{}
	return reply, c.Call(t, uid, api.MethodAccountingChange, req, reply)
}

// Tomorrow is a reservation start time one day after the fake controller's initial time.
const Tomorrow = "StartTime=1796086400"

// Reserve creates, updates or deletes a reservation as root and returns scontrol's output. Fields
// have the form Name=Value.
func (c *Core) Reserve(t testing.TB, action, name string, fields ...string) (string, error) {
	t.Helper()
	req := &api.UpdateRequest{Action: action, Pairs: []api.Pair{{Name: "ReservationName", Value: name}}}
	for _, f := range fields {
		field, value, _ := strings.Cut(f, "=")
		req.Pairs = append(req.Pairs, api.Pair{Name: field, Value: value})
	}
	var reply api.ChangeReply
	err := c.Call(t, 0, api.MethodUpdateReservation, req, &reply)
	return reply.Output, err
}

// SetAdminLevel gives the named user an administrative level.
func (c *Core) SetAdminLevel(t testing.TB, name string, level accounting.AdminLevel) {
	t.Helper()
	c.MustApply(t, &state.UpdateRegistry{BaseSerial: c.Snapshot().Registry().Serial, Changes: []accounting.Change{{User: &accounting.User{Name: name, Admin: level}}}})
}

// AuditLog formats all audit records, one per line: the caller's UID, the command line and the
// changes.
func (c *Core) AuditLog() string {
	var out strings.Builder
	for _, r := range c.Snapshot().Outbox(0) {
		if a := r.Audit; a != nil {
			fmt.Fprintf(&out, "%d: %s", a.UID, a.Request)
			for _, p := range a.Parts {
				fmt.Fprintf(&out, " | %s %s", p.Kind, p.Objects)
				for _, v := range p.Changes {
					fmt.Fprintf(&out, " %s=%s>%s", v.Field, v.Before, v.After)
				}
			}
			out.WriteByte('\n')
		}
	}
	return out.String()
}

func (emptyLedger) Scan(_ context.Context, snap *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	return ScanOutbox(snap, scan, f)
}

// ScanOutbox is service.Ledger.Scan for a state whose outbox is never trimmed.
func ScanOutbox(snap *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	var records []*job.Job
	for _, j := range snap.OutboxJobs(0) {
		records = append(records, j)
	}
	return scan.Merge(records, nil, f)
}

// ProposeEach implements ProposeAll for a controller that wraps a Core and has a Propose of its own.
func ProposeEach(ctx context.Context, core service.State, list []state.Envelope) (results []state.Result, index uint64, err error) {
	results = make([]state.Result, len(list))
	for i := 0; i < len(list) && err == nil; i++ {
		results[i], index, err = core.Propose(ctx, list[i])
	}
	return results, index, err
}
