package property

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/probe"
	"muster/sched/view"
	"muster/state"
)

// explainPending returns the explanation of a pending job in the current state.
func (tc *testCluster) explainPending(id job.ID) *explain.Explanation {
	x, _ := probe.Explain(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget, id)
	return x
}

// cancelAndRelease cancels a job through the state machine, and has its nodes clean up.
func (tc *testCluster) cancelAndRelease(id job.ID) {
	request := &api.CancelRequest{Jobs: []string{id.String()}}
	if j := tc.Snapshot().Job(id); j.IsArrayMeta() {
		request.States = []job.State{job.Pending}
	} else if j.State == job.Pending && j.Het.Leader != 0 {
		request.Jobs[0] = j.Het.Leader.String()
	} else if j.Array.JobID != 0 {
		request.Jobs[0] = fmt.Sprint(j.Array.JobID, "_", j.Array.Task)
	}
	defer func(now job.Time) { tc.Time = now }(tc.Time) // a millisecond would change which jobs fit exactly
	tc.Time--
	if err := tc.Call(tc.t, 0, api.MethodCancel, request, &api.CancelReply{}); err != nil {
		tc.t.Fatal(err)
	}
	for _, j := range slices.Collect(tc.Snapshot().AllocatedJobs()) {
		for i := 0; (j.ID == id || j.Het.Leader == id) && i < len(j.Alloc.Nodes); i++ {
			n := &j.Alloc.Nodes[i]
			tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: n.Name, Ended: n.Node == j.Alloc.BatchNode, Released: true, At: tc.Time})
		}
	}
}

// nextStart returns when the next cycle starts a job or plans to, or view.Never. With replans it ignores the
// job's promise, which a job that waits under a limit would keep until it can start.
func (tc *testCluster) nextStart(id job.ID, replans bool) job.Time {
	v := *tc.feed.Update(tc.Snapshot())
	v.Promises = slices.DeleteFunc(slices.Clone(v.Promises), func(p view.Promise) bool { return replans && p.Job == id })
	plan := sched.Schedule(&v, tc.Time, tc.budget)
	if slices.ContainsFunc(plan.Starts, func(s sched.Start) bool { return s.Job == id }) {
		return tc.Time
	}
	i := slices.IndexFunc(plan.Diagnoses, func(d sched.Diagnosis) bool { return d.Job == id })
	return view.OrNever(plan.Diagnoses[i].Planned)
}

// fillQueue submits random jobs, some of which start, and returns one with a planned start, or 0.
func (f feature) fillQueue(tc *testCluster, r *rand.Rand) job.ID {
	tc.allowOvertaking = true
	tc.runToLimit = true
	if f.limit != "" {
		tc.enforceLimit(f.limit)
	}
	if f.reservation != "" {
		fields := fmt.Sprint(f.reservation, " Users=root Duration=", 20+r.IntN(100), " StartTime=", (int(tc.Time/60_000)+5+r.IntN(30))*60)
		if _, err := tc.Reserve(tc.t, "create", "r", strings.Fields(fields)...); err != nil {
			tc.t.Fatal(err)
		}
	}
	for i := range 6 + r.IntN(20) {
		components := []options{randomOptions(r)}
		if len(f.options) > 0 && r.IntN(2) == 0 {
			components[0].addOneOf(r, f.options...)
		}
		if f.hetero && r.IntN(2) == 0 {
			components = append(components, options{"ntasks": 1, "gres=gpu:": 1, "time": components[0]["time"]})
		}
		tc.submit(components...)
		if i%8 == 7 {
			tc.advanceMinute()
		}
	}
	tc.advanceMinute()
	tc.runCycle(false)
	pending := slices.DeleteFunc(slices.Collect(tc.Snapshot().PendingJobs()), func(j *job.Job) bool { return j.Het.Offset > 0 || tc.Snapshot().PromiseFor(j.ID) == nil })
	if len(pending) == 0 {
		return 0
	}
	return pending[r.IntN(len(pending))].ID
}

// Canceling the named blockers starts the job earlier, and so does deleting the reservation that is named as the
// decisive reason. Both go through the state machine, and not through the explanation's own model of a removal.
func TestExplain_RemovingTheCauseStartsTheJobEarlier(t *testing.T) {
	all := features()
	all["maintenance"] = feature{reservation: "Nodes=ALL Flags=MAINT"}
	all["daily maintenance"] = feature{reservation: "Nodes=a[1-4] Flags=MAINT,DAILY"}
	all["limits"] = feature{limit: "account science set grpjobs=3 grptres=node=12"}
	all["limits and maintenance"] = feature{limit: "account science set grpjobs=3", reservation: "Nodes=ALL Flags=MAINT"}
	for name, f := range all {
		t.Run(name, func(t *testing.T) {
			checked := 0
			forEachCluster(t, 24, f.conf, func(tc *testCluster, r *rand.Rand) {
				if id := f.fillQueue(tc, r); id != 0 && tc.checkCause(id, r) {
					checked++
				}
			})
			if checked < 6 {
				t.Errorf("only %d queues had a cause to check", checked)
			}
		})
	}
}

// checkCause removes what the explanation of a job blames, and reports whether there was anything to check.
func (tc *testCluster) checkCause(id job.ID, r *rand.Rand) bool {
	x := tc.explainPending(id)
	before := tc.nextStart(id, false)
	if x.Planned == 0 || before <= tc.Time+view.Second {
		return false
	}
	replans := false
	switch {
	case len(x.Blockers)+x.MoreBlockers+len(x.Reservations)+len(x.Victims) == 0:
		tc.t.Errorf("job %d (%v) waits for nothing: %v", id, tc.jobOptions(id), x.Reasons)
		return false
	case x.AwaitsReservations && (len(x.Blockers) == 0 || r.IntN(2) == 0):
		tc.Time--
		if _, err := tc.Reserve(tc.t, "delete", x.Reservations[0].Name); err != nil {
			tc.t.Fatal(err)
		}
		replans = true
	case x.MoreBlockers > 0 || len(x.Blockers) == 0:
		return false
	default:
		for _, b := range x.Blockers {
			tc.cancelAndRelease(b.Job)
		}
	}
	after := tc.nextStart(id, replans)
	if after == view.Never && replans {
		return false // a limit keeps it from being planned
	}
	if after >= before {
		tc.t.Errorf("job %d (%v) starts at %d, and at %d without %+v %+v", id, tc.jobOptions(id), before, after, x.Blockers, x.Reservations)
	}
	return true
}

// reserveLater creates a reservation for root that starts in two hours and lasts four.
func (tc *testCluster) reserveLater(name, fields string) {
	fields += fmt.Sprint(" Users=root Duration=240 StartTime=", tc.Time/1000+7200)
	if _, err := tc.Reserve(tc.t, "create", name, strings.Fields(fields)...); err != nil {
		tc.t.Fatal(err)
	}
}

func TestExplain_BlamesNoJobForAReservation(t *testing.T) {
	for _, c := range []struct {
		fields, line string
		ahead        int
		want         job.Reason
	}{
		{"Nodes=ALL Flags=MAINT", "", 0, job.ReasonReqNodeNotAvail},
		{"Nodes=ALL Flags=MAINT", "", 5, job.ReasonReqNodeNotAvail},
		{"Nodes=ALL Flags=DAILY", "", 5, job.ReasonReqNodeNotAvail},
		{"Nodes=n2 Licenses=a:2", "nodelist=n1 licenses=a:1", 0, job.ReasonReservation},
	} {
		tc := newTwoNodeCluster(t, "")
		tc.sbatch("time=60 nodes=2 exclusive")
		tc.reserveLater("work", c.fields)
		for range c.ahead {
			tc.sbatch("time=10 nodes=2 exclusive")
		}
		var shown job.Reason
		tc.onPlan = func(p *sched.Plan) { shown = p.Diagnoses[len(p.Diagnoses)-1].Reasons[0].Reason }
		x := tc.explain("time=200 " + c.line)
		if len(x.Blockers)+x.MoreBlockers > 0 || !x.AwaitsReservations || len(x.Reservations) != 1 || x.Reservations[0].End != x.Planned {
			t.Fatalf("%+v: got %+v, want only the reservation, until the planned start", c, x)
		}
		if first := x.Reasons[0]; first.Reason != c.want || !strings.Contains(first.Detail, "reservation work") {
			t.Errorf("%+v: the decisive reason is %v", c, first)
		}
		if shown != c.want && (x.Reasons[1].Reason != shown || !strings.Contains(x.Reasons[1].Detail, "squeue shows this")) {
			t.Errorf("%+v: squeue shows %v, which %v contradicts", c, shown, x.Reasons)
		}
	}
}

func TestExplain_LeadsWithWhatDecidesTheStart(t *testing.T) {
	const tomorrow = " begin=@tomorrow"
	for name, c := range map[string]struct {
		others   []string
		line     string
		reason   job.Reason
		blockers []job.ID
	}{
		"begin time": {[]string{"time=60 nodes=2 exclusive"}, "time=5" + tomorrow, job.ReasonBeginTime, nil},
		"hold":       {[]string{"time=60 nodes=2 exclusive"}, "time=5 hold", job.ReasonJobHeldUser, nil},
		"license that is free in time": {
			[]string{"time=10 nodelist=n2 licenses=a:2", "time=60 nodelist=n1 exclusive"}, "time=5 nodelist=n1 licenses=a:1", job.ReasonResources, []job.ID{2},
		},
		"job ahead on other nodes": {
			[]string{"time=60 nodelist=n1 exclusive", "time=30 nodelist=n2 exclusive", "time=5 nodelist=n1"}, "time=5 nodelist=n2", job.ReasonResources, []job.ID{2},
		},
	} {
		tc := newTwoNodeCluster(t, "")
		for _, line := range c.others {
			tc.sbatch(line)
		}
		x := tc.explain(strings.Replace(c.line, "@tomorrow", (tc.Time + 24*60*view.Minute).Std().UTC().Format("2006-01-02T15:04:05"), 1))
		var blockers []job.ID
		for _, b := range x.Blockers {
			blockers = append(blockers, b.Job)
		}
		if x.Reasons[0].Reason != c.reason || !slices.Equal(blockers, c.blockers) {
			t.Errorf("%s: got %v and blockers %v, want %v and %v", name, x.Reasons, blockers, c.reason, c.blockers)
		}
	}
}
