package jobs

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

const (
	textFixedPriority  = "The job's priority was set by an operator and can only be changed with scontrol update"
	textLowestPriority = "The user's jobs already have the lowest priority and cannot be reordered; hold the other jobs, or ask an administrator to set weights in [priority]"
)

// maxTopJobs bounds the jobs whose priorities one request may swap.
const maxTopJobs = 100_000

// top moves jobs, in the order given, ahead of the other pending jobs with the same user,
// partition, account and QOS (scontrol(1), top). Those jobs swap priorities among themselves, so
// the user gains nothing over other users. Only an operator's request makes a nice value negative:
// a user could keep that gain and reset the nice values of the other jobs.
func (c *controlCall) top(ctx context.Context) (*api.ChangeReply, error) {
	names := strings.Join(c.req.Jobs, ",")
	result, answered := c.r.PriorResult(c.core, c.r.CommandID(0))
	if !answered {
		cmd, reason := c.buildTop()
		if reason != nil {
			return &api.ChangeReply{Failures: []api.Failure{{Target: names, Errno: reason.Errno, Text: reason.Text}}}, nil
		}
		var err error
		if result, err = c.r.Propose(ctx, c.core, c.r.NewAuditedEnvelope(c.core, cmd, "scontrol top "+names)); err != nil {
			return nil, err
		}
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	return &api.ChangeReply{}, nil
}

// peerKey identifies a group of jobs that may swap priorities.
type peerKey struct {
	uid                      uint32
	partitions, account, qos string
}

func peerKeyFor(j *job.Job) peerKey {
	return peerKey{j.Owner.UID, strings.Join(j.Request.Partitions, ","), j.Account, j.QOS}
}

// buildTop returns the command for scontrol top, or the reason for rejecting it.
func (c *controlCall) buildTop() (*state.Reprioritize, *api.Error) {
	positions, reason := c.topPositions()
	if reason != nil {
		return nil, reason
	}
	snap := c.finder.Snapshot
	groups := map[peerKey][]rankedJob{}
	owners := map[uint32]bool{}
	for id := range positions {
		groups[peerKeyFor(snap.Job(id))] = nil
		owners[snap.Job(id).Owner.UID] = true
	}
	rank := c.rankFunc()
	for uid := range owners {
		for j := range snap.JobsByUser(uid) {
			j = j.AsPending()
			if group, ok := groups[peerKeyFor(j)]; ok && immovableReason(j) == nil {
				groups[peerKeyFor(j)] = append(group, rank(j))
			}
		}
	}
	cmd := &state.Reprioritize{}
	for _, group := range groups {
		list, ok := swapPriorities(group, positions, c.r.IsOperator(snap))
		if !ok {
			return nil, api.Errorf(api.ErrState, textLowestPriority)
		}
		if snap.Cluster().Policy.ShortnessWeight() > 0 {
			keepBehind(list, positions)
		}
		cmd.List = append(cmd.List, list...)
	}
	if len(cmd.List) > maxTopJobs {
		return nil, api.Errorf(api.ErrInvalid, "scontrol top can reorder at most %d pending jobs; use scontrol update Nice= instead", maxTopJobs)
	}
	return cmd, nil
}

// topPositions numbers the named jobs from 1. As in Slurm, running and held jobs are skipped, and
// it is an error only if no job remains.
func (c *controlCall) topPositions() (positions map[job.ID]int, reason *api.Error) {
	operator := c.r.IsOperator(c.finder.Snapshot)
	if !operator && !c.finder.Snapshot.Cluster().Policy.Priority.UserTop {
		return nil, refuse(api.CodeDenied)
	}
	positions, skipReason := map[job.ID]int{}, refuse(api.CodeNoSuchJob)
	for _, name := range c.req.Jobs {
		t, err := c.finder.Find(name)
		if errors.Is(err, service.ErrTooMuchWork) {
			return nil, api.Errorf(api.ErrInvalid, "%v", err)
		}
		if err != nil || len(t.Records) == 0 {
			return nil, refuse(api.CodeNoSuchJob)
		}
		for _, j := range t.Records {
			switch reason := immovableReason(j); {
			case !operator && !c.r.OwnsJob(j):
				return nil, refuse(api.CodeDenied)
			case reason != nil && (reason.Errno == api.CodePartitionConfig || reason.Errno == 0): // 0 for a fixed priority
				return nil, reason
			case reason != nil:
				skipReason = reason
			case positions[j.ID] == 0:
				positions[j.ID] = len(positions) + 1
			}
		}
	}
	if len(positions) == 0 {
		return nil, skipReason
	}
	return positions, nil
}

// immovableReason returns why a job's priority cannot be swapped, or nil if it can.
func immovableReason(j *job.Job) *api.Error {
	switch {
	case j.State != job.Pending:
		return refuse(api.CodeNotPending)
	case len(j.Request.Partitions) > 1:
		return refuse(api.CodePartitionConfig)
	case j.Hold.IsHeld():
		return refuse(api.CodeHeld)
	case j.FixedPriority:
		return api.Errorf(api.ErrState, textFixedPriority)
	case j.Het.Leader != 0 && j.Het.Leader != j.ID:
		return refuse(api.CodeNotHetLeader)
	}
	return nil
}

// rankedJob is a pending job with its current priority.
type rankedJob struct {
	id       job.ID
	priority int64
	base     int64 // priority without the nice value
	nice     int32
}

// rankFunc returns a function that recomputes a job's priority. The stored one may be a full
// calculation period old.
func (c *controlCall) rankFunc() func(*job.Job) rankedJob {
	ranker := service.NewRanker(c.finder.Snapshot)
	now := c.core.Now()
	return func(j *job.Job) rankedJob {
		r := rankedJob{id: j.ID, priority: int64(j.Priority), base: int64(j.Priority) + int64(j.Request.Nice), nice: j.Request.Nice}
		if ranker != nil {
			withoutNice := *j
			req := *j.Request
			// Use nice -1 because a priority of 0 would be raised to 1.
			withoutNice.Request = &req
			req.Nice = -1
			rank := ranker.Rank(j, now)
			r.priority = int64(rank.Priority)
			r.base = int64(ranker.Rank(&withoutNice, now).Priority) - 1
		}
		return r
	}
}

// swapPriorities reassigns a group's priorities: the highest go to the jobs in positions, and the
// rest to the other jobs in their existing order. Ties are broken by lowering priorities. It
// returns false if that would need a priority below 1. Unless mayBoost is set, no nice value is
// lowered to less than 0.
func swapPriorities(group []rankedJob, positions map[job.ID]int, mayBoost bool) ([]state.JobPriority, bool) {
	slices.SortFunc(group, func(a, b rankedJob) int { return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.id, b.id)) })
	order := slices.Clone(group)
	slices.SortStableFunc(order, func(a, b rankedJob) int {
		return cmp.Compare(cmp.Or(positions[a.id], math.MaxInt), cmp.Or(positions[b.id], math.MaxInt))
	})
	out := make([]state.JobPriority, len(order))
	var lowest job.ID // last job in positions that got priority 1
	for i, j := range order {
		priority := group[i].priority
		if !mayBoost {
			priority = min(priority, max(j.priority, j.base))
		}
		if i > 0 {
			ceiling := int64(out[i-1].Priority)
			if ahead := out[i-1].Job; positions[ahead] != 0 || j.id < ahead {
				ceiling--
			}
			priority = max(1, min(priority, ceiling))
		}
		if j.id < lowest {
			return nil, false
		}
		if priority == 1 && positions[j.id] != 0 {
			lowest = j.id
		}
		if priority != j.priority {
			j.nice = int32(max(-math.MaxInt32, min(j.base-priority, math.MaxInt32)))
		}
		out[i] = state.JobPriority{Job: j.id, Priority: uint32(priority), SetNice: true, Nice: j.nice}
	}
	return out, true
}

// keepBehind gives each job of a reordered group a higher nice value than the named jobs ahead of it.
// Otherwise it could pass them again by a shorter time limit.
func keepBehind(list []state.JobPriority, positions map[job.ID]int) {
	least := int64(math.MinInt32)
	ceiling := int64(math.MaxUint32) // keeps the order of the priorities
	for i := range list {
		j := &list[i]
		raise := max(0, least-int64(j.Nice), int64(j.Priority)-ceiling)
		j.Nice = int32(min(int64(j.Nice)+raise, math.MaxInt32))
		j.Priority = uint32(max(1, int64(j.Priority)-raise))
		if positions[j.Job] != 0 {
			least = int64(j.Nice) + 1
			ceiling = int64(j.Priority) - 1
		}
	}
}
