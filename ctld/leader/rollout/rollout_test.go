package rollout

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/healthtest"
	"muster/ctld/leader/periodic"
	"muster/ctld/leader/task"
	"muster/health"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/statetest"
)

const (
	fleetSize = 32
	atOnce    = 4
	repaired  = "n7" // drained before the update
	bootTime  = 40 * time.Second
	saveTime  = 10 * time.Second
)

// fleet is a state machine with the real scheduler and the leader's real tasks. The test plays the nodes.
type fleet struct {
	*statetest.Cluster
	t            *testing.T
	hasBadDriver bool // the program installs a driver with which the health test fails
	stopLeader   func()
	feed         *feed.Feed
	cache        sched.Cache
	moves        int // how often a job has saved and left

	mu       sync.Mutex
	runs     map[string]int // of the program, by node
	finished map[string]bool
	mostOut  int
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, feed: feed.New(), runs: map[string]int{}, finished: map[string]bool{}}
	f.Cluster = statetest.NewCluster(t, fleetSize, func(c *settings.Cluster) {
		c.Programs.Reboot = "/sbin/reboot"
		c.Timers.RebootTimeout = 900
		c.Timers.MinJobAge = 86400
		c.Health.MaxConcurrentTests = fleetSize
		c.Health.Tests = []health.Test{{Name: "burn", User: "root", Limit: 10, AfterRepair: true, Program: []string{"/burn"}}}
	})
	f.MustApply(&state.RaiseVersion{To: version.Newest})
	f.MustApply(&state.UpdateNodes{Names: []string{repaired}, State: "DRAIN", Reason: new("RMA: bad PSU")})
	var names []string
	for n := range f.Snapshot().Nodes() {
		names = append(names, n.Name)
		if n.Name == repaired {
			continue
		}
		// Every node is busy. Half of the jobs can save, and would otherwise outlast the test.
		request := job.Request{Requeue: true, Size: job.Size{MinNodes: 1, MaxNodes: 1, MinCPUs: 1}, Timing: job.Timing{Limit: 60}, Batch: job.Batch{Script: job.Hash{1}}}
		if n.ID%2 == 0 {
			request.Recovery.CheckpointSignal = job.Signal{Number: 10, Before: 60}
		}
		f.Run(request, 1, n.ID)
	}
	f.MustApply(&state.ChangeRollout{Action: state.StartRollout, Names: names, MaxConcurrent: atOnce, Program: "/update", TimeoutSeconds: 60})
	f.startLeader()
	t.Cleanup(func() { f.stopLeader() })
	return f
}

func (f *fleet) startLeader() {
	log := slog.New(slog.DiscardHandler)
	env := &task.Env{Core: f, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: f.commit}
	envelope := func(c state.Command) state.Envelope { return state.NewEnvelope(c, state.Actor{}, state.RequestID{}) }
	ctx, cancel := context.WithCancel(f.t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { (&Runner{Env: env}).runWith(ctx, f.program) })
	tasks.Go(func() { (&periodic.Runner{Env: env}).Run(ctx) })
	tasks.Go(func() { (&healthtest.Runner{Env: env, Jobs: f, Envelope: envelope}).Run(ctx) })
	f.stopLeader = func() {
		cancel()
		tasks.Wait()
	}
}

// commit applies the leader's commands, and counts the nodes that are then out of service.
func (f *fleet) commit(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	results, err := f.Commit(ctx, commands...)
	f.mostOut = max(f.mostOut, len(f.outOfService()))
	return results, err
}

func (f *fleet) outOfService() []string {
	var names []string
	for n := range f.Snapshot().Nodes() {
		if !n.Available() && n.Name != repaired {
			names = append(names, n.Name)
		}
	}
	return names
}

func (f *fleet) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }

func (f *fleet) Propose(ctx context.Context, e state.Envelope, _ ...state.Blob) (state.Result, uint64, error) {
	cmd, err := e.Decode()
	if err != nil {
		return state.Result{}, 0, err
	}
	results, err := f.commit(ctx, cmd)
	if err != nil {
		return state.Result{}, 0, err
	}
	return results[0], 0, nil
}

func (f *fleet) program(ctx context.Context, _ *state.Rollout, node string) error {
	if snap := f.Snapshot(); snap.NodeUse(snap.NodeByName(node).ID) != nil {
		f.t.Errorf("the program runs for %s, which has jobs", node)
	}
	f.mu.Lock()
	f.runs[node]++
	f.mu.Unlock()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(20 * time.Second):
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.finished[node] = true
	return nil
}

// step lets a second pass, and then does what the nodes and the scheduler would.
func (f *fleet) step() {
	time.Sleep(time.Second)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	snap, now := f.Snapshot(), f.Now()
	for n := range snap.Nodes() {
		for j := range snap.JobsOnNode(n.ID) {
			f.playJob(j, n, now)
		}
		if n.Flags&partition.NodeRebootIssued == 0 {
			continue
		}
		if snap.NodeUse(n.ID) != nil || !f.finished[n.Name] {
			f.t.Fatalf("%s reboots with jobs, or before its program has ended", n.Name)
		}
		if now.Sub(n.Reboot.Issued) >= bootTime {
			f.MustApply(&state.NodeRegister{Name: n.Name, BootID: n.BootID + "+", Journal: "j"})
		}
	}
	plan := f.cache.Schedule(f.feed.Update(f.Snapshot()), now, sched.Budget{})
	for _, cmd := range feed.Commands(plan, f.Snapshot()) {
		f.MustApply(cmd)
	}
}

func (f *fleet) playJob(j *job.Job, n *partition.Node, now job.Time) {
	var status uint32
	age := now.Sub(j.Times.Start)
	switch {
	case j.Request.HealthTest != nil && age >= 15*time.Second:
		if f.hasBadDriver && f.finished[n.Name] {
			status = 1
		}
	case j.Attempt.Drains != nil && now.Sub(j.Attempt.Drains.Since) >= saveTime:
		status = job.ExitSaved
		f.moves++
	case j.Request.HealthTest == nil && !j.Request.WantsCheckpointWarnings() && age >= time.Duration(n.ID)*20*time.Second:
	default:
		return
	}
	f.MustApply(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: n.Name, Ended: true, Released: true, At: now, Result: job.Result{ExitCode: status}})
}

func (f *fleet) stepUntil(what string, isDone func(*state.Rollout) bool) {
	f.t.Helper()
	for deadline := time.Now().Add(50 * time.Minute); !isDone(f.Snapshot().Rollout()); f.step() {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out before %s: %+v", what, f.Snapshot().Rollout())
		}
	}
}

func inPhase(r *state.Rollout, phase state.RolloutPhase) []string {
	return r.Names(func(n *state.RolloutNode) bool { return n.Phase == phase })
}

// failOverDuring replaces the leader's tasks once some nodes are updated and another is in the given phase, which it returns.
func (f *fleet) failOverDuring(updated int, phase state.RolloutPhase) string {
	f.stepUntil("a failover", func(r *state.Rollout) bool {
		return len(inPhase(r, state.PhaseUpdated)) >= updated && inPhase(r, phase) != nil
	})
	node := inPhase(f.Snapshot().Rollout(), phase)[0]
	f.stopLeader()
	for range 5 {
		f.step()
	}
	f.startLeader()
	return node
}

func (f *fleet) checkRepairedNode() {
	if n := f.Snapshot().NodeByName(repaired); n.Reason != "RMA: bad PSU" || !n.HasLastingDrain() || n.BootID != "b" || f.runs[repaired] != 0 {
		f.t.Errorf("the drained node has the reason %q, the flags %b and the boot %q", n.Reason, n.Flags, n.BootID)
	}
}

func TestFleet_IsUpdatedUnderJobsAndThroughFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.stepUntil("the first node is back", func(r *state.Rollout) bool {
			if out := f.outOfService(); !r.IsProven && len(out) > 1 {
				t.Fatalf("%v are out of service before the first node is back", out)
			}
			return r.IsProven
		})
		interrupted := f.failOverDuring(5, state.PhaseProgram)
		f.failOverDuring(15, state.PhaseRebooting)
		f.stepUntil("the end", (*state.Rollout).HasEnded)
		f.stepUntil("all jobs run again", func(*state.Rollout) bool { return slices.Collect(f.Snapshot().PendingJobs()) == nil })
		f.stopLeader()

		snap := f.Snapshot()
		if f.mostOut != atOnce || f.outOfService() != nil {
			t.Errorf("up to %d nodes were out of service, and %v still are; want %d and none", f.mostOut, f.outOfService(), atOnce)
		}
		if got := inPhase(snap.Rollout(), state.PhaseSkipped); !slices.Equal(got, []string{repaired}) {
			t.Errorf("skipped %v, want %s", got, repaired)
		}
		if f.runs[interrupted] != 2 {
			t.Errorf("the interrupted program ran %d times, want 2", f.runs[interrupted])
		}
		f.checkRepairedNode()
		for n := range snap.Nodes() {
			if result := n.Health.LastResult("burn"); n.Name != repaired && (n.BootID != "b+" || result == nil || result.Verdict != health.VerdictPassed) {
				t.Errorf("%s has the boot %q and the test result %v, want one reboot and a pass", n.Name, n.BootID, result)
			}
		}
		// Every attempt that has ended did so by saving, or by finishing its work.
		restarts := 0
		for j := range snap.Jobs() {
			restarts += int(j.Attempt.Number)
			want := job.Completed
			if j.Request.WantsCheckpointWarnings() {
				want = job.Running
			}
			if j.State != want {
				t.Errorf("job %d is %s, want %s", j.ID, j.State, want)
			}
		}
		if restarts != f.moves || f.moves < fleetSize/2 {
			t.Errorf("jobs have saved %d times and restarted %d times, want equal numbers of at least %d", f.moves, restarts, fleetSize/2)
		}
	})
}

func TestFleet_LosesOneNodeToABadDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.hasBadDriver = true
		f.stepUntil("the failure", func(r *state.Rollout) bool { return r.State == state.RolloutStopped })
		f.stopLeader()
		f.startLeader()
		for range 600 {
			f.step()
		}
		f.stopLeader()
		failed := inPhase(f.Snapshot().Rollout(), state.PhaseFailed)
		if len(f.runs) != 1 || f.mostOut != 1 || len(failed) != 1 || !slices.Equal(f.outOfService(), failed) {
			t.Errorf("the program ran for %v, %v failed, and %v are out of service; want the same single node", f.runs, failed, f.outOfService())
		}
		f.checkRepairedNode()
	})
}

func TestRunProgram_InheritsNothingAndReportsItsOutput(t *testing.T) {
	t.Setenv("SECRET", "leaked")
	program := filepath.Join(t.TempDir(), "update")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho \"$1 $SLURM_NODE_NAME $PWD [$SECRET]\"; exit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	err := runProgram(t.Context(), &state.Rollout{Program: program, TimeoutSeconds: 60}, "n1")
	if err == nil || !strings.HasSuffix(err.Error(), "exit status 3: n1 n1 / []") {
		t.Errorf("got %v", err)
	}
}
