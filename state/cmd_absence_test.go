package state

import (
	"testing"

	"muster/job"
)

func TestAnnounceAbsence_ExtendsLeaseUntilItEnds(t *testing.T) {
	for name, end := range map[string]func(*harness, job.ID){
		"timeout": func(h *harness, _ job.ID) {
			h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.node("n2").ID}, ExpiredLease: 300})
		},
		"reboot": func(h *harness, id job.ID) { h.applyRecoveryEvent(id, "reboots:n2") },
		"return": func(h *harness, id job.ID) {
			h.must(&NodeRegister{Name: "n2", BootID: "boot1", Journal: h.node("n2").Journal, SentNS: 11, Running: []AttemptID{{Job: id}}})
			h.applyRecoveryEvent(id, "expires:n2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.startWithInput(job.NodeFailRestartJob)
			h.mustFail(Stale, &AnnounceAbsence{Node: "n2", BootID: "other", SentNS: 10, Seconds: 300})
			h.must(&AnnounceAbsence{Node: "n2", BootID: "boot1", SentNS: 10, Seconds: 300})
			if h.node("n2").Available() {
				t.Error("an absent node gets jobs")
			}
			// Neither a replayed message nor a leader that has yet to see the absence can shorten it.
			h.must(&AnnounceAbsence{Node: "n2", BootID: "boot1", SentNS: 1, Seconds: 1})
			h.mustFail(Stale, &NodeRegister{Name: "n2", BootID: "boot1", SentNS: 9})
			h.applyRecoveryEvent(id, "silent:n2")
			h.applyRecoveryEvent(id, "expires:n2")
			if h.job(id).IsRecovering() || h.node("n2").UnresponsiveSince != 0 {
				t.Fatal("the absence counts as a failure")
			}
			end(h, id)
			if !h.job(id).IsRecovering() {
				t.Error("the job has kept the node")
			}
		})
	}
}
