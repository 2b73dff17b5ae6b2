package gantt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// pastLedger holds records in the order of their end.
type pastLedger struct {
	service.Ledger
	jobs   []*job.Job
	events []accounting.Event
	err    error
	read   int
}

func (l *pastLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	for _, j := range l.jobs {
		l.read++
		if !f(j) {
			break
		}
	}
	return l.err
}

func (l *pastLedger) UsageRollup(context.Context, job.Time, job.Time, rollup.Live) (*rollup.Report, error) {
	return &rollup.Report{Events: l.events}, nil
}

// finished returns the record of a job that had cores of a node for a time that began at start.
func finished(id job.ID, uid uint32, state job.State, node string, cores uint32, start job.Time, length time.Duration) *job.Job {
	return &job.Job{
		ID: id, State: state, Owner: &job.Owner{UID: uid, User: fmt.Sprint("user", uid)}, Request: &job.Request{Name: "past"},
		Times: job.Times{Submit: start, Start: start, End: start.Add(length)},
		Alloc: &job.Allocation{Nodes: []job.Share{{Name: node, CPUs: cores, Released: true}}},
	}
}

func (s *site) pastPlan(ledger *pastLedger, q pages.PlanQuery, viewer *Viewer) *pages.Plan {
	chart, err := New(s.t.Context(), ledger, s.Snapshot(), nil, &q, s.Time)
	if err != nil {
		s.t.Fatal(err)
	}
	return chart.Plan(s.Snapshot(), viewer)
}

func lastHours(s *site, hours time.Duration) pages.PlanQuery {
	return pages.PlanQuery{From: convert.Time(s.Time.Add(-hours * time.Hour)), To: convert.Time(s.Time)}
}

func TestPast_ShowsFinishedJobsAndEvents(t *testing.T) {
	s := newSite(t, 2, "private_data = ['jobs']")
	ago := func(hours time.Duration) job.Time { return s.Time.Add(-hours * time.Hour) }
	ledger := &pastLedger{
		jobs: []*job.Job{
			finished(1, 1000, job.Completed, "n1", 64, ago(30), time.Hour), // before the range
			finished(2, 1000, job.Completed, "n1", 64, ago(9), time.Hour),
			finished(3, 1001, job.NodeFail, "n1", 32, ago(8), 2*time.Hour),
			finished(4, 1000, job.Failed, "n1", 32, ago(8), 3*time.Hour),
			finished(5, 1000, job.Failed, "removed", 32, ago(8), 3*time.Hour),
		},
		events: []accounting.Event{
			{Kind: accounting.NodeInService, Name: "n1", From: ago(20), To: ago(6)},
			{Kind: accounting.NodeDown, Name: "n2", From: ago(6), To: ago(5), Reason: "power"},
		},
	}
	viewer := seesAll()
	viewer.Incidents = []*job.Incident{
		{Job: 3, Number: 1, Node: "n1", FaultAt: ago(7), At: ago(6), Outcome: job.OutcomeFailed},
		{Job: 1, Number: 1, Node: "n1", FaultAt: ago(30), At: ago(29), Outcome: job.OutcomeFailed},
	}
	plan := s.pastPlan(ledger, lastHours(s, 10), viewer)
	if got, want := describeBars(plan), "4 finished until -300 [{0 0.5}]; 3 finished until -360 [{0.5 1}]; 2 finished until -480 [{0 1}]"; got != want {
		t.Errorf("got bars %q, want %q", got, want)
	}
	var events []string
	for _, e := range plan.Past.Events {
		events = append(events, fmt.Sprint(e.Kind, " ", e.Incident, e.Spans))
	}
	if want := []string{"down [{1 2}]", "incident 3-1[{0 1}]"}; !slices.Equal(events, want) || plan.Past.Finished != 3 || plan.Past.Failed != 2 {
		t.Errorf("got the events %q in %+v, want %q and 2 failures of 3", events, plan.Past, want)
	}

	alice := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}
	plan = s.pastPlan(ledger, lastHours(s, 10), &Viewer{Jobs: alice.Visibility(s.Snapshot(), "jobs"), HidesNodeHistory: true})
	text, _ := json.Marshal(plan)
	for _, secret := range []string{"user1001", "NODE_FAIL", "power"} {
		if strings.Contains(string(text), secret) {
			t.Errorf("the plan reveals %s: %s", secret, text)
		}
	}
	if len(plan.Jobs) != 3 || plan.Past.Finished != 2 || len(plan.Past.LatestFailed) != 1 {
		t.Errorf("with private jobs: %s", text)
	}
}

func TestPast_ShortJobsBecomeLoadAtBoundedCost(t *testing.T) {
	s := newSite(t, 1, "")
	q := lastHours(s, 48)
	ledger := &pastLedger{}
	for i := range 2 * maxPastRecords { // one after another, on a quarter of the node
		ledger.jobs = append(ledger.jobs, finished(job.ID(i+1), 1000, job.Failed, "n1", 16, convert.StateTime(q.From).Add(time.Duration(i)*time.Second), time.Second))
	}
	plan := s.pastPlan(ledger, q, seesAll())
	load := plan.Rows[0].RunningLoad
	if len(plan.Jobs) != 0 || load[0] < 25 || load[0] > 26 || load[loadSteps-1] != 0 {
		t.Errorf("got %d bars and the load %v, want none and 25%% at first", len(plan.Jobs), load)
	}
	if ledger.read > maxPastRecords+1 || convert.StateTime(plan.Past.ReadThrough) != ledger.jobs[maxPastRecords].Times.Submit || len(plan.Past.LatestFailed) != maxLatestFailed {
		t.Errorf("read %d records through %v, and listed %d failures", ledger.read, plan.Past.ReadThrough, len(plan.Past.LatestFailed))
	}
}

func TestPast_LedgerFailureLeavesThePresent(t *testing.T) {
	s := newSite(t, 1, "")
	s.run(1000, 1, 1, 64, 30)
	plan := s.pastPlan(&pastLedger{err: errors.New("catching up")}, pages.PlanQuery{}, seesAll())
	if len(plan.Jobs) != 1 || plan.Past.Error != "catching up" {
		t.Errorf("got %d bars and the error %q", len(plan.Jobs), plan.Past.Error)
	}
}

func TestCheckRange(t *testing.T) {
	between := func(from, to job.Time) pages.PlanQuery {
		return pages.PlanQuery{From: convert.Time(from), To: convert.Time(to)}
	}
	for _, q := range []pages.PlanQuery{
		between(5000, 0), between(0, 5000), between(5000, 5000), between(1, 1<<40), between(1<<62, 1<<62+5000), between(-9000, -1000),
		{Horizon: -1}, {Horizon: 1e-12}, {Horizon: 0.0005}, {Horizon: 1e300}, {Horizon: -1e300},
	} {
		if checkRange(&q) == nil {
			t.Errorf("%+v was accepted", q)
		}
	}
}
