package state

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/conf/settings"
	"muster/health"
	"muster/job"
)

// outcomeModes lists the options of the jobs in testdata/outcomes.txt.
var outcomeModes = strings.Fields(`
	plain no-requeue no-kill fail restart-job restart-step continue
	signal file signal+restart-job+on-failure signal+elastic
	max0 signal+max0 signal+restart-job+on-failure+max0`)

var outcomePhases = strings.Fields("booting staging-in new stable suspended with-stage-out")

// outcomeEvents lists what can happen to a job whose script runs on n1.
var outcomeEvents = strings.Fields(`
	cancel requeue preempt preempt-cancel limit-warning limit usage-limit drain shrink grow
	down broken node-fault rejected launch-fails hang exit-0 exit-1 exit-75`)

func setOutcomeMode(q *job.Request, mode string) {
	for option := range strings.SplitSeq(mode, "+") {
		switch option {
		case "no-requeue":
			q.Requeue = false
		case "no-kill":
			q.NoKill = true
		case "signal":
			q.Recovery.CheckpointSignal = job.Signal{Number: 10, Before: 60, Shell: true}
		case "file":
			q.Recovery.CheckpointSignal.Before = 60
		case "on-failure":
			q.Recovery.RestartOnFailure = true
		case "elastic":
			q.Size.MinNodes, q.Size.MaxNodes = 1, 3
			q.Recovery.Elastic = true
			q.SetImpliedAction()
		case "max0":
			q.Recovery.MaxRestarts = new(uint32)
		default:
			q.Recovery.OnNodeFail, _ = job.ParseNodeFailAction(option)
		}
	}
}

// outcomeRun plays the nodes and the leader for one job.
type outcomeRun struct {
	*harness
	id      job.ID
	attempt uint32
	exit    AttemptReport // what the end of the script reports
}

// newOutcomeRun starts a job on n1 and n2, in a cluster with the default settings for recovery.
func newOutcomeRun(t *testing.T, mode, phase string) *outcomeRun {
	r := &outcomeRun{harness: newHarness(t)}
	c := testCluster("n1", "n2", "n3", "n4")
	c.Timers.KillWait = 30
	c.Recovery = settings.Recovery{MaxRestarts: 20, SpareWait: 60, MaxBackoff: 60, ResumeAfterTimeLimit: true}
	r.must(&Configure{Cluster: c})
	r.id = r.submit(func(j *NewJob) {
		setOutcomeMode(&j.Request, mode)
		j.Request.Recovery.HangTimeout = 60
		j.Request.Reboot = phase == "booting"
		switch phase {
		case "staging-in":
			j.Request.Staging.In = []string{"/data"}
		case "with-stage-out":
			j.Request.Staging.Out = []job.FileCopy{{From: "logs", To: "/results"}}
		}
	})
	r.resume()
	if phase != "new" {
		r.now = r.now.Add(time.Hour)
	}
	if phase == "suspended" {
		r.must(&Suspend{Targets: []Target{{Job: r.id}}})
	}
	return r
}

// resume starts the job if it is pending, and directs the following events to its current attempt.
func (r *outcomeRun) resume() {
	if j := r.job(r.id); j.State == job.Pending {
		r.now = max(r.now, j.NotBefore())
		r.must(&Tick{})
		start := r.startCmd(r.id, job.NoTask, 0, "n1", "n2")
		start.Limit = 60 * 24 * 60
		r.must(start)
	}
	r.attempt = r.job(r.id).Attempt.Number
	r.exit = AttemptReport{Ended: true}
}

func (r *outcomeRun) report(node string, c AttemptReport) {
	c.Job, c.Attempt, c.Node = r.id, r.attempt, node
	r.do(&c)
}

// happen applies an event. The state machine may refuse it.
func (r *outcomeRun) happen(event string) {
	j := r.job(r.id)
	targets := []Target{{Job: r.id}}
	switch event {
	case "cancel":
		r.do(&Terminate{Targets: targets, FinalState: job.Cancelled, EvenInGrace: true})
	case "requeue":
		r.do(&Requeue{Targets: targets, Begin: r.now.Add(2 * time.Minute)})
	case "preempt", "preempt-cancel":
		c := &Terminate{Targets: targets, Attempt: &r.attempt, FinalState: job.Preempted, Grace: 60}
		if event == "preempt" && j.Request.Requeue {
			c.Then = job.ActionRequeue
		}
		r.do(c)
	case "usage-limit":
		r.do(&Terminate{Targets: targets, Attempt: &r.attempt, FinalState: job.Timeout, Reason: job.ReasonAssocBudgetLimit, AtUsageLimit: true})
	case "limit-warning":
		r.now = max(r.now, j.Times.LimitEnd.Add(-time.Minute))
		r.exit.WarnedOfTimeLimit = j.Request.WantsCheckpointWarnings()
	case "limit":
		r.now = max(r.now, j.Times.LimitEnd)
		r.exit.WarnedOfTimeLimit = j.Request.WantsCheckpointWarnings()
		r.exit.TimedOut = true
		r.report("n1", AttemptReport{TimedOut: true})
	case "drain":
		r.do(&Reboot{Names: []string{"n2"}, ASAP: true})
		r.do(&WarnOfDrains{Jobs: []job.ID{r.id}})
	case "shrink":
		r.do(&Reshape{Change: job.Reshape{Op: job.Shrink, Job: r.id, Attempt: r.attempt, Leave: r.ids("n2"), Grace: 30, Cause: job.ResizeReclaim}})
	case "grow":
		r.do(&Reshape{Change: job.Reshape{Op: job.Grow, Job: r.id, Attempt: r.attempt, Join: r.startCmd(r.id, job.NoTask, 0, "n3").Alloc.Nodes}})
	case "down":
		r.do(&NodeUnresponsive{Nodes: r.ids("n2"), Down: true})
	case "broken":
		r.sendActive("n2", health.Finding{Check: health.CheckSXid, Severity: health.SeverityBroken})
	case "node-fault":
		r.report("n1", AttemptReport{NodeFault: true, Released: true})
	case "rejected":
		r.report("n1", AttemptReport{NodeFault: true, Failed: true, Rejected: true, Released: true})
	case "launch-fails":
		r.report("n1", AttemptReport{Failed: true})
	case "hang":
		if j.Alloc != nil {
			r.do(&ReportHang{Run: RunOf(j)})
		}
	case "exit-0", "exit-1", "exit-75":
		r.exit.Result.ExitCode = map[string]uint32{"exit-1": 1, "exit-75": job.ExitSaved}[event]
		r.endScript()
	default:
		r.t.Fatalf("unknown event %s", event)
	}
}

func (r *outcomeRun) endScript() {
	if r.exit.Ended {
		r.report("n1", r.exit)
		r.exit.Ended = false
	}
}

// settle lets every grace time pass, stops what has to stop, and replaces failed nodes by the given ones or else by
// themselves.
func (r *outcomeRun) settle(replacements map[string]string) {
	if j := r.job(r.id); j.State.IsActive() && (j.Attempt.Cancel != nil || j.Alloc.ReturnDeadline() != 0) {
		r.now = r.now.Add(time.Minute)
		r.exit.TimedOut = j.Attempt.Cancel != nil
		if j.Attempt.Cancel != nil {
			r.report("n1", AttemptReport{TimedOut: true})
		}
		r.do(&Reshape{Change: job.Reshape{Op: job.TakeOverdue, Job: r.id, Attempt: r.attempt}})
	}
	j := r.job(r.id)
	if j.Alloc == nil {
		return
	}
	for _, s := range j.Alloc.Nodes {
		if j.State.IsActive() && !s.Stopping && !s.Leaving {
			continue
		}
		if s.Name == "n1" {
			r.exit.Result.Signal = signalTerm
			r.endScript()
		}
		r.report(s.Name, AttemptReport{Released: true})
	}
	switch j = r.job(r.id); {
	case j.AwaitsGrowth():
		r.happen("grow")
	case j.IsRecovering():
		r.now = max(r.now, j.Alloc.Recovery.NotBefore)
		var pairs []string
		for _, at := range j.Alloc.Vacancies() {
			name := j.Alloc.Nodes[at].Name
			next, ok := replacements[name]
			if !ok {
				next = name
			}
			pairs = append(pairs, name+">"+next)
		}
		r.do(r.replaceCmd(r.id, strings.Join(pairs, ",")))
	}
}

func (r *outcomeRun) String() string {
	j := r.job(r.id)
	words := []string{r.describeRecovery(r.id)}
	if j.State == job.Pending && j.Times.Queued != 0 {
		words = append(words, "keeps-place")
	}
	if j.State == job.Pending && j.Reason != job.ReasonNone {
		words = append(words, j.Reason.String())
	}
	for _, i := range r.incidents(r.id) {
		words = append(words, "incident:"+i.Cause.String())
	}
	return strings.Join(words, " ")
}

// TestOutcomes pins what each event in each phase, and each pair of events, leads to under each set of options. After an
// intended change, run make generate and review the difference.
func TestOutcomes(t *testing.T) {
	var table strings.Builder
	table.WriteString("# PHASE: EVENTS, and then for each outcome: STATE ATTEMPT [NODES] [RECORDS] NOTES <- OPTIONS. See outcomes_test.go.\n")
	add := func(phase string, events ...string) {
		modes := map[string][]string{}
		for _, mode := range outcomeModes {
			r := newOutcomeRun(t, mode, phase)
			for _, event := range events {
				r.happen(event)
			}
			r.settle(map[string]string{"n1": "n3", "n2": "n4"})
			checkInvariants(t, r.m.Snapshot())
			modes[r.String()] = append(modes[r.String()], mode)
		}
		fmt.Fprintf(&table, "%s: %s\n", phase, strings.Join(events, " "))
		for _, outcome := range slices.Sorted(maps.Keys(modes)) {
			fmt.Fprintf(&table, "\t%s <- %s\n", outcome, strings.Join(modes[outcome], " "))
		}
	}
	for _, first := range outcomeEvents {
		for _, phase := range outcomePhases {
			add(phase, first)
		}
		for _, second := range outcomeEvents {
			if second != first {
				add("stable", first, second)
			}
		}
	}
	const file = "testdata/outcomes.txt"
	if os.Getenv("MUSTER_GENERATE") != "" {
		if err := os.WriteFile(file, []byte(table.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if diff := cmp.Diff(string(want), table.String()); err != nil || diff != "" {
		t.Errorf("%s differs (%v):\n%s", file, err, diff)
	}
}
