package healthtest

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/ctld/leader/testjob"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/state"
)

// maxIdleWait is how long a test of an idle node may be pending. Such a test starts at once unless
// a reservation or a limit is in its way.
const maxIdleWait = time.Minute

// Limits on the searches for idle nodes.
const (
	searchesPerIdleTime = 100
	maxSearchInterval   = time.Minute
)

// plan decides which test jobs to submit and to cancel in one snapshot.
type plan struct {
	tracked *tracker
	snap    *state.Snapshot
	config  *health.Config
	log     *slog.Logger
	now     job.Time

	wanted   func() *bitset.Set          // IDs of the nodes that pending jobs wait for
	builders map[string]*testjob.Builder // by test
	testing  map[string]bool             // names of the nodes that have a test job
	jobs     map[job.TestTrigger]int     // number of test jobs
}

func newPlan(tracked *tracker, diagnosis func(job.ID) (sched.Diagnosis, bool), log *slog.Logger, now job.Time) *plan {
	snap := tracked.snap
	return &plan{
		tracked:  tracked,
		snap:     snap,
		config:   &snap.Cluster().Health,
		log:      log,
		now:      now,
		wanted:   sync.OnceValue(func() *bitset.Set { return wantedNodes(tracked, diagnosis) }),
		builders: map[string]*testjob.Builder{},
		testing:  map[string]bool{},
		jobs:     map[job.TestTrigger]int{},
	}
}

// commands returns the cancellations and submissions that are due.
func (p *plan) commands(ctx context.Context) []state.Command {
	var list []state.Command
	for _, id := range slices.Sorted(maps.Keys(p.tracked.active)) {
		j := p.tracked.active[id]
		p.count(j.Request)
		if cmd := p.cancellation(j); cmd != nil {
			list = append(list, cmd)
		}
	}
	nodes := p.candidates()
	for _, trigger := range []job.TestTrigger{job.TriggerRepair, job.TriggerIdle} {
		for _, n := range nodes {
			if !p.hasRoom(trigger) {
				break
			}
			if cmd := p.submission(ctx, n, trigger); cmd != nil {
				p.count(&cmd.Jobs[0].Request)
				list = append(list, cmd)
			}
		}
	}
	return list
}

// candidates returns the nodes on which a test may be due. Those that await none can only have become idle
// for long enough, which is checked searchesPerIdleTime times in that time, and whenever a test has ended.
func (p *plan) candidates() []*partition.Node {
	awaiting := p.tracked.awaiting.Select(p.snap, p.awaitsTest)
	isSearchDue := slices.ContainsFunc(p.config.Tests, func(test health.Test) bool {
		interval := min(time.Duration(test.IdleSeconds)*time.Second/searchesPerIdleTime, maxSearchInterval)
		return test.IdleSeconds != 0 && p.now.Sub(p.tracked.searchedAt) >= interval
	})
	if !isSearchDue {
		return awaiting
	}
	p.tracked.searchedAt = p.now
	return slices.Collect(p.snap.Nodes())
}

// awaitsTest reports whether a node has been repaired or suspected since its last test.
func (p *plan) awaitsTest(n *partition.Node) bool {
	return slices.ContainsFunc(p.config.Tests, func(test health.Test) bool {
		return n.Health.AwaitsTest(test.Name) || n.Health.IsSuspect(&test)
	})
}

// count records a test job that exists or is about to be submitted.
func (p *plan) count(r *job.Request) {
	p.jobs[r.HealthTest.Trigger]++
	for _, name := range r.Placement.Nodes {
		p.testing[name] = true
	}
}

// hasRoom reports whether another test job may be submitted. Tests of idle nodes never delay those
// of repaired nodes.
func (p *plan) hasRoom(trigger job.TestTrigger) bool {
	count := p.jobs[job.TriggerRepair]
	if trigger == job.TriggerIdle {
		count += p.jobs[job.TriggerIdle]
	}
	return count < int(p.config.MaxConcurrentTests)
}

// cancellation returns the command that ends a test job, or nil if the job may continue.
func (p *plan) cancellation(j *job.Job) *state.Terminate {
	cmd := &state.Terminate{Targets: []state.Target{{Job: j.ID}}, FinalState: job.Cancelled}
	isIdleTest := j.Request.HealthTest.Trigger == job.TriggerIdle
	switch {
	case j.State.HasEnded() || j.Attempt.Cancel != nil:
		return nil
	case p.config.Test(j.Request.HealthTest.Name) == nil && !health.IsBuiltinName(j.Request.HealthTest.Name):
		cmd.Detail = "the test is no longer configured"
	case isIdleTest && p.delaysOtherJobs(j):
		cmd.Detail = "other jobs are waiting for its nodes"
		if j.State != job.Pending {
			cmd.FinalState = job.Preempted
		}
	case j.State != job.Pending:
		return nil
	case isIdleTest && p.now.Sub(j.Times.Submit) > maxIdleWait:
		cmd.Detail = "it could not start on its idle nodes"
	case !p.canStillStart(j):
		cmd.Detail = "its nodes, partition or reservation are no longer available"
	default:
		return nil
	}
	return cmd
}

// delaysOtherJobs reports whether a pending job may be waiting for a node of test job j.
func (p *plan) delaysOtherJobs(j *job.Job) bool {
	return slices.ContainsFunc(j.Request.Placement.Nodes, func(name string) bool {
		n := p.snap.NodeByName(name)
		return n != nil && n.Available() && p.wanted().Has(int(n.ID))
	})
}

// canStillStart reports whether the nodes, partition and reservation of a pending test job are as
// they were when it was submitted.
func (p *plan) canStillStart(j *job.Job) bool {
	part := p.snap.Partition(j.Request.Partitions[0])
	if part == nil || part.StateReason() != job.ReasonNone {
		return false
	}
	own := p.snap.Reservation(j.Request.Reservation)
	if j.Request.Reservation != "" && (own == nil || !own.Active(p.now)) {
		return false
	}
	for _, name := range j.Request.Placement.Nodes {
		n := p.snap.NodeByName(name)
		if n == nil || !n.AvailableFor(j.Request) || !slices.Contains(part.Nodes, n.ID) {
			return false
		}
		if own != nil && !slices.Contains(own.Nodes, n.ID) {
			return false
		}
		for r := range p.snap.Reservations() {
			if r.Active(p.now) && r.Excludes(own) && slices.Contains(r.Nodes, n.ID) {
				return false
			}
		}
	}
	return true
}

// wantedNodes returns the IDs of the nodes in the partitions in which a job waits for resources.
func wantedNodes(tracked *tracker, diagnosis func(job.ID) (sched.Diagnosis, bool)) *bitset.Set {
	wanted := &bitset.Set{}
	for part := range tracked.snap.Partitions() {
		for waiting := range tracked.pending[part.Name] {
			if waitsForResources(diagnosis(waiting)) {
				for _, id := range part.Nodes {
					wanted.Add(int(id))
				}
				break
			}
		}
	}
	return wanted
}

func waitsForResources(d sched.Diagnosis, known bool) bool {
	if !known || len(d.Reasons) == 0 {
		return false
	}
	return d.Reasons[0].Reason == job.ReasonResources || d.Reasons[0].Reason == job.ReasonPriority
}

// submission returns the command that submits a test that is due on n, or nil if there is none.
func (p *plan) submission(ctx context.Context, n *partition.Node, trigger job.TestTrigger) *state.Submit {
	for i := range p.config.Tests {
		test := &p.config.Tests[i]
		if !p.isDue(n, test, trigger) {
			continue
		}
		cmd, err := p.build(ctx, n, test, trigger)
		if err == nil {
			return cmd
		}
		p.tracked.postpone(n.Name, test.Name, p.now)
		level := slog.LevelDebug
		if trigger == job.TriggerRepair {
			level = slog.LevelWarn // the node stays out of service
		}
		p.log.Log(ctx, level, "cannot submit a health test", "test", test.Name, "node", n.Name, "trigger", trigger.String(), "err", err)
	}
	return nil
}

// isDue reports whether a test should start on n now.
func (p *plan) isDue(n *partition.Node, test *health.Test, trigger job.TestTrigger) bool {
	isPending := n.Health.AwaitsTest(test.Name)
	switch {
	case trigger == job.TriggerRepair && !isPending:
		return false
	case trigger == job.TriggerIdle && (isPending || !p.isIdleLongEnough(n, test) && !n.Health.IsSuspect(test)):
		return false
	}
	return p.isFree(n, trigger) && test.Covers(n.Name) && !p.tracked.isPostponed(n.Name, test.Name, p.now)
}

// isIdleLongEnough reports whether the test's idle time has passed on n, both since the node's last
// job and since the last result. An inconclusive result is followed up without waiting.
func (p *plan) isIdleLongEnough(n *partition.Node, test *health.Test) bool {
	if test.IdleSeconds == 0 {
		return false
	}
	since := p.tracked.idleSince(n.ID)
	if last := n.Health.LastResult(test.Name); last != nil && last.Verdict != health.VerdictInconclusive {
		since = max(since, last.At)
	}
	return p.hasElapsed(test, since)
}

func (p *plan) hasElapsed(test *health.Test, since job.Time) bool {
	return p.now.Sub(since) >= time.Duration(test.IdleSeconds)*time.Second
}

// isFree reports whether a test could start on n at once and, if it is a test of idle nodes,
// without delaying another job.
func (p *plan) isFree(n *partition.Node, trigger job.TestTrigger) bool {
	if p.testing[n.Name] || !n.AvailableForTest(trigger) || p.snap.NodeUse(n.ID) != nil {
		return false
	}
	return trigger != job.TriggerIdle || !n.Available() || !p.wanted().Has(int(n.ID))
}

// build returns the command that submits a test of n, with a partner if the test needs one.
func (p *plan) build(ctx context.Context, n *partition.Node, test *health.Test, trigger job.TestTrigger) (*state.Submit, error) {
	builder := p.builders[test.Name]
	if builder == nil {
		var err error
		builder, err = testjob.NewBuilder(ctx, p.snap, test, p.now)
		if err != nil {
			return nil, err
		}
		p.builders[test.Name] = builder
	}
	location, err := builder.Locate(n, trigger)
	if err != nil {
		return nil, err
	}
	if trigger == job.TriggerIdle && location.Reservation != "" {
		return nil, errors.New("the node is reserved")
	}
	if !test.Pair {
		return builder.Build([]*partition.Node{n}, n.Name, trigger)
	}

	var candidates []candidate
	for other := range p.snap.Nodes() {
		isFree := p.isFree(other, trigger)
		if other == n || p.testing[other.Name] || trigger == job.TriggerIdle && !isFree {
			continue
		}
		if own, err := builder.Locate(other, trigger); err == nil && own == location {
			candidates = append(candidates, candidate{node: other, isFree: isFree})
		}
	}
	partner := choosePartner(n, test.Name, candidates)
	if partner == nil {
		return nil, errors.New("no other node is available for the pair")
	}
	last := n.Health.LastResult(test.Name)
	suspect := ""
	switch {
	case last == nil || last.Verdict != health.VerdictInconclusive:
	case trigger == job.TriggerRepair || hasVerdict(partner, test.Name, health.VerdictPassed):
		suspect = n.Name
	case !p.hasElapsed(test, last.At):
		return nil, errors.New("no node that has passed the test is available for the pair")
	}
	return builder.Build([]*partition.Node{n, partner}, suspect, trigger)
}
