package schedule

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
	"muster/sched/cyclelog"
	"muster/state"
	"muster/test/framework/handlertest"
)

const surveyConfig = `
name = "test"
[[controller]]
name = "c1"
[[node]]
names = "a,b"
cpus = 2
memory = 4000
[[partition]]
name = "busy"
nodes = "a"
default = true
[[partition]]
name = "quiet"
nodes = "b"
[policy]
def_mem_per_cpu = 100
`

// surveyTime is how long a full cycle on the whole queue takes in these tests.
const surveyTime = 10 * time.Second

// longQueueCluster runs a Scheduler in a synctest bubble. Its queue is longer than a shortlist.
type longQueueCluster struct {
	t     *testing.T
	queue []job.ID // of the partition busy

	mu        sync.Mutex
	core      *handlertest.Core
	changed   chan struct{}
	published *sched.Plan
}

func (c *longQueueCluster) Snapshot() *state.Snapshot { return c.core.Snapshot() }

func (c *longQueueCluster) Now() job.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.Now()
}

func (c *longQueueCluster) Changed(since *state.Snapshot) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if since != c.Snapshot() {
		return busyCore{}.Changed(since)
	}
	return c.changed
}

func (c *longQueueCluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *longQueueCluster) submit(edit func(*job.Request)) (id job.ID) {
	c.change(func() {
		var err error
		if id, err = c.core.Submit(c.t, 0, func(j *api.SubmitJob) { edit(&j.Request) }); err != nil {
			c.t.Fatal(err)
		}
	})
	return id
}

func (c *longQueueCluster) finish(id job.ID) {
	c.change(func() {
		c.core.MustApply(c.t, &state.AttemptReport{Job: id, Node: "a", Ended: true, Released: true})
	})
}

func (c *longQueueCluster) cancel(id job.ID) {
	c.change(func() {
		c.core.MustApply(c.t, &state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
	})
}

func (c *longQueueCluster) expect(within time.Duration, want job.State, ids ...job.ID) {
	c.t.Helper()
	time.Sleep(within)
	for _, id := range ids {
		if got := c.Snapshot().Job(id).State; got != want {
			c.t.Errorf("after %s, job %d is %s, want it %s", within, id, got, want)
		}
	}
}

// surveyDelayer makes full cycles slow.
type surveyDelayer struct{ planner }

func (p surveyDelayer) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	if !quick {
		time.Sleep(surveyTime)
	}
	return p.planner.plan(snap, now, quick)
}

// withLongQueue calls f when the first two jobs of the queue run, and the first survey has begun.
func withLongQueue(t *testing.T, prepare func(*longQueueCluster) func(*job.Request), f func(*longQueueCluster)) {
	defer func(old int) { surveyedQueue = old }(surveyedQueue)
	surveyedQueue = 100
	records := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := &longQueueCluster{t: t, core: handlertest.NewFromConfig(t, surveyConfig, admit.Methods(), accounts.Methods()), changed: make(chan struct{})}
		edit := func(*job.Request) {}
		if prepare != nil {
			edit = prepare(c)
		}
		for range state.MaxPromises + 2*listedPerPartition {
			c.queue = append(c.queue, c.submit(func(r *job.Request) { r.Timing.Limit = 10; edit(r) }))
		}
		log := slog.New(slog.DiscardHandler)
		s := &Scheduler{
			Core: c, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), RecordDir: records, KeepCycles: 3,
			Propose: func(_ context.Context, _ string, cmds ...state.Command) bool {
				c.change(func() {
					for _, cmd := range cmds {
						c.core.MustApply(t, cmd)
					}
				})
				return true
			},
			Publish: func(plan *sched.Plan) {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.published = plan
			},
			OnCPUTime:  func(time.Duration) {},
			OnCycle:    func(time.Time, time.Duration, *sched.Plan) {},
			cpuTime:    func(f func()) time.Duration { f(); return 0 },
			newPlanner: func(exclude func(*job.Job) bool) planner { return surveyDelayer{newPlanner(exclude)} },
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		c.expect(time.Second, job.Running, c.queue[:2]...)
		f(c)
		cancel()
		running.Wait()
		if s.Guard.Count() > 0 {
			t.Error("the scheduler has panicked")
		}
	})
	files, err := cyclelog.Files(records)
	if err != nil || len(files) == 0 {
		t.Fatalf("the recorded cycles are %q: %v", files, err)
	}
	for _, file := range files {
		if result, err := cyclelog.Replay(file); err != nil || !result.Same {
			t.Errorf("the replay gives %+v: %v", result, err)
		}
	}
}

const moment = 50 * time.Millisecond

func inQuietPartition(r *job.Request) { r.Partitions = []string{"quiet"} }

func TestLongQueue_StartsDoNotWaitForASurvey(t *testing.T) {
	withLongQueue(t, nil, func(c *longQueueCluster) {
		c.finish(c.queue[0])
		c.expect(moment, job.Running, c.queue[2])
		c.expect(moment, job.Running, c.submit(inQuietPartition))

		time.Sleep(surveyTime)
		c.mu.Lock()
		reasons := len(c.published.Diagnoses)
		c.mu.Unlock()
		if promises := c.Snapshot().PromiseCount(); promises == 0 || reasons != len(c.queue)-2 {
			t.Errorf("after a survey, %d jobs have a promise and %d a reason", promises, reasons)
		}
	})
}

func TestLongQueue_ANewJobOfHigherRankGoesFirst(t *testing.T) {
	withLongQueue(t, func(*longQueueCluster) func(*job.Request) { return func(r *job.Request) { r.Nice = 100 } }, func(c *longQueueCluster) {
		peer := c.submit(func(r *job.Request) { r.Nice = 100 })
		urgent := c.submit(func(*job.Request) {})
		c.finish(c.queue[0])
		c.expect(moment, job.Running, urgent)
		c.finish(c.queue[1])
		c.expect(moment, job.Running, c.queue[2])
		c.expect(moment, job.Pending, peer)
	})
}

func TestLongQueue_NoJobPassesTheOmittedOnes(t *testing.T) {
	for _, losesFence := range []bool{false, true} {
		withLongQueue(t, nil, func(c *longQueueCluster) {
			// The listed jobs run and end one by one, or are canceled together with their fence.
			next := 2
			for ; losesFence && next < len(c.queue)-10; next++ {
				c.cancel(c.queue[next])
			}
			var late []job.ID
			for range surveyedQueue {
				late = append(late, c.submit(func(r *job.Request) { r.Timing.Limit = 10 }))
			}
			for ending := c.queue[0]; ; ending, next = c.queue[next], next+1 {
				c.finish(ending)
				if time.Sleep(3 * debounceDelay); c.Snapshot().Job(c.queue[next]).State != job.Running {
					break
				}
			}
			c.expect(moment, job.Pending, late...)
			c.expect(2*surveyTime, job.Running, c.queue[next])
		})
	}
}

func TestLongQueue_GuaranteesHoldUpOnlyTheAccountsThatShareOne(t *testing.T) {
	inAccount := func(name string) func(*job.Request) {
		return func(r *job.Request) { r.Account = name }
	}
	withLongQueue(t, func(c *longQueueCluster) func(*job.Request) {
		for _, line := range []string{"add account name=lab guaranteedtres=cpu=2", "add account name=other guaranteedtres=cpu=1", "add user name=root account=lab,other"} {
			if _, err := c.core.Sacctmgr(c.t, 0, line); err != nil {
				c.t.Fatal(err)
			}
		}
		return inAccount("lab")
	}, func(c *longQueueCluster) {
		c.expect(moment, job.Running, c.submit(func(r *job.Request) { inQuietPartition(r); inAccount("other")(r) }))
		c.finish(c.queue[0])
		c.expect(moment, job.Running, c.queue[2])
	})
}

func TestLongQueue_ReturnsToWholeCyclesWhenItShrinks(t *testing.T) {
	withLongQueue(t, nil, func(c *longQueueCluster) {
		last := c.queue[len(c.queue)-1]
		for _, id := range c.queue[2 : len(c.queue)-1] {
			c.cancel(id)
		}
		time.Sleep(4 * surveyTime)
		c.finish(c.queue[0])
		c.expect(2*surveyTime, job.Running, last)
	})
}
