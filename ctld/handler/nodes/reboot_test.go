package nodes

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func TestReboot_SaysWhichNodesStayDrained(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.Reboot = "/sbin/reboot"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	c.MustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "DRAIN", Reason: new("RMA")})
	req := &api.UpdateRequest{Action: "reboot", Pairs: []api.Pair{{Name: "NodeName", Value: "ALL"}, {Name: "NextState", Value: "RESUME"}}}
	var reply api.ChangeReply
	err := c.Call(t, 0, api.MethodUpdateNode, req, &reply)
	if err != nil || len(reply.Failures) != 0 || !strings.HasPrefix(reply.Output, "Nodes n2 were already drained") {
		t.Errorf("got %+v, %v, want a note about n2", reply, err)
	}

	c.MustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "CANCEL_REBOOT"})
	req.Pairs[0].Value = "n2"
	if err := c.Call(t, 0, api.MethodUpdateNode, req, new(api.ChangeReply)); err != nil || !c.Snapshot().NodeByName("n2").Reboot.Resume {
		t.Errorf("a request for only the drained node does not resume it (%v)", err)
	}
}

// Only administrators may reboot nodes, and only if a reboot program is configured.
func TestReboot_Permissions(t *testing.T) {
	c := newCore(t)
	req := &api.UpdateRequest{Action: "reboot", Pairs: []api.Pair{{Name: "ASAP"}, {Name: "NodeName", Value: "n1"}}}
	boots := func(j *api.SubmitJob) { j.Request.Reboot = true }
	refused := func(what string, uid uint32, kind api.ErrorKind) {
		t.Helper()
		var e *api.Error
		if err := c.Call(t, uid, api.MethodUpdateNode, req, &api.ChangeReply{}); !errors.As(err, &e) || e.Kind != kind {
			t.Errorf("%s: scontrol reboot: %v", what, err)
		}
		if _, err := c.Submit(t, uid, boots); !errors.As(err, &e) || e.Kind != kind {
			t.Errorf("%s: sbatch --reboot: %v", what, err)
		}
	}
	refused("without a program", 0, api.ErrState)
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.Reboot = "/sbin/reboot"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	refused("a user", 1000, api.ErrDenied)

	id, err := c.Submit(t, 0, boots)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Snapshot().Job(id).Request.Placement.Sharing; got != job.Exclusive {
		t.Errorf("job with --reboot is not exclusive: %v", got)
	}
	odd := &api.UpdateRequest{Action: "reboot", Pairs: []api.Pair{{Name: "NodeName", Value: "n1"}, {Name: "NextState", Value: "IDLE"}}}
	if err := c.Call(t, 0, api.MethodUpdateNode, odd, &api.ChangeReply{}); err == nil {
		t.Error("NextState=IDLE was accepted, want an error")
	}
	var first, again api.ChangeReply
	if err := c.Call(t, 0, api.MethodUpdateNode, req, &first); err != nil || len(first.Failures) != 0 {
		t.Fatalf("%+v, %v", first, err)
	}
	if n := c.Snapshot().NodeByName("n1"); n.Flags != partition.NodeRebootRequested|partition.NodeDrain {
		t.Errorf("flags of n1: %b", n.Flags)
	}
	if err := c.Call(t, 0, api.MethodUpdateNode, req, &again); err != nil || len(again.Failures) != 1 || !strings.Contains(again.Failures[0].Text, "Skipping reboot of nodes n1") {
		t.Errorf("second request: %+v, %v", again, err)
	}
}
