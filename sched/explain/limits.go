package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/gres"
	"muster/internal/english"
	"muster/job"
	"muster/sched/limits"
	"muster/sched/view"
)

// limitStatus is how the limits of its association and QOS affect a job. The zero value means that
// the running jobs leave it enough.
type limitStatus struct {
	reason       job.PendingReason
	exceedsAlone bool      // the job would exceed a limit even if no other job ran
	holders      []Blocker // running jobs that count against the exhausted limit
	freedBy      job.ID    // the holder at whose end enough is free; 0 if not known
}

// checkLimits evaluates the limits for a plain job against the running jobs.
func checkLimits(c *Cycle, demands []*demand) limitStatus {
	accounts := c.View.Limits
	if accounts == nil || len(demands) != 1 {
		return limitStatus{}
	}
	d := demands[0]
	j := d.job
	subject := limits.SubjectOf(j)
	req := accounting.LimitRequest{
		Account: subject.Account, User: subject.User, QOS: subject.QOS, QOSGranted: subject.Granted, IsHealthTest: subject.IsHealthTest,
		Partition: d.partition.Name, Want: d.usage, Now: c.Now,
	}
	if !j.Request.Timing.ByAdmin {
		req.Wall = cmp.Or(j.Request.Timing.MinLimit, d.limit)
	}
	if refusal := checkAlone(c, req); refusal.Refused() {
		if isDueToShare(c, d, req) {
			refusal.Detail += "; it got its default share of CPUs and memory before that limit was set, so submit it again"
		}
		// Another partition may have other limits.
		return limitStatus{reason: refusal.Reason.With(refusal.Detail), exceedsAlone: len(j.Request.Partitions) == 1}
	}
	tracker := accounts.Begin(c.Now)
	refusal := accounts.Rules.CheckStart(tracker, &req)
	if !refusal.Refused() || !hasReason(c.Reasons, refusal.Reason) {
		return limitStatus{}
	}
	status := limitStatus{reason: refusal.Reason.With(refusal.Detail)}
	if exhausted, ok := tracker.FirstExhausted(&subject, &req.Want, d.partition.Name); ok {
		share := func(j *job.Job) uint64 { return tracker.Share(exhausted, j) }
		status.holders, status.freedBy = findHolders(c, exhausted.TRES, share, exhausted.Missing)
		if exhausted.TRES != "" {
			status.reason.Detail += fmt.Sprintf(", and the job requests %d", req.Want.Get(exhausted.TRES))
		}
	}
	return status
}

// isDueToShare reports whether a job with a default share would be within its limits with one CPU on each node and
// hardly any memory.
func isDueToShare(c *Cycle, d *demand, req accounting.LimitRequest) bool {
	if d.need.Share.Cores {
		req.Want.CPUs = min(req.Want.CPUs, uint64(d.need.TotalTasks(d.minNodes)))
	}
	if d.need.Share.Memory {
		req.Want.MemoryMB = min(req.Want.MemoryMB, 1)
	}
	return (d.need.Share.Cores || d.need.Share.Memory) && !c.View.Limits.Rules.CheckAlone(&req).Refused()
}

// checkAlone returns the limit that the job would exceed even if no other job ran. Its usage on idle
// nodes counts only if the scheduler names the same limit, because other nodes may cost less.
func checkAlone(c *Cycle, req accounting.LimitRequest) accounting.Refusal {
	rules := c.View.Limits.Rules
	placed := rules.CheckAlone(&req)
	if !placed.Refused() || hasReason(c.Reasons, placed.Reason) {
		return placed
	}
	req.Want = c.Job.Info.MinUsage
	if rules.CheckAlone(&req).Reason == placed.Reason {
		return placed
	}
	return accounting.Refusal{}
}

// findHolders returns the running jobs that have a share of a TRES, by end time, and the one at
// whose end the missing amount is free.
func findHolders(c *Cycle, tres string, share func(*job.Job) uint64, missing uint64) (holders []Blocker, freedBy job.ID) {
	amounts := map[job.ID]uint64{}
	for i := range c.View.Nodes {
		for k := range c.View.Nodes[i].Allocs {
			a := &c.View.Nodes[i].Allocs[k]
			if a.Record == nil || !a.Record.UsesAllocation() || amounts[a.Job] > 0 {
				continue
			}
			if amount := share(a.Record); amount > 0 {
				amounts[a.Job] = amount
				holders = append(holders, Blocker{Job: a.Job, Running: true, End: knownOrZero(view.AllocEnd(a.Until, c.Now)), Holds: formatShare(tres, amount) + " of the limit"})
			}
		}
	}
	slices.SortFunc(holders, func(a, b Blocker) int { return cmp.Or(compareEnds(a.End, b.End), cmp.Compare(a.Job, b.Job)) })
	var freed uint64
	for _, h := range holders {
		freed += amounts[h.Job]
		if freed >= missing {
			return holders, h.Job
		}
	}
	return holders, 0
}

// formatShare formats a job's share of a limit on a TRES, or on the number of jobs if tres is "".
func formatShare(tres string, amount uint64) string {
	share := fmt.Sprintf("%d %s", amount, tres)
	switch name, isGRES := strings.CutPrefix(tres, "gres/"); {
	case tres == "":
		share = "1 job slot"
	case tres == "cpu":
		share = english.Count(amount, "CPU")
	case tres == "node":
		share = english.Count(amount, "node")
	case tres == "mem":
		share = english.Megabytes(amount)
	case isGRES:
		name, typ, _ := strings.Cut(name, ":")
		share = formatGRES(gres.Item{Name: name, Type: typ}, int64(amount))
	}
	return share
}
