package admit

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// maxReleases bounds how many ends of running jobs a test looks ahead to.
const maxReleases = 512

// willRun answers --test-only by the planner. Where that has no answer it gives a rough one, and says so.
// As in Slurm the answer is when there is room; a warning names whatever else would hold the job.
func (s *submission) willRun(ctx context.Context, n *state.NewJob) (api.TestResult, error) {
	if n.Held.Is() {
		s.warnLeftOut("that the job is held until it is released")
	}
	if len(n.Deps) > 0 {
		s.warnLeftOut("the job's dependencies")
	}
	f, err := s.core.Forecast(ctx, s.snap, n)
	why := "no start can be planned yet"
	switch {
	case errors.Is(err, service.ErrBusy):
		why = "too many tests are asked for just now"
	case err != nil:
		return api.TestResult{}, err
	case f != nil:
		for _, hold := range f.Holds {
			s.warnLeftOut("that the job would wait with reason " + hold.Reason.String() + ": " + hold.Detail)
		}
		var names []string
		for _, id := range f.Nodes {
			names = append(names, s.snap.Node(id).Name)
		}
		return api.TestResult{Job: s.snap.NextJob(), Start: f.Start, CPUs: f.CPUs, Nodes: hostlist.Compress(names), Partition: f.Partition}, nil
	}
	s.notes = append(s.notes, "warning: "+why+"; this estimate leaves out waiting jobs, reservations, limits and the state of partitions")
	return s.withoutQueue(n)
}

func (s *submission) warnLeftOut(what string) {
	s.notes = append(s.notes, "warning: this estimate leaves out "+what)
}

// endOf is when a running job has ended at the latest. As in Slurm, one without a limit is given a year.
func (s *submission) endOf(j *job.Job) job.Time {
	return cmp.Or(j.Times.LimitEnd, s.now+365*86_400_000)
}

// withoutQueue says when and where a job could start if nothing waited ahead of it:
// now, or once enough of the running jobs have reached their limit.
func (s *submission) withoutQueue(n *state.NewJob) (api.TestResult, error) {
	for _, name := range n.Request.Partitions {
		p := s.snap.Partition(name)
		if r, ok := s.willRunIn(&n.Request, p); ok {
			return r, nil
		}
	}
	return api.TestResult{}, api.Invalid(slurm.TextNodeConfig)
}

func (s *submission) willRunIn(q *job.Request, p *partition.Partition) (api.TestResult, bool) {
	all, _ := s.candidates(q, p)
	lost := false // a node that the job names takes no jobs
	hosts := slices.DeleteFunc(all, func(c placement.Candidate) bool {
		away := !c.Host.Node.Available()
		lost = lost || away && c.Required
		return away
	})
	if lost {
		return api.TestResult{}, false
	}
	ends := s.occupy(hosts)
	need := placement.NewRequirements(q, p, &s.cluster.Policy)
	start := max(s.now, q.Timing.Begin)
	var placer placement.Placer
	for i := 0; ; i++ {
		if placed, _, ok := placer.Place(need, hosts); ok {
			r := api.TestResult{Job: s.snap.NextJob(), Start: start, Nodes: hostlist.Compress(nodeNames(hosts, placed)), Partition: p.Name}
			for _, one := range placed {
				r.CPUs += uint32(one.CPUs)
			}
			return r, true
		}
		if i == len(ends) || i == maxReleases {
			return api.TestResult{}, false
		}
		start = max(start, s.endOf(ends[i]))
		s.release(hosts, ends[i])
	}
}

// occupy takes what running jobs hold off the hosts and lists these jobs, the
// first to end first.
func (s *submission) occupy(hosts []placement.Candidate) []*job.Job {
	var ends []*job.Job
	seen := make(map[job.ID]bool)
	for i := range hosts {
		h := &hosts[i]
		h.Free.Devices = slices.Clone(h.Free.Devices)
		for j := range s.snap.OnNode(h.Host.Node.ID) {
			for k := range j.Alloc.Nodes {
				if share := &j.Alloc.Nodes[k]; share.Node == h.Host.Node.ID && !share.Released {
					addRoom(&h.Free, h.Host.Of(share), -1)
				}
			}
			if !seen[j.ID] {
				seen[j.ID] = true
				ends = append(ends, j)
			}
		}
	}
	slices.SortFunc(ends, func(a, b *job.Job) int {
		return cmp.Or(cmp.Compare(s.endOf(a), s.endOf(b)), cmp.Compare(a.ID, b.ID))
	})
	return ends
}

// release gives back what a job holds.
func (s *submission) release(hosts []placement.Candidate, j *job.Job) {
	for i := range hosts {
		h := &hosts[i]
		for k := range j.Alloc.Nodes {
			if share := &j.Alloc.Nodes[k]; share.Node == h.Host.Node.ID && !share.Released {
				addRoom(&h.Free, h.Host.Of(share), 1)
			}
		}
	}
}

func addRoom(to *placement.Resources, r placement.Resources, sign int) {
	to.Cores += sign * r.Cores
	to.MemoryMB += int64(sign) * r.MemoryMB
	for i := range min(len(to.Devices), len(r.Devices)) {
		to.Devices[i] += int64(sign) * r.Devices[i]
	}
}
