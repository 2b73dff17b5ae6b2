package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"muster/job"
)

// incidents returns the latest revision of each incident of a job.
func (h *harness) incidents(id job.ID) []job.Incident {
	latest := map[uint32]job.Incident{}
	for _, r := range h.m.Snapshot().Outbox(0) {
		if r.Incident != nil && r.Incident.Job == id {
			latest[r.Incident.Number] = *r.Incident
		}
	}
	for _, i := range h.job(id).CurrentIncidents() {
		latest[i.Number] = i
	}
	var list []job.Incident
	for _, number := range slices.Sorted(maps.Keys(latest)) {
		list = append(list, latest[number])
	}
	return list
}

// describeIncident summarizes an incident as "CAUSE NODE[>REPLACEMENT] OUTCOME [fenced] [resumed]".
func describeIncident(i *job.Incident) string {
	text := i.Cause.String() + " " + i.Node
	if i.Replacement != "" {
		text += ">" + i.Replacement
	}
	if i.FromSpare {
		text += "(spare)"
	}
	text += " " + i.Outcome.String()
	if i.FencedAt != 0 {
		text += " fenced"
	}
	if i.ResumedAt != 0 {
		text += " resumed"
	}
	return text
}

// startForIncidents starts a requeueable job on the given nodes.
func (h *harness) startForIncidents(edit func(*job.Request), nodes ...string) job.ID {
	id := h.submit(func(n *NewJob) {
		n.Request.Requeue = true
		edit(&n.Request)
	})
	h.must(h.startCmd(id, job.NoTask, 0, nodes...))
	return id
}

func onNodeFail(action job.NodeFailAction) func(*job.Request) {
	return func(q *job.Request) { q.Recovery.OnNodeFail = action }
}

// Each test starts a job on n1, n2 and n3, with its script on n1, and lists the events that follow.
func TestIncident_Outcomes(t *testing.T) {
	plain := func(*job.Request) {}
	noRequeue := func(q *job.Request) { q.Requeue = false }
	noKill := func(q *job.Request) { q.NoKill = true }
	restartJob := onNodeFail(job.NodeFailRestartJob)
	withSpare := func(q *job.Request) {
		restartJob(q)
		q.Recovery.SpareNodes = 1
	}
	shrinkable := func(q *job.Request) {
		restartJob(q)
		q.Size.MinNodes = 2
	}
	continueOnce := func(q *job.Request) {
		q.Recovery.OnNodeFail = job.NodeFailContinue
		q.Recovery.MaxRestarts = new(uint32(1))
	}
	rigid := func(q *job.Request) {
		restartJob(q)
		q.Size.MinNodes = 3
	}
	tests := []struct {
		name    string
		request func(*job.Request)
		events  string
		want    string
	}{
		{"program failure", plain, "script-fails:n1 stops:n2,n3", ""},
		{"still stopping", plain, "broken:n2", "health_check n2 recovering"},
		{"queued", plain, "broken:n2 stops:n1,n2,n3", "health_check n2 requeued fenced"},
		{"requeued and started", plain, "broken:n2 stops:n1,n2,n3 start:n1,n3,n4", "health_check n2>n4 requeued fenced resumed"},
		{"cancelled in the queue", plain, "broken:n2 stops:n1,n2,n3 cancel", "health_check n2 cancelled fenced"},
		{"not requeueable", noRequeue, "down:n2 stops:n1,n3", "not_responding n2 failed fenced"},
		{"two nodes lost", noRequeue, "down:n2 down:n3 down:n2 stops:n1", "not_responding n2 failed fenced; not_responding n3 failed fenced"},
		{"silence noticed after the exit", plain, "script-fails:n1 silent:n2 down:n2 stops:n3", "not_responding n2 requeued fenced"},
		{"fault noticed after the exit", plain, "script-fails:n1 broken:n2 stops:n2,n3", "health_check n2 requeued fenced"},
		{"reported by the node", plain, "faults:n2 stops:n1,n3", "node_fault n2 requeued fenced"},
		{"reboot", plain, "reboots:n2 stops:n1,n3", "reboot n2 requeued fenced"},
		{"reconnect during cleanup", plain, "broken:n2 reconnects:n3 stops:n1,n2", "health_check n2 requeued fenced"},
		{"no-kill", noKill, "broken:n2", "health_check n2 shrunk resumed"},
		{"no-kill after cleanup", noKill, "broken:n2 stops:n2", "health_check n2 shrunk fenced resumed"},
		{"restart-job", restartJob, "broken:n2 stops:n1,n2,n3 replace:n2>n4", "health_check n2>n4 restarted_job fenced resumed"},
		{"restart-step", onNodeFail(job.NodeFailRestartStep), "expires:n2 replace:n2>n4", "not_responding n2>n4 restarted_step fenced resumed"},
		{"continue", onNodeFail(job.NodeFailContinue), "expires:n2 replace:n2>n4", "not_responding n2>n4 continued fenced resumed"},
		{
			"restart after the replacement", onNodeFail(job.NodeFailContinue),
			"step:n2 expires:n2 replace:n2>n4 step-fails script-fails:n1 stops:n1,n4,n3 minute replace",
			"not_responding n2>n4 restarted_job fenced resumed",
		},
		{
			"failure after the replacement", continueOnce,
			"step:n2 expires:n2 replace:n2>n4 step-fails script-fails:n1 stops:n4,n3", "not_responding n2>n4 failed fenced",
		},
		{"own spare", withSpare, "broken:n2 stops:n1,n2,n3 replace:n2>n3", "health_check n2>n3(spare) restarted_job fenced resumed"},
		{"unused spare lost", withSpare, "broken:n3 stops:n3", ""},
		{"broken and then silent", restartJob, "broken:n2 stops:n1,n3 expires:n2", "health_check n2 recovering fenced"},
		{
			"second failure in mid-recovery", restartJob, "broken:n2 stops:n1,n2 expires:n3 replace:n2>n4,n3>n5",
			"health_check n2>n4 restarted_job fenced resumed; not_responding n3>n5 restarted_job fenced resumed",
		},
		{"shrunk", shrinkable, "broken:n2 stops:n1,n2,n3 minute replace:", "health_check n2 shrunk fenced resumed"},
		{"no replacement", rigid, "broken:n2 stops:n1,n2,n3 minute replace:", "health_check n2 requeued fenced"},
		{"cancelled in mid-recovery", restartJob, "broken:n2 stops:n1,n2,n3 cancel", "health_check n2 cancelled fenced"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.startForIncidents(tt.request, "n1", "n2", "n3")
			for event := range strings.FieldsSeq(tt.events) {
				if nodes, ok := strings.CutPrefix(event, "start:"); ok {
					h.must(h.startCmd(id, job.NoTask, 0, strings.Split(nodes, ",")...))
					continue
				}
				h.applyRecoveryEvent(id, event)
			}
			var got []string
			for _, i := range h.incidents(id) {
				got = append(got, describeIncident(&i))
			}
			if text := strings.Join(got, "; "); text != tt.want {
				t.Errorf("got  %q\nwant %q", text, tt.want)
			}
		})
	}
}

func TestIncident_Times(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startForIncidents(func(q *job.Request) {
		q.Recovery.OnNodeFail = job.NodeFailRestartJob
		q.Recovery.HangTimeout = 600
	}, "n1", "n2")
	// apply applies a command ten seconds after the previous one, and returns its time.
	apply := func(c Command) job.Time {
		h.now += 10_000
		h.must(c)
		return h.m.Snapshot().Now()
	}
	// The lease expires before the node is marked as not responding.
	detected := apply(&NodeUnresponsive{Nodes: []job.NodeID{h.node("n2").ID}, SilentMS: []uint64{3300}, ExpiredLease: 20})
	fenced := apply(&AttemptReport{Job: id, Node: "n1", Released: true})
	resumed := apply(h.replaceCmd(id, "n2>n3"))
	if got, want := h.job(id).RecoveryNotice().Text, fmt.Sprintf("job %d restarted after the failure of n2, replaced by n3", id); got != want {
		t.Errorf("notice %q, want %q", got, want)
	}
	apply(&FirstProgress{Run: RunOf(h.job(id)), At: resumed + 7000})

	i := h.incidents(id)[0]
	got := []job.Time{i.FaultAt, i.DetectedAt, i.FencedAt, i.ResumedAt, i.StepAt, i.ProgressAt}
	want := []job.Time{detected - 3300, detected, fenced, resumed, 0, resumed + 7000}
	if !slices.Equal(got, want) {
		t.Errorf("times %v, want %v", got, want)
	}
	if current := h.job(id).CurrentIncidents(); len(current) != 0 {
		t.Errorf("the row still has %+v", current)
	}
}

func TestIncident_ManyFailedNodes(t *testing.T) {
	const failed = job.MaxOpenIncidents + 3
	var names []string
	for i := range failed + 1 {
		names = append(names, fmt.Sprintf("n%d", i+1))
	}
	h := newHarness(t)
	h.must(&Configure{Cluster: testCluster(names...)})
	down := &NodeUnresponsive{Down: true}
	for _, name := range names {
		h.register(name, "boot1")
		down.Nodes = append(down.Nodes, h.node(name).ID)
	}
	down.Nodes = down.Nodes[1:]
	id := h.startForIncidents(func(*job.Request) {}, names...)
	h.must(down)

	list := h.incidents(id)
	if len(list) != job.MaxOpenIncidents {
		t.Errorf("%d incidents, want %d", len(list), job.MaxOpenIncidents)
	}
	for _, name := range names[1:] {
		if !slices.ContainsFunc(list, func(i job.Incident) bool { return i.Names(name) }) {
			t.Errorf("no incident names %s", name)
		}
	}
}
