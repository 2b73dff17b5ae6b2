package power

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"muster/ctld/leader/task"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const offFlags = partition.NodePoweringDown | partition.NodePoweredDown | partition.NodePoweringUp

// exclusionInterval is how often the nodes that only an exclusion keeps on are checked, in milliseconds. It equals
// Slurm's default power_save_interval.
const exclusionInterval job.Time = 10_000

// NeededFunc returns the IDs of the nodes that must be on although they may have no jobs.
type NeededFunc func(snap *state.Snapshot, now job.Time) *bitset.Set

// Planner decides which nodes change their power state. It is not safe for concurrent use.
type Planner struct {
	termStart job.Time
	needed    NeededFunc
	previous  *state.Snapshot         // as of the last plan; nil while power saving is disabled
	lastUsed  map[job.NodeID]job.Time // when a node last had a job
	wasNeeded *bitset.Set             // as of the last plan
	agenda    task.NodeAgenda

	suspendRate rateLimit
	resumeRate  rateLimit
}

// NewPlanner returns a planner for the term that began at termStart.
func NewPlanner(termStart job.Time, needed NeededFunc) *Planner {
	return &Planner{termStart: termStart, needed: needed, lastUsed: map[job.NodeID]job.Time{}, wasNeeded: &bitset.Set{}}
}

// Plan returns the changes that are due, or nil if there are none. isRunning reports whether a
// program is still running for a node, in which case the next program must wait.
func (p *Planner) Plan(snap *state.Snapshot, now job.Time, isRunning func(job.NodeID) bool) *state.ChangePower {
	config := &snap.Cluster().Power
	needed := &bitset.Set{}
	if config.IsEnabled() {
		needed = p.needed(snap, now)
		p.trackUse(snap, now)
	} else {
		p.previous = nil // nodes that are still off time out below
	}
	p.trackNeed(needed, now)
	due := p.agenda.TakeDue(snap, now)
	off := slices.DeleteFunc(slices.Clone(due), func(n *partition.Node) bool { return n.Flags&offFlags == 0 })

	cmd := &state.ChangePower{}
	p.addTimeouts(cmd, snap, off, now)
	// A candidate stays due until its record changes, because it may have to wait, or the command may fail.
	for _, id := range resumeCandidates(snap, off, needed) {
		p.agenda.Schedule(id, now)
		if !isRunning(id) && p.resumeRate.allow(config.ResumeRate, now) {
			cmd.Resume = append(cmd.Resume, id)
		}
	}
	for _, id := range p.suspendCandidates(snap, due, now, needed) {
		p.agenda.Schedule(id, now)
		if !isRunning(id) && p.suspendRate.allow(config.SuspendRate, now) {
			cmd.Suspend = append(cmd.Suspend, id)
		}
	}
	if len(cmd.PoweredDown)+len(cmd.TimedOut)+len(cmd.Resume)+len(cmd.Suspend) == 0 {
		return nil
	}
	return cmd
}

// trackUse records the nodes that jobs have used since the last plan. Health tests do not count,
// because periodic tests would keep idle nodes on forever.
func (p *Planner) trackUse(snap *state.Snapshot, now job.Time) {
	record := func(j *job.Job) {
		if j == nil || j.Alloc == nil || j.Request.HealthTest != nil {
			return
		}
		for i := range j.Alloc.Nodes {
			p.lastUsed[j.Alloc.Nodes[i].Node] = now
		}
	}
	if p.previous != nil {
		for id := range snap.DiffJobs(p.previous) {
			if before := p.previous.Job(id); before == nil || !before.IsTerminal() {
				record(before)
				record(snap.Job(id))
			}
		}
	}
	p.previous = snap
}

// trackNeed makes the nodes due that have become needed, or are no longer.
func (p *Planner) trackNeed(needed *bitset.Set, now job.Time) {
	gained, lost := needed.Clone(), p.wasNeeded.Clone()
	gained.Subtract(p.wasNeeded)
	lost.Subtract(needed)
	gained.Union(lost)
	for id := range gained.All {
		p.agenda.Schedule(job.NodeID(id), now)
	}
	p.wasNeeded = needed
}

// addTimeouts adds the nodes whose suspend or resume timeout has passed. Both timeouts restart with
// a new term, in which the program may run for the first time, and after an outage, during which no
// node could register.
func (p *Planner) addTimeouts(cmd *state.ChangePower, snap *state.Snapshot, off []*partition.Node, now job.Time) {
	_, outageEnd := snap.LastOutage()
	for _, n := range off {
		since := max(n.Power.Since, p.termStart, outageEnd)
		switch {
		case n.Flags&partition.NodePoweringDown != 0:
			deadline := since.Add(seconds(snap.PowerTimers(n).SuspendTimeout))
			p.agenda.Schedule(n.ID, deadline)
			if now >= deadline {
				cmd.PoweredDown = append(cmd.PoweredDown, n.ID)
			}
		case n.Flags&partition.NodePoweringUp != 0:
			deadline := since.Add(seconds(snap.PowerTimers(n).ResumeTimeout))
			p.agenda.Schedule(n.ID, deadline)
			if now > deadline {
				cmd.TimedOut = append(cmd.TimedOut, n.ID)
			}
		}
	}
}

// resumeCandidates returns the nodes to power up, most urgent first: the nodes of each waiting job,
// then the requested nodes, then the needed nodes.
func resumeCandidates(snap *state.Snapshot, off []*partition.Node, needed *bitset.Set) []job.NodeID {
	byJob := map[job.ID]*job.Job{}
	var allocated bitset.Set
	var requested, ahead []job.NodeID
	for _, n := range off {
		switch {
		case n.Flags&partition.NodePoweredDown == 0:
		case snap.NodeUse(n.ID) != nil && !n.Power.DownDue:
			allocated.Add(int(n.ID))
			for j := range snap.JobsOnNode(n.ID) {
				byJob[j.ID] = j
			}
		case n.Flags&partition.NodePowerUp != 0:
			requested = append(requested, n.ID)
		case needed.Has(int(n.ID)) && n.Available() && n.Flags&partition.NodePowerDown == 0:
			ahead = append(ahead, n.ID)
		}
	}
	var ids []job.NodeID
	for _, id := range slices.Sorted(maps.Keys(byJob)) {
		for _, share := range byJob[id].Alloc.Nodes {
			if allocated.Has(int(share.Node)) {
				allocated.Remove(int(share.Node))
				ids = append(ids, share.Node)
			}
		}
	}
	return append(append(ids, requested...), ahead...)
}

// suspendCandidates returns those of the nodes to power down: the requested nodes, then the nodes that have
// been idle for their suspend time. It puts the other idle nodes on the agenda.
func (p *Planner) suspendCandidates(snap *state.Snapshot, nodes []*partition.Node, now job.Time, needed *bitset.Set) []job.NodeID {
	if !snap.Cluster().Power.IsEnabled() {
		return nil
	}
	var requested []job.NodeID
	var idle []*partition.Node
	for _, n := range nodes {
		switch {
		case !snap.CanSuspend(n):
		case n.Flags&partition.NodePowerDown != 0:
			requested = append(requested, n.ID)
		case needed.Has(int(n.ID)) || mustStayOn(n) || snap.PowerTimers(n).SuspendTime == partition.NeverSuspend:
		case now < p.suspendAt(snap, n):
			p.agenda.Schedule(n.ID, p.suspendAt(snap, n))
		default:
			idle = append(idle, n)
		}
	}
	if len(idle) == 0 {
		return requested
	}
	excluded := excludedNodes(snap, idle, now)
	ids := requested
	for _, n := range idle {
		if excluded.Has(int(n.ID)) {
			p.agenda.Schedule(n.ID, (now/exclusionInterval+1)*exclusionInterval) // all of them together
		} else {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// mustStayOn reports whether an idle node is never suspended automatically. A faulty machine has to be
// on to be repaired and checked, unless it is a cloud node, for which suspension is a replacement.
// A node in a rolling update has to be on as well.
func mustStayOn(n *partition.Node) bool {
	awaitsRepair := n.BlockedByHealth() && n.Flags&partition.NodeCloud == 0
	hasUnknownSize := n.AwaitsHardware() // it could never get a job that powers it up
	return n.State == partition.NodeFuture || hasUnknownSize || awaitsRepair || n.Health.RunningRepair() != nil || n.IsDrainedForRollout()
}

// suspendAt returns when a node without jobs reaches its suspend time.
func (p *Planner) suspendAt(snap *state.Snapshot, n *partition.Node) job.Time {
	// n.Since covers a node that was just added or returned to service.
	idleSince := max(p.termStart, n.Since, n.Power.Since, p.lastUsed[n.ID])
	return idleSince.Add(seconds(snap.PowerTimers(n).SuspendTime))
}

func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }

// rateLimit limits the number of nodes per minute. The zero value is ready to use.
type rateLimit struct {
	limiter *rate.Limiter
}

// allow reports whether one more node fits within perMinute, and counts it if so. 0 means no limit.
func (l *rateLimit) allow(perMinute uint32, now job.Time) bool {
	if perMinute == 0 {
		return true
	}
	if l.limiter == nil || l.limiter.Burst() != int(perMinute) {
		l.limiter = rate.NewLimiter(rate.Limit(perMinute)/60, int(perMinute))
	}
	return l.limiter.AllowN(now.Std(), 1)
}
