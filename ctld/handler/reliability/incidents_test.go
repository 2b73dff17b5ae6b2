package reliability

import (
	"fmt"
	"testing"

	"muster/api"
	"muster/job"
	"muster/test/framework/handlertest"
)

// newIncidentCore returns a controller whose ledger has job 1 of user 1000 and an incident of a purged
// job 2 of user 1001. Job 1 restarts in place at minute 12, is requeued at 30 and runs from 40 to 100,
// of which 5 minutes are suspended. It shows progress at minutes 2, 15 and 44.
func newIncidentCore(t *testing.T, policy string) coreWithLedger {
	config := "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[policy]\n" + policy
	core := coreWithLedger{handlertest.NewFromConfig(t, config, Methods()), &fakeLedger{}}
	core.Time = at(200)
	record := func(sluid uint64, progress job.Time, times job.Times) job.Job {
		return job.Job{
			ID: 1, SLUID: sluid, Owner: &job.Owner{UID: 1000}, State: job.Completed, Times: times,
			Alloc: &job.Allocation{ProgressAt: progress}, Request: &job.Request{Recovery: job.RecoveryOptions{HangTimeout: 60}},
		}
	}
	core.ledger.jobs = []job.Job{
		record(1, at(2), job.Times{Start: at(0), End: at(12)}),
		record(1, at(15), job.Times{Start: at(0), Resized: at(12), End: at(30)}),
		record(2, at(44), job.Times{Start: at(40), End: at(100), Suspend: at(60), PreSuspend: 15 * minute}),
	}
	first := job.Incident{
		Job: 1, Number: 1, Revision: 1, UID: 1000, User: "alice", Cause: job.CauseHealthCheck, Node: "n1", Outcome: job.OutcomeRestartedJob,
		FaultAt: at(10), DetectedAt: at(11), ResumedAt: at(12),
	}
	revised := first
	revised.Revision = 2
	revised.ProgressAt = at(15)
	overlapping := first
	overlapping.Number = 2
	overlapping.Node = "n2"
	other := job.Incident{Job: 2, Number: 1, Revision: 1, UID: 1001, User: "bob", Cause: job.CauseHang, Outcome: job.OutcomeFailed, DetectedAt: at(50)}
	core.ledger.incidents = []job.Incident{first, overlapping, revised, other}
	return core
}

func TestListIncidents(t *testing.T) {
	const denied = "error"
	tests := []struct {
		name   string
		policy string
		query  api.IncidentQuery
		want   string // job.number of each incident, then productive/elapsed minutes
	}{
		{"all", "", api.IncidentQuery{}, "1.1 1.2 2.1 "},
		{"since", "", api.IncidentQuery{Since: at(20)}, "2.1 "},
		{"node", "", api.IncidentQuery{Nodes: "n[2-3]"}, "1.2 "},
		{"user name", "", api.IncidentQuery{User: "bob"}, "2.1 "},
		{"uid", "", api.IncidentQuery{User: "1000"}, "1.1 1.2 "},
		{"job", "", api.IncidentQuery{Job: api.JobRef{ID: 1}}, "1.1 1.2 74/100"},
		{"filters do not change the ETTR", "", api.IncidentQuery{Job: api.JobRef{ID: 1}, Nodes: "n9"}, "74/100"},
		{"job without records", "", api.IncidentQuery{Job: api.JobRef{ID: 2}}, "2.1 "},
		{"unknown job", "", api.IncidentQuery{Job: api.JobRef{ID: 3}}, denied},
		{"private jobs", "private_data = ['jobs']", api.IncidentQuery{}, "1.1 1.2 "},
		{"private events", "private_data = ['events']", api.IncidentQuery{}, "1.1 1.2 "},
		{"hidden job", "private_data = ['jobs']", api.IncidentQuery{Job: api.JobRef{ID: 2}}, denied},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			core := newIncidentCore(t, tt.policy)
			var list api.IncidentList
			got := ""
			if err := core.CallOn(t, core, 1000, api.MethodIncidents, &tt.query, &list); err != nil {
				got = denied
			}
			for _, i := range list.Incidents {
				got += fmt.Sprintf("%d.%d ", i.Job, i.Number)
			}
			for _, u := range list.Jobs {
				got += fmt.Sprintf("%d/%d", u.Productive/minute, u.Elapsed/minute)
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestReport_Incidents(t *testing.T) {
	core := newIncidentCore(t, "")
	var got api.ReliabilityReply
	if err := core.CallOn(t, core, 1000, api.MethodReliability, &api.ReliabilityQuery{From: start, To: at(20)}, &got); err != nil {
		t.Fatal(err)
	}
	if want := (api.IncidentTotals{Count: 2, Resumed: 2, Downtime: 4 * minute}); got.Incidents != want {
		t.Errorf("totals %+v, want %+v", got.Incidents, want)
	}
	if want := (api.Uptime{IsMeasured: true, Productive: 74 * minute, Elapsed: 100 * minute}); got.Uptime != want {
		t.Errorf("uptime %+v, want %+v", got.Uptime, want)
	}
}

func TestUptime_StartWithoutProgress(t *testing.T) {
	for _, tt := range []struct {
		name        string
		state       job.State
		hangTimeout uint32
		want        api.Uptime
	}{
		{"failed while starting", job.Failed, 60, api.Uptime{IsMeasured: true, Productive: 23 * minute, Elapsed: 100 * minute}},
		{"completed unseen", job.Completed, 60, api.Uptime{}},
		{"not watched", job.Failed, 0, api.Uptime{}},
	} {
		core := newIncidentCore(t, "")
		last := &core.ledger.jobs[2]
		last.State = tt.state
		last.Alloc.ProgressAt = 0
		last.Request.Recovery.HangTimeout = tt.hangTimeout
		got, err := TotalUptime(t.Context(), core.ledger, core.Snapshot(), []job.ID{1}, core.ledger.incidents, at(200))
		if err != nil || got != tt.want {
			t.Errorf("%s: got %+v, %v; want %+v", tt.name, got, err, tt.want)
		}
	}
}
