package replicas

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/accounting"
	"muster/job"
	"muster/state"
)

const (
	// unreadyTimeout is how long a replica that has been ready may fail its probe.
	unreadyTimeout = time.Minute
	// silenceTimeout is how long a node may be silent before its replicas get successors. It outlasts the node's move
	// from a stalled controller. A daemon that has announced its restart gets unreadyTimeout.
	silenceTimeout = 15 * time.Second
	// stableAfter is how long a replica must have been ready for its end not to count toward a crash loop.
	stableAfter = 30 * time.Second
	// drainTimeout bounds the wait for the open requests of a retired replica.
	drainTimeout = 10 * time.Minute
	// capacityWait is how long the successor in an update is pending before an old replica makes room for it.
	capacityWait = 30 * time.Second
	// maxHandover bounds the time that is allowed, before a time limit, for a successor's wait and the open requests.
	maxHandover = 10 * time.Minute
	// maxLastRequests bounds the time before its limit at which a replica is retired even without a successor.
	maxLastRequests = 30 * time.Second
)

// cluster is what decisions depend on besides the service and its load.
type cluster struct {
	snap *state.Snapshot
	// pendingReasons returns why the scheduler last left a job pending, or nil.
	pendingReasons func(job.ID) []job.PendingReason
	// lastReturn returns when a node last came back from a silence that would have cost it its replicas, or 0.
	lastReturn func() job.Time
}

func newCluster(snap *state.Snapshot, pendingReasons func(job.ID) []job.PendingReason) cluster {
	return cluster{snap: snap, pendingReasons: pendingReasons, lastReturn: sync.OnceValue(func() (last job.Time) {
		for n := range snap.Nodes() {
			if s := n.LastSilence; s.To.Sub(s.From) >= silenceTimeout/2 { // it is marked some seconds after it fell silent
				last = max(last, s.To)
			}
		}
		return last
	})}
}

// plan is what is due for one service.
type plan struct {
	update state.UpdateReplicas
	submit []uint32 // the revision of each new replica
}

// leaver is a replica that serves until a successor is ready.
type leaver struct {
	*job.Job
	cause string
	// isUrgent is set if it leaves for another reason than an update, whose pace is limited.
	isUrgent bool
}

// planner decides for one service.
type planner struct {
	plan
	cluster cluster
	service *state.Service
	load    *load
	now     job.Time
	desired int

	// Each replica that is not retired is in one of these lists.
	keepers []*job.Job // of the serving template, with no reason to leave
	leavers []leaver
	trials  []*job.Job // of the current template, while the previous one serves

	hasRetired bool // a retired replica may still hold resources
}

// decide returns what is due for a service that should have the desired number of replicas.
func decide(c cluster, v *state.Service, desired uint32, l *load, now job.Time) plan {
	p := &planner{cluster: c, service: v, load: l, now: now, desired: int(desired)}
	p.update = state.UpdateReplicas{Service: v.ID, Version: v.Version}
	if desired != v.Desired {
		p.update.Desired = &desired
	}
	for _, id := range v.Replicas {
		p.examine(id)
	}
	p.retireExcess()
	p.makeRoom()
	p.markSurplus()
	p.addMissing()
	return p.plan
}

// examine retires, cancels or releases a replica if that is due whatever the others do, and otherwise lists it.
func (p *planner) examine(id job.ID) {
	j := p.cluster.snap.Job(id)
	if j == nil || j.IsTerminal() {
		p.update.Release = append(p.update.Release, id)
	}
	switch {
	case j == nil:
		return
	case j.RetiredAt != 0:
		p.hasRetired = true
		if p.mayCancel(j) {
			p.update.Cancel = append(p.update.Cancel, id)
		}
		return
	}
	if cause, isFailure := p.findEnd(j); cause != "" {
		p.retire(j, cause, isFailure)
		return
	}
	revision := j.Request.Endpoint.Revision
	if t := p.service.Template(revision); t != nil && t.Status.Failures > 0 && p.isReady(j) {
		if since := j.Listener.ChangedAt; since >= t.Status.FailedAt && p.now.Sub(since) >= stableAfter {
			p.update.Recovered = append(p.update.Recovered, revision)
		}
	}
	p.list(j, revision)
}

func (p *planner) list(j *job.Job, revision uint32) {
	isServing := revision == p.service.Serving().Revision
	cause := p.causeToLeave(j)
	switch {
	case !isServing && revision == p.service.Current.Revision && p.lostNode(j) != "": // a trial serves nobody
		p.retire(j, cause, false)
	case !isServing && revision == p.service.Current.Revision:
		p.trials = append(p.trials, j)
	case !isServing && !j.IsReady():
		p.retire(j, "had an old revision", false)
	case cause != "":
		p.leavers = append(p.leavers, leaver{j, cause, true})
	case !isServing:
		p.leavers = append(p.leavers, leaver{j, "had an old revision", false})
	default:
		p.keepers = append(p.keepers, j)
	}
}

// mayCancel reports whether a retired replica is to be canceled now. One that is ending already, as in the grace time
// of a preemption, keeps its outcome.
func (p *planner) mayCancel(j *job.Job) bool {
	switch {
	case j.State == job.Pending:
		return true
	case !j.State.IsActive() || j.Attempt.Cancel != nil:
		return false
	}
	wasNeverRouted := j.Attempt.Number == 0 && (j.Listener == nil || j.Listener.FirstReadyAt == 0)
	return wasNeverRouted || p.load.isDrained(j) || p.now.Sub(j.RetiredAt) >= drainTimeout
}

// findEnd returns why a replica is retired without waiting for a successor, or "".
func (p *planner) findEnd(j *job.Job) (cause string, isFailure bool) {
	switch {
	case j.State == job.Cancelled:
		return "was canceled", !wasStable(j, j.RunEnd())
	case isRetriedElsewhere(j): // a new job would return to the same node
		return "", false
	case j.State.HasEnded():
		return describeEnd(j), !wasStable(j, j.RunEnd())
	case j.State == job.Pending && j.Attempt.Number > 0:
		return strings.TrimSuffix("lost its nodes or failed to launch: "+j.Attempt.Result.SystemComment, ": "), !wasStable(j, j.Times.Requeued)
	case j.State == job.Pending:
		return "", false
	case j.State == job.Suspended:
		return "was suspended", false
	case j.Attempt.Cancel != nil:
		return "was terminated", false
	case j.IsReady():
		if end := j.Times.LimitEnd; end != 0 && end.Sub(p.now) <= min(end.Sub(j.Times.Start)/10, maxLastRequests) {
			return "was about to reach its time limit", false
		}
		return "", false
	case !p.load.isComplete, p.cluster.snap.SilentNode(j) != nil: // its node may not have reached this leader yet
		return "", false
	}
	l := j.CurrentListener()
	problem := ""
	if l != nil && l.Problem != "" {
		problem = ": " + l.Problem
	}
	if l != nil && l.FirstReadyAt != 0 {
		if p.now.Sub(l.ChangedAt) >= unreadyTimeout {
			return fmt.Sprintf("was not ready for %s%s", unreadyTimeout, problem), !wasStable(j, l.ChangedAt)
		}
		return "", false
	}
	if t := p.service.Template(j.Request.Endpoint.Revision); t != nil && p.now-j.DisturbedAt() >= t.StartupTimeoutMS {
		return fmt.Sprintf("was not ready within the startup timeout of %s%s", t.StartupTimeoutMS.Sub(0), problem), true
	}
	return "", false
}

// isRetriedElsewhere reports whether a node has rejected a job's launch, and the job will try again without that node.
func isRetriedElsewhere(j *job.Job) bool {
	if j.State == job.Pending {
		return j.Rejections != nil && !j.Hold.IsHeld()
	}
	return j.IsRequeuing() && j.WasRejected()
}

func describeEnd(j *job.Job) string {
	switch {
	case j.State != job.Completed && j.State != job.Failed:
		return "ended as " + j.State.String()
	case j.Attempt.Result.Signal != 0:
		return fmt.Sprintf("was killed by signal %d", j.Attempt.Result.Signal)
	}
	return fmt.Sprintf("exited with status %d", j.Attempt.Result.ExitCode)
}

// wasStable reports whether a replica had become ready long before the given time.
func wasStable(j *job.Job, at job.Time) bool {
	return j.Listener != nil && j.Listener.FirstReadyAt != 0 && at.Sub(j.Listener.FirstReadyAt) >= stableAfter
}

func (p *planner) isReady(j *job.Job) bool { return p.cluster.snap.IsReady(j) }

// lostNode returns the name of a node of j that has been silent for too long to wait for it, or "". After an outage of the
// network, nodes return one by one, so the wait begins again with each. Otherwise all replicas would move to the first.
func (p *planner) lostNode(j *job.Job) string {
	n := p.cluster.snap.SilentNode(j)
	if n == nil {
		return ""
	}
	timeout := silenceTimeout
	if n.IsAbsent() {
		timeout = unreadyTimeout
	}
	if p.now.Sub(cmp.Or(n.LastHeartbeat, n.LastSeen)) < timeout || p.now.Sub(p.cluster.lastReturn()) < silenceTimeout {
		return ""
	}
	return n.Name
}

// causeToLeave returns why a replica needs a successor even without an update, or "".
func (p *planner) causeToLeave(j *job.Job) string {
	if node := p.lostNode(j); node != "" {
		return "ran on " + node + ", which did not respond"
	}
	if node := p.cluster.snap.DrainedNode(j, p.now); node != "" {
		return "ran on " + node + ", which was being drained"
	}
	end := j.Times.LimitEnd
	if !j.IsReady() || end == 0 {
		return ""
	}
	// A replica stays for a third of its limit, or its successor could need one at once.
	limit := end.Sub(j.Times.Start)
	startup := max(p.service.Serving().Status.StartupMS.Sub(0), j.Listener.FirstReadyAt.Sub(j.DisturbedAt()))
	if lead := min(2*startup+min(limit/3, maxHandover), limit/3*2); end.Sub(p.now) <= lead {
		return "was close to its time limit"
	}
	return ""
}

func (p *planner) retire(j *job.Job, cause string, isFailure bool) {
	p.hasRetired = true
	p.update.Retire = append(p.update.Retire, state.Retirement{Job: j.ID, Cause: cause, IsFailure: isFailure})
}

// compareProgress orders replicas from the most useful: ready, then running, then pending.
func (p *planner) compareProgress(a, b *job.Job) int {
	rank := func(j *job.Job) int {
		switch {
		case j.IsReady() && p.lostNode(j) == "": // a successor that starts quickly must not displace one that is awaited
			return 0
		case j.State != job.Pending:
			return 1
		}
		return 2
	}
	return cmp.Compare(rank(a), rank(b))
}

// retireExcess retires the replicas beyond the desired number, and the leavers whose successors are ready. It leaves
// the lists sorted from the most useful.
func (p *planner) retireExcess() {
	slices.SortStableFunc(p.keepers, p.compareProgress)
	cause := "was no longer needed"
	if p.desired == 0 && p.service.Scale.StartsOnRequest() {
		cause = "had no requests"
	}
	keep := func(jobs []*job.Job, n int) []*job.Job {
		n = min(n, len(jobs))
		for _, j := range jobs[n:] {
			p.retire(j, cause, false)
		}
		return jobs[:n]
	}
	p.keepers = keep(p.keepers, p.desired)
	p.trials = keep(p.trials, min(p.desired, 1))

	slices.SortStableFunc(p.leavers, func(a, b leaver) int {
		if order := p.compareProgress(a.Job, b.Job); order != 0 || a.isUrgent == b.isUrgent {
			return cmp.Or(order, cmp.Compare(b.ID, a.ID))
		}
		if a.isUrgent {
			return 1
		}
		return -1
	})
	needed := p.desired
	for _, j := range p.keepers {
		if p.isReady(j) {
			needed--
		}
	}
	needed = min(needed, len(p.leavers))
	for _, l := range p.leavers[needed:] {
		p.retire(l.Job, l.cause, false)
	}
	p.leavers = p.leavers[:needed]
}

// inUse returns the keepers and leavers, from the most useful.
func (p *planner) inUse() []*job.Job {
	jobs := slices.Clone(p.keepers)
	for _, l := range p.leavers {
		jobs = append(jobs, l.Job)
	}
	slices.SortStableFunc(jobs, p.compareProgress)
	return jobs
}

// makeRoom retires one old replica if an update is stuck for lack of resources. It never takes the last one, or more
// than one at a time.
func (p *planner) makeRoom() {
	current := &p.service.Current
	if p.desired < 2 || p.hasRetired || current.Status.Failures > 0 {
		return
	}
	var successor, old *job.Job
	ready := 0
	for _, j := range slices.Concat(p.inUse(), p.trials) {
		isCurrent := j.Request.Endpoint.Revision == current.Revision
		switch {
		case p.isReady(j):
			ready++
			if !isCurrent && (old == nil || j.ID > old.ID) {
				old = j
			}
		case j.State != job.Pending: // the update makes progress, or the service is not whole
			return
		case isCurrent && successor == nil && !j.Hold.IsHeld():
			successor = j
		}
	}
	// An old replica that is younger than the successor has taken the room that was made, so more would not help.
	if successor == nil || old == nil || ready < p.desired || old.ID > successor.ID {
		return
	}
	if p.now.Sub(max(successor.Times.Submit, p.service.ReleasedAt)) >= capacityWait && p.isInTheWay(old, successor) {
		p.retire(old, fmt.Sprintf("made room for job %d", successor.ID), false)
		p.keepers = slices.DeleteFunc(p.keepers, func(j *job.Job) bool { return j == old })
		p.leavers = slices.DeleteFunc(p.leavers, func(l leaver) bool { return l.Job == old })
	}
}

// isInTheWay reports whether a pending job waits only for the kind of capacity that a running one holds. That excludes
// a job that waits for Priority, because the jobs ahead of it would take the room.
func (p *planner) isInTheWay(running, pending *job.Job) bool {
	reasons := p.cluster.pendingReasons(pending.ID)
	return len(reasons) > 0 && !slices.ContainsFunc(reasons, func(r job.PendingReason) bool {
		switch {
		case r.Reason == job.ReasonResources:
			return !slices.Contains(pending.Request.Partitions, running.Alloc.Partition)
		case r.Reason == job.ReasonLicenses:
			return pending.Request.Licenses != running.Request.Licenses
		case accounting.IsConcurrencyLimit(r.Reason):
			return pending.Account != running.Account || pending.QOS != running.QOS
		}
		return true
	})
}

// markSurplus marks the replicas that the service's minimum does not need.
func (p *planner) markSurplus() {
	for i, j := range slices.Concat(p.inUse(), p.trials) {
		switch isSurplus := i >= int(p.service.Scale.Min); {
		case isSurplus && !j.IsSurplus:
			p.update.Surplus = append(p.update.Surplus, j.ID)
		case !isSurplus && j.IsSurplus:
			p.update.Needed = append(p.update.Needed, j.ID)
		}
	}
}

// addMissing submits the replicas and successors that are missing. An update adds a quarter of the replicas at a time,
// and only one until the new template has proved to work.
func (p *planner) addMissing() {
	missing := p.desired - len(p.keepers)
	outdated := 0
	for _, l := range p.leavers {
		if !l.isUrgent {
			outdated++
		}
	}
	surge := (p.desired + 3) / 4
	if !p.startsWithTrial() {
		p.add(p.service.Serving(), min(missing, missing+surge-outdated))
	}
	if p.service.Previous != nil {
		p.add(&p.service.Current, min(p.desired, 1)-len(p.trials))
	}
}

// startsWithTrial reports whether a service that was updated while it was idle starts only the new template for now. With
// room for one replica, the previous template would otherwise take that room at every start.
func (p *planner) startsWithTrial() bool {
	v := p.service
	if !v.Scale.StartsOnRequest() || v.Previous == nil || len(p.keepers)+len(p.leavers) > 0 || v.Current.Status.Problem() != "" {
		return false
	}
	return !slices.ContainsFunc(p.trials, func(j *job.Job) bool {
		return j.State == job.Pending && p.now.Sub(j.Times.Submit) >= capacityWait
	})
}

func (p *planner) add(t *state.Template, n int) {
	// A failure in this plan has yet to set its backoff.
	hasFailed := slices.ContainsFunc(p.update.Retire, func(r state.Retirement) bool { return r.IsFailure })
	if n > 0 && !hasFailed && p.now >= t.Status.RetryAt() {
		p.submit = append(p.submit, slices.Repeat([]uint32{t.Revision}, n)...)
	}
}
