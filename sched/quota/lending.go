package quota

import (
	"cmp"
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// WholeCluster is the Share of a job that needs all of some guaranteed TRES.
const WholeCluster = 1 << 24

// Loan is a pending job's request for resources beyond its guarantee.
type Loan struct {
	Account string
	Share   uint64 // see Ledger.Share
}

// Share returns the largest fraction of any guaranteed TRES that use amounts to, from 0 to
// WholeCluster.
func (l *Ledger) Share(use *accounting.InUse) uint64 {
	var share uint64
	for _, r := range l.resources {
		share = max(share, r.shareOf(toUnits(use.Get(r.name))))
	}
	return share
}

// shareOf returns the Share of some units of the resource.
func (r *resource) shareOf(units int64) uint64 {
	if r.capacity.total == 0 {
		return 0
	}
	return proportion(WholeCluster, uint64(min(units, r.capacity.total)), uint64(r.capacity.total))
}

// LendingOrder returns the indexes of loans in the order in which to grant them. At each level of
// the account tree, the next loan goes to the account that has borrowed least for its Fairshare,
// including the loans before. Ties, and the loans of one account, keep their order.
func (l *Ledger) LendingOrder(loans []Loan) []int {
	own := map[*account][]int{}
	for i, loan := range loans {
		a := l.lookup(loan.Account)
		own[a] = append(own[a], i)
	}
	return l.orderWithin(l.root, loans, own)
}

// orderWithin orders the loans of an account's subtree. Those of its own users count like the loans
// of a sub-account with one share that has borrowed nothing yet.
func (l *Ledger) orderWithin(a *account, loans []Loan, own map[*account][]int) []int {
	if len(a.children) == 0 {
		return own[a]
	}
	type rankedLoan struct {
		index int
		rank  uint64
		tie   int // never decreases within an account, which preserves the order of its sub-accounts
	}
	var ranked []rankedLoan
	add := func(indexes []int, borrowed uint64, shares uint32) {
		tie := 0
		for _, i := range indexes {
			tie = max(tie, i)
			ranked = append(ranked, rankedLoan{index: i, rank: lendingRank(borrowed, shares), tie: tie})
			borrowed += loans[i].Share
		}
	}
	add(own[a], 0, 1)
	for _, child := range a.children {
		add(l.orderWithin(child, loans, own), l.borrowedShare(child, selection{at: l.now, upTo: Planned}, nil), child.shares)
	}
	slices.SortStableFunc(ranked, func(x, y rankedLoan) int { return cmp.Or(cmp.Compare(x.rank, y.rank), cmp.Compare(x.tie, y.tie)) })
	order := make([]int, len(ranked))
	for i := range ranked {
		order[i] = ranked[i].index
	}
	return order
}

// lendingRank returns the borrowed share per unit of Fairshare, in fixed point. No account can
// borrow more than the whole cluster, so the loans beyond that all come last.
func lendingRank(borrowed uint64, shares uint32) uint64 {
	if shares == 0 || borrowed >= WholeCluster {
		return math.MaxUint64
	}
	if shares == accounting.SharesOfParent {
		shares = 1
	}
	return borrowed << 32 / uint64(shares)
}

// borrowedShare returns the Share that an account's selected jobs and added, which may be nil, use
// beyond its guarantee.
func (l *Ledger) borrowedShare(a *account, sel selection, added *Job) uint64 {
	var share uint64
	for i, r := range l.resources {
		s := a.subtree[i]
		share = max(share, r.shareOf(s.size.overdraft(s.used(sel), r.of(added)).charged))
	}
	return share
}

// isFairToTake reports whether the side of a victim has still borrowed as much for its Fairshare as the
// side of a borrower that takes its place, so that the exchange is never reversed. The sides are the
// branches in which their accounts part. The borrower is not booked. Kueue calls this rule
// LessThanOrEqualToFinalShare.
func (l *Ledger) isFairToTake(borrower, victim *Job, at job.Time) bool {
	defer l.Unbook(victim)()
	fork, other := borrower.account, victim.account
	for fork != other {
		if fork.depth < other.depth {
			fork, other = other, fork
		}
		fork = fork.parent
	}
	// The borrower's side also answers for the jobs that will have started when it does.
	gainer := l.branchRank(fork, borrower.account, selection{at: borrower.Start, upTo: Planned}, borrower)
	loser := l.branchRank(fork, victim.account, selection{at: at, upTo: Suspended}, nil)
	return borrower.account != victim.account && gainer < math.MaxUint64 && max(1, gainer) <= loser
}

// branchRank returns the lendingRank of the branch of fork that leads to an account. The jobs of fork
// itself are a branch with one share and no guarantee.
func (l *Ledger) branchRank(fork, a *account, sel selection, added *Job) uint64 {
	for ; a != fork; a = a.parent {
		if a.parent == fork {
			return lendingRank(l.borrowedShare(a, sel, added), a.shares)
		}
	}
	var share uint64
	for i, r := range l.resources {
		own := ofType(fork.own[i].used(sel), r.of(added), 0)
		share = max(share, r.shareOf(own.charged))
	}
	return lendingRank(share, 1)
}
