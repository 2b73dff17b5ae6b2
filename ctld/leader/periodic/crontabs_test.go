package periodic

import (
	"log/slog"
	"testing"
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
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
	apply(&state.Configure{Cluster: partition.Cluster{Name: "c", TimeZone: "Europe/Berlin", Partitions: []partition.Partition{{Name: "main", NodeList: "ALL"}}}})
	entry := func(spec string) state.NewJob {
		return state.NewJob{Owner: job.Owner{UID: 9}, Request: job.Request{Partitions: []string{"main"}, Requeue: true, Cron: job.Cron{Spec: spec}}}
	}
	ids := apply(&state.SetCrontab{Table: state.Crontab{UID: 9, Text: "x\n"}, Jobs: []state.NewJob{entry("0 12 * * *"), entry("@yearly")}}).Jobs
	plain := apply(&state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"main"}}}}}).Jobs[0]
	c := cronRequeuer{log: slog.New(slog.DiscardHandler)}
	if list := c.commands(m.Snapshot(), now); len(list) != 0 {
		t.Fatalf("before any job ended: got %v, want no commands", list)
	}
	// A missed deadline stands in for a finished run.
	apply(&state.Terminate{Targets: []state.Target{{Job: ids[0]}, {Job: plain}}, FinalState: job.Deadline})
	list := c.commands(m.Snapshot(), now)
	if len(list) != 1 {
		t.Fatalf("after two jobs ended: got %v, want one requeue", list)
	}
	requeue := list[0].(*state.Requeue)
	if want := time.Date(2026, 12, 1, 11, 0, 0, 0, time.UTC); requeue.Targets[0].Job != ids[0] || !requeue.Begin.Std().Equal(want) {
		t.Errorf("%+v begins at %s, want %s", requeue, requeue.Begin.Std().UTC(), want)
	}
	apply(requeue)
	if list := c.commands(m.Snapshot(), now); len(list) != 0 {
		t.Errorf("after the requeue: got %v, want no commands", list)
	}
	if list := (&cronRequeuer{log: c.log}).commands(m.Snapshot(), now); len(list) != 0 {
		t.Errorf("after a leader change: got %v, want no commands", list)
	}
}
