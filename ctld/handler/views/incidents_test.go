package views

import (
	"context"
	"fmt"
	"testing"

	"muster/api"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// incidentCore is a controller whose ledger has incidents and health transitions.
type incidentCore struct {
	*handlertest.Core
	ledger incidentLedger
}

func (c *incidentCore) Ledger() service.Ledger { return c.ledger }

type incidentLedger struct {
	service.Ledger
	incidents   []job.Incident
	transitions []health.Transition
}

func (l incidentLedger) Incidents(_ context.Context, _ job.Time, f func(*job.Incident) bool) error {
	for i := range l.incidents {
		f(&l.incidents[i])
	}
	return nil
}

func (l incidentLedger) HealthHistory(_ context.Context, _, _ job.Time, f func(uint64, *health.Transition) bool) error {
	for i := range l.transitions {
		if !f(0, &l.transitions[i]) {
			break
		}
	}
	return nil
}

// newIncidentCore returns a controller on which two nodes of alice's job 1 failed together, and bob's job 2
// hung.
func newIncidentCore(t *testing.T, privateData string) *incidentCore {
	core := handlertest.NewFromConfig(t, "[[node]]\nnames = 'n[1-2]'\ncpus = 1\nmemory = 100\n[policy]\nprivate_data = ["+privateData+"]")
	xid := &health.Condition{Finding: health.Finding{Check: "xid", Summary: "Xid 79", Evidence: "NVRM"}}
	other := &health.Condition{Finding: health.Finding{Check: "disk"}}
	ledger := incidentLedger{
		Ledger: core.Ledger(),
		incidents: []job.Incident{
			{Job: 1, Number: 1, UID: 1000, Cause: job.CauseHealthCheck, Node: "n1", Evidence: "Xid 79", Outcome: job.OutcomeRestartedJob, FaultAt: 100, DetectedAt: 110, ResumedAt: 200},
			{Job: 1, Number: 2, UID: 1000, Cause: job.CauseReboot, Node: "n2", Outcome: job.OutcomeRestartedJob, FaultAt: 120, DetectedAt: 130, ResumedAt: 200},
			{Job: 2, Number: 1, UID: 1001, Cause: job.CauseHang, Outcome: job.OutcomeFailed, FaultAt: 300, DetectedAt: 340, At: 350},
		},
		transitions: []health.Transition{
			{Kind: health.Raised, Node: "n1", At: 110, Condition: xid},
			{Kind: health.Cleared, Node: "n1", At: 150, Condition: other},
			{Kind: health.RepairStarted, Node: "n2", At: 210},
			{Kind: health.RepairStarted, Node: "n1", At: 220},
			{Kind: health.Cleared, Node: "n1", At: 230, Condition: xid},
			{Kind: health.RepairStarted, Node: "n1", At: 900},
		},
	}
	return &incidentCore{Core: core, ledger: ledger}
}

func TestIncidentViews(t *testing.T) {
	const changes = "110:raised 220:repair-started 230:cleared"
	tests := []struct {
		privateData   string
		wantPage      string // IDs, median recovery and lost time
		wantCondition string
	}{
		{"", "[2-1 1-2 1-1] 0.09 0.15", "NVRM " + changes},
		{"'jobs'", "[1-2 1-1] 0.09 0.1", " " + changes},
		{"'events'", "[1-2 1-1] 0.09 0.1", "hidden"},
	}
	for _, tt := range tests {
		t.Run("private_data="+tt.privateData, func(t *testing.T) {
			core := newIncidentCore(t, tt.privateData)
			alice := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}
			views := &incidentViews{}
			page, err := views.table(t.Context(), core, alice, &pages.IncidentTableQuery{})
			if err != nil {
				t.Fatal(err)
			}
			var ids []string
			for _, i := range page.Incidents {
				ids = append(ids, i.ID)
			}
			if got := fmt.Sprint(ids, *page.Summary.MedianRecovery, page.Summary.Lost); got != tt.wantPage {
				t.Errorf("got page %q, want %q", got, tt.wantPage)
			}
			detail, err := views.describe(t.Context(), core, alice, &viewrpc.IncidentRef{ID: "1-1"})
			if err != nil {
				t.Fatal(err)
			}
			got := "hidden"
			if c := detail.Condition; c != nil {
				got = c.Evidence
				for _, change := range c.Changes {
					got += fmt.Sprintf(" %d:%s%s", change.Time.UnixMilli(), change.Kind, change.Detail)
				}
			}
			if got != tt.wantCondition {
				t.Errorf("got condition %q, want %q", got, tt.wantCondition)
			}
		})
	}
}

func TestListIncidents_NewIncidentsDoNotShiftPages(t *testing.T) {
	for privateData, want := range map[string]string{"": "[[2-1] [1-2] [1-1]]", "'jobs'": "[[1-2] [1-1]]"} {
		c := newIncidentCore(t, privateData)
		c.ledger.incidents[1].DetectedAt = c.ledger.incidents[0].DetectedAt
		got := readPages(t, func(i v1.Incident) string { return i.ID }, func(cursor string) (*v1.List[v1.Incident], error) {
			list, err := listIncidents(t.Context(), c, requestAs("alice"), &viewrpc.IncidentQuery{Limit: 1, Cursor: cursor})
			if err != nil {
				return nil, err
			}
			c.ledger.incidents = append(c.ledger.incidents, job.Incident{Job: 3, Number: 1, UID: 1000, DetectedAt: 500})
			return &list.List, nil
		})
		if fmt.Sprint(got) != want {
			t.Errorf("private_data=%s: got %v, want %s", privateData, got, want)
		}
	}
}

func TestListIncidents_AgreesWithTheNamedJob(t *testing.T) {
	c := newJobPageCore(t)
	id := c.RunJob(t, "n1").String()
	c.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DOWN", Reason: new("fan")})
	list, err := listIncidents(t.Context(), c, requestAs("alice"), &viewrpc.IncidentQuery{IncidentFilter: v1.IncidentFilter{Job: id}})
	if err != nil || len(list.Items) != 1 || len(list.Uptimes) != 1 || list.Uptimes[0].Job != id {
		t.Fatalf("got %+v, %v; want an incident and the job's uptime", list, err)
	}
	if got, want := list.Items[0].Attempt, mustDescribeJob(t, c, id).Attempts[0].Number; got != want {
		t.Errorf("the incident names attempt %d, want %d", got, want)
	}
}
