package periodic

import (
	"log/slog"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

// A finished cron job is requeued once, for its next time in the cluster's time zone. Other jobs
// are not.
func TestCronRequeuer(t *testing.T) {
	m := state.New()
	index := uint64(0)
	now := job.NewTime(time.Date(2026, 12, 1, 10, 30, 0, 0, time.UTC))
	apply := func(c state.Command) state.Result {
		t.Helper()
		index++
		res, err := m.Apply(index, &state.Entry{Now: now, Commands: []state.Envelope{state.NewEnvelope(c, state.Actor{}, state.RequestID{})}})
		if err != nil || res[0].Code != state.OK {
			t.Fatal(res, err)
		}
		return res[0]
	}
	node := partition.Node{Name: "n1", Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 2, ThreadsPerCore: 1, CPUs: 2}}
	apply(&state.Configure{Cluster: settings.Cluster{Name: "c", TimeZone: "Europe/Berlin", Nodes: []partition.Node{node},
		Partitions: []partition.Partition{{Name: "main", NodeList: "n1"}}}})
	apply(&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"})
	entry := func(spec string) state.NewJob {
		return state.NewJob{Owner: job.Owner{UID: 9}, Request: job.Request{Partitions: []string{"main"}, Requeue: true, Cron: job.Cron{Spec: spec}}}
	}
	ids := apply(&state.SetCrontab{Table: state.Crontab{UID: 9, Text: "x\n"}, Jobs: []state.NewJob{entry("0 12 * * *"), entry("@yearly")}}).Jobs
	plain := apply(&state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"main"}}}}}).Jobs[0]
	c := cronRequeuer{log: slog.New(slog.DiscardHandler)}
	if list := c.commands(m.Snapshot(), now); len(list) != 0 {
		t.Fatalf("before any job ended: got %v, want no commands", list)
	}
	for _, id := range []job.ID{ids[0], plain} {
		n := m.Snapshot().NodeByName("n1").ID
		shares := []job.Share{{Node: n, Name: "n1", CPUs: 1, Tasks: 1, Cores: bitset.Of(0)}}
		apply(&state.Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: job.Allocation{Partition: "main", BatchNode: n, CPUs: 1, Nodes: shares}})
		apply(&state.AttemptReport{Job: id, Node: "n1", BootID: "b", Ended: true, Released: true})
	}
	list := c.commands(m.Snapshot(), now)
	if len(list) != 1 {
		t.Fatalf("after two jobs ended: got %v, want one requeue", list)
	}
	requeue := list[0].(*state.Requeue)
	if want := time.Date(2026, 12, 1, 11, 0, 0, 0, time.UTC); requeue.Targets[0].Job != ids[0] || !requeue.Begin.Std().Equal(want) {
		t.Errorf("%+v begins at %s, want %s", requeue, requeue.Begin.Std().UTC(), want)
	}
	if list := c.commands(m.Snapshot(), now); len(list) != 1 {
		t.Errorf("after a failed commit: got %v, want the requeue again", list)
	}
	apply(requeue)
	if list := c.commands(m.Snapshot(), now); len(list) != 0 {
		t.Errorf("after the requeue: got %v, want no commands", list)
	}
	if list := (&cronRequeuer{log: c.log}).commands(m.Snapshot(), now); len(list) != 0 {
		t.Errorf("after a leader change: got %v, want no commands", list)
	}

	// The crontab is removed between the leader's decision and its commit.
	apply(&state.SetCrontab{Table: state.Crontab{UID: 9}})
	apply(requeue)
	if j := m.Snapshot().Job(ids[0]); !j.IsTerminal() {
		t.Errorf("the job of a removed crontab is %s", j.State)
	}
}

// An entry that ends before it starts would end again after every requeue.
func TestCronRequeuer_SkipsEntriesThatNeverStarted(t *testing.T) {
	c := handlertest.New(t)
	entry := func(line uint32) state.NewJob {
		cron := job.Cron{Spec: "@yearly", FirstLine: line, LastLine: line}
		return state.NewJob{Owner: job.Owner{UID: 9}, Request: job.Request{Partitions: []string{"debug"}, Requeue: true, Cron: cron}}
	}
	failed := entry(1)
	failed.Request.KillOnInvalidDep = job.Yes
	failed.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: 999, Task: job.NoTask, State: job.DependFailed}}
	late := c.Snapshot().NextJobID()
	c.MustApply(t, &state.SetCrontab{Table: state.Crontab{UID: 9, Text: "late\nfailed\nfine\n"}, Jobs: []state.NewJob{entry(0), failed, entry(2)}})
	c.MustApply(t, &state.Terminate{Targets: []state.Target{{Job: late}}, FinalState: job.Deadline})

	requeuer := cronRequeuer{log: slog.New(slog.DiscardHandler)}
	if list := requeuer.commands(c.Snapshot(), c.Now()); len(list) != 0 {
		t.Errorf("got %d requeues, want none", len(list))
	}
	if got, want := c.Snapshot().Crontab(9).Text, "#DISABLED: late\n#DISABLED: failed\nfine\n"; got != want {
		t.Errorf("got crontab %q, want %q", got, want)
	}
}
