package prolog

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
	"muster/test/framework/poll"
	"muster/test/framework/statetest"
)

// fixture is a cluster with both programs and the queue of its leader.
type fixture struct {
	*statetest.Cluster
	t        *testing.T
	queue    queue
	previous *state.Snapshot
}

func newFixture(t *testing.T, nodes int, programs ...string) *fixture {
	return &fixture{t: t, queue: queue{known: map[run]bool{}}, Cluster: statetest.NewCluster(t, nodes, func(config *settings.Cluster) {
		config.Programs.PrologSlurmctld = programs
		config.Programs.EpilogSlurmctld = programs
		config.Programs.Timeout = 600
	})}
}

func prologOf(id job.ID) run { return run{job: id} }
func epilogOf(id job.ID) run { return run{job: id, epilog: true} }

// wantReady makes a pass over the queue while the busy runs are in progress.
func (f *fixture) wantReady(busy []run, want ...run) {
	f.t.Helper()
	snap := f.Snapshot()
	for id := range snap.DiffJobs(f.previous) {
		f.queue.add(dueRun(snap, id))
	}
	f.previous = snap
	if got := f.queue.ready(snap, busy); !slices.Equal(got, want) {
		f.t.Errorf("got the runs %+v, want %+v", got, want)
	}
}

func (f *fixture) exit(r run) {
	f.t.Helper()
	f.MustApply(&state.ProgramExit{Job: r.job, Attempt: r.attempt, Epilog: r.epilog})
}

// release reports that the nodes of a job are done with it.
func (f *fixture) release(id job.ID) {
	f.t.Helper()
	j := f.Snapshot().Job(id)
	for _, share := range j.Alloc.Nodes {
		f.Commit(f.t.Context(), &state.AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: share.Name, Ended: true, Released: true, At: f.Now()})
	}
}

func TestQueue_RunStaysDueUntilItsExitIsCommitted(t *testing.T) {
	f := newFixture(t, 1, "/program")
	id := f.Run(job.Request{}, 1, 1)
	f.wantReady(nil, prologOf(id))
	f.wantReady([]run{prologOf(id)})
	f.wantReady(nil, prologOf(id))
	f.exit(prologOf(id))
	f.wantReady(nil)

	f.release(id)
	f.wantReady(nil, epilogOf(id))
	f.exit(epilogOf(id))
	f.wantReady(nil)
	if q := f.queue; len(q.known)+len(q.prologs)+len(q.epilogs) > 0 {
		t.Errorf("the queue still holds %+v", q)
	}
}

func TestQueue_EpilogWaitsForKilledProlog(t *testing.T) {
	f := newFixture(t, 1, "/program")
	id := f.Run(job.Request{}, 1, 1)
	f.wantReady(nil, prologOf(id))
	f.Cancel(id)
	f.release(id)
	f.wantReady([]run{prologOf(id)})
	f.wantReady(nil, epilogOf(id))
}

func TestQueue_EachAttemptHasItsPrograms(t *testing.T) {
	f := newFixture(t, 1, "/program")
	id := f.Run(job.Request{Requeue: true, Batch: job.Batch{Script: job.Hash{1}}}, 1, 1)
	f.wantReady(nil, prologOf(id))
	f.exit(prologOf(id))
	f.MustApply(&state.Requeue{Targets: []state.Target{{Job: id}}})
	f.release(id)
	f.wantReady(nil, epilogOf(id))
	f.exit(epilogOf(id))
	f.MustApply(f.StartCommand(id, 1, 1))
	f.wantReady(nil, run{job: id, attempt: 1})
}

func TestQueue_HeterogeneousLeaderRunsLast(t *testing.T) {
	f := newFixture(t, 4, "/program")
	ids := f.RunHet(1, 2, 3)
	other := f.Run(job.Request{}, 1, 4)
	f.wantReady(nil, prologOf(ids[1]), prologOf(ids[2]), prologOf(other))
	f.exit(prologOf(other))
	f.exit(prologOf(ids[2]))
	f.wantReady([]run{prologOf(ids[1])})
	f.exit(prologOf(ids[1]))
	f.wantReady(nil, prologOf(ids[0]))
}

func TestQueue_FullLaneServesOldestFirstAndLetsEpilogsPass(t *testing.T) {
	f := newFixture(t, maxConcurrent+3, "/program")
	startsLast := f.Submit(job.Request{})[0]
	var busy []run
	for i := range maxConcurrent + 2 {
		busy = append(busy, prologOf(f.Run(job.Request{}, 1, job.NodeID(i+1))))
	}
	canceled, next := busy[maxConcurrent], busy[maxConcurrent+1]
	busy = busy[:maxConcurrent]
	f.wantReady(nil, busy...)
	f.MustApply(f.StartCommand(startsLast, 1, maxConcurrent+3))
	f.wantReady(busy)

	f.Cancel(canceled.job)
	f.release(canceled.job)
	f.wantReady(busy, epilogOf(canceled.job))
	f.exit(busy[0])
	f.wantReady(append(busy[1:], epilogOf(canceled.job)), next)
}

// script returns a program that appends its name and context to a log, and then runs commands.
func script(t *testing.T, log, name, commands string) string {
	path := filepath.Join(filepath.Dir(log), name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\necho "+name+":$SLURM_SCRIPT_CONTEXT >>"+log+"\n"+commands), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// lead runs the programs until the test ends.
func (f *fixture) lead() {
	log := slog.New(slog.DiscardHandler)
	runner := &Runner{Env: &task.Env{Core: f, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: f.Commit}}
	var running sync.WaitGroup
	running.Go(func() { runner.Run(f.t.Context()) })
	f.t.Cleanup(running.Wait)
}

func readLog(log string) []string {
	text, _ := os.ReadFile(log) // missing until the first program has run
	return strings.Fields(string(text))
}

func TestRun_FailureEndsJobAfterAllProgramsAndHidesOutput(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	failing := script(t, log, "first", "echo secret; exit 1")
	f := newFixture(t, 1, failing, script(t, log, "second", ""))
	id := f.Run(job.Request{}, 1, 1)
	f.lead()
	poll.Until(t, "the end of the epilog", func() bool {
		j := f.Snapshot().Job(id)
		return j.State.HasEnded() && !j.AwaitsEpilog()
	})
	want := []string{"first:prolog_slurmctld", "second:prolog_slurmctld", "first:epilog_slurmctld", "second:epilog_slurmctld"}
	if diff := cmp.Diff(want, readLog(log)); diff != "" {
		t.Errorf("programs (-want +got):\n%s", diff)
	}
	j := f.Snapshot().Job(id)
	if comment := j.Attempt.Result.SystemComment; j.State != job.Cancelled || !strings.Contains(comment, failing) || strings.Contains(comment, "secret") {
		t.Errorf("the job is %v with %q, want it canceled with the program's name but not its output", j.State, comment)
	}
}

func TestRun_CancelKillsProlog(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	f := newFixture(t, 1, script(t, log, "slow", "[ $SLURM_SCRIPT_CONTEXT = epilog_slurmctld ] || exec sleep 600"))
	f.lead()
	id := f.Run(job.Request{}, 1, 1)
	poll.Until(t, "the prolog", func() bool { return len(readLog(log)) == 1 })
	f.Cancel(id)
	f.release(id)
	poll.Until(t, "the epilog", func() bool { return slices.Contains(readLog(log), "slow:epilog_slurmctld") })
}
