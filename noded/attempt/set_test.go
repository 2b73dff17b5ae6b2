package attempt

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/nss"
	"muster/internal/panics"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/attempt/spool"
	"muster/noded/data/postmortem"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/noded/loop"
	"muster/noded/shepherd"
	"muster/noded/steps"
	"muster/noded/telemetry/jobusage"
	"muster/test/framework/poll"
)

// noPID is above the kernel's limit, so that no real process can be taken for a job's.
const noPID = 1 << 30

// node is a Set on a healthy node whose shepherd only logs its requests.
type node struct {
	t    *testing.T
	dir  string
	tree *cgroup.Tree // nil for a node without cgroups
	set  *Set
	stop func()

	// Owned by the event loop.
	requests []string
	reports  []*pb.Report
}

func (n *node) Launch(*shepherd.Spec)          { n.requests = append(n.requests, "launch") }
func (n *node) WriteMessage(*shepherd.Message) { n.requests = append(n.requests, "message") }
func (n *node) Ack(...shepherd.Key)            { n.requests = append(n.requests, "ack") }
func (n *node) Release(...shepherd.Key)        {}
func (n *node) Instance() string               { return "shepherd-1" }
func (n *node) Current() *shepherd.Client      { return nil }

func (n *node) Signal(s *shepherd.Signal) {
	n.requests = append(n.requests, unix.SignalName(unix.Signal(s.Number)))
}

type healthy struct{}

func (healthy) Preflight(context.Context, *pb.Launch) error { return nil }
func (healthy) NoteTaskFailure()                            {}

func (healthy) Recheck(context.Context, time.Time, bool) {}
func (healthy) NoteLaunch(*pb.Launch, error)             {}
func (healthy) Admit(context.Context, *pb.Launch, time.Duration) (nss.Account, error) {
	return nss.Account{}, nil
}
func (healthy) SendUnsent()                                       {}
func (healthy) Diagnose(context.Context, *pb.Launch, error) error { return nil }
func (healthy) RecordFault(*pb.Launch, error)                     {}
func (healthy) RequestProbe(*pb.Launch)                           {}
func (healthy) HoldsGPUs(*pb.Launch) bool                         { return false }
func (healthy) UpdateJobMap()                                     {}

// newNode starts a node. Its test must not be parallel, because a process that another test is forking
// would hold the lock of the journal across a restart.
func newNode(t *testing.T) *node {
	n := &node{t: t, dir: t.TempDir()}
	n.start(&shepherd.Welcome{Instance: n.Instance()})
	t.Cleanup(func() { n.stop() })
	return n
}

// start creates the set as a new noded process does, with w as the shepherd's state.
func (n *node) start(w *shepherd.Welcome) {
	log := slog.New(slog.DiscardHandler)
	guard := panics.NewGuard(log)
	events := loop.New(guard)
	reports, err1 := journal.Open(n.dir)
	records, inherited, err2 := journal.OpenLaunches(n.dir, "boot", log)
	spoolDir, err3 := spool.Open(n.dir, "boot", log)
	if err := errors.Join(err1, err2, err3); err != nil {
		n.t.Fatal(err)
	}
	names := nss.NewResolver(nss.System{}, time.Now)
	set, err := NewSet(Config{
		Node: "n1", BootID: "boot", Loop: events, Journal: reports, Records: records, Shepherd: n, Log: log,
		Checks: healthy{}, Prober: healthy{}, Devices: healthy{}, Usage: jobusage.NewRecorder(filepath.Join(n.dir, "usage"), log),
		SavedSettings: settings.Node{Timers: settings.Timers{KillWait: 30}},
		Send:          func(m *pb.FromNode) { n.reports = append(n.reports, m.Report) },
		Preparer: launch.NewPreparer(launch.Config{
			Socket: n.dir, Spool: spoolDir, Records: records, Tree: n.tree, Names: names, Log: log,
			Inventory: func() *inventory.Inventory { return new(inventory.Inventory) },
		}),
		Steps: steps.Config{LeaderNow: time.Now, Log: log, Panics: guard, Examiner: &postmortem.Examiner{Log: log},
			GPUUsage: func(shepherd.Key, []*pb.AllocatedGres) (peak, current job.TaskGPUUsage) { return peak, current }},
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.set = set
	set.Adopt(w, inherited)
	written := make(chan struct{})
	go func() {
		defer close(written)
		reports.Run(events.Context())
	}()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		events.Run()
	}()
	n.stop = func() {
		events.Stop()
		<-stopped
		events.Wait()
		<-written
		records.Close()
		names.Close()
	}
}

func (n *node) restart(w *shepherd.Welcome) {
	n.stop()
	n.start(w)
}

func (n *node) onLoop(f func()) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), poll.Timeout)
	defer cancel()
	if !n.set.cfg.Loop.Call(ctx, f) {
		n.t.Fatal("the event loop has panicked or is blocked")
	}
}

func (n *node) await(event string, happened func() bool) {
	n.t.Helper()
	poll.Until(n.t, event, func() (ok bool) {
		n.onLoop(func() { ok = happened() })
		return ok
	})
}

func (n *node) reconcile(d *pb.DesiredState) { n.onLoop(func() { n.set.Reconcile(d, 1) }) }
func (n *node) event(e *shepherd.Event)      { n.onLoop(func() { n.set.HandleShepherdEvent(e) }) }

// launch requests a job, and waits until it has been launched unless it has already ended.
func (n *node) launch(id uint32, batch bool) {
	n.t.Helper()
	l := &pb.Launch{
		Attempt: &pb.Attempt{Job: id}, BootId: "boot", JournalId: n.set.cfg.Journal.ID, Batch: batch, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()),
		Info: &pb.JobInfo{ArrayTask: job.NoTask}, Nodes: []*pb.AllocatedNode{{Name: "n1", Cpus: 1, Tasks: 1}},
	}
	n.reconcile(&pb.DesiredState{Launch: []*pb.Launch{l}})
	n.await("the launch", func() bool {
		a := n.set.find(l.Attempt)
		return a == nil || a.phase.IsLaunched()
	})
}

// released waits for the final report of a job.
func (n *node) released(id uint32) (r *pb.Report) {
	n.t.Helper()
	n.await(fmt.Sprint("the release of job ", id), func() bool {
		i := slices.IndexFunc(n.reports, func(r *pb.Report) bool { return r.Released && r.Attempt.Job == id })
		if i >= 0 {
			r = n.reports[i]
		}
		return i >= 0
	})
	return r
}

// wantRequests checks the requests to the shepherd since the last check.
func (n *node) wantRequests(want ...string) {
	n.t.Helper()
	var got []string
	n.onLoop(func() { got, n.requests = n.requests, nil })
	if diff := cmp.Diff(want, got); diff != "" {
		n.t.Errorf("requests to the shepherd (-want +got):\n%s", diff)
	}
}

func TestSet_LaunchesOnce(t *testing.T) {
	n := newNode(t)
	k := shepherd.Key{Job: 1}
	n.launch(1, true)
	n.launch(1, true)
	n.event(&shepherd.Event{Started: &shepherd.Process{Key: k, PID: noPID}})
	n.event(&shepherd.Event{Exited: &shepherd.Exit{Key: k, Status: 3}})
	if r := n.released(1); !r.Ended || r.ExitCode != 3 {
		t.Errorf("reported %v", r)
	}
	n.launch(1, true)
	n.restart(&shepherd.Welcome{Instance: n.Instance()})
	n.launch(1, true)
	n.wantRequests("launch", "ack")
}

func TestSet_TerminatesOnceAcrossRestart(t *testing.T) {
	n := newNode(t)
	script := shepherd.Process{Key: shepherd.Key{Job: 1}, PID: noPID}
	cancel := &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}
	n.launch(1, true)
	n.reconcile(cancel)
	n.wantRequests("launch")
	n.event(&shepherd.Event{Started: &script})
	n.event(&shepherd.Event{MessageWritten: &script.Key})
	n.wantRequests("message", "SIGCONT", "SIGTERM")
	n.restart(&shepherd.Welcome{Instance: n.Instance(), Running: []shepherd.Process{script}})
	n.reconcile(cancel)
	n.wantRequests()
}

// The job may have succeeded elsewhere meanwhile, with the same output file.
func TestSet_AttemptThatWasGivenUpWritesNothing(t *testing.T) {
	n := newNode(t)
	k := shepherd.Key{Job: 1}
	n.launch(1, true)
	n.event(&shepherd.Event{Started: &shepherd.Process{Key: k, PID: noPID}})
	var a *runner
	n.onLoop(func() { a = n.set.runners[k] })
	n.reconcile(&pb.DesiredState{Full: true})
	a.awaitOutput("results were not saved\n")
	n.event(&shepherd.Event{Exited: &shepherd.Exit{Key: k, Signal: uint32(unix.SIGKILL)}})
	n.released(1)
	n.onLoop(func() {
		if slices.Contains(n.requests, "message") {
			t.Errorf("requests to the shepherd: %q", n.requests)
		}
	})
}

// Without TimedOut in the report, a job that saves a checkpoint on SIGTERM would not be resumed.
func TestSet_ReportsTimeoutAcrossRestart(t *testing.T) {
	id := &pb.Attempt{Job: 1}
	script := shepherd.Process{Key: shepherd.Key{Job: 1}, PID: noPID}
	exit := shepherd.Exit{Key: script.Key, PID: noPID, Status: 75}
	expire := func(n *node) {
		end := time.Now().Add(-time.Minute) // the leader steps in only after KillWait has passed too
		n.reconcile(&pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: id, EndMs: end.UnixMilli()}}})
	}
	expireAndSave := func(n *node) {
		expire(n)
		isSaved := false
		n.await("the time limit", func() bool { return n.set.find(id).deadlines.TimedOut })
		n.onLoop(func() { n.set.find(id).save(func() { isSaved = true }) })
		n.await("the launch record", func() bool { return isSaved })
	}
	restart := func(n *node) {
		n.restart(&shepherd.Welcome{Instance: n.Instance(), Running: []shepherd.Process{script}})
	}
	terminate := func(n *node) {
		n.reconcile(&pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: id, Termination: &pb.Termination{State: uint32(job.Timeout)}}}})
		n.event(&shepherd.Event{Exited: &exit})
	}
	exitWhileStopped := func(n *node) { n.restart(&shepherd.Welcome{Instance: n.Instance(), Exits: []shepherd.Exit{exit}}) }
	for name, events := range map[string][]func(*node){
		"restart during KillWait":     {expireAndSave, restart, terminate},
		"exit while noded is stopped": {expireAndSave, exitWhileStopped},
		"leader enforces the limit":   {restart, expire, terminate},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.launch(1, true)
			n.event(&shepherd.Event{Started: &script})
			for _, event := range events {
				event(n)
			}
			if r := n.released(1); !r.TimedOut || r.ExitCode != 75 {
				t.Errorf("reported %v", r)
			}
		})
	}
}

func TestStepHost_AfterReconcile(t *testing.T) {
	k := shepherd.Key{Job: 1}
	script := shepherd.Process{Key: k, PID: noPID}
	termination := &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}
	for name, c := range map[string]struct {
		desired *pb.DesiredState // nil if the leader stays away
		want    bool             // the attempt is known to be in KillWait
	}{
		"waits for the leader's termination": {termination, true},
		"gives up on an absent leader":       {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.launch(1, true)
			n.event(&shepherd.Event{Started: &script})
			n.restart(&shepherd.Welcome{Instance: n.Instance(), Running: []shepherd.Process{script}})
			host := stepHost{n.set}
			var got []bool
			note := func() { got = append(got, host.InKillWait(k)) }
			n.onLoop(func() {
				if c.desired == nil {
					n.set.runners[k].adoptedMS -= steps.ReconnectTime.Milliseconds()
				}
				host.AfterReconcile(k, note)
				if c.desired != nil {
					n.set.Reconcile(c.desired, 0)
				}
			})
			n.await("the call", func() bool { return len(got) > 0 })
			n.onLoop(func() {
				n.set.Reconcile(termination, 0)
				host.AfterReconcile(k, note)
				if want := []bool{c.want, true}; !slices.Equal(got, want) {
					t.Errorf("the calls saw KillWait as %v, want %v", got, want)
				}
			})
		})
	}
}

func TestAdopt(t *testing.T) {
	k := shepherd.Key{Job: 1}
	for name, c := range map[string]struct {
		welcome shepherd.Welcome
		want    string
	}{
		"starting":       {shepherd.Welcome{Running: []shepherd.Process{{Key: k}}}, "starting"},
		"running":        {shepherd.Welcome{Running: []shepherd.Process{{Key: k, PID: noPID}}}, "running"},
		"exited":         {shepherd.Welcome{Exits: []shepherd.Exit{{Key: k, Status: 3}}}, "code 3, node fault false"},
		"failed":         {shepherd.Welcome{Failures: []shepherd.Failure{{Key: k, Fault: shepherd.FaultExec, Errno: 2}}}, "code 2, node fault false"},
		"never launched": {shepherd.Welcome{Instance: "shepherd-1"}, "forgotten"},
		"shepherd died":  {shepherd.Welcome{Instance: "shepherd-2"}, "code 0, node fault true"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.launch(1, true)
			n.restart(&c.welcome)
			got := "forgotten"
			n.await("the adoption", func() bool {
				a := n.set.runners[k]
				switch {
				case a != nil:
					got = a.phase.String()
					return !a.phase.HasEnded()
				case len(n.reports) > 0:
					got = fmt.Sprintf("code %d, node fault %v", n.reports[0].ExitCode, n.reports[0].NodeFault)
				}
				return true
			})
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestRunner_IllegalTransitionIsNodeFault(t *testing.T) {
	n := newNode(t)
	n.launch(1, false)
	n.onLoop(func() { n.set.with(&pb.Attempt{Job: 1}, func(a *runner) { a.enter(lifecycle.Running) }) })
	if r := n.released(1); !r.NodeFault || !strings.Contains(r.Detail, "internal error") {
		t.Errorf("reported %v", r)
	}
}

func TestHookState_SurvivesRestart(t *testing.T) {
	n := newNode(t)
	k := shepherd.Key{Job: 1}
	runner := func() hook.Runner { return hookRunner{n.set.runners[k]} }
	n.launch(1, false)
	n.onLoop(func() {
		runner().SaveState("a", &shepherd.Key{Job: 1}, nil)
		runner().SaveState("b", &shepherd.Key{Job: 2}, nil)
		runner().SaveState("a", &shepherd.Key{Job: 3}, nil)
	})
	n.restart(new(shepherd.Welcome))
	n.onLoop(func() {
		for name, want := range map[string]uint32{"a": 3, "b": 2, "c": 0} {
			var got shepherd.Key
			if err := runner().LoadState(name, &got); err != nil || got.Job != want {
				t.Errorf("state %s is %d, want %d (%v)", name, got.Job, want, err)
			}
		}
	})
}

func TestPresent_OmitsLostAttemptsThatOnlyReportedProgress(t *testing.T) {
	s := &Set{unacked: map[uint64]*pb.Report{}}
	for i, r := range []*pb.Report{{Staged: true}, {LeaseHeld: true}, {ConfirmsMs: 1}, {Ended: true}, {Released: true}} {
		r.Attempt = &pb.Attempt{Job: uint32(i)}
		s.unacked[uint64(i)] = r
	}
	if got := s.Present(); len(got) != 2 || got[0].Job != 3 || got[1].Job != 4 {
		t.Errorf("got %v, want jobs 3 and 4", got)
	}
}
