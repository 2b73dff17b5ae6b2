package year

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/conf"
	"muster/ctld/auth/join"
	"muster/ctld/handler"
	"muster/ctld/handler/admit"
	"muster/ctld/history"
	"muster/ctld/leader/gpumeter"
	"muster/ctld/leader/periodic"
	"muster/ctld/leader/replicas"
	"muster/ctld/leader/schedule"
	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// coarseClock delays all but the shortest timers to a multiple of its value. A year has too many seconds for a pass in each.
type coarseClock time.Duration

const (
	taskClock   = coarseClock(30 * time.Minute)
	ledgerClock = coarseClock(24 * time.Hour)
)

func (coarseClock) Now() time.Time { return time.Now() }

func (c coarseClock) After(d time.Duration) <-chan time.Time {
	if grid := time.Duration(c); d > 250*time.Millisecond {
		d = time.Until(time.Now().Add(d + grid - 1).Truncate(grid))
	}
	return time.After(d)
}

// controller stands in for ctld.Controller and its store: it applies each entry at once.
type controller struct {
	*handlertest.Core
	t         *testing.T
	dir       string
	authority join.Authority
	ledger    *history.Ledger
	stop      func()
	stepped   atomic.Int64 // nanoseconds by which state time is ahead of package time

	mu          sync.Mutex
	changed     chan struct{}
	blobs       map[job.Hash][]byte
	afterOutage bool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v: %v", time.Now(), err)
	}
}

func newController(t *testing.T) *controller {
	c := &controller{Core: handlertest.NewUnconfigured(handler.Methods()), t: t, dir: t.TempDir(), changed: make(chan struct{}), blobs: map[job.Hash][]byte{}}
	c.Time = c.Now()
	file, err := conf.Parse("cluster.toml", []byte(config))
	must(t, err)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	c.Configure(t, file.Cluster)
	c.EnforceAccounts(t)
	time.Sleep(time.Second) // each of those commands took a millisecond

	ca, err := identity.NewAuthority("test", time.Now())
	must(t, err)
	c.authority.CertDir = t.TempDir()
	must(t, ca.Save(c.authority.CertDir))
	must(t, ca.Issue(c.authority.CertDir, identity.Controller, "c1", time.Now()))
	c.authority.Identity, err = identity.Load(c.authority.CertDir)
	must(t, err)
	c.start()
	t.Cleanup(func() { c.stop() })
	return c
}

// failingWriter fails the test with whatever is written to it.
type failingWriter struct{ t *testing.T }

func (w failingWriter) Write(line []byte) (int, error) {
	w.t.Errorf("%s", line)
	return len(line), nil
}

// start opens the ledger and runs the leader's tasks until stop is called.
func (c *controller) start() {
	log := slog.New(slog.NewTextHandler(failingWriter{c.t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var err error
	c.ledger, err = history.Open(history.Config{
		Name: "c1", Data: c.dir, Core: c, Clock: ledgerClock, Log: log,
		Peers: func() []string { return nil }, OnRecord: func(*accounting.Record) {}, OnDamage: func(string) {},
	})
	must(c.t, err)
	env := &task.Env{Core: c, Clock: taskClock, Log: log, Guard: panics.NewGuard(log), Commit: c.commit}
	propose := func(ctx context.Context, purpose string, cmds ...state.Command) bool {
		return env.Propose(ctx, purpose, cmds...) == task.Applied
	}
	timers := &periodic.Runner{Env: env, Signal: c.Signal}
	scheduler := &schedule.Scheduler{
		Core: c, Clock: taskClock, Log: log, Guard: env.Guard, Propose: propose,
		Publish: func(*sched.Plan) {}, OnCPUTime: func(time.Duration) {}, OnCycle: func(time.Time, time.Duration, *sched.Plan) {},
	}
	services := &replicas.Runner{
		Env: env, Gateways: &replicas.Gateways{}, PendingReasons: func(job.ID) []job.PendingReason { return nil },
		Admit: func(ctx context.Context, t *state.Template) (*state.NewJob, []state.Blob, error) {
			return admit.Replica(ctx, c, &service.Request{Caller: admit.SubmitterOf(t)}, t)
		},
		Commit: func(ctx context.Context, cmd state.Command, blobs []state.Blob) (state.Result, error) {
			result, _, err := c.Propose(ctx, state.NewEnvelope(cmd, state.Actor{}, state.RequestID{}), blobs...)
			return result, err
		},
	}
	trimmer := c.ledger.NewLeader(env.Guard, propose, func() int { return 1 })
	ctx, cancel := context.WithCancel(context.Background())
	env.Propose(ctx, "start of term", &state.Tick{})
	var tasks sync.WaitGroup
	for _, run := range []func(context.Context){timers.Run, timers.RunPriorities, scheduler.Run, services.Run, trimmer.Run} {
		tasks.Go(func() { run(ctx) })
	}
	tasks.Go(func() {
		if err := c.ledger.Run(ctx); err != nil {
			c.t.Error(err)
		}
	})
	c.stop = sync.OnceFunc(func() {
		cancel()
		tasks.Wait()
		must(c.t, c.ledger.Close())
	})
}

// restart restores the controller from a snapshot after some downtime, during which its clock also steps forward.
func (c *controller) restart(downtime, step time.Duration) {
	c.stop()
	before := c.Snapshot()
	var snapshot bytes.Buffer
	must(c.t, before.WriteSnapshot(&snapshot))
	c.Machine = state.New()
	must(c.t, c.Machine.Restore(&snapshot))
	if c.Snapshot().Hash() != before.Hash() {
		c.t.Fatal("the restored state has another hash")
	}
	time.Sleep(downtime)
	c.stepped.Add(int64(step))
	c.afterOutage = true
	c.start()
	if from, to := c.Snapshot().LastOutage(); to.Sub(from) < downtime+step || to != c.Now() {
		c.t.Fatalf("the last outage is from %v to %v, want %v until now", from.Std(), to.Std(), downtime+step)
	}
}

func (c *controller) Now() job.Time {
	return job.NewTime(time.Now().Add(time.Duration(c.stepped.Load())))
}
func (c *controller) Ledger() service.Ledger           { return c.ledger }
func (c *controller) Authority() service.Authority     { return c.authority }
func (c *controller) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }

func (c *controller) Blob(_ context.Context, h job.Hash) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, ok := c.blobs[h]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return data, nil
}

func (c *controller) Changed(snap *state.Snapshot) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if snap == c.Snapshot() {
		return c.changed
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

func (c *controller) Propose(_ context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range blobs {
		c.blobs[b.Hash] = b.Data
	}
	index := c.Snapshot().Index() + 1
	results, err := c.Machine.Apply(index, &state.Entry{Now: c.Now(), Commands: []state.Envelope{e}, Blobs: blobs, AfterOutage: c.afterOutage})
	if err != nil {
		return state.Result{}, 0, err
	}
	c.afterOutage = false
	close(c.changed)
	c.changed = make(chan struct{})
	return results[0], index, nil
}

func (c *controller) commit(ctx context.Context, cmds ...state.Command) ([]state.Result, error) {
	var results []state.Result
	for _, cmd := range cmds {
		result, _, err := c.Propose(ctx, state.NewEnvelope(cmd, state.Actor{}, state.RequestID{}))
		if err != nil {
			return nil, err
		}
		results = append(results, result)
	}
	return results, nil
}

// call runs an RPC handler, which must succeed.
func (c *controller) call(uid uint32, method api.AnyMethod, request, reply wire.Message) {
	c.t.Helper()
	must(c.t, c.CallOn(c.t, c, uid, method, request, reply))
}

// GPUMeter implements service.Core. No leader's task runs here, so the meter has no samples.
func (c *controller) GPUMeter() (service.GPUMeter, error) { return new(gpumeter.Meter), nil }

// ProposeAll implements service.Core.
func (c *controller) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	return handlertest.ProposeEach(ctx, c, list)
}
