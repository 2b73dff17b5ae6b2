package check

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"time"
)

// Allowances. They are generous, because the machine may be overloaded.
const (
	// beatSlack is how long a live process may go without writing to the proof.
	beatSlack = 3 * time.Second
	// killSlack is how long a process may outlive its record, as when it ignores SIGTERM.
	killSlack = 10 * time.Second
	// launchSlack is how long a job may hold its nodes without a program running.
	launchSlack = 30 * time.Second
	// groupDelay is the longest time for which Muster may use a user's former groups.
	groupDelay = 70 * time.Second
	// maxOutage is the longest time that a command may take.
	maxOutage = 30 * time.Second
	// promptAnswer is the time within which the control plane counts as available.
	promptAnswer = 3 * time.Second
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
	NeedlessKill     = Symptom{2, "killed without a cause"}
	NeedlessWarning  = Symptom{2, "warned without a cause"}
	Overlap          = Symptom{3, "overlap"}
	RanAgain         = Symptom{3, "ran again"}
	BrokenDevice     = Symptom{3, "started on broken hardware"}
	WrongCharge      = Symptom{4, "wrong charge"}
	ReportsDiffer    = Symptom{4, "reports differ"}
	LateGuarantee    = Symptom{5, "late guarantee"}
	WrongGroups      = Symptom{5, "wrong groups"}
	UnexplainedWait  = Symptom{6, "unexplained wait"}
	UnexplainedEnd   = Symptom{6, "unexplained end"}
	MissingIncident  = Symptom{6, "missing incident"}
	Stuck            = Symptom{7, "stuck job"}
	NodeOut          = Symptom{7, "node out of service"}
	Leftover         = Symptom{7, "leftover"}
	LostResults      = Symptom{7, "lost results"}
	Outage           = Symptom{8, "outage"}
	LostRequest      = Symptom{9, "lost request"}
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
	run   *Run
	found []Violation
}

// Violations applies all rules to a run.
func Violations(r *Run) []Violation {
	c := &judge{run: r}
	for _, name := range slices.Sorted(maps.Keys(r.Refusals)) {
		c.report(Refused, name, time.Time{}, "%s", r.Refusals[name])
	}
	for _, t := range r.tasks() {
		c.checkOutcome(t)
		c.checkInterruptions(t)
		c.checkAttempts(t)
		c.checkCharge(t)
		c.checkGuarantee(t)
	}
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
		if !at.Before(e.From.Add(-beatSlack)) && (v.Event == "" || !at.Before(e.From)) && !at.After(e.To.Add(beatSlack)) {
			v.Event = e.Name
		}
	}
	c.found = append(c.found, v)
}

// cause returns the event that excuses the interruption of a launch, or nil.
func (c *judge) cause(t *task, l *launch) *Event {
	needed := Kills
	if l.noted(Warned) {
		needed = Warns
	}
	for i := range c.run.Events {
		e := &c.run.Events[i]
		if e.Effect >= needed && e.hits(t, l) && !l.last.After(e.To.Add(beatSlack)) {
			return e
		}
	}
	return nil
}

// hasSuspect reports whether a launch met an event that Muster must consider as the cause of its failure.
func (c *judge) hasSuspect(t *task, l *launch) bool {
	return slices.ContainsFunc(c.run.Events, func(e Event) bool {
		isEverywhere := e.Suspect && e.Node == "" && l.first.Before(e.To) && l.last.After(e.From)
		return isEverywhere || (e.Suspect || e.Fault) && e.hits(t, l)
	})
}

// hits reports whether the launch's job held the event's hardware while the event lasted.
func (e *Event) hits(t *task, l *launch) bool {
	if l.first.After(e.To) || l.last.Before(e.From.Add(-beatSlack)) || e.GPUs != nil && !t.job.UsesGPUs {
		return false
	}
	for _, p := range l.processes {
		if p.Node == e.Node {
			return e.GPUs == nil || p.GPUs == nil || intersects(p.GPUs, e.GPUs)
		}
	}
	// A job may hold a node without running its program there.
	return slices.ContainsFunc(t.recordsDuring(l), func(r Record) bool { return slices.Contains(r.Nodes, e.Node) })
}

// Hit returns the names of the jobs that ran on an event's hardware or, if it has none, at its time.
func Hit(r *Run, e *Event) []string {
	var names []string
	for _, t := range r.tasks() {
		for _, l := range t.launches {
			if e.hits(t, l) || e.Node == "" && l.first.Before(e.To) && l.last.After(e.From) {
				names = append(names, t.job.Name)
			}
		}
	}
	return slices.Compact(names)
}

func intersects(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// wasEvicted reports whether a launch gave way to another job: Muster says so, and another job did start
// soon afterwards. A job that may not be evicted must have been moved: it ran again at once, and a job with a
// guarantee took its node.
func (c *judge) wasEvicted(t *task, l *launch) bool {
	preempted := slices.ContainsFunc(t.recordsDuring(l), func(r Record) bool { return r.State == "PREEMPTED" })
	ranAgain := slices.ContainsFunc(t.launches, func(next *launch) bool { return next != l && l.endedJustBefore(next.first) })
	return preempted && slices.ContainsFunc(c.run.Records, func(r Record) bool {
		tookNode := slices.ContainsFunc(l.processes, func(p Process) bool { return slices.Contains(r.Nodes, p.Node) })
		isEvictable := slices.ContainsFunc(c.run.Jobs, func(j Job) bool { return j.Name == r.Job && j.Evictable })
		return r.Job != t.job.Name && l.endedJustBefore(r.Start) && (t.job.Evictable || ranAgain && tookNode && !isEvictable)
	})
}

func (l *launch) endedJustBefore(at time.Time) bool {
	return at.After(l.last.Add(-beatSlack)) && at.Before(l.last.Add(launchSlack))
}

// wasResized reports whether a launch of an elastic job ended for a resize. The job must have agreed to grow, although the
// nodes may be gone by then. It may shrink only for a job that then starts, and only back to an earlier size unless
// it may be evicted.
func (c *judge) wasResized(t *task, l *launch) bool {
	smallest := math.MaxInt
	for i := 1; i < len(t.records) && t.job.Elastic; i++ {
		before, after := t.records[i-1], t.records[i]
		smallest = min(smallest, len(before.Nodes))
		if before.State != "RESIZING" || !l.endedJustBefore(before.End) {
			continue
		}
		hasGrown := len(after.Nodes) >= len(before.Nodes) && l.noted(Warned)
		mayShrink := len(after.Nodes) < len(before.Nodes) && (t.job.Evictable || len(after.Nodes) >= smallest)
		isOtherJob := func(r Record) bool { return (r.Job != t.job.Name || r.Task != t.index) && l.endedJustBefore(r.Start) }
		if hasGrown || mayShrink && slices.ContainsFunc(c.run.Records, isOtherJob) {
			return true
		}
	}
	return false
}

// checkOutcome is rule 1: a job ends in its planned state, unless it was interrupted for a reason and
// forbade recovery.
func (c *judge) checkOutcome(t *task) {
	j := t.job
	for _, l := range t.launches {
		if l.noted(Misplaced) {
			c.report(WrongEnvironment, j.Name, l.first, "launch %s lacks what its options ask for", l.name)
		}
	}
	if len(t.records) == 0 {
		c.report(WrongState, j.Name, time.Time{}, "task %d never started", t.index)
		return
	}
	final := t.records[len(t.records)-1]
	if len(t.launches) == 0 {
		if j.Recovers || !c.wasInterruptedBeforeLaunch(t, final) {
			c.report(WrongState, j.Name, final.End, "task %d is %s, but its program never ran", t.index, final.State)
		}
		return
	}
	l := t.launches[len(t.launches)-1]
	switch {
	case final.State == j.State && l.noted(Finished):
	case final.State == "NODE_FAIL" && !j.Recovers && c.cause(t, l) != nil:
	case final.State == "NODE_FAIL" && !j.Recovers && j.State == "FAILED" && l.noted(Finished) && c.hasSuspect(t, l):
	case final.State == "PREEMPTED" && !j.Recovers && c.wasEvicted(t, l):
	case final.State == j.State:
		c.report(WrongState, j.Name, l.last, "task %d is %s, but its program did not reach its end", t.index, final.State)
	default:
		c.report(WrongState, j.Name, l.last, "task %d is %s, want %s", t.index, final.State, j.State)
	}
}

// wasInterruptedBeforeLaunch reports whether a task lost its nodes to another job or to a fault before its program
// started. Such a program has written nothing to the proof file, so the times come from the accounting record r.
// Accounting records do not say which GPUs a job had, so a fault of any GPU on its nodes is accepted as the cause.
func (c *judge) wasInterruptedBeforeLaunch(t *task, r Record) bool {
	if r.End.Sub(r.Start) > launchSlack {
		return false
	}
	l := &launch{first: r.Start, last: r.End}
	switch r.State {
	case "PREEMPTED":
		tookNode := func(other Record) bool {
			return other.Job != r.Job && l.endedJustBefore(other.Start) && intersects(other.Nodes, r.Nodes)
		}
		return c.wasEvicted(t, l) && slices.ContainsFunc(c.run.Records, tookNode)
	case "NODE_FAIL":
		e := c.cause(t, l)
		if e == nil {
			return false
		}
		// checkDevices finds jobs on broken hardware by their processes, and this job has none.
		placedOnBroken := r.Start.After(e.Reported.Add(beatSlack)) && r.Start.Before(e.Repaired)
		return !placedOnBroken && (!e.Fault || c.hasIncident(t, e.Node))
	}
	return false
}

// checkInterruptions is rule 2, that every interruption has a cause in the plan, and the part of rule 6
// that an incident names the faulty node.
func (c *judge) checkInterruptions(t *task) {
	for _, l := range t.launches {
		if l.noted(Finished) || c.wasEvicted(t, l) || c.wasResized(t, l) {
			continue
		}
		switch e := c.cause(t, l); {
		case e == nil && l.noted(Warned):
			c.report(NeedlessWarning, t.job.Name, l.last, "launch %s was told to save and leave", l.name)
		case e == nil:
			c.report(NeedlessKill, t.job.Name, l.last, "launch %s was interrupted", l.name)
		case e.Fault && !c.hasIncident(t, e.Node):
			c.report(MissingIncident, t.job.Name, l.last, "no incident says that %s interrupted launch %s", e.Node, l.name)
		}
	}
}

// hasIncident reports whether a task, or another component of its job, has an incident on a node.
func (c *judge) hasIncident(t *task, node string) bool {
	return slices.ContainsFunc(c.run.Records, func(r Record) bool {
		return r.Job == t.job.Name && r.Task == t.index && slices.Contains(c.run.Incidents, Incident{r.ID, node})
	})
}

// checkAttempts is the part of rule 3 that a task never runs twice at once, nor at all if it forbids that.
func (c *judge) checkAttempts(t *task) {
	if t.job.RunsOnce && len(t.launches) > 1 {
		c.report(RanAgain, t.job.Name, t.launches[1].first, "launch %s began although the job forbids a requeue", t.launches[1].name)
	}
	for i, l := range t.launches {
		for _, earlier := range t.launches[:i] {
			if l.first.Before(earlier.last) {
				c.report(Overlap, t.job.Name, l.first, "launch %s began before launch %s ended", l.name, earlier.name)
			}
		}
	}
}

// checkDevices is the part of rule 3 that a GPU has one job at a time, and none once it is reported broken.
func (c *judge) checkDevices() {
	submitted := map[string]time.Time{}
	for _, j := range c.run.Jobs {
		submitted[j.Name] = j.Submitted
	}
	for i, p := range c.run.Proof {
		for _, other := range c.run.Proof[:i] {
			sameTask := other.Job == p.Job && other.Task == p.Task
			if !sameTask && other.Node == p.Node && intersects(other.GPUs, p.GPUs) && p.First.Before(other.Last) {
				c.report(Overlap, p.Job, p.First, "it shared a GPU of %s with job %s", p.Node, other.Job)
			}
		}
		for _, e := range c.run.Events {
			onDevice := p.Node == e.Node && (e.GPUs == nil || intersects(p.GPUs, e.GPUs))
			// An older job may have been on its way to the node when the fault was reported.
			placedLater := submitted[p.Job].After(e.Reported) || p.First.After(e.Reported.Add(beatSlack))
			if onDevice && placedLater && p.First.Before(e.Repaired) {
				c.report(BrokenDevice, p.Job, p.First, "launch %s started on %s", p.Launch, p.Node)
			}
		}
	}
}

// checkCharge is the part of rule 4 that a task is charged for the time that it held its nodes.
func (c *judge) checkCharge(t *task) {
	var ran, charged, unproven, unconfirmed time.Duration
	for _, l := range t.launches {
		ran += l.last.Sub(l.first)
		for _, e := range c.run.Events {
			// While a node is lost, the job holds the others without running, or runs without Muster's knowledge.
			if e.Effect != Harmless && e.hits(t, l) {
				unproven += e.To.Sub(e.From)
			}
			if e.Effect == Kills && e.hits(t, l) && !l.noted(Finished) {
				unconfirmed += e.To.Sub(e.From)
			}
		}
	}
	for _, r := range t.records {
		if r.End.IsZero() {
			return // rule 7 reports it
		}
		charged += r.End.Sub(r.Start)
	}
	tooLittle := charged < ran-unconfirmed-time.Duration(len(t.launches))*killSlack
	tooMuch := charged > ran+unproven+time.Duration(len(t.records))*launchSlack
	if tooLittle || tooMuch {
		c.report(WrongCharge, t.job.Name, time.Time{}, "task %d ran for %v and is charged for %v", t.index, ran.Round(time.Second), charged)
	}
}

// checkUsage is the part of rule 4 that all reports agree with sacct.
func (c *judge) checkUsage() {
	recorded := map[string]float64{}
	for _, r := range c.run.Records {
		recorded[r.Account] += r.CPUSeconds
	}
	for _, j := range c.run.Jobs {
		for _, source := range slices.Sorted(maps.Keys(c.run.Usage)) {
			got := c.run.Usage[source][j.Account]
			want := recorded[j.Account]
			if math.Abs(got-want) > 1+want/100 { // fair share decays, and is rounded down
				c.report(ReportsDiffer, j.Name, time.Time{}, "account %s has %v CPU seconds in %s and %v in sacct", j.Account, got, source, want)
			}
		}
	}
}

// checkGuarantee is the part of rule 5 that an owner gets its guarantee in time.
func (c *judge) checkGuarantee(t *task) {
	j := t.job
	if !j.Deadline.IsZero() && (len(t.launches) == 0 || t.launches[0].first.After(j.Deadline)) {
		c.report(LateGuarantee, j.Name, j.Submitted, "task %d did not start within %v", t.index, j.Deadline.Sub(j.Submitted))
	}
}

// checkGroups is the part of rule 5 that a job has exactly its owner's current groups.
func (c *judge) checkGroups() {
	owners := map[string]string{}
	for _, j := range c.run.Jobs {
		owners[j.Name] = j.User
	}
	for _, p := range c.run.Proof {
		var valid [][]string
		for _, m := range c.run.Memberships {
			switch {
			case m.User != owners[p.Job] || m.From.After(p.First):
			case p.First.Sub(m.From) > groupDelay:
				valid = [][]string{m.Groups}
			default:
				valid = append(valid, m.Groups)
			}
		}
		if p.Groups != nil && !slices.ContainsFunc(valid, func(groups []string) bool { return slices.Equal(groups, p.Groups) }) {
			c.report(WrongGroups, p.Job, p.First, "launch %s has the groups %v, want one of %v", p.Launch, p.Groups, valid)
		}
	}
}

// checkExplanations is the part of rule 6 that muster why names the planned cause.
func (c *judge) checkExplanations() {
	for _, e := range c.run.Explanations {
		symptom := UnexplainedWait
		if e.Ended {
			symptom = UnexplainedEnd
		}
		if !regexp.MustCompile(e.Cause).MatchString(e.Text) {
			c.report(symptom, e.Job, time.Time{}, "muster why says %q, which does not match %s", e.Text, e.Cause)
		}
	}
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

// checkProbes is rule 8: no command fails or waits for long, even during a failover.
func (c *judge) checkProbes() {
	if len(c.run.Probes) == 0 {
		c.report(Outage, "", time.Time{}, "no probe has ended")
	}
	for _, p := range c.run.Probes {
		if p.Error != "" || p.Took > maxOutage {
			c.report(Outage, "", p.At, "the probe of %s took %v: %s", p.At.Format(time.TimeOnly), p.Took.Round(time.Millisecond), p.Error)
		}
	}
}

// checkService requires an answer to every request, except during an event that ends jobs. The service borrows its GPUs,
// so the gateway may also say that its replicas are pending or starting.
func (c *judge) checkService() {
	for _, r := range c.run.Requests {
		isDisturbed := slices.ContainsFunc(c.run.Events, func(e Event) bool {
			return e.Effect == Kills && r.At.After(e.From.Add(-beatSlack)) && r.At.Before(e.To.Add(killSlack))
		})
		if !r.IsAnswered() && r.Status != http.StatusServiceUnavailable && !isDisturbed {
			c.report(LostRequest, "", r.At, "the request of %s got status %d: %s", r.At.Format(time.TimeOnly), r.Status, r.Text)
		}
	}
	if answered := Answered(c.run.Requests); answered < len(c.run.Requests)/2 {
		c.report(ServiceDown, "", time.Time{}, "only %d of %d requests were answered", answered, len(c.run.Requests))
	}
	if last := c.run.LastRequest; len(c.run.Requests) > 0 && !last.IsAnswered() {
		c.report(ServiceDown, "", last.At, "on the idle cluster, a request got status %d: %s", last.Status, last.Text)
	}
}

// Answered counts the requests that a replica has answered.
func Answered(requests []Request) (n int) {
	for _, r := range requests {
		if r.IsAnswered() {
			n++
		}
	}
	return n
}

// IsAnswered reports whether a replica has answered the request.
func (r *Request) IsAnswered() bool { return r.Status == http.StatusOK && r.Text == "hello" }

// Availability returns the share of the time, from 0 to 1, in which probes succeeded promptly, and the
// longest time that one took.
func Availability(probes []Probe) (share float64, longest time.Duration) {
	if len(probes) == 0 {
		return 0, 0
	}
	var down time.Duration
	for _, p := range probes {
		longest = max(longest, p.Took)
		if p.Error != "" || p.Took > promptAnswer {
			down += p.Took
		}
	}
	last := probes[len(probes)-1]
	return 1 - down.Seconds()/last.At.Add(last.Took).Sub(probes[0].At).Seconds(), longest
}

// Interruptions returns the number of launches that did not reach their planned end.
func Interruptions(r *Run) int {
	n := 0
	for _, t := range r.tasks() {
		for _, l := range t.launches {
			if !l.noted(Finished) {
				n++
			}
		}
	}
	return n
}
