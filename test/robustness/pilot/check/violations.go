package check

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Symptom is one way in which a rule can be broken.
type Symptom struct {
	Rule int // from 1 to 9
	Name string
}

// The symptoms.
var (
	Refused          = Symptom{1, "refused"}
	WrongState       = Symptom{1, "wrong state"}
	WrongEnvironment = Symptom{1, "wrong environment"}
	SplitOutcome     = Symptom{1, "fault recorded as a failure"}
	Unplanned        = Symptom{1, "unplanned job"}
	WrongResources   = Symptom{1, "wrong resources"}
	MissedTimer      = Symptom{1, "missed timeout"}
	NeedlessKill     = Symptom{2, "killed without a cause"}
	NeedlessWarning  = Symptom{2, "warned without a cause"}
	NeedlessPause    = Symptom{2, "paused without a cause"}
	MissingWarning   = Symptom{2, "not warned"}
	LostPlace        = Symptom{2, "not restarted in place"}
	SlowRecovery     = Symptom{2, "slow recovery"}
	Overlap          = Symptom{3, "overlap"}
	Oversubscribed   = Symptom{3, "oversubscribed node"}
	RanAgain         = Symptom{3, "ran again"}
	BrokenDevice     = Symptom{3, "ran on broken hardware"}
	SplitStart       = Symptom{4, "components start apart"}
	WrongRecord      = Symptom{4, "wrong record"}
	WrongCharge      = Symptom{4, "wrong charge"}
	ReportsDiffer    = Symptom{4, "reports differ"}
	LateGuarantee    = Symptom{5, "late guarantee"}
	EarlyStart       = Symptom{5, "early start"}
	NeedlessWait     = Symptom{5, "waited without a cause"}
	WrongGroups      = Symptom{5, "wrong groups"}
	UnexplainedWait  = Symptom{6, "unexplained wait"}
	UnexplainedEnd   = Symptom{6, "unexplained end"}
	MissingIncident  = Symptom{6, "missing incident"}
	WrongIncident    = Symptom{6, "wrong incident"}
	BlamedRejection  = Symptom{6, "rejected restart reported as a fault"}
	Stuck            = Symptom{7, "stuck job"}
	NodeOut          = Symptom{7, "node out of service"}
	Leftover         = Symptom{7, "leftover"}
	LostResults      = Symptom{7, "lost results"}
	Outage           = Symptom{8, "outage"}
	LostRequest      = Symptom{9, "lost request"}
	RevivedReplica   = Symptom{9, "preempted replica started again"}
	ServiceDown      = Symptom{9, "service down"}
)

// Violation is one breach of a rule.
type Violation struct {
	Symptom Symptom
	Job     string // "" if it concerns no job
	Event   string // the disturbance at the time, or "" if it is not tied to a time
	Detail  string
}

// judge collects the violations of a run.
type judge struct {
	run      *Run
	tasks    []*task
	attempts []*attempt // of all tasks
	found    []Violation
}

// Violations applies all rules to a run.
func Violations(r *Run) []Violation {
	c := newJudge(r)
	for _, name := range slices.Sorted(maps.Keys(r.Refusals)) {
		c.report(Refused, name, time.Time{}, "%s", r.Refusals[name])
	}
	if len(c.tasks) == 0 {
		c.report(WrongState, "", time.Time{}, "the run has no jobs")
	}
	for _, t := range c.tasks {
		c.checkOutcome(t)
		c.checkSequence(t)
		c.checkStart(t)
		c.checkRecovery(t)
	}
	for _, a := range c.attempts {
		c.checkRecords(a)
		c.checkLaunches(a)
		c.checkHeldTime(a)
		c.checkTimers(a)
		c.checkStops(a)
		c.checkWarnings(a)
		c.checkInPlace(a)
		c.checkTakeover(a)
		c.checkPlacement(a)
	}
	c.checkIDs()
	c.checkCapacity()
	c.checkWaits()
	c.checkIncidents()
	c.checkEvents()
	c.checkDevices()
	c.checkUsage()
	c.checkGroups()
	c.checkExplanations()
	c.checkCleanEnd()
	c.checkProbes()
	c.checkService()
	return c.found
}

func (c *judge) report(s Symptom, job string, at time.Time, format string, args ...any) {
	v := Violation{Symptom: s, Job: job, Detail: fmt.Sprintf(format, args...)}
	for _, e := range c.run.Events {
		if e.widen(beatTime, beatTime).contains(at) && (v.Event == "" || !at.Before(e.From)) {
			v.Event = e.Name
		}
	}
	c.found = append(c.found, v)
}

// reportAttempt reports a violation by an attempt.
func (c *judge) reportAttempt(s Symptom, a *attempt, at time.Time, format string, args ...any) {
	c.report(s, a.job.Name, at, "%v: %s", a, fmt.Sprintf(format, args...))
}

// checkCleanEnd is rule 7.
func (c *judge) checkCleanEnd() {
	for _, name := range slices.Sorted(maps.Keys(c.run.Queue)) {
		c.report(Stuck, name, time.Time{}, "it is still %s", c.run.Queue[name])
	}
	for _, node := range c.run.OutOfService {
		c.report(NodeOut, "", time.Time{}, "%s", node)
	}
	for _, id := range c.run.LostResults {
		c.report(LostResults, "", time.Time{}, "job %s is COMPLETED, but was not staged out", id)
	}
	for _, thing := range c.run.Leftovers {
		c.report(Leftover, "", time.Time{}, "%s", thing)
	}
}
