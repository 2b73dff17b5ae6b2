package jobs

import (
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

// A client waiting for an allocation's nodes to boot is also woken when the job is canceled.
func TestReady_JobCanceledWhileBooting(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.Reboot = "/sbin/reboot"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	id, err := c.Submit(t, 0, func(j *api.SubmitJob) {
		j.Request.Reboot = true
		j.Request.Interactive = true
	})
	if err != nil {
		t.Fatal(err)
	}
	c.StartOn(t, id, "n1")
	c.MustApply(t, &state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
	var reply api.ReadyReply
	if err := c.Call(t, 0, api.MethodReady, &api.ReadyRequest{Job: id}, &reply); err != nil || reply.State != job.Cancelled {
		t.Errorf("%+v, %v", reply, err)
	}
}

func TestWait_WatchesOneArrayTask(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 0, func(j *api.SubmitJob) { j.Array = "1-3" })
	if err != nil {
		t.Fatal(err)
	}
	for task, want := range []int{1, 1, 3} {
		c.MustApply(t, &state.Terminate{Targets: []state.Target{{Job: id, Tasks: taskset.Of(task + 1)}}, FinalState: job.Cancelled})
		records := recordsToWatch(c.Snapshot(), &api.WaitRequest{Job: id})
		if over := service.AllFinished(records); len(records) > want || over != (want == 3) {
			t.Errorf("after %d tasks: %d records, finished: %t", task+1, len(records), over)
		}
	}
}
