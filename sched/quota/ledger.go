package quota

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
)

// Ledger books the use of guarantees over time. It is not safe for concurrent use, not even for
// reading.
type Ledger struct {
	now       job.Time
	tres      []string // sorted names that occur in some GuaranteedTRES
	resources []*resource
	width     int // of Job.use
	root      *account
	accounts  map[string]*account

	running     map[job.ID]*Job
	trackMemory bool
	slackUsed   map[job.NodeID]int64 // see nodeSlack
}

// Job is a running or pending job. A heterogeneous job is one Job. Create it with Ledger.NewJob, and
// do not change it while it is booked.
type Job struct {
	ID         job.ID
	Start, End job.Time
	// Urgency ranks the jobs of one account.
	Urgency uint32
	// Reclaimable is set if the job can be made to return what it borrows.
	Reclaimable bool

	account *account
	use     []amount // the vectors of all resources
	slack   []slackUse
	status  Status
	listed  bool // its scopes know it
}

// Status says how a job is booked. Every status counts against the claims of its account's pending
// jobs, but only jobs that run can cost other running jobs their cover.
type Status uint8

// The statuses of a job.
const (
	unbooked  Status = iota
	Running          // or starting now
	Suspended        // by preemption
	Planned          // it has a backfill reservation, or is about to be preempted
)

// New returns an empty ledger, or nil if no account has a guarantee. capacity holds the TRES of the
// nodes in service.
func New(registry *accounting.Registry, capacity accounting.TRESList, now job.Time) *Ledger {
	if registry == nil || !registry.HasGuarantees() {
		return nil
	}
	l := &Ledger{
		now:       now,
		accounts:  make(map[string]*account, len(registry.Accounts)),
		running:   map[job.ID]*Job{},
		slackUsed: map[job.NodeID]int64{},
	}
	l.addResources(registry, capacity)
	l.root = l.addAccount(registry, registry.Guarantees(), registry.Assoc(accounting.RootAccount, "", ""), nil)
	return l
}

// TRES returns the sorted names of the TRES that some account is guaranteed. The caller must not
// modify the result.
func (l *Ledger) TRES() []string { return l.tres }

// HasTypes reports whether any guarantee is of one type of a GRES.
func (l *Ledger) HasTypes() bool { return l.width > len(l.resources) }

// lookup returns the named account, or the root if there is none.
func (l *Ledger) lookup(name string) *account { return cmp.Or(l.accounts[name], l.root) }

// NewJob returns a job of an account that uses nothing yet. An unknown account counts as the root.
func (l *Ledger) NewJob(id job.ID, account string) *Job {
	return &Job{ID: id, account: l.lookup(account), use: make([]amount, l.width)}
}

// Clone returns an unbooked copy of the job.
func (j *Job) Clone() *Job {
	c := *j
	c.use = slices.Clone(j.use)
	c.slack = slices.Clip(j.slack)
	c.status = unbooked
	c.listed = false
	return &c
}

// IsBooked reports whether the job counts against its guarantee.
func (j *Job) IsBooked() bool { return j.status != unbooked }

// OnlyBlocks reports whether the job holds nothing that any account is guaranteed.
func (j *Job) OnlyBlocks() bool { return vector(j.use).total().held == 0 }

// Book counts a job that is not booked against its guarantees, from its Start to its End.
func (l *Ledger) Book(j *Job, status Status) {
	j.status = status
	l.post(j, 1)
	j.listed = true
}

// Unbook takes a job off its guarantees if it is booked, and returns a function that undoes that.
func (l *Ledger) Unbook(j *Job) (undo func()) {
	status := j.status
	if status == unbooked {
		return func() {}
	}
	l.post(j, -1)
	j.status = unbooked
	return func() { l.Book(j, status) }
}

// post adds a job to the sums of its scopes, or subtracts it if sign is -1.
func (l *Ledger) post(j *Job, sign int64) {
	for _, r := range l.resources {
		if r.of(j).total() == (amount{}) {
			continue
		}
		if covers := j.account.covers[r.index]; len(covers) > 0 {
			covers[0].post(j, sign, l.now)
		}
		for a := j.account; a != nil; a = a.parent {
			a.subtree[r.index].post(j, sign, l.now)
		}
	}
	if j.status == Running {
		for _, s := range j.slack {
			l.slackUsed[s.node] += sign * s.share
		}
	}
}

// scope is a guarantee of one resource with the jobs that count against it.
type scope struct {
	resource *resource
	owner    *account
	size     size
	strength Strength // of the claim that it gives

	jobs   []*Job // including those that are no longer booked
	future []*Job // those that start after now

	// The results of used so far, which post keeps current.
	sums     map[selection]vector
	selected []selection
}

// selection describes the jobs to sum up.
type selection struct {
	at      job.Time
	upTo    Status
	minRank rank
}

// rank orders the jobs of a scope by their right to its guarantee.
type rank struct {
	class   class
	urgency uint32
	size    int64
}

type class uint32

const (
	blockers      class = iota // they block accelerators without holding any
	holders                    // they hold some of the resource
	unreclaimable              // they cannot give it back
)

func (r *resource) rankOf(j *Job) rank {
	use := r.of(j).total()
	k := rank{class: holders, urgency: j.Urgency, size: max(use.held, use.charged)}
	switch {
	case !j.Reclaimable:
		k.class = unreclaimable
	case use.held == 0:
		k.class = blockers
	}
	return k
}

func (k rank) compare(o rank) int {
	return cmp.Or(cmp.Compare(k.class, o.class), cmp.Compare(k.urgency, o.urgency), cmp.Compare(k.size, o.size))
}

// end returns when the job is gone. As on nodes, a job without a time limit makes way in the far
// future for the jobs that are planned for then.
func (j *Job) end() job.Time {
	if j.Start < limits.FarFuture {
		return min(j.End, limits.FarFuture)
	}
	return j.End
}

func (sel *selection) includes(j *Job, r *resource) bool {
	return j.status != unbooked && j.status <= sel.upTo && j.Start <= sel.at && sel.at < j.end() && r.rankOf(j).compare(sel.minRank) >= 0
}

func (v vector) add(o vector, sign int64) {
	for i, a := range o {
		v[i] = v[i].plus(amount{sign * a.held, sign * a.charged})
	}
}

func (s *scope) post(j *Job, sign int64, now job.Time) {
	if !j.listed {
		s.jobs = append(s.jobs, j)
		if j.Start > now {
			s.future = append(s.future, j)
		}
	}
	for i := range s.selected {
		if sel := &s.selected[i]; sel.includes(j, s.resource) {
			s.sums[*sel].add(s.resource.of(j), sign)
		}
	}
}

// used returns the use of the selected jobs. The result changes with later bookings.
func (s *scope) used(sel selection) vector {
	if sum, known := s.sums[sel]; known || len(s.jobs) == 0 {
		return sum
	}
	sum := make(vector, len(s.resource.types))
	for _, j := range s.jobs {
		if sel.includes(j, s.resource) {
			sum.add(s.resource.of(j), 1)
		}
	}
	if s.sums == nil {
		s.sums = map[selection]vector{}
	}
	s.sums[sel] = sum
	s.selected = append(s.selected, sel)
	return sum
}

// throughout reports whether the bookings of at least a class pass a test at all times in
// [from, to). Use rises only when a job starts, so only those times are tested.
func (s *scope) throughout(from, to job.Time, least class, test func(selection) bool) bool {
	sel := selection{at: from, upTo: Planned, minRank: rank{class: least}}
	if !test(sel) {
		return false
	}
	for _, j := range s.future {
		sel.at = j.Start
		if from < j.Start && j.Start < to && sel.includes(j, s.resource) && !test(sel) {
			return false
		}
	}
	return true
}

// Ends returns the times at which the jobs that compete with an account for its guarantees end, in
// ascending order. Without a guarantee, those are all jobs that cannot be reclaimed.
func (l *Ledger) Ends(account string) []job.Time {
	var ends []job.Time
	for i, covers := range l.lookup(account).covers {
		s := l.root.subtree[i]
		if len(covers) > 0 {
			s = covers[len(covers)-1]
		}
		for _, j := range s.jobs {
			if j.IsBooked() && j.end() <= limits.FarFuture && (len(covers) > 0 || !j.Reclaimable) {
				ends = append(ends, j.end())
			}
		}
	}
	slices.Sort(ends)
	return slices.Compact(ends)
}
