package state

import (
	"strings"
	"testing"

	"muster/job"
)

// Each test enables auto-resume in a job that runs on n1, n2, n3 and n5 without a lease.
func TestAutoResume(t *testing.T) {
	tests := []struct {
		name      string
		noRequeue bool
		events    string
		want      string
	}{
		{"an unconfirmed lease does not expire", false, "confirms:n1,n3 expires:n2", "RUNNING 0 [n1 n2 n3 n5] []"},
		{"a confirmed lease expires", false, "confirms:n1,n2 expires:n2 replace:n2>n4", "RUNNING 0 [n1 n4 n3 n5] []"},
		{"a confirmed lease outlasts the node timeout", false, "confirms:n2 down:n2 too-early:n2>n4", "RUNNING 0 [n1 !n2 n3 n5] []"},
		{"the partition fences an unconfirmed node", false, "down:n2 replace:n2>n4", "RUNNING 0 [n1 n4 n3 n5] []"},
		{"the next attempt has the lease everywhere", false,
			"reboots:n1 stops:n2,n3,n5 replace:n1>n4 expires:n2", "RUNNING 1 [n4 !n2 n3 n5] [NODE_FAIL/n1]"},
		{"--no-requeue restarts a step", true, "reboots:n2 replace:n2>n4", "RUNNING 0 [n1 n4 n3 n5] []"},
		{"--no-requeue restarts no script", true, "reboots:n1 stops:n2,n3,n5", "NODE_FAIL 0 [] [NODE_FAIL/n1]"},
		{"a fault explains a failed step", false, "port-down:n2 blames:n2 stops:n2 replace:n2>n4", "RUNNING 0 [n1 n4 n3 n5] []"},
		{"a healthy node is not blamed", false, "cannot-blame:n2", "RUNNING 0 [n1 n2 n3 n5] []"},
		{"a node that has returned stays, within the limit", false,
			"returns:n2 replace returns:n2 minute replace returns:n2 minute replace cannot-return:n2", "RUNNING 0 [n1 n2 n3 n5] []"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.submit(func(j *NewJob) { j.Request.Requeue = !tt.noRequeue })
			h.start(id, "n1", "n2", "n3", "n5")
			h.must(&EnableAutoResume{Job: id})
			for event := range strings.FieldsSeq(tt.events) {
				switch name, arg, _ := strings.Cut(event, ":"); name {
				case "confirms":
					for node := range strings.SplitSeq(arg, ",") {
						h.must(&AttemptReport{Job: id, Node: node, LeaseHeld: true})
					}
				case "blames", "returns":
					h.must(&RecoverStep{Job: id, Node: h.node(arg).ID, WasSilent: name == "returns"})
				case "cannot-blame", "cannot-return":
					h.mustFail(WrongState, &RecoverStep{Job: id, Node: h.node(arg).ID, WasSilent: name == "cannot-return"})
				default:
					h.applyRecoveryEvent(id, event)
				}
				checkInvariants(t, h.m.Snapshot())
			}
			if got := h.describeRecovery(id); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestAutoResume_RespectsTheJobsAction(t *testing.T) {
	for _, action := range []job.NodeFailAction{job.NodeFailFail, job.NodeFailRequeue} {
		h := newRecoveryHarness(t)
		id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = action })
		h.start(id, "n1", "n2")
		h.mustFail(Invalid, &EnableAutoResume{Job: id})
	}
}

// A job that continues is signaled once for each version.
func TestNodeListVersion_GrowsWithEachChange(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailContinue })
	h.start(id, "n1", "n2", "n3")
	for _, events := range []string{"broken:n2", "stops:n2 replace:n2>n4", "reboots:n3", "minute replace"} {
		before := h.job(id).Alloc.NodeListVersion()
		for event := range strings.FieldsSeq(events) {
			h.applyRecoveryEvent(id, event)
		}
		if got := h.job(id).Alloc.NodeListVersion(); got != before+1 {
			t.Errorf("after %s: version %d, want %d", events, got, before+1)
		}
	}
}
