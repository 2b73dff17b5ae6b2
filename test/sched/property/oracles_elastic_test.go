package property

import (
	"cmp"
	"maps"
	"slices"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// This file holds the oracles for elastic jobs.

// maxQuietResizes bounds the resizes of a job while no job arrives, starts or ends and no node changes.
const maxQuietResizes = 3

func (w *elasticWorkload) noteEvent() {
	for _, p := range w.jobs {
		p.resizes = 0
	}
}

// checkSizes follows the jobs' sizes, and checks each change.
func (w *elasticWorkload) checkSizes() {
	for j := range w.Snapshot().Jobs() {
		p := w.jobs[j.ID]
		if j.Restarts() > 0 && !p.hasFailed {
			w.t.Fatalf("job %d has used a restart, but none of its nodes has failed", j.ID)
		}
		size := 0
		if j.State.IsActive() {
			size = len(slices.DeleteFunc(slices.Clone(j.Alloc.Nodes), func(s job.Share) bool { return s.Leaving }))
		}
		kept := size - countReturning(j)
		isAllowed := p.least <= kept && kept <= p.most && (kept-p.least)%p.step == 0
		if size != 0 && !isAllowed && !j.IsRecovering() && !w.continuesAfterFailure(j) {
			w.t.Fatalf("job %d may not run on %d nodes: %s", j.ID, kept, describeNodes(j))
		}
		if size == p.size {
			continue
		}
		w.logf("job %d is %s on %s", j.ID, j.State, describeNodes(j))
		if size == 0 || p.size == 0 {
			w.noteEvent()
		} else {
			w.checkResize(j, size)
		}
		p.size = size
		p.blocks = len(nodesPerBlock(j))
		p.changedAt = w.Time
	}
}

// continuesAfterFailure reports whether a job may have any size: --on-node-fail=continue goes on with what remains.
func (w *elasticWorkload) continuesAfterFailure(j *job.Job) bool {
	return w.jobs[j.ID].hasFailed && j.Request.Recovery.OnNodeFail == job.NodeFailContinue
}

func countReturning(j *job.Job) (n int) {
	for _, s := range cmp.Or(j.Alloc, &job.Allocation{}).Nodes {
		if s.IsReturning() && !s.Leaving {
			n++
		}
	}
	return n
}

// nodesPerBlock counts the nodes that a job keeps.
func nodesPerBlock(j *job.Job) map[job.NodeID]int {
	counts := map[job.NodeID]int{}
	for _, s := range cmp.Or(j.Alloc, &job.Allocation{}).Nodes {
		if !s.Leaving && !s.IsReturning() {
			counts[(s.Node-1)/elasticBlockSize]++
		}
	}
	return counts
}

func (w *elasticWorkload) checkResize(j *job.Job, size int) {
	p := w.jobs[j.ID]
	if len(j.Resizes) == 0 {
		w.t.Fatalf("the resize of job %d is not recorded", j.ID)
	}
	last := j.Resizes[len(j.Resizes)-1]
	w.causes[last.Cause]++
	p.resizes++
	perBlock := nodesPerBlock(j)
	hasGrown := size > p.size
	switch {
	case last.At != w.Time || int(last.From) != p.size || int(last.To) != size:
		w.t.Fatalf("job %d went from %d to %d nodes, but the record says that it %s", j.ID, p.size, size, last)
	case p.resizes > maxQuietResizes:
		w.t.Fatalf("livelock: job %d keeps resizing", j.ID)
	case hasGrown && w.Time < p.changedAt+resizeInterval:
		w.t.Fatalf("job %d grew %d s after its last change", j.ID, (w.Time-p.changedAt)/1000)
	case hasGrown && w.sharing == byLimits && w.heldGPUs(j.Account, func(*job.Job, *job.Share) bool { return true }) > teamGPUs:
		w.t.Fatalf("job %d grew beyond the limit of its account", j.ID)
	case w.hasBlocks && p.segment > 0 && !w.continuesAfterFailure(j) && perBlock[0]%p.segment != 0:
		w.t.Fatalf("a segment of job %d spans blocks", j.ID)
	case w.hasBlocks && p.segment == 0 && hasGrown && !w.hasFaults && p.most <= elasticBlockSize && len(perBlock) > p.blocks:
		w.t.Fatalf("job %d grew into another block, although it fits in one", j.ID)
	}
}

// heldGPUs returns the GPUs in those shares of an account's jobs that pass a test.
func (w *elasticWorkload) heldGPUs(account string, counts func(*job.Job, *job.Share) bool) (sum int) {
	for j := range w.Snapshot().AllocatedJobs() {
		for i := range j.Alloc.Nodes {
			if s := &j.Alloc.Nodes[i]; j.Account == account && !s.Released && counts(j, s) {
				sum += w.jobs[j.ID].gpus
			}
		}
	}
	return sum
}

// fitsWithout reports whether the smallest size of a pending job has room once the shares that pass a test are gone.
func (w *elasticWorkload) fitsWithout(pending *job.Job, isGone func(*job.Job, *job.Share) bool) bool {
	used := map[job.NodeID]int{}
	for j := range w.Snapshot().AllocatedJobs() {
		for i := range j.Alloc.Nodes {
			if s := &j.Alloc.Nodes[i]; !s.Released && !isGone(j, s) {
				used[s.Node] += w.jobs[j.ID].gpus
			}
		}
	}
	p := w.jobs[pending.ID]
	roomy := map[job.NodeID]int{0: 0} // by block
	for n := range w.Snapshot().Nodes() {
		var block job.NodeID
		if w.hasBlocks {
			block = (n.ID - 1) / elasticBlockSize
		}
		if n.Available() && used[n.ID]+p.gpus <= elasticNodeGPUs {
			roomy[block]++
		}
	}
	return slices.Max(slices.Collect(maps.Values(roomy))) >= p.least
}

// isFirst reports whether no other job can have a better right to free nodes than a pending one.
func (w *elasticWorkload) isFirst(pending *job.Job) bool {
	for j := range w.Snapshot().Jobs() {
		mayBeAhead := j.ID != pending.ID && (j.ID < pending.ID || w.sharing != byOrder || w.hasFaults)
		isWaiting := j.State == job.Pending || j.Attempt.Cancel != nil && j.State.IsActive()
		if mayBeAhead && isWaiting || j.State.IsActive() && (j.IsRecovering() || j.Attempt.Drains != nil) {
			return false
		}
	}
	return pending.State == job.Pending && pending.Begin() <= w.Time
}

// longestTakeBack allows for planning in whole seconds.
func (w *elasticWorkload) longestTakeBack() job.Time { return elasticGrace + 2000 }

// checkGrowthDelaysNobody checks that the first pending job starts within a grace time if only growth is in its way, on
// the nodes or under a limit.
func (w *elasticWorkload) checkGrowthDelaysNobody() {
	isGrown := func(_ *job.Job, s *job.Share) bool { return s.Tenure == job.Grown }
	for j := range w.Snapshot().Jobs() {
		p := w.jobs[j.ID]
		held := w.heldGPUs(j.Account, func(j *job.Job, s *job.Share) bool { return !isGrown(j, s) })
		switch {
		case !w.isFirst(j) || !w.fitsWithout(j, isGrown) || w.sharing == byLimits && held+p.least*p.gpus > teamGPUs:
			p.fitsSince = 0
		case p.fitsSince == 0:
			p.fitsSince = w.Time
		case w.Time > p.fitsSince+w.longestTakeBack():
			w.t.Fatalf("only growth has kept job %d waiting for %d s", j.ID, (w.Time-p.fitsSince)/1000)
		}
	}
}

// checkEvictions checks that no job is evicted if shrinking would do, and that no account loses a job because others of
// its jobs have grown.
func (w *elasticWorkload) checkEvictions(plan *sched.Plan) {
	snap := w.Snapshot()
	for _, x := range plan.Preempt {
		victim := snap.Job(x.Victim)
		preemptor := snap.Job(x.For)
		isSpare := func(j *job.Job, s *job.Share) bool {
			// A job that is moved is within its guarantee, and keeps its size.
			mayTake := j.ID == victim.ID && x.Cause != job.PreemptedToMove || w.sharing == byQOS && j.QOS == "normal"
			return s.Tenure == job.Grown || s.Tenure == job.Optional && mayTake
		}
		if w.isFirst(preemptor) && w.fitsWithout(preemptor, isSpare) {
			w.t.Fatalf("job %d is evicted for job %d, although nodes above a minimum would do", x.Victim, x.For)
		}
		held := w.heldGPUs(victim.Account, func(_ *job.Job, s *job.Share) bool { return s.Tenure != job.Grown })
		for _, s := range plan.Starts {
			if snap.Job(s.Job).Account == victim.Account {
				held += len(s.Alloc.Nodes) * w.jobs[s.Job].gpus
			}
		}
		if x.Cause == job.PreemptedToReclaim && held <= teamGPUs {
			w.t.Fatalf("job %d is reclaimed, although its account has only %d GPUs apart from growth", x.Victim, held)
		}
	}
}

// meter adds what the jobs hold during an interval that begins now.
func (w *elasticWorkload) meter(interval job.Time) {
	for _, p := range w.jobs {
		p.gpuTime += job.Time(p.size*p.gpus) * interval
	}
}

// checkCharges compares the accounting records and the accounts' usage with what the jobs have held.
func (w *elasticWorkload) checkCharges() {
	w.commit(&state.DecayUsage{})
	snap := w.Snapshot()
	recorded := map[job.ID]job.Time{}
	for _, j := range snap.OutboxJobs(0) {
		if j.Alloc != nil {
			recorded[j.ID] += job.Time(len(j.Alloc.Nodes)*w.jobs[j.ID].gpus) * (j.Times.End - max(j.Times.Start, j.Times.Resized))
		}
	}
	held := map[string]job.Time{}
	for j := range snap.Jobs() {
		p := w.jobs[j.ID]
		held[j.Account] += p.gpuTime
		if recorded[j.ID] != p.gpuTime {
			w.t.Errorf("job %d held %d GPU-seconds, but its records have %d", j.ID, p.gpuTime/1000, recorded[j.ID]/1000)
		}
	}
	for account, want := range held {
		if got := job.Time(snap.SubtreeUsage(account).Get("gres/gpu").Seconds()); got != want/1000 {
			w.t.Errorf("account %s held %d GPU-seconds, but is charged for %d", account, want/1000, got)
		}
	}
}
