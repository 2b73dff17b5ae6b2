package requestfuzz

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/auth/authz"
	"muster/ctld/handler"
	"muster/ctld/leader/periodic"
	"muster/ctld/leader/schedule"
	"muster/ctld/leader/task"
	"muster/ctld/read/diagnoses"
	"muster/ctld/read/forecast"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/clock"
	"muster/internal/nss"
	"muster/internal/panics"
	"muster/internal/setof"
	"muster/internal/version"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/probe"
	"muster/sched/quota"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/nsstest"
)

// allMethods returns the handlers of all client RPCs except for the views, whose requests are JSON.
func allMethods() []service.Method {
	return slices.DeleteFunc(handler.Methods(), func(m service.Method) bool { return m.NewRequest == nil })
}

// controller is a leader without Raft or a network. It must be used inside a synctest bubble.
type controller struct {
	*handlertest.Core
	meter      *meter
	checker    *checker
	ledger     *memoryLedger
	forecaster *forecast.Forecaster
	diagnoses  diagnoses.Cache
	loops      []*loop
}

// newController returns a controller with the given cluster.toml, accounts for the users and a
// reservation. Its loops run until the test ends.
func newController(t *testing.T, clusterTOML string, m *meter) *controller {
	core := handlertest.NewFromConfig(t, clusterTOML, allMethods())
	for n := range core.Snapshot().Nodes() {
		core.MustApply(t, &state.NodeRegister{Name: n.Name, BootID: n.BootID, Journal: "j", Address: []string{n.Name}, Port: 6818})
	}
	for _, line := range []string{
		"add qos high priority=10",
		"add qos short maxwall=5 maxjobsperuser=3",
		"add account phys bio",
		"add user alice bob account=phys qos=normal,high,short",
		"add user bob account=bio qos=normal,high,short",
	} {
		if _, err := core.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("sacctmgr %s: %v", line, err)
		}
	}
	start := fmt.Sprint("StartTime=", core.Now().Unix()+60)
	if _, err := core.Reserve(t, "create", "resv", start, "Duration=120", "Nodes=n4", "Users=alice,bob"); err != nil {
		t.Fatal(err)
	}

	c := &controller{Core: core, meter: m, checker: newChecker(core.Snapshot()), ledger: &memoryLedger{Ledger: core.Ledger()}}
	noHistory := func(context.Context, uint32, func(*job.Job) bool) error { return nil }
	c.forecaster = forecast.New(forecast.State{Snapshot: c.Snapshot, Now: c.Now, RecentJobs: noHistory}, clock.System{})
	c.startLoops(t.Context())
	return c
}

// Propose implements service.Core.
func (c *controller) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	if err := ctx.Err(); err != nil {
		return state.Result{}, 0, api.Errorf(api.ErrUnavailable, "%v", err)
	}
	if len(e.Body) > maxCommandBytes {
		report("oversized command from "+c.checker.source.name, "%d MiB, which the store never accepts", len(e.Body)/mib)
		return state.Result{}, 0, api.Errorf(api.ErrBusy, "the command is too large")
	}
	var name string
	c.meter.measure(unmetered, func() {
		command, _ := e.Decode() // Apply reports the error
		name = strings.TrimPrefix(fmt.Sprintf("%T", command), "*state.")
	})
	results := c.commit(name, &state.Entry{Commands: []state.Envelope{e}, Blobs: blobs})
	return results[0], c.Snapshot().Index(), nil
}

// proposeInternal commits the controller's own commands in one entry.
func (c *controller) proposeInternal(_ context.Context, purpose string, commands ...state.Command) bool {
	c.commitInternal(purpose, commands)
	return true
}

func (c *controller) commitInternal(purpose string, commands []state.Command) []state.Result {
	entry := &state.Entry{}
	for _, command := range commands {
		entry.Commands = append(entry.Commands, state.NewEnvelope(command, state.Actor{}, state.RequestID{}))
	}
	return c.commit(purpose, entry)
}

// commit applies an entry and checks the outcome.
func (c *controller) commit(purpose string, entry *state.Entry) (results []state.Result) {
	c.meter.measure(unmetered, func() {
		c.Time++
		entry.Now = c.Time
		before := c.Snapshot()
		name := "entry for " + purpose
		c.meter.measure(name, func() {
			var err error
			results, err = c.Machine.Apply(before.Index()+1, entry)
			if err != nil {
				panic(err) // a real controller stops, too
			}
		})
		c.checker.checkEntry(appliedEntry{name, before, c.Snapshot()}, entry, results)
	})
	return results
}

// serve authorizes and handles a call that arrives from a login host, and returns the first chunk of
// the response.
func (c *controller) serve(ctx context.Context, u user, call api.Call) (reply []byte, err error) {
	at := slices.IndexFunc(c.Methods, func(m service.Method) bool { return m.Name == call.Method })
	method := c.Methods[at]
	r := &service.Request{Call: call, Caller: u.caller(), NewID: c.NewRequestID, Names: nss.NewResolver(new(nsstest.Directory), time.Now)}
	defer r.Names.Close()
	r.Send = func(chunk []byte) error {
		c.meter.measure(unmetered, func() {
			c.checker.checkResponse(u, call.Method, chunk)
			if reply == nil {
				reply = slices.Clone(chunk)
			}
		})
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.checker.begin(call.Method)
	c.meter.measure("handler "+call.Method, func() {
		authorizer := authz.Authorizer{Store: leaderStore{c}, Clock: clock.System{}}
		if denial := authorizer.Authorize(ctx, identity.Peer{Role: identity.Login, Name: "login"}, 0, r, method); denial != nil {
			err = denial
			return
		}
		r.Caller.GroupNames = u.caller().GroupNames // in place of the name service
		err = method.Handle(ctx, callCore{c, cancel}, r)
	})
	c.checker.checkError(u, call.Method, err)
	return reply, err
}

// leaderStore is the authz.Store of a leader that runs no jobs.
type leaderStore struct{ *controller }

func (leaderStore) Members() []store.Member { return nil }

// callCore is the service.Core of one call. Nothing else happens during a call, so a handler that
// would wait for a state change is canceled, as if the client had given up.
type callCore struct {
	*controller
	cancel context.CancelFunc
}

func (c callCore) Changed(snap *state.Snapshot) <-chan struct{} {
	if snap == c.Snapshot() || c.checker.source.entries > maxEntriesPerRequest {
		c.cancel()
		return nil
	}
	changed := make(chan struct{})
	close(changed)
	return changed
}

func (c *controller) Explain(ctx context.Context, _ uint32, id job.ID) (*explain.Explanation, bool, error) {
	return c.forecaster.Explain(ctx, id)
}

// Guarantees implements service.Core.
func (c *controller) Guarantees() *quota.Report { return c.forecaster.Guarantees() }

func (c *controller) Forecast(ctx context.Context, snap *state.Snapshot, j *state.NewJob) (*probe.Forecast, error) {
	return c.forecaster.Forecast(ctx, snap, j)
}

func (*controller) CheckController(context.Context, string, *api.HostCheck) (*api.HostReport, error) {
	return &api.HostReport{}, nil
}

func (*controller) ConfirmTime(context.Context) {}

func (*controller) TimeAsLeader() time.Duration { return time.Hour }

// SendCommand answers as a node that has nothing to report.
func (*controller) SendCommand(context.Context, string, *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	return &pb.NodeCommandResult{}, nil
}

func (c *controller) Diagnosis(id job.ID) (sched.Diagnosis, bool) { return c.diagnoses.Get(id) }
func (c *controller) JobsKeepingDevices() []job.ID                { return c.diagnoses.KeepingDevices() }
func (c *controller) Ledger() service.Ledger                      { return c.ledger }
func (*controller) Signal(_ context.Context, signals ...service.Signal) []error {
	return make([]error, len(signals))
}

func (*controller) Blob(context.Context, job.Hash) ([]byte, error) {
	return nil, api.Errorf(api.ErrNotFound, "the fuzzer stores no blobs")
}

func (*controller) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }
func (*controller) Usage(job.ID) (job.Usage, bool)   { return job.Usage{}, false }
func (*controller) Counters() service.Counters       { return service.Counters{} }
func (*controller) LogLevel() slog.Level             { return slog.LevelInfo }
func (*controller) Authority() service.Authority     { return tokenIssuer{} }

// tokenIssuer is the part of the certificate authority that users may reach.
type tokenIssuer struct{ service.Authority }

func (tokenIssuer) NewUserToken(*job.Owner, time.Duration, version.Cluster) (string, error) {
	return "token", nil
}
func (tokenIssuer) ID() string          { return "authority" }
func (tokenIssuer) WallClock() job.Time { return 0 }

// loop is the view that one of the leader's loops has of the controller. Each loop has its own
// clock and change notification, so that the loops run one at a time and in a fixed order.
type loop struct {
	*controller
	name    string
	clock   *clock.Fake
	changed chan struct{}
}

func (l *loop) Changed(*state.Snapshot) <-chan struct{} { return l.changed }

// Names of the loops.
const (
	periodicTasks   = "periodic tasks"
	priorityUpdate  = "priority update"
	schedulingCycle = "scheduling cycle"
)

func (c *controller) startLoops(ctx context.Context) {
	log := slog.New(errorReporter{slog.DiscardHandler})
	guard := panics.NewGuard(log) // logs an error, which is a finding
	start := func(name string, run func(*loop)) {
		l := &loop{controller: c, name: name, clock: clock.NewFake(c.Now().Std()), changed: make(chan struct{})}
		c.loops = append(c.loops, l)
		go run(l)
		synctest.Wait()
	}
	newRunner := func(l *loop) *periodic.Runner {
		commit := func(_ context.Context, commands ...state.Command) ([]state.Result, error) {
			return c.commitInternal(l.name, commands), nil
		}
		return &periodic.Runner{Env: &task.Env{Core: l, Clock: l.clock, Log: log, Guard: guard, Commit: commit}, Signal: l.Signal}
	}
	start(periodicTasks, func(l *loop) { newRunner(l).Run(ctx) })
	start(priorityUpdate, func(l *loop) { newRunner(l).RunPriorities(ctx) })
	start(schedulingCycle, func(l *loop) {
		scheduler := &schedule.Scheduler{
			Core:      l,
			Clock:     l.clock,
			Log:       log,
			Guard:     guard,
			Propose:   c.proposeInternal,
			Publish:   c.diagnoses.Publish,
			OnCPUTime: func(time.Duration) {},
			OnCycle:   func(time.Time, time.Duration, *sched.Plan) {},
		}
		scheduler.Run(ctx)
	})
}

// advance moves state time forward by d and runs each loop once.
func (c *controller) advance(d time.Duration) {
	c.Time = c.Time.Add(d)
	for _, l := range c.loops {
		c.checker.begin(l.name)
		c.meter.measure(l.name, func() {
			changed := l.changed
			l.changed = make(chan struct{})
			close(changed)
			synctest.Wait()
			l.clock.Advance(time.Second)
			synctest.Wait()
		})
	}
}

// flushOutbox moves the records in the outbox to the ledger.
func (c *controller) flushOutbox(ctx context.Context) {
	first, next := c.Snapshot().OutboxRange()
	if first == next {
		return
	}
	for _, j := range c.Snapshot().OutboxJobs(first) {
		c.ledger.jobs = append(c.ledger.jobs, j)
	}
	c.checker.begin("outbox trimming")
	c.proposeInternal(ctx, "outbox trimming", &state.AckOutbox{Through: next - 1})
}

// errorReporter is a log handler that turns errors, which include recovered panics, into findings.
type errorReporter struct{ slog.Handler }

func (errorReporter) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}
func (h errorReporter) WithAttrs([]slog.Attr) slog.Handler { return h }
func (errorReporter) Handle(_ context.Context, r slog.Record) error {
	report("error in the log: "+r.Message, "%v", slices.Collect(r.Attrs))
	return nil
}

// memoryLedger holds the records of finished jobs. Record n is jobs[n-1].
type memoryLedger struct {
	service.Ledger
	jobs []*job.Job
}

func (l *memoryLedger) Jobs(_ context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	wanted := setof.List(lookup.IDs)
	for _, j := range l.jobs {
		if (wanted[j.ID] || wanted[j.Array.JobID]) && !f(j) {
			break
		}
	}
	return nil
}

func (l *memoryLedger) JobIDs(_ context.Context, sluids []uint64) ([]job.ID, error) {
	var ids []job.ID
	for _, j := range l.jobs {
		if slices.Contains(sluids, j.RecordSLUID()) {
			ids = append(ids, j.ID)
		}
	}
	return ids, nil
}

func (l *memoryLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	return scan.Merge(slices.Clone(l.jobs), nil, f)
}

func (l *memoryLedger) JobsByNumber(_ context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	for _, n := range slices.Sorted(slices.Values(numbers)) {
		if !f(n, l.jobs[n-1]) {
			break
		}
	}
	return nil
}

func (*memoryLedger) UsageRollup(_ context.Context, from, to job.Time, _ rollup.Live) (*rollup.Report, error) {
	return rollup.NewReport(rollup.Calendar{Zone: time.UTC}, from.Unix(), to.Unix()), nil
}

// ProposeAll implements service.Core.
func (c *controller) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	return handlertest.ProposeEach(ctx, c, list)
}
