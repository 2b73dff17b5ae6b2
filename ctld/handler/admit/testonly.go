package admit

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// maxReleases limits how many completions of running jobs a rough estimate simulates.
const maxReleases = 512

// estimateStart implements --test-only using the scheduler's forecast, falling back to a rough
// estimate with a warning. As in Slurm, the result is the time when resources become free.
// Anything else that would delay the job produces a warning.
func (s *submission) estimateStart(ctx context.Context, n *state.NewJob) (api.TestResult, error) {
	if n.Hold.IsHeld() {
		s.warnIgnored("that the job is held until it is released")
	}
	if len(n.Deps) > 0 {
		s.warnIgnored("the job's dependencies")
	}
	f, err := s.core.Forecast(ctx, s.snap, n)
	reason := "the scheduler cannot predict a start time yet"
	switch {
	case errors.Is(err, service.ErrBusy):
		reason = "too many --test-only requests are in progress"
	case err != nil:
		return api.TestResult{}, err
	case f != nil:
		for _, hold := range f.Holds {
			s.warnIgnored("that the job would be pending with reason " + hold.Reason.String() + ": " + readmodel.RedactReason(s.snap, s.r, hold))
		}
		var names []string
		for _, id := range f.Nodes {
			names = append(names, s.snap.Node(id).Name)
		}
		return api.TestResult{Job: s.snap.NextJobID(), Start: f.Start, CPUs: f.CPUs, Nodes: hostlist.Compress(names), Partition: f.Partition}, nil
	}
	s.messages = append(s.messages, "warning: "+reason+"; this estimate ignores pending jobs, reservations, limits and partition states")
	return s.estimateIgnoringQueue(n)
}

func (s *submission) warnIgnored(factor string) {
	s.messages = append(s.messages, "warning: this estimate ignores "+factor)
}

// latestEnd returns the latest time at which a running job will end. As in Slurm, a job without a
// time limit is assumed to run for a year.
func (s *submission) latestEnd(j *job.Job) job.Time {
	return cmp.Or(j.Times.LimitEnd, s.now+365*86_400_000)
}

// estimateIgnoringQueue estimates when and where a job could start if no other job were pending:
// now, or once enough running jobs have reached their time limit.
func (s *submission) estimateIgnoringQueue(n *state.NewJob) (api.TestResult, error) {
	for _, name := range n.Request.Partitions {
		p := s.snap.Partition(name)
		if r, ok := s.estimateInPartition(&n.Request, p); ok {
			return r, nil
		}
	}
	return api.TestResult{}, api.Reject(api.ErrInvalid, api.CodeNodeConfig)
}

// estimateInPartition is estimateIgnoringQueue for one partition. It returns false if the job does
// not fit.
func (s *submission) estimateInPartition(req *job.Request, p *partition.Partition) (api.TestResult, bool) {
	all, _ := s.emptyCluster().Candidates(s.trial(req, p, partition.WaivedLimits{}))
	requiredDown := false // a required node is unavailable
	hosts := slices.DeleteFunc(all, func(c placement.Candidate) bool {
		unavailable := !s.snap.Node(c.Host.Node.ID).AvailableFor(req)
		requiredDown = requiredDown || unavailable && c.Required
		return unavailable
	})
	if requiredDown {
		return api.TestResult{}, false
	}
	running := s.subtractRunning(hosts)
	need := placement.NewRequirements(req, p, &s.cluster.Policy)
	start := max(s.now, req.Timing.Begin)
	var placer placement.Placer
	for i := 0; ; i++ {
		if placed, _, ok := placer.Place(need, hosts); ok {
			r := api.TestResult{Job: s.snap.NextJobID(), Start: start, Nodes: hostlist.Compress(nodeNames(hosts, placed)), Partition: p.Name}
			for _, one := range placed {
				r.CPUs += uint32(one.CPUs)
			}
			return r, true
		}
		if i == len(running) || i == maxReleases {
			return api.TestResult{}, false
		}
		start = max(start, s.latestEnd(running[i]))
		s.release(hosts, running[i])
	}
}

// subtractRunning subtracts the resources of running jobs from hosts and returns those jobs,
// earliest end first.
func (s *submission) subtractRunning(hosts []placement.Candidate) []*job.Job {
	var running []*job.Job
	seen := make(map[job.ID]bool)
	for i := range hosts {
		h := &hosts[i]
		h.Free.Devices = slices.Clone(h.Free.Devices)
		for j := range s.snap.JobsOnNode(h.Host.Node.ID) {
			for k := range j.Alloc.Nodes {
				if share := &j.Alloc.Nodes[k]; share.Node == h.Host.Node.ID && share.HoldsResources() {
					addResources(&h.Free, h.Host.ResourcesOf(share), -1)
				}
			}
			if !seen[j.ID] {
				seen[j.ID] = true
				running = append(running, j)
			}
		}
	}
	slices.SortFunc(running, func(a, b *job.Job) int {
		return cmp.Or(cmp.Compare(s.latestEnd(a), s.latestEnd(b)), cmp.Compare(a.ID, b.ID))
	})
	return running
}

// release adds a job's resources back to hosts.
func (s *submission) release(hosts []placement.Candidate, j *job.Job) {
	for i := range hosts {
		h := &hosts[i]
		for k := range j.Alloc.Nodes {
			if share := &j.Alloc.Nodes[k]; share.Node == h.Host.Node.ID && share.HoldsResources() {
				addResources(&h.Free, h.Host.ResourcesOf(share), 1)
			}
		}
	}
}

func addResources(to *placement.Resources, r placement.Resources, sign int) {
	to.Cores += sign * r.Cores
	to.MemoryMB += int64(sign) * r.MemoryMB
	for i := range min(len(to.Devices), len(r.Devices)) {
		to.Devices[i] += int64(sign) * r.Devices[i]
	}
}

// nodeNames returns the names of the hosts that a placement uses.
func nodeNames(hosts []placement.Candidate, placed []placement.Assignment) []string {
	var names []string
	for _, p := range placed {
		names = append(names, hosts[p.Candidate].Host.Node.Name)
	}
	return names
}
