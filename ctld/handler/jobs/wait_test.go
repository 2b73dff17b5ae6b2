package jobs

import (
	"context"
	"slices"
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

// unchangingCore is a core whose state does not change while a handler waits.
type unchangingCore struct{ service.Core }

func (unchangingCore) Changed(*state.Snapshot) <-chan struct{} { return nil }

// salloc's command may send a notice before salloc has begun to wait, and another user while salloc reconnects.
func TestWait_SendsUnseenNoticeThatPrecedesCall(t *testing.T) {
	c := newCore(t)
	id := c.RunJob(t, "n1")
	c.MustApply(t, &state.Update{Target: state.Target{Job: id}, Notice: new("look here")})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	request := &api.WaitRequest{Job: id, Notices: true}
	var got []string
	for range 2 {
		err := waitJob(ctx, unchangingCore{c}, &service.Request{}, request, func(r *api.WaitReply) error {
			got = append(got, r.Notice)
			request.SeenNotice = r.NoticeNumber
			return nil
		})
		if err == nil || !slices.Equal(got, []string{"look here"}) {
			t.Fatalf("got the notices %q and error %v; want one notice, and the wait to be interrupted", got, err)
		}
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
