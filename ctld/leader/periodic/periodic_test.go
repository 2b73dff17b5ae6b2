package periodic

import (
	"testing"
	"time"

	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestOverdueJobs_IncludeJobSuspendedByOwner(t *testing.T) {
	for byUser, want := range map[bool]job.State{true: job.Timeout, false: job.Suspended} {
		c := handlertest.New(t)
		id := c.Snapshot().NextJobID()
		c.MustApply(t, &state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"debug"}}}}})
		c.StartOn(t, id, "n1")
		end := c.Snapshot().Job(id).Times.LimitEnd
		c.MustApply(t, &state.Suspend{Targets: []state.Target{{Job: id}}, ByUser: byUser})
		if list := overdueJobs(c.Snapshot(), end-1, 0, 0); len(list) > 0 {
			t.Errorf("ByUser=%t: got %v before the time limit", byUser, list)
		}
		for _, cmd := range overdueJobs(c.Snapshot(), end.Add(enforcementSlack+time.Second), 0, 0) {
			c.MustApply(t, cmd)
			c.MustApply(t, &state.AttemptReport{Job: id, Node: "n1", BootID: "b", Ended: true, Released: true})
		}
		if got := c.Snapshot().Job(id).State; got != want {
			t.Errorf("ByUser=%t: the job is %s after its time limit, want %s", byUser, got, want)
		}
	}
}
