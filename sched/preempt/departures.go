package preempt

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// This file applies the departure of victims to the profile, the ledger and the limits.

// markGone reserves victims for one job, whose slot is s, so that they are not preempted for others.
func (pr *Preemptor) markGone(victims []*victim, preemptor job.ID, s *fit.Slot) {
	for _, chosen := range victims {
		if chosen.suspends {
			pr.surplus.open(chosen, s)
		}
		v := cmp.Or(chosen.original, chosen)
		v.withdraw()
		if v.twin != nil {
			v.twin.withdraw()
		}
		pr.lastEnd = max(pr.lastEnd, v.end)
		switch {
		case v.suspends:
			pr.rebook(v, quota.Suspended, view.Never)
		case chosen.cause == job.PreemptedToMove:
			pr.rebook(v, quota.Planned, view.Never)
		case chosen.signalled:
			pr.rebook(v, quota.Planned, pr.now)
		default:
			pr.rebook(v, quota.Planned, chosen.end)
		}
		pr.noteChosen(chosen, preemptor)
	}
}

// shorten earmarks a victim for a distant start. It stays available as a job that ends then, or the wait
// of one account would keep another from reclaiming.
func (pr *Preemptor) shorten(chosen *victim, preemptor job.ID) {
	for _, v := range []*victim{chosen, chosen.twin} {
		for i := 0; v != nil && i < len(v.shares); i++ { // copies of a victim have the same shares
			v.shares[i].until = min(v.shares[i].until, chosen.end)
		}
	}
	pr.shortened[chosen.id()] = chosen.end
	if chosen.cause != job.PreemptedToMove {
		pr.rebook(chosen, quota.Running, chosen.end)
	}
	pr.noteChosen(chosen, preemptor)
}

func (pr *Preemptor) noteChosen(v *victim, preemptor job.ID) {
	pr.chosen[preemptor] = append(pr.chosen[preemptor], v)
	if !v.suspends && v.cause != job.PreemptedToMove {
		pr.addDeparture(v)
	}
	if !v.suspends { // it may free more than its preemptor takes
		pr.finder.NoteFreed(v.end)
	}
	for i := range v.shares {
		pr.profile.Reindex(v.shares[i].node)
	}
}

// rebook changes how a victim counts against its guarantee, and ends that no later than the given time.
func (pr *Preemptor) rebook(v *victim, status quota.Status, end job.Time) {
	for _, charge := range v.charge.WithParts() {
		pr.ledger.Unbook(charge)
		charge.End = min(charge.End, end)
		pr.ledger.Book(charge, status)
	}
}

// assume tentatively gives the resources of victims to a job, so that further searches see what is left.
// Those that are moved keep their guarantee.
func (pr *Preemptor) assume(victims []*victim, slots []fit.Slot, moved ...*victim) (undo func()) {
	var log cycle.UndoLog
	pr.yield(victims, slots[0].End)
	log.Add(func() { pr.unyield(victims, slots[0].End) })
	for i := range slots {
		pr.finder.Reserve(&slots[i])
		log.Add(func() { pr.finder.Release(&slots[i]) })
	}
	for _, v := range victims {
		v.setGone(true)
		log.Add(func() { v.setGone(false) })
		if v.charge != nil && !slices.Contains(moved, v) {
			log.Add(pr.ledger.Unbook(v.charge))
		}
	}
	return log.Undo
}

func (v *victim) setGone(gone bool) {
	cmp.Or(v.original, v).gone = gone
	if v.twin != nil {
		v.twin.gone = gone
	}
}

// withdraw makes a victim unavailable in all its sets.
func (v *victim) withdraw() {
	v.gone = true
	for _, set := range v.sets {
		set.remaining--
	}
}

// departure is a job that will stop counting against limits early, because it is preempted.
type departure struct {
	job       *job.Job
	end       job.Time
	signalled bool // otherwise it is only earmarked
}

// allDepartures returns the jobs that are in their grace time, and this cycle's victims so far.
func (pr *Preemptor) allDepartures() []departure {
	if pr.departures != nil {
		return pr.departures
	}
	pr.departures = []departure{}
	for i := range pr.view.Nodes {
		n := &pr.view.Nodes[i]
		for k := range n.Allocs {
			a := &n.Allocs[k]
			d := departure{job: a.Record, end: view.AllocEnd(a.Until, pr.now), signalled: true}
			switch {
			case !a.IsPreempted() || !a.Record.UsesAllocation():
			case !a.Record.IsBeingPreempted():
				d.job = a.Record.OnShares(false, func(s *job.Share) bool { return s == a.Share })
				pr.departures = append(pr.departures, d)
			case a.Record.Alloc.FirstHeldNode() == n.Host.Node.ID:
				pr.departures = append(pr.departures, d)
			}
		}
	}
	return pr.departures
}

// addDeparture takes a victim that terminates off its limits.
func (pr *Preemptor) addDeparture(v *victim) {
	if pr.shortened[v.id()] != 0 {
		pr.departures = slices.DeleteFunc(pr.allDepartures(), func(d departure) bool { return slices.Contains(v.components, d.job) })
	}
	for _, j := range v.components {
		pr.departures = append(pr.allDepartures(), departure{job: j, end: v.end, signalled: v.signalled})
	}
}

// lastDeparture returns when all jobs that have been signalled will be gone, or 0.
func (pr *Preemptor) lastDeparture() (last job.Time) {
	for _, d := range pr.allDepartures() {
		if d.signalled {
			last = max(last, d.end)
		}
	}
	return last
}

// release frees the resources of victims in the profile from their early ends on, and returns a
// function that undoes that.
func (pr *Preemptor) release(victims []*victim) (undo func()) {
	for _, v := range victims {
		pr.finder.AssumeEnded(v.id(), min(v.end, view.OrNever(pr.shortened[v.id()])), v.suspends)
		v.adjustLicenses(pr.profile.AddLicenses)
	}
	pr.applyRelease(victims, pr.profile.Add)
	return func() { pr.unrelease(victims) }
}

func (pr *Preemptor) unrelease(victims []*victim) {
	for _, v := range victims {
		if end := pr.shortened[v.id()]; end != 0 {
			pr.finder.AssumeEnded(v.id(), end, false)
		} else {
			pr.finder.AssumeRunning(v.id())
		}
		v.adjustLicenses(pr.profile.SubtractLicenses)
	}
	pr.applyRelease(victims, pr.profile.Subtract)
}

// adjustLicenses frees the licenses of a reclaimed job, or takes them again. As in Slurm, the cluster's
// policy does not preempt for licenses.
func (v *victim) adjustLicenses(adjust func(from, to job.Time, list []job.License)) {
	if v.byGuarantee && !v.isPart() && len(v.job.Alloc.Licenses) > 0 && v.end < v.shares[0].until {
		adjust(v.end, v.shares[0].until, v.job.Alloc.Licenses)
	}
}

// adjustFunc is Profile.Add or Profile.Subtract.
type adjustFunc func(node int, from, to job.Time, r *placement.Resources)

func (pr *Preemptor) applyRelease(victims []*victim, adjust adjustFunc) {
	var overlapping bitset.Set
	for _, v := range victims {
		for i := range v.shares {
			s := &v.shares[i]
			if s.until <= v.end {
				continue
			}
			adjust(s.node, v.end, s.until, &s.freed)
			if s.overlapping {
				overlapping.Add(s.node)
			}
		}
	}
	if overlapping.Empty() {
		return
	}
	ends := make(map[view.Part]job.Time, len(victims))
	for _, v := range victims {
		ends[v.id()] = v.end
	}
	for node := range overlapping.All {
		pr.releaseOverlappingCores(node, ends, adjust)
	}
}

// releaseOverlappingCores frees each core of a node when the last job that holds it is gone. ends
// has the early ends of the victims.
func (pr *Preemptor) releaseOverlappingCores(node int, ends map[view.Part]job.Time, adjust adjustFunc) {
	n := &pr.view.Nodes[node]
	before := make([]job.Time, n.Host.Cores)
	after := make([]job.Time, n.Host.Cores)
	for i := range n.Allocs {
		a := &n.Allocs[i]
		until := min(view.AllocEnd(a.Until, pr.now), view.OrNever(pr.shortened[a.Part()]))
		early := until
		if end, isVictim := ends[a.Part()]; isVictim {
			early = min(until, end)
		}
		for core := range n.Host.BlockedCores(a.Share).All {
			if core < len(before) {
				before[core] = max(before[core], until)
				after[core] = max(after[core], early)
			}
		}
	}
	for core := range before {
		if after[core] < before[core] {
			adjust(node, after[core], before[core], &placement.Resources{Cores: 1})
		}
	}
}
