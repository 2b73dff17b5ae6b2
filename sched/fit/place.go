package fit

import (
	"iter"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// place gathers the candidates that have room during [from, to), and chooses the job's nodes.
func (f *Finder) place(q *Query, from, to job.Time, open profile.Mask) ([]placement.Assignment, bool) {
	if q.filter == nil {
		return f.placeExactly(q, from, to)
	}
	if from <= f.now {
		free := f.profile.FreeNow(q.Nodes, q.filter, to)
		if q.usesBlocks() && !q.blocksMayHold(free) {
			return nil, false
		}
		return f.placeAmong(q, f.byPreferenceNow(q, free, to), from, to)
	}

	if open == nil {
		open = f.profile.OpenNodes(q.Nodes, q.filter, from, to)
	}
	if q.uniform && q.excluded == nil {
		return f.placeUniform(q, open, from, to)
	}
	if q.usesBlocks() && !q.blocksMayHold(open) {
		return nil, false
	}
	return f.placeAmong(q, open.All(), from, to)
}

// placeAmong places a job on the given nodes, none of them required. If the first nodes that suffice are
// as good as any, it does not look at the rest.
func (f *Finder) placeAmong(q *Query, nodes iter.Seq[int], from, to job.Time) ([]placement.Assignment, bool) {
	f.candidates = f.candidates[:0]
	minTasks := q.Need.MinTasksPerNode()
	allTasks := max(minTasks, q.Need.Tasks)
	total := 0
	roomy := 0 // candidates with room for an equal share on the fewest nodes
	for node := range nodes {
		if q.excluded.Has(node) {
			continue
		}
		// For later starts, the profile has already checked the timeline and the reservations.
		if from <= f.now {
			tooFull := q.filter != nil && !f.profile.Passes(node, q.filter, from, to)
			if tooFull || f.isBlocked(q, node, from, to) {
				continue
			}
		}
		c := f.addCandidate(q, node, false, from, to)
		tasks := q.Need.Capacity(c.Host, &c.Free, allTasks, &f.share)
		if tasks < minTasks {
			f.dropLastCandidate()
			continue
		}
		total += tasks
		if tasks >= ceilDiv(allTasks, q.MinNodes) {
			roomy++
		}
		isBalanced := roomy >= q.MinNodes || !q.Need.SplitsGRES()
		if q.firstFit && isBalanced && q.hasEnough(len(f.candidates), total, tasks == allTasks) {
			return f.selector.choose(q, f.candidates)
		}
	}
	if len(f.candidates) < q.MinNodes || total < q.Need.Tasks {
		return nil, false
	}
	return f.selector.choose(q, f.candidates)
}

// hasEnough reports whether further candidates would not be used. The candidates so far can run
// the given number of tasks, and lastHoldsAll is set if the last can run the whole job.
func (q *Query) hasEnough(candidates, tasks int, lastHoldsAll bool) bool {
	need := q.Need
	switch {
	case q.MinNodes <= 1 && need.Tasks > 0: // a single node is preferred
		return lastHoldsAll
	case need.MaxNodes > 0 && candidates > need.MaxNodes:
		return false
	}
	return candidates >= q.MinNodes && tasks >= need.Tasks
}

// placeExactly places a job by reading the timeline of every node that it may use.
func (f *Finder) placeExactly(q *Query, from, to job.Time) ([]placement.Assignment, bool) {
	if !f.requiredNodesHaveRoom(q, from, to) {
		return nil, false
	}
	f.profile.Steps += len(q.Nodes.List)
	cpus := f.freeCPUsNeeded(q)
	if !f.hasFreeCPUs(q, cpus, from, to) {
		return nil, false
	}

	skipFullNodes := cpus > 0 && q.firstFit && !q.exclusiveTopo()
	f.candidates = f.candidates[:0]
	for k, node := range q.Nodes.List {
		required := q.Nodes.Required[k]
		if q.excluded.Has(node) || f.isBlocked(q, node, from, to) {
			if required {
				return nil, false
			}
			continue
		}
		if required || !skipFullNodes || f.profile.Node(node).MinCores(from, to) > 0 {
			f.addCandidate(q, node, required, from, to)
		}
	}
	if q.exclusiveTopo() {
		f.keepIdleLeaves(q, from, to)
	}
	return f.chooseByPreference(q)
}

func (f *Finder) chooseByPreference(q *Query) ([]placement.Assignment, bool) {
	f.sortByPreference(q, f.candidates)
	if q.prefersReservedNodes() {
		return f.selector.chooseReservedFirst(q, f.candidates, f.cluster.nodesOf(q.Target.Reservation))
	}
	return f.selector.choose(q, f.candidates)
}

func (f *Finder) isBlocked(q *Query, node int, from, to job.Time) bool {
	return f.isPoweringDownAt(node, from) || f.profile.HasReservations() && f.profile.Conflict(node, from, to, q.access()) != nil
}

func (f *Finder) requiredNodesHaveRoom(q *Query, from, to job.Time) bool {
	tasks := q.Need.MinTasksPerNode()
	for _, node := range q.Nodes.Named {
		f.profile.Steps++
		if f.capacity(q, node, from, to, tasks) < tasks {
			return false
		}
	}
	return true
}

// freeCPUsNeeded returns how many CPUs must be free for all tasks of a job, or 0 if that is
// unknown or the job may use cores that the profile does not count as free.
func (f *Finder) freeCPUsNeeded(q *Query) int {
	if q.Need.Overcommit || q.extraCores != nil || f.poolOf(q).hasCores() {
		return 0
	}
	return q.Need.Tasks * q.Need.Task.CPUCount()
}

// hasFreeCPUs is a cheap test that rejects most attempts on a busy cluster.
func (f *Finder) hasFreeCPUs(q *Query, cpus int, from, to job.Time) bool {
	cores := 0
	for k, node := range q.Nodes.List {
		if cpus <= 0 {
			break
		}
		if k == 0 || !f.profile.SameAvailability(q.Nodes.List[k-1], node) {
			cores = f.profile.Node(node).MinCores(from, to)
		}
		cpus -= cores * f.host(node).Threads
	}
	return cpus <= 0
}

// Capacity returns how many of a job's tasks, at most want, fit on a node from start on.
func (f *Finder) Capacity(q *Query, node int, start job.Time, want int) int {
	end := min(view.EndOf(start, q.Limit), view.OrNever(q.until))
	if q.until != 0 && start >= end || f.isBlocked(q, node, start, end) {
		return 0
	}
	return f.capacity(q, node, start, end, want)
}

// capacity is like Capacity, and ignores advance reservations.
func (f *Finder) capacity(q *Query, node int, from, to job.Time, want int) int {
	c := f.addCandidate(q, node, false, from, to)
	f.dropLastCandidate()
	return q.Need.Capacity(c.Host, &c.Free, want, &f.share)
}

// MayHaveRoomNow returns a superset of the query's nodes that can take a share of a job now. The
// result is valid until the next search.
func (f *Finder) MayHaveRoomNow(q *Query) profile.Mask {
	if q.filter == nil {
		return q.Nodes.Mask
	}
	defer f.discountSteps()()
	return f.profile.FreeNow(q.Nodes, q.filter, view.EndOf(f.now, q.Limit))
}

// discountSteps returns a function that resets the step count to its current value.
func (f *Finder) discountSteps() (restore func()) {
	steps := f.profile.Steps
	return func() { f.profile.Steps = steps }
}

// addCandidate appends a node to f.candidates, with the resources that the query can use there
// throughout [from, to).
func (f *Finder) addCandidate(q *Query, node int, required bool, from, to job.Time) *placement.Candidate {
	c := f.nextCandidate(node, required)
	c.Fallback = q.isFallback(c.Host)
	free := &c.Free
	f.profile.Node(node).MinFree(from, to, free)
	free.Sockets = f.freeBySocket(q, node, from)

	// A reservation at the horizon can overlap running jobs, which makes amounts negative.
	free.Cores = max(0, free.Cores)
	free.MemoryMB = max(0, free.MemoryMB)
	for k, n := range free.Devices {
		free.Devices[k] = max(0, n)
	}

	if q.usesShardsOn(c.Host) {
		f.limitShardsToOneGPU(q, node, from, to, free)
	} else if f.cluster.hasShards && q.WantsGRES() {
		f.limitToUnsharedGPUs(node, from, to, free)
	}
	if p := f.poolOf(q); p.hasCores() && (from <= f.now || !p.flex) {
		p.offer(node, free)
	}
	if q.extraCores != nil {
		free.Cores = f.coresIncludingShared(node, q.extraCores(node), to)
	}
	f.limitCores(q, node, from, to, free)
	f.markReserved(q, node, from, to, free)
	if q.insistsOnShare {
		f.withholdIfShort(q, c)
	}
	return c
}

// nextCandidate extends f.candidates, reusing the memory of earlier candidates.
func (f *Finder) nextCandidate(node int, required bool) *placement.Candidate {
	n := len(f.candidates)
	if n < cap(f.candidates) {
		f.candidates = f.candidates[:n+1]
	} else {
		f.candidates = append(f.candidates, placement.Candidate{})
	}
	c := &f.candidates[n]
	c.Host = f.host(node)
	c.Index = node
	c.Position = f.view.Nodes[node].Position
	c.Required = required
	c.Class = f.cluster.groups[node] + 1
	return c
}

func (f *Finder) dropLastCandidate() { f.candidates = f.candidates[:len(f.candidates)-1] }
