package jobs

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

const (
	textSeveralPartitions = "Requested partition configuration not available now" // as Slurm says it
	textFixedPriority     = "Priority was set by an operator, who can change it with scontrol update"
	textLowestPriority    = "The user's jobs have the lowest priority, so none can step back: hold the others, or have weights set in [priority]"
)

// top puts jobs, in the order given, ahead of the other waiting ones of the same user, partition, account
// and QOS (scontrol(1), top). These trade their priorities, so the user gains no place in the queue.
func (c *controller) top(ctx context.Context) error {
	names := strings.Join(c.req.Jobs, ",")
	result, answered := c.r.Answered(c.core, c.r.Nth(0))
	if !answered {
		cmd, why := c.reorder()
		if why != "" {
			return c.r.Answer(&api.ChangeReply{Failures: []api.Failure{{Target: names, Text: why}}})
		}
		var err error
		if result, err = c.r.Propose(ctx, c.core, c.r.SealAsked(c.core, cmd, "scontrol top "+names)); err != nil {
			return err
		}
	}
	if err := service.ResultError(result); err != nil {
		return err
	}
	return c.r.Answer(&api.ChangeReply{})
}

// peers is what jobs that may trade priorities have in common.
type peers struct {
	uid                      uint32
	partitions, account, qos string
}

func peersOf(j *job.Job) peers {
	return peers{j.Owner.UID, strings.Join(j.Request.Partitions, ","), j.Account, j.QOS}
}

// reorder makes the command of top, or says why there is none.
func (c *controller) reorder() (*state.Reprioritize, string) {
	places, why := c.topPlaces()
	if why != "" {
		return nil, why
	}
	snap := c.find.Snapshot
	groups := map[peers][]ranked{}
	for id := range places {
		groups[peersOf(snap.Job(id))] = nil
	}
	rank := c.ranking()
	for j := range snap.Waiting() {
		if group, ok := groups[peersOf(j)]; ok && immovable(j) == "" {
			groups[peersOf(j)] = append(group, rank(j))
		}
	}
	cmd := &state.Reprioritize{}
	for _, group := range groups {
		list, ok := trade(group, places)
		if !ok {
			return nil, textLowestPriority
		}
		cmd.List = append(cmd.List, list...)
	}
	return cmd, ""
}

// topPlaces numbers the jobs that are named from 1 on. As in Slurm, those that run or are held are passed
// over, unless all are.
func (c *controller) topPlaces() (places map[job.ID]int, why string) {
	operator := c.r.Operates(c.find.Snapshot)
	if !operator && !c.find.Snapshot.Cluster().Policy.Priority.UserTop {
		return nil, slurm.TextDenied
	}
	places, passed := map[job.ID]int{}, slurm.TextNoSuchJob
	for _, name := range c.req.Jobs {
		t, err := c.find.Find(name)
		if err != nil || len(t.Records) == 0 {
			return nil, slurm.TextNoSuchJob
		}
		for _, j := range t.Records {
			switch why := immovable(j); {
			case !operator && j.Owner.UID != c.r.Caller.UID:
				return nil, slurm.TextDenied
			case why == textSeveralPartitions || why == textFixedPriority:
				return nil, why
			case why != "":
				passed = why
			case places[j.ID] == 0:
				places[j.ID] = len(places) + 1
			}
		}
	}
	if len(places) == 0 {
		return nil, passed
	}
	return places, ""
}

// immovable says why a job cannot trade its priority; "" if it can.
func immovable(j *job.Job) string {
	switch {
	case j.State != job.Pending:
		return slurm.TextNotPending
	case len(j.Request.Partitions) > 1:
		return textSeveralPartitions
	case j.Held.Is():
		return slurm.TextHeld
	case j.FixedPriority:
		return textFixedPriority
	case j.Het.Leader != 0 && j.Het.Leader != j.ID:
		return slurm.TextNotHetLeader
	}
	return ""
}

// ranked is a waiting job with its priority as of now.
type ranked struct {
	id       job.ID
	priority int64
	base     int64 // what it would be without nice
	nice     int32
}

// ranking works priorities out anew: those in the records may be a period of calculation old.
func (c *controller) ranking() func(*job.Job) ranked {
	ranker := service.Ranker(c.find.Snapshot)
	now := c.core.Now()
	return func(j *job.Job) ranked {
		r := ranked{id: j.ID, priority: int64(j.Priority), base: int64(j.Priority) + int64(j.Request.Nice), nice: j.Request.Nice}
		if ranker != nil {
			plain := *j
			req := *j.Request
			// a sum of 0 would be raised to 1
			plain.Request = &req
			req.Nice = -1
			r.priority = int64(ranker.Rank(j, now).Priority)
			r.base = int64(ranker.Rank(&plain, now).Priority) - 1
		}
		return r
	}
}

// trade deals the priorities of a group out anew: the highest to the jobs that have places, the rest to the
// others in their order. Ties are broken downwards; it is false if there is no room for that.
func trade(group []ranked, places map[job.ID]int) ([]state.Priority, bool) {
	slices.SortFunc(group, func(a, b ranked) int { return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.id, b.id)) })
	order := slices.Clone(group)
	slices.SortStableFunc(order, func(a, b ranked) int {
		return cmp.Compare(cmp.Or(places[a.id], math.MaxInt), cmp.Or(places[b.id], math.MaxInt))
	})
	out := make([]state.Priority, len(order))
	var lowest job.ID // the last job with a place that has priority 1
	for i, j := range order {
		priority := group[i].priority
		if i > 0 {
			most := int64(out[i-1].Priority)
			if ahead := out[i-1].Job; places[ahead] != 0 || j.id < ahead {
				most--
			}
			priority = max(1, min(priority, most))
		}
		if j.id < lowest {
			return nil, false
		}
		if priority == 1 && places[j.id] != 0 {
			lowest = j.id
		}
		if priority != j.priority {
			j.nice = int32(max(-math.MaxInt32, min(j.base-priority, math.MaxInt32)))
		}
		out[i] = state.Priority{Job: j.id, Priority: uint32(priority), SetNice: true, Nice: j.nice}
	}
	return out, true
}
