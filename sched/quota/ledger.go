package quota

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Job is a running or pending job. A heterogeneous job is one Job.
type Job struct {
	ID      job.ID
	Account string
	Use     accounting.InUse
	Start   job.Time // 0 for a pending job
	// Urgency ranks the jobs of one account. The guarantee covers the more urgent ones first.
	Urgency uint32
	// Reclaimable is set if the job can be requeued to return what it borrows.
	Reclaimable bool
}

// Claim is the strength of a job's right to its resources. A job may reclaim them from a running
// job only if its claim is stronger.
//
// Between NoClaim and FullClaim lie the claims of jobs that exceed their own pools but fit into the
// guarantee of an account above, whose sub-accounts come before outsiders. Such a claim is stronger
// the deeper that account is in the tree.
type Claim int

const (
	// NoClaim is the claim of a job that no guarantee covers.
	NoClaim Claim = 0
	// FullClaim is the claim of a job that fits into its pools. It is never reclaimed.
	FullClaim Claim = math.MaxInt
)

// Ledger applies the guarantees during one scheduling cycle. It is not safe for concurrent use.
type Ledger struct {
	tree      *Tree // running jobs, and pending jobs that were booked
	capacity  accounting.TRESList
	running   map[job.ID]*runningJob // running jobs that use a guaranteed TRES
	byAccount map[*account][]*runningJob
	// openUsed is the usage of non-reclaimable jobs beyond their pools, indexed like tree.tres.
	openUsed []uint64
}

// runningJob is a running job with the guarantee that covers it.
type runningJob struct {
	*Job
	account *account
	draws   []draw
	claim   Claim
	sponsor *account // the account whose guarantee gives a claim below FullClaim
}

// NewLedger returns the ledger of the running jobs, or nil if no account has a guarantee. capacity
// holds the TRES of the nodes in service. NewLedger reorders running and keeps pointers into it.
func NewLedger(registry *accounting.Registry, capacity accounting.TRESList, running []Job) *Ledger {
	tree := New(registry, nil)
	if tree == nil {
		return nil
	}
	l := &Ledger{
		tree:      tree,
		capacity:  capacity,
		running:   make(map[job.ID]*runningJob, len(running)),
		byAccount: map[*account][]*runningJob{},
		openUsed:  make([]uint64, len(tree.tres)),
	}
	// In the order of their starts, so that a job that started within its pools stays within them.
	slices.SortFunc(running, func(a, b Job) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.ID, b.ID)) })
	covered := newCoverage(tree)
	var reclaimable []*runningJob
	for i := range running {
		r := &runningJob{Job: &running[i], account: tree.lookup(running[i].Account)}
		r.draws = tree.draws(r.account, &r.Use)
		if len(r.draws) == 0 {
			continue
		}
		l.running[r.ID] = r
		if r.Reclaimable {
			reclaimable = append(reclaimable, r)
			l.byAccount[r.account] = append(l.byAccount[r.account], r)
		} else {
			covered.addUnreclaimable(r)
		}
		l.Book(r.Job)
	}
	slices.SortStableFunc(reclaimable, func(a, b *runningJob) int { return cmp.Compare(b.Urgency, a.Urgency) })
	covered.assignClaims(reclaimable)
	return l
}

// Book adds the use of a job that starts, or for which resources are reserved. It returns a function
// that undoes that.
func (l *Ledger) Book(j *Job) (undo func()) {
	var open []uint64
	if !j.Reclaimable {
		open = l.overdraft(j)
	}
	for i, n := range open {
		l.openUsed[i] += n
	}
	l.tree.Add(j.Account, &j.Use)
	return func() {
		for i, n := range open {
			l.openUsed[i] -= n
		}
		l.tree.Remove(j.Account, &j.Use)
	}
}

// Release removes a reclaimable running job that is being preempted.
func (l *Ledger) Release(id job.ID) {
	if r := l.running[id]; r != nil && r.Reclaimable {
		l.tree.Remove(r.Account, &r.Use)
		delete(l.running, id)
	}
}

// HasTypes reports whether any guarantee is of one type of a GRES.
func (l *Ledger) HasTypes() bool {
	return slices.ContainsFunc(l.tree.tres, func(name string) bool {
		_, isTyped := accounting.UntypedTRES(name)
		return isTyped
	})
}

// overdraft returns how much of each guaranteed TRES a pending job needs beyond its pools.
func (l *Ledger) overdraft(j *Job) []uint64 {
	amounts := make([]uint64, len(l.tree.tres))
	for _, d := range l.tree.draws(l.tree.lookup(j.Account), &j.Use) {
		for i, name := range l.tree.tres {
			if d.countsAs(name) {
				amounts[i] += d.overdraft()
			}
		}
	}
	return amounts
}

// CheckStart returns an error if a job that cannot be reclaimed would occupy resources that are
// guaranteed to others. Beyond its pools, such a job can use only what is guaranteed to nobody.
func (l *Ledger) CheckStart(j *Job) error {
	if j.Reclaimable {
		return nil
	}
	for i, needed := range l.overdraft(j) {
		name := l.tree.tres[i]
		capacity, _ := l.capacity.Get(name)
		guaranteed, _ := l.tree.root.guarantee.Total.Get(name)
		open := excess(capacity, guaranteed)
		left := excess(open, l.openUsed[i])
		beyond := accounting.TRESCount{Name: name, Count: needed}
		switch {
		case needed <= left:
		case open == 0:
			return fmt.Errorf("it needs %s beyond its account's guarantee, and the rest of the cluster is guaranteed to others", beyond)
		default:
			return fmt.Errorf("it needs %s beyond its account's guarantee, but only %d of the %d that are guaranteed to no account are left", beyond, left, open)
		}
	}
	return nil
}

// MayGetClaim reports whether a guarantee could cover a job once other jobs have ended.
func (l *Ledger) MayGetClaim(j *Job) bool {
	own := l.tree.lookup(j.Account)
	draws := l.tree.draws(own, &j.Use)
	unused := make([]uint64, len(l.tree.tres))
	fitsPools := !slices.ContainsFunc(draws, func(d draw) bool { return d.pool == nil || d.count > d.pool.size })
	for a := own; !fitsPools && a.parent != nil; a = a.parent {
		if l.tree.admits(a, unused, draws) {
			return true
		}
	}
	return fitsPools && len(draws) > 0
}

// ClaimOf returns the claim that a pending job would have if the running jobs in without had ended.
func (l *Ledger) ClaimOf(j *Job, without ...job.ID) Claim {
	for _, id := range without {
		if r := l.running[id]; r != nil {
			l.tree.Remove(r.Account, &r.Use)
			defer l.tree.Add(r.Account, &r.Use)
		}
	}
	own := l.tree.lookup(j.Account)
	draws := l.tree.draws(own, &j.Use)
	if len(draws) == 0 {
		return NoClaim
	}
	if !slices.ContainsFunc(draws, func(d draw) bool { return d.overdraft() > 0 }) {
		return FullClaim
	}
	if !j.Reclaimable {
		return NoClaim // it could not give a sibling's guarantee back
	}
	for a := own; a.parent != nil; a = a.parent {
		if l.tree.admits(a, a.used, draws) {
			return Claim(a.depth)
		}
	}
	return NoClaim
}

// LessUrgent returns the reclaimable running jobs of j's account that are less urgent than j.
func (l *Ledger) LessUrgent(j *Job) []job.ID {
	var ids []job.ID
	for _, r := range l.byAccount[l.tree.lookup(j.Account)] {
		if r.Urgency < j.Urgency {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// ClaimOfRunning returns the claim of a running job.
func (l *Ledger) ClaimOfRunning(id job.ID) Claim {
	if r := l.running[id]; r != nil {
		return r.claim
	}
	return NoClaim
}

// IsReclaimable reports whether a running job uses a guaranteed TRES and can be requeued.
func (l *Ledger) IsReclaimable(id job.ID) bool {
	r := l.running[id]
	return r != nil && r.Reclaimable
}

// MayReclaim reports whether a pending job of an account that has the given claim may take the
// resources of a running job. It may take any set of such jobs: what remains of each account's jobs
// is still all that its guarantee covers.
func (l *Ledger) MayReclaim(accountName string, claim Claim, running job.ID) bool {
	r := l.running[running]
	if r == nil || !r.Reclaimable || r.claim >= claim {
		return false
	}
	return r.sponsor == nil || l.tree.lookup(accountName).isWithin(r.sponsor)
}

// coverage divides the guarantees among the running jobs.
type coverage struct {
	tree     *Tree
	pools    map[*pool]uint64
	subtrees map[*account][]uint64 // indexed like tree.tres
}

func newCoverage(tree *Tree) *coverage {
	return &coverage{tree: tree, pools: map[*pool]uint64{}, subtrees: map[*account][]uint64{}}
}

// addUnreclaimable covers the part of a job that fits into its pools after the jobs that started
// before it. The tree must hold exactly those jobs.
func (c *coverage) addUnreclaimable(r *runningJob) {
	r.claim = FullClaim
	var within []draw
	for _, d := range r.draws {
		if d.overdraft() > 0 {
			r.claim = NoClaim
			d.count -= d.overdraft()
		}
		within = append(within, d)
		c.pools[d.pool] += d.count
	}
	c.addToSubtrees(r.account, within)
}

// assignClaims covers as many of the jobs as fit, in the given order: first from their own pools,
// then from the guarantees of the accounts above them, from the bottom up.
func (c *coverage) assignClaims(jobs []*runningJob) {
	overdraws := func(d draw) bool { return d.pool == nil || c.pools[d.pool]+d.offset+d.count > d.pool.size }
	var uncovered []*runningJob
	depth := 0
	for _, r := range jobs {
		if slices.ContainsFunc(r.draws, overdraws) {
			uncovered = append(uncovered, r)
			depth = max(depth, r.account.depth)
			continue
		}
		r.claim = FullClaim
		for _, d := range r.draws {
			c.pools[d.pool] += d.count
		}
		c.addToSubtrees(r.account, r.draws)
	}
	for ; depth > 0; depth-- {
		for _, r := range uncovered {
			a := r.account.ancestorAt(depth)
			if r.claim == NoClaim && a != nil && c.tree.admits(a, c.subtree(a), r.draws) {
				r.claim = Claim(depth)
				r.sponsor = a
				c.addToSubtrees(a, r.draws)
			}
		}
	}
}

// addToSubtrees counts draws against the guarantees of an account and its ancestors.
func (c *coverage) addToSubtrees(from *account, draws []draw) {
	for a := from; a != nil; a = a.parent {
		used := c.subtree(a)
		for i, name := range c.tree.tres {
			used[i] += sumAs(draws, name)
		}
	}
}

func (c *coverage) subtree(a *account) []uint64 {
	if c.subtrees[a] == nil {
		c.subtrees[a] = make([]uint64, len(c.tree.tres))
	}
	return c.subtrees[a]
}
